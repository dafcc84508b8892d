//! `haptic run PATH`, the standalone mode.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, bail};
use bytes::Bytes;
use clap::Args;
use haptic_admin::{DebugServer, DebugState, Health, MetricsServer, MetricsText, SharedRegistry};
use haptic_agent::{Agent, AgentConfig, AgentMetrics, AgentTask};
use haptic_command::{
    builtin,
    failure::NegativeResult,
    input,
    logging::{self, LogOptions},
    offline::{self, HaproxyChoice},
    output, plugin_host,
    stand_ins::StandIns,
};
use haptic_controller::{RunMode, StandaloneError, StandaloneOptions, run_standalone, standalone::OnceError};
use haptic_haproxy::version::HaproxyBinary;
use haptic_model::Finding;
use haptic_pipeline::clock::WallClock;
use haptic_stages::telemetry::{commentator::History, traces::Traces};
use serde_json::json;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::{
    agent::{SpanExport, host_command},
    ports, process_metrics,
    run::{create_private_dir, ignored_class, otlp},
};

/// Time allowed for draining traffic on a graceful shutdown.
const DRAIN: Duration = Duration::from_secs(10);

#[derive(Args, Debug)]
pub(super) struct StandaloneArgs {
    /// Run standalone on this directory or file of manifests (YAML or JSON, any kind), or `-` for standard input; the
    /// first definition of an object wins
    #[arg(required_unless_present_any = ["standalone", "config"], value_name = "PATH")]
    #[arg(conflicts_with_all = ["standalone", "config"])]
    paths: Vec<PathBuf>,
    /// Same as PATH; can be repeated
    #[arg(long, conflicts_with = "config", value_name = "PATH")]
    standalone: Vec<PathBuf>,
    /// Render, validate and deploy the manifests once, wait for the acknowledgement, and exit with HAProxy still running
    #[arg(long, conflicts_with = "config")]
    pub(super) once: bool,
}

/// The in-process agent and its server.
struct LocalAgent {
    agent: Agent,
    tasks: JoinSet<anyhow::Result<()>>,
    shutdown: CancellationToken,
}

// === impl StandaloneArgs ===

impl StandaloneArgs {
    /// Fails unless every path can be opened. Without one of them, a route might be served without its policy.
    pub(super) fn check_paths(&self) -> Result<(), NegativeResult> {
        let (_, findings) = input::open(&self.paths());
        if findings.is_empty() {
            return Ok(());
        }
        // Without the reason, the exit code is 1, as for every other problem with the manifests of `run`.
        Err(findings
            .into_iter()
            .map(|finding| Finding {
                reason: None,
                ..finding
            })
            .collect::<Vec<_>>()
            .into())
    }

    fn paths(&self) -> Vec<PathBuf> {
        [&self.paths[..], &self.standalone].concat()
    }

    #[expect(
        clippy::too_many_arguments,
        reason = "it has one caller, and the arguments are unrelated"
    )]
    pub(super) async fn run(
        self,
        haproxy: Vec<PathBuf>,
        debug_listen: Option<SocketAddr>,
        metrics_listen: Option<SocketAddr>,
        state: &Path,
        otlp_endpoint: Option<String>,
        log: LogOptions,
        stop: CancellationToken,
    ) -> anyhow::Result<ExitCode> {
        let console = logging::never_block()?;
        let choice = match haproxy.as_slice() {
            [] => HaproxyChoice::any(),
            [one] => HaproxyChoice::from_path(one.clone()),
            _ => bail!("--haproxy can be given only once in standalone mode"),
        };
        let binary = choice.find()?;
        tracing::info!(version = %binary.version, path = %binary.path.display(), "HAProxy");
        let metrics = AgentMetrics::default();
        let registry = SharedRegistry::default();
        process_metrics::register(&mut registry.write());
        metrics.register_traffic(&mut registry.write());
        let (traces, exporter) = otlp::traces(otlp_endpoint.as_deref(), "standalone", &mut registry.write())?;
        let run = state.join("run");
        let options = self.options(state, &binary, &run.join("agent.sock"), traces, stop.clone())?;
        let config = AgentConfig::new(&state.join("haproxy"), &state.join("agent"), &run, binary);
        let mut config = AgentConfig {
            console: Some(console),
            metrics,
            verify_passwords: !self.once,
            ..config
        };
        config.request_host = (!self.once).then(|| host_command(log.format()));
        config.request_engine = Some(builtin::request_engine());
        config.port_check = Some(ports::check_for(&run));
        let agent_metrics = config.metrics.clone();
        let host_metrics: MetricsText = Arc::new(move || agent_metrics.request_host_text());
        let exited = CancellationToken::new();
        let mut servers = JoinSet::new();
        if let Some(address) = debug_listen {
            let health = options.health.clone();
            let history = options.history.clone();
            let server = DebugServer::bind(address, health, history, options.debugged.clone(), registry.clone()).await;
            let server = ports::explain_address_in_use(server, address, "--debug-listen")?;
            tracing::info!("status page: http://{}/", server.address());
            config.own_ports.insert(server.address().port());
            servers.spawn(server.with_metrics(host_metrics.clone()).run(exited.clone()));
        }
        if let Some(address) = metrics_listen {
            let server = MetricsServer::bind(address, registry.clone()).await;
            let server = ports::explain_address_in_use(server, address, "--metrics-listen")?;
            config.own_ports.insert(server.address().port());
            servers.spawn(server.with_metrics(host_metrics).run(exited.clone()));
        }
        if let Some(exporter) = exporter {
            servers.spawn(exporter.run(exited.clone()));
        }
        servers.spawn(ignored_class::log(options.debugged.overview().clone(), exited.clone()));
        let spans = SpanExport::start(&mut config);
        // The agent may start HAProxy at once, which needs the ports of the servers.
        let mut local = LocalAgent::start(config, options.agent_socket.clone()).await?;
        let outcome = tokio::select! {
            outcome = run_standalone(options, &registry) => outcome,
            exited = local.exited() => return Err(exited.context("the local agent stopped")),
        };
        exited.cancel();
        while servers.join_next().await.is_some() {}
        if matches!(outcome, Ok(None)) {
            tracing::info!("shutting down: draining traffic");
            local
                .agent
                .start_draining()
                .await
                .context("marking HAProxy as draining")?;
            local.agent.drain_connections(DRAIN).await.context("draining HAProxy")?;
            local
                .agent
                .stop_haproxy(Duration::ZERO)
                .await
                .context("stopping HAProxy")?;
        }
        local.stop().await?;
        spans.stop().await;
        if let Some(report) = outcome.map_err(check_failed)? {
            // Queued access logs come first. They have one line each, and so has the result.
            logging::flush();
            output::print(&if log.output.is_json() {
                format!(
                    "{}\n",
                    json!({ "pods": report.pods, "findings": report.render.output.findings })
                )
            } else {
                haptic_util::join(&report.pods, "\n") + "\n"
            });
        }
        Ok(ExitCode::SUCCESS)
    }

    fn options(
        &self,
        state: &Path,
        binary: &HaproxyBinary,
        agent_socket: &Path,
        traces: Traces,
        stop: CancellationToken,
    ) -> anyhow::Result<StandaloneOptions> {
        let host = plugin_host::with_cache(Some(state.join("plugin-cache"))).context("setting up the plugin host")?;
        Ok(StandaloneOptions {
            dirs: self.paths(),
            state_dir: state.to_owned(),
            checkers: vec![offline::checker(&binary.path)?],
            haproxy: binary.minor,
            agent_socket: agent_socket.to_owned(),
            plugin_host: Arc::new(host),
            translator: builtin::translator(),
            stand_ins: |resources, settings| {
                let mut stand_ins = StandIns::new(resources, settings);
                Box::new(move |scan| stand_ins.update(scan))
            },
            builtin_plugins: builtin::modules()
                .into_iter()
                .map(|(name, bytes)| (name, Bytes::from_static(bytes)))
                .collect(),
            run: if self.once { RunMode::Once } else { RunMode::Serve },
            clock: WallClock::system(),
            history: History::default(),
            health: Health::default(),
            debugged: DebugState::default(),
            traces,
            stop,
        })
    }
}

fn check_failed(error: StandaloneError) -> NegativeResult {
    match error {
        StandaloneError::ConfigInvalid(findings) | StandaloneError::Once(OnceError::Rejected(findings)) => {
            findings.into()
        }
        StandaloneError::Once(OnceError::Pipeline(error)) => error.findings.clone().into(),
        error => NegativeResult::new(haptic_util::ErrorChain(&error).to_string()),
    }
}

// === impl LocalAgent ===

impl LocalAgent {
    async fn start(config: AgentConfig, socket: PathBuf) -> anyhow::Result<Self> {
        #[cfg(debug_assertions)]
        let config = AgentConfig {
            fault_hook: fault_hook()?,
            ..config
        };
        create_private_dir(&config.run_dir)?;
        let (agent, task) = Agent::open(config).await.context("starting the local agent")?;
        let shutdown = CancellationToken::new();
        let mut tasks = JoinSet::new();
        tasks.spawn(work(task, shutdown.clone()));
        let server = agent.clone();
        let stopped = shutdown.clone();
        tasks.spawn(async move {
            server
                .serve_unix(&socket, stopped)
                .await
                .with_context(|| format!("serving {}", socket.display()))
        });
        Ok(Self { agent, tasks, shutdown })
    }

    /// Waits for an agent task to exit unexpectedly, and returns the cause.
    async fn exited(&mut self) -> anyhow::Error {
        match self.tasks.join_next().await {
            Some(Ok(Err(error))) => error,
            Some(Err(error)) => anyhow::Error::new(error),
            Some(Ok(Ok(()))) | None => anyhow::anyhow!("a task exited without an error"),
        }
    }

    async fn stop(mut self) -> anyhow::Result<()> {
        self.shutdown.cancel();
        while let Some(exited) = self.tasks.join_next().await {
            exited.context("the local agent stopped unexpectedly")??;
        }
        Ok(())
    }
}

async fn work(task: AgentTask, shutdown: CancellationToken) -> anyhow::Result<()> {
    Ok(Box::pin(task.run(shutdown)).await?)
}

/// Reads the fault that recovery tests inject through `HAPTIC_FAULT`. It kills a process at a named step of an apply.
#[cfg(debug_assertions)]
fn fault_hook() -> anyhow::Result<Option<Arc<dyn haptic_agent::FaultHook>>> {
    let Some(fault) = std::env::var_os("HAPTIC_FAULT") else {
        return Ok(None);
    };
    let fault: haptic_agent::ScriptedFault = fault.to_string_lossy().parse().context("reading HAPTIC_FAULT")?;
    tracing::warn!("HAPTIC_FAULT is set: a process will be killed on purpose");
    Ok(Some(Arc::new(fault)))
}
