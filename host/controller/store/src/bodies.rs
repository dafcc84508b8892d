//! Fetches and caches the bodies of objects with `store: on-demand` when a template reads them.

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
    sync::Arc,
};

use haptic_model::ObjectRef;
use parking_lot::Mutex;
use serde_json::Value;
use thiserror::Error;

use crate::{Interner, Object, WatchedResource};

/// A blocking reader of complete objects. Renders run on blocking threads.
pub trait BodyReader: Send + Sync + fmt::Debug {
    /// Returns the latest version of the object, or `None` if it no longer exists.
    ///
    /// # Errors
    ///
    /// Fails if the object cannot be read. This fails the render and is never treated as "not found".
    fn read(&self, resource: &WatchedResource, object: &ObjectRef) -> Result<Option<Value>, UnreadableBody>;
}

/// The reason why an object could not be read, and how to fix it.
#[derive(Debug, Error)]
#[error("{0}")]
pub struct UnreadableBody(pub String);

/// An LRU cache of up to [`CAPACITY`] complete objects, so that the units of one change do not repeat requests.
#[derive(Debug)]
pub(crate) struct BodyCache {
    reader: Arc<dyn BodyReader>,
    specs: BTreeMap<Arc<str>, WatchedResource>,
    cache: Mutex<Lru>,
}

/// The cache size. A larger cache would defeat the purpose of `on-demand`.
const CAPACITY: usize = 256;

#[derive(Debug, Default)]
struct Lru {
    /// The objects by serial, each with the tick of its last use.
    objects: HashMap<u64, (u64, Arc<Object>)>,
    tick: u64,
}

// === impl BodyCache ===

impl BodyCache {
    pub(crate) fn new(reader: Arc<dyn BodyReader>, resources: impl Iterator<Item = WatchedResource>) -> Self {
        let specs = resources.map(|spec| (Arc::clone(&spec.name), spec)).collect();
        Self {
            reader,
            specs,
            cache: Mutex::default(),
        }
    }

    /// Returns the complete object for a metadata-only entry. The result may be newer than the entry. In that case a
    /// watch event is on its way and will trigger another render.
    pub(crate) fn load(&self, resource: &str, metadata: &Object) -> Result<Option<Arc<Object>>, UnreadableBody> {
        if let Some(object) = self.cache.lock().get(metadata.serial()) {
            return Ok(Some(object));
        }
        let spec = self
            .specs
            .get(resource)
            .ok_or_else(|| UnreadableBody("the object does not belong to a watched resource".to_owned()))?;
        let Some(mut value) = self.reader.read(spec, metadata.reference())? else {
            return Ok(None);
        };
        let version = value.pointer("/metadata/resourceVersion").and_then(Value::as_str);
        let is_same_version = version == metadata.partial_version();
        spec.prune(&mut value);
        if !value.is_object() {
            return Err(UnreadableBody("the response is not a JSON object".to_owned()));
        }
        let fields = Interner::default().pack(&value);
        let object = Arc::new(Object::new(
            metadata.reference().clone(),
            metadata.serial(),
            None,
            fields,
        ));
        if is_same_version {
            self.cache.lock().put(metadata.serial(), Arc::clone(&object));
        }
        Ok(Some(object))
    }
}

// === impl Lru ===

impl Lru {
    fn get(&mut self, serial: u64) -> Option<Arc<Object>> {
        self.tick += 1;
        let (used, object) = self.objects.get_mut(&serial)?;
        *used = self.tick;
        Some(Arc::clone(object))
    }

    fn put(&mut self, serial: u64, object: Arc<Object>) {
        if self.objects.len() >= CAPACITY
            && let Some(oldest) = self
                .objects
                .iter()
                .min_by_key(|(_, (used, _))| *used)
                .map(|(serial, _)| *serial)
        {
            self.objects.remove(&oldest);
        }
        self.objects.insert(serial, (self.tick, object));
    }
}

#[cfg(test)]
mod tests;
