//! Closes the targets of the policies that haptic cannot enforce, in `run` and in the offline commands.
//!
//! No API server checks a directory of manifests, so a policy may have a wrong group, kind or version, be invalid, or
//! belong to another implementation. The templates would not see it, and would serve its targets unprotected. Each such
//! policy therefore gets a *stand-in*: a RoutePolicy or BackendTLSPolicy with the same targets, which closes them.

mod salvage;
#[cfg(test)]
mod tests;
mod unenforced;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_model::{Finding, ObjectRef, Severity};
use haptic_store::{RawChange, RawKey, RawObject, Scan, SkippedManifest, WatchedResource};
use serde_json::{Value, json};

use self::unenforced::{PolicyFamily, UnenforcedPolicy};
use crate::{
    foreign_policies::{ServedObjects, services},
    gateway_api, route_policy,
};

/// The start of a stand-in's name. An API server rejects such a name, so no other object has it.
const NAME_PREFIX: &str = "unenforced_";
const BACKEND_TLS_POLICY: &str = "BackendTLSPolicy";
/// The kinds that a RoutePolicy can target.
const ROUTE_KINDS: [&str; 7] = [
    "Gateway",
    "ListenerSet",
    "HTTPRoute",
    "GRPCRoute",
    "TLSRoute",
    "TCPRoute",
    "Ingress",
];
/// The kinds of targets for which a stand-in names the Gateways or routes that use them.
const INDIRECT_KINDS: [&str; 2] = ["GatewayClass", "Service"];

/// The stand-ins for one configuration.
pub struct StandIns {
    resources: Vec<WatchedResource>,
    serves_foreign_policies: bool,
    policies: BTreeMap<RawKey, UnenforcedPolicy>,
    skipped: Vec<Arc<SkippedManifest>>,
    /// The policies in `skipped`.
    skipped_policies: Vec<UnenforcedPolicy>,
    active: BTreeMap<RawKey, Arc<RawObject>>,
}

/// An object that a stand-in closes. `section` is empty for all of it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ClosedTarget {
    object: ObjectRef,
    section: String,
}

/// Returns whether `extraContext` leaves the routes open whose access control haptic does not implement.
pub(crate) fn serves_unenforced(settings: &Value) -> bool {
    settings["unenforced_access_control"] == "serve"
}

pub(crate) fn is_stand_in(name: &str) -> bool {
    name.starts_with(NAME_PREFIX)
}

/// Removes the findings about each stand-in whose manifest has a more specific error.
pub(crate) fn without_repetitions(findings: Vec<Finding>) -> Vec<Finding> {
    let is_about_stand_in = |finding: &Finding| finding.object.as_ref().is_some_and(|object| is_stand_in(&object.name));
    let line = |finding: &Finding| {
        finding
            .location
            .as_ref()
            .map(|location| (location.file.clone(), location.line))
    };

    let errors = findings
        .iter()
        .filter(|finding| finding.severity == Severity::Error && !is_about_stand_in(finding));
    let explained: BTreeSet<_> = errors.map(line).collect();
    findings
        .into_iter()
        .filter(|finding| !is_about_stand_in(finding) || !explained.contains(&line(finding)))
        .collect()
}

// === impl StandIns ===

impl StandIns {
    /// `settings` is the `extraContext`.
    pub fn new(resources: &[WatchedResource], settings: &Value) -> Self {
        Self {
            resources: resources.to_vec(),
            serves_foreign_policies: serves_unenforced(settings),
            policies: BTreeMap::new(),
            skipped: Vec::new(),
            skipped_policies: Vec::new(),
            active: BTreeMap::new(),
        }
    }

    /// Returns the changes to the stand-ins. The changes of the first scan must be all objects.
    pub fn update(&mut self, scan: &Scan) -> Vec<RawChange> {
        let has_new_objects = self.read_changes(&scan.changes);
        let has_new_skipped = self.read_skipped(&scan.skipped);
        if !has_new_objects && !has_new_skipped {
            return Vec::new();
        }

        let wanted = self.derive(scan);
        let mut changes = Vec::new();
        for (key, _) in self.active.extract_if(.., |key, _| !wanted.contains_key(key)) {
            changes.push(RawChange::Delete(key));
        }
        for (key, object) in wanted {
            let is_same = |old: &Arc<RawObject>| old.content() == object.content() && old.source == object.source;
            if !self.active.get(&key).is_some_and(is_same) {
                changes.push(RawChange::Upsert(Arc::clone(&object)));
                self.active.insert(key, object);
            }
        }
        changes
    }

    /// Returns whether a change may affect a stand-in. A change of endpoints never does.
    fn read_changes(&mut self, changes: &[RawChange]) -> bool {
        let mut is_affected = false;
        for change in changes {
            let (key, policy) = match change {
                RawChange::Upsert(object) => (object.key(), UnenforcedPolicy::from_object(object, &self.resources)),
                RawChange::Delete(key) => (key.clone(), None),
            };
            is_affected |= self.policies.remove(&key).is_some() || policy.is_some() || is_target_kind(&key.kind);
            self.policies.extend(policy.map(|policy| (key, policy)));
        }
        is_affected
    }

    /// Returns whether the skipped manifests have changed.
    fn read_skipped(&mut self, skipped: &[Arc<SkippedManifest>]) -> bool {
        if self.skipped.iter().map(Arc::as_ptr).eq(skipped.iter().map(Arc::as_ptr)) {
            return false;
        }

        self.skipped = skipped.to_vec();
        let policies = skipped
            .iter()
            .flat_map(|manifest| UnenforcedPolicy::from_skipped(manifest, &self.resources));
        self.skipped_policies = policies.collect();
        true
    }

    fn derive(&self, scan: &Scan) -> BTreeMap<RawKey, Arc<RawObject>> {
        let without_last_good = self
            .skipped_policies
            .iter()
            .filter(|policy| !policy.has_last_good(&scan.objects));
        let mut policies: Vec<_> = self.policies.values().chain(without_last_good).collect();
        policies.retain(|policy| policy.family != PolicyFamily::Foreign || !self.serves_foreign_policies);
        if policies.is_empty() {
            return BTreeMap::new();
        }

        let all = || scan.objects.values().map(|object| &**object);
        let is_candidate = |object: &&RawObject| is_target_kind(&object.kind) && self.is_stored(object);
        let candidates: Vec<_> = all().filter(is_candidate).collect();
        let routes_and_classes = candidates.iter().copied().filter(|object| &*object.kind != "Service");
        let served = ServedObjects::new(routes_and_classes, all());

        // A policy has one stand-in in each namespace of its targets.
        let mut grouped: BTreeMap<ObjectRef, (&UnenforcedPolicy, BTreeSet<ClosedTarget>)> = BTreeMap::new();
        for policy in policies {
            let name = format!("{NAME_PREFIX}{}_{}", policy.kind().to_lowercase(), policy.name());
            for target in policy.targets(&candidates, &served) {
                let closed = match policy.family {
                    PolicyFamily::BackendTls => vec![target],
                    PolicyFamily::Route | PolicyFamily::Foreign => routes_of(target, &candidates),
                };
                for target in closed {
                    let stand_in = ObjectRef::new(policy.family.stand_in_kind(), &target.object.namespace, &name);
                    grouped
                        .entry(stand_in)
                        .or_insert((policy, BTreeSet::new()))
                        .1
                        .insert(target);
                }
            }
        }

        let objects = grouped
            .iter()
            .filter_map(|(name, (policy, targets))| self.stand_in(name, policy, targets));
        objects.map(|object| (object.key(), Arc::new(object))).collect()
    }

    /// Returns `None` if the configuration does not watch the stand-in's kind.
    fn stand_in(
        &self,
        name: &ObjectRef,
        policy: &UnenforcedPolicy,
        targets: &BTreeSet<ClosedTarget>,
    ) -> Option<RawObject> {
        let api_version = if *name.kind == *route_policy::KIND {
            route_policy::API_VERSION.to_owned()
        } else {
            format!("{}/v1", gateway_api::GROUP)
        };
        if !self
            .resources
            .iter()
            .any(|resource| resource.serves(&api_version, &name.kind))
        {
            return None;
        }

        let references: Vec<_> = targets.iter().map(ClosedTarget::reference).collect();
        let value = json!({
            "apiVersion": api_version,
            "kind": &*name.kind,
            "metadata": { "namespace": &*name.namespace, "name": &*name.name },
            "spec": { "targetRefs": references, "standsInFor": policy.description() },
        });
        RawObject::new(&value, &name.namespace, policy.source.clone())
    }

    fn is_stored(&self, object: &RawObject) -> bool {
        self.resources
            .iter()
            .any(|resource| resource.serves(&object.api_version, &object.kind))
    }
}

fn is_target_kind(kind: &str) -> bool {
    ROUTE_KINDS.contains(&kind) || INDIRECT_KINDS.contains(&kind)
}

/// Replaces a GatewayClass with its Gateways, and a Service with the routes that lead to it.
fn routes_of(target: ClosedTarget, candidates: &[&RawObject]) -> Vec<ClosedTarget> {
    let ObjectRef { kind, name, .. } = &target.object;
    if !INDIRECT_KINDS.contains(&&**kind) {
        return vec![target];
    }

    let uses_target = |object: &&&RawObject| {
        let spec = &object.value()["spec"];
        if &**kind == "GatewayClass" {
            spec["gatewayClassName"] == **name
        } else {
            services(&object.namespace, spec).contains(&target.object)
        }
    };
    let users = candidates
        .iter()
        .filter(|object| ROUTE_KINDS.contains(&&*object.kind))
        .filter(uses_target);
    users
        .map(|user| ClosedTarget {
            object: user.reference(),
            section: String::new(),
        })
        .collect()
}

// === impl ClosedTarget ===

impl ClosedTarget {
    fn reference(&self) -> Value {
        let ObjectRef { kind, name, .. } = &self.object;
        let (group, section) = match &**kind {
            "Service" => ("", &*self.section),
            "Ingress" => ("networking.k8s.io", ""),
            _ => (gateway_api::GROUP, &*self.section),
        };
        json!({ "group": group, "kind": &**kind, "name": &**name, "sectionName": section })
    }
}
