//! Converts Ingresses and the policies of Envoy Gateway to Gateway API objects and RoutePolicies.
//!
//! The crate does not interpret annotations. The translator has turned them into options and routes, which a
//! render returns as the outline of each Ingress. The caller's [`ClusterSimulator`] renders each state of the
//! migration, and an Ingress is left as it is if any of them is unsafe.

mod api;
mod check;
pub mod envoy;
mod existing;
mod fields;
mod gateways;
mod matches;
mod metadata;
mod objects;
mod options;
mod outline;
mod routes;
mod rules;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use serde::Serialize;
use serde_json::Value;

use self::{
    check::SafetyCheck, fields::FieldTable, gateways::GatewayPlan, objects::NameAllocator, outline::Outline,
    rules::ConvertedRule,
};
pub use self::{
    check::{
        ClusterSimulator, FindingCause, MigrationState, ObjectFinding, RequestDifference, RequestEffects,
        SimulationResult,
    },
    existing::ExistingObject,
    objects::ObjectName,
};

const ORDERED_HINT: &str = "--ordered converts it if one order of deletion is safe";

/// An Ingress that haptic serves, with the result of rendering it.
pub struct InputIngress {
    pub name: ObjectName,
    /// Whether its manifest has no namespace, as in a chart or a Kustomize base.
    pub is_namespace_implied: bool,
    /// The object's own `metadata`.
    pub metadata: Value,
    pub annotations: BTreeMap<String, String>,
    pub hosts: BTreeSet<String>,
    /// Whether it is to be converted. The others only take part in the check.
    pub is_selected: bool,
    /// The routes and options that the translator derived from it. `None` if the render skipped the Ingress.
    pub outline: Option<Value>,
    /// Whether its current controller restricts access in a way that haptic does not.
    pub is_unprotected: bool,
    pub remarks: Remarks,
}

/// The installation that gets the converted objects.
pub struct TargetInstallation {
    /// The Gateway that shares the address of the Ingresses.
    pub gateway: ObjectName,
    pub gateway_class: String,
    /// The settings of the libraries, with their defaults.
    pub settings: Value,
    /// The `spec.ports` of each Service.
    pub service_ports: BTreeMap<ObjectName, Value>,
    pub existing: Vec<ExistingObject>,
    pub fidelity: Fidelity,
    pub deletion: DeletionOrder,
}

/// How an option is written if a standard field has nearly its effect.
#[derive(Clone, Copy, PartialEq)]
pub enum Fidelity {
    Exact,
    PreferStandard,
}

/// The order in which the converted Ingresses are deleted.
#[derive(Clone, Copy, PartialEq)]
pub enum DeletionOrder {
    AnyOrder,
    AsNoted,
}

pub struct Conversion {
    /// The shared objects, and then those of each selected Ingress by its name.
    pub converted: Vec<ConvertedObjects>,
    /// The number of requests that were compared.
    pub requests: usize,
}

/// The objects for one Ingress or policy, or those that all of them share.
#[derive(Serialize)]
pub struct ConvertedObjects {
    /// The kind and the name of the original, such as `Ingress shop/web`. It is empty for the shared objects.
    pub source: String,
    /// Whether the original must stay, because nothing replaces it.
    pub kept: bool,
    #[serde(flatten)]
    pub remarks: Remarks,
    pub objects: Vec<Value>,
}

/// The remarks about a conversion, which the command prints as comments.
#[derive(Clone, Default, Serialize)]
pub struct Remarks {
    pub unconverted: BTreeSet<String>,
    pub differences: Vec<RequestDifference>,
    /// The migration states that the safety check skipped.
    pub unchecked: BTreeSet<String>,
    /// The manual steps, and the changes in behaviour that comparing requests cannot detect.
    pub notes: BTreeSet<String>,
}

/// An Ingress during its conversion. Other types refer to it by its index in the list of sources.
struct SourceIngress {
    ingress: InputIngress,
    outline: Outline,
    /// Its rules before overlaps with other Ingresses are resolved.
    own_rules: Vec<ConvertedRule>,
    /// Whether routes replace it.
    is_converted: bool,
    /// Its rules after overlaps with the other converted Ingresses are resolved.
    rules: Vec<ConvertedRule>,
    /// The remarks that depend on which other Ingresses are converted. Each attempt resets them.
    attempt_remarks: Remarks,
}

/// The converted objects, and which Ingress each one comes from.
struct GeneratedObjects {
    shared: Vec<Value>,
    /// The objects of each source.
    by_source: Vec<Vec<Value>>,
    /// The sources with rules in each route, by `KIND/NAMESPACE/NAME`.
    routes: BTreeMap<String, BTreeSet<usize>>,
    /// The dedicated Gateway of each host that requires client certificates.
    own_gateways: BTreeMap<String, ObjectName>,
}

/// Converts the selected Ingresses. Fails if an outline or the table of options has another format than that of the
/// bundled libraries, or if the cluster cannot be rendered.
pub fn convert(
    ingresses: Vec<InputIngress>,
    installation: &TargetInstallation,
    cluster: &mut dyn ClusterSimulator,
) -> anyhow::Result<Conversion> {
    let mut sources = read(ingresses, installation).context("reading the routes of the Ingresses")?;
    let check = SafetyCheck::new(&sources, installation, cluster)?;
    // The loop terminates, because each failed attempt excludes at least one more Ingress from the conversion.
    loop {
        let Some(output) = write(&mut sources, installation) else {
            continue;
        };
        if check.run(&mut sources, &output, cluster)? {
            return Ok(Conversion {
                converted: finish(sources, output),
                requests: check.request_count(),
            });
        }
    }
}

/// Returns the sources, the oldest first.
fn read(
    mut ingresses: Vec<InputIngress>,
    installation: &TargetInstallation,
) -> Result<Vec<SourceIngress>, serde_json::Error> {
    ingresses.sort_by_cached_key(|ingress| {
        let created = ingress.metadata["creationTimestamp"].as_str().map(str::to_owned);
        (created.is_none(), created, ingress.name.clone())
    });
    let mut sources = Vec::new();
    for mut ingress in ingresses {
        let outline: Option<Outline> = ingress.outline.take().map(serde_json::from_value).transpose()?;
        let own_rules = Vec::new();
        let rules = Vec::new();
        let attempt_remarks = Remarks::default();
        let is_converted = ingress.is_selected;
        let is_served = outline.is_some();
        let mut source = SourceIngress {
            ingress,
            outline: outline.unwrap_or_default(),
            own_rules,
            is_converted,
            rules,
            attempt_remarks,
        };
        if !is_served {
            source.keep("the whole Ingress, which the bundled libraries do not serve");
        }
        sources.push(source);
    }
    rules::read_all(&mut sources, installation, &FieldTable::new(&installation.settings)?);
    Ok(sources)
}

/// Generates the objects. Returns `None` if it excluded another Ingress, so that the caller must try again.
fn write(sources: &mut [SourceIngress], installation: &TargetInstallation) -> Option<GeneratedObjects> {
    for source in &mut *sources {
        source.attempt_remarks = Remarks::default();
        source.rules = if source.is_converted {
            source.own_rules.clone()
        } else {
            Vec::new()
        };
    }
    if !rules::overlaps::resolve(sources, installation) {
        return None;
    }
    let originals = sources
        .iter()
        .filter(|source| source.is_converted)
        .map(|source| &source.ingress.name);
    let mut names = NameAllocator::new(installation, "Ingress", originals.cloned().collect());
    let gateways = GatewayPlan::new(sources, installation, &mut names);
    let mut output = gateways.output(sources);
    routes::add(sources, installation, &gateways, &mut names, &mut output);
    gateways.add_remarks(sources);
    existing::report_leftovers(sources, installation, &output);
    Some(output)
}

fn finish(sources: Vec<SourceIngress>, output: GeneratedObjects) -> Vec<ConvertedObjects> {
    let convert = |(source, mut objects): (SourceIngress, Vec<Value>)| {
        let SourceIngress {
            ingress:
                InputIngress {
                    name,
                    is_namespace_implied,
                    mut remarks,
                    ..
                },
            is_converted,
            attempt_remarks,
            ..
        } = source;
        if !is_converted {
            // These describe routes that are not written.
            remarks.notes.clear();
        }
        remarks.extend(attempt_remarks);
        if is_namespace_implied {
            objects.iter_mut().for_each(metadata::remove_namespace);
        }
        ConvertedObjects {
            source: format!("Ingress {name}"),
            kept: !is_converted,
            remarks,
            objects,
        }
    };
    let selected = sources
        .into_iter()
        .zip(output.by_source)
        .filter(|(source, _)| source.ingress.is_selected);
    let mut all: Vec<_> = selected.map(convert).collect();
    all.push(ConvertedObjects {
        source: String::new(),
        kept: false,
        remarks: Remarks::default(),
        objects: output.shared,
    });
    all.sort_by(|a, b| a.source.cmp(&b.source));
    all
}

// === impl SourceIngress ===

impl SourceIngress {
    /// Excludes the Ingress from the conversion, and reports the part that prevents it.
    fn keep(&mut self, part: impl Into<String>) {
        self.is_converted = false;
        self.ingress.remarks.unconverted.insert(part.into());
    }
}

// === impl GeneratedObjects ===

impl GeneratedObjects {
    fn objects(&self) -> impl Iterator<Item = &Value> {
        self.shared.iter().chain(self.by_source.iter().flatten())
    }
}

// === impl Remarks ===

impl Remarks {
    /// Returns whether everything is converted, and no request differs.
    pub fn has_no_difference(&self) -> bool {
        self.unconverted.is_empty() && self.differences.is_empty()
    }

    fn extend(&mut self, other: Self) {
        self.unconverted.extend(other.unconverted);
        self.differences.extend(other.differences);
        self.unchecked.extend(other.unchecked);
        self.notes.extend(other.notes);
    }
}
