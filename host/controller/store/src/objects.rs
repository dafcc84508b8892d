//! Sorted sets of objects, whose differences are found without visiting the objects that they share.

use std::sync::Arc;

use imbl::{OrdMap, ordmap::DiffItem};

use crate::{Object, snapshot::Key};

/// Objects of one resource, sorted by index key, namespace and name. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Objects(pub(crate) OrdMap<Key, Arc<Object>>);

/// A difference between two sorted lists.
pub enum Difference<T> {
    /// `after` is the item of the earlier list that precedes the new one.
    Added { item: T, after: Option<T> },
    /// An item changed, or was removed.
    Replaced { before: T, now: Option<T> },
}

// === impl Objects ===

impl Objects {
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.0.values()
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the differences from `earlier` in order, or `None` if there are more than `limit`.
    pub fn differences(&self, earlier: &Self, limit: usize) -> Option<Vec<Difference<Arc<Object>>>> {
        let differences = earlier.0.diff(&self.0).map(|difference| match difference {
            DiffItem::Add(key, object) => {
                let after = earlier.0.get_prev(key).map(|(_, object)| Arc::clone(object));
                Difference::Added {
                    item: Arc::clone(object),
                    after,
                }
            }
            DiffItem::Update {
                old: (_, before),
                new: (_, now),
            } => Difference::Replaced {
                before: Arc::clone(before),
                now: Some(Arc::clone(now)),
            },
            DiffItem::Remove(_, before) => Difference::Replaced {
                before: Arc::clone(before),
                now: None,
            },
        });
        Some(differences.take(limit + 1).collect::<Vec<_>>()).filter(|differences| differences.len() <= limit)
    }
}
