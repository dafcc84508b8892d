//! Delays a pod's first readiness until each check has keys, or its provider has failed.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The time for which the result of a first fetch is expected. It equals the timeout of a request to a provider.
const MAX_FETCH: Duration = Duration::from_secs(10);
const MAX_READINESS_DELAY: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(crate) struct KeyWait {
    fetching_until: Mutex<Option<Instant>>,
    /// It is set when the pod is otherwise ready for the first time, and never moves forward.
    ready_at: Mutex<Option<Instant>>,
}

// === impl KeyWait ===

impl KeyWait {
    /// Records that the host has loaded a check that needs keys.
    pub(crate) fn begin(&self) {
        *self.fetching_until.lock() = Some(Instant::now() + MAX_FETCH);
    }

    /// Records that every source has keys or an error.
    pub(crate) fn finish(&self) {
        *self.fetching_until.lock() = None;
    }

    pub(crate) fn is_fetching(&self) -> bool {
        self.fetching_until.lock().is_some_and(|until| Instant::now() < until)
    }

    /// Returns whether a pod that is otherwise ready must still wait. After one `false`, it never returns `true` again.
    pub(crate) fn delays_readiness(&self) -> bool {
        let mut ready_at = self.ready_at.lock();
        let now = Instant::now();
        let ready_at = ready_at.get_or_insert(now + MAX_READINESS_DELAY);
        if !self.is_fetching() {
            *ready_at = now.min(*ready_at);
        }
        now < *ready_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn new_checks_do_not_extend_the_delay() {
        let wait = KeyWait::default();
        for _ in 0..MAX_READINESS_DELAY.as_secs() {
            wait.begin();
            assert!(wait.delays_readiness());
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert!(wait.is_fetching() && !wait.delays_readiness());
    }
}
