#![allow(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;

use haptic_config::ConfigObjects;
use haptic_model::{Finding, FindingCode, MinorVersion};
use haptic_render::{Quarantined, Renderer};
use haptic_store::{RawChange, Store};
use serde_json::{Value, json};

use crate::{
    config_check::Cancellation,
    load_gate::{AcceptedConfig, ActiveState, ConfigValidationRequest, Inheritance, LoadContext, ValidatedConfig},
    quarantine::Exclusions,
    testing::{LOADER, passing_gate, raw},
};

const HAPROXY: MinorVersion = MinorVersion::new(3, 4);

fn all_grants() -> Value {
    json!({ "secrets": ["webhooks"], "responses": true, "state": true })
}

fn all_grants_but(grant: &str) -> Value {
    let mut grants = all_grants();
    grants.as_object_mut().unwrap().remove(grant);
    grants
}

/// Returns an Ingress whose plugin needs the key `key` of the Secret `webhooks`, which has only `github`.
fn objects(key: &str) -> Vec<RawChange> {
    objects_in("shop", "webhooks", key)
}

fn objects_in(namespace: &str, secret: &str, key: &str) -> Vec<RawChange> {
    let plugins =
        json!([{ "name": "signed", "settings": { "format": "github", "secret": format!("{secret}/{key}") } }]);
    let backend = json!({ "service": { "name": "web", "port": { "number": 80 } } });
    let paths = json!([{ "path": "/", "pathType": "Prefix", "backend": backend }]);
    let annotations = json!({ "haptic.rs/plugins": plugins.to_string() });
    let metadata = |name: &str| json!({ "name": name, "namespace": namespace });
    let objects = [
        json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass",
            "metadata": { "name": "haptic" }, "spec": { "controller": "haptic.rs/ingress" },
        }),
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata("web"), "spec": { "ports": [{ "port": 80 }] } }),
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata(secret), "data": { "github": "aHVudGVyMg==" } }),
        json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
            "metadata": { "name": "hooks", "namespace": namespace, "annotations": annotations },
            "spec": { "ingressClassName": "haptic", "rules": [{ "host": format!("{namespace}.test"), "http": { "paths": paths } }] },
        }),
    ];
    objects.iter().map(|object| RawChange::Upsert(raw(object))).collect()
}

fn load(grants: &Value, key: &str, active: Option<&ActiveState>) -> Result<AcceptedConfig, Vec<Finding>> {
    load_with(grants, &objects(key), active)
}

fn load_with(
    grants: &Value,
    objects: &[RawChange],
    active: Option<&ActiveState>,
) -> Result<AcceptedConfig, Vec<Finding>> {
    let object = |kind: &str, name: &str, spec: Value| {
        let metadata = json!({ "name": name, "namespace": "haptic" });
        raw(&json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec }))
    };
    let config =
        json!({ "libraryRefs": [{ "name": "annotations", "bundled": true }], "plugins": [{ "name": "signed" }] });
    let request = json!({ "timeout": "5s", "bodyBytes": 1024, "grants": grants });
    let module = json!({ "builtin": { "name": "webhook-signature" } });
    let plugin = json!({ "module": module, "limits": { "timeout": "5s" }, "request": request });
    let manifests = [
        object("HAProxyTemplateConfig", "test", config),
        object("HAProxyPlugin", "signed", plugin),
    ];
    let candidate = ConfigObjects::select(manifests).candidate().unwrap();

    let plugins = LOADER.load(&candidate).set?;
    let resources = candidate.resources().unwrap();
    let renderer = Arc::new(Renderer::compile(candidate.templates.clone(), plugins.clone()).unwrap());
    let mut store = Store::new(resources.clone());
    store.sync(objects);
    let gate = LoadContext {
        haproxy: HAPROXY,
        ..passing_gate()
    };
    let request = ConfigValidationRequest::new(&gate, candidate, plugins.clone(), Cancellation::default());
    let validated = ValidatedConfig {
        renderer,
        resources,
        plugins,
        inheritance: Inheritance::default(),
    };
    validated.validate_with_objects(&request, store, active)
}

fn activate(accepted: AcceptedConfig) -> ActiveState {
    ActiveState {
        quarantined: Quarantined::default(),
        compiled: Arc::new(accepted.compiled),
        haproxy: HAPROXY,
    }
}

fn render_findings(AcceptedConfig { compiled, .. }: &AcceptedConfig) -> Vec<Finding> {
    let snapshot = compiled.store.lock().snapshot();
    let memo = &mut compiled.memo.lock();
    let now = passing_gate().clock.now();
    let output = compiled
        .pipeline
        .execute(&snapshot, HAPROXY, Exclusions::default(), memo, now);
    output.unwrap().findings
}

fn is_about(finding: &Finding, name: &str, cause: &str) -> bool {
    finding.object.as_ref().is_some_and(|object| &*object.name == name) && finding.message.contains(cause)
}

#[test]
fn missing_secret_or_grant_is_a_finding_on_the_routes_owner() {
    for (grants, key, cause) in [
        (all_grants(), "gitlab", "the key `gitlab` of the Secret `webhooks`"),
        (
            all_grants_but("secrets"),
            "github",
            "no grant for the Secret `webhooks`",
        ),
        (all_grants_but("state"), "github", "`state`"),
    ] {
        let warnings = render_findings(&load(&grants, key, None).unwrap());
        assert!(
            warnings.iter().any(|finding| is_about(finding, "hooks", cause)),
            "{cause}: {warnings:?}"
        );
    }
}

#[test]
fn version_without_a_needed_grant_does_not_replace_a_working_one() {
    let active = activate(load(&all_grants(), "github", None).unwrap());
    for grant in ["secrets", "state", "responses"] {
        let errors = load(&all_grants_but(grant), "github", Some(&active)).err().unwrap();
        let is_reported = |error: &Finding| error.code == FindingCode::PluginFailed && is_about(error, "signed", grant);
        assert!(errors.iter().any(is_reported), "{grant}: {errors:?}");
    }
    assert!(load(&all_grants(), "github", Some(&active)).is_ok());
}

#[test]
fn route_that_is_already_closed_does_not_hold_up_a_new_version() {
    let active = activate(load(&all_grants(), "gitlab", None).unwrap());
    assert!(load(&all_grants_but("state"), "gitlab", Some(&active)).is_ok());
}

#[test]
fn one_of_several_tenants_does_not_hold_up_a_new_version() {
    let objects = [objects("github"), objects_in("blog", "other", "github")].concat();
    let mut grants = all_grants();
    grants["secrets"] = json!(["webhooks", "other"]);
    let active = activate(load_with(&grants, &objects, None).unwrap());

    let warnings = render_findings(&load_with(&all_grants(), &objects, Some(&active)).unwrap());
    assert!(
        warnings
            .iter()
            .any(|finding| is_about(finding, "hooks", "no grant for the Secret `other`")),
        "{warnings:?}"
    );
    assert!(load_with(&all_grants_but("secrets"), &objects, Some(&active)).is_err());
}
