//! Reads the counters of backends on request.
//!
//! Nothing is read unless a status page is open. However many are, a named backend is read at most once per second, with
//! one query at a time. A survey of all backends finds the failing servers among the others.

mod history;

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use haptic_agent_api::BackendTraffic;
use haptic_haproxy::inspect::{BackendCounters, InspectError, Inspector};
use parking_lot::Mutex;
use thiserror::Error;
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep, timeout},
};
use tracing::debug;

use self::history::{CounterHistory, MAX_AGE};

/// Time for which a reading is reused.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// Time after which the worker counts as unresponsive. The controller waits 2 s for the response.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for which a request waits for the survey that it has started. A later request gets the result of a slower one.
const SURVEY_WAIT: Duration = Duration::from_millis(500);
/// The interval between surveys as a multiple of their duration, so that they take 5 % of one of the worker's threads.
const SURVEY_SPACING: u32 = 20;
/// The longest interval between surveys. Two of them must be less than [`MAX_AGE`] apart.
const MAX_SURVEY_INTERVAL: Duration = Duration::from_secs(45);
/// Maximum number of backends that are reported without having been named.
const MAX_FAILING_BACKENDS: usize = 1_000;

#[derive(Debug)]
pub(crate) struct TrafficReader {
    inspector: Inspector,
    turn: Semaphore,
    readings: Mutex<Readings>,
}

#[derive(Debug, Error)]
pub(crate) enum TrafficError {
    #[error("HAProxy's worker does not respond")]
    WorkerUnresponsive,
    #[error(transparent)]
    Query(#[from] InspectError),
}

#[derive(Debug, Default)]
struct Readings {
    /// The worker that was read. A new one starts its counters at zero.
    worker: u32,
    backends: HashMap<String, CounterHistory>,
    /// The backends that had a failing server in the last survey.
    failing: Vec<String>,
    next_survey: Option<Instant>,
}

// === impl TrafficReader ===

impl TrafficReader {
    pub(crate) fn new(inspector: Inspector) -> Self {
        Self {
            inspector,
            turn: Semaphore::new(1),
            readings: Mutex::default(),
        }
    }

    /// Returns the figures of the named backends that `worker` has, and of those with failing servers.
    pub(crate) async fn read(
        self: &Arc<Self>,
        worker: u32,
        names: Vec<String>,
    ) -> Result<Vec<BackendTraffic>, TrafficError> {
        let probe = timeout(PROBE_TIMEOUT, self.inspector.worker_info()).await;
        if matches!(probe, Err(_) | Ok(Err(InspectError::Unresponsive { .. }))) {
            return Err(TrafficError::WorkerUnresponsive);
        }

        let _turn = self.turn.acquire().await;
        self.readings.lock().select_worker(worker);
        if self.readings.lock().start_survey() {
            // Its own task finishes the survey even if this request is cancelled.
            let _ = timeout(SURVEY_WAIT, tokio::spawn(self.clone().survey(worker))).await;
        }

        let mut reported = BTreeSet::new();
        for name in names {
            if self.read_backend(worker, &name).await? {
                reported.insert(name);
            }
        }

        let readings = self.readings.lock();
        reported.extend(readings.failing.iter().cloned());
        let figures = reported
            .iter()
            .filter_map(|name| readings.backends.get(name)?.figures(name));
        Ok(figures.collect())
    }

    /// Reads a backend unless it has a fresh reading. Returns whether the worker has it.
    async fn read_backend(&self, worker: u32, name: &str) -> Result<bool, InspectError> {
        if self.readings.lock().is_fresh(name) {
            return Ok(true);
        }

        let started = Instant::now();
        let Some(counters) = self.inspector.backend_counters(worker, name).await? else {
            return Ok(false);
        };
        let mut readings = self.readings.lock();
        let history = readings.backends.entry(name.to_owned()).or_default();
        history.push(started, counters);
        Ok(true)
    }

    async fn survey(self: Arc<Self>, worker: u32) {
        let started = Instant::now();
        let result = self.inspector.all_backend_counters(worker).await;
        let interval = (started.elapsed() * SURVEY_SPACING).clamp(MIN_INTERVAL, MAX_SURVEY_INTERVAL);

        let mut readings = self.readings.lock();
        readings.next_survey = Some(started + interval);
        match result {
            Ok(backends) if readings.worker == worker => readings.add_survey(started, backends),
            Ok(_) => {}
            Err(error) => debug!(%error, "could not read the counters of all backends"),
        }
        drop(readings);
        tokio::spawn(self.release_if_unused(started + interval));
    }

    /// Frees the readings once they are too old, unless another survey has started.
    async fn release_if_unused(self: Arc<Self>, next_survey: Instant) {
        sleep(MAX_SURVEY_INTERVAL + MAX_AGE).await;
        let mut readings = self.readings.lock();
        if readings.next_survey == Some(next_survey) {
            *readings = Readings::default();
        }
    }
}

// === impl Readings ===

impl Readings {
    fn select_worker(&mut self, worker: u32) {
        if self.worker != worker {
            *self = Self {
                worker,
                next_survey: self.next_survey,
                ..Self::default()
            };
        }
    }

    /// Returns whether a survey is due, and if so holds back further ones until it has finished.
    fn start_survey(&mut self) -> bool {
        let now = Instant::now();
        if self.next_survey.is_some_and(|due| now < due) {
            return false;
        }

        self.next_survey = Some(now + MAX_SURVEY_INTERVAL);
        true
    }

    fn add_survey(&mut self, started: Instant, backends: HashMap<String, BackendCounters>) {
        self.backends.retain(|name, _| backends.contains_key(name));
        self.failing.clear();
        for (name, counters) in backends {
            let history = self.backends.entry(name.clone()).or_default();
            history.push(started, counters);
            if history.faults().next().is_some() {
                self.failing.push(name);
            }
        }

        // The same backends are reported each time.
        self.failing.sort();
        self.failing.truncate(MAX_FAILING_BACKENDS);
    }

    fn is_fresh(&self, name: &str) -> bool {
        let history = self.backends.get(name);
        history.is_some_and(|history| history.is_newer_than(MIN_INTERVAL))
    }
}
