//! Orders the commands for all maps, so that no request has less protection than both plans give it.
//!
//! A request uses the most specific entry that matches, and looks up several maps one after another. While the worker
//! has every guard of both plans, that entry belongs to one of them with the value of one of them. Guards therefore
//! arrive before all other entries and leave after them.
//!
//! Sensitive maps hold the credentials that guards refer to. While guards change, the worker has only the credentials of
//! both plans, so that no request passes the guard of one plan with a credential of the other.
//!
//! 1. Sensitive maps lose their removed and changed entries, and fragments are added. A fragment is an entry whose key
//!    is `@` and 32 hexadecimal digits.
//! 2. Guards are added and changed, longer keys first.
//! 3. Other entries are added and changed, and then deleted.
//! 4. Guards are deleted or replaced by other entries, shorter keys first. Fragments are deleted last.
//! 5. Sensitive maps get their new and changed entries.
//!
//! A [shortcut](haptic_model::translation::SHORTCUT_MAP) that is removed or changed is deleted before step 1. New and changed ones
//! are added after step 5, and never while a reload is pending.
//!
//! Before steps 3 to 5, the agent waits until every thread has finished the lookups that it has begun.
//!
//! If no guard changes, step 1 replaces each sensitive map in one command, so a rotation fails no valid request.
//! Otherwise, a user whose entry has changed gets 401 between steps 1 and 5. An ordered sensitive map is always
//! replaced in step 1.
//!
//! While a reload is pending, all map commands wait for it if a guard may need something that it loads: a rule, a map
//! or a backend's settings. After one change to the maps, later ones run only steps 1 and 2 until the reload if any
//! guard changed.

use std::{cmp::Reverse, sync::Arc};

use haptic_model::{FilePath, MapEntry, Op};

/// The operations on maps and pattern files, by their step.
#[derive(Default)]
pub(super) struct MapOps {
    pub(super) shortcut_deletes: Vec<Op>,
    pub(super) shortcut_adds: Vec<Op>,
    /// Replacements of ordered sensitive maps, in which a missing entry would let another one match.
    ordered_sensitive: Vec<Op>,
    /// For each other sensitive map, the deletion of its outdated entries.
    revocations: Vec<Op>,
    /// Replacements of the same maps.
    grants: Vec<Op>,
    /// New fragments, to which any other entry may refer.
    pub(super) fragment_upserts: Vec<Op>,
    pub(super) guard_upserts: Vec<Op>,
    pub(super) upserts: Vec<Op>,
    pub(super) deletes: Vec<Op>,
    pub(super) guard_deletes: Vec<Op>,
    pub(super) fragment_deletes: Vec<Op>,
    /// The maps in `upserts` whose replacement changes a guard.
    pub(super) replaced_guards: Vec<FilePath>,
    /// The guard entries that are new or have a new value.
    pub(super) set_guards: Vec<MapEntry>,
    /// Whether a guard is new or has a new value in a map that no command can update.
    pub(super) has_unreachable_guard: bool,
}

// === impl MapOps ===

impl MapOps {
    pub(super) fn replace_sensitive(&mut self, map: &FilePath, is_ordered: bool) {
        let replacement = Op::MapReplace { map: map.clone() };
        if is_ordered {
            return self.ordered_sensitive.push(replacement);
        }
        self.revocations.push(Op::MapRetain { map: map.clone() });
        self.grants.push(replacement);
    }

    /// Sorts the guards so that a specific one exists whenever a more general one does.
    pub(super) fn sort(&mut self) {
        self.guard_upserts.sort_by_key(|op| Reverse(key_length(op)));
        self.guard_deletes.sort_by_key(key_length);
        // Entries arrive in the order of their maps' names and leave in reverse, so a map can select among earlier ones.
        self.deletes.sort_by_cached_key(|op| {
            Reverse(if let Op::MapDel { map, .. } = op {
                Some(map.clone())
            } else {
                None
            })
        });
    }

    /// Returns the operations that precede [`Self::upserts`]. No request uses a shortcut once they have run.
    pub(super) fn shortcut_removal(&self) -> impl Iterator<Item = &Op> {
        let has_more = !self.shortcut_deletes.is_empty() && self.upserts().next().is_some();
        self.shortcut_deletes.iter().chain(barrier(has_more))
    }

    /// Returns the operations that add and change entries, in order.
    pub(super) fn upserts(&self) -> impl Iterator<Item = &Op> {
        let has_more = !(self.upserts.is_empty() && self.deletes.is_empty() && self.guard_deletes.is_empty());
        let credentials = if self.changes_guards() {
            &self.revocations
        } else {
            &self.grants
        };
        self.first_steps(credentials)
            .chain(barrier(!self.guard_upserts.is_empty() && has_more))
            .chain(&self.upserts)
    }

    /// Returns the operations that delete entries, in order, and then any postponed grants. They follow [`Self::upserts`].
    pub(super) fn deletes(&self) -> impl Iterator<Item = &Op> {
        let follows_others = !(self.upserts.is_empty() && self.deletes.is_empty());
        let guards = barrier(!self.guard_deletes.is_empty() && follows_others)
            .into_iter()
            .chain(&self.guard_deletes);
        let grants: &[Op] = if self.changes_guards() { &self.grants } else { &[] };
        let last = barrier(!(self.fragment_deletes.is_empty() && grants.is_empty()));
        self.deletes
            .iter()
            .chain(guards)
            .chain(last)
            .chain(&self.fragment_deletes)
            .chain(grants)
    }

    /// Returns the operations on all maps but that of the shortcuts.
    pub(super) fn all(&self) -> impl Iterator<Item = &Op> {
        self.upserts().chain(self.deletes())
    }

    /// Returns the first operations, which do not depend on any other.
    pub(super) fn restrictions(&self) -> impl Iterator<Item = &Op> {
        self.first_steps(&self.revocations)
    }

    fn first_steps<'a>(&'a self, credentials: &'a [Op]) -> impl Iterator<Item = &'a Op> {
        self.ordered_sensitive
            .iter()
            .chain(credentials)
            .chain(&self.fragment_upserts)
            .chain(&self.guard_upserts)
    }

    pub(super) fn changes_guards(&self) -> bool {
        !(self.guard_upserts.is_empty() && self.guard_deletes.is_empty() && self.replaced_guards.is_empty())
    }

    /// Returns a map whose replacement changes guards beside other commands. It would have to run both first and last.
    pub(super) fn unorderable(&self) -> Option<&FilePath> {
        let count = self.guard_upserts.len() + self.upserts.len() + self.deletes.len() + self.guard_deletes.len();
        self.replaced_guards.first().filter(|_| count > 1)
    }

    /// Returns the names that the new guards may use as backends.
    pub(super) fn guard_backends(&self) -> impl Iterator<Item = &Arc<str>> {
        self.set_guards.iter().flat_map(|entry| {
            entry
                .backends
                .iter()
                .flat_map(|names| names.iter())
                .chain([&entry.value])
        })
    }
}

fn barrier<'a>(is_needed: bool) -> Option<&'a Op> {
    static BARRIER: Op = Op::Barrier;
    is_needed.then_some(&BARRIER)
}

fn key_length(op: &Op) -> usize {
    match op {
        Op::MapAdd { key, .. } | Op::MapSet { key, .. } | Op::MapDel { key, .. } => key.len(),
        _ => 0,
    }
}
