//! Masks the credentials in the map entries of routes, whose format the crate `route-model` defines.
//!
//! A field that can hold a header's value is decoded, or else masked as a whole. Each entry is masked without the
//! others.
//!
//! A pattern finds those fields, because the decoder in `route-model` needs a whole and valid line. The text here may
//! also be a message that quotes a part of one.

use std::{borrow::Cow, sync::LazyLock};

use regex::{Captures, Regex};
use route_model::{Target, text};
use serde_json::Value;

use super::{MASK, compile, mask_userinfo};

/// The fields of a policy whose texts are never credentials. A field that no list has is masked.
const PUBLIC_FIELDS: [&str; 28] = [
    "access",
    "address",
    "address_header",
    "addresses",
    "attributes",
    "backend",
    "backends",
    "ca",
    "checks",
    "consumer",
    "content_type",
    "cookie",
    "copy",
    "exempt",
    "hash",
    "header",
    "host",
    "match",
    "method",
    "name",
    "only",
    "port",
    "rates",
    "realm",
    "secret",
    "service",
    "statuses",
    "trusted_proxies",
];
/// The fields with URLs or their parts.
const URL_FIELDS: [&str; 6] = ["domain", "error_page", "location", "path", "replace_path", "signin"];
/// The fields that list names with their values.
const PAIR_FIELDS: [&str; 4] = ["auth_set", "request", "response", "variables"];

/// Masks the parameters, tests and fragments that can hold a header's value.
pub(super) fn mask_fields(entries: &str) -> Cow<'_, str> {
    // The pattern has no groups, because finding them is much slower in a large map.
    static FIELD: LazyLock<Regex> = LazyLock::new(|| {
        compile(concat!(
            r"[|&](?:request_add|response_add|levels|policy)=[^\s&|!^`]+",
            r"|&(?:header|query):[^\s:&>]*:(?:equals|matches):[^\s&>]+",
            r"|(?m:^|[ `])@[0-9a-f]{32} \S+",
        ))
    });
    FIELD.replace_all(entries, |found: &Captures<'_>| mask_field(&found[0]))
}

fn mask_field(field: &str) -> String {
    if let Some((key, fragment)) = field.rsplit_once(' ') {
        // A fragment can start and end anywhere in a value.
        return format!("{key} {}", if is_address_page(fragment) { fragment } else { MASK });
    }
    if field.starts_with("&header:") || field.starts_with("&query:") {
        let subject_name_operator: Vec<_> = field.split(':').take(3).collect();
        return format!("{}:{MASK}", subject_name_operator.join(":"));
    }

    let (name, value) = field.split_once('=').unwrap_or_default();
    if value.starts_with('@') {
        return field.to_owned();
    }
    let shown = if name.ends_with("_add") {
        header_names(value)
    } else {
        public_policy(value)
    };
    format!("{name}={}", shown.as_deref().unwrap_or(MASK))
}

fn is_address_page(fragment: &str) -> bool {
    let items = fragment
        .strip_prefix("networks:")
        .or_else(|| fragment.strip_prefix("index:"));
    items.is_some_and(|items| items.chars().all(|c| c.is_ascii_hexdigit() || ".:/,=".contains(c)))
}

/// Returns an encoded list of headers as `NAME:***,NAME:***`.
fn header_names(encoded: &str) -> Option<String> {
    let headers = Target::decode_parameters(&format!("request_add={encoded}"))?
        .filters
        .request_add?;
    let masked: Vec<_> = headers
        .0
        .iter()
        .map(|[name, _]| format!("{}:{MASK}", text::encode(name, "")))
        .collect();
    Some(masked.join(","))
}

/// Returns the encoded JSON of a policy or of its levels, with only the public texts.
fn public_policy(encoded: &str) -> Option<String> {
    let mut policy: Value = serde_json::from_str(&text::decode(encoded)?).ok()?;
    mask_texts("", &mut policy);
    Some(text::encode(&policy.to_string(), "{}[]:,\"/$()=?*"))
}

/// Masks the texts in the value of the policy's field `name`.
fn mask_texts(name: &str, value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                mask_texts(name, value);
            }
        }
        Value::Array(rules) if name == "rules" => rules.iter_mut().for_each(mask_rule),
        Value::Array(pairs) if PAIR_FIELDS.contains(&name) => {
            for value in pairs.iter_mut().filter_map(|pair| pair.as_array_mut()?.last_mut()) {
                mask_texts("", value);
            }
        }
        Value::Array(items) => {
            for item in items {
                mask_texts(name, item);
            }
        }
        Value::String(url) if URL_FIELDS.contains(&name) => *url = mask_url(url),
        Value::String(secret) if !secret.is_empty() && !PUBLIC_FIELDS.contains(&name) => MASK.clone_into(secret),
        _ => {}
    }
}

/// Masks the arguments of a rule, except the URLs of rewrites and redirects.
fn mask_rule(rule: &mut Value) {
    let is_redirect = rule[0] == "return" && rule[1].as_u64().is_some_and(|status| (300..400).contains(&status));
    let field = if is_redirect || rule[0] == "rewrite" {
        "path"
    } else {
        ""
    };
    for argument in rule.as_array_mut().into_iter().flatten().skip(1) {
        mask_texts(field, argument);
    }
}

/// Masks the userinfo and the query.
fn mask_url(url: &str) -> String {
    // Any other `?` belongs to a regular expression.
    static QUERY: LazyLock<Regex> = LazyLock::new(|| compile(r"(?s)\?[\w$%&].*"));
    QUERY.replace(&mask_userinfo(url), "?***").into_owned()
}
