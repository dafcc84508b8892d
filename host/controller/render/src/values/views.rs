//! The results of `collected` and `collected_keys`. Both share the collection's storage and know their length.

use std::sync::Arc;

use haptic_store::Difference;
use imbl::{OrdMap, ordmap::DiffItem};
use minijinja::{
    Value,
    value::{Enumerator, Object, ObjectExt as _, ObjectRepr},
};

use super::{
    Key,
    collection::{Collection, ValueSlot, Values, starting_at},
    data::EmittedValue,
};

/// The result of `collected` or `contested`. `render_each` recognizes it and takes a fast path.
#[derive(Debug)]
pub(crate) struct CollectedValues {
    values: Values,
    prefix: Arc<Key>,
    length: usize,
}

/// The result of `collected_keys`. `render_each` recognizes it and takes a fast path.
#[derive(Debug)]
pub(crate) struct CollectedKeys {
    keys: OrdMap<Arc<Key>, usize>,
    prefix: Arc<Key>,
    length: usize,
}

/// Takes `length` values, with an exact size hint, from which the engine derives `loop.length`.
fn exactly(length: usize, mut values: impl Iterator<Item = Value>) -> impl Iterator<Item = Value> {
    (0..length).map(move |_| values.next().unwrap_or_default())
}

// === impl CollectedValues ===

impl CollectedValues {
    pub(super) fn new(values: Values, prefix: Key, length: usize) -> Self {
        Self {
            values,
            prefix: Arc::new(prefix),
            length,
        }
    }

    pub(crate) fn has_same_prefix(&self, other: &Self) -> bool {
        self.prefix == other.prefix
    }

    /// Returns the differences from `earlier`, which has the same prefix, in key order. Returns `None` if there are
    /// more than `limit`.
    pub(crate) fn differences(&self, earlier: &Self, limit: usize) -> Option<Vec<Difference<Value>>> {
        let is_listed = |slot: &ValueSlot| slot.key.0.starts_with(&self.prefix.0);
        let differences = earlier
            .values
            .diff(&self.values)
            .filter_map(|difference| match difference {
                DiffItem::Add(slot, data) if is_listed(slot) => {
                    let after = earlier
                        .values
                        .get_prev(slot)
                        .filter(|(slot, _)| is_listed(slot))
                        .map(|(_, data)| data.value());
                    Some(Difference::Added {
                        item: data.value(),
                        after,
                    })
                }
                DiffItem::Update {
                    old: (slot, before),
                    new: (_, now),
                } if is_listed(slot) => Some(Difference::Replaced {
                    before: before.value(),
                    now: Some(now.value()),
                }),
                DiffItem::Remove(slot, data) if is_listed(slot) => Some(Difference::Replaced {
                    before: data.value(),
                    now: None,
                }),
                _ => None,
            });
        Some(differences.take(limit + 1).collect::<Vec<_>>()).filter(|differences| differences.len() <= limit)
    }

    pub(crate) fn count(&self) -> usize {
        self.length
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &EmittedValue> {
        starting_at(&self.values, &self.prefix).take(self.length)
    }
}

impl Object for CollectedValues {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Seq
    }

    fn get_value(self: &Arc<Self>, index: &Value) -> Option<Value> {
        self.values().nth(index.as_usize()?).map(EmittedValue::value)
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        self.mapped_enumerator(|this| Box::new(exactly(this.length, this.values().map(EmittedValue::value))))
    }

    fn enumerator_len(self: &Arc<Self>) -> Option<usize> {
        Some(self.length)
    }
}

// === impl CollectedKeys ===

impl CollectedKeys {
    pub(super) fn new(collection: &Collection, prefix: Key, length: usize) -> Self {
        Self {
            keys: collection.keys.clone(),
            prefix: Arc::new(prefix),
            length,
        }
    }

    pub(crate) fn has_same_prefix(&self, other: &Self) -> bool {
        self.prefix == other.prefix
    }

    /// Returns the differences from `earlier`, which has the same prefix, in key order. Returns `None` if there are
    /// more than `limit`.
    pub(crate) fn differences(&self, earlier: &Self, limit: usize) -> Option<Vec<Difference<Arc<Key>>>> {
        let is_listed = |key: &&Arc<Key>| key.0.starts_with(&self.prefix.0);
        let differences = earlier.keys.diff(&self.keys).filter_map(|difference| match difference {
            DiffItem::Add(key, _) if is_listed(&key) => {
                let after = earlier
                    .keys
                    .get_prev(key)
                    .map(|(key, _)| key)
                    .filter(is_listed)
                    .cloned();
                Some(Difference::Added {
                    item: Arc::clone(key),
                    after,
                })
            }
            DiffItem::Remove(key, _) if is_listed(&key) => Some(Difference::Replaced {
                before: Arc::clone(key),
                now: None,
            }),
            _ => None,
        });
        Some(differences.take(limit + 1).collect::<Vec<_>>()).filter(|differences| differences.len() <= limit)
    }

    pub(crate) fn count(&self) -> usize {
        self.length
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &Arc<Key>> {
        self.keys
            .range(Arc::clone(&self.prefix)..)
            .take(self.length)
            .map(|(key, _)| key)
    }
}

impl Object for CollectedKeys {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Seq
    }

    fn get_value(self: &Arc<Self>, index: &Value) -> Option<Value> {
        self.keys().nth(index.as_usize()?).cloned().map(Value::from_dyn_object)
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        self.mapped_enumerator(|this| Box::new(exactly(this.length, this.keys().cloned().map(Value::from_dyn_object))))
    }

    fn enumerator_len(self: &Arc<Self>) -> Option<usize> {
        Some(self.length)
    }
}
