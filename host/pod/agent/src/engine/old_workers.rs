//! Limits the number and the memory of the workers that finish their connections after a reload.
//!
//! An old worker runs for as long as both limits allow. When one is exceeded, the oldest worker is stopped first.

use std::time::Duration;

use haptic_haproxy::process::{Exit, Memory, ProcessIdentity, Running};
use rustix::process::Signal;
use tokio::time::{Instant, timeout};
use tracing::warn;

use crate::{engine::AgentTask, metrics::StopReason};

/// Interval for checking the limits while old workers exist.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Time that a worker gets to exit after each signal.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
/// Share of the memory limit that all processes may use after a reload. The rest is for socket buffers, new connections
/// and a configuration that has grown.
const RELOAD_PERCENT: u64 = 80;
/// Share of the memory limit that all processes may use between reloads.
const RUNNING_PERCENT: u64 = 90;

/// The event that causes the limits of old workers to be enforced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LimitTrigger {
    /// The current worker is about to become an old one, next to a new worker of its size.
    BeforeReload,
    Periodic,
}

/// Stops a worker without waiting for its connections.
pub(super) async fn stop(worker: ProcessIdentity) {
    let exit = Exit::watch(worker);
    for signal in [Signal::TERM, Signal::KILL] {
        worker.signal(signal);
        if timeout(EXIT_TIMEOUT, exit.wait()).await.is_ok() {
            break;
        }
    }
}

// === impl AgentTask ===

impl AgentTask {
    /// Lists the old workers after the current worker has changed.
    pub(crate) fn find_old_workers(&mut self) {
        self.old_workers = self.running.map_or_default(|running| self.launch.old_workers(running));
        self.schedule_old_worker_check();
    }

    /// Stops the oldest workers until the remaining ones are within the limits.
    pub(crate) async fn limit_old_workers(&mut self, trigger: LimitTrigger) {
        self.old_workers.retain(ProcessIdentity::is_alive);
        while let Some(running) = self.running
            && !self.old_workers.is_empty()
            && let Some(reason) = self.exceeded_limit(running, trigger)
        {
            let oldest = self.old_workers[0];
            let old_workers = self.old_workers.len();
            self.old_workers.remove(0);
            let worker = oldest.pid;
            let advice = reason.advice();
            warn!(
                worker,
                old_workers, "stopping the oldest HAProxy worker, which closes its connections; {advice}"
            );
            self.config.metrics.stopped_old_worker(reason);
            stop(oldest).await;
        }
        self.schedule_old_worker_check();
    }

    fn exceeded_limit(&self, running: Running, trigger: LimitTrigger) -> Option<StopReason> {
        let (new_workers, percent) = match trigger {
            LimitTrigger::BeforeReload => (1, RELOAD_PERCENT),
            LimitTrigger::Periodic => (0, RUNNING_PERCENT),
        };
        if self.old_workers.len() + new_workers > self.config.max_old_workers.get() {
            return Some(StopReason::Count);
        }
        let budget = self.sizing.limits.memory_bytes? / 100 * percent;
        // The master's resident memory includes the program and its libraries, which the workers share.
        let host = self
            .request_host
            .table()
            .pid()
            .map_or(0, |pid| Memory::read(pid).private);
        let fixed = Memory::read(std::process::id()).resident + Memory::read(running.master.pid).resident + host;
        let current = Memory::read(running.worker.pid).private * (1 + new_workers as u64);
        let old: u64 = self
            .old_workers
            .iter()
            .map(|worker| Memory::read(worker.pid).private)
            .sum();
        (fixed + current + old > budget).then_some(StopReason::Memory)
    }

    fn schedule_old_worker_check(&mut self) {
        self.config.metrics.set_old_workers(self.old_workers.len());
        self.old_worker_check_at = (!self.old_workers.is_empty()).then(|| Instant::now() + CHECK_INTERVAL);
    }
}
