//! The published output: `HAProxyCfg`, `HAProxyMapFile`, `HAProxyGeneralFile`, `HAProxyCRTListFile`.
//!
//! The controller writes these objects for users to inspect. Private keys are never published.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Condition, status::conditions, templates::is_false};

/// The deployment state of one HAProxy pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PodDeploymentStatus {
    /// The name of the pod.
    pub pod_name: String,
    /// When the pod acknowledged the applied plan, in RFC 3339 format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployed_at: Option<String>,
    /// The ID of the plan whose files are on the pod's disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied_plan: Option<String>,
    /// The ID of the plan that the pod's HAProxy worker is running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running_plan: Option<String>,
    /// How the last change was applied: `runtime`, `file_only` or `reload`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<String>,
    /// The reasons for the last reload.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reload_reasons: Vec<String>,
    /// When HAProxy was last reloaded, in RFC 3339 format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_reload_at: Option<String>,
    /// The error message, if the last deployment failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// When `lastError` first occurred, in RFC 3339 format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error_first_seen_at: Option<String>,
    /// The number of consecutive failed deployments.
    #[serde(default)]
    pub consecutive_errors: u32,
}

/// A reference to an object that was published together with the configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PublishedObject {
    /// The kind of the object.
    pub kind: String,
    /// The name of the object.
    pub name: String,
    /// The namespace of the object.
    pub namespace: String,
}

/// The objects that were published together with a configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AuxiliaryFiles {
    /// The published `HAProxyMapFile` objects.
    pub map_files: Vec<PublishedObject>,
    /// Always empty, because certificates are not published. See `withheldFiles`.
    pub ssl_certificates: Vec<PublishedObject>,
    /// The published `HAProxyGeneralFile` objects.
    pub general_files: Vec<PublishedObject>,
    /// The published `HAProxyCRTListFile` objects.
    pub crt_list_files: Vec<PublishedObject>,
}

/// A rendered file that is deployed but not published.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WithheldFile {
    /// The path of the file, relative to the directory of `haproxy.cfg`.
    pub path: String,
    /// The reason why the file is not published.
    pub reason: WithheldReason,
}

/// The reason why a rendered file is not published.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum WithheldReason {
    /// The file is a certificate, which HAProxy requires to be bundled with its private key.
    Certificate,
    /// The file contains a private key.
    PrivateKey,
    /// The file is not text.
    Binary,
    /// The file is too large, even when compressed and split into parts.
    TooLarge,
    /// The templates mark the file as sensitive.
    Sensitive,
}

/// The rendered `haproxy.cfg`.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "haptic.rs",
    version = "v1alpha1",
    kind = "HAProxyCfg",
    namespaced,
    status = "HAProxyCfgStatus",
    derive = "PartialEq",
    doc = "The rendered haproxy.cfg, published by the controller.",
    shortname = "hpcfg",
    category = "haptic",
    printcolumn(name = "Checksum", type_ = "string", json_path = ".spec.checksum"),
    printcolumn(
        name = "Synced",
        type_ = "string",
        json_path = ".status.conditions[?(@.type=='Synced')].status"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct HAProxyCfgSpec {
    /// The path of the file, relative to the directory of `haproxy.cfg`.
    pub path: String,
    /// The plan ID, which identifies the whole render: this configuration and all of its auxiliary files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
    /// The text of the configuration, with credentials replaced by `***`.
    pub content: String,
    /// The SHA-256 digest of the content before compression.
    pub checksum: String,
    /// Whether the content is zstd-compressed and base64-encoded. Default: false.
    #[serde(default, skip_serializing_if = "is_false")]
    pub compressed: bool,
    /// The 1-based index of the part that this object holds. Concatenate all parts in order to get the full content.
    /// Omitted if the content fits into one object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub part: Option<i32>,
    /// The total number of parts, if the content is split over several objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub parts: Option<i32>,
}

/// The deployment state of the configuration.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HAProxyCfgStatus {
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The current conditions of the object.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,
    /// The deployment state of each HAProxy pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["podName"]))]
    pub deployed_to_pods: Vec<PodDeploymentStatus>,
    /// The objects that were published together with this configuration.
    #[serde(default)]
    pub auxiliary_files: AuxiliaryFiles,
    /// The files that are deployed but not published.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withheld_files: Vec<WithheldFile>,
    /// The reason why the render was rejected. Set only on the object that holds the last rejected render.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub validation_error: Option<String>,
}

/// A rendered map file.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "haptic.rs",
    version = "v1alpha1",
    kind = "HAProxyMapFile",
    namespaced,
    status = "HAProxyMapFileStatus",
    derive = "PartialEq",
    doc = "A rendered map file, published by the controller.",
    shortname = "hpmap",
    category = "haptic",
    printcolumn(name = "Checksum", type_ = "string", json_path = ".spec.checksum"),
    printcolumn(
        name = "Synced",
        type_ = "string",
        json_path = ".status.conditions[?(@.type=='Synced')].status"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct HAProxyMapFileSpec {
    /// The name of the map in the configuration.
    pub map_name: String,
    /// The path of the file, relative to the directory of `haproxy.cfg`.
    pub path: String,
    /// The content of the file, with one entry per line, and credentials replaced by `***`.
    pub entries: String,
    /// The SHA-256 digest of the content before compression.
    pub checksum: String,
    /// Whether the content is zstd-compressed and base64-encoded. Default: false.
    #[serde(default, skip_serializing_if = "is_false")]
    pub compressed: bool,
    /// The 1-based index of the part that this object holds. Concatenate all parts in order to get the full content.
    /// Omitted if the content fits into one object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub part: Option<i32>,
    /// The total number of parts, if the content is split over several objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub parts: Option<i32>,
}

/// The deployment state of the file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HAProxyMapFileStatus {
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The current conditions of the object.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,
    /// The deployment state of each HAProxy pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["podName"]))]
    pub deployed_to_pods: Vec<PodDeploymentStatus>,
}

/// A rendered general file.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "haptic.rs",
    version = "v1alpha1",
    kind = "HAProxyGeneralFile",
    namespaced,
    status = "HAProxyGeneralFileStatus",
    derive = "PartialEq",
    doc = "A rendered general file, published by the controller.",
    shortname = "hpgf",
    category = "haptic",
    printcolumn(name = "Checksum", type_ = "string", json_path = ".spec.checksum"),
    printcolumn(
        name = "Synced",
        type_ = "string",
        json_path = ".status.conditions[?(@.type=='Synced')].status"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct HAProxyGeneralFileSpec {
    /// The name of the file in the configuration.
    pub file_name: String,
    /// The path of the file, relative to the directory of `haproxy.cfg`.
    pub path: String,
    /// The content of the file.
    pub content: String,
    /// The SHA-256 digest of the content before compression.
    pub checksum: String,
    /// Whether the content is zstd-compressed and base64-encoded. Default: false.
    #[serde(default, skip_serializing_if = "is_false")]
    pub compressed: bool,
    /// The 1-based index of the part that this object holds. Concatenate all parts in order to get the full content.
    /// Omitted if the content fits into one object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub part: Option<i32>,
    /// The total number of parts, if the content is split over several objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub parts: Option<i32>,
}

/// The deployment state of the file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HAProxyGeneralFileStatus {
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The current conditions of the object.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,
    /// The deployment state of each HAProxy pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["podName"]))]
    pub deployed_to_pods: Vec<PodDeploymentStatus>,
}

/// A rendered crt-list file.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "haptic.rs",
    version = "v1alpha1",
    kind = "HAProxyCRTListFile",
    namespaced,
    status = "HAProxyCRTListFileStatus",
    derive = "PartialEq",
    doc = "A rendered crt-list file, published by the controller.",
    shortname = "hpcl",
    category = "haptic",
    printcolumn(name = "Checksum", type_ = "string", json_path = ".spec.checksum"),
    printcolumn(
        name = "Synced",
        type_ = "string",
        json_path = ".status.conditions[?(@.type=='Synced')].status"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct HAProxyCRTListFileSpec {
    /// The name of the crt-list in the configuration.
    pub list_name: String,
    /// The path of the file, relative to the directory of `haproxy.cfg`.
    pub path: String,
    /// The content of the file, with one entry per line.
    pub entries: String,
    /// The SHA-256 digest of the content before compression.
    pub checksum: String,
    /// Whether the content is zstd-compressed and base64-encoded. Default: false.
    #[serde(default, skip_serializing_if = "is_false")]
    pub compressed: bool,
    /// The 1-based index of the part that this object holds. Concatenate all parts in order to get the full content.
    /// Omitted if the content fits into one object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub part: Option<i32>,
    /// The total number of parts, if the content is split over several objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub parts: Option<i32>,
}

/// The deployment state of the file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HAProxyCRTListFileStatus {
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The current conditions of the object.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,
    /// The deployment state of each HAProxy pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["podName"]))]
    pub deployed_to_pods: Vec<PodDeploymentStatus>,
}
