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
    let mut found = Vec::new();
    loop {
        let input = json!([{ "host": host, "path": path }, found]);
        let response = call_filter::<Explain>(json!({}), "haptic_explain_request", input, &[], &[]).unwrap();
        let Some(queries) = response["lookups"].as_array() else { return response["value"].clone() };
        for query in queries {
            let text = query[2][0].as_str().unwrap_or_default();
            let matches = entries.iter().filter(|((map, key), _)| {
                query[1] == *map && (key == text || query[0] == "key-begins" && text.starts_with(key))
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
