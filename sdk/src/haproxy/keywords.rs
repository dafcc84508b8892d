//! The options of `bind` and `server` lines in HAProxy 3.0 to 3.4, from `haproxy -dKcfg -q -c -f /dev/null`.

/// The options that take one argument, sorted.
#[rustfmt::skip]
const WITH_ARGUMENT: &[&str] = &[
    "accept-netscaler-cip", "addr", "agent-addr", "agent-inter", "agent-port", "agent-send", "alpn", "backlog",
    "ca-file", "ca-ignore-err", "ca-sign-file", "ca-sign-pass", "ca-verify-file", "cc", "check-alpn",
    "check-pool-conn-name", "check-proto", "check-sni", "ciphers", "ciphersuites", "client-sigalgs", "cookie",
    "crl-file", "crt", "crt-ignore-err", "crt-list", "curves", "default-crt", "downinter", "ecdhe", "ech",
    "error-limit", "expose-fd", "fall", "fastinter", "gid", "group", "guid", "guid-prefix", "hash-key",
    "healthcheck", "id", "idle-ping", "init-addr", "init-state", "inter", "interface", "ktls", "label", "level",
    "log-bufsize", "log-proto", "max-reuse", "maxconn", "maxqueue", "minconn", "mode", "mss", "name", "namespace",
    "nbconn", "nice", "npn", "observe", "on-error", "on-marked-down", "on-marked-up", "pool-conn-name",
    "pool-low-conn", "pool-max-conn", "pool-purge-delay", "port", "process", "proto", "proxy-v2-options",
    "quic-cc-algo", "quic-socket", "redir", "resolve-net", "resolve-opts", "resolve-prefer", "resolvers", "rise",
    "severity-output", "shard", "shards", "sigalgs", "slowstart", "sni", "socks4", "source", "ssl-max-ver",
    "ssl-min-ver", "tcp-md5sig", "tcp-ss", "tcp-ut", "thread", "tls-ticket-keys", "track", "uid", "user", "usesrc",
    "verify", "verifyhost", "weight", "ws",
];

/// The options that take none, sorted.
#[rustfmt::skip]
const FLAGS: &[&str] = &[
    "accept-proxy", "agent-check", "allow-0rtt", "backup", "check", "check-reuse-pool", "check-send-proxy",
    "check-sni-auto", "check-ssl", "check-via-socks4", "defer-accept", "disabled", "enabled", "force-sslv3",
    "force-tlsv10", "force-tlsv11", "force-tlsv12", "force-tlsv13", "generate-certificates", "no-agent-check",
    "no-alpn", "no-backup", "no-ca-names", "no-check", "no-check-reuse-pool", "no-check-send-proxy",
    "no-check-sni-auto", "no-check-ssl", "no-renegotiate", "no-send-proxy", "no-send-proxy-v2",
    "no-send-proxy-v2-ssl", "no-send-proxy-v2-ssl-cn", "no-sni-auto", "no-ssl", "no-ssl-reuse", "no-sslv3",
    "no-strict-sni", "no-tfo", "no-tls-tickets", "no-tlsv10", "no-tlsv11", "no-tlsv12", "no-tlsv13", "non-stick",
    "prefer-client-ciphers", "quic-force-retry", "renegotiate", "send-proxy", "send-proxy-v2", "send-proxy-v2-ssl",
    "send-proxy-v2-ssl-cn", "sni-auto", "ssl", "ssl-reuse", "stick", "strict-maxconn", "strict-sni", "tfo",
    "tls-tickets", "transparent", "v4v6", "v6only",
];

/// The options that an entry of a crt-list can set.
#[rustfmt::skip]
pub(super) const CRT_LIST_OPTIONS: [&str; 18] = [
    "allow-0rtt", "alpn", "ca-file", "ca-verify-file", "ciphers", "ciphersuites", "client-sigalgs", "crl-file",
    "curves", "ecdhe", "ktls", "no-alpn", "no-ca-names", "npn", "sigalgs", "ssl-max-ver", "ssl-min-ver", "verify",
];

pub(super) fn takes_argument(name: &str) -> bool {
    WITH_ARGUMENT.binary_search(&name).is_ok() || name.starts_with("set-proxy-v2-tlv-fmt(")
}

pub(super) fn is_flag(name: &str) -> bool {
    FLAGS.binary_search(&name).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tables_are_sorted() {
        assert!(WITH_ARGUMENT.is_sorted() && FLAGS.is_sorted());
    }
}
