//! One iteration of the controller. Stages 1 to 5 prepare it, and Stages 6 to 8 activate it. It owns its tasks and
//! joins them when it is torn down.

mod sync;

use std::sync::Arc;

use haptic_kubernetes::{
    Election, ElectionClock, ElectionSettings, Jitter, SourceSettings, States, StopMode, WatchTaskFailed,
};
use haptic_model::{Finding, MinorVersion};
use haptic_pipeline::{
    admission::Admission,
    check::CancelOnDrop,
    compiled::ActiveConfig,
    load_gate::{AcceptedConfig, ActiveState, LoadContext},
    quarantine::Quarantine,
};
use haptic_stages::{
    agent::{Connect, client},
    bus::EventBus,
    config_loader::{GateError, LoadedConfig, check_against_objects, spawn_validators},
    events::Event,
    http_fetcher::{HttpFetcher, HttpFetcherInputs},
    reconciler::Reconciler,
    supervisor::{IterationError, Supervisor},
    wiring::spawn_observers,
};
use haptic_store::Store;
use thiserror::Error;
use tokio::{
    sync::watch,
    task::{JoinError, spawn_blocking},
    time::timeout,
};
use tokio_util::sync::CancellationToken;

use crate::{
    admin::{
        IterationHealth, Stage, Variables,
        overview::{ClusterInfo, IterationInfo},
    },
    cluster::{
        config::{
            change::ConfigChangeHandler,
            credentials_watch::watch_credentials,
            load::{AcceptedSnapshot, ConfigLoader, LoadError},
            reload_authority::ReloadAuthority,
            schema_watch::SchemaWatch,
            watch::ObservedConfig,
        },
        context::Shared,
        discovery::{Discovery, DiscoverySettings},
        follower::{FollowerWarmer, warm_up},
        iteration::sync::{CONFIG, WATCHERS, report_unsynced, sync_timeout, unsynced_findings, wait_if_some},
        leader::{ElectionHandle, FinalRole, LeaderContext, LeaderElection, writers::Writers},
        resources::{
            feed::{ResourceFeed, announce_initial_sync},
            on_demand::OnDemandReader,
        },
        retained,
        term::TermSettings,
        webhook::{self, ApiReader, ResolvedResource, Reviewer},
    },
    fleet::{Fleet, lowest_version},
    status::config_state::{ActiveGeneration, RejectedGeneration},
};

pub(crate) struct Iteration {
    pub number: u64,
    pub authority: Arc<ReloadAuthority>,
    shared: Arc<Shared>,
    bus: Arc<EventBus>,
    supervisor: Supervisor,
    stop: CancellationToken,
    health: IterationHealth,
    /// The configuration it is built from, once that is known.
    pub observed: Option<Arc<ObservedConfig>>,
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
pub(crate) struct Predecessor {
    compiled: ActiveConfig,
    quarantine: Arc<Quarantine>,
    /// The lowest HAProxy version in its fleet.
    haproxy: Option<MinorVersion>,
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
    /// The configuration would drop an object that is currently served, or HAProxy rejects its output.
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
    pub(crate) fn new(shared: Arc<Shared>, number: u64) -> Self {
        let health = shared.health.iteration(number);
        health.stage(Stage::ConfigManagement);
        let bus = EventBus::with_totals(&shared.cluster_metrics.buses);
        let mut supervisor = Supervisor::default();
        let stop = shared.stop.child_token();
        spawn_validators(&bus, &mut supervisor);
        spawn_observers(&bus, &mut supervisor, &shared.observers, number);
        supervisor.spawn("Overview", shared.debug_state.overview().observe(&bus, shared.clock.clone()).run());
        Self {
            number,
            authority: Arc::default(),
            shared,
            bus,
            supervisor,
            stop,
            health,
            observed: None,
            prepared: None,
            election_handle: None,
        }
    }

    /// Returns a loader that sends its requests to the validators of this iteration.
    pub(crate) fn loader(&self) -> ConfigLoader {
        let Shared { api, gate, config, .. } = &*self.shared;
        ConfigLoader { api: api.clone(), bus: self.bus.clone(), gate: gate.clone(), config: config.clone() }
    }

    /// Runs Stages 2 to 5 and the warm-up. `serving` is the active iteration, if any. Dropping the future leaves tasks
    /// running; [`Self::tear_down`] stops them.
    ///
    /// # Errors
    /// Returns an error if the configuration is rejected or a stage stops. The active iteration is not affected.
    pub(crate) async fn prepare(&mut self, attempt: Attempt, serving: Option<Predecessor>) -> Result<(), StartError> {
        let mut loader = self.loader();
        if let Some(version) = serving.as_ref().and_then(|serving| serving.haproxy) {
            loader.gate.haproxy = version;
        }

        self.health.stage(Stage::AcceptedConfig);
        let snapshot = match attempt {
            Attempt::Snapshot(snapshot) => *snapshot,
            Attempt::Live { last_good } => self.load(&loader, last_good).await?,
            Attempt::LastGood(observed) => loader.load(self.observed.insert(observed).clone()).await?,
        };
        self.observed = Some(snapshot.observed.clone());
        let AcceptedSnapshot { observed, config, resolution, credentials } = snapshot;
        let (candidate, waiting) = (config.candidate.clone(), config.awaits_modules);

        self.health.stage(Stage::ResourceWatchers);
        let resources = config.validated.resources.clone();
        let mut feed = ResourceFeed::start(
            self.shared.api.clone(),
            &resources,
            &resolution,
            retained::secret_keys(&self.shared.config).collect(),
            SourceSettings::new(Jitter::random()),
        );
        let reader = OnDemandReader::new(self.shared.api.clone(), resolution.clone());
        let mut store = Store::on_demand(resources.clone(), Arc::new(reader));
        let states = feed.states();
        // The first start has no configuration to fall back to, so it waits indefinitely.
        let was_active = self.shared.config_state.borrow().active.is_some();
        let sync_timeout = was_active.then(|| sync_timeout(states.clone()));
        tokio::select! {
            synced = feed.wait_for_all_sync(&mut store) => synced?,
            never = report_unsynced(WATCHERS, states.clone(), &self.health) => match never {},
            () = wait_if_some(sync_timeout) => return Err(StartError::NotSynced(unsynced_findings(&states.borrow(), &candidate.name))),
        }
        self.health.component(WATCHERS, None);
        let mut accepted = self.validate_live(&loader, config, store, serving).await?;

        self.health.stage(Stage::ConfigWatchers);
        // A snapshot always has an identity, because a leader cannot reach any agent without one.
        let connect = client::connect(credentials.identity());
        self.supervisor.spawn(
            "CredentialsWatch",
            watch_credentials(
                credentials,
                self.shared.config_updates.clone(),
                self.shared.config_state.clone(),
                self.stop.clone(),
            ),
        );
        // Clear the rejection of an earlier attempt. The handler revalidates anything newer than this configuration.
        self.shared.config_state.send_if_modified(|config_state| {
            config_state.rejected.is_some() && Arc::make_mut(config_state).rejected.take().is_some()
        });
        let handler = ConfigChangeHandler {
            bus: self.bus.clone(),
            config_updates: self.shared.config_updates.clone(),
            active: observed.clone(),
            active_awaits_dependencies: waiting,
            loader: loader.clone(),
            definitions: feed.definitions(),
            authority: self.authority.clone(),
            config_state: self.shared.config_state.clone(),
            stop: self.stop.clone(),
        };
        self.supervisor.spawn("ConfigChangeHandler", handler.run());
        let pinned = webhook::pinned(&resources, &resolution);
        let schema = SchemaWatch::new(
            &self.shared.api,
            &resources,
            resolution,
            feed.definitions(),
            self.authority.clone(),
            self.stop.clone(),
        );
        self.supervisor.spawn("SchemaWatch", schema.run());

        self.health.stage(Stage::Reconciliation);
        let quarantine = Arc::new(Quarantine::default());
        accepted.fill_quarantine(&quarantine);
        let AcceptedConfig { compiled, warnings, .. } = accepted;
        announce_initial_sync(&self.bus, &compiled.store.lock());
        let compiled = ActiveConfig::new(Arc::new(compiled));
        let spec = &candidate.cluster;
        let discovery = DiscoverySettings::new(
            &self.shared.config.namespace,
            &spec.pod_labels,
            self.shared.agent_port,
            SourceSettings::new(Jitter::random()),
            self.shared.discovery_metrics.clone(),
        )
        .map_err(|findings| LoadError::Rejected { findings, awaits_dependencies: false })?;
        let (discovery, fleet) =
            Discovery::new(&self.bus, self.shared.api.clone(), discovery, connect.clone(), self.stop.clone());
        self.supervisor.spawn_fallible("Discovery", discovery.run());
        self.supervisor.spawn("Reconciler", Reconciler::new(&self.bus).run());
        let (pods, assumed) = (fleet.clone(), loader.gate.haproxy);
        let fetcher = HttpFetcherInputs {
            compiled: compiled.clone(),
            check: loader.gate.check.clone(),
            clock: self.shared.clock.clone(),
            haproxy: Box::new(move || lowest_version(&pods).unwrap_or(assumed)),
            metrics: self.shared.observers.metrics.http.clone(),
        };
        self.supervisor.spawn_fallible("HTTPFetcher", HttpFetcher::new(&self.bus, fetcher).run());
        let (is_leader, is_leader_rx) = watch::channel(false);
        let (warmer, warm) = FollowerWarmer::new(
            &self.bus,
            compiled.clone(),
            quarantine.clone(),
            self.shared.clock.clone(),
            fleet.clone(),
            loader.gate.haproxy,
            is_leader_rx,
        );
        self.supervisor.spawn("FollowerWarmer", warmer.with_overview(self.shared.debug_state.overview()).run());
        let (own_writes, stop) = (self.shared.own_writes.clone(), self.stop.clone());
        self.supervisor
            .spawn_fallible("ResourceWatcher", feed.run(self.bus.clone(), compiled.clone(), own_writes, stop));
        self.bus.publish(Event::IndexSynchronized { correlation: self.bus.correlate() });
        self.bus.start();

        let leader_election = ElectionSettings {
            lease_duration: spec.leader_election.lease_duration.get(),
            renew_deadline: spec.leader_election.renew_deadline.get(),
            retry_period: spec.leader_election.retry_period.get(),
            ..ElectionSettings::new(
                &*self.shared.config.namespace,
                spec.leader_election.lease_name.clone(),
                self.shared.identity.clone(),
            )
        };
        let gate = loader.gate;
        let served = ActiveGeneration { generation: observed.generation, warnings: warnings.into() };
        let term_settings = Arc::new(TermSettings {
            lease: spec.leader_election.lease_name.clone(),
            pod_labels: spec.pod_labels.clone(),
            check: candidate.settings.check,
        });
        self.prepared = Some(Prepared {
            observed,
            compiled,
            quarantine,
            fleet,
            leader_election,
            term_settings,
            served,
            states,
            is_leader,
            gate,
            connect,
            pinned,
        });
        tokio::select! {
            ended = self.supervisor.wait_for_exit() => Err(ended.into()),
            failure = self.bus.failed() => Err(IterationError::from(failure).into()),
            () = warm_up(warm) => Ok(()),
        }
    }

    async fn load(
        &mut self,
        loader: &ConfigLoader,
        last_good: Option<Arc<ObservedConfig>>,
    ) -> Result<AcceptedSnapshot, LoadError> {
        let observed = tokio::select! {
            observed = self.shared.observed() => observed,
            never = report_unsynced(CONFIG, self.shared.config_states.clone(), &self.health) => match never {},
        };
        self.health.component(CONFIG, None);
        self.observed = Some(observed.clone());
        let rejected = match loader.load(observed.clone()).await {
            Err(rejected @ LoadError::Rejected { .. }) => rejected,
            loaded => return loaded,
        };
        let Some(last_good) = last_good.filter(|last_good| !last_good.is_equivalent(&observed)) else {
            return Err(rejected);
        };
        tracing::warn!("using the last active configuration: {rejected}");
        // If the fallback fails too, return the newest configuration's error, which is the one an operator can fix.
        loader.load(last_good).await.map_err(|_| rejected)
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
            writers: Writers::of(
                &self.shared,
                prepared.states.clone(),
                prepared.term_settings.clone(),
                self.health.clone(),
            ),
            metrics: self.shared.cluster_metrics.clone(),
        };
        self.shared.cluster_metrics.set_active(self.number, prepared.compiled.clone());
        self.shared.config_state.send_modify(|config_state| {
            let config_state = Arc::make_mut(config_state);
            config_state.owner = self.shared.owner();
            config_state.active = Some(prepared.served.clone());
        });
        self.shared.credentials_in_use.send_replace(prepared.observed.credentials_key().cloned());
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
        self.install_reviewer(prepared).await?;
        self.health.stage(Stage::Debug);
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
        Election::new(self.shared.api.clone(), prepared.leader_election.clone(), clock, Jitter::random())
    }

    /// Runs Stage 7, after which this iteration reviews admission requests.
    async fn install_reviewer(&self, prepared: &Prepared) -> Result<(), IterationError> {
        let Some(webhook) = &self.shared.webhook else {
            tracing::info!(iteration = self.number, "admission webhook disabled because --webhook-listen is not set");
            return Ok(());
        };
        let fresh = Arc::new(ApiReader::new(self.shared.api.clone(), prepared.pinned.clone()));
        let (compiled, quarantine, gate, clock) =
            (prepared.compiled.clone(), prepared.quarantine.clone(), prepared.gate.clone(), self.shared.clock.clone());
        let check = webhook.timed(gate.check.clone());
        let fleet = prepared.fleet.clone();
        let haproxy = move || lowest_version(&fleet).unwrap_or(gate.haproxy);
        let admission =
            spawn_blocking(move || Admission::warm(compiled, quarantine, check, clock, haproxy, fresh)).await;
        let admission = admission.map_err(IterationError::Panicked)?;
        webhook.install(Reviewer::new(self.number, prepared.pinned.clone(), admission, self.shared.api.clone()));
        Ok(())
    }

    pub(crate) fn as_predecessor(&self) -> Option<Predecessor> {
        let Prepared { compiled, quarantine, fleet, .. } = self.prepared.as_ref()?;
        Some(Predecessor { compiled: compiled.clone(), quarantine: quarantine.clone(), haproxy: lowest_version(fleet) })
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
    pub(crate) fn rejected(&self, generation: i64, findings: Arc<[Finding]>) {
        let rejected = RejectedGeneration { generation, findings: findings.clone() };
        self.shared.config_state.send_modify(|config_state| Arc::make_mut(config_state).rejected = Some(rejected));
        let name = self.shared.config.to_string().into();
        self.bus.publish(Event::ConfigInvalid { correlation: self.bus.correlate(), name, findings });
    }

    /// Stops and joins all tasks. [`StopMode::Release`] releases the Lease, even if it was kept earlier for a successor
    /// that never took it.
    pub(crate) async fn tear_down(mut self, ending: StopMode) {
        if let Some(election_handle) = &mut self.election_handle {
            let ended_before = election_handle.has_ended();
            election_handle.end(ending).await;
            if let Some(prepared) = self.prepared.as_ref().filter(|_| ended_before && ending == StopMode::Release) {
                let (election, candidate) = self.election(prepared);
                candidate.end(ending);
                election.run().await;
            }
        }
        self.health.retired();
        self.shared.debug_state.withdraw(self.number);
        // During shutdown, keep reviewing requests until the API servers stop sending them to this pod.
        if let Some(webhook) = self.shared.webhook.as_ref().filter(|_| !self.shared.health.is_stopping()) {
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

    async fn validate_live(
        &self,
        loader: &ConfigLoader,
        config: LoadedConfig,
        store: Store,
        serving: Option<Predecessor>,
    ) -> Result<AcceptedConfig, StartError> {
        let gate = &loader.gate;
        let serving = serving.map(|serving| ActiveState {
            quarantined: serving.quarantine.all(),
            compiled: serving.compiled.get(),
            haproxy: gate.haproxy,
        });
        let guard = CancelOnDrop::default();
        match check_against_objects(gate, config, |_| store, serving, guard.cancellation()).await {
            Ok(accepted) => Ok(accepted),
            Err(GateError::Rejected(rejection)) => Err(StartError::ValidationFailed(rejection.findings)),
            Err(GateError::Panicked(error)) => Err(StartError::ValidationPanicked(error)),
        }
    }
}
