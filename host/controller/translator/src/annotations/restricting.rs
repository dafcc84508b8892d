//! Finds annotations that restrict access but that nothing enforces. It does not parse them into options.

use crate::translation::{
    controller_key_name,
    policies::{names_a_check, names_a_policy},
    to_text,
};
use route_model::{regex, text};
use serde_json::Value;

use super::fields::PREFIX;
use crate::options::restricts;

const GO_HAPTIC_PREFIX: &str = "haproxy-haptic.org/";

/// Returns whether the name or the text of an annotation suggests that it restricts access.
pub(crate) fn suggests_restriction(key: &str, value: &Value) -> bool {
    let native = key.strip_prefix(PREFIX);
    let written = to_text(value);
    if written.trim().is_empty() {
        return native.is_some_and(names_a_policy);
    }
    if native.is_some_and(|name| restricts(name, value)) {
        return true;
    }
    let name = native.or(controller_key_name(key)).unwrap_or(key);
    if text::is_lower_word(name, 0..=usize::MAX, "-") && (name.ends_with("snippet") || name.starts_with("config-")) {
        return regex!(r"\b(?:deny|internal|reject|tarpit|silent-drop|auth\w*|(?:return|status)\s+4\d\d)\b")
            .is_match(&written);
    }
    // Under any prefix, these are the names that other controllers use.
    let foreign = regex!(
        "^(?:(?:allow|deny|white|black)-?list|client-(?:ca|subject))[^/]*$|^(?:basic-)?auth-(?:url|type|secret|tls-secret)$|^oauth$"
    );
    foreign.is_match(name)
        || restricts_in_go_haptic(key, &written)
        || native.is_some_and(|name| names_a_check(name) || names_a_policy(name))
}

/// Returns whether an annotation is access control that only the Go HAPTIC has.
pub(super) fn restricts_in_go_haptic(key: &str, text: &str) -> bool {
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
