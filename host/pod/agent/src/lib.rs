//! The agent that runs in each HAProxy pod. It owns HAProxy's files, process and sockets, and brings them to the state
//! that the controller requests.
//!
//! [`Agent`] serves the API, and [`AgentTask`] processes the requests one at a time.
//! Both `haptic agent` and `haptic run PATH` use this crate. Rendering, diffing, Kubernetes access and Wasm
//! belong to the controller, which communicates with the agent only through the messages in `haptic-agent-api`.
//!
//! ```text
//! apply: fence → stage, verify → journal → rename, config last → operations or reload → commit
//!              nothing written ↑          a crash from here on ends in the old or the new set
//! ```

mod console;
mod engine;
mod fallback_certificate;
#[cfg(debug_assertions)]
mod fault;
mod history;
mod http;
mod listing;
mod metrics;
mod output;
mod passwords;
mod record;
mod request_host;
mod sensitive;
mod serve;
mod sizing;
mod step;
mod traffic;
mod tree;
mod tunnels;
mod watchdog;

use std::{
    collections::BTreeSet,
    io,
    net::SocketAddr,
    num::NonZeroUsize,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use haptic_agent_api::{AgentState, ApplyBody, ApplyResult, CheckTotals, Conflict, Serving};
use haptic_haproxy::{engine::EngineModule, process::StartError, version::HaproxyBinary};
use haptic_model::{Digest, PlanId};
use haptic_otlp::SpanQueue;
use thiserror::Error;
use tokio::sync::{mpsc, oneshot, watch};

use crate::{
    metrics::DropReason,
    request_host::{KeyStore, ModuleStore},
    traffic::TrafficReader,
    watchdog::WorkerHealth,
};

pub use console::{Console, LineQueue};
pub use engine::AgentTask;
#[cfg(debug_assertions)]
pub use fault::{Fault, FaultAction, FaultHook, FaultTarget, InvalidFault, ScriptedFault};
pub use metrics::AgentMetrics;
pub use request_host::{FixedHost, HostCommand, HostFailure};
pub use serve::{
    HANDSHAKE_TIMEOUT, MAX_CONNECTIONS, Readiness, RefreshOutcome, ServeError, ServerCertificates, TlsFiles,
    TlsFilesError,
};
pub use sizing::Limits;
pub use step::ApplyStep;

/// Capacity of the engine's request queue.
const QUEUE_CAPACITY: usize = 16;
/// Maximum size of a plan document, in bytes.
pub const MAX_PLAN_BYTES: usize = 256 << 20;

/// Default maximum number of old workers.
pub const MAX_OLD_WORKERS: NonZeroUsize = NonZeroUsize::new(32).expect("not zero");

/// A function that returns the given addresses that are in use by a process other than the agent's HAProxy, each with
/// an error message.
pub type PortCheck = Arc<dyn Fn(&[SocketAddr]) -> Vec<(SocketAddr, String)> + Send + Sync>;

/// The agent's settings. Missing directories are created.
#[derive(Clone)]
pub struct AgentConfig {
    /// Directory of the file set. The agent owns every entry whose name does not start with a dot. The `.haptic`
    /// subdirectory holds staged files and backups, so that renames never cross file systems.
    pub base_dir: PathBuf,
    /// Directory of the agent's record, the stored plan documents, and the modules and keys of checks.
    pub state_dir: PathBuf,
    /// Directory of the sockets, `agent.cfg`, the fallback certificate and HAProxy's output pipes. Keep it short,
    /// because Unix socket paths are limited to 97 bytes.
    pub run_dir: PathBuf,
    pub haproxy: HaproxyBinary,
    /// Minimum interval between reloads. A reload that is requested sooner is scheduled for later.
    pub reload_interval_min: Duration,
    /// Timeout for starting HAProxy.
    pub start_timeout: Duration,
    /// Timeout for a reload, including retries.
    pub reload_timeout: Duration,
    /// Timeout for a batch of runtime commands.
    pub runtime_timeout: Duration,
    /// Time after which an unresponsive worker is killed. Readiness fails after 30 % of this time.
    pub hang_timeout: Duration,
    /// The container's limits. A smaller limit of the cgroup takes precedence.
    pub limits: Limits,
    /// Maximum number of workers that finish their connections after a reload.
    pub max_old_workers: NonZeroUsize,
    /// The TCP ports on which this process listens. HAProxy gets them, with its own, in `HAPTIC_OWN_PORTS`.
    pub own_ports: BTreeSet<u16>,
    /// Without it, HAProxy shares a port with another process of the same user that also sets `SO_REUSEPORT`.
    pub port_check: Option<PortCheck>,
    /// Whether the agent verifies passwords for HAProxy. Disable it if HAProxy is to keep serving after the agent exits.
    pub verify_passwords: bool,
    /// The command that runs the request host. Without it, every check fails.
    pub request_host: Option<HostCommand>,
    /// The module of the request engine. Without it, a file set that needs it does not load.
    pub request_engine: Option<&'static EngineModule>,
    /// The destination of HAProxy's standard output. Without it, requests are counted but not logged.
    pub console: Option<Console>,
    /// The destination of the spans of sampled requests.
    pub spans: Option<SpanQueue>,
    /// A file that makes the pod unready while it is not empty.
    pub out_of_date_file: Option<PathBuf>,
    /// The metrics that the agent updates.
    pub metrics: AgentMetrics,
    /// Called at every named step of an apply.
    #[cfg(debug_assertions)]
    pub fault_hook: Option<Arc<dyn FaultHook>>,
}

/// A handle to a running agent. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Agent {
    requests: mpsc::Sender<AgentRequest>,
    serving: watch::Receiver<Serving>,
    health: Arc<WorkerHealth>,
    modules: Arc<ModuleStore>,
    keys: Arc<KeyStore>,
    traffic: Arc<TrafficReader>,
    out_of_date_file: Option<PathBuf>,
    metrics: AgentMetrics,
}

#[derive(Debug, Error)]
pub enum AgentError {
    #[error("could not {action} {path}")]
    File {
        action: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("failed to parse the agent's record {path}; remove the file to start with an unknown plan")]
    Record {
        path: PathBuf,
        #[source]
        source: serde_json::Error,
    },
    #[error(transparent)]
    Start(#[from] StartError),
    #[error("the module does not match the digest {0}")]
    ModuleDigest(Digest),
    /// The task was dropped or has exited.
    #[error("the agent has stopped")]
    Stopped,
    /// A fault hook simulated a crash.
    #[cfg(debug_assertions)]
    #[error("the agent stopped at a simulated crash")]
    Crashed,
}

/// The reason why an apply was rejected before anything was written.
#[derive(Debug)]
pub enum ApplyRejection {
    Conflict(Box<Conflict>),
    /// The request is invalid.
    Invalid(String),
    /// The agent cannot process the request at the moment.
    Unavailable(String),
}

/// The outcome of storing a plan document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlanStored {
    Stored,
    /// A different plan has been applied in the meantime, so the document was discarded.
    Superseded(Option<PlanId>),
}

#[derive(Debug)]
enum AgentRequest {
    State {
        with_plan: bool,
        verify: bool,
        reply: oneshot::Sender<AgentState>,
    },
    Serving {
        reply: oneshot::Sender<Serving>,
    },
    Apply {
        body: Box<ApplyBody>,
        reply: oneshot::Sender<Result<ApplyResult, ApplyRejection>>,
    },
    PutPlan {
        plan_id: PlanId,
        document: bytes::Bytes,
        reply: oneshot::Sender<Result<PlanStored, AgentError>>,
    },
    MarkDraining {
        reply: oneshot::Sender<()>,
    },
    StopListening {
        reply: oneshot::Sender<Option<engine::Drain>>,
    },
    StopHaproxy {
        drain: Duration,
        reply: oneshot::Sender<Result<(), StartError>>,
    },
}

// === impl AgentConfig ===

impl AgentConfig {
    /// Creates a configuration with the default limits: 2 s between reloads, 60 s to start or reload, 5 s for a runtime
    /// batch, and 10 s for a hung worker.
    pub fn new(base_dir: &Path, state_dir: &Path, run_dir: &Path, haproxy: HaproxyBinary) -> Self {
        Self {
            base_dir: base_dir.to_owned(),
            state_dir: state_dir.to_owned(),
            run_dir: run_dir.to_owned(),
            haproxy,
            reload_interval_min: Duration::from_secs(2),
            start_timeout: Duration::from_mins(1),
            reload_timeout: Duration::from_mins(1),
            runtime_timeout: Duration::from_secs(5),
            hang_timeout: Duration::from_secs(10),
            limits: Limits::default(),
            max_old_workers: MAX_OLD_WORKERS,
            own_ports: BTreeSet::new(),
            port_check: None,
            verify_passwords: true,
            request_host: None,
            request_engine: None,
            console: None,
            spans: None,
            out_of_date_file: None,
            metrics: AgentMetrics::default(),
            #[cfg(debug_assertions)]
            fault_hook: None,
        }
    }
}

// === impl AgentError ===

impl AgentError {
    /// Returns whether an injected fault caused this error, in which case nothing may be cleaned up.
    fn is_simulated_crash(&self) -> bool {
        match self {
            #[cfg(debug_assertions)]
            Self::Crashed => true,
            Self::File { .. } | Self::Record { .. } | Self::Start(_) | Self::ModuleDigest(_) | Self::Stopped => false,
        }
    }
}

// === impl Agent ===

impl Agent {
    /// Recovers from an earlier crash, then adopts a running HAProxy or starts one if a configuration exists. The
    /// handle responds only while the returned task runs.
    pub async fn open(config: AgentConfig) -> Result<(Self, AgentTask), AgentError> {
        let (requests, inbox) = mpsc::channel(QUEUE_CAPACITY);
        let (serving_tx, serving) = watch::channel(Serving::default());
        let metrics = config.metrics.clone();
        if let Some(console) = &config.console {
            console.stdout.count_drops_in(metrics.dropped_lines(DropReason::Stdout));
            console.stderr.count_drops_in(metrics.dropped_lines(DropReason::Stderr));
        }
        let health = Arc::new(WorkerHealth::default());
        let out_of_date_file = config.out_of_date_file.clone();
        let task = AgentTask::open(config, inbox, serving_tx, health.clone()).await?;
        let traffic = Arc::new(TrafficReader::new(task.inspector()));
        Ok((
            Self {
                requests,
                serving,
                health,
                modules: task.modules(),
                keys: task.keys(),
                traffic,
                out_of_date_file,
                metrics,
            },
            task,
        ))
    }

    pub async fn state(&self, with_plan: bool, verify: bool) -> Result<AgentState, AgentError> {
        self.call(|reply| AgentRequest::State {
            with_plan,
            verify,
            reply,
        })
        .await
    }

    /// Returns a short summary of the applied and running plans.
    pub async fn serving(&self) -> Result<Serving, AgentError> {
        self.call(|reply| AgentRequest::Serving { reply }).await
    }

    pub async fn apply(&self, body: ApplyBody) -> Result<ApplyResult, ApplyRejection> {
        let body = Box::new(body);
        match self.call(|reply| AgentRequest::Apply { body, reply }).await {
            Ok(result) => result,
            Err(error) => Err(ApplyRejection::Unavailable(error.to_string())),
        }
    }

    /// Stores the document of the applied plan, so that a restarted controller can use it as its baseline.
    pub async fn put_plan(&self, plan_id: PlanId, document: bytes::Bytes) -> Result<PlanStored, AgentError> {
        self.call(|reply| AgentRequest::PutPlan {
            plan_id,
            document,
            reply,
        })
        .await?
    }

    /// Stores the controller's machine code for a module.
    pub async fn put_module_image(&self, digest: Digest, image: bytes::Bytes) -> Result<(), AgentError> {
        let store = self.modules.clone();
        tokio::task::spawn_blocking(move || store.put_image(digest, &image))
            .await
            .map_err(|_| AgentError::Stopped)?
    }

    /// Verifies and stores a Wasm module for the checks of a later apply.
    pub async fn put_module(&self, digest: Digest, module: bytes::Bytes) -> Result<(), AgentError> {
        let store = self.modules.clone();
        tokio::task::spawn_blocking(move || store.put(digest, &module))
            .await
            .map_err(|_| AgentError::Stopped)?
    }

    /// Returns the decisions of the checks, as of the request host's last probe.
    pub fn check_totals(&self) -> Vec<CheckTotals> {
        request_host::check_totals(&self.metrics.request_host_text())
    }

    /// Sets `proc.haptic_draining` in the current and all later workers, which fails the health path for load balancers.
    /// HAProxy keeps accepting connections, and applies continue.
    ///
    /// The pod stays ready. With `externalTrafficPolicy: Local`, kube-proxy sends a node's connections to a terminating
    /// pod only while it is ready, and drops them otherwise.
    pub async fn start_draining(&self) -> Result<(), AgentError> {
        self.health.set_draining();
        self.call(|reply| AgentRequest::MarkDraining { reply }).await
    }

    /// Drains HAProxy for at most `drain`, then stops it. HAProxy stays stopped until the next apply.
    pub async fn stop_haproxy(&self, drain: Duration) -> Result<(), AgentError> {
        Ok(self.call(|reply| AgentRequest::StopHaproxy { drain, reply }).await??)
    }

    /// Returns whether the pod should receive traffic. Never blocks, even during a reload.
    pub fn readiness(&self) -> Readiness {
        let serving = *self.serving.borrow();
        match (serving.worker, serving.running_plan) {
            _ if self.health.has_stopped_listening() => Readiness::Draining,
            (Some(_), _) if self.health.is_unresponsive() => Readiness::Unresponsive,
            (Some(_), Some(_)) if self.keys.wait.delays_readiness() => Readiness::FetchingKeys,
            (Some(_), Some(_)) if self.is_out_of_date() => Readiness::OutOfDate,
            (Some(_), Some(_)) => Readiness::Ready,
            (Some(_), None) => Readiness::Unacknowledged,
            (None, _) => Readiness::NoWorker,
        }
    }

    fn is_out_of_date(&self) -> bool {
        /// How long the out-of-date mark lasts unless the leading controller renews it. It must expire, because without
        /// a leader this pod may be the only one that works.
        const MARK_LIFETIME: Duration = Duration::from_mins(1);
        let Some(path) = &self.out_of_date_file else {
            return false;
        };
        let age = path
            .metadata()
            .and_then(|file| file.modified())
            .ok()
            .and_then(|time| time.elapsed().ok());
        let mark = std::fs::read_to_string(path).unwrap_or_default();
        !mark.is_empty() && age.is_none_or(|age| age < MARK_LIFETIME)
    }

    /// Encodes the metrics in the OpenMetrics text format.
    ///
    /// # Errors
    ///
    /// Fails if a collector in the registry fails.
    pub fn metrics(&self) -> Result<String, std::fmt::Error> {
        self.metrics.queued(QUEUE_CAPACITY - self.requests.capacity());
        self.metrics.text()
    }

    async fn call<T>(&self, request: impl FnOnce(oneshot::Sender<T>) -> AgentRequest) -> Result<T, AgentError> {
        let (reply, response) = oneshot::channel();
        self.requests
            .send(request(reply))
            .await
            .map_err(|_| AgentError::Stopped)?;
        response.await.map_err(|_| AgentError::Stopped)
    }
}
