//! The deployment status of one pod.

use std::sync::Arc;

use haptic_model::{Finding, Mode, PlanId};
use haptic_pipeline::clock::Timestamp;
use haptic_stages::pod::{PodOutcome, PodReport};
use serde::Serialize;

/// Maximum number of reasons in a pod's status.
const MAX_REASONS: usize = 8;

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PodStatus {
    pub outcome: PodOutcome,
    /// When the outcome last changed.
    since: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    haproxy: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub applied_plan: Option<PlanId>,
    /// When the applied plan was first acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub applied_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running_plan: Option<PlanId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<Mode>,
    operations: usize,
    pub reasons: Vec<String>,
    reloads: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_reload: Option<LastReload>,
    /// Kept after a later success, so that a transient error can still be investigated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_error: Option<PodError>,
    pub consecutive_errors: u32,
    /// The checks that its request host does not run. They are shown as findings of their objects.
    #[serde(skip)]
    pub failed_checks: Arc<[Finding]>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LastReload {
    pub at: Timestamp,
    pub reasons: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PodError {
    pub message: String,
    pub first_seen: Timestamp,
    last_seen: Timestamp,
}

// === impl PodStatus ===

impl PodStatus {
    pub fn new(now: Timestamp) -> Self {
        Self {
            outcome: PodOutcome::Failed,
            since: now,
            haproxy: None,
            applied_plan: None,
            applied_at: None,
            running_plan: None,
            mode: None,
            operations: 0,
            reasons: Vec::new(),
            reloads: 0,
            last_reload: None,
            last_error: None,
            consecutive_errors: 0,
            failed_checks: Arc::default(),
        }
    }

    pub fn succeeded(&mut self, report: &PodReport, now: Timestamp) {
        self.set_outcome(report.outcome, now);
        self.haproxy.clone_from(&report.haproxy);
        if self.applied_plan != report.applied_plan {
            self.applied_plan = report.applied_plan;
            self.applied_at = report.applied_plan.map(|_| now);
        }
        self.running_plan = report.running_plan;
        self.consecutive_errors = 0;
        self.failed_checks = report.failed_checks.as_slice().into();
        // A no-op keeps the details of the last real apply, which are more informative.
        if report.mode == Some(Mode::Noop) {
            return;
        }
        self.mode = report.mode;
        self.operations = report.ops_run;
        self.reasons = report
            .reasons
            .iter()
            .take(MAX_REASONS)
            .map(ToString::to_string)
            .collect();
        if report.mode == Some(Mode::Reload) {
            self.reloads += 1;
            self.last_reload = Some(LastReload {
                at: now,
                reasons: self.reasons.clone(),
            });
        }
    }

    /// Records a failure. The applied and running plans keep their last known values, because a failure reveals nothing
    /// about them.
    pub fn failed(&mut self, report: &PodReport, now: Timestamp) {
        self.set_outcome(PodOutcome::Failed, now);
        self.consecutive_errors += 1;
        let message = report.error.clone().unwrap_or_default();
        match &mut self.last_error {
            Some(known) if known.message == message => known.last_seen = now,
            _ => {
                self.last_error = Some(PodError {
                    message,
                    first_seen: now,
                    last_seen: now,
                });
            }
        }
    }

    fn set_outcome(&mut self, outcome: PodOutcome, now: Timestamp) {
        if self.outcome != outcome {
            self.outcome = outcome;
            self.since = now;
        }
    }
}
