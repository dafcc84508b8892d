//! Finds the differences between the items of a list and those of the current render.

use std::sync::Arc;

use haptic_store::{Difference, Object, Objects};
use minijinja::{Error, Value};

use super::UnitList;
use crate::{
    resources::Selected,
    session::Session,
    unit::UnitInput,
    values::{CollectedKeys, CollectedValues, Key},
};

/// The items of a list, if they are of a kind that can be diffed without visiting the unchanged ones.
#[derive(Clone)]
pub(super) enum Items {
    Objects(Objects),
    Keys(Arc<CollectedKeys>),
    Values(Arc<CollectedValues>),
    Other,
}

/// An item to insert before the unit at `position`, the removal of that unit, or both.
pub(super) struct Change {
    pub(super) position: usize,
    pub(super) removes: bool,
    pub(super) item: Option<Value>,
}

/// The number of units among which an item of another kind is searched, which lets the search skip removed units.
const SEARCH_WINDOW: usize = 8;
/// The number of changes that are allowed even in a short list.
const MIN_LIMIT: usize = 64;

// === impl Items ===

impl Items {
    /// Also returns the items as a value that can be iterated twice.
    pub(super) fn from_value(items: &Value) -> Result<(Self, Value), Error> {
        if let Some(selected) = items.downcast_object_ref::<Selected>() {
            return Ok((Self::Objects(selected.objects.clone()), items.clone()));
        }
        if let Some(values) = items.downcast_object() {
            return Ok((Self::Values(values), items.clone()));
        }
        Ok(match items.downcast_object() {
            Some(keys) => (Self::Keys(keys), items.clone()),
            None => (Self::Other, items.try_iter()?.collect()),
        })
    }
}

// === impl UnitList ===

impl UnitList {
    /// Returns the changes in list order and begins a replay, or returns `None` if the list cannot be edited.
    pub(super) fn changes(&self, session: &mut Session, kind: &Items, items: &Value) -> Option<Vec<Change>> {
        session.memo.changes_for(self.id)?;
        // Finding a position searches the list, so a change of most items is cheaper without that.
        let limit = MIN_LIMIT.max(self.order.len() / 4);
        let mut changes = match (&self.items, kind) {
            (Items::Objects(before), Items::Objects(now)) => {
                self.locate(session, now.differences(before, limit)?, |object| object.as_value())?
            }
            (Items::Keys(before), Items::Keys(now)) if before.has_same_prefix(now) => {
                self.locate(session, now.differences(before, limit)?, Value::from_dyn_object)?
            }
            (Items::Values(before), Items::Values(now)) if before.has_same_prefix(now) => {
                self.locate(session, now.differences(before, limit)?, |value| value)?
            }
            _ => self.compare(session, items, limit)?,
        };
        if !session.begin_edit(self.accesses.keys().copied()) {
            return None;
        }
        let touched = self.touched(session.memo.changes_for(self.id)?, &session.memo.values);
        let again = |position| Change {
            position,
            removes: true,
            item: Some(self.unit(position).item.clone()),
        };
        changes.extend(touched.into_iter().map(again));
        // The sort is stable, so the change of an item remains, and not the repetition of the old one.
        changes.sort_by_key(|change| (change.position, change.removes));
        changes.dedup_by(|a, b| a.removes && b.removes && a.position == b.position);
        Some(changes)
    }

    fn locate<T>(
        &self,
        session: &Session,
        differences: Vec<Difference<T>>,
        value: impl Fn(T) -> Value,
    ) -> Option<Vec<Change>> {
        let position = |item: T| {
            let input = UnitInput::new(&self.snippet, value(item)).ok()?;
            self.position(session.memo.slot(&input.key, self.id)?)
        };
        let change = |difference| {
            Some(match difference {
                Difference::Added { item, after: None } => Change {
                    position: 0,
                    removes: false,
                    item: Some(value(item)),
                },
                Difference::Added {
                    item,
                    after: Some(after),
                } => Change {
                    position: position(after)? + 1,
                    removes: false,
                    item: Some(value(item)),
                },
                Difference::Replaced { before, now } => Change {
                    position: position(before)?,
                    removes: true,
                    item: now.map(&value),
                },
            })
        };
        differences.into_iter().map(change).collect()
    }

    /// Compares every item. Only objects and keys are recognized without converting them.
    fn compare(&self, session: &mut Session, items: &Value, limit: usize) -> Option<Vec<Change>> {
        let removal = |position| Change {
            position,
            removes: true,
            item: None,
        };
        let mut changes = Vec::new();
        let mut next = 0;
        for item in items.try_iter().ok()? {
            session.memo.visited += 1;
            match (next..self.order.len())
                .take(SEARCH_WINDOW)
                .find(|old| is_same(&self.unit(*old).item, &item))
            {
                Some(found) => changes.extend((std::mem::replace(&mut next, found + 1)..found).map(removal)),
                None => changes.push(Change {
                    position: next,
                    removes: false,
                    item: Some(item),
                }),
            }
            if changes.len() > limit {
                return None;
            }
        }
        changes.extend((next..self.order.len()).map(removal));
        (changes.len() <= 2 * limit).then_some(changes)
    }
}

fn is_same(a: &Value, b: &Value) -> bool {
    match (Object::from_value(a), a.downcast_object_ref::<Key>()) {
        (Some(object), _) => Object::from_value(b) == Some(object),
        (_, Some(key)) => b.downcast_object_ref() == Some(key),
        _ => false,
    }
}
