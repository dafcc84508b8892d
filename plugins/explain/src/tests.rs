#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;

use haptic_plugin_sdk::testing::call_filter;
use route_model::Route;
use serde_json::{Value, json};

use crate::Explain;

/// Traces a request through the entries of these routes, which are listed from the oldest.
fn trace(routes: &Value, host: &str, path: &str) -> Value {
    let mut entries = BTreeMap::<(String, String), String>::new();
    for route in serde_json::from_value::<Vec<Route>>(routes.clone()).unwrap() {
        let encoded = route.entries(&route.matching.lookup()).unwrap();
        for entry in encoded.entries {
            let value = entry.value.unwrap_or(encoded.value.clone());
            let line = entries.entry((format!("maps/{}", entry.map), entry.key));
            line.and_modify(|line| line.extend(entry.join.map(|it| format!("{it}{value}")))).or_insert(value);
        }
    }
    trace_entries(&entries, host, path)
}

fn trace_entries(entries: &BTreeMap<(String, String), String>, host: &str, path: &str) -> Value {
    let mut found = Vec::new();
    loop {
        let input = json!([{ "host": host, "path": path }, found]);
        let response = call_filter::<Explain>(json!({}), "haptic_explain_request", input, &[], &[]).unwrap();
        let Some(queries) = response["lookups"].as_array() else { return response["value"].clone() };
        for query in queries {
            let text = query[2][0].as_str().unwrap_or_default();
            let matches = entries.iter().filter(|((map, key), _)| {
                let is_end = query[0] == "key-ends-with" && key.ends_with(text);
                query[1] == *map && (key == text || is_end || query[0] == "key-begins" && text.starts_with(key))
            });
            let result = match query[0].as_str().unwrap() {
                "has-map" | "config-contains" => json!(true),
                "backend" => json!({ "name": query[1], "servers": [], "total": 1, "enabled": 1, "mode": "http" }),
                _ => matches
                    .map(|((map, key), value)| json!({ "map": map, "line": 1, "key": key, "value": value }))
                    .collect(),
            };
            found.push(json!([query, result]));
        }
    }
}

fn route(name: &str, kind: &str, path: &str, target: Value) -> Value {
    json!({ "name": name, "hosts": ["shop.example"], "match": { "type": kind, "path": path }, "targets": [target] })
}

#[test]
fn a_pattern_wins_only_where_the_script_lets_it() {
    let protected = json!({ "backend": "admin", "policy": { "addresses": [["deny", "all"]] } });
    let routes = json!([
        route("a/root", "prefix", "/", json!({ "backend": "root" })),
        route("a/admin", "prefix", "/admin", protected),
        route("a/items", "regex", "/items/[0-9]+", json!({ "backend": "items" })),
        route("a/first", "exact", "/items/1", json!({ "backend": "first" })),
        route("a/scripts", "regex", "/.*[.]php$", json!({ "backend": "scripts" })),
        route("b/thief", "regex", "/.*steal-this-long-pattern", json!({ "backend": "thief" })),
    ]);
    for (path, backend) in [
        ("/items/7", "items"),
        ("/items/1", "first"),
        ("/items/x", "root"),
        ("/x.php", "scripts"),
        ("/admin/x.php", "admin"),
        ("/steal-this-long-pattern", "root"),
    ] {
        assert_eq!(trace(&routes, "shop.example", path)["backend"]["name"], backend, "{path}");
    }
    assert_eq!(trace(&routes, "shop.example", "/items/7")["pattern"], "^(?:/items/[0-9]+)");
}

#[test]
fn pages_and_fragments_of_the_route_tables_are_read() {
    let [page, test, list, policy] = ["a", "b", "c", "d"].map(|digit| format!("@{}", digit.repeat(32)));
    let lines = [
        ("listeners.map", "routes:s|shop.example", "l".to_owned()),
        ("routes.map", "l|shop.example|/", format!("?{page}^haptic-invalid||guard=1")),
        ("routes.map", &page, format!("??1&{test}>{list}|K/a/web")),
        ("routes.map", &test, "header:x-a:equals:b".to_owned()),
        ("routes.map", &list, format!("3*one|K/a/web|policy={policy}&guard=1!1*two|K/a/web")),
        ("routes.map", &policy, r#"{"addresses":[["deny","all"]]}"#.to_owned()),
    ];
    let entries = lines.map(|(map, key, value)| ((format!("maps/{map}"), key.to_owned()), value));
    let candidates = trace_entries(&entries.into(), "shop.example", "/")["listeners"][0]["candidates"].take();
    let (first, targets) = (&candidates[0], &candidates[0]["targets"]);
    assert_eq!((&first["route"], &first["conditions"]), (&json!("K/a/web"), &json!(["header x-a equals b"])));
    assert_eq!((&targets[0]["weight"], &targets[1]["name"]), (&json!(3), &json!("two")));
    assert!(targets[0]["policies"][0].is_string());
    assert_eq!(candidates[1]["targets"][0]["name"], "haptic-invalid");
}

#[test]
fn a_route_is_closed_where_its_namespace_is() {
    for (closed, is_closed) in [("a|l|", true), ("a|shop.example/", true), ("a|other.example/", false), ("b|l|", false)]
    {
        let lines = [
            ("listeners.map", "routes:s|shop.example", "l"),
            ("routes.map", "l|shop.example|/", "web|HTTPRoute/a/web|"),
            ("closed-namespaces.map", &closed[..1], "true"),
            ("closed-paths.map", closed, "true"),
        ];
        let entries = lines.map(|(map, key, value)| ((format!("maps/{map}"), key.to_owned()), value.to_owned()));
        let trace = trace_entries(&entries.into(), "shop.example", "/x");
        assert_eq!(trace["summary"].as_str().unwrap().contains("closed"), is_closed, "{closed}");
        assert_eq!(trace["listeners"][0]["candidates"][0]["targets"][0]["name"] == "web", !is_closed, "{closed}");
    }
}

#[test]
fn a_pattern_that_needs_pcre_is_named() {
    let routes = json!([route("a/web", "regex", "/(?!admin)x", json!({ "backend": "web" }))]);
    assert!(trace(&routes, "shop.example", "/x")["summary"].as_str().unwrap().contains("(?!admin)"));
}

#[test]
fn policies_are_described_without_credentials() {
    let destination = json!({ "backend": "auth", "host": "auth.example", "path": "/check?token=secret" });
    let policy = json!({
        "addresses": [["allow", "192.0.2.0/24"], ["deny", "all"]],
        "auth": { "destination": destination },
        "request": [["x-token", "secret"]],
    });
    let target = json!({ "backend": "web", "policy": policy, "filters": { "request_add": [["x-key", "secret"]] } });
    let expected = json!([
        "allows clients in 192.0.2.0/24",
        "denies all other clients",
        "requires the approval of auth.example/check",
        "sets the request headers x-token",
        "adds the request headers x-key",
    ]);
    assert_eq!(trace(&json!([route("a/web", "prefix", "/", target)]), "shop.example", "/")["policies"], expected);
}
