//! The Secret with the retained objects, as a compressed `List` that kubectl can create again.
//!
//! It has no owner, because deleting all CRDs of haptic also deletes the configuration.

use std::{
    collections::{BTreeMap, BTreeSet},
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

const KEY: &str = "objects.v1.zst";
const SECRET_TYPE: &str = "haptic.rs/retained-objects";
const MAX_DECODED_BYTES: u64 = 256 << 20;

pub(super) type Record = BTreeMap<RawKey, Arc<RawObject>>;

#[derive(Clone)]
pub(super) struct RecordSecret {
    secrets: Objects,
    namespace: String,
    name: String,
}

#[derive(Debug, Error)]
pub(super) enum RecordError {
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error("its content is damaged")]
    Content(#[from] io::Error),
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

    /// Adds objects, removes those with a UID in `replaced`, and returns the content.
    pub(super) async fn update(
        &self,
        added: Vec<Arc<RawObject>>,
        replaced: &BTreeSet<String>,
    ) -> Result<Record, RecordError> {
        let secret = match self.secrets.get(&self.name).await? {
            Some(secret) => secret,
            None if added.is_empty() => return Ok(Record::new()),
            // An apply has no precondition, so it must not carry data: another replica may be writing too.
            None => {
                let metadata = json!({ "name": self.name, "namespace": self.namespace });
                let empty = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": SECRET_TYPE });
                self.secrets.apply(&self.name, &empty).await?
            }
        };
        let mut record = secret["data"][KEY]
            .as_str()
            .map(decode)
            .transpose()?
            .unwrap_or_default();
        let uids = |record: &Record| record.values().map(|object| object.uid()).collect::<Vec<_>>();
        let before = uids(&record);
        record.extend(added.into_iter().map(|object| (object.key(), object)));
        record.retain(|_, object| !replaced.contains(&object.uid()));
        if uids(&record) != before {
            let metadata = json!({ "resourceVersion": secret["metadata"]["resourceVersion"] });
            let patch = json!({ "metadata": metadata, "data": { KEY: encode(&record)? } });
            self.secrets.merge(&self.name, &patch).await?;
        }
        Ok(record)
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
        matches!(self, Self::Api(error) if !error.is_permanent_rejection() && !error.is_too_large())
    }
}

fn encode(record: &Record) -> io::Result<String> {
    let items: Vec<_> = record.values().map(|object| object.value()).collect();
    let list = json!({ "apiVersion": "v1", "kind": "List", "items": items }).to_string();
    Ok(STANDARD.encode(zstd::encode_all(list.as_bytes(), zstd::DEFAULT_COMPRESSION_LEVEL)?))
}

fn decode(text: &str) -> io::Result<Record> {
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
