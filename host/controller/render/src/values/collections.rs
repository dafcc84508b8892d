//! All collections of a memo, and the units that write to them.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use super::{
    Key, Part, ValueRead,
    collection::{Collection, CollectionId, CollectionPhase, Emitter},
    data::EmittedValue,
};
use crate::unit::Unit;

/// The number of unused collections above which the memo is discarded. Unused collections accumulate only if templates
/// build their names from data.
const MAX_UNUSED: usize = 1024;

#[derive(Clone, Default)]
pub(crate) struct Collections {
    ids: HashMap<Arc<str>, CollectionId, foldhash::fast::RandomState>,
    list: Vec<Collection>,
    access_ids: HashMap<Arc<CollectionAccess>, AccessId>,
    accesses: Vec<Arc<CollectionAccess>>,
    /// The units whose emissions are in the collections, by key.
    writers: HashMap<Arc<str>, EmittingUnit>,
    /// Set while only the changed units of a cached snippet or list are evaluated.
    pub(super) replay: Option<Replay>,
    /// The emissions with which the next render starts, for `emitted_anywhere`.
    pub(crate) assumed: Vec<Emission>,
}

/// One call of `emit`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Emission {
    pub(super) collection: Arc<str>,
    pub(super) key: Arc<Key>,
    pub(super) data: EmittedValue,
}

/// The collections that a unit reads and writes. Thousands of units share one instance, so checking it touches little
/// memory.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct CollectionAccess {
    pub(super) reads: Vec<CollectionId>,
    /// This includes emissions that were discarded, because they too are an error after a read.
    pub(super) writes: Vec<CollectionId>,
}

/// The index of an interned [`CollectionAccess`].
pub(crate) type AccessId = usize;

#[derive(Clone, Default)]
pub(super) struct Replay {
    /// The collections that the replayed units write. They cannot be read during the replay, because their content
    /// depends on which units have run.
    pub(super) writes: BTreeSet<CollectionId>,
    pub(super) reads: BTreeSet<CollectionId>,
    /// Whether a unit tried to read a collection in `writes`.
    pub(super) interrupted: bool,
}

#[derive(Clone)]
struct EmittingUnit {
    emitter: Arc<Emitter>,
    access: Arc<CollectionAccess>,
    emissions: Arc<[Emission]>,
}

// === impl Collections ===

impl Collections {
    /// Returns true if the last render left so many collections unused that they should be discarded.
    pub(crate) fn is_bloated(&self) -> bool {
        let is_unused = |collection: &&Collection| {
            collection.phase != CollectionPhase::Sealed && collection.writers == 0 && collection.values.is_empty()
        };
        self.list.iter().filter(is_unused).count() > MAX_UNUSED
    }

    /// Prepares for a render.
    pub(crate) fn begin(&mut self) {
        for collection in &mut self.list {
            collection.phase = CollectionPhase::Open;
            collection.present = 0;
            collection.changed = Vec::new();
        }
    }

    pub(crate) fn ids(&self) -> std::ops::Range<CollectionId> {
        0..self.list.len()
    }

    pub(super) fn id(&mut self, name: &str) -> CollectionId {
        if let Some(id) = self.ids.get(name) {
            return *id;
        }

        let name: Arc<str> = name.into();
        self.ids.insert(Arc::clone(&name), self.list.len());
        self.list.push(Collection::new(name));
        self.list.len() - 1
    }

    /// Returns the values of a collection, as of the end of the last render.
    pub(crate) fn values(&self, name: &str) -> impl Iterator<Item = &EmittedValue> {
        self.find(name)
            .into_iter()
            .flat_map(|collection| collection.values.values())
    }

    pub(super) fn find(&self, name: &str) -> Option<&Collection> {
        self.ids.get(name).map(|id| &self.list[*id])
    }

    /// Returns the first parts of a collection's keys, as of the end of the last render.
    pub(crate) fn text_keys(&self, name: &str) -> Vec<Arc<str>> {
        let keys = self
            .find(name)
            .into_iter()
            .flat_map(|collection| collection.keys.keys());
        keys.filter_map(|key| match key.0.first()? {
            Part::Text(text) => Some(Arc::clone(text)),
            Part::Number(_) => None,
        })
        .collect()
    }

    pub(super) fn get(&self, id: CollectionId) -> &Collection {
        &self.list[id]
    }

    pub(super) fn get_mut(&mut self, id: CollectionId) -> &mut Collection {
        &mut self.list[id]
    }

    pub(super) fn is_sealed(&self, id: CollectionId) -> bool {
        self.list[id].phase == CollectionPhase::Sealed
    }

    pub(super) fn intern(&mut self, access: CollectionAccess) -> AccessId {
        *self.access_ids.entry(Arc::new(access)).or_insert_with_key(|access| {
            self.accesses.push(Arc::clone(access));
            self.accesses.len() - 1
        })
    }

    pub(super) fn access(&self, id: AccessId) -> &CollectionAccess {
        &self.accesses[id]
    }

    /// Counts cached units as produced by this render. Their emissions are already in the collections.
    pub(super) fn count_present(&mut self, access: AccessId, units: usize) {
        for id in &self.accesses[access].writes {
            self.list[*id].present += units;
        }
    }

    /// Returns the reads whose result changed in this render, for each collection that one of `accesses` reads.
    pub(crate) fn changed_for(&self, accesses: impl Iterator<Item = AccessId>) -> Vec<&[ValueRead]> {
        let ids: BTreeSet<_> = accesses.flat_map(|access| &self.accesses[access].reads).collect();
        ids.into_iter().map(|id| self.list[*id].changed.as_slice()).collect()
    }

    /// Removes the emissions of a unit.
    pub(crate) fn remove(&mut self, unit: &str) {
        if let Some(writer) = self.writers.remove(unit) {
            writer.withdraw(&mut self.list, None);
        }
    }

    /// Replaces the emissions of a unit with those of this version.
    pub(crate) fn update(&mut self, version: &Unit) {
        let unit = version.key();
        let output = &version.output;
        let before = self.writers.remove(unit);
        let access = version
            .access()
            .map(|id| &self.accesses[id])
            .filter(|access| !access.writes.is_empty());
        let now = access.map(|access| {
            let emitter = before
                .as_ref()
                .map(|writer| &writer.emitter)
                .filter(|emitter| emitter.precedence == output.precedence);
            let new = || {
                Arc::new(Emitter {
                    precedence: output.precedence.clone(),
                    unit: Arc::clone(unit),
                })
            };
            let access = Arc::clone(access);
            let emissions = Arc::clone(&output.emissions);
            EmittingUnit {
                emitter: emitter.map_or_else(new, Arc::clone),
                access,
                emissions,
            }
        });
        if let Some(before) = &before {
            before.withdraw(&mut self.list, now.as_ref());
        }
        if let Some(now) = now {
            now.contribute(&mut self.list, before.as_ref());
            self.writers.insert(Arc::clone(unit), now);
        }
    }

    /// Reduces a collection to what this render has emitted so far. `top_level` are the emissions from outside of units.
    pub(crate) fn settle<'a>(
        &mut self,
        id: CollectionId,
        top_level: impl Iterator<Item = &'a Emission> + Clone,
        mut is_present: impl FnMut(&str) -> bool,
    ) {
        let Self { list, writers, .. } = self;
        if list[id].phase == CollectionPhase::Sealed {
            return;
        }
        if list[id].present != list[id].writers {
            writers.retain(|unit, writer| {
                let stays = !writer.access.writes.contains(&id) || is_present(unit);
                if !stays {
                    writer.withdraw(list, None);
                }
                stays
            });
        }
        let collection = &mut list[id];
        debug_assert_eq!(
            collection.present, collection.writers,
            "every writer of `{}` is counted",
            collection.name
        );
        let name = Arc::clone(&collection.name);
        collection.set_top_level(top_level.filter(|emission| emission.collection == name));
        collection.commit(id);
        collection.phase = CollectionPhase::Settled;
    }
}

// === impl Replay ===

impl Replay {
    pub(super) fn add(&mut self, access: &CollectionAccess) {
        self.reads.extend(&access.reads);
        self.writes.extend(&access.writes);
    }

    /// Returns true if no unit reads what another one emits, and the emissions of the last render are still in place.
    pub(super) fn is_order_irrelevant(&self, collections: &Collections) -> bool {
        self.writes
            .iter()
            .all(|id| collections.get(*id).phase == CollectionPhase::Open && !self.reads.contains(id))
    }
}

// === impl EmittingUnit ===

impl EmittingUnit {
    /// Adds the unit's emissions. Skips collections to which its `previous` version emitted the same values.
    fn contribute(&self, list: &mut [Collection], previous: Option<&Self>) {
        for id in &self.access.writes {
            let name = Arc::clone(&list[*id].name);
            if !previous.is_some_and(|previous| self.writes_like(previous, *id, &name)) {
                list[*id].writers += 1;
                list[*id].insert(Some(&self.emitter), self.collection_emissions(&name));
            }
        }
    }

    /// Removes the unit's emissions. Skips collections to which its `next` version emits the same values.
    fn withdraw(&self, list: &mut [Collection], next: Option<&Self>) {
        for id in &self.access.writes {
            let name = Arc::clone(&list[*id].name);
            if !next.is_some_and(|next| self.writes_like(next, *id, &name)) {
                list[*id].writers -= 1;
                list[*id].remove(Some(&self.emitter), self.collection_emissions(&name));
            }
        }
    }

    fn writes_like(&self, other: &Self, id: CollectionId, name: &str) -> bool {
        other.emitter == self.emitter
            && other.access.writes.contains(&id)
            && other.collection_emissions(name).eq(self.collection_emissions(name))
    }

    fn collection_emissions(&self, collection: &str) -> impl Iterator<Item = &Emission> {
        self.emissions
            .iter()
            .filter(move |emission| *emission.collection == *collection)
    }
}
