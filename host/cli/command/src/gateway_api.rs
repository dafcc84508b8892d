//! Reads the references between Gateway API objects, for `validate` and `migrate`.

use haptic_model::{Finding, ObjectRef};
use haptic_store::RawObject;
use haptic_util::json::{items, text};
use serde_json::Value;

pub const GROUP: &str = "gateway.networking.k8s.io";

/// Returns whether an object is a route or a ListenerSet.
pub fn has_parents(object: &RawObject) -> bool {
    object.group() == GROUP && (object.kind.ends_with("Route") || &*object.kind == "ListenerSet")
}

/// Returns the parents of a route or ListenerSet. One of another API group, such as a Service of a mesh, is `None`.
pub fn parents(object: &RawObject, spec: &Value) -> Vec<Option<ObjectRef>> {
    let parent = |reference: &Value| {
        let kind = reference["kind"].as_str().unwrap_or("Gateway");
        let name = text(&reference["name"]);
        let is_own = reference["group"].as_str().unwrap_or(GROUP) == GROUP;
        is_own.then(|| ObjectRef::new(kind, referenced_namespace(reference, &object.namespace), name))
    };
    items(&spec["parentRefs"])
        .iter()
        .chain(spec.get("parentRef"))
        .map(parent)
        .collect()
}

/// Returns the namespace of a reference in an object of the namespace `own`.
pub(crate) fn referenced_namespace<'a>(reference: &'a Value, own: &'a str) -> &'a str {
    reference["namespace"]
        .as_str()
        .filter(|namespace| !namespace.is_empty())
        .unwrap_or(own)
}

/// Completes a finding with its reason, its object and the start of the object's manifest.
pub fn finding_about(object: &RawObject, reason: &str, finding: Finding) -> Finding {
    let finding = finding
        .about(Some(object.reference()))
        .at(object.source.file.clone(), object.source.line, 0);
    Finding {
        reason: Some(reason.into()),
        ..finding
    }
}
