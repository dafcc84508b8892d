//! Restarts HAProxy from the newest set, and restores older files if it cannot run that set.
//!
//! An unacknowledged change is undone completely. The fallback from an acknowledged one restores only what HAProxy has
//! not read yet: `haproxy.cfg`, and files that were merely written. Maps, patterns, TLS files and checks stay current. No
//! reload has happened since the last known good set, so its rules are the same, and every route keeps its protection.
//! A route whose backend is newer than that set is closed.

use std::time::Duration;

use haptic_agent_api::Inventory;
use haptic_model::{FilePath, PlanId};
use haptic_util::Backoff;
use tokio::time::Instant;
use tracing::{error, warn};

use crate::{
    AgentError,
    engine::{AgentTask, identity, load::LoadError},
    metrics::Invariant,
    record::{Journal, KnownSet, PreviousFile, Step},
    request_host::check_id,
    tree::Changes,
};

/// Initial and maximum backoff between failed attempts to start HAProxy.
const START_BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(30));
/// HAProxy counts as crashing on a set after so many exits in a row, each within `CRASH_WINDOW` of a restart.
const MAX_CRASHES: u32 = 3;
const CRASH_WINDOW: Duration = Duration::from_secs(10);
const CRASH_BACKOFF: Duration = Duration::from_mins(1);

/// The recent attempts to restart HAProxy.
#[derive(Debug, Default)]
pub(super) struct Restarts {
    /// The consecutive attempts that failed.
    failures: u32,
    last_success: Option<Instant>,
    crashes: u32,
    /// The plan on which HAProxy kept crashing, and the time of the fallback.
    crashed: Option<(PlanId, Instant)>,
}

// === impl Restarts ===

impl Restarts {
    /// Returns the error for a plan that must not be applied again yet.
    pub(super) fn blocks(&self, plan: PlanId) -> Option<String> {
        self.crashed
            .filter(|(crashed, time)| *crashed == plan && time.elapsed() < CRASH_BACKOFF)?;
        Some(format!(
            "HAProxy kept crashing on this plan, so it is rejected for {CRASH_BACKOFF:?}; see the agent's log"
        ))
    }
}

// === impl AgentTask ===

impl AgentTask {
    /// Starts HAProxy if it should run but does not, and schedules another attempt if that fails.
    pub(super) async fn restart(&mut self) -> Result<(), AgentError> {
        self.start_at = None;
        if self.stopped || self.running.is_some() {
            return Ok(());
        }
        let has_crashed = self
            .restarts
            .last_success
            .take()
            .is_some_and(|time| time.elapsed() < CRASH_WINDOW);
        self.restarts.crashes = if has_crashed { self.restarts.crashes + 1 } else { 0 };
        if self.restarts.crashes >= MAX_CRASHES && self.can_fall_back() {
            warn!("HAProxy keeps crashing; restoring the last known good configuration");
            self.restarts.crashed = self.record.applied.map(|set| (set.plan, Instant::now()));
            self.restore_lkg()?;
        }
        match self.load_newest().await? {
            Ok(()) => {
                self.restarts.failures = 0;
                self.restarts.last_success = self.running.map(|_| Instant::now());
                // The controller may have a newer plan, whose reload must not wait for the minimum reload interval.
                self.last_load = None;
            }
            Err(LoadError { output, .. }) => {
                let retry_in = START_BACKOFF.delay(self.restarts.failures);
                error!(%output, ?retry_in, "failed to start HAProxy");
                self.start_at = Some(Instant::now() + retry_in);
                self.restarts.failures += 1;
            }
        }
        Ok(())
    }

    /// Restores the previous set after a failed load, and reloads it if the worker has applied part of the new one.
    pub(super) async fn roll_back(&mut self) -> Result<(), AgentError> {
        self.config.metrics.rolled_back();
        self.restore_previous()?;
        if self.running.is_none() {
            return self.restart().await;
        }
        if self.record.worker_ahead {
            return self.replace_worker().await;
        }
        self.record.running = self.record.applied.map(|set| set.plan);
        self.save();
        Ok(())
    }

    /// Reloads a worker whose state is unknown.
    pub(super) async fn replace_worker(&mut self) -> Result<(), AgentError> {
        let Err(LoadError { output, .. }) = self.load_newest().await? else {
            return Ok(());
        };
        if self.running.is_none() {
            return self.restart().await;
        }
        // The worker's state is a mix of two sets, so neither is a valid baseline.
        warn!(%output, "failed to load any file set");
        self.config.metrics.violated(Invariant::WorkerStateIsKnown);
        self.record.applied = None;
        self.record.running = None;
        self.record.worker_ahead = true;
        self.save();
        Ok(())
    }

    /// Loads the files on disk, or else the newest earlier ones that HAProxy accepts.
    async fn load_newest(&mut self) -> Result<Result<(), LoadError>, AgentError> {
        while self.has_config() {
            let is_start = self.running.is_none();
            let error = match self.load().await? {
                Ok(()) if is_start && self.record.undo.is_empty() && self.can_fall_back() => {
                    self.commit_restarted();
                    return Ok(Ok(()));
                }
                Ok(()) => {
                    self.update_old_workers().await;
                    return self.commit_loaded(self.record.applied).map(Ok);
                }
                Err(error) => error,
            };
            if !self.record.undo.is_empty() && !self.record.undo.is_late {
                warn!(
                    output = error.output,
                    "failed to load an unacknowledged file set; restoring the previous one"
                );
                self.restore_previous()?;
            } else if error.is_rejection && self.can_fall_back() {
                warn!(
                    output = error.output,
                    "HAProxy rejected the file set; restoring the last known good configuration"
                );
                self.restore_lkg()?;
            } else {
                return Ok(Err(error));
            }
        }
        Ok(Ok(()))
    }

    pub(super) fn can_fall_back(&self) -> bool {
        self.record.lkg.is_some() && !(self.record.to_lkg.is_empty() && self.record.undo.is_empty())
    }

    /// Records a start from the applied set. The last known good one remains, in case HAProxy keeps crashing.
    fn commit_restarted(&mut self) {
        self.record.running = self.record.applied.map(|set| set.plan);
        self.record.worker = self.running.map(|running| identity(running.worker));
        self.record.reload_pending = false;
        self.record.worker_ahead = false;
        self.load_at = None;
        self.save();
    }

    /// Returns the written files that take effect without a reload.
    pub(super) fn runtime_files<'a>(&'a self, changes: &'a Changes) -> impl Iterator<Item = FilePath> {
        let is_loaded = |path: &FilePath| {
            self.inventory.iter().any(
                |Inventory {
                     maps,
                     patterns,
                     certificates,
                     ca_files,
                     crl_files,
                     crt_lists,
                 }| {
                    [maps, patterns, certificates, ca_files, crl_files, crt_lists]
                        .iter()
                        .any(|paths| paths.binary_search(path).is_ok())
                },
            )
        };
        let paths = changes.written.iter().map(|written| &written.path);
        paths
            .filter(move |path| is_loaded(path) || check_id(path).is_some())
            .cloned()
    }

    /// Restores the files of the set that the worker runs, without reloading.
    pub(super) fn restore_previous(&mut self) -> Result<(), AgentError> {
        self.record.step = Step::Restoring { lkg: false };
        self.save();
        self.finish_restore(false)
    }

    /// Restores the files of the last known good set except for the runtime files, without reloading.
    pub(super) fn restore_lkg(&mut self) -> Result<(), AgentError> {
        self.record.step = Step::Restoring { lkg: true };
        self.save();
        self.finish_restore(true)
    }

    /// Completes a restore. It is idempotent, so it can be repeated after a crash.
    pub(super) fn finish_restore(&mut self, to_lkg: bool) -> Result<(), AgentError> {
        let mut journal = self.record.undo.clone();
        let mut unneeded: Vec<u64> = journal.backups().collect();
        let mut applied = if journal.is_empty() && journal.base.is_none() {
            self.record.applied
        } else {
            journal.base
        };
        if to_lkg {
            // An unacknowledged apply is undone completely. Its maps may need the rules of a pending reload.
            if !journal.is_late {
                self.tree.restore(&std::mem::take(&mut journal))?;
            }
            let later = std::mem::replace(&mut journal, self.record.to_lkg.clone());
            journal.fold(later);
            applied = self.record.lkg;
        }
        let keeps_files = to_lkg && !journal.runtime_files.is_empty();
        if keeps_files {
            // A file that is kept may name a new one, and the restored configuration may name a removed one.
            let Journal {
                entries, runtime_files, ..
            } = &mut journal;
            entries.retain(|path, before| {
                *before != PreviousFile::Absent && !(runtime_files.contains(path) && self.tree.files.contains_key(path))
            });
        }
        self.tree.restore(&journal)?;
        if to_lkg {
            unneeded.extend(self.history.clear(&mut self.record.to_lkg));
        }
        self.sync_checks();
        self.queued_guards.servers.clear();
        // No controller has rendered this mix, so it gets an ID of its own.
        let mixed = keeps_files.then(|| self.tree.digest_after(&Changes::default()));
        let mixed = mixed.map(|tree| KnownSet {
            plan: PlanId(tree),
            tree,
        });
        self.record.applied = applied.filter(|applied| self.tree.has_digest(applied.tree)).or(mixed);
        if to_lkg {
            self.record.lkg = self.record.applied;
        }
        self.record.undo = Journal::default();
        self.record.reload_pending = false;
        self.record.step = Step::Idle;
        self.load_at = None;
        self.pending_binds = None;
        if self.save() {
            self.tree.release(unneeded.into_iter());
        }
        Ok(())
    }
}
