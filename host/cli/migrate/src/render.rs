//! Renders Ingresses in memory, as a controller with the printed values would.

use std::{collections::BTreeMap, mem, sync::Arc};

use anyhow::anyhow;
use haptic_api::FailurePolicy;
use haptic_command::{
    exceptions, missing_values,
    offline::{self, Loaded, Prepared},
    output,
};
use haptic_config::{Candidate, ConfigObjects, NamedPlugin};
use haptic_haproxy::version::DYNAMIC_BACKENDS;
use haptic_model::{Digest, Finding, LISTS_ROUTES_SETTING, Rendered};
use haptic_pipeline::quarantine::Exclusions;
use haptic_plugin_loader::PluginLoader;
use haptic_render::{LastGood, Memo, UnitFailure};
use haptic_store::{RawChange, RawKey, RawObject};
use haptic_util::json::items;
use serde_json::{Value, json};

use super::{
    control_characters::printable,
    ingress::ParsedIngress,
    input::MigrationInput,
    objects::{is_route_policy, object},
    placeholders::Placeholders,
    selection::{DEFAULT_CLASS_ANNOTATION, IngressSelection},
    vocabulary::Vocabularies,
};

/// Everything that a render needs, except for the settings and the Ingresses.
pub(crate) struct PreviewRenderer {
    /// The HAProxyTemplateConfig, and the objects that it refers to.
    configuration: ConfigObjects,
    objects: Vec<Arc<RawObject>>,
    /// The RoutePolicies of the selected Ingresses.
    pub(crate) policies: Vec<Arc<RawObject>>,
    pub(crate) placeholders: Placeholders,
    loader: PluginLoader,
}

pub(crate) struct PreviewRender {
    pub(crate) rendered: Rendered,
    pub(crate) loaded: Loaded,
    pub(crate) prepared: Prepared,
    pub(crate) findings: Vec<Finding>,
    /// The settings that shared hosts and private destinations need.
    pub(crate) missing_values: Option<Value>,
    cache: RenderCache,
}

/// The state from which the next render starts.
#[derive(Default)]
struct RenderCache {
    memo: Memo,
    /// The content of each object in the store.
    contents: BTreeMap<RawKey, Digest>,
}

pub(crate) const INGRESS_CONTROLLER: &str = "haptic.rs/ingress";

/// Returns the configuration with the bundled libraries that the annotations need.
pub(crate) fn configuration(vocabularies: &Vocabularies) -> ConfigObjects {
    let manifest = |kind: &str, name: &str, spec: Value| {
        let metadata = json!({ "name": name, "namespace": "haptic" });
        object(&json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec }))
    };
    let plugins = vocabularies.nginx_prefix().map(|_| "nginx");
    let spec = json!({
        "libraryRefs": vocabularies.libraries().iter().map(|name| json!({ "name": name, "bundled": true })).collect::<Value>(),
        "plugins": plugins.iter().map(|name| json!({ "name": name })).collect::<Value>(),
    });
    let plugin = |name| {
        manifest(
            "HAProxyPlugin",
            name,
            json!({ "module": { "builtin": { "name": name } } }),
        )
    };
    ConfigObjects::select(
        plugins
            .and_then(plugin)
            .into_iter()
            .chain(manifest("HAProxyTemplateConfig", "haptic", spec)),
    )
}

// === impl RenderCache ===

impl RenderCache {
    /// Returns the changes after which the store has exactly these objects. Of two with the same key, the last one wins.
    fn replace_objects(&mut self, objects: impl Iterator<Item = Arc<RawObject>>) -> Vec<RawChange> {
        let objects: BTreeMap<_, _> = objects.map(|object| (object.key(), object)).collect();
        let mut earlier = mem::take(&mut self.contents);
        let mut changes = Vec::new();
        for (key, object) in objects {
            let content = object.content();
            if earlier.remove(&key) != Some(content) {
                changes.push(RawChange::Upsert(object));
            }
            self.contents.insert(key, content);
        }
        changes.extend(earlier.into_keys().map(RawChange::Delete));
        changes
    }
}

// === impl PreviewRenderer ===

impl PreviewRenderer {
    pub(crate) fn new(
        input: &MigrationInput,
        selection: &IngressSelection,
        configuration: ConfigObjects,
        loader: PluginLoader,
    ) -> anyhow::Result<Self> {
        let referenced = ["Service", "Secret", "ConfigMap"]
            .into_iter()
            .flat_map(|kind| input.objects_by_kind(kind))
            .chain(&input.namespaces)
            .cloned();
        Ok(Self {
            configuration,
            objects: classes(input, selection).chain(referenced).collect(),
            policies: route_policies(input, selection).collect(),
            placeholders: Placeholders::new(input)?,
            loader,
        })
    }

    /// Renders the objects with `context` as `extraContext`.
    pub(crate) fn render(&mut self, context: &Value, objects: &[Arc<RawObject>]) -> anyhow::Result<PreviewRender> {
        let candidate = self.with_context(context).candidate().map_err(failed)?;
        self.render_candidate(candidate, objects)
    }

    /// Returns the values with the exceptions that the objects need under the validators of an existing configuration.
    pub(crate) fn exceptions(
        &self,
        context: &Value,
        existing: Candidate,
        objects: &[Arc<RawObject>],
    ) -> anyhow::Result<Option<Value>> {
        let mut candidate = self.with_context(context).candidate().map_err(failed)?;
        let validates = |named: &NamedPlugin| existing.validators.iter().any(|entry| *entry.plugin == *named.raw.name);
        candidate.plugins.retain(|named| !validates(named));
        candidate
            .plugins
            .extend(existing.plugins.iter().filter(|named| validates(named)).cloned());
        candidate
            .watched
            .extend(existing.watched.into_iter().filter(|(name, _)| name == "namespaces"));
        candidate.attached = existing.attached;
        candidate.validators = existing.validators;
        candidate.templates.extra_context[LISTS_ROUTES_SETTING] = true.into();

        let given = self.objects.iter().chain(&self.policies).chain(objects).cloned();
        let loaded = Loaded {
            objects: given
                .chain(self.placeholders.objects())
                .map(RawChange::Upsert)
                .collect(),
            candidate,
            findings: Vec::new(),
            decisions: LastGood::default(),
        };
        let mut prepared = loaded.prepare(&self.loader).map_err(failed)?;
        let violations = prepared.violations(DYNAMIC_BACKENDS).map_err(failed)?;
        Ok(exceptions::values(&loaded.candidate, &violations))
    }

    /// Also reports the outline of each Ingress.
    pub(crate) fn render_with_outlines(
        &mut self,
        context: &Value,
        objects: &[Arc<RawObject>],
    ) -> anyhow::Result<PreviewRender> {
        let mut candidate = self.with_context(context).candidate().map_err(failed)?;
        // The setting is private, so a configuration cannot have it.
        candidate.templates.extra_context[haptic_translator::IngressOutline::SETTING] = true.into();
        self.render_candidate(candidate, objects)
    }

    fn render_candidate(
        &mut self,
        mut candidate: Candidate,
        objects: &[Arc<RawObject>],
    ) -> anyhow::Result<PreviewRender> {
        // A module may be reachable only from the cluster. Without it, the routes that select the plugin are closed.
        for named in &mut candidate.plugins {
            named.plugin.spec.failure_policy = FailurePolicy::Ignore;
        }
        // The result of `update` must not depend on earlier states.
        candidate.templates.unit_failure = UnitFailure::LeaveOut;
        missing_values::request(&mut candidate);
        let loaded = Loaded {
            objects: Vec::new(),
            candidate,
            findings: Vec::new(),
            decisions: LastGood::default(),
        };
        let prepared = loaded.prepare(&self.loader).map_err(failed)?;
        self.execute(loaded, prepared, RenderCache::default(), objects)
    }

    /// Renders other objects with the same settings. Only the units whose input has changed run again.
    pub(crate) fn update(
        &mut self,
        earlier: PreviewRender,
        objects: &[Arc<RawObject>],
    ) -> anyhow::Result<PreviewRender> {
        self.execute(earlier.loaded, earlier.prepared, earlier.cache, objects)
    }

    /// Renders until no reference needs another placeholder.
    fn execute(
        &mut self,
        loaded: Loaded,
        mut prepared: Prepared,
        mut cache: RenderCache,
        given: &[Arc<RawObject>],
    ) -> anyhow::Result<PreviewRender> {
        let _progress = output::progress("rendering");
        loop {
            let objects = self.objects.iter().chain(&self.policies).chain(given).cloned();
            prepared
                .store
                .sync(&cache.replace_objects(objects.chain(self.placeholders.objects())));
            let snapshot = prepared.store.snapshot();
            let output = prepared
                .pipeline()
                .execute(
                    &snapshot,
                    DYNAMIC_BACKENDS,
                    Exclusions::default(),
                    &mut cache.memo,
                    offline::now(),
                )
                .map_err(|error| failed(error.findings))?;
            let mut findings = offline::merged(output.findings, prepared.store.findings());
            // The input has no EndpointSlices.
            findings.retain(|finding| !finding.has_detail("NoReadyEndpoints"));
            let missing_values = missing_values::find(&output.rendered.reports);
            if !self.placeholders.add_missing(&mut findings) {
                return Ok(PreviewRender {
                    rendered: output.rendered,
                    loaded,
                    prepared,
                    findings,
                    missing_values,
                    cache,
                });
            }
        }
    }

    /// Returns the configuration with these settings, and with the libraries that they need.
    fn with_context(&self, context: &Value) -> ConfigObjects {
        let patch = |config: &Arc<RawObject>| {
            let mut value = config.value();
            let spec = &mut value["spec"];
            spec["extraContext"] = context.clone();
            spec["extraContext"]["ingress_controller"] = INGRESS_CONTROLLER.into();
            let mut libraries = items(&spec["libraryRefs"]).to_vec();
            for (setting, name) in [
                ("tcp_services", "tcp"),
                ("shared_gateways", "annotations"),
                ("shared_gateways", "gateway"),
            ] {
                if context.get(setting).is_some() && libraries.iter().all(|library| library["name"] != name) {
                    libraries.push(json!({ "name": name, "bundled": true }));
                }
            }
            spec["libraryRefs"] = libraries.into();
            object(&value)
        };
        let mut configuration = self.configuration.clone();
        configuration.configs = configuration.configs.iter().filter_map(patch).collect();
        configuration
    }
}

/// Returns the IngressClasses. The selection decides what is served, so every class is haptic's and there is always a
/// default one. A class of the input keeps its metadata, because an access key there closes its Ingresses.
fn classes<'a>(input: &'a MigrationInput, selection: &'a IngressSelection) -> impl Iterator<Item = Arc<RawObject>> {
    let default = json!({ "name": "haptic-preview", "annotations": { DEFAULT_CLASS_ANNOTATION: "true" } });
    let names = selection.class_names().into_iter().chain(["haptic"]);
    let mut metadata: BTreeMap<_, _> = names.map(|name| (name, json!({ "name": name }))).collect();
    for class in input.objects_by_kind("IngressClass") {
        metadata.insert(&class.name, class.value()["metadata"].take());
    }

    metadata.into_values().chain([default]).filter_map(|metadata| {
        object(&json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": metadata,
            "spec": { "controller": INGRESS_CONTROLLER },
        }))
    })
}

/// Returns the RoutePolicies that the selected Ingresses may have, without the targets that the preview lacks.
fn route_policies<'a>(
    input: &'a MigrationInput,
    selection: &'a IngressSelection,
) -> impl Iterator<Item = Arc<RawObject>> {
    input
        .custom()
        .filter(|object| is_route_policy(object))
        .filter_map(|policy| {
            let is_selected = |target: &&Value| {
                let mut ingresses = selection.ingresses.iter().map(|ingress| &ingress.object);
                target["kind"] == "Ingress"
                    && ingresses.any(|ingress| ingress.namespace == policy.namespace && target["name"] == *ingress.name)
            };
            let mut value = policy.value();
            let targets: Vec<_> = items(&value["spec"]["targetRefs"])
                .iter()
                .filter(is_selected)
                .cloned()
                .collect();
            let names_it = |ingress: &ParsedIngress| {
                let named = ingress
                    .annotations
                    .get("haptic.rs/route-policy")
                    .map_or("", String::as_str);
                ingress.object.namespace == policy.namespace
                    && named.split(',').any(|name| *name.trim() == *policy.name)
            };
            if targets.is_empty() && !selection.ingresses.iter().any(names_it) {
                return None;
            }
            value["spec"]["targetRefs"] = targets.into();
            RawObject::new(&value, &policy.namespace, policy.source.clone()).map(Arc::new)
        })
}

fn failed(findings: Vec<Finding>) -> anyhow::Error {
    let lines: String = findings
        .iter()
        .map(|finding| format!("\n  {}", printable(&finding.to_string())))
        .collect();
    anyhow!("the Ingresses cannot be rendered with these settings:{lines}")
}
