//! The settings of a backend.

use serde::Serialize;
use serde_json::{Value, json};

use crate::options::{Options, positive};

#[derive(Serialize)]
pub(crate) struct BackendSettings {
    /// The argument of `balance`, if an option selects one.
    algorithm: Option<String>,
    /// The protocol and its Secrets, for the snippet `ingress-protocol`.
    protocol: Value,
    /// The keywords of each server.
    keywords: Value,
    /// Whether the backend needs rules that a plain one lacks.
    has_rules: bool,
}

#[expect(clippy::unnecessary_wraps, reason = "every filter returns a result")]
pub(crate) fn settings(options: Options) -> Result<BackendSettings, String> {
    let checks =
        [options.check_interval, options.check_timeout, options.check_port, options.check_rise, options.check_fall];
    let has_check = checks != [None; 5] || options.check_path.is_some() || options.check_request.is_some();
    let mut keywords = json!({
        "maxconn": positive(options.server_max_connections),
        "maxqueue": positive(options.server_max_queue),
        "check": options.check.unwrap_or(has_check).then_some(true),
        "inter": positive(options.check_interval),
        "port": positive(options.check_port),
        "rise": positive(options.check_rise),
        "fall": positive(options.check_fall),
    });
    match options.proxy_protocol.as_deref() {
        None | Some("off") => {}
        Some("v1") => keywords["send_proxy"] = true.into(),
        Some(version) => keywords[format!("send_proxy_{}", version.replace('-', "_"))] = true.into(),
    }
    let protocol = json!({
        "protocol": options.backend_protocol,
        "ca": options.backend_ca_secret,
        "ca_key": options.backend_ca_key,
        "client": options.backend_client_secret,
        "server_name": options.backend_server_name,
    });
    let timeouts = [options.response_timeout, options.tunnel_timeout, options.connect_timeout, options.queue_timeout];
    Ok(BackendSettings {
        algorithm: options.hash_by.map(|_| "hash var(txn.hash)".to_owned()).or(options.load_balance),
        protocol: crate::without_nulls(protocol),
        keywords: crate::without_nulls(keywords),
        has_rules: timeouts != [None; 4]
            || options.check_timeout.or(options.retries).is_some()
            || options.affinity_cookie.or(options.backend_directives).is_some()
            || options.retry_on.is_some()
            || options.service_upstream.is_some(),
    })
}
