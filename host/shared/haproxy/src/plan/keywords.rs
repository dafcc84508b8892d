//! The server keywords that `add server` supports, as tested against each HAProxy version.

use haptic_model::{Keyword, MinorVersion};

/// Keywords that `add server` accepts in every supported version. It accepts a few more, but they need information that
/// the plan lacks (another server for `track`), so they cause a reload. `agent-check` does too,
/// because HAProxy never runs the agent check of a dynamic server (tested on 3.0, 3.2 and 3.4).
const ALWAYS: &[&str] = &[
    "addr",
    "agent-addr",
    "agent-inter",
    "agent-port",
    "agent-send",
    "allow-0rtt",
    "alpn",
    "backup",
    "ca-file",
    "check",
    "check-alpn",
    "check-proto",
    "check-send-proxy",
    "check-sni",
    "check-ssl",
    "ciphers",
    "ciphersuites",
    "cookie",
    "crl-file",
    "crt",
    "curves",
    "downinter",
    "error-limit",
    "fall",
    "fastinter",
    "force-tlsv10",
    "force-tlsv11",
    "force-tlsv12",
    "force-tlsv13",
    "guid",
    "hash-key",
    "id",
    "inter",
    "maxconn",
    "maxqueue",
    "minconn",
    "no-backup",
    "no-ssl-reuse",
    "no-sslv3",
    "no-tls-tickets",
    "no-tlsv10",
    "no-tlsv11",
    "no-tlsv12",
    "no-tlsv13",
    "npn",
    "observe",
    "on-error",
    "on-marked-down",
    "on-marked-up",
    "pool-conn-name",
    "pool-low-conn",
    "pool-max-conn",
    "pool-purge-delay",
    "port",
    "proto",
    "proxy-v2-options",
    "rise",
    "send-proxy",
    "send-proxy-v2",
    "send-proxy-v2-ssl",
    "send-proxy-v2-ssl-cn",
    "set-proxy-v2-tlv-fmt",
    "shard",
    "sigalgs",
    "slowstart",
    "sni",
    "ssl",
    "ssl-max-ver",
    "ssl-min-ver",
    "tfo",
    "tls-tickets",
    "verify",
    "verifyhost",
    "ws",
];

const SINCE_3_2: &[&str] = &[
    "check-pool-conn-name",
    "check-reuse-pool",
    "idle-ping",
    "init-state",
    "strict-maxconn",
];

const SINCE_3_4: &[&str] = &["healthcheck", "no-sni-auto", "renegotiate"];

/// Returns whether `add server` accepts the keyword in this HAProxy version.
pub(super) fn is_dynamic(name: &str, haproxy: MinorVersion) -> bool {
    let name = name.split_once('(').map_or(name, |(name, _)| name);
    ALWAYS.contains(&name)
        || (haproxy >= MinorVersion::new(3, 2) && SINCE_3_2.contains(&name))
        || (haproxy >= MinorVersion::new(3, 4) && SINCE_3_4.contains(&name))
}

pub(super) fn has(keywords: &[Keyword], name: &str) -> bool {
    keywords.iter().any(|keyword| &*keyword.name == name)
}

pub(super) fn value<'a>(keywords: &'a [Keyword], name: &str) -> Option<&'a str> {
    keywords.iter().find(|keyword| &*keyword.name == name)?.value.as_deref()
}
