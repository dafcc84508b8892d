use serde_json::{Value, json};

use super::*;
use crate::directory::chart_values;

const CLASS: &str = "apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: haptic}
spec: {controller: haptic.rs/ingress}
";

fn object_of_kind(scan: &Scan, kind: &str) -> Value {
    let mut objects = scan.objects.values();
    objects.find(|object| &*object.kind == kind).unwrap().value()
}

fn names(list: &Value) -> String {
    let entries = list.as_array().unwrap().iter();
    let names: Vec<&str> = entries.map(|entry| entry["name"].as_str().unwrap()).collect();
    names.join(" ")
}

#[test]
fn the_default_libraries_include_the_native_annotations() {
    for values in ["libraries: [base, ssl, ingress]\n", "{}\n", "nativeAnnotations: true\n"] {
        let mut directory = Directory::new();
        directory.write(VALUES_FILE, values);
        let scan = directory.source.scan();

        let spec = &object_of_kind(&scan, "HAProxyTemplateConfig")["spec"];
        assert_eq!(
            names(&spec["libraryRefs"]),
            "base ssl ingress routing route-policies route-access route-rules annotation-routes annotations metrics"
        );
        assert_eq!(names(&spec["plugins"]), "error-file");
        assert_eq!(spec["extraContext"]["metrics_address"], "127.0.0.1");
        assert!(scan.findings.is_empty(), "{:?}", scan.findings);
    }
}

#[test]
fn a_manifest_replaces_the_class_of_the_values_and_a_difference_is_reported() {
    let mut directory = Directory::new();
    directory.write(VALUES_FILE, "libraries: [base, ssl, ingress]\n");
    directory.write("web.yaml", CLASS);
    let scan = directory.source.scan();
    assert!(scan.findings.is_empty(), "{:?}", scan.findings);

    directory.write(VALUES_FILE, "ingressClass: {default: true}\n");
    let scan = directory.source.scan();
    assert!(object_of_kind(&scan, "IngressClass")["metadata"]["annotations"].is_null());
    assert_eq!(scan.findings.len(), 1, "{:?}", scan.findings);
    assert_eq!(scan.findings[0].code, FindingCode::DuplicateObject);
}

#[test]
fn route_rules_are_enforced_unless_they_have_a_mode() {
    let rules = json!([{ "name": "login", "expression": "!route.public" }]);
    for (route_rules, expected) in [
        (json!({ "rules": rules }), "Enforce"),
        (json!({ "rules": rules, "mode": "DenyNew" }), "DenyNew"),
    ] {
        let objects = chart_values::objects(&json!({ "routeRules": route_rules }));
        assert_eq!(objects.configuration["spec"]["validators"][1]["mode"], expected);
    }
}

#[test]
fn each_value_that_is_ignored_or_that_helm_rejects_is_named() {
    let rules = json!({ "rules": [{ "name": "login" }] });
    for (values, expected) in [
        (json!({ "global": {}, "rbac": {}, "haproxy": { "replicas": 3 } }), ""),
        (json!({ "plugins": { "error-file": { "validators": [] } } }), ""),
        (json!({ "gatway": {} }), "gatway"),
        (json!({ "gateway": { "enabled": "true" } }), "gateway.enabled"),
        (json!({ "haproxy": { "htp3": {} } }), "haproxy.htp3"),
        (json!({ "haproxy": { "ports": { "htp": 80 } } }), "haproxy.ports.htp"),
        (json!({ "libraries": ["base", "annotations"] }), "libraries"),
        (json!({ "libraries": "base" }), "libraries"),
        (json!({ "nativeAnnotations": false }), "nativeAnnotations"),
        (json!({ "plugins": { "policy": { "spec": {} } } }), "plugins.policy"),
        (
            json!({ "plugins": { "maps": { "enabled": true, "validator": [] } } }),
            "plugins.maps.validator",
        ),
        (
            json!({ "routeRules": rules, "plugins": { "route-rules": { "spec": { "config": {} } } } }),
            "plugins.route-rules.spec.config",
        ),
        (
            json!({ "config": { "extraContext": { "http_port": 80 } } }),
            "config.extraContext.http_port",
        ),
        (json!({ "extraObjects": [{}] }), "extraObjects"),
    ] {
        let warnings = chart_values::objects(&values).warnings;
        let paths: Vec<String> = warnings.into_iter().map(|warning| warning.path).collect();
        assert_eq!(paths.join(" "), expected, "{values}");
    }
}
