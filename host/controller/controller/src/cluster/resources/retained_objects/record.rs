//! The Secret with the retained objects and the copies of the live ones, each as a compressed `List` that kubectl can
//! create again.
//!
//! It has no owner, because deleting all CRDs of haptic also deletes the configuration.

use std::{
    collections::BTreeMap,
    fmt,
    io::{self, BufReader, Read as _},
    sync::Arc,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use haptic_kubernetes::{Api, ApiError, Objects, kinds::SECRET};
use haptic_model::SourceLocation;
use haptic_store::{RawKey, RawObject};
use serde_json::{Value, json};
use thiserror::Error;
use tokio::task::spawn_blocking;

const KEY: &str = "objects.v1.zst";
const COPIES_KEY: &str = "live.v1.zst";
const SECRET_TYPE: &str = "haptic.rs/retained-objects";
const MAX_DECODED_BYTES: u64 = 256 << 20;

pub(super) type Record = BTreeMap<RawKey, Arc<RawObject>>;

#[derive(Clone)]
pub(super) struct RecordSecret {
    secrets: Objects,
    namespace: String,
    name: String,
}

/// The content of the Secret.
#[derive(Default)]
pub(super) struct StoredRecords {
    pub(super) retained: Record,
    pub(super) copies: Record,
    /// `None` if the Secret does not exist.
    version: Option<Value>,
}

#[derive(Debug, Error)]
pub(super) enum RecordError {
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error("its content is damaged")]
    Content(#[from] io::Error),
    #[error("another replica has just created it")]
    CreatedMeanwhile,
}

// === impl RecordSecret ===

impl RecordSecret {
    pub(super) fn new(api: &Api, namespace: &str, name: String) -> Self {
        Self {
            secrets: SECRET.objects(api, namespace),
            namespace: namespace.to_owned(),
            name,
        }
    }

    pub(super) async fn read(&self) -> Result<StoredRecords, RecordError> {
        let Some(secret) = self.secrets.get(&self.name).await? else {
            return Ok(StoredRecords::default());
        };

        let decode_all = move || {
            let decoded = |key: &str| decode(secret["data"][key].as_str().unwrap_or_default());
            Ok(StoredRecords {
                retained: decoded(KEY)?,
                // The next write replaces damaged copies.
                copies: decoded(COPIES_KEY).unwrap_or_default(),
                version: Some(secret["metadata"]["resourceVersion"].clone()),
            })
        };
        spawn_blocking(decode_all).await.map_err(io::Error::other)?
    }

    /// Replaces the content, unless it is the same. Fails if the Secret has changed since `stored` was read.
    pub(super) async fn write(
        &self,
        stored: &StoredRecords,
        retained: &Record,
        copies: &Record,
    ) -> Result<(), RecordError> {
        if is_same(&stored.retained, retained) && is_same(&stored.copies, copies) {
            return Ok(());
        }

        let version = match &stored.version {
            Some(version) => version.clone(),
            None => self.create().await?,
        };
        let records = [retained.clone(), copies.clone()];
        let [retained, copies] = spawn_blocking(move || records.each_ref().map(encode))
            .await
            .map_err(io::Error::other)?;
        let patch =
            json!({ "metadata": { "resourceVersion": version }, "data": { KEY: retained?, COPIES_KEY: copies? } });
        self.secrets.merge(&self.name, &patch).await?;
        Ok(())
    }

    /// Creates the empty Secret, and returns its version. An apply has no precondition, so it must not carry data.
    async fn create(&self) -> Result<Value, RecordError> {
        let metadata = json!({ "name": self.name, "namespace": self.namespace });
        let empty = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": SECRET_TYPE });
        let secret = self.secrets.apply(&self.name, &empty).await?;
        if secret["data"][KEY].is_string() {
            return Err(RecordError::CreatedMeanwhile);
        }
        Ok(secret["metadata"]["resourceVersion"].clone())
    }
}

impl fmt::Display for RecordSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the Secret {}/{}", self.namespace, self.name)
    }
}

// === impl RecordError ===

impl RecordError {
    /// Returns whether a retry can succeed without an operator.
    pub(super) fn is_transient(&self) -> bool {
        self.is_conflict()
            || matches!(self, Self::Api(error) if !error.is_permanent_rejection() && !error.is_too_large())
    }

    pub(super) fn is_conflict(&self) -> bool {
        matches!(self, Self::CreatedMeanwhile) || matches!(self, Self::Api(error) if error.is_conflict())
    }
}

/// Returns whether `object` is another object than `known`, or a later generation. A new status makes no difference.
pub(super) fn is_newer(object: &RawObject, known: Option<&RawObject>) -> bool {
    known.is_none_or(|known| known.uid() != object.uid() || known.generation() < object.generation())
}

fn is_same(stored: &Record, wanted: &Record) -> bool {
    let is_stored = |(key, object): (&RawKey, &Arc<RawObject>)| !is_newer(object, stored.get(key).map(|old| &**old));
    stored.len() == wanted.len() && wanted.iter().all(is_stored)
}

/// Returns an object without the parts that are large, and that the API server or kubectl maintains.
fn essentials(object: &RawObject) -> Value {
    let mut value = object.value();
    let last_applied = "kubectl.kubernetes.io/last-applied-configuration";
    for (parent, field) in [
        ("", "status"),
        ("/metadata", "managedFields"),
        ("/metadata/annotations", last_applied),
    ] {
        if let Some(fields) = value.pointer_mut(parent).and_then(Value::as_object_mut) {
            fields.remove(field);
        }
    }
    value
}

fn encode(record: &Record) -> io::Result<String> {
    let items: Vec<_> = record.values().map(|object| essentials(object)).collect();
    let list = json!({ "apiVersion": "v1", "kind": "List", "items": items }).to_string();
    Ok(STANDARD.encode(zstd::encode_all(list.as_bytes(), zstd::DEFAULT_COMPRESSION_LEVEL)?))
}

fn decode(text: &str) -> io::Result<Record> {
    if text.is_empty() {
        return Ok(Record::new());
    }

    let compressed = STANDARD.decode(text).map_err(io::Error::other)?;
    let reader = BufReader::new(zstd::Decoder::new(compressed.as_slice())?.take(MAX_DECODED_BYTES));
    let list: Value = serde_json::from_reader(reader)?;
    let source = SourceLocation {
        file: "".into(),
        line: 0,
        column: 0,
    };
    let objects = list["items"].as_array().into_iter().flatten().filter_map(|item| {
        RawObject::new(
            item,
            item["metadata"]["namespace"].as_str().unwrap_or_default(),
            source.clone(),
        )
    });
    Ok(objects.map(|object| (object.key(), Arc::new(object))).collect())
}
