//! The settings of a backend.

pub(crate) mod resilience;

use crate::translation::{Finding, without_nulls};
use serde::Serialize;
use serde_json::{Value, json};

use super::trust::SYSTEM_CA;
use crate::options::{OptionMap, Options, ProxyProtocol, is_on, positive};

/// The options that become rules of a backend.
const RULE_OPTIONS: [&str; 11] = [
    "compression",
    "repeatable-requests",
    "affinity-cookie",
    "retry-on",
    "retries",
    "connect-timeout",
    "queue-timeout",
    "check",
    "check-path",
    "check-request",
    "check-timeout",
];
pub(crate) const HASHED: [&str; 6] = ["source", "uri", "hash", "hdr", "url_param", "rdp-cookie"];

/// The settings in which a backend differs from a plain one.
#[derive(Clone, PartialEq, Serialize)]
pub(crate) struct BackendVariant {
    pub(crate) balance: String,
    /// The protocol and its Secrets.
    pub(crate) policy: Value,
    /// The keywords of each server.
    pub(crate) keywords: Value,
    pub(crate) rules: Options,
    pub(crate) directives: Option<String>,
    /// Whether the only server is the Service's cluster IP.
    pub(crate) is_upstream: bool,
}

pub(crate) struct ProtocolInput {
    /// The protocol and its Secrets.
    pub(crate) policy: OptionMap,
    pub(crate) app_protocol: Option<String>,
    pub(crate) namespace: String,
    pub(crate) service: String,
    pub(crate) server_name: String,
    /// Whether DNS supplies the address, instead of the API server.
    pub(crate) is_external: bool,
    pub(crate) has_check: bool,
}

#[derive(Default)]
pub(crate) struct Protocol {
    /// The keywords of each server, except those that name files. `None` if `problem` is set.
    pub(crate) keywords: Option<Value>,
    pub(crate) files: Vec<SecretFile>,
    pub(crate) problem: Option<Finding>,
}

pub(crate) struct SecretFile {
    /// The server keyword that names the file.
    pub(crate) keyword: &'static str,
    /// The Secret's namespace and name.
    pub(crate) secret: [String; 2],
    pub(crate) key: String,
    pub(crate) name: String,
    /// Whether the Secret may lack the key.
    pub(crate) is_optional: bool,
}

/// Returns the backend settings for the options, or `None` if they equal those of a plain backend.
pub(crate) fn variant(options: &Options, directives: Option<&str>, plain_balance: &str) -> Option<BackendVariant> {
    let health_check = [
        options.check_interval,
        options.check_timeout,
        options.check_port,
        options.check_rise,
        options.check_fall,
    ];
    let has_health_check = health_check != [None; 5] || options.check_path.is_some() || options.check_request.is_some();
    let mut keywords = json!({
        "maxconn": positive(options.server_max_connections),
        "maxqueue": positive(options.server_max_queue),
        "check": options.check.unwrap_or(has_health_check).then_some(true),
        "inter": positive(options.check_interval),
        "port": positive(options.check_port),
        "rise": positive(options.check_rise),
        "fall": positive(options.check_fall),
    });
    if let Some(keyword) = options.proxy_protocol.and_then(ProxyProtocol::server_keyword) {
        keywords[keyword] = true.into();
    }
    resilience::add_keywords(options, &mut keywords);
    let protocol = json!({
        "protocol": options.backend_protocol,
        "ca": options.backend_ca_secret,
        "ca_key": options.backend_ca_key,
        "client": options.backend_client_secret,
        "client_optional": options.backend_client_optional,
        "server_name": options.backend_server_name,
        "skip_verify": is_on(options.backend_skip_tls_verify).then_some(true),
    });
    let timeouts = [
        options.response_timeout,
        options.tunnel_timeout,
        options.connect_timeout,
        options.queue_timeout,
    ];
    let has_rules = timeouts != [None; 4]
        || options.check_timeout.or(options.retries).is_some()
        || options.affinity_cookie.is_some()
        || options.backend_directives.is_some()
        || options.retry_on.is_some()
        || options.compression.is_some()
        || is_on(options.repeatable_requests)
        || options.service_upstream.is_some();
    let wanted = options
        .hash_by
        .as_ref()
        .map(|_| "hash var(txn.hash)")
        .or(options.load_balance.as_deref());
    let balance = wanted.unwrap_or(plain_balance).to_owned();
    let policy = without_nulls(protocol);
    let mut keywords = without_nulls(keywords);
    if balance == plain_balance && !has_rules && policy == json!({}) && keywords == json!({}) {
        return None;
    }
    if HASHED.iter().any(|start| balance.starts_with(start)) {
        keywords["hash_key"] = "addr-port".into();
    }
    let mut rules = options.only(|name| RULE_OPTIONS.contains(&name));
    rules.outlier_errors = keywords["error_limit"].as_u64();
    let directives = directives.map(str::to_owned);
    let is_upstream = is_on(options.service_upstream);
    Some(BackendVariant {
        balance,
        policy,
        keywords,
        rules,
        directives,
        is_upstream,
    })
}

/// Selects the protocol of a Service port.
pub(crate) fn protocol(input: ProtocolInput) -> Protocol {
    let given = |field: &str| {
        input
            .policy
            .get(field)
            .and_then(Value::as_str)
            .filter(|text| !text.is_empty())
    };
    let declared = input.app_protocol.as_deref().unwrap_or_default().to_lowercase();
    let protocol = given("protocol").unwrap_or(match &*declared {
        "https" | "wss" | "kubernetes.io/wss" => "https",
        "h2c" | "kubernetes.io/h2c" | "http2" | "grpc" => "h2c",
        "grpcs" => "h2",
        _ => "http",
    });
    if !["https", "h2", "grpcs"].contains(&protocol) {
        if ["ca", "client", "server_name"]
            .iter()
            .all(|field| !input.policy.contains_key(*field))
        {
            let keywords = match protocol {
                "http" => json!({}),
                // Few servers accept WebSockets over HTTP/2, and a port that declares h2c usually speaks HTTP/1.1 too.
                _ => {
                    json!({ "proto": "h2", "ws": (given("protocol").is_none() && declared != "grpc").then_some("h1") })
                }
            };
            return Protocol {
                keywords: Some(keywords),
                ..Protocol::default()
            };
        }
        let service = format!("Service {}/{}", input.namespace, input.service);
        let message =
            format!("the route has TLS settings for its backends, but the protocol of {service} is {protocol}");
        let hint = "set haptic.rs/backend-protocol to https, h2 or grpcs; until then clients get 503";
        return Protocol {
            problem: Some(Finding::invalid(message, hint)),
            ..Protocol::default()
        };
    }
    let file = |keyword, field: &str, key: &str| {
        let (namespace, name) =
            given(field).map(|reference| reference.split_once('/').unwrap_or((&input.namespace, reference)))?;
        let suffix = if field == "ca" && key != "ca.crt" { "_tls" } else { "" };
        let secret = crate::translation::pair(namespace, name);
        Some(SecretFile {
            keyword,
            secret,
            key: key.to_owned(),
            name: format!("{namespace}_{name}_{field}{suffix}.pem"),
            is_optional: input.policy.contains_key(&format!("{field}_optional")),
        })
    };
    let ca = file("ca_file", "ca", given("ca_key").unwrap_or("ca.crt"));
    let name = given("server_name").unwrap_or(&input.server_name);
    // A basic annotation has its value as text.
    let skips_verification = input
        .policy
        .get("skip_verify")
        .is_some_and(|value| value == true || value == "true");
    let uses_system_cas = input.is_external && ca.is_none() && !skips_verification;
    let is_verified = uses_system_cas || ca.is_some();
    let mut keywords = json!({
        "ssl": true,
        "sni": format!("str({name})"),
        "check_sni": input.has_check.then_some(name),
        "alpn": if protocol == "https" { "http/1.1" } else { "h2" },
        "proto": (protocol != "https").then_some("h2"),
        "verify": if is_verified { "required" } else { "none" },
        "verifyhost": is_verified.then_some(name),
    });
    if uses_system_cas {
        keywords["ca_file"] = SYSTEM_CA.into();
    }
    Protocol {
        keywords: Some(keywords),
        files: ca.into_iter().chain(file("crt", "client", "tls.crt")).collect(),
        problem: None,
    }
}
