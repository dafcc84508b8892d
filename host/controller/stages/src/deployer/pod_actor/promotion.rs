//! Promotes a plan that passed the render gate to the pod's last known good plan.

use haptic_model::{Mode, PlanId};

use crate::{
    agent::ApplyResponse,
    deployer::{
        baseline::PodBaseline,
        inbox::Validated,
        pod_actor::{PodActor, state::PodEvent},
        request,
    },
};

impl PodActor {
    /// Returns the validated plan that the agent has not received yet.
    fn due_promotion(&self) -> Option<PlanId> {
        let (baseline, _) = self.baseline.as_ref().zip(self.state.last())?;
        let plan = validated_plan(self.state.validated(), baseline)?;
        let was_run = baseline.applied == Some(plan) || self.state.ran_validated();
        let is_new = baseline.last_known_good != Some(plan) && self.sent_promotion != Some(plan);
        (was_run && is_new && !baseline.reload_pending).then_some(plan)
    }

    pub(super) fn schedule_promotion(&mut self) {
        if self.due_promotion().is_some() {
            self.record(PodEvent::PromotionDue);
        }
    }

    /// Sends the promotion in a no-op apply, for when no other apply is queued to carry it.
    pub(super) async fn send_promotion(&mut self) {
        let Some(plan) = self.due_promotion() else { return };
        let (Some(baseline), Some(last)) = (&mut self.baseline, self.state.last()) else {
            return;
        };
        let Some(document) = baseline.plans().find(|document| Some(document.id) == baseline.applied) else {
            return;
        };
        let manifest = request::unchanged(document, baseline, last.token, Some(plan));
        let is_delta = manifest.delta.is_some();
        self.sent_promotion = Some(plan);
        match self.agent.apply(manifest, Vec::new()).await {
            Ok(ApplyResponse::Processed(result)) if result.ok && result.mode != Mode::Scheduled => {
                baseline.last_known_good = result.lkg_plan.or(baseline.last_known_good);
                self.update_plan_cache();
            }
            response => {
                tracing::debug!(pod = %self.pod.name, ?response, "failed to promote the plan; deploying again");
                if is_delta {
                    // A restarted agent rejects a delta, so the promotion is repeated with a complete manifest.
                    self.sent_promotion = None;
                }
                self.record(PodEvent::Diverged);
                self.invalidate_baseline();
            }
        }
    }
}

/// Returns the validated plan if the pod's own HAProxy version accepted it.
pub(super) fn validated_plan(validated: Option<&Validated>, baseline: &PodBaseline) -> Option<PlanId> {
    validated
        .filter(|validated| validated.versions.contains(&baseline.haproxy))
        .map(|validated| validated.render.plan())
}
