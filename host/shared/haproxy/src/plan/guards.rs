//! Finds the changes to access control between two plans.

use std::{collections::HashMap, sync::Arc};

use haptic_model::{
    Entries, FileKind, FilePath, FileRecord, GuardChanges, MapEntry, Plan, SectionKind, SectionRecord, SharedList,
};
use imbl::ordmap::DiffItem;

use crate::plan::align;

/// The changes to one map that matter for access control.
#[derive(Default)]
pub(super) struct MapGuards<'a> {
    /// The guard entries that are new or have a new value.
    pub(super) set: Vec<&'a MapEntry>,
    /// The guard entries that were deleted or are no longer guards.
    pub(super) lifted: Vec<&'a MapEntry>,
    /// Whether an entry was deleted or moved, so that its requests may now reach another entry or none.
    uncovers: bool,
}

/// Returns the changes to access control from `old` to `next`. If `old` is unknown, every guard counts as new.
pub fn guard_changes(old: Option<&Plan>, next: &Plan) -> GuardChanges {
    let mut changes = GuardChanges::default();
    let mut uncovers = false;
    let mut compare = |path: &FilePath, old: Option<&FileRecord>, next: &FileRecord| {
        if next.kind != FileKind::Map || old.is_some_and(|old| old.digest == next.digest) {
            return;
        }
        if next.sensitive {
            if old.is_some() || next.size > 0 {
                changes.sensitive.insert(path.clone());
            }
            return;
        }
        let guards = MapGuards::between(old.filter(|old| !old.sensitive), next);
        uncovers |= guards.uncovers;
        for (keys, entries) in [(&mut changes.set, guards.set), (&mut changes.lifted, guards.lifted)] {
            if !entries.is_empty() {
                keys.insert(
                    path.clone(),
                    entries.iter().map(|entry| Arc::clone(&entry.key)).collect(),
                );
            }
        }
    };
    match old {
        None => next.files.iter().for_each(|(path, file)| compare(path, None, file)),
        Some(old) => {
            for item in old.files.diff(&next.files) {
                match item {
                    DiffItem::Add(path, file) => compare(path, None, file),
                    DiffItem::Update {
                        old: (_, old),
                        new: (path, file),
                    } => compare(path, Some(old), file),
                    DiffItem::Remove(..) => {}
                }
            }
        }
    }
    changes.restricts = !changes.set.is_empty() || !changes.sensitive.is_empty() || uncovers;
    changes.rules_changed = old.is_none_or(|old| rules_differ(old, next));
    if changes.restricts {
        changes.ordered = next
            .files
            .iter()
            .filter(|(_, file)| is_ordered(file))
            .map(|(path, _)| path.clone())
            .collect();
    }
    changes
}

fn rules_differ(old: &Plan, next: &Plan) -> bool {
    let (old, next) = align::middles(&old.sections, &next.sections);
    let is_rule = |section: &&SectionRecord| matches!(section.kind, SectionKind::Core | SectionKind::Profile);
    !old.into_iter().filter(is_rule).eq(next.into_iter().filter(is_rule))
}

fn entries(file: &FileRecord) -> Option<&SharedList<MapEntry>> {
    match &file.entries {
        Entries::Map { entries, .. } => Some(entries),
        _ => None,
    }
}

fn is_ordered(file: &FileRecord) -> bool {
    matches!(file.entries, Entries::Map { ordered: true, .. })
}

// === impl MapGuards ===

impl<'a> MapGuards<'a> {
    /// Compares two versions of a map. `old` is `None` for a new map.
    pub(super) fn between(old: Option<&'a FileRecord>, next: &'a FileRecord) -> Self {
        let Some(after) = entries(next) else {
            return Self::default();
        };
        let Some(before) = old.and_then(entries) else {
            return Self {
                set: after.iter().filter(|entry| entry.guard).collect(),
                ..Self::default()
            };
        };
        let (before, after) = align::middles(before, after);
        let (before, after) = align::changed_items(&before, &after, |entry| &*entry.key);
        let mut known: HashMap<&str, &MapEntry> = before.into_iter().map(|entry| (&*entry.key, entry)).collect();
        let mut guards = Self::default();
        for entry in after {
            match known.remove(&*entry.key) {
                // In an ordered map, the entry has moved.
                Some(was) if was.value == entry.value => guards.uncovers |= is_ordered(next),
                _ if entry.guard => guards.set.push(entry),
                Some(was) if was.guard => guards.lifted.push(was),
                _ => {}
            }
        }
        guards.uncovers |= known.keys().any(|key| !MapEntry::is_fragment(key));
        guards.lifted.extend(known.into_values().filter(|entry| entry.guard));
        guards
    }

    pub(super) fn is_empty(&self) -> bool {
        self.set.is_empty() && self.lifted.is_empty()
    }
}
