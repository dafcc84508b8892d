//! The library `gateway` in standalone mode, with real requests. The official suite runs in `make conformance`.

mod access;
mod addresses;
mod backends;
mod churn;
mod clients;
mod explain;
mod filters;
mod guide;
mod invalid;
mod policies;
mod policy_churn;
mod precedence;
mod services;
mod statuses;
mod tables;
mod timing;
mod tls;
mod unread_bodies;

use std::net::SocketAddr;

use anyhow::Result;
use haptic_e2e::{CONFIG, Curl, Haptic, SLICES, Shop, eventually, service};
use serde_json::{Value, json};

/// The port of the listener that [`open`] creates.
const PORT: u16 = 9200;
/// Services with one endpoint each, named after the backend that serves them.
const SERVICES: [(&str, u8, u16); 4] = [
    ("web-1", 11, 9001),
    ("web-2", 12, 9001),
    ("new-1", 31, 9003),
    ("new-2", 32, 9003),
];

/// Opens the shop with the library, a GatewayClass, [`SERVICES`] and the Gateway `edge`.
async fn open(listeners: Value) -> Result<Shop> {
    let shop = Shop::open().await?;
    shop.edit(
        CONFIG,
        "  plugins:\n",
        "    - {name: gateway, bundled: true}\n  plugins:\n",
    )?;
    shop.edit(SLICES, "\n  name: web-1", "\n  name: web-all")?;
    let mut class = object(
        "GatewayClass",
        "haptic",
        json!({ "controllerName": "haptic.rs/gateway" }),
    );
    class["metadata"] = json!({ "name": "haptic" });
    let mut objects = vec![class.to_string()];
    for (name, last, port) in SERVICES {
        objects.push(service(name, SocketAddr::new(shop.address(last).parse()?, port), None));
    }
    shop.apply("gateway-class", &objects)?;
    shop.apply("edge", &[gateway("edge", listeners)])?;
    Ok(shop)
}

fn http_listener() -> Value {
    json!([{ "name": "http", "protocol": "HTTP", "port": PORT }])
}

fn object(kind: &str, name: &str, spec: Value) -> Value {
    let metadata = json!({ "name": name, "namespace": "shop", "creationTimestamp": "2026-02-01T00:00:00Z" });
    let mut object = json!({ "apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": metadata });
    object["spec"] = spec;
    object
}

fn gateway(name: &str, listeners: Value) -> Value {
    let mut gateway = object("Gateway", name, json!({ "gatewayClassName": "haptic" }));
    gateway["spec"]["listeners"] = listeners;
    gateway
}

/// Returns an HTTPRoute of `edge` for the host `NAME.test`.
fn route(name: &str, rules: Value) -> Value {
    let spec = json!({ "parentRefs": [{ "name": "edge" }], "hostnames": [format!("{name}.test")] });
    let mut route = object("HTTPRoute", name, spec);
    route["spec"]["rules"] = rules;
    route
}

fn backends(name: &str) -> Value {
    json!([{ "name": name, "port": 80 }])
}

/// Returns a filter that sets the response header `X-Rule`.
fn label(text: &str) -> Value {
    json!({ "type": "ResponseHeaderModifier", "responseHeaderModifier": { "set": [{ "name": "X-Rule", "value": text }] } })
}

fn address(shop: &Shop, port: u16) -> SocketAddr {
    SocketAddr::new(shop.http().ip(), port)
}

fn curl(shop: &Shop, host: &str, path: &str) -> Curl {
    Curl::new(address(shop, PORT), &format!("http://{host}{path}"))
}

/// Replaces the manifest `name`, and waits until HAProxy has all of it. A marker route changes along with the objects and then
/// once more, because the second change is applied only after the first.
async fn apply(shop: &Shop, name: &str, objects: &[Value]) -> Result<()> {
    for _ in 0..2 {
        let text = fastrand::u64(..).to_string();
        let marker = route(
            name,
            json!([{ "filters": [label(&text)], "backendRefs": backends("web-1") }]),
        );
        shop.apply(name, &[objects, &[marker]].concat())?;
        let request = format!("GET / HTTP/1.1\r\nHost: {name}.test\r\n\r\n");
        eventually(&format!("the manifest {name}"), async || {
            let mut connection = haptic_e2e::Connection::open(address(shop, PORT)).await.ok()?;
            (connection.request(&request).await.ok()?.header("x-rule") == Some(&text)).then_some(())
        })
        .await;
    }
    Ok(())
}

/// Waits until the conditions at `pointer` in the status of an object include `expected`, given as `Type=Status/Reason`.
async fn expect_condition(haptic: &Haptic, object: &str, pointer: &str, expected: &str) -> Value {
    eventually(&format!("{expected} in {object}{pointer}"), async || {
        let file = haptic.status(&format!("statuses/{object}")).ok()?;
        let conditions = file.pointer(pointer)?["conditions"].as_array()?;
        let text = |condition: &Value, field: &str| condition[field].as_str().unwrap_or_default().to_owned();
        let summary = |found: &Value| {
            format!(
                "{}={}/{}",
                text(found, "type"),
                text(found, "status"),
                text(found, "reason")
            )
        };
        conditions
            .iter()
            .find(|condition| summary(condition) == expected)
            .cloned()
    })
    .await
}
