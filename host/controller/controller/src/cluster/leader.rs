//! Stage 6: leader election for one iteration, and the leader-only stages of each term.
//!
//! A term's stages start when the Lease is acquired. They stop when it is lost or kept for a successor, and publish and
//! write nothing after that. Losing the Lease ends only the term: the iteration continues as a follower and stays in
//! the election.

pub(super) mod writers;

use std::{sync::Arc, time::Duration};

use haptic_kubernetes::{Candidate, Election, ElectionExit, Leadership, StopMode};
use haptic_pipeline::{clock::WallClock, compiled::ActiveConfig, load_gate::LoadContext, quarantine::Quarantine};
use haptic_stages::{
    agent::Connect,
    bus::EventBus,
    deployer::DeployerError,
    events::Event,
    supervisor::{IterationError, Supervisor},
    wiring::{LeaderStages, spawn_leader_stages},
};
use haptic_status::fleet::{Fleet, lowest_version};
use thiserror::Error;
use tokio::{
    sync::{oneshot, watch},
    task::{JoinError, JoinHandle},
    time::timeout,
};
use tokio_util::sync::CancellationToken;

use crate::cluster::{discovery::delay_shutdown_errors, leader::writers::Writers, metrics::ClusterMetrics};

/// How long a term's stages may take to stop. A slower apply continues on the agent, where the fencing token orders it.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for each step of recovering from an agent that reports a higher epoch.
const STAND_DOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// The dependencies of the leader-only stages.
pub(crate) struct LeaderContext {
    pub bus: Arc<EventBus>,
    pub compiled: ActiveConfig,
    pub quarantine: Arc<Quarantine>,
    pub clock: WallClock,
    pub gate: LoadContext,
    pub connect: Connect,
    pub fleet: Fleet,
    pub writers: Writers,
    pub metrics: ClusterMetrics,
}

/// The election task. Run it once.
pub(crate) struct LeaderElection {
    context: LeaderContext,
    election: JoinHandle<ElectionExit>,
    candidate: Candidate,
    is_leader: watch::Sender<bool>,
    stop_request: oneshot::Receiver<(StopMode, oneshot::Sender<FinalRole>)>,
}

/// The iteration's handle to its election.
pub(crate) struct ElectionHandle {
    stop_sender: Option<oneshot::Sender<(StopMode, oneshot::Sender<FinalRole>)>>,
    pub leadership: watch::Receiver<Leadership>,
}

/// The replica's role when the election was stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FinalRole {
    Leader,
    Follower,
}

#[derive(Debug, Error)]
pub enum LeaderError {
    #[error("leader election stopped unexpectedly")]
    Election(#[source] JoinError),
    #[error("another process with this controller's identity took its Lease; give each pod a unique POD_NAME")]
    Superseded,
    #[error("a leader-only stage stopped")]
    Term(#[source] Box<IterationError>),
}

/// The stages of one term.
struct Term {
    scope: Arc<EventBus>,
    supervisor: Supervisor,
    stop: CancellationToken,
    epoch: u64,
}

// === impl ElectionHandle ===

impl ElectionHandle {
    /// Waits, without a timeout, until this iteration is the leader.
    pub(crate) async fn until_leader(&self) {
        let mut leadership = self.leadership.clone();
        if leadership
            .wait_for(|leadership| matches!(leadership, Leadership::Leader { .. }))
            .await
            .is_err()
        {
            std::future::pending::<()>().await;
        }
    }

    /// Returns whether [`Self::end`] has been called.
    pub(crate) fn has_ended(&self) -> bool {
        self.stop_sender.is_none()
    }

    /// Stops the term and then the election, and waits for both.
    pub(crate) async fn end(&mut self, ending: StopMode) -> FinalRole {
        let Some(stop_sender) = self.stop_sender.take() else {
            return FinalRole::Follower;
        };
        let (done, role) = oneshot::channel();
        if stop_sender.send((ending, done)).is_err() {
            return FinalRole::Follower;
        }
        role.await.unwrap_or(FinalRole::Follower)
    }
}

// === impl LeaderElection ===

impl LeaderElection {
    /// Starts the election. `is_leader` pauses the stages that run only on followers.
    pub(crate) fn start(
        context: LeaderContext,
        election: Election,
        candidate: Candidate,
        is_leader: watch::Sender<bool>,
    ) -> (Self, ElectionHandle) {
        let (stop_sender, stop_request) = oneshot::channel();
        let leadership = candidate.leadership();
        // The first term's epoch must exceed every epoch that the agents have seen so far.
        candidate.observe_agent_epoch(*context.fleet.seen_epoch().borrow());
        let election = tokio::spawn(election.run());
        (
            Self {
                context,
                election,
                candidate,
                is_leader,
                stop_request,
            },
            ElectionHandle {
                stop_sender: Some(stop_sender),
                leadership,
            },
        )
    }

    /// Runs until [`ElectionHandle::end`] is called.
    ///
    /// # Errors
    /// Returns an error if the election or a leader-only stage stopped unexpectedly.
    pub(crate) async fn run(mut self) -> Result<(), LeaderError> {
        let mut leadership = self.candidate.leadership();
        let mut seen = self.context.fleet.seen_epoch();
        let mut term: Option<Term> = None;
        loop {
            tokio::select! {
                biased;
                stop_request = &mut self.stop_request => {
                    let role = if term.is_some() { FinalRole::Leader } else { FinalRole::Follower };
                    self.finish(term).await;
                    let (ending, done) = match stop_request {
                        Ok((ending, done)) => (ending, Some(done)),
                        Err(_) => (StopMode::Release, None),
                    };
                    self.candidate.end(ending);
                    let ended = (&mut self.election).await;
                    if let Some(done) = done {
                        // The caller may no longer be waiting.
                        let _ = done.send(role);
                    }
                    return ended.map(|_| ()).map_err(LeaderError::Election);
                }
                Ok(()) = leadership.changed() => {
                    let now = leadership.borrow_and_update().clone();
                    term = self.apply_leadership(now, term).await;
                }
                ended = ended_early(&mut term) => {
                    let stood_down = stood_down(&ended);
                    self.finish(term.take()).await;
                    if !stood_down {
                        // Release the Lease, so that other replicas need not wait for it to expire.
                        self.candidate.end(StopMode::Release);
                        (&mut self.election).await.map_err(LeaderError::Election)?;
                        return Err(LeaderError::Term(Box::new(ended)));
                    }
                    tracing::warn!("{ended}: requesting the agents' epochs");
                    term = self.handle_higher_epoch(&mut leadership).await;
                }
                Ok(()) = seen.changed() => {
                    let epoch = *seen.borrow_and_update();
                    // During a term, agents also report that term's own epoch.
                    if term.as_ref().is_none_or(|term| epoch > term.epoch) {
                        self.candidate.observe_agent_epoch(epoch);
                    }
                }
                ended = &mut self.election => {
                    self.finish(term).await;
                    return Err(match ended {
                        Err(error) => LeaderError::Election(error),
                        Ok(_) => LeaderError::Superseded,
                    });
                }
            }
        }
    }

    async fn apply_leadership(&self, leadership: Leadership, term: Option<Term>) -> Option<Term> {
        match (leadership, term) {
            (Leadership::Leader { epoch }, None) => Some(self.begin(epoch)),
            (Leadership::Leader { epoch }, Some(mut term)) => {
                if term.epoch != epoch {
                    tracing::info!(from = term.epoch, to = epoch, "continuing the term with a higher epoch");
                    term.epoch = epoch;
                    self.announce_term(&term);
                }
                Some(term)
            }
            (Leadership::Follower { holder }, term) => {
                if term.is_some() {
                    tracing::warn!(?holder, "lost leadership");
                }
                self.finish(term).await;
                None
            }
        }
    }

    fn begin(&self, epoch: u64) -> Term {
        let LeaderContext {
            bus,
            compiled,
            quarantine,
            clock,
            gate,
            connect,
            fleet,
            writers,
            ..
        } = &self.context;
        let scope = bus.scope();
        let stop = CancellationToken::new();
        let mut supervisor = Supervisor::default();
        self.is_leader.send_replace(true);

        let stages = LeaderStages {
            compiled: compiled.clone(),
            quarantine: quarantine.clone(),
            checker: gate.checker.clone(),
            haproxy: lowest_version(fleet).unwrap_or(gate.haproxy),
            connect: delay_shutdown_errors(connect.clone(), fleet),
            clock: clock.clone(),
            last_served: gate.last_served.clone(),
            stop: stop.clone(),
        };
        spawn_leader_stages(&scope, &mut supervisor, stages);
        writers.spawn(&scope, compiled, fleet, &stop, &mut supervisor);

        let term = Term {
            scope,
            supervisor,
            stop,
            epoch,
        };
        self.announce_term(&term);
        term
    }

    /// Publishes the fleet and the epoch to the term's stages.
    fn announce_term(&self, term: &Term) {
        self.context.metrics.leading(term.epoch);
        let correlation = term.scope.correlate();
        let mut fleet = self.context.fleet.pods();
        // Publish the pods first, because the first render depends on their versions.
        loop {
            let pods = fleet.borrow_and_update().clone();
            // Publish an empty fleet too, once discovery has synced.
            if !pods.is_empty() || *self.context.fleet.synced().borrow() {
                term.scope.publish(Event::HAProxyPodsDiscovered { correlation, pods });
            }
            // A concurrent discovery event may have been published before this one, so repeat if the fleet changed.
            if !fleet.has_changed().unwrap_or(false) {
                break;
            }
        }
        term.scope.publish(Event::BecameLeader {
            correlation,
            epoch: term.epoch,
        });
    }

    async fn finish(&self, term: Option<Term>) {
        let Some(Term {
            scope,
            supervisor,
            stop,
            ..
        }) = term
        else {
            return;
        };
        stop.cancel();
        scope.close();
        // Stages that do not stop in time are aborted when the supervisor is dropped.
        match timeout(STOP_TIMEOUT, supervisor.join()).await {
            Ok(Ok(())) | Err(_) => {}
            Ok(Err(error)) if stood_down(&error) => {}
            Ok(Err(error)) => tracing::warn!("a leader-only stage failed while stopping: {error}"),
        }
        self.context.metrics.stop_leading();
        self.is_leader.send_replace(false);
    }

    /// Handles an agent that has seen a higher epoch. Either the Lease is lost, which the election will report, or it
    /// was recreated and this replica must take a higher epoch.
    async fn handle_higher_epoch(&self, leadership: &mut watch::Receiver<Leadership>) -> Option<Term> {
        // Do not wait for unresponsive agents.
        let _ = timeout(STAND_DOWN_TIMEOUT, self.context.fleet.probe_all().completed()).await;
        let epoch = *self.context.fleet.seen_epoch().borrow();
        self.candidate.observe_agent_epoch(epoch);
        // The election writes the higher epoch to the Lease before it reports it here.
        let mut waiting = leadership.clone();
        let higher = waiting.wait_for(|now| match now {
            Leadership::Leader { epoch: own } => *own > epoch,
            Leadership::Follower { .. } => true,
        });
        // On timeout, continue with the current leadership state.
        let _ = timeout(STAND_DOWN_TIMEOUT, higher).await;
        let now = leadership.borrow_and_update().clone();
        self.apply_leadership(now, None).await
    }
}

async fn ended_early(term: &mut Option<Term>) -> IterationError {
    match term {
        Some(term) => term.supervisor.wait_for_exit().await,
        None => std::future::pending().await,
    }
}

fn stood_down(error: &IterationError) -> bool {
    matches!(error, IterationError::Failed { source, .. } if matches!(source.downcast_ref(), Some(DeployerError::Fenced { .. })))
}
