//! `resource(manifest)` and `keep_resources(snippet, object)`.

use std::sync::Arc;

use haptic_model::{ObjectKey, ObjectRef};
use haptic_store::Object;
use minijinja::{Error, Value};
use serde_json::{Map, Value as Json};

use super::{
    ObjectClaim,
    json::{self, invalid},
};
use crate::{
    OwnedKind, WriteAccess,
    failure::Cause,
    session::{safe, try_with, with},
};

/// The fields of `metadata` that a manifest may have. The API server sets the others.
const METADATA: [&str; 6] = [
    "name",
    "namespace",
    "labels",
    "annotations",
    "ownerReferences",
    "finalizers",
];

pub(super) fn resource(access: &WriteAccess, manifest: &Value) -> Result<Value, Error> {
    let mut manifest = json::fields(manifest, "manifest")?;
    manifest.retain(|_, value| !value.is_null());
    let api_version = text(&manifest, "apiVersion")?;
    let kind = text(&manifest, "kind")?;
    let Some(owned) = access
        .owned
        .iter()
        .find(|owned| owned.resource.serves(&api_version, &kind))
    else {
        return Err(
            Cause::usage(format!("{kind} of {api_version} is not an owned resource"))
                .hint("add it to ownedResources")
                .into(),
        );
    };
    if manifest.contains_key("status") {
        return Err(invalid("the manifest has a `status`")
            .hint("remove it, and declare it with `status()`")
            .into());
    }
    let Some(Json::Object(metadata)) = manifest.get_mut("metadata") else {
        return Err(invalid("the manifest has no `metadata`").into());
    };
    let object = identify(metadata, &kind, owned)?;
    let claim = ObjectClaim {
        key: ObjectKey::new(&owned.resource.name, &object),
        object,
        manifest: Arc::new(Json::Object(manifest)),
    };
    try_with(|session| {
        let objects = &mut session.records().declared.objects;
        match objects.iter().find(|existing| existing.key == claim.key) {
            Some(existing) if *existing == claim => {}
            Some(_) => {
                return Err(invalid(format!(
                    "{} is declared twice with different content",
                    claim.object
                )));
            }
            None => objects.push(claim),
        }
        Ok(())
    })?;
    Ok(safe(""))
}

/// Protects the objects of the unit that `snippet` is, or would be, for `object`, as if that unit were skipped.
pub(super) fn keep_resources(snippet: &str, object: &Value) -> Result<Value, Error> {
    let Some(ObjectRef { kind, namespace, name }) = Object::from_value(object).map(Object::reference) else {
        return Err(invalid(format!(
            "`keep_resources` needs an object of a watched resource, not {}",
            object.kind()
        ))
        .hint("pass the whole object, as `render_each` does")
        .into());
    };
    let unit = format!("{snippet}/{kind}/{namespace}/{name}").into();
    with(|session| session.records().declared.kept.push(unit))?;
    Ok(safe(""))
}

/// Validates the metadata, sets the default namespace, and returns the object's identity.
fn identify(metadata: &mut Map<String, Json>, kind: &str, owned: &OwnedKind) -> Result<ObjectRef, Cause> {
    if let Some(field) = metadata.keys().find(|field| !METADATA.contains(&field.as_str())) {
        return Err(
            invalid(format!("the manifest sets `metadata.{field}`")).hint(format!("set only {}", METADATA.join(", ")))
        );
    }
    for field in ["labels", "annotations"] {
        let is_valid = |value: &Json| value.as_object().is_some_and(|map| map.values().all(Json::is_string));
        if !metadata.get(field).is_none_or(is_valid) {
            return Err(invalid(format!(
                "`metadata.{field}` of the manifest is not a map of strings"
            )));
        }
    }
    if !metadata.get("ownerReferences").is_none_or(Json::is_array) {
        return Err(invalid("`metadata.ownerReferences` of the manifest is not a list"));
    }
    if let Some(namespace) = owned.namespace() {
        metadata.entry("namespace").or_insert_with(|| namespace.into());
    }
    let name = text(metadata, "name")?;
    let namespace = if metadata.contains_key("namespace") {
        text(metadata, "namespace")?
    } else {
        String::new()
    };
    let object = ObjectRef::new(kind, &namespace, &name);
    // These are the API server's rules for every kind. Both values become segments of a URL.
    let is_segment = |text: &str| text.len() <= 253 && !matches!(text, "." | "..") && !text.contains(['/', '%']);
    if !is_segment(&name) || !is_segment(&namespace) {
        return Err(invalid(format!("{object} has an invalid name or namespace")));
    }
    match owned.namespace() {
        Some(own) if own != namespace => Err(invalid(format!("{object} is outside of the namespace `{own}`")).hint(
            format!(
                "use `installation.namespace`, or set ownedResources.{}.scope to Cluster",
                owned.resource.name
            ),
        )),
        _ => Ok(object),
    }
}

fn text(fields: &Map<String, Json>, name: &str) -> Result<String, Cause> {
    let text = fields.get(name).and_then(Json::as_str).filter(|text| !text.is_empty());
    text.map(str::to_owned)
        .ok_or_else(|| invalid(format!("`{name}` of the manifest must be a non-empty string")))
}
