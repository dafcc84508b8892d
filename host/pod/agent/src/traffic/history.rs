//! Derives the rates of a backend and the faults of its servers from its recent readings.

use std::{collections::VecDeque, time::Duration};

use haptic_agent_api::{BackendTraffic, TrafficRates};
use haptic_haproxy::inspect::{BackendCounters, ServerCounters};
use haptic_model::ServerFault;
use tokio::time::Instant;

/// Age after which a reading says nothing about the present.
pub(super) const MAX_AGE: Duration = Duration::from_mins(1);
/// The time that a rate covers while readings are frequent.
const WINDOW: Duration = Duration::from_secs(10);
/// The fewest attempts from which a fault is derived, so that a single error marks no server.
const MIN_ATTEMPTS: u64 = 3;
/// Maximum number of failing servers that are named for a backend.
const MAX_FAILING_SERVERS: usize = 50;

/// The recent readings of one backend, the oldest first.
#[derive(Debug, Default)]
pub(super) struct CounterHistory(VecDeque<(Instant, BackendCounters)>);

impl CounterHistory {
    pub(super) fn is_newer_than(&self, age: Duration) -> bool {
        self.0.back().is_some_and(|(at, _)| at.elapsed() < age)
    }

    /// Adds the result of a query that has started at `now`.
    pub(super) fn push(&mut self, now: Instant, counters: BackendCounters) {
        if let Some((at, last)) = self.0.back() {
            // A query for this backend has overtaken a survey.
            if *at >= now {
                return;
            }
            // Lower counters belong to a backend that was deleted and added again.
            if last.requests > counters.requests || last.errors > counters.errors {
                self.0.clear();
            }
        }

        self.0.retain(|(at, _)| now - *at <= MAX_AGE);
        self.0.push_back((now, counters));
        self.thin_out();
    }

    /// Returns the position of the reading with which a rate starts.
    fn window_start(&self) -> usize {
        let Some((end, _)) = self.0.back() else { return 0 };
        self.0.iter().rposition(|(at, _)| *end - *at >= WINDOW).unwrap_or(0)
    }

    /// Of the readings before the window, keeps those that a server with few requests needs for its latest attempts.
    fn thin_out(&mut self) {
        let Some((_, last)) = self.0.back() else { return };
        let enough = last.requests.saturating_sub(MIN_ATTEMPTS * last.servers.len() as u64);

        for position in (0..self.window_start()).rev() {
            let next = self.0[position + 1].1.requests;
            if next <= enough || next == self.0[position].1.requests {
                self.0.remove(position);
            }
        }
    }

    /// Returns `None` without a recent reading.
    pub(super) fn figures(&self, name: &str) -> Option<BackendTraffic> {
        let (start, first) = self.0.get(self.window_start())?;
        let (end, last) = self.0.back().filter(|_| self.is_newer_than(MAX_AGE))?;
        let seconds = (*end - *start).as_secs_f64();
        #[expect(clippy::cast_precision_loss, reason = "a rate is approximate")]
        let rate = |count: u64| count as f64 / seconds;
        let rates = (end > start).then(|| TrafficRates {
            seconds,
            requests: rate(last.requests - first.requests),
            errors: rate(last.errors - first.errors),
        });

        let faults: Vec<_> = self.faults().collect();
        let named = faults.iter().take(MAX_FAILING_SERVERS);
        Some(BackendTraffic {
            name: name.to_owned(),
            healthy: last.healthy,
            requests: last.requests,
            errors: last.errors,
            rates,
            failing_servers: named.map(|(name, fault)| ((*name).to_owned(), *fault)).collect(),
            all_servers_fail: !faults.is_empty() && faults.len() == last.servers.len(),
        })
    }

    /// Returns the servers that fail now.
    pub(super) fn faults(&self) -> impl Iterator<Item = (&str, ServerFault)> {
        let servers = self.0.back().into_iter().flat_map(|(_, last)| &last.servers);
        servers.filter_map(|server| Some((server.name.as_str(), self.fault(server)?)))
    }

    /// Looks only at the latest attempts, so that a repaired server is healthy after a few good responses.
    fn fault(&self, server: &ServerCounters) -> Option<ServerFault> {
        if server.is_down {
            return Some(ServerFault::Down);
        }

        let readings = self.0.iter().rev();
        let earlier = readings
            .map_while(|(_, backend)| find_server(backend, &server.name))
            .find(|earlier| earlier.attempts + MIN_ATTEMPTS <= server.attempts)?;
        let half = (server.attempts - earlier.attempts) / 2;
        if server.failures.saturating_sub(earlier.failures) > half {
            Some(ServerFault::Unreachable)
        } else if server.errors.saturating_sub(earlier.errors) > half {
            Some(ServerFault::Errors)
        } else {
            None
        }
    }
}

fn find_server<'a>(backend: &'a BackendCounters, name: &str) -> Option<&'a ServerCounters> {
    let index = backend
        .servers
        .binary_search_by(|server| server.name.as_str().cmp(name));
    backend.servers.get(index.ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the figures after readings at these seconds.
    fn figures(readings: impl IntoIterator<Item = (u64, BackendCounters)>) -> Option<BackendTraffic> {
        let start = Instant::now();
        let mut history = CounterHistory::default();
        for (second, counters) in readings {
            history.push(start + Duration::from_secs(second), counters);
        }
        history.figures("web")
    }

    /// Returns the window and the request rate after readings at these seconds.
    fn rate(readings: &[(u64, u64)]) -> Option<(f64, f64)> {
        let backend = |requests| BackendCounters {
            requests,
            ..BackendCounters::default()
        };
        let readings = readings.iter().map(|&(second, requests)| (second, backend(requests)));
        figures(readings)?.rates.map(|rates| (rates.seconds, rates.requests))
    }

    /// Returns the fault of a server whose attempts, failures and errors were read every 2 s.
    fn fault(readings: &[[u64; 3]]) -> Option<ServerFault> {
        let backend = |&[attempts, failures, errors]: &[u64; 3]| BackendCounters {
            servers: vec![ServerCounters {
                name: "pod".to_owned(),
                is_down: false,
                attempts,
                failures,
                errors,
            }],
            ..BackendCounters::default()
        };
        let figures = figures((0..).step_by(2).zip(readings.iter().map(backend)))?;
        figures.failing_servers.get("pod").copied()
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

    #[test]
    fn late_result_of_a_survey_does_not_reset_the_rate() {
        assert_eq!(rate(&[(0, 10), (2, 30), (1, 20)]), Some((2.0, 10.0)));
    }

    #[test]
    fn server_fails_if_most_of_its_latest_attempts_do() {
        assert_eq!(fault(&[[100, 0, 0], [104, 4, 0]]), Some(ServerFault::Unreachable));
        assert_eq!(fault(&[[9, 0, 0], [10, 0, 1], [12, 0, 3]]), Some(ServerFault::Errors));
        assert_eq!(fault(&[[9, 0, 0], [10, 0, 1]]), None, "one error is no fault");
    }

    #[test]
    fn server_with_few_requests_fails_too() {
        let reading = |second: u64| {
            let count = second / 7;
            let server = ServerCounters {
                name: "pod".to_owned(),
                attempts: count,
                errors: count,
                ..ServerCounters::default()
            };
            let backend = BackendCounters {
                requests: count,
                errors: count,
                servers: vec![server],
                ..BackendCounters::default()
            };
            (second, backend)
        };

        assert!(figures((0..50).step_by(2).map(reading)).is_some_and(|figures| figures.all_servers_fail));
    }

    #[test]
    fn past_failures_do_not_mark_a_server() {
        assert_eq!(fault(&[[900, 900, 0]]), None);
        assert_eq!(fault(&[[900, 900, 0], [900, 900, 0]]), None);
        assert_eq!(fault(&[[0, 0, 0], [900, 900, 0], [903, 900, 0]]), None);
    }

    #[test]
    fn backend_fails_only_with_its_last_server() {
        let all_fail = |down: &[bool]| {
            let servers = down.iter().zip(0..).map(|(is_down, number)| ServerCounters {
                name: format!("pod-{number}"),
                is_down: *is_down,
                ..ServerCounters::default()
            });
            let backend = BackendCounters {
                servers: servers.collect(),
                ..BackendCounters::default()
            };
            figures([(0, backend)]).is_some_and(|figures| figures.all_servers_fail)
        };
        assert!(all_fail(&[true, true]));
        assert!(!all_fail(&[true, false]));
        assert!(!all_fail(&[]));
    }
}
