//! Finds the manifests that would have no effect. A cluster's controller cannot report them: it does not watch the
//! policies of other implementations, and a route without a parent belongs to no controller.

use std::collections::{BTreeMap, BTreeSet};

use haptic_model::{Finding, FindingCode, ObjectRef, Rendered, Severity};
use haptic_store::RawObject;
use serde_json::Value;

use super::{Objects, route_policies::is_misplaced};
use crate::{
    foreign_policies::{ForeignPolicy, ServedObjects},
    gateway_api::{self, GROUP, finding_about},
    stand_ins::serves_unenforced,
};

const NAME_A_GATEWAY: &str = "name a Gateway in spec.parentRefs";

/// Reports the policies of other implementations whose targets are in the render. `settings` is the `extraContext`.
pub fn foreign_policies(objects: &Objects<'_>, rendered: &Rendered, settings: &Value) -> Vec<Finding> {
    let served = served(rendered);
    let is_served = |object: &&RawObject| served.contains(&object.reference()) && objects.is_watched(object);
    let targets = ServedObjects::new(objects.all().filter(is_served), objects.all());
    let unwatched = objects
        .all()
        .filter(|object| !objects.is_watched(object) && !is_misplaced(object));
    let finding = |policy: &ForeignPolicy<'_>| match policy.finding() {
        finding if !policy.purpose.may_restrict => finding,
        finding if serves_unenforced(settings) => Finding {
            severity: Severity::Warning,
            ..finding
        },
        finding => finding.hint(format!(
            "{}; or set extraContext.unenforced_access_control to serve",
            policy.purpose.advice()
        )),
    };
    ForeignPolicy::find(unwatched, &targets).iter().map(finding).collect()
}

/// Reports the routes and ListenerSets that no controller would serve.
pub fn orphans(objects: &Objects<'_>, rendered: &Rendered) -> Vec<Finding> {
    let is_parent = |object: &&RawObject| object.group() == GROUP && matches!(&*object.kind, "Gateway" | "ListenerSet");
    let existing: BTreeMap<_, _> = objects
        .all()
        .filter(is_parent)
        .map(|candidate| (candidate.reference(), candidate.value()))
        .collect();
    let served = served(rendered);
    let has_foreign_default = existing
        .iter()
        .any(|(gateway, value)| value["spec"]["defaultScope"] == "All" && !served.contains(gateway));
    let check = |object: &RawObject| {
        let spec = &object.value()["spec"];
        let parents = gateway_api::parents(object, spec).into_iter();
        let missing: Vec<_> = parents
            .map(|parent| parent.filter(|key| !existing.contains_key(key)))
            .collect::<Option<_>>()?;
        let uses_defaults = spec["useDefaultGateways"] == "All";
        let (message, hint) = match missing.first() {
            _ if uses_defaults && has_foreign_default => return None,
            Some(parent) => {
                let ObjectRef { kind, namespace, name } = parent;
                (
                    format!("its parent {kind} `{name}` is not in the manifests of namespace {namespace}"),
                    correction(parent, &existing),
                )
            }
            None if uses_defaults => (
                "haptic does not support spec.useDefaultGateways".to_owned(),
                NAME_A_GATEWAY.to_owned(),
            ),
            None => ("it has no parent".to_owned(), NAME_A_GATEWAY.to_owned()),
        };
        let finding = Finding::warning(
            FindingCode::UnresolvedReference,
            format!("nothing serves this object: {message}"),
        );
        let finding = finding_about(object, "NoParent", finding.hint(hint)).referring_to(missing.first().cloned());
        // The store finds the line of the field.
        let field = if &*object.kind == "ListenerSet" {
            "spec.parentRef"
        } else {
            "spec.parentRefs[0]"
        };
        Some(Finding {
            location: None,
            field: finding.reference.is_some().then(|| field.into()),
            ..finding
        })
    };
    objects
        .all()
        .filter(|route| gateway_api::has_parents(route) && objects.is_watched(route))
        .filter_map(check)
        .collect()
}

/// Reports the Gateways and routes if no library reads them, unless the manifests show that they are another controller's.
pub fn without_library(objects: &Objects<'_>) -> Vec<Finding> {
    let gateway_api_objects = || objects.all().filter(|object| object.group() == GROUP);
    let classes: Vec<_> = gateway_api_objects()
        .filter(|reference| &*reference.kind == "GatewayClass")
        .map(RawObject::value)
        .collect();
    let is_own = |class: &Value| {
        class["spec"]["controllerName"]
            .as_str()
            .is_some_and(|name| name.contains("haptic"))
    };
    if !classes.is_empty() && !classes.iter().any(is_own) {
        return Vec::new();
    }
    let unread = gateway_api_objects().filter(|reference| {
        (&*reference.kind == "Gateway" || gateway_api::has_parents(reference)) && !objects.is_watched(reference)
    });
    let finding = Finding::warning(
        FindingCode::ConfigInvalid,
        "nothing serves this object, because no library reads its kind",
    );
    let finding = finding.hint("add `{name: gateway, bundled: true}` to spec.libraryRefs of the configuration");
    unread
        .map(|object| finding_about(object, "NoParent", finding.clone()))
        .collect()
}

/// Returns the objects for which the templates have declared a status or any output.
fn served(rendered: &Rendered) -> BTreeSet<&ObjectRef> {
    let mut served = rendered
        .owners
        .as_ref()
        .map_or_default(|owners| owners.objects_with_output());
    served.extend(
        rendered
            .declarations
            .statuses
            .values()
            .map(|status| &status.subject.object),
    );
    served
}

fn correction(parent: &ObjectRef, existing: &BTreeMap<ObjectRef, Value>) -> String {
    let neighbours = existing
        .keys()
        .filter(|neighbour| neighbour.kind == parent.kind && neighbour.namespace == parent.namespace);
    let names: Vec<&str> = neighbours.map(|neighbour| &*neighbour.name).collect();
    let name = haptic_api::nearest(&parent.name, &names);
    match (existing.keys().find(|namesake| namesake.name == parent.name), name) {
        (Some(other), _) if other.kind == parent.kind => {
            format!("add `namespace: {}` to the reference", other.namespace)
        }
        (Some(other), _) => format!("refer to {other}"),
        (None, Some(name)) => format!("write `{name}`"),
        (None, None) => "correct the reference, or add the parent's manifest".to_owned(),
    }
}
