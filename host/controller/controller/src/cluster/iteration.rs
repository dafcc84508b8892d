//! One iteration of the controller. Stages 1 to 5 prepare it, and Stages 6 to 8 activate it. It owns its tasks and
//! joins them when it is torn down.

mod blocked_watches;
mod prepare;
mod sync;

use std::sync::Arc;

use haptic_admin::{
    IterationHealth, Stage, Variables,
    overview::{ClusterInfo, IterationInfo},
};
use haptic_admission::Admission;
use haptic_kubernetes::{Election, ElectionClock, ElectionSettings, Jitter, States, StopMode, WatchTaskFailed};
use haptic_model::{Finding, MinorVersion};
use haptic_pipeline::{
    compiled::ActiveConfig,
    load_gate::{Inheritance, LastGood, LoadContext},
    quarantine::Quarantine,
};
use haptic_stages::{
    agent::Connect,
    bus::EventBus,
    config_loader::spawn_validators,
    events::Event,
    supervisor::{IterationError, Supervisor},
    wiring::spawn_observers,
};
use haptic_status::{
    config_state::{ActiveGeneration, RejectedGeneration},
    fleet::{Fleet, lowest_version},
};
use thiserror::Error;
use tokio::{sync::watch, task::JoinError, time::timeout};
use tokio_util::sync::CancellationToken;

use crate::cluster::{
    config::{
        load::{AcceptedSnapshot, ConfigLoader, LoadError},
        reload_authority::ReloadAuthority,
        watch::ObservedConfig,
    },
    context::ProcessContext,
    leader::{ElectionHandle, FinalRole, LeaderContext, LeaderElection, writers::Writers},
    resources::versions::MissingResources,
    term::TermSettings,
    webhook::{ApiReader, ResolvedResource, Reviewer},
};

pub(crate) struct Iteration {
    pub number: u64,
    pub authority: Arc<ReloadAuthority>,
    shared: Arc<ProcessContext>,
    bus: Arc<EventBus>,
    supervisor: Supervisor,
    stop: CancellationToken,
    health: IterationHealth,
    /// The configuration it is built from, once that is known.
    pub observed: Option<Arc<ObservedConfig>>,
    pub inheritance: Inheritance,
    prepared: Option<Prepared>,
    election_handle: Option<ElectionHandle>,
}

/// The configuration that an iteration is built from.
pub(crate) enum Attempt {
    Snapshot(Box<AcceptedSnapshot>),
    /// The newest configuration, or `last_good` if that one is rejected.
    Live {
        last_good: Option<Arc<ObservedConfig>>,
    },
    /// The last active configuration, used because the newest one failed.
    LastGood(Arc<ObservedConfig>),
}

/// The active iteration's state, which a successor is validated against.
#[derive(Clone)]
pub(crate) struct Predecessor {
    compiled: ActiveConfig,
    quarantine: Arc<Quarantine>,
    states: watch::Receiver<States>,
    /// The lowest HAProxy version in its fleet.
    haproxy: Option<MinorVersion>,
}

impl Predecessor {
    /// Returns the last good versions and the decisions of its newest render. It waits for one that is running.
    pub(crate) async fn last_good(&self) -> LastGood {
        let compiled = self.compiled.get();
        let read = tokio::task::spawn_blocking(move || compiled.memo.lock().last_good());
        read.await.unwrap_or_default()
    }
}

/// The output of Stages 2 to 5.
struct Prepared {
    observed: Arc<ObservedConfig>,
    compiled: ActiveConfig,
    quarantine: Arc<Quarantine>,
    fleet: Fleet,
    leader_election: ElectionSettings,
    term_settings: Arc<TermSettings>,
    served: ActiveGeneration,
    /// The state of the resource watches.
    states: watch::Receiver<States>,
    is_leader: watch::Sender<bool>,
    gate: LoadContext,
    connect: Connect,
    /// The watched resources with their resolved API versions.
    pinned: Vec<ResolvedResource>,
}

/// The reason an iteration failed to start.
#[derive(Debug, Error)]
pub(crate) enum StartError {
    #[error(transparent)]
    NotAccepted(#[from] LoadError),
    /// The configuration would drop or close a route that is served, or HAProxy rejects its output.
    #[error("the configuration failed validation against the current cluster objects: {}", haptic_util::join(.0.iter(), "; "))]
    ValidationFailed(Vec<Finding>),
    /// Watched resources did not sync in time.
    #[error("cannot read the watched resources: {}", haptic_util::join(.0.iter(), "; "))]
    NotSynced(Vec<Finding>),
    #[error(transparent)]
    Source(#[from] WatchTaskFailed),
    #[error(transparent)]
    Iteration(#[from] IterationError),
    #[error("validation against the cluster objects stopped unexpectedly")]
    ValidationPanicked(#[source] JoinError),
}

// === impl Iteration ===

impl Iteration {
    /// Runs Stage 1. The later stages start in [`Self::prepare`].
    pub(crate) fn new(shared: Arc<ProcessContext>, number: u64) -> Self {
        let health = shared.health.iteration(number);
        health.stage(Stage::ConfigManagement);
        let bus = EventBus::with_totals(&shared.cluster_metrics.buses);
        let mut supervisor = Supervisor::default();
        let stop = shared.stop.child_token();
        spawn_validators(&bus, &mut supervisor);
        spawn_observers(&bus, &mut supervisor, &shared.observers, number);
        supervisor.spawn(
            "Overview",
            shared.debug_state.overview().observe(&bus, shared.clock.clone()).run(),
        );
        Self {
            number,
            authority: Arc::default(),
            shared,
            bus,
            supervisor,
            stop,
            health,
            observed: None,
            inheritance: Inheritance::default(),
            prepared: None,
            election_handle: None,
        }
    }

    /// Returns a loader that sends its requests to the validators of this iteration.
    pub(crate) fn loader(&self) -> ConfigLoader {
        let ProcessContext { api, gate, config, .. } = &*self.shared;
        ConfigLoader {
            api: api.clone(),
            bus: self.bus.clone(),
            gate: gate.clone(),
            config: config.clone(),
            missing: MissingResources::Reject,
        }
    }

    /// Runs Stages 6 to 8. `resumes` is set if this process was the leader; the Lease is then taken over before the
    /// remaining stages run.
    ///
    /// # Errors
    /// Returns an error if a stage stops in the meantime.
    pub(crate) async fn activate(&mut self, resumes: bool) -> Result<(), IterationError> {
        let Some(prepared) = &self.prepared else { return Ok(()) };
        self.health.stage(Stage::LeaderElection);
        let (election, candidate) = self.election(prepared);
        let context = LeaderContext {
            bus: self.bus.clone(),
            compiled: prepared.compiled.clone(),
            quarantine: prepared.quarantine.clone(),
            clock: self.shared.clock.clone(),
            gate: prepared.gate.clone(),
            connect: prepared.connect.clone(),
            fleet: prepared.fleet.clone(),
            writers: Writers::new(
                &self.shared,
                prepared.states.clone(),
                prepared.term_settings.clone(),
                self.health.clone(),
            ),
            metrics: self.shared.cluster_metrics.clone(),
        };
        self.shared
            .cluster_metrics
            .set_active(self.number, prepared.compiled.clone());
        self.shared.config_state.send_modify(|config_state| {
            let config_state = Arc::make_mut(config_state);
            config_state.owner = self.shared.owner();
            config_state.active = Some(prepared.served.clone());
        });
        self.shared
            .credentials_in_use
            .send_replace(prepared.observed.credentials_key().cloned());
        let (leader, election_handle) = LeaderElection::start(context, election, candidate, prepared.is_leader.clone());
        self.supervisor.spawn_fallible("LeaderElection", leader.run());
        if resumes {
            let resumed = timeout(prepared.leader_election.renew_deadline, election_handle.until_leader());
            tokio::select! {
                ended = self.supervisor.wait_for_exit() => return Err(ended),
                // If the API server is unavailable, continue as a follower that stays in the election.
                _ = resumed => {}
            }
            #[cfg(debug_assertions)]
            if self.shared.fault.as_ref().is_some_and(super::HandOverFault::fires) {
                self.election_handle = Some(election_handle);
                return Err(IterationError::UnexpectedExit { stage: "HandOverFault" });
            }
        }
        let leadership = election_handle.leadership.clone();
        self.election_handle = Some(election_handle);

        self.health.stage(Stage::Webhook);
        self.install_reviewer(prepared);
        self.health.stage(Stage::Debug);
        self.shared.debug_state.overview().set_connect(prepared.connect.clone());
        self.shared.debug_state.overview().set_active(IterationInfo {
            number: self.number,
            compiled: prepared.compiled.clone(),
            cluster: Some(ClusterInfo {
                leadership: leadership.clone(),
                fleet: prepared.fleet.clone(),
                states: prepared.states.clone(),
            }),
        });
        self.shared.debug_state.register(
            self.number,
            Variables::default()
                .leadership(leadership)
                .fleet(&prepared.fleet)
                .mailboxes(self.bus.clone())
                .resources(prepared.compiled.clone())
                .reconciliations(self.shared.observers.history.clone()),
        );
        self.health.serving();
        Ok(())
    }

    fn election(&self, prepared: &Prepared) -> (Election, haptic_kubernetes::Candidate) {
        let clock = ElectionClock::new(self.shared.clock.reader());
        Election::new(
            self.shared.api.clone(),
            prepared.leader_election.clone(),
            clock,
            Jitter::random(),
        )
    }

    /// Runs Stage 7, after which this iteration reviews admission requests.
    fn install_reviewer(&self, prepared: &Prepared) {
        let Some(webhook) = &self.shared.webhook else {
            tracing::info!(
                iteration = self.number,
                "admission webhook disabled because --webhook-listen is not set"
            );
            return;
        };
        let fresh = Arc::new(ApiReader::new(self.shared.api.clone(), prepared.pinned.clone()));
        let compiled = prepared.compiled.clone();
        let quarantine = prepared.quarantine.clone();
        let gate = prepared.gate.clone();
        let clock = self.shared.clock.clone();
        let checker = webhook.timed(gate.checker.clone());
        let fleet = prepared.fleet.clone();
        let haproxy = move || lowest_version(&fleet).unwrap_or(gate.haproxy);
        let admission = Admission::new(compiled, quarantine, checker, clock, haproxy, fresh);
        webhook.install(Reviewer::new(
            self.number,
            prepared.pinned.clone(),
            admission,
            self.shared.api.clone(),
        ));
    }

    pub(crate) fn as_predecessor(&self) -> Option<Predecessor> {
        let Prepared {
            compiled,
            quarantine,
            fleet,
            states,
            ..
        } = self.prepared.as_ref()?;
        Some(Predecessor {
            compiled: compiled.clone(),
            quarantine: quarantine.clone(),
            states: states.clone(),
            haproxy: lowest_version(fleet),
        })
    }

    /// Waits until a stage or the bus fails. Cancel-safe.
    pub(crate) async fn ended_early(&mut self) -> IterationError {
        tokio::select! {
            ended = self.supervisor.wait_for_exit() => ended,
            failure = self.bus.failed() => failure.into(),
        }
    }

    /// Stops the leader-only stages and the election, keeping the Lease. Returns whether this iteration was the leader.
    pub(crate) async fn retire(&mut self) -> bool {
        match &mut self.election_handle {
            Some(election_handle) => election_handle.end(StopMode::Keep).await == FinalRole::Leader,
            None => false,
        }
    }

    /// Reports that a candidate which this iteration accepted failed in the successor. This iteration stays active.
    pub(crate) fn rejected(&self, rejected: RejectedGeneration) {
        let findings = rejected.findings.clone();
        self.shared.reject(rejected);
        let name = self.shared.config.to_string().into();
        self.bus.publish(Event::ConfigInvalid {
            correlation: self.bus.correlate(),
            name,
            findings,
        });
    }

    /// Stops and joins all tasks. [`StopMode::Release`] releases the Lease, even if it was kept earlier for a successor
    /// that never took it.
    pub(crate) async fn tear_down(mut self, ending: StopMode) {
        if let Some(election_handle) = &mut self.election_handle {
            let ended_before = election_handle.has_ended();
            election_handle.end(ending).await;
            if let Some(prepared) = self
                .prepared
                .as_ref()
                .filter(|_| ended_before && ending == StopMode::Release)
            {
                let (election, candidate) = self.election(prepared);
                candidate.end(ending);
                election.run().await;
            }
        }
        self.health.retired();
        self.shared.debug_state.withdraw(self.number);
        // During shutdown, keep reviewing requests until the API servers stop sending them to this pod.
        if let Some(webhook) = self
            .shared
            .webhook
            .as_ref()
            .filter(|_| !self.shared.health.is_stopping())
        {
            webhook.withdraw(self.number);
        }
        self.shared.cluster_metrics.withdraw(self.number);
        self.stop.cancel();
        self.bus.close();
        if let Err(error) = self.supervisor.join().await {
            let error: &(dyn std::error::Error + 'static) = &error;
            tracing::warn!(iteration = self.number, error, "a stage failed while stopping");
        }
    }

    /// Records the failure for the health endpoint.
    pub(crate) fn report_failure(&self, error: &StartError) {
        self.health.failed(error.to_string());
    }
}
