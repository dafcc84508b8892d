//! Moves options into the standard filters that have the same effect.

use route_model::{Header, Match, PathType, regex, text::is_host};
use serde_json::{Map, Value, json};

use crate::outline::Options;

/// The number of entries in each list of a header filter.
const MAX_HEADERS: usize = 16;

/// Removes the options that the returned filters replace.
pub(super) fn extract(options: &mut Options, matching: &Match) -> Vec<Value> {
    let mut filters = Vec::new();
    for (kind, field, side) in [
        ("RequestHeaderModifier", "requestHeaderModifier", "request"),
        ("ResponseHeaderModifier", "responseHeaderModifier", "response"),
    ] {
        filters.extend(header_edits(options, side).map(|edits| json!({ "type": kind, field: edits })));
    }
    // These read the path or the host, and the filter would change them at another step than the option does.
    let others = [
        "auth-url",
        "redirect",
        "rewrite-target",
        "replace-path",
        "mirror-url",
        "plugins",
        "firewall",
        "preserve-path",
        "like-nginx",
    ];
    if others.iter().any(|option| options.contains_key(*option)) {
        return filters;
    }
    let mut rewrite = Map::new();
    if options.get("upstream-host").and_then(Value::as_str).is_some_and(|host| is_host(host) && !host.starts_with('*'))
    {
        rewrite.extend(options.shift_remove("upstream-host").map(|host| ("hostname".to_owned(), host)));
    }
    if matching.kind == PathType::Prefix
        && let Some(prefix) = options.shift_remove("replace-prefix")
    {
        rewrite.insert("path".to_owned(), json!({ "type": "ReplacePrefixMatch", "replacePrefixMatch": prefix }));
    }
    filters.extend((!rewrite.is_empty()).then(|| json!({ "type": "URLRewrite", "urlRewrite": rewrite })));
    filters
}

/// Returns the filter for a permanent redirect that changes only the scheme or the host. Unlike an option, the filter
/// adds `Cache-Control` to a temporary one.
pub(super) fn redirect(status: u16, location: &str) -> Option<Value> {
    let found = regex!(r"^(?:(https?)|\$scheme)://([a-z0-9.-]+)\$request_uri$").captures(location)?;
    if ![301, 308].contains(&status) {
        return None;
    }
    let mut redirect = json!({ "hostname": found[2], "statusCode": status });
    if let Some(scheme) = found.get(1) {
        redirect["scheme"] = json!(scheme.as_str());
    }
    Some(json!({ "type": "RequestRedirect", "requestRedirect": redirect }))
}

/// Takes the edits of one side if a filter can hold them all.
fn header_edits(options: &mut Options, side: &str) -> Option<Value> {
    let keys = [format!("{side}-headers"), format!("remove-{side}-headers")];
    let list = |key: &String| options.get(key).cloned().unwrap_or(json!([]));
    let set: Vec<Header> = serde_json::from_value(list(&keys[0])).ok()?;
    let mut removed: Vec<String> = serde_json::from_value(list(&keys[1])).ok()?;
    let mut names: Vec<_> =
        set.iter().map(|[name, _]| name).chain(&removed).map(|it| it.to_ascii_lowercase()).collect();
    if side == "request" {
        // An option also removes the spellings with `_`, which CGI-style servers take for the same header.
        if removed.iter().any(|name| name.matches('-').count() > 1) {
            return None;
        }
        let twins = names.iter().filter(|name| name.contains('-')).map(|name| name.replace('-', "_"));
        removed.extend(twins.filter(|twin| !names.contains(twin)));
    }
    names.sort_unstable();
    let is_special =
        |name: &String| regex!(r"\*|^(?:host|content-length|transfer-encoding|connection|upgrade)$").is_match(name);
    let is_plain = |[_, value]: &Header| regex!(r"^[!-#%-~]+(?: [!-#%-~]+)*$").is_match(value);
    if names.is_empty()
        || set.len().max(removed.len()) > MAX_HEADERS
        || names.windows(2).any(|pair| pair[0] == pair[1])
        || names.iter().any(is_special)
        || !set.iter().all(is_plain)
    {
        return None;
    }
    options.retain(|option, _| !keys.contains(option));
    let set: Vec<_> = set.iter().map(|[name, value]| json!({ "name": name, "value": value })).collect();
    Some([("set", json!(set)), ("remove", json!(removed))].into_iter().filter(|(_, list)| *list != json!([])).collect())
}
