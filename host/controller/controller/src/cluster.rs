//! Cluster mode: runs the stages against the Kubernetes API for a fleet of HAProxy pods, with leader election among the
//! controller replicas.
//!
//! [`run_cluster`] is the reinitialization loop. An iteration runs one accepted configuration. When the configuration
//! changes, a successor starts alongside the active iteration and takes over the Lease without a gap in leadership.
//! Only then is the predecessor torn down.
//!
//! ```text
//! ConfigWatch ─▶ ConfigChangeHandler ─▶ ReloadAuthority ─▶ successor: Stages 1–5 ─▶ hand-over ─▶ Stages 6–8
//! watched objects ─▶ store ─▶ FollowerWarmer (followers) or the leader-only stages of a term
//! ```

mod config;
mod context;
mod discovery;
#[cfg(debug_assertions)]
mod fault;
mod follower;
mod idle_status;
mod iteration;
mod latest_inputs;
mod leader;
mod metrics;
pub mod rbac;
mod reinit;
mod resources;
mod retained;
mod term;
mod webhook;

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use bytes::Bytes;
use haptic_admin::{
    DebugState, Health, SharedRegistry,
    overview::{ProcessInfo, RouteMetrics},
};
use haptic_certificates::{CertificateIssuer, CertificateMetrics, CertificateSettings, Keys};
use haptic_haproxy::config_check::ConfigChecker;
use haptic_kubernetes::{Api, Jitter, SourceSettings, WatchTaskFailed};
use haptic_model::translation::Translator;
use haptic_model::{Finding, MinorVersion};
use haptic_pipeline::{
    clock::WallClock,
    config_check::ConfigCheckers,
    load_gate::{LastServed, LoadContext},
};
use haptic_plugin_host::PluginHost;
use haptic_plugin_loader::{FETCH_TIMEOUT, FetcherSetupError, PluginLoader, create_fetcher};
use haptic_stages::{
    telemetry::{commentator::History, metrics::Metrics, traces::Traces},
    wiring::Observers,
};
use haptic_status::{config_state::ConfigState, own_writes::OwnWrites};
use thiserror::Error;
use tokio::sync::{oneshot, watch};
use tokio_util::sync::CancellationToken;

use crate::{
    accepted::RetainedConfigWriter,
    cluster::{
        config::{credentials_watch::wait_until_issued, watch::ConfigWatch},
        context::ProcessContext,
        idle_status::report_while_inactive,
        metrics::ClusterMetrics,
        reinit::Reinitialization,
        retained::{Recovery, Writer},
    },
};
pub use config::{
    credentials::{AgentCredentials, CredentialsChange},
    reload_authority::ReloadReason,
    watch::ConfigName,
};
pub use discovery::{Discovery, DiscoveryError, DiscoveryMetrics, DiscoverySettings};
pub use haptic_status::config_state::ConfigOwner;
pub use leader::LeaderError;
pub use rbac::{AccessNames, ControllerPermissions};
pub use retained::stored_decisions;
pub use webhook::{
    FailurePolicy, WebhookConfiguration, WebhookCopier, WebhookHandle, WebhookNames, WebhookServer,
    token_configuration_name,
};

#[cfg(debug_assertions)]
pub use fault::{HandOverFault, InvalidHandOverFault};

pub struct ClusterOptions {
    pub config: ConfigName,
    /// The pod name, unique to this process. Used as the Lease holder and as the reporter of Events.
    pub identity: Arc<str>,
    pub api: Api,
    /// Directory for the plugin module caches. It does not need to be persistent.
    pub state_dir: PathBuf,
    /// One checker per HAProxy minor version that renders are validated against. The last one is used until a pod is
    /// discovered.
    pub checkers: Vec<ConfigChecker>,
    /// The HAProxy version of the last checker.
    pub haproxy: MinorVersion,
    /// The agent's port in the HAProxy pods. The command line defaults to 5555.
    pub agent_port: u16,
    /// `None` if certificates are managed externally.
    pub certificates: Option<CertificateSettings>,
    pub plugin_host: Arc<PluginHost>,
    /// Plugin modules embedded in the binary, keyed by the name that manifests use.
    pub builtin_plugins: BTreeMap<String, Bytes>,
    pub translator: Arc<dyn Translator>,
    pub clock: WallClock,
    pub history: History,
    pub health: Health,
    pub debug_state: DebugState,
    /// Handle through which the active iteration installs its admission reviewer. `None` if the webhook is disabled.
    pub webhook: Option<WebhookHandle>,
    /// Fault injection for tests.
    #[cfg(debug_assertions)]
    pub fault: Option<HandOverFault>,
    pub traces: Traces,
    /// Stops the controller and releases the Lease when cancelled.
    pub stop: CancellationToken,
}

#[derive(Debug, Error)]
pub enum ClusterError {
    #[error(transparent)]
    Modules(#[from] FetcherSetupError),
    #[error("the configuration watch stopped")]
    ConfigWatch(#[from] WatchTaskFailed),
    #[error("cannot watch the configuration: {}", haptic_util::join(.0.iter(), "; "))]
    ConfigName(Vec<Finding>),
    #[error("cannot manage certificates: {}", haptic_util::join(.0.iter(), "; "))]
    CertificateNames(Vec<Finding>),
    #[error("a background task stopped unexpectedly")]
    Task(#[from] tokio::task::JoinError),
}

/// Runs the controller until `stop` is cancelled. Errors in the cluster or the configuration are retried while the
/// active iteration keeps running.
///
/// # Errors
/// Returns an error if the process itself cannot continue.
pub async fn run_cluster(options: ClusterOptions, registry: &SharedRegistry) -> Result<(), ClusterError> {
    let config_state: Arc<watch::Sender<Arc<ConfigState>>> = Arc::default();
    let issuer = certificate_issuer(&options, registry, &config_state)?;
    let issued_secret = options
        .certificates
        .as_ref()
        .map(|settings| settings.names.controller_secret.clone());
    let (metrics, cluster_metrics, discovery_metrics) = {
        let mut registry = registry.write();
        registry.register_collector(Box::new(options.plugin_host.metrics()));
        registry.register_collector(Box::new(RouteMetrics::new(options.debug_state.overview())));
        let metrics = Metrics::register(&mut registry);
        let cluster_metrics = ClusterMetrics::register(&mut registry, metrics.clone(), config_state.subscribe());
        (metrics, cluster_metrics, DiscoveryMetrics::register(&mut registry))
    };
    let modules = create_fetcher(&options.state_dir)?;
    let gate = LoadContext {
        checker: Arc::new(ConfigCheckers::new(options.checkers)),
        loader: PluginLoader::new(options.plugin_host, options.builtin_plugins, modules.clone())
            .with_translator(options.translator),
        haproxy: options.haproxy,
        clock: options.clock.clone(),
        fetch_timeout: FETCH_TIMEOUT,
        plugins: Arc::default(),
        last_served: LastServed::default(),
    };
    let settings = SourceSettings::new(Jitter::random());
    let credentials_in_use = watch::Sender::new(None);
    let in_use = credentials_in_use.subscribe();
    let (config_watch, config_updates, findings) =
        ConfigWatch::start(options.api.clone(), &options.config, in_use, settings).map_err(ClusterError::ConfigName)?;
    let config_states = config_watch.states();
    // Cancelled on shutdown, after the iterations have stopped.
    let background = CancellationToken::new();
    let mut tasks = tokio::task::JoinSet::new();
    if let Some(issuer) = issuer {
        let shutdown = background.clone();
        tasks.spawn(async move {
            tokio::select! {
                () = shutdown.cancelled() => Ok(()),
                ended = issuer.run() => ended.map(|never| match never {}),
            }
        });
    }
    let shutdown = background.clone();
    tasks.spawn(async move {
        tokio::select! {
            () = shutdown.cancelled() => Ok(()),
            ended = config_watch.run(shutdown.clone()) => ended,
        }
    });
    let shutdown = background.clone();
    tasks.spawn(async move {
        tokio::select! {
            () = shutdown.cancelled() => {}
            () = modules.run() => {}
        }
        Ok(())
    });
    options.debug_state.overview().init(ProcessInfo {
        identity: options.identity.clone(),
        clock: options.clock.clone(),
        manifests: findings.clone(),
        plugins: gate.plugins.subscribe(),
        config_state: Some(config_state.subscribe()),
    });
    let observers = Observers {
        clock: options.clock.clone(),
        history: options.history,
        metrics,
        traces: options.traces,
    };
    let shared = Arc::new(ProcessContext {
        api: options.api,
        config: options.config,
        identity: options.identity,
        agent_port: options.agent_port,
        gate,
        clock: options.clock,
        observers,
        cluster_metrics,
        discovery_metrics,
        health: options.health,
        debug_state: options.debug_state,
        webhook: options.webhook,
        config_updates,
        credentials_in_use,
        config_state,
        config_states,
        findings,
        active: watch::Sender::new(false),
        term: watch::Sender::default(),
        own_writes: OwnWrites::default(),
        #[cfg(debug_assertions)]
        fault: options.fault,
        stop: CancellationToken::new(),
    });
    let shutdown = background.clone();
    let idle = shared.clone();
    tasks.spawn(async move {
        tokio::select! {
            () = shutdown.cancelled() => {}
            never = report_while_inactive(&idle) => match never {},
            never = latest_inputs::track(idle.config_updates.clone(), &idle.config_state) => match never {},
        }
        Ok(())
    });
    let terms_ended = CancellationToken::new();
    let shutdown = terms_ended.clone();
    let (flush_done, flushed) = oneshot::channel();
    let recovery = Recovery::new(shared.clone(), &mut registry.write());
    let config_writer = RetainedConfigWriter::new(shared.gate.loader.modules().clone());
    let mut writer = Writer::new(
        shared.api.clone(),
        shared.config_updates.clone(),
        shared.term.subscribe(),
        config_writer,
        shared.config_state.clone(),
    );
    tasks.spawn(async move {
        tokio::select! {
            () = shutdown.cancelled() => {}
            never = writer.run() => match never {},
            never = recovery.run() => match never {},
        }
        writer.flush().await;
        let _ = flush_done.send(());
        Ok(())
    });
    let mut reinitialization = Reinitialization::new(shared.clone());
    let outcome = tokio::select! {
        biased;
        () = options.stop.cancelled() => Ok(()),
        Some(ended) = tasks.join_next() => match ended {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(error.into()),
            Err(error) => Err(error.into()),
        },
        never = async {
            if let Some(secret) = &issued_secret {
                wait_until_issued(shared.config_updates.clone(), secret).await;
            }
            Box::pin(reinitialization.run()).await
        } => match never {},
    };
    shared.health.stop();

    // The next leader takes over the Secrets, so the last checkpoint is written before the Lease is released.
    reinitialization.retire().await;
    terms_ended.cancel();
    // An error means that the writer has panicked, which `outcome` reports.
    let _ = flushed.await;

    // Release the Lease on every exit path, even in the middle of a hand-over.
    Box::pin(reinitialization.shut_down()).await;
    background.cancel();
    while tasks.join_next().await.is_some() {}
    outcome
}

/// Starts the certificate issuer. It runs for the whole process, because loading a configuration may depend on the
/// certificates it issues.
fn certificate_issuer(
    options: &ClusterOptions,
    registry: &SharedRegistry,
    config_state: &Arc<watch::Sender<Arc<ConfigState>>>,
) -> Result<Option<CertificateIssuer>, ClusterError> {
    let Some(settings) = options.certificates.clone() else {
        return Ok(None);
    };
    let issuer = CertificateIssuer::start(
        options.api.clone(),
        settings,
        options.clock.clone(),
        Keys::random(),
        Jitter::random(),
        CertificateMetrics::register(&mut registry.write()),
        config_state.clone(),
    );
    issuer.map(Some).map_err(ClusterError::CertificateNames)
}
