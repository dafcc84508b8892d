//! The names and the common fields of the converted objects.

use std::{collections::BTreeSet, fmt};

use haptic_util::json::text;
use serde_json::{Map, Value, json};

use crate::Installation;

pub(crate) const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";
pub(crate) const POLICY_KIND: &str = "RoutePolicy";
/// Leaves room for a suffix in the 253 characters of a name.
const MAX_STEM_BYTES: usize = 240;

/// The fields of a RoutePolicy's `spec`.
pub(crate) type PolicyFields = Map<String, Value>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectName {
    pub namespace: String,
    pub name: String,
}

/// The names that are in use.
pub(crate) struct Names {
    taken: BTreeSet<(String, ObjectName)>,
    /// Only an Ingress's own objects get its name.
    reserved: BTreeSet<ObjectName>,
}

pub(crate) fn manifest(kind: &str, ObjectName { namespace, name }: &ObjectName, spec: Value) -> Value {
    let version = if kind == POLICY_KIND { "haptic.rs/v1alpha1".to_owned() } else { format!("{GATEWAY_GROUP}/v1") };
    let mut object =
        json!({ "apiVersion": version, "kind": kind, "metadata": { "name": name, "namespace": namespace } });
    object["spec"] = spec;
    object
}

/// Copies the annotations that have one of the prefixes.
pub(crate) fn copy_annotations<'a>(
    object: &mut Value,
    annotations: impl IntoIterator<Item = (&'a String, &'a String)>,
    prefixes: &[&str],
) {
    for (key, text) in annotations.into_iter().filter(|(key, _)| prefixes.iter().any(|it| key.starts_with(it))) {
        object["metadata"]["annotations"][key] = json!(text);
    }
}

/// Returns the fields that deny every request. `satisfy: any` would lift the list, and an ACME challenge the status.
pub(crate) fn closing_fields() -> PolicyFields {
    let fields = [("denyList", json!(["0.0.0.0/0", "::/0"])), ("fixedResponseStatus", json!(403))];
    fields.into_iter().map(|(field, value)| (field.to_owned(), value)).collect()
}

// === impl ObjectName ===

impl ObjectName {
    pub fn new(namespace: &str, name: &str) -> Self {
        Self { namespace: namespace.to_owned(), name: name.to_owned() }
    }

    pub(crate) fn of(object: &Value) -> Self {
        Self::new(text(&object["metadata"]["namespace"]), text(&object["metadata"]["name"]))
    }

    /// Returns a reference for an object in the namespace `from`.
    pub(crate) fn reference(&self, from: &str) -> Value {
        self.typed_reference(json!({}), from)
    }

    /// Completes a reference that has a group or a kind.
    pub(crate) fn typed_reference(&self, mut reference: Value, from: &str) -> Value {
        reference["name"] = json!(self.name);
        if self.namespace != from {
            reference["namespace"] = json!(self.namespace);
        }
        reference
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.namespace, self.name)
    }
}

// === impl Names ===

impl Names {
    pub(crate) fn new<'a>(installation: &Installation, originals: impl Iterator<Item = &'a ObjectName>) -> Self {
        Self { taken: installation.existing.clone(), reserved: originals.cloned().collect() }
    }

    /// Returns the owner's name with the suffix, and with a number if that is taken.
    pub(crate) fn allocate(&mut self, kind: &str, owner: &ObjectName, suffix: &str) -> ObjectName {
        let stem = [&owner.name, suffix].concat();
        let stem = stem[..stem.floor_char_boundary(MAX_STEM_BYTES)].trim_end_matches(['-', '.']);
        let mut name = ObjectName::new(&owner.namespace, stem);
        for number in 2.. {
            if (name == *owner || !self.reserved.contains(&name)) && self.taken.insert((kind.to_owned(), name.clone()))
            {
                break;
            }
            name.name = format!("{stem}-{number}");
        }
        name
    }
}
