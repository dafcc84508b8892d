//! Keeps a stopping HAProxy up to date. Its worker serves one more request on each kept connection, so it gets the same
//! changes as an old worker. Nothing is loaded any more.
//!
//! HAProxy's soft stop would also close the abstract sockets through which those requests take their hops. The clients'
//! frontends are therefore stopped first, and the soft stop follows when their connections have closed.

use std::{collections::BTreeSet, fs, time::Duration};

use haptic_haproxy::{
    inspect::{InspectError, Inspector},
    process::{Exit, ProcessIdentity, Running},
};
use haptic_model::{CONFIG_PATH, syntax};
use rustix::process::Signal;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::{Agent, AgentError, AgentRequest, engine::AgentTask};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The part of the drain that remains for the soft stop, which tells idle HTTP/2 clients to leave.
const SOFT_STOP_TIME: Duration = Duration::from_millis(500);

/// An HAProxy that accepts no new clients.
#[derive(Debug)]
pub(crate) struct Drain {
    running: Running,
    old_workers: Vec<ProcessIdentity>,
    /// The stopped frontends. Empty if the soft stop need not wait.
    frontends: BTreeSet<String>,
    inspector: Inspector,
}

// === impl Drain ===

impl Drain {
    async fn wait_for_clients(&self) {
        if self.frontends.is_empty() {
            return;
        }
        // Their hops lead to the current worker too.
        for worker in &self.old_workers {
            Exit::watch(*worker).wait().await;
        }
        while let Ok(true) | Err(InspectError::Unresponsive { .. }) = self
            .inspector
            .has_clients(self.running.worker.pid, &self.frontends)
            .await
        {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns the frontends that have the clients' connections, if the configuration also has internal ones. An abstract
/// socket with TLS gets such connections from a frontend that routes by SNI.
fn frontends_before_hops(config: &str) -> BTreeSet<String> {
    let mut frontends = BTreeSet::new();
    let mut current = "";
    let mut has_hops = false;
    for (_, line) in syntax::lines_in_sections(config).filter(|(section, _)| ["frontend", "listen"].contains(section)) {
        let argument = line
            .split_whitespace()
            .nth(1)
            .unwrap_or_default()
            .trim_matches(['"', '\'']);
        match syntax::keyword(line) {
            "frontend" | "listen" => current = argument,
            "bind" if argument.starts_with("abns") && !line.split_whitespace().any(|word| word == "ssl") => {
                has_hops = true;
            }
            "bind" => frontends.extend([current.to_owned()]),
            _ => {}
        }
    }
    if has_hops { frontends } else { BTreeSet::new() }
}

// === impl Agent ===

impl Agent {
    /// Fails readiness, makes HAProxy stop listening, and waits at most `limit` for its connections to close. Applies
    /// continue, but none reloads or starts HAProxy. Call it after [`Self::start_draining`] and before
    /// [`Self::stop_haproxy`].
    pub async fn drain_connections(&self, limit: Duration) -> Result<(), AgentError> {
        self.health.set_stopped_listening();
        if let Some(drain) = self.call(|reply| AgentRequest::StopListening { reply }).await? {
            let deadline = Instant::now() + limit;
            let _ = timeout(limit.saturating_sub(SOFT_STOP_TIME), drain.wait_for_clients()).await;
            drain.running.master.signal(Signal::USR1);
            let _ = timeout_at(deadline, Exit::watch(drain.running.master).wait()).await;
        }
        Ok(())
    }
}

// === impl AgentTask ===

impl AgentTask {
    /// Stops the clients' frontends, if HAProxy is running.
    pub(crate) async fn stop_listening(&mut self) -> Result<Option<Drain>, AgentError> {
        // The kept connections would miss a change that waits for its reload.
        if self.running.is_some() && self.load_at.is_some() {
            self.load_scheduled().await?;
        }
        self.end_supervision();
        let Some(running) = self.running else { return Ok(None) };
        let frontends = self.stop_frontends().await.unwrap_or_default();
        let drain = Drain {
            running,
            old_workers: self.old_workers.clone(),
            frontends,
            inspector: self.inspector.clone(),
        };
        self.old_workers.push(running.worker);
        Ok(Some(drain))
    }

    async fn stop_frontends(&self) -> Option<BTreeSet<String>> {
        let frontends = frontends_before_hops(&fs::read_to_string(self.tree.base().join(CONFIG_PATH)).ok()?);
        for name in &frontends {
            // The first command refuses new connections, and the second closes each kept one after its next response.
            for action in ["disable", "shutdown"] {
                let sent = self.runtime.send_one(&format!("{action} frontend {name}")).await;
                sent.inspect_err(|error| tracing::warn!(%error, name, "cannot stop a frontend; stopping all"))
                    .ok()?;
            }
        }
        Some(frontends)
    }

    /// Cancels everything that would start, reload or probe HAProxy. A stopping worker does not respond on its socket.
    pub(crate) fn end_supervision(&mut self) {
        self.stopped = true;
        self.exit = None;
        self.start_at = None;
        self.load_at = None;
        self.delete_at = None;
        self.old_worker_check_at = None;
        self.lingering.clear();
        self.deletions.clear();
        self.watched.send_replace(None);
    }

    /// Returns whether HAProxy has stopped listening because the agent is shutting down.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopped && self.health.is_draining()
    }
}
