//! Detects watched resources that match no kind, such as a misspelt plural.
//!
//! In a cluster, API discovery does this. Manifest directories have no list of kinds, and a resource without objects is
//! normal. The evidence is therefore the manifests that no resource reads, and the resources of the built-in groups.

use std::{collections::BTreeMap, sync::Arc};

use haptic_model::{Finding, FindingCode, ObjectRef, SourceLocation};
use strsim::damerau_levenshtein;

use super::{Changed, Resource};
use crate::{
    RawChange, RawKey, WatchedResource,
    resource::{api_group, pluralize},
};

/// The resources that can be watched in the built-in groups that templates commonly read.
const BUILT_IN: [(&str, &str); 5] = [
    (
        "",
        "configmaps endpoints events limitranges namespaces nodes persistentvolumeclaims persistentvolumes pods \
         podtemplates replicationcontrollers resourcequotas secrets serviceaccounts services",
    ),
    (
        "apps",
        "controllerrevisions daemonsets deployments replicasets statefulsets",
    ),
    ("batch", "cronjobs jobs"),
    ("discovery.k8s.io", "endpointslices"),
    (
        "networking.k8s.io",
        "ingressclasses ingresses ipaddresses networkpolicies servicecidrs",
    ),
];

#[derive(Default)]
pub(super) struct Unmatched {
    /// The manifests whose kind no resource watches.
    unread: BTreeMap<RawKey, SourceLocation>,
    /// The findings by resource name.
    findings: BTreeMap<Arc<str>, Finding>,
}

impl Unmatched {
    pub(super) fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.findings.values()
    }

    /// Records changes that the resources have already stored. A new or resolved finding counts as a change of its
    /// resource, because findings are published with a render.
    pub(super) fn update(&mut self, changes: &[RawChange], resources: &[Resource], changed: &mut Changed) {
        let mut touched = Vec::new();
        for change in changes {
            match change {
                RawChange::Delete(key) => touched.extend(self.unread.remove_entry(key).map(|(key, _)| key)),
                RawChange::Upsert(object) => {
                    let key = object.key();
                    if *key.group != *haptic_api::GROUP
                        && !resources
                            .iter()
                            .any(|resource| resource.spec.serves_group(&key.group, &key.kind))
                    {
                        self.unread.insert(key.clone(), object.source.clone());
                        touched.push(key);
                    }
                }
            }
        }
        let empty = resources.iter().filter(|resource| resource.entries.is_empty());
        let findings = empty
            .filter_map(|resource| Some((Arc::clone(&resource.spec.name), self.check(&resource.spec)?)))
            .collect();
        let before = std::mem::replace(&mut self.findings, findings);
        let names = resources.iter().map(|resource| &resource.spec.name);
        for name in names.filter(|name| before.get(*name) != self.findings.get(*name)) {
            for key in &touched {
                changed.note(name, &ObjectRef::new(&key.kind, &key.namespace, &key.name));
            }
        }
    }

    fn check(&self, spec: &WatchedResource) -> Option<Finding> {
        let built_in = built_in(spec);
        let exists = built_in.is_some_and(|plurals| plurals.split(' ').any(|plural| plural == spec.resources));
        if exists && spec.kind.as_ref().is_none_or(|kind| pluralize(kind) == spec.resources) {
            return None;
        }
        let subject = format!(
            "watchedResources.{} ({} in {})",
            spec.name,
            spec.resources,
            spec.versions.join(" or ")
        );
        let about = |finding: Finding, (key, source): (&RawKey, &SourceLocation)| {
            let group = if key.group.is_empty() {
                "the core group"
            } else {
                &*key.group
            };
            let kind = &key.kind;
            let plural = pluralize(&key.kind);
            finding
                .about(Some(ObjectRef::new(kind, &key.namespace, &key.name)))
                .at(Arc::clone(&source.file), source.line, source.column)
                .hint(format!(
                    "to read it, watch `resources: {plural}` with `kind: {kind}` in {group}"
                ))
        };
        let unread = || format!("{subject} matches no manifest, and no watched resource reads this one");
        if let Some(manifest) = self.unread.iter().find(|(key, _)| is_misspelt(spec, key)) {
            return Some(about(Finding::error(FindingCode::ConfigInvalid, unread()), manifest));
        }
        if spec.optional {
            return None;
        }
        if let Some(plurals) = built_in {
            let nearest = plurals
                .split(' ')
                .min_by_key(|plural| damerau_levenshtein(plural, &spec.resources))?;
            let message = format!("{subject} matches no kind of Kubernetes");
            let hint = format!("correct `resources` or `kind`; the most similar resource is `{nearest}`");
            return Some(Finding::warning(FindingCode::ConfigInvalid, message).hint(hint));
        }
        // Only an inferred kind can be wrong because of an irregular plural.
        let manifest = self
            .unread
            .iter()
            .find(|(key, _)| spec.kind.is_none() && groups(spec).any(|group| *group == *key.group))?;
        Some(about(Finding::warning(FindingCode::ConfigInvalid, unread()), manifest))
    }
}

fn groups(spec: &WatchedResource) -> impl Iterator<Item = &str> {
    spec.versions.iter().map(|version| api_group(version))
}

/// Returns the resources of the group, if it is built in.
fn built_in(spec: &WatchedResource) -> Option<&'static str> {
    BUILT_IN
        .iter()
        .find(|(group, _)| groups(spec).all(|own| own == *group))
        .map(|(_, plurals)| *plurals)
}

/// Returns true if `spec` is within one typing error of the manifest's group and kind. Real names are as close as two
/// edits: `tcproutes` and `tlsroutes`.
fn is_misspelt(spec: &WatchedResource, key: &RawKey) -> bool {
    let is_near = |a: &str, b: &str| damerau_levenshtein(&a.to_ascii_lowercase(), &b.to_ascii_lowercase()) <= 1;
    if !groups(spec).any(|group| *group == *key.group) {
        // `versions::mismatch` reports the manifests of built-in kinds with a wrong group.
        return built_in(spec).is_none()
            && spec.is_kind(&key.kind)
            && groups(spec).any(|group| is_near(group, &key.group));
    }
    [pluralize(&key.kind), format!("{}s", key.kind), key.kind.to_string()]
        .iter()
        .any(|plural| is_near(plural, &spec.resources))
        || spec.kind.as_ref().is_some_and(|kind| is_near(kind, &key.kind))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use haptic_model::Severity::{Error, Warning};
    use serde_json::{Value, json};

    use super::*;
    use crate::{RawObject, Store};

    fn store(spec: Value) -> Store {
        Store::new(vec![
            WatchedResource::new("watched", &serde_json::from_value(spec).unwrap(), &[]).unwrap(),
        ])
    }

    fn manifest(api_version: &str, kind: &str) -> Arc<RawObject> {
        let value = json!({ "apiVersion": api_version, "kind": kind, "metadata": { "name": "a" } });
        Arc::new(
            RawObject::new(
                &value,
                "n",
                SourceLocation {
                    file: "a.yaml".into(),
                    line: 3,
                    column: 1,
                },
            )
            .unwrap(),
        )
    }

    #[test]
    fn reports_a_resource_only_with_evidence_of_an_error() {
        const CUSTOM: &str = "example.com/v1";
        for (version, resources, more, kind, expected) in [
            (CUSTOM, "widgtes", json!({}), "Widget", Some(Error)),
            (CUSTOM, "widget", json!({ "optional": true }), "Widget", Some(Error)),
            (CUSTOM, "proxys", json!({}), "Proxy", Some(Error)),
            (CUSTOM, "widgets", json!({ "kind": "widget" }), "Widget", Some(Error)),
            ("example.con/v1", "widgets", json!({}), "Widget", Some(Error)),
            (CUSTOM, "mice", json!({}), "Mouse", Some(Warning)),
            ("v1", "servises", json!({}), "Widget", Some(Warning)),
            ("v1", "services", json!({ "kind": "Servise" }), "Widget", Some(Warning)),
            (CUSTOM, "mice", json!({ "kind": "Mouse" }), "Mouse", None),
            (CUSTOM, "widgets", json!({}), "Widget", None),
            (CUSTOM, "tcproutes", json!({ "optional": true }), "TLSRoute", None),
            ("other.example/v1", "gadgets", json!({}), "Widget", None),
            ("v1", "gadgets", json!({ "optional": true }), "Widget", None),
            ("v1", "pods", json!({}), "Widget", None),
        ] {
            let mut spec = more;
            spec["apiVersion"] = json!(version);
            spec["resources"] = json!(resources);
            let mut store = store(spec.clone());
            store.sync(&[RawChange::Upsert(manifest(CUSTOM, kind))]);
            let severities: Vec<_> = store.findings().iter().map(|finding| finding.severity).collect();
            assert_eq!(severities, Vec::from_iter(expected), "{spec}");
        }
    }

    #[test]
    fn finding_follows_the_manifest_and_counts_as_a_change() {
        let mut store = store(json!({ "apiVersion": "example.com/v1", "resources": "widgts" }));
        let widget = manifest("example.com/v1", "Widget");
        assert_eq!(store.sync(&[RawChange::Upsert(widget.clone())]).resources.len(), 1);
        assert_eq!(store.findings()[0].location.as_ref(), Some(&widget.source));
        assert_eq!(store.sync(&[RawChange::Delete(widget.key())]).resources.len(), 1);
        assert_eq!(store.findings(), []);
    }
}
