//! Renders Ingresses in memory, as a controller with the printed values would.

use std::sync::Arc;

use anyhow::anyhow;
use haptic_haproxy::version::DYNAMIC_BACKENDS;
use haptic_model::Finding;
use haptic_pipeline::{config::ConfigObjects, plugin_loader::PluginLoader, quarantine::Exclusions};
use haptic_render::Memo;
use haptic_store::{RawChange, RawObject};
use serde_json::{Value, json};

use super::{
    input::{Input, is_route_policy, items, object},
    placeholders::Placeholders,
    selection::{DEFAULT_CLASS_ANNOTATION, Selection},
    text::printable,
    vocabulary::Vocabularies,
};
use crate::{
    offline::{self, Loaded},
    output,
};

/// Everything that a render needs, except for the settings and the Ingresses.
pub(super) struct Preview {
    libraries: Vec<&'static str>,
    plugins: Vec<&'static str>,
    objects: Vec<Arc<RawObject>>,
    placeholders: Placeholders,
    loader: PluginLoader,
}

// === impl Preview ===

impl Preview {
    pub(super) fn new(
        input: &Input,
        selection: &Selection,
        vocabularies: &Vocabularies,
        loader: PluginLoader,
    ) -> anyhow::Result<Self> {
        // The selection decides what is served, so every class is haptic's and there is always a default one.
        let classes = selection.class_names().into_iter().chain(["haptic"]).filter_map(|name| {
            object(&json!({
                "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass",
                "metadata": { "name": name, "annotations": { DEFAULT_CLASS_ANNOTATION: "true" } },
                "spec": { "controller": "haptic.rs/ingress" },
            }))
        });
        let referenced = input.of_kind("Service").chain(input.of_kind("Secret")).cloned();
        Ok(Self {
            libraries: vocabularies.libraries(),
            plugins: vocabularies.nginx_prefix().map(|_| "nginx").into_iter().collect(),
            objects: classes.chain(referenced).chain(route_policies(input, selection)).collect(),
            placeholders: Placeholders::new(input)?,
            loader,
        })
    }

    /// Returns the findings of a render with `context` as `extraContext`.
    pub(super) fn render(&mut self, context: &Value, ingresses: &[Arc<RawObject>]) -> anyhow::Result<Vec<Finding>> {
        loop {
            let mut findings = self.render_once(context, ingresses)?;
            if !self.placeholders.absorb(&mut findings) {
                return Ok(findings);
            }
        }
    }

    fn render_once(&self, context: &Value, ingresses: &[Arc<RawObject>]) -> anyhow::Result<Vec<Finding>> {
        let candidate = self.configuration(context).candidate().map_err(failed)?;
        let objects = self.objects.iter().chain(ingresses).cloned().chain(self.placeholders.objects());
        let objects = objects.map(RawChange::Upsert).collect();
        let prepared = Loaded { objects, candidate, findings: Vec::new() }.prepare(&self.loader).map_err(failed)?;
        let _progress = output::progress("rendering");
        let (snapshot, mut memo) = (prepared.store.snapshot(), Memo::default());
        let output = prepared
            .pipeline()
            .execute(&snapshot, DYNAMIC_BACKENDS, Exclusions::default(), &mut memo, offline::now())
            .map_err(|error| failed(error.findings))?;
        Ok(offline::merged(output.findings, prepared.store.findings()))
    }

    fn configuration(&self, context: &Value) -> ConfigObjects {
        let manifest = |kind: &str, name: &str, spec: Value| {
            let metadata = json!({ "name": name, "namespace": "haptic" });
            object(&json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec }))
        };
        let tcp = context.get("tcp_services").map(|_| &"tcp");
        let libraries = self.libraries.iter().chain(tcp).map(|name| json!({ "name": name, "bundled": true }));
        let spec = json!({
            "libraryRefs": libraries.collect::<Value>(),
            "plugins": self.plugins.iter().map(|name| json!({ "name": name })).collect::<Value>(),
            "extraContext": context,
        });
        let plugin =
            |name: &&str| manifest("HAProxyPlugin", name, json!({ "module": { "builtin": { "name": name } } }));
        let plugins = self.plugins.iter().filter_map(plugin);
        ConfigObjects::select(plugins.chain(manifest("HAProxyTemplateConfig", "haptic", spec)))
    }
}

/// Returns the RoutePolicies of the selected Ingresses, without the targets that the preview lacks.
fn route_policies<'a>(input: &'a Input, selection: &'a Selection) -> impl Iterator<Item = Arc<RawObject>> {
    input.custom().filter(|object| is_route_policy(object)).filter_map(|policy| {
        let is_selected = |target: &&Value| {
            let mut ingresses = selection.ingresses.iter().map(|ingress| &ingress.object);
            target["kind"] == "Ingress"
                && ingresses.any(|it| it.namespace == policy.namespace && target["name"] == *it.name)
        };
        let mut value = policy.value();
        let targets: Vec<_> = items(&value["spec"]["targetRefs"]).filter(is_selected).cloned().collect();
        if targets.is_empty() {
            return None;
        }
        value["spec"]["targetRefs"] = targets.into();
        RawObject::new(&value, &policy.namespace, policy.source.clone()).map(Arc::new)
    })
}

fn failed(findings: Vec<Finding>) -> anyhow::Error {
    let lines: String = findings.iter().map(|finding| format!("\n  {}", printable(&finding.to_string()))).collect();
    anyhow!("the Ingresses cannot be rendered with the derived settings:{lines}")
}
