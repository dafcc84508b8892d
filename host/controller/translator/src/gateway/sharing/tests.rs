#![allow(clippy::unwrap_used, reason = "tests")]

use crate::translation::{
    parse,
    testing::{Translated, record},
};
use serde_json::{Value, json};

use super::{claims, holders, ingress::SharedIngress, moving};
use crate::gateway::{listeners::MAX_EXCLUSIONS, tests::run};

fn claim_ingress(input: &Value, world: &Value) -> Translated {
    record(world, |translation| {
        let ingress: SharedIngress = parse(input)?;
        let claim = claims::HostClaim::for_ingress(&ingress.metadata, input["is_protected"] == true);
        claims::claim_ingress_names(translation, &ingress, None, &claim)
    })
}

/// Returns the lookup results for a route that was created in 2020 and claims `name`.
fn with_route(name: &str) -> Value {
    let claim = json!({
        "object": "HTTPRoute shop/web", "namespace": "shop", "created": "2020", "gateway": "shop/edge",
        "is_protected": false,
    });
    json!({
        format!("first _gateway-route-claims {name}"): claim,
        "first _gateway-shared-routes HTTPRoute shop/web": [{ "entry": {}, "gateway": "shop/edge", "names": [name] }],
    })
}

/// Runs the stages of a protected Ingress that has a certificate for its host.
fn add_ingress(world: &mut Value, namespace: &str, created: &str, host: &str) {
    let metadata = json!({ "namespace": namespace, "name": host, "creationTimestamp": created });
    let spec = json!({ "rules": [{ "host": host }], "tls": [{ "secretName": "own" }] });
    let input = json!({ "metadata": metadata, "spec": spec, "is_protected": true });
    claim_ingress(&input, world).publish(world);
    run(holders::assign_host, &json!([host]), world).publish(world);
    run(holders::ingress_entries, &json!({ "metadata": metadata }), world).publish(world);
}

#[test]
fn a_newer_protected_ingress_wins_only_in_the_namespace_of_the_route() {
    for (namespace, created, expected) in [
        ("shop", "2025", "Ingress"),
        ("other", "2025", "HTTPRoute"),
        ("other", "2019", "Ingress"),
    ] {
        let mut world = with_route("a.test");
        add_ingress(&mut world, namespace, created, "a.test");
        let host_owner = world["first _gateway-holders a.test"]["object"].as_str().unwrap();
        assert!(host_owner.starts_with(expected), "{namespace} {created}: {host_owner}");
    }
}

#[test]
fn a_wildcard_certificate_excludes_the_hosts_of_ingresses_up_to_a_limit() {
    let mut world = with_route("*.test");
    world["first _gateway-shared-certificates shop/edge "] =
        json!([{ "secret": ["tls", "shop", "wide"], "path": "wide.pem", "names": ["*.test"] }]);
    for index in 0..=MAX_EXCLUSIONS {
        add_ingress(&mut world, "other", "2019", &format!("h{index}.test"));
        let route = run(
            holders::route_entries,
            &json!({ "metadata": { "namespace": "shop", "name": "web" } }),
            &world,
        );
        let filters = route.calls("crt_list_entry")[0].1["sni"].as_array().unwrap().clone();
        let is_beyond = route
            .calls("warn")
            .iter()
            .any(|(message, _)| message.to_string().contains("can replace"));
        assert_eq!(is_beyond, index == MAX_EXCLUSIONS);
        assert_eq!(filters.contains(&json!(format!("!h{index}.test"))), !is_beyond);
    }
}

#[test]
fn a_wildcard_certificate_excludes_the_hosts_of_other_listeners() {
    let mut world = with_route("*.test");
    for (host, path) in [("", "wide.pem"), ("own.test", "own.pem")] {
        world[format!("first _gateway-shared-certificates shop/edge {host}")] =
            json!([{ "secret": ["tls", "shop", path], "path": path, "names": ["*.test"] }]);
    }
    for host in ["own.test", "plain.test"] {
        world[format!("first _gateway-route-claims {host}")] = world["first _gateway-route-claims *.test"].clone();
        run(holders::assign_host, &json!([host]), &world).publish(&mut world);
    }
    let route = run(
        holders::route_entries,
        &json!({ "metadata": { "namespace": "shop", "name": "web" } }),
        &world,
    );
    assert_eq!(
        route.calls("crt_list_entry")[0].1["sni"],
        json!(["*.test", "!own.test"])
    );
}

/// Returns the lookup results for a host that belongs to an older Ingress in `namespace`, which has one path.
fn half_moved(namespace: &str, path: &str, is_protected: bool) -> Value {
    let mut world = with_route("a.test");
    let metadata = json!({ "namespace": namespace, "name": "old", "creationTimestamp": "2019" });
    let spec = json!({ "rules": [{ "host": "a.test", "http": { "paths": [{ "path": path }] } }] });
    let input = json!({
        "metadata": metadata, "spec": spec, "is_protected": is_protected,
    });
    claim_ingress(&input, &world).publish(&mut world);
    run(holders::assign_host, &json!(["a.test"]), &world).publish(&mut world);
    world
}

/// Returns the paths that the route `shop/web` takes from the Ingresses. Each rule is a match and its access.
fn moved_paths(mut world: Value, rules: &[(Value, &str)]) -> Value {
    let rules = rules
        .iter()
        .map(|(matching, access)| json!({ "matches": [matching], "access": access }));
    world["collected _gateway-shared-rules HTTPRoute shop web"] = rules.collect();
    let route = json!({ "metadata": { "namespace": "shop", "name": "web" } });
    run(holders::route_entries, &route, &world).publish(&mut world);
    let paths = |translation: &mut crate::translation::Translation, input| {
        let routes = moving::moved_routes(translation, &input)?;
        Ok(routes.into_iter().map(|route| route.matching.path).collect::<Vec<_>>())
    };
    run(paths, &route, &world).value
}

#[test]
fn a_namespace_without_an_ingress_takes_paths_only_if_the_holder_is_moving_too() {
    let mut world = half_moved("other", "/", false);
    let rules = [(json!({ "path": "/admin" }), "Own")];
    assert_eq!(moved_paths(world.clone(), &rules), json!([]));
    world["keys _gateway-tenant-claims a.test"] = json!([["a.test", "other"]]);
    for (gateway, expected) in [("shop/edge", json!(["/admin"])), ("other/edge", json!([]))] {
        let mut claim = world["first _gateway-route-claims a.test"].clone();
        claim["gateway"] = gateway.into();
        world["first _gateway-tenant-claims a.test other"] = claim;
        let mut assigned = world.clone();
        run(holders::assign_host, &json!(["a.test"]), &world).publish(&mut assigned);
        assert_eq!(moved_paths(assigned, &rules), expected, "{gateway}");
    }
}

#[test]
fn an_open_match_waits_for_a_protected_route_that_replaces_the_ingress() {
    for (access, expected) in [
        ("Open", json!([])),
        ("Inherited", json!([])),
        ("Own", json!(["/a", "/a/public"])),
    ] {
        let rules = [
            (json!({ "path": "/a" }), access),
            (json!({ "path": "/a/public" }), "Open"),
        ];
        assert_eq!(
            moved_paths(half_moved("shop", "/a", true), &rules),
            expected,
            "{access}"
        );
    }
}

#[test]
fn a_moved_pattern_matches_whole_paths_and_a_header_test_moves_nothing() {
    let tested = |subject: &str, text: &str| [(json!({ "tests": [[subject, "", "matches", text]] }), "Own")];
    for (whole, expected) in [
        ("/a/[0-9]+", "/a/[0-9]+$"),
        ("(?i)/a.*", "/a.*"),
        ("/a|/b", "/{0}(?:/a|/b)$"),
    ] {
        assert_eq!(
            moved_paths(half_moved("shop", "/", false), &tested("path", whole)),
            json!([expected])
        );
    }
    assert_eq!(
        moved_paths(half_moved("shop", "/", false), &tested("header", "canary")),
        json!([])
    );
}

#[test]
fn only_an_unconditional_match_that_covers_a_protected_path_replaces_it() {
    let post = json!({ "path": "/admin", "tests": [["method", "", "equals", "POST"]] });
    let pattern = |text: &str| json!({ "tests": [["path", "", "matches", text]] });
    for (protected, open, is_moved) in [
        (json!({ "path": "/admin" }), "/admin/users", true),
        (json!({ "path": "/admin" }), "/admins", false),
        (pattern("(?i)/admin.*"), "/admins", true),
        (pattern("/admin/[0-9]+"), "/admin/users", false),
        (json!({ "type": "exact", "path": "/admin" }), "/admin/users", false),
        (post.clone(), "/admin/users", false),
        (post, "/admin", false),
    ] {
        let rules = [(protected.clone(), "Own"), (json!({ "path": open }), "Open")];
        let paths = moved_paths(half_moved("shop", "/admin", true), &rules);
        assert_eq!(
            paths.as_array().unwrap().contains(&json!(open)),
            is_moved,
            "{protected} {open}"
        );
    }
}

#[test]
fn the_access_control_of_a_namespace_without_an_ingress_replaces_none() {
    let mut world = half_moved("other", "/admin", true);
    world["keys _gateway-tenant-claims a.test"] = json!([["a.test", "other"]]);
    world["first _gateway-tenant-claims a.test other"] = world["first _gateway-route-claims a.test"].clone();
    run(holders::assign_host, &json!(["a.test"]), &world).publish(&mut world);
    let rules = ["/admin", "/admin/x", "/blog"].map(|path| (json!({ "path": path }), "Own"));
    assert_eq!(moved_paths(world, &rules), json!(["/blog"]));
}

#[test]
fn a_malformed_ingress_keeps_its_hosts() {
    let spec = json!({ "rules": [{ "host": "a.test", "http": 1 }], "tls": "own" });
    let input = json!({ "metadata": { "namespace": "shop", "name": "old" }, "spec": spec, "is_protected": true });

    let claimed = claim_ingress(&input, &json!({}));
    assert_eq!(claimed.emitted("_gateway-ingress-names"), [&json!(["a.test"])]);
}
