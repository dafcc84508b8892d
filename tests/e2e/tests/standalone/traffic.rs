//! The libraries' traffic settings, with real requests on the oldest and the newest HAProxy.

mod access_log;
mod backend;
mod clients;
mod external_name;
mod kept_connections;
mod limits;
mod listeners;
mod plain_route;
mod policy_cost;
mod reasons;
mod remote_clients;
mod responses;
mod settings;
mod tcp;
mod tls;

use anyhow::Result;
use haptic_e2e::{Haptic, Shop, eventually};
use serde_json::{Value, json};

const SHOP: &str = "shop.localhost";

/// Changes settings and waits until HAProxy runs with them. `server_header` tells the configurations apart.
async fn reconfigure(shop: &Shop, mut settings: Value) -> Result<()> {
    let marker = format!("config-{}", fastrand::u64(..));
    settings["server_header"] = json!(marker);
    shop.configure(&settings)?;
    let request = shop.curl(SHOP, "/haptic/healthz");
    eventually(&format!("the settings {settings}"), async || {
        (request.send().await.ok()?.header("server") == Some(&marker)).then_some(())
    })
    .await;
    Ok(())
}

/// Waits for the only JSON log line that contains `needle`.
async fn logged(haptic: &Haptic, needle: &str) -> Result<Value> {
    let lines = eventually(&format!("a log line with {needle}"), async || {
        Some(haptic.lines_with(0, &["termination_state", needle])).filter(|lines| !lines.is_empty())
    })
    .await;
    assert_eq!(lines.len(), 1, "{lines:#?}");
    Ok(serde_json::from_str(&lines[0])?)
}
