use serde_json::json;

use super::*;

const LISTED: &str = r#"{"addresses": [["deny", "all"]]}"#;

fn ingress(world: &mut TestEnvironment, name: &str, kind: &str, path: &str, policy: &str) {
    let target = json!({ "backend": name.replace('/', "_"), "policy": serde_json::from_str::<Value>(policy).unwrap() });
    world.declare(
        json!({ "name": name, "hosts": ["shop.test"], "match": { "type": kind, "path": path }, "targets": [target] }),
    );
}

fn on_listener(world: &mut TestEnvironment, host: &str, matching: Value, targets: Value) {
    world.declare(
        json!({ "name": "HTTPRoute/shop/a", "listener": "l", "hosts": [host], "match": matching, "targets": targets }),
    );
}

fn find(
    world: &mut TestEnvironment,
    socket: Option<&str>,
    host: &str,
    target: &str,
    headers: &str,
) -> Result<String, Interrupt> {
    let query = RouteQuery {
        method: Some(b"GET"),
        target: target.as_bytes(),
        headers: Headers::parse(headers.as_bytes()),
        host: host.as_bytes(),
        path: target.split('?').next().unwrap().as_bytes(),
        listener: socket.map(|socket| Listener {
            socket,
            server_name: Some(b"shop.test"),
        }),
        found: None,
    };
    let found = engine().find_route(world, &query)?.target.unwrap_or_default();
    Ok(found.split('|').next().unwrap().to_owned())
}

fn assert_ingresses(world: &mut TestEnvironment, cases: &[(&str, &str)]) {
    for (path, backend) in cases {
        assert_eq!(
            find(world, None, "shop.test", path, "").as_deref(),
            Ok(*backend),
            "{path}"
        );
    }
}

#[test]
fn a_pattern_takes_no_longer_prefix_of_another_namespace() {
    let world = &mut TestEnvironment::default();
    ingress(world, "shop/api", "prefix", "/api", "{}");
    ingress(world, "shop/exact", "exact", "/a.css", "{}");
    ingress(world, "other/styles", "regex", r"/(?!static/).*\.css$", "{}");
    let cases = [
        ("/b.css", "other_styles"),
        ("/api/b.css", "shop_api"),
        ("/a.css", "shop_exact"),
        ("/static/b.css", ""),
    ];
    assert_ingresses(world, &cases);
}

#[test]
fn the_access_control_of_every_reading_applies() {
    let world = &mut TestEnvironment::default();
    ingress(world, "shop/open", "prefix", "/", "{}");
    ingress(world, "shop/admin", "prefix", "/admin", LISTED);
    ingress(
        world,
        "shop/other",
        "prefix",
        "/other",
        r#"{"basic": {"secret": "shop/a", "realm": ""}}"#,
    );
    let cases = [
        ("/a;b", "shop_open"),
        ("/admin;b", "shop_admin"),
        (r"/other/..\admin", "haptic-ambiguous"),
    ];
    assert_ingresses(world, &cases);
}

#[test]
fn a_closed_path_concerns_only_its_own_namespace() {
    let world = &mut TestEnvironment::default();
    ingress(world, "shop/open", "prefix", "/", "{}");
    ingress(world, "other/open", "prefix", "/a/other", "{}");
    world.add(MapName::ClosedNamespaces, "shop", "true");
    world.add(MapName::ClosedPaths, "shop|shop.test/a", "true");
    assert_ingresses(
        world,
        &[
            ("/A/b", "haptic-closed-path"),
            ("/b", "shop_open"),
            ("/a/other", "other_open"),
        ],
    );
}

#[test]
fn a_wildcards_pattern_does_not_replace_the_backend_that_a_users_rule_has_chosen() {
    let world = &mut TestEnvironment::default();
    let matching = json!({ "type": "regex", "path": "/a.*" });
    world.declare(
        json!({ "name": "shop/a", "hosts": ["*.test"], "match": matching, "targets": [{ "backend": "shop_a" }] }),
    );
    let mut backend = |found| {
        let target = b"/a;b";
        let headers = Headers::default();
        let query = RouteQuery {
            method: Some(b"GET"),
            target,
            headers,
            host: b"x.test",
            path: target,
            listener: None,
            found,
        };
        engine()
            .find_route(world, &query)
            .unwrap()
            .target
            .unwrap()
            .split('|')
            .next()
            .unwrap()
            .to_owned()
    };
    assert_eq!([backend(None), backend(Some("own"))], ["shop_a", "own"]);
}

#[test]
fn a_listener_tries_tests_then_shorter_paths_then_wider_names() {
    let world = &mut TestEnvironment::default();
    let long = "v".repeat(3000);
    world.add(MapName::Listeners, "s|*.test", "l");
    world.add(MapName::Listeners, "s|other.test", "m");
    let tests = |path, test| json!({ "path": path, "tests": [test] });
    on_listener(
        world,
        "shop.test",
        tests("/a/b", json!(["header", "X-A", "equals", long])),
        json!([{ "backend": "header" }]),
    );
    on_listener(
        world,
        "shop.test",
        tests("/a", json!(["query", "q", "matches", "a b+"])),
        json!([{ "backend": "query" }]),
    );
    on_listener(
        world,
        "*.test",
        json!({}),
        json!([{ "backend": "one", "weight": 3 }, { "backend": "two" }]),
    );
    let mut backend = |host, target, headers: &str| find(world, Some("s"), host, target, headers).unwrap();
    assert_eq!(backend("shop.test", "/a/b/c", &format!("x-a: {long}")), "header");
    assert_eq!(backend("shop.test", "/a/b/c?q=a+bb", "x-a: v"), "query");
    assert_eq!(backend("shop.test", "/a/b/c?q=a+bc", ""), "one");
    assert_eq!(backend("other.test", "/", ""), "haptic-misdirected");
    assert_eq!(backend("shop.test", "", ""), "haptic-default");
    world.draw = 3;
    assert_eq!(find(world, Some("s"), "a.b.test", "/", "").unwrap(), "two");
}

#[test]
fn a_missing_or_endless_fragment_is_an_error_and_not_another_route() {
    let world = &mut TestEnvironment::default();
    let key = format!("@{}", "0".repeat(32));
    world.add(MapName::Listeners, "s|", "l");
    world.add(MapName::Routes, "l||/", "open");
    world.add(MapName::Routes, "l||/a/", &format!("?{key}"));
    assert_eq!(
        find(world, Some("s"), "shop.test", "/a", ""),
        Err(EngineError::MissingFragment.into())
    );
    world.add(MapName::Routes, &key, &format!("?{key}"));
    assert_eq!(
        find(world, Some("s"), "shop.test", "/a", ""),
        Err(EngineError::RoutesTooLarge.into())
    );
}

#[test]
fn a_server_rewrite_does_not_pass_the_access_control_of_a_route() {
    let world = &mut TestEnvironment::default();
    let policy: Value = serde_json::from_str(LISTED).unwrap();
    on_listener(
        world,
        "shop.test",
        json!({ "path": "/admin" }),
        json!([{ "backend": "web", "policy": policy }]),
    );
    world.add(MapName::Listeners, "routes:shop/edge:https|", "l");
    world.declare(json!({
        "name": "shop/shop_edge_HTTPRoute_a", "hosts": ["shop.test"], "match": { "path": "/admin" },
        "targets": [{ "backend": route_model::MOVED_BACKEND, "guard": true }],
    }));
    // Without a listener, the request is that of an Ingress on a half-moved host.
    for listener in [Some("l"), None] {
        world.listener = listener;
        for (replacement, is_denied) in [("/admin/$1", true), ("/new/$1", false)] {
            let regex = "^/old/(.*)".to_owned();
            let flag = "last".to_owned();
            let mut target = Target::new("web");
            target.policy.server.rules.push(route_model::Rule::Rewrite {
                regex,
                replacement: replacement.into(),
                flag,
            });
            let action = world.decide(&target, "GET /old/x").unwrap().action;
            assert_eq!(
                matches!(action, Action::Reply(Reply { status: 403, .. })),
                is_denied,
                "{listener:?} {replacement}"
            );
        }
    }
}

#[test]
fn a_server_rewrite_does_not_pass_a_fixed_denial() {
    let world = &mut TestEnvironment::default();
    world.declare(json!({
        "name": "shop/admin", "hosts": ["shop.test"], "match": { "path": "/admin" },
        "targets": [{ "backend": "web", "guard": true, "policy": { "fixed_response": { "status": 404, "body": "" } } }],
    }));
    let mut target = Target::new("web");
    target.policy.server.rules.push(route_model::Rule::Rewrite {
        regex: "^/old/(.*)".to_owned(),
        replacement: "/$1".into(),
        flag: "last".to_owned(),
    });

    for (request, is_denied) in [("GET /old/admin", true), ("GET /old/home", false)] {
        let action = world.decide(&target, request).unwrap().action;
        assert_eq!(
            matches!(action, Action::Reply(Reply { status: 403, .. })),
            is_denied,
            "{request}"
        );
    }
}

#[test]
fn a_server_rewrite_of_a_moved_path_does_not_pass_the_access_control_of_an_ingress() {
    let world = &mut TestEnvironment {
        listener: Some("l"),
        ..TestEnvironment::default()
    };
    ingress(world, "shop/admin", "prefix", "/admin", LISTED);
    let is_denied = |world: &mut TestEnvironment, replacement: &str| {
        let regex = "^/old/(.*)".to_owned();
        let flag = "last".to_owned();
        let mut target = Target::new("web");
        target.policy.server.rules.push(route_model::Rule::Rewrite {
            regex,
            replacement: replacement.into(),
            flag,
        });
        matches!(
            world.decide(&target, "GET /old/x").unwrap().action,
            Action::Reply(Reply { status: 403, .. })
        )
    };
    world.declare(json!({
        "name": "shop/shop_edge_HTTPRoute_a", "hosts": ["shop.test"], "match": { "path": "/" },
        "targets": [{ "backend": route_model::MOVED_BACKEND, "guard": true }],
    }));
    assert!(
        !is_denied(world, "/admin/$1"),
        "a Gateway with its own address is independent of the Ingresses"
    );
    world.is_moved_path = true;
    assert!(is_denied(world, "/admin/$1"));
    assert!(!is_denied(world, "/new/$1"));
}
