//! Diffs map entries.
//!
//! A map is replaced as a whole if a changed key or value contains a space, `;`, `\` or `<<`, or if an entry is
//! inserted into an ordered map. If that removes a guard, or adds one that no command can, while other maps change too,
//! no order is safe and the change needs a reload.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashMap},
};

use haptic_model::{
    Entries, FilePath, FileRecord, MapEntry, Op, Plan, ReasonCode, SharedList, translation::SHORTCUT_MAP,
};

use crate::plan::{align, guards::MapGuards, is_safe_token, script::Script};

/// The number of entries on each side of a change that are searched for its keys. An unordered map is sorted by key, so
/// equal keys are adjacent.
const NEIGHBOURS: usize = 32;

/// Plans the operations for a loaded map whose content changed.
pub(super) fn change(path: &FilePath, old: &FileRecord, next: &FileRecord, script: &mut Script) {
    // Commands for single entries would put them into operations, errors and logs.
    if next.sensitive || old.sensitive {
        return script
            .maps
            .replace_sensitive(path, matches!(next.entries, Entries::Map { ordered: true, .. }));
    }
    let whole = Op::MapReplace { map: path.clone() };
    let (
        Entries::Map {
            ordered: was_ordered,
            entries: before,
        },
        Entries::Map {
            ordered,
            entries: after,
        },
    ) = (&old.entries, &next.entries)
    else {
        return replace(path, whole, (old, next), script);
    };
    let steps = if *ordered || *was_ordered {
        diff_ordered(before, after).filter(|_| ordered == was_ordered)
    } else {
        diff_unordered(before, after)
    };
    let steps = match steps {
        Some(steps) if path.as_str() == SHORTCUT_MAP && steps.are_safe() => return steps.push_shortcuts(path, script),
        _ if path.as_str() == SHORTCUT_MAP => {
            return script.reload(
                ReasonCode::UnsafeToken,
                format!("map {path}: no command can change an entry"),
            );
        }
        Some(steps) if steps.are_safe() && (!*ordered || steps.keep_their_order()) => return steps.push(path, script),
        steps => steps,
    };
    if let Some(entry) = after
        .iter()
        .find(|entry| entry.key.is_empty() || entry.value.is_empty())
    {
        let message = format!("map {path}: the entry `{}` lacks a key or a value", entry.key);
        return script.reload(ReasonCode::UnsafeToken, message);
    }
    match steps {
        Some(steps) if !*ordered && steps.guards_are_separable() => {
            script.maps.upserts.push(whole);
            steps.into_guards().push(path, script);
        }
        _ => replace(path, whole, (old, next), script),
    }
}

/// Returns the entries of a map in `plan`. A map that was not built from records has none.
pub(super) fn entries<'a>(plan: &'a Plan, path: &FilePath) -> impl Iterator<Item = &'a MapEntry> {
    let entries = match plan.files.get(path).map(|file| &file.entries) {
        Some(Entries::Map { entries, .. }) => Some(entries),
        _ => None,
    };
    entries.into_iter().flatten()
}

/// Plans `op`, which replaces all entries of a map that is not sensitive.
pub(super) fn replace(path: &FilePath, op: Op, (old, next): (&FileRecord, &FileRecord), script: &mut Script) {
    let guards = MapGuards::between(Some(old), next);
    if !guards.is_empty() {
        script.maps.replaced_guards.push(path.clone());
    }
    script.maps.set_guards.extend(guards.set.into_iter().cloned());
    script.maps.upserts.push(op);
}

#[derive(Clone, Default)]
struct Steps<'a> {
    adds: Vec<&'a MapEntry>,
    sets: Vec<&'a MapEntry>,
    dels: Vec<&'a MapEntry>,
    /// The keys in `sets` whose old value was a guard.
    guarded: BTreeSet<&'a str>,
}

/// The entries that remain of two maps after removing their common prefix and suffix.
struct DifferingEntries<'a> {
    old: Vec<&'a MapEntry>,
    next: Vec<&'a MapEntry>,
    all: &'a SharedList<MapEntry>,
    /// The lengths of the common prefix and suffix of `all`.
    start: usize,
    end: usize,
}

/// Diffs a map whose order does not matter. Returns `None` for a duplicate key, which per-entry commands handle
/// differently across HAProxy versions.
fn diff_unordered<'a>(old: &'a SharedList<MapEntry>, next: &'a SharedList<MapEntry>) -> Option<Steps<'a>> {
    let differing = differing(old, next);
    let (old, next) = align::changed_items(&differing.old, &differing.next, |entry| &*entry.key);
    let mut before: BTreeMap<&str, Vec<&MapEntry>> = BTreeMap::new();
    for entry in old {
        before.entry(&entry.key).or_default().push(entry);
    }
    let mut after: BTreeMap<&str, Vec<&MapEntry>> = BTreeMap::new();
    for entry in next {
        after.entry(&entry.key).or_default().push(entry);
    }
    let mut steps = Steps::default();
    for (key, entries) in &after {
        match (before.get(key).map(Vec::as_slice), entries.as_slice()) {
            (None, [entry]) => steps.adds.push(entry),
            (Some([known]), [entry]) if known.value == entry.value => {}
            (Some([known]), [entry]) => steps.set(known, entry),
            (Some(known), entries) if known == entries => {}
            _ => return None,
        }
    }
    for (key, entries) in &before {
        match entries.as_slice() {
            _ if after.contains_key(key) => {}
            [entry] => steps.dels.push(entry),
            _ => return None,
        }
    }
    steps.have_unique_keys(&differing, NEIGHBOURS).then_some(steps)
}

/// Diffs a map whose order matters. Values may change, and entries may be removed or appended. Returns `None` for any
/// other change.
fn diff_ordered<'a>(old: &'a SharedList<MapEntry>, next: &'a SharedList<MapEntry>) -> Option<Steps<'a>> {
    let differing = differing(old, next);
    let DifferingEntries { old, next, end, .. } = &differing;
    let mut wanted: HashMap<&str, usize> = HashMap::with_capacity(next.len());
    for entry in next {
        *wanted.entry(&entry.key).or_default() += 1;
    }
    if wanted.values().any(|&count| count > 1) {
        return None;
    }
    let mut steps = Steps::default();
    let mut rest = next.as_slice();
    for entry in old.iter().copied() {
        if !wanted.contains_key(&*entry.key) {
            steps.dels.push(entry);
            continue;
        }
        let (first, others) = rest.split_first()?;
        if first.key != entry.key {
            return None;
        }
        if first.value != entry.value {
            steps.set(entry, first);
        }
        rest = others;
    }
    if !rest.is_empty() && *end > 0 {
        return None;
    }
    steps.adds.extend(rest);
    // The remaining entries are new unless `old` has duplicate keys, because the loop above consumed every other known
    // key.
    let mut known: Vec<&str> = old.iter().map(|entry| &*entry.key).collect();
    known.sort_unstable();
    if known.windows(2).any(|pair| pair[0] == pair[1]) {
        return None;
    }
    steps.have_unique_keys(&differing, usize::MAX).then_some(steps)
}

fn differing<'a>(old: &'a SharedList<MapEntry>, next: &'a SharedList<MapEntry>) -> DifferingEntries<'a> {
    let (start, end) = old.common_ends(next);
    let middle = |entries: &'a SharedList<MapEntry>| entries.range(start..entries.len() - end).collect();
    DifferingEntries {
        old: middle(old),
        next: middle(next),
        all: next,
        start,
        end,
    }
}

// === impl Steps ===

impl<'a> Steps<'a> {
    fn set(&mut self, old: &MapEntry, next: &'a MapEntry) {
        self.sets.push(next);
        self.guarded.extend(old.guard.then_some(&*next.key));
    }

    /// Returns whether no unchanged entry within `distance` of the differing ones shares a key with a changed one.
    fn have_unique_keys(&self, differing: &DifferingEntries<'_>, distance: usize) -> bool {
        let DifferingEntries { all, start, end, .. } = *differing;
        let touched: BTreeSet<&str> = self.all().map(|entry| &*entry.key).collect();
        let mut same = all
            .range(start.saturating_sub(distance)..start)
            .chain(all.range(all.len() - end..all.len()).take(distance));
        touched.is_empty() || !same.any(|entry| touched.contains(&*entry.key))
    }

    /// Returns whether every key and value is a single word, as per-entry commands require. A key that starts with `#`
    /// would be read as an entry reference.
    fn are_safe(&self) -> bool {
        let key = |entry: &&MapEntry| is_safe_token(&entry.key) && !entry.key.starts_with('#');
        self.all().all(|entry| key(&entry))
            && self
                .adds
                .iter()
                .chain(&self.sets)
                .all(|entry| is_safe_token(&entry.value))
    }

    /// Returns whether commands can set all guards before the map is replaced, and the replacement then removes none.
    fn guards_are_separable(&self) -> bool {
        self.guarded
            .iter()
            .all(|key| self.sets.iter().any(|entry| entry.guard && &*entry.key == *key))
            && !self.dels.iter().any(|entry| entry.guard)
            && self.clone().into_guards().are_safe()
    }

    fn into_guards(mut self) -> Self {
        self.adds
            .retain(|entry| entry.guard || MapEntry::is_fragment(&entry.key));
        self.sets.retain(|entry| entry.guard);
        Self {
            dels: Vec::new(),
            ..self
        }
    }

    /// Returns whether the new entries are appended in their order, although fragments go first, and then the longer guards.
    fn keep_their_order(&self) -> bool {
        let rank = |entry: &MapEntry| (MapEntry::is_fragment(&entry.key), entry.guard.then(|| entry.key.len()));
        self.adds.is_sorted_by_key(|entry| Reverse(rank(entry)))
    }

    fn all(&self) -> impl Iterator<Item = &MapEntry> {
        self.adds.iter().chain(&self.sets).chain(&self.dels).copied()
    }

    fn push_shortcuts(self, map: &FilePath, script: &mut Script) {
        for entry in self.dels.iter().chain(&self.sets) {
            script.maps.shortcut_deletes.push(Op::MapDel {
                map: map.clone(),
                key: entry.key.clone(),
            });
        }
        for entry in self.sets.iter().chain(&self.adds) {
            script.maps.shortcut_adds.push(Op::MapAdd {
                map: map.clone(),
                key: entry.key.clone(),
                value: entry.value.clone(),
            });
        }
    }

    fn push(self, map: &FilePath, script: &mut Script) {
        script.map_backends.extend(
            self.sets
                .iter()
                .chain(&self.adds)
                .filter_map(|entry| entry.backends.clone()),
        );
        let set = |entry: &MapEntry| Op::MapSet {
            map: map.clone(),
            key: entry.key.clone(),
            value: entry.value.clone(),
        };
        let add = |entry: &MapEntry| Op::MapAdd {
            map: map.clone(),
            key: entry.key.clone(),
            value: entry.value.clone(),
        };
        let sets = self.sets.into_iter().map(|entry| (entry, set(entry)));
        for (entry, op) in sets.chain(self.adds.into_iter().map(|entry| (entry, add(entry)))) {
            if MapEntry::is_fragment(&entry.key) {
                script.maps.fragment_upserts.push(op);
            } else if entry.guard {
                script.maps.set_guards.push(entry.clone());
                script.maps.guard_upserts.push(op);
            } else if self.guarded.contains(&*entry.key) {
                // Without its guard, a joined line may pass a request on to an entry that is about to be deleted.
                script.maps.guard_deletes.push(op);
            } else {
                script.maps.upserts.push(op);
            }
        }
        for entry in self.dels {
            let step = match entry.guard {
                _ if MapEntry::is_fragment(&entry.key) => &mut script.maps.fragment_deletes,
                true => &mut script.maps.guard_deletes,
                false => &mut script.maps.deletes,
            };
            step.push(Op::MapDel {
                map: map.clone(),
                key: entry.key.clone(),
            });
        }
    }
}
