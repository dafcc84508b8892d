//! Tracks the last reported state of each pod for the fleet gauges.

use std::{collections::BTreeMap, sync::Arc};

use haptic_model::PlanId;

use crate::pod::{Pod, PodOutcome, PodReport};

/// The state of the most recently discovered pods.
#[derive(Debug, Default)]
pub(super) struct FleetState {
    pods: BTreeMap<Arc<str>, PodState>,
    newest: Option<PlanId>,
}

#[derive(Debug, Default)]
struct PodState {
    uid: Arc<str>,
    running_plan: Option<PlanId>,
    failures: u64,
}

// === impl FleetState ===

impl FleetState {
    /// Updates the set of pods and returns those that are gone. A pod recreated under the same name is reset.
    pub(super) fn discovered(&mut self, pods: &[Pod]) -> Vec<Arc<str>> {
        let gone: Vec<_> = self
            .pods
            .keys()
            .filter(|name| pods.iter().all(|pod| pod.name != **name))
            .cloned()
            .collect();
        for name in &gone {
            self.pods.remove(name);
        }
        for pod in pods {
            let state = self.pods.entry(pod.name.clone()).or_default();
            if state.uid != pod.uid {
                *state = PodState {
                    uid: pod.uid.clone(),
                    ..PodState::default()
                };
            }
        }
        gone
    }

    pub(super) fn rendered(&mut self, plan: PlanId) {
        self.newest = Some(plan);
    }

    /// Records a report. One that arrives before its pod is discovered is ignored, and the next one counts.
    pub(super) fn reported(&mut self, report: &PodReport) {
        let Some(state) = self.pods.get_mut(&report.pod) else {
            return;
        };
        if report.outcome == PodOutcome::Failed {
            state.failures += 1;
        } else {
            state.failures = 0;
        }
        if report.outcome == PodOutcome::Serving {
            state.running_plan = Some(report.plan);
        }
    }

    pub(super) fn size(&self) -> usize {
        self.pods.len()
    }

    pub(super) fn converged(&self) -> usize {
        self.pods
            .values()
            .filter(|pod| pod.running_plan.is_some() && pod.running_plan == self.newest)
            .count()
    }

    pub(super) fn max_failures(&self) -> u64 {
        self.pods.values().map(|pod| pod.failures).max().unwrap_or(0)
    }
}
