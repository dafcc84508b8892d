#![allow(clippy::unwrap_used, reason = "tests")]

use std::{env, fs};

use haptic_pipeline::testing::raw;
use haptic_test_support::repository_path;
use serde_json::{Value, json};

use super::*;

fn names() -> WebhookNames {
    WebhookNames {
        namespace: None,
        name: None,
        service: "haptic-webhook".to_owned(),
        failure_policy: FailurePolicy::Fail,
        ca_bundle: None,
    }
}

fn configuration(watched: &Value, names: WebhookNames) -> WebhookConfiguration {
    let config = raw(&json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig",
        "metadata": { "namespace": "edge", "name": "main" },
        "spec": { "watchedResources": watched, "haproxyConfig": { "template": "global" } },
    }));
    WebhookConfiguration::from_objects(&ConfigObjects::select([config]), names).unwrap()
}

fn compare(file: &str, found: &str) {
    let path = repository_path("host/controller/controller/src/cluster/webhook/configuration/tests").join(file);
    if env::var_os("HAPTIC_BLESS").is_some() {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, found).unwrap();
    }
    let expected = fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(
        found,
        expected,
        "{} differs; run the tests with HAPTIC_BLESS=1 and review",
        path.display()
    );
}

#[test]
fn each_kind_gets_one_rule_for_the_namespaces_it_is_watched_in() {
    let on = |api_versions: Value, resources: &str, namespaces: Value| {
        json!({
            "apiVersions": api_versions, "resources": resources, "namespaces": namespaces,
            "enableValidationWebhook": true,
        })
    };
    let watched = json!({
        "ingresses": on(json!(["networking.k8s.io/v1"]), "ingresses", json!([])),
        "internal": on(json!(["networking.k8s.io/v1"]), "ingresses", json!(["intern"])),
        "routes": on(json!(["gateway.networking.k8s.io/v1", "gateway.networking.k8s.io/v1beta1"]), "httproutes",
                     json!(["shop"])),
        "services": on(json!(["v1"]), "services", json!(["shop"])),
        "services-elsewhere": on(json!(["v1"]), "services", json!(["intern"])),
        "secrets": { "apiVersion": "v1", "resources": "secrets" },
    });
    let names = WebhookNames {
        ca_bundle: Some(b"CA".to_vec()),
        failure_policy: FailurePolicy::Ignore,
        namespace: Some("haptic".to_owned()),
        name: Some("admission".to_owned()),
        ..names()
    };
    compare("several.yaml", &configuration(&watched, names).yaml());
}

#[test]
fn small_configuration_has_two_webhooks_and_an_empty_one_has_none() {
    let one = json!({ "services": { "apiVersion": "v1", "resources": "services", "enableValidationWebhook": true } });
    compare("small.yaml", &configuration(&one, names()).yaml());
    let none = configuration(
        &json!({ "services": { "apiVersion": "v1", "resources": "services" } }),
        names(),
    );
    assert_eq!(none.manifest().webhooks, Some(Vec::new()));
}

#[test]
fn kind_is_lenient_only_if_all_its_validated_resources_are() {
    let lenient = |resources: &str| {
        json!({
            "apiVersion": "v1", "resources": resources, "enableValidationWebhook": true, "lenientAdmission": {},
        })
    };
    let strict = json!({ "apiVersion": "v1", "resources": "services", "enableValidationWebhook": true });
    let watched = json!({ "pods": lenient("pods"), "services": lenient("services"), "strict": strict });
    let summary = |webhook: &ValidatingWebhook| {
        let rule = &webhook.rules.as_ref().unwrap()[0];
        json!([webhook.name, webhook.failure_policy, rule.resources, rule.operations])
    };
    let webhooks = configuration(&watched, names()).manifest().webhooks.unwrap();
    let expected = [
        json!(["admission.haptic.rs", "Fail", ["services"], ["CREATE", "UPDATE"]]),
        json!(["deletion.haptic.rs", "Ignore", ["services"], ["UPDATE", "DELETE"]]),
        json!(["lenient.haptic.rs", "Ignore", ["pods"], ["CREATE", "UPDATE"]]),
    ];
    assert_eq!(webhooks.iter().map(summary).collect::<Vec<_>>(), expected);
}
