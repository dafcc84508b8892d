//! Loads a file set into HAProxy, and records the result.

use haptic_haproxy::process::{ReloadError, Running, StartError, is_rejection};
use haptic_model::{Mode, PlanId};
use haptic_util::ErrorChain;
use rustix::process::Signal;
use tokio::time::Instant;
use tracing::warn;

use crate::{
    AgentError, ApplyStep,
    engine::{AgentTask, identity, old_workers::LimitTrigger},
    metrics::{LoadOutcome, Stage},
    record::{KnownSet, Step},
};

/// The reason why HAProxy did not load the files on disk.
#[derive(Debug)]
pub(crate) struct LoadError {
    pub(crate) output: String,
    /// Whether the files are the cause, rather than a busy port, a timeout or the like.
    pub(crate) is_rejection: bool,
}

// === impl LoadError ===

impl LoadError {
    fn from_haproxy(output: String) -> Self {
        Self {
            is_rejection: is_rejection(&output),
            output,
        }
    }

    fn other(output: String) -> Self {
        Self {
            output,
            is_rejection: false,
        }
    }
}

// === impl AgentTask ===

impl AgentTask {
    /// Loads the files on disk by reloading HAProxy, or by starting it if it is not running.
    pub(crate) async fn load(&mut self) -> Result<Result<(), LoadError>, AgentError> {
        self.at(ApplyStep::Reloading)?;
        self.await_restored_checks().await;
        let Some(before) = self.running.filter(|running| running.master.is_alive()) else {
            return self.start().await;
        };
        // A hung worker would keep its listeners through a reload, and with them a share of the connections.
        // A reload also inherits the sockets, so it cannot restore one that was deleted.
        let sockets = [self.launch.worker_socket(), self.launch.master_socket()];
        let has_sockets = sockets.iter().all(|socket| socket.try_exists().unwrap_or(true));
        if !has_sockets || !self.watchdog.ensure_responsive(before).await {
            self.set_running(None);
            return self.start().await;
        }
        if let Err(error) = self.write_settings().await {
            self.config.metrics.reloaded(LoadOutcome::Rejected);
            return Ok(Err(LoadError::other(ErrorChain(&error).to_string())));
        }
        self.limit_old_workers(LimitTrigger::BeforeReload).await;
        // A stopped master cannot reload.
        before.master.signal(Signal::CONT);
        let outcome = match self.master.reload(before.master).await {
            Ok(_) => Ok(()),
            Err(ReloadError::Rejected { output }) => Err(LoadError::from_haproxy(self.sensitive.output(&output))),
            // HAProxy exited without reporting a result, which says nothing about the files. A start tests them.
            Err(_) if !before.master.is_alive() => {
                self.set_running(None);
                return self.start().await;
            }
            Err(error) => {
                // The outcome is unknown, so check whether the worker was replaced.
                let changed = self.launch.adopt().await.is_some_and(|now| now.worker != before.worker);
                if changed {
                    Ok(())
                } else {
                    Err(LoadError::other(ErrorChain(&error).to_string()))
                }
            }
        };
        self.last_load = Some(Instant::now());
        if let Err(error) = outcome {
            self.config.metrics.reloaded(LoadOutcome::Rejected);
            if !before.master.is_alive() {
                self.set_running(None);
            }
            return Ok(Err(error));
        }
        let Some(running) = self.launch.adopt().await else {
            self.config.metrics.reloaded(LoadOutcome::Rejected);
            self.set_running(None);
            return Ok(Err(LoadError::other(
                "HAProxy accepted the reload but exited immediately".to_owned(),
            )));
        };
        self.reloads += 1;
        self.config.metrics.reloaded(LoadOutcome::Loaded);
        self.on_loaded(running).await;
        Ok(Ok(()))
    }

    async fn start(&mut self) -> Result<Result<(), LoadError>, AgentError> {
        self.stopped = false;
        self.await_restored_checks().await;
        let launched = match self.test_shared_ports() {
            Ok(()) => self.launch_haproxy().await.map_err(|error| match error {
                AgentError::Start(StartError::Exited { .. }) => LoadError::from_haproxy(error.to_string()),
                _ => LoadError::other(ErrorChain(&error).to_string()),
            }),
            Err(error) => Err(LoadError::other(error)),
        };
        match launched {
            Ok(running) => {
                self.config.metrics.started(LoadOutcome::Loaded);
                self.last_load = Some(Instant::now());
                self.on_loaded(running).await;
                Ok(Ok(()))
            }
            Err(error) => {
                self.config.metrics.started(LoadOutcome::Rejected);
                self.set_running(None);
                Ok(Err(error))
            }
        }
    }

    pub(crate) async fn on_loaded(&mut self, running: Running) {
        self.set_running(Some(running));
        self.refresh_inventory().await;
    }

    /// Performs the scheduled reload.
    pub(crate) async fn load_scheduled(&mut self) -> Result<(), AgentError> {
        self.load_at = None;
        if !self.record.reload_pending {
            return Ok(());
        }
        // A crashed worker's master exits a moment later. Loading instead of restarting would not count the crash, and
        // would make the files last known good.
        if self.running.is_some_and(|running| !running.worker.is_alive()) && self.launch.adopt().await.is_none() {
            return self.on_master_exit().await;
        }
        let target = self.record.applied;
        let pending_binds = self.pending_binds.take();
        let binds = pending_binds.as_deref().unwrap_or_default();
        let outcome = match self.test_binds(binds) {
            Ok(()) => self
                .load()
                .await?
                .map_err(|error| self.load_failure(error.output, binds)),
            Err(failure) => Err(failure),
        };
        match &outcome {
            Ok(()) => {
                self.update_old_workers().await;
                self.commit_loaded(target)?;
                if let Some(binds) = pending_binds {
                    self.binds = Some(binds.into_iter().collect());
                }
            }
            Err(failure) => {
                warn!(
                    output = failure.message,
                    "scheduled reload failed; restoring the previous file set"
                );
                self.config.metrics.rejected(Stage::Load);
                self.roll_back().await?;
            }
        }
        if let Some(last) = &mut self.last_apply {
            last.ok = outcome.is_ok();
            last.mode = if outcome.is_ok() { Mode::Reload } else { Mode::Rejected };
            last.rolled_back = outcome.is_err();
            (last.error, last.unbound) = match outcome {
                Ok(()) => (None, Vec::new()),
                Err(failure) => (Some(failure.message), failure.unbound),
            };
            last.lkg_plan = self.record.lkg.map(|set| set.plan);
            last.applied_plan = self.record.applied.map(|set| set.plan);
            last.running_plan = self.record.running;
            last.worker = self.running.map(|running| identity(running.worker));
        }
        Ok(())
    }

    /// Records `target` as applied and running after the worker has accepted every operation.
    pub(crate) fn commit_runtime(&mut self, target: KnownSet) -> Result<(), AgentError> {
        let undo = std::mem::take(&mut self.record.undo);
        let backups: Vec<u64> = undo.backups().collect();
        let unneeded = if self.record.lkg.is_some() {
            let bytes = if self.history.is_large() {
                self.tree.replace_backups(&undo, &self.record.to_lkg)
            } else {
                self.tree.backup_bytes(undo.backups())
            };
            self.history.push(undo, bytes, &mut self.record.to_lkg)
        } else {
            undo.backups().collect()
        };
        self.record.applied = Some(target);
        self.record.running = Some(target.plan);
        self.record.worker = self.running.map(|running| identity(running.worker));
        self.record.worker_ahead = false;
        self.record.step = Step::Idle;
        if self.save() {
            self.tree.release(unneeded.into_iter());
            self.tree.release_replaced(backups.into_iter());
        }
        self.at(ApplyStep::Committed)
    }

    /// Records `set` as applied, running and last known good after HAProxy has loaded it.
    pub(crate) fn commit_loaded(&mut self, set: Option<KnownSet>) -> Result<(), AgentError> {
        let undo = std::mem::take(&mut self.record.undo);
        let older = self.history.clear(&mut self.record.to_lkg);
        self.record.applied = set;
        self.record.running = set.map(|set| set.plan);
        self.record.lkg = set;
        self.record.worker = self.running.map(|running| identity(running.worker));
        self.record.reload_pending = false;
        self.record.worker_ahead = false;
        self.record.step = Step::Idle;
        self.load_at = None;
        self.pending_binds = None;
        if self.save() {
            self.tree.release(undo.backups().chain(older));
        }
        self.at(ApplyStep::Committed)
    }

    /// Marks a plan that passed `haproxy -c` as last known good, if the worker runs it or has run it since the current
    /// last known good plan. A plan with a pending reload is validated by that reload instead.
    pub(crate) fn promote(&mut self, validated: Option<PlanId>) {
        let Some(plan) = validated else { return };
        let active = if self.record.reload_pending {
            self.record.undo.base
        } else {
            self.record.applied
        };
        let (set, unneeded) = match active.filter(|set| set.plan == plan) {
            Some(set) if self.record.lkg == Some(set) && self.record.to_lkg.is_empty() => return,
            Some(set) => (Some(set), self.history.clear(&mut self.record.to_lkg)),
            None if self.record.lkg.is_some_and(|set| set.plan == plan) => return,
            None => {
                let Some(journals) = self.history.since(plan) else {
                    return;
                };
                if let Err(error) = self.tree.rebuild_backups(journals.chain([&self.record.undo])) {
                    warn!(error = %ErrorChain(&error), "failed to promote a plan; keeping the last known good one");
                    return;
                }
                let Some(unneeded) = self.history.promote(plan, &mut self.record.to_lkg) else {
                    return;
                };
                (self.record.to_lkg.base, unneeded)
            }
        };
        self.record.lkg = set;
        if self.save() {
            self.tree.release(unneeded.into_iter());
        }
    }
}
