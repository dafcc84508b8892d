//! The decisions of units that outlast a render, such as the owner of a host.
//!
//! A unit makes at most one, under a key of its choice, and any unit can recall those of the last successful render.
//! That read is not tracked. A decision whose unit is gone, or calls it vacant, is *reserved*: it can be recalled for
//! [`RESERVATION_SECONDS`] more. Decisions are retained with the [`crate::LastGood`] versions.

use std::{collections::BTreeMap, sync::Arc};

use haptic_model::traits::Now;
use imbl::{OrdMap, OrdSet};

/// Long enough to uninstall an application and to install it again.
pub const RESERVATION_SECONDS: u64 = 5 * 60;

/// The start of the key under which the end of a reservation is stored beside the decisions.
const STORED_END: &str = "until ";

#[derive(Clone, Default)]
pub(crate) struct Decisions {
    values: OrdMap<Arc<str>, Arc<str>>,
    /// The end of each reservation.
    ends: OrdMap<Arc<str>, Now>,
    /// The reservations without a unit, the first to end first.
    abandoned: OrdSet<(Now, Arc<str>)>,
    /// The reservations whose units must run again when they end.
    vacant: OrdSet<(Now, Arc<str>)>,
}

#[derive(Clone)]
pub(crate) struct Decision {
    pub(crate) key: Arc<str>,
    pub(crate) value: Arc<str>,
    /// Whether its subject is absent, so that it holds only until its reservation ends.
    pub(crate) is_vacant: bool,
}

/// The changes to the decisions that take effect when a render is committed. `None` withdraws one.
#[derive(Clone, Default)]
pub(crate) struct PendingDecisions(BTreeMap<Arc<str>, Option<Decision>>);

// === impl Decisions ===

impl Decisions {
    pub(crate) fn recall(&self, key: &str) -> Option<&Arc<str>> {
        self.values.get(key)
    }

    /// Returns the end of a decision's reservation, or of the one that would start now. `None` if it has passed.
    pub(crate) fn reservation_end(&self, key: &str, now: Now) -> Option<Now> {
        Some(self.end(key, now)).filter(|end| now < *end)
    }

    /// Returns whether a unit with this decision could now decide otherwise, although its reads are the same.
    pub(crate) fn has_superseded(&self, decision: &Decision, now: Now) -> bool {
        let current = self.values.get(&decision.key);
        if !decision.is_vacant {
            return current.is_some_and(|value| *value != decision.value);
        }

        let is_reserved = self.ends.get(&decision.key).is_some_and(|end| now < *end);
        !is_reserved || current != Some(&decision.value)
    }

    /// Returns the time at which the next unit must run again.
    pub(crate) fn next_end(&self) -> Option<Now> {
        self.vacant.get_min().map(|(end, _)| *end)
    }

    pub(crate) fn apply(&mut self, pending: PendingDecisions, now: Now) {
        for (key, decision) in pending.0 {
            match decision {
                Some(decision) => self.make(&decision, now),
                None => self.withdraw(&key, now),
            }
        }
        self.forget_abandoned(now);
    }

    /// Withdraws all decisions but these.
    pub(crate) fn replace<'a>(&mut self, current: impl Iterator<Item = &'a Decision>, now: Now) {
        let mut pending: BTreeMap<_, _> = self.values.keys().map(|key| (Arc::clone(key), None)).collect();
        pending.extend(current.map(|decision| (Arc::clone(&decision.key), Some(decision.clone()))));
        self.apply(PendingDecisions(pending), now);
    }

    pub(crate) fn to_stored(&self) -> BTreeMap<Arc<str>, Arc<str>> {
        let ends = self.ends.iter().map(|(key, end)| stored_end(key, *end));
        self.values.clone().into_iter().chain(ends).collect()
    }

    pub(crate) fn add_stored(&mut self, stored: impl Iterator<Item = (Arc<str>, Arc<str>)>) {
        for (key, value) in stored {
            match key.strip_prefix(STORED_END).zip(value.parse().ok()) {
                Some((reserved, end)) => {
                    self.ends.insert(reserved.into(), Now(end));
                }
                None => {
                    self.values.insert(key, value);
                }
            }
        }
    }

    /// Returns the stored entries that differ from those of `earlier`. `None` is one that was removed.
    pub(crate) fn stored_changes(&self, earlier: &Self) -> Vec<(Arc<str>, Option<Arc<str>>)> {
        use imbl::ordmap::DiffItem::{Add, Remove, Update};

        let values = earlier.values.diff(&self.values).map(|difference| match difference {
            Add(key, value) | Update { new: (key, value), .. } => (Arc::clone(key), Some(Arc::clone(value))),
            Remove(key, _) => (Arc::clone(key), None),
        });
        let ends = earlier.ends.diff(&self.ends).map(|difference| match difference {
            Add(key, end) | Update { new: (key, end), .. } => {
                let (key, end) = stored_end(key, *end);
                (key, Some(end))
            }
            Remove(key, end) => (stored_end(key, *end).0, None),
        });
        values.chain(ends).collect()
    }

    fn make(&mut self, decision: &Decision, now: Now) {
        let key = &decision.key;
        if self.values.get(key) != Some(&decision.value) {
            self.values.insert(Arc::clone(key), Arc::clone(&decision.value));
        }

        let end = self.end(key, now);
        self.release(key);
        if decision.is_vacant {
            self.ends.insert(Arc::clone(key), end);
            self.vacant.insert((end, Arc::clone(key)));
        }
    }

    fn withdraw(&mut self, key: &Arc<str>, now: Now) {
        let end = self.end(key, now);
        self.release(key);
        if self.values.contains_key(key) {
            self.ends.insert(Arc::clone(key), end);
            self.abandoned.insert((end, Arc::clone(key)));
        }
    }

    fn forget_abandoned(&mut self, now: Now) {
        while let Some((_, key)) = self.abandoned.get_min().filter(|(end, _)| *end <= now).cloned() {
            self.release(&key);
            self.values.remove(&key);
        }
    }

    fn release(&mut self, key: &Arc<str>) {
        if let Some(end) = self.ends.remove(key) {
            let reservation = (end, Arc::clone(key));
            self.abandoned.remove(&reservation);
            self.vacant.remove(&reservation);
        }
    }

    fn end(&self, key: &str, now: Now) -> Now {
        let starting_now = Now(now.0 + RESERVATION_SECONDS);
        self.ends.get(key).copied().unwrap_or(starting_now)
    }
}

fn stored_end(key: &str, end: Now) -> (Arc<str>, Arc<str>) {
    (format!("{STORED_END}{key}").into(), end.0.to_string().into())
}

// === impl PendingDecisions ===

impl PendingDecisions {
    pub(crate) fn replace(&mut self, earlier: Option<&Decision>, later: Option<&Decision>) {
        if let Some(decision) = earlier {
            self.0.insert(Arc::clone(&decision.key), None);
        }
        if let Some(decision) = later {
            self.0.insert(Arc::clone(&decision.key), Some(decision.clone()));
        }
    }
}
