//! The values and counters of plugins, and the copy of them that needs no store.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use crate::Reservation;

/// The size of one namespace's state, in a pod and in the store.
pub const TENANT_BYTES: usize = 4 << 20;
pub const MAX_TTL: Duration = Duration::from_hours(24);
/// What an entry counts for besides its key and its value.
pub const ENTRY_OVERHEAD_BYTES: usize = 128;
/// The size that a shorter value counts for, so that a counter never grows.
pub const MIN_VALUE_BYTES: usize = 20;
/// The number of expired entries that one operation removes.
pub const SWEEP_ENTRIES: usize = 32;

#[derive(Clone, Debug)]
pub enum StateOperation {
    Get,
    Set { value: Vec<u8>, ttl: Duration },
    Increment { amount: i64, ttl: Duration },
    Remove,
}

/// The value after `Get` or `Increment`.
pub type StateResult = Result<Option<Vec<u8>>, StateError>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StateError {
    #[error("the state of the namespace is full; use fewer keys or shorter lifetimes")]
    Full,
    #[error("the value is not a counter, or the counter would overflow")]
    NotACounter,
}

/// The state of one namespace in one process.
pub struct LocalState {
    entries: HashMap<Arc<str>, StateEntry>,
    by_expiry: BTreeSet<(Duration, Arc<str>)>,
    memory: Reservation,
}

struct StateEntry {
    value: Vec<u8>,
    expires_at: Duration,
}

fn size_of_entry(key: &str, value: &[u8]) -> usize {
    key.len() + value.len().max(MIN_VALUE_BYTES) + ENTRY_OVERHEAD_BYTES
}

impl LocalState {
    pub fn new(memory: Reservation) -> Self {
        Self {
            entries: HashMap::new(),
            by_expiry: BTreeSet::new(),
            memory,
        }
    }

    /// Runs an operation. `now` is the time since any fixed moment.
    pub fn execute(&mut self, key: &str, operation: StateOperation, now: Duration) -> StateResult {
        self.sweep(now, SWEEP_ENTRIES);
        let entry = self.entries.get(key).filter(|entry| entry.expires_at > now);
        match operation {
            StateOperation::Get => Ok(entry.map(|entry| entry.value.clone())),
            StateOperation::Set { value, ttl } => self.insert(key, value, now + ttl).map(|()| None),
            StateOperation::Increment { amount, ttl } => {
                let number = entry.map_or(Some(0_i64), |entry| str::from_utf8(&entry.value).ok()?.parse().ok());
                let sum = number
                    .and_then(|number| number.checked_add(amount))
                    .ok_or(StateError::NotACounter)?;
                let value = sum.to_string().into_bytes();
                let expires_at = entry.map_or(now + ttl, |entry| entry.expires_at);
                self.insert(key, value.clone(), expires_at).map(|()| Some(value))
            }
            StateOperation::Remove => {
                self.remove(key);
                Ok(None)
            }
        }
    }

    /// Removes up to `limit` expired entries.
    pub fn sweep(&mut self, now: Duration, limit: usize) {
        for _ in 0..limit {
            let Some((_, key)) = self.by_expiry.first().filter(|(expiry, _)| *expiry <= now).cloned() else {
                return;
            };
            self.remove(&key);
        }
    }

    fn insert(&mut self, key: &str, value: Vec<u8>, expires_at: Duration) -> Result<(), StateError> {
        let replaced = self
            .entries
            .get(key)
            .map_or(0, |entry| size_of_entry(key, &entry.value));
        let bytes = self.memory.bytes() - replaced + size_of_entry(key, &value);
        if bytes > TENANT_BYTES || !self.memory.resize(bytes) {
            return Err(StateError::Full);
        }
        let key = Arc::<str>::from(key);
        if let Some((old_key, old)) = self.entries.remove_entry(&key) {
            self.by_expiry.remove(&(old.expires_at, old_key));
        }
        self.entries.insert(Arc::clone(&key), StateEntry { value, expires_at });
        self.by_expiry.insert((expires_at, key));
        Ok(())
    }

    fn remove(&mut self, key: &str) {
        let Some((key, entry)) = self.entries.remove_entry(key) else {
            return;
        };
        self.memory
            .resize(self.memory.bytes() - size_of_entry(&key, &entry.value));
        self.by_expiry.remove(&(entry.expires_at, key));
    }
}

#[cfg(test)]
mod tests {
    use super::{StateOperation::*, *};
    use crate::FairBudget;

    const MINUTE: Duration = Duration::from_mins(1);

    fn state() -> LocalState {
        LocalState::new(FairBudget::new(usize::MAX).reserve("shop"))
    }

    #[test]
    fn a_counter_keeps_its_first_lifetime() {
        let mut state = state();
        let mut add =
            |amount, second| state.execute("a", Increment { amount, ttl: MINUTE }, Duration::from_secs(second));
        assert_eq!(
            [add(2, 0), add(-3, 59), add(1, 60)],
            ["2", "-1", "1"].map(|sum| Ok(Some(sum.into())))
        );
        assert_eq!(add(i64::MAX, 60), Err(StateError::NotACounter));
    }

    #[test]
    fn a_full_state_keeps_its_entries_until_they_expire() {
        let mut state = state();
        let mut set = |key: usize, now| {
            state.execute(
                &format!("{key:09}"),
                Set {
                    value: vec![0; 4096],
                    ttl: MINUTE,
                },
                now,
            )
        };
        let count = (0..2000).take_while(|key| set(*key, Duration::ZERO).is_ok()).count();
        assert_eq!(count, TENANT_BYTES / (9 + 4096 + ENTRY_OVERHEAD_BYTES));
        assert_eq!(
            [set(count, MINUTE / 2), set(0, MINUTE / 2), set(count, MINUTE)],
            [Err(StateError::Full), Ok(None), Ok(None)]
        );
        assert!(
            state
                .execute("000000000", Get, MINUTE)
                .is_ok_and(|value| value.is_some())
        );
        state.sweep(MINUTE * 2, usize::MAX);
        assert_eq!(
            (state.memory.bytes(), state.entries.len(), state.by_expiry.len()),
            (0, 0, 0)
        );
    }
}
