//! A stored object, as templates see it.

use std::sync::Arc;

use haptic_model::{ObjectRef, SourceLocation};
use minijinja::{Value, value::Enumerator};
use parking_lot::RwLock;

use crate::{
    Packed,
    packed::{Interner, Node},
    store::next,
};

/// An immutable, pruned object. Templates see it as a map.
#[derive(Debug)]
pub struct Object {
    reference: ObjectRef,
    serial: u64,
    /// The location in a file. It is the only field that changes when a manifest merely moves.
    source: RwLock<Option<Box<SourceLocation>>>,
    pub(crate) fields: Arc<Packed>,
    /// The object's resource version, if only its metadata is stored.
    partial: Option<Box<str>>,
}

// The serial identifies the content, so comparing serials is enough to diff snapshots.
impl PartialEq for Object {
    fn eq(&self, other: &Self) -> bool {
        self.serial == other.serial
    }
}

// === impl Object ===

impl Object {
    pub(crate) fn new(reference: ObjectRef, serial: u64, source: Option<SourceLocation>, fields: Arc<Packed>) -> Self {
        Self {
            reference,
            serial,
            source: RwLock::new(source.map(Box::new)),
            fields,
            partial: None,
        }
    }

    /// Creates an object that is in no store, such as an earlier version of one that is.
    pub fn detached(reference: ObjectRef, fields: &serde_json::Value) -> Self {
        Self::new(reference, next(), None, Interner::default().pack(fields))
    }

    /// Creates a metadata-only object.
    pub(crate) fn partial(reference: ObjectRef, serial: u64, version: &str, fields: Arc<Packed>) -> Self {
        Self {
            partial: Some(version.into()),
            ..Self::new(reference, serial, None, fields)
        }
    }

    /// Returns true if only the metadata is stored, as with `store: on-demand`.
    pub fn is_partial(&self) -> bool {
        self.partial.is_some()
    }

    /// Returns the resource version of a metadata-only object.
    pub(crate) fn partial_version(&self) -> Option<&str> {
        self.partial.as_deref()
    }

    pub fn reference(&self) -> &ObjectRef {
        &self.reference
    }

    /// Returns a number that changes with the content and is unique within the process.
    pub fn serial(&self) -> u64 {
        self.serial
    }

    /// Returns the memory use, excluding field names and allocator overhead.
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.fields.bytes()
    }

    /// Returns the object's location, if it came from a file.
    pub fn source(&self) -> Option<SourceLocation> {
        self.source.read().as_deref().cloned()
    }

    /// Returns the value at a path of field names.
    pub fn at(&self, path: &[&str]) -> Option<Value> {
        self.fields.at(path).filter(|_| !path.is_empty())
    }

    /// Returns the object as a template value.
    pub fn as_value(self: &Arc<Self>) -> Value {
        Value::from_dyn_object(Arc::clone(self))
    }

    /// Downcasts a template value. Returns `None` unless it is an entire stored object.
    pub fn from_value(value: &Value) -> Option<&Self> {
        value.downcast_object_ref::<Self>()
    }

    pub(crate) fn same_content(&self, fields: &Packed) -> bool {
        *self.fields == *fields
    }

    pub(crate) fn moved_to(&self, source: Option<SourceLocation>) {
        *self.source.write() = source.map(Box::new);
    }
}

impl minijinja::value::Object for Object {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        self.fields.at(&[key.as_str()?])
    }

    fn get_value_by_str(self: &Arc<Self>, key: &str) -> Option<Value> {
        self.fields.at(&[key])
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        let pairs = |root: Node| Enumerator::KeyValueIter(Box::new(root.pairs()));
        self.fields.root().map_or(Enumerator::Empty, pairs)
    }

    fn enumerator_len(self: &Arc<Self>) -> Option<usize> {
        self.fields.root().map(|root| root.len())
    }
}
