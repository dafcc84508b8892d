//! Finds the namespaces that changed objects refer to, without knowing their kinds.
//!
//! By the convention of Kubernetes, a reference is a part of `spec` with `name`, and optionally `namespace`.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use haptic_store::{Object, Snapshot};
use serde_json::Value;

/// For each namespace, those that its changed objects refer to, directly or through other objects.
pub(super) type ReferencedNamespaces = BTreeMap<Arc<str>, BTreeSet<Arc<str>>>;

#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Reference {
    namespace: Arc<str>,
    name: Arc<str>,
}

/// Follows the references of the objects that are new or changed since `base`, in the wanted namespaces.
pub(super) fn find(snapshot: &Snapshot, base: &Snapshot, is_wanted: impl Fn(&str) -> bool) -> ReferencedNamespaces {
    let mut changed: BTreeMap<Arc<str>, Vec<Reference>> = BTreeMap::new();
    for object in snapshot
        .resources()
        .flat_map(|resource| snapshot.changed_objects(base, resource))
    {
        let namespace = &object.reference().namespace;
        if !namespace.is_empty() && is_wanted(namespace) {
            add_references(&object, changed.entry(Arc::clone(namespace)).or_default());
        }
    }

    let objects = LazyCell::new(|| index_by_name(snapshot));
    let mut referenced = ReferencedNamespaces::new();
    for (namespace, mut pending) in changed {
        let mut seen = BTreeSet::new();
        while let Some(reference) = pending.pop() {
            if seen.insert(reference.clone()) {
                for object in objects.get(&reference).into_iter().flatten() {
                    add_references(object, &mut pending);
                }
            }
        }
        referenced.insert(
            namespace,
            seen.into_iter().map(|reference| reference.namespace).collect(),
        );
    }
    referenced
}

fn index_by_name(snapshot: &Snapshot) -> HashMap<Reference, Vec<&Object>> {
    let mut objects: HashMap<_, Vec<&Object>> = HashMap::new();
    for object in snapshot
        .resources()
        .flat_map(|resource| snapshot.objects_by_resource(resource))
    {
        let reference = Reference {
            namespace: Arc::clone(&object.reference().namespace),
            name: Arc::clone(&object.reference().name),
        };
        objects.entry(reference).or_default().push(object);
    }
    objects
}

fn add_references(object: &Object, references: &mut Vec<Reference>) {
    let spec = serde_json::to_value(object.at(&["spec"])).unwrap_or_default();
    let mut pending = vec![&spec];
    while let Some(value) = pending.pop() {
        if let Some(name) = value["name"].as_str() {
            let namespace = value["namespace"].as_str().filter(|namespace| !namespace.is_empty());
            references.push(Reference {
                namespace: namespace.unwrap_or(&object.reference().namespace).into(),
                name: name.into(),
            });
        }
        match value {
            Value::Array(items) => pending.extend(items),
            Value::Object(fields) => pending.extend(fields.values()),
            _ => {}
        }
    }
}
