//! A watched resource: which objects it selects, which fields it drops and how it is indexed.

use std::{fmt::Display, str::FromStr, sync::Arc};

use haptic_api as api;
use haptic_model::{Finding, FindingCode};
use serde_json::Value;

use crate::{FieldSelector, JsonPath, LabelSelector, RawObject};

/// A validated [`api::WatchedResource`] with its name.
#[derive(Clone, Debug, PartialEq)]
pub struct WatchedResource {
    /// The `NAME` in `resources.NAME`.
    pub name: Arc<str>,
    /// The candidate API versions in order of preference. Never empty.
    pub versions: Vec<String>,
    /// The plural name, such as `ingresses`.
    pub resources: String,
    /// The configured kind. If `None`, the kind is inferred from the plural name.
    pub kind: Option<String>,
    /// The index key. If empty, objects are indexed by namespace and name.
    pub index_by: Vec<JsonPath>,
    /// The fields to drop, including those configured for all resources.
    pub ignore_fields: Vec<JsonPath>,
    pub label_selector: LabelSelector,
    pub field_selector: FieldSelector,
    /// The namespaces to watch. If empty, all are watched.
    pub namespaces: Vec<String>,
    pub debounce: std::time::Duration,
    pub optional: bool,
    /// Whether objects stay in use after they were deleted together with their CRD.
    pub retain_on_crd_deletion: bool,
    /// Whether the admission webhook validates writes to these objects.
    pub admission: bool,
    pub lenient_admission: Option<api::LenientAdmission>,
    pub store: api::StorePolicy,
    /// The size in bytes above which an object is fetched on demand, even with `store: full`.
    pub on_demand_above: Option<u64>,
}

// === impl WatchedResource ===

impl WatchedResource {
    /// Validates a configured resource. `ignore_fields` applies to all resources. Returns one finding per error, each
    /// of which names the resource.
    pub fn new(name: &str, spec: &api::WatchedResource, ignore_fields: &[String]) -> Result<Self, Vec<Finding>> {
        let mut errors = ErrorCollector {
            resource: name,
            findings: Vec::new(),
        };
        let index_by: Vec<JsonPath> = errors.parse_all("indexBy", &spec.index_by);
        for path in index_by.iter().filter(|path| !path.is_single()) {
            errors.report(
                "indexBy",
                format_args!("`{path}` can match several values, but an index key needs exactly one"),
            );
        }
        let mut ignored = errors.parse_all("ignoreFields", &spec.ignore_fields);
        ignored.extend(errors.parse_all::<JsonPath>("watchedResourcesIgnoreFields", ignore_fields));
        let resource = Self {
            name: name.into(),
            versions: spec.versions().map(str::to_owned).collect(),
            resources: spec.resources.clone(),
            kind: spec.kind.clone(),
            index_by,
            ignore_fields: ignored,
            label_selector: errors.parse("labelSelector", spec.label_selector.as_deref()),
            field_selector: errors.parse("fieldSelector", spec.field_selector.as_deref()),
            namespaces: spec.namespaces.clone(),
            debounce: spec.debounce_interval.get(),
            optional: spec.optional,
            retain_on_crd_deletion: spec.retain_on_crd_deletion,
            admission: spec.enable_validation_webhook,
            lenient_admission: spec.lenient_admission.clone(),
            store: spec.store,
            on_demand_above: spec.on_demand_above.map(api::Bytes::get),
        };
        if resource.on_demand_above.is_some() {
            if resource.retain_on_crd_deletion {
                errors.report(
                    "retainOnCrdDeletion",
                    "`onDemandAbove` does not keep large objects; remove it",
                );
            }
            let paths = resource.index_by.iter().chain(resource.field_selector.paths());
            for path in paths.filter(|path| !path.is_metadata() && !path.is_top_level()) {
                errors.report(
                    "onDemandAbove",
                    format_args!(
                        "large objects keep only metadata and top-level fields, so `{path}` cannot select or index them"
                    ),
                );
            }
        }
        if resource.store == api::StorePolicy::OnDemand {
            if resource.retain_on_crd_deletion {
                errors.report(
                    "retainOnCrdDeletion",
                    "`store: on-demand` keeps only metadata; use `store: full`",
                );
            }
            for path in resource.index_by.iter().filter(|path| !path.is_metadata()) {
                errors.report(
                    "indexBy",
                    format_args!("`{path}` is not a metadata field, and `store: on-demand` keeps only metadata"),
                );
            }
            for path in resource.field_selector.paths().filter(|path| !path.is_metadata()) {
                errors.report(
                    "fieldSelector",
                    format_args!("`{path}` is not a metadata field, and `store: on-demand` keeps only metadata"),
                );
            }
        }
        if resource.versions.is_empty() {
            errors.report("apiVersion", "the field is required");
        }
        if errors.findings.is_empty() {
            Ok(resource)
        } else {
            Err(errors.findings)
        }
    }

    /// Returns true if some objects are fetched when a template reads them.
    pub fn has_on_demand_objects(&self) -> bool {
        self.store == api::StorePolicy::OnDemand || self.on_demand_above.is_some()
    }

    /// Returns true if the index key is the namespace and the name.
    pub fn is_indexed_by_names(&self) -> bool {
        let fields: Option<Vec<String>> = self.index_by.iter().map(JsonPath::dotted).collect();
        fields.is_some_and(|fields| fields.is_empty() || fields == ["metadata.namespace", "metadata.name"])
    }

    /// Returns the number of components in the index key.
    pub fn arity(&self) -> usize {
        if self.index_by.is_empty() {
            2
        } else {
            self.index_by.len()
        }
    }

    /// Returns true if this resource watches the API version and kind.
    pub fn serves(&self, api_version: &str, kind: &str) -> bool {
        self.versions.iter().any(|version| version == api_version) && self.is_kind(kind)
    }

    /// Returns true if this resource has the API group and plural name, in any version.
    pub fn matches_resource(&self, group: &str, resources: &str) -> bool {
        self.resources == resources && self.versions.iter().any(|version| api_group(version) == group)
    }

    /// Returns true if this resource watches the group and kind, in any version.
    pub(crate) fn serves_group(&self, group: &str, kind: &str) -> bool {
        self.versions.iter().any(|version| api_group(version) == group) && self.is_kind(kind)
    }

    /// Returns true if the object matches the namespaces and selectors.
    pub fn selects(&self, namespace: &str, object: &Value) -> bool {
        (self.namespaces.is_empty() || self.namespaces.iter().any(|allowed| allowed == namespace))
            && self.label_selector.matches(object)
            && self.field_selector.matches(object)
    }

    /// Returns true if the object matches the version, kind and selectors.
    pub fn owns(&self, object: &RawObject) -> bool {
        self.serves(&object.api_version, &object.kind) && self.selects(&object.namespace, &object.value())
    }

    /// Removes the fields that are never stored.
    pub(crate) fn prune(&self, object: &mut Value) {
        if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.remove("managedFields");
            // The version changes on every write, even one to an ignored field.
            metadata.remove("resourceVersion");
            if let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut) {
                annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
            }
        }
        for path in &self.ignore_fields {
            path.remove(object);
        }
    }

    /// Returns the default kind for an object that omits it.
    pub(crate) fn assumed_kind(&self) -> String {
        self.kind.clone().unwrap_or_else(|| guess_kind(&self.resources))
    }

    /// Returns true if this resource has the kind, regardless of group and version.
    pub fn is_kind(&self, kind: &str) -> bool {
        // Every object is matched against every resource, and most kinds differ in their first letter.
        let has_plural = || {
            self.resources
                .starts_with(|first: char| kind.starts_with([first, first.to_ascii_uppercase()]))
                && pluralize(kind) == self.resources
        };
        self.kind.as_ref().map_or_else(has_plural, |expected| expected == kind)
    }
}

struct ErrorCollector<'a> {
    resource: &'a str,
    findings: Vec<Finding>,
}

// === impl ErrorCollector ===

impl ErrorCollector<'_> {
    fn parse_all<T: FromStr<Err: Display>>(&mut self, field: &str, texts: &[String]) -> Vec<T> {
        let mut parsed = Vec::new();
        for text in texts {
            match text.parse() {
                Ok(value) => parsed.push(value),
                Err(error) => self.report(field, error),
            }
        }
        parsed
    }

    fn parse<T: FromStr<Err: Display> + Default>(&mut self, field: &str, text: Option<&str>) -> T {
        match text.unwrap_or_default().parse() {
            Ok(value) => value,
            Err(error) => {
                self.report(field, error);
                T::default()
            }
        }
    }

    fn report(&mut self, field: &str, reason: impl Display) {
        let message = format!("watched resource `{}`, {field}: {reason}", self.resource);
        self.findings.push(Finding::error(FindingCode::ConfigInvalid, message));
    }
}

/// Returns the group of an API version, which is empty for the core group.
pub fn api_group(version: &str) -> &str {
    version.split_once('/').map_or("", |(group, _)| group)
}

/// Pluralizes a kind as Kubernetes does.
pub(crate) fn pluralize(kind: &str) -> String {
    let singular = kind.to_ascii_lowercase();
    let consonant = |c: char| !matches!(c, 'a' | 'e' | 'i' | 'o' | 'u');
    if singular == "endpoints" {
        return singular;
    }
    if let Some(stem) = singular.strip_suffix('y')
        && stem.ends_with(consonant)
    {
        return format!("{stem}ies");
    }
    let sibilant = ["s", "x", "z", "ch", "sh"]
        .into_iter()
        .any(|end| singular.ends_with(end));
    singular + if sibilant { "es" } else { "s" }
}

/// Guesses the kind from a plural name. For unknown kinds, only the first letter is capitalized.
fn guess_kind(plural: &str) -> String {
    const KNOWN: [&str; 19] = [
        "BackendTLSPolicy",
        "ConfigMap",
        "CronJob",
        "DaemonSet",
        "Endpoints",
        "EndpointSlice",
        "GatewayClass",
        "GRPCRoute",
        "HTTPRoute",
        "IngressClass",
        "NetworkPolicy",
        "PersistentVolume",
        "ReferenceGrant",
        "ReplicaSet",
        "ServiceAccount",
        "StatefulSet",
        "TCPRoute",
        "TLSRoute",
        "UDPRoute",
    ];
    if let Some(kind) = KNOWN.into_iter().find(|kind| pluralize(kind) == plural) {
        return kind.to_owned();
    }
    let singulars = [
        plural.strip_suffix("ies").map(|stem| format!("{stem}y")),
        plural.strip_suffix("es").map(str::to_owned),
        plural.strip_suffix('s').map(str::to_owned),
    ];
    let singular = singulars
        .into_iter()
        .flatten()
        .find(|singular| pluralize(singular) == plural);
    let singular = singular.unwrap_or_else(|| plural.to_owned());
    let mut letters = singular.chars();
    letters.next().map_or_else(String::new, |first| {
        first.to_ascii_uppercase().to_string() + letters.as_str()
    })
}

#[cfg(test)]
mod tests;
