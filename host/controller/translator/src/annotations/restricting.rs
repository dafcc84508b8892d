//! Recognises annotations that restrict access by their names and texts. It does not parse them into options.

use route_model::regex;
use serde_json::Value;

use super::fields::PREFIX;
use crate::{
    options::{OptionMap, restricts},
    translation::{
        policies::{names_a_check, names_a_policy},
        to_text,
    },
};

const GO_HAPTIC_PREFIX: &str = "haproxy-haptic.org/";
/// The keys with which other products name objects that may restrict access.
pub(super) const FOREIGN_REFERENCES: [&str; 2] =
    ["traefik.ingress.kubernetes.io/router.middlewares", "konghq.com/plugins"];

/// Returns whether the name or the text of an annotation suggests that it restricts access, whatever its prefix.
pub(crate) fn suggests_restriction(key: &str, value: &Value) -> bool {
    let native = key.strip_prefix(PREFIX);
    let written = to_text(value);
    let text = written.trim();
    if text.is_empty() {
        return native.is_some_and(names_a_policy);
    }
    if native.is_some_and(|name| restricts(name, value) || names_a_check(name) || names_a_policy(name)) {
        return true;
    }

    if FOREIGN_REFERENCES.contains(&key) {
        return !text.split(',').all(is_harmless_reference);
    }
    if is_snippet(key) {
        return regex!(r"\b(?:deny|internal|reject|tarpit|silent-drop|auth\w*|(?:return|status)\s+4\d\d)\b")
            .is_match(text);
    }
    let is_off = ["none", "off", "false"]
        .iter()
        .any(|word| text.eq_ignore_ascii_case(word));
    (names_access_control(key) && !is_off) || restricts_in_go_haptic(key, text)
}

/// Returns whether the name of another product's middleware states a job that is not access control. The controller
/// does not watch those objects, so any other may be a login.
fn is_harmless_reference(name: &str) -> bool {
    let states_job =
        regex!("(?i)redirect|https|hsts|headers|cors|compress|gzip|strip-?prefix|add-?prefix|rewrite|retry|buffer");
    let suggests_access = regex!("(?i)auth|login|sso|oidc|jwt|allow|deny|list|chain");
    name.trim().is_empty() || (states_job.is_match(name) && !suggests_access.is_match(name))
}

/// Returns whether ingress controllers use the name in a key for access control, or for text that may have some.
pub(super) fn names_access_control(key: &str) -> bool {
    let name = key.rsplit('/').next().unwrap_or(key);
    let names = regex!(concat!(
        r"(?i)^(?:ip[-_]?)?(?:allow|deny|white|black|block)[-_]?list|^client-?(?:ca(?:$|[-_]|secret|cert)|subject)",
        r"|^(?:(?:basic-?)?auth-?(?:ur[il]|type|secret|tls-?secret)|basic-?auth|oauth|inbound-cidrs|jwt-key",
        r"|mutual-authentication|allowed[-_](?:users|domains|groups))$",
    ));
    names.is_match(name) || is_snippet(key)
}

fn is_snippet(key: &str) -> bool {
    let name = key.rsplit('/').next().unwrap_or(key);
    name.ends_with("snippet")
        || name.ends_with("snippets")
        || [
            "config-backend",
            "config-frontend",
            "config-global",
            "config-proxy",
            "config-tcp",
        ]
        .iter()
        .any(|start| name.starts_with(start))
}

/// Returns whether a key of a controller for which haptic has a library restricts access there.
pub(super) fn restricts_in_controller(key: &str, name: &str, text: &str, all: &OptionMap) -> bool {
    let has_network = |wanted| text.split(',').any(|network| network.trim() == wanted);
    match name {
        // cert-manager's solver allows every address.
        "whitelist-source-range" | "allowlist-source-range" | "whitelist" | "allowlist" | "allow-list" => {
            !(has_network("0.0.0.0/0") && has_network("::/0"))
        }
        "auth-tls-secret" | "auth-tls-verify-client" => all
            .get(&key.replace("auth-tls-secret", "auth-tls-verify-client"))
            .is_none_or(|mode| mode != "off"),
        "enable-global-auth" => ["true", "t", "1"].contains(&&*text.to_lowercase()),
        "denylist-source-range"
        | "blacklist"
        | "denylist"
        | "deny-list"
        | "auth-url"
        | "auth-type"
        | "auth-secret"
        | "auth-tls-match-cn"
        | "client-ca"
        | "oauth" => true,
        _ if name.ends_with("snippet") || name.starts_with("config-") => regex!(concat!(
            r"(?:^|[\s;{}])(?:deny|internal|reject|tarpit|silent-drop|auth|auth_basic|auth_request\w*|",
            r"ssl_verify_client|access_by_lua\w*|(?:return|status)\s+4\d\d)(?:[\s;{]|$)"
        ))
        .is_match(text),
        "basic-auth-secret" | "route-policy" | "ip-whitelist" => true,
        _ => restricts_in_go_haptic(key, text),
    }
}

/// Returns whether an annotation is access control that only the Go HAPTIC has.
fn restricts_in_go_haptic(key: &str, text: &str) -> bool {
    match key.strip_prefix(GO_HAPTIC_PREFIX) {
        Some("fixed-response") => text.trim() != "false",
        Some("allowed-consumer-groups" | "allowed-methods" | "mock-response" | "require-headers" | "waf-policy") => {
            true
        }
        Some(name) => ["api-key-", "auth-tls-match-", "hmac-", "jwt-"]
            .iter()
            .any(|start| name.starts_with(start)),
        None => false,
    }
}
