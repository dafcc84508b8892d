//! The Services of Gateways and the pod ports behind them.

use std::{collections::BTreeMap, net::TcpListener, process::Command};

use anyhow::{Result, ensure};
use haptic_e2e::{CONFIG, Haptic, Shop, binary, builds};
use serde_json::{Value, json};

use super::{PORT, address, expect_condition, gateway, http_listener, object, open, tls::listener};

/// Renders the owned Services, sorted by name.
fn services(shop: &Shop) -> Result<Vec<Value>> {
    let output = Command::new(binary())
        .args(["render", "--resources", "--standalone"])
        .arg(shop.manifests())
        .output()?;
    ensure!(!output.stdout.is_empty(), "{output:?}");
    Ok(serde_norway::from_slice::<BTreeMap<String, Value>>(&output.stdout)?
        .into_values()
        .collect())
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn gateways_keep_their_pod_ports_and_services() -> Result<()> {
    let shop = open(http_listener()).await?;
    let settings = json!({ "enabled": true, "selector": { "app": "haproxy" } });
    shop.configure(&json!({ "gateway_services": settings, "gateway_ports": { "first": 20000, "count": 3 } }))?;
    let target = |service: &Value| service["spec"]["ports"][0]["targetPort"].as_u64();
    let mut own = services(&shop)?.remove(0);
    // The Service records the port, whichever the hash would choose.
    own["spec"]["ports"][0]["targetPort"] = target(&own).map(|port| 20_000 + (port + 2) % 3).into();
    shop.apply("owned", &[&own])?;

    shop.apply("older", &["a", "b", "c"].map(|name| gateway(name, http_listener())))?;
    let all = services(&shop)?;
    let mut ports: Vec<_> = all.iter().filter_map(target).collect();
    ports.sort_unstable();
    assert_eq!(ports, [20_000, 20_001, 20_002], "the fourth Gateway gets no port");
    assert_eq!(all[2], own);

    shop.remove("common/older.yaml")?;
    let mut rejected = gateway("edge", http_listener());
    rejected["spec"]["addresses"] = json!([{ "type": "NamedAddress", "value": "typo" }]);
    shop.apply("edge", &[rejected])?;
    assert_eq!(services(&shop)?, [own]);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn existing_service_keeps_its_name_and_ports_with_another_controller_name() -> Result<()> {
    let shop = open(http_listener()).await?;
    shop.configure(&json!({ "gateway_services": { "enabled": true } }))?;
    let own = services(&shop)?.remove(0);
    assert_eq!(
        own["metadata"]["name"], "gw-shop-edge-80d3a0fb9ed6b7ca",
        "the names of released Services must not change"
    );
    let mut live = own.clone();
    live["metadata"]["labels"]["haptic.rs/owner"] = "owner".into();
    shop.apply("owned", &[live])?;

    shop.edit("common/gateway-class.yaml", "haptic.rs/gateway", "example.com/renamed")?;
    shop.configure(&json!({ "gateway_services": { "enabled": true }, "gateway_controller": "example.com/renamed" }))?;
    assert_eq!(services(&shop)?, [own]);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn services_get_the_network_settings_except_for_immutable_fields() -> Result<()> {
    let shop = open(http_listener()).await?;
    let mut edge = gateway("edge", json!([listener("https", "HTTPS", 443, None, &["missing"])]));
    edge["spec"]["addresses"] = json!([{ "value": "192.0.2.1" }, { "value": "2001:db8::1" }]);
    shop.apply("edge", &[edge])?;
    let mut settings =
        json!({ "enabled": true, "load_balancer_class": "example.com/old", "source_ranges": ["10.0.0.0/8"] });
    shop.configure(&json!({ "gateway_services": settings, "http3": { "enabled": true } }))?;
    let mut own = services(&shop)?.remove(0);
    let target = &own["spec"]["ports"][0]["targetPort"];
    let port = |name, protocol| json!({ "name": name, "protocol": protocol, "port": 443, "targetPort": target });
    let expected = json!({
        "type": "LoadBalancer", "selector": {}, "ports": [port("port-443", "TCP"), port("quic-443", "UDP")],
        "ipFamilyPolicy": "PreferDualStack", "loadBalancerIP": "192.0.2.1", "externalTrafficPolicy": "Local",
        "loadBalancerClass": "example.com/old", "loadBalancerSourceRanges": ["10.0.0.0/8"],
    });
    assert_eq!(own["spec"], expected);

    own["spec"]["ipFamilies"] = json!(["IPv4", "IPv6"]);
    shop.apply("owned", &[&own])?;
    settings["load_balancer_class"] = "example.com/new".into();
    settings["ip_families"] = json!(["IPv6", "IPv4"]);
    shop.configure(&json!({ "gateway_services": settings }))?;
    assert_eq!(services(&shop)?, [own]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn shared_gateway_has_the_service_of_the_ingresses() -> Result<()> {
    let listeners =
        json!([80, PORT].map(|port| json!({ "name": format!("p{port}"), "protocol": "HTTP", "port": port })));
    let shop = open(listeners).await?;
    shop.edit(
        CONFIG,
        "\nspec:\n",
        "\nspec:\n  controller: {ingressStatus: {publishService: {name: haproxy}}}\n",
    )?;
    shop.configure(&json!({ "gateway_services": { "enabled": true }, "shared_gateways": ["shop/edge"] }))?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    expect_condition(&haptic, "gateways/shop/edge", "", "Programmed=False/AddressNotAssigned").await;
    expect_condition(
        &haptic,
        "gateways/shop/edge",
        "/listeners/1",
        "Accepted=False/PortUnavailable",
    )
    .await;
    shop.apply("haproxy", &[json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": "haproxy", "namespace": "haptic" },
        "spec": { "type": "LoadBalancer" }, "status": { "loadBalancer": { "ingress": [{ "hostname": "lb.example" }] } },
    })])?;
    expect_condition(&haptic, "gateways/shop/edge", "", "Programmed=True/Programmed").await;
    let addresses = haptic.status("statuses/gateways/shop/edge")?["addresses"].take();
    assert_eq!(addresses, json!([{ "type": "Hostname", "value": "lb.example" }]));
    assert!(!shop.state().join("status/resources/services").exists());
    Ok(())
}

/// The unit of a port declares the failure only for its oldest listeners.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn every_listener_set_reports_a_port_that_cannot_be_bound() -> Result<()> {
    let shop = open(http_listener()).await?;
    let _busy = TcpListener::bind(address(&shop, PORT + 1))?;
    let mut edge = gateway("edge", http_listener());
    edge["spec"]["allowedListeners"] = json!({ "namespaces": { "from": "All" } });
    let set = |number: u8| {
        let listener =
            json!({ "name": "http", "protocol": "HTTP", "port": PORT + 1, "hostname": format!("{number}.test") });
        object(
            "ListenerSet",
            &format!("set-{number}"),
            json!({ "parentRef": { "name": "edge" }, "listeners": [listener] }),
        )
    };
    shop.apply("edge", &(10..80).map(set).chain([edge]).collect::<Vec<_>>())?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    expect_condition(&haptic, "gateways/shop/edge", "", "Programmed=True/Programmed").await;
    for set in ["listenersets/shop/set-10", "listenersets/shop/set-79"] {
        expect_condition(&haptic, set, "", "Programmed=False/Invalid").await;
        expect_condition(&haptic, set, "/listeners/0", "Programmed=False/Invalid").await;
    }
    Ok(())
}
