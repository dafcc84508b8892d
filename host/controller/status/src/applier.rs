//! The StatusApplier for cluster mode (leader-only). It writes the conditions of the configuration and its plugins, the
//! addresses of served objects, the statuses and objects that templates declare, and Events about findings.
//!
//! A collector gathers the stages' events into `StatusInputs`. Each pass writes one kind of object from the newest
//! inputs, with its own rate limit and backoff, so a slow API server delays no event and one rejected write blocks no
//! other. The stage stops immediately, without further writes, when the bus or its scope is closed.
//!
//! ```text
//! events, state, findings, plugins ─▶ StatusInputs ─┬▶ ConfigPass ─▶ HAProxyTemplateConfig.status
//!                                                   ├▶ PluginPass ─▶ HAProxyPlugin.status
//!                                                   ├▶ LibraryPass ─▶ HAProxyTemplateLibrary.status
//!                                                   ├▶ AddressPass ─▶ the addressList of objects
//!                                                   ├▶ StatusWriter ─▶ the status of any watched kind
//!                                                   ├▶ ObjectWriter ─▶ owned objects
//!                                                   └▶ EventPass ─▶ Events
//! ```

mod address_pass;
mod conditions;
mod config_pass;
mod declared;
mod event_pass;
mod inputs;
mod library_pass;
mod load_balancer;
mod pass;
mod plugin_pass;
mod progress;
mod publish_nodes;
mod publish_service;
mod readiness_pass;
mod served;

use std::{convert::Infallible, sync::Arc, time::Duration};

use haptic_kubernetes::{Api, Backoff, BackoffState, Jitter};
use haptic_pipeline::{
    clock::{WallClock, sleep_until_due},
    compiled::ActiveConfig,
    declared::WriteAccess,
};
use haptic_plugin_loader::PluginState;
use haptic_stages::{
    bus::{EventBus, Subscription},
    events::EventKind,
};
use tokio::sync::watch;

use crate::{
    applier::{
        address_pass::AddressPass,
        config_pass::ConfigPass,
        declared::{Driver, Installation, ObjectWriter, StatusWriter, Watches, report_abandoned},
        event_pass::EventPass,
        inputs::StatusInputs,
        library_pass::LibraryPass,
        pass::run_pass,
        plugin_pass::PluginPass,
    },
    config_state::ConfigState,
    fleet::RejectedPod,
    manifests::ManifestFindings,
    own_writes::OwnWrites,
};
pub use conditions::accepted;

/// The reporter of Events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reporter {
    /// The controller's qualified name. Default: `haptic.rs/controller`.
    pub controller: Arc<str>,
    /// The name of this pod.
    pub instance: Arc<str>,
}

/// Rate limits and retry settings for status writes.
#[derive(Clone, Debug)]
pub struct WriteSettings {
    /// Minimum time between two passes of the same kind. Default: 1 s.
    pub min_interval: Duration,
    /// How long pods may take to confirm a render before the status reports them as pending. Default: 2 s.
    pub grace: Duration,
    pub backoff: Backoff,
    pub jitter: Jitter,
}

pub struct ClusterStatusApplier {
    events: Subscription,
    config_state: watch::Receiver<Arc<ConfigState>>,
    manifests: watch::Receiver<ManifestFindings>,
    plugins: watch::Receiver<Arc<Vec<PluginState>>>,
    rejected: watch::Receiver<Arc<[RejectedPod]>>,
    clock: WallClock,
    inputs: watch::Sender<StatusInputs>,
    settings: WriteSettings,
    config: ConfigPass,
    plugin: PluginPass,
    library: LibraryPass,
    addresses: AddressPass,
    readiness: readiness_pass::ReadinessPass,
    statuses: StatusWriter,
    objects: ObjectWriter,
    event: EventPass,
    access: Arc<WriteAccess>,
    watches: Watches,
}

// === impl Reporter ===

impl Reporter {
    pub fn new(instance: &str) -> Self {
        Self {
            controller: "haptic.rs/controller".into(),
            instance: instance.into(),
        }
    }
}

// === impl WriteSettings ===

impl WriteSettings {
    /// Returns the defaults.
    pub fn new(jitter: Jitter) -> Self {
        let min_interval = Duration::from_secs(1);
        let grace = Duration::from_secs(2);
        Self {
            min_interval,
            grace,
            backoff: Backoff::default(),
            jitter,
        }
    }

    pub(crate) fn failures(&self) -> BackoffState {
        BackoffState::new(self.backoff, self.jitter.clone())
    }
}

// === impl ClusterStatusApplier ===

impl ClusterStatusApplier {
    #[expect(
        clippy::too_many_arguments,
        reason = "it has one caller, and the arguments are unrelated"
    )]
    pub fn new(
        bus: &Arc<EventBus>,
        api: &Api,
        compiled: ActiveConfig,
        config_state: watch::Receiver<Arc<ConfigState>>,
        manifests: watch::Receiver<ManifestFindings>,
        plugins: watch::Receiver<Arc<Vec<PluginState>>>,
        rejected: watch::Receiver<Arc<[RejectedPod]>>,
        own_writes: OwnWrites,
        clock: WallClock,
        reporter: Reporter,
        lease: &str,
        settings: WriteSettings,
    ) -> Self {
        let kinds = [
            EventKind::HAProxyPodsDiscovered,
            EventKind::TemplateRendered,
            EventKind::ReconciliationFailed,
            EventKind::RenderGateCompleted,
            EventKind::DeploymentCompleted,
            EventKind::DriftPreventionTriggered,
        ];
        let grace = settings.grace;
        let installation = Installation::new(reporter.instance.clone(), lease);
        let access = compiled.get().pipeline.renderer.write_access().clone();
        let watches = Watches::from_compiled(&compiled.get());
        Self {
            events: bus.subscribe("StatusApplier", &kinds),
            config_state,
            manifests,
            plugins,
            rejected,
            inputs: watch::Sender::new(StatusInputs::default()),
            settings,
            config: ConfigPass::new(api.clone(), compiled.clone(), own_writes.clone(), clock.clone(), grace),
            plugin: PluginPass::new(api.clone(), Some(compiled.clone()), own_writes.clone(), clock.clone()),
            library: LibraryPass::new(api.clone(), own_writes.clone(), clock.clone()),
            statuses: StatusWriter::new(api.clone(), access.clone(), own_writes.clone(), clock.clone()),
            objects: ObjectWriter::new(api.clone(), access.clone(), watches.clone(), installation),
            readiness: readiness_pass::ReadinessPass::new(
                api.clone(),
                compiled.get().reporting.pod_selector.clone(),
                clock.clone(),
            ),
            addresses: AddressPass::new(api.clone(), compiled, own_writes),
            event: EventPass::new(api.clone(), clock.clone(), reporter),
            access,
            watches,
            clock,
        }
    }

    /// Runs until the bus, or the scope it subscribed to, is closed.
    pub async fn run(self) {
        let Self {
            mut events,
            mut config_state,
            mut manifests,
            mut plugins,
            mut rejected,
            clock,
            inputs,
            settings,
            ..
        } = self;
        let subscribe = || inputs.subscribe();
        let min_interval = settings.min_interval;
        let writers = (
            run_pass(self.config, subscribe(), min_interval, settings.failures()),
            run_pass(self.plugin, subscribe(), min_interval, settings.failures()),
            run_pass(self.addresses, subscribe(), min_interval, settings.failures()),
            run_pass(self.event, subscribe(), min_interval, settings.failures()),
            Driver::new(self.statuses, settings.clone()).run(subscribe(), |findings| {
                inputs.send_modify(|inputs| inputs.status_findings = findings);
            }),
            Driver::new(self.objects, settings.clone()).run(subscribe(), |findings| {
                inputs.send_modify(|inputs| inputs.object_findings = findings);
            }),
            report_abandoned(&self.access, &self.watches, subscribe(), |findings| {
                inputs.send_modify(|inputs| inputs.abandoned_findings = findings);
            }),
            run_pass(self.readiness, subscribe(), min_interval, settings.failures()),
            run_pass(self.library, subscribe(), min_interval, settings.failures()),
        );
        let collector = async {
            let mut config_state_open = true;
            let mut manifests_open = true;
            let mut plugins_open = true;
            let mut rejected_open = true;
            loop {
                inputs.send_modify(|inputs| {
                    inputs.config_state = config_state.borrow_and_update().clone();
                    inputs.manifests = manifests.borrow_and_update().clone();
                    inputs.plugins = plugins.borrow_and_update().clone();
                    inputs.reject(rejected.borrow_and_update().clone());
                });
                let deadline = inputs.borrow().rollout.next_deadline();
                tokio::select! {
                    () = sleep_until_due(deadline) => inputs.send_modify(|inputs| inputs.settle(None)),
                    event = events.next() => match event {
                        Some(event) => inputs.send_modify(|inputs| inputs.apply_event(event, clock.timestamp())),
                        None => return,
                    },
                    changed = config_state.changed(), if config_state_open => config_state_open = changed.is_ok(),
                    changed = manifests.changed(), if manifests_open => manifests_open = changed.is_ok(),
                    changed = plugins.changed(), if plugins_open => plugins_open = changed.is_ok(),
                    changed = rejected.changed(), if rejected_open => rejected_open = changed.is_ok(),
                }
            }
        };
        tokio::select! {
            // Poll the collector first, so that nothing is written after the term has ended.
            biased;
            () = collector => {}
            never = writers.0 => match never {},
            never = writers.1 => match never {},
            never = writers.2 => match never {},
            never = writers.3 => match never {},
            never = writers.4 => match never {},
            never = writers.5 => match never {},
            never = writers.6 => match never {},
            never = writers.7 => match never {},
            never = writers.8 => match never {},
        }
    }
}

/// Writes the status of the configuration and its plugins while no iteration is active and there is no leader.
///
/// Several replicas can run this at once, because they write only differences and never overwrite a newer generation.
/// Certificate findings are reported as Events here too, because without certificates no replica may ever become
/// leader. Runs until it is dropped.
pub async fn report_config_state(
    api: Api,
    mut config_state: watch::Receiver<Arc<ConfigState>>,
    mut plugins: watch::Receiver<Arc<Vec<PluginState>>>,
    own_writes: OwnWrites,
    clock: WallClock,
    reporter: Reporter,
    settings: WriteSettings,
) -> Infallible {
    let inputs = watch::Sender::new(StatusInputs::default());
    let certificates = watch::Sender::new(StatusInputs::default());
    let collector = async {
        let mut config_state_open = true;
        let mut plugins_open = true;
        loop {
            inputs.send_modify(|inputs| {
                inputs.config_state = config_state.borrow_and_update().clone();
                inputs.plugins = plugins.borrow_and_update().clone();
            });
            let findings = config_state.borrow().certificates.clone();
            certificates.send_modify(|inputs| {
                inputs.config_state = Arc::new(ConfigState {
                    certificates: findings,
                    ..ConfigState::default()
                });
            });
            tokio::select! {
                changed = config_state.changed(), if config_state_open => config_state_open = changed.is_ok(),
                changed = plugins.changed(), if plugins_open => plugins_open = changed.is_ok(),
                else => std::future::pending().await,
            }
        }
    };
    let config = ConfigPass::without_iteration(api.clone(), own_writes.clone(), clock.clone());
    let event = EventPass::new(api.clone(), clock.clone(), reporter);
    let library = LibraryPass::new(api.clone(), own_writes.clone(), clock.clone());
    let plugin = PluginPass::new(api, None, own_writes, clock);
    tokio::select! {
        never = collector => never,
        never = run_pass(config, inputs.subscribe(), settings.min_interval, settings.failures()) => never,
        never = run_pass(plugin, inputs.subscribe(), settings.min_interval, settings.failures()) => never,
        never = run_pass(library, inputs.subscribe(), settings.min_interval, settings.failures()) => never,
        never = run_pass(event, certificates.subscribe(), settings.min_interval, settings.failures()) => never,
    }
}
