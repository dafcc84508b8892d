//! Tracks how units and snippets use collections, and decides whether their cached output is still valid.
//!
//! Reusing an output has the same effects as rendering it: its emissions are kept, and the collections that it read are
//! sealed. Checking an output only settles those collections, because the unit may no longer read them. An output that
//! would emit into a sealed collection is never reused, so that `emit` reports the error with its template line.
//!
//! A *replay* reuses a cached snippet or list, and evaluates only its changed units.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Collections, Emission,
    collection::{CollectionId, CollectionPhase},
    collections::{AccessId, CollectionAccess, Replay},
    emitted_after_read,
    key::PrefixHash,
};
use crate::{failure::Cause, records::UnitOutput, session::Session, unit::Unit};

/// A call of `collected`, `collected_keys` or `contested`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ValueRead {
    pub(super) collection: CollectionId,
    pub(super) view: CollectionView,
    pub(super) prefix: PrefixHash,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum CollectionView {
    Values,
    Keys,
    Contested,
}

/// The use of collections by a running unit or snippet.
#[derive(Default)]
pub(crate) struct ValueUse {
    /// The reads, each with the version of its result.
    reads: BTreeMap<ValueRead, u64>,
    writes: BTreeSet<CollectionId>,
    /// The collections with emissions that a failure of the unit or of an open `try_part` would discard.
    tentative: BTreeSet<CollectionId>,
    /// The number of the snippet's units for each set of read and written collections.
    units: BTreeMap<AccessId, usize>,
}

/// The use of collections by a cached unit.
pub(crate) struct UnitValues {
    access: AccessId,
    reads: Box<[(ValueRead, u64)]>,
}

/// The use of collections by a cached snippet and its units.
#[derive(Clone)]
pub(crate) struct SnippetValues {
    /// The reads outside of units.
    own_reads: BTreeMap<ValueRead, u64>,
    reads: BTreeSet<CollectionId>,
    writes: BTreeSet<CollectionId>,
    units: BTreeMap<AccessId, usize>,
}

// === impl ValueUse ===

impl ValueUse {
    pub(super) fn read(&mut self, read: ValueRead, version: u64) {
        self.reads.insert(read, version);
    }

    pub(super) fn write(&mut self, id: CollectionId, tentative: bool) {
        self.writes.insert(id);
        if tentative {
            self.tentative.insert(id);
        }
    }

    pub(super) fn has_read(&self, id: CollectionId) -> bool {
        let first = ValueRead {
            collection: id,
            view: CollectionView::Values,
            prefix: PrefixHash::default(),
        };
        self.reads
            .range(first..)
            .next()
            .is_some_and(|(read, _)| read.collection == id)
    }

    pub(super) fn is_tentative(&self, id: CollectionId) -> bool {
        self.tentative.contains(&id)
    }

    /// Marks the emissions so far as final, when the outermost `try_part` outside of units ends.
    pub(crate) fn confirm(&mut self) {
        self.tentative.clear();
    }

    /// Adds the reads and writes of another attempt to render the same unit.
    pub(crate) fn merge(&mut self, mut other: Self) {
        self.reads.append(&mut other.reads);
        self.writes.append(&mut other.writes);
    }

    /// Converts the reads and writes into the form that is cached with a unit. With `KeepLast`, `output` may have
    /// emissions from an earlier render.
    pub(crate) fn into_unit(mut self, output: &UnitOutput, collections: &mut Collections) -> Option<UnitValues> {
        self.writes.extend(
            output
                .emissions
                .iter()
                .map(|emission| collections.id(&emission.collection)),
        );
        if self.reads.is_empty() && self.writes.is_empty() {
            return None;
        }
        let mut reads: Vec<_> = self.reads.keys().map(|read| read.collection).collect();
        reads.dedup();
        let access = collections.intern(CollectionAccess {
            reads,
            writes: self.writes.into_iter().collect(),
        });
        Some(UnitValues {
            access,
            reads: self.reads.into_iter().collect(),
        })
    }

    pub(crate) fn into_snippet(self, collections: &Collections) -> SnippetValues {
        let Self {
            reads: own_reads,
            mut writes,
            units,
            ..
        } = self;
        let mut reads: BTreeSet<_> = own_reads.keys().map(|read| read.collection).collect();
        for access in units.keys().map(|id| collections.access(*id)) {
            reads.extend(&access.reads);
            writes.extend(&access.writes);
        }
        SnippetValues {
            own_reads,
            reads,
            writes,
            units,
        }
    }
}

// === impl UnitValues ===

impl UnitValues {
    pub(crate) fn reads(&self) -> impl Iterator<Item = &ValueRead> {
        self.reads.iter().map(|(read, _)| read)
    }

    /// Returns an identifier of the set of collections that the unit reads and writes.
    pub(crate) fn access(&self) -> AccessId {
        self.access
    }
}

// === impl Session ===

impl Session {
    fn settle(&mut self, id: CollectionId) {
        let top_level = self
            .frames
            .iter()
            .filter(|frame| !frame.is_unit)
            .flat_map(|frame| &frame.records.emissions);
        self.memo.settle(id, top_level);
    }

    fn seal(&mut self, id: CollectionId) {
        if !self.memo.values.is_sealed(id) {
            self.settle(id);
            self.memo.values.get_mut(id).phase = CollectionPhase::Sealed;
        }
    }

    /// Makes a collection ready for a template's read. During a replay, sealing waits until the replay succeeds.
    pub(super) fn open_for_reading(&mut self, id: CollectionId) -> Result<(), Cause> {
        match &mut self.memo.values.replay {
            None => self.seal(id),
            Some(replay) if replay.writes.contains(&id) => {
                replay.interrupted = true;
                return Err(Cause::usage("the snippet must run before this collection can be read"));
            }
            Some(_) => self.settle(id),
        }
        Ok(())
    }

    fn has_version(&mut self, read: &ValueRead, version: u64) -> bool {
        self.settle(read.collection);
        self.memo.values.get(read.collection).version(read) == version
    }

    /// Returns true if the collections do not prevent the reuse of a unit's cached output.
    pub(crate) fn values_allow_recall(&mut self, unit: &Unit) -> bool {
        let Some(UnitValues { access, reads }) = &unit.values else {
            return true;
        };
        let values = &self.memo.values;
        !values.access(*access).writes.iter().any(|id| values.is_sealed(*id))
            && reads.iter().all(|(read, version)| self.has_version(read, *version))
    }

    /// Counts reused units as part of this render, and seals the collections that they read. Their emissions are
    /// already in the collections.
    pub(crate) fn count_values(&mut self, access: AccessId, units: usize) {
        self.memo.values.count_present(access, units);
        *self.frame().values.units.entry(access).or_default() += units;
        for index in 0..self.memo.values.access(access).reads.len() {
            self.seal(self.memo.values.access(access).reads[index]);
        }
    }

    /// Stores the emissions of a unit that was rendered or taken from the cache, and seals the collections that it
    /// read.
    pub(crate) fn add_values(&mut self, unit: &Unit) -> Result<(), Cause> {
        let collections = &self.memo.values;
        if let Some(access) = unit.access().map(|access| collections.access(access))
            && let Some(id) = access
                .writes
                .iter()
                .find(|id| collections.is_sealed(**id) || access.reads.contains(id))
        {
            return Err(emitted_after_read(&collections.get(*id).name));
        }
        self.memo.values.update(unit);
        if let Some(access) = unit.access() {
            self.count_values(access, 1);
        }
        Ok(())
    }

    /// Starts a replay to update a cached list of units in place, and settles the collections that its units read.
    /// Returns false if the list cannot be updated in place.
    pub(crate) fn begin_edit(&mut self, accesses: impl Iterator<Item = AccessId>) -> bool {
        let mut replay = Replay::default();
        accesses.for_each(|access| replay.add(self.memo.values.access(access)));
        if !replay.is_order_irrelevant(&self.memo.values) {
            return false;
        }
        replay.reads.iter().for_each(|id| self.settle(*id));
        self.memo.values.replay = Some(replay);
        true
    }

    /// Adds the reads and writes of a newly evaluated unit to the replay. Returns false if the list can no longer be
    /// updated in place.
    pub(crate) fn extend_replay(&mut self, access: Option<AccessId>) -> bool {
        let values = &mut self.memo.values;
        let Some(mut replay) = values.replay.take() else {
            return false;
        };
        if let Some(access) = access {
            replay.add(values.access(access));
        }
        let continues = replay.is_order_irrelevant(values);
        values.replay = Some(replay);
        continues
    }

    /// Settles the collections that a cached snippet only reads. Returns false if the snippet must run.
    pub(crate) fn settle_reads(&mut self, snippet: &SnippetValues) -> bool {
        if snippet
            .writes
            .iter()
            .any(|id| self.memo.values.get(*id).phase != CollectionPhase::Open)
        {
            return false;
        }
        let mut external = snippet
            .own_reads
            .iter()
            .filter(|(read, _)| !snippet.writes.contains(&read.collection));
        if !external.all(|(read, version)| self.has_version(read, *version)) {
            return false;
        }
        snippet
            .reads
            .difference(&snippet.writes)
            .for_each(|id| self.settle(*id));
        true
    }

    /// Starts the replay of a snippet, or returns false if the snippet must run. `emissions` are those outside of its
    /// units. `is_touched` means that the reads of a unit may have changed.
    pub(crate) fn begin_replay(&mut self, snippet: &SnippetValues, emissions: &[Emission], is_touched: bool) -> bool {
        // A snippet that reads what it emits is replayed only if none of that can have changed.
        let mut internal = snippet.reads.intersection(&snippet.writes);
        if !internal.all(|id| !is_touched && self.stays_unchanged(*id, snippet, emissions)) {
            return false;
        }
        self.memo.values.replay = Some(Replay {
            writes: snippet.writes.clone(),
            ..Replay::default()
        });
        true
    }

    /// Returns true if a collection has the content of the last render once the snippet has repeated its emissions.
    fn stays_unchanged(&self, id: CollectionId, snippet: &SnippetValues, emissions: &[Emission]) -> bool {
        let values = &self.memo.values;
        let writers = snippet
            .units
            .iter()
            .filter(|(access, _)| values.access(**access).writes.contains(&id));
        let top_level = self
            .frames
            .iter()
            .flat_map(|frame| &frame.records.emissions)
            .chain(emissions);
        let collection = values.get(id);
        collection.present + writers.map(|(_, count)| count).sum::<usize>() == collection.writers
            && collection.is_unedited(top_level.filter(|emission| emission.collection == collection.name))
    }

    /// Ends the evaluation of units for a replay. Returns false if a unit read what the snippet emits.
    pub(crate) fn end_replay(&mut self) -> bool {
        self.memo.values.replay.take().is_some_and(|replay| !replay.interrupted)
    }

    /// Counts a replayed snippet's units as part of this render, and seals the collections that it read. Its records
    /// and units must already have been added to the render.
    pub(crate) fn count_replayed_values(&mut self, snippet: &SnippetValues) {
        for (access, units) in &snippet.units {
            self.memo.values.count_present(*access, *units);
        }
        for id in &snippet.reads {
            self.seal(*id);
        }
    }
}
