//! Loads a file set into HAProxy, and rolls back when that fails.

use haptic_haproxy::process::{ReloadError, Running};
use haptic_model::{Mode, PlanId};
use haptic_util::ErrorChain;
use rustix::process::Signal;
use tokio::time::Instant;
use tracing::{info, warn};

use crate::{
    AgentError, ApplyStep,
    engine::{AgentTask, identity, old_workers::Check},
    metrics::{Invariant, Loaded, Stage},
    record::{Journal, KnownSet, Step},
};

// === impl AgentTask ===

impl AgentTask {
    /// Loads the files on disk by reloading HAProxy, or by starting it if it is not running. The inner error is
    /// HAProxy's output.
    pub(crate) async fn load(&mut self) -> Result<Result<(), String>, AgentError> {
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
        if let Err(error) = self.write_settings() {
            self.config.metrics.reloaded(Loaded::Rejected);
            return Ok(Err(ErrorChain(&error).to_string()));
        }
        self.limit_old_workers(Check::BeforeReload).await;
        // A stopped master cannot reload.
        before.master.signal(Signal::CONT);
        let outcome = match self.master.reload(before.master).await {
            Ok(_) => Ok(()),
            Err(ReloadError::Rejected { output }) => Err(self.sensitive.output(&output)),
            // HAProxy exited without reporting a result, which says nothing about the files. A start tests them.
            Err(_) if !before.master.is_alive() => {
                self.set_running(None);
                return self.start().await;
            }
            Err(error) => {
                // The outcome is unknown, so check whether the worker was replaced.
                let changed = self.launch.adopt().await.is_some_and(|now| now.worker != before.worker);
                if changed { Ok(()) } else { Err(ErrorChain(&error).to_string()) }
            }
        };
        self.last_load = Some(Instant::now());
        if let Err(output) = outcome {
            self.config.metrics.reloaded(Loaded::Rejected);
            if !before.master.is_alive() {
                self.set_running(None);
            }
            return Ok(Err(output));
        }
        let Some(running) = self.launch.adopt().await else {
            self.config.metrics.reloaded(Loaded::Rejected);
            self.set_running(None);
            return Ok(Err("HAProxy accepted the reload but exited immediately".to_owned()));
        };
        self.reloads += 1;
        self.config.metrics.reloaded(Loaded::Loaded);
        self.on_loaded(running).await;
        Ok(Ok(()))
    }

    /// Restores the last known good set, if there is one and it is not already on disk, and starts HAProxy.
    pub(crate) async fn start_from_lkg(&mut self) -> Result<Result<(), String>, AgentError> {
        if self.record.lkg.is_some() && self.record.lkg != self.record.applied {
            info!("restoring the last known good file set before starting HAProxy");
            self.restore_lkg()?;
        }
        if !self.has_config() {
            return Ok(Ok(()));
        }
        let applied = self.record.applied;
        let started = self.start().await?;
        match &started {
            Ok(()) => self.commit_loaded(applied)?,
            // The first set has never run, so rolling back means emptying the tree.
            Err(_) if self.record.lkg.is_none() && !self.record.undo.is_empty() => self.restore_previous()?,
            Err(_) => {}
        }
        Ok(started)
    }

    async fn start(&mut self) -> Result<Result<(), String>, AgentError> {
        self.stopped = false;
        self.await_restored_checks().await;
        let launched = match self.test_shared_ports() {
            Ok(()) => self.launch_haproxy().await.map_err(|error| ErrorChain(&error).to_string()),
            Err(error) => Err(error),
        };
        match launched {
            Ok(running) => {
                self.config.metrics.started(Loaded::Loaded);
                self.last_load = Some(Instant::now());
                self.on_loaded(running).await;
                Ok(Ok(()))
            }
            Err(error) => {
                self.config.metrics.started(Loaded::Rejected);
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
        let target = self.record.applied;
        let pending_binds = self.pending_binds.take();
        let binds = pending_binds.as_deref().unwrap_or_default();
        let outcome = match self.test_binds(binds) {
            Ok(()) => self.load().await?.map_err(|output| self.load_failure(output, binds)),
            Err(failure) => Err(failure),
        };
        match &outcome {
            Ok(()) => {
                self.guard_old_workers().await;
                self.commit_loaded(target)?;
                if let Some(binds) = pending_binds {
                    self.binds = Some(binds.into_iter().collect());
                }
            }
            Err(failure) => {
                warn!(output = failure.message, "scheduled reload failed; restoring the previous file set");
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
        self.save()?;
        self.tree.release(unneeded.into_iter());
        self.tree.release_replaced(backups.into_iter());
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
        self.save()?;
        self.tree.release(undo.backups().chain(older));
        self.at(ApplyStep::Committed)
    }

    /// Marks a plan that passed `haproxy -c` as last known good, if the worker runs it or has run it since the current
    /// last known good plan. A plan with a pending reload is validated by that reload instead.
    pub(crate) fn promote(&mut self, validated: Option<PlanId>) -> Result<(), AgentError> {
        let Some(plan) = validated else { return Ok(()) };
        let active = if self.record.reload_pending { self.record.undo.base } else { self.record.applied };
        let (set, unneeded) = match active.filter(|set| set.plan == plan) {
            Some(set) if self.record.lkg == Some(set) && self.record.to_lkg.is_empty() => return Ok(()),
            Some(set) => (Some(set), self.history.clear(&mut self.record.to_lkg)),
            None if self.record.lkg.is_some_and(|set| set.plan == plan) => return Ok(()),
            None => {
                let Some(journals) = self.history.since(plan) else { return Ok(()) };
                if let Err(error) = self.tree.rebuild_backups(journals.chain([&self.record.undo])) {
                    warn!(error = %ErrorChain(&error), "failed to promote a plan; keeping the last known good one");
                    return Ok(());
                }
                let Some(unneeded) = self.history.promote(plan, &mut self.record.to_lkg) else { return Ok(()) };
                (self.record.to_lkg.base, unneeded)
            }
        };
        self.record.lkg = set;
        self.save()?;
        self.tree.release(unneeded.into_iter());
        Ok(())
    }

    /// Restores the files of the set that the worker runs, without reloading.
    pub(crate) fn restore_previous(&mut self) -> Result<(), AgentError> {
        self.record.step = Step::Restoring { lkg: false };
        self.save()?;
        self.finish_restore(false)
    }

    /// Restores the files of the last known good set, without reloading.
    pub(crate) fn restore_lkg(&mut self) -> Result<(), AgentError> {
        self.record.step = Step::Restoring { lkg: true };
        self.save()?;
        self.finish_restore(true)
    }

    /// Completes a restore. It is idempotent, so it can be repeated after a crash.
    pub(crate) fn finish_restore(&mut self, to_lkg: bool) -> Result<(), AgentError> {
        let undo = self.record.undo.clone();
        self.tree.restore(&undo)?;
        let mut unneeded: Vec<u64> = undo.backups().collect();
        let mut applied = undo.base;
        if undo.is_empty() && undo.base.is_none() {
            applied = self.record.applied;
        }
        if to_lkg {
            let journal = self.record.to_lkg.clone();
            self.tree.restore(&journal)?;
            unneeded.extend(self.history.clear(&mut self.record.to_lkg));
            applied = self.record.lkg;
        }
        self.sync_checks();
        let applied = applied.filter(|applied| self.tree.has_digest(applied.tree));
        self.record.applied = applied;
        self.record.undo = Journal::default();
        self.record.reload_pending = false;
        self.record.step = Step::Idle;
        self.load_at = None;
        self.pending_binds = None;
        self.save()?;
        self.tree.release(unneeded.into_iter());
        Ok(())
    }

    /// Restores the previous set after a failed load, and reloads it if the worker has applied part of the new one.
    pub(crate) async fn roll_back(&mut self) -> Result<(), AgentError> {
        self.config.metrics.rolled_back();
        self.restore_previous()?;
        if self.running.is_none() {
            return self.restart().await;
        }
        if !self.record.worker_ahead {
            self.record.running = self.record.applied.map(|set| set.plan);
            return self.save();
        }
        let applied = self.record.applied;
        match self.load().await? {
            Ok(()) => self.commit_loaded(applied),
            Err(output) => {
                warn!(%output, "failed to load the previous file set as well; restoring the last known good one");
                self.record.running = None;
                self.restore_lkg()?;
                let lkg = self.record.applied;
                match self.load().await? {
                    Ok(()) => self.commit_loaded(lkg),
                    Err(output) => {
                        // The worker's state is a mix of two sets, so neither is a valid baseline.
                        warn!(%output, "failed to load the last known good file set");
                        self.config.metrics.violated(Invariant::WorkerStateIsKnown);
                        self.record.applied = None;
                        self.save()
                    }
                }
            }
        }
    }
}
