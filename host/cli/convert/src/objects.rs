//! The names and the common fields of the converted objects.

use std::{collections::BTreeSet, fmt};

use haptic_util::json::text;
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::TargetInstallation;

pub(crate) const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";
pub(crate) const POLICY_KIND: &str = "RoutePolicy";
/// The annotation that names the originals of an object, as `KIND/NAME` or `KIND/NAMESPACE/NAME`.
pub(crate) const CONVERTED_FROM: &str = "haptic.rs/converted-from";
/// Leaves room for a suffix in the 253 characters of a name.
const MAX_STEM_BYTES: usize = 240;

/// The fields of a RoutePolicy's `spec`.
pub(crate) type PolicyFields = Map<String, Value>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectName {
    pub namespace: String,
    pub name: String,
}

/// The objects that a converted one replaces.
pub(crate) struct OriginalObjects<'a> {
    pub(crate) kind: &'a str,
    pub(crate) names: BTreeSet<&'a ObjectName>,
}

/// An allocator of object names that are unique for their kind.
pub(crate) struct NameAllocator {
    taken: BTreeSet<(String, ObjectName)>,
    /// The names of the originals. Each is reserved for the objects that replace that original.
    reserved: BTreeSet<ObjectName>,
}

pub(crate) fn manifest(
    kind: &str,
    name: &ObjectName,
    originals: Option<OriginalObjects<'_>>,
    spec: impl Serialize,
) -> Value {
    let version = if kind == POLICY_KIND {
        "haptic.rs/v1alpha1".to_owned()
    } else {
        format!("{GATEWAY_GROUP}/v1")
    };
    let mut metadata = json!({ "name": name.name, "namespace": name.namespace });
    if let Some(originals) = originals {
        metadata["annotations"] = json!({ CONVERTED_FROM: originals.annotation(&name.namespace) });
    }
    json!({ "apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec })
}

/// Returns a host and its wildcards, the most specific first.
pub(crate) fn with_wildcards(host: &str) -> impl Iterator<Item = String> {
    let wildcards = host.match_indices('.').map(|(at, _)| format!("*{}", &host[at..]));
    [host.to_owned()]
        .into_iter()
        .chain(wildcards.filter(move |wildcard| wildcard != host))
}

// === impl ObjectName ===

impl ObjectName {
    pub fn new(namespace: &str, name: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
    }

    pub fn from_object(object: &Value) -> Self {
        Self::new(
            text(&object["metadata"]["namespace"]),
            text(&object["metadata"]["name"]),
        )
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.namespace, self.name)
    }
}

// === impl OriginalObjects ===

impl<'a> OriginalObjects<'a> {
    pub(crate) fn new(kind: &'a str, names: impl IntoIterator<Item = &'a ObjectName>) -> Self {
        Self {
            kind,
            names: names.into_iter().collect(),
        }
    }

    fn annotation(&self, namespace: &str) -> String {
        let write = |name: &&ObjectName| {
            let name = if name.namespace == namespace {
                name.name.clone()
            } else {
                name.to_string()
            };
            format!("{}/{name}", self.kind)
        };
        self.names.iter().map(write).collect::<Vec<_>>().join(",")
    }
}

// === impl NameAllocator ===

impl NameAllocator {
    /// Creates the allocator. The output updates an earlier run's objects for these originals, so their names are free.
    pub(crate) fn new(installation: &TargetInstallation, kind: &str, originals: BTreeSet<ObjectName>) -> Self {
        let others = installation
            .existing
            .iter()
            .filter(|object| !object.comes_from(kind, &originals));
        let taken = others
            .map(|object| (object.kind.clone(), object.name.clone()))
            .collect();
        Self {
            taken,
            reserved: originals,
        }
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
