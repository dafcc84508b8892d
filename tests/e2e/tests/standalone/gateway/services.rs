//! The Services of Gateways and the pod ports behind them.

use std::{collections::BTreeMap, process::Command};

use anyhow::{Result, ensure};
use haptic_e2e::{Shop, binary};
use serde_json::{Value, json};

use super::{gateway, http_listener, open};

/// Renders the owned Services, sorted by name.
fn services(shop: &Shop) -> Result<Vec<Value>> {
    let output =
        Command::new(binary()).args(["render", "--resources", "--standalone"]).arg(shop.manifests()).output()?;
    ensure!(!output.stdout.is_empty(), "{output:?}");
    Ok(serde_norway::from_slice::<BTreeMap<String, Value>>(&output.stdout)?.into_values().collect())
}

#[tokio::test]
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
