//! Rate-limits log messages about unauthenticated clients, so that they cannot flood the log.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Minimum interval between messages. Those in between are only counted.
const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct LogRateLimiter(Mutex<Option<LastMessage>>);

#[derive(Debug)]
struct LastMessage {
    at: Instant,
    suppressed: u64,
}

// === impl LogRateLimiter ===

impl LogRateLimiter {
    /// Returns the number of messages suppressed since the last one, or `None` if this one must be suppressed too.
    pub(super) fn next(&self) -> Option<u64> {
        let mut last = self.0.lock();
        let now = Instant::now();
        if let Some(message) = last.as_mut().filter(|message| now < message.at + INTERVAL) {
            message.suppressed += 1;
            return None;
        }
        let suppressed = last
            .replace(LastMessage { at: now, suppressed: 0 })
            .map_or(0, |message| message.suppressed);
        Some(suppressed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn allows_one_message_per_second_and_counts_the_rest() {
        let limiter = LogRateLimiter::default();
        assert_eq!((limiter.next(), limiter.next(), limiter.next()), (Some(0), None, None));
        tokio::time::advance(INTERVAL).await;
        assert_eq!(limiter.next(), Some(2));
    }
}
