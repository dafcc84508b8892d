//! The inputs of all status passes. Cheap to clone, and holds at most two renders.

use std::sync::Arc;

use haptic_model::Finding;
use haptic_pipeline::{clock::Timestamp, execute::PipelineError};
use haptic_plugin_loader::PluginState;
use haptic_stages::events::{Event, GateOutcome, GateVerdict, Render};
use tokio::time::Instant;

use crate::{
    config_state::ConfigState,
    fleet::RejectedPod,
    manifests::ManifestFindings,
    rollout::{Rollout, RolloutState},
};

#[derive(Clone, Debug, Default)]
pub(super) struct StatusInputs {
    pub(super) config_state: Arc<ConfigState>,
    pub(super) manifests: ManifestFindings,
    pub(super) plugins: Arc<Vec<PluginState>>,
    pub(super) rollout: Rollout,
    pub(super) newest: Option<Arc<Render>>,
    /// The newest render that every reachable pod acknowledged.
    pub(super) settled: Option<Arc<Render>>,
    /// Whether the last pod has gone, and no new one has acknowledged a render.
    pub(super) is_unserved: bool,
    /// Since when at least one pod has continuously been behind the newest render.
    out_of_sync_since: Option<Instant>,
    /// Why the newest input could not be rendered.
    pub(super) failed: Option<Arc<PipelineError>>,
    pub(super) gate_outcome: Option<Arc<GateOutcome>>,
    /// Findings about declared statuses that could not be written.
    pub(super) status_findings: Arc<[Finding]>,
    /// Findings about owned objects that could not be applied or pruned.
    pub(super) object_findings: Arc<[Finding]>,
    /// Findings about owned objects whose kind has left `ownedResources`.
    pub(super) abandoned_findings: Arc<[Finding]>,
    /// Increases when everything should be compared with the API server again.
    pub(super) resync_count: u64,
}

// === impl StatusInputs ===

impl StatusInputs {
    pub(super) fn apply_event(&mut self, event: Event, now: Timestamp) {
        match event {
            Event::HAProxyPodsDiscovered { pods, .. } => {
                self.rollout.discovered(&pods);
                self.settle(None);
            }
            Event::TemplateRendered { render, .. } => {
                self.newest = Some(render);
                self.failed = None;
                self.settle(None);
            }
            Event::ReconciliationFailed { error, .. } => self.failed = Some(error),
            // Verdicts are queued in separate slots, so an older one can arrive late.
            Event::RenderGateCompleted { outcome, .. }
                if self.gate_outcome.as_ref().is_none_or(|known| known.seq <= outcome.seq) =>
            {
                self.gate_outcome = Some(outcome);
            }
            Event::DeploymentCompleted { render, reports, .. } => {
                self.rollout.completed(&render, &reports, now);
                self.settle(Some(&render));
            }
            Event::DriftPreventionTriggered { .. } => self.resync_count += 1,
            _ => {}
        }
    }

    /// Records the pods that receive no configuration.
    pub(super) fn reject(&mut self, pods: Arc<[RejectedPod]>) {
        if self.rollout.reject(pods) {
            self.settle(None);
        }
    }

    /// Returns all current findings.
    pub(super) fn findings(&self) -> impl Iterator<Item = &Finding> {
        let rendered = self.newest.iter().flat_map(|newest| &newest.output.findings);
        let failed = self.failed.iter().flat_map(|error| &error.findings);
        let gate_findings = self.gate_outcome.iter().flat_map(|outcome| match &outcome.verdict {
            GateVerdict::Rejected { findings } => &findings[..],
            _ => &[],
        });
        let rejected = self
            .config_state
            .rejected
            .iter()
            .flat_map(|rejected| rejected.findings.iter());
        let ConfigState {
            credentials,
            certificates,
            watches,
            retention,
            ..
        } = &*self.config_state;
        let config_state = credentials
            .iter()
            .chain(certificates.iter())
            .chain(watches.iter())
            .chain(retention.iter());
        let writes = self
            .status_findings
            .iter()
            .chain(self.object_findings.iter())
            .chain(self.abandoned_findings.iter());
        self.manifests
            .all()
            .chain(rendered)
            .chain(self.rollout.failed_checks())
            .chain(writes)
            .chain(failed)
            .chain(gate_findings)
            .chain(rejected)
            .chain(config_state)
    }

    /// Returns since when a pod has been behind, or `None` if every pod runs the newest render.
    ///
    /// If renders arrive faster than the pods apply them, the fleet is never fully in sync. The start of the oldest
    /// render that a pod runs is used then.
    pub(super) fn behind_since(&self) -> Option<Instant> {
        self.out_of_sync_since
            .max(self.out_of_sync_since.and(self.rollout.current()))
    }

    pub(super) fn settle(&mut self, deployed: Option<&Arc<Render>>) {
        let rollout = self
            .newest
            .as_ref()
            .map(|newest| self.rollout.plan_state(newest.plan()));
        self.is_unserved |= rollout == Some(RolloutState::NoPods);
        self.out_of_sync_since = match rollout {
            Some(RolloutState::OutOfSync(_)) => self.out_of_sync_since.or_else(|| Some(Instant::now())),
            _ => None,
        };
        let settled = self
            .newest
            .iter()
            .chain(deployed)
            .find(|render| self.rollout.is_run_by_reachable_pods(render.plan()));
        if let Some(settled) =
            settled.filter(|render| self.settled.as_ref().is_none_or(|known| known.seq <= render.seq))
        {
            self.settled = Some(settled.clone());
            self.is_unserved = false;
        }
    }
}

#[cfg(test)]
mod tests;
