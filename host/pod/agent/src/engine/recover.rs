//! Startup recovery from the state that a previous agent left: an interrupted apply, a running HAProxy, or nothing.

use tracing::{info, warn};

use crate::{
    AgentError,
    engine::{AgentTask, identity},
    record::Step,
};

/// Whether the worker must load the set on disk before its plan is known again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LoadRequirement {
    Needed,
    NotNeeded,
}

// === impl AgentTask ===

impl AgentTask {
    /// Brings the tree to either the old or the new set, and ensures that HAProxy runs it.
    pub(crate) async fn recover(&mut self) -> Result<(), AgentError> {
        let mut load = self.recover_tree()?;
        self.set_running(self.launch.adopt().await);
        let Some(running) = self.running else {
            return self.restart().await;
        };
        info!(
            master = running.master.pid,
            worker = running.worker.pid,
            "adopted a running HAProxy"
        );
        self.attach_output(running)?;
        let password_socket = self.serve_passwords();
        if self.record.worker != Some(identity(running.worker))
            || self.record.worker_ahead
            || self.is_worker_draining().await
            || self.has_outdated_variables(password_socket.as_deref()).await
            || self.has_outdated_engine().await
        {
            load = LoadRequirement::Needed;
        }
        if load == LoadRequirement::NotNeeded && !self.record.reload_pending {
            self.refresh_inventory().await;
            return Ok(());
        }
        if !self.has_config() {
            self.refresh_inventory().await;
            return Ok(());
        }
        self.record.worker_ahead = true;
        self.replace_worker().await
    }

    fn recover_tree(&mut self) -> Result<LoadRequirement, AgentError> {
        self.recover_late_write()?;
        match self.record.step {
            Step::Writing { target } if self.tree.has_digest(target.tree) => {
                info!("an apply was interrupted after all files were written; keeping the new file set");
                self.record.applied = Some(target);
                self.record.step = Step::Idle;
                self.save();
                Ok(LoadRequirement::Needed)
            }
            Step::Writing { .. } => {
                info!("an apply was interrupted while writing files; restoring the previous file set");
                self.restore_previous()?;
                Ok(LoadRequirement::NotNeeded)
            }
            Step::Restoring { lkg } => {
                self.finish_restore(lkg)?;
                Ok(LoadRequirement::Needed)
            }
            Step::Idle => {
                if self
                    .record
                    .applied
                    .is_some_and(|applied| !self.tree.has_digest(applied.tree))
                {
                    warn!("the files on disk differ from the recorded state; the applied plan is unknown");
                    self.record.applied = None;
                    self.record.running = None;
                    self.save();
                }
                Ok(LoadRequirement::NotNeeded)
            }
        }
    }
}
