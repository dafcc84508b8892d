//! Limits how long continuous edits can keep every configuration from becoming active.
//!
//! A newer configuration normally cancels the validation of an older one, which may take longer than the time between
//! two edits.

use std::time::Duration;

use tokio::time::Instant;

/// The time after which the next candidate runs to its end.
const MAX_WAIT: Duration = Duration::from_secs(3);

/// The edits that were cancelled since a candidate last had a result.
#[derive(Default)]
pub(crate) struct EditBacklog {
    first_cancelled: Option<Instant>,
}

impl EditBacklog {
    pub(crate) fn record_cancelled(&mut self) {
        self.first_cancelled.get_or_insert_with(Instant::now);
    }

    pub(crate) fn clear(&mut self) {
        self.first_cancelled = None;
    }

    /// Returns whether no newer edit may cancel the current candidate.
    pub(crate) fn is_overdue(&self) -> bool {
        self.first_cancelled.is_some_and(|first| first.elapsed() >= MAX_WAIT)
    }
}
