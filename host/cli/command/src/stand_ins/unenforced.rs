//! Decides which manifests are policies that protect something and that the templates cannot apply.

use haptic_api::nearest;
use haptic_model::SourceLocation;
use haptic_store::{RawObject, RawObjects, SkippedContent, SkippedManifest, WatchedResource, api_group};
use haptic_util::json::text;
use serde_json::{Map, Value};

use super::{BACKEND_TLS_POLICY, ClosedTarget, INDIRECT_KINDS, ROUTE_KINDS, salvage};
use crate::{
    foreign_policies::{PolicyPurpose, ServedObjects, TARGETS, is_foreign_group},
    gateway_api,
    offline::route_policies::is_misplaced_kind,
    route_policy,
};

/// A policy whose targets would be served without it.
pub(super) struct UnenforcedPolicy {
    pub(super) family: PolicyFamily,
    pub(super) source: SourceLocation,
    document: Value,
    /// The references that the templates do not see. A foreign policy has none, because it may also use selectors.
    references: Vec<Value>,
}

/// What a manifest is meant as.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PolicyFamily {
    Route,
    BackendTls,
    /// Another implementation's policy.
    Foreign,
}

// === impl UnenforcedPolicy ===

impl UnenforcedPolicy {
    pub(super) fn from_object(object: &RawObject, resources: &[WatchedResource]) -> Option<Self> {
        if !resources
            .iter()
            .any(|resource| resource.serves(&object.api_version, &object.kind))
        {
            // This avoids parsing every workload.
            let may_be_policy = object.group().contains('.') || object.kind.to_lowercase().contains("pol");
            return may_be_policy
                .then(|| Self::read(object.value(), object.source.clone(), resources))
                .flatten();
        }

        let family = match (object.group(), &*object.kind) {
            (haptic_api::GROUP, route_policy::KIND) => PolicyFamily::Route,
            (gateway_api::GROUP, BACKEND_TLS_POLICY) => PolicyFamily::BackendTls,
            _ => return None,
        };
        let document = object.value();
        let mut references = find_references(&document);
        references.retain(|reference| !family.templates_see(reference, &document));
        let protects = family == PolicyFamily::BackendTls || PolicyPurpose::from_spec("", &document).may_restrict;
        (protects && !references.is_empty()).then(|| Self {
            family,
            source: object.source.clone(),
            document,
            references,
        })
    }

    pub(super) fn from_skipped(manifest: &SkippedManifest, resources: &[WatchedResource]) -> Vec<Self> {
        let documents = match &manifest.content {
            SkippedContent::Document(document) => vec![(manifest.source.line, document.clone())],
            SkippedContent::Text(text) => salvage::policies(text),
        };
        let read = |(line, document)| {
            Self::read(
                document,
                SourceLocation {
                    line,
                    ..manifest.source.clone()
                },
                resources,
            )
        };
        documents.into_iter().filter_map(read).collect()
    }

    /// Reads a document that is not in the store.
    fn read(document: Value, source: SourceLocation, resources: &[WatchedResource]) -> Option<Self> {
        let family = PolicyFamily::from_document(&document, resources)?;
        if family == PolicyFamily::Foreign {
            let spec = &document["spec"];
            let has_targets = TARGETS.iter().any(|field| !spec[field].is_null());
            let restricts = has_targets && PolicyPurpose::from_spec(text(&document["kind"]), spec).may_restrict;
            return restricts.then(|| Self {
                family,
                source,
                document,
                references: Vec::new(),
            });
        }

        let references = find_references(&document);
        (!references.is_empty()).then_some(Self {
            family,
            source,
            document,
            references,
        })
    }

    pub(super) fn kind(&self) -> &str {
        self.document["kind"].as_str().unwrap_or("policy")
    }

    pub(super) fn name(&self) -> &str {
        text(&self.document["metadata"]["name"])
    }

    /// Returns the namespace, even if its field is misspelt or misplaced.
    fn namespace(&self) -> &str {
        let fields = scopes(&self.document).flatten();
        let mut namespaces = fields.filter(|(name, _)| nearest(name, &["namespace"]).is_some());
        let own = self.document["metadata"]["namespace"].as_str();
        let namespace = own.or_else(|| namespaces.find_map(|(_, value)| value.as_str()));
        namespace.filter(|namespace| !namespace.is_empty()).unwrap_or("default")
    }

    pub(super) fn description(&self) -> String {
        let api_version = self.document["apiVersion"].as_str().unwrap_or("no apiVersion");
        format!("{} {}/{} ({api_version})", self.kind(), self.namespace(), self.name())
    }

    /// Returns whether an earlier version of this skipped policy is still in use.
    pub(super) fn has_last_good(&self, objects: &RawObjects) -> bool {
        objects.values().any(|object| {
            *object.kind == *self.family.stand_in_kind()
                && *object.name == *self.name()
                && *object.namespace == *self.namespace()
                && object.source.file == self.source.file
        })
    }

    pub(super) fn targets(&self, candidates: &[&RawObject], served: &ServedObjects) -> Vec<ClosedTarget> {
        let namespace = self.namespace();
        if self.family == PolicyFamily::Foreign {
            let selected = served.selected_by(namespace, &self.document["spec"]).into_iter();
            return selected
                .map(|target| ClosedTarget {
                    object: target.object,
                    section: target.section,
                })
                .collect();
        }

        let mut targets = Vec::new();
        for reference in &self.references {
            let kinds = self.family.kinds_meant(text(&reference["kind"]));
            let is_meant = |object: &&&RawObject| {
                *object.name == *text(&reference["name"])
                    && *object.namespace == *namespace
                    && kinds.contains(&&*object.kind)
            };
            for object in candidates.iter().filter(is_meant) {
                targets.push(ClosedTarget {
                    object: object.reference(),
                    section: text(&reference["sectionName"]).to_owned(),
                });
            }
        }
        targets
    }
}

/// Returns the fields of a document, and those of each of its fields.
fn scopes(document: &Value) -> impl Iterator<Item = &Map<String, Value>> {
    let root = document.as_object().into_iter();
    root.clone()
        .chain(root.flat_map(Map::values).filter_map(Value::as_object))
}

/// Returns the items of `targetRefs`, even if that field is misspelt or misplaced.
fn find_references(document: &Value) -> Vec<Value> {
    let is_target_field = |name: &str| name.starts_with("target") || nearest(name, &["targetRefs"]).is_some();

    let mut references = Vec::new();
    for (_, value) in scopes(document).flatten().filter(|(name, _)| is_target_field(name)) {
        references.extend(
            as_list(value)
                .iter()
                .filter(|reference| reference["name"].is_string())
                .cloned(),
        );
    }
    references
}

fn as_list(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

// === impl PolicyFamily ===

impl PolicyFamily {
    fn from_document(document: &Value, resources: &[WatchedResource]) -> Option<Self> {
        let group = api_group(text(&document["apiVersion"]));
        let kind = text(&document["kind"]);

        // Other implementations have kinds with similar names, such as BackendLBPolicy.
        let is_similar = kind.is_empty() || nearest(kind, &[BACKEND_TLS_POLICY]).is_some();
        if kind.eq_ignore_ascii_case(BACKEND_TLS_POLICY) || (is_similar && document["spec"]["validation"].is_object()) {
            return Some(Self::BackendTls);
        }

        if is_misplaced_kind(group, kind) || (group == haptic_api::GROUP && !kind.starts_with("HAProxy")) {
            return Some(Self::Route);
        }

        let is_watched = resources
            .iter()
            .any(|resource| resource.matches_resource(group, &resource.resources) && resource.is_kind(kind));
        (is_foreign_group(group) && !is_watched).then_some(Self::Foreign)
    }

    pub(super) fn stand_in_kind(self) -> &'static str {
        match self {
            Self::BackendTls => BACKEND_TLS_POLICY,
            Self::Route | Self::Foreign => route_policy::KIND,
        }
    }

    /// Returns the kinds that a reference may mean.
    fn kinds_meant(self, written: &str) -> Vec<&'static str> {
        if self == Self::BackendTls {
            let is_service = written.is_empty() || nearest(written, &["Service"]).is_some();
            return if is_service { vec!["Service"] } else { Vec::new() };
        }
        if written.is_empty() {
            return ROUTE_KINDS.to_vec();
        }

        nearest(written, &[&ROUTE_KINDS[..], &INDIRECT_KINDS].concat())
            .into_iter()
            .collect()
    }

    /// Returns whether the templates find the target of a reference in a stored policy.
    fn templates_see(self, reference: &Value, document: &Value) -> bool {
        let spec = &document["spec"];
        let kind = text(&reference["kind"]);
        if self == Self::BackendTls {
            let is_listed = spec["targetRefs"]
                .as_array()
                .is_some_and(|listed| listed.contains(reference));
            return is_listed && kind == "Service" && text(&reference["group"]).is_empty();
        }

        let field = if spec["targetRefs"].is_null() {
            "targetRef"
        } else {
            "targetRefs"
        };
        as_list(&spec[field]).contains(reference) && ROUTE_KINDS.iter().any(|known| known.eq_ignore_ascii_case(kind))
    }
}
