//! Runs the rules of the recipe on one compliant Ingress, and on one violation of each.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use crate::product::workspace::Workspace;

const RECIPE: &str = include_str!("../../../../docs/recipes/route-rules.md");
const README: &str = include_str!("../../../../README.md");

fn rules(page: &str) -> Result<Value> {
    let (_, rest) = page.split_once("```yaml\n").context("the page has no values")?;
    let values: Value = serde_norway::from_str(rest.split("```").next().unwrap_or_default())?;
    Ok(values["routeRules"]["rules"].clone())
}

fn configuration(rules: &Value) -> Vec<Value> {
    let libraries = ["base", "ssl", "ingress", "annotations"].map(|name| json!({ "name": name, "bundled": true }));
    let object = |kind: &str, name: &str, spec: Value| json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": kind, "metadata": { "name": name }, "spec": spec });
    let config = json!({
        "libraryRefs": libraries, "plugins": [{ "name": "route-rules" }],
        "validators": [{ "plugin": "route-rules", "routes": "v1", "annotations": ["*"], "mode": "Audit" }],
        "extraContext": { "untrusted_tenants": false },
        "watchedResources": { "namespaces": { "apiVersion": "v1", "resources": "namespaces" } },
    });
    let plugin = json!({ "module": { "builtin": { "name": "route-rules" } }, "config": { "rules": rules } });
    let mut objects = vec![
        object("HAProxyTemplateConfig", "main", config),
        object("HAProxyPlugin", "route-rules", plugin),
    ];
    for class in ["haptic", "private"] {
        objects.push(json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": { "name": class },
            "spec": { "controller": "haptic.rs/ingress" },
        }));
    }
    for (namespace, is_public) in [("shop", "false"), ("api-shop", "true")] {
        objects.push(json!({
            "apiVersion": "v1", "kind": "Namespace", "metadata": {
                "name": namespace, "labels": { "example.com/public": is_public },
                "annotations": { "example.com/domains": "shop.example,shop.test" },
            },
        }));
        for service in ["web", "web-webhook"] {
            objects.push(json!({
                "apiVersion": "v1", "kind": "Service", "metadata": { "name": service, "namespace": namespace },
                "spec": { "ports": [{ "name": "http", "port": 80 }, { "name": "ssh", "port": 22 }] },
            }));
        }
    }
    objects
}

/// Returns a compliant Ingress whose certificate is pending.
fn ingress(name: &str, host: &str) -> Value {
    let path = json!({ "path": "/", "pathType": "Prefix", "backend": { "service": { "name": "web", "port": { "number": 80 } } } });
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": {
            "name": name, "namespace": "shop", "labels": { "team": "a" }, "creationTimestamp": "2026-02-01T00:00:00Z",
            "annotations": { "haptic.rs/allow-list": "10.0.0.0/8" },
        },
        "spec": {
            "ingressClassName": "haptic", "tls": [{ "hosts": [host], "secretName": "pending" }],
            "rules": [{ "host": host, "http": { "paths": [path] } }],
        },
    })
}

/// Returns an Ingress with one value replaced.
fn changed(name: &str, pointer: &str, value: Value) -> Value {
    let mut object = ingress(name, &format!("{name}.shop.example"));
    *object.pointer_mut(pointer).expect("the Ingress has that field") = value;
    object
}

/// Returns one Ingress for each rule, with the name of the rule that it breaks.
fn violations() -> Vec<Value> {
    const PATH: &str = "/spec/rules/0/http/paths/0";
    let mut default_backend = ingress("no-default-backend", "default.shop.example");
    default_backend["spec"]["defaultBackend"] = json!({ "service": { "name": "web", "port": { "number": 80 } } });
    let mut squatter = changed("unique-host", "/metadata/namespace", json!("api-shop"));
    squatter["spec"]["rules"][0]["host"] = "compliant.shop.example".into();
    squatter["metadata"]["creationTimestamp"] = "2026-03-01T00:00:00Z".into();
    let mut unlimited = changed("rate-limit", "/metadata/namespace", json!("api-shop"));
    unlimited["metadata"]["annotations"] = json!({});
    vec![
        changed("host-required", "/spec/rules/0/host", Value::Null),
        ingress("no-wildcard", "*.wild.shop.example"),
        default_backend,
        ingress("label-length", &format!("{}.shop.example", "a".repeat(41))),
        ingress("domains", "shop.test"),
        changed("class-domain", "/spec/ingressClassName", json!("private")),
        ingress("namespace-domain", "myshop.example"),
        squatter,
        changed("forbidden-paths", &format!("{PATH}/path"), json!("/metrics")),
        changed("required-label", "/metadata/labels", json!({})),
        changed(
            "forbidden-annotations",
            "/metadata/annotations",
            json!({ "example.com/server-snippet": "" }),
        ),
        changed(
            "backend-ports",
            &format!("{PATH}/backend/service/port/number"),
            json!(22),
        ),
        changed(
            "no-webhook-service",
            &format!("{PATH}/backend/service/name"),
            json!("web-webhook"),
        ),
        changed("certificate", "/spec/tls", json!([])),
        changed("https-only", "/spec/tls", json!([])),
        changed("login", "/metadata/annotations", json!({})),
        unlimited,
    ]
}

/// Returns the findings of `haptic render`.
fn findings(objects: &[Value]) -> Result<Vec<Value>> {
    let workspace = Workspace::new()?;
    workspace.write_manifest(
        "all.yaml",
        &objects.iter().map(Value::to_string).collect::<Vec<_>>().join("\n---\n"),
    )?;
    let (_, output) = workspace.run(&["render", "--output", "json"])?;
    let output: Value = serde_json::from_str(&output).with_context(|| output.clone())?;
    Ok(output["findings"].as_array().cloned().unwrap_or_default())
}

#[test]
#[ignore = "make test"]
fn each_rule_of_the_recipe_reports_its_violation_and_admits_a_compliant_route() -> Result<()> {
    let rules = rules(RECIPE)?;
    let mut challenge = changed(
        "challenge",
        "/spec/rules/0/http/paths/0/path",
        json!("/.well-known/acme-challenge/a"),
    );
    challenge["metadata"]["annotations"] = json!({});
    challenge["spec"]["tls"] = json!([]);
    let objects = [
        configuration(&rules),
        violations(),
        vec![ingress("compliant", "compliant.shop.example"), challenge],
    ];
    let findings = findings(&objects.concat())?;

    let mut reported = BTreeSet::new();
    for finding in findings
        .iter()
        .filter(|finding| finding["code"] == "RefusedByValidator")
    {
        let name = finding["object"]["name"]
            .as_str()
            .with_context(|| finding.to_string())?;
        assert!(!["compliant", "challenge"].contains(&name), "{finding}");
        if finding["message"]
            .as_str()
            .is_some_and(|message| message.contains(&format!("(rule {name})")))
        {
            reported.insert(name);
        }
    }
    let names: BTreeSet<_> = rules
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|rule| rule["name"].as_str())
        .collect();
    assert_eq!(reported, names, "{findings:#?}");
    Ok(())
}

#[test]
#[ignore = "make test"]
fn the_rule_of_the_readme_gives_the_message_that_it_shows() -> Result<()> {
    let mut open = ingress("admin", "shop.example");
    open["metadata"]["annotations"] = json!({});
    open["spec"]["rules"][0]["http"]["paths"][0]["path"] = "/admin".into();
    let objects = [
        configuration(&rules(README)?),
        vec![open, ingress("restricted", "other.example")],
    ];
    let mut findings = findings(&objects.concat())?;
    findings.retain(|finding| finding["code"] == "RefusedByValidator");

    let shown = README
        .lines()
        .find_map(|line| line.strip_prefix("Ingress shop/admin: "))
        .context("no message")?;
    let (_, shown) = shown.split_once(": ").context("the message names no plugin")?;
    let [finding] = &findings[..] else {
        panic!("{findings:#?}")
    };
    assert!(
        finding["message"]
            .as_str()
            .is_some_and(|message| message.contains(shown)),
        "{finding}"
    );
    Ok(())
}

#[test]
#[ignore = "make test"]
fn a_validator_of_a_configuration_without_routes_gets_a_warning() -> Result<()> {
    let mut objects = configuration(&json!([]));
    objects.truncate(2);
    objects[0]["spec"]["libraryRefs"] = json!([]);
    let template = "defaults\n  mode http\n  timeout connect 5s\n  timeout client 5s\n  timeout server 5s\nlisten app\n  bind 127.0.0.1:8080\n";
    objects[0]["spec"]["haproxyConfig"] = json!({ "template": template });
    let findings = findings(&objects)?;
    let is_warning = |finding: &Value| {
        finding["message"]
            .as_str()
            .is_some_and(|text| text.contains("does not cover"))
    };
    assert!(findings.iter().any(is_warning), "{findings:#?}");
    Ok(())
}
