//! The Gateway API objects and policies that the cluster has already, among them those of an earlier run.

use std::collections::BTreeSet;

use haptic_util::json::{items, text};
use serde_json::Value;

use crate::{
    GeneratedObjects, ObjectName, SourceIngress, TargetInstallation,
    objects::{CONVERTED_FROM, POLICY_KIND},
};

pub struct ExistingObject {
    pub kind: String,
    pub name: ObjectName,
    pub manifest: Value,
}

/// Reports the objects that an earlier run has written for an Ingress, and that the output does not update.
pub(crate) fn report_leftovers(
    sources: &mut [SourceIngress],
    installation: &TargetInstallation,
    output: &GeneratedObjects,
) {
    let written: BTreeSet<_> = output
        .objects()
        .map(|object| (text(&object["kind"]), ObjectName::from_object(object)))
        .collect();
    let selected = sources.iter().filter(|source| source.ingress.is_selected);
    let selected = selected.map(|source| source.ingress.name.clone()).collect();
    for object in &installation.existing {
        if !object.comes_from("Ingress", &selected) || written.contains(&(object.kind.as_str(), object.name.clone())) {
            continue;
        }
        let originals = object.originals();
        for source in sources
            .iter_mut()
            .filter(|source| originals.iter().any(|(_, name)| *name == source.ingress.name))
        {
            let ExistingObject { kind, name, .. } = object;
            source
                .attempt_remarks
                .notes
                .insert(format!("delete {kind} {name}, which an earlier run has written"));
        }
    }
}

// === impl ExistingObject ===

impl ExistingObject {
    pub(crate) fn spec(&self) -> &Value {
        &self.manifest["spec"]
    }

    /// Returns whether an earlier run generated this object only from originals among `names`. An object that also
    /// replaces a deleted Ingress cannot be generated again.
    pub(crate) fn comes_from(&self, kind: &str, names: &BTreeSet<ObjectName>) -> bool {
        let originals = self.originals();
        !originals.is_empty() && originals.iter().all(|(own, name)| *own == kind && names.contains(name))
    }

    fn originals(&self) -> Vec<(&str, ObjectName)> {
        let listed = text(&self.manifest["metadata"]["annotations"][CONVERTED_FROM]).split(',');
        let originals = listed.filter_map(|original| original.trim().split_once('/'));
        let read = |name: &str| {
            let (namespace, name) = name.split_once('/').unwrap_or((&self.name.namespace, name));
            ObjectName::new(namespace, name)
        };
        originals.map(|(kind, name)| (kind, read(name))).collect()
    }
}

// === impl TargetInstallation ===

impl TargetInstallation {
    pub(crate) fn objects_by_kind<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a ExistingObject> {
        self.existing.iter().filter(move |object| object.kind == kind)
    }

    /// Returns the RoutePolicies of an Ingress. Of two that set a field, the later one wins.
    pub(crate) fn attached_policies(&self, ingress: &ObjectName, named: &str) -> Vec<&ExistingObject> {
        let own = || {
            self.objects_by_kind(POLICY_KIND)
                .filter(|policy| policy.name.namespace == ingress.namespace)
        };
        let is_target = |target: &Value| target["kind"] == "Ingress" && target["name"] == ingress.name;
        let targeting = own().filter(|policy| items(&policy.spec()["targetRefs"]).iter().any(is_target));
        let named = named
            .rsplit(',')
            .filter_map(|name| own().find(|policy| policy.name.name == name.trim()));
        targeting.chain(named).collect()
    }

    pub(crate) fn https_port(&self) -> u64 {
        self.settings["public_https_port"].as_u64().unwrap_or(443)
    }

    pub(crate) fn is_behind_proxy(&self) -> bool {
        ["trusted_proxies", "proxy_protocol_sources"]
            .iter()
            .any(|name| !items(&self.settings[name]).is_empty())
    }
}
