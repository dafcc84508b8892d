//! An index from reads to the units of a snippet, so that a change re-evaluates only the units that it affects.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use haptic_store::{Changes, Read};

use crate::{
    memo::UnitReads,
    values::{UnitValues, ValueRead},
};

/// A unit whose reads can be indexed.
pub(crate) trait Reader {
    fn reads(&self) -> &UnitReads;

    fn values(&self) -> Option<&UnitValues>;
}

/// The `(old position, new position)` of each unchanged unit, in ascending order.
pub(crate) type Kept = Vec<(u32, u32)>;

/// The units of a snippet, indexed by their reads. A unit keeps its slot when other units are added or removed, so
/// adding or removing one updates only the entries for its own reads.
#[derive(Clone, Default)]
pub(crate) struct Readers {
    resources: HashMap<Arc<str>, ResourceReaders>,
    values: HashMap<ValueRead, Vec<u32>>,
    /// The slot of each unit, in unit order.
    slots: Vec<u32>,
    /// The unit position of each slot.
    positions: Vec<u32>,
    /// The unused slots.
    free: Vec<u32>,
}

#[derive(Clone, Default)]
struct ResourceReaders {
    lists: BTreeSet<u32>,
    fetches: HashMap<Box<[Arc<str>]>, Vec<u32>>,
}

// === impl Readers ===

impl Readers {
    pub(crate) fn new<R: Reader>(units: &[R]) -> Self {
        let mut readers = Self::default();
        for unit in units {
            let slot = readers.take_slot();
            readers.slots.push(slot);
            readers.add(slot, unit);
        }
        readers.update_positions();
        readers
    }

    /// Updates the index for a new list of units. `removed` holds the previous units that were not kept.
    pub(crate) fn update<R: Reader>(mut self, removed: &[Option<R>], kept: &Kept, units: &[R]) -> Self {
        if kept.is_empty() {
            return Self::new(units);
        }
        let before = std::mem::take(&mut self.slots);
        for (slot, unit) in before.iter().zip(removed) {
            if let Some(unit) = unit {
                self.remove(*slot, unit);
                self.free.push(*slot);
            }
        }
        self.slots.reserve(units.len());
        let mut kept = kept.iter().peekable();
        for (position, unit) in (0..).zip(units) {
            let slot = match kept.next_if(|(_, now)| *now == position) {
                Some((old, _)) => before[*old as usize],
                None => {
                    let slot = self.take_slot();
                    self.add(slot, unit);
                    slot
                }
            };
            self.slots.push(slot);
        }
        self.update_positions();
        self
    }

    /// Replaces the reads of the unit at `index`.
    pub(crate) fn replace_reads<R: Reader>(&mut self, index: usize, before: &R, now: &R) {
        self.remove(self.slots[index], before);
        self.add(self.slots[index], now);
    }

    /// Adds the units that made one of the `changed` reads to a sorted list of indexes.
    pub(crate) fn add_value_readers(&self, changed: &[ValueRead], indexes: &mut Vec<usize>) {
        let slots = changed.iter().filter_map(|read| self.values.get(read)).flatten();
        indexes.extend(slots.map(|slot| self.positions[*slot as usize] as usize));
        indexes.sort_unstable();
        indexes.dedup();
    }

    /// Returns the sorted indexes of the units whose reads may have a different result.
    pub(crate) fn affected(&self, changes: &Changes) -> Vec<usize> {
        let mut slots: BTreeSet<u32> = BTreeSet::new();
        for (resource, keys) in changes.by_resource() {
            let Some(readers) = self.resources.get(resource) else { continue };
            slots.extend(&readers.lists);
            match keys {
                None => slots.extend(readers.fetches.values().flatten()),
                Some(keys) => {
                    for key in keys {
                        // A fetch may use a prefix of the key.
                        for length in 1..=key.len() {
                            slots.extend(readers.fetches.get(&key[..length]).into_iter().flatten());
                        }
                    }
                }
            }
        }
        let mut positions: Vec<usize> = slots.into_iter().map(|slot| self.positions[slot as usize] as usize).collect();
        positions.sort_unstable();
        positions
    }

    fn take_slot(&mut self) -> u32 {
        self.free.pop().unwrap_or_else(|| {
            self.positions.push(0);
            number(self.positions.len() - 1)
        })
    }

    fn update_positions(&mut self) {
        for (position, slot) in self.slots.iter().enumerate() {
            self.positions[*slot as usize] = number(position);
        }
    }

    fn add(&mut self, slot: u32, unit: &impl Reader) {
        for read in unit.values().into_iter().flat_map(UnitValues::reads) {
            match self.values.get_mut(read) {
                Some(slots) => slots.push(slot),
                None => drop(self.values.insert(read.clone(), vec![slot])),
            }
        }
        for (read, _) in unit.reads().iter() {
            let readers = self.resources.entry(Arc::clone(read.resource())).or_default();
            match read {
                Read::List { .. } => drop(readers.lists.insert(slot)),
                Read::Fetch { keys, .. } => match readers.fetches.get_mut(keys) {
                    Some(slots) => slots.push(slot),
                    None => drop(readers.fetches.insert(keys.clone(), vec![slot])),
                },
            }
        }
    }

    fn remove(&mut self, slot: u32, unit: &impl Reader) {
        for read in unit.values().into_iter().flat_map(UnitValues::reads) {
            if let Some(slots) = self.values.get_mut(read) {
                slots.retain(|other| *other != slot);
                if slots.is_empty() {
                    self.values.remove(read);
                }
            }
        }
        for (read, _) in unit.reads().iter() {
            let Some(readers) = self.resources.get_mut(read.resource()) else { continue };
            match read {
                Read::List { .. } => drop(readers.lists.remove(&slot)),
                Read::Fetch { keys, .. } => {
                    if let Some(slots) = readers.fetches.get_mut(keys) {
                        slots.retain(|other| *other != slot);
                        if slots.is_empty() {
                            readers.fetches.remove(keys);
                        }
                    }
                }
            }
        }
    }
}

pub(crate) fn number(index: usize) -> u32 {
    u32::try_from(index).expect("a render has fewer than 2^32 units")
}
