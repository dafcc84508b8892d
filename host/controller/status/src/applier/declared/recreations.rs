//! The backoff for owned objects that another client keeps deleting.

use std::{collections::HashMap, time::Duration};

use haptic_kubernetes::Backoff;
use haptic_model::ObjectKey;
use tokio::time::Instant;

/// The factors from the backoff of failed writes to this one, which by default runs from 2 s to 5 min.
const INITIAL_FACTOR: u32 = 4;
const MAX_FACTOR: u32 = 10;

pub(super) struct Recreations {
    backoff: Backoff,
    recent: HashMap<ObjectKey, Deletions>,
}

struct Deletions {
    count: u32,
    /// The earliest time at which the object is created again.
    not_before: Instant,
}

impl Recreations {
    pub(super) fn new(writes: Backoff) -> Self {
        Self {
            backoff: Backoff::new(writes.initial * INITIAL_FACTOR, writes.max * MAX_FACTOR),
            recent: HashMap::new(),
        }
    }

    /// Returns the number of deletions in a row. An object that has existed for the longest delay starts again at one,
    /// which causes no delay.
    pub(super) fn record_deletion(&mut self, key: &ObjectKey, now: Instant) -> u32 {
        self.recent
            .retain(|_, deletions| now < deletions.not_before + self.backoff.max);
        let count = self
            .recent
            .get(key)
            .map_or(1, |deletions| deletions.count.saturating_add(1));
        let delay = count
            .checked_sub(2)
            .map_or(Duration::ZERO, |doublings| self.backoff.delay(doublings));
        self.recent.insert(
            key.clone(),
            Deletions {
                count,
                not_before: now + delay,
            },
        );
        count
    }

    pub(super) fn not_before(&self, key: &ObjectKey) -> Option<Instant> {
        self.recent.get(key).map(|deletions| deletions.not_before)
    }
}
