//! Writes large patched files after the response to an apply, so that its duration does not depend on their size.
//!
//! The patches are stored before the response, and the task does nothing else until the files are in place. The record
//! shows an unfinished write meanwhile. After a crash the agent completes it from the patches, and an earlier release
//! restores the previous set.

use std::{collections::BTreeMap, fs, path::PathBuf};

use bytes::Bytes;
use haptic_agent_api::{ApplyBody, ApplyManifest};
use haptic_model::{FilePath, Op};
use haptic_util::ErrorChain;
use tracing::warn;

use crate::{
    AgentError, ApplyStep,
    engine::AgentTask,
    record::{KnownSet, Step},
    tree::{Changes, write_file},
};

/// Fewer bytes are written in a millisecond or two.
const MIN_BYTES: usize = 1 << 20;

/// The part of an apply that is written after its operations.
pub(super) struct LateWrite {
    pub(super) changes: Changes,
    target: KnownSet,
    /// An apply body with the patches.
    body: Bytes,
}

// === impl AgentTask ===

impl AgentTask {
    /// Takes the files out of `changes` that can be written after the operations, if that is worthwhile.
    pub(super) fn split_late_write(
        &self,
        manifest: &ApplyManifest,
        parts: &BTreeMap<FilePath, Bytes>,
        changes: &mut Changes,
        target: KnownSet,
    ) -> Option<LateWrite> {
        if manifest.ops.iter().any(|op| matches!(op, Op::MapReplace { .. } | Op::PatternReplace { .. })) {
            return None;
        }
        let mut late = changes.split_patched(|bytes| bytes >= MIN_BYTES && self.tree.has_space(bytes))?;
        let patches = late.written.iter().filter_map(|it| Some((it.path.clone(), parts.get(&it.path)?.clone())));
        let (paths, patches): (Vec<_>, Vec<_>) = patches.unzip();
        let Ok(body) = ApplyBody::encode(&ApplyManifest { parts: paths, ..manifest.clone() }, &patches) else {
            changes.written.append(&mut late.written);
            return None;
        };
        Some(LateWrite { changes: late, target, body })
    }

    /// Stores the patches if the files can wait until after the response, and returns whether they can.
    pub(super) fn store_late_write(&self, manifest: &ApplyManifest, late: &LateWrite) -> bool {
        // Old workers are updated from the files, and a promotion requires them.
        let updates_old_workers = self.queued_guards.restricts && !self.old_workers.is_empty();
        !updates_old_workers
            && manifest.validated_plan != Some(manifest.plan_id)
            && write_file(&self.patches_path(), 0o600, &late.body.clone().into()).is_ok()
    }

    /// Moves the files into place. If that fails, the worker returns to the previous set.
    pub(super) async fn write_late(&mut self, late: &LateWrite) -> Result<(), AgentError> {
        // On another thread, so that this one can send the response.
        let staged = tokio::task::spawn_blocking(self.tree.stage_job(&late.changes)).await;
        let staged = staged.unwrap_or(Err(AgentError::Stopped));
        let written = staged.and_then(|()| self.put(&late.changes)).and_then(|()| self.at(ApplyStep::ConfigRenamed));
        if let Err(error) = &written
            && !error.is_simulated_crash()
        {
            warn!(error = %ErrorChain(error), "failed to write the file set; restoring the previous one");
            self.roll_back().await?;
        }
        written
    }

    /// Writes the files of an acknowledged apply, and commits it.
    pub(super) async fn finish_late_write(&mut self) -> Result<(), AgentError> {
        let Some(late) = self.late_write.take() else { return Ok(()) };
        self.at(ApplyStep::Acknowledged)?;
        match self.write_late(&late).await.and_then(|()| self.commit_runtime(late.target)) {
            Err(error) if error.is_simulated_crash() => return Err(error),
            Err(error) => warn!(error = %ErrorChain(&error), "failed to complete an acknowledged apply"),
            Ok(()) => {}
        }
        let _ = fs::remove_file(self.patches_path());
        Ok(())
    }

    /// Writes the files of an apply that a previous agent acknowledged. The caller finds the result in the tree.
    pub(super) fn recover_late_write(&mut self) {
        let stored = fs::read(self.patches_path()).ok().and_then(|body| ApplyBody::decode(body.into()).ok());
        if let Some(ApplyBody { manifest, parts }) = stored
            && matches!(self.record.step, Step::Writing { target } if target.plan == manifest.plan_id)
            && let Ok(changes) = self.tree.compare(&manifest, &parts)
            && changes.written.iter().all(|written| self.record.undo.entries.contains_key(&written.path))
            && changes.removed.is_empty()
            && let Err(error) = self.tree.stage(&changes).and_then(|()| self.put(&changes))
        {
            warn!(error = %ErrorChain(&error), "failed to complete an acknowledged apply");
        }
        let _ = fs::remove_file(self.patches_path());
    }

    fn patches_path(&self) -> PathBuf {
        self.config.state_dir.join("patches.apply")
    }
}
