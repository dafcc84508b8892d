//! Standalone mode: the same stages, with directories as the source and one local HAProxy behind an agent socket. It
//! publishes `HAProxyPodsDiscovered` and `BecameLeader` itself, so the scheduler and the gate run unchanged.

mod epoch;
mod feed;
mod once;
mod retained;
mod source;
mod status;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use haptic_admin::{
    DebugState, Health, SharedRegistry,
    overview::{IterationInfo, ProcessInfo, RouteMetrics},
};
use haptic_haproxy::config_check::ConfigChecker;
use haptic_model::translation::Translator;
use haptic_model::{Finding, MinorVersion};
use haptic_pipeline::{
    clock::WallClock,
    compiled::ActiveConfig,
    config_check::ConfigCheckers,
    load_gate::{LastServed, LoadContext},
};
use haptic_plugin_fetch::{Limits, Modules};
use haptic_plugin_host::PluginHost;
use haptic_plugin_loader::{FETCH_TIMEOUT, FetcherSetupError, PluginLoader, create_fetcher};
use haptic_stages::{
    agent::{AgentError, Connect, StateQuery, client},
    bus::{BusTotals, EventBus},
    config_loader::spawn_validators,
    events::{Correlation, Event},
    http_fetcher::{HttpFetcher, HttpFetcherInputs},
    pod::{Endpoint, Pod},
    reconciler::Reconciler,
    supervisor::{IterationError, Supervisor},
    telemetry::{commentator::History, metrics::Metrics, traces::Traces},
    wiring::{LeaderStages, Observers, spawn_leader_stages, spawn_observers},
};
use haptic_status::manifests::SourceFindings;
use haptic_store::{OpenDirectoryError, RawChange, Scan, WatchedResource};
use thiserror::Error;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::standalone::{
    feed::{Feed, FirstLoad, FirstLoader, OnInvalidConfig},
    once::{OncePass, OnceReport},
    retained::{RetainedDirectory, Writer},
    source::Directories,
    status::{StatusApplier, write_plugin_status},
};
pub use epoch::EpochError;
pub use feed::FeedError;
pub use once::{OnceError, OnceReport as StandaloneReport};
pub use retained::stored_decisions;

/// The number of the only iteration, as reported by the health checks.
const ITERATION: u64 = 1;
/// The name of the only pod.
const POD: &str = "local";

/// A function that returns the changes to the stand-ins for each scan. A stand-in is an object that templates read in
/// place of a manifest that they cannot read, such as one with a misspelt kind.
pub type StandInTracker = Box<dyn FnMut(&Scan) -> Vec<RawChange> + Send + Sync>;

/// A function that creates the tracker for a configuration's watched resources and `extraContext`.
pub type StandInFactory = fn(&[WatchedResource], &serde_json::Value) -> StandInTracker;

pub struct StandaloneOptions {
    /// In order of precedence: if several directories define an object, the first one wins.
    pub dirs: Vec<PathBuf>,
    /// Holds `epoch`, `retained/` and `status/`.
    pub state_dir: PathBuf,
    /// One checker for each HAProxy minor version that validates renders.
    pub checkers: Vec<ConfigChecker>,
    /// The version of the HAProxy that the agent runs.
    pub haproxy: MinorVersion,
    /// The agent's Unix socket.
    pub agent_socket: PathBuf,
    pub plugin_host: Arc<PluginHost>,
    /// The plugin modules embedded in the binary, by the name that manifests use.
    pub builtin_plugins: BTreeMap<String, Bytes>,
    pub translator: Arc<dyn Translator>,
    pub stand_ins: StandInFactory,
    pub run: RunMode,
    pub clock: WallClock,
    pub history: History,
    pub health: Health,
    pub debugged: DebugState,
    pub traces: Traces,
    /// Triggers a graceful shutdown.
    pub stop: CancellationToken,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunMode {
    /// Runs until stopped.
    Serve,
    /// Runs one reconciliation: render, validate, deploy, and wait for the acknowledgement and the gate's verdict.
    Once,
}

#[derive(Debug, Error)]
pub enum StandaloneError {
    #[error(transparent)]
    Directories(#[from] OpenDirectoryError),
    #[error("failed to read the manifests")]
    Feed(#[from] FeedError),
    /// Returned only for [`RunMode::Once`]. [`RunMode::Serve`] waits for a valid configuration instead.
    #[error("the configuration was rejected: {}", haptic_util::join(.0.iter(), "; "))]
    ConfigInvalid(Vec<Finding>),
    #[error("failed to read the state of the local agent")]
    Agent(#[from] AgentError),
    #[error(transparent)]
    Modules(#[from] FetcherSetupError),
    #[error(transparent)]
    Epoch(#[from] EpochError),
    #[error(transparent)]
    Iteration(#[from] IterationError),
    #[error(transparent)]
    Once(#[from] OnceError),
    #[error("stopped before the reconciliation completed")]
    Stopped,
}

/// Runs until `stop` is cancelled or, with [`RunMode::Once`], for one reconciliation.
///
/// # Errors
/// Fails if the iteration cannot start, a stage stops unexpectedly, or the single reconciliation fails.
pub async fn run_standalone(
    options: StandaloneOptions,
    registry: &SharedRegistry,
) -> Result<Option<OnceReport>, StandaloneError> {
    let totals = BusTotals::default();
    let bus = EventBus::with_totals(&totals);
    let metrics = {
        let mut registry = registry.write();
        registry.register_collector(Box::new(options.plugin_host.metrics()));
        registry.register_collector(Box::new(totals.clone()));
        registry.register_collector(Box::new(RouteMetrics::new(options.debugged.overview())));
        Metrics::register(&mut registry)
    };
    // The only replica is always the leader.
    metrics.set_leader(true);
    let findings: Arc<SourceFindings> = Arc::new(watch::Sender::default());
    let modules = create_fetcher(&options.state_dir)?;
    let gate = LoadContext {
        checker: Arc::new(ConfigCheckers::new(options.checkers)),
        loader: PluginLoader::new(options.plugin_host, options.builtin_plugins, modules.clone())
            .with_translator(options.translator),
        haproxy: options.haproxy,
        clock: options.clock.clone(),
        fetch_timeout: match options.run {
            RunMode::Serve => FETCH_TIMEOUT,
            RunMode::Once => Limits::default().total,
        },
        plugins: Arc::default(),
        last_served: LastServed::default(),
    };
    let status_directory = options.state_dir.join("status");
    let stop = options.stop.child_token();
    let mut supervisor = Supervisor::default();
    supervisor.spawn("ModuleFetcher", fetch_until(stop.clone(), modules));
    spawn_validators(&bus, &mut supervisor);

    let overview = options.debugged.overview().clone();
    overview.init(ProcessInfo {
        identity: "standalone".into(),
        clock: options.clock.clone(),
        manifests: findings.subscribe(),
        plugins: gate.plugins.subscribe(),
        config_state: None,
    });
    let health = options.health.iteration(ITERATION);
    let rejected = |errors: &[Finding]| {
        overview.record_initial_rejection(errors);
        rejected(errors, options.run)
    };
    let source = Directories::open(&options.dirs, options.state_dir.join("last-good-manifests"))?;
    let directory = RetainedDirectory::open(&options.state_dir).await;
    let loading = FirstLoader {
        bus: &bus,
        gate: &gate,
        findings: &findings,
        retained: &directory,
        stand_in_factory: options.stand_ins,
    }
    .wait(source, rejected);
    let first = first_load(Box::pin(loading), &gate, &status_directory, &mut supervisor, &stop).await?;
    let Some(FirstLoad {
        start,
        compiled,
        quarantine,
        warnings,
        rejection,
    }) = first
    else {
        return stopped_early(options.run);
    };
    // A single run must report on the manifests as they are, so it does not continue with the earlier configuration.
    if options.run == RunMode::Once && !rejection.is_empty() {
        return Err(StandaloneError::ConfigInvalid(rejection));
    }
    tracing::info!(target: "haptic::config", "{} passed the load gate", compiled.name);
    supervisor.spawn(
        "RetainedConfig",
        Writer::new(&bus, directory, gate.loader.modules().clone(), start.active.subscribe()).run(),
    );

    // There is no leader election or discovery here, so the epoch and the pod are fixed.
    let connect = client::connect(None);
    let pod = Pod {
        name: POD.into(),
        uid: "".into(),
        endpoint: Endpoint::Unix(options.agent_socket.clone()),
        haproxy: Some(options.haproxy),
    };
    let epoch = take_epoch(&connect, &pod, &options.state_dir).await?;

    let compiled = ActiveConfig::new(compiled);
    let quarantine = Arc::new(quarantine);
    let observer = overview.observe(&bus, options.clock.clone());
    supervisor.spawn("Overview", observer.run());
    overview.set_connect(connect.clone());
    overview.set_active(IterationInfo {
        number: ITERATION,
        compiled: compiled.clone(),
        cluster: None,
    });

    let manifests = findings.subscribe();
    let plugins = gate.plugins.subscribe();
    let clock = options.clock;
    let feed = Feed::new(
        &bus,
        start,
        compiled.clone(),
        quarantine.clone(),
        gate.clone(),
        findings,
        stop.clone(),
    );
    supervisor.spawn_fallible("ResourceWatcher", feed.run());
    supervisor.spawn("Reconciler", Reconciler::new(&bus).run());
    let haproxy = gate.haproxy;
    let fetcher = HttpFetcherInputs {
        compiled: compiled.clone(),
        checker: gate.checker.clone(),
        clock: clock.clone(),
        haproxy: Box::new(move || haproxy),
        metrics: metrics.http.clone(),
    };
    supervisor.spawn_fallible("HTTPFetcher", HttpFetcher::new(&bus, fetcher).run());
    let stages = LeaderStages {
        compiled: compiled.clone(),
        quarantine,
        checker: gate.checker,
        haproxy,
        connect,
        clock: clock.clone(),
        last_served: gate.last_served,
        stop: stop.clone(),
    };
    spawn_leader_stages(&bus, &mut supervisor, stages);
    let status = StatusApplier::new(
        &bus,
        compiled.clone(),
        manifests,
        plugins,
        clock.clone(),
        status_directory,
    );
    supervisor.spawn("StatusApplier", status.run());
    let observers = Observers {
        clock,
        history: options.history,
        metrics,
        traces: options.traces,
    };
    spawn_observers(&bus, &mut supervisor, &observers, ITERATION);

    let once = (options.run == RunMode::Once).then(|| OncePass::observe(&bus));
    publish_startup_events(&bus, pod, epoch);
    health.serving();
    publish_verdicts(&bus, &compiled.get().name, warnings, rejection);
    bus.start();

    let outcome = tokio::select! {
        // Check `stop` first, because it also makes the stages exit.
        biased;
        () = options.stop.cancelled() => Ok(None),
        ended = supervisor.wait_for_exit() => Err(ended.into()),
        failure = bus.failed() => Err(IterationError::from(failure).into()),
        report = run_once(once) => report.map(Some).map_err(StandaloneError::from),
    };
    stop.cancel();
    bus.close();
    let stopped = supervisor.join().await;
    match outcome {
        Ok(None) if options.run == RunMode::Once => Err(StandaloneError::Stopped),
        Ok(report) => stopped.map(|()| report).map_err(StandaloneError::from),
        Err(error) => Err(error),
    }
}

/// Waits for the first configuration to pass the load gate, before any stage runs. HAProxy runs its last applied
/// configuration meanwhile. Returns `None` if stopped.
async fn first_load(
    loading: impl Future<Output = Result<Result<FirstLoad, Vec<Finding>>, FeedError>>,
    gate: &LoadContext,
    status_directory: &Path,
    supervisor: &mut Supervisor,
    stop: &CancellationToken,
) -> Result<Option<FirstLoad>, StandaloneError> {
    let plugins = write_plugin_status(
        gate.plugins.subscribe(),
        gate.clock.clone(),
        status_directory.to_owned(),
    );
    tokio::select! {
        // Check `stop` first, because it also makes the fetcher exit.
        biased;
        () = stop.cancelled() => Ok(None),
        ended = supervisor.wait_for_exit() => Err(ended.into()),
        never = plugins => match never {},
        first = loading => {
            first?.map(Some).map_err(StandaloneError::ConfigInvalid)
        }
    }
}

async fn fetch_until(stop: CancellationToken, modules: Arc<Modules>) {
    tokio::select! {
        () = modules.run() => {}
        () = stop.cancelled() => {}
    }
}

fn publish_startup_events(bus: &EventBus, pod: Pod, epoch: u64) {
    let correlation: Correlation = bus.correlate();
    bus.publish(Event::BecameLeader { correlation, epoch });
    bus.publish(Event::HAProxyPodsDiscovered {
        correlation,
        pods: [pod].into(),
    });
    bus.publish(Event::IndexSynchronized { correlation });
}

fn publish_verdicts(bus: &EventBus, name: &Arc<str>, warnings: Vec<Finding>, rejection: Vec<Finding>) {
    if !warnings.is_empty() {
        bus.publish(Event::ConfigValidated {
            correlation: bus.correlate(),
            name: name.clone(),
            warnings: warnings.into(),
        });
    }
    if !rejection.is_empty() {
        bus.publish(Event::ConfigInvalid {
            correlation: bus.correlate(),
            name: name.clone(),
            findings: rejection.into(),
        });
    }
}

async fn take_epoch(connect: &Connect, pod: &Pod, state_dir: &Path) -> Result<u64, StandaloneError> {
    let agent = connect(&pod.endpoint);
    let seen = agent.state(StateQuery::Recorded).await?.token.leader_epoch;
    Ok(epoch::next(state_dir, seen).await?)
}

fn rejected(errors: &[Finding], run: RunMode) -> OnInvalidConfig {
    if run == RunMode::Once {
        return OnInvalidConfig::GiveUp;
    }
    for error in errors {
        tracing::error!(target: "haptic::config", code = %error.code, "{error}");
    }
    tracing::error!(target: "haptic::config", "waiting for a valid configuration");
    OnInvalidConfig::WaitForChange
}

fn stopped_early(run: RunMode) -> Result<Option<OnceReport>, StandaloneError> {
    match run {
        RunMode::Serve => Ok(None),
        RunMode::Once => Err(StandaloneError::Stopped),
    }
}

async fn run_once(once: Option<OncePass>) -> Result<OnceReport, OnceError> {
    match once {
        Some(once) => once.complete().await,
        None => std::future::pending().await,
    }
}
