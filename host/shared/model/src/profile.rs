//! Classifies the lines of a profile, the named `defaults` section from which a backend inherits its settings.
//!
//! `host/shared/haproxy/tests/plan_worker/profiles.rs` tests each keyword by comparing a backend added at run time with one
//! loaded from the configuration.

/// Keywords of a backend's body that can move into its profile. `default-server` is missing because a server added at
/// run time does not inherit it.
pub const HOISTABLE: &[&str] = &[
    "balance",
    "compression",
    "cookie",
    "errorfile",
    "errorfiles",
    "errorloc",
    "errorloc302",
    "errorloc303",
    "fullconn",
    "hash-balance-factor",
    "hash-type",
    "http-after-response",
    "http-check",
    "http-request",
    "http-response",
    "http-reuse",
    "http-send-name-header",
    "load-server-state-from-file",
    "log",
    "log-tag",
    "max-keep-alive-queue",
    "monitor-uri",
    "option",
    "retries",
    "retry-on",
    "source",
    "tcp-check",
    "timeout",
];

/// Keywords that reach a profile only through its parent section, and that work on a backend added at run time.
pub const INHERITABLE: &[&str] = &[
    "acl",
    "dynamic-cookie-key",
    "http-error",
    "mode",
    "no",
    "tcp-request",
    "tcp-response",
];

/// Keywords of a `defaults` section that do not configure the backend itself: they apply to frontends, or the plan
/// repeats them in each `add server` command.
const NON_BACKEND_KEYWORDS: &[&str] = &[
    "backlog",
    "clitcpka-cnt",
    "clitcpka-idle",
    "clitcpka-intvl",
    "default-server",
    "default_backend",
    "error-log-format",
    "log-format",
    "log-format-sd",
    "log-steps",
    "maxconn",
    "quic-initial",
    "rate-limit",
    "unique-id-format",
    "unique-id-header",
];

/// Returns whether this line of a backend's body can move into its profile.
///
/// A cache rule cannot: in a `defaults` section it crashes the worker of HAProxy 3.0 and 3.4 at the first request.
pub fn is_hoistable(line: &str) -> bool {
    HOISTABLE.contains(&keyword(line)) && !is_cache_rule(line) || is_response_rule_without_wait(line)
}

/// Returns whether a line belongs to `tcp-response`, and no condition of it waits for the response. After such a wait,
/// HAProxy skips the rules of a `defaults` section. An action may wait.
fn is_response_rule_without_wait(line: &str) -> bool {
    let words: Vec<_> = line.split_whitespace().collect();
    let is_known_early = |sample: &str| matches!(sample, "method" | "bc_reused") || sample.starts_with("var(");
    let condition = words
        .iter()
        .skip_while(|word| !matches!(**word, "if" | "unless"))
        .skip(1);
    let condition = condition.copied().collect::<Vec<_>>().join(" ");
    // Each term must be an anonymous ACL, because a named one may have any sample.
    let mut terms = condition
        .split('}')
        .map(|term| term.trim_start_matches([' ', '|', '!']))
        .filter(|term| !term.is_empty());
    keyword(line) == "tcp-response" && terms.all(|term| term.strip_prefix('{').map(keyword).is_some_and(is_known_early))
}

/// Returns whether this line of a `defaults` section applies only to backends that are loaded from the configuration
/// file.
///
/// On HAProxy 3.4, a backend added at run time ignores `compression` and the server state file, and `errorfiles` crashes
/// the worker. A keyword that no test covers also counts as load-only.
pub fn is_load_only(line: &str) -> bool {
    match keyword(line) {
        "" => false,
        comment if comment.starts_with('#') => false,
        "compression" | "errorfiles" | "load-server-state-from-file" => true,
        _ if is_cache_rule(line) => true,
        keyword => ![HOISTABLE, INHERITABLE, NON_BACKEND_KEYWORDS]
            .iter()
            .any(|known| known.contains(&keyword)),
    }
}

fn is_cache_rule(line: &str) -> bool {
    matches!(line.split_whitespace().nth(1), Some("cache-use" | "cache-store"))
}

fn keyword(line: &str) -> &str {
    line.split_whitespace().next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::is_hoistable;

    #[test]
    fn a_response_rule_is_hoisted_unless_its_condition_may_wait() {
        for (rule, is_hoisted) in [
            ("inspect-delay 24d", true),
            ("content lua.wait", true),
            (
                "content accept if { method GET HEAD } || !{ bc_reused } { var(txn.a) -m found }",
                true,
            ),
            ("content accept if { method GET } { status gt 0 }", false),
            ("content accept unless own_acl", false),
            ("content accept if { bc_reused } WAIT_END", false),
        ] {
            assert_eq!(is_hoistable(&format!("tcp-response {rule}")), is_hoisted, "{rule}");
        }
    }
}
