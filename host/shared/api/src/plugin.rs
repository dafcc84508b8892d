//! The `HAProxyPlugin` resource: a WebAssembly component with a pinned digest and resource limits.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{Bytes, Condition, Duration, rules, schema, status::conditions, templates::is_false};

/// A WebAssembly component that validates rendered output, provides template filters or handles requests.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "haptic.rs",
    version = "v1alpha1",
    kind = "HAProxyPlugin",
    namespaced,
    status = "HAProxyPluginStatus",
    derive = "PartialEq",
    doc = "A WebAssembly component that validates rendered output, provides template filters or handles requests.",
    shortname = "hplug",
    category = "haptic",
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type=='Ready')].status"
    ),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version"),
    printcolumn(name = "Contracts", type_ = "string", json_path = ".status.contracts"),
    printcolumn(name = "Policy", type_ = "string", json_path = ".spec.failurePolicy"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules::schema(&[&rules::DIGEST, &rules::COSIGN])))]
pub struct HAProxyPluginSpec {
    /// The source of the component. Exactly one field must be set.
    pub module: PluginModule,
    /// The SHA-256 digest of the component, as 64 lower-case hex digits. Required unless the module is `builtin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = r"^[0-9a-f]{64}$"))]
    pub sha256: Option<String>,
    /// A PEM-encoded cosign public key. If set, the OCI image must have a signature that this key verifies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cosign_key: Option<String>,
    /// Plugin-specific configuration, which is passed to the plugin.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(schema_with = "schema::free_object")]
    pub config: Map<String, Value>,
    /// Resource limits for a single plugin call.
    #[serde(default, skip_serializing_if = "PluginLimits::is_empty")]
    pub limits: PluginLimits,
    /// The CPU time that compiling the module may take, at most 1h. Default: 60s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compile_time: Option<Duration>,
    /// How to handle a plugin that fails to load or run. `Fail` blocks the change, and `Ignore` reports a warning and
    /// continues without the plugin. Default: Fail.
    #[serde(default)]
    pub failure_policy: FailurePolicy,
    /// Require the component to import nothing but haptic's own interfaces. Default: false.
    #[serde(default, skip_serializing_if = "is_false")]
    pub pure: bool,
    /// The limits and grants of a plugin that handles requests. If it is set and the plugin is not also a validator,
    /// `failurePolicy` applies only to fetching the module. Any other error closes the routes that select the plugin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<PluginRequest>,
}

/// The limits and grants of a plugin that handles requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PluginRequest {
    /// The time limit for one request, including its time in the queue. At most 5s. Default: 100ms.
    pub timeout: Duration,
    /// How many bytes of a request's body the plugin reads, at most 4194304. Default: 0.
    #[schemars(range(max = 4_194_304))]
    pub body_bytes: u32,
    /// How to handle a body that is longer than `bodyBytes`. `Reject` responds with 413, and `Inspect` passes its start
    /// to the plugin. Default: Reject.
    pub partial_body: PartialBody,
    /// What the plugin may use besides the request. Default: nothing.
    pub grants: PluginGrants,
    /// Read-only files of up to 100 MiB each, such as a database of countries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub data: Vec<PluginDataFile>,
}

/// A file that a plugin can read while it handles requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules::schema(&rules::DATA_FILE)))]
pub struct PluginDataFile {
    /// The name under which the plugin reads the file.
    #[schemars(length(max = 63), regex(pattern = r"^[A-Za-z0-9][A-Za-z0-9._-]*$"))]
    pub name: String,
    /// The SHA-256 digest of the file before it is unpacked, as 64 lower-case hex digits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = r"^[0-9a-f]{64}$"))]
    pub sha256: Option<String>,
    /// The interval at which `http` is downloaded again, at least 1s. It replaces `sha256`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refresh: Option<Duration>,
    /// The name of a Secret in the same namespace with the credentials for `http`: `username` and `password`, or a
    /// bearer `token`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub credentials_secret: Option<String>,
    /// The format from which the file is unpacked, to at most 100 MiB. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unpack: Option<ArchiveFormat>,
    /// The file in a `TarGzip` archive, by its path or the last parts of its path. Default: `name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub entry: Option<String>,
    /// An artifact in an OCI registry, one of whose layers is the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oci: Option<OciModule>,
    /// A file on an HTTP server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpModule>,
    /// A key of a ConfigMap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map: Option<ConfigMapModule>,
    /// A file in the controller's file system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<FileModule>,
}

/// The format from which a data file is unpacked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ArchiveFormat {
    /// A `.gz` file.
    Gzip,
    /// A `.tar.gz` archive.
    TarGzip,
}

/// How to handle a body that is longer than the plugin reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PartialBody {
    /// Respond with 413.
    #[default]
    Reject,
    /// Pass the start of the body to the plugin.
    Inspect,
}

/// What a plugin may use besides the request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[expect(clippy::struct_excessive_bools, reason = "independent grants")]
pub struct PluginGrants {
    /// Give the plugin the real time. Default: false.
    pub clock: bool,
    /// Declare that the plugin's results depend on random numbers, which every request handler gets. Default: false.
    pub random: bool,
    /// The Secrets that the plugin may read, as `NAME` in the namespace of each policy that selects the plugin, or as
    /// `NAMESPACE/NAME`.
    #[schemars(
        length(max = 16),
        inner(length(max = 317), regex(pattern = r"^([a-z0-9-]+/)?[a-z0-9][a-z0-9.-]*$"))
    )]
    pub secrets: Vec<String>,
    /// The prefixes of the URLs that the plugin may request, such as `https://auth.example/v1/`.
    #[schemars(
        length(max = 64),
        inner(length(max = 2048), regex(pattern = r"^https?://[^/?#@ ]+(/[^?# ]*)?$"))
    )]
    pub urls: Vec<String>,
    /// Let the plugin see the status and headers of responses, and edit or replace them. Default: false.
    #[serde(skip_serializing_if = "is_false")]
    pub responses: bool,
    /// Give each policy values and counters that its instances share. Default: false.
    #[serde(skip_serializing_if = "is_false")]
    pub state: bool,
    /// Let the plugin replace the path and the query that the backend gets. Default: false.
    #[serde(skip_serializing_if = "is_false")]
    pub target: bool,
    /// The number of series that the plugin's counters may have in each namespace. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = 1000))]
    pub counters: Option<u16>,
    /// The fields that the plugin may set in the access log, where each is named `plugin_NAME`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(max = 32), regex(pattern = r"^[a-z][a-z0-9_]*$")))]
    pub log_fields: Vec<String>,
}

/// The source of the component. Exactly one field must be set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules::schema(&[&rules::ONE_MODULE])))]
pub struct PluginModule {
    /// An artifact in an OCI registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oci: Option<OciModule>,
    /// A file on an HTTP server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpModule>,
    /// A key in a ConfigMap's `binaryData`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map: Option<ConfigMapModule>,
    /// A file in the controller's file system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<FileModule>,
    /// A plugin that ships with haptic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub builtin: Option<BuiltinModule>,
}

/// An artifact in an OCI registry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OciModule {
    /// The image reference: registry, repository, and tag or digest.
    #[schemars(length(min = 1, max = 1024))]
    pub image: String,
    /// The name of a `kubernetes.io/dockerconfigjson` Secret with registry credentials, in the same namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub pull_secret: Option<String>,
}

/// A file on an HTTP server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HttpModule {
    /// The `https://` or `http://` URL of the file.
    #[schemars(length(max = 2048), regex(pattern = r"^https?://"))]
    pub url: String,
}

/// A key of a ConfigMap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConfigMapModule {
    /// The name of the ConfigMap, in the same namespace.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The key in `binaryData`. That of a data file can also be in `data`.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

/// A file in the controller's file system.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FileModule {
    /// The path of the file, either absolute or relative to the manifest's directory.
    #[schemars(length(min = 1, max = 4096))]
    pub path: String,
}

/// A plugin that ships with haptic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BuiltinModule {
    /// The name of the built-in plugin.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// Resource limits for a single plugin call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PluginLimits {
    /// The time limit for one call. Default: that of the module, or 100ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Duration>,
    /// The memory limit for one instance. Default: that of the module, or 64Mi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<Bytes>,
    /// The maximum size of the result of one call. Default: that of the module, or 1Mi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output_bytes: Option<Bytes>,
}

/// The highest limits that a module can give itself. An HAProxyPlugin's own `limits` may be higher.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PluginLimitCeiling {
    /// The time limit for one call. Default: 10s.
    pub timeout: Duration,
    /// The memory limit for one instance. Default: 256Mi.
    pub memory: Bytes,
    /// The maximum size of the result of one call. Default: 16Mi.
    pub output_bytes: Bytes,
}

/// How to handle a plugin that fails to load or run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum FailurePolicy {
    /// Block the change that needs the plugin.
    #[default]
    Fail,
    /// Report a warning and continue without the plugin.
    Ignore,
}

/// The observed state of the plugin.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HAProxyPluginStatus {
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The current conditions: Fetched, Verified, Compiled and Ready.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,
    /// The plugin contracts that the component exports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub contracts: Vec<String>,
    /// The version that the component in use states.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The version of the WIT package that the component was built against.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wit_generation: Option<String>,
    /// The SHA-256 digest of the component in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// The mean duration of one call, in nanoseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mean_call_nanos: Option<i64>,
}

/// A condition type of `HAProxyPlugin`. The conditions become true in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PluginConditionType {
    /// The module has been fetched.
    Fetched,
    /// The module matches the pinned digest and, if `cosignKey` is set, has a valid signature.
    Verified,
    /// The module compiled to a component that this host can run.
    Compiled,
    /// The plugin accepted its config and is in use.
    Ready,
}

/// A condition reason of `HAProxyPlugin`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PluginReason {
    /// The condition is true.
    Succeeded,
    /// The module ships with haptic, so it is neither fetched nor pinned.
    BuiltIn,
    /// The condition is true, and the image's cosign signature is valid.
    SignatureVerified,
    /// An earlier condition is not true yet.
    Pending,
    /// The first attempt to fetch the module is still in progress.
    Fetching,
    /// `sha256` is not set, so the module was not requested.
    NotPinned,
    /// The image reference, URL or path is malformed.
    InvalidSource,
    /// The pull secret is missing or is not of type `kubernetes.io/dockerconfigjson`.
    InvalidPullSecret,
    /// DNS resolution, the connection or the TLS handshake failed, or the connection broke.
    Unreachable,
    /// The fetch exceeded its overall timeout.
    TimedOut,
    /// The image, tag, URL, file, ConfigMap, key or built-in plugin does not exist.
    NotFound,
    /// The server requires credentials or rejected the given ones.
    Unauthorized,
    /// The server returned an error or a malformed response.
    ServerError,
    /// A redirect changed the URL scheme, or there were too many redirects.
    RedirectRefused,
    /// The module exceeds the size limit.
    TooLarge,
    /// The artifact is not a Wasm artifact.
    WrongMediaType,
    /// The module does not match the pinned digest.
    DigestMismatch,
    /// `cosignKey` is not a usable public key.
    InvalidKey,
    /// The image has no signature.
    SignatureMissing,
    /// None of the image's signatures is valid for this key and image.
    SignatureInvalid,
    /// The module was fetched but could not be cached on disk.
    CacheFailed,
    /// The module is not a component that this host can compile.
    NotAComponent,
    /// The description or the rules in the module are malformed.
    InvalidMetadata,
    /// Compiling the module would exceed the host's resource limits.
    TooCostly,
    /// The compiler process failed to start or exited early.
    CompilerFailed,
    /// The component has imports that are forbidden for all plugins, or for pure plugins.
    ImportsRefused,
    /// The component was built for a different generation of the contract.
    WrongGeneration,
    /// The component exports no contract, or exports one with the wrong type.
    NoContract,
    /// The plugin rejected its config.
    ConfigRefused,
    /// The plugin declares a filter that violates the contract.
    DeclarationRefused,
    /// The plugin trapped or exceeded a limit during its test run.
    StartFailed,
    /// The configuration uses the plugin twice, or for a contract that it does not export.
    UseRefused,
}

// === impl PluginConditionType ===

impl PluginConditionType {
    /// All condition types, in order.
    pub const ALL: [Self; 4] = [Self::Fetched, Self::Verified, Self::Compiled, Self::Ready];
}

impl std::fmt::Display for PluginConditionType {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Debug::fmt(self, f)
    }
}

// === impl PluginReason ===

impl PluginReason {
    /// All reasons, in documentation order.
    pub const ALL: [Self; 32] = [
        Self::Succeeded,
        Self::BuiltIn,
        Self::SignatureVerified,
        Self::Pending,
        Self::Fetching,
        Self::NotPinned,
        Self::InvalidSource,
        Self::InvalidPullSecret,
        Self::Unreachable,
        Self::TimedOut,
        Self::NotFound,
        Self::Unauthorized,
        Self::ServerError,
        Self::RedirectRefused,
        Self::TooLarge,
        Self::WrongMediaType,
        Self::DigestMismatch,
        Self::InvalidKey,
        Self::SignatureMissing,
        Self::SignatureInvalid,
        Self::CacheFailed,
        Self::NotAComponent,
        Self::InvalidMetadata,
        Self::TooCostly,
        Self::CompilerFailed,
        Self::ImportsRefused,
        Self::WrongGeneration,
        Self::NoContract,
        Self::ConfigRefused,
        Self::DeclarationRefused,
        Self::StartFailed,
        Self::UseRefused,
    ];
}

impl std::fmt::Display for PluginReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Debug::fmt(self, f)
    }
}

// === impl PluginLimits ===

impl PluginLimits {
    /// Returns these limits, with those of `defaults` where they are not set.
    #[must_use]
    pub fn or(self, defaults: Self) -> Self {
        Self {
            timeout: self.timeout.or(defaults.timeout),
            memory: self.memory.or(defaults.memory),
            output_bytes: self.output_bytes.or(defaults.output_bytes),
        }
    }

    /// Returns these limits, lowered to the ceiling.
    #[must_use]
    pub fn at_most(self, ceiling: PluginLimitCeiling) -> Self {
        Self {
            timeout: self.timeout.map(|timeout| timeout.min(ceiling.timeout)),
            memory: self.memory.map(|memory| memory.min(ceiling.memory)),
            output_bytes: self.output_bytes.map(|bytes| bytes.min(ceiling.output_bytes)),
        }
    }

    /// Returns whether no limit is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the time limit, or its default.
    pub fn timeout(self) -> Duration {
        self.timeout.unwrap_or(Duration::from_millis(100))
    }

    /// Returns the memory limit, or its default.
    pub fn memory(self) -> Bytes {
        self.memory.unwrap_or(Bytes::from_mib(64))
    }

    /// Returns the limit on a result, or its default.
    pub fn output_bytes(self) -> Bytes {
        self.output_bytes.unwrap_or(Bytes::from_mib(1))
    }
}

// === impl PluginLimitCeiling ===

impl Default for PluginLimitCeiling {
    fn default() -> Self {
        Self {
            timeout: Duration::from_millis(10_000),
            memory: Bytes::from_mib(256),
            output_bytes: Bytes::from_mib(16),
        }
    }
}

// === impl PluginRequest ===

impl Default for PluginRequest {
    fn default() -> Self {
        Self {
            timeout: Duration::from_millis(100),
            body_bytes: 0,
            partial_body: PartialBody::default(),
            grants: PluginGrants::default(),
            data: Vec::new(),
        }
    }
}

// === impl FailurePolicy ===

impl FailurePolicy {
    /// Returns the name used in manifests.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Fail => "Fail",
            Self::Ignore => "Ignore",
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Keeps the user-facing table of reasons in sync with the enum.
    #[test]
    fn documentation_lists_exactly_the_known_reasons() {
        let text = include_str!("../../../../docs/plugins/README.md");
        let (_, table) = text.split_once("| Reason | Meaning | Action |").unwrap_or_default();
        let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
        let named: BTreeSet<String> = rows.filter_map(|row| Some(row.split('`').nth(1)?.to_owned())).collect();
        let known: BTreeSet<String> = PluginReason::ALL.iter().map(ToString::to_string).collect();
        assert_eq!(named, known);
    }
}
