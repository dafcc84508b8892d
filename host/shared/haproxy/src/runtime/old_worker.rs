//! Brings the maps and servers of a worker that a reload has replaced up to date.
//!
//! Such a worker serves one more request on each kept connection. It may have missed any number of changes, so its maps
//! are read and compared with the files. The commands have the same order as those for the current worker.

mod relay;
mod servers;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashMap},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use haptic_model::{Digest, FilePath, GuardChanges, translation::SHORTCUT_MAP};
use thiserror::Error;

use crate::runtime::{RuntimeError, lines};
use relay::Edit;
pub(super) use relay::Relay;

/// The known state of one old worker.
#[derive(Debug)]
pub struct OldWorker {
    relay: Relay,
    /// The changes since the worker was replaced. Only the lifted guards outlast an update.
    changes: GuardChanges,
    /// The files with which its maps were last compared.
    compared: BTreeMap<FilePath, Digest>,
}

#[derive(Debug, Error)]
pub enum OldWorkerError {
    #[error("its configuration does not use map {0}, which now restricts access")]
    MapNotLoaded(FilePath),
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
}

type MapEntry<'a> = (&'a str, &'a str);

/// One map, as the worker and as the file have it.
struct Comparison<'a> {
    map: &'a FilePath,
    held: Vec<MapEntry<'a>>,
    wanted: Vec<MapEntry<'a>>,
    set: &'a BTreeSet<Arc<str>>,
    lifted: &'a BTreeSet<Arc<str>>,
    /// Whether the lifted guards stay, because rules that the worker lacks may have taken their place.
    keeps_lifted: bool,
}

/// The edits for all maps, in execution order.
#[derive(Default)]
struct Steps<'a> {
    shortcut_deletes: Vec<Edit<'a>>,
    sensitive: Vec<Edit<'a>>,
    fragment_upserts: Vec<Edit<'a>>,
    guard_upserts: Vec<Edit<'a>>,
    /// Ordered maps with their new guards and no other change.
    guarded_maps: Vec<(&'a FilePath, Vec<MapEntry<'a>>)>,
    upserts: Vec<Edit<'a>>,
    deletes: Vec<Edit<'a>>,
    final_maps: Vec<(&'a FilePath, Vec<MapEntry<'a>>)>,
    guard_deletes: Vec<Edit<'a>>,
    fragment_deletes: Vec<Edit<'a>>,
}

// === impl OldWorker ===

impl OldWorker {
    /// Creates the state of the worker `pid`. `timeout` applies to each request to the master.
    pub fn new(master_socket: &Path, pid: u32, timeout: Duration) -> Self {
        let relay = Relay {
            socket: master_socket.to_owned(),
            pid,
            timeout,
        };
        Self {
            relay,
            changes: GuardChanges::default(),
            compared: BTreeMap::new(),
        }
    }

    /// Records changes that the worker has not received.
    pub fn miss(&mut self, changes: &GuardChanges) {
        self.changes.append(changes);
    }

    /// Updates the worker's servers, and its maps if it has missed a change that restricts access. `maps` are the maps of
    /// the current worker, which are read from `base_dir`. After an error, the update may be repeated.
    pub async fn update(&mut self, maps: &BTreeMap<FilePath, Digest>, base_dir: &Path) -> Result<(), OldWorkerError> {
        self.update_maps(maps, base_dir).await?;
        servers::update(&self.relay, &self.changes.servers).await?;
        self.changes.servers.clear();
        Ok(())
    }

    async fn update_maps(&mut self, maps: &BTreeMap<FilePath, Digest>, base_dir: &Path) -> Result<(), OldWorkerError> {
        if !self.changes.restricts {
            return Ok(());
        }
        let loaded = self.relay.loaded_maps().await?;
        let mut needed = self.changes.set.keys().chain(&self.changes.sensitive);
        if let Some(map) = needed.find(|map| maps.contains_key(*map) && !loaded.contains(map)) {
            return Err(OldWorkerError::MapNotLoaded(map.clone()));
        }
        let mut texts = Vec::new();
        for map in loaded
            .iter()
            .filter(|map| maps.get(*map).is_some_and(|now| self.compared.get(*map) != Some(now)))
        {
            let path: PathBuf = base_dir.join(map.as_str());
            let file = std::fs::read_to_string(&path).map_err(|source| RuntimeError::File { path, source })?;
            texts.push((map, self.relay.dump(map).await?, file));
        }
        // A configuration without that map allows no shortcut.
        let is_dropped = |map: &&FilePath| map.as_str() == SHORTCUT_MAP && !maps.contains_key(*map);
        if let Some(map) = loaded.iter().find(is_dropped) {
            texts.push((map, self.relay.dump(map).await?, String::new()));
        }

        let mut steps = Steps::default();
        let none = BTreeSet::new();
        for (map, dump, file) in &texts {
            let comparison = Comparison {
                map,
                held: lines::dumped_entries(dump).collect(),
                wanted: lines::map_entries(file).collect(),
                set: self.changes.set.get(*map).unwrap_or(&none),
                lifted: self.changes.lifted.get(*map).unwrap_or(&none),
                keeps_lifted: self.changes.rules_changed,
            };
            if map.as_str() == SHORTCUT_MAP {
                comparison.plan_shortcuts(&mut steps);
            } else if self.changes.sensitive.contains(*map) {
                comparison.plan_sensitive(self.changes.ordered.contains(*map), &mut steps);
            } else if self.changes.ordered.contains(*map) {
                comparison.plan_ordered(&mut steps);
            } else {
                comparison.plan_unordered(&mut steps);
            }
        }
        steps.run(&self.relay).await?;
        self.compared.clone_from(maps);
        let GuardChanges {
            rules_changed,
            lifted,
            servers,
            ..
        } = std::mem::take(&mut self.changes);
        let lifted = if rules_changed { lifted } else { BTreeMap::new() };
        self.changes = GuardChanges {
            rules_changed,
            lifted,
            servers,
            ..GuardChanges::default()
        };
        Ok(())
    }
}

// === impl Comparison ===

impl<'a> Comparison<'a> {
    /// The worker gets no new shortcut, because it may keep guards that the files no longer have.
    fn plan_shortcuts(self, steps: &mut Steps<'a>) {
        let map = self.map;
        let wanted: HashMap<&str, &str> = self.wanted.into_iter().collect();
        let outdated = self
            .held
            .into_iter()
            .filter(|(key, value)| wanted.get(key) != Some(value));
        steps
            .shortcut_deletes
            .extend(outdated.map(|(key, _)| Edit::Delete { map, key }));
    }

    fn plan_sensitive(self, is_ordered: bool, steps: &mut Steps<'a>) {
        if is_ordered {
            return steps.guarded_maps.push((self.map, self.wanted));
        }
        let mut own = Steps::default();
        self.plan_unordered(&mut own);
        let edits = [
            own.fragment_upserts,
            own.deletes,
            own.guard_deletes,
            own.guard_upserts,
            own.upserts,
        ];
        steps
            .sensitive
            .extend(edits.into_iter().flatten().chain(own.fragment_deletes));
    }

    fn plan_unordered(&self, steps: &mut Steps<'a>) {
        let map = self.map;
        let mut held: HashMap<&str, &str> = self.held.iter().copied().collect();
        for &(key, value) in &self.wanted {
            let edit = match held.remove(key) {
                None => Edit::Add { map, key, value },
                Some(known) if known == value || self.keeps(key) => continue,
                Some(_) => Edit::Set { map, key, value },
            };
            let step = if self.set.contains(key) {
                &mut steps.guard_upserts
            } else {
                &mut steps.upserts
            };
            if is_fragment(key) {
                &mut steps.fragment_upserts
            } else {
                step
            }
            .push(edit);
        }
        for &(key, _) in self
            .held
            .iter()
            .filter(|(key, _)| held.contains_key(key) && !self.keeps(key))
        {
            let step = if self.lifted.contains(key) {
                &mut steps.guard_deletes
            } else {
                &mut steps.deletes
            };
            if is_fragment(key) {
                &mut steps.fragment_deletes
            } else {
                step
            }
            .push(Edit::Delete { map, key });
        }
    }

    /// Plans up to two replacements, because a command cannot insert an entry at a position.
    fn plan_ordered(&self, steps: &mut Steps<'a>) {
        let held: HashMap<&str, &str> = self.held.iter().copied().collect();
        let wanted: HashMap<&str, &str> = self.wanted.iter().copied().collect();
        let dropped = || self.held.iter().copied().filter(|(key, _)| !wanted.contains_key(key));
        let with_held_value = |key: &'a str| Some((key, *held.get(key)?));
        let mut current = self.held.clone();
        if !self.set.is_empty() {
            let guarded = |entry: &MapEntry<'a>| {
                if self.set.contains(entry.0) {
                    Some(*entry)
                } else {
                    with_held_value(entry.0)
                }
            };
            current = self.wanted.iter().filter_map(guarded).chain(dropped()).collect();
            steps.guarded_maps.push((self.map, current.clone()));
        }
        let value = |entry: &MapEntry<'a>| {
            with_held_value(entry.0)
                .filter(|_| self.keeps(entry.0))
                .unwrap_or(*entry)
        };
        let last: Vec<_> = self
            .wanted
            .iter()
            .map(value)
            .chain(dropped().filter(|(key, _)| self.keeps(key)))
            .collect();
        if last != current {
            steps.final_maps.push((self.map, last));
        }
    }

    fn keeps(&self, key: &str) -> bool {
        // A guard that stays may refer to any fragment.
        self.keeps_lifted && (self.lifted.contains(key) || is_fragment(key))
    }
}

fn is_fragment(key: &str) -> bool {
    haptic_model::MapEntry::is_fragment(key)
}

// === impl Steps ===

impl<'a> Steps<'a> {
    async fn run(mut self, relay: &Relay) -> Result<(), RuntimeError> {
        self.guard_upserts.sort_by_key(|edit| Reverse(edit.key().len()));
        self.guard_deletes.sort_by_key(|edit| edit.key().len());
        let grants = self.postpone_grants();
        if !self.shortcut_deletes.is_empty() {
            relay.edit(&self.shortcut_deletes).await?;
            relay.pause_threads().await?;
        }
        relay.edit(&self.sensitive).await?;
        relay.edit(&self.fragment_upserts).await?;
        relay.edit(&self.guard_upserts).await?;
        for (map, entries) in &self.guarded_maps {
            relay.replace(map, entries).await?;
        }
        relay.pause_threads().await?;
        relay.edit(&self.upserts).await?;
        relay.edit(&self.deletes).await?;
        for (map, entries) in &self.final_maps {
            relay.replace(map, entries).await?;
        }
        if !self.guard_deletes.is_empty() {
            relay.pause_threads().await?;
        }
        relay.edit(&self.guard_deletes).await?;
        if !(self.fragment_deletes.is_empty() && grants.is_empty()) {
            relay.pause_threads().await?;
        }
        relay.edit(&self.fragment_deletes).await?;
        relay.edit(&grants).await
    }

    /// Leaves only deletions in the first step if guards change, and returns the entries to add after them.
    fn postpone_grants(&mut self) -> Vec<Edit<'a>> {
        let mut grants = Vec::new();
        let replaces_maps = !(self.guarded_maps.is_empty() && self.final_maps.is_empty());
        if self.guard_upserts.is_empty() && self.guard_deletes.is_empty() && !replaces_maps {
            return grants;
        }
        for edit in std::mem::take(&mut self.sensitive) {
            match edit {
                Edit::Add { .. } => grants.push(edit),
                Edit::Set { map, key, value } => {
                    self.sensitive.push(Edit::Delete { map, key });
                    grants.push(Edit::Add { map, key, value });
                }
                Edit::Delete { .. } => self.sensitive.push(edit),
            }
        }
        grants
    }
}
