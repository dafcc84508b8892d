//! Creates Kubernetes objects, and reads their names and metadata.

use std::{collections::BTreeMap, sync::Arc};

use haptic_command::route_policy;
use haptic_convert::ObjectName;
use haptic_model::SourceLocation;
use haptic_store::RawObject;
use serde_json::Value;

/// Creates an object that comes from no file. Returns `None` if it has no type or no name.
pub(crate) fn object(value: &Value) -> Option<Arc<RawObject>> {
    let namespace = value["metadata"]["namespace"].as_str().unwrap_or_default();
    RawObject::new(
        value,
        namespace,
        SourceLocation {
            file: "".into(),
            line: 0,
            column: 0,
        },
    )
    .map(Arc::new)
}

pub(crate) fn is_route_policy(object: &RawObject) -> bool {
    *object.api_version == *route_policy::API_VERSION && *object.kind == *route_policy::KIND
}

pub(crate) fn qualified_name(object: &RawObject) -> String {
    format!("{}/{}", object.namespace, object.name)
}

/// Returns the entries of a map of strings, such as annotations.
pub(crate) fn texts(map: &Value) -> BTreeMap<String, String> {
    let entries = map.as_object().into_iter().flatten();
    entries
        .map(|(key, value)| (key.clone(), value.as_str().unwrap_or_default().to_owned()))
        .collect()
}

/// Splits `NAMESPACE/NAME`, if both parts have only the characters of a DNS name.
pub(crate) fn split_name(text: &str) -> Option<(&str, &str)> {
    let is_valid = |part: &str| !part.is_empty() && part.chars().all(is_name_character);
    text.split_once('/')
        .filter(|(namespace, name)| is_valid(namespace) && is_valid(name))
}

pub(crate) fn is_name_character(character: char) -> bool {
    matches!(character, 'a'..='z' | '0'..='9' | '-' | '.')
}

pub(crate) fn object_name(object: &RawObject) -> ObjectName {
    ObjectName::new(&object.namespace, &object.name)
}
