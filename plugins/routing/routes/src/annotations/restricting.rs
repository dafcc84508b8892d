//! Finds annotations that restrict access but that nothing enforces. It does not parse them into options.

use route_model::{regex, text};
use route_options::Class;
use serde::Deserialize;
use serde_json::Value;
use translation::{
    Result, Translation, controller_key_name,
    policies::{names_a_check, names_a_policy},
    to_text,
};

use super::{Table, basic, fields::PREFIX};
use crate::options::{OptionMap, restricts};

const GO_HAPTIC_PREFIX: &str = "haproxy-haptic.org/";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RestrictionInput {
    annotations: OptionMap,
    /// The tables with which the libraries read an Ingress. `None` for an object whose annotations they do not read.
    tables: Option<Vec<Table>>,
}

/// Returns the keys that restrict access and have no effect. It needs no lookups, so that every edition can call it.
#[expect(clippy::unnecessary_wraps, reason = "every translation returns a result")]
pub(crate) fn unenforced(
    _: &mut Translation,
    RestrictionInput { annotations, tables }: RestrictionInput,
) -> Result<Vec<String>> {
    let is_unenforced = |key: &str, value: &Value| {
        let Some(tables) = &tables else { return suggests_restriction(key, value) };
        let native = key.strip_prefix(PREFIX);
        let mut rows = tables.iter().filter_map(|table| table.row(key)).peekable();
        if rows.peek().is_none() {
            // The library `ingress` closes the routes for the keys of a controller whose library is not loaded. In
            // the first edition, it does not know the Go HAPTIC.
            let is_unknown = key.starts_with(GO_HAPTIC_PREFIX) || (native.is_some() && !basic::is_basic(key));
            return is_unknown && suggests_restriction(key, value);
        }
        rows.any(|row| {
            let is_marked =
                row.access || row.option.as_deref().or(native).is_some_and(|option| restricts(option, value));
            row.class == Class::NoEffect && is_marked && !row.harmless.contains(&to_text(value).trim().to_lowercase())
        })
    };
    Ok(annotations.iter().filter(|(key, value)| is_unenforced(key, value)).map(|(key, _)| key.clone()).collect())
}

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
        Some(name) => ["api-key-", "auth-tls-match-", "hmac-", "jwt-"].iter().any(|start| name.starts_with(start)),
        None => false,
    }
}
