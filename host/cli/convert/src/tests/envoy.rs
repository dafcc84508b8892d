//! The RoutePolicies for the policies of Envoy Gateway.

use haptic_util::json::items;
use serde_json::{Value, json};

use super::fixtures::{installation, is_kept};
use crate::{ConvertedObjects, envoy};

/// Converts a policy. It targets the HTTPRoute `web` unless it has selectors.
fn convert_policy(kind: &str, mut spec: Value, mut objects: Vec<Value>) -> ConvertedObjects {
    if spec["targetSelectors"].is_null() {
        spec["targetRef"] = json!({ "kind": "HTTPRoute", "name": "web" });
    }
    let metadata = json!({ "namespace": "shop", "name": "web" });
    objects.push(
        json!({ "apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec }),
    );
    envoy::convert(&objects, &installation(), |_, _| String::new())
        .pop()
        .unwrap()
}

/// Returns the paths of the fields that are not converted.
fn unconverted(result: &ConvertedObjects) -> Vec<&str> {
    result.remarks.unconverted.iter().map(String::as_str).collect()
}

fn address_rule(action: &str, network: &str) -> Value {
    json!({ "action": action, "principal": { "clientCIDRs": [network] } })
}

#[test]
fn address_rules_become_lists_if_those_that_deny_come_first() {
    let rules = [address_rule("Deny", "10.9.0.0/16"), address_rule("Allow", "10.0.0.0/8")];
    let result = convert_policy(
        "SecurityPolicy",
        json!({ "authorization": { "rules": rules } }),
        Vec::new(),
    );
    let target = json!({ "group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "web" });
    let expected = json!({ "targetRefs": [target], "allowList": ["10.0.0.0/8"], "denyList": ["10.9.0.0/16"] });
    assert_eq!(result.objects[0]["spec"], expected);
    assert!(result.remarks.has_no_difference());
}

#[test]
fn access_control_that_cannot_be_converted_closes_the_routes() {
    let rules = [address_rule("Allow", "10.9.0.0/16"), address_rule("Deny", "10.0.0.0/8")];
    let provider = json!({ "issuer": "https://id.example", "remoteJWKS": { "uri": "https://id.example/keys" } });
    for (spec, field) in [
        (json!({ "authorization": { "rules": rules } }), "spec.authorization"),
        (json!({ "jwt": { "providers": [provider] } }), "spec.jwt"),
        (
            json!({ "basicAuth": { "users": { "namespace": "other", "name": "users" } } }),
            "spec.basicAuth",
        ),
        (json!({ "laterFeature": true }), "spec.laterFeature"),
    ] {
        let result = convert_policy("SecurityPolicy", spec, Vec::new());
        assert_eq!(unconverted(&result), [field]);
        assert_eq!(
            result.objects[0]["spec"]["denyList"],
            json!(["0.0.0.0/0", "::/0"]),
            "{field}"
        );
        assert_eq!(result.objects[0]["spec"]["fixedResponseStatus"], 403, "{field}");
    }
}

#[test]
fn a_traffic_field_that_cannot_be_converted_is_only_reported() {
    let timeout = json!({ "tcp": { "connectTimeout": "2s" }, "http": { "requestTimeout": "30s" } });
    let result = convert_policy("BackendTrafficPolicy", json!({ "timeout": timeout }), Vec::new());
    assert_eq!(unconverted(&result), ["spec.timeout.http"]);
    assert_eq!(result.objects[0]["spec"]["connectTimeout"], "2s");
    assert!(result.objects[0]["spec"]["denyList"].is_null());
}

#[test]
fn a_selector_becomes_references_with_at_most_16_in_each_policy() {
    let route = |number: usize| {
        let tier = if number < 17 { "api" } else { "web" };
        let metadata = json!({ "namespace": "shop", "name": format!("route-{number}"), "labels": { "tier": tier } });
        json!({ "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": metadata })
    };
    let selector = json!({ "kind": "HTTPRoute", "matchLabels": { "tier": "api" } });
    let spec = json!({ "targetSelectors": [selector], "loadBalancer": { "type": "Random" } });
    let result = convert_policy("BackendTrafficPolicy", spec, (0..20).map(route).collect());
    let counts: Vec<_> = result
        .objects
        .iter()
        .map(|policy| items(&policy["spec"]["targetRefs"]).len())
        .collect();
    assert_eq!(counts, [16, 1]);
    assert!(result.remarks.has_no_difference());
}

#[test]
fn a_policy_of_another_kind_is_kept() {
    assert!(is_kept(&convert_policy(
        "ClientTrafficPolicy",
        json!({ "tls": { "minVersion": "1.3" } }),
        Vec::new()
    )));
}
