//! Stages 2 to 5, which prepare an iteration while its predecessor is still active.

use std::{collections::BTreeSet, sync::Arc};

use haptic_admin::Stage;
use haptic_config::Candidate;
use haptic_kubernetes::{ElectionSettings, Jitter, SourceSettings};
use haptic_pipeline::{
    compiled::ActiveConfig,
    config_check::CancelOnDrop,
    load_gate::{AcceptedConfig, ActiveState, LoadContext},
    quarantine::Quarantine,
};
use haptic_plugin_loader::PluginLoader;
use haptic_stages::{
    agent::{Connect, client},
    config_loader::{GateError, LoadedConfig, check_against_objects},
    events::Event,
    http_fetcher::{HttpFetcher, HttpFetcherInputs},
    reconciler::Reconciler,
    supervisor::IterationError,
};
use haptic_status::{
    config_state::ActiveGeneration,
    fleet::{Fleet, lowest_version},
    watch_errors::report_watch_errors,
};
use haptic_store::{Store, WatchedResource};
use tokio::sync::watch;

use crate::{
    accepted::ConfigSource,
    cluster::{
        config::{
            change::ConfigChangeHandler,
            credentials::AgentCredentials,
            credentials_watch::watch_credentials,
            load::{AcceptedSnapshot, ConfigLoader, LoadError},
            schema_watch::SchemaWatch,
            watch::ObservedConfig,
        },
        discovery::{Discovery, DiscoverySettings},
        follower::{FollowerWarmer, warm_up},
        iteration::{
            Attempt, Iteration, Predecessor, Prepared, StartError,
            blocked_watches::{BlockedWatches, EarlierWatches, wait_until_readable},
            sync::{CONFIG, WATCHERS, report_unsynced, sync_timeout, unsynced_findings, wait_if_some},
        },
        resources::{
            feed::{ResourceFeed, announce_initial_sync},
            on_demand::OnDemandReader,
            retained_objects::RetainedObjects,
            versions::{MissingResources, Resolution},
        },
        retained,
        term::TermSettings,
        webhook,
    },
};

/// The output of Stage 3: synced watches, and a configuration that is valid with their objects.
struct SyncedConfig {
    observed: Arc<ObservedConfig>,
    candidate: Candidate,
    awaits_modules: bool,
    resources: Vec<WatchedResource>,
    resolution: Resolution,
    feed: ResourceFeed,
    accepted: AcceptedConfig,
}

impl Iteration {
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
        let missing = if self.inheritance.was_active {
            MissingResources::Tolerate
        } else {
            MissingResources::Reject
        };
        let AcceptedSnapshot {
            observed,
            mut config,
            resolution,
            credentials,
        } = self
            .load_accepted_config(
                &ConfigLoader {
                    missing,
                    ..loader.clone()
                },
                attempt,
            )
            .await?;
        config.validated.inheritance = std::mem::take(&mut self.inheritance);
        let synced = self
            .start_resource_watchers(&loader, observed, config, resolution, serving)
            .await?;
        let connect = self.start_config_watchers(&loader, &synced, credentials);
        let warm = self.start_reconciliation(loader.gate, synced, connect)?;
        tokio::select! {
            ended = self.supervisor.wait_for_exit() => Err(ended.into()),
            failure = self.bus.failed() => Err(IterationError::from(failure).into()),
            () = warm_up(warm) => Ok(()),
        }
    }

    /// Waits for the first complete read of the configuration, and reports what is missing meanwhile.
    pub(crate) async fn wait_for_config(&self) {
        self.health.stage(Stage::AcceptedConfig);
        tokio::select! {
            _ = self.shared.observed() => {}
            never = report_unsynced(CONFIG, self.shared.config_states.clone(), &self.health) => match never {},
        }
        self.health.component(CONFIG, None);
    }

    /// Runs Stage 2.
    async fn load_accepted_config(
        &mut self,
        loader: &ConfigLoader,
        attempt: Attempt,
    ) -> Result<AcceptedSnapshot, LoadError> {
        self.health.stage(Stage::AcceptedConfig);
        let snapshot = match attempt {
            Attempt::Snapshot(snapshot) => *snapshot,
            Attempt::Live { last_good } => self.load_newest(loader, last_good).await?,
            Attempt::LastGood(observed) => loader.load(self.observed.insert(observed).clone()).await?,
        };
        self.observed = Some(snapshot.observed.clone());
        Ok(snapshot)
    }

    /// Runs Stage 3, and validates the configuration against the synced objects.
    async fn start_resource_watchers(
        &self,
        loader: &ConfigLoader,
        observed: Arc<ObservedConfig>,
        config: LoadedConfig,
        resolution: Resolution,
        serving: Option<Predecessor>,
    ) -> Result<SyncedConfig, StartError> {
        self.health.stage(Stage::ResourceWatchers);
        let candidate = config.candidate.clone();
        let awaits_modules = config.awaits_modules;
        let resources = config.validated.resources.clone();
        let was_active = config.validated.inheritance.was_active || self.shared.config_state.borrow().active.is_some();
        let earlier = EarlierWatches::new(serving.as_ref(), was_active);
        let mut skipped_namespaces = BTreeSet::new();
        let (mut feed, mut store, blocked) = loop {
            let mut feed = self.start_feed(&resources, &resolution);
            feed.skipped_namespaces.clone_from(&skipped_namespaces);
            let reader = OnDemandReader::new(self.shared.api.clone(), resolution.clone());
            let mut store = Store::on_demand(resources.clone(), Arc::new(reader));
            let blocked = self
                .sync(&mut feed, &mut store, &earlier, &resources, &candidate.name)
                .await?;
            if blocked.unsafe_namespaces.is_subset(&skipped_namespaces) {
                break (feed, store, blocked);
            }
            // The store already has objects of these namespaces.
            skipped_namespaces.extend(blocked.unsafe_namespaces);
        };
        feed.restore_retained(&mut store).await;
        self.health.component(WATCHERS, None);
        let accepted = self.validate_live(loader, config, store, serving).await?;
        // The pods' current configuration is of more use than one without any server.
        if blocked.has_unread_resource && !accepted.has_servers {
            return Err(StartError::NotSynced(unsynced_findings(
                &feed.states().borrow(),
                &candidate.name,
            )));
        }
        Ok(SyncedConfig {
            observed,
            candidate,
            awaits_modules,
            resources,
            resolution,
            feed,
            accepted,
        })
    }

    fn start_feed(&self, resources: &[WatchedResource], resolution: &Resolution) -> ResourceFeed {
        let api = &self.shared.api;
        let config = &self.shared.config;
        ResourceFeed::start(
            api.clone(),
            resources,
            resolution,
            retained::secret_keys(config).collect(),
            RetainedObjects::new(api, &config.namespace, retained::objects_name(&config.name), resources),
            SourceSettings::new(Jitter::random()),
        )
    }

    /// Fills the store with every resource that can be read.
    async fn sync(
        &self,
        feed: &mut ResourceFeed,
        store: &mut Store,
        earlier: &EarlierWatches,
        resources: &[WatchedResource],
        config_name: &str,
    ) -> Result<BlockedWatches, StartError> {
        let states = feed.states();
        // The first start has no configuration to fall back to, so it waits indefinitely.
        let sync_timeout = (!matches!(earlier, EarlierWatches::Nothing)).then(|| sync_timeout(states.clone()));
        // A predecessor reports its own watches.
        let report_errors = (!matches!(earlier, EarlierWatches::Predecessor { .. }))
            .then(|| report_watch_errors(states.clone(), &self.shared.config_state));
        tokio::select! {
            biased;
            synced = feed.wait_for_all_sync(store) => Ok(synced.map(|()| BlockedWatches::default())?),
            blocked = earlier.wait_until_blocked(resources, states.clone()) => Ok(blocked),
            never = report_unsynced(WATCHERS, states.clone(), &self.health) => match never {},
            () = async { tokio::select! {
                () = wait_if_some(sync_timeout) => {}
                () = wait_if_some(report_errors) => {}
            } } => Err(StartError::NotSynced(unsynced_findings(&states.borrow(), config_name))),
        }
    }

    /// Runs Stage 4, and returns the function that connects to agents with the watched credentials.
    fn start_config_watchers(
        &mut self,
        loader: &ConfigLoader,
        synced: &SyncedConfig,
        credentials: AgentCredentials,
    ) -> Connect {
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
            active: synced.observed.clone(),
            active_awaits_dependencies: synced.awaits_modules,
            loader: loader.clone(),
            definitions: synced.feed.definitions(),
            authority: self.authority.clone(),
            config_state: self.shared.config_state.clone(),
            stop: self.stop.clone(),
        };
        self.supervisor.spawn("ConfigChangeHandler", handler.run());
        let schema = SchemaWatch::new(
            &self.shared.api,
            &synced.resources,
            synced.resolution.clone(),
            synced.feed.definitions(),
            self.authority.clone(),
            self.stop.clone(),
        );
        self.supervisor.spawn("SchemaWatch", schema.run());
        if !synced.feed.skipped_namespaces.is_empty() {
            self.restart_when_readable(synced);
        }
        connect
    }

    /// Requests a successor once a skipped namespace can be read, because the store lacks its objects.
    fn restart_when_readable(&mut self, synced: &SyncedConfig) {
        let resources = synced.resources.clone();
        let skipped = synced.feed.skipped_namespaces.clone();
        let states = synced.feed.states();
        let authority = self.authority.clone();
        let stop = self.stop.clone();
        self.supervisor.spawn("SkippedNamespaces", async move {
            if stop
                .run_until_cancelled(wait_until_readable(&resources, &skipped, states))
                .await
                .is_some()
            {
                authority.schema_changed();
            }
            stop.cancelled().await;
        });
    }

    /// Runs Stage 5, starts the bus, and returns a flag that the first render sets.
    fn start_reconciliation(
        &mut self,
        gate: LoadContext,
        synced: SyncedConfig,
        connect: Connect,
    ) -> Result<watch::Receiver<bool>, LoadError> {
        self.health.stage(Stage::Reconciliation);
        let SyncedConfig {
            observed,
            candidate,
            resources,
            resolution,
            feed,
            mut accepted,
            ..
        } = synced;
        let quarantine = Arc::new(Quarantine::default());
        accepted.fill_quarantine(&quarantine);
        announce_initial_sync(&self.bus, &accepted.compiled.store.lock());
        let compiled = ActiveConfig::new(Arc::new(accepted.compiled));
        let fleet = self.start_discovery(&candidate, connect.clone())?;
        self.supervisor.spawn("Reconciler", Reconciler::new(&self.bus).run());
        self.start_http_fetcher(&gate, compiled.clone(), fleet.clone());
        let (is_leader, is_leader_rx) = watch::channel(false);
        let (warmer, warm) = FollowerWarmer::new(
            &self.bus,
            compiled.clone(),
            quarantine.clone(),
            self.shared.clock.clone(),
            fleet.clone(),
            gate.haproxy,
            is_leader_rx,
        );
        let warmer = warmer
            .with_overview(self.shared.debug_state.overview())
            .with_last_served(&gate.last_served);
        self.supervisor.spawn("FollowerWarmer", warmer.run());
        let states = feed.states();
        let own_writes = self.shared.own_writes.clone();
        let stop = self.stop.clone();
        self.supervisor.spawn_fallible(
            "ResourceWatcher",
            feed.run(self.bus.clone(), compiled.clone(), own_writes, stop),
        );
        self.bus.publish(Event::IndexSynchronized {
            correlation: self.bus.correlate(),
        });
        self.bus.start();

        let source = ConfigSource {
            objects: observed.objects.clone(),
            modules: PluginLoader::wanted(&candidate),
            data: PluginLoader::data_slots(&candidate),
        };
        self.prepared = Some(Prepared {
            served: ActiveGeneration {
                generation: observed.generation,
                inputs: observed.inputs(),
                warnings: accepted.warnings.into(),
            },
            leader_election: self.election_settings(&candidate),
            term_settings: Arc::new(TermSettings {
                config: Some(Arc::new(source)),
                lease: candidate.cluster.leader_election.lease_name.clone(),
                pod_labels: candidate.cluster.pod_labels.clone(),
                check_budget: candidate.settings.check_budget,
                min_haproxy: candidate.min_haproxy(),
            }),
            pinned: webhook::pinned(&resources, &resolution),
            observed,
            compiled,
            quarantine,
            fleet,
            states,
            is_leader,
            gate,
            connect,
        });
        Ok(warm)
    }

    fn start_discovery(&mut self, candidate: &Candidate, connect: Connect) -> Result<Fleet, LoadError> {
        let settings = DiscoverySettings::new(
            &self.shared.config.namespace,
            &candidate.cluster.pod_labels,
            self.shared.agent_port,
            SourceSettings::new(Jitter::random()),
            self.shared.discovery_metrics.clone(),
            candidate.min_haproxy(),
        )
        .map_err(|findings| LoadError::Rejected {
            findings,
            awaits_dependencies: false,
        })?;
        let (discovery, fleet) =
            Discovery::new(&self.bus, self.shared.api.clone(), settings, connect, self.stop.clone());
        self.supervisor.spawn_fallible("Discovery", discovery.run());
        Ok(fleet)
    }

    fn start_http_fetcher(&mut self, gate: &LoadContext, compiled: ActiveConfig, fleet: Fleet) {
        let assumed = gate.haproxy;
        let inputs = HttpFetcherInputs {
            compiled,
            checker: gate.checker.clone(),
            clock: self.shared.clock.clone(),
            haproxy: Box::new(move || lowest_version(&fleet).unwrap_or(assumed)),
            metrics: self.shared.observers.metrics.http.clone(),
        };
        self.supervisor
            .spawn_fallible("HTTPFetcher", HttpFetcher::new(&self.bus, inputs).run());
    }

    fn election_settings(&self, candidate: &Candidate) -> ElectionSettings {
        let spec = &candidate.cluster.leader_election;
        ElectionSettings {
            lease_duration: spec.lease_duration.get(),
            renew_deadline: spec.renew_deadline.get(),
            retry_period: spec.retry_period.get(),
            ..ElectionSettings::new(
                &*self.shared.config.namespace,
                spec.lease_name.clone(),
                self.shared.identity.clone(),
            )
        }
    }

    async fn load_newest(
        &mut self,
        loader: &ConfigLoader,
        last_good: Option<Arc<ObservedConfig>>,
    ) -> Result<AcceptedSnapshot, LoadError> {
        let observed = self.shared.observed().await;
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
        let cancel_on_drop = CancelOnDrop::default();
        match check_against_objects(gate, config, |_| store, serving, cancel_on_drop.cancellation()).await {
            Ok(accepted) => Ok(accepted),
            Err(GateError::Rejected(rejection)) => Err(StartError::ValidationFailed(rejection.findings)),
            Err(GateError::Panicked(error)) => Err(StartError::ValidationPanicked(error)),
        }
    }
}
