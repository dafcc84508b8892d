//! Reads the facts about a route's owner and its Namespace.

use std::sync::Arc;

use haptic_model::traits::RouteListOptions;
use haptic_route_reader::OwnerFields;
use haptic_store::Object;
use route_list::Metadata;
use serde_json::Value;

use crate::lookups::field;

/// kubectl stores a copy of the whole object in this annotation.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// All that the lines of an object take from outside of the render.
#[derive(Debug, PartialEq)]
pub(super) struct ObjectFacts {
    pub(super) owner: route_list::Owner,
    pub(super) fields: OwnerFields,
}

/// What is known about an object's Namespace.
#[derive(Clone, Copy)]
pub(super) enum Namespace<'a> {
    NotWatched,
    Watched(Option<&'a Arc<Object>>),
}

impl ObjectFacts {
    pub(super) fn read(object: &Arc<Object>, namespace: Namespace<'_>, options: &RouteListOptions) -> Self {
        let labels = |object: Option<&Arc<Object>>| select(object, "labels", &options.labels);
        let annotations = |object: Option<&Arc<Object>>| {
            (!options.annotations.is_empty()).then(|| select(object, "annotations", &options.annotations))
        };
        let namespace = match namespace {
            Namespace::NotWatched => None,
            Namespace::Watched(namespace) => Some(namespace),
        };
        let reference = object.reference();
        let owner = route_list::Owner {
            kind: reference.kind.to_string(),
            namespace: reference.namespace.to_string(),
            name: reference.name.to_string(),
            created: field(object, &["metadata", "creationTimestamp"])
                .as_str()
                .unwrap_or_default()
                .to_owned(),
            labels: labels(Some(object)),
            annotations: annotations(Some(object)),
            namespace_labels: namespace.map(labels),
            namespace_annotations: namespace.and_then(annotations),
        };
        Self {
            owner,
            fields: OwnerFields::read(|path| field(object, path)),
        }
    }
}

/// Returns the labels or annotations that match one of the names.
fn select(object: Option<&Arc<Object>>, part: &str, names: &[String]) -> Metadata {
    let Some(Value::Object(all)) = object.map(|object| field(object, &["metadata", part])) else {
        return Metadata::new();
    };
    let is_named = |key: &str| {
        names.iter().any(|name| {
            name.strip_suffix('*')
                .map_or(key == name, |start| key.starts_with(start))
        })
    };
    let selected = all.into_iter().filter(|(key, _)| key != LAST_APPLIED && is_named(key));
    // A manifest in standalone mode may have an unquoted number or Boolean.
    selected
        .map(|(key, value)| (key, value.as_str().map_or_else(|| value.to_string(), str::to_owned)))
        .collect()
}
