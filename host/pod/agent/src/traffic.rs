//! Reads the counters of single backends on request, and derives their rates from earlier readings.
//!
//! Nothing is read unless a status page is open. However many are, a backend is read at most once per second, and the
//! worker gets one query at a time.

use std::{
    collections::{HashMap, VecDeque},
    time::Duration,
};

use haptic_agent_api::{BackendTraffic, TrafficRates};
use haptic_haproxy::inspect::{BackendCounters, InspectError, Inspector};
use parking_lot::Mutex;
use tokio::{sync::Semaphore, time::Instant};

/// Time for which a reading is reused.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// The time that a rate covers while readings are frequent.
const WINDOW: Duration = Duration::from_secs(10);
/// Age after which a reading says nothing about the current rate.
const MAX_AGE: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(crate) struct TrafficReader {
    inspector: Inspector,
    turn: Semaphore,
    /// By worker and backend, because a new worker starts its counters at zero.
    readings: Mutex<HashMap<(u32, String), CounterHistory>>,
}

/// The recent readings of one backend, the oldest first.
#[derive(Debug, Default)]
struct CounterHistory(VecDeque<(Instant, BackendCounters)>);

// === impl TrafficReader ===

impl TrafficReader {
    pub(crate) fn new(inspector: Inspector) -> Self {
        Self {
            inspector,
            turn: Semaphore::new(1),
            readings: Mutex::default(),
        }
    }

    /// Returns the figures of those backends that `worker` has.
    pub(crate) async fn read(&self, worker: u32, names: Vec<String>) -> Result<Vec<BackendTraffic>, InspectError> {
        let _turn = self.turn.acquire().await;
        self.readings
            .lock()
            .retain(|_, readings| readings.is_newer_than(MAX_AGE));
        let mut figures = Vec::new();
        for name in names {
            let key = (worker, name);
            let is_fresh = self
                .readings
                .lock()
                .get(&key)
                .is_some_and(|reading| reading.is_newer_than(MIN_INTERVAL));
            if !is_fresh {
                let Some(counters) = self.inspector.backend_counters(worker, &key.1).await? else {
                    continue;
                };
                self.readings
                    .lock()
                    .entry(key.clone())
                    .or_default()
                    .push(Instant::now(), counters);
            }
            figures.extend(
                self.readings
                    .lock()
                    .get(&key)
                    .and_then(|readings| readings.figures(&key.1)),
            );
        }
        Ok(figures)
    }
}

// === impl CounterHistory ===

impl CounterHistory {
    fn is_newer_than(&self, age: Duration) -> bool {
        self.0.back().is_some_and(|(at, _)| at.elapsed() < age)
    }

    fn push(&mut self, now: Instant, counters: BackendCounters) {
        // Lower counters belong to a backend that was deleted and added again.
        if self
            .0
            .back()
            .is_some_and(|(_, last)| last.requests > counters.requests || last.errors > counters.errors)
        {
            self.0.clear();
        }
        self.0.retain(|(at, _)| now - *at <= MAX_AGE);
        while self.0.get(1).is_some_and(|(at, _)| now - *at >= WINDOW) {
            self.0.pop_front();
        }
        self.0.push_back((now, counters));
    }

    fn figures(&self, name: &str) -> Option<BackendTraffic> {
        let (start, first) = self.0.front()?;
        let (end, last) = self.0.back()?;
        let seconds = (*end - *start).as_secs_f64();
        #[expect(clippy::cast_precision_loss, reason = "a rate is approximate")]
        let rate = |count: u64| count as f64 / seconds;
        let rates = (end > start).then(|| TrafficRates {
            seconds,
            requests: rate(last.requests - first.requests),
            errors: rate(last.errors - first.errors),
        });
        let BackendCounters {
            healthy,
            requests,
            errors,
        } = *last;
        Some(BackendTraffic {
            name: name.to_owned(),
            healthy,
            requests,
            errors,
            rates,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the window and the request rate after readings at these seconds.
    fn rate(readings: &[(u64, u64)]) -> Option<(f64, f64)> {
        let start = Instant::now();
        let mut all = CounterHistory::default();
        for &(second, requests) in readings {
            all.push(
                start + Duration::from_secs(second),
                BackendCounters {
                    healthy: 1,
                    requests,
                    errors: 0,
                },
            );
        }
        all.figures("web")?.rates.map(|rates| (rates.seconds, rates.requests))
    }

    #[test]
    fn rate_covers_the_last_ten_seconds_or_the_time_since_the_previous_reading() {
        assert_eq!(rate(&[(0, 0), (5, 900), (10, 910), (15, 920)]), Some((10.0, 2.0)));
        assert_eq!(rate(&[(0, 10), (40, 90)]), Some((40.0, 2.0)));
    }

    #[test]
    fn rate_is_unknown_without_a_comparable_reading() {
        assert_eq!(rate(&[(0, 10)]), None);
        assert_eq!(rate(&[(0, 10), (61, 20)]), None);
        assert_eq!(rate(&[(0, 10), (2, 3)]), None);
    }
}
