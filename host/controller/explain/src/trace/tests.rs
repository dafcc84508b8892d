#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeMap, net::Ipv4Addr, sync::Arc};

use haptic_model::{BackendRecord, BindRecord, ProxyMode, ServerAddress, ServerRecord};
use haptic_route_reader::{EntryMatch, FoundEntry, RenderSource, read_bounded};
use route_model::Route;
use serde_json::{Value, json};

/// The values of the maps, by map and key.
type Entries = BTreeMap<(String, String), String>;

/// A render with these entries, no settings, and one server in every backend.
struct MapsOnly<'a>(&'a Entries);

impl RenderSource for MapsOnly<'_> {
    fn has_map(&self, _: &str) -> bool {
        true
    }

    fn has_entries(&self, _: &str) -> bool {
        true
    }

    fn entries(&self, map: &str, by: EntryMatch, text: &str) -> Vec<FoundEntry> {
        assert_ne!(map, "maps/credentials.map");

        let mut found = Vec::new();
        for ((name, key), value) in self.0 {
            let is_match = match by {
                EntryMatch::KeyEquals => key == text,
                EntryMatch::KeyStartsWith => key.starts_with(text),
                EntryMatch::KeyEndsWith => key.ends_with(text),
                EntryMatch::KeyIsPrefix => text.starts_with(key.as_str()),
                EntryMatch::ValueEquals => value == text,
            };
            if name == map && is_match {
                found.push(FoundEntry {
                    map: name.clone(),
                    line: 1,
                    key: key.clone(),
                    value: value.clone(),
                });
            }
        }
        found
    }

    fn backend(&self, name: &str) -> Option<Arc<BackendRecord>> {
        let server = ServerRecord {
            name: "a".into(),
            address: ServerAddress::Ip(Ipv4Addr::new(192, 0, 2, 1).into()),
            port: 80,
            weight: 1,
            disabled: false,
            keywords: Vec::new(),
        };
        Some(Arc::new(BackendRecord {
            name: name.into(),
            profile: "".into(),
            mode: ProxyMode::Http,
            body: "".into(),
            servers: vec![server],
        }))
    }

    fn binds(&self) -> &[BindRecord] {
        &[]
    }

    fn config_contains(&self, _: &str) -> bool {
        true
    }

    fn setting(&self, _: &str) -> Value {
        Value::Null
    }

    fn field_by_object(&self, _: &str, _: &[&str]) -> Vec<(String, String)> {
        Vec::new()
    }
}

/// Traces a request through the entries of these routes, which are listed from the oldest.
fn trace(routes: &Value, host: &str, path: &str) -> Value {
    trace_entries(&declare_entries(routes), &request(host, path))
}

fn request(host: &str, path: &str) -> Value {
    json!({
        "method": "GET", "isHttps": false, "authority": host, "host": host, "path": path, "query": "", "headers": [],
        "client": "203.0.113.1",
    })
}

/// Returns the trace of a request for `shop.example/` with other values in some fields.
fn trace_with(entries: &Entries, fields: Value) -> Value {
    let mut request = request("shop.example", "/");
    request
        .as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    trace_entries(entries, &request)
}

fn entries_of_lines(lines: &[(&str, &str, &str)]) -> Entries {
    lines
        .iter()
        .map(|(map, key, value)| ((format!("maps/{map}"), (*key).to_owned()), (*value).to_owned()))
        .collect()
}

fn declare_entries(routes: &Value) -> Entries {
    let mut entries = Entries::new();
    for route in serde_json::from_value::<Vec<Route>>(routes.clone()).unwrap() {
        let encoded = route.entries(&route.matching.lookup()).unwrap();
        for entry in encoded.entries {
            let value = entry.value.unwrap_or(encoded.value.clone());
            let line = entries.entry((format!("maps/{}", entry.map), entry.key));
            line.and_modify(|line| line.extend(entry.join.map(|join| format!("{join}{value}"))))
                .or_insert(value);
        }
        for candidate in encoded.candidates {
            for key in candidate.keys {
                let line = entries.entry(("maps/routes.map".to_owned(), key));
                line.and_modify(|line| line.extend(["^", &candidate.value]))
                    .or_insert(candidate.value.clone());
            }
        }
    }
    entries
}

fn trace_entries(entries: &Entries, request: &Value) -> Value {
    let request = serde_json::from_value(request.clone()).unwrap();
    let trace = read_bounded(&MapsOnly(entries), |render| super::follow(render, request)).unwrap();

    // The JSON omits an empty list.
    let mut json = json!(trace);
    json["listeners"] = json!(trace.listeners);
    json
}

fn route(name: &str, kind: &str, path: &str, target: Value) -> Value {
    json!({ "name": name, "hosts": ["shop.example"], "match": { "type": kind, "path": path }, "targets": [target] })
}

#[test]
fn a_pattern_wins_only_where_the_engine_lets_it() {
    let protected = json!({ "backend": "admin", "policy": { "addresses": [["deny", "all"]] } });
    let routes = json!([
        route("a/root", "prefix", "/", json!({ "backend": "root" })),
        route("a/admin", "prefix", "/admin", protected),
        route("a/items", "regex", "/items/[0-9]+", json!({ "backend": "items" })),
        route("a/first", "exact", "/items/1", json!({ "backend": "first" })),
        route("a/scripts", "regex", "/.*[.]php$", json!({ "backend": "scripts" })),
        route(
            "b/thief",
            "regex",
            "/.*steal-this-long-pattern",
            json!({ "backend": "thief" })
        ),
    ]);
    for (path, backend) in [
        ("/items/7", "items"),
        ("/items/1", "first"),
        ("/items/x", "root"),
        ("/x.php", "scripts"),
        ("/admin/x.php", "admin"),
        ("/steal-this-long-pattern", "root"),
    ] {
        assert_eq!(
            trace(&routes, "shop.example", path)["backend"]["name"],
            backend,
            "{path}"
        );
    }
    assert_eq!(
        trace(&routes, "shop.example", "/items/7")["pattern"],
        "^(?:/items/[0-9]+)"
    );
}

#[test]
fn pages_and_fragments_of_the_route_tables_are_read() {
    let [page, test, list, policy] = ["a", "b", "c", "d"].map(|digit| format!("@{}", digit.repeat(32)));
    let lines = [
        ("listeners.map", "routes:s|shop.example", "l".to_owned()),
        (
            "routes.map",
            "l|shop.example|/",
            format!("?{page}^haptic-invalid||guard=1"),
        ),
        ("routes.map", &page, format!("??1&{test}>{list}|K/a/web")),
        ("routes.map", &test, "header:x-a:equals:b".to_owned()),
        (
            "routes.map",
            &list,
            format!("3*one|K/a/web|policy={policy}&guard=1!1*two|K/a/web"),
        ),
        ("routes.map", &policy, r#"{"addresses":[["deny","all"]]}"#.to_owned()),
    ];
    let entries = lines.map(|(map, key, value)| ((format!("maps/{map}"), key.to_owned()), value));
    let candidates = trace_with(&entries.into(), json!({}))["listeners"][0]["candidates"].take();
    let first = &candidates[0];
    let targets = &candidates[0]["targets"];
    assert_eq!(
        (&first["route"], &first["conditions"]),
        (&json!("K/a/web"), &json!(["header x-a equals ***"]))
    );
    assert_eq!((&targets[0]["weight"], &targets[1]["name"]), (&json!(3), &json!("two")));
    assert!(targets[0]["policies"][0].is_string());
    assert_eq!(candidates[1]["targets"][0]["name"], "haptic-invalid");
}

#[test]
fn a_route_is_closed_where_its_namespace_is() {
    for (closed, is_closed) in [
        ("a|l|", true),
        ("a|shop.example/", true),
        ("a|other.example/", false),
        ("b|l|", false),
    ] {
        let lines = [
            ("listeners.map", "routes:s|shop.example", "l"),
            ("routes.map", "l|shop.example|/", "web|HTTPRoute/a/web|"),
            ("closed-namespaces.map", &closed[..1], "true"),
            ("closed-paths.map", closed, "true"),
        ];
        let trace = trace_with(&entries_of_lines(&lines), json!({ "path": "/x" }));
        assert_eq!(
            trace["summary"].as_str().unwrap().contains("closed"),
            is_closed,
            "{closed}"
        );
        assert_eq!(
            trace["listeners"][0]["decision"]["status"] == 403,
            is_closed,
            "{closed}"
        );
    }
}

#[test]
fn a_lookahead_is_evaluated() {
    let routes = json!([route("a/web", "regex", "/(?!admin)[a-z]+", json!({ "backend": "web" }))]);
    assert_eq!(trace(&routes, "shop.example", "/cart")["decision"]["backend"], "web");
    assert_eq!(trace(&routes, "shop.example", "/admin")["decision"]["status"], 404);
}

#[test]
fn the_client_address_decides_and_a_forwarding_header_does_not() {
    let policy = json!({ "addresses": [["allow", "192.0.2.0/24"], ["deny", "all"]] });
    let entries = declare_entries(&json!([route(
        "a/web",
        "prefix",
        "/",
        json!({ "backend": "web", "policy": policy })
    )]));
    assert_eq!(
        trace_with(&entries, json!({ "client": "192.0.2.7" }))["decision"]["backend"],
        "web"
    );
    let forged = trace_with(&entries, json!({ "headers": [["x-forwarded-for", "192.0.2.7"]] }));
    assert_eq!(forged["decision"]["status"], 403);
}

#[test]
fn the_entry_is_that_of_the_reading_with_access_control() {
    let restricted = json!({ "backend": "admin", "policy": { "addresses": [["deny", "all"]] } });
    let routes = [
        route("a/web", "prefix", "/", json!({ "backend": "web" })),
        route("a/admin", "prefix", "/admin", restricted),
    ];
    let mut entries = declare_entries(&json!(routes));
    entries.extend(entries_of_lines(&[("decoded-hosts.map", "shop.example", "true")]));
    for path in ["/admin;x/y", "/x/..%2Fadmin/y"] {
        let trace = trace_with(&entries, json!({ "path": path }));
        assert_eq!(
            (&trace["entry"]["key"], &trace["decision"]["status"]),
            (&json!("shop.example/admin/"), &json!(403))
        );
    }
}

#[test]
fn method_and_headers_select_the_route_of_a_listener() {
    let entries = entries_of_lines(&[
        ("listeners.map", "routes:s|shop.example", "l"),
        (
            "routes.map",
            "l|shop.example|/",
            "?1&method::equals:PUT&header:x-a:equals:b>1*one|K/a/one|^two|K/a/two|",
        ),
    ]);
    for (method, value, backend) in [("PUT", "b", "one"), ("GET", "b", "two"), ("PUT", "c", "two")] {
        let trace = trace_with(&entries, json!({ "method": method, "headers": [["x-a", value]] }));
        assert_eq!(
            (&trace["listeners"][0]["decision"]["backend"], &trace["decision"]),
            (&json!(backend), &Value::Null)
        );
    }
}

#[test]
fn a_listener_has_its_own_scheme_and_a_shared_one_needs_the_host() {
    let mut lines = vec![("routes.map", "l|shop.example|/", "web|K/a/web|https=301")];
    let sockets = ["443", "443/sni", "80", "http"].map(|port| format!("routes:a/edge:{port}|shop.example"));
    lines.extend(
        sockets
            .iter()
            .map(|key| ("listeners.map", &**key, if key.contains("/sni") { "hop" } else { "l" })),
    );
    let actions = |lines: &[_]| {
        let trace = trace_with(&entries_of_lines(lines), json!({}));
        trace["listeners"]
            .as_array()
            .unwrap()
            .iter()
            .map(|listener| listener["decision"]["action"].clone())
            .collect::<Value>()
    };
    assert_eq!(actions(&lines), json!(["forward", "reply", null]));
    lines.push(("shared-hosts.map", "shop.example", "a/edge"));
    assert_eq!(actions(&lines), json!(["forward", "reply", "reply"]));
}

#[test]
fn a_plain_route_is_redirected_to_https_by_its_backend() {
    let entries = entries_of_lines(&[
        ("path-prefix.map", "shop.example/", "web"),
        ("https-redirect.map", "web", "true"),
    ]);
    assert_eq!(
        trace_with(&entries, json!({ "query": "?a" }))["decision"]["location"],
        "https://shop.example/?a"
    );
    assert_eq!(
        trace_with(&entries, json!({ "isHttps": true }))["decision"]["backend"],
        "web"
    );
}

#[test]
fn a_password_is_required_but_not_verified() {
    let policy = json!({ "basic": { "secret": "a/users", "realm": "shop" } });
    let entries = declare_entries(&json!([route(
        "a/web",
        "prefix",
        "/",
        json!({ "backend": "web", "policy": policy })
    )]));
    assert_eq!(trace_with(&entries, json!({}))["decision"]["status"], 401);
    let decision = trace_with(&entries, json!({ "headers": [["authorization", "Basic YTpi"]] }))["decision"].take();
    assert!(
        decision["backend"] == "web" && decision["steps"].to_string().contains("assumed"),
        "{decision}"
    );
}

#[test]
fn a_password_without_a_realm_is_described_without_one() {
    let target = json!({ "backend": "web", "policy": { "basic": { "secret": "a/users", "realm": "" } } });
    assert_eq!(
        super::words::describe(&serde_json::from_value(target).unwrap()),
        ["requires a password"]
    );
}

#[test]
fn a_decision_omits_the_values_that_a_route_sets() {
    let policy = json!({ "replace_path": [["^/", "/new?token=secret"]], "request": [["x-token", "secret"]] });
    let entries = declare_entries(&json!([route(
        "a/web",
        "prefix",
        "/",
        json!({ "backend": "web", "policy": policy })
    )]));
    let decision = trace_with(&entries, json!({ "query": "?a=b" }))["decision"].take();
    assert!(decision["target"] == "/new?token=***&a=b", "{decision}");
    assert!(
        decision["editedHeaders"] == json!(["x-token"]) && !decision.to_string().contains("secret"),
        "{decision}"
    );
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
    assert_eq!(
        trace(&json!([route("a/web", "prefix", "/", target)]), "shop.example", "/")["policies"],
        expected
    );
}

#[test]
fn a_path_with_an_invalid_escape_gets_400() {
    let entries = entries_of_lines(&[("path-prefix.map", "shop.example/", "shop_web")]);
    assert_eq!(
        trace_with(&entries, json!({ "path": "/50%" }))["decision"]["status"],
        400
    );
    assert_eq!(
        trace_with(&entries, json!({ "path": "/50%25" }))["decision"]["action"],
        "forward"
    );
}

#[test]
fn a_moved_path_continues_on_the_listener_in_every_spelling() {
    let moved = json!({ "backend": "haptic-moved", "guard": true });
    let on_listener = |path: &str, backend: &str| {
        let mut route = route("HTTPRoute/a/web", "prefix", path, json!({ "backend": backend }));
        route["listener"] = "l".into();
        route
    };
    let mut entries = declare_entries(&json!([
        route("a/web", "prefix", "/", json!({ "backend": "old" })),
        route("a/a_edge_HTTPRoute_web", "prefix", "/admin", moved),
        on_listener("/", "new"),
        on_listener("/admin", "haptic-closed"),
    ]));
    entries.extend(entries_of_lines(&[("listeners.map", "routes:a/edge:http|", "l")]));
    assert_eq!(trace_with(&entries, json!({}))["decision"]["backend"], "old");
    for path in ["/admin", "/admin/users", "/admin;a", "/a/..%2Fadmin"] {
        assert_eq!(
            trace_with(&entries, json!({ "path": path }))["decision"]["status"],
            403,
            "{path}"
        );
    }
}

#[test]
fn an_invalid_request_gets_400_whether_or_not_its_host_has_a_route() {
    let ingress = entries_of_lines(&[("path-prefix.map", "shop.example/", "shop_web")]);
    let gateway = entries_of_lines(&[
        ("listeners.map", "routes:s|shop.example", "l"),
        ("routes.map", "l|shop.example|/", "web|K/a/web|"),
    ]);
    let requests = [
        json!({ "path": "/a b" }),
        json!({ "query": "?a\tb" }),
        json!({ "method": "CONNECT" }),
    ];
    for entries in [ingress, gateway, Entries::new()] {
        for request in &requests {
            let trace = trace_with(&entries, request.clone());
            assert_eq!(trace["summary"], "gets status 400", "{request}: {trace}");
        }
    }
}

#[test]
fn a_port_of_a_gateway_has_only_its_own_routes() {
    let entries = entries_of_lines(&[
        ("path-prefix.map", "shop.example/", "shop_web"),
        ("listeners.map", "routes:a/edge:8000|", "empty"),
        ("listeners.map", "routes:a/edge:9000|", "l"),
        ("routes.map", "l|shop.example|/", "web|K/a/web|"),
    ]);
    let on_port = |port: u16| trace_with(&entries, json!({ "authority": format!("shop.example:{port}") }));

    let empty = on_port(8000);
    assert_eq!(
        (&empty["decision"]["status"], &empty["listeners"]),
        (&json!(404), &json!([]))
    );
    let routed = on_port(9000);
    assert_eq!(
        (&routed["decision"], &routed["listeners"][0]["decision"]["backend"]),
        (&Value::Null, &json!("web"))
    );
    assert_eq!(on_port(8080)["decision"]["backend"], "shop_web");
}

#[test]
fn a_regular_expression_in_place_of_a_path_shows_its_route() {
    let routes = json!([
        route("a/root", "prefix", "/", json!({ "backend": "root" })),
        route(
            "a/items",
            "regex",
            "/items/(?!new)[0-9]+",
            json!({ "backend": "items" })
        ),
        route("a/docs", "regex", "/docs/.*", json!({ "backend": "docs" })),
    ]);
    let entries = declare_entries(&routes);
    let items = trace_with(&entries, json!({ "path": "/items/(", "query": "?!new)[0-9]+" }));
    assert_eq!(
        (&items["backend"]["name"], &items["decision"]),
        (&json!("items"), &Value::Null)
    );

    let matches_itself = trace_with(&entries, json!({ "path": "/docs/.*" }));
    assert_eq!(matches_itself["decision"]["backend"], "docs");
}
