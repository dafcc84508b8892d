//! The stored form of a configuration's objects.

use std::sync::Arc;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_config::{ConfigObjects, LineBreaks};
use haptic_model::{Digest, File, FileKind, FilePath, FileSet, SourceLocation};
use haptic_store::RawObject;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const FILE_NAME: &str = "objects.json";

#[derive(Serialize, Deserialize)]
pub(super) struct StoredObject {
    namespace: Arc<str>,
    /// Relative paths of modules start at this file.
    source: SourceLocation,
    content: Value,
    /// Whether a line of a template keeps its line break after a tag. Release 0.6 has neither that nor this field.
    #[serde(default)]
    keeps_line_breaks: bool,
}

pub(super) fn to_file(objects: &ConfigObjects) -> File {
    let mut stored: Vec<_> = objects.all().map(|object| StoredObject::from_object(object)).collect();
    for object in &mut stored {
        object.keeps_line_breaks = objects.line_breaks == LineBreaks::Kept;
    }

    let path = FilePath::new(FILE_NAME).expect("the path is a constant");
    File::new(
        path,
        FileKind::General,
        serde_json::to_vec(&stored).expect("the objects were read from JSON"),
    )
}

/// Restores the objects. Unchanged ones are taken from `live`, so that [`ConfigObjects::is_same`] recognizes them.
pub(super) fn from_files(files: &FileSet, live: &ConfigObjects) -> Option<ConfigObjects> {
    let stored: Vec<StoredObject> = serde_json::from_slice(&files.get(FILE_NAME)?.content).ok()?;
    let live: Vec<_> = live
        .all()
        .map(|object| (StoredObject::from_object(object), object))
        .collect();
    let restore = |stored: StoredObject| match live.iter().find(|(current, _)| current.is_same(&stored)) {
        Some((_, object)) => Some(Arc::clone(object)),
        None => RawObject::new(&stored.content, &stored.namespace, stored.source).map(Arc::new),
    };

    let keeps_line_breaks = stored.iter().all(|object| object.keeps_line_breaks);
    let mut objects = ConfigObjects::select(stored.into_iter().map(restore).collect::<Option<Vec<_>>>()?);
    if !keeps_line_breaks {
        objects.keep_joined_lines();
    }
    Some(objects)
}

impl StoredObject {
    fn from_object(object: &RawObject) -> Self {
        let mut content = object.value();
        if let Some(fields) = content.as_object_mut() {
            fields.retain(|name, _| name != "status");
        }
        if let Some(metadata) = content["metadata"].as_object_mut() {
            metadata.retain(|name, _| name != "resourceVersion" && name != "managedFields");
        }
        if *object.kind == *"Secret" {
            content = without_credentials(&content);
        }
        Self {
            namespace: object.namespace.clone(),
            source: object.source.clone(),
            content,
            keeps_line_breaks: true,
        }
    }

    fn is_same(&self, other: &Self) -> bool {
        self.namespace == other.namespace && self.source == other.source && self.content == other.content
    }
}

/// A stored module needs no pull secret, and a deleted one must not come back. Only the data's digest is kept.
fn without_credentials(secret: &Value) -> Value {
    let digest = Digest::compute(secret["data"].to_string().as_bytes());
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": secret["metadata"]["name"], "annotations": { "haptic.rs/digest": digest } },
        "type": secret["type"],
        "data": { ".dockerconfigjson": BASE64_STANDARD.encode(r#"{"auths":{}}"#) },
    })
}
