//! Writes large patched files after the response to an apply, so that its duration does not depend on their size.
//!
//! The patches are stored before the operations, and the task does nothing else until the files are in place. The record
//! shows an unfinished write meanwhile. After a crash the agent completes it from the patches, and an earlier release
//! restores the previous set.

use std::{collections::BTreeMap, fs, path::PathBuf, time::Duration};

use bytes::Bytes;
use haptic_agent_api::{ApplyBody, ApplyManifest};
use haptic_model::{FilePath, Op};
use haptic_util::ErrorChain;
use tokio_util::sync::CancellationToken;
use tracing::error;

use crate::{
    AgentError, ApplyStep,
    engine::AgentTask,
    record::{KnownSet, Step},
    tree::{Changes, write_file},
};

/// The minimum size for a late write. Smaller writes take only a millisecond or two.
const MIN_BYTES: usize = 1 << 20;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The part of an apply that is written after its operations.
pub(super) struct LateWrite {
    pub(super) changes: Changes,
    target: KnownSet,
}

// === impl AgentTask ===

impl AgentTask {
    /// Takes the files out of `changes` that can be written after the response, if that is worthwhile, and stores their
    /// patches.
    pub(super) fn split_late_write(
        &self,
        manifest: &ApplyManifest,
        parts: &BTreeMap<FilePath, Bytes>,
        changes: &mut Changes,
        target: KnownSet,
    ) -> Option<LateWrite> {
        // These operations, the maps of old workers and a promotion need the files.
        if manifest
            .ops
            .iter()
            .any(|op| matches!(op, Op::MapReplace { .. } | Op::PatternReplace { .. }))
            || ((manifest.guards.restricts || self.queued_guards.restricts) && !self.old_workers.is_empty())
            || manifest.validated_plan == Some(manifest.plan_id)
        {
            return None;
        }
        let mut late = changes.split_patched(|bytes| bytes >= MIN_BYTES && self.tree.has_space(bytes))?;
        let patches = late
            .written
            .iter()
            .filter_map(|written| Some((written.path.clone(), parts.get(&written.path)?.clone())));
        let (paths, patches): (Vec<_>, Vec<_>) = patches.unzip();
        let body = ApplyBody::encode(
            &ApplyManifest {
                parts: paths,
                ..manifest.clone()
            },
            &patches,
        );
        if body.is_ok_and(|body| write_file(&self.patches_path(), 0o600, &body.into()).is_ok()) {
            return Some(LateWrite { changes: late, target });
        }
        changes.written.append(&mut late.written);
        None
    }

    /// Moves the files into place.
    pub(super) async fn write_late(&mut self, late: &LateWrite) -> Result<(), AgentError> {
        // On another thread, so that this one can send the response.
        let staged = tokio::task::spawn_blocking(self.tree.stage_job(&late.changes)).await;
        staged.unwrap_or(Err(AgentError::Stopped))?;
        self.put(&late.changes)?;
        self.at(ApplyStep::ConfigRenamed)?;
        let _ = fs::remove_file(self.patches_path());
        Ok(())
    }

    /// Writes the files of an acknowledged apply, and commits it. An error is retried until `shutdown`, because restoring
    /// the previous set would undo the change.
    pub(super) async fn finish_late_write(&mut self, shutdown: &CancellationToken) -> Result<(), AgentError> {
        let Some(late) = self.late_write.take() else {
            return Ok(());
        };
        self.at(ApplyStep::Acknowledged)?;
        while let Err(error) = self.write_late(&late).await {
            if error.is_simulated_crash() {
                return Err(error);
            }
            error!(error = %ErrorChain(&error), "failed to write the files of an acknowledged apply; retrying");
            if shutdown
                .run_until_cancelled(tokio::time::sleep(RETRY_DELAY))
                .await
                .is_none()
            {
                return Ok(());
            }
        }
        self.commit_runtime(late.target)
    }

    /// Writes the files of an apply whose operations a previous agent may have run. The caller finds the result in the
    /// tree.
    pub(super) fn recover_late_write(&mut self) -> Result<(), AgentError> {
        let stored = fs::read(self.patches_path())
            .ok()
            .and_then(|body| ApplyBody::decode(body.into()).ok());
        if let Some(ApplyBody { manifest, parts }) = stored
            && matches!(self.record.step, Step::Writing { target } if target.plan == manifest.plan_id)
            && let Ok(changes) = self.tree.compare(&manifest, &parts)
            && changes
                .written
                .iter()
                .all(|written| self.record.undo.entries.contains_key(&written.path))
            && changes.removed.is_empty()
        {
            self.tree.stage(&changes)?;
            self.put(&changes)?;
        }
        let _ = fs::remove_file(self.patches_path());
        Ok(())
    }

    fn patches_path(&self) -> PathBuf {
        self.config.state_dir.join("patches.apply")
    }
}
