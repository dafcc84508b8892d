#![allow(clippy::unwrap_used, reason = "tests")]

use super::*;
use crate::testing;

const FULL: &str = concat!(
    r#"{"owner":{"kind":"Ingress","namespace":"shop","name":"admin","labels":{"team":"pay\"ments"}},"#,
    r#""listener":{"name":"web","gateway":"shop/edge","port":"8443"},"tls":{"certificate":"own","required":true},"#,
    r#""host":"shop.example","protocol":"http","action":"forward","#,
    r#""match":{"type":"regex","path":"/a\\.b","ignoreCase":true,"conditions":["method POST"]},"#,
    r#""backends":[{"name":"shop_admin_web_80","weight":3,"namespace":"shop","service":"web","port":"80"}],"#,
    r#""access":{"login":true,"methods":["password","apiKey"],"plugins":["ban"],"firewalls":["crs"]},"#,
    r#""limits":{"rates":[{"perSecond":0.5,"burst":5}],"sharedRate":true,"connections":2,"bodyBytes":1024}}"#,
);

fn with_route<T>(line: &str, read: impl FnOnce(Route) -> T) -> T {
    read(Routes::of(&testing::routes(line)).unwrap().next_route().unwrap().unwrap())
}

#[test]
fn reads_every_part_of_a_route() {
    with_route(FULL, |route| {
        assert!(matches!(route.host, Cow::Borrowed("shop.example")));
        assert_eq!(route.owner.as_ref().unwrap().name, "admin");
        assert_eq!(route.listener.as_ref().unwrap().port, Port::Number(8443));
        assert_eq!((route.protocol, route.tls.certificate), (Protocol::Http, Some(Certificate::Own)));
        assert_eq!((&*route.matches.path, route.matches.ignore_case), (r"/a\.b", true));
        assert_eq!(route.access.methods, [LoginMethod::Password, LoginMethod::ApiKey]);
        assert_eq!(route.limits.rates, [Rate { per_second: 0.5, burst: 5 }]);
        assert_eq!((route.limits.shared_rate, route.limits.body_bytes), (true, Some(1024)));
        assert_eq!(route.labels().unwrap()["team"], "pay\"ments");
        assert_eq!((route.has_label("team", "pay\"ments"), route.has_label("team", "")), (Ok(true), Ok(false)));
        let backends = route.backends().unwrap();
        assert_eq!((&*backends[0].service, &*backends[0].port, backends[0].weight), ("web", "80", Some(3)));
    });
}

#[test]
fn tolerates_unknown_fields_and_values() {
    let line = concat!(
        r#"{"new":[{"a":1}],"action":"new","protocol":"new","match":{"type":"new","new":1},"#,
        r#""listener":{"port":"new"},"tls":{"certificate":"new"},"access":{"methods":["new"],"new":{}}}"#,
    );
    with_route(line, |route| {
        assert_eq!((route.action, route.matches.kind), (Action::Unknown, MatchType::Unknown));
        assert_eq!(route.access.methods, [LoginMethod::Unknown]);
        assert_eq!((route.has_label("a", "b"), route.backends()), (Ok(false), Ok(Vec::new())));
    });
}

#[test]
fn route_is_public_if_it_forwards_without_login_or_networks() {
    for (line, expected) in [
        (r#"{"action":"forward"}"#, true),
        (r#"{"action":"forward","access":{"methods":["jwt"],"plugins":["ban"]}}"#, true),
        (r#"{"action":"forward","access":{"login":true}}"#, false),
        (r#"{"action":"forward","access":{"networks":["10.0.0.0/8"]}}"#, false),
        (r#"{"action":"redirect"}"#, false),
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
        with_route(&format!(r#"{{"action":"forward","match":{{"path":"{path}"}}}}"#), |route| route.to_string())
    };
    assert_eq!(name(r"/a\n"), "*/a\u{fffd}");
    assert_eq!(name(&"ä".repeat(500)), format!("*{}…", "ä".repeat(119)));
}

#[test]
fn position_is_the_line_of_the_route_across_chunks() {
    let request = testing::routes(format!("{FULL}\n").repeat(500));
    let mut routes = Routes::of(&request).unwrap();
    for line in 1..=500 {
        assert_eq!(routes.next_route().unwrap().unwrap().position(), Position::at(PATH, line, 1));
    }
    assert_eq!(routes.next_route(), Ok(None));
}

#[test]
fn missing_or_damaged_list_is_a_plugin_error() {
    assert!(Routes::of(&testing::rendered_output("")).err().unwrap().message().contains("`routes: v1`"));
    assert_eq!(Routes::of(&testing::routes("")).unwrap().next_route(), Ok(None));
    for line in [&b"\n"[..], b"{}", b"[]", b"{\"action\":\"forw", b"\xff"] {
        assert_eq!(Routes::of(&testing::routes(line)).unwrap().next_route(), Err(invalid_line(1)));
    }
}
