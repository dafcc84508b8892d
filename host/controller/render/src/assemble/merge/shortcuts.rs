//! Derives the map of shortcuts from the merged maps. Only the subjects whose lookups have changed are derived again.

use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
    hash::BuildHasher as _,
    sync::Arc,
};

use haptic_model::{
    Entries, File, FilePath, FileRecord, MapEntry, SharedList, SourceSpans,
    translation::{SHORTCUT_MAP, ShortcutLookups, ShortcutRules},
};
use imbl::{OrdMap, OrdSet};

use super::{MapLine, SharedFiles, patch::MapEdit, top_level_origin};
use crate::{sensitive::SensitivePaths, strings};

/// The hash of a key or a value that was looked up, in any map. A collision only repeats a derivation.
type LookupHash = u64;

/// The new value of each affected key, or `None` if it is removed.
type Edits = BTreeMap<Arc<str>, Option<Arc<str>>>;

/// The map, and what its entries depend on. Cheap to clone.
#[derive(Clone, Default)]
pub(in crate::assemble) struct Shortcuts {
    identity: Arc<str>,
    inputs: Inputs,
    subjects: OrdMap<Arc<str>, Arc<Derived>>,
    readers: OrdSet<(LookupHash, Arc<str>)>,
    map: Option<(File, Arc<FileRecord>, Arc<SourceSpans>)>,
}

#[derive(Clone, Default)]
struct Inputs {
    maps: Vec<(&'static str, SharedList<MapEntry>)>,
    /// The values and keys of the reversed input.
    reversed: OrdSet<(Arc<str>, Arc<str>)>,
}

struct Derived {
    lookups: Box<[LookupHash]>,
    keys: Box<[Arc<str>]>,
}

struct TrackedLookups<'a> {
    rules: &'a dyn ShortcutRules,
    inputs: &'a Inputs,
    lookups: Vec<LookupHash>,
}

fn hash(text: &str) -> LookupHash {
    foldhash::fast::FixedState::default().hash_one(text)
}

/// Returns the second parts of the pairs that start with `first`.
fn paired_with<T: Ord + Clone>(pairs: &OrdSet<(T, Arc<str>)>, first: T) -> impl Iterator<Item = &Arc<str>> {
    let from = pairs.range((first.clone(), Arc::<str>::default())..);
    from.take_while(move |(own, _)| *own == first).map(|(_, second)| second)
}

/// Returns the entries of each input, or `None` if one cannot be searched by key or must not be displayed.
fn read_inputs(
    rules: &dyn ShortcutRules,
    shared: &SharedFiles,
    sensitive: &SensitivePaths,
) -> Option<Vec<(&'static str, SharedList<MapEntry>)>> {
    let read = |name: &&'static str| {
        let path = format!("maps/{name}");
        match shared.records.get(path.as_str()).map(|record| &record.entries) {
            _ if sensitive.contains(&path) => None,
            Some(Entries::Map {
                ordered: false,
                entries,
            }) => Some((*name, entries.clone())),
            Some(_) => None,
            None => Some((*name, SharedList::new())),
        }
    };
    rules.inputs().iter().map(read).collect()
}

/// Returns the entries that only the old list has, and those that only the new one has. Both are sorted by key.
fn differences<'a>(old: &'a SharedList<MapEntry>, new: &'a SharedList<MapEntry>) -> [Vec<&'a MapEntry>; 2] {
    let (start, end) = old.common_ends(new);
    let mut old = old.range(start..old.len() - end).peekable();
    let mut new = new.range(start..new.len() - end).peekable();

    let mut removed = Vec::new();
    let mut added = Vec::new();
    while let (Some(before), Some(now)) = (old.peek(), new.peek()) {
        match before.key.cmp(&now.key) {
            Ordering::Less => removed.extend(old.next()),
            Ordering::Greater => added.extend(new.next()),
            Ordering::Equal if before.value == now.value => _ = (old.next(), new.next()),
            Ordering::Equal => {
                removed.extend(old.next());
                added.extend(new.next());
            }
        }
    }
    removed.extend(old);
    added.extend(new);
    [removed, added]
}

// === impl Shortcuts ===

impl Shortcuts {
    /// Brings the map up to date, and adds it to the files.
    pub(in crate::assemble) fn update(
        &mut self,
        rules: &dyn ShortcutRules,
        shared: &mut SharedFiles,
        sensitive: &SensitivePaths,
    ) {
        let maps = read_inputs(rules, shared, sensitive);
        if *self.identity != *rules.identity() || maps.is_none() {
            *self = Self {
                identity: rules.identity().into(),
                ..Self::default()
            };
        }

        let subjects = self.replace_inputs(rules, maps.unwrap_or_default());
        let mut edits = Edits::new();
        // A key can move from one subject to another.
        for subject in &subjects {
            self.forget(subject, &mut edits);
        }
        for subject in subjects {
            self.derive(rules, subject, &mut edits);
        }
        self.write(&edits, shared);
    }

    /// Returns the subjects that the changes concern.
    fn replace_inputs(
        &mut self,
        rules: &dyn ShortcutRules,
        maps: Vec<(&'static str, SharedList<MapEntry>)>,
    ) -> BTreeSet<Arc<str>> {
        let earlier = std::mem::take(&mut self.inputs.maps);
        let empty = SharedList::new();
        let mut subjects = BTreeSet::new();
        for (index, (name, entries)) in maps.iter().enumerate() {
            let [removed, added] = differences(earlier.get(index).map_or(&empty, |(_, old)| old), entries);
            let is_reversed = *name == rules.reversed_input();
            for MapEntry { key, value, .. } in removed.iter().chain(&added) {
                if let Some(subject) = rules.subject(name, key).filter(|subject| !subjects.contains(*subject)) {
                    subjects.insert(Arc::from(subject));
                }
                subjects.extend(paired_with(&self.readers, hash(rules.key_group(name, key))).cloned());
                if is_reversed {
                    subjects.extend(paired_with(&self.readers, hash(value)).cloned());
                }
            }

            if is_reversed {
                let pair = |entry: &MapEntry| (Arc::clone(&entry.value), Arc::clone(&entry.key));
                for entry in removed {
                    self.inputs.reversed.remove(&pair(entry));
                }
                self.inputs.reversed.extend(added.into_iter().map(pair));
            }
        }

        self.inputs.maps = maps;
        subjects
    }

    fn forget(&mut self, subject: &Arc<str>, edits: &mut Edits) {
        let Some(derived) = self.subjects.remove(subject) else {
            return;
        };

        for lookup in &derived.lookups {
            self.readers.remove(&(*lookup, Arc::clone(subject)));
        }
        edits.extend(derived.keys.iter().map(|key| (Arc::clone(key), None)));
    }

    fn derive(&mut self, rules: &dyn ShortcutRules, subject: Arc<str>, edits: &mut Edits) {
        let mut tracked = TrackedLookups {
            rules,
            inputs: &self.inputs,
            lookups: Vec::new(),
        };
        let entries = rules.derive(&subject, &mut tracked);
        let mut lookups = tracked.lookups;
        if lookups.is_empty() && entries.is_empty() {
            return;
        }
        lookups.sort_unstable();
        lookups.dedup();

        let mut keys = Vec::new();
        for (key, value) in entries {
            let key = if key == *subject {
                Arc::clone(&subject)
            } else {
                key.into()
            };
            edits.insert(Arc::clone(&key), Some(strings::shared(&value)));
            keys.push(key);
        }
        self.readers
            .extend(lookups.iter().map(|lookup| (*lookup, Arc::clone(&subject))));
        let derived = Derived {
            lookups: lookups.into(),
            keys: keys.into(),
        };
        self.subjects.insert(subject, Arc::new(derived));
    }

    fn write(&mut self, edits: &Edits, shared: &mut SharedFiles) {
        let path = FilePath::new(SHORTCUT_MAP).expect("SHORTCUT_MAP is a valid path");
        let origin = top_level_origin(&path);
        let line = |key, value| MapLine {
            key,
            value,
            backends: None,
            guard: false,
            origin: &origin,
        };

        if let Some((file, record, sources)) = self.map.take()
            && let Entries::Map { entries, .. } = &record.entries
        {
            let mut entries = entries.clone();
            shared.files.insert(path.clone(), file);
            shared.records.insert(path.clone(), Arc::clone(&record));
            shared.sources.insert(path.clone(), sources);

            let mut changes = Vec::new();
            for (key, value) in edits {
                let position = entries.binary_search_by(|entry| entry.key.cmp(key));
                if position.ok().map(|index| &entries[index].value) != value.as_ref() {
                    changes.push(MapEdit::new(position, value.as_ref().map(|value| line(key, value))));
                }
            }
            if !changes.is_empty() {
                let applied = shared.apply(&path, &mut entries, &changes);
                applied.expect("the edits are sorted, and each is a whole line");
            }
        } else {
            let lines = edits.iter().filter_map(|(key, value)| Some(line(key, value.as_ref()?)));
            shared.add_map(&path, false, &lines.collect::<Vec<_>>(), None);
        }

        self.map = Some((
            shared.files[&path].clone(),
            Arc::clone(&shared.records[&path]),
            Arc::clone(&shared.sources[&path]),
        ));
    }
}

// === impl TrackedLookups ===

impl TrackedLookups<'_> {
    /// Records a search for a key or a prefix, and returns the entries to search.
    fn search(&mut self, map: &str, key: &str) -> &SharedList<MapEntry> {
        // A subject is derived again for each change of its own keys anyway.
        if self.rules.subject(map, key).is_none() {
            self.lookups.push(hash(self.rules.key_group(map, key)));
        }

        let input = self.inputs.maps.iter().find(|(name, _)| *name == map);
        &input.expect("the rules read only their inputs").1
    }
}

impl ShortcutLookups for TrackedLookups<'_> {
    fn get(&mut self, map: &str, key: &str) -> Option<Arc<str>> {
        let entries = self.search(map, key);
        let index = entries.binary_search_by(|entry| (*entry.key).cmp(key)).ok()?;
        Some(Arc::clone(&entries[index].value))
    }

    fn starting_with(&mut self, map: &str, prefix: &str) -> Vec<Arc<str>> {
        let entries = self.search(map, prefix);
        let (Ok(start) | Err(start)) = entries.binary_search_by(|entry| (*entry.key).cmp(prefix));
        let found = entries
            .range(start..entries.len())
            .take_while(|entry| entry.key.starts_with(prefix));
        found.map(|entry| Arc::clone(&entry.value)).collect()
    }

    fn keys_with_value(&mut self, value: &str) -> Vec<Arc<str>> {
        self.lookups.push(hash(value));
        paired_with(&self.inputs.reversed, Arc::from(value)).cloned().collect()
    }
}
