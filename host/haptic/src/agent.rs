//! `haptic agent`.

mod host_command;
mod init;
mod listeners;
mod query;
mod span_export;

use std::{
    fs::DirBuilder,
    num::{NonZeroU64, NonZeroUsize},
    os::unix::fs::DirBuilderExt as _,
    path::{PathBuf, absolute},
    process::ExitCode,
    time::Duration,
};

use anyhow::Context as _;
use clap::Args;
use haptic_agent::{Agent, AgentConfig, AgentMetrics, Limits, MAX_OLD_WORKERS};
use haptic_command::{
    logging::{self, LogOptions},
    offline::HaproxyChoice,
    stop,
};
use haptic_haproxy::process::check_socket_path;
use prometheus_client::registry::Registry;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{
    agent::{listeners::ListenOptions, query::Query},
    process_metrics,
};

pub(crate) use host_command::host_command;
pub(crate) use span_export::SpanExport;

/// Time that in-flight requests get to finish on shutdown.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(10);

/// Run the agent, which manages HAProxy's process, files and sockets.
///
/// The agent serves its HTTP API (/v1/state, /v1/serving, /v1/apply, /v1/plan) on a Unix socket and, with --listen,
/// over mutual TLS 1.3. The agent and controller certificates come from the same CA but have different names and key
/// usages. Certificate files are reloaded when they change. On SIGTERM, the agent drains traffic, closes its API
/// and exits with 0. As PID 1 of a container, it also reaps orphaned processes and restarts a crashed agent.
#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct AgentOptions {
    #[command(subcommand)]
    query: Option<Query>,
    /// Directory for haproxy.cfg and its auxiliary files; the agent owns everything in it
    #[arg(long, required = true, value_name = "DIR")]
    base_dir: Option<PathBuf>,
    /// Directory for the agent's persistent state
    #[arg(long, required = true, value_name = "DIR")]
    state_dir: Option<PathBuf>,
    /// Directory for the HAProxy and agent sockets; keep it short, because socket paths are limited to 97 bytes
    #[arg(long, required = true, value_name = "DIR")]
    run_dir: Option<PathBuf>,
    /// Unix socket for the API [default: RUN_DIR/agent.sock]
    #[arg(long, value_name = "PATH")]
    socket: Option<PathBuf>,
    #[command(flatten)]
    listeners: ListenOptions,
    #[command(flatten)]
    haproxy: HaproxyChoice,
    /// Minimum time between reloads, in milliseconds, unless the controller sets one
    #[arg(long, value_name = "MS", default_value_t = 2000)]
    reload_interval_min: u64,
    /// Seconds that HAProxy gets to drain connections after SIGTERM; the pod's termination grace period needs another
    /// 10 s for in-flight API requests
    #[arg(long, value_name = "S", default_value_t = 30)]
    drain: u64,
    /// Seconds between SIGTERM and the drain, during which the health path for load balancers fails, but the pod stays
    /// ready and accepts connections and configuration changes
    #[arg(long, value_name = "S", default_value_t = 0)]
    shutdown_delay: u64,
    /// Memory limit of the container, from which HAProxy's default maxconn and the budget for old workers are derived;
    /// a smaller cgroup limit takes precedence [default: the cgroup's limit]
    #[arg(long, value_name = "BYTES")]
    memory_limit: Option<NonZeroU64>,
    /// CPU limit of the container, from which HAProxy's default nbthread is derived; a smaller cgroup limit takes
    /// precedence [default: the cgroup's limit]
    #[arg(long, value_name = "MILLICORES")]
    cpu_limit: Option<NonZeroU64>,
    /// Maximum number of old HAProxy workers that finish their connections after reloads; the oldest is stopped first
    #[arg(long, value_name = "N", default_value_t = MAX_OLD_WORKERS)]
    max_old_workers: NonZeroUsize,
    #[command(flatten)]
    log: LogOptions,
}

// === impl AgentOptions ===

impl AgentOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        if let Some(query) = self.query {
            return haptic_command::blocking(async move { query.run().await });
        }
        if init::is_pid_one() {
            logging::start(self.log.format());
            return init::run_as_child();
        }
        haptic_command::blocking(self.serve())
    }

    async fn serve(self) -> anyhow::Result<ExitCode> {
        let console = logging::never_block()?;
        logging::start(self.log.format());
        let stop = stop::on_signal()?;
        let listeners = self.listeners.open().await?;
        let binary = self.haproxy.find()?;
        let base = self.base_dir.context("--base-dir is missing")?;
        let state = self.state_dir.context("--state-dir is missing")?;
        let run = self.run_dir.context("--run-dir is missing")?;
        let mut config = with_absolute_paths(AgentConfig::new(&base, &state, &run, binary));
        config.reload_interval_min = Duration::from_millis(self.reload_interval_min);
        config.limits = Limits {
            memory_bytes: self.memory_limit.map(NonZeroU64::get),
            cpu_millicores: self.cpu_limit.map(NonZeroU64::get),
        };
        config.max_old_workers = self.max_old_workers;
        config.out_of_date_file = std::env::var_os("HAPTIC_OUT_OF_DATE_FILE").map(PathBuf::from);
        config.own_ports = listeners.ports().context("reading the listeners' addresses")?;
        config.request_host = Some(host_command(self.log.format()));
        config.request_engine = Some(haptic_command::builtin::request_engine());
        config.console = Some(console);
        // The API socket is created before HAProxy starts, so the directory must exist now.
        let mut builder = DirBuilder::new();
        let created = builder.recursive(true).mode(0o700).create(&run);
        created.with_context(|| format!("creating {}", run.display()))?;
        let socket = self.socket.unwrap_or_else(|| run.join("agent.sock"));
        let mut registry = Registry::default();
        process_metrics::register(&mut registry);
        config.metrics = AgentMetrics::new(registry);
        let spans = SpanExport::start(&mut config);
        let (agent, task) = Agent::open(config).await.context("starting the agent")?;
        let stop_api = CancellationToken::new();
        let shutdown = CancellationToken::new();
        let mut work = tokio::spawn(task.run(shutdown.clone()));
        let mut api = JoinSet::new();
        let mut probes = JoinSet::new();
        let local = agent.clone();
        let stopped = stop_api.clone();
        api.spawn(async move { Ok(local.serve_unix(&socket, stopped).await?) });
        listeners.serve(&agent, &mut api, &mut probes, &stop_api, &shutdown);
        tokio::select! {
            result = &mut work => {
                result??;
                anyhow::bail!("the agent stopped unexpectedly");
            }
            result = first_exit(&mut api, &mut probes) => result?,
            () = stop.cancelled() => {}
        }
        if self.shutdown_delay > 0 {
            tracing::info!(
                delay = self.shutdown_delay,
                "shutting down: waiting for load balancers to remove the pod"
            );
        }
        let (marked, ()) = tokio::join!(agent.start_draining(), sleep(Duration::from_secs(self.shutdown_delay)));
        marked.context("marking HAProxy as draining")?;
        tracing::info!(drain = self.drain, "shutting down: draining HAProxy connections");
        // The API stays open, because kept connections still take requests. Probes are served until the end.
        agent
            .drain_connections(Duration::from_secs(self.drain))
            .await
            .context("draining HAProxy")?;
        stop_api.cancel();
        if timeout(SHUTDOWN_GRACE, join_all(&mut api)).await.is_err() {
            tracing::warn!(limit = ?SHUTDOWN_GRACE, "in-flight requests did not finish in time; aborting them");
            api.abort_all();
        }
        agent.stop_haproxy(Duration::ZERO).await.context("stopping HAProxy")?;
        shutdown.cancel();
        work.await??;
        spans.stop().await;
        Ok(ExitCode::SUCCESS)
    }
}

/// Makes the paths absolute, so that HAProxy can start in the base directory, where it finds SPOE files. A relative run
/// directory stays relative if its sockets would otherwise be too long.
fn with_absolute_paths(mut config: AgentConfig) -> AgentConfig {
    let fits = |run: &PathBuf| check_socket_path(&run.join("worker.sock")).is_ok();
    if let (Some(run), Ok(base)) = (absolute(&config.run_dir).ok().filter(fits), absolute(&config.base_dir))
        && (config.run_dir.is_relative() || config.base_dir.is_relative())
    {
        config.run_dir = run;
        config.base_dir = base;
        // A bare name is looked up in `PATH`.
        if let Some(binary) = absolute(&config.haproxy.path)
            .ok()
            .filter(|_| config.haproxy.path.iter().count() > 1)
        {
            config.haproxy.path = binary;
        }
    }
    config
}

/// Waits for the first listener task to exit, which is unexpected before shutdown.
async fn first_exit(
    api: &mut JoinSet<anyhow::Result<()>>,
    probes: &mut JoinSet<anyhow::Result<()>>,
) -> anyhow::Result<()> {
    tokio::select! {
        Some(result) = api.join_next() => result?.context("serving the API"),
        Some(result) = probes.join_next() => result?.context("serving probes"),
    }
}

async fn join_all(listeners: &mut JoinSet<anyhow::Result<()>>) {
    while let Some(result) = listeners.join_next().await {
        if let Err(error) = result.map_err(anyhow::Error::new).and_then(|result| result) {
            tracing::warn!(%error, "listener failed");
        }
    }
}
