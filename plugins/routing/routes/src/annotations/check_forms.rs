//! The forms of the options for checks. Each parser returns `None` for an invalid text.

use route_model::{
    Header,
    text::{is_line, is_lower_word, is_word},
};
use serde_json::Value;
use translation::{pair, parse};

use super::{
    claims::is_claim,
    forms::{checked, is_in, items, lines, words},
};
use crate::checks::PluginUse;

const MAX_ITEMS: usize = 32;
const MAX_PLUGINS: usize = 4;
const ALGORITHMS: &str = "RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 EdDSA HS256 HS384 HS512";

pub(super) fn texts(text: &str) -> Option<Vec<String>> {
    checked(items(text).map(|item| unquoted(item).to_owned()).collect(), MAX_ITEMS, |item| is_line(item, 256))
}

/// Returns the first item that has a space and no quotes. The user has probably meant several items.
pub(super) fn ambiguous_item(text: &str) -> Option<&str> {
    items(text).find(|item| item.contains(' ') && unquoted(item) == *item)
}

fn unquoted(item: &str) -> &str {
    item.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).filter(|inner| !inner.is_empty()).unwrap_or(item)
}

pub(super) fn scopes(text: &str) -> Option<Vec<String>> {
    checked(words(text), MAX_ITEMS, |scope| is_word(scope, 1..=256, "!#$%&'()*+./:;<=>?@[]^_`{|}~-"))
}

pub(super) fn algorithms(text: &str) -> Option<Vec<String>> {
    let spelling =
        |name: &String| ALGORITHMS.split(' ').find(|known| known.eq_ignore_ascii_case(name)).map(str::to_owned);
    checked(words(text), MAX_ITEMS, |_| true)?.iter().map(spelling).collect()
}

pub(super) fn claim_headers(text: &str) -> Option<Vec<Header>> {
    let header = |line: &str| {
        let (name, claim) = line.split_once(':').map(|(name, claim)| (name.trim(), claim.trim()))?;
        (is_identity_header(name) && is_claim(claim)).then(|| pair(name, claim))
    };
    (lines(text).count() <= MAX_ITEMS).then(|| lines(text).map(header).collect())?
}

/// Returns whether a header can carry a credential or an identity.
pub(super) fn is_identity_header(name: &str) -> bool {
    let name = name.to_ascii_lowercase().replace('_', "-");
    is_word(&name, 1..=128, ".-")
        && !is_in("host content-length transfer-encoding connection upgrade te", &name)
        && !name.starts_with("x-haptic-")
}

/// Returns the document for a list of names or for JSON. Any other text may be YAML.
pub(super) fn plugin_document(text: &str) -> Option<Value> {
    if words(text).iter().all(|name| is_plugin(name)) {
        return Some(words(text).iter().map(|name| serde_json::json!({ "name": name })).collect());
    }
    serde_json::from_str(text).ok()
}

pub(super) fn plugins(document: &Value) -> Option<Vec<PluginUse>> {
    let list = document.as_array().filter(|list| (1..=MAX_PLUGINS).contains(&list.len()))?;
    let plugin =
        |item: &Value| parse::<PluginUse>(item).ok().filter(|plugin| item.is_object() && is_plugin(&plugin.name));
    list.iter().map(plugin).collect()
}

fn is_plugin(name: &str) -> bool {
    is_lower_word(name, 1..=253, ".-") && !name.starts_with(['.', '-'])
}
