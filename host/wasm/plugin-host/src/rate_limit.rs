//! Rate limiting of a plugin's log messages across all of its calls.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::{Duration, Instant},
};

use parking_lot::Mutex;

/// Minimum interval between warnings about dropped messages.
const WARN_INTERVAL: Duration = Duration::from_mins(1);

/// A token bucket.
pub(crate) struct TokenBucket {
    tokens: u32,
    size: u32,
    /// The time to refill one token.
    refill_interval: Duration,
    last_refill: Instant,
}

/// A counter of dropped messages that warns on the first drop, and then at most once a minute.
#[derive(Default)]
pub(crate) struct DroppedLogs {
    count: AtomicU64,
    last_warning: Mutex<Option<Instant>>,
}

// === impl TokenBucket ===

impl TokenBucket {
    /// Creates the bucket for a plugin's own messages: a burst of 100, then five per second.
    pub(crate) fn for_plugin_logs() -> Self {
        Self::new(100, Duration::from_millis(200), Instant::now())
    }

    /// Creates the bucket for the host's failure logs: a burst of 20, then one per second.
    pub(crate) fn for_failures() -> Self {
        Self::new(20, Duration::from_secs(1), Instant::now())
    }

    fn new(size: u32, refill_interval: Duration, now: Instant) -> Self {
        Self {
            tokens: size,
            size,
            refill_interval,
            last_refill: now,
        }
    }

    /// Takes a token if there is one.
    pub(crate) fn take(&mut self) -> bool {
        self.take_at(Instant::now())
    }

    fn take_at(&mut self, now: Instant) -> bool {
        let passed = now.saturating_duration_since(self.last_refill).as_nanos() / self.refill_interval.as_nanos();
        if passed >= u128::from(self.size - self.tokens) {
            self.tokens = self.size;
            self.last_refill = now;
        } else {
            let more = u32::try_from(passed).expect("the refill is less than the bucket size");
            self.tokens += more;
            self.last_refill += self.refill_interval * more;
        }
        match self.tokens.checked_sub(1) {
            Some(rest) => {
                self.tokens = rest;
                true
            }
            None => false,
        }
    }
}

// === impl DroppedLogs ===

impl DroppedLogs {
    pub(crate) fn count(&self) -> u64 {
        self.count.load(Relaxed)
    }

    pub(crate) fn add(&self, plugin: &str, messages: u64) {
        let total = self.count.fetch_add(messages, Relaxed) + messages;
        if self.is_due(Instant::now()) {
            tracing::warn!(
                plugin,
                dropped_so_far = total,
                "dropping plugin log messages: rate limit exceeded"
            );
        }
    }

    fn is_due(&self, now: Instant) -> bool {
        let mut last_warning = self.last_warning.lock();
        let due = last_warning.is_none_or(|last_warning| now.saturating_duration_since(last_warning) >= WARN_INTERVAL);
        if due {
            *last_warning = Some(now);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_allows_a_burst_then_refills_over_time() {
        let start = Instant::now();
        let mut bucket = TokenBucket::new(3, Duration::from_secs(1), start);
        let mut taken = |now: Duration, times: u32| (0..times).filter(|_| bucket.take_at(start + now)).count();
        assert_eq!(taken(Duration::ZERO, 10), 3);
        assert_eq!(taken(Duration::from_millis(999), 10), 0);
        assert_eq!(taken(Duration::from_millis(2_500), 10), 2);
        // The leftover half second counts towards the next token.
        assert_eq!(taken(Duration::from_secs(3), 10), 1);
        assert_eq!(taken(Duration::from_hours(1), 10), 3);
    }

    #[test]
    fn earlier_time_does_not_refill_the_bucket() {
        let start = Instant::now();
        let later = start + Duration::from_secs(100);
        let mut bucket = TokenBucket::new(1, Duration::from_secs(1), later);
        assert!(bucket.take_at(later));
        assert!(!bucket.take_at(start));
    }

    #[test]
    fn warns_about_dropped_messages_once_a_minute() {
        let dropped = DroppedLogs::default();
        let start = Instant::now();
        let due = |after: u64| dropped.is_due(start + Duration::from_secs(after));
        assert_eq!(
            [due(0), due(1), due(59), due(60), due(61)],
            [true, false, false, true, false]
        );
    }
}
