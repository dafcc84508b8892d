//! Tracks the latest report of each HAProxy pod, for status conditions and published objects.

mod stragglers;

use std::{collections::BTreeMap, sync::Arc};

use haptic_api::PodDeploymentStatus;
use haptic_model::{Finding, PlanId};
use haptic_pipeline::clock::Timestamp;
use haptic_stages::{
    events::Render,
    pod::{Pod, PodOutcome, PodReport},
};
use serde_json::Value;
use tokio::time::Instant;

use crate::{
    fleet::{RejectedPod, RejectionKind},
    pod::PodStatus,
};

/// The discovered pods and their latest reports.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rollout {
    pods: BTreeMap<Arc<str>, PodRecord>,
    /// Pods that receive no configuration. They keep running the one they have.
    rejected: Arc<[RejectedPod]>,
    /// Whether discovery has reported at least once.
    discovery_reported: bool,
    /// The sequence number and the plan of the newest render that any pod runs.
    served: Option<(u64, PlanId)>,
}

#[derive(Clone, Debug)]
pub(crate) struct PodRecord {
    /// `None` until the pod's first report.
    status: Option<PodStatus>,
    /// The plan that its latest report refers to.
    plan: Option<PlanId>,
    /// Start time of the last render that the pod applied, or the time the pod was first seen.
    current: Instant,
    /// A report can arrive before the discovery event for its pod.
    discovered: bool,
    /// Whether the controller has ever read its agent's state.
    has_responded: bool,
    /// Whether its agent did not process the latest deployment.
    is_unreachable: bool,
    /// Since when another pod runs a change that this one has not taken.
    missing_since: Option<Instant>,
}

/// The rollout state of a render across the fleet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RolloutState {
    /// Discovery has not reported yet.
    Unknown,
    NoPods,
    /// Every pod runs the render.
    InSync {
        pods: usize,
    },
    /// These pods do not run the render.
    OutOfSync(Vec<OutOfSyncPod>),
}

/// A pod that does not run a given render.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutOfSyncPod {
    pub(crate) pod: Arc<str>,
    pub(crate) reason: OutOfSyncReason,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OutOfSyncReason {
    /// The pod has not reported on this render yet.
    NoReport,
    Scheduled,
    Failed(String),
    /// The pod receives no configuration.
    Rejected(Arc<str>),
    AwaitsCertificate,
}

/// A pod that keeps failing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FailingPod {
    pub(crate) pod: Arc<str>,
    /// Whether its agent has ever responded.
    pub(crate) has_responded: bool,
    pub(crate) error: String,
}

/// Number of consecutive failures after which a pod counts as failing.
const FAILURE_THRESHOLD: u32 = 3;

// === impl Rollout ===

impl Rollout {
    /// Records the discovered pods and drops those that are gone.
    pub(crate) fn discovered(&mut self, pods: &[Pod]) {
        self.discovery_reported = true;
        self.pods.retain(|name, _| pods.iter().any(|pod| pod.name == *name));
        for pod in pods {
            self.record(&pod.name).discovered = true;
        }
    }

    /// Records the rejected pods and returns whether they changed.
    pub(crate) fn reject(&mut self, pods: Arc<[RejectedPod]>) -> bool {
        let differs = self.rejected != pods;
        self.rejected = pods;
        differs
    }

    /// Records the reports from a deployment of `render`. They can also refer to earlier renders.
    pub(crate) fn completed(&mut self, render: &Render, reports: &[PodReport], now: Timestamp) {
        for report in reports {
            self.reported(report, now);
            if report.outcome == PodOutcome::Serving && report.plan == render.plan() {
                self.record(&report.pod).current = render.started;
                self.record_served(render.seq, report.plan);
            }
        }
    }

    /// Returns the start time of the oldest render that a pod currently runs, or `None` if there are no pods.
    pub(crate) fn current(&self) -> Option<Instant> {
        self.all().map(|(_, record)| record.current).min()
    }

    fn reported(&mut self, report: &PodReport, now: Timestamp) {
        let is_newest = self.served.is_none_or(|(_, plan)| plan == report.plan);
        let record = self.record(&report.pod);
        record.is_unreachable =
            report.outcome == PodOutcome::Failed && report.mode.is_none() && report.applied_plan.is_none();
        if report.outcome != PodOutcome::Failed {
            record.missing_since = (!is_newest && report.outcome == PodOutcome::Serving).then(Instant::now);
        }
        record.plan = Some(report.plan);
        record.has_responded |= report.verdict.is_some() || report.applied_plan.is_some();
        let status = record.status.get_or_insert_with(|| PodStatus::new(now));
        match report.outcome {
            PodOutcome::Failed => status.failed(report, now),
            PodOutcome::Serving | PodOutcome::Scheduled => status.succeeded(report, now),
        }
    }

    pub(crate) fn plan_state(&self, plan: PlanId) -> RolloutState {
        let rejected = self.rejected().map(|pod| OutOfSyncPod {
            pod: pod.name.clone(),
            reason: match pod.kind {
                RejectionKind::Incompatible => OutOfSyncReason::Rejected(pod.reason.clone()),
                RejectionKind::AwaitsCertificate => OutOfSyncReason::AwaitsCertificate,
            },
        });
        let behind = self.all().filter_map(|(name, record)| {
            Some(OutOfSyncPod {
                pod: name.clone(),
                reason: record.out_of_sync(plan)?,
            })
        });
        let out_of_sync: Vec<_> = rejected.chain(behind).collect();
        match (out_of_sync.is_empty(), self.all().count()) {
            (false, _) => RolloutState::OutOfSync(out_of_sync),
            (true, _) if !self.discovery_reported => RolloutState::Unknown,
            (true, 0) => RolloutState::NoPods,
            (true, pods) => RolloutState::InSync { pods },
        }
    }

    pub(crate) fn failing_pods(&self) -> Vec<FailingPod> {
        let failing_pods = self.all().filter_map(|(name, record)| {
            let status = record
                .status
                .as_ref()
                .filter(|status| status.consecutive_errors >= FAILURE_THRESHOLD)?;
            let error = status.last_error.as_ref().map_or_default(|error| error.message.clone());
            Some(FailingPod {
                pod: name.clone(),
                has_responded: record.has_responded,
                error,
            })
        });
        failing_pods.collect()
    }

    /// Returns the checks that the request hosts do not run, once for each pod.
    pub(crate) fn failed_checks(&self) -> impl Iterator<Item = &Finding> {
        self.all()
            .filter_map(|(_, record)| record.status.as_ref())
            .flat_map(|status| status.failed_checks.iter())
    }

    /// Returns the published status of each pod. `before` holds the entries that a previous leader published.
    pub(crate) fn entries(&self, before: &BTreeMap<String, PodDeploymentStatus>) -> Vec<PodDeploymentStatus> {
        let rejected = self
            .rejected()
            .map(|pod| entry_of_rejected(pod, before.get(&*pod.name)));
        self.all()
            .map(|(name, record)| record.entry(name, before.get(&**name)))
            .chain(rejected)
            .collect()
    }

    /// Returns each pod, and whether it takes changes.
    pub(crate) fn pod_health(&self) -> Vec<(Arc<str>, bool)> {
        let is_healthy = |record: &PodRecord| {
            record
                .status
                .as_ref()
                .is_some_and(|status| status.consecutive_errors == 0)
        };
        let rejected = self.rejected().map(|pod| (pod.name.clone(), false));
        self.all()
            .map(|(name, record)| (name.clone(), is_healthy(record)))
            .chain(rejected)
            .collect()
    }

    pub(crate) fn has_discovered(&self) -> bool {
        self.discovery_reported
    }

    pub(crate) fn has_pod(&self, name: &str) -> bool {
        self.pods.get(name).is_some_and(|record| record.discovered)
    }

    fn all(&self) -> impl Iterator<Item = (&Arc<str>, &PodRecord)> {
        self.pods.iter().filter(|(_, record)| record.discovered)
    }

    /// Returns the rejected pods, skipping any that has just been admitted but is still listed as rejected.
    fn rejected(&self) -> impl Iterator<Item = &RejectedPod> {
        self.rejected
            .iter()
            .filter(|pod| self.all().all(|(name, _)| *name != pod.name))
    }

    fn record(&mut self, pod: &Arc<str>) -> &mut PodRecord {
        let new = || PodRecord {
            status: None,
            plan: None,
            current: Instant::now(),
            discovered: false,
            has_responded: false,
            is_unreachable: false,
            missing_since: None,
        };
        self.pods.entry(pod.clone()).or_insert_with(new)
    }
}

// === impl PodRecord ===

impl PodRecord {
    fn out_of_sync(&self, plan: PlanId) -> Option<OutOfSyncReason> {
        let Some(status) = &self.status else {
            return Some(OutOfSyncReason::NoReport);
        };
        match status.outcome {
            // A failure also applies to later renders until the pod reports otherwise.
            PodOutcome::Failed => Some(OutOfSyncReason::Failed(
                status.last_error.as_ref().map_or_default(|error| error.message.clone()),
            )),
            _ if self.plan != Some(plan) => Some(OutOfSyncReason::NoReport),
            PodOutcome::Scheduled => Some(OutOfSyncReason::Scheduled),
            PodOutcome::Serving => None,
        }
    }

    fn entry(&self, name: &Arc<str>, before: Option<&PodDeploymentStatus>) -> PodDeploymentStatus {
        let mut entry = before.cloned().unwrap_or_default();
        entry.pod_name = name.to_string();
        let Some(status) = &self.status else { return entry };
        if let Some(applied) = status.applied_plan {
            let applied = applied.to_string();
            if entry.applied_plan.as_ref() != Some(&applied) || entry.deployed_at.is_none() {
                entry.deployed_at = status.applied_at.map(|at| at.to_string());
            }
            entry.applied_plan = Some(applied);
            entry.running_plan = status.running_plan.map(|plan| plan.to_string());
        }
        if let Some(mode) = status.mode {
            entry.mode = serde_json::to_value(mode)
                .ok()
                .as_ref()
                .and_then(Value::as_str)
                .map(str::to_owned);
        }
        if let Some(reload) = &status.last_reload {
            entry.reload_reasons.clone_from(&reload.reasons);
            entry.last_reload_at = Some(reload.at.to_string());
        }
        // A change that is waiting for a reload reports why it needs one.
        if status.outcome == PodOutcome::Scheduled {
            entry.reload_reasons.clone_from(&status.reasons);
        }
        entry.consecutive_errors = status.consecutive_errors;
        let failing = status.last_error.as_ref().filter(|_| status.consecutive_errors > 0);
        match failing {
            Some(error) => {
                if entry.last_error.as_ref() != Some(&error.message) || entry.last_error_first_seen_at.is_none() {
                    entry.last_error_first_seen_at = Some(error.first_seen.to_string());
                }
                entry.last_error = Some(error.message.clone());
            }
            None => (entry.last_error, entry.last_error_first_seen_at) = (None, None),
        }
        entry
    }
}

/// Builds the status of a rejected pod, which still runs its previous configuration.
fn entry_of_rejected(pod: &RejectedPod, before: Option<&PodDeploymentStatus>) -> PodDeploymentStatus {
    let before = before.cloned().unwrap_or_default();
    if pod.kind == RejectionKind::AwaitsCertificate {
        return PodDeploymentStatus {
            pod_name: pod.name.to_string(),
            ..before
        };
    }

    let same = before.last_error.as_deref() == Some(&*pod.reason);
    PodDeploymentStatus {
        pod_name: pod.name.to_string(),
        last_error: Some(pod.reason.to_string()),
        last_error_first_seen_at: before.last_error_first_seen_at.clone().filter(|_| same),
        consecutive_errors: before.consecutive_errors.max(1),
        ..before
    }
}

#[cfg(test)]
mod tests;
