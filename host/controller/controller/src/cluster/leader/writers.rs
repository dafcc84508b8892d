//! The leader-only stages that write to the API server.

use std::sync::Arc;

use haptic_admin::IterationHealth;
use haptic_kubernetes::{Api, Jitter, States};
use haptic_pipeline::{clock::WallClock, compiled::ActiveConfig};
use haptic_plugin_loader::PluginState;
use haptic_stages::{bus::EventBus, supervisor::Supervisor};
use haptic_status::{
    applier::{ClusterStatusApplier, Reporter, WriteSettings},
    config_state::ConfigState,
    fleet::Fleet,
    manifests::ManifestFindings,
    own_writes::OwnWrites,
    publisher::{ConfigPublisher, PublisherSettings},
    watch_errors,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::cluster::{
    context::ProcessContext,
    term::{TermSettings, TermState, Tracker},
};

/// The dependencies from which these stages are created for each term.
pub(crate) struct Writers {
    api: Api,
    identity: Arc<str>,
    config_state: Arc<watch::Sender<Arc<ConfigState>>>,
    states: watch::Receiver<States>,
    manifests: watch::Receiver<ManifestFindings>,
    plugins: watch::Receiver<Arc<Vec<PluginState>>>,
    own_writes: OwnWrites,
    clock: WallClock,
    term: watch::Sender<TermState>,
    term_settings: Arc<TermSettings>,
    health: IterationHealth,
}

// === impl Writers ===

impl Writers {
    pub(crate) fn new(
        shared: &ProcessContext,
        states: watch::Receiver<States>,
        term_settings: Arc<TermSettings>,
        health: IterationHealth,
    ) -> Self {
        Self {
            api: shared.api.clone(),
            identity: shared.identity.clone(),
            config_state: shared.config_state.clone(),
            states,
            manifests: shared.findings.clone(),
            plugins: shared.gate.plugins.subscribe(),
            own_writes: shared.own_writes.clone(),
            clock: shared.clock.clone(),
            term: shared.term.clone(),
            term_settings,
            health,
        }
    }

    /// Creates each stage, subscribes it to its events and spawns it on the supervisor.
    pub(crate) fn spawn(
        &self,
        bus: &Arc<EventBus>,
        compiled: &ActiveConfig,
        fleet: &Fleet,
        stop: &CancellationToken,
        supervisor: &mut Supervisor,
    ) {
        let states = self.states.clone();
        let config_state = self.config_state.clone();
        let stop = stop.clone();
        supervisor.spawn("WatchTrouble", async move {
            stop.run_until_cancelled(watch_errors::report_watch_errors(states, &config_state))
                .await;
        });
        let jitter = Jitter::random();
        let settings = PublisherSettings::new(&compiled.get().reporting, jitter.clone());
        let publisher = ConfigPublisher::new(
            bus,
            &self.api,
            self.config_state.subscribe(),
            fleet.rejected(),
            self.clock.clone(),
            settings,
        );
        supervisor.spawn("ConfigPublisher", publisher.run());
        let tracker = Tracker::new(bus, self.term.clone(), self.term_settings.clone(), self.health.clone());
        supervisor.spawn("RetainedConfig", tracker.run());
        let status = ClusterStatusApplier::new(
            bus,
            &self.api,
            compiled.clone(),
            self.config_state.subscribe(),
            self.manifests.clone(),
            self.plugins.clone(),
            fleet.rejected(),
            self.own_writes.clone(),
            self.clock.clone(),
            Reporter::new(&self.identity),
            &self.term_settings.lease,
            WriteSettings::new(jitter),
        );
        supervisor.spawn("StatusApplier", status.run());
    }
}
