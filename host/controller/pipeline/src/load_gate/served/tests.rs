#![allow(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;

use haptic_config::ConfigObjects;
use haptic_model::{Finding, Severity};
use haptic_render::{Quarantined, Renderer};
use haptic_store::{RawChange, Store};
use serde_json::{Value, json};

use super::Evidence;
use crate::{
    config_check::Cancellation,
    load_gate::{ActiveState, ConfigValidationRequest, Inheritance, LoadContext, ValidatedConfig},
    quarantine::Exclusions,
    testing::{LOADER, passing_gate, raw},
};

const FAILS_FOR_ODD: &str = "{% if item.metadata.name is startingwith('odd') %}{{ fail('odd') }}{% endif %}";

/// A controller's load gate, with its objects and its active configuration.
struct Controller {
    gate: LoadContext,
    objects: Vec<RawChange>,
    active: Option<ActiveState>,
}

impl Controller {
    /// Starts with one open Ingress and one that needs the library `haproxytech`.
    fn new(spec: Value) -> Self {
        let mut controller = Self {
            gate: LoadContext {
                loader: LOADER.clone(),
                ..passing_gate()
            },
            objects: Vec::new(),
            active: None,
        };
        controller.add(&json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass",
            "metadata": { "name": "haptic" }, "spec": { "controller": "haptic.rs/ingress" },
        }));
        controller.add(&service("web"));
        controller.add(&ingress("open", json!({})));
        controller.add(&ingress("office", json!({ "haproxy.org/allow-list": "192.0.2.0/24" })));
        controller.load(spec).unwrap();
        controller.deploy();
        controller
    }

    fn add(&mut self, object: &Value) {
        let change = RawChange::Upsert(raw(object));
        if let Some(active) = &self.active {
            active.compiled.store.lock().sync(std::slice::from_ref(&change));
        }
        self.objects.push(change);
    }

    fn load(&mut self, spec: Value) -> Result<(), Vec<Finding>> {
        let metadata = json!({ "name": "test", "namespace": "haptic" });
        let config = json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig", "metadata": metadata, "spec": spec });
        let candidate = ConfigObjects::select([raw(&config)]).candidate().unwrap();
        let plugins = LOADER.load(&candidate).set.unwrap();
        let resources = candidate.resources().unwrap();
        let renderer = Arc::new(Renderer::compile(candidate.templates.clone(), plugins.clone()).unwrap());
        let mut store = Store::new(resources.clone());
        store.sync(&self.objects);

        let request = ConfigValidationRequest::new(&self.gate, candidate, plugins.clone(), Cancellation::default());
        let validated = ValidatedConfig {
            renderer,
            resources,
            plugins,
            inheritance: Inheritance::default(),
        };
        let compiled = Arc::new(
            validated
                .validate_with_objects(&request, store, self.active.as_ref())?
                .compiled,
        );
        self.active = Some(ActiveState {
            quarantined: Quarantined::default(),
            compiled,
            haproxy: self.gate.haproxy,
        });
        Ok(())
    }

    fn deploy(&self) {
        let ActiveState { compiled, haproxy, .. } = self.active.as_ref().unwrap();
        let snapshot = compiled.store.lock().snapshot();
        let now = self.gate.clock.now();
        let output = compiled.pipeline.execute(
            &snapshot,
            *haproxy,
            Exclusions::default(),
            &mut compiled.memo.lock(),
            now,
        );
        self.gate
            .last_served
            .record(&snapshot, &output.unwrap(), Evidence::Acknowledged);
    }
}

fn service(name: &str) -> Value {
    let metadata = json!({ "name": name, "namespace": "shop" });
    json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": { "ports": [{ "port": 80 }] } })
}

fn ingress(name: &str, annotations: Value) -> Value {
    let backend = json!({ "service": { "name": "web", "port": { "number": 80 } } });
    let paths = json!([{ "path": "/", "pathType": "Prefix", "backend": backend }]);
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": { "name": name, "namespace": "shop", "annotations": annotations },
        "spec": { "ingressClassName": "haptic", "rules": [{ "host": format!("{name}.test"), "http": { "paths": paths } }] },
    })
}

fn library(name: &str) -> Value {
    json!({ "libraryRefs": [{ "name": name, "bundled": true }] })
}

/// Returns a configuration that runs `check` for each Service, in a unit of its own or not.
fn checking_services(name: &str, check: &str, in_units: bool) -> Value {
    let text = if in_units {
        "{{ render_each('check', resources.services.list()) }}"
    } else {
        "{% for item in resources.services.list() %}{% include 'check' %}{% endfor %}"
    };
    let mut spec = library(name);
    spec["templateSnippets"] = json!({ "units/70-check": { "template": text }, "check": { "template": check } });
    spec
}

fn blamed(result: Result<(), Vec<Finding>>) -> Vec<String> {
    let findings = result.unwrap_err();
    assert!(
        findings.iter().all(|finding| finding.severity == Severity::Error),
        "{findings:?}"
    );
    let mut names: Vec<_> = findings
        .iter()
        .map(|finding| finding.object.as_ref().unwrap().name.to_string())
        .collect();
    names.dedup();
    names
}

#[test]
fn closing_a_served_route_is_rejected() {
    let mut controller = Controller::new(library("haproxytech"));
    assert_eq!(blamed(controller.load(library("ingress"))), ["office"]);
}

#[test]
fn a_default_that_cannot_be_enforced_is_rejected_but_one_that_denies_everybody_is_not() {
    let with_default = |name: &str, value: &str| {
        let mut spec = library("haproxytech");
        spec["extraContext"] = json!({ "default_annotations": { name: value } });
        spec
    };
    let mut controller = Controller::new(library("haproxytech"));
    assert_eq!(
        blamed(controller.load(with_default("haptic.rs/basic-auth-secret", "shop/missing"))),
        ["office", "open"]
    );
    assert_eq!(
        controller.load(with_default("haptic.rs/deny-list", "0.0.0.0/0, ::/0")),
        Ok(())
    );
}

#[test]
fn a_route_that_lacks_its_access_control_may_be_closed() {
    let mut serving = library("ingress");
    serving["extraContext"] = json!({ "unenforced_access_control": "serve" });
    assert_eq!(Controller::new(serving).load(library("ingress")), Ok(()));
}

#[test]
fn a_route_that_is_closed_already_blocks_no_change() {
    let mut controller = Controller::new(library("ingress"));
    controller.add(&ingress(
        "not-yet-deployed",
        json!({ "haproxy.org/allow-list": "192.0.2.0/24" }),
    ));
    assert_eq!(controller.load(checking_services("ingress", "", true)), Ok(()));
}

#[test]
fn a_rollback_is_accepted_until_a_pod_has_served_the_route() {
    let mut controller = Controller::new(library("ingress"));
    controller.load(library("haproxytech")).unwrap();
    assert_eq!(controller.load(library("ingress")), Ok(()));

    controller.load(library("haproxytech")).unwrap();
    controller.deploy();
    assert_eq!(blamed(controller.load(library("ingress"))), ["office"]);
}

#[test]
fn a_repair_may_skip_only_the_object_that_breaks_the_active_configuration() {
    let mut controller = Controller::new(checking_services("haproxytech", FAILS_FOR_ODD, false));
    controller.add(&service("odd"));

    assert_eq!(
        blamed(controller.load(checking_services("ingress", FAILS_FOR_ODD, true))),
        ["office"]
    );
    assert_eq!(
        blamed(controller.load(checking_services("haproxytech", "{{ fail('all') }}", true))),
        ["web"]
    );
    assert_eq!(
        controller.load(checking_services("haproxytech", FAILS_FOR_ODD, true)),
        Ok(())
    );
}

#[test]
fn a_warning_does_not_end_the_protection_of_an_object() {
    let mut controller = Controller::new(checking_services("haproxytech", "{{ warn('look') }}", true));
    assert_eq!(
        blamed(controller.load(checking_services("haproxytech", "{{ fail('all') }}", true))),
        ["web"]
    );
}
