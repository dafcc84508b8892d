//! Exponential backoff with jitter.

use std::{fmt, sync::Arc, time::Duration};

/// A source of random numbers in `[0, 1)`, so that clients that failed together do not retry together.
#[derive(Clone)]
pub struct Jitter(Arc<dyn Fn() -> f64 + Send + Sync>);

/// Backoff settings. The delay doubles from `initial` up to `max`, and jitter, if used, shortens it by up
/// to half.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The first delay. Default: 500 ms.
    pub initial: Duration,
    /// The maximum delay. Default: 30 s.
    pub max: Duration,
    /// The maximum delay while the server is unreachable, when backing off does not reduce its load. Default: 4 s.
    pub max_unreachable: Duration,
}

/// The count of consecutive failures, which determines the next delay.
#[derive(Debug)]
pub struct BackoffState {
    backoff: Backoff,
    jitter: Jitter,
    count: u32,
    /// Whether the server was unreachable on the last attempt.
    unreachable: bool,
}

/// Properties of a failed request that affect the delay before its retry.
pub trait RetryHints {
    /// Returns whether the request never reached the server.
    fn is_unreachable(&self) -> bool;

    /// Returns the minimum delay that the server requested.
    fn retry_after(&self) -> Option<Duration>;
}

// === impl Jitter ===

impl Jitter {
    pub fn new(random: impl Fn() -> f64 + Send + Sync + 'static) -> Self {
        Self(Arc::new(random))
    }

    /// Creates a source that is seeded differently in every process.
    pub fn random() -> Self {
        Self::new(fastrand::f64)
    }

    /// Returns the next random number.
    pub fn sample(&self) -> f64 {
        (self.0)().clamp(0.0, 1.0)
    }

    /// Returns a random duration between `fraction` of `max` and `max`.
    pub fn at_least(&self, fraction: f64, max: Duration) -> Duration {
        max.mul_f64(fraction + (1.0 - fraction) * self.sample())
    }
}

impl fmt::Debug for Jitter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Jitter")
    }
}

// === impl Backoff ===

impl Backoff {
    /// Creates settings with the same maximum for every kind of failure.
    pub const fn new(initial: Duration, max: Duration) -> Self {
        Self {
            initial,
            max,
            max_unreachable: max,
        }
    }

    /// Returns `initial` doubled `doublings` times, at most `max`, without jitter.
    pub fn delay(self, doublings: u32) -> Duration {
        self.initial
            .saturating_mul(2_u32.saturating_pow(doublings))
            .min(self.max)
    }

    /// Returns the delay that follows `previous`, without jitter.
    pub fn after(self, previous: Duration) -> Duration {
        Self {
            initial: previous,
            ..self
        }
        .delay(1)
    }
}

impl Default for Backoff {
    fn default() -> Self {
        Self {
            initial: Duration::from_millis(500),
            max: Duration::from_secs(30),
            max_unreachable: Duration::from_secs(4),
        }
    }
}

// === impl BackoffState ===

impl BackoffState {
    pub fn new(backoff: Backoff, jitter: Jitter) -> Self {
        Self {
            backoff,
            jitter,
            count: 0,
            unreachable: false,
        }
    }

    pub fn jitter(&self) -> &Jitter {
        &self.jitter
    }

    /// Resets the backoff after a successful request.
    pub fn reset(&mut self) {
        self.count = 0;
        self.unreachable = false;
    }

    /// Records a failure and returns the delay before the next attempt. The delay is never shorter than the server's
    /// `Retry-After`.
    pub fn next_delay(&mut self, error: Option<&dyn RetryHints>) -> Duration {
        let unreachable = error.is_some_and(RetryHints::is_unreachable);
        if self.unreachable && !unreachable {
            // A server that has just restarted may reject the first request, because it has lost state or is still
            // initializing. Treat that as the first failure, however long the outage was.
            self.count = 0;
        }
        self.unreachable = unreachable;
        let max = if unreachable {
            self.backoff.max_unreachable
        } else {
            self.backoff.max
        };
        let next_delay = Backoff { max, ..self.backoff }.delay(self.count);
        self.count = self.count.saturating_add(1);
        let next_delay = self.jitter.at_least(0.5, next_delay);
        match error.and_then(RetryHints::retry_after) {
            // Add jitter, because all throttled clients received the same `Retry-After`.
            Some(retry_after) => next_delay.max(retry_after + self.jitter.at_least(0.0, self.backoff.initial)),
            None => next_delay,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Failure {
        unreachable: bool,
        retry_after: Option<Duration>,
    }

    impl RetryHints for Failure {
        fn is_unreachable(&self) -> bool {
            self.unreachable
        }

        fn retry_after(&self) -> Option<Duration> {
            self.retry_after
        }
    }

    fn error_response(retry_after: Option<u64>) -> Failure {
        Failure {
            unreachable: false,
            retry_after: retry_after.map(Duration::from_secs),
        }
    }

    fn state(random: f64) -> BackoffState {
        BackoffState::new(Backoff::default(), Jitter::new(move || random))
    }

    #[test]
    fn delay_doubles_up_to_max_and_resets_on_success() {
        let mut state = state(1.0);
        let error = error_response(None);
        let delays: Vec<_> = (0..9).map(|_| state.next_delay(Some(&error)).as_millis()).collect();
        assert_eq!(delays, [500, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000, 30_000]);
        state.reset();
        assert_eq!(state.next_delay(None), Duration::from_millis(500));
    }

    #[test]
    fn outage_does_not_lengthen_delay_after_first_rejection() {
        let mut state = state(1.0);
        let timed_out = Failure {
            unreachable: true,
            retry_after: None,
        };
        let delays: Vec<_> = (0..6).map(|_| state.next_delay(Some(&timed_out)).as_millis()).collect();
        assert_eq!(delays, [500, 1000, 2000, 4000, 4000, 4000]);
        let gone = error_response(None);
        let delays: Vec<_> = (0..3).map(|_| state.next_delay(Some(&gone)).as_millis()).collect();
        assert_eq!(delays, [500, 1000, 2000]);
    }

    #[test]
    fn delay_without_jitter_is_exact_and_never_overflows() {
        let backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(100));
        assert_eq!(
            [0, 1, 2, 3, u32::MAX].map(|doublings| backoff.delay(doublings).as_millis()),
            [20, 40, 80, 100, 100]
        );
        assert_eq!(backoff.after(backoff.initial), backoff.delay(1));
        assert_eq!(backoff.after(Duration::MAX), backoff.max);
    }

    #[test]
    fn jitter_covers_half_of_the_delay() {
        assert_eq!(state(0.0).next_delay(None), Duration::from_millis(250));
        assert_eq!(state(0.5).next_delay(None), Duration::from_millis(375));
    }

    #[test]
    fn honors_retry_after_and_adds_jitter() {
        let error = error_response(Some(60));
        assert_eq!(state(0.0).next_delay(Some(&error)), Duration::from_mins(1));
        assert_eq!(state(1.0).next_delay(Some(&error)), Duration::from_millis(60_500));
    }

    #[test]
    fn random_jitter_is_spread_over_the_unit_interval() {
        let jitter = Jitter::random();
        let samples: Vec<f64> = (0..64).map(|_| (jitter.0)()).collect();
        assert!(samples.iter().all(|number| (0.0..1.0).contains(number)));
        let sum: f64 = samples.iter().sum();
        assert!(
            (8.0..56.0).contains(&sum),
            "64 samples must not cluster at one end: {sum}"
        );
    }
}
