//! Translates the rules of Gateway API routes into the route model.
//!
//! In standalone mode, no API server has checked the types of the fields. A field whose wrong type must affect only its
//! own rule is therefore a JSON value.

mod filters;
mod matches;
pub(crate) mod ports;
pub(crate) mod rule;
mod settings;

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value;

#[derive(Clone, Copy, PartialEq, Deserialize)]
enum RouteKind {
    #[serde(rename = "HTTPRoute")]
    Http,
    #[serde(rename = "GRPCRoute")]
    Grpc,
    #[serde(rename = "TLSRoute", alias = "TCPRoute")]
    Stream,
}

/// A header or a query parameter.
#[derive(Deserialize)]
struct NamedValue {
    name: String,
    value: Value,
    #[serde(rename = "type")]
    kind: Option<String>,
}

/// Returns the first entry of each name, because only that one counts.
fn first_of_each(entries: &[NamedValue], name: fn(&str) -> String) -> Vec<(String, &NamedValue)> {
    let mut seen = BTreeSet::new();
    entries.iter().map(|entry| (name(&entry.name), entry)).filter(|(name, _)| seen.insert(name.clone())).collect()
}

fn text_of(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn or_default<'a>(text: &'a str, default: &'a str) -> &'a str {
    if text.is_empty() { default } else { text }
}
