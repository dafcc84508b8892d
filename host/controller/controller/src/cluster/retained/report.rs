//! Reports the outcome of a recovery in the log and as an Event on the configuration object.

use haptic_kubernetes::kinds::{CONFIG, EVENT, to_json};
use haptic_model::{Digest, PlanId};
use haptic_status::{applier::Reporter, config_state::ConfigOwner, event::Warning};
use k8s_openapi::api::core::v1::ObjectReference;

use crate::cluster::{context::ProcessContext, retained::recovery::Unavailable};

pub(super) enum RecoveryOutcome<'a> {
    Active { pod: &'a str, plan: PlanId },
    Unavailable(&'a Unavailable),
}

/// Suppresses repeated reports of the same outcome.
#[derive(Default)]
pub(super) struct Reports {
    last: String,
}

impl Reports {
    pub(super) async fn send(&mut self, shared: &ProcessContext, owner: &ConfigOwner, outcome: RecoveryOutcome<'_>) {
        let (reason, summary) = match outcome {
            RecoveryOutcome::Active { pod, plan } => (
                "RetainedConfigActive",
                format!("pod {pod} runs the retained plan {}", plan.0.short()),
            ),
            RecoveryOutcome::Unavailable(cause) => (
                "RetainedConfigUnavailable",
                format!("new pods cannot get the retained configuration: {cause}"),
            ),
        };
        if self.last == summary {
            return;
        }
        let note = format!(
            "{summary}; next step: fix the error in the Accepted or Validated condition, so that rendering resumes"
        );
        self.last = summary;
        tracing::warn!(target: "haptic::config", reason, "{note}");

        // The name is the same on every replica, so they do not report one outcome twice.
        let prefix = owner.name[..owner.name.floor_char_boundary(200)].trim_end_matches(['.', '-']);
        let name = format!(
            "{prefix}.haptic-{}",
            Digest::compute(format!("{} {note}", owner.uid).as_bytes()).short()
        );
        let reporter = Reporter::new(&shared.identity);
        let warning = Warning {
            name: &name,
            namespace: &owner.namespace,
            controller: &reporter.controller,
            instance: &reporter.instance,
            action: "Recover",
            reason,
            note: &note,
            regarding: ObjectReference {
                api_version: Some(CONFIG.api_version.to_owned()),
                kind: Some(CONFIG.name.to_owned()),
                namespace: Some(owner.namespace.to_string()),
                name: Some(owner.name.to_string()),
                uid: Some(owner.uid.to_string()),
                ..ObjectReference::default()
            },
        };
        let event = to_json(&warning.into_event(shared.clock.timestamp()));
        match EVENT.objects(&shared.api, &owner.namespace).create(&event).await {
            Err(error) if !error.is_conflict() => tracing::warn!(%error, reason, "cannot create the Event"),
            _ => {}
        }
    }
}
