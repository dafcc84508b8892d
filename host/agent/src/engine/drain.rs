//! Keeps a stopping HAProxy up to date. Its worker serves one more request on each kept connection, so it gets the same
//! changes as an old worker. Nothing is loaded any more.

use std::time::Duration;

use haptic_haproxy::process::{Exit, ProcessIdentity};
use rustix::process::Signal;
use tokio::time::timeout;

use crate::{Agent, AgentError, AgentRequest, engine::AgentTask};

// === impl Agent ===

impl Agent {
    /// Makes HAProxy stop listening, and waits at most `limit` for its connections to close. Applies continue, but none
    /// reloads or starts HAProxy. Call it after [`Self::start_draining`] and before [`Self::stop_haproxy`].
    pub async fn drain_connections(&self, limit: Duration) -> Result<(), AgentError> {
        if let Some(master) = self.call(|reply| AgentRequest::StopListening { reply }).await? {
            let _ = timeout(limit, Exit::watch(master).wait()).await;
        }
        Ok(())
    }
}

// === impl AgentTask ===

impl AgentTask {
    /// Starts HAProxy's soft stop, and returns its master if it is running.
    pub(crate) async fn stop_listening(&mut self) -> Result<Option<ProcessIdentity>, AgentError> {
        // The kept connections would miss a change that waits for its reload.
        if self.running.is_some() && self.load_at.is_some() {
            self.load_scheduled().await?;
        }
        self.end_supervision();
        let Some(running) = self.running else { return Ok(None) };
        running.master.signal(Signal::USR1);
        self.old_workers.push(running.worker);
        Ok(Some(running.master))
    }

    /// Cancels everything that would start, reload or probe HAProxy. A stopping worker does not respond on its socket.
    pub(crate) fn end_supervision(&mut self) {
        self.stopped = true;
        self.exit = None;
        (self.start_at, self.load_at, self.delete_at, self.old_worker_check_at) = (None, None, None, None);
        self.deletions.clear();
        self.watched.send_replace(None);
    }

    /// Returns whether HAProxy has stopped listening because the agent is shutting down.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopped && self.health.is_draining()
    }
}
