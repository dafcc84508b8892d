//! Tracks the objects that one list and watch has delivered, so that they survive API errors. The receiver owns the
//! objects, and this cache keeps only enough to detect changes.

use std::{collections::HashMap, sync::Arc};

use haptic_model::Digest;
use haptic_store::{RawChange, RawKey, RawObject, api_group};

use crate::{
    ApiError, Effect, ResourceVersion,
    decode::{Decoder, Event, MalformedResponse},
};

/// The digests of the delivered objects, and the last seen resource version.
#[derive(Default)]
pub(crate) struct WatchCache {
    objects: HashMap<ObjectKey, Delivered>,
    version: ResourceVersion,
}

/// A list that is being received. It has no effect until it is complete.
#[derive(Default)]
pub(crate) struct PendingList(HashMap<ObjectKey, ListedObject>);

/// The last delivered state of one object.
struct Delivered {
    api_version: Arc<str>,
    kind: Arc<str>,
    content: Digest,
}

struct ListedObject {
    delivered: Delivered,
    /// `None` if the object is unchanged.
    new: Option<Arc<RawObject>>,
}

/// A watch event that has been decoded but not yet applied.
#[derive(Debug)]
pub(crate) enum WatchEvent {
    Upsert(Arc<RawObject>),
    Delete(RawKey, ResourceVersion),
    Advance(ResourceVersion),
}

pub(crate) type Changes = Vec<(RawChange, Effect)>;

/// Namespace and name.
type ObjectKey = (Arc<str>, Arc<str>);

// === impl WatchCache ===

impl WatchCache {
    pub(crate) fn version(&self) -> &ResourceVersion {
        &self.version
    }

    /// Replaces the cache with a complete list and returns the differences.
    pub(crate) fn replace(&mut self, listing: PendingList, version: &ResourceVersion) -> Changes {
        let mut changes = Vec::new();
        let mut upserts = Vec::new();
        let mut before = std::mem::take(&mut self.objects);
        for (identity, ListedObject { delivered, new }) in listing.0 {
            let old = before.remove(&identity);
            // The store treats the same name in another API group as a different object.
            if let Some(old) = old.as_ref().filter(|old| !old.has_same_group_kind(&delivered)) {
                changes.push(delete(old.key(&identity)));
            }
            if let Some(new) = new {
                let effect = if old.is_some() { Effect::Changed } else { Effect::Added };
                upserts.push((RawChange::Upsert(new), effect));
            }
            self.objects.insert(identity, delivered);
        }
        changes.extend(before.iter().map(|(identity, gone)| delete(gone.key(identity))));
        changes.append(&mut upserts);
        self.version.advance(version);
        changes
    }

    /// Rejects a list that is older than the cache.
    pub(crate) fn check_list_version(&self, listed: &ResourceVersion) -> Result<(), ApiError> {
        if listed.is_older_than(&self.version) {
            return Err(ApiError::StaleList {
                listed: listed.clone(),
                last_seen: self.version.clone(),
            });
        }
        Ok(())
    }

    /// Forgets the resource version, so that the next complete list is accepted. The objects stay cached until then.
    pub(crate) fn forget_version(&mut self) {
        self.version = ResourceVersion::unknown();
    }

    /// Applies events in order and returns the changes. Skips events that change nothing, and events older than the
    /// cache, which come from a lagging server.
    pub(crate) fn apply_events(&mut self, events: Vec<WatchEvent>) -> Changes {
        let mut changes = Vec::new();
        for event in events {
            let version = event.version();
            if version.is_older_than(&self.version) {
                continue;
            }
            self.version.advance(&version);
            match event {
                WatchEvent::Upsert(object) => changes.extend(self.upsert(object)),
                WatchEvent::Delete(key, _) => changes.extend(self.delete(key)),
                WatchEvent::Advance(_) => {}
            }
        }
        changes
    }

    /// Removes all objects, because the resource is no longer served.
    pub(crate) fn clear(&mut self) -> Changes {
        self.objects
            .drain()
            .map(|(identity, object)| delete(object.key(&identity)))
            .collect()
    }

    fn upsert(&mut self, object: Arc<RawObject>) -> Option<(RawChange, Effect)> {
        let identity = identity(&object);
        let delivered = Delivered::new(&object);
        let effect = match self.objects.get(&identity) {
            Some(cache) if cache.content == delivered.content => return None,
            Some(_) => Effect::Changed,
            None => Effect::Added,
        };
        self.objects.insert(identity, delivered);
        Some((RawChange::Upsert(object), effect))
    }

    fn delete(&mut self, key: RawKey) -> Option<(RawChange, Effect)> {
        let identity = (Arc::clone(&key.namespace), Arc::clone(&key.name));
        self.objects.remove(&identity).map(|_| delete(key))
    }
}

// === impl PendingList ===

impl PendingList {
    /// Adds an object. It is not a change if the cache has the same content.
    pub(crate) fn add(&mut self, object: RawObject, cache: &WatchCache) {
        let identity = identity(&object);
        let delivered = Delivered::new(&object);
        let is_cached = cache
            .objects
            .get(&identity)
            .is_some_and(|old| old.content == delivered.content);
        let new = (!is_cached).then(|| Arc::new(object));
        self.0.insert(identity, ListedObject { delivered, new });
    }

    /// Removes an object that was deleted while the list was streaming.
    pub(crate) fn remove(&mut self, key: &RawKey) {
        self.0.remove(&(Arc::clone(&key.namespace), Arc::clone(&key.name)));
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }
}

// === impl Delivered ===

impl Delivered {
    fn new(object: &RawObject) -> Self {
        let api_version = Arc::clone(&object.api_version);
        let kind = Arc::clone(&object.kind);
        Self {
            api_version,
            kind,
            content: object.content(),
        }
    }

    fn group(&self) -> &str {
        api_group(&self.api_version)
    }

    fn has_same_group_kind(&self, other: &Self) -> bool {
        self.group() == other.group() && self.kind == other.kind
    }

    fn key(&self, (namespace, name): &ObjectKey) -> RawKey {
        RawKey {
            group: self.group().into(),
            kind: Arc::clone(&self.kind),
            namespace: Arc::clone(namespace),
            name: Arc::clone(name),
        }
    }
}

// === impl WatchEvent ===

impl WatchEvent {
    fn version(&self) -> ResourceVersion {
        match self {
            Self::Upsert(object) => object.resource_version().into(),
            Self::Delete(_, version) | Self::Advance(version) => version.clone(),
        }
    }

    pub(crate) fn read(event: Event, decoder: &mut Decoder) -> Result<Self, ApiError> {
        let require_version = |version: ResourceVersion| {
            if version.is_unknown() {
                Err(MalformedResponse::MissingVersion)
            } else {
                Ok(version)
            }
        };
        Ok(match event {
            Event::Upsert(object) => {
                require_version(object.version())?;
                Self::Upsert(Arc::new(decoder.object(object)?))
            }
            Event::Delete(object) => Self::Delete(decoder.key(&object)?, require_version(object.version())?),
            Event::Bookmark { version, .. } => Self::Advance(require_version(version)?),
            Event::Error(status) => return Err(ApiError::Rejected(status.into())),
        })
    }
}

fn identity(object: &RawObject) -> ObjectKey {
    (Arc::clone(&object.namespace), Arc::clone(&object.name))
}

fn delete(key: RawKey) -> (RawChange, Effect) {
    (RawChange::Delete(key), Effect::Removed)
}

#[cfg(test)]
mod tests;
