//! The statuses and Kubernetes objects that templates declare.

use std::{fmt, sync::Arc};

use imbl::{OrdMap, ordmap::DiffItem};
use serde_json::{Map, Value};

use crate::ObjectRef;

/// The statuses and owned objects of one render. Unchanged entries are shared with the previous render, so a clone is
/// cheap and a diff costs as much as the change.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Declarations {
    pub statuses: OrdMap<ObjectKey, Arc<DeclaredStatus>>,
    pub objects: OrdMap<ObjectKey, Arc<DeclaredObject>>,
    /// The keys of the units that are skipped as a whole. The objects that they declared earlier must not be pruned.
    pub skipped_units: imbl::OrdSet<Arc<str>>,
    /// The objects that are served although they may write no line of their own, such as a canary.
    pub accepted: imbl::OrdSet<ObjectRef>,
}

/// An object of a watched or owned resource. The namespace is empty for cluster-scoped objects.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ObjectKey {
    /// The key in `watchedResources` or `ownedResources`.
    pub resource: Arc<str>,
    pub namespace: Arc<str>,
    pub name: Arc<str>,
}

/// Everything that the templates declare about the status of one object.
#[derive(Clone, Debug, PartialEq)]
pub struct DeclaredStatus {
    pub subject: StatusSubject,
    /// The layers in merge order. Those of the phase `Failed` are present only if they apply.
    pub layers: Vec<StatusLayer>,
}

/// The version of an object that a status describes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusSubject {
    pub object: ObjectRef,
    pub api_version: Arc<str>,
    /// `None` if the object has no UID, as in standalone mode.
    pub uid: Option<Arc<str>>,
    pub generation: Option<i64>,
}

/// The fields of one `status` call.
#[derive(Clone, Debug, PartialEq)]
pub struct StatusLayer {
    pub phase: StatusPhase,
    pub fields: Arc<Map<String, Value>>,
}

/// The time from which a layer applies, in merge order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StatusPhase {
    Rendered,
    Deployed,
    Failed,
}

/// An object that the templates own.
#[derive(Clone, Debug, PartialEq)]
pub struct DeclaredObject {
    pub object: ObjectRef,
    pub manifest: Arc<Value>,
    /// The key of the declaring unit. `None` outside of units.
    pub unit: Option<Arc<str>>,
    /// The object of the declaring unit, which receives the findings.
    pub declared_by: Option<ObjectRef>,
}

// === impl Declarations ===

impl Declarations {
    /// Returns the keys whose status was added, changed or removed.
    pub fn statuses_changed_since(&self, earlier: &Self) -> Vec<ObjectKey> {
        changed_keys(&earlier.statuses, &self.statuses)
    }

    /// Returns the keys whose owned object was added, changed or removed.
    pub fn objects_changed_since(&self, earlier: &Self) -> Vec<ObjectKey> {
        changed_keys(&earlier.objects, &self.objects)
    }
}

fn changed_keys<T: PartialEq + Clone>(old: &OrdMap<ObjectKey, T>, new: &OrdMap<ObjectKey, T>) -> Vec<ObjectKey> {
    if old.ptr_eq(new) {
        return Vec::new();
    }
    let mut keys = Vec::new();
    for difference in old.diff(new) {
        let (DiffItem::Add(key, _) | DiffItem::Remove(key, _) | DiffItem::Update { new: (key, _), .. }) = difference;
        keys.push(key.clone());
    }
    keys
}

// === impl ObjectKey ===

impl ObjectKey {
    pub fn new(resource: &Arc<str>, object: &ObjectRef) -> Self {
        Self {
            resource: resource.clone(),
            namespace: object.namespace.clone(),
            name: object.name.clone(),
        }
    }
}

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.namespace.is_empty() {
            write!(f, "{}/{}", self.resource, self.name)
        } else {
            write!(f, "{}/{}/{}", self.resource, self.namespace, self.name)
        }
    }
}
