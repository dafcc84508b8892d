#![allow(clippy::unwrap_used, reason = "tests")]

use serde_json::{Value, json};

use crate::{Headers, Match, PathType, Route, RouteEntries, Target, pattern, text};

/// The Lua tests read the same file.
const VECTORS: &str = include_str!("../../../charts/library-sources/route-policies/tests/policies.txt");

fn entries(fields: Value) -> Result<RouteEntries, String> {
    let mut route = json!({ "name": "shop/web", "hosts": ["a.test"], "targets": [{ "backend": "web" }] });
    route.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    let route: Route = serde_json::from_value(route).map_err(|error| error.to_string())?;
    route.entries(&route.matching.lookup().normalized())
}

#[test]
fn valid_vectors_encode_to_the_same_text_and_invalid_ones_are_rejected() {
    let vectors: Vec<_> =
        VECTORS.lines().filter(|it| !it.starts_with('#')).map(|it| it.split_once(' ').unwrap()).collect();
    assert!(vectors.len() > 20);
    for (verdict, policy) in vectors {
        let encoded = format!("web|shop/web|policy={policy}{}", if verdict == "guard" { "&guard=1" } else { "" });
        let again = Target::decode(&format!("web|shop/web|policy={policy}")).map(|(it, route)| it.encode(&route));
        assert_eq!(again, (verdict != "invalid").then_some(encoded), "{policy}");
    }
}

#[test]
fn any_text_survives_encoding_and_adds_no_separator() {
    let texts = ('\0'..='\u{17f}').map(|c| format!("a{c}%41{c}b"));
    for value in texts.chain([239, 240, 2287, 2288, 9000].map(|length| "x".repeat(length))) {
        let mut target = Target::new("web");
        target.filters.hsts = Some(value.clone());
        target.filters.cors = Some(vec![value.clone(), value.clone()]);
        target.filters.request_add = Some(Headers(vec![["a".to_owned(), value.clone()]]));
        target.policy.hash = Some(value.clone());
        let encoded = target.encode(&value);
        assert!(encoded.chars().all(|c| c.is_ascii_graphic() && !r"^!*>;\<".contains(c)), "{encoded}");
        assert_eq!(Target::decode(&encoded), Some((target, value)));
    }
}

#[test]
fn a_restriction_guards_every_spelling_of_its_path() {
    let target = json!({ "backend": "web", "policy": { "addresses": [["deny", "10.0.0.0/8"]] } });
    let route = entries(json!({ "match": { "type": "exact", "path": "/x/../%40a" }, "targets": [target] })).unwrap();
    assert!(route.guard && route.value.ends_with("&guard=1"));
    let keys: Vec<_> = route.entries.iter().map(|entry| format!("{} {}", entry.map, entry.key)).collect();
    assert_eq!(keys, ["decoded-hosts.map a.test", "path-exact.map a.test/%40a", "path-exact.map a.test/@a"]);
}

#[test]
fn a_listener_route_has_its_tests_weights_and_prefix_length() {
    let route = entries(json!({
        "listener": "l", "match": { "path": "/app/", "tests": [["header", "X-A", "equals", "b c"]] },
        "targets": [{ "backend": "a", "weight": 9, "filters": { "prefix": "/" } }, { "backend": "b" }],
    }));
    assert_eq!(route.unwrap().value, "?5&header:x-a:equals:b%20c>9*a|shop/web|cut=4!1*b|shop/web");
}

#[test]
fn rejects_targets_that_would_not_do_what_they_declare() {
    for (mut target, expected) in [
        (json!({ "polcy": {} }), "polcy"),
        (json!({ "policy": { "adresses": [] } }), "adresses"),
        (json!({ "policy": { "addresses": [["deny", "10.0.0.0/33"]] } }), "/33"),
        (json!({ "policy": { "addresses": [["allow", "10.0.0.0/8"]] } }), "deny"),
        (json!({ "policy": { "silent": true }, "filters": { "plain": "any" } }), "plain"),
        (json!({ "policy": { "hash": "x".repeat(15_000) } }), "15000"),
        (json!({ "filters": { "plain": "any", "https": 308 } }), "plain"),
        (json!({ "filters": { "path": "/a b" } }), "path"),
        (json!({ "filters": { "redirect": 200 } }), "redirect"),
        (json!({ "filters": { "request_add": [["a", "b\r\nc: d"]] } }), "control"),
        (json!({ "filters": { "request_remove": ["Content-Length"] } }), "Content-Length"),
        (json!({ "weight": 0 }), "weight"),
    ] {
        target["backend"] = "web".into();
        let error = entries(json!({ "targets": [target] })).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_regex_is_filed_under_the_start_of_all_its_matches() {
    for (path, kind, prefix) in [
        ("/app(/|$)(.*)", PathType::Prefix, "/app"),
        ("/app/?(.*)", PathType::Begin, "/app"),
        ("/apps?/x", PathType::Regex, "/app"),
        ("/a|/b", PathType::Regex, "/"),
        (r"/a[|]\|", PathType::Regex, "/a"),
        ("/*", PathType::Regex, "/"),
    ] {
        let lookup = Match { kind: PathType::Regex, path: path.to_owned(), ..Match::default() }.lookup();
        assert_eq!((lookup.kind, lookup.path.as_str()), (kind, prefix), "{path}");
    }
}

#[test]
fn accepts_only_patterns_that_pcre_compiles() {
    for valid in [r"(a)\1", "(?!a)b", "(?<=a)b", r"\p{L}", "a{65535}"] {
        assert!(pattern::is_pcre(valid), "{valid}");
    }
    for invalid in ["(", r"\1", "(?<=a+)b", r"[\p{Nope}]", "a{65536}", "((ab){100}){100}", "a\n"] {
        assert!(!pattern::is_pcre(invalid), "{invalid}");
    }
}

#[test]
fn normalizes_paths_like_haproxy() {
    for (path, normal) in [("/", "/"), ("//a/./b/", "/a/b/"), ("/../a/b/..", "/a/"), ("/%61%2f/x/%2E%2e/c", "/a%2F/c")]
    {
        assert_eq!(text::normalize_path(path), normal);
    }
}
