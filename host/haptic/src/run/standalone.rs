//! `haptic run --standalone`.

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
use haptic_controller::{RunMode, StandaloneOptions, run_standalone};
use haptic_haproxy::version::HaproxyBinary;
use haptic_pipeline::clock::WallClock;
use haptic_plugin_host::PluginHost;
use haptic_stages::telemetry::{commentator::History, traces::Traces};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::{
    agent::{SpanExport, host_command},
    builtin, exit,
    logging::{self, LogFormat},
    offline::{self, HaproxyChoice},
    output, plugin, process_metrics,
    run::{create_private_dir, otlp},
};

/// Time allowed for draining traffic on a graceful shutdown.
const DRAIN: Duration = Duration::from_secs(10);

#[derive(Args, Debug)]
pub(super) struct StandaloneArgs {
    /// Run in standalone mode on this directory or file of manifests (YAML or JSON, any kind), or `-` for standard
    /// input; can be repeated, and the first definition of an object wins
    #[arg(long = "standalone", required_unless_present = "config", conflicts_with = "config", value_name = "PATH")]
    dirs: Vec<PathBuf>,
    /// With --standalone, render, validate and deploy once, wait for the acknowledgement, and exit with HAProxy still
    /// running
    #[arg(long, conflicts_with = "config")]
    once: bool,
}

/// The in-process agent and its server.
struct LocalAgent {
    agent: Agent,
    tasks: JoinSet<anyhow::Result<()>>,
    shutdown: CancellationToken,
}

// === impl StandaloneArgs ===

impl StandaloneArgs {
    #[expect(clippy::too_many_arguments, reason = "it has one caller, and the arguments are unrelated")]
    pub(super) async fn run(
        self,
        haproxy: Vec<PathBuf>,
        debug_listen: Option<SocketAddr>,
        metrics_listen: Option<SocketAddr>,
        state: &Path,
        otlp_endpoint: Option<String>,
        log_format: LogFormat,
        stop: CancellationToken,
    ) -> anyhow::Result<ExitCode> {
        let console = logging::never_block()?;
        let choice = match haproxy.as_slice() {
            [] => HaproxyChoice::any(),
            [one] => HaproxyChoice::of(one.clone()),
            _ => bail!("--haproxy can be given only once with --standalone"),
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
        let mut config = AgentConfig { console: Some(console), metrics, verify_passwords: !self.once, ..config };
        config.request_host = (!self.once).then(|| host_command(log_format));
        let agent_metrics = config.metrics.clone();
        let host_metrics: MetricsText = Arc::new(move || agent_metrics.request_host_text());
        let exited = CancellationToken::new();
        let mut servers = JoinSet::new();
        if let Some(address) = debug_listen {
            let (health, history) = (options.health.clone(), options.history.clone());
            let server =
                DebugServer::bind(address, health, history, options.debugged.clone(), registry.clone()).await?;
            tracing::info!("status page: http://{}/", server.address());
            config.own_ports.insert(server.address().port());
            servers.spawn(server.with_metrics(host_metrics.clone()).run(exited.clone()));
        }
        if let Some(address) = metrics_listen {
            let server = MetricsServer::bind(address, registry.clone()).await?;
            config.own_ports.insert(server.address().port());
            servers.spawn(server.with_metrics(host_metrics).run(exited.clone()));
        }
        if let Some(exporter) = exporter {
            servers.spawn(exporter.run(exited.clone()));
        }
        let spans = SpanExport::start(&mut config);
        // The agent may start HAProxy at once, which needs the ports of the servers.
        let mut local = LocalAgent::start(config, options.agent_socket.clone()).await?;
        let outcome = tokio::select! {
            outcome = run_standalone(options, &registry) => outcome,
            exited = local.exited() => return Err(exited.context("the local agent stopped")),
        };
        exited.cancel();
        while servers.join_next().await.is_some() {}
        let code = match outcome {
            Ok(Some(report)) => {
                for pod in &report.pods {
                    output::print(&format!("{pod}\n"));
                }
                ExitCode::SUCCESS
            }
            Ok(None) => {
                tracing::info!("shutting down: draining traffic");
                local.agent.start_draining().await.context("marking HAProxy as draining")?;
                local.agent.stop_haproxy(DRAIN).await.context("stopping HAProxy")?;
                ExitCode::SUCCESS
            }
            Err(error) => {
                let error = anyhow::Error::new(error);
                tracing::error!("{error:#}");
                ExitCode::from(exit::CHECK_FAILED)
            }
        };
        local.stop().await?;
        spans.stop().await;
        Ok(code)
    }

    fn options(
        &self,
        state: &Path,
        binary: &HaproxyBinary,
        agent_socket: &Path,
        traces: Traces,
        stop: CancellationToken,
    ) -> anyhow::Result<StandaloneOptions> {
        let host = PluginHost::with_compiler(Some(state.join("plugin-cache")), plugin::compiler())
            .context("setting up the plugin host")?;
        Ok(StandaloneOptions {
            dirs: self.dirs.clone(),
            state_dir: state.to_owned(),
            checkers: vec![offline::checker(&binary.path)?],
            haproxy: binary.minor,
            agent_socket: agent_socket.to_owned(),
            plugin_host: Arc::new(host),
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

// === impl LocalAgent ===

impl LocalAgent {
    async fn start(config: AgentConfig, socket: PathBuf) -> anyhow::Result<Self> {
        #[cfg(debug_assertions)]
        let config = AgentConfig { fault_hook: fault_hook()?, ..config };
        create_private_dir(&config.run_dir)?;
        let (agent, task) = Agent::open(config).await.context("starting the local agent")?;
        let shutdown = CancellationToken::new();
        let mut tasks = JoinSet::new();
        tasks.spawn(work(task, shutdown.clone()));
        let (server, stopped) = (agent.clone(), shutdown.clone());
        tasks.spawn(async move {
            server.serve_unix(&socket, stopped).await.with_context(|| format!("serving {}", socket.display()))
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
    let Some(fault) = std::env::var_os("HAPTIC_FAULT") else { return Ok(None) };
    let fault: haptic_agent::ScriptedFault = fault.to_string_lossy().parse().context("reading HAPTIC_FAULT")?;
    tracing::warn!("HAPTIC_FAULT is set: a process will be killed on purpose");
    Ok(Some(Arc::new(fault)))
}
