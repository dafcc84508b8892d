//! Timeouts prevent slow or idle clients from blocking the server.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::modules::plugin;
use haptic_protocol_v1::{ClientError, frame};
use serde_json::json;
use tokio::time::{interval, timeout};

use super::server::{LIMITS, Server, request};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn closes_connection_if_request_is_not_complete_in_time() -> Result<()> {
    let arguments = ["--limits", LIMITS, "--transfer-timeout", "300ms"];
    let mut served = Server::start(&plugin("error-file"), &arguments).await?;
    let whole = frame(&serde_json::to_vec(&request("general/errors/a.http", "", &[]))?)?;
    for length in [1, 4, whole.len() - 1] {
        let mut client = served.client().await?;
        client.send_bytes(&whole[..length]).await?;
        ensure!(
            client.receive_body().await?.is_none(),
            "the connection must close without a response"
        );
    }
    // Sending one byte at a time does not extend the timeout.
    let mut trickling = served.client().await?;
    let mut sent = 0;
    let closed = loop {
        let Some(byte) = whole.get(sent) else { break false };
        if trickling.send_bytes(&[*byte]).await.is_err() {
            break true;
        }
        sent += 1;
        tokio::select! {
            ended = trickling.receive_body() => break matches!(ended, Ok(None) | Err(ClientError::Read(_))),
            // The whole request would take seconds.
            () = delay() => {}
        }
    };
    ensure!(closed, "the server accepted all {sent} bytes");
    // The server still accepts new connections.
    let mut client = served.client().await?;
    client.call(&request("general/errors/a.http", "", &[])).await?;
    ensure!(served.stop().await?["broken"] == 4);
    Ok(())
}

/// Waits 100 ms to simulate a slow client.
async fn delay() {
    let mut ticks = interval(Duration::from_millis(100));
    ticks.tick().await;
    ticks.tick().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn closes_idle_connection_silently() -> Result<()> {
    let arguments = ["--limits", LIMITS, "--idle-timeout", "1s"];
    let mut served = Server::start(&plugin("error-file"), &arguments).await?;
    let mut silent = served.client().await?;
    ensure!(silent.receive_body().await?.is_none());
    let mut client = served.client().await?;
    client.call(&request("general/errors/a.http", "", &[])).await?;
    ensure!(client.receive_body().await?.is_none());
    ensure!(
        served.stop().await?["broken"] == 0,
        "an idle timeout must not count as a broken connection"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn closes_connection_if_response_is_not_read_in_time() -> Result<()> {
    let config = json!({ "forbidden": [{ "directive": "server", "reason": "r".repeat(500) }] }).to_string();
    let arguments = ["--limits", LIMITS, "--transfer-timeout", "2s", "--config", &config];
    let mut served = Server::start(&plugin("policy"), &arguments).await?;
    let text = format!("backend b\n{}", "  server s 192.0.2.1:80\n".repeat(50));
    let config_request = request("haproxy.cfg", &text, &[]);
    // This client sends requests but never reads. Once the socket buffer is full, the server blocks on it.
    let mut non_reading = served.client().await?;
    let until_closed = async { while non_reading.send(&config_request).await.is_ok() {} };
    timeout(Duration::from_secs(30), until_closed)
        .await
        .context("the server did not close the connection")?;
    let response = served.validate(&config_request).await?;
    ensure!(response.errors.len() >= 10, "{response:?}");
    ensure!(served.stop().await?["broken"] == 1);
    Ok(())
}
