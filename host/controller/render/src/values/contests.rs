//! The result of `contested`: the units whose keys overlap with those of another namespace.
//!
//! A *group* is a key that has no other key as a prefix, together with all keys that start with it. A group is
//! contested if its values come from several namespaces. An edit iterates over a whole group only if the group is
//! created or removed, gets another key, or becomes or stops being contested.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
};

use imbl::ordmap::DiffItem;

use super::{
    Key,
    collection::{Emitter, ValueSlot, Values},
    data::EmittedValue,
};

#[derive(Clone, Default)]
pub(super) struct Contests {
    /// The first contested value of each unit, under the empty key.
    pub(super) first_values: Values,
    contested: BTreeMap<SlotByEmitter, EmittedValue>,
    /// The number of values from each namespace, for the groups that have more than one value.
    groups: BTreeMap<Arc<Key>, BTreeMap<Arc<str>, usize>>,
}

/// The fields of a [`ValueSlot`], reordered so that they sort by unit first.
type SlotByEmitter = (Option<Arc<Emitter>>, Arc<Key>, usize);

impl Contests {
    pub(super) fn from_values(values: &Values) -> Self {
        let mut contests = Self::default();
        contests.add_groups(values, &Arc::default());
        contests
    }

    /// Applies the differences between two states of the collection.
    pub(super) fn update(&mut self, before: &Values, after: &Values) {
        let mut values = before.clone();
        for difference in before.diff(after) {
            match difference {
                DiffItem::Add(slot, data) => self.edit(&mut values, slot, Some(data)),
                DiffItem::Remove(slot, _) => self.edit(&mut values, slot, None),
                DiffItem::Update { new: (slot, data), .. } => {
                    values.insert(slot.clone(), data.clone());
                    if self
                        .contested
                        .contains_key(&(slot.emitter.clone(), Arc::clone(&slot.key), slot.index))
                    {
                        self.set(slot, Some(data));
                    }
                }
            }
        }
    }

    /// Adds or removes one value.
    fn edit(&mut self, values: &mut Values, slot: &ValueSlot, data: Option<&EmittedValue>) {
        let before = values.clone();
        match data {
            Some(data) => values.insert(slot.clone(), data.clone()),
            None => values.remove(slot),
        };
        let keys = [&before, &*values].map(|values| find_group(values, &slot.key));
        if let [Some(key), Some(same)] = &keys
            && key == same
            && let Some(namespaces) = self.groups.get_mut(key)
        {
            let was_contested = namespaces.len() > 1;
            count(namespaces, slot, data.is_some());
            if was_contested == (namespaces.len() > 1) && has_several(namespaces) {
                return self.set(slot, data.filter(|_| was_contested));
            }
        }
        let outermost = keys
            .into_iter()
            .flatten()
            .min()
            .expect("the value is in one of the two states");
        for (slot, _) in starting_with(&before, &outermost) {
            self.groups.remove(&slot.key);
            self.set(slot, None);
        }
        self.add_groups(values, &outermost);
    }

    fn add_groups(&mut self, values: &Values, prefix: &Arc<Key>) {
        let mut rest = starting_with(values, prefix).peekable();
        while let Some(first @ (ValueSlot { key, .. }, _)) = rest.next() {
            let others = std::iter::from_fn(|| rest.next_if(|(slot, _)| slot.key.0.starts_with(&key.0)));
            let mut members: Vec<_> = others.collect();
            if members.is_empty() {
                continue;
            }
            members.push(first);
            let mut namespaces = BTreeMap::new();
            for (slot, _) in &members {
                count(&mut namespaces, slot, true);
            }
            for (slot, data) in members.into_iter().filter(|_| namespaces.len() > 1) {
                self.set(slot, Some(data));
            }
            self.groups.insert(Arc::clone(key), namespaces);
        }
    }

    /// Marks a value as contested, or as uncontested if `data` is `None`.
    fn set(&mut self, ValueSlot { key, emitter, index }: &ValueSlot, data: Option<&EmittedValue>) {
        let position = (emitter.clone(), Arc::clone(key), *index);
        match data {
            Some(data) => drop(self.contested.insert(position, data.clone())),
            None if self.contested.remove(&position).is_none() => return,
            None => {}
        }
        let slot = ValueSlot {
            key: Arc::default(),
            emitter: emitter.clone(),
            index: 0,
        };
        let first = self
            .contested
            .range((emitter.clone(), Arc::clone(&slot.key), 0)..)
            .next();
        match first.filter(|((unit, ..), _)| unit == emitter) {
            Some((_, first)) => self.first_values.insert(slot, first.clone()),
            None => self.first_values.remove(&slot),
        };
    }
}

/// Returns the key of the group that `key` belongs to: the shortest key in the collection that is a prefix of it.
fn find_group(values: &Values, key: &Key) -> Option<Arc<Key>> {
    let mut prefixes = (0..=key.0.len()).map(|length| Arc::new(Key(key.0[..length].into())));
    prefixes.find(|prefix| {
        starting_with(values, prefix)
            .next()
            .is_some_and(|(slot, _)| slot.key == *prefix)
    })
}

fn count(namespaces: &mut BTreeMap<Arc<str>, usize>, slot: &ValueSlot, is_added: bool) {
    let namespace = slot
        .emitter
        .as_ref()
        .map_or_default(|emitter| Arc::clone(&emitter.precedence.namespace));
    match namespaces.entry(namespace) {
        entry if is_added => *entry.or_default() += 1,
        Entry::Occupied(entry) if *entry.get() == 1 => drop(entry.remove()),
        entry => drop(entry.and_modify(|count| *count -= 1)),
    }
}

fn has_several(namespaces: &BTreeMap<Arc<str>, usize>) -> bool {
    namespaces.len() > 1 || namespaces.values().any(|count| *count > 1)
}

fn starting_with<'a>(
    values: &'a Values,
    prefix: &'a Arc<Key>,
) -> impl Iterator<Item = (&'a ValueSlot, &'a EmittedValue)> {
    let from = values.range(
        ValueSlot {
            key: Arc::clone(prefix),
            emitter: None,
            index: 0,
        }..,
    );
    from.take_while(|(slot, _)| slot.key.0.starts_with(&prefix.0))
}
