//! Runs real rustls handshakes at a simulated time.

use std::{sync::Arc, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use haptic_agent_api::tls::{AGENT_NAME, CONTROLLER_NAME, Credentials};
use rustls::{ClientConnection, ServerConnection, time_provider::TimeProvider};
use rustls_pki_types::{ServerName, UnixTime};
use serde_json::Value;

use crate::certificate::{Certificate, Usage};

#[derive(Debug)]
struct At(u64);

impl TimeProvider for At {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_secs(self.0)))
    }
}

fn entry(secret: &Value, name: &str) -> Vec<u8> {
    STANDARD.decode(secret["data"][name].as_str().unwrap()).unwrap()
}

fn credentials(secret: &Value) -> Credentials {
    Credentials::from_pem(
        &entry(secret, "tls.crt"),
        &entry(secret, "tls.key"),
        &entry(secret, "ca.crt"),
    )
    .unwrap()
}

/// Runs an mTLS handshake between an agent and a controller, each given as a Secret and a Unix time.
pub(super) fn handshake(agent: (&Value, u64), controller: (&Value, u64)) -> Result<(), rustls::Error> {
    let server = credentials(agent.0)
        .server_config(&CONTROLLER_NAME.parse().unwrap())
        .unwrap();
    let client = credentials(controller.0)
        .client_config(&AGENT_NAME.parse().unwrap())
        .unwrap();
    let mut server = (*server).clone();
    let mut client = (*client).clone();
    server.time_provider = Arc::new(At(agent.1));
    client.time_provider = Arc::new(At(controller.1));
    let mut server = ServerConnection::new(Arc::new(server))?;
    let mut client = ClientConnection::new(Arc::new(client), ServerName::try_from(AGENT_NAME).unwrap())?;
    let mut wire = Vec::new();
    while client.is_handshaking() || server.is_handshaking() {
        wire.clear();
        while client.wants_write() {
            client.write_tls(&mut wire).unwrap();
        }
        let mut sent = wire.as_slice();
        while !sent.is_empty() {
            server.read_tls(&mut sent).unwrap();
            server.process_new_packets()?;
        }
        wire.clear();
        while server.wants_write() {
            server.write_tls(&mut wire).unwrap();
        }
        let mut sent = wire.as_slice();
        while !sent.is_empty() {
            client.read_tls(&mut sent).unwrap();
            client.process_new_packets()?;
        }
    }
    Ok(())
}

/// Returns whether an API server with this `caBundle` would accept the webhook's certificate.
pub(super) fn api_server_accepts(webhook: &Value, configuration: &Value, at: u64) -> bool {
    let own = Certificate::parse_all(&entry(webhook, "tls.crt")).remove(0);
    let webhooks = configuration["webhooks"].as_array().unwrap();
    own.not_before <= at
        && at <= own.not_after
        && webhooks.iter().all(|one| {
            let bundle = STANDARD
                .decode(one["clientConfig"]["caBundle"].as_str().unwrap())
                .unwrap();
            Certificate::parse_all(&bundle)
                .iter()
                .any(|authority| own.is_signed_by(authority, Usage::Server))
        })
}
