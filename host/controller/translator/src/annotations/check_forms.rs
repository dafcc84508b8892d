//! The forms of the options for checks. Each parser returns `None` for an invalid value.

use crate::translation::parse;
use route_model::{
    Header,
    text::{is_line, is_lower_word, is_word},
};
use serde_json::Value;

use super::{
    claims::is_claim,
    forms::{checked, checked_pairs, is_in, items, words},
    list_source::ListSource,
};
use crate::checks::PluginUse;

const MAX_ITEMS: usize = 32;
const MAX_PLUGINS: usize = 4;
const ALGORITHMS: &str = "RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 EdDSA HS256 HS384 HS512";

pub(super) fn texts(list: ListSource<'_>) -> Option<Vec<String>> {
    checked(list.strings(split_texts)?, MAX_ITEMS, |item| is_line(item, 256))
}

fn split_texts(text: &str) -> Vec<String> {
    items(text).map(|item| unquoted(item).to_owned()).collect()
}

/// Returns the first item of a text that has a space and no quotes. The user has probably meant several items.
pub(super) fn ambiguous_item(list: ListSource<'_>) -> Option<&str> {
    let ListSource::Text(text) = list else { return None };
    items(text).find(|item| item.contains(' ') && unquoted(item) == *item)
}

fn unquoted(item: &str) -> &str {
    item.strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
        .filter(|inner| !inner.is_empty())
        .unwrap_or(item)
}

pub(super) fn scopes(list: ListSource<'_>) -> Option<Vec<String>> {
    checked(list.words()?, MAX_ITEMS, |scope| {
        is_word(scope, 1..=256, "!#$%&'()*+./:;<=>?@[]^_`{|}~-")
    })
}

pub(super) fn algorithms(list: ListSource<'_>) -> Option<Vec<String>> {
    let spelling = |name: &String| {
        ALGORITHMS
            .split(' ')
            .find(|known| known.eq_ignore_ascii_case(name))
            .map(str::to_owned)
    };
    checked(list.words()?, MAX_ITEMS, |_| true)?
        .iter()
        .map(spelling)
        .collect()
}

pub(super) fn claim_headers(list: ListSource<'_>) -> Option<Vec<Header>> {
    let pairs = list.pairs(["name", "claim"], |c| c == ':')?;
    checked_pairs(pairs, MAX_ITEMS, |name, claim| {
        is_identity_header(name) && is_claim(claim)
    })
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
        return Some(
            words(text)
                .iter()
                .map(|name| serde_json::json!({ "name": name }))
                .collect(),
        );
    }
    serde_json::from_str(text).ok()
}

pub(super) fn plugins(list: &[Value]) -> Option<Vec<PluginUse>> {
    if !(1..=MAX_PLUGINS).contains(&list.len()) {
        return None;
    }

    let plugin = |item: &Value| {
        parse::<PluginUse>(item)
            .ok()
            .filter(|plugin| item.is_object() && is_plugin(&plugin.name))
    };
    list.iter().map(plugin).collect()
}

fn is_plugin(name: &str) -> bool {
    is_lower_word(name, 1..=253, ".-") && !name.starts_with(['.', '-'])
}
