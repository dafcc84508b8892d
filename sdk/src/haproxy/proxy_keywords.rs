//! Which lines of a `defaults` section a proxy inherits, and which of them its own lines replace.
//!
//! The sides are those of the "Proxy keywords matrix" in HAProxy's manual, against which a test checks them.

use super::SectionKind;

/// The starts of the lines that only a frontend inherits.
#[rustfmt::skip]
const FRONTEND_ONLY: &[&str] = &[
    "backlog", "clitcpka-cnt", "clitcpka-idle", "clitcpka-intvl", "default_backend", "error-log-format", "log-format",
    "log-format-sd", "log-steps", "max-session-srv-conns", "maxconn", "monitor-uri",
    "option accept-invalid-http-request", "option accept-unsafe-violations-in-http-request", "option clitcpka",
    "option contstats", "option disable-h2-upgrade", "option dontlog-normal", "option dontlognull",
    "option h1-case-adjust-bogus-client", "option http-drop-response-trailers", "option http-ignore-probes",
    "option http-use-proxy-header", "option httplog", "option httpslog", "option idle-close-on-response",
    "option log-separate-errors", "option logasap", "option socket-stats", "option tcp-smart-accept", "option tcplog",
    "quic-initial", "rate-limit", "tcp-request connection", "tcp-request session", "timeout client",
    "timeout client-fin", "timeout client-hs", "unique-id-header",
];

/// The starts of the lines that only a backend inherits.
#[rustfmt::skip]
const BACKEND_ONLY: &[&str] = &[
    "balance", "cookie", "default-server", "external-check", "fullconn", "hash-balance-factor",
    "hash-preserve-affinity", "hash-type", "http-check", "http-reuse", "http-send-name-header",
    "load-server-state-from-file", "max-keep-alive-queue", "option accept-invalid-http-response",
    "option accept-unsafe-violations-in-http-response", "option allbackups", "option checkcache",
    "option external-check", "option forwarded", "option h1-case-adjust-bogus-server",
    "option http-drop-request-trailers", "option http-pretend-keepalive", "option httpchk", "option ldap-check",
    "option log-health-checks", "option mysql-check", "option persist", "option pgsql-check",
    "option prefer-last-server", "option redis-check", "option redispatch", "option smtpchk", "option spop-check",
    "option srvtcpka", "option ssl-hello-chk", "option tcp-check", "option tcp-smart-connect", "option transparent",
    "option use-small-buffers", "persist", "retries", "retry-on", "server-state-file-name", "source", "srvtcpka-cnt",
    "srvtcpka-idle", "srvtcpka-intvl", "tcp-check", "tcp-response", "timeout check", "timeout connect",
    "timeout queue", "timeout server", "timeout server-fin", "timeout tunnel", "transparent",
];

/// The keywords of which a later line replaces an earlier one, in a proxy or in `global`.
#[rustfmt::skip]
const SINGLE: &[&str] = &[
    "backlog", "balance", "chroot", "clitcpka-cnt", "clitcpka-idle", "clitcpka-intvl", "cookie", "default_backend",
    "disabled", "enabled", "error-log-format", "fullconn", "gid", "group", "hash-balance-factor",
    "hash-preserve-affinity", "hash-type", "http-reuse", "http-send-name-header", "load-server-state-from-file",
    "log-format", "log-format-sd", "log-steps", "log-tag", "max-keep-alive-queue", "max-session-srv-conns", "maxconn",
    "mode", "monitor-uri", "nbthread", "persist", "rate-limit", "retries", "retry-on", "server-state-file-name",
    "source", "srvtcpka-cnt", "srvtcpka-idle", "srvtcpka-intvl", "ssl-server-verify", "uid", "unique-id-format",
    "unique-id-header", "user",
];

/// Settings of which only one is in effect.
#[rustfmt::skip]
const ALTERNATIVES: [&[&str]; 4] = [
    &["disabled", "enabled"],
    &["log-format", "option httplog", "option httpslog", "option tcplog"],
    &["option http-keep-alive", "option http-server-close", "option httpclose"],
    &[
        "option external-check", "option httpchk", "option ldap-check", "option mysql-check", "option pgsql-check",
        "option redis-check", "option smtpchk", "option spop-check", "option ssl-hello-chk", "option tcp-check",
    ],
];

/// Returns whether a section inherits a line of `defaults`.
pub(super) fn is_inherited(words: &[String], section: SectionKind) -> bool {
    let other_side = match section {
        SectionKind::Frontend => BACKEND_ONLY,
        SectionKind::Backend => FRONTEND_ONLY,
        _ => return true,
    };

    let words = without_negation(words);
    !other_side.iter().any(|start| starts_with(words, start))
}

/// Returns the setting that a line sets, or `None` if such lines add up.
pub(super) fn setting(words: &[String], section: SectionKind) -> Option<String> {
    let words = without_negation(words);
    let word = |index: usize| words.get(index).map_or("", String::as_str);
    match (word(0), word(1)) {
        // The sections of other kinds reuse keywords such as `user`.
        _ if section == SectionKind::Other => None,
        ("option" | "timeout" | "compression" | "email-alert", _)
        | ("external-check", "command" | "path")
        | ("stats", "uri" | "realm" | "refresh")
        | ("tcp-request" | "tcp-response", "inspect-delay") => Some(format!("{} {}", word(0), word(1))),
        ("errorfile" | "errorloc" | "errorloc302" | "errorloc303", status) => Some(format!("error {status}")),
        ("http-error", "status") => Some(format!("error {}", word(2))),
        ("ssl-default-bind-options" | "ssl-default-server-options", _) => None,
        (keyword, _) if keyword.starts_with("ssl-default-") || keyword.starts_with("tune.") => Some(keyword.to_owned()),
        (keyword, _) => SINGLE.contains(&keyword).then(|| keyword.to_owned()),
    }
}

/// Returns the settings that exclude each other, if `setting` is one of them.
pub(super) fn alternatives(setting: &str) -> &'static [&'static str] {
    let group = ALTERNATIVES.into_iter().find(|group| group.contains(&setting));
    group.unwrap_or_default()
}

/// Returns the keyword of the inherited lines that a proxy's own line discards together.
pub(super) fn discarded_keyword(words: &[String]) -> Option<&'static str> {
    const DISCARDS: [(&str, &str); 5] = [
        ("stats", "stats"),
        ("http-check", "http-check"),
        ("option httpchk", "http-check"),
        ("tcp-check", "tcp-check"),
        ("option tcp-check", "tcp-check"),
    ];

    let (_, keyword) = DISCARDS.into_iter().find(|(start, _)| starts_with(words, start))?;
    Some(keyword)
}

pub(super) fn starts_with(words: &[String], start: &str) -> bool {
    let mut words = words.iter();
    start
        .split(' ')
        .all(|wanted| words.next().is_some_and(|word| word == wanted))
}

fn without_negation(words: &[String]) -> &[String] {
    match words {
        [first, rest @ ..] if first == "no" || first == "default" => rest,
        _ => words,
    }
}
