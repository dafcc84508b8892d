//! The `HAProxyTemplateLibrary` resource.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{
    Condition, FileTemplate, MapTemplate, OwnedResource, TemplateText, ValidationTest, WatchedResource, schema,
    status::conditions, templates::Named,
};

/// A template library that configurations reference by name and revision. Later libraries override earlier ones, and
/// the configuration overrides all of them.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "haptic.rs",
    version = "v1alpha1",
    kind = "HAProxyTemplateLibrary",
    plural = "haproxytemplatelibraries",
    namespaced,
    status = "HAProxyTemplateLibraryStatus",
    derive = "PartialEq",
    doc = "A library of templates that several configurations can share.",
    shortname = "htpllib",
    category = "haptic",
    printcolumn(name = "Revision", type_ = "string", json_path = ".spec.revision"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct HAProxyTemplateLibrarySpec {
    /// The revision that configurations can pin in `libraryRefs`. Change it when a change to the library would break them.
    #[schemars(length(min = 1, max = 63))]
    pub revision: String,
    /// What this library needs. haptic loads it from its binary, unless the configuration lists it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requires: Option<Requirements>,
    /// What this library can also use. haptic loads it only if neither the configuration nor a library in its
    /// `libraryRefs`, such as `base`, has a `haproxyConfig`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recommends: Option<Requirements>,
    /// The oldest HAProxy version that this library supports, such as `3.2`. The load gate rejects an older one, and a
    /// pod that runs one gets no configuration.
    #[serde(default, rename = "minHAProxyVersion", skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = r"^[0-9]{1,3}\.[0-9]{1,3}$"))]
    pub min_haproxy_version: Option<String>,
    /// Reusable templates that other templates include, keyed by name.
    #[serde(default, skip_serializing_if = "Named::is_empty")]
    pub template_snippets: Named<TemplateText>,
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
    /// The template for `haproxy.cfg`, if this library provides it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub haproxy_config: Option<TemplateText>,
    /// The Kubernetes resources that this library's templates read as `resources.NAME`, keyed by name.
    #[serde(default, skip_serializing_if = "Named::is_empty")]
    #[schemars(extend("maxProperties" = 256))]
    pub watched_resources: Named<WatchedResource>,
    /// The kinds of Kubernetes objects that templates may declare with `resource()`, keyed by name.
    #[serde(default, skip_serializing_if = "Named::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub owned_resources: Named<OwnedResource>,
    /// Default values for `extraContext`. The configuration's `extraContext` is merged over them.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(schema_with = "schema::free_object")]
    pub extra_context: Map<String, Value>,
    /// An OpenAPI schema for each key of `extraContext` that the library reads. The load gate rejects other values.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(schema_with = "schema::free_object")]
    pub extra_context_schema: Map<String, Value>,
    /// Tests for this library's templates, keyed by name.
    #[serde(default, skip_serializing_if = "Named::is_empty")]
    pub validation_tests: Named<ValidationTest>,
}

/// The libraries and plugins that a library builds on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Requirements {
    /// The names of libraries, in load order. Each must be bundled, or in the configuration's `libraryRefs`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 253)))]
    pub libraries: Vec<String>,
    /// The names of built-in filter plugins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 63)))]
    pub plugins: Vec<String>,
}

/// The progress of the library's newest change. A library has a status only while a configuration references it, and
/// none if it has the name of a bundled one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HAProxyTemplateLibraryStatus {
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The current conditions: Reconciling and Stalled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,
}
