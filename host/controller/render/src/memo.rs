//! Memoizes the output of every unit and every hook snippet, together with the reads that it depends on.
//!
//! A snippet whose own reads are unchanged is not run again. If it is, its lists of units are edited. In both cases only
//! the units whose item or reads changed are visited, so the cost of a render is proportional to the change.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    sync::Arc,
};

use foldhash::quality::RandomState;
use haptic_model::{Digest, MinorVersion, ObjectRef, traits::Now};
use haptic_store::{Changes, HttpContents, HttpRequest, Object, Presence, Read, ReadError, Selection, Snapshot, Stamp};
use minijinja::Value;

use crate::{
    Inputs, Quarantined, UnitMeter,
    assemble::Assembly,
    decisions::{Decision, PendingDecisions},
    history::History,
    http::HttpCalls,
    last_good::LastGood,
    profiles::ProfileInterner,
    rollback::RollbackRecord,
    snippet::SnippetResult,
    unit::Unit,
    unit_list::{ListId, UnitList},
    values::{Collections, Emission},
};

/// The cache that a [`crate::Renderer`] reuses between renders. It affects the output only through recalled
/// decisions, and when a failing unit or certificate is replaced by an earlier version.
/// A clone shares the units but is otherwise independent.
#[derive(Clone, Default)]
pub struct Memo {
    renderer: u64,
    haproxy: MinorVersion,
    quarantined: Quarantined,
    /// Whether the quarantine is unchanged since the last render.
    same_quarantine: bool,
    units: HashMap<Arc<str>, CachedUnit, RandomState>,
    /// The result of each hook snippet. The next render takes it out of this map.
    snippet_results: HashMap<Arc<str>, Box<SnippetResult>, RandomState>,
    /// The lists of units outside of hook snippets.
    pub(crate) top_level_lists: Vec<UnitList>,
    last_list: ListId,
    /// The lists that are part of this render. A unit may be in only one of them.
    present: HashSet<ListId, RandomState>,
    /// The lists of the last render that lost a unit to another list in this one.
    incomplete: HashSet<ListId, RandomState>,
    /// The units that were removed from their list in this render.
    released: Vec<Arc<str>>,
    /// The last result of `select`, by resource, path and conditions.
    selections: HashMap<(Arc<str>, FieldPath, Vec<Presence>), Selection>,
    /// The sequence number of the current render.
    render: u64,
    /// The snapshot against which the stamps in `units` were last checked.
    snapshot: Option<Arc<Snapshot>>,
    /// The differences between that snapshot and the current one, or `None` if unknown.
    changes: Option<Changes>,
    pub(crate) assembled: Option<Assembly>,
    pub(crate) history: History,
    pending_decisions: PendingDecisions,
    unit_decisions: UnitDecisions,
    /// Whether the current render leaves its decisions pending.
    is_tentative: bool,
    /// The time by which reservations start and end.
    pub(crate) now: Now,
    pub(crate) profiles: ProfileInterner,
    pub(crate) values: Collections,
    pub(crate) http: HttpCalls,
    pub(crate) meter: Option<Arc<dyn UnitMeter>>,
    /// The digests of the outputs on which a validator failed after the last render, by unit. They only direct the
    /// pipeline's next search.
    pub suspects: BTreeMap<Arc<str>, BTreeSet<Digest>>,
    hits: u64,
    misses: u64,
    pub(crate) visited: u64,
}

/// How the decisions of the cached units relate to those of the history.
#[derive(Clone, Copy, Default, PartialEq)]
enum UnitDecisions {
    /// They are the same, apart from the pending ones.
    Committed,
    #[default]
    Uncommitted,
    /// The units come from another memo, so later renders may have replaced their decisions.
    Adopted,
}

type FieldPath = Vec<Arc<str>>;

/// The capacity of the selection cache. Templates use only a few, unless they build paths from data.
const MAX_SELECTIONS: usize = 64;

#[derive(Clone)]
struct CachedUnit {
    unit: Arc<Unit>,
    /// The list that last had the unit, and its slot there.
    list: ListId,
    slot: u32,
}

const NO_LIST: ListId = 0;

// === impl Memo ===

impl Memo {
    /// Creates a memo for new templates that keeps the last valid certificates and objects.
    #[must_use]
    pub fn for_successor(&self) -> Self {
        Self {
            history: self.history.without_outputs(),
            now: self.now,
            ..Self::default()
        }
    }

    /// Creates a memo that falls back on the versions of another process.
    pub fn restore(last_good: LastGood) -> Self {
        Self {
            history: History::restore(last_good),
            ..Self::default()
        }
    }

    /// Returns the versions that the last render used.
    pub fn last_good(&self) -> LastGood {
        let fetched = self
            .snapshot
            .as_ref()
            .map_or_default(|snapshot| snapshot.http().clone());
        LastGood {
            fetched,
            ..self.history.newest.clone()
        }
    }

    pub fn rollback_record(&mut self) -> &mut RollbackRecord {
        &mut self.history.newest.rollback
    }

    /// Sets the time of the next renders.
    pub fn set_time(&mut self, now: Now) {
        self.now = now;
    }

    /// Returns the time at which the end of a reservation changes the output.
    pub fn next_change(&self) -> Option<Now> {
        self.history.newest.decisions.next_end()
    }

    /// Runs renders of objects that may never be stored. Their decisions count only once another render confirms them.
    pub fn tentatively<T>(&mut self, render: impl FnOnce(&mut Self) -> T) -> T {
        let was_tentative = std::mem::replace(&mut self.is_tentative, true);
        let result = render(self);
        self.is_tentative = was_tentative;
        result
    }

    /// Makes the next render recall earlier decisions, because the renders since then were not published.
    pub fn rewind_decisions(&mut self, earlier: &LastGood) {
        self.history.newest.decisions = earlier.decisions.clone();
        self.unit_decisions = UnitDecisions::Uncommitted;
    }

    /// Creates a memo that renders every unit again, but falls back on the same earlier versions.
    #[must_use]
    pub fn without_caches(&self) -> Self {
        Self {
            renderer: self.renderer,
            haproxy: self.haproxy,
            now: self.now,
            history: self.history.clone(),
            ..Self::default()
        }
    }

    /// Replaces the caches with those of another memo, and keeps the earlier versions to fall back on. `namespaces` are
    /// those in which the other memo has rendered newer objects, so that its versions are the right ones there.
    pub fn adopt(&mut self, mut other: Self, namespaces: &BTreeSet<Arc<str>>) {
        std::mem::swap(&mut self.history, &mut other.history);
        if !namespaces.is_empty() {
            other.history.copy_units(&self.history, namespaces);
        }
        other.unit_decisions = UnitDecisions::Adopted;
        *self = other;
    }

    /// Sets or removes the meter for the next renders.
    pub fn set_meter(&mut self, meter: Option<Arc<dyn UnitMeter>>) {
        self.meter = meter;
    }

    /// Returns the numbers of reused and rendered units in the last render.
    pub fn hits_and_misses(&self) -> (u64, u64) {
        (self.hits, self.misses)
    }

    /// Returns the number of units that the last render checked or rendered.
    pub fn visited_units(&self) -> u64 {
        self.visited
    }

    /// Returns the full-key lookups by an object's units that found nothing in the last render.
    pub fn missed_lookups(&self, object: &ObjectRef) -> Vec<Read> {
        let suffix = format!("/{}/{}/{}", object.kind, object.namespace, object.name);
        let Some(snapshot) = &self.snapshot else {
            return Vec::new();
        };
        let mut reads: Vec<Read> = Vec::new();
        let lists = self
            .snippet_results
            .values()
            .flat_map(|snippet| &snippet.lists)
            .chain(&self.top_level_lists);
        for CachedUnit { unit, .. } in lists.filter_map(|list| self.units.get(&*format!("{}{suffix}", list.snippet))) {
            let has_full_key = |read: &&Read| matches!(read, Read::Fetch { resource, keys } if snapshot.arity(resource) == Some(keys.len()));
            let is_empty = |read: &&Read| snapshot.stamp(read).is_empty_result();
            reads.extend(
                unit.reads
                    .iter()
                    .map(|(read, _)| read)
                    .filter(has_full_key)
                    .filter(is_empty)
                    .cloned(),
            );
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
        let unit_reads = self.units.values().flat_map(|cached| cached.unit.reads.iter());
        let snippet_reads = self
            .snippet_results
            .values()
            .flat_map(|snippet| snippet.reads.iter().flatten());
        let tracked = unit_reads.chain(snippet_reads).filter_map(|(read, _)| read.http_key());
        let read: HashSet<_> = tracked.chain(&self.http.keys).collect();
        let keys = contents.entries().map(|entry| entry.request.key());
        Some((contents, keys.filter(|key| !read.contains(key)).cloned().collect()))
    }

    pub(crate) fn begin(&mut self, renderer: u64, inputs: &Inputs) {
        let meter = self.meter.take();
        let is_tentative = self.is_tentative;
        if self.renderer != renderer || self.haproxy != inputs.haproxy {
            *self = Self {
                renderer,
                haproxy: inputs.haproxy,
                ..self.for_successor()
            };
        }
        if self.values.is_bloated() {
            *self = self.without_caches();
        }
        self.meter = meter;
        self.is_tentative = is_tentative;
        self.values.begin();
        self.render += 1;
        self.http.keys.clear();
        self.present.clear();
        self.incomplete.clear();
        self.same_quarantine = self.quarantined == inputs.quarantined;
        if !self.same_quarantine {
            let now = &inputs.quarantined;
            self.units.retain(|key, CachedUnit { unit, .. }| {
                let has_remains = |object: &Object| now.remains.contains_key(object.reference());
                let named = now.units.contains(key)
                    || now.outputs.contains_key(key)
                    || (!now.remains.is_empty() && Object::from_value(&unit.item).is_some_and(has_remains));
                !(named || unit.depends_on_quarantine || now.contains_any(&unit.output))
            });
            self.quarantined.clone_from(now);
        }
        self.evict_outdated_decisions();
        self.hits = 0;
        self.misses = 0;
        self.visited = 0;
        self.changes = self
            .snapshot
            .as_ref()
            .map(|earlier| inputs.snapshot.changes_since(earlier));
    }

    /// Makes the units run again whose reservations have ended, or whose decisions another render has replaced.
    fn evict_outdated_decisions(&mut self) {
        if self.unit_decisions == UnitDecisions::Adopted {
            self.unit_decisions = UnitDecisions::Uncommitted;
        } else if self.next_change().is_none_or(|end| self.now < end) {
            return;
        }

        let decisions = &self.history.newest.decisions;
        let is_outdated = |decision: &Decision| decisions.has_superseded(decision, self.now);
        let count = self.units.len();
        self.units
            .retain(|_, cached| !cached.unit.decision.as_deref().is_some_and(is_outdated));
        // As after a new exclusion, the lists cannot be edited, because they lack these units.
        self.same_quarantine &= self.units.len() == count;
    }

    /// Evicts entries that this render did not use.
    ///
    /// Every remaining entry must have been checked against this render's snapshot, because the next render considers
    /// only later changes.
    pub(crate) fn end(&mut self, inputs: &Inputs, unit_count: usize) {
        let Self {
            render,
            snippet_results,
            units,
            present,
            released,
            history,
            pending_decisions,
            ..
        } = self;
        snippet_results.retain(|_, snippet| snippet.render == *render);
        for key in std::mem::take(released) {
            if units.get(&key).is_some_and(|cached| cached.list == NO_LIST) {
                let removed = units.remove(&key);
                pending_decisions.replace(
                    removed.as_ref().and_then(|cached| cached.unit.decision.as_deref()),
                    None,
                );
                history.remove_unit(&key);
            }
        }
        // Every unit of the render has an entry, so equal counts mean that there are no others.
        if units.len() != unit_count || !self.same_quarantine || self.changes.is_none() {
            units.retain(|_, cached| present.contains(&cached.list));
            history.retain_units(|key| units.contains_key(key));
            self.unit_decisions = UnitDecisions::Uncommitted;
        }
        if !self.is_tentative {
            self.commit_decisions();
        }
        self.hits = (unit_count as u64).saturating_sub(self.misses);
        self.snapshot = Some(Arc::clone(&inputs.snapshot));
    }

    fn commit_decisions(&mut self) {
        let pending = std::mem::take(&mut self.pending_decisions);
        let newest = &mut self.history.newest;
        newest.predates_decisions = false;
        if self.unit_decisions == UnitDecisions::Committed {
            newest.decisions.apply(pending, self.now);
            return;
        }

        let decisions = self.units.values().filter_map(|cached| cached.unit.decision.as_deref());
        newest.decisions.replace(decisions, self.now);
        self.unit_decisions = UnitDecisions::Committed;
    }

    /// Forces the next render to run every snippet and check every stamp. Called after a failed render, which leaves
    /// entries from several snapshots.
    pub(crate) fn invalidate(&mut self) {
        self.snapshot = None;
    }

    /// Starts a list that is part of this render.
    pub(crate) fn new_list(&mut self) -> ListId {
        self.last_list += 1;
        self.count_present(self.last_list);
        self.last_list
    }

    /// Makes the units of a list part of this render.
    pub(crate) fn count_present(&mut self, list: ListId) {
        self.present.insert(list);
    }

    /// Returns what changed since the last render, or `None` if its list cannot be edited.
    pub(crate) fn changes_for(&self, list: ListId) -> Option<&Changes> {
        let is_intact = self.same_quarantine && !self.present.contains(&list) && !self.incomplete.contains(&list);
        self.changes.as_ref().filter(|_| is_intact)
    }

    /// Assigns an evaluated unit to a list. Returns false if that list or this render already has it.
    pub(crate) fn register(&mut self, unit: &str, list: ListId, slot: u32) -> bool {
        let cached = self.units.get_mut(unit).expect("an evaluated unit is cached");
        if cached.list == list || self.present.contains(&cached.list) {
            return false;
        }
        self.incomplete.insert(std::mem::replace(&mut cached.list, list));
        cached.slot = slot;
        true
    }

    /// Takes a unit out of its list. It stays cached until the render ends, because a list may get it again.
    pub(crate) fn release(&mut self, unit: &Arc<str>) {
        if let Some(cached) = self.units.get_mut(unit) {
            cached.list = NO_LIST;
            self.released.push(Arc::clone(unit));
        }
    }

    /// Removes the emissions of a unit that is in no list.
    pub(crate) fn withdraw_if_released(&mut self, unit: &str) {
        if self.slot(unit, NO_LIST).is_some() {
            self.values.remove(unit);
        }
    }

    pub(crate) fn slot(&self, unit: &str, list: ListId) -> Option<u32> {
        self.units
            .get(unit)
            .filter(|cached| cached.list == list)
            .map(|cached| cached.slot)
    }

    /// Returns the cached version of a unit, which may be outdated.
    pub(crate) fn visit(&mut self, unit: &str) -> Option<Arc<Unit>> {
        self.visited += 1;
        self.units.get(unit).map(|cached| Arc::clone(&cached.unit))
    }

    /// Returns true if every read would have the same result in `snapshot`.
    pub(crate) fn is_unchanged(&self, reads: &[(Read, Stamp)], snapshot: &Snapshot) -> bool {
        let unaffected = |read: &Read| self.changes.as_ref().is_some_and(|changes| !changes.may_affect(read));
        reads
            .iter()
            .all(|(read, stamp)| unaffected(read) || snapshot.stamp(read) == *stamp)
    }

    /// Caches a rendered unit.
    pub(crate) fn remember(&mut self, unit: Unit) -> Arc<Unit> {
        self.misses += 1;
        let earlier = self
            .units
            .get(unit.key())
            .and_then(|cached| cached.unit.decision.as_deref());
        self.pending_decisions.replace(earlier, unit.decision.as_deref());

        let unit = Arc::new(unit);
        let new = || CachedUnit {
            unit: Arc::clone(&unit),
            list: NO_LIST,
            slot: 0,
        };
        self.units.entry(Arc::clone(unit.key())).or_insert_with(new).unit = Arc::clone(&unit);
        unit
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

    /// Reduces a collection to what the units of this render and `top_level` emit.
    pub(crate) fn settle<'a>(&mut self, collection: usize, top_level: impl Iterator<Item = &'a Emission> + Clone) {
        let Self {
            values,
            units,
            present,
            visited,
            ..
        } = self;
        values.settle(collection, top_level, |unit| {
            *visited += 1;
            units.get(unit).is_some_and(|cached| present.contains(&cached.list))
        });
    }

    pub(crate) fn take_snippet(&mut self, snippet: &str) -> Option<Box<SnippetResult>> {
        self.snippet_results.remove(snippet)
    }

    /// Returns true if the objects that a snippet has read outside of its units are unchanged.
    pub(crate) fn is_replayable(&self, snippet: &SnippetResult, snapshot: &Snapshot) -> bool {
        self.changes.is_some()
            && self.same_quarantine
            && snippet.render != self.render
            && snippet
                .reads
                .as_ref()
                .is_some_and(|reads| self.is_unchanged(reads, snapshot))
    }

    pub(crate) fn store_snippet(&mut self, name: &Arc<str>, mut snippet: Box<SnippetResult>) {
        snippet.render = self.render;
        self.snippet_results.insert(Arc::clone(name), snippet);
    }
}
