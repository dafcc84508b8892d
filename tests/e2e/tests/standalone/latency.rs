//! Tests with a tight deadline. `make test-proxy` runs this module while no other test is running.

use std::time::Duration;

use anyhow::Result;
use haptic_e2e::{HaproxyBuild, Haptic, Load, SLICES, Shop, exclusive, on_haproxy, within};

/// The maximum time from a file change to the first request at the new endpoint.
const MOVED_WITHIN: Duration = Duration::from_millis(200);

async fn endpoint_change(haproxy: HaproxyBuild) -> Result<()> {
    let _guard = exclusive().await;
    let shop = Shop::open().await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let before = haptic.processes()?;
    let load = Load::start(shop.http(), &Shop::targets());
    load.wait_for_requests(300).await;

    let moves = [
        (shop.address(22), shop.address(23), "api-3", "api-2"),
        (shop.address(23), shop.address(22), "api-2", "api-3"),
    ];
    for (from, to, added, removed) in moves {
        let served = shop.backend(added).served();
        shop.edit(SLICES, &from, &to)?;
        within(MOVED_WITHIN, &format!("traffic on {added}"), async || {
            (shop.backend(added).served() > served).then_some(())
        })
        .await;
        load.wait_for_requests(100).await;
        let left = shop.backend(removed).served();
        load.wait_for_requests(200).await;
        assert_eq!(
            shop.backend(removed).served(),
            left,
            "{removed} was removed but still receives traffic"
        );
    }

    // Mark one endpoint as not ready, then restore it.
    let slices = shop.read(SLICES)?;
    shop.edit(
        SLICES,
        "{ready: true}\n    targetRef: {kind: Pod, namespace: shop, name: web-2}",
        "{ready: false, serving: false, terminating: false}\n    targetRef: {kind: Pod, namespace: shop, name: web-2}",
    )?;
    load.wait_for_requests(100).await;
    let left = shop.backend("web-2").served();
    load.wait_for_requests(200).await;
    assert_eq!(
        shop.backend("web-2").served(),
        left,
        "web-2 is not ready but still receives traffic"
    );
    shop.write(SLICES, &slices)?;
    within(MOVED_WITHIN, "traffic on web-2 again", async || {
        (shop.backend("web-2").served() > left).then_some(())
    })
    .await;

    load.wait_for_requests(100).await;
    let report = load.finish().await;
    report.assert_clean();
    report.assert_steady();
    assert_eq!(
        haptic.processes()?,
        before,
        "an endpoint change must not cause a reload"
    );
    Ok(())
}

on_haproxy!(endpoint_change:
    #[ignore = "make test-proxy, long, alone"]
    endpoint_change_moves_traffic_at_once_on_3_2 = "3.2",
    #[ignore = "make test-proxy, alone"]
    endpoint_change_moves_traffic_at_once_on_3_4 = "3.4",
);
