//! Address lists of the largest size, from a ConfigMap and from an annotation.

use std::{net::Ipv4Addr, time::Duration};

use anyhow::{Context as _, Result};
use haptic_e2e::{Connection, HaproxyBuild, Haptic, Shop, ingress, on_haproxy, within};
use serde_json::{Value, json};

const GATEWAY_PORT: u16 = 8090;
const MAX_NETWORKS: u32 = 50_000;
/// The hosts that get the list from an annotation, from the policy of a Gateway, and from the defaults.
const HOSTS: [&str; 3] = ["annotated.test", "gateway.test", "default.test"];

/// Returns the longest list. It has every other address from 10.0.0.0, and every other /64 from 2001:db8::.
fn networks() -> Vec<String> {
    let pair = |number: u32| {
        [
            Ipv4Addr::from_bits(0x0a00_0000 + 2 * number).to_string(),
            format!("2001:db8:0:{:x}::/64", 2 * number),
        ]
    };
    (0..MAX_NETWORKS / 2).flat_map(pair).collect()
}

fn config_maps(networks: &[String]) -> [Value; 2] {
    ["banned", "banned-by-default"].map(|name| {
        let metadata = json!({ "name": name, "namespace": "shop" });
        json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": { "networks": networks.join("\n") } })
    })
}

fn routes() -> Vec<String> {
    let metadata = json!({ "name": "guarded", "namespace": "shop" });
    let rules = json!([{ "backendRefs": [{ "name": "web", "port": 80 }] }]);
    let route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": metadata,
        "spec": { "parentRefs": [{ "name": "edge" }], "hostnames": ["gateway.test"], "rules": rules },
    });
    let targets = json!([{ "group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "edge" }]);
    let policy = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": metadata,
        "spec": { "targetRefs": targets, "denyListConfigMap": "banned" },
    });
    vec![
        ingress(
            "annotated",
            "annotated.test",
            "/",
            &[("haptic.rs/deny-list-config-map", "banned")],
            "web",
        ),
        ingress("default", "default.test", "/", &[], "web"),
        ingress(
            "inline",
            "inline.test",
            "/",
            &[("haptic.rs/allow-list", &networks().join(","))],
            "web",
        ),
        route.to_string(),
        policy.to_string(),
    ]
}

async fn status(shop: &Shop, host: &str, client: &str) -> Result<u16> {
    let mut address = shop.http();
    if host == "gateway.test" {
        address.set_port(GATEWAY_PORT);
    }
    let request = format!("GET / HTTP/1.1\r\nHost: {host}\r\nX-Forwarded-For: {client}\r\nConnection: close\r\n\r\n");
    Ok(Connection::open(address).await?.request(&request).await?.status)
}

async fn wait_for_status(shop: &Shop, host: &str, client: &str, expected: u16) {
    let description = format!("status {expected} for {client} on {host}");
    within(Duration::from_mins(1), &description, async || {
        (status(shop, host, client).await.ok()? == expected).then_some(())
    })
    .await;
}

fn worker_id(haptic: &Haptic) -> Result<String> {
    let info = haptic.worker("show info")?;
    Ok(info
        .lines()
        .find_map(|line| line.strip_prefix("Pid: "))
        .context("no PID")?
        .to_owned())
}

async fn edit_longest_list(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations", "gateway"])?;
    let defaults = json!({ "haptic.rs/deny-list-config-map": "shop/banned-by-default" });
    shop.configure(&json!({ "trusted_proxies": ["127.0.0.0/8"], "default_annotations": defaults }))?;
    shop.add_gateway(GATEWAY_PORT)?;
    let mut networks = networks();
    shop.apply("lists", &config_maps(&networks))?;
    shop.apply("guarded", &routes())?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    haptic.wait_until_deployed(None).await;
    let worker = worker_id(&haptic)?;

    for (client, expected) in [
        ("10.0.0.0", 403),
        ("10.0.100.1", 200),
        ("10.0.195.78", 403),
        ("10.0.195.80", 200),
        ("2001:db8:0:4000::7", 403),
        ("2001:db8:0:4001::7", 200),
    ] {
        for host in HOSTS {
            assert_eq!(status(&shop, host, client).await?, expected, "{client} on {host}");
        }
    }

    // The defaults alone lose the first address, which shows the other lists on their own.
    let [banned, _] = config_maps(&networks);
    "10.0.100.1".clone_into(&mut networks[0]);
    let [_, by_default] = config_maps(&networks);
    shop.apply("lists", &[banned, by_default])?;
    wait_for_status(&shop, "inline.test", "10.0.0.0", 200).await;
    assert_eq!(status(&shop, "inline.test", "10.0.0.1").await?, 403);
    wait_for_status(&shop, "gateway.test", "10.0.100.1", 403).await;
    assert_eq!(status(&shop, "gateway.test", "10.0.0.0").await?, 403);

    shop.apply("lists", &config_maps(&networks))?;
    for host in HOSTS {
        wait_for_status(&shop, host, "10.0.0.0", 200).await;
        assert_eq!(status(&shop, host, "10.0.100.1").await?, 403, "{host}");
    }
    assert_eq!(worker_id(&haptic)?, worker, "HAProxy has reloaded");

    // One network too many closes the routes.
    networks.push("192.0.2.1".to_owned());
    shop.apply("lists", &config_maps(&networks))?;
    for host in HOSTS {
        wait_for_status(&shop, host, "10.0.0.0", 403).await;
    }
    Ok(())
}

on_haproxy!(edit_longest_list:
    #[ignore = "make test-proxy, long"]
    the_longest_list_changes_without_a_reload_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    the_longest_list_changes_without_a_reload_on_3_4 = "3.4",
);
