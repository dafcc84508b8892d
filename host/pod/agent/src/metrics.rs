//! The agent's metrics, served at `/metrics` on the probe listener. Label values come from enums, except those of
//! the traffic metrics.

mod traffic;

use std::sync::{Arc, atomic::AtomicU64};

use haptic_agent_api::{ApplyManifest, ApplyResult, ConflictReason, MAX_BODY_BYTES, MAX_FILES, MAX_OPS};
use haptic_haproxy::runtime::RuntimeError;
use haptic_model::{Mode, Op};
use haptic_otlp::SpanCounts;
use parking_lot::{MutexGuard, RwLock};
use prometheus_client::{
    encoding::{EncodeLabelSet, text},
    metrics::{counter::Counter, family::Family, gauge::Gauge, histogram::Histogram},
    registry::Registry,
};

use crate::{
    ApplyRejection, MAX_CONNECTIONS, MAX_PLAN_BYTES, QUEUE_CAPACITY,
    metrics::traffic::{MAX_ROUTES, Traffic},
};

pub(crate) use traffic::{RequestOutcome, RouteTable};

/// Histogram buckets in seconds, from a file rename to a slow reload.
const DURATION_BUCKETS: [f64; 13] = [
    0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 30.0,
];
const BODY_BYTES_BUCKETS: [f64; 9] = [
    1_024.0,
    8_192.0,
    65_536.0,
    262_144.0,
    1_048_576.0,
    4_194_304.0,
    16_777_216.0,
    33_554_432.0,
    67_108_864.0,
];
const OPS_BUCKETS: [f64; 8] = [0.0, 1.0, 2.0, 8.0, 64.0, 512.0, 4_096.0, 8_000.0];

/// The agent's limits, keyed by their `name` label.
const LIMITS: [(&str, usize); 7] = [
    ("queue_requests", QUEUE_CAPACITY),
    ("connections", MAX_CONNECTIONS),
    ("body_bytes", MAX_BODY_BYTES),
    ("plan_bytes", MAX_PLAN_BYTES),
    ("files", MAX_FILES),
    ("ops", MAX_OPS),
    ("metric_routes", MAX_ROUTES),
];

type IntegerGauge = Gauge<u64, AtomicU64>;

/// The metrics of one agent and their registry. Cheap to clone.
#[derive(Clone)]
pub struct AgentMetrics {
    registry: Arc<RwLock<Registry>>,
    families: Families,
    request_host: Arc<RwLock<Arc<str>>>,
}

#[derive(Clone)]
struct Families {
    applies: Family<ModeLabel, Counter>,
    rejected: Family<StageLabel, Counter>,
    step_seconds: Family<StepLabel, Histogram, fn() -> Histogram>,
    body_bytes: Histogram,
    ops: Histogram,
    ops_run: Family<OpLabel, Counter>,
    op_errors: Family<KindLabel, Counter>,
    reloads: Family<ResultLabel, Counter>,
    starts: Family<ResultLabel, Counter>,
    rollbacks: Counter,
    violations: Family<NameLabel, Counter>,
    deletes: Family<OutcomeLabel, Counter>,
    pending_deletes: IntegerGauge,
    reload_pending: IntegerGauge,
    haproxy_up: IntegerGauge,
    connections: IntegerGauge,
    max_connections: IntegerGauge,
    epoch: IntegerGauge,
    queue: IntegerGauge,
    files: IntegerGauge,
    file_bytes: IntegerGauge,
    traffic: Traffic,
    request_spans: SpanCounts,
    dropped_lines: Family<ReasonLabel, Counter>,
    old_workers: IntegerGauge,
    old_workers_stopped: Family<ReasonLabel, Counter>,
    request_host_up: IntegerGauge,
    request_host_restarts: Counter,
}

/// The stage at which an apply was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The request is invalid or exceeds a limit.
    Shape,
    /// The epoch, plan or worker differs from what the controller expected.
    Fence,
    /// File content is missing. The controller retries with the content included.
    Content,
    /// An address that HAProxy must listen on is in use.
    Bind,
    /// HAProxy rejected the file set.
    Load,
    /// The agent itself failed.
    Agent,
}

/// An invariant whose violation the agent reports and tolerates instead of exiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Invariant {
    /// Violated when another process modifies the file set.
    DiskIsTheRecord,
    /// Violated when another process reloads HAProxy.
    WorkerIsOurs,
    /// Violated when every rollback has failed, which leaves the worker's state unknown.
    WorkerStateIsKnown,
}

/// The outcome of starting or reloading HAProxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoadOutcome {
    Loaded,
    Rejected,
}

/// The outcome of a deferred deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeletionOutcome {
    Gone,
    /// Only a reload can remove the server or backend.
    Stuck,
}

/// The reason why a log line was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DropReason {
    /// HAProxy could not write it to the pipe.
    Haproxy,
    /// HAProxy wrote only a part of it.
    Truncated,
    /// The reader of the agent's standard output is too slow or gone.
    Stdout,
    /// The reader of the agent's standard error is too slow or gone.
    Stderr,
}

/// The limit for which an old worker was stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopReason {
    Count,
    Memory,
}

macro_rules! label {
    ($($name:ident { $field:ident }),+) => {$(
        #[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
        struct $name {
            $field: &'static str,
        }
    )+};
}

label!(
    StageLabel { stage },
    StepLabel { step },
    OpLabel { op },
    KindLabel { kind },
    ResultLabel { result },
    NameLabel { name },
    ReasonLabel { reason },
    OutcomeLabel { outcome }
);

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ModeLabel {
    mode: String,
}

// === impl AgentMetrics ===

impl AgentMetrics {
    /// Adds the agent's metrics to `registry`, which may already hold others, such as process metrics.
    pub fn new(mut registry: Registry) -> Self {
        let families = Families::new();
        families.register_applies(&mut registry);
        families.register_haproxy(&mut registry);
        families.register_traffic(&mut registry);
        families.initialize_series();
        Self {
            registry: Arc::new(RwLock::new(registry)),
            families,
            request_host: Arc::default(),
        }
    }

    /// Adds the metrics about requests, log lines and old workers to another registry.
    pub fn register_traffic(&self, registry: &mut Registry) {
        self.families.register_traffic(registry);
    }

    /// Returns the counters for the exporter of request spans.
    pub fn request_spans(&self) -> SpanCounts {
        self.families.request_spans.clone()
    }

    /// Returns the request host's own metrics as OpenMetrics text without `# EOF`. They are in no registry.
    pub fn request_host_text(&self) -> Arc<str> {
        self.request_host.read().clone()
    }

    /// Encodes the metrics in the OpenMetrics text format.
    ///
    /// # Errors
    ///
    /// Fails if a collector in the registry fails.
    pub(crate) fn text(&self) -> Result<String, std::fmt::Error> {
        let mut encoded = String::new();
        text::encode_registry(&mut encoded, &self.registry.read())?;
        encoded.push_str(&self.request_host_text());
        text::encode_eof(&mut encoded)?;
        Ok(encoded)
    }

    /// Records the size of an apply request before it is validated.
    pub(crate) fn observe_request(&self, manifest: &ApplyManifest, body_bytes: usize) {
        self.families.body_bytes.observe(lossy(body_bytes as u64));
        self.families.ops.observe(lossy(manifest.ops.len() as u64));
    }

    pub(crate) fn applied(&self, result: &ApplyResult, manifest_files: usize, manifest_bytes: u64) {
        let families = &self.families;
        families
            .applies
            .get_or_create(&ModeLabel {
                mode: result.mode.to_string(),
            })
            .inc();
        let timing = &result.timing;
        for (step, micros) in [
            ("stage", timing.stage_us),
            ("write", timing.write_us),
            ("ops", timing.ops_us),
            ("reload", timing.reload_us),
        ] {
            // A duration of zero means that the step was skipped.
            if micros > 0 {
                families
                    .step_seconds
                    .get_or_create(&StepLabel { step })
                    .observe(lossy(micros) / 1e6);
            }
        }
        if result.ok && manifest_files > 0 {
            families.files.set(manifest_files as u64);
            families.file_bytes.set(manifest_bytes);
        }
    }

    pub(crate) fn rejected(&self, stage: Stage) {
        self.families
            .rejected
            .get_or_create(&StageLabel { stage: stage.label() })
            .inc();
    }

    pub(crate) fn observe_rejection(&self, rejection: &ApplyRejection) {
        self.rejected(match rejection {
            ApplyRejection::Invalid(_) => Stage::Shape,
            ApplyRejection::Conflict(conflict) if conflict.reason == ConflictReason::Loading => return,
            ApplyRejection::Conflict(conflict) if conflict.reason == ConflictReason::Missing => Stage::Content,
            ApplyRejection::Conflict(_) => Stage::Fence,
            ApplyRejection::Unavailable(_) => Stage::Agent,
        });
    }

    pub(crate) fn ran(&self, ops: &[Op]) {
        for op in ops {
            self.families.ops_run.get_or_create(&OpLabel { op: op.kind() }).inc();
        }
    }

    pub(crate) fn op_failed(&self, error: &RuntimeError) {
        self.families
            .op_errors
            .get_or_create(&KindLabel { kind: kind(error) })
            .inc();
    }

    pub(crate) fn reloaded(&self, result: LoadOutcome) {
        self.families
            .reloads
            .get_or_create(&ResultLabel { result: result.label() })
            .inc();
    }

    pub(crate) fn started(&self, result: LoadOutcome) {
        self.families
            .starts
            .get_or_create(&ResultLabel { result: result.label() })
            .inc();
    }

    pub(crate) fn rolled_back(&self) {
        self.families.rollbacks.inc();
    }

    pub(crate) fn violated(&self, invariant: Invariant) {
        self.families
            .violations
            .get_or_create(&NameLabel {
                name: invariant.label(),
            })
            .inc();
    }

    pub(crate) fn deleted(&self, outcome: DeletionOutcome) {
        self.families
            .deletes
            .get_or_create(&OutcomeLabel {
                outcome: outcome.label(),
            })
            .inc();
    }

    pub(crate) fn set_pending_deletes(&self, count: usize) {
        self.families.pending_deletes.set(count as u64);
    }

    pub(crate) fn set_connections(&self, current: u64, limit: u64) {
        self.families.connections.set(current);
        self.families.max_connections.set(limit);
    }

    pub(crate) fn set_state(&self, haproxy_up: bool, reload_pending: bool, epoch: u64) {
        self.families.haproxy_up.set(u64::from(haproxy_up));
        self.families.reload_pending.set(u64::from(reload_pending));
        self.families.epoch.set(epoch);
    }

    pub(crate) fn routes(&self) -> MutexGuard<'_, RouteTable> {
        self.families.traffic.lock()
    }

    pub(crate) fn dropped_lines(&self, reason: DropReason) -> Counter {
        self.families
            .dropped_lines
            .get_or_create(&ReasonLabel { reason: reason.label() })
            .clone()
    }

    pub(crate) fn set_old_workers(&self, count: usize) {
        self.families.old_workers.set(count as u64);
    }

    pub(crate) fn stopped_old_worker(&self, reason: StopReason) {
        self.families
            .old_workers_stopped
            .get_or_create(&ReasonLabel { reason: reason.label() })
            .inc();
    }

    /// Records the metrics that the request host has reported, or that it is not running.
    pub(crate) fn set_request_host(&self, text: Option<String>) {
        self.families.request_host_up.set(u64::from(text.is_some()));
        *self.request_host.write() = text.unwrap_or_default().into();
    }

    pub(crate) fn restarted_request_host(&self) {
        self.families.request_host_restarts.inc();
    }

    pub(crate) fn queued(&self, requests: usize) {
        self.families.queue.set(requests as u64);
    }
}

impl Default for AgentMetrics {
    fn default() -> Self {
        Self::new(Registry::default())
    }
}

impl std::fmt::Debug for AgentMetrics {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AgentMetrics").finish_non_exhaustive()
    }
}

// === impl Families ===

impl Families {
    fn new() -> Self {
        Self {
            applies: Family::default(),
            rejected: Family::default(),
            step_seconds: Family::new_with_constructor(|| Histogram::new(DURATION_BUCKETS)),
            body_bytes: Histogram::new(BODY_BYTES_BUCKETS),
            ops: Histogram::new(OPS_BUCKETS),
            ops_run: Family::default(),
            op_errors: Family::default(),
            reloads: Family::default(),
            starts: Family::default(),
            rollbacks: Counter::default(),
            violations: Family::default(),
            deletes: Family::default(),
            pending_deletes: Gauge::default(),
            reload_pending: Gauge::default(),
            haproxy_up: Gauge::default(),
            connections: Gauge::default(),
            max_connections: Gauge::default(),
            epoch: Gauge::default(),
            queue: Gauge::default(),
            files: Gauge::default(),
            file_bytes: Gauge::default(),
            traffic: Traffic::default(),
            dropped_lines: Family::default(),
            old_workers: Gauge::default(),
            old_workers_stopped: Family::default(),
            request_host_up: Gauge::default(),
            request_host_restarts: Counter::default(),
            request_spans: SpanCounts::default(),
        }
    }

    fn register_applies(&self, registry: &mut Registry) {
        registry.register("haptic_agent_apply", "Applies processed, by mode", self.applies.clone());
        registry.register(
            "haptic_agent_apply_rejected",
            "Applies rejected, by stage",
            self.rejected.clone(),
        );
        registry.register(
            "haptic_agent_apply_step_seconds",
            "Duration of each step of an apply",
            self.step_seconds.clone(),
        );
        registry.register(
            "haptic_agent_apply_body_bytes",
            "Size of the file content uploaded per apply",
            self.body_bytes.clone(),
        );
        registry.register(
            "haptic_agent_apply_ops",
            "Runtime operations requested per apply",
            self.ops.clone(),
        );
        registry.register(
            "haptic_agent_runtime_ops",
            "Runtime operations that HAProxy accepted",
            self.ops_run.clone(),
        );
        registry.register(
            "haptic_agent_op_errors",
            "Failed batches of runtime operations, by kind of error",
            self.op_errors.clone(),
        );
        registry.register(
            "haptic_agent_queue_depth",
            "Requests waiting in the agent's queue",
            self.queue.clone(),
        );
        registry.register(
            "haptic_agent_files",
            "Number of files in the latest file set",
            self.files.clone(),
        );
        registry.register(
            "haptic_agent_file_bytes",
            "Total size of the latest file set",
            self.file_bytes.clone(),
        );
        registry.register(
            "haptic_agent_epoch",
            "Highest leader epoch accepted",
            self.epoch.clone(),
        );
        let limits: Family<NameLabel, IntegerGauge> = Family::default();
        for (name, limit) in LIMITS {
            limits.get_or_create(&NameLabel { name }).set(limit as u64);
        }
        registry.register("haptic_agent_limit", "Built-in limits of the agent", limits);
    }

    fn register_haproxy(&self, registry: &mut Registry) {
        registry.register(
            "haptic_agent_reloads",
            "HAProxy reloads, by result",
            self.reloads.clone(),
        );
        registry.register("haptic_agent_starts", "HAProxy starts, by result", self.starts.clone());
        registry.register(
            "haptic_agent_rollbacks",
            "Rollbacks to the previous file set after a failed apply",
            self.rollbacks.clone(),
        );
        registry.register(
            "haptic_agent_invariant_violations",
            "Violations of the agent's invariants, by name",
            self.violations.clone(),
        );
        registry.register(
            "haptic_agent_deferred_deletes",
            "Deferred server and backend deletions, by outcome",
            self.deletes.clone(),
        );
        registry.register(
            "haptic_agent_pending_deletes",
            "Servers and backends waiting to be deleted",
            self.pending_deletes.clone(),
        );
        registry.register(
            "haptic_agent_reload_pending",
            "Whether a reload is scheduled",
            self.reload_pending.clone(),
        );
        registry.register(
            "haptic_agent_haproxy_up",
            "Whether an HAProxy worker is running",
            self.haproxy_up.clone(),
        );
        registry.register(
            "haptic_agent_haproxy_connections",
            "Connections of the worker",
            self.connections.clone(),
        );
        registry.register(
            "haptic_agent_haproxy_max_connections",
            "The worker's maxconn",
            self.max_connections.clone(),
        );
    }

    fn register_traffic(&self, registry: &mut Registry) {
        registry.register_collector(Box::new(self.traffic.clone()));
        self.request_spans.register(
            registry,
            "haptic_request_spans",
            "Spans of sampled requests, by export result",
        );
        registry.register(
            "haptic_agent_log_lines_dropped",
            "Log lines lost, by reason",
            self.dropped_lines.clone(),
        );
        registry.register(
            "haptic_agent_old_workers",
            "HAProxy workers that finish their connections after a reload",
            self.old_workers.clone(),
        );
        registry.register(
            "haptic_agent_old_workers_stopped",
            "Old workers that the agent stopped early, by the limit that they exceeded",
            self.old_workers_stopped.clone(),
        );
        registry.register(
            "haptic_request_host_up",
            "Whether the request host is running, which it does only while there are checks",
            self.request_host_up.clone(),
        );
        registry.register(
            "haptic_request_host_restarts",
            "Restarts of the request host after it exited or hung",
            self.request_host_restarts.clone(),
        );
    }

    fn initialize_series(&self) {
        for reason in [
            DropReason::Haproxy,
            DropReason::Truncated,
            DropReason::Stdout,
            DropReason::Stderr,
        ] {
            drop(
                self.dropped_lines
                    .get_or_create(&ReasonLabel { reason: reason.label() }),
            );
        }
        for reason in [StopReason::Count, StopReason::Memory] {
            drop(
                self.old_workers_stopped
                    .get_or_create(&ReasonLabel { reason: reason.label() }),
            );
        }
        for mode in Mode::ALL {
            drop(self.applies.get_or_create(&ModeLabel { mode: mode.to_string() }));
        }
        for stage in Stage::ALL {
            drop(self.rejected.get_or_create(&StageLabel { stage: stage.label() }));
        }
        for step in ["stage", "write", "ops", "reload"] {
            drop(self.step_seconds.get_or_create(&StepLabel { step }));
        }
        for op in Op::KINDS {
            drop(self.ops_run.get_or_create(&OpLabel { op }));
        }
        for kind in KINDS {
            drop(self.op_errors.get_or_create(&KindLabel { kind }));
        }
        for result in [LoadOutcome::Loaded, LoadOutcome::Rejected] {
            drop(self.reloads.get_or_create(&ResultLabel { result: result.label() }));
            drop(self.starts.get_or_create(&ResultLabel { result: result.label() }));
        }
        for invariant in [
            Invariant::DiskIsTheRecord,
            Invariant::WorkerIsOurs,
            Invariant::WorkerStateIsKnown,
        ] {
            drop(self.violations.get_or_create(&NameLabel {
                name: invariant.label(),
            }));
        }
        for outcome in [DeletionOutcome::Gone, DeletionOutcome::Stuck] {
            drop(self.deletes.get_or_create(&OutcomeLabel {
                outcome: outcome.label(),
            }));
        }
    }
}

// === impl Stage ===

impl Stage {
    const ALL: [Self; 6] = [
        Self::Shape,
        Self::Fence,
        Self::Content,
        Self::Bind,
        Self::Load,
        Self::Agent,
    ];

    fn label(self) -> &'static str {
        match self {
            Self::Shape => "shape",
            Self::Fence => "fence",
            Self::Content => "content",
            Self::Bind => "bind",
            Self::Load => "load",
            Self::Agent => "agent",
        }
    }
}

// === impl Invariant ===

impl Invariant {
    fn label(self) -> &'static str {
        match self {
            Self::DiskIsTheRecord => "disk_is_the_record",
            Self::WorkerIsOurs => "worker_is_ours",
            Self::WorkerStateIsKnown => "worker_state_is_known",
        }
    }
}

// === impl LoadOutcome ===

impl LoadOutcome {
    fn label(self) -> &'static str {
        match self {
            Self::Loaded => "loaded",
            Self::Rejected => "refused",
        }
    }
}

// === impl DeletionOutcome ===

impl DeletionOutcome {
    fn label(self) -> &'static str {
        match self {
            Self::Gone => "gone",
            Self::Stuck => "stuck",
        }
    }
}

// === impl DropReason ===

impl DropReason {
    fn label(self) -> &'static str {
        match self {
            Self::Haproxy => "haproxy",
            Self::Truncated => "truncated",
            Self::Stdout => "stdout",
            Self::Stderr => "stderr",
        }
    }
}

// === impl StopReason ===

impl StopReason {
    fn label(self) -> &'static str {
        match self {
            Self::Count => "count",
            Self::Memory => "memory",
        }
    }

    pub(crate) fn advice(self) -> &'static str {
        match self {
            Self::Count => "raise --max-old-workers to keep more",
            Self::Memory => "raise the memory limit to keep more",
        }
    }
}

/// Every value that [`kind`] returns.
const KINDS: [&str; 8] = [
    "socket",
    "timeout",
    "other_worker",
    "refused",
    "unframed",
    "unsafe_token",
    "file",
    "too_long",
];

fn kind(error: &RuntimeError) -> &'static str {
    match error {
        RuntimeError::Socket { .. } => "socket",
        RuntimeError::Timeout { .. } => "timeout",
        RuntimeError::OtherWorker { .. } => "other_worker",
        RuntimeError::Rejected { .. } => "refused",
        RuntimeError::Unframed { .. } => "unframed",
        // An invalid port is as unsafe in a command as a token with a line break.
        RuntimeError::UnsafeToken(_) | RuntimeError::Port(_) => "unsafe_token",
        RuntimeError::File { .. } => "file",
        RuntimeError::TooLong { .. } => "too_long",
    }
}

#[allow(clippy::cast_precision_loss, reason = "sizes and microseconds are far below 2^53")]
fn lossy(number: u64) -> f64 {
    number as f64
}
