//! Renders the manifests on which an author tries a validator. They need no configuration, Services or HAProxy.

mod services;

use std::{path::PathBuf, sync::Arc};

use haptic_api::{FailurePolicy, RouteListVersion};
use haptic_config::{Candidate, ConfigObjects};
use haptic_haproxy::version::DYNAMIC_BACKENDS;
use haptic_model::{Finding, FindingCode, SourceLocation, traits::RouteListOptions};
pub use haptic_pipeline::validator_input::ValidatorInput;
use haptic_store::{RawChange, RawObject, Store};
use serde_json::Value;

use super::{Loaded, ignored, merged};
use crate::{failure::has_errors, ignored_class, input};

/// The objects that manifests without an HAProxyTemplateConfig get. The configuration is the first.
const DEFAULTS: &str = include_str!("example/defaults.yaml");

/// The render of an author's manifests.
pub struct ExampleRender {
    pub input: ValidatorInput,
    /// The findings of the render. They explain why an object has no route.
    pub warnings: Vec<Finding>,
    /// Locates an object in its manifest.
    pub store: Store,
}

// === impl ExampleRender ===

impl ExampleRender {
    /// Renders the manifests without their own validators. Returns all findings if any is an error. This blocks.
    pub fn render(paths: &[PathBuf], routes: Option<RouteListVersion>) -> anyhow::Result<Result<Self, Vec<Finding>>> {
        let scan = input::scan(paths)?;
        let findings = merged(scan.findings, haptic_config::decode_errors(scan.objects.values()));
        if has_errors(&findings) {
            return Ok(Err(findings));
        }
        let mut objects: Vec<_> = scan.objects.values().cloned().collect();
        let services = services::missing(&objects);
        let added: Vec<_> = services
            .iter()
            .chain(&defaults(&objects))
            .filter_map(added_object)
            .collect();
        objects.extend(added.iter().cloned());
        let mut candidate = match ConfigObjects::select(objects.iter().cloned()).candidate() {
            Ok(candidate) => without_validators(candidate),
            Err(errors) => return Ok(Err(merged(findings, errors))),
        };
        candidate.templates.extra_context[haptic_model::LISTS_ROUTES_SETTING] = routes.is_some().into();
        let loaded = Loaded {
            objects: objects.into_iter().map(RawChange::Upsert).collect(),
            candidate,
            findings,
            decisions: haptic_render::LastGood::default(),
        };
        let (rendered, prepared) = match loaded.render(DYNAMIC_BACKENDS)? {
            Ok(render) => render,
            Err(errors) => return Ok(Err(errors)),
        };

        let snapshot = prepared.store.snapshot();
        let watched = loaded.objects_for(&prepared);
        let mut unserved = ignored_class::findings(&prepared.renderer, &snapshot, &rendered);
        unserved.extend(ignored::orphans(&watched, &rendered));
        let mut findings = merged(rendered.findings.clone(), prepared.store.locate(unserved));
        findings.extend(ignored::without_library(&watched));
        if has_errors(&findings) {
            return Ok(Err(findings));
        }
        // The author cannot correct these. A plugin's warning would only be about the removed validators.
        findings.retain(|finding| !is_about_plugin(finding));
        findings.retain(|finding| added.iter().all(|object| finding.object != Some(object.reference())));

        let routes = match routes {
            Some(RouteListVersion::V1) => {
                let options = RouteListOptions {
                    annotations: vec!["*".to_owned()],
                    ..RouteListOptions::default()
                };
                Some(haptic_pipeline::routes::RouteLister::new(options).list(
                    &rendered,
                    &snapshot,
                    &prepared.renderer,
                )?)
            }
            None => None,
        };
        let input = ValidatorInput {
            rendered,
            renderer: prepared.renderer,
            routes,
        };
        Ok(Ok(Self {
            input,
            warnings: findings,
            store: prepared.store,
        }))
    }
}

/// Returns the default objects that the manifests lack, or none if they have their own configuration.
fn defaults(objects: &[Arc<RawObject>]) -> Vec<Value> {
    if objects.iter().any(|object| &*object.kind == "HAProxyTemplateConfig") {
        return Vec::new();
    }
    let is_missing = |default: &Value| {
        !objects
            .iter()
            .any(|object| default["kind"] == *object.kind && default["metadata"]["name"] == *object.name)
    };
    let documents = haptic_api::yaml::read(DEFAULTS).expect("the defaults are YAML");
    let mut defaults: Vec<_> = documents
        .into_iter()
        .map(haptic_api::yaml::Document::into_value)
        .collect();
    // That library changes the defaults of every Ingress, and the chart does not enable it by default.
    if !objects.iter().any(|object| has_nginx_annotation(object))
        && let Some(libraries) = defaults[0]["spec"]["libraryRefs"].as_array_mut()
    {
        libraries.retain(|library| library["name"] != "ingress-nginx");
    }
    defaults.into_iter().filter(is_missing).collect()
}

fn has_nginx_annotation(object: &RawObject) -> bool {
    let value = object.value();
    let mut names = value["metadata"]["annotations"]
        .as_object()
        .into_iter()
        .flat_map(|annotations| annotations.keys());
    names.any(|name| name.starts_with("nginx.ingress.kubernetes.io/"))
}

fn is_about_plugin(finding: &Finding) -> bool {
    finding.code == FindingCode::ConfigInvalid
        && finding
            .object
            .as_ref()
            .is_some_and(|object| &*object.kind == "HAProxyPlugin")
}

fn added_object(value: &Value) -> Option<Arc<RawObject>> {
    let namespace = value["metadata"]["namespace"].as_str().unwrap_or_default();
    RawObject::new(
        value,
        namespace,
        SourceLocation {
            file: "<default>".into(),
            line: 0,
            column: 0,
        },
    )
    .map(Arc::new)
}

/// Removes the validators. They may include the one under test, which would exclude the objects that it should report.
/// Their plugins become optional, because they may also have filters.
fn without_validators(mut candidate: Candidate) -> Candidate {
    let validators = std::mem::take(&mut candidate.validators);
    for named in &mut candidate.plugins {
        if validators.iter().any(|validator| *validator.plugin == *named.raw.name) {
            named.plugin.spec.failure_policy = FailurePolicy::Ignore;
        }
    }
    candidate
}
