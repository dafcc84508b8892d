//! Objects that HAProxy rejects, or that claim the same port.

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, SLICES, Shop, eventually, get, on_haproxy};
use serde_json::{Value, json};

use super::fixtures::{annotated, ingress, outcome, site, sync, wait_for_finding, wait_for_outcome, write};

/// Passes the template, but overflows HAProxy's timers.
const OVERFLOW: &str = "999999999d";

fn with_timeout(name: &str, timeout: &str) -> Value {
    annotated(
        ingress(name, json!({ "rules": [site(&format!("{name}.test"))] })),
        "haptic.rs/timeout-server",
        timeout,
    )
}

async fn many_rejected(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    // They share one profile, so each check reveals only one of them.
    let objects: Vec<_> = (0..20)
        .map(|number| with_timeout(&format!("bad{number}"), OVERFLOW))
        .collect();
    write(&shop, "bad", &objects)?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    sync(&shop, "started").await?;
    wait_for_finding(&haptic, "bad19").await;
    assert_eq!(outcome(&shop, "bad19.test", "/").await, "404");
    Ok(())
}

on_haproxy!(many_rejected:
    #[ignore = "make test-proxy, long"]
    starts_with_many_objects_that_haproxy_rejects_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    starts_with_many_objects_that_haproxy_rejects_on_3_4 = "3.4",
);

async fn keep_last(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.edit(
        CONFIG,
        "  extraContext:\n",
        "  templating: {unitFailure: KeepLast}\n  extraContext:\n",
    )?;
    write(&shop, "kept", &[with_timeout("kept", "5s")])?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    let invalid = annotated(with_timeout("kept", "5s"), "haptic.rs/backend-protocol", "nonsense");
    for (object, reason) in [(invalid, "valid"), (with_timeout("kept", OVERFLOW), "overflow")] {
        write(&shop, "kept", &[object])?;
        wait_for_finding(&haptic, reason).await;
        sync(&shop, reason).await?;
        assert_eq!(outcome(&shop, "kept.test", "/").await, "web", "{reason}");
        haptic.stop().await;
        drop(haptic);
        haptic = Haptic::serve(&shop, &haproxy).await?;
        sync(&shop, &format!("{reason}-restarted")).await?;
        assert_eq!(
            outcome(&shop, "kept.test", "/").await,
            "web",
            "{reason}, after a restart"
        );
    }
    shop.edit(SLICES, &shop.address(11), &shop.address(23))?;
    shop.edit(SLICES, &shop.address(12), &shop.address(22))?;
    shop.edit(SLICES, "9001", "9002")?;
    wait_for_outcome(&shop, "kept.test", "/", "api").await;
    Ok(())
}

on_haproxy!(keep_last:
    #[ignore = "make test-proxy, long"]
    keep_last_keeps_the_route_and_its_endpoints_current_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    keep_last_keeps_the_route_and_its_endpoints_current_on_3_4 = "3.4",
);

const LISTENERS: &str = r#"  watchedResources:
    configmaps: {apiVersion: v1, resources: configmaps, indexBy: [metadata.name]}
  templateSnippets:
    frontends/60-listeners:
      template: '{{ render_each("listener", resources.configmaps.select("data.role", ["listener"])) }}'
    listener:
      template: |
        frontend {{ item.metadata.name }} from haptic
          {{ bind(item.metadata.name, item.data.port | int, address=bind_address) }}
          http-request return status {{ resources.configmaps.get_single(item.data.status).data.code }}
"#;

fn config_map(name: &str, day: u8, data: &Value) -> Value {
    let metadata =
        json!({ "name": name, "namespace": "shop", "creationTimestamp": format!("2026-01-0{day}T00:00:00Z") });
    json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data })
}

async fn listeners(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.edit(CONFIG, "  templateSnippets:\n", LISTENERS)?;
    let listener = |name: &str, day, port: &str, status: &str| {
        config_map(
            name,
            day,
            &json!({ "role": "listener", "port": port, "status": status }),
        )
    };
    let status = |name: &str, code: &str| config_map(name, 1, &json!({ "code": code }));
    let objects = [
        listener("old", 1, "7000", "one"),
        listener("new", 2, "7000", "two"),
        listener("thief", 1, "8080", "two"),
    ];
    write(&shop, "listeners", &objects)?;
    write(&shop, "statuses", &[status("one", "201"), status("two", "202")])?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    wait_for_finding(&haptic, "port 7000").await;
    let address = (shop.http().ip(), 7000).into();
    for _ in 0..30 {
        assert_eq!(get(address, "x", "/").await?.status, 201);
        assert_eq!(outcome(&shop, "shop.localhost", "/").await, "web");
    }

    // The quarantine of `old` ends although only the ConfigMap that it reads changes.
    for (code, expected) in [("nonsense", 202), ("203", 203)] {
        write(&shop, "statuses", &[status("one", code), status("two", "202")])?;
        eventually(code, async || {
            (get(address, "x", "/").await.ok()?.status == expected).then_some(())
        })
        .await;
    }
    Ok(())
}

on_haproxy!(listeners:
    #[ignore = "make test-proxy, long"]
    oldest_object_gets_the_port_and_quarantine_ends_with_its_cause_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    oldest_object_gets_the_port_and_quarantine_ends_with_its_cause_on_3_4 = "3.4",
);
