//! A host that gains a guard stops being direct before its protected backend gets a route.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use anyhow::{Result, ensure};
use haptic_e2e::{Connection, HaproxyBuild, Haptic, Shop, eventually, get, ingress, on_haproxy};
use serde_json::json;
use tokio::task::JoinSet;

use super::{open, start};

const HOST: &str = "switch.test";
const REQUEST: &str = "GET /secret/a HTTP/1.1\r\nHost: switch.test\r\n\r\n";
const LIST: (&str, &str) = ("haptic.rs/allow-list", "192.0.2.0/24");
/// The endpoint of the Service `two`, which only protected routes have.
const PROTECTED_BACKEND: &str = "new-2";

/// Returns Ingresses that protect the path in different maps: by a prefix, by a pattern, and as a closed path.
fn guards() -> [String; 3] {
    let pattern = |annotation| {
        let text = ingress(
            "guard",
            HOST,
            "/secret/.+",
            &[annotation, ("haptic.rs/path-type", "regex")],
            "two",
        );
        text.replace("\"Prefix\"", "\"ImplementationSpecific\"")
    };
    [
        ingress("guard", HOST, "/secret", &[LIST], "two"),
        pattern(LIST),
        pattern(("haptic.rs/allow-list", "invalid")),
    ]
}

async fn deploy(shop: &Shop, haptic: &Haptic, guard: Option<&str>) -> Result<()> {
    let plan = haptic.deployed_plan();
    shop.apply("guard", guard.as_slice())?;
    haptic.wait_until_deployed(plan.as_deref()).await;
    Ok(())
}

async fn switch_under_load(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open().await?;
    shop.apply("open", &[ingress("open", HOST, "/", &[], "one")])?;
    let haptic = start(&shop, &haproxy).await?;

    let is_done = Arc::new(AtomicBool::new(false));
    let mut clients = JoinSet::new();
    for _ in 0..4 {
        let address = shop.http();
        let is_done = Arc::clone(&is_done);
        clients.spawn(async move {
            let mut connection = Connection::open(address).await?;
            while !is_done.load(Ordering::Relaxed) {
                let response = connection.request(REQUEST).await?;
                ensure!(
                    response.status == 403 || response.served_by() == Some("new-1"),
                    "{response:?}"
                );
                if response.wants_close() {
                    connection = Connection::open(address).await?;
                }
            }
            Ok(())
        });
    }

    for guard in guards().iter().cycle().take(9) {
        let response = get(shop.http(), HOST, "/secret/a").await?;
        assert_eq!((response.status, response.header("x-engine")), (200, None));

        deploy(&shop, &haptic, Some(guard)).await?;
        assert_eq!(get(shop.http(), HOST, "/secret/a").await?.status, 403, "{guard}");
        deploy(&shop, &haptic, None).await?;
    }

    is_done.store(true, Ordering::Relaxed);
    clients.join_all().await.into_iter().collect::<Result<()>>()?;
    assert_eq!(shop.backend(PROTECTED_BACKEND).served(), 0);
    Ok(())
}

on_haproxy!(switch_under_load:
    #[ignore = "make test-proxy, long"]
    no_request_passes_a_new_guard_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    no_request_passes_a_new_guard_on_3_4 = "3.4",
);

/// The new configuration has no direct rules, so only the old worker uses the map.
async fn switch_in_an_old_worker(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open().await?;
    shop.apply("open", &[ingress("open", HOST, "/", &[], "one")])?;
    let haptic = start(&shop, &haproxy).await?;
    let mut kept = Connection::open(shop.http()).await?;
    assert_eq!(kept.request(REQUEST).await?.header("x-engine"), None);

    shop.configure(&json!({ "request_tracing": { "enabled": true } }))?;
    eventually("the new worker", async || {
        get(shop.http(), HOST, "/").await.ok()?.header("x-engine").map(drop)
    })
    .await;
    haptic.wait_until_deployed(None).await;
    let [_, pattern, _] = guards();
    deploy(&shop, &haptic, Some(&pattern)).await?;

    assert_eq!(kept.request(REQUEST).await?.status, 403);
    Ok(())
}

on_haproxy!(switch_in_an_old_worker:
    #[ignore = "make test-proxy, long"]
    an_old_worker_loses_a_direct_host_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    an_old_worker_loses_a_direct_host_on_3_4 = "3.4",
);
