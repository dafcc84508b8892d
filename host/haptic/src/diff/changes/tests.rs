use serde_json::{Value, json};

use super::*;

fn route(host: &str, path: &str, fields: &Value) -> ListedRoute {
    let mut line = json!({
        "owner": { "kind": "Ingress", "namespace": "shop", "name": "web" },
        "host": host, "protocol": "http", "match": { "type": "prefix", "path": path }, "action": "forward",
        "backends": [{ "name": "web" }],
    });
    for (field, value) in fields.as_object().into_iter().flatten() {
        line[field] = value.clone();
    }
    ListedRoute::parse(&line.to_string()).expect("the line is valid")
}

fn password() -> Value {
    json!({ "access": { "login": true, "methods": ["password"] } })
}

fn networks(list: &[&str]) -> Value {
    json!({ "access": { "networks": list } })
}

fn lost(before: &[ListedRoute], after: &[ListedRoute]) -> Vec<String> {
    let changes = compare(before, after);
    changes.into_iter().flat_map(|change| change.lost_protection).collect()
}

#[test]
fn a_route_loses_protection_only_if_more_clients_reach_its_backend() {
    let public = json!({});
    let closed = json!({ "action": "closed" });
    let both = json!({ "access": { "login": true, "methods": ["password", "oidc"] } });
    let firewall = json!({ "access": { "firewalls": ["coraza"] } });

    for (before, after, expected) in [
        (password(), public.clone(), &["login"][..]),
        (password(), networks(&["10.0.0.0/8"]), &["login"]),
        (password(), closed.clone(), &[]),
        (both, password(), &["one of its logins"]),
        (public.clone(), password(), &[]),
        (closed.clone(), public.clone(), &["denial"]),
        (closed, password(), &[]),
        (networks(&["10.0.0.0/8"]), networks(&["10.1.0.0/16", "10.2.0.1"]), &[]),
        (networks(&["10.0.0.0/8"]), networks(&["10.0.0.0/7"]), &["allow list"]),
        (networks(&["list:1"]), networks(&["list:2"]), &["allow list"]),
        (networks(&["10.0.0.0/8"]), public.clone(), &["allow list"]),
        (networks(&["10.0.0.0/8"]), password(), &[]),
        (firewall, public.clone(), &["firewall coraza"]),
        (json!({ "tls": { "required": true } }), public, &["required TLS"]),
    ] {
        let found = lost(&[route("a.test", "/", &before)], &[route("a.test", "/", &after)]);
        assert_eq!(found, expected, "{before} to {after}");
    }
}

#[test]
fn a_removed_route_is_compared_with_the_one_that_gets_its_requests() {
    let admin = route("shop.a.test", "/admin", &password());

    for (host, path, expected) in [
        ("shop.a.test", "/", &["login"][..]),
        ("*.a.test", "/admin", &["login"]),
        ("", "/", &["login"]),
        ("shop.a.test", "/adm", &[]),
        ("blog.a.test", "/", &[]),
    ] {
        let public = route(host, path, &json!({}));
        assert_eq!(
            lost(&[admin.clone(), public.clone()], &[public]),
            expected,
            "{host}{path}"
        );
    }
}

#[test]
fn a_public_route_below_a_protected_one_loses_its_protection() {
    let before = [route("a.test", "/", &json!({})), route("a.test", "/admin", &password())];
    let with = |path| [&before[..], &[route("a.test", path, &json!({}))]].concat();

    assert_eq!(lost(&before, &with("/admin/export")), ["login"]);
    assert_eq!(lost(&before, &with("/blog")), [""; 0]);
}

#[test]
fn a_change_starts_with_the_access_control() {
    let before = [route("shop.example", "/admin", &password())];
    let changes = compare(&before, &[route("shop.example", "/admin", &json!({}))]);

    assert_eq!(changes[0].change, ChangeKind::Changed);
    assert_eq!(changes[0].route, "shop.example/admin");
    assert_eq!(changes[0].details, ["password → public"]);
    assert!(compare(&before, &before).is_empty());
}
