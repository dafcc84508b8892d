//! The schema of the status files.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use haptic_model::{Finding, FindingCode, PlanId, Severity};
use haptic_pipeline::{clock::Timestamp, execute::Phase};
use haptic_stages::{
    events::{Correlation, GateOutcome, GateVerdict, Trigger},
    pod::{PodOutcome, PodReport},
};
use haptic_status::pod::PodStatus;
use serde::Serialize;

const NOT_RENDERED: &str = "nothing has been rendered yet";

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ConfigStatus {
    pub(super) config: Arc<str>,
    /// Whether the newest configuration passed the load gate.
    pub(super) accepted: Condition,
    /// HAProxy's verdict on the most recently checked render.
    pub(super) validated: Condition,
    /// Whether HAProxy runs the newest render.
    pub(super) deployed: Condition,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) observed_plan: Option<PlanId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) last_reconciliation: Option<LastReconciliation>,
    /// The error of the latest render. Nothing is deployed while it is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) render_error: Option<RenderError>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Condition {
    status: ConditionStatus,
    reason: ConditionReason,
    message: String,
    /// When the status last changed.
    since: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
enum ConditionStatus {
    True,
    False,
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
enum ConditionReason {
    ValidationSucceeded,
    HAProxyValidationFailed,
    NoCheckerForVersion,
    CheckUnfinished,
    LoadGatePassed,
    LoadGateFailed,
    AllPodsServe,
    Deploying,
    ReloadScheduled,
    DeploymentFailed,
    Pending,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RenderError {
    pub(super) phase: Phase,
    pub(super) since: Timestamp,
    pub(super) findings: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LastReconciliation {
    correlation: Correlation,
    at: Timestamp,
    cause: String,
    outcome: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    milliseconds: Option<f64>,
}

/// Findings by object. A finding without an object is listed under its file.
#[derive(Debug, Default, Serialize)]
#[serde(transparent)]
pub(super) struct ObjectsStatus(BTreeMap<String, Vec<ObjectFinding>>);

#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct ObjectFinding {
    severity: Severity,
    code: FindingCode,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<Arc<str>>,
    message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_step: Option<String>,
}

// === impl ConfigStatus ===

impl ConfigStatus {
    pub(super) fn new(config: Arc<str>, now: Timestamp) -> Self {
        let accepted = Condition {
            status: ConditionStatus::True,
            reason: ConditionReason::LoadGatePassed,
            message: "the configuration passed the load gate".to_owned(),
            since: now,
        };
        let validated = Condition {
            status: ConditionStatus::Unknown,
            reason: ConditionReason::Pending,
            message: "no render has been checked yet".to_owned(),
            since: now,
        };
        let deployed = Condition {
            message: NOT_RENDERED.to_owned(),
            ..validated.clone()
        };
        Self {
            config,
            accepted,
            validated,
            deployed,
            observed_plan: None,
            last_reconciliation: None,
            render_error: None,
        }
    }
}

// === impl Condition ===

impl Condition {
    pub(super) fn is_failure(&self) -> bool {
        matches!(self.reason, ConditionReason::DeploymentFailed)
    }

    pub(super) fn accepted(warnings: &[Finding], previous: &Self, now: Timestamp) -> Self {
        let message = match warnings {
            [] => "the configuration passed the load gate".to_owned(),
            warnings => {
                format!(
                    "the configuration passed the load gate, with warnings: {}",
                    haptic_util::join(warnings, "; ")
                )
            }
        };
        Self::new(
            ConditionStatus::True,
            ConditionReason::LoadGatePassed,
            message,
            previous,
            now,
        )
    }

    pub(super) fn rejected(findings: &[Finding], previous: &Self, now: Timestamp) -> Self {
        let message = format!(
            "the configuration was rejected, and the previous one stays active: {}",
            haptic_util::join(findings, "; ")
        );
        Self::new(
            ConditionStatus::False,
            ConditionReason::LoadGateFailed,
            message,
            previous,
            now,
        )
    }

    pub(super) fn from_gate_outcome(
        outcome: &GateOutcome,
        gate_findings: &[Finding],
        previous: &Self,
        now: Timestamp,
    ) -> Self {
        let plan = outcome.plan.0.short();
        let (status, reason, message) = match &outcome.verdict {
            GateVerdict::Passed => {
                let builds = outcome.checked_by.join(", ");
                let message = format!("HAProxy {builds} accepts plan {plan}");
                (ConditionStatus::True, ConditionReason::ValidationSucceeded, message)
            }
            GateVerdict::Rejected { .. } => {
                let message = format!(
                    "HAProxy rejects plan {plan}: {}",
                    haptic_util::join(gate_findings, "; ")
                );
                (
                    ConditionStatus::False,
                    ConditionReason::HAProxyValidationFailed,
                    message,
                )
            }
            GateVerdict::Unfinished { reason } => (
                ConditionStatus::Unknown,
                ConditionReason::CheckUnfinished,
                reason.to_string(),
            ),
            GateVerdict::Unknown { reason } => (
                ConditionStatus::Unknown,
                ConditionReason::NoCheckerForVersion,
                reason.to_string(),
            ),
        };
        Self::new(status, reason, message, previous, now)
    }

    /// Withdraws a pass that was about an earlier render.
    pub(super) fn unchecked(&self, now: Timestamp) -> Self {
        if self.status != ConditionStatus::True {
            return self.clone();
        }
        self.pending("the newest render has not had a full check yet".to_owned(), now)
    }

    /// Returns the successor of this condition that has no result yet.
    pub(super) fn pending(&self, message: String, now: Timestamp) -> Self {
        Self::new(ConditionStatus::Unknown, ConditionReason::Pending, message, self, now)
    }

    /// Compares the newest render with the last report of every pod.
    pub(super) fn deployed(
        newest: Option<PlanId>,
        pods: &BTreeMap<Arc<str>, PodStatus>,
        previous: &Self,
        now: Timestamp,
    ) -> Self {
        let Some(newest) = newest else {
            return Self::new(
                ConditionStatus::Unknown,
                ConditionReason::Pending,
                NOT_RENDERED.to_owned(),
                previous,
                now,
            );
        };
        let behind = pods
            .values()
            .find(|pod| pod.outcome != PodOutcome::Serving || pod.running_plan != Some(newest));
        let (status, reason, message) = match behind.map(|pod| pod.outcome) {
            // An identity provider's outage is no failure of the deployment.
            None if pods
                .values()
                .any(|pod| pod.failed_checks.iter().any(|check| !check.code.is_fetch())) =>
            {
                (
                    ConditionStatus::False,
                    ConditionReason::DeploymentFailed,
                    "HAProxy runs the newest render, except for some checks; see objects.yaml",
                )
            }
            None if !pods.is_empty() => (
                ConditionStatus::True,
                ConditionReason::AllPodsServe,
                "HAProxy runs the newest render",
            ),
            Some(PodOutcome::Failed) => (
                ConditionStatus::False,
                ConditionReason::DeploymentFailed,
                "the last deployment failed; see pods.yaml",
            ),
            Some(PodOutcome::Scheduled) => (
                ConditionStatus::False,
                ConditionReason::ReloadScheduled,
                "the newest render is waiting for a scheduled reload",
            ),
            Some(PodOutcome::Serving) | None => (
                ConditionStatus::False,
                ConditionReason::Deploying,
                "HAProxy does not run the newest render yet",
            ),
        };
        Self::new(status, reason, message.to_owned(), previous, now)
    }

    fn new(status: ConditionStatus, reason: ConditionReason, message: String, previous: &Self, now: Timestamp) -> Self {
        let since = if previous.status == status { previous.since } else { now };
        Self {
            status,
            reason,
            message,
            since,
        }
    }
}

// === impl LastReconciliation ===

impl LastReconciliation {
    pub(super) fn completed(
        correlation: Correlation,
        trigger: &Trigger,
        reports: &[PodReport],
        duration: Duration,
        at: Timestamp,
    ) -> Self {
        let has_failed = reports.iter().any(|report| report.outcome == PodOutcome::Failed);
        let outcome = if has_failed { "failed to deploy" } else { "completed" };
        Self {
            correlation,
            at,
            cause: trigger.to_string(),
            outcome: outcome.to_owned(),
            milliseconds: Some((duration.as_secs_f64() * 1e4).round() / 10.0),
        }
    }

    pub(super) fn failed(correlation: Correlation, trigger: &Trigger, phase: Phase, at: Timestamp) -> Self {
        let outcome = format!("failed in phase {phase}");
        Self {
            correlation,
            at,
            cause: trigger.to_string(),
            outcome,
            milliseconds: None,
        }
    }
}

// === impl ObjectsStatus ===

impl ObjectsStatus {
    pub(super) fn from_findings<'a>(findings: impl Iterator<Item = &'a Finding>) -> Self {
        let mut objects = Self::default();
        for finding in findings {
            let key = match (&finding.object, &finding.location) {
                (Some(object), _) => object.to_string(),
                (None, Some(location)) => location.file.to_string(),
                (None, None) => "configuration".to_owned(),
            };
            let entry = ObjectFinding {
                severity: finding.severity,
                code: finding.code,
                reason: finding.reason.clone(),
                message: finding.message.clone(),
                at: finding.location.as_ref().map(ToString::to_string),
                next_step: finding.hint.clone(),
            };
            let known = objects.0.entry(key).or_default();
            if !known.contains(&entry) {
                known.push(entry);
            }
        }
        objects
    }
}
