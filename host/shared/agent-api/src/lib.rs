//! The messages between controller and agent, API version 1: `/v1/state`, `/v1/serving`, `/v1/apply`, `/v1/plan`,
//! `/v1/modules`, `/v1/keys`, `/v1/checks` and `/v1/backends`.
//!
//! This crate defines the message types and the framing of an apply body. The `tls` feature adds mTLS authentication,
//! and the `client` feature adds a thin client over a Unix socket or mTLS. It contains no deployment logic. Its users
//! are the deployer in `haptic-stages` and the agent.
//!
//! ```text
//! POST /v1/apply   u32 (big-endian) length of the manifest | manifest JSON | the parts, one after the other
//! ```
#![deny(missing_docs)]

mod audit;
mod body;
mod checks;
#[cfg(feature = "client")]
mod client;
mod features;
mod keys;
pub mod limits;
#[cfg(feature = "tls")]
pub mod tls;
mod traffic;

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use haptic_model::{Digest, FileKind, FilePath, GuardChanges, MinorVersion, Mode, Op, PlanId, Reason};
use serde::{Deserialize, Serialize};

pub use audit::{LiveBackend, LiveServer, WorkerAudit};
pub use body::{ApplyBody, MalformedBody};
pub use checks::{CheckTotals, FailedCheck};
#[cfg(feature = "client")]
pub use client::{AgentAddress, AgentClient, ApplyError, ClientError, ClientTimeouts, HandshakeError};
pub use features::features;
pub use keys::{KeyExchange, KeyRing, MAX_KEY_EXCHANGE_BYTES, ProviderKeys};
pub use traffic::{BackendTraffic, MAX_TRAFFIC_BACKENDS, TrafficRates, TrafficReport};

/// The version of this API. A version mismatch causes a full file set and a reload, never a rejection.
pub const API_VERSION: u32 = 1;
/// Content type of an apply body.
pub const APPLY_CONTENT_TYPE: &str = "application/vnd.haptic.apply.v1";
/// Maximum total size of a file set, in bytes.
pub const MAX_SET_BYTES: usize = 384 << 20;
/// Maximum size of an apply body, in bytes. It fits the largest set with its manifest and operations.
pub const MAX_BODY_BYTES: usize = 512 << 20;
/// Time after which an agent closes an idle connection. Clients close theirs earlier.
pub const IDLE_LIMIT: Duration = Duration::from_secs(30);
/// Maximum size of a Wasm module, in bytes.
pub const MAX_MODULE_BYTES: usize = 100 << 20;
/// Maximum size of the machine code of a module, in bytes.
pub const MAX_IMAGE_BYTES: usize = 128 << 20;
/// Maximum number of files in one set.
pub const MAX_FILES: usize = 50_000;
/// Maximum number of operations in one apply. A diff with more requests a reload instead.
pub const MAX_OPS: usize = 8000;

/// The fencing token of an apply. A later leader has a higher epoch, and within one term the sequence number increases
/// with every render.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Token {
    /// Fencing epoch of the leadership term.
    pub leader_epoch: u64,
    /// Number of the render within the term.
    pub render_seq: u64,
}

/// The identity of an HAProxy worker process. The start time protects against PID reuse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WorkerIdentity {
    /// Process id of the worker.
    pub pid: u32,
    /// Start time in clock ticks since boot, from `/proc/PID/stat`.
    pub start_ticks: u64,
}

/// The desired state, the fence conditions, and the operations that reach that state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplyManifest {
    /// [`API_VERSION`] of the sender.
    pub api_version: u32,
    /// Identity of the render.
    pub plan_id: PlanId,
    /// Fence: the apply is rejected if this epoch is lower than one that the agent has accepted.
    pub token: Token,
    /// Fence: the plan that the sender diffed against. `None` means no baseline, which only mode `reload` allows.
    pub expected_plan: Option<PlanId>,
    /// Fence: the worker that the operations target. `None` means any worker, which only mode `reload` allows.
    pub expected_worker: Option<WorkerIdentity>,
    /// A plan that passed `haproxy -c`. It becomes the last known good plan if the worker runs it, has run it since the
    /// current last known good plan, or receives it with this apply.
    #[serde(default)]
    pub validated_plan: Option<PlanId>,
    /// The way to apply the set.
    pub mode: ApplyMode,
    /// The complete set, including `haproxy.cfg`. Files that are not listed are removed. Empty if `delta` is set.
    pub files: Vec<ManifestFile>,
    /// The set as a difference from that of `expected_plan`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delta: Option<FileDelta>,
    /// Paths whose content follows the manifest, in this order; every other file must be on the agent's disk.
    pub parts: Vec<FilePath>,
    /// Addresses that HAProxy will listen on after a reload; new ones are test-bound first.
    pub binds: Vec<BindAddress>,
    /// The operations of a `runtime` verdict, in order.
    #[serde(default)]
    pub ops: Vec<Op>,
    /// The operations that may run while a reload is pending.
    #[serde(default)]
    pub in_place_ops: Vec<Op>,
    /// The changes to access control since `expected_plan`, which the agent extends to its old workers.
    #[serde(default, skip_serializing_if = "GuardChanges::is_empty")]
    pub guards: GuardChanges,
    /// The Wasm modules that the sender can upload. A check fails if its module is neither listed nor on the agent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub modules: Vec<Digest>,
    /// The reasons for requesting a reload. The agent echoes them in its state.
    #[serde(default)]
    pub reasons: Vec<Reason>,
    /// Minimum interval between reloads, in milliseconds. A reload that is requested sooner is scheduled for later.
    /// `None` uses the agent's own setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reload_interval_ms: Option<u64>,
    /// The ID of this change in the sender's log, if it has one, for correlating the two logs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub correlation: Option<String>,
}

/// The difference from the set of the previous apply. An agent that has restarted or rolled back since that apply
/// responds with [`ConflictReason::UnknownBaseline`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileDelta {
    /// The files that are new, or whose content or attributes have changed.
    pub changed: Vec<ManifestFile>,
    /// The files to remove.
    pub removed: Vec<FilePath>,
}

/// The way in which the agent applies a set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ApplyMode {
    /// Write the files and run the operations.
    Auto,
    /// Write the files and reload.
    Reload,
}

/// One file of the set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestFile {
    /// Path relative to the agent's base directory. It is also the file's name in the runtime API.
    pub path: FilePath,
    /// The [`haptic_model::Content::digest`]. For a large file, the agent also accepts the SHA-256.
    pub digest: Digest,
    /// Length in bytes.
    pub size: u64,
    /// The purpose for which HAProxy uses the file.
    pub kind: FileKind,
    /// Whether the content is secret.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sensitive: bool,
    /// If set, the file's part holds only the difference from the content that the agent has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub patch: Option<FilePatch>,
    /// The ranges that `patch` replaces after its own, in order. Their bytes follow its own in the part.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub further_ranges: Vec<PatchRange>,
}

/// A change to a file on the agent's disk: the part replaces `replaced` bytes at `offset`. If the agent's file
/// does not match `base`, the agent requests the full content ([`ConflictReason::Missing`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilePatch {
    /// Digest of the content that the agent has.
    pub base: Digest,
    /// Number of unchanged bytes before the difference.
    pub offset: u64,
    /// Number of bytes of the old content that the part replaces.
    pub replaced: u64,
    /// Length of the part in bytes.
    pub length: u64,
}

/// One range of a patch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PatchRange {
    /// Position in the old content.
    pub offset: u64,
    /// Number of bytes of the old content to replace.
    pub replaced: u64,
    /// Number of bytes of the part that replace them.
    pub length: u64,
}

/// An address to listen on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BindAddress {
    /// The IP address. `None` means all addresses.
    pub address: Option<IpAddr>,
    /// TCP port.
    pub port: u16,
}

/// The response to `GET /v1/state`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentState {
    /// [`API_VERSION`] of the agent.
    pub api_version: u32,
    /// Version of the agent's binary.
    pub agent_version: String,
    /// The result of [`features()`].
    #[serde(default)]
    pub features: Vec<String>,
    /// The HAProxy that the agent manages. `None` while it is not responding.
    pub haproxy: Option<HaproxyState>,
    /// The version of HAProxy's binary, which is known before the first apply. `None` if the agent does not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub haproxy_binary: Option<MinorVersion>,
    /// Whether that HAProxy loads the request engine. `None` if the agent does not have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_engine: Option<RequestEngine>,
    /// The highest token accepted so far.
    pub token: Token,
    /// The plan whose files are on disk. `None` means unknown: nothing has been applied yet, or the files differ from
    /// the agent's record.
    pub applied_plan: Option<PlanId>,
    /// The plan that the worker runs. It equals `applied_plan` unless a reload is pending. `None` means unknown, which
    /// includes a worker that is not responding.
    pub running_plan: Option<PlanId>,
    /// The last known good plan, to which a restart or a failed reload reverts.
    pub lkg_plan: Option<PlanId>,
    /// The stored plan document of `applied_plan` (`PUT /v1/plan`), unless the query has `plan=0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<serde_json::Value>,
    /// Files on disk.
    pub files: BTreeMap<FilePath, Digest>,
    /// The files that the worker has loaded. Meaningless while `running_plan` is `None`.
    pub inventory: Inventory,
    /// Whether a reload is waiting for the minimum reload interval.
    pub reload_pending: bool,
    /// Servers and backends pending deletion, as `backend/server` or `backend`.
    pub pending_deletes: Vec<String>,
    /// The first 1,000 checks that the request host does not run as their files describe them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_checks: Vec<FailedCheck>,
    /// Number of reloads since the agent started.
    pub reloads: u64,
    /// The last apply's outcome.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_apply: Option<ApplyResult>,
    /// The worker's runtime state. Only present with `verify=1`, and only while the worker runs the applied plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit: Option<WorkerAudit>,
}

/// The response to `GET /v1/serving`: a summary that shows whether the controller's view of the pod is still current.
/// Its size is independent of the file set, so it can be polled often.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Serving {
    /// See [`AgentState::applied_plan`].
    pub applied_plan: Option<PlanId>,
    /// See [`AgentState::running_plan`].
    pub running_plan: Option<PlanId>,
    /// The current worker. `None` while HAProxy is not responding.
    pub worker: Option<WorkerIdentity>,
    /// See [`AgentState::reload_pending`].
    pub reload_pending: bool,
    /// Number of [`AgentState::pending_deletes`]. `None` if the agent does not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_deletes: Option<usize>,
    /// The [digest](FailedCheck::digest) of [`AgentState::failed_checks`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_checks: Option<Digest>,
}

/// The HAProxy processes that the agent manages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HaproxyState {
    /// The full version, e.g. `3.2.26-1`.
    pub version: String,
    /// Major and minor version.
    pub minor: MinorVersion,
    /// The current worker.
    pub worker: WorkerIdentity,
}

/// The result of the probe in which an agent, at its start, loads the request engine's module into HAProxy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RequestEngine {
    /// The module loads. See [`Self::LOADED`].
    Interface(u32),
    /// The module does not load, for this reason.
    Error(String),
}

/// The files that the running worker has loaded and can therefore update at run time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    /// From `show map`.
    pub maps: Vec<FilePath>,
    /// From `show acl`, without the maps.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub patterns: Vec<FilePath>,
    /// From `show ssl cert`.
    pub certificates: Vec<FilePath>,
    /// From `show ssl ca-file`.
    pub ca_files: Vec<FilePath>,
    /// From `show ssl crl-file`.
    pub crl_files: Vec<FilePath>,
    /// From `show ssl crt-list`.
    pub crt_lists: Vec<FilePath>,
}

/// The response to a `POST /v1/apply` that the agent processed. The status is 200, and `ok` holds the outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplyResult {
    /// Whether the desired state is on disk, at least in the journal, and, unless `mode` is `scheduled`, running.
    pub ok: bool,
    /// The action that the agent took.
    pub mode: Mode,
    /// The plan that this response refers to.
    pub plan_id: PlanId,
    /// Applied plan after this apply.
    pub applied_plan: Option<PlanId>,
    /// Running plan after this apply.
    pub running_plan: Option<PlanId>,
    /// Last known good plan after this apply. `None` if there is none, or if the agent does not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lkg_plan: Option<PlanId>,
    /// Worker after this apply.
    pub worker: Option<WorkerIdentity>,
    /// The reasons for a reload, including the agent's own fallbacks.
    #[serde(default)]
    pub reasons: Vec<Reason>,
    /// Number of operations that ran.
    pub ops_run: usize,
    /// The error message, which quotes HAProxy's output if there was any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The addresses of [`ApplyManifest::binds`] that could not be bound, if that caused the error.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unbound: Vec<BindAddress>,
    /// Whether the previous set was restored after a failed reload.
    #[serde(default)]
    pub rolled_back: bool,
    /// The files that the worker has loaded after this apply, if they changed. A [`FileDelta`] that is applied at run
    /// time omits them, because its [`Op::CertNew`] and [`Op::CertDel`] are the only changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inventory: Option<Inventory>,
    /// [`AgentState::failed_checks`] after this apply. They do not affect `ok`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_checks: Vec<FailedCheck>,
    /// Durations of the steps.
    pub timing: Timing,
}

/// Durations of an apply, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// Fence, stage and digests.
    pub stage_us: u64,
    /// Journal and renames.
    pub write_us: u64,
    /// Runtime commands.
    pub ops_us: u64,
    /// Reload.
    pub reload_us: u64,
}

/// The response with status 409. Nothing was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conflict {
    /// The fence condition that failed.
    pub reason: ConflictReason,
    /// A human-readable explanation.
    pub message: String,
    /// Files whose content the agent needs, if the reason is `missing`.
    #[serde(default)]
    pub missing: Vec<FilePath>,
    /// Those of [`ApplyManifest::modules`] that the agent needs, if the reason is `missing`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_modules: Vec<Digest>,
    /// The agent's current state to diff against, without the plan document.
    pub state: Box<AgentState>,
}

/// The reason why the fence rejected an apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ConflictReason {
    /// A different plan is applied. Diff again.
    PrevMismatch,
    /// A later leader has written to the agent. Stop deploying.
    StaleEpoch,
    /// The applied plan is unknown: send the full set with mode `reload`. After a [`FileDelta`], the full set may suffice.
    UnknownBaseline,
    /// A different worker is running. Fetch the state and diff again.
    WorkerMismatch,
    /// The content of some files is neither in the body nor on disk, or modules must be uploaded.
    Missing,
    /// The request host is still loading the checks of this set. Repeat the request.
    Loading,
}

/// The response with status 400, 413 or 503.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorBody {
    /// A description of the error and how to fix it.
    pub error: String,
}

// === impl AgentState ===

impl AgentState {
    /// Returns the version of the pod's HAProxy, if it is known.
    pub fn haproxy_minor(&self) -> Option<MinorVersion> {
        self.haproxy
            .as_ref()
            .map(|haproxy| haproxy.minor)
            .or(self.haproxy_binary)
    }
}

// === impl ApplyManifest ===

impl ApplyManifest {
    /// Returns the files that the manifest describes: the changed ones of a delta, or else the complete set.
    pub fn listed_files(&self) -> &[ManifestFile] {
        self.delta.as_ref().map_or(&self.files, |delta| &delta.changed)
    }
}

// === impl ManifestFile ===

impl ManifestFile {
    /// Returns all ranges that the file's part replaces. There are none if the part is the whole content.
    pub fn ranges(&self) -> impl Iterator<Item = PatchRange> {
        self.patch.into_iter().flat_map(
            move |FilePatch {
                      offset,
                      replaced,
                      length,
                      ..
                  }| {
                std::iter::once(PatchRange {
                    offset,
                    replaced,
                    length,
                })
                .chain(self.further_ranges.iter().copied())
            },
        )
    }

    /// Returns the length of the file's part.
    pub fn part_length(&self) -> u64 {
        self.ranges()
            .map(|range| range.length)
            .reduce(u64::saturating_add)
            .unwrap_or(self.size)
    }
}
