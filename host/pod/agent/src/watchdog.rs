//! Probes the worker, fails readiness when it stops responding, and kills it when it stays hung.
//!
//! The watchdog runs as a separate task, because the engine may be blocked on the same worker. It counts failed probes
//! instead of elapsed time, so a stall of the agent itself never kills a healthy worker.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use haptic_haproxy::{
    inspect::{InspectError, Inspector, WorkerInfo},
    process::Running,
};
use parking_lot::Mutex;
use rustix::process::Signal;
use tokio::{
    sync::{Notify, watch},
    time::{MissedTickBehavior, interval},
};
use tracing::{error, info, warn};

use crate::{AgentMetrics, metrics::DropReason};

/// Consecutive failed probes after which the pod is not ready.
const UNREADY_AFTER: u32 = 3;
/// Consecutive failed probes after which the worker is killed.
const KILL_AFTER: u32 = 10;

/// The state that the watchdog, the engine and the readiness probe share.
#[derive(Debug, Default)]
pub(crate) struct WorkerHealth {
    unresponsive: AtomicBool,
    draining: AtomicBool,
    stopped_listening: AtomicBool,
    /// Notified when the expected worker is gone, or another one responds.
    pub(crate) replaced: Notify,
}

#[derive(Clone, Debug)]
pub(crate) struct Watchdog {
    inspector: Inspector,
    period: Duration,
    health: Arc<WorkerHealth>,
    metrics: AgentMetrics,
    /// The last response of the expected worker.
    last_info: Arc<Mutex<Option<WorkerInfo>>>,
}

// === impl WorkerHealth ===

impl WorkerHealth {
    pub(crate) fn is_unresponsive(&self) -> bool {
        self.unresponsive.load(Ordering::Relaxed)
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.draining.load(Ordering::Relaxed)
    }

    pub(crate) fn set_draining(&self) {
        self.draining.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_stopped_listening(&self) -> bool {
        self.stopped_listening.load(Ordering::Relaxed)
    }

    pub(crate) fn set_stopped_listening(&self) {
        self.stopped_listening.store(true, Ordering::Relaxed);
    }

    /// Returns the previous value.
    fn set_unresponsive(&self, unresponsive: bool) -> bool {
        self.unresponsive.swap(unresponsive, Ordering::Relaxed)
    }
}

// === impl Watchdog ===

impl Watchdog {
    pub(crate) fn new(socket: &Path, hang_timeout: Duration, health: Arc<WorkerHealth>, metrics: AgentMetrics) -> Self {
        let period = (hang_timeout / KILL_AFTER).max(Duration::from_millis(1));
        Self {
            inspector: Inspector::new(socket, period),
            period,
            health,
            metrics,
            last_info: Arc::default(),
        }
    }

    /// Monitors the HAProxy processes in `target` until its sender is dropped.
    pub(crate) async fn run(self, mut target: watch::Receiver<Option<Running>>) {
        loop {
            let running = *target.borrow_and_update();
            self.health.set_unresponsive(false);
            let watching = async {
                let Some(running) = running else {
                    return std::future::pending().await;
                };
                loop {
                    self.ensure_responsive(running).await;
                    tokio::time::sleep(self.period).await;
                }
            };
            tokio::select! {
                biased;
                changed = target.changed() => if changed.is_err() { return },
                () = watching => {}
            }
        }
    }

    /// Probes until the worker responds, and kills HAProxy if it does not. Returns `false` if the worker is gone.
    pub(crate) async fn ensure_responsive(&self, running: Running) -> bool {
        let worker = running.worker.pid;
        let mut ticks = interval(self.period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for probe in 1..=KILL_AFTER {
            ticks.tick().await;
            match self.inspector.worker_info().await {
                Err(_) if !running.worker.is_alive() => {
                    // A reload has replaced it, or the master is about to exit, which a stopped master cannot do.
                    running.master.signal(Signal::CONT);
                    self.health.replaced.notify_one();
                    return false;
                }
                Err(InspectError::Unresponsive { .. }) => {}
                // Other errors, such as a missing socket or a lack of file descriptors, are no evidence of a hang.
                response => {
                    if self.health.set_unresponsive(false) {
                        info!(worker, "the worker is responding again");
                    }
                    match response {
                        Ok(info) if info.pid == worker => {
                            self.metrics.set_connections(info.connections, info.max_connections);
                            self.count_dropped_logs(info);
                        }
                        Ok(_) => self.health.replaced.notify_one(),
                        Err(_) => {}
                    }
                    return true;
                }
            }
            if probe == UNREADY_AFTER && !self.health.set_unresponsive(true) {
                warn!(worker, "the worker is not responding; marking the pod as not ready");
            }
        }
        error!(worker, "the worker is hung; killing HAProxy to restart it");
        // The master exits with its worker, unless it is hung too.
        running.worker.signal(Signal::KILL);
        running.master.signal(Signal::KILL);
        false
    }

    /// Counts the log lines that the worker has dropped since the previous probe.
    fn count_dropped_logs(&self, info: WorkerInfo) {
        let mut last = self.last_info.lock();
        let counted = last
            .filter(|last| last.pid == info.pid)
            .map_or(0, |last| last.dropped_logs);
        // The engine probes too, so responses can arrive out of order.
        if let Some(dropped) = info.dropped_logs.checked_sub(counted) {
            self.metrics.dropped_lines(DropReason::Haproxy).inc_by(dropped);
            *last = Some(info);
        }
    }
}
