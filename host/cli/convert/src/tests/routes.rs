//! The routes for paths, and the Ingresses that no route can replace.

use haptic_util::json::{items, text};
use route_model::{Canary, PathType};
use route_options::OptionName;
use serde_json::{Value, json};

use super::fixtures::{
    HOST, OFFICE_NETWORK, TestIngress, convert_all, convert_one, find_object, find_result, installation,
    installation_with, is_kept, kinds, rules,
};
use crate::ObjectName;

/// Returns the name and the weight of each backend of a rule.
fn backends(rule: &Value) -> Vec<(&str, u64)> {
    let references = items(&rule["backendRefs"]);
    references
        .iter()
        .map(|backend| (text(&backend["name"]), backend["weight"].as_u64().unwrap()))
        .collect()
}

#[test]
fn a_plain_ingress_becomes_one_route_for_the_shared_gateway() {
    let web = TestIngress::new("shop/web", HOST).with_path(PathType::Prefix, "/app");
    let result = convert_one(web, &installation());
    assert_eq!(kinds(&result), ["HTTPRoute"]);
    let parent =
        json!({ "group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "haptic", "namespace": "haptic" });
    let rule = json!({
        "matches": [{ "path": { "type": "PathPrefix", "value": "/app" } }],
        "backendRefs": [{ "group": "", "kind": "Service", "name": "web", "port": 80, "weight": 1 }],
    });
    assert_eq!(
        result.objects[0]["spec"],
        json!({ "parentRefs": [parent], "hostnames": [HOST], "rules": [rule] })
    );
    assert!(result.remarks.has_no_difference());
}

#[test]
fn a_grpc_backend_gets_a_grpc_route() {
    let web = TestIngress::new("shop/web", HOST).with_path(PathType::Exact, "/shop.Cart/Add");
    let result = convert_one(
        web.with_option(OptionName::BackendProtocol, json!("grpc")),
        &installation(),
    );
    let matches = &find_object(&result, "GRPCRoute")["spec"]["rules"][0]["matches"];
    assert_eq!(
        *matches,
        json!([{ "method": { "type": "Exact", "service": "shop.Cart", "method": "Add" } }])
    );
}

#[test]
fn paths_with_the_same_action_share_a_rule_up_to_the_limit_of_the_schema() {
    let mut web = TestIngress::new("shop/web", HOST);
    let mut paths = vec![web.path_mut().take(); 9];
    for (number, path) in paths.iter_mut().enumerate() {
        path["route"]["match"]["path"] = json!(format!("/{number}"));
    }
    web.outline["plan"]["paths"] = json!(paths);
    let result = convert_one(web, &installation());
    let counts: Vec<_> = rules(&result)
        .iter()
        .map(|rule| items(&rule["matches"]).len())
        .collect();
    assert_eq!(counts, [8, 1]);
}

#[test]
fn a_canary_becomes_header_matches_and_weights() {
    let canary = Canary {
        weight: 20,
        total: 100,
        header: Some("X-Canary".to_owned()),
        ..Canary::default()
    };
    let mut web = TestIngress::new("shop/web", HOST);
    web.policy_mut()["canary"] = json!(canary);
    web.path_mut()["target"]["canary"] = json!([{ "name": "next", "port": { "number": 80 } }, null]);
    let result = convert_one(web, &installation());
    let values: Vec<_> = rules(&result)
        .iter()
        .map(|rule| text(&rule["matches"][0]["headers"][0]["value"]))
        .collect();
    assert_eq!(values, ["always", "never", ""]);
    assert_eq!(backends(&rules(&result)[0]), [("next", 1)]);
    assert_eq!(backends(&rules(&result)[1]), [("web", 1)]);
    assert_eq!(backends(&rules(&result)[2]), [("web", 80), ("next", 20)]);
}

#[test]
fn a_named_port_needs_its_service() {
    let web = || {
        let mut web = TestIngress::new("shop/web", HOST);
        web.path_mut()["backend"]["service"]["port"] = json!({ "name": "http" });
        web
    };
    let mut installation = installation();
    assert!(is_kept(&convert_one(web(), &installation)));

    installation.service_ports.insert(
        ObjectName::new("shop", "web"),
        json!([{ "name": "http", "port": 8080 }]),
    );
    let result = convert_one(web(), &installation);
    assert_eq!(rules(&result)[0]["backendRefs"][0]["port"], 8080);
}

#[test]
fn the_older_of_two_ingresses_gets_their_common_path() {
    let mut newer = TestIngress::new("shop/a-newer", HOST);
    let mut older = TestIngress::new("shop/z-older", HOST);
    newer.input.metadata["creationTimestamp"] = json!("2026-02-01T00:00:00Z");
    older.input.metadata["creationTimestamp"] = json!("2026-01-01T00:00:00Z");
    let conversion = convert_all(vec![newer, older], &installation());
    assert_eq!(kinds(find_result(&conversion, "shop/z-older")), ["HTTPRoute"]);
    assert_eq!(find_result(&conversion, "shop/a-newer").objects, [] as [Value; 0]);
}

#[test]
fn competing_patterns_of_one_namespace_share_a_route_with_the_longest_first() {
    let api = TestIngress::new("shop/api", HOST).with_path(PathType::Regex, "/api/(.*)");
    let internal = TestIngress::new("shop/internal", HOST).with_path(PathType::Regex, "/api/(internal.*)");
    let conversion = convert_all(vec![api, internal], &installation());
    let order: Vec<_> = rules(find_result(&conversion, "shop/api"))
        .iter()
        .flat_map(backends)
        .collect();
    assert_eq!(order, [("internal", 1), ("api", 1)]);
    assert_eq!(find_result(&conversion, "shop/internal").objects, [] as [Value; 0]);
}

/// Between two routes, Gateway API decides by age and name, which the converter does not control.
#[test]
fn a_pattern_that_may_match_the_protected_path_of_another_namespace_keeps_its_ingress() {
    let admin = TestIngress::new("team/admin", HOST).with_path(PathType::Regex, "/a/admin.*");
    let open = TestIngress::new("shop/open", HOST).with_path(PathType::Regex, "/[a-z]/.*");
    let conversion = convert_all(vec![admin.with_allow_list(OFFICE_NETWORK), open], &installation());
    assert!(is_kept(find_result(&conversion, "shop/open")));
    assert!(!find_result(&conversion, "team/admin").kept);
}

#[test]
fn a_pattern_that_gateway_api_lacks_keeps_its_ingress() {
    let admin = TestIngress::new("shop/admin", HOST).with_path(PathType::Regex, "/admin/(?!public).*");
    let ingresses = vec![
        admin.with_allow_list(OFFICE_NETWORK),
        TestIngress::new("shop/web", HOST),
    ];
    let conversion = convert_all(ingresses, &installation());
    assert!(is_kept(find_result(&conversion, "shop/admin")));
}

#[test]
fn a_closed_ingress_and_one_with_tls_passthrough_are_kept() {
    for flag in ["is_closed", "is_passthrough"] {
        let mut web = TestIngress::new("shop/web", HOST);
        web.outline[flag] = json!(true);
        assert!(is_kept(&convert_one(web, &installation())), "{flag}");
    }
}

#[test]
fn an_ingress_without_a_host_is_kept() {
    assert!(is_kept(&convert_one(TestIngress::new("shop/web", ""), &installation())));
}

#[test]
fn an_ingress_that_the_render_skipped_is_kept() {
    let mut web = TestIngress::new("shop/web", HOST);
    web.outline = Value::Null;
    assert!(is_kept(&convert_one(web, &installation())));
}

#[test]
fn an_ingress_whose_access_control_haptic_lacks_is_kept() {
    let mut web = TestIngress::new("shop/web", HOST);
    web.input.is_unprotected = true;
    assert!(is_kept(&convert_one(web, &installation())));
}

#[test]
fn an_existing_route_is_replaced_only_if_it_was_converted_from_the_same_ingress() {
    for (originals, expected) in [
        ("", "web-2"),
        ("Ingress/web", "web"),
        ("Ingress/web,Ingress/deleted", "web-2"),
    ] {
        let route = json!({ "metadata": { "annotations": { "haptic.rs/converted-from": originals } } });
        let result = convert_one(
            TestIngress::new("shop/web", HOST),
            &installation_with("HTTPRoute", "web", route),
        );
        assert_eq!(
            find_object(&result, "HTTPRoute")["metadata"]["name"],
            expected,
            "{originals}"
        );
    }
}

#[test]
fn an_obsolete_object_of_an_earlier_run_is_reported() {
    let policy = json!({ "metadata": { "annotations": { "haptic.rs/converted-from": "Ingress/web" } } });
    let result = convert_one(
        TestIngress::new("shop/web", HOST),
        &installation_with("RoutePolicy", "web", policy),
    );
    assert_eq!(kinds(&result), ["HTTPRoute"]);
    assert_eq!(result.remarks.notes.len(), 1);
}
