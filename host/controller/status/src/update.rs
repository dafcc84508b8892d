//! Updates an object's status with read-compare-write. It writes only on a difference, and never over a newer version
//! of the object.

use haptic_kubernetes::{
    ApiError, Objects,
    kinds::{StatusObject, decode, to_json},
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Map, Value};

use crate::own_writes::{OwnWrites, record};

/// Number of consecutive conflicts after which the update is left to the next pass.
const MAX_ATTEMPTS: usize = 4;

/// A JSON merge patch for the status subresource.
#[derive(Debug, Serialize)]
pub(crate) struct StatusPatch {
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<ObjectMeta>,
    /// The changed fields. This is untyped because a status type cannot distinguish "unchanged" from "removed", and
    /// fields that other clients wrote must survive.
    status: Map<String, Value>,
}

/// Updates an object's status, retrying on conflicts, and records the write in `own_writes`. The closure returns the
/// desired status, or `None` to leave it unchanged. Does nothing if the object is missing or has a different UID.
pub(crate) async fn update_status<S: Default + Serialize + DeserializeOwned>(
    objects: &Objects,
    name: &str,
    uid: Option<&str>,
    own_writes: &OwnWrites,
    mut desired_status: impl FnMut(&StatusObject<S>) -> Option<S>,
) -> Result<(), ApiError> {
    let desired = |object: &StatusObject<S>| Some((desired_status(object)?, objects.clone()));
    update_status_with(objects, name, uid, own_writes, desired).await
}

/// Like [`update_status`], but the closure also returns the client that writes, and with it the field manager.
pub(crate) async fn update_status_with<S: Default + Serialize + DeserializeOwned>(
    objects: &Objects,
    name: &str,
    uid: Option<&str>,
    own_writes: &OwnWrites,
    mut desired_status: impl FnMut(&StatusObject<S>) -> Option<(S, Objects)>,
) -> Result<(), ApiError> {
    let mut attempt = 1;
    loop {
        let Some(object) = objects.get(name).await? else {
            return Ok(());
        };
        let object: StatusObject<S> = decode(&object)?;
        if uid.is_some() && object.metadata.uid.as_deref() != uid {
            return Ok(());
        }
        let Some((status, writer)) = desired_status(&object) else {
            return Ok(());
        };
        let Some(patch) = StatusPatch::between(&object.status, &status) else {
            return Ok(());
        };
        let precondition = ObjectMeta {
            resource_version: object.metadata.resource_version,
            ..ObjectMeta::default()
        };
        match writer
            .merge_status(
                name,
                &to_json(&StatusPatch {
                    metadata: Some(precondition),
                    ..patch
                }),
            )
            .await
        {
            Ok(written) => return decode(&written).map(|written| record(own_writes, &written)),
            Err(error) if error.is_not_found() => return Ok(()),
            Err(error) if error.is_conflict() && attempt < MAX_ATTEMPTS => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

// === impl StatusPatch ===

impl StatusPatch {
    /// Returns a patch with the top-level fields that differ, or `None` if none do. Nested objects are merged by the
    /// API server, so their types must serialize every field.
    pub(crate) fn between<S: Serialize>(current: &S, desired: &S) -> Option<Self> {
        let fields = |status| match to_json(status) {
            Value::Object(fields) => fields,
            _ => Map::new(),
        };
        let mut status = fields(desired);
        for (field, current) in fields(current) {
            match status.get(&field) {
                Some(desired) if *desired == current => status.shift_remove(&field),
                Some(_) => continue,
                // Status types omit empty lists and `None`, which a merge patch has to clear explicitly.
                None if current.is_array() => status.insert(field, Value::Array(Vec::new())),
                None => status.insert(field, Value::Null),
            };
        }
        (!status.is_empty()).then_some(Self { metadata: None, status })
    }
}

#[cfg(test)]
mod tests;
