//! Changes that must never be undone. Each round protects one open route, deletes another, and moves an endpoint.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use haptic_e2e::{Connection, HttpResponse, Shop, get, ingress, service};
use serde_json::{Value, json};

/// The host whose endpoint moves.
const MOVING: &str = "moving.test";

/// Connections that were opened before a reload.
pub(crate) struct KeptConnections(Vec<Connection>);

/// Returns the hosts that are open until this round ends, and protected or deleted from then on.
pub(crate) fn hosts(round: u32) -> [String; 2] {
    [format!("protected-{round}.test"), format!("deleted-{round}.test")]
}

/// Writes the changes of a round in one file.
pub(crate) fn write(shop: &Shop, round: u32) -> Result<()> {
    let mut open: Value = serde_json::from_str(&ingress("ratchet", "", "/", &[], "ratchet"))?;
    let paths = open["spec"]["rules"][0]["http"].take();
    let open_hosts = hosts(round + 1).into_iter().chain([MOVING.to_owned()]);
    open["spec"]["rules"] = open_hosts.map(|host| json!({"host": host, "http": paths})).collect();
    let protected = ingress(
        "ratchet-protected",
        &hosts(round)[0],
        "/",
        &[("haptic.rs/allow-list", "192.0.2.0/24")],
        "web",
    );
    let endpoint = SocketAddr::new(
        shop.address(if round.is_multiple_of(2) { 31 } else { 32 }).parse()?,
        9003,
    );
    shop.apply(
        "ratchet",
        &[open.to_string(), protected, service("ratchet", endpoint, None)],
    )
}

/// Returns whether the current worker has the changes of this round.
pub(crate) async fn has_arrived(shop: &Shop, round: u32) -> bool {
    let [next, _] = hosts(round + 1);
    get(shop.http(), &next, "/")
        .await
        .is_ok_and(|response| response.served_by() == Some(endpoint(round)))
}

pub(crate) fn is_closed(response: &HttpResponse) -> bool {
    matches!(response.status, 403 | 404)
}

fn endpoint(round: u32) -> &'static str {
    if round.is_multiple_of(2) { "new-1" } else { "new-2" }
}

fn request(host: &str) -> String {
    format!("GET / HTTP/1.1\r\nHost: {host}\r\n\r\n")
}

// === impl KeptConnections ===

impl KeptConnections {
    pub(crate) async fn open(shop: &Shop) -> Result<Self> {
        let mut connections = Vec::new();
        for _ in 0..3 {
            let mut connection = Connection::open(shop.http()).await?;
            connection.request(&request(MOVING)).await?;
            connections.push(connection);
        }
        Ok(Self(connections))
    }

    /// Checks that the old worker has the changes of this round. It takes one request on each connection.
    pub(crate) async fn check(mut self, round: u32) -> Result<()> {
        for (connection, host) in self.0.iter_mut().zip(hosts(round)) {
            let response = connection.request(&request(&host)).await?;
            ensure!(
                is_closed(&response),
                "{host} is open on a kept connection: {response:?}"
            );
        }
        let response = self.0[2].request(&request(MOVING)).await?;
        ensure!(response.wants_close(), "the connection is not on an old worker");
        ensure!(
            response.served_by() == Some(endpoint(round)),
            "a kept connection has an old endpoint: {response:?}"
        );
        Ok(())
    }
}
