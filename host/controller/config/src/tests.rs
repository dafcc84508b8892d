#![allow(clippy::unwrap_used, reason = "tests")]

use serde_json::{Value, json};

use crate::{ConfigCheckBudget, ConfigObjects, Pacing, PipelineSettings, testing::raw};

#[test]
fn later_layers_override_earlier_ones() {
    let candidate = select(&[
        library(
            "base",
            "1",
            &json!({ "a": { "template": "base" }, "b": { "template": "base" }, "c": { "template": "base" } }),
        ),
        library(
            "ingress",
            "7",
            &json!({ "b": { "template": "ingress" }, "c": { "template": "ingress" } }),
        ),
        config(
            &json!([{ "name": "base" }, { "name": "ingress", "revision": "7" }]),
            &json!({ "c": { "template": "config" } }),
        ),
    ])
    .candidate()
    .unwrap();
    let sources: Vec<_> = candidate
        .templates
        .snippets
        .iter()
        .map(|(name, template)| (name.as_str(), &*template.source))
        .collect();
    assert_eq!(sources, [("a", "base"), ("b", "ingress"), ("c", "config")]);
    assert_eq!(
        &*candidate.templates.snippets["b"].name,
        "HAProxyTemplateLibrary default/ingress, snippet b"
    );
}

#[test]
fn missing_or_mismatched_library_is_reported_with_hint() {
    let refs = json!([{ "name": "base", "revision": "2" }, { "name": "absent" }]);
    let objects = select(&[library("base", "1", &json!({})), config(&refs, &json!({}))]);
    let findings = objects.candidate().unwrap_err();
    let texts: Vec<_> = findings.iter().map(ToString::to_string).collect();
    assert!(
        texts[0].contains("has revision 1, but revision 2 is required") && texts[0].contains("next step"),
        "{texts:?}"
    );
    assert!(texts[1].contains("`absent` is missing"), "{texts:?}");
    assert!(texts.iter().all(|text| text.contains("test.yaml:1")), "{texts:?}");
}

#[test]
fn rejects_unusable_settings() {
    for (part, value, expected) in [
        (
            "deployment",
            json!({ "deploymentTimeout": "0" }),
            "every deployment would time out",
        ),
        ("renderGate", json!({ "timeout": "0s" }), "every check would time out"),
        ("renderGate", json!({ "memory": "1Mi" }), "less than HAProxy needs"),
    ] {
        let mut one = config(&json!([]), &json!({}));
        one["spec"][part] = value;
        let findings = select(&[one]).candidate().unwrap_err();
        assert!(findings[0].to_string().contains(expected), "{findings:?}");
    }
}

#[test]
fn reads_check_and_deployment_limits_from_spec() {
    let settings = |parts: &[(&str, serde_json::Value)]| {
        let mut one = config(&json!([]), &json!({}));
        for (part, value) in parts {
            one["spec"][*part] = value.clone();
        }
        select(&[one]).candidate().unwrap().settings
    };
    assert_eq!(
        settings(&[]),
        PipelineSettings::default(),
        "the CRD defaults match the default settings"
    );
    let changed = settings(&[
        (
            "deployment",
            json!({ "maxParallel": 2, "deploymentTimeout": "5s", "minDeploymentInterval": "3s" }),
        ),
        ("renderGate", json!({ "timeout": "4s", "memory": "512Mi" })),
    ]);
    let seconds = std::time::Duration::from_secs;
    assert_eq!(
        changed.pacing,
        Pacing {
            reload_interval: seconds(3),
            timeout: seconds(5),
            max_parallel: 2
        }
    );
    assert_eq!(
        changed.check_budget,
        ConfigCheckBudget {
            time: seconds(4),
            memory: 512 << 20
        }
    );
}

#[test]
fn requires_exactly_one_configuration() {
    assert!(ConfigObjects::default().candidate().is_err());
    let mut second = config(&json!([]), &json!({}));
    second["metadata"]["name"] = json!("second");
    assert!(select(&[config(&json!([]), &json!({})), second]).candidate().is_err());
}

#[test]
fn duplicate_test_name_is_an_error_except_for_global() {
    let test = |kind: &str| json!({ "assertions": [{ "type": kind }] });
    let mut library = library("base", "1", &json!({}));
    library["spec"]["validationTests"] = json!({ "_global": test("haproxy_valid"), "own": test("deterministic") });
    let mut config = config(&json!([{ "name": "base" }]), &json!({}));
    config["spec"]["validationTests"] = json!({ "_global": test("deterministic") });
    let candidate = select(&[library.clone(), config.clone()]).candidate().unwrap();
    assert_eq!(candidate.tests["_global"].assertions.len(), 2);
    config["spec"]["validationTests"]["own"] = test("haproxy_valid");
    let findings = select(&[library, config]).candidate().unwrap_err();
    assert!(findings[0].message.contains("validation test `own`"), "{}", findings[0]);
}

#[test]
fn basic_validator_reports_all_errors_at_once() {
    let mut config = config(&json!([]), &json!({}));
    config["spec"]["maps"] = json!({ "../escape": { "template": "" } });
    config["spec"]["validators"] = json!([{ "plugin": "absent" }]);
    let findings = select(&[config]).candidate().unwrap().check_basics();
    assert_eq!(findings.len(), 2, "{findings:?}");
}

fn select(objects: &[Value]) -> ConfigObjects {
    ConfigObjects::select(objects.iter().map(raw))
}

fn library(name: &str, revision: &str, snippets: &Value) -> Value {
    json!({
        "apiVersion": "haptic.rs/v1alpha1",
        "kind": "HAProxyTemplateLibrary",
        "metadata": { "namespace": "default", "name": name },
        "spec": { "revision": revision, "templateSnippets": snippets },
    })
}

fn config(libraries: &Value, snippets: &Value) -> Value {
    json!({
        "apiVersion": "haptic.rs/v1alpha1",
        "kind": "HAProxyTemplateConfig",
        "metadata": { "namespace": "default", "name": "shop" },
        "spec": {
            "libraryRefs": libraries,
            "watchedResources": { "services": { "apiVersion": "v1", "resources": "services" } },
            "haproxyConfig": { "template": "global\n" },
            "templateSnippets": snippets,
        },
    })
}
