//! `haptic run --config`, the cluster mode.

use std::{
    env,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, bail};
use bytes::Bytes;
use clap::Args;
use haptic_admin::{DebugServer, DebugState, Health, MetricsServer, ProbeServer, SharedRegistry};
use haptic_command::{
    builtin,
    offline::{self, HaproxyChoice},
    plugin_host,
};
use haptic_controller::cluster::{ClusterOptions, ConfigName, WebhookCopier, WebhookServer, run_cluster};
use haptic_haproxy::version::HaproxyBinary;
use haptic_kubernetes::{Api, ClusterAccess, InCluster, Limits, connect};
use haptic_pipeline::clock::WallClock;
use haptic_stages::telemetry::commentator::History;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::{
    certificates::CertificateOptions,
    ports, process_metrics,
    run::{ignored_class, lifetimes::LifetimeArgs, otlp},
};

/// Timeout for connecting to the API server.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Args, Debug)]
pub(super) struct ClusterArgs {
    /// Run in cluster mode with the HAProxyTemplateConfig of this name
    #[arg(long, value_name = "NAME")]
    pub(super) config: Option<String>,
    /// Namespace of the configuration and the HAProxy pods [default: $POD_NAMESPACE]
    #[arg(long, requires = "config", value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Kubeconfig for running outside the cluster [default: the pod's service account]
    #[arg(long, requires = "config", value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Kubeconfig context [default: the current context]
    #[arg(long, requires = "kubeconfig", value_name = "NAME")]
    context: Option<String>,
    /// Port of the agents in the HAProxy pods
    #[arg(long, requires = "config", value_name = "PORT", default_value_t = 5555)]
    agent_port: u16,
    /// Serve /healthz, /readyz and /livez on this address
    #[arg(long, requires = "config", value_name = "ADDRESS:PORT", default_value = "[::]:8080")]
    probe_listen: SocketAddr,
    /// Serve only /metrics on this address, for scraping from outside the pod or machine [default: disabled]
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub(super) metrics_listen: Option<SocketAddr>,
    /// Serve the admission webhook on this address, using the certificate in --webhook-tls [default: disabled]
    #[arg(long, requires_all = ["config", "webhook_tls", "webhook_token_for"], value_name = "ADDRESS:PORT")]
    webhook_listen: Option<SocketAddr>,
    /// Directory with the webhook's tls.crt and tls.key, e.g. a mounted Secret; the files may appear or change at any
    /// time
    #[arg(long, requires = "webhook_listen", value_name = "DIR")]
    webhook_tls: Option<PathBuf>,
    /// ValidatingWebhookConfiguration whose webhooks the controller copies to NAME-token, with a random token in their
    /// paths; only calls with the token get findings
    #[arg(long, requires = "webhook_listen", value_name = "NAME")]
    webhook_token_for: Option<String>,
    #[command(flatten)]
    certificates: CertificateOptions,
    #[command(flatten)]
    lifetimes: LifetimeArgs,
}

// === impl ClusterArgs ===

impl ClusterArgs {
    pub(super) async fn run(
        self,
        haproxy: &[PathBuf],
        debug_listen: SocketAddr,
        state: &Path,
        otlp_endpoint: Option<String>,
        stop: CancellationToken,
    ) -> anyhow::Result<ExitCode> {
        let config = self.config.as_deref().context("--config is missing")?;
        let namespace = self.namespace.clone().or_else(|| env::var("POD_NAMESPACE").ok());
        let namespace = namespace.context("no namespace is set; use --namespace, or set POD_NAMESPACE in the pod")?;
        let access = self.access()?;
        let certificates = self.certificates.settings(&namespace, self.lifetimes.get()?)?;
        let identity = identity()?;
        let binaries = check_binaries(haproxy)?;
        let mut checkers = Vec::new();
        for binary in &binaries {
            tracing::info!(version = %binary.version, path = %binary.path.display(), "using HAProxy for configuration checks");
            checkers.push(offline::checker(&binary.path)?);
        }
        let newest = binaries.last().context("no HAProxy binary found")?.minor;
        let client = connect(&access, CONNECT_TIMEOUT)
            .await
            .context("connecting to the API server")?;
        let host = plugin_host::with_cache(Some(state.join("plugin-cache"))).context("setting up the plugin host")?;
        let health = Health::default();
        let debug_state = DebugState::default();
        let history = History::default();
        let registry = SharedRegistry::default();
        process_metrics::register(&mut registry.write());
        let (traces, exporter) = otlp::traces(otlp_endpoint.as_deref(), &identity, &mut registry.write())?;

        // The probe and debug servers start before anything is loaded, and stop last.
        let probes = ProbeServer::bind(self.probe_listen, health.clone()).await;
        let probes = ports::explain_address_in_use(probes, self.probe_listen, "--probe-listen")?;
        let debug = DebugServer::bind(
            debug_listen,
            health.clone(),
            history.clone(),
            debug_state.clone(),
            registry.clone(),
        )
        .await;
        let debug = ports::explain_address_in_use(debug, debug_listen, "--debug-listen")?;
        let shutdown = CancellationToken::new();
        let mut servers = JoinSet::new();
        servers.spawn(probes.run(shutdown.clone()));
        servers.spawn(debug.run(shutdown.clone()));
        servers.spawn(ignored_class::log(debug_state.overview().clone(), shutdown.clone()));
        if let Some(address) = self.metrics_listen {
            let metrics = MetricsServer::bind(address, registry.clone()).await;
            let metrics = ports::explain_address_in_use(metrics, address, "--metrics-listen")?;
            servers.spawn(metrics.run(shutdown.clone()));
        }

        let config = ConfigName {
            namespace: namespace.into(),
            name: config.into(),
        };
        let api = Api::new(client, Limits::default());
        let webhook = match (self.webhook_listen, self.webhook_tls, self.webhook_token_for) {
            (Some(address), Some(dir), Some(source)) => {
                let copier = WebhookCopier::new(api.clone(), config.clone(), source);
                let clock = WallClock::system();
                let webhook = WebhookServer::bind(address, dir, copier, health.clone(), clock, &registry).await;
                let webhook = ports::explain_address_in_use(webhook, address, "--webhook-listen")?;
                let handle = webhook.handle();
                servers.spawn(webhook.run(shutdown.clone()));
                Some(handle)
            }
            _ => None,
        };
        if let Some(exporter) = exporter {
            servers.spawn(exporter.run(shutdown.clone()));
        }

        let options = ClusterOptions {
            config,
            identity: identity.into(),
            api,
            state_dir: state.to_owned(),
            checkers,
            haproxy: newest,
            agent_port: self.agent_port,
            certificates,
            plugin_host: Arc::new(host),
            translator: builtin::translator(),
            builtin_plugins: builtin::modules()
                .into_iter()
                .map(|(name, bytes)| (name, Bytes::from_static(bytes)))
                .collect(),
            clock: WallClock::system(),
            history,
            health,
            debug_state,
            webhook,
            #[cfg(debug_assertions)]
            fault: fault()?,
            traces,
            stop,
        };
        let outcome = Box::pin(run_cluster(options, &registry)).await;
        shutdown.cancel();
        while servers.join_next().await.is_some() {}
        outcome?;
        tracing::info!("stopped");
        Ok(ExitCode::SUCCESS)
    }

    pub(super) fn issues_certificates(&self) -> bool {
        self.certificates.is_enabled()
    }

    fn access(&self) -> anyhow::Result<ClusterAccess> {
        if let Some(path) = &self.kubeconfig {
            return Ok(ClusterAccess::Kubeconfig {
                path: path.clone(),
                context: self.context.clone(),
            });
        }
        let host = env::var("KUBERNETES_SERVICE_HOST")
            .context("not running in a pod: KUBERNETES_SERVICE_HOST is not set; use --kubeconfig")?;
        let port = env::var("KUBERNETES_SERVICE_PORT").context("KUBERNETES_SERVICE_PORT is not set")?;
        let port = port
            .parse()
            .with_context(|| format!("KUBERNETES_SERVICE_PORT `{port}` is not a valid port"))?;
        Ok(ClusterAccess::InCluster(InCluster {
            host,
            port,
            directory: InCluster::DIRECTORY.into(),
        }))
    }
}

/// Reads the fault that tests inject through `HAPTIC_FAULT`.
#[cfg(debug_assertions)]
fn fault() -> anyhow::Result<Option<haptic_controller::cluster::HandOverFault>> {
    let Some(fault) = env::var_os("HAPTIC_FAULT") else {
        return Ok(None);
    };
    let fault = fault.to_string_lossy().parse().context("reading HAPTIC_FAULT")?;
    tracing::warn!("HAPTIC_FAULT is set: a hand-over will fail on purpose");
    Ok(Some(fault))
}

/// Returns the Lease holder identity. It must be unique, because another process with the same identity would take over
/// the Lease.
fn identity() -> anyhow::Result<String> {
    let from_pod = env::var("POD_NAME").ok().filter(|name| !name.is_empty());
    let host = || {
        std::fs::read_to_string("/proc/sys/kernel/hostname")
            .ok()
            .map(|name| name.trim().to_owned())
    };
    from_pod
        .or_else(host)
        .context("cannot determine the leader election identity; set POD_NAME from the pod's metadata.name")
}

/// Finds the HAProxy binaries that validate renders: one per minor version, oldest first.
fn check_binaries(given: &[PathBuf]) -> anyhow::Result<Vec<HaproxyBinary>> {
    let mut binaries: Vec<HaproxyBinary> = if given.is_empty() {
        offline::haproxy_directory().map_or_default(|directory| HaproxyBinary::all_in(&directory))
    } else {
        given
            .iter()
            .map(|path| HaproxyBinary::probe(path))
            .collect::<Result<_, _>>()?
    };
    if binaries.is_empty() {
        // Fall back to PATH. If that fails too, the error explains how to provide a binary.
        binaries.push(HaproxyChoice::any().find()?);
    }
    binaries.sort_by_key(|binary| binary.minor);
    if let Some([a, b]) = binaries.array_windows().find(|[a, b]| a.minor == b.minor) {
        bail!(
            "{} and {} are both HAProxy {}; specify only one of them",
            a.path.display(),
            b.path.display(),
            a.minor
        );
    }
    Ok(binaries)
}
