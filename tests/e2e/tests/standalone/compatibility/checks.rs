//! Sends requests to the routes of `manifests/policies.yaml`, with the release's session cookie and request plugin.

use std::{net::SocketAddr, path::Path};

use anyhow::Result;
use haptic_e2e::Curl;
use serde_json::{Value, json};

use crate::product::read;

pub(super) async fn assert_session_continues(cookie: &Path, address: SocketAddr) -> Result<()> {
    let cookie = read(cookie)?;
    let request = |cookie: &str| Curl::new(address, "http://account.localhost/").header(&format!("Cookie: {cookie}"));
    let cookie = cookie.trim();
    request(&cookie[..cookie.len() - 4]).until(401).await;
    let received = request(cookie).reflect().await?;
    assert_eq!(received.header("x-user"), Some("ada"));
    assert_eq!(received.header("authorization"), Some("Bearer recorded-access-token"));
    Ok(())
}

pub(super) async fn assert_plugin_handles_requests(address: SocketAddr) -> Result<()> {
    let request = |path: &str| Curl::new(address, &format!("http://plugin.localhost{path}"));
    let response = request("/").until(200).await;
    assert_eq!(
        (response.served_by(), response.header("x-edited")),
        (Some("web"), Some("response"))
    );
    let received = request("/").reflect().await?;
    assert_eq!(
        (received.header("x-edited"), received.header("x-secret")),
        (Some("request"), Some("granted"))
    );

    let response = request("/echo?item=1").arguments(&["--data", "order"]).send().await?;
    let seen: Value = serde_json::from_str(&response.body)?;
    let fields = ["method", "authority", "target", "body"].map(|name| &seen[name]);
    assert_eq!(
        json!(fields),
        json!(["POST", "plugin.localhost", "/echo?item=1", "order"])
    );
    Ok(())
}

/// Reads the value and the counter that the release's plugin has stored.
pub(super) async fn assert_plugin_keeps_its_state(address: SocketAddr) -> Result<()> {
    let response = Curl::new(address, "http://plugin.localhost/read").send().await?;
    assert_eq!(response.header("x-steps"), Some("recorded|7"));
    Ok(())
}
