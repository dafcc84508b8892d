//! An index from reads to the units of a list, so that a change re-evaluates only the units that it affects.

use std::{
    collections::BTreeSet,
    hash::{BuildHasher as _, Hash},
    sync::{Arc, LazyLock},
};

use foldhash::quality::RandomState;
use haptic_store::{Changes, Read};

use crate::{unit::Unit, values::ValueRead};

#[derive(Clone, Default)]
pub(crate) struct Readers {
    /// The hash of each read, with the slot of its unit. A collision only causes a check of a unit's reads.
    entries: BTreeSet<(u32, u32)>,
    /// The resources that any unit has read.
    resources: BTreeSet<Arc<str>>,
}

// === impl Readers ===

impl Readers {
    /// Returns the slots of the units whose reads may have a different result, or `None` if that is true of all.
    pub(crate) fn affected<'a>(
        &self,
        changes: &Changes,
        values: impl Iterator<Item = &'a ValueRead>,
    ) -> Option<Vec<u32>> {
        let mut hashes: Vec<u32> = values.map(hash).collect();
        for (resource, keys) in changes
            .by_resource()
            .filter(|(resource, _)| self.resources.contains(*resource))
        {
            hashes.push(hash_of_keys(resource, &[]));
            for key in keys? {
                // A fetch may use a prefix of the key.
                hashes.extend((1..=key.len()).map(|length| hash_of_keys(resource, &key[..length])));
            }
        }
        hashes.sort_unstable();
        hashes.dedup();
        let entries = hashes
            .into_iter()
            .flat_map(|hash| self.entries.range((hash, 0)..=(hash, u32::MAX)));
        Some(entries.map(|(_, slot)| *slot).collect())
    }

    pub(crate) fn add(&mut self, slot: u32, unit: &Unit) {
        self.entries.extend(hashes(unit).map(|hash| (hash, slot)));
        for (read, _) in &unit.reads {
            if !self.resources.contains(read.resource()) {
                self.resources.insert(Arc::clone(read.resource()));
            }
        }
    }

    pub(crate) fn remove(&mut self, slot: u32, unit: &Unit) {
        for hash in hashes(unit) {
            self.entries.remove(&(hash, slot));
        }
    }
}

fn hashes(unit: &Unit) -> impl Iterator<Item = u32> {
    let object_reads = unit.reads.iter().map(|(read, _)| match read {
        Read::List { resource } => hash_of_keys(resource, &[]),
        Read::Fetch { resource, keys } => hash_of_keys(resource, keys),
    });
    object_reads.chain(unit.values.iter().flat_map(|values| values.reads().map(hash)))
}

fn hash_of_keys(resource: &str, keys: &[Arc<str>]) -> u32 {
    hash((resource, keys))
}

#[allow(clippy::cast_possible_truncation, reason = "part of a hash is a hash")]
fn hash(read: impl Hash) -> u32 {
    // The seed is random, because the authors of objects choose the keys.
    static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::default);
    HASHER.hash_one(read) as u32
}
