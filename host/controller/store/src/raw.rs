//! Objects as a source delivers them, before the store processes them.

use std::{
    borrow::Cow,
    fmt,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicU64, Ordering},
    },
};

use haptic_api::ManifestSource;
use haptic_model::{Digest, ObjectRef, SourceLocation};
use serde::Deserialize;
use serde_json::Value;

use crate::{FieldLines, api_group, strings};

/// The identity of an object in a source: API group, kind, namespace and name.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RawKey {
    pub group: Arc<str>,
    pub kind: Arc<str>,
    pub namespace: Arc<str>,
    pub name: Arc<str>,
}

/// An unprocessed object. It holds compact JSON, because a parsed tree would take ten times the memory.
pub struct RawObject {
    /// Group and version, such as `networking.k8s.io/v1`.
    pub api_version: Arc<str>,
    pub kind: Arc<str>,
    /// Empty for cluster-scoped kinds.
    pub namespace: Arc<str>,
    /// Whether its manifest has no namespace, so that it got `default`.
    pub is_namespace_implied: bool,
    pub name: Arc<str>,
    pub source: SourceLocation,
    /// The source text, which lets the decoder report line numbers. Set only for haptic's own kinds.
    pub manifest: Option<Arc<ManifestSource>>,
    /// `None` unless the object came from a file.
    pub(crate) field_lines: Option<FieldLines>,
    serial: u64,
    extent: Extent,
    /// Empty if the source has no versions.
    resource_version: Box<str>,
    json: Box<str>,
}

/// The part of an object that its JSON contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Extent {
    #[default]
    Whole,
    /// Only the metadata. The rest is fetched when a template reads the object (`store: on-demand`).
    Metadata,
}

/// An object that a source has already rewritten as compact JSON, without building a tree.
pub struct Transcript {
    pub api_version: Arc<str>,
    pub kind: Arc<str>,
    /// Empty for cluster-scoped kinds.
    pub namespace: Arc<str>,
    pub name: Arc<str>,
    /// `metadata.resourceVersion`. It is kept out of the JSON, so that a new version alone does not change the content.
    pub resource_version: Box<str>,
    pub extent: Extent,
    /// The object as valid JSON.
    pub json: Box<str>,
}

/// A change to one object, as reported by a source.
#[derive(Clone, Debug)]
pub enum RawChange {
    Upsert(Arc<RawObject>),
    Delete(RawKey),
}

// === impl RawObject ===

impl RawObject {
    /// Creates an object from a JSON value. Returns `None` if `apiVersion`, `kind` or `metadata.name` is missing or
    /// empty.
    pub fn new(value: &Value, namespace: &str, source: SourceLocation) -> Option<Self> {
        fn text(field: &Value) -> Option<&str> {
            field.as_str().filter(|text| !text.is_empty())
        }
        Some(Self {
            api_version: strings::shared(text(&value["apiVersion"])?),
            kind: strings::shared(text(&value["kind"])?),
            namespace: strings::shared(namespace),
            name: text(&value["metadata"]["name"])?.into(),
            source,
            manifest: None,
            field_lines: None,
            is_namespace_implied: false,
            serial: NEXT.fetch_add(1, Ordering::Relaxed),
            extent: Extent::Whole,
            resource_version: text(&value["metadata"]["resourceVersion"]).unwrap_or_default().into(),
            json: serde_json::to_string(value).ok()?.as_str().into(),
        })
    }

    /// Creates an object that does not come from a file.
    pub fn transcribed(transcript: Transcript) -> Self {
        let Transcript {
            api_version,
            kind,
            namespace,
            name,
            resource_version,
            extent,
            json,
        } = transcript;
        let serial = NEXT.fetch_add(1, Ordering::Relaxed);
        let source = SourceLocation {
            file: Arc::clone(&NO_FILE),
            line: 0,
            column: 0,
        };
        Self {
            api_version,
            kind,
            namespace,
            name,
            source,
            manifest: None,
            field_lines: None,
            is_namespace_implied: false,
            serial,
            extent,
            resource_version,
            json,
        }
    }

    /// Drops the body of an object whose JSON is longer than `limit` bytes. Its top-level scalars stay for selectors.
    #[must_use]
    pub fn without_body_above(mut self, limit: u64) -> Self {
        if self.extent == Extent::Whole && self.json.len() as u64 > limit {
            let mut value = self.value();
            if let Some(fields) = value.as_object_mut() {
                fields.retain(|name, field| name == "metadata" || !(field.is_object() || field.is_array()));
            }
            self.json = value.to_string().into();
            self.extent = Extent::Metadata;
        }
        self
    }

    /// Attaches the source text of the object's manifest.
    #[must_use]
    pub fn with_manifest(mut self, manifest: Arc<ManifestSource>) -> Self {
        self.manifest = Some(manifest);
        self
    }

    /// Returns the object as a JSON value, which is parsed on every call.
    pub fn value(&self) -> Value {
        serde_json::from_str(&self.json).expect("the stored text is valid JSON")
    }

    pub(crate) fn json(&self) -> &str {
        &self.json
    }

    /// Returns the resource version, which is empty if the object did not come from an API server.
    pub fn resource_version(&self) -> &str {
        &self.resource_version
    }

    /// Returns `metadata.uid`, which is empty if the object did not come from an API server. Parses the JSON on every
    /// call.
    pub fn uid(&self) -> String {
        self.server_metadata().uid.unwrap_or_default().into_owned()
    }

    /// Returns `metadata.generation`, or 0 if it is not set. Parses the JSON on every call.
    pub fn generation(&self) -> i64 {
        self.server_metadata().generation.unwrap_or_default()
    }

    fn server_metadata(&self) -> ServerMetadata<'_> {
        #[derive(Deserialize)]
        struct Head<'a> {
            #[serde(borrow, default)]
            metadata: ServerMetadata<'a>,
        }
        // A manifest may have values of any type in these fields.
        serde_json::from_str(&self.json).map_or_else(|_| ServerMetadata::default(), |head: Head<'_>| head.metadata)
    }

    pub fn extent(&self) -> Extent {
        self.extent
    }

    /// Returns a digest for detecting changes to objects built from a [`Transcript`]. It includes the resource version
    /// only for metadata-only objects, where nothing else reveals a change to the body.
    pub fn content(&self) -> Digest {
        match self.extent {
            Extent::Whole => Digest::compute(self.json.as_bytes()),
            Extent::Metadata => Digest::compute([&*self.json, &*self.resource_version].concat().as_bytes()),
        }
    }

    /// Returns true if the content and the location are equal, so that the source can keep its existing object.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        let text = |object: &Self| object.manifest.as_ref().map(|manifest| Arc::clone(&manifest.text));
        self.json == other.json
            && self.source == other.source
            && self.field_lines == other.field_lines
            && text(self) == text(other)
    }

    /// Returns a number that is unique among the raw objects of this process.
    pub fn serial(&self) -> u64 {
        self.serial
    }

    pub fn key(&self) -> RawKey {
        RawKey {
            group: strings::shared(self.group()),
            kind: Arc::clone(&self.kind),
            namespace: Arc::clone(&self.namespace),
            name: Arc::clone(&self.name),
        }
    }

    pub fn reference(&self) -> ObjectRef {
        ObjectRef {
            kind: Arc::clone(&self.kind),
            namespace: Arc::clone(&self.namespace),
            name: Arc::clone(&self.name),
        }
    }

    /// Returns the API group, which is empty for the core group.
    pub fn group(&self) -> &str {
        api_group(&self.api_version)
    }

    /// Strictly decodes one of haptic's own kinds.
    pub fn decode<T>(&self) -> Result<T, Vec<haptic_model::Finding>>
    where
        T: haptic_api::Kind,
    {
        let value = self.value();
        match &self.manifest {
            Some(manifest) => haptic_api::decode(&value, manifest),
            None => haptic_api::decode(
                &value,
                &ManifestSource {
                    line: self.source.line,
                    ..ManifestSource::named(Arc::clone(&self.source.file))
                },
            ),
        }
    }
}

impl fmt::Debug for RawObject {
    // Omit the content, which may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "RawObject({} {} from {})",
            self.api_version,
            self.reference(),
            self.source
        )
    }
}

/// The metadata fields that the API server assigns.
#[derive(Default, Deserialize)]
struct ServerMetadata<'a> {
    #[serde(borrow, default)]
    uid: Option<Cow<'a, str>>,
    #[serde(default)]
    generation: Option<i64>,
}

static NEXT: AtomicU64 = AtomicU64::new(1);

/// The empty file name shared by all objects that do not come from a file.
static NO_FILE: LazyLock<Arc<str>> = LazyLock::new(|| "".into());

#[cfg(test)]
mod tests;
