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

/// A validated plan, and whether it was the applied plan when the agent received it. Older agents promote only the
/// applied plan, so the same plan is offered again once it is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Promotion {
    plan: PlanId,
    is_applied: bool,
}

// === impl PodActor ===

impl PodActor {
    /// Returns the promotion that the agent has not received yet.
    fn due_promotion(&self) -> Option<Promotion> {
        let (baseline, _) = self.baseline.as_ref().zip(self.state.last())?;
        let promotion = Promotion::between(validated_plan(self.state.validated(), baseline), baseline)?;
        let was_run = promotion.is_applied || self.state.ran_validated();
        let is_new = baseline.last_known_good != Some(promotion.plan) && self.sent_promotion != Some(promotion);
        (was_run && is_new && !baseline.reload_pending).then_some(promotion)
    }

    pub(super) fn schedule_promotion(&mut self) {
        if self.due_promotion().is_some() {
            self.record(PodEvent::PromotionDue);
        }
    }

    /// Sends the promotion in a no-op apply, for when no other apply is queued to carry it.
    pub(super) async fn send_promotion(&mut self) {
        let Some(promotion) = self.due_promotion() else { return };
        let (Some(baseline), Some(last)) = (&mut self.baseline, self.state.last()) else { return };
        let Some(document) = baseline.plans().find(|document| Some(document.id) == baseline.applied) else { return };
        let manifest = request::unchanged(document, baseline, last.token, Some(promotion.plan));
        let is_delta = manifest.delta.is_some();
        self.sent_promotion = Some(promotion);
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

// === impl Promotion ===

impl Promotion {
    pub(super) fn between(validated: Option<PlanId>, baseline: &PodBaseline) -> Option<Self> {
        Some(Self { plan: validated?, is_applied: baseline.applied == validated })
    }
}

/// Returns the validated plan if the pod's own HAProxy version accepted it.
pub(super) fn validated_plan(validated: Option<&Validated>, baseline: &PodBaseline) -> Option<PlanId> {
    validated
        .filter(|validated| validated.versions.contains(&baseline.haproxy))
        .map(|validated| validated.render.plan())
}
