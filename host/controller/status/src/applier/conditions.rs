//! Builds the conditions of the configuration object. They never name plans, so a change that is deployed normally
//! leaves them unchanged.

use std::collections::BTreeSet;

use haptic_api::{
    ConditionStatus::{False, True, Unknown},
    ConfigConditionType as Kind, ConfigReason as Reason,
};
use haptic_model::Finding;
use haptic_pipeline::{attribution::without_rendered_location, execute::Phase};
use haptic_stages::events::GateVerdict;

use crate::{
    applier::inputs::StatusInputs,
    condition::ConditionDraft,
    config_state::ConfigState,
    rollout::{OutOfSyncPod, OutOfSyncReason, RolloutState},
};

/// Maximum number of findings or pods named in one message. The rest are counted.
const MAX_NAMED: usize = 5;

pub fn accepted(config_state: &ConfigState) -> ConditionDraft {
    let serving = config_state.active.as_ref();
    if let Some(rejected) = config_state.current_rejection() {
        let generation = rejected.generation;
        let verdict = match config_state.active_generation() {
            Some(active) if active == generation => {
                "a change of a library or plugin was rejected, their previous versions stay active".to_owned()
            }
            Some(active) => format!("generation {generation} was rejected, generation {active} stays active"),
            None if serving.is_some() => {
                format!("generation {generation} was rejected, the configuration of the previous object stays active")
            }
            None => format!("generation {generation} was rejected, no configuration is active"),
        };
        let message = format!("{verdict}: {}", summarize(&rejected.findings));
        return ConditionDraft::new(
            Kind::Accepted,
            False,
            Reason::from_rejection(&rejected.findings),
            message,
            Some(rejected.generation),
        );
    }
    match serving.filter(|_| config_state.active_generation().is_some()) {
        Some(serving) if serving.warnings.is_empty() => {
            let message = "the configuration passed the load gate";
            ConditionDraft::new(
                Kind::Accepted,
                True,
                Reason::Accepted,
                message,
                Some(serving.generation),
            )
        }
        Some(serving) => {
            let message = format!(
                "the configuration passed the load gate, with warnings: {}",
                summarize(&serving.warnings)
            );
            ConditionDraft::new(
                Kind::Accepted,
                True,
                Reason::AcceptedWithWarnings,
                message,
                Some(serving.generation),
            )
        }
        None => ConditionDraft::pending(
            Kind::Accepted,
            Reason::Pending,
            "the load gate has not validated the configuration yet",
            None,
        ),
    }
}

pub(super) fn validated(inputs: &StatusInputs, gate: Gate, generation: Option<i64>) -> ConditionDraft {
    let draft =
        |status, reason, message: String| ConditionDraft::new(Kind::Validated, status, reason, message, generation);
    if let Some(error) = &inputs.failed {
        let reason = match error.phase {
            Phase::Render => Reason::RenderFailed,
            Phase::Auxiliary | Phase::External => Reason::ValidatorRefused,
            Phase::Semantic => Reason::HAProxyValidationFailed,
        };
        let message = format!(
            "the latest input failed in the {} phase, so nothing new is deployed: {}",
            error.phase,
            summarize(&error.findings)
        );
        return draft(False, reason, message);
    }
    if gate == Gate::Off {
        let message = "renderGate.enabled is false, so renders are deployed without a haproxy -c check";
        return draft(Unknown, Reason::CheckDisabled, message.to_owned());
    }
    match inputs.gate_outcome.as_ref().map(|outcome| (outcome, &outcome.verdict)) {
        None => ConditionDraft::pending(
            Kind::Validated,
            Reason::Pending,
            "no render has been checked yet",
            generation,
        ),
        // The full configuration check of a small output follows within about a second, so waiting for it causes no
        // write.
        Some((outcome, GateVerdict::Passed))
            if inputs
                .newest
                .as_ref()
                .is_some_and(|newest| newest.plan() != outcome.plan && newest.is_large()) =>
        {
            draft(
                Unknown,
                Reason::Pending,
                "the latest render has not had a full check yet".to_owned(),
            )
        }
        Some((outcome, GateVerdict::Passed)) => {
            let builds = outcome.checked_by.join(", ");
            draft(
                True,
                Reason::ValidationSucceeded,
                format!("HAProxy {builds} accepts the last render that it checked"),
            )
        }
        Some((_, GateVerdict::Rejected { findings })) => {
            let message = format!(
                "HAProxy rejects the latest render, so no pod loads it: {}",
                summarize(findings)
            );
            draft(False, Reason::HAProxyValidationFailed, message)
        }
        Some((_, GateVerdict::Unfinished { reason })) => draft(Unknown, Reason::CheckUnfinished, reason.to_string()),
        Some((_, GateVerdict::Unknown { reason })) => draft(Unknown, Reason::NoCheckerForVersion, reason.to_string()),
    }
}

/// Whether the render gate is enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Gate {
    On,
    Off,
}

pub(super) fn deployed(inputs: &StatusInputs, generation: Option<i64>) -> ConditionDraft {
    let rollout = rolled_out(inputs, generation);
    // The other reasons report failures, which matter more.
    let is_healthy = [Reason::AllPodsServe, Reason::Deploying, Reason::ReloadScheduled]
        .iter()
        .any(|reason| reason.to_string() == rollout.reason);
    match inputs
        .newest
        .as_ref()
        .and_then(|newest| newest.describe_deferred())
        .filter(|_| is_healthy)
    {
        Some(message) => ConditionDraft::new(Kind::Deployed, Unknown, Reason::Pending, message, generation),
        None => rollout,
    }
}

fn rolled_out(inputs: &StatusInputs, generation: Option<i64>) -> ConditionDraft {
    let draft =
        |status, reason, message: String| ConditionDraft::new(Kind::Deployed, status, reason, message, generation);
    let pending = |message| ConditionDraft::pending(Kind::Deployed, Reason::Pending, message, generation);
    let Some(newest) = &inputs.newest else {
        // A pending condition would leave the previous leader's `True` in place for as long as rendering fails.
        if inputs.failed.is_some() {
            let message = "this leader cannot render, so no change reaches the pods; see the Validated condition";
            return draft(False, Reason::RenderFailed, message.to_owned());
        }
        return pending("nothing has been rendered yet");
    };
    // An identity provider's outage is no failure of the deployment.
    let (keyless, failed_checks): (BTreeSet<_>, BTreeSet<_>) = inputs
        .rollout
        .failed_checks()
        .cloned()
        .partition(|finding| finding.code.is_fetch());
    let out_of_sync = match inputs.rollout.plan_state(newest.plan()) {
        RolloutState::Unknown => return pending("pod discovery has not finished yet"),
        RolloutState::NoPods => {
            let message = "no HAProxy pod found; next step: check that the pods are running in this object's namespace and \
                 that podSelector matches their labels";
            return draft(False, Reason::NoPods, message.to_owned());
        }
        RolloutState::InSync { .. } if !failed_checks.is_empty() => {
            let checks = summarize(&Vec::from_iter(failed_checks));
            let message = format!("the pods run the latest render, except for some checks: {checks}");
            return draft(False, Reason::DeploymentFailed, message);
        }
        RolloutState::InSync { .. } if !keyless.is_empty() => {
            let checks = summarize(&Vec::from_iter(keyless));
            let message = format!("the pods run the latest render, but some requests fail: {checks}");
            return draft(True, Reason::AllPodsServe, message);
        }
        RolloutState::InSync { pods: 1 } => {
            return draft(True, Reason::AllPodsServe, "the pod runs the latest render".to_owned());
        }
        RolloutState::InSync { pods } => {
            return draft(
                True,
                Reason::AllPodsServe,
                format!("all {pods} pods run the latest render"),
            );
        }
        RolloutState::OutOfSync(out_of_sync) => out_of_sync,
    };
    let rejected: Vec<_> = out_of_sync
        .iter()
        .filter(|out_of_sync| matches!(out_of_sync.reason, OutOfSyncReason::Rejected(_)))
        .collect();
    if !rejected.is_empty() {
        return draft(False, Reason::PodRejected, describe_pods(&rejected));
    }
    let failed: Vec<_> = out_of_sync
        .iter()
        .filter(|out_of_sync| matches!(out_of_sync.reason, OutOfSyncReason::Failed(_)))
        .collect();
    if !failed.is_empty() {
        let message = format!(
            "{}; next step: check `haptic agent state` and the agent's log in that pod; the deployment is retried \
             automatically",
            describe_pods(&failed)
        );
        return draft(False, Reason::DeploymentFailed, message);
    }
    let scheduled: Vec<_> = out_of_sync
        .iter()
        .filter(|out_of_sync| out_of_sync.reason == OutOfSyncReason::Scheduled)
        .collect();
    if scheduled.len() == out_of_sync.len() {
        let message = format!(
            "{}; reloads are rate-limited by deployment.minDeploymentInterval",
            describe_pods(&scheduled)
        );
        return draft(False, Reason::ReloadScheduled, message);
    }
    let unconfirmed: Vec<_> = out_of_sync
        .iter()
        .filter(|out_of_sync| out_of_sync.reason != OutOfSyncReason::Scheduled)
        .collect();
    draft(False, Reason::Deploying, describe_pods(&unconfirmed))
}

/// Returns the replacement for a `Deployed=True` that no leader maintains any more.
pub(super) fn deployed_without_leader() -> ConditionDraft {
    let message =
        "no controller is the leader, so the state of the pods is unknown; see the conditions Accepted and Degraded";
    ConditionDraft::new(Kind::Deployed, Unknown, Reason::Pending, message, None)
}

pub(super) fn failing_watches(state: &ConfigState, generation: Option<i64>) -> Option<ConditionDraft> {
    let message = (!state.watches.is_empty()).then(|| summarize(&state.watches))?;
    Some(ConditionDraft::new(
        Kind::Degraded,
        True,
        Reason::WatchFailing,
        message,
        generation,
    ))
}

pub(super) fn degraded(inputs: &StatusInputs, generation: Option<i64>) -> ConditionDraft {
    let failing = inputs.rollout.failing_pods();
    let Some(first) = failing.iter().find(|pod| !pod.has_responded).or(failing.first()) else {
        if let Some(draft) = failing_watches(&inputs.config_state, generation) {
            return draft;
        }
        if !inputs.rollout.has_discovered() {
            return ConditionDraft::pending(
                Kind::Degraded,
                Reason::Pending,
                "pod discovery has not finished yet",
                generation,
            );
        }
        return ConditionDraft::new(
            Kind::Degraded,
            False,
            Reason::AllPodsAnswer,
            "no pod is failing repeatedly",
            generation,
        );
    };
    let (reason, problem, step) = if first.has_responded {
        (Reason::PodFailing, "is failing repeatedly", "check its agent's log")
    } else {
        let step = "check that its agent is running, that the controller can reach the agent's port, and that both \
             certificates are signed by the same CA";
        (
            Reason::PodNeverAnswered,
            "has not responded since it was discovered",
            step,
        )
    };
    let more = match failing.len() - 1 {
        0 => String::new(),
        more => format!(" (and {more} more)"),
    };
    let message = format!("pod {} {problem}: {}{more}; next step: {step}", first.pod, first.error);
    ConditionDraft::new(Kind::Degraded, True, reason, message, generation)
}

/// Summarises findings without their rendered line numbers. The text must stay stable while the problem does, because
/// every change causes a write.
fn summarize(findings: &[Finding]) -> String {
    let without_line = |finding: &Finding| Finding {
        message: without_rendered_location(&finding.message).to_owned(),
        ..finding.clone()
    };
    let shown = haptic_util::join(findings.iter().take(MAX_NAMED).map(without_line), "; ");
    match findings.len().saturating_sub(MAX_NAMED) {
        0 => shown,
        more => format!("{shown}; and {more} more"),
    }
}

fn describe_pods(out_of_sync: &[&OutOfSyncPod]) -> String {
    let sentence = |out_of_sync: &&OutOfSyncPod| match &out_of_sync.reason {
        OutOfSyncReason::NoReport => format!("pod {} has not confirmed the latest render yet", out_of_sync.pod),
        OutOfSyncReason::Scheduled => {
            format!(
                "pod {} will load the latest render with its next reload",
                out_of_sync.pod
            )
        }
        OutOfSyncReason::AwaitsCertificate => format!(
            "pod {} is waiting for the kubelet to deliver its certificate",
            out_of_sync.pod
        ),
        OutOfSyncReason::Failed(error) => format!("pod {} does not run the latest render: {error}", out_of_sync.pod),
        OutOfSyncReason::Rejected(reason) => format!("pod {} receives no configuration: {reason}", out_of_sync.pod),
    };
    let mut sentences: Vec<_> = out_of_sync.iter().take(MAX_NAMED).map(sentence).collect();
    if out_of_sync.len() > MAX_NAMED {
        sentences.push(format!("and {} more", out_of_sync.len() - MAX_NAMED));
    }
    sentences.join("; ")
}

#[cfg(test)]
mod tests;
