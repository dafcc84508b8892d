//! Compares the snapshot of a render with the API server, before something is removed because the render lacks it.

use std::sync::Arc;

use haptic_kubernetes::{Api, ApiError, Discovery, Objects, WatchRequest};
use haptic_model::ObjectRef;
use haptic_pipeline::{compiled::CompiledConfig, declared::is_subset};
use haptic_store::{Object, Snapshot, WatchedResource};
use serde_json::Value;

use super::WriteError;

/// The annotation that the store drops.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The watched resources of a configuration. Cheap to clone.
#[derive(Clone)]
pub(in crate::applier) struct Watches(Arc<[WatchedResource]>);

// === impl Watches ===

impl Watches {
    pub(in crate::applier) fn from_compiled(compiled: &CompiledConfig) -> Self {
        Self(compiled.store.lock().resources().cloned().collect())
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &WatchedResource> {
        self.0.iter()
    }

    /// Succeeds if the API server confirms what `snapshot` shows of `source`: that it is gone, or its current version.
    pub(super) async fn confirm(&self, api: &Api, snapshot: &Snapshot, source: &ObjectRef) -> Result<(), WriteError> {
        let watches: Vec<_> = self.iter().filter(|watch| can_read(watch, source)).collect();
        if watches.is_empty() {
            return Err(WriteError::Impossible {
                message: format!("it was declared for {source}, which is not watched and may still exist"),
                hint: "watch that object again, or delete this one yourself",
            });
        }
        for watch in watches {
            let live = read(api, watch, source)
                .await?
                .filter(|live| is_selected(watch, source, live));
            if live.is_some_and(|live| !is_current(snapshot, watch, source, &live)) {
                return Err(WriteError::WatchLags(source.clone()));
            }
        }
        Ok(())
    }
}

/// Returns whether the snapshot has `object` in the version `live`, apart from its status.
pub(super) fn is_current(snapshot: &Snapshot, watch: &WatchedResource, object: &ObjectRef, live: &Value) -> bool {
    let mut live = live.clone();
    for path in &watch.ignore_fields {
        path.remove(&mut live);
    }
    if let Some(annotations) = live.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
        annotations.remove(LAST_APPLIED);
    }
    snapshot
        .objects_by_kind(&object.kind)
        .any(|stored| stored.reference() == object && is_same_version(stored, &live))
}

fn is_same_version(stored: &Arc<Object>, live: &Value) -> bool {
    let Ok(fields) = serde_json::to_value(stored.as_value()) else {
        return false;
    };
    // A map whose last key is ignored may be empty or absent.
    let is_empty = |value: &Value| is_subset(value, &Value::Null);
    let is_equal = |a: &Value, b: &Value| a == b || (is_empty(a) && is_empty(b));
    let stored_metadata = &fields["metadata"];
    let metadata = &live["metadata"];
    if !["uid", "generation", "labels", "annotations"]
        .iter()
        .all(|name| is_equal(&stored_metadata[name], &metadata[name]))
    {
        return false;
    }
    // Without a generation, only the content shows a change.
    let names = [&fields, live]
        .into_iter()
        .filter_map(Value::as_object)
        .flat_map(|object| object.keys());
    let mut content = names.filter(|name| !matches!(name.as_str(), "apiVersion" | "kind" | "metadata" | "status"));
    stored.is_partial()
        || metadata["generation"].is_number()
        || content.all(|name| is_equal(&fields[name], &live[name]))
}

/// Returns whether the permissions of a watch cover the object.
fn can_read(watch: &WatchedResource, object: &ObjectRef) -> bool {
    let in_scope = object.namespace.is_empty()
        || watch.namespaces.is_empty()
        || watch.namespaces.iter().any(|namespace| *namespace == *object.namespace);
    let mut names = watch
        .field_selector
        .server_requirements()
        .filter(|(_, text)| text.starts_with("metadata.name="));
    watch.is_kind(&object.kind) && in_scope && names.all(|(_, selector)| selector == name_selector(&object.name))
}

fn is_selected(watch: &WatchedResource, object: &ObjectRef, live: &Value) -> bool {
    let namespace = watch.namespaces.first().filter(|_| object.namespace.is_empty());
    watch.selects(namespace.map_or(&object.namespace, String::as_str), live)
}

/// Reads an object with a list, because a watched resource may lack the permission `get`.
async fn read(api: &Api, watch: &WatchedResource, object: &ObjectRef) -> Result<Option<Value>, WriteError> {
    if let Some(served) = Discovery::new(api.clone())
        .resolve(&WatchRequest::whole(watch.clone()))
        .await?
    {
        let objects = Objects::in_scope(api, &served.api_version, &served.resources, &object.namespace);
        return Ok(find(&objects, &object.name).await?);
    }
    // An API server that is starting, or a CRD that serves other versions, hides objects that still exist.
    let definitions = Objects::in_cluster(api, "apiextensions.k8s.io/v1", "customresourcedefinitions");
    for version in &watch.versions {
        let group = version
            .split_once('/')
            .map(|(group, _)| group)
            .filter(|_| watch.optional);
        let is_removed = match group {
            Some(group) => find(&definitions, &format!("{}.{group}", watch.resources))
                .await?
                .is_none(),
            None => false,
        };
        if !is_removed {
            return Err(WriteError::WatchLags(object.clone()));
        }
    }
    Ok(None)
}

async fn find(objects: &Objects, name: &str) -> Result<Option<Value>, ApiError> {
    let mut found = None;
    objects
        .for_each("", &name_selector(name), |object| found = Some(object))
        .await?;
    Ok(found)
}

fn name_selector(name: &str) -> String {
    format!("metadata.name={name}")
}
