//! Memoizes the output of every unit and every hook snippet, together with the reads that it depends on.
//!
//! A snippet whose own reads are unchanged is not run again. Its text, records and units are reused, and only the units
//! whose reads changed are looked up by key and re-evaluated. The cost of a render is therefore proportional to the
//! change.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use haptic_model::{MinorVersion, ObjectRef};
use haptic_store::{Changes, HttpContents, HttpRequest, Presence, Read, ReadError, Selection, Snapshot, Stamp};
use minijinja::Value;

use crate::{
    Inputs, Quarantined,
    assemble::Assembled,
    history::History,
    http::HttpCalls,
    profiles::ProfileInterner,
    readers::number,
    records::UnitOutput,
    snippet::{PreviousResult, SnippetResult},
    unit::{Evaluation, UnitInput},
    values::{Collections, Emission, UnitValues},
};

/// The reads that a unit made, each with the stamp of its result.
pub(crate) type UnitReads = Arc<[(Read, Stamp)]>;

/// The cache that a [`crate::Renderer`] reuses between renders. It affects the output only when a failing unit or
/// certificate is replaced by an earlier version. A clone shares the unit outputs but is otherwise independent.
#[derive(Clone, Default)]
pub struct Memo {
    renderer: u64,
    haproxy: MinorVersion,
    quarantined: Quarantined,
    /// Whether the quarantine is unchanged since the last render.
    same_quarantine: bool,
    units: HashMap<Arc<str>, CachedUnit>,
    /// The snippet and render that last emitted each unit. A unit may be emitted only once per render.
    owners: Owners,
    /// The result of each hook snippet. The next render takes it out of this map.
    snippet_results: HashMap<Arc<str>, SnippetResult>,
    /// The snippets of this render whose units were reused as a whole, without being registered individually.
    replayed: HashSet<Arc<str>, foldhash::fast::RandomState>,
    /// The snippets that lost a unit to another snippet in this render.
    lost_units: HashSet<Arc<str>>,
    /// The last result of `select`, by resource, path and conditions.
    selections: HashMap<(Arc<str>, FieldPath, Vec<Presence>), Selection>,
    /// The sequence number of the current render.
    render: u64,
    /// The snapshot against which the stamps in `units` were last checked.
    snapshot: Option<Arc<Snapshot>>,
    /// The differences between that snapshot and the current one, or `None` if unknown.
    changes: Option<Changes>,
    pub(crate) assembled: Option<Assembled>,
    pub(crate) history: History,
    pub(crate) profiles: ProfileInterner,
    pub(crate) values: Collections,
    pub(crate) http: HttpCalls,
    hits: u64,
    misses: u64,
}

type FieldPath = Vec<Arc<str>>;

/// The capacity of the selection cache. Templates use only a few, unless they build paths from data.
const MAX_SELECTIONS: usize = 64;

#[derive(Clone)]
struct CachedUnit {
    item: u64,
    depends_on_quarantine: bool,
    reads: UnitReads,
    values: Option<UnitValues>,
    output: Arc<UnitOutput>,
}

#[derive(Clone)]
struct Owner {
    /// A unique ID, which detects reuse of a slot.
    id: u64,
    snippet: Arc<str>,
    render: u64,
}

/// A handle to a unit's entry in [`Owners`].
#[derive(Clone, Copy)]
pub(crate) struct OwnerHandle {
    slot: u32,
    id: u64,
}

/// A slab of unit owners. A handle gives direct access without a hash lookup.
#[derive(Clone, Default)]
struct Owners {
    slots: HashMap<Arc<str>, u32>,
    list: Vec<Owner>,
    free: Vec<u32>,
    /// The ID of the newest owner.
    last_id: u64,
}

/// The ID that marks a free slot.
const FREE: u64 = 0;

// === impl Memo ===

impl Memo {
    /// Creates a memo for new templates that keeps the last valid certificates.
    #[must_use]
    pub fn for_successor(&self) -> Self {
        Self { history: self.history.certificates_only(), ..Self::default() }
    }

    /// Creates a memo that renders every unit again, but falls back on the same earlier versions.
    pub(crate) fn without_caches(&self) -> Self {
        let Self { renderer, haproxy, .. } = *self;
        Self { renderer, haproxy, history: self.history.clone(), ..Self::default() }
    }

    /// Returns the numbers of reused and rendered units in the last render.
    pub fn hits_and_misses(&self) -> (u64, u64) {
        (self.hits, self.misses)
    }

    /// Returns the full-key lookups by an object's units that found nothing in the last render.
    pub fn missed_lookups(&self, object: &ObjectRef) -> Vec<Read> {
        let suffix = format!("/{}/{}/{}", object.kind, object.namespace, object.name);
        let Some(snapshot) = &self.snapshot else { return Vec::new() };
        let mut reads: Vec<Read> = Vec::new();
        for (_, unit) in self.units.iter().filter(|(key, _)| key.ends_with(&suffix)) {
            let has_full_key = |read: &&Read| matches!(read, Read::Fetch { resource, keys } if snapshot.arity(resource) == Some(keys.len()));
            let is_empty = |read: &&Read| snapshot.stamp(read).is_empty_result();
            reads.extend(unit.reads.iter().map(|(read, _)| read).filter(has_full_key).filter(is_empty).cloned());
        }
        reads.sort();
        reads.dedup();
        reads
    }

    /// Takes the requests of `http.fetch` for which renders found no entry since the last call.
    pub fn take_missing_http(&mut self) -> Vec<Arc<HttpRequest>> {
        std::mem::take(&mut self.http.missing).into_values().collect()
    }

    /// Returns the fetched content of the last render and the keys that it did not read, or `None` if it failed. This
    /// visits every unit.
    pub fn unread_http(&self) -> Option<(&HttpContents, Vec<Arc<str>>)> {
        let contents = self.snapshot.as_ref()?.http();
        let of_units = self.units.values().flat_map(|unit| unit.reads.iter());
        let of_snippets = self.snippet_results.values().flat_map(|snippet| &snippet.reads);
        let tracked = of_units.chain(of_snippets).filter_map(|(read, _)| read.http_key());
        let read: HashSet<_> = tracked.chain(&self.http.keys).collect();
        let keys = contents.entries().map(|entry| entry.request.key());
        Some((contents, keys.filter(|key| !read.contains(key)).cloned().collect()))
    }

    pub(crate) fn begin(&mut self, renderer: u64, inputs: &Inputs) {
        if self.renderer != renderer || self.haproxy != inputs.haproxy {
            *self = Self { renderer, haproxy: inputs.haproxy, ..self.for_successor() };
        }
        if self.values.is_bloated() {
            *self = self.without_caches();
        }
        self.values.begin();
        self.render += 1;
        self.http.keys.clear();
        self.replayed.clear();
        self.lost_units.clear();
        self.same_quarantine = self.quarantined == inputs.quarantined;
        if !self.same_quarantine {
            let now = &inputs.quarantined;
            self.units.retain(|key, unit| {
                let named = now.units.contains(key) || now.outputs.contains_key(key);
                !(named || unit.depends_on_quarantine || now.contains_any(&unit.output.claims))
            });
            self.quarantined.clone_from(now);
        }
        (self.hits, self.misses) = (0, 0);
        self.changes = self.snapshot.as_ref().map(|earlier| inputs.snapshot.changes_since(earlier));
    }

    /// Evicts entries that this render did not use.
    ///
    /// Every remaining entry must have been checked against this render's snapshot, because the next render considers
    /// only later changes.
    pub(crate) fn end(&mut self, inputs: &Inputs) {
        let render = self.render;
        self.snippet_results.retain(|_, snippet_results| snippet_results.render == render);
        // Every snippet unit has an owner, so equal counts mean that there are no other owners to evict.
        if self.owners.slots.len()
            != self.snippet_results.values().map(|snippet_results| snippet_results.units.len()).sum::<usize>()
        {
            let Self { owners, replayed, units, history, .. } = self;
            owners.retain(|owner| owner.render == render || replayed.contains(&owner.snippet));
            units.retain(|key, _| owners.slots.contains_key(key));
            history.retain_units(|key| owners.slots.contains_key(key));
        }
        self.snapshot = Some(Arc::clone(&inputs.snapshot));
    }

    /// Forces the next render to run every snippet and check every stamp. Called after a failed render, which leaves
    /// entries from several snapshots.
    pub(crate) fn invalidate(&mut self) {
        self.snapshot = None;
    }

    /// Registers `unit` as emitted by `snippet` in this render. Returns `None` if it is already registered.
    pub(crate) fn register(&mut self, unit: &Arc<str>, snippet: &Arc<str>) -> Option<OwnerHandle> {
        match self.owners.of(unit) {
            None => Some(self.owners.add(unit, Owner { id: FREE, snippet: Arc::clone(snippet), render: self.render })),
            Some(owner_handle) => self.assign(owner_handle, snippet).then_some(owner_handle),
        }
    }

    /// Registers a unit like [`Self::register`], but by its earlier handle, which avoids touching the unit's memory.
    pub(crate) fn register_by_handle(
        &mut self,
        owner_handle: OwnerHandle,
        unit: &UnitInput,
        snippet: &Arc<str>,
    ) -> Option<OwnerHandle> {
        if !self.owners.is_valid(owner_handle) {
            return self.register(&unit.key, snippet);
        }
        self.assign(owner_handle, snippet).then_some(owner_handle)
    }

    /// Assigns the entry to `snippet`. Returns false if the unit is already part of this render.
    fn assign(&mut self, owner_handle: OwnerHandle, snippet: &Arc<str>) -> bool {
        let owner = &mut self.owners.list[owner_handle.slot as usize];
        if owner.render == self.render || self.replayed.contains(&owner.snippet) {
            return false;
        }
        owner.render = self.render;
        if !Arc::ptr_eq(&owner.snippet, snippet) {
            let earlier = std::mem::replace(&mut owner.snippet, Arc::clone(snippet));
            if earlier != *snippet {
                self.lost_units.insert(earlier);
            }
        }
        true
    }

    /// Returns the unit's cached output if its item and all of its reads are unchanged.
    pub(crate) fn recall(&mut self, unit: &Arc<str>, item: u64, snapshot: &Snapshot) -> Option<Arc<UnitOutput>> {
        let cached = self.units.get(unit)?;
        if cached.item == item && unchanged(self.changes.as_ref(), &cached.reads, snapshot) {
            self.hits += 1;
            return Some(Arc::clone(&cached.output));
        }
        None
    }

    /// Caches a new output. Parts that equal the previous output keep their pointers.
    pub(crate) fn remember(&mut self, unit: &Arc<str>, item: u64, evaluation: Evaluation) -> Arc<UnitOutput> {
        let Evaluation { output, reads, values, depends_on_quarantine } = evaluation;
        self.misses += 1;
        let output = match self.units.get(unit) {
            Some(earlier) => Arc::new(output.share_with(&earlier.output)),
            None => Arc::new(output),
        };
        self.units.insert(
            Arc::clone(unit),
            CachedUnit { item, depends_on_quarantine, reads: reads.into(), values, output: Arc::clone(&output) },
        );
        output
    }

    /// Selects the objects of a resource whose value at `path` is one of `wanted`.
    pub(crate) fn select(
        &mut self,
        snapshot: &Snapshot,
        resource: &Arc<str>,
        path: &[Arc<str>],
        wanted: &[Value],
        presence: &[Presence],
    ) -> Result<Selection, ReadError> {
        let slot = (Arc::clone(resource), path.to_vec(), presence.to_vec());
        let names: Vec<&str> = path.iter().map(AsRef::as_ref).collect();
        let selection = snapshot.select(resource, &names, wanted, presence, self.selections.get(&slot))?;
        if self.selections.len() == MAX_SELECTIONS && !self.selections.contains_key(&slot) {
            self.selections.clear();
        }
        self.selections.insert(slot, selection.clone());
        Ok(selection)
    }

    /// Returns the reads of `unit`, which are empty if it is not cached.
    pub(crate) fn reads(&self, unit: &str) -> UnitReads {
        self.units.get(unit).map(|unit| Arc::clone(&unit.reads)).unwrap_or_default()
    }

    /// Returns the use of collections by `unit`, if it is cached and uses any.
    pub(crate) fn unit_values(&self, unit: &str) -> Option<UnitValues> {
        if self.values.is_unused() { None } else { self.units.get(unit)?.values.clone() }
    }

    /// Reduces a collection to what the registered units and `top_level` emit.
    pub(crate) fn settle<'a>(&mut self, collection: usize, top_level: impl Iterator<Item = &'a Emission> + Clone) {
        let Self { values, owners, replayed, render, .. } = self;
        values.settle(collection, top_level, |handle| {
            let owner = &owners.list[handle.slot as usize];
            owner.render == *render || replayed.contains(&owner.snippet)
        });
    }

    /// Returns a result from [`Self::replayable`] that could not be replayed after all.
    pub(crate) fn put_back(&mut self, snippet: &Arc<str>, result: SnippetResult) {
        self.snippet_results.insert(Arc::clone(snippet), result);
    }

    /// Takes a snippet's previous result if the snippet does not need to run again. Also returns the indexes of the
    /// units whose reads may have changed.
    pub(crate) fn replayable(&mut self, snippet: &str, snapshot: &Snapshot) -> Option<(SnippetResult, Vec<usize>)> {
        let changes = self.changes.as_ref().filter(|_| self.same_quarantine)?;
        let snippet_results = self.snippet_results.get(snippet)?;
        if snippet_results.render == self.render || self.lost_units.contains(snippet) {
            return None;
        }
        if !unchanged(Some(changes), &snippet_results.reads, snapshot) {
            return None;
        }
        let snippet_results = self.snippet_results.remove(snippet)?;
        let touched = snippet_results.readers.affected(changes);
        Some((snippet_results, touched))
    }

    /// Caches a snippet's result. `reused` means that the snippet did not run.
    pub(crate) fn store_snippet(&mut self, snippet: &Arc<str>, mut snippet_results: SnippetResult, reused: bool) {
        snippet_results.render = self.render;
        if reused {
            self.hits += (snippet_results.units.len() as u64).saturating_sub(snippet_results.reevaluated);
            self.replayed.insert(Arc::clone(snippet));
        }
        self.snippet_results.insert(Arc::clone(snippet), snippet_results);
    }

    /// Takes a snippet's previous result, so that its units can be reused while it runs again.
    pub(crate) fn earlier(&mut self, snippet: &str) -> Option<PreviousResult> {
        let snippet_results = self.snippet_results.remove(snippet)?;
        let touched = self.changes.as_ref().map(|changes| snippet_results.readers.affected(changes));
        let unchanged = touched.filter(|_| self.same_quarantine);
        Some(PreviousResult::new(snippet_results, unchanged))
    }

    /// Counts a reused unit.
    pub(crate) fn count_hit(&mut self) {
        self.hits += 1;
    }
}

// === impl Owners ===

impl Owners {
    fn of(&self, unit: &str) -> Option<OwnerHandle> {
        let slot = *self.slots.get(unit)?;
        Some(OwnerHandle { slot, id: self.list[slot as usize].id })
    }

    fn is_valid(&self, owner_handle: OwnerHandle) -> bool {
        self.list.get(owner_handle.slot as usize).is_some_and(|owner| owner.id == owner_handle.id)
    }

    fn add(&mut self, unit: &Arc<str>, owner: Owner) -> OwnerHandle {
        self.last_id += 1;
        let owner = Owner { id: self.last_id, ..owner };
        let owner_handle = |slot| OwnerHandle { slot, id: self.last_id };
        let slot = match self.free.pop() {
            Some(slot) => {
                self.list[slot as usize] = owner;
                slot
            }
            None => {
                self.list.push(owner);
                number(self.list.len() - 1)
            }
        };
        self.slots.insert(Arc::clone(unit), slot);
        owner_handle(slot)
    }

    fn retain(&mut self, stays: impl Fn(&Owner) -> bool) {
        let Self { slots, list, free, .. } = self;
        slots.retain(|_, slot| {
            let owner = &mut list[*slot as usize];
            let stays = stays(owner);
            if !stays {
                owner.id = FREE;
                free.push(*slot);
            }
            stays
        });
    }
}

/// Returns true if every read would have the same result in `snapshot`.
fn unchanged(changes: Option<&Changes>, reads: &[(Read, Stamp)], snapshot: &Snapshot) -> bool {
    let unaffected = |read: &Read| changes.is_some_and(|changes| !changes.may_affect(read));
    reads.iter().all(|(read, stamp)| unaffected(read) || snapshot.stamp(read) == *stamp)
}
