//! Immutable snapshots of the store, and the reads that templates make.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_model::ObjectRef;
use imbl::{OrdMap, ordmap::DiffItem};
use minijinja::Value;
use thiserror::Error;

use crate::{HttpContents, Object, Objects, bodies::BodyCache, http};

/// An immutable state of all watched resources. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    pub(crate) resources: BTreeMap<Arc<str>, Arc<ResourceState>>,
    /// The source of complete objects for on-demand resources.
    pub(crate) bodies: Option<Arc<BodyCache>>,
    pub(crate) http: HttpContents,
}

/// A read that rendered output depends on. `get_single` is tracked as a `Fetch`.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub enum Read {
    List { resource: Arc<str> },
    Fetch { resource: Arc<str>, keys: Box<[Arc<str>]> },
}

/// A fingerprint of a read's result. Two stamps of the same read are equal if and only if it found the same objects
/// with the same content. An empty result also has a stamp.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Stamp(StampKind);

/// The differences between two snapshots.
#[derive(Clone, Debug)]
pub struct Changes {
    /// The sorted changed keys of each resource that differs, or `None` if there are too many to track.
    resources: BTreeMap<Arc<str>, Option<Vec<Key>>>,
}

/// The objects of a resource that have one of several values at a path. It remembers its input state, so that repeating
/// the query only needs to process the changes.
#[derive(Clone, Debug)]
pub struct Selection {
    state: Arc<ResourceState>,
    path: Box<[Box<str>]>,
    wanted: Vec<Value>,
    presence: Vec<Presence>,
    selected: Objects,
}

/// A further condition of a [`Selection`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Presence {
    /// The object has a value at this path that is not empty.
    Set(Vec<Arc<str>>),
    Unset(Vec<Arc<str>>),
}

/// With more changed keys than this, the whole resource counts as changed.
pub(crate) const MAX_CHANGED_KEYS: usize = 1024;

/// A failed read, which is never treated as an empty result.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ReadError {
    #[error("no watched resource is named `{resource}`; available resources: {known}")]
    UnknownResource { resource: String, known: String },
    #[error("reading `{resource}` needs at least one key; use list() for all objects")]
    NoKeys { resource: String },
    #[error("reading `{resource}` with {given} keys, but its index has {arity}")]
    TooManyKeys {
        resource: String,
        given: usize,
        arity: usize,
    },
    #[error(
        "{count} objects of `{resource}` match {keys}, such as {first} and {second}; get_single() needs at most one"
    )]
    SeveralMatches {
        resource: String,
        keys: String,
        count: usize,
        first: String,
        second: String,
    },
    #[error("failed to read {object} of `{resource}` (store: on-demand): {reason}")]
    Unreadable {
        resource: String,
        object: String,
        reason: String,
    },
}

/// The sort key of an object: its index values, then its namespace and name. Components are compared individually, so a
/// value that contains a separator cannot be mistaken for two.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key(Arc<[Arc<str>]>);

/// An immutable state of one resource.
#[derive(Clone, Debug)]
pub(crate) struct ResourceState {
    pub(crate) arity: usize,
    /// Whether objects may be metadata-only.
    pub(crate) on_demand: bool,
    /// A process-wide unique number that changes whenever an object is added, changed or removed.
    pub(crate) revision: u64,
    pub(crate) objects: OrdMap<Key, Arc<Object>>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum StampKind {
    Unknown,
    Revision(u64),
    Serials(Box<[u64]>),
}

// === impl Stamp ===

impl Stamp {
    /// Returns true if the read found nothing.
    pub fn is_empty_result(&self) -> bool {
        matches!(&self.0, StampKind::Serials(serials) if serials.is_empty())
    }
}

// === impl Changes ===

impl Changes {
    /// Returns true if the result of `read` may have changed. There are no false negatives.
    pub fn may_affect(&self, read: &Read) -> bool {
        match (self.resources.get(read.resource()), read) {
            (None, _) => false,
            (Some(None), _) | (Some(Some(_)), Read::List { .. }) => true,
            (Some(Some(changed)), Read::Fetch { keys, .. }) => {
                let first = changed.partition_point(|key| *key.0 < **keys);
                changed.get(first).is_some_and(|key| key.starts_with(keys))
            }
        }
    }

    /// Returns true if nothing changed.
    pub fn is_empty(&self) -> bool {
        self.resources.is_empty()
    }

    /// Returns each changed resource with the keys of its changed objects, or `None` if there are too many to track.
    pub fn by_resource(&self) -> impl Iterator<Item = (&Arc<str>, Option<impl Iterator<Item = &[Arc<str>]>>)> {
        self.resources.iter().map(|(resource, keys)| {
            let components = keys.as_ref().map(|keys| keys.iter().map(Key::components));
            (resource, components)
        })
    }
}

// === impl Read ===

impl Read {
    /// Returns the name of the watched resource.
    pub fn resource(&self) -> &Arc<str> {
        match self {
            Self::List { resource } | Self::Fetch { resource, .. } => resource,
        }
    }
}

// === impl Selection ===

impl Selection {
    /// Returns the objects in the order of [`Snapshot::list`].
    pub fn objects(&self) -> &Objects {
        &self.selected
    }

    fn is_same_query(&self, path: &[&str], wanted: &[Value]) -> bool {
        self.path.iter().map(AsRef::as_ref).eq(path.iter().copied()) && self.wanted == wanted
    }

    /// Adds or removes the object, depending on whether it matches. `path` must be the selection's path.
    fn evaluate(&mut self, path: &[&str], key: &Key, object: &Arc<Object>) {
        let holds = |presence: &Presence| {
            let (Presence::Set(path) | Presence::Unset(path)) = presence;
            let path: Vec<&str> = path.iter().map(AsRef::as_ref).collect();
            object.at(&path).is_some_and(|value| value.is_true()) == matches!(presence, Presence::Set(_))
        };
        // `none` selects the objects that lack the field.
        if self.wanted.contains(&object.at(path).unwrap_or(Value::from(()))) && self.presence.iter().all(holds) {
            self.selected.0.insert(key.clone(), Arc::clone(object));
        } else {
            self.selected.0.remove(key);
        }
    }
}

// === impl Snapshot ===

impl Snapshot {
    /// Returns the sorted names of all watched resources.
    pub fn resources(&self) -> impl Iterator<Item = &Arc<str>> {
        self.resources.keys()
    }

    /// Diffs against an earlier snapshot. The cost is proportional to the changes, because unchanged parts are shared.
    pub fn changes_since(&self, earlier: &Self) -> Changes {
        let mut resources = BTreeMap::new();
        for (name, state) in &self.resources {
            let keys = match earlier.resources.get(name) {
                Some(before) if before.revision == state.revision => continue,
                Some(before) => state.keys_changed_since(before),
                None => None,
            };
            resources.insert(Arc::clone(name), keys);
        }
        if !self.http.is_same(&earlier.http) {
            resources.insert(http::RESOURCE.into(), self.http.keys_changed_since(&earlier.http));
        }
        Changes { resources }
    }

    /// Returns the objects that have left a resource, or moved to another index key, since an earlier snapshot.
    pub fn removed_since(&self, earlier: &Self) -> Vec<ObjectRef> {
        let mut removed = Vec::new();
        for (name, state) in &self.resources {
            let before = earlier
                .resources
                .get(name)
                .filter(|before| before.revision != state.revision);
            for difference in before
                .into_iter()
                .flat_map(|before| before.objects.diff(&state.objects))
            {
                if let DiffItem::Remove(_, object) = difference {
                    removed.push(object.reference().clone());
                }
            }
        }
        removed
    }

    /// Returns the namespaces in which an object differs from an earlier snapshot. Cluster-scoped objects have the empty
    /// one.
    pub fn changed_namespaces(&self, earlier: &Self) -> BTreeSet<Arc<str>> {
        let mut namespaces = BTreeSet::new();
        for (name, state) in &self.resources {
            let before = earlier
                .resources
                .get(name)
                .filter(|before| before.revision != state.revision);
            for difference in before
                .into_iter()
                .flat_map(|before| before.objects.diff(&state.objects))
            {
                let (DiffItem::Add(key, _) | DiffItem::Remove(key, _) | DiffItem::Update { new: (key, _), .. }) =
                    difference;
                namespaces.insert(Arc::clone(key.namespace()));
            }
        }
        namespaces
    }

    /// Returns this snapshot with all objects of some namespaces as they are in `other`, a snapshot of the same store.
    #[must_use]
    pub fn with_namespaces_from(&self, other: &Self, is_wanted: impl Fn(&str) -> bool) -> Self {
        let mut mixed = self.clone();
        for (name, state) in &mut mixed.resources {
            let Some(theirs) = other
                .resources
                .get(name)
                .filter(|resource| resource.revision != state.revision)
            else {
                continue;
            };
            let mut objects = state.objects.clone();
            let mut has_own = false;
            let mut has_theirs = false;
            for difference in state.objects.diff(&theirs.objects) {
                let (key, object) = match difference {
                    DiffItem::Add(key, object) | DiffItem::Update { new: (key, object), .. } => (key, Some(object)),
                    DiffItem::Remove(key, _) => (key, None),
                };
                if !is_wanted(key.namespace()) {
                    has_own = true;
                    continue;
                }
                has_theirs = true;
                match object {
                    Some(object) => objects.insert(key.clone(), Arc::clone(object)),
                    None => objects.remove(key),
                };
            }
            // A state keeps its revision where possible, so that the readers of its list stay cached.
            if !has_own {
                *state = Arc::clone(theirs);
            } else if has_theirs {
                let arity = state.arity;
                let on_demand = state.on_demand;
                *state = Arc::new(ResourceState {
                    arity,
                    on_demand,
                    revision: crate::store::next(),
                    objects,
                });
            }
        }
        mixed
    }

    /// Returns the objects of a resource that `other` lacks or has in another version. The cost follows the changes.
    pub fn changed_objects(&self, other: &Self, resource: &str) -> Vec<Arc<Object>> {
        let (Some(ours), Some(theirs)) = (self.resources.get(resource), other.resources.get(resource)) else {
            return self.objects_by_resource(resource).cloned().collect();
        };
        let changed = theirs
            .objects
            .diff(&ours.objects)
            .filter_map(|difference| match difference {
                DiffItem::Add(_, object) | DiffItem::Update { new: (_, object), .. } => Some(Arc::clone(object)),
                DiffItem::Remove(..) => None,
            });
        changed.collect()
    }

    /// Returns the number of components in the resource's index key, or `None` for an unknown resource.
    pub fn arity(&self, resource: &str) -> Option<usize> {
        self.resources.get(resource).map(|state| state.arity)
    }

    /// Returns the number of objects of a resource.
    pub fn count(&self, resource: &str) -> usize {
        self.resources.get(resource).map_or(0, |state| state.objects.len())
    }

    /// Returns the memory use of a resource's objects. See [`Object::bytes`].
    pub fn bytes(&self, resource: &str) -> usize {
        self.resources
            .get(resource)
            .map_or(0, |state| state.objects.values().map(|object| object.bytes()).sum())
    }

    /// Returns the total number of objects.
    pub fn len(&self) -> usize {
        self.resources.values().map(|state| state.objects.len()).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the stored objects of a kind across all resources. Unlike template reads it never fetches or blocks, so
    /// on-demand objects are metadata-only.
    pub fn objects_by_kind(&self, kind: &str) -> impl Iterator<Item = &Arc<Object>> {
        // All objects of a resource have the same kind, so the first mismatch ends the scan.
        let is_wanted = move |object: &&Arc<Object>| &*object.reference().kind == kind;
        self.resources
            .values()
            .flat_map(move |state| state.objects.values().take_while(is_wanted))
    }

    /// Returns the objects of a resource as they are stored, without fetching any.
    pub fn objects_by_resource(&self, resource: &str) -> impl Iterator<Item = &Arc<Object>> {
        self.resources
            .get(resource)
            .into_iter()
            .flat_map(|state| state.objects.values())
    }

    /// Returns all objects, sorted by index key, namespace and name.
    pub fn list(&self, resource: &str) -> Result<Arc<[Arc<Object>]>, ReadError> {
        Ok(self.objects(resource)?.iter().cloned().collect())
    }

    /// Returns all objects, without visiting them unless they are fetched on demand.
    pub fn objects(&self, resource: &str) -> Result<Objects, ReadError> {
        let state = self.state(resource)?;
        if !state.on_demand {
            return Ok(Objects(state.objects.clone()));
        }
        let mut objects = OrdMap::new();
        for (key, object) in &state.objects {
            objects.extend(self.full_object(resource, object)?.map(|object| (key.clone(), object)));
        }
        Ok(Objects(objects))
    }

    /// Selects the objects that have one of the `wanted` values at `path`. If `earlier` is a previous result of the
    /// same query on this resource, only the changed objects are evaluated.
    pub fn select(
        &self,
        resource: &str,
        path: &[&str],
        wanted: &[Value],
        presence: &[Presence],
        earlier: Option<&Selection>,
    ) -> Result<Selection, ReadError> {
        let state = self.shared_state(resource)?;
        let earlier = earlier
            .filter(|earlier| !state.on_demand && earlier.is_same_query(path, wanted) && earlier.presence == presence);
        let mut selection = Selection {
            state: Arc::clone(state),
            path: path.iter().map(|name| Box::from(*name)).collect(),
            wanted: wanted.to_vec(),
            presence: presence.to_vec(),
            selected: earlier.map_or_default(|earlier| earlier.selected.clone()),
        };
        let Some(earlier) = earlier else {
            for (key, object) in &state.objects {
                if let Some(full_object) = self.full_object(resource, object)? {
                    selection.evaluate(path, key, &full_object);
                }
            }
            return Ok(selection);
        };
        if earlier.state.revision != state.revision {
            for difference in earlier.state.objects.diff(&state.objects) {
                match difference {
                    DiffItem::Add(key, object) | DiffItem::Update { new: (key, object), .. } => {
                        selection.evaluate(path, key, object);
                    }
                    DiffItem::Remove(key, _) => drop(selection.selected.0.remove(key)),
                }
            }
        }
        Ok(selection)
    }

    /// Returns the objects whose index key starts with `keys`, sorted by index key, namespace and name.
    pub fn fetch<K: AsRef<str>>(&self, resource: &str, keys: &[K]) -> Result<Vec<Arc<Object>>, ReadError> {
        let state = self.state(resource)?;
        if keys.is_empty() {
            return Err(ReadError::NoKeys {
                resource: resource.to_owned(),
            });
        }
        if keys.len() > state.arity {
            let given = keys.len();
            let arity = state.arity;
            return Err(ReadError::TooManyKeys {
                resource: resource.to_owned(),
                given,
                arity,
            });
        }
        state
            .find(keys)
            .filter_map(|object| self.full_object(resource, object).transpose())
            .collect()
    }

    /// Returns the only object whose index key starts with `keys`. Fails if there are several.
    pub fn get_single<K: AsRef<str>>(&self, resource: &str, keys: &[K]) -> Result<Option<Arc<Object>>, ReadError> {
        let mut found = self.fetch(resource, keys)?;
        if let [first, second, ..] = found.as_slice() {
            return Err(ReadError::SeveralMatches {
                resource: resource.to_owned(),
                keys: haptic_util::join(keys.iter().map(|key| format!("`{}`", key.as_ref())), ", "),
                count: found.len(),
                first: first.reference().to_string(),
                second: second.reference().to_string(),
            });
        }
        Ok(found.pop())
    }

    /// Returns the stamp of a read's result. A `Fetch` costs one lookup, and a `List` is free.
    pub fn stamp(&self, read: &Read) -> Stamp {
        if let Some(key) = read.http_key() {
            return Stamp(StampKind::Serials(self.http.serial(key).into_iter().collect()));
        }
        let (Read::List { resource } | Read::Fetch { resource, .. }) = read;
        let Some(state) = self.resources.get(resource) else {
            return Stamp(StampKind::Unknown);
        };
        Stamp(match read {
            Read::List { .. } => StampKind::Revision(state.revision),
            Read::Fetch { keys, .. } => StampKind::Serials(state.find(keys).map(|object| object.serial()).collect()),
        })
    }

    /// Returns the complete object, fetching it if needed. `None` means that it was deleted, which the next snapshot
    /// will reflect.
    fn full_object(&self, resource: &str, object: &Arc<Object>) -> Result<Option<Arc<Object>>, ReadError> {
        if object.partial_version().is_none() {
            return Ok(Some(Arc::clone(object)));
        }
        let unreadable = |reason: String| ReadError::Unreadable {
            resource: resource.to_owned(),
            object: object.reference().to_string(),
            reason,
        };
        let bodies = self
            .bodies
            .as_ref()
            .ok_or_else(|| unreadable("on-demand reads are not available here".to_owned()))?;
        bodies
            .load(resource, object)
            .map_err(|error| unreadable(error.to_string()))
    }

    fn state(&self, resource: &str) -> Result<&ResourceState, ReadError> {
        self.shared_state(resource).map(Arc::as_ref)
    }

    fn shared_state(&self, resource: &str) -> Result<&Arc<ResourceState>, ReadError> {
        self.resources.get(resource).ok_or_else(|| {
            let known: Vec<&str> = self.resources.keys().map(AsRef::as_ref).collect();
            ReadError::UnknownResource {
                resource: resource.to_owned(),
                known: known.join(", "),
            }
        })
    }
}

// === impl ResourceState ===

impl ResourceState {
    pub(crate) fn new(arity: usize, on_demand: bool, revision: u64) -> Self {
        Self {
            arity,
            on_demand,
            revision,
            objects: OrdMap::new(),
        }
    }

    fn keys_changed_since(&self, before: &Self) -> Option<Vec<Key>> {
        let mut keys = Vec::new();
        for difference in before.objects.diff(&self.objects) {
            let (DiffItem::Add(key, _) | DiffItem::Remove(key, _) | DiffItem::Update { new: (key, _), .. }) =
                difference;
            if keys.len() == MAX_CHANGED_KEYS {
                return None;
            }
            keys.push(key.clone());
        }
        Some(keys)
    }

    fn find<'s, K: AsRef<str>>(&'s self, keys: &'s [K]) -> impl Iterator<Item = &'s Arc<Object>> + 's {
        let from = Key(keys.iter().map(|key| key.as_ref().into()).collect());
        self.objects
            .range(from..)
            .take_while(move |(key, _)| key.starts_with(keys))
            .map(|(_, object)| object)
    }
}

// === impl Key ===

impl Key {
    pub(crate) fn new(components: impl IntoIterator<Item = Arc<str>>, namespace: Arc<str>, name: Arc<str>) -> Self {
        Self(components.into_iter().chain([namespace, name]).collect())
    }

    fn namespace(&self) -> &Arc<str> {
        &self.0[self.0.len() - 2]
    }

    fn components(&self) -> &[Arc<str>] {
        &self.0[..self.0.len() - 2]
    }

    fn starts_with<K: AsRef<str>>(&self, keys: &[K]) -> bool {
        keys.len() <= self.components().len() && self.0.iter().zip(keys).all(|(a, b)| **a == *b.as_ref())
    }
}
