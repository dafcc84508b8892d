#![allow(clippy::unwrap_used, reason = "tests")]

use super::*;
use crate::testing;

const FULL: &str = include_str!("../../templates/cases/routes/every-field/files/routes.v1.jsonl");

fn with_route<T>(line: &str, read: impl FnOnce(Route) -> T) -> T {
    read(
        Routes::of(&testing::routes(line))
            .unwrap()
            .next_route()
            .unwrap()
            .unwrap(),
    )
}

#[test]
fn reads_every_part_of_a_route() {
    with_route(FULL, |route| {
        assert!(matches!(route.host, Cow::Borrowed("shop.example")));
        let map = |name: &str, value: &str| BTreeMap::from([(name.to_owned(), value.to_owned())]);
        let owner = Owner {
            kind: "HTTPRoute".into(),
            namespace: "shop".into(),
            name: "admin".into(),
            created: "2026-01-02T03:04:05Z".into(),
        };
        assert_eq!(route.owner, Some(owner));
        let metadata = Metadata {
            labels: map("team", "payments"),
            annotations: Some(map("example.com/ticket", "say \"7\"")),
            namespace_labels: Some(map("example.com/domain", "shop.example")),
            namespace_annotations: Some(map("example.com/contact", "shop")),
        };
        assert_eq!(route.metadata(), Ok(metadata));
        assert_eq!(route.labels().unwrap()["team"], "payments");
        assert_eq!(
            (route.has_label("team", "payments"), route.has_label("team", "")),
            (Ok(true), Ok(false))
        );
        let listener = Listener {
            name: "shop/edge/web".into(),
            gateway: "shop/edge".into(),
            port: Port::Number(8443),
        };
        assert_eq!(route.listener, Some(listener));
        assert_eq!(
            (&*route.class, route.protocol, route.action),
            ("public", Protocol::Http, Action::Forward)
        );
        assert_eq!(
            route.tls,
            Tls {
                certificate: Some(Certificate::Default),
                valid: true,
                pending: true,
                required: true,
                passthrough: true
            }
        );
        let matches = Match {
            kind: MatchType::Regex,
            path: r"/a\.b".into(),
            ignore_case: true,
            conditions: vec!["method POST".into()],
        };
        assert_eq!(route.matches, matches);
        let access = Access {
            login: true,
            networks: vec!["10.0.0.0/8".into()],
            methods: vec![LoginMethod::Password, LoginMethod::ApiKey],
            plugins: vec!["ban".into()],
            firewalls: vec!["crs".into()],
        };
        assert_eq!(route.access, access);
        let limits = Limits {
            rates: vec![Rate {
                per_second: 0.5,
                burst: 5,
            }],
            shared_rate: true,
            connections: Some(2),
            body_bytes: Some(1024),
            bytes_per_second: Some(4096),
        };
        assert_eq!(route.limits, limits);
        assert_eq!(route.rewrites, [Rewrite::Path, Rewrite::Host]);
        let backend = Backend {
            name: "shop_admin_web_80".into(),
            weight: Some(3),
            namespace: "shop".into(),
            service: "web".into(),
            port: "80".into(),
            port_number: Some(80),
            role: Some(BackendRole::Mirror),
            verified: true,
        };
        assert_eq!(route.backends(), Ok(vec![backend]));
    });
}

#[test]
fn reads_the_options_and_the_hosts_of_the_certificates() {
    with_route(FULL, |route| {
        assert!(route.skipped);
        assert_eq!(route.options().unwrap()["jwtIssuer"], "https://login.example");
        assert_eq!(route.tls_hosts().unwrap(), ["shop.example"]);
    });
}

#[test]
fn tolerates_unknown_fields_and_values() {
    let line = concat!(
        r#"{"new":[{"a":1}],"action":"new","protocol":"new","match":{"type":"new","new":1},"#,
        r#""listener":{"port":"new"},"tls":{"certificate":"new"},"access":{"methods":["new"],"new":{}}}"#,
    );
    with_route(line, |route| {
        assert_eq!(
            (route.action, route.matches.kind),
            (Action::Unknown, MatchType::Unknown)
        );
        assert_eq!(route.access.methods, [LoginMethod::Unknown]);
        assert_eq!(
            (route.has_label("a", "b"), route.backends()),
            (Ok(false), Ok(Vec::new()))
        );
    });
}

#[test]
fn route_is_public_if_it_forwards_without_login_or_networks() {
    for (line, expected) in [
        (r#"{"action":"forward"}"#, true),
        (
            r#"{"action":"forward","access":{"methods":["jwt"],"plugins":["ban"]}}"#,
            true,
        ),
        (r#"{"action":"forward","access":{"login":true}}"#, false),
        (r#"{"action":"forward","access":{"networks":["10.0.0.0/8"]}}"#, false),
        (r#"{"action":"redirect"}"#, false),
        (r#"{"action":"error"}"#, true),
        (r#"{"action":"error","access":{"login":true}}"#, false),
    ] {
        assert_eq!(with_route(line, |route| route.is_public()), expected, "{line}");
    }
}

#[test]
fn route_is_under_a_directory_only_if_all_its_paths_are() {
    for (kind, path, expected) in [
        ("exact", "/a/token", true),
        ("begin", "/a/", true),
        ("begin", "/a", false),
        ("prefix", "/a", true),
        ("prefix", "/ab", false),
        ("prefix", "/", false),
        ("regex", "/a/|/admin", false),
    ] {
        let line = format!(r#"{{"action":"forward","match":{{"type":"{kind}","path":"{path}"}}}}"#);
        assert_eq!(with_route(&line, |route| route.is_under("/a/")), expected, "{line}");
    }
}

#[test]
fn name_is_short_and_has_no_control_characters() {
    let name = |path: &str| {
        with_route(
            &format!(r#"{{"action":"forward","match":{{"path":"{path}"}}}}"#),
            |route| route.to_string(),
        )
    };
    assert_eq!(name(r"/a\n"), "*/a\u{fffd}");
    assert_eq!(name(&"ä".repeat(500)), format!("*{}…", "ä".repeat(119)));
}

#[test]
fn position_is_the_line_of_the_route_across_chunks() {
    let request = testing::routes(FULL.repeat(500));
    let mut routes = Routes::of(&request).unwrap();
    for line in 1..=500 {
        assert_eq!(
            routes.next_route().unwrap().unwrap().position(),
            Position::at(PATH, line, 1)
        );
    }
    assert_eq!(routes.next_route(), Ok(None));
}

#[test]
fn missing_or_damaged_list_is_a_plugin_error() {
    assert!(
        Routes::of(&testing::rendered_output(""))
            .err()
            .unwrap()
            .message()
            .contains("`routes: v1`")
    );
    assert_eq!(Routes::of(&testing::routes("")).unwrap().next_route(), Ok(None));
    for line in [&b"\n"[..], b"{}", b"[]", b"{\"action\":\"forw", b"\xff"] {
        assert_eq!(
            Routes::of(&testing::routes(line)).unwrap().next_route(),
            Err(invalid_line(1))
        );
    }
}

#[test]
fn changed_routes_keep_their_positions_and_are_all_without_the_file() {
    let mut request = testing::routes(FULL.repeat(3));
    let positions = |request: &RenderedOutput| {
        let mut routes = Routes::changed(request).unwrap();
        std::iter::from_fn(|| routes.next_route().unwrap().map(|route| route.position())).collect::<Vec<_>>()
    };
    assert_eq!(positions(&request).len(), 3);
    request.files.push(testing::file(CHANGES_PATH, format!("2 {FULL}")));
    assert_eq!(positions(&request), [Position::at(PATH, 2, 1)]);
}
