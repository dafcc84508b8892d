//! Recognises watch events caused by haptic's own status writes. Such an event updates the store but triggers no
//! render.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use haptic_kubernetes::kinds::StatusObject;
use haptic_store::{RawKey, RawObject, api_group};
use parking_lot::Mutex;
use serde::de::IgnoredAny;

/// Number of writes to remember. The event of a forgotten write only causes one redundant render.
const CAPACITY: usize = 16_384;

/// The resource versions that haptic wrote, shared between writers and watchers.
#[derive(Clone, Debug, Default)]
pub struct OwnWrites(Arc<Mutex<WrittenVersions>>);

#[derive(Debug, Default)]
struct WrittenVersions {
    versions: BTreeMap<RawKey, Box<str>>,
    order: VecDeque<RawKey>,
}

// === impl OwnWrites ===

impl OwnWrites {
    /// Records the resource version that the API server returned for a write.
    pub fn record(&self, key: RawKey, resource_version: &str) {
        let mut written = self.0.lock();
        if written.versions.insert(key.clone(), resource_version.into()).is_none() {
            written.order.push_back(key);
        }
        if written.order.len() > CAPACITY
            && let Some(oldest) = written.order.pop_front()
        {
            written.versions.remove(&oldest);
        }
    }

    /// Returns whether this version of the object is one that haptic wrote.
    pub fn contains(&self, object: &RawObject) -> bool {
        let written = self.0.lock();
        // Fast path: most objects are never written, and most controllers write few.
        !written.versions.is_empty()
            && written
                .versions
                .get(&object.key())
                .is_some_and(|version| **version == *object.resource_version())
    }
}

/// Records this version of the object as haptic's own write.
pub(crate) fn record(own_writes: &OwnWrites, object: &StatusObject<IgnoredAny>) {
    let StatusObject {
        api_version,
        kind,
        metadata,
        ..
    } = object;
    let Some(version) = &metadata.resource_version else {
        return;
    };
    let key = RawKey {
        group: api_group(api_version).into(),
        kind: kind.as_str().into(),
        namespace: metadata.namespace.as_deref().unwrap_or_default().into(),
        name: metadata.name.as_deref().unwrap_or_default().into(),
    };
    own_writes.record(key, version);
}

#[cfg(test)]
mod tests;
