//! The `HAProxyTemplateConfig` resource.

use std::collections::BTreeMap;

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{
    Bytes, Condition, Duration, FileTemplate, HAProxyPod, HttpSource, MapTemplate, OwnedResource, TemplateText,
    ValidationTest, WatchedResource, schema,
    status::conditions,
    templates::{Named, is_false},
};

/// The complete configuration of one controller: watched resources, templates, validation and deployment.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "haptic.rs",
    version = "v1alpha1",
    kind = "HAProxyTemplateConfig",
    namespaced,
    status = "HAProxyTemplateConfigStatus",
    derive = "PartialEq",
    doc = "Configures a controller: the resources it watches and the templates it renders, validates and deploys.",
    shortname = "htplcfg",
    shortname = "haptpl",
    category = "haptic",
    printcolumn(
        name = "Accepted",
        type_ = "string",
        json_path = ".status.conditions[?(@.type=='Accepted')].status"
    ),
    printcolumn(
        name = "Deployed",
        type_ = "string",
        json_path = ".status.conditions[?(@.type=='Deployed')].status"
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = ".status.conditions[?(@.type=='Accepted')].reason"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct HAProxyTemplateConfigSpec {
    /// Selects the HAProxy pods to manage, in the namespace of this object. Ignored in standalone mode.
    #[serde(default)]
    pub pod_selector: PodSelector,
    /// The Secret for mTLS with the agents. It holds the controller's client certificate, its private key and the
    /// agents' CA. Ignored in standalone mode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_secret_ref: Option<SecretRef>,
    /// The Kubernetes resources to watch, keyed by name. Templates read each one as `resources.NAME`.
    #[serde(default, skip_serializing_if = "Named::is_empty")]
    #[schemars(extend("maxProperties" = 256))]
    pub watched_resources: Named<WatchedResource>,
    /// The kinds of Kubernetes objects that templates may declare with `resource()`, keyed by name.
    #[serde(default, skip_serializing_if = "Named::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub owned_resources: Named<OwnedResource>,
    /// JSONPath expressions for fields to remove from every watched object before it is stored.
    /// `metadata.managedFields` and the last-applied-configuration annotation are always removed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 1024)))]
    pub watched_resources_ignore_fields: Vec<String>,
    /// The template libraries to include. Later libraries override earlier ones, and this object overrides all of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub library_refs: Vec<LibraryRef>,
    /// Reusable templates that other templates include, keyed by name.
    #[serde(default, skip_serializing_if = "Named::is_empty")]
    pub template_snippets: Named<TemplateText>,
    /// The template for `haproxy.cfg`. May be omitted if a library provides it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub haproxy_config: Option<TemplateText>,
    /// The files and environment variables of the HAProxy pods that haproxy.cfg uses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub haproxy_pod: Option<HAProxyPod>,
    /// Templates for map files, keyed by file name.
    #[serde(default, skip_serializing_if = "Named::is_empty")]
    pub maps: Named<MapTemplate>,
    /// Templates for general files, such as error pages, keyed by file name.
    #[serde(default, skip_serializing_if = "Named::is_empty")]
    pub files: Named<FileTemplate>,
    /// Templates for certificate files, keyed by file name. Each must render to PEM.
    #[serde(default, skip_serializing_if = "Named::is_empty")]
    pub ssl_certificates: Named<TemplateText>,
    /// Templates for crt-list files, keyed by file name.
    #[serde(default, skip_serializing_if = "Named::is_empty")]
    pub crt_lists: Named<TemplateText>,
    /// Values that templates read through the global `extraContext`. Each top-level key is also available as a
    /// variable. Merged over the libraries' `extraContext`.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(schema_with = "schema::free_object")]
    pub extra_context: Map<String, Value>,
    /// The URLs that templates may read with `http.fetch`. The longest matching entry sets the limits. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub http_sources: Vec<HttpSource>,
    /// The `HAProxyPlugin` objects to load.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub plugins: Vec<PluginRef>,
    /// The highest limits that a module can give itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plugin_limit_ceiling: Option<crate::PluginLimitCeiling>,
    /// The plugins that validate the rendered output, and the files that each one validates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub validators: Vec<Validator>,
    /// Template tests, keyed by name. All of them must pass before a new configuration is accepted.
    #[serde(default, skip_serializing_if = "Named::is_empty")]
    pub validation_tests: Named<ValidationTest>,
    /// Timing and concurrency of deployments to the HAProxy pods.
    #[serde(default)]
    pub deployment: Deployment,
    /// Settings for checking the rendered output with `haproxy -c`. The check's time and memory limits grow with the
    /// number of certificates.
    #[serde(default)]
    pub render_gate: RenderGate,
    /// Settings for the controller's leader election, published output and Ingress status.
    #[serde(default)]
    pub controller: ControllerSettings,
    /// Settings for template rendering.
    #[serde(default)]
    pub templating: Templating,
}

/// A label selector for pods.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PodSelector {
    /// The labels that a pod must have. All of them must match.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub match_labels: BTreeMap<String, String>,
}

/// A reference to a Secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SecretRef {
    /// The name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The namespace of the referenced object. Default: the namespace of this object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
}

/// A reference to a `HAProxyTemplateLibrary` in the same namespace or in the binary, optionally pinned to a revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LibraryRef {
    /// The name of the `HAProxyTemplateLibrary`.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The required `spec.revision` of the library. Default: any revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub revision: Option<String>,
    /// Uses the library of this name that is built into haptic, instead of an object. `haptic library list` shows them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub bundled: bool,
}

/// A reference to a `HAProxyPlugin` in the same namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PluginRef {
    /// The name of the `HAProxyPlugin`.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// Assigns files to a validator plugin. A plugin that validates the whole rendered output does not need `files`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Validator {
    /// The name of the plugin. It must be listed in `plugins`.
    #[schemars(length(min = 1, max = 253))]
    pub plugin: String,
    /// Glob patterns for the files to validate, such as `general/*.http`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<String>,
    /// Glob patterns for additional files that the plugin may read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data_files: Vec<String>,
    /// Pass this version of the route list to a rendered-output validator, as the file `routes.v1.jsonl`. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routes: Option<RouteListVersion>,
    /// The labels of a route's owner and Namespace that the route list has. A name may end with `*`. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub labels: Option<Vec<String>>,
    /// The annotations of a route's owner and Namespace that the route list has. A name may end with `*`. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub annotations: Vec<String>,
    /// What the plugin's errors and failures do. `Enforce` blocks the output, and `Audit` reports them as warnings.
    /// Default: Enforce.
    #[serde(default, skip_serializing_if = "ValidatorMode::is_default")]
    pub mode: ValidatorMode,
    /// The modes of single rules, by name. A finding belongs to a rule if its message ends with `(rule NAME)`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub rules: BTreeMap<String, ValidatorMode>,
    /// The violations that are accepted. `haptic exceptions` prints the existing ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exceptions: Vec<RuleException>,
    /// Manifests, with the rules that they violate. The load gate and `haptic validate` run them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<RuleTest>,
}

/// An accepted violation. It covers the violations that have all of its fields, and needs `object`, `host`, `section`
/// or `message`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RuleException {
    /// The name of the rule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1))]
    pub rule: Option<String>,
    /// The object, such as `Ingress/shop/legacy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = r"^[A-Z][A-Za-z0-9]*/[a-z0-9-]*/[^/ ]+$"))]
    pub object: Option<String>,
    /// The host of a route as the route has it, or `*` for a route without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1))]
    pub host: Option<String>,
    /// The type, the path and the conditions of a route's match, such as `prefix /admin`.
    #[serde(default, rename = "match", skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = r"^(exact|prefix|begin|regex|any)( .*)?$"))]
    pub matching: Option<String>,
    /// A section of haproxy.cfg, such as `backend legacy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1))]
    pub section: Option<String>,
    /// The validator's whole message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1))]
    pub message: Option<String>,
    /// Why the exception exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1))]
    pub reason: Option<String>,
    /// Its last day in UTC, such as `2027-03-01`. Default: it does not end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = r"^[0-9]{4}-[0-9]{2}-[0-9]{2}$"))]
    pub until: Option<String>,
}

/// Manifests, and the rules that they violate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RuleTest {
    /// The name in results. Default: its position.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// All objects of the test, also an IngressClass or a Gateway.
    #[schemars(schema_with = "schema::manifests")]
    pub manifests: Vec<Value>,
    /// The names of all rules that they violate, in any mode. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub violates: Vec<String>,
}

impl RuleException {
    /// Returns the time at which it ends, in seconds since the Unix epoch, or `None` if `until` names no day.
    pub fn end(&self) -> Option<u64> {
        let last_day: jiff::civil::Date = self.until.as_ref()?.parse().ok()?;
        let next_day = last_day.tomorrow().ok()?;
        let end = next_day.to_zoned(jiff::tz::TimeZone::UTC).ok()?;
        end.timestamp().as_second().try_into().ok()
    }
}

/// A version of the route list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RouteListVersion {
    /// One JSON object for each host and match.
    V1,
}

/// What the errors and failures of a validator do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ValidatorMode {
    /// Block the output.
    #[default]
    Enforce,
    /// Report them as warnings, and block nothing.
    Audit,
    /// A stored name that reads as `Enforce`.
    DenyNew,
}

impl ValidatorMode {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// Timing and concurrency of deployments to the HAProxy pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Deployment {
    /// The minimum time between two reloads of the same pod. Runtime changes are never delayed. Default: 2s.
    pub min_deployment_interval: Duration,
    /// How often the pods are checked for drift from the desired state. `0` disables the check. Default: 60s.
    pub drift_prevention_interval: Duration,
    /// How long a deployment to one pod may take before it fails and is retried. Must not be 0. Default: 90s.
    pub deployment_timeout: Duration,
    /// The maximum number of pods to deploy to at the same time. 0 means no limit. Default: 0.
    pub max_parallel: u32,
}

/// Settings for checking the rendered output with `haproxy -c`. The check's time and memory limits grow with the number
/// of certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RenderGate {
    /// Whether the latest render is checked with `haproxy -c` in the background while it is deployed. The load gate
    /// checks new configurations regardless. Default: true.
    pub enabled: bool,
    /// The base time limit for every `haproxy -c` run, including those of the load gate and the admission webhook. The
    /// limit grows by 1ms for each certificate. Must not be 0. Default: 10s.
    pub timeout: Duration,
    /// The base address space limit for one `haproxy -c` run. The limit grows by 64Ki for each certificate. Must be at
    /// least 64Mi. Default: 2Gi.
    pub memory: Bytes,
}

/// Settings for the controller's leader election, published output and Ingress status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ControllerSettings {
    /// Leader election among the controller replicas. Ignored in standalone mode.
    pub leader_election: LeaderElection,
    /// Published output larger than this is compressed. Output that would not fit into one object is always compressed.
    /// Default: 1Mi. Ignored in standalone mode.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compression_threshold: Option<Bytes>,
    /// The addresses to write to the status of the Ingresses that this controller handles. Default: none. Ignored in
    /// standalone mode.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ingress_status: Option<IngressStatus>,
}

/// The addresses at which Ingresses are reachable. The addresses from both fields are combined.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct IngressStatus {
    /// Static IP addresses and hostnames.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 253)))]
    pub addresses: Vec<String>,
    /// The Service in front of the HAProxy pods. The controller publishes its load balancer addresses, or its
    /// `externalIPs` if it has none. If it has neither and is not waiting for a load balancer, the controller publishes
    /// its `clusterIP`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub publish_service: Option<ServiceRef>,
    /// Whether to publish the addresses of the nodes that run a ready HAProxy pod: their external ones, or else their
    /// internal ones. Default: false.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub publish_nodes: bool,
}

/// A reference to a Service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceRef {
    /// The name of the Service.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The namespace of the referenced object. Default: the namespace of this object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
}

/// Leader election among the controller replicas. Ignored in standalone mode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LeaderElection {
    /// Whether the replicas elect a leader. Must be true in a cluster, even with a single replica, because agents use
    /// the Lease's epoch as a fencing token. Default: true.
    pub enabled: bool,
    /// The name of the Lease used for the election. Default: `haptic-leader`.
    pub lease_name: String,
    /// How long followers wait after the last renewal before they take over the Lease. Default: 12s.
    pub lease_duration: Duration,
    /// How long the leader keeps trying to renew the Lease before it steps down. Capped at two thirds of
    /// `leaseDuration`. Default: 8s.
    pub renew_deadline: Duration,
    /// How often the leader renews the Lease. Capped at a quarter of `renewDeadline`. Default: 2s.
    pub retry_period: Duration,
}

/// Settings for template rendering.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Templating {
    /// Whether templates may use the `raw` filter to print values without escaping. Default: Refused.
    pub raw_text: RawText,
    /// How to handle an object whose snippet fails to render. `LeaveOut` skips the object, and `KeepLast` keeps its
    /// last good version. Default: LeaveOut.
    pub unit_failure: UnitFailure,
    /// Allow only pure plugins, which import nothing but haptic's own interfaces. Default: false.
    #[serde(skip_serializing_if = "is_false")]
    pub pure_plugins: bool,
    /// Has no effect if it is `v3`. The other values are rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub library_edition: Option<LibraryEdition>,
}

/// Has no effect. A stored configuration may name `v3`, and the other values are rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum LibraryEdition {
    /// The libraries of release 0.1.
    V1,
    /// The libraries of release 0.2.
    V2,
    /// The current libraries.
    V3,
}

/// Whether templates may use the `raw` filter to print values without escaping.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RawText {
    /// Using `raw` is an error.
    #[default]
    Refused,
    /// `raw` prints the value unescaped.
    Allowed,
}

/// How to handle an object whose snippet fails to render.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum UnitFailure {
    /// Exclude the object from the output.
    #[default]
    LeaveOut,
    /// Keep the object's last good version in the output.
    KeepLast,
}

/// The observed state of the configuration.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HAProxyTemplateConfigStatus {
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The current conditions: Accepted, Validated, Deployed, Degraded, Reconciling and Stalled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,
    /// The addresses that the controller has written to Ingress statuses and that may still be present there. A later
    /// leader uses them to recognize its own entries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ingress_addresses: Vec<String>,
}

// === impl Deployment ===

impl Default for Deployment {
    fn default() -> Self {
        Self {
            min_deployment_interval: Duration::from_secs(2),
            drift_prevention_interval: Duration::from_secs(60),
            deployment_timeout: Duration::from_secs(90),
            max_parallel: 0,
        }
    }
}

// === impl RenderGate ===

impl Default for RenderGate {
    fn default() -> Self {
        Self {
            enabled: true,
            timeout: Duration::from_secs(10),
            memory: Bytes::from_mib(2048),
        }
    }
}

// === impl LeaderElection ===

impl Default for LeaderElection {
    fn default() -> Self {
        Self {
            enabled: true,
            lease_name: "haptic-leader".to_owned(),
            lease_duration: Duration::from_secs(12),
            renew_deadline: Duration::from_secs(8),
            retry_period: Duration::from_secs(2),
        }
    }
}
