//! Sends the same requests through the cluster as it is, and through each state of the move.
//!
//! The states are those between applying the output and deleting the last converted Ingress.

mod effects;
mod hosts;
mod probes;
mod stages;

use std::collections::{BTreeMap, BTreeSet};

use haptic_util::json::text;
use serde_json::Value;

pub use self::effects::{RequestDifference, RequestEffects};
use self::{
    hosts::HostIndex,
    probes::{Probe, RandomOrder},
};
use crate::{
    DeletionOrder, Fidelity, GeneratedObjects, ORDERED_HINT, ObjectName, SourceIngress, TargetInstallation,
    gateways::HTTP_PORT,
};

/// A renderer of the input in any state of the migration.
pub trait ClusterSimulator {
    /// Renders a state, and returns the effects of the requests. Each is an `EffectsRequest` of the crate `explain`,
    /// and those of one batch share their lookups.
    fn observe(&mut self, state: &MigrationState<'_>, batches: Vec<Vec<Value>>) -> anyhow::Result<SimulationResult>;
}

/// The changes to the objects of the input.
#[derive(Default)]
pub struct MigrationState<'a> {
    pub applied: Vec<&'a Value>,
    /// The deleted Ingresses.
    pub deleted: BTreeSet<&'a ObjectName>,
}

pub struct SimulationResult {
    pub effects: Vec<RequestEffects>,
    /// The findings that the render of the unchanged input does not have.
    pub findings: Vec<ObjectFinding>,
}

/// A finding of a render about one object.
pub struct ObjectFinding {
    pub kind: String,
    pub name: ObjectName,
    pub cause: FindingCause,
    pub message: String,
}

/// The cause of an [`ObjectFinding`], as far as the safety check distinguishes it.
#[derive(Clone, Copy, PartialEq)]
pub enum FindingCause {
    /// An Ingress affects the object, for example because it still serves the host of a route.
    Ingress,
    Other,
}

pub(crate) struct SafetyCheck<'a> {
    installation: &'a TargetInstallation,
    hosts: HostIndex,
    requests: Vec<BaselineRequest>,
}

struct BaselineRequest {
    probe: Probe,
    before: RequestEffects,
    /// The Ingress that handles the request before the migration.
    ingress: Option<usize>,
    /// Whether a similar request could be denied, for example one with another address or header.
    is_guarded: bool,
}

/// A restricted request that reaches a backend while only some Ingresses are deleted.
struct ExposedRequest<'a> {
    request: &'a BaselineRequest,
    after: RequestEffects,
    deleted: BTreeSet<usize>,
}

/// The Ingresses to exclude from the conversion, each with the reason and the first request that differs.
type Rejections = BTreeMap<usize, (String, RequestDifference)>;

const BATCH: usize = 16;

impl<'a> SafetyCheck<'a> {
    pub(crate) fn new(
        sources: &[SourceIngress],
        installation: &'a TargetInstallation,
        cluster: &mut dyn ClusterSimulator,
    ) -> anyhow::Result<Self> {
        let hosts = HostIndex::new(sources);
        let probes = probes::all(sources, installation, &hosts);
        let inputs = probes
            .iter()
            .map(|probe| (probe, probe.input(RandomOrder::Original, None)));
        let effects = cluster.observe(&MigrationState::default(), batches(inputs))?.effects;
        let by_name: BTreeMap<_, _> = sources
            .iter()
            .map(|source| source.ingress.name.to_string())
            .zip(0..)
            .collect();
        let may_deny: Vec<_> = sources.iter().map(|source| source.outline.may_deny()).collect();
        let request = |(probe, before): (Probe, RequestEffects)| {
            let ingress: Option<usize> = by_name.get(&before.route).copied();
            let is_guarded = before.has_access_control() || ingress.is_some_and(|index| may_deny[index]);
            BaselineRequest {
                probe,
                before,
                ingress,
                is_guarded,
            }
        };
        Ok(Self {
            installation,
            hosts,
            requests: probes.into_iter().zip(effects).map(request).collect(),
        })
    }

    pub(crate) fn request_count(&self) -> usize {
        self.requests.len()
    }

    /// Records the findings and differences of an output. Returns `false` if it excluded more Ingresses.
    pub(crate) fn run(
        &self,
        sources: &mut [SourceIngress],
        output: &GeneratedObjects,
        cluster: &mut dyn ClusterSimulator,
    ) -> anyhow::Result<bool> {
        if !sources.iter().any(|source| source.is_converted) {
            return Ok(true);
        }
        let mut rejections = self.check_result(sources, output, cluster)?;
        if rejections.is_empty() {
            rejections = self.check_stages(sources, output, cluster)?;
        }
        let is_safe = rejections.is_empty();
        for (index, (reason, difference)) in rejections {
            let source = &mut sources[index];
            let findings = std::mem::take(&mut source.attempt_remarks.unconverted);
            source.ingress.remarks.unconverted.extend(findings);
            source.ingress.remarks.differences.push(difference);
            source.keep(format!("the whole Ingress, because {reason}"));
        }
        Ok(is_safe)
    }

    /// Compares the state in which all converted Ingresses are deleted.
    fn check_result(
        &self,
        sources: &mut [SourceIngress],
        output: &GeneratedObjects,
        cluster: &mut dyn ClusterSimulator,
    ) -> anyhow::Result<Rejections> {
        let deleted = sources
            .iter()
            .filter(|source| source.is_converted)
            .map(|source| &source.ingress.name)
            .collect();
        let is_affected = |request: &&BaselineRequest| !self.hosts.converted(sources, &request.probe.host).is_empty();
        let requests: Vec<_> = self.requests.iter().filter(is_affected).collect();
        let inputs = requests.iter().map(|BaselineRequest { probe, ingress, .. }| {
            let has_moved = ingress.is_some_and(|index| sources[index].is_converted);
            let order = if has_moved {
                RandomOrder::Reversed
            } else {
                RandomOrder::Original
            };
            (probe, probe.input(order, self.socket(output, probe).as_deref()))
        });
        let SimulationResult { effects, findings } = cluster.observe(
            &MigrationState {
                applied: output.objects().collect(),
                deleted,
            },
            batches(inputs),
        )?;
        self.record_findings(sources, output, findings);
        let mut rejections = Rejections::new();
        for (request, mut after) in requests.into_iter().zip(effects) {
            let candidates = self.hosts.closest_converted(sources, &request.probe.host);
            let owner = request
                .ingress
                .filter(|index| sources[*index].is_converted)
                .unwrap_or(candidates[0]);
            if after.remove_stream_timeout(&request.before) {
                let note = "a stream of a GRPCRoute may be idle for as long as the setting tunnel_timeout";
                sources[owner].attempt_remarks.notes.insert(note.to_owned());
            }
            let difference = request.difference(&after);
            match self.rejection_reason(sources, output, request, &after) {
                Some(reason) => reject(&mut rejections, candidates, reason, &difference),
                None if difference.changes.is_empty() => {}
                None => sources[owner].attempt_remarks.differences.push(difference),
            }
        }
        Ok(rejections)
    }

    /// Returns why a difference is not acceptable.
    fn rejection_reason(
        &self,
        sources: &[SourceIngress],
        output: &GeneratedObjects,
        request: &BaselineRequest,
        after: &RequestEffects,
    ) -> Option<&'static str> {
        let is_narrowed = self.installation.fidelity == Fidelity::PreferStandard && after.status == Some(404);
        if request.is_exposed(after, sources, output) {
            Some("a route would admit a request that is restricted now")
        } else if after.rejects_more_than(&request.before) && !is_narrowed {
            Some("a route would reject a request that is served now")
        } else if request.ingress.is_some_and(|index| !sources[index].is_converted)
            && !request.before.changes(after).is_empty()
        {
            Some("another Ingress of its host stays, and depends on it")
        } else {
            None
        }
    }

    /// Sends the restricted requests through the states in which only some Ingresses of their host are deleted.
    fn check_stages(
        &self,
        sources: &mut [SourceIngress],
        output: &GeneratedObjects,
        cluster: &mut dyn ClusterSimulator,
    ) -> anyhow::Result<Rejections> {
        let is_at_risk = |request: &&BaselineRequest| {
            let host = &request.probe.host;
            (request.is_guarded || request.before.is_restricted())
                && self.hosts.is_shared(host)
                && !self.hosts.converted(sources, host).is_empty()
        };
        let requests: Vec<_> = self.requests.iter().filter(is_at_risk).collect();
        let groups = stages::groups(
            requests
                .iter()
                .map(|request| self.hosts.converted(sources, &request.probe.host)),
        );
        let mut exposed: BTreeMap<usize, Vec<ExposedRequest<'_>>> = BTreeMap::new();
        for stage in 0..groups.stage_count() {
            let deleted = groups.deleted(stage);
            let find_group =
                |request: &BaselineRequest| groups.find_group(self.hosts.converted(sources, &request.probe.host)[0]);
            let sent: Vec<_> = requests
                .iter()
                .filter(|request| groups.has_stage(find_group(request), stage))
                .collect();
            let inputs = sent
                .iter()
                .map(|request| (&request.probe, request.probe.input(RandomOrder::Original, None)));
            let names = deleted.iter().map(|index| &sources[*index].ingress.name).collect();
            let state = MigrationState {
                applied: output.objects().collect(),
                deleted: names,
            };
            let effects = cluster.observe(&state, batches(inputs))?.effects;
            for (request, after) in sent.into_iter().zip(effects) {
                if request.is_exposed(&after, sources, output) {
                    let group = find_group(request);
                    let own = deleted
                        .iter()
                        .copied()
                        .filter(|index| groups.find_group(*index) == group)
                        .collect();
                    exposed.entry(group).or_default().push(ExposedRequest {
                        request,
                        after,
                        deleted: own,
                    });
                }
            }
        }
        for index in groups.sampled() {
            let remark = "some orders of deletion, because its host has many Ingresses; delete the protected ones last";
            sources[index].attempt_remarks.unchecked.insert(remark.to_owned());
        }
        let mut rejections = Rejections::new();
        for exposures in exposed.values() {
            let deleted = exposures.iter().map(|exposure| exposure.deleted.clone());
            let last = deleted
                .reduce(|all, next| &all & &next)
                .and_then(|all| all.first().copied());
            if let Some(last) = last.filter(|_| self.installation.deletion == DeletionOrder::AsNoted) {
                let note = format!(
                    "delete this Ingress after all others of its hosts, or {} passes",
                    exposures[0].request.probe
                );
                sources[last].attempt_remarks.notes.insert(note);
                continue;
            }
            for ExposedRequest {
                request,
                after,
                deleted,
            } in exposures
            {
                let names: Vec<_> = deleted
                    .iter()
                    .map(|index| sources[*index].ingress.name.to_string())
                    .collect();
                let state = if names.is_empty() {
                    "no Ingress".to_owned()
                } else {
                    format!("only {}", names.join(", "))
                };
                let hint = last.map_or_default(|_| format!("; {ORDERED_HINT}"));
                let reason = format!("a restricted request would pass while {state} is deleted{hint}");
                // Excluding only the Ingress that must be deleted last lets the others be converted.
                let candidates = last.map_or_else(
                    || self.hosts.closest_converted(sources, &request.probe.host),
                    |last| vec![last],
                );
                reject(&mut rejections, candidates, &reason, &request.difference(after));
            }
        }
        Ok(rejections)
    }

    fn record_findings(&self, sources: &mut [SourceIngress], output: &GeneratedObjects, findings: Vec<ObjectFinding>) {
        let first = sources.iter().position(|source| source.is_converted);
        for ObjectFinding {
            kind,
            name,
            cause,
            message,
        } in findings
        {
            let is_object = |object: &Value| text(&object["kind"]) == kind && ObjectName::from_object(object) == name;
            let is_shared =
                output.shared.iter().any(is_object) || (kind == "Gateway" && name == self.installation.gateway);
            let owner = output
                .by_source
                .iter()
                .position(|objects| objects.iter().any(is_object));
            // A conflict with an unconverted Ingress on the same host is expected until that Ingress is deleted.
            let has_neighbour = |owner: &usize| self.hosts.shares_host_with_kept_ingress(sources, *owner);
            if owner.as_ref().is_some_and(has_neighbour) && kind.ends_with("Route") && cause == FindingCause::Ingress {
                continue;
            }
            if let Some(owner) = owner.or(first.filter(|_| is_shared)) {
                sources[owner]
                    .attempt_remarks
                    .unconverted
                    .insert(format!("{kind} {name} has a finding: {message}"));
            }
        }
    }

    /// Returns the port of the Gateway that validates the clients of a request's host.
    fn socket(&self, output: &GeneratedObjects, probe: &Probe) -> Option<String> {
        let wildcard = || output.own_gateways.get(&format!("*.{}", probe.host.split_once('.')?.1));
        let port = if probe.is_https {
            self.installation.https_port()
        } else {
            HTTP_PORT
        };
        output
            .own_gateways
            .get(&probe.host)
            .or_else(wildcard)
            .map(|gateway| format!("{gateway}:{port}"))
    }
}

impl BaselineRequest {
    fn difference(&self, after: &RequestEffects) -> RequestDifference {
        RequestDifference {
            request: self.probe.to_string(),
            changes: self.before.changes(after),
        }
    }

    fn is_exposed(&self, after: &RequestEffects, sources: &[SourceIngress], output: &GeneratedObjects) -> bool {
        if after.admits_more_than(&self.before) {
            return true;
        } else if after.status.is_some() || after.route == self.before.route || !self.is_guarded {
            return false;
        }
        // One request cannot reveal everything that a login, an address list or a snippet denies. Another route
        // therefore counts as equally protected only if it has the same options.
        let Some(own) = self.ingress.map(|index| &sources[index].outline) else {
            return true;
        };
        let route_sources = output
            .routes
            .get(&after.route)
            .into_iter()
            .flatten()
            .map(|index| &sources[*index]);
        let ingress_sources = sources
            .iter()
            .filter(|source| source.ingress.name.to_string() == after.route);
        !route_sources
            .chain(ingress_sources)
            .any(|source| own.is_protected_equally_by(&source.outline))
    }
}

fn reject(rejections: &mut Rejections, sources: Vec<usize>, reason: &str, difference: &RequestDifference) {
    for index in sources {
        rejections
            .entry(index)
            .or_insert_with(|| (reason.to_owned(), difference.clone()));
    }
}

/// Groups the inputs of neighbouring probes for the same host.
fn batches<'a>(inputs: impl Iterator<Item = (&'a Probe, Value)>) -> Vec<Vec<Value>> {
    let mut batches = Vec::<Vec<Value>>::new();
    let mut host = "";
    for (probe, input) in inputs {
        match batches
            .last_mut()
            .filter(|batch| probe.host == host && batch.len() < BATCH)
        {
            Some(batch) => batch.push(input),
            None => batches.push(vec![input]),
        }
        host = &probe.host;
    }
    batches
}
