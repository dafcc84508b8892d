//! The document that `/debug/status` returns and the status page displays.

pub(super) mod findings;

use std::{collections::BTreeMap, sync::Arc};

use haptic_kubernetes::Leadership;
use haptic_model::{Finding, PlanId};
use haptic_pipeline::{clock::Timestamp, execute::Phase};
use haptic_stages::events::Render;
use haptic_status::{plugins::PluginStatus, pod::PodStatus};
use haptic_util::truncate;
use serde::Serialize;

use crate::{
    HealthReport,
    overview::{
        ClusterInfo, IterationInfo, ProcessInfo, RequestChecks,
        document::findings::{FindingEntry, Objects, entries, listed},
        record::{PodRecord, Reconciliation, Record},
    },
};

/// Maximum number of pods listed.
pub(super) const MAX_PODS: usize = 200;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StatusDocument {
    pub version: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub now: Option<Timestamp>,
    /// The start time of the process.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started: Option<Timestamp>,
    pub identity: String,
    pub health: Health,
    pub leadership: Role,
    pub config: Config,
    /// `None` if no current pod is known to run a render of this process.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serving: Option<ActivePlan>,
    /// The newest render, whether or not it is deployed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rendered: Option<PlanId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub render_error: Option<RenderError>,
    /// The latest `haproxy -c` result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<ConfigCheckSummary>,
    pub pods: TruncatedList<PodEntry>,
    pub rejected_pods: Vec<RejectedEntry>,
    /// Newest first.
    pub reconciliations: Vec<Reconciliation>,
    pub objects: Objects,
    plugins: Vec<PluginStatus>,
    /// Set by [`Overview::request_checks`](super::Overview::request_checks), which has to wait for the pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_checks: Option<RequestChecks>,
    pub resources: Vec<Resource>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Health {
    pub ok: bool,
    #[serde(flatten)]
    pub report: HealthReport,
}

/// A truncated list with its total length.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TruncatedList<T> {
    pub total: usize,
    pub shown: Vec<T>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase", tag = "role")]
pub enum Role {
    Standalone,
    Leader {
        epoch: u64,
    },
    Follower {
        #[serde(skip_serializing_if = "Option::is_none")]
        holder: Option<String>,
    },
    /// No iteration is active.
    Starting,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Config {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The `metadata.generation` of the active configuration. Manifests have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generation: Option<i64>,
    pub warnings: Vec<FindingEntry>,
    /// A newer configuration that was rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused: Option<RejectedConfig>,
    /// Findings about the agent credentials.
    pub credentials: Vec<FindingEntry>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RejectedConfig {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generation: Option<i64>,
    pub findings: TruncatedList<FindingEntry>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ActivePlan {
    pub plan: PlanId,
    pub since: Timestamp,
    /// The number of pods that run this plan.
    pub pods: usize,
    pub backends: usize,
    pub servers: usize,
    /// The number of files, including `haproxy.cfg`.
    pub files: usize,
    pub bytes: u64,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RenderError {
    pub phase: Phase,
    pub at: Timestamp,
    pub findings: TruncatedList<FindingEntry>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ConfigCheckSummary {
    pub verdict: &'static str,
    pub plan: PlanId,
    pub at: Timestamp,
    /// The HAProxy builds that ran the configuration check.
    pub checked_by: Vec<String>,
    pub milliseconds: u128,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PodEntry {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<String>,
    /// The HAProxy minor version that discovery found.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub minor: Option<String>,
    #[serde(flatten)]
    status: Option<PodStatus>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RejectedEntry {
    pub name: String,
    pub reason: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Resource {
    pub name: String,
    pub objects: usize,
    pub state: ResourceState,
    /// The watch error, if the resource may be stale.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ResourceState {
    Synced,
    Waiting,
    /// The resource is optional, and the API server does not serve it.
    Absent,
}

// === impl StatusDocument ===

impl StatusDocument {
    pub(super) fn new(
        health: HealthReport,
        process: Option<&ProcessInfo>,
        iteration: Option<&IterationInfo>,
        record: &Record,
        plugins: Vec<PluginStatus>,
    ) -> Self {
        let cluster = iteration.and_then(|iteration| iteration.cluster.as_ref());
        let newest = record.newest.as_ref().or(record.warm.as_ref());
        Self {
            version: env!("CARGO_PKG_VERSION"),
            now: process.map(|process| process.clock.timestamp()),
            started: record.started,
            identity: process.map_or_default(|process| process.identity.to_string()),
            health: Health {
                ok: health.ok,
                report: health,
            },
            leadership: Role::from_iteration(iteration, cluster),
            config: Config::new(process, iteration, record),
            serving: ActivePlan::from_record(record),
            rendered: newest.map(|render| render.plan()),
            render_error: record.failure.as_ref().map(|failure| RenderError {
                phase: failure.phase,
                at: failure.at,
                findings: listed(&failure.findings),
            }),
            check: record.gate.as_ref().map(|(outcome, at)| ConfigCheckSummary {
                verdict: outcome.verdict.label(),
                plan: outcome.plan,
                at: *at,
                checked_by: outcome.checked_by.clone(),
                milliseconds: outcome.duration.as_millis(),
            }),
            pods: pods(&record.pods),
            rejected_pods: cluster.map_or_default(rejected),
            reconciliations: record.reconciliations.iter().cloned().collect(),
            objects: objects(process, record, newest.map(AsRef::as_ref)),
            plugins,
            request_checks: None,
            resources: iteration.map_or_default(resources),
        }
    }
}

// === impl Role ===

impl Role {
    fn from_iteration(iteration: Option<&IterationInfo>, cluster: Option<&ClusterInfo>) -> Self {
        match (iteration, cluster.map(|cluster| cluster.leadership.borrow().clone())) {
            (None, _) => Self::Starting,
            (Some(_), None) => Self::Standalone,
            (_, Some(Leadership::Leader { epoch })) => Self::Leader { epoch },
            (_, Some(Leadership::Follower { holder })) => Self::Follower {
                holder: holder.map(|holder| holder.to_string()),
            },
        }
    }
}

// === impl Config ===

impl Config {
    fn new(process: Option<&ProcessInfo>, iteration: Option<&IterationInfo>, record: &Record) -> Self {
        let name = iteration.map(|iteration| iteration.compiled.get().name.to_string());
        let current = |of_load_gate: &[Finding]| match iteration.zip(record.newest.as_ref().or(record.warm.as_ref())) {
            Some((iteration, newest)) => {
                let compiled = iteration.compiled.get();
                entries(&compiled.current_warnings(of_load_gate, &newest.output.rendered))
            }
            None => entries(of_load_gate),
        };
        let Some(state) = process.and_then(|process| process.config_state.as_ref()) else {
            return Self {
                name,
                warnings: current(record.config.warnings.as_deref().unwrap_or_default()),
                refused: record.config.rejected.as_ref().map(|(findings, since)| RejectedConfig {
                    since: Some(*since),
                    generation: None,
                    findings: listed(findings),
                }),
                ..Self::default()
            };
        };
        let state = state.borrow().clone();
        let owner = state.owner.as_ref();
        Self {
            name: name
                .or_else(|| owner.map(|owner| format!("HAProxyTemplateConfig {}/{}", owner.namespace, owner.name))),
            generation: state.active.as_ref().map(|served| served.generation),
            warnings: state.active.as_ref().map_or_default(|served| current(&served.warnings)),
            refused: state.rejected.as_ref().map(|rejected| RejectedConfig {
                since: None,
                generation: Some(rejected.generation),
                findings: listed(&rejected.findings),
            }),
            credentials: entries(&state.credentials),
        }
    }
}

// === impl ActivePlan ===

impl ActivePlan {
    fn from_record(record: &Record) -> Option<Self> {
        let (render, since) = record.deployed.as_ref()?;
        let plan = &render.output.rendered.plan;
        let statuses = record.pods.values().filter_map(|pod| pod.status.as_ref());
        let pods = statuses.filter(|status| status.running_plan == Some(plan.id)).count();
        (pods > 0).then(|| Self {
            plan: plan.id,
            since: *since,
            pods,
            backends: plan.backends.len(),
            servers: plan.backends.values().map(|backend| backend.servers.len()).sum(),
            files: plan.files.len(),
            bytes: plan.files.values().map(|file| file.size).sum(),
        })
    }
}

fn objects(process: Option<&ProcessInfo>, record: &Record, newest: Option<&Render>) -> Objects {
    let manifests = process.map_or_default(|process| process.manifests.borrow().clone());
    let rendered = newest.map_or_default(|render| render.output.findings.as_slice());
    let statuses = record.pods.values().filter_map(|pod| pod.status.as_ref());
    let failed_checks = statuses.flat_map(|status| status.failed_checks.iter());
    Objects::from_findings(
        manifests
            .all()
            .chain(rendered)
            .chain(record.gate_findings())
            .chain(failed_checks),
    )
}

fn pods(records: &BTreeMap<Arc<str>, PodRecord>) -> TruncatedList<PodEntry> {
    let shown = records.iter().take(MAX_PODS).map(|(name, record)| PodEntry {
        name: name.to_string(),
        agent: record.pod.as_ref().map(|pod| pod.endpoint.to_string()),
        minor: record
            .pod
            .as_ref()
            .and_then(|pod| pod.haproxy)
            .map(|version| version.to_string()),
        status: record.status.clone(),
    });
    TruncatedList {
        total: records.len(),
        shown: shown.collect(),
    }
}

fn rejected(cluster: &ClusterInfo) -> Vec<RejectedEntry> {
    let rejected = cluster.fleet.rejected();
    let rejected = rejected.borrow();
    rejected
        .iter()
        .take(MAX_PODS)
        .map(|pod| RejectedEntry {
            name: pod.name.to_string(),
            reason: truncate(&pod.reason, findings::MAX_TEXT_BYTES),
        })
        .collect()
}

fn resources(iteration: &IterationInfo) -> Vec<Resource> {
    let snapshot = iteration.compiled.get().store.lock().snapshot();
    let states = iteration
        .cluster
        .as_ref()
        .map(|cluster| cluster.states.borrow().clone());
    let pod_entry = |name: &Arc<str>| {
        let state = states.as_ref().and_then(|states| states.get(name));
        Resource {
            name: name.to_string(),
            objects: snapshot.count(name),
            state: match state {
                Some(state) if state.is_absent() => ResourceState::Absent,
                Some(state) if !state.is_synced() => ResourceState::Waiting,
                _ => ResourceState::Synced,
            },
            trouble: state
                .and_then(|state| state.api_error())
                .map(|error| truncate(&error.to_string(), findings::MAX_TEXT_BYTES)),
        }
    };
    snapshot.resources().map(pod_entry).collect()
}
