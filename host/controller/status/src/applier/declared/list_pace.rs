//! Spaces the lists of a resource by their cost. Listing 40,000 routes takes longer than the interval of drift
//! comparisons, so the API server would otherwise never stop.

use std::{collections::HashMap, sync::Arc, time::Duration};

use tokio::time::Instant;

/// The pause after a list, in multiples of its duration.
const PAUSE_FACTOR: u32 = 10;
const MAX_PAUSE: Duration = Duration::from_mins(30);

#[derive(Default)]
pub(super) struct ListPace {
    started: HashMap<Arc<str>, Instant>,
    not_before: HashMap<Arc<str>, Instant>,
}

impl ListPace {
    pub(super) fn record_start(&mut self, resource: &Arc<str>, now: Instant) {
        self.started.insert(resource.clone(), now);
    }

    /// A list that fails has its own backoff.
    pub(super) fn record_success(&mut self, resource: &Arc<str>, now: Instant) {
        if let Some(start) = self.started.remove(resource) {
            let pause = MAX_PAUSE.min((now - start) * PAUSE_FACTOR);
            self.not_before.insert(resource.clone(), now + pause);
        }
    }

    /// Returns the end of the resource's pause, unless it is over.
    pub(super) fn paused_until(&self, resource: &str, now: Instant) -> Option<Instant> {
        self.not_before.get(resource).copied().filter(|end| *end > now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_follows_the_duration_of_the_last_list() {
        let routes = Arc::from("httproutes");
        let start = Instant::now();
        for (seconds, pause) in [(1, 10), (60, 600), (600, 1800)] {
            let mut pace = ListPace::default();
            pace.record_start(&routes, start);
            assert_eq!(pace.paused_until(&routes, start), None);

            let end = start + Duration::from_secs(seconds);
            let next = end + Duration::from_secs(pause);
            pace.record_success(&routes, end);
            assert_eq!(pace.paused_until(&routes, end), Some(next));
            assert_eq!(pace.paused_until(&routes, next), None);
            assert_eq!(pace.paused_until("gateways", end), None);
        }
    }
}
