//! Zones and slow start for every kind of route. `tests/cases/annotations/native-backends.yaml` has the cases for outliers.

use std::{collections::BTreeSet, net::SocketAddr};

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Load, RunOptions, Shop, Target, eventually, get, ingress, on_haproxy};
use serde_json::{Value, json};

const GATEWAY_PORT: u16 = 9200;
const OWN_ROUTE: &str = r#"{% from "route-declarations" import declare_backend, declare_route %}
{% if resources.services.get_single("shop", "pool") %}
{{ declare_backend("shop_own_pool_80", {"namespace": "shop", "name": "pool", "port": 80}, options={"outlier-errors": 3}) }}
{{ declare_route({"hosts": ["own.test"], "match": {"type": "prefix", "path": "/"}, "targets": [{"backend": "shop_own_pool_80"}]}) }}
{% endif %}"#;

on_haproxy!(prefers_nearby_endpoints:
    #[ignore = "make test-proxy"]
    requests_prefer_nearby_endpoints_and_new_ones_start_slowly_on_3_4 = "3.4",
    #[ignore = "make test-proxy, long"]
    requests_prefer_nearby_endpoints_and_new_ones_start_slowly_on_3_2 = "3.2",
);

async fn prefers_nearby_endpoints(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open().await?;
    // `api-N` is the endpoint N, in this zone and on this node.
    let endpoint = |number: u8, zone: &str, node: &str| {
        json!({ "addresses": [shop.address(20 + number)], "nodeName": node, "zone": "elsewhere",
            "hints": { "forZones": [{ "name": zone }] } })
    };
    let place = |endpoints: Value| shop.apply("pool", &pool("pool", Some("PreferSameNode"), endpoints));
    let slow = |endpoints: Value| shop.apply("slow", &pool("slow", None, endpoints));
    place(json!([
        endpoint(1, "b", "m"),
        endpoint(2, "a", "m"),
        endpoint(3, "c", "m")
    ]))?;
    slow(json!([{ "addresses": [shop.address(21)] }]))?;
    let environment = vec![("HAPTIC_ZONE", "b".to_owned()), ("HAPTIC_NODE", "own".to_owned())];
    let mut haptic = Haptic::start(
        &shop,
        &haproxy,
        RunOptions {
            environment,
            ..RunOptions::default()
        },
    )?;
    haptic.wait_until_served(&shop).await;
    let processes = haptic.processes()?;

    expect_endpoints(&shop, &["api-1"]).await;
    assert_eq!(
        served_by(shop.http(), "sticky.test", 9)
            .await
            .into_iter()
            .collect::<BTreeSet<_>>()
            .len(),
        3
    );
    haptic
        .wait_for_message(0, &["shop/sticky", "traffic distribution"])
        .await;
    haptic
        .wait_for_message(0, &["plain.test", r#""ingress":"plain","service":"pool""#])
        .await;

    let load = Load::start(
        shop.http(),
        &[Target {
            host: "plain.test".to_owned(),
            served_by: "api-".to_owned(),
        }],
    );
    let mut unready = endpoint(1, "b", "m");
    unready["conditions"] = json!({ "ready": false });
    let on_own_node: &[&str] = if haproxy.has_dynamic_backends() {
        &["api-3"]
    } else {
        &["api-1", "api-3"]
    };
    for (endpoints, expected) in [
        (
            json!([unready, endpoint(2, "a", "m"), endpoint(3, "c", "m")]),
            &["api-2", "api-3"][..],
        ),
        (
            json!([endpoint(1, "b", "m"), endpoint(2, "b", "m"), endpoint(3, "d", "m")]),
            &["api-1", "api-2"],
        ),
        (
            json!([endpoint(1, "b", "m"), endpoint(2, "a", "m"), endpoint(3, "b", "own")]),
            on_own_node,
        ),
        (
            json!([endpoint(1, "a", "m"), endpoint(2, "a", "m"), endpoint(3, "c", "m")]),
            &["api-1", "api-2", "api-3"],
        ),
        (json!([endpoint(1, "a", "m"), endpoint(2, "b", "m")]), &["api-2"]),
    ] {
        place(endpoints)?;
        expect_endpoints(&shop, expected).await;
    }
    load.finish().await.assert_clean();

    slow(json!([{ "addresses": [shop.address(21)] }, { "addresses": [shop.address(22)] }]))?;
    let count_new = async || {
        served_by(shop.http(), "slow.test", 64)
            .await
            .iter()
            .filter(|server| *server == "api-2")
            .count()
    };
    eventually("a request at the new endpoint", async || {
        (count_new().await > 0).then_some(())
    })
    .await;
    assert!(count_new().await < 16);
    assert_eq!(haptic.processes()?, processes);
    Ok(())
}

/// Opens the shop with each kind of route to the Service `pool`.
async fn open() -> Result<Shop> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations", "gateway"])?;
    shop.add_gateway(GATEWAY_PORT)?;
    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    config["spec"]["templateSnippets"]["units/70-own"] = json!({ "template": OWN_ROUTE });
    shop.write(CONFIG, &serde_norway::to_string(&config)?)?;
    let route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": { "name": "pool", "namespace": "shop" },
        "spec": { "parentRefs": [{ "name": "edge" }], "rules": [{ "backendRefs": [{ "name": "pool", "port": 80 }] }] },
    });
    let routes = [
        ingress("plain", "plain.test", "/", &[], "pool"),
        // A bandwidth limit sends requests through a second frontend.
        ingress("hop", "hop.test", "/", &[("haptic.rs/bandwidth-limit", "1m")], "pool"),
        ingress(
            "sticky",
            "sticky.test",
            "/",
            &[("haptic.rs/affinity-cookie", "route")],
            "pool",
        ),
        ingress("slow", "slow.test", "/", &[("haptic.rs/slow-start", "1h")], "slow"),
        route.to_string(),
    ];
    shop.apply("routes", &routes)?;
    Ok(shop)
}

fn pool(name: &str, distribution: Option<&str>, endpoints: Value) -> [Value; 2] {
    let metadata = json!({ "name": name, "namespace": "shop", "labels": { "kubernetes.io/service-name": name } });
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": metadata,
        "spec": { "ports": [{ "port": 80 }], "trafficDistribution": distribution },
    });
    let mut slice = json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4",
        "ports": [{ "port": 9002 }],
    });
    slice["endpoints"] = endpoints;
    [service, slice]
}

/// Waits until exactly these endpoints serve each route to `pool`.
async fn expect_endpoints(shop: &Shop, expected: &[&str]) {
    let http = shop.http();
    let gateway = SocketAddr::new(shop.http().ip(), GATEWAY_PORT);
    for (address, host) in [(http, "own.test"), (http, "hop.test"), (gateway, "route.test")] {
        eventually(&format!("{expected:?} for {host}"), async || {
            let names: BTreeSet<_> = served_by(address, host, 9).await.into_iter().collect();
            names.iter().eq(expected).then_some(())
        })
        .await;
    }
    let name = served_by(http, "plain.test", 1).await.remove(0);
    assert!(expected.contains(&name.as_str()), "{name} is not one of {expected:?}");
}

async fn served_by(address: SocketAddr, host: &str, requests: usize) -> Vec<String> {
    let mut names = Vec::new();
    for _ in 0..requests {
        let response = get(address, host, "/").await.expect("HAProxy responds");
        names.push(
            response
                .served_by()
                .unwrap_or_else(|| panic!("{host}: {response:?}"))
                .to_owned(),
        );
    }
    names
}
