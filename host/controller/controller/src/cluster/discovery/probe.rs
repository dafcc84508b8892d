//! Probes one pod's agent, retrying until it responds and again for every new round. A terminating pod is also
//! polled, because its Pod object does not show when the agent stops.

use std::{sync::Arc, time::Duration};

use haptic_agent_api::ClientError;
use haptic_model::MinorVersion;
use haptic_stages::agent::{Agent, AgentError, StateQuery};
use haptic_util::Backoff;
use thiserror::Error;
use tokio::{
    sync::{mpsc, watch},
    time::{sleep, timeout},
};

use crate::cluster::discovery::{candidate::Lifecycle, rejection::Rejection};

/// Timeout for one probe. It exceeds the client's timeout for connecting, so that an unreachable agent is not mistaken
/// for a busy one.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(6);
/// Interval between polls of a terminating pod.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Backoff between failed probes.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));

/// The probe task of one pod.
pub(super) struct AgentProbe {
    pub(super) pod: Arc<str>,
    /// Unique among the probes of this discovery.
    pub(super) number: u64,
    pub(super) agent: Arc<dyn Agent>,
    pub(super) lifecycle: Lifecycle,
    pub(super) min_haproxy: Option<MinorVersion>,
    /// The requested round. It increases when all pods should be probed again.
    pub(super) requested_round: watch::Receiver<u64>,
    pub(super) results: mpsc::Sender<ProbeResult>,
}

#[derive(Debug)]
pub(super) struct ProbeResult {
    pub(super) pod: Arc<str>,
    pub(super) probe_id: u64,
    /// The requested round at the time the probe was sent.
    pub(super) round: u64,
    pub(super) outcome: Result<AgentInfo, ProbeError>,
}

/// The parts of an agent's state that discovery needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct AgentInfo {
    pub(super) leader_epoch: u64,
    /// The version to render for. The first render needs it, so it does not wait for HAProxy to run.
    pub(super) haproxy: Option<MinorVersion>,
    /// The full version, such as `3.2.26-1`, while HAProxy runs. The first apply starts it.
    pub(super) running: Option<String>,
    pub(super) rejection: Option<Rejection>,
}

#[derive(Clone, Debug, Error)]
pub(super) enum ProbeError {
    #[error(transparent)]
    Failed(AgentError),
    #[error("the agent did not respond within {PROBE_TIMEOUT:?}")]
    TimedOut,
}

// === impl AgentProbe ===

impl AgentProbe {
    /// Runs until the registry is dropped.
    pub(super) async fn run(mut self) {
        let mut backoff = BACKOFF.initial;
        loop {
            let round = *self.requested_round.borrow_and_update();
            let outcome = self.probe().await;
            let complete = outcome.as_ref().is_ok_and(AgentInfo::is_complete);
            let result = ProbeResult {
                pod: self.pod.clone(),
                probe_id: self.number,
                round,
                outcome,
            };
            if self.results.send(result).await.is_err() {
                return;
            }
            let requested_round = if complete {
                backoff = BACKOFF.initial;
                tokio::select! {
                    requested_round = self.requested_round.changed() => requested_round,
                    () = until_stopped(&*self.agent), if self.lifecycle == Lifecycle::Terminating => Ok(()),
                }
            } else {
                tokio::select! {
                    requested_round = self.requested_round.changed() => requested_round,
                    () = sleep(backoff) => {
                        backoff = BACKOFF.after(backoff);
                        Ok(())
                    }
                }
            };
            if requested_round.is_err() {
                return;
            }
        }
    }

    async fn probe(&self) -> Result<AgentInfo, ProbeError> {
        let state = timeout(PROBE_TIMEOUT, self.agent.state(StateQuery::Recorded)).await;
        let state = state.map_err(|_| ProbeError::TimedOut)?.map_err(ProbeError::Failed)?;
        Ok(AgentInfo {
            rejection: Rejection::from_state(&state, self.min_haproxy),
            leader_epoch: state.token.leader_epoch,
            haproxy: state.haproxy_minor(),
            running: state.haproxy.map(|haproxy| haproxy.version),
        })
    }
}

/// Waits until the agent does not report a worker.
async fn until_stopped(agent: &dyn Agent) {
    loop {
        sleep(POLL_INTERVAL).await;
        if !agent.serving().await.is_ok_and(|serving| serving.worker.is_some()) {
            return;
        }
    }
}

// === impl ProbeError ===

impl ProbeError {
    /// Returns whether no connection could be opened. After any other error, the agent may still be running.
    pub(super) fn is_unreachable(&self) -> bool {
        matches!(self, Self::Failed(error) if matches!(error.source.downcast_ref(), Some(ClientError::Connect { .. })))
    }

    /// Returns whether one side rejected the other's certificate.
    pub(super) fn is_failed_handshake(&self) -> bool {
        matches!(self, Self::Failed(error) if matches!(error.source.downcast_ref(), Some(ClientError::Handshake { .. })))
    }
}

// === impl AgentInfo ===

impl AgentInfo {
    pub(super) fn is_complete(&self) -> bool {
        self.running.is_some()
    }
}
