//! The state that the overview accumulates from events.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use haptic_model::{Finding, PlanId};
use haptic_pipeline::{
    clock::Timestamp,
    execute::{Phase, PipelineError},
};
use haptic_stages::{
    checks::has_checks,
    events::{Correlation, Event, GateOutcome, GateVerdict, Render, Trigger},
    pod::{Pod, PodOutcome, PodReport},
    telemetry::commentator::describe_action,
};
use haptic_status::pod::PodStatus;
use serde::Serialize;

/// Maximum number of reconciliations kept.
const MAX_RECONCILIATIONS: usize = 50;
/// Maximum number of reasons kept per reconciliation.
const MAX_REASONS: usize = 8;

#[derive(Clone, Default)]
pub(super) struct Record {
    pub(super) started: Option<Timestamp>,
    pub(super) config: ConfigRecord,
    pub(super) newest: Option<Arc<Render>>,
    /// The newest render that a pod runs, and when its plan first became active.
    pub(super) deployed: Option<(Arc<Render>, Timestamp)>,
    /// A follower's warm-up render.
    pub(super) warm: Option<Arc<Render>>,
    /// The error of the latest render, if it failed.
    pub(super) failure: Option<Failure>,
    pub(super) gate: Option<(Arc<GateOutcome>, Timestamp)>,
    pub(super) pods: BTreeMap<Arc<str>, PodRecord>,
    /// Newest first.
    pub(super) reconciliations: VecDeque<Reconciliation>,
}

/// The configuration's state in standalone mode. Cluster mode uses the more detailed `ConfigState`.
#[derive(Clone, Default)]
pub(super) struct ConfigRecord {
    pub(super) warnings: Option<Arc<[Finding]>>,
    pub(super) rejected: Option<(Arc<[Finding]>, Timestamp)>,
}

#[derive(Clone)]
pub(super) struct Failure {
    pub(super) at: Timestamp,
    pub(super) phase: Phase,
    pub(super) findings: Vec<Finding>,
}

#[derive(Clone)]
pub(super) struct PodRecord {
    pub(super) pod: Option<Pod>,
    pub(super) status: Option<PodStatus>,
}

/// One reconciliation, from its cause to its result.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Reconciliation {
    correlation: Correlation,
    at: Timestamp,
    cause: String,
    outcome: ReconciliationOutcome,
    /// The action that the pods took, such as `runtime (2 ops)`, or the phase that failed.
    verdict: String,
    reasons: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    plan: Option<PlanId>,
    /// The time from the cause until every pod acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    milliseconds: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    render_milliseconds: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    validator_milliseconds: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    apply_milliseconds: Option<f64>,
    findings: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum ReconciliationOutcome {
    Completed,
    Failed,
}

// === impl Record ===

impl Record {
    pub(super) fn apply(&mut self, event: Event, now: Timestamp) {
        match event {
            Event::ConfigValidated { warnings, .. } => {
                self.config = ConfigRecord {
                    warnings: Some(warnings),
                    rejected: None,
                };
            }
            Event::ConfigInvalid { findings, .. } => self.config.reject(findings, now),
            // A new term relies only on the results of its own deployments.
            Event::BecameLeader { .. } => self.clear_deployments(),
            Event::HAProxyPodsDiscovered { pods, .. } => self.discovered(&pods),
            Event::TemplateRendered { render, .. } => {
                self.newest = Some(render);
                self.warm = None;
                self.failure = None;
            }
            Event::ReconciliationFailed {
                correlation,
                error,
                trigger,
            } => {
                self.failure = Some(Failure {
                    at: now,
                    phase: error.phase,
                    findings: error.findings.clone(),
                });
                self.push_reconciliation(Reconciliation::failed(correlation, &error, &trigger, now));
            }
            Event::RenderGateCompleted { outcome, .. } => self.gate = Some((outcome, now)),
            Event::DeploymentCompleted { render, reports, .. } => {
                reports.iter().for_each(|report| self.reported(report, now));
                // A scheduled reload has not happened yet, and coalesced reports may be about an older render.
                if reports
                    .iter()
                    .any(|report| report.outcome == PodOutcome::Serving && report.plan == render.plan())
                {
                    let since = self
                        .deployed
                        .as_ref()
                        .filter(|(known, _)| known.plan() == render.plan());
                    let since = since.map_or(now, |(_, since)| *since);
                    self.deployed = Some((render, since));
                }
            }
            Event::ReconciliationCompleted {
                correlation,
                duration,
                render,
                trigger,
                reports,
            } if !trigger.is_repetition(&reports) => {
                let row = Reconciliation::completed(correlation, duration, &render, &trigger, &reports, now);
                self.push_reconciliation(row);
            }
            _ => {}
        }
    }

    /// Clears the deployment state, which only the current leader knows.
    pub(super) fn clear_deployments(&mut self) {
        self.deployed = None;
        self.gate = None;
        self.pods.values_mut().for_each(|record| record.status = None);
    }

    /// Returns the render that searches run against.
    pub(super) fn searchable_render(&self, is_leader: bool) -> Option<Arc<Render>> {
        let own = || {
            self.deployed
                .as_ref()
                .map(|(render, _)| render.clone())
                .or_else(|| self.newest.clone())
        };
        if is_leader {
            own().or_else(|| self.warm.clone())
        } else {
            self.warm.clone().or_else(own)
        }
    }

    /// Returns the render whose routes are listed, and whether a pod is known to run it.
    pub(super) fn listed_render(&self, is_leader: bool) -> Option<(Arc<Render>, bool)> {
        let render = self.searchable_render(is_leader)?;
        // A newer render with the same plan can have other findings.
        let render = self
            .newest
            .clone()
            .filter(|newest| is_leader && newest.plan() == render.plan())
            .unwrap_or(render);
        let mut statuses = self.pods.values().filter_map(|pod| pod.status.as_ref());
        let is_running = is_leader && statuses.any(|status| status.running_plan == Some(render.plan()));
        Some((render, is_running))
    }

    /// Returns the distinct findings about checks that a pod cannot run.
    pub(super) fn failed_checks(&self) -> Vec<Finding> {
        let statuses = self.pods.values().filter_map(|pod| pod.status.as_ref());
        let findings: BTreeSet<_> = statuses.flat_map(|status| status.failed_checks.iter()).collect();
        findings.into_iter().cloned().collect()
    }

    pub(super) fn discovered_pods(&self) -> Vec<Pod> {
        self.pods.values().filter_map(|record| record.pod.clone()).collect()
    }

    /// Returns the discovered pods if the newest render has checks.
    pub(super) fn pods_with_checks(&self) -> Option<Vec<Pod>> {
        let newest = self.newest.as_ref().or(self.warm.as_ref())?;
        has_checks(&newest.output.rendered.files).then(|| self.discovered_pods())
    }

    /// Returns HAProxy's errors for the most recently checked render.
    pub(super) fn gate_findings(&self) -> &[Finding] {
        match self.gate.as_ref().map(|(outcome, _)| &outcome.verdict) {
            Some(GateVerdict::Rejected { findings }) => findings,
            _ => &[],
        }
    }

    fn discovered(&mut self, pods: &[Pod]) {
        // A pod that was replaced under the same name starts without a configuration.
        self.pods.retain(|name, record| {
            pods.iter()
                .any(|pod| pod.name == *name && record.pod.as_ref().is_none_or(|known| known.uid == pod.uid))
        });
        for pod in pods {
            self.pod(&pod.name).pod = Some(pod.clone());
        }
    }

    fn reported(&mut self, report: &PodReport, now: Timestamp) {
        let status = self.pod(&report.pod).status.get_or_insert_with(|| PodStatus::new(now));
        match report.outcome {
            PodOutcome::Failed => status.failed(report, now),
            PodOutcome::Serving | PodOutcome::Scheduled => status.succeeded(report, now),
        }
    }

    fn pod(&mut self, name: &Arc<str>) -> &mut PodRecord {
        self.pods.entry(name.clone()).or_insert_with(|| PodRecord {
            pod: None,
            status: None,
        })
    }

    fn push_reconciliation(&mut self, reconciliation: Reconciliation) {
        self.reconciliations.push_front(reconciliation);
        self.reconciliations.truncate(MAX_RECONCILIATIONS);
    }
}

// === impl ConfigRecord ===

impl ConfigRecord {
    pub(super) fn reject(&mut self, findings: Arc<[Finding]>, now: Timestamp) {
        self.rejected = Some((findings, now));
    }
}

// === impl Reconciliation ===

impl Reconciliation {
    fn completed(
        correlation: Correlation,
        duration: Duration,
        render: &Render,
        trigger: &Trigger,
        reports: &[PodReport],
        at: Timestamp,
    ) -> Self {
        let timing = &render.output.timing;
        let mut reasons: Vec<String> = reports
            .iter()
            .flat_map(|report| {
                report
                    .reasons
                    .iter()
                    .map(ToString::to_string)
                    .chain(report.error.clone())
            })
            .collect();
        reasons.sort();
        reasons.dedup();
        reasons.truncate(MAX_REASONS);
        let failed = reports.iter().any(|report| report.outcome == PodOutcome::Failed);
        Self {
            correlation,
            at,
            cause: trigger.to_string(),
            outcome: if failed {
                ReconciliationOutcome::Failed
            } else {
                ReconciliationOutcome::Completed
            },
            verdict: describe_action(reports),
            reasons,
            plan: Some(render.plan()),
            milliseconds: Some(millis(duration)),
            render_milliseconds: Some(millis(timing.render)),
            validator_milliseconds: Some(millis(timing.auxiliary + timing.external)),
            apply_milliseconds: reports.iter().map(|report| report.apply).max().map(millis),
            findings: render.output.findings.len(),
        }
    }

    fn failed(correlation: Correlation, error: &PipelineError, trigger: &Trigger, at: Timestamp) -> Self {
        Self {
            correlation,
            at,
            cause: trigger.to_string(),
            outcome: ReconciliationOutcome::Failed,
            verdict: format!("failed in phase {}", error.phase),
            reasons: error
                .findings
                .iter()
                .take(MAX_REASONS)
                .map(ToString::to_string)
                .collect(),
            plan: None,
            milliseconds: None,
            render_milliseconds: None,
            validator_milliseconds: None,
            apply_milliseconds: None,
            findings: error.findings.len(),
        }
    }
}

/// Converts to milliseconds, rounded to one decimal place.
fn millis(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 1e4).round() / 10.0
}
