//! Closes upgraded connections that one side has closed, and on which the other sends nothing.
//!
//! HAProxy applies `timeout client-fin` and `server-fin` only in TCP mode. A WebSocket whose pod ignores the client's
//! close would therefore keep two descriptors, and an old worker, for the whole `timeout tunnel`.

use std::{collections::HashSet, time::Duration};

use haptic_haproxy::{
    process::{Launch, Running},
    runtime::{RuntimeError, TunnelProgress, WorkerStreams},
};
use tokio::{sync::watch, time::sleep};
use tracing::debug;

/// The variable with which a configuration sets the seconds between two sweeps.
const PERIOD_VARIABLE: &str = "proc.haptic_half_closed_seconds";
const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct TunnelSweeper {
    launch: Launch,
    timeout: Duration,
    /// The half-closed tunnels of the last sweep.
    seen: HashSet<TunnelProgress>,
}

impl TunnelSweeper {
    pub(crate) fn new(launch: Launch, timeout: Duration) -> Self {
        Self {
            launch,
            timeout,
            seen: HashSet::new(),
        }
    }

    /// Runs until the engine stops.
    pub(crate) async fn run(mut self, mut watched: watch::Receiver<Option<Running>>) {
        loop {
            let running = *watched.borrow_and_update();
            let period = match self.read_period(running).await {
                Ok(Some(period)) => period,
                Ok(None) if watched.changed().await.is_ok() => continue,
                Ok(None) => return,
                // The master drops connections for a moment after a reload.
                Err(_) => {
                    sleep(RETRY_DELAY).await;
                    continue;
                }
            };

            // A reload does not restart the wait, because frequent ones would postpone every sweep.
            sleep(period).await;
            let running = *watched.borrow();
            if let Some(running) = running {
                self.sweep(running).await;
            }
        }
    }

    /// Returns `None` if the current configuration wants no sweeps.
    async fn read_period(&self, running: Option<Running>) -> Result<Option<Duration>, RuntimeError> {
        let Some(running) = running else { return Ok(None) };
        let seconds = self.streams(running.worker.pid).read_number(PERIOD_VARIABLE).await?;
        Ok(seconds.filter(|seconds| *seconds > 0).map(Duration::from_secs))
    }

    async fn sweep(&mut self, running: Running) {
        let mut found = HashSet::new();
        for worker in self.launch.old_workers(running).into_iter().chain([running.worker]) {
            if let Err(error) = self.sweep_worker(worker.pid, &mut found).await {
                debug!(%error, worker = worker.pid, "failed to list half-closed connections");
            }
        }
        self.seen = found;
    }

    async fn sweep_worker(&self, pid: u32, found: &mut HashSet<TunnelProgress>) -> Result<(), RuntimeError> {
        let streams = self.streams(pid);
        for stream in streams.list().await?.iter().filter(|stream| stream.is_half_closed) {
            let Some(progress) = streams.tunnel_progress(stream).await? else {
                continue;
            };
            if self.seen.contains(&progress) {
                streams.close(stream, &progress).await?;
            } else {
                found.insert(progress);
            }
        }
        Ok(())
    }

    fn streams(&self, pid: u32) -> WorkerStreams {
        WorkerStreams::new(&self.launch.master_socket(), pid, self.timeout)
    }
}
