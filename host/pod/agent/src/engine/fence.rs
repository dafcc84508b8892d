//! Preconditions that an apply must meet before anything is written.

use haptic_agent_api::{ApplyManifest, ApplyMode, Conflict, ConflictReason, MAX_OPS, limits};
use haptic_model::FilePath;

use crate::{ApplyRejection, engine::AgentTask, record::Step};

/// Checks a request against the size limits, which do not depend on the agent's state.
pub(crate) fn check_limits(manifest: &ApplyManifest) -> Result<(), String> {
    if manifest.ops.len() > MAX_OPS || manifest.in_place_ops.len() > MAX_OPS {
        return Err(format!("more than {MAX_OPS} operations; request a reload instead"));
    }
    if manifest.delta.is_some() {
        // `fence_delta` checks the resulting set.
        return if manifest.files.is_empty() {
            Ok(())
        } else {
            Err("set either `files` or `delta`, not both".to_owned())
        };
    }
    limits::check_sizes(manifest.files.iter().map(|file| (&file.path, file.size))).map_err(|error| error.to_string())
}

// === impl AgentTask ===

impl AgentTask {
    /// Checks the leader epoch and then the expected plan. Call this before [`Self::fence_worker`].
    pub(crate) fn fence(&self, manifest: &ApplyManifest, mode: ApplyMode) -> Result<(), ApplyRejection> {
        let seen = self.record.token.leader_epoch;
        if manifest.token.leader_epoch < seen {
            let message = format!(
                "leader epoch {} is stale: the agent has already accepted epoch {seen}",
                manifest.token.leader_epoch
            );
            return Err(self.conflict(ConflictReason::StaleEpoch, message));
        }
        let applied = self.record.applied.map(|set| set.plan);
        match (manifest.expected_plan, applied) {
            (None, _) if mode == ApplyMode::Reload => {}
            (None, _) | (_, None) => {
                let message =
                    "the agent and the controller have no common baseline; send the full file set with mode reload"
                        .to_owned();
                return Err(self.conflict(ConflictReason::UnknownBaseline, message));
            }
            (Some(expected), Some(applied)) if expected != applied => {
                let message = format!(
                    "the applied plan is {}, but the request expected {}",
                    applied.0.short(),
                    expected.0.short()
                );
                return Err(self.conflict(ConflictReason::PrevMismatch, message));
            }
            (Some(_), Some(_)) => {}
        }
        Ok(())
    }

    /// Checks that a delta refers to the set on disk, and that the resulting set meets the limits.
    pub(crate) fn fence_delta(&self, manifest: &ApplyManifest) -> Result<(), ApplyRejection> {
        let Some(delta) = &manifest.delta else { return Ok(()) };
        let on_disk = self.record.applied.filter(|_| self.record.step == Step::Idle);
        if on_disk.is_none_or(|set| self.listing.set != Some(set) || manifest.expected_plan != Some(set.plan)) {
            let message = "the agent has no manifest that the delta can refer to; list the full file set".to_owned();
            return Err(self.conflict(ConflictReason::UnknownBaseline, message));
        }
        self.listing
            .check(delta)
            .map_err(|error| ApplyRejection::Invalid(error.to_string()))
    }

    /// Checks that the running worker is the one that the request expects.
    pub(crate) async fn fence_worker(&mut self, manifest: &ApplyManifest) -> Result<(), ApplyRejection> {
        let worker = self.observe_worker().await;
        if manifest.expected_worker.is_some() && manifest.expected_worker == worker {
            return Ok(());
        }
        let message = match worker {
            Some(worker) => format!("the running worker (pid {}) is not the expected one", worker.pid),
            None => "no HAProxy worker is responding".to_owned(),
        };
        Err(self.conflict(ConflictReason::WorkerMismatch, message))
    }

    pub(crate) fn conflict(&self, reason: ConflictReason, message: String) -> ApplyRejection {
        self.conflict_missing(reason, message, Vec::new())
    }

    pub(crate) fn conflict_missing(
        &self,
        reason: ConflictReason,
        message: String,
        missing: Vec<FilePath>,
    ) -> ApplyRejection {
        ApplyRejection::Conflict(Box::new(Conflict {
            missing,
            ..self.new_conflict(reason, message)
        }))
    }

    pub(crate) fn new_conflict(&self, reason: ConflictReason, message: String) -> Conflict {
        let state = Box::new(self.state(false));
        Conflict {
            reason,
            message,
            missing: Vec::new(),
            missing_modules: Vec::new(),
            state,
        }
    }
}
