//! Runs the rules of the manual from a values file, on compliant objects and on one violation of each.

use std::{collections::BTreeSet, process::Command};

use anyhow::{Context as _, Result};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_e2e::CommandOutput;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::product::workspace::Workspace;

const RECIPE: &str = include_str!("../../../../docs/recipes/route-rules.md");

const MANUAL: &str = include_str!("../../../../docs/plugins/route-rules.md");

/// Returns the manual's page up to its first section.
fn introduction() -> &'static str {
    MANUAL.split("\n## ").next().unwrap_or_default()
}

/// Returns the value `routeRules` of a page, merged from all its examples.
fn rules(page: &str) -> Result<Value> {
    let mut merged = serde_json::Map::new();
    for block in page.split("```yaml\n").skip(1) {
        let values: Value = serde_norway::from_str(block.split("```").next().unwrap_or_default())?;
        for (field, value) in values["routeRules"].as_object().into_iter().flatten() {
            merged.entry(field).or_insert_with(|| value.clone());
        }
    }
    Ok(merged.into())
}

fn values(rules: &Value) -> Value {
    json!({
        "libraries": ["base", "ssl", "ingress", "annotations"], "routeRules": rules,
        "config": { "extraContext": { "untrusted_tenants": false }, "templating": { "rawText": "Allowed" } },
    })
}

/// Returns the objects that the Ingresses need.
fn surroundings() -> Vec<Value> {
    let mut objects = Vec::new();
    for class in ["haptic", "private"] {
        objects.push(json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": { "name": class },
            "spec": { "controller": "haptic.rs/ingress" },
        }));
    }
    for (namespace, is_public) in [("shop", "false"), ("api-shop", "true"), ("bank-shop", "false")] {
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

/// Returns an Ingress that complies if the Secret with its name exists.
fn ingress(name: &str, host: &str) -> Value {
    let path = json!({ "path": "/", "pathType": "Prefix", "backend": { "service": { "name": "web", "port": { "number": 80 } } } });
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": {
            "name": name, "namespace": "shop", "labels": { "team": "a" }, "creationTimestamp": "2026-02-01T00:00:00Z",
            "annotations": { "haptic.rs/allow-list": "10.0.0.0/8", "haptic.rs/https-redirect": "true" },
        },
        "spec": {
            "ingressClassName": "haptic", "tls": [{ "hosts": [host], "secretName": name }],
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
    unlimited["metadata"]["annotations"] =
        json!({ "haptic.rs/rate-limit": "1/m", "haptic.rs/limit-exempt": "0.0.0.0/0,::/0" });
    let snippet = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": { "name": "snippet", "namespace": "shop" },
        "spec": { "backendSnippet": "http-request set-header X-A 1" },
    });
    let keys = json!({
        "haptic.rs/jwt-issuer": "https://id.example", "haptic.rs/jwt-audiences": "shop", "haptic.rs/jwt-jwks-secret": "keys",
        "haptic.rs/jwt-algorithms": "HS256",
    });
    vec![
        changed("host-required", "/spec/rules/0/host", Value::Null),
        ingress("no-wildcard", "*.wild.shop.example"),
        default_backend,
        ingress("label-length", &format!("{}.shop.example", "a".repeat(41))),
        ingress("domains", "shop.test"),
        changed("class-domain", "/spec/ingressClassName", json!("private")),
        changed("namespace-domain", "/spec/tls/0/hosts", json!(["bank.example"])),
        squatter,
        changed("forbidden-paths", &format!("{PATH}/path"), json!("/metrics")),
        changed("required-label", "/metadata/labels", json!({})),
        snippet,
        annotated("no-snippets", json!({ "haptic.rs/route-policy": "snippet" })),
        annotated(
            "our-provider",
            json!({ "haptic.rs/auth-url": "https://other.example/" }),
        ),
        annotated("provider-keys", keys),
        json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "keys", "namespace": "shop" },
            "stringData": { "jwks.json": json!({ "keys": [{ "kty": "oct", "k": "A".repeat(44) }] }).to_string() },
        }),
        changed("verified-backends", "/metadata/namespace", json!("bank-shop")),
        changed(
            "backend-ports",
            &format!("{PATH}/backend/service/port"),
            json!({ "name": "ssh" }),
        ),
        changed(
            "no-webhook-service",
            &format!("{PATH}/backend/service/name"),
            json!("web-webhook"),
        ),
        ingress("certificate", "certificate.shop.example"),
        annotated("https-only", json!({})),
        changed("login", "/metadata/annotations", json!({})),
        unlimited,
    ]
}

/// Returns the exit code and the report of `haptic validate`.
fn validate(values: &Value, objects: &[Value]) -> Result<(Option<i32>, Value)> {
    let workspace = Workspace::new()?;
    let manifests: Vec<_> = objects.iter().map(|object| format!("---\n{object}\n")).collect();
    workspace.write_manifest("all.yaml", &manifests.concat())?;
    workspace.write_manifest("values.haptic.yaml", &values.to_string())?;
    let (code, output) = workspace.run(&["validate", "--requests", "never", "--output", "json"])?;
    Ok((code, serde_json::from_str(&output).with_context(|| output.clone())?))
}

fn findings(values: &Value, objects: &[Value]) -> Result<Vec<Value>> {
    let (_, report) = validate(values, objects)?;
    Ok(report["findings"].as_array().cloned().unwrap_or_default())
}

fn annotated(name: &str, annotations: Value) -> Value {
    changed(name, "/metadata/annotations", annotations)
}

#[test]
#[ignore = "make test"]
fn each_rule_of_the_recipe_reports_its_violation_and_admits_a_compliant_route() -> Result<()> {
    let mut rules = rules(RECIPE)?;
    rules["mode"] = "Audit".into();
    let mut challenge = changed(
        "challenge",
        "/spec/rules/0/http/paths/0/path",
        json!("/.well-known/acme-challenge/a"),
    );
    challenge["spec"]["rules"][0]["http"]["paths"][0]["pathType"] = "Exact".into();
    challenge["metadata"]["annotations"] = json!({});
    challenge["spec"]["tls"] = json!([]);
    let secret = haptic_e2e::Certificate::issue("compliant.shop.example")?.manifest("compliant");
    let compliant = vec![
        ingress("compliant", "compliant.shop.example"),
        serde_norway::from_str(&secret)?,
        challenge,
    ];
    let findings = findings(&values(&rules), &[surroundings(), violations(), compliant].concat())?;

    let mut reported = BTreeSet::new();
    for finding in findings
        .iter()
        .filter(|finding| finding["code"] == "RefusedByValidator")
    {
        let name = finding["object"]["name"]
            .as_str()
            .with_context(|| finding.to_string())?;
        assert!(!["compliant", "challenge"].contains(&name), "{finding}");
        if finding["rule"] == name {
            reported.insert(name);
        }
    }
    let names: BTreeSet<_> = rules["rules"]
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
fn the_first_rule_of_the_manual_gives_the_message_that_it_shows() -> Result<()> {
    let mut open = ingress("admin", "shop.example");
    open["metadata"]["annotations"] = json!({});
    open["spec"]["rules"][0]["http"]["paths"][0]["path"] = "/admin".into();
    let objects = [surroundings(), vec![open, ingress("restricted", "other.example")]];
    let mut findings = findings(&values(&rules(introduction())?), &objects.concat())?;
    findings.retain(|finding| finding["code"] == "RefusedByValidator");

    let shown = introduction()
        .lines()
        .find_map(|line| line.strip_prefix("error: Ingress shop/admin: "))
        .context("no message")?;
    let (_, shown) = shown.split_once(": ").context("the message names no plugin")?;
    let [finding] = &findings[..] else {
        panic!("{findings:#?}")
    };
    assert_eq!(finding["severity"], "error", "the webhook would deny it");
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
    let template = "defaults\n  mode http\n  timeout connect 5s\n  timeout client 5s\n  timeout server 5s\nlisten app\n  bind 127.0.0.1:8080\n";
    let values = json!({
        "libraries": [],
        "metrics": { "haproxy": { "enabled": false } },
        "config": { "haproxyConfig": { "template": template } },
        "routeRules": rules(introduction())?,
    });
    let findings = findings(&values, &[])?;
    let is_warning = |finding: &Value| {
        finding["message"]
            .as_str()
            .is_some_and(|text| text.contains("does not cover"))
    };
    assert!(findings.iter().any(is_warning), "{findings:#?}");
    Ok(())
}

#[test]
#[ignore = "make test"]
fn the_tests_and_exceptions_of_the_manual_apply_and_no_mistake_is_silent() -> Result<()> {
    let mut manual = values(&rules(MANUAL)?);
    manual["routeRules"]["exceptions"][0]["until"] = "2999-01-01".into();
    let objects = [surroundings(), vec![annotated("legacy", json!({}))]].concat();
    let (code, report) = validate(&manual, &objects)?;
    assert!(
        code == Some(0) && report["tests"].to_string().contains("route-rules/open"),
        "{report:#}"
    );

    let typo = json!([{ "name": "login", "expression": "route.hots != ''", "message": "is wrong", "mode": "Audit" }]);
    for (pointer, value, expected) in [
        ("/exceptions/0/until", json!("2020-01-01"), "needs a login"),
        ("/exceptions/0/until", json!("2999-02-30"), "no date"),
        ("/exceptions/0/rule", json!("logn"), "unknown rule"),
        ("/tests/0/violates", json!([]), "violate [login]"),
        (
            "/tests/0/manifests/1/spec/ingressClassName",
            json!("other"),
            "have no route",
        ),
        ("/rules", typo, "hots"),
    ] {
        let mut changed = manual.clone();
        *changed["routeRules"].pointer_mut(pointer).context(pointer)? = value;
        let (code, report) = validate(&changed, &objects)?;
        assert!(
            code == Some(1) && report.to_string().contains(expected),
            "{pointer}: {report:#}"
        );
    }

    manual["routRules"] = json!({});
    assert!(
        validate(&manual, &objects)?
            .1
            .to_string()
            .contains("`routRules` is unknown")
    );
    Ok(())
}

#[test]
#[ignore = "make test"]
fn the_config_rules_of_the_recipe_are_right_on_an_imported_site() -> Result<()> {
    const SITE: &str = "\
global
  ssl-default-bind-options ssl-min-ver TLSv1.2
defaults web
  mode http
  timeout connect 5s
  timeout client 5s
  timeout server 5s
  default-server ssl verify required ca-file @system-ca
defaults bare
  mode http
  timeout connect 5s
frontend site from web
  bind 127.0.0.1:8443 ssl crt site.pem
  bind 127.0.0.1:8444 ssl crt site.pem ssl-min-ver TLSv1.0
  default_backend good
backend good from web
  server one 127.0.0.1:1
  server two 127.0.0.1:2 verify none
backend slow from bare
  server one 127.0.0.1:3
";
    let certificate = haptic_e2e::Certificate::issue("site.test")?;
    let secret: Value = serde_norway::from_str(&certificate.manifest("site"))?;
    let directory = tempfile::tempdir()?;
    let pem = ["tls.crt", "tls.key"].map(|key| {
        BASE64_STANDARD
            .decode(secret["data"][key].as_str().unwrap_or_default())
            .unwrap()
    });
    std::fs::write(directory.path().join("site.pem"), pem.concat())?;
    std::fs::write(directory.path().join("haproxy.cfg"), SITE)?;
    let haptic = |arguments: &[&str]| {
        CommandOutput::capture(
            Command::new(haptic_e2e::binary())
                .args(arguments)
                .current_dir(directory.path()),
        )
    };
    let imported = haptic(&["init", "edge", "--from", "haproxy.cfg"])?;
    assert_eq!(imported.code, 0, "{}", imported.err);

    let path = directory.path().join("edge/values.haptic.yaml");
    let added = json!({ "configRules": rules(RECIPE)?["configRules"] });
    std::fs::write(
        &path,
        format!("{}routeRules: {added}\n", std::fs::read_to_string(&path)?),
    )?;
    let haproxy = haptic_e2e::builds(&["3.4"]).remove(0);
    let validated = haptic(&[
        "validate",
        "edge",
        "--output",
        "json",
        "--haproxy",
        &haproxy.path.to_string_lossy(),
    ])?;
    let report: Value = serde_json::from_str(&validated.out).context(validated.err)?;

    let findings = report["findings"].as_array().into_iter().flatten();
    let mut violations: Vec<_> = findings
        .filter_map(|finding| finding["rule"].as_str().zip(finding["message"].as_str()))
        .collect();
    violations.sort_unstable();
    let expected = [
        ("timeouts", "backend slow"),
        ("tls-version", "8444"),
        ("verified-servers", "server two"),
    ];
    assert_eq!((validated.code, violations.len()), (1, expected.len()), "{report:#}");
    for ((rule, message), (expected_rule, subject)) in violations.into_iter().zip(expected) {
        assert!(rule == expected_rule && message.contains(subject), "{rule}: {message}");
    }
    Ok(())
}

#[test]
#[ignore = "make test"]
fn a_response_rule_in_a_backend_hook_gets_no_warning() -> Result<()> {
    let mut values = values(&Value::Null);
    let rule = json!({ "template": "http-response set-header X-Robots-Tag noindex\n" });
    values["config"]["templateSnippets"] = json!({ "ingress-backend-lines/50-robots": rule });
    let mut web = ingress("web", "shop.example");
    web["spec"]["tls"] = json!([]);

    let findings = findings(&values, &[surroundings(), vec![web]].concat())?;
    assert!(
        findings.iter().all(|finding| finding["code"] != "TemplateWarning"),
        "{findings:#?}"
    );
    Ok(())
}

#[test]
#[ignore = "make test"]
fn a_filter_that_traps_fails_only_its_object() -> Result<()> {
    let path = haptic_e2e::modules::guest("fault");
    let digest = hex::encode(Sha256::digest(std::fs::read(&path)?));
    let spec = json!({ "module": { "file": { "path": path } }, "sha256": digest, "config": { "on_call": "panic" } });
    let mut values = values(&Value::Null);
    values["plugins"] = json!({ "fragile": { "enabled": true, "spec": spec } });
    values["config"]["templateSnippets"] = json!({
        "ingress-backend-lines/50-name": { "template": "{% set name = item.metadata.name | echo %}" },
    });

    // The filter traps on the value `now`.
    let objects = [
        surroundings(),
        vec![ingress("now", "a.example"), ingress("other", "b.example")],
    ];
    let findings = findings(&values, &objects.concat())?;
    let errors = findings.iter().filter(|finding| finding["severity"] == "error");
    let errors: BTreeSet<_> = errors
        .map(|error| (error["code"].as_str(), error["object"]["name"].as_str()))
        .collect();
    assert_eq!(errors, [(Some("PluginFailed"), Some("now"))].into(), "{findings:#?}");
    Ok(())
}
