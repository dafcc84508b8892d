//! Shares the field names of packed values.

use std::{
    collections::{HashMap, HashSet},
    hash::BuildHasher as _,
    sync::Arc,
};

use serde_json::Value as Json;

use super::{Packed, write};

/// An interner for names and sets of names.
#[derive(Default)]
pub struct Interner {
    names: HashSet<Arc<str>>,
    /// The sets by their hash.
    sets: HashMap<u64, Arc<[Arc<str>]>>,
    /// The number of names in all sets.
    members: usize,
    hasher: foldhash::quality::RandomState,
    /// The size at which unused entries are next removed.
    sweep_at: usize,
}

impl Interner {
    pub fn pack(&mut self, value: &Json) -> Arc<Packed> {
        let mut names = Vec::new();
        collect_names(value, &mut names);
        names.sort_unstable();
        names.dedup();
        let hash = self.hasher.hash_one(&names);
        let known = self
            .sets
            .get(&hash)
            .filter(|set| set.iter().map(|name| &**name).eq(names.iter().copied()));
        let set = known.cloned().unwrap_or_else(|| {
            self.sweep();
            let set: Arc<[_]> = names.iter().map(|name| self.name(name)).collect();
            self.members += set.len();
            self.sets.insert(hash, Arc::clone(&set));
            set
        });
        Arc::new(write::pack(value, set))
    }

    /// Interns a string.
    pub(crate) fn name(&mut self, text: &str) -> Arc<str> {
        if let Some(name) = self.names.get(text) {
            return Arc::clone(name);
        }
        let name: Arc<str> = text.into();
        self.names.insert(Arc::clone(&name));
        name
    }

    pub(crate) fn len(&self) -> usize {
        self.sets.len() + self.names.len()
    }

    /// Removes unused entries once the interner has grown enough. Otherwise changing annotation names would accumulate
    /// forever.
    pub(crate) fn sweep(&mut self) {
        if self.len() + self.members < self.sweep_at.max(4096) {
            return;
        }
        self.sets.retain(|_, set| Arc::strong_count(set) > 1);
        self.names.retain(|name| Arc::strong_count(name) > 1);
        self.members = self.sets.values().map(|set| set.len()).sum();
        self.sweep_at = 2 * (self.len() + self.members);
    }
}

fn collect_names<'a>(value: &'a Json, names: &mut Vec<&'a str>) {
    match value {
        Json::Array(items) => items.iter().for_each(|item| collect_names(item, names)),
        Json::Object(fields) => {
            for (name, value) in fields {
                names.push(name);
                collect_names(value, names);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_unused_sets_do_not_accumulate() {
        let mut interner = Interner::default();
        let mut live = None;
        for round in 0..50 {
            let value: Json = (round..round + 5_000)
                .map(|name| (name.to_string(), Json::Null))
                .collect();
            live.replace(interner.pack(&value));
            assert!(interner.sets.len() < 10, "{}", interner.sets.len());
        }
    }
}
