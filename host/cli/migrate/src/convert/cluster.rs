//! Renders the input in each state of the move.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_command::gateway_api::GROUP;
use haptic_convert::{
    ClusterSimulator, FindingCause, MigrationState, ObjectFinding, ObjectName, SimulationResult, TargetInstallation,
};
use haptic_explain::EffectCache;
use haptic_model::{Finding, FindingCode, detail};
use haptic_store::RawObject;
use haptic_util::json::text;
use serde_json::{Value, json};

use super::{effects::EffectsInspector, supporting_objects::SupportingObjects};
use crate::{
    ingress::ParsedIngress,
    input::MigrationInput,
    objects::{is_route_policy, object, object_name},
    render::{PreviewRender, PreviewRenderer},
};

pub(super) struct Simulation<'a> {
    preview: PreviewRenderer,
    context: Value,
    supporting_objects: &'a SupportingObjects,
    /// The Ingresses, Gateway API objects and RoutePolicies of the input, by their kind and name.
    manifests: ManifestsByName,
    before: PreviewRender,
    /// The render of the previous state, from which the next one starts.
    latest: Option<PreviewRender>,
    cache: EffectCache,
    /// A note for each plugin that a render has skipped, because loading it or a call failed.
    pub(super) plugin_failures: BTreeSet<String>,
}

type ManifestsByName = BTreeMap<(String, ObjectName), Value>;

/// The creation times for objects without one. The Ingresses are the oldest, because the routes are generated from
/// them.
const INGRESS_CREATED: &str = "9001-01-01T00:00:00Z";
const OTHERS_CREATED: &str = "9002-01-01T00:00:00Z";
const OUTPUT_CREATED: &str = "9003-01-01T00:00:00Z";

impl<'a> Simulation<'a> {
    pub(super) fn new(
        mut preview: PreviewRenderer,
        context: Value,
        supporting_objects: &'a SupportingObjects,
        input: &MigrationInput,
        ingresses: &[ParsedIngress],
        installation: &TargetInstallation,
    ) -> anyhow::Result<Self> {
        let is_served = |object: &&RawObject| {
            is_route_policy(object) || (object.group() == GROUP && &*object.kind != "GatewayClass")
        };
        let ingresses = ingresses.iter().map(|ingress| (&*ingress.object, INGRESS_CREATED));
        let mut manifests = ManifestsByName::new();
        for (object, created) in
            ingresses.chain(input.custom().filter(is_served).map(|object| (object, OTHERS_CREATED)))
        {
            let mut manifest = object.value();
            let name = object_name(object);
            manifest["metadata"]["namespace"] = json!(name.namespace);
            if manifest["metadata"]["creationTimestamp"].is_null() {
                manifest["metadata"]["creationTimestamp"] = json!(created);
            }
            if &*object.kind == "Gateway" && name == installation.gateway {
                manifest["spec"]["gatewayClassName"] = json!(installation.gateway_class);
            }
            manifests.insert((object.kind.to_string(), name), manifest);
        }
        let before = preview.render_with_outlines(&context, &objects(supporting_objects, &manifests))?;
        let plugin_failures = plugin_failures(&before).collect();
        Ok(Self {
            preview,
            context,
            supporting_objects,
            manifests,
            before,
            latest: None,
            cache: EffectCache::default(),
            plugin_failures,
        })
    }

    /// Returns the render of the unchanged input.
    pub(super) fn before(&self) -> &PreviewRender {
        &self.before
    }

    pub(super) fn missing_secrets(&self) -> &BTreeSet<String> {
        self.preview.placeholders.secrets()
    }

    fn render(&mut self, MigrationState { applied, deleted }: &MigrationState<'_>) -> anyhow::Result<PreviewRender> {
        let mut manifests = self.manifests.clone();
        manifests.retain(|(kind, name), _| kind != "Ingress" || !deleted.contains(name));
        for manifest in applied {
            let key = (text(&manifest["kind"]).to_owned(), ObjectName::from_object(manifest));
            let created = manifests
                .get(&key)
                .map(|updated| updated["metadata"]["creationTimestamp"].clone());
            let mut manifest = (*manifest).clone();
            manifest["metadata"]["creationTimestamp"] = created.unwrap_or(json!(OUTPUT_CREATED));
            manifests.insert(key, manifest);
        }
        let objects = objects(self.supporting_objects, &manifests);
        match self.latest.take() {
            Some(latest) => self.preview.update(latest, &objects),
            None => self.preview.render(&self.context, &objects),
        }
    }
}

impl ClusterSimulator for Simulation<'_> {
    fn observe(&mut self, state: &MigrationState<'_>, batches: Vec<Vec<Value>>) -> anyhow::Result<SimulationResult> {
        let services = &self.supporting_objects.services;
        if state.applied.is_empty() && state.deleted.is_empty() {
            let effects = EffectsInspector::new(&self.before, services).effects(batches, &mut self.cache)?;
            return Ok(SimulationResult {
                effects,
                findings: Vec::new(),
            });
        }
        let after = self.render(state)?;
        self.plugin_failures.extend(plugin_failures(&after));
        let known: BTreeSet<_> = self
            .before
            .findings
            .iter()
            .map(|finding| (&finding.object, &finding.message))
            .collect();
        let describe = |finding: &Finding| {
            let object = finding
                .object
                .as_ref()
                .filter(|_| !known.contains(&(&finding.object, &finding.message)))?;
            let name = ObjectName::new(&object.namespace, &object.name);
            Some(ObjectFinding {
                kind: object.kind.to_string(),
                name,
                cause: finding_cause(finding),
                message: finding.message.clone(),
            })
        };
        let findings = after.findings.iter().filter_map(describe).collect();
        let effects = EffectsInspector::new(&after, services).effects(batches, &mut self.cache)?;
        self.latest = Some(after);
        Ok(SimulationResult { effects, findings })
    }
}

fn objects(supporting_objects: &SupportingObjects, manifests: &ManifestsByName) -> Vec<Arc<RawObject>> {
    supporting_objects
        .objects
        .iter()
        .cloned()
        .chain(manifests.values().filter_map(object))
        .collect()
}

fn finding_cause(finding: &Finding) -> FindingCause {
    let is_shared_host = finding.has_detail(detail::INGRESS_OVERLAP) || finding.has_detail(detail::CLOSED_BY_NEIGHBOUR);
    if is_shared_host || finding.referenced("Ingress").is_some() {
        FindingCause::Ingress
    } else {
        FindingCause::Other
    }
}

fn plugin_failures(rendering: &PreviewRender) -> impl Iterator<Item = String> {
    let calls = rendering.findings.iter().filter(|finding| finding.object.is_none());
    let failures = rendering
        .prepared
        .warnings
        .iter()
        .chain(calls)
        .filter(|finding| finding.code == FindingCode::PluginFailed);
    failures.map(|finding| format!("In this run, {}.", finding.message))
}
