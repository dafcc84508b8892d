//! `haptic run`, which starts the controller in cluster or standalone mode.

mod cluster;
mod ignored_class;
mod lifetimes;
mod otlp;
mod standalone;
pub(crate) mod state_lock;

use std::{
    fs,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    os::unix::fs::{DirBuilderExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context as _, bail};
use clap::Args;
use haptic_command::{
    logging::{self, LogOptions},
    stop,
};

use crate::{
    gitignore,
    run::{cluster::ClusterArgs, standalone::StandaloneArgs},
};

/// Default address of the debug server in cluster mode.
const DEBUG_LISTEN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8081);

/// What standalone mode creates in the state directory.
const STATE_ENTRIES: [&str; 11] = [
    haptic_store::SKIP_MARKER,
    "agent",
    "epoch",
    "haproxy",
    "last-good-manifests",
    "lock",
    "module-cache",
    "plugin-cache",
    "retained",
    "run",
    "status",
];

/// Run the controller, standalone on manifests with a local HAProxy (PATH), or in a cluster (--config).
///
/// Every change is rendered, checked by the validators and `haproxy -c`, planned and deployed, and its result is logged
/// in one line.
///
/// In a cluster, the controller loads the named HAProxyTemplateConfig and writes status to the objects.
/// Standalone, it watches the directories and writes status files under STATE/status.
///
/// On SIGTERM or SIGINT, it exits with 0. In a cluster, another replica takes over leadership immediately.
/// Standalone, traffic drains first.
#[derive(Args, Debug)]
pub(crate) struct RunOptions {
    #[command(flatten)]
    standalone: StandaloneArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
    /// HAProxy binary. Standalone, the one that serves traffic [default: the one in PATH, or the newest in
    /// HAPTIC_HAPROXY_DIR]. In a cluster, the binaries that validate renders; repeat it for each minor version that the
    /// pods run [default: all in HAPTIC_HAPROXY_DIR]
    #[arg(long, value_name = "PATH")]
    haproxy: Vec<PathBuf>,
    /// State directory. Standalone, it holds the rendered files, statuses and sockets; keep it short, because
    /// socket paths are limited to 97 bytes. In a cluster, it holds only caches
    #[arg(long, value_name = "DIR", default_value = "haptic-state")]
    state: PathBuf,
    /// Serve the status page, /debug/status, /debug/explain, /debug/events, /debug/vars and /metrics on this loopback
    /// address [default: 127.0.0.1:8081 in a cluster, otherwise disabled]
    #[arg(long, value_name = "ADDRESS:PORT")]
    debug_listen: Option<SocketAddr>,
    /// Export a trace of each change to this OTLP/HTTP endpoint, e.g. http://collector:4318 [default: disabled]
    #[arg(long, value_name = "URL")]
    otlp_endpoint: Option<String>,
    #[command(flatten)]
    log: LogOptions,
}

// === impl RunOptions ===

impl RunOptions {
    pub(crate) async fn run(self) -> anyhow::Result<ExitCode> {
        if self.standalone.once {
            logging::start_for_one_reconciliation(self.log.format());
        } else {
            logging::start(self.log.format());
        }
        self.standalone.check_paths()?;
        let stop = stop::on_signal()?;
        // The volume's root belongs to another user and cannot be made private, so use a subdirectory.
        let state = if self.cluster.config.is_some() {
            self.state.join("controller")
        } else {
            self.state
        };
        create_private_dir(&state)?;
        // HAProxy has a different working directory, so every path passed to it must be absolute.
        let state = fs::canonicalize(&state).with_context(|| format!("resolving {}", state.display()))?;
        match self.cluster.config {
            Some(_) => {
                let debug = self.debug_listen.unwrap_or(DEBUG_LISTEN);
                Box::pin(self.cluster.run(&self.haproxy, debug, &state, self.otlp_endpoint, stop)).await
            }
            None if self.cluster.issues_certificates() => {
                bail!("--issue-certificates requires cluster mode; specify the configuration with --config")
            }
            None => {
                let _lock = state_lock::acquire(&state).await?;
                // The state directory may be inside a manifest directory, and its status files are YAML.
                let marker = state.join(haptic_store::SKIP_MARKER);
                fs::write(&marker, "").with_context(|| format!("writing {}", marker.display()))?;
                gitignore::add(&state, STATE_ENTRIES)?;
                let debug = self.debug_listen;
                let metrics = self.cluster.metrics_listen;
                Box::pin(
                    self.standalone
                        .run(self.haproxy, debug, metrics, &state, self.otlp_endpoint, self.log, stop),
                )
                .await
            }
        }
    }
}

/// Creates an owner-only directory, because it will contain private keys.
fn create_private_dir(path: &Path) -> anyhow::Result<()> {
    let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
    created.with_context(|| format!("creating {}", path.display()))?;
    let permissions = fs::Permissions::from_mode(0o700);
    fs::set_permissions(path, permissions).with_context(|| format!("setting permissions on {}", path.display()))
}
