//! Metrics and rate-limited logs.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_request_api::{CheckKind, CheckSpec, Count, Decision};
use parking_lot::Mutex;
use prometheus_client::{
    metrics::{counter::Counter, family::Family, histogram::Histogram},
    registry::Registry,
};

use crate::{check::CheckOutput, failure::Failure};

/// The name of a check whose ID the host does not know.
pub(crate) const UNKNOWN_CHECK: &str = "unknown";

/// No plugin can use this name.
const OTHER_EVENTS: &str = "(other)";

const DURATION_BUCKETS: [f64; 9] = [0.0001, 0.0005, 0.001, 0.005, 0.025, 0.1, 0.25, 1.0, 5.0];
const LOG_INTERVAL: Duration = Duration::from_secs(10);
const MAX_ERROR_BYTES: usize = 500;

type Labels = Vec<(&'static str, String)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Continue,
    Respond,
    Timeout,
    Overloaded,
    Failed,
    Missing,
}

/// The series of all checks.
pub(crate) struct Reports {
    outcomes: Family<Labels, Counter>,
    durations: Family<Labels, Histogram, fn() -> Histogram>,
    events: Family<Labels, Counter>,
    by_labels: HashMap<Labels, Arc<CheckReport>>,
}

/// The series and the log of the checks that have the same namespace and name.
pub(crate) struct CheckReport {
    pub(crate) name: String,
    namespace: String,
    outcomes: [Counter; Outcome::OF_KNOWN_CHECKS.len()],
    durations: Histogram,
    events: Family<Labels, Counter>,
    /// The plugin's own counters, by name and label.
    event_series: Mutex<HashMap<(String, String), Counter>>,
    log_limit: LogLimit,
}

/// A limit of one message per [`LOG_INTERVAL`]. It holds the time of the last one, and the number suppressed since.
pub(crate) struct LogLimit(Mutex<(Option<Instant>, u64)>);

fn labels(namespace: &str, check: &str) -> Labels {
    vec![("namespace", namespace.to_owned()), ("check", check.to_owned())]
}

fn with_event(labels: &Labels, (name, label): &(String, String)) -> Labels {
    labels
        .iter()
        .cloned()
        .chain([("event", name.clone()), ("label", label.clone())])
        .collect()
}

fn with_outcome(labels: &Labels, outcome: Outcome) -> Labels {
    labels
        .iter()
        .cloned()
        .chain([("outcome", outcome.as_str().to_owned())])
        .collect()
}

// === impl Outcome ===

impl Outcome {
    /// In the order of the declaration.
    const OF_KNOWN_CHECKS: [Self; 5] = [
        Self::Continue,
        Self::Respond,
        Self::Timeout,
        Self::Overloaded,
        Self::Failed,
    ];

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Continue => "continue",
            Self::Respond => "respond",
            Self::Timeout => "timeout",
            Self::Overloaded => "overloaded",
            Self::Failed => "failed",
            Self::Missing => "missing",
        }
    }
}

// === impl Reports ===

impl Reports {
    pub(crate) fn new(registry: &mut Registry) -> Self {
        let reports = Self {
            outcomes: Family::default(),
            durations: Family::new_with_constructor(|| Histogram::new(DURATION_BUCKETS)),
            events: Family::default(),
            by_labels: HashMap::new(),
        };
        registry.register(
            "haptic_request_checks",
            "Checks of requests by outcome",
            reports.outcomes.clone(),
        );
        registry.register(
            "haptic_request_check_duration_seconds",
            "Duration of a check, including its time in the queue",
            reports.durations.clone(),
        );
        registry.register(
            "haptic_request_plugin_events",
            "The counters of request plugins",
            reports.events.clone(),
        );
        reports
    }

    pub(crate) fn missing(&self) -> Counter {
        self.outcomes
            .get_or_create_owned(&with_outcome(&labels("", UNKNOWN_CHECK), Outcome::Missing))
    }

    pub(crate) fn get_or_create(&mut self, spec: &CheckSpec) -> Arc<CheckReport> {
        let name = match &spec.kind {
            CheckKind::Jwt { .. } => "jwt",
            CheckKind::Oidc { .. } => "oidc",
            CheckKind::RateLimit => "rate-limit",
            CheckKind::Plugin(plugin) => &plugin.name,
        };
        // Neither the access log nor a label escapes its value.
        let plain = |text: &str| text.replace(|c| !matches!(c, 'a'..='z' | '0'..='9' | '.' | '-'), "-");
        let namespace = plain(&spec.tenant);
        let name = plain(name);
        let report = self
            .by_labels
            .entry(labels(&namespace, &name))
            .or_insert_with_key(|labels| {
                Arc::new(CheckReport {
                    name,
                    namespace,
                    outcomes: Outcome::OF_KNOWN_CHECKS
                        .map(|outcome| self.outcomes.get_or_create_owned(&with_outcome(labels, outcome))),
                    durations: self.durations.get_or_create_owned(labels),
                    events: self.events.clone(),
                    event_series: Mutex::default(),
                    log_limit: LogLimit::new(),
                })
            });
        Arc::clone(report)
    }

    /// Removes the series that no check uses.
    pub(crate) fn prune(&mut self) {
        for (labels, report) in self.by_labels.extract_if(|_, report| Arc::strong_count(report) == 1) {
            self.durations.remove(&labels);
            for event in report.event_series.lock().keys() {
                self.events.remove(&with_event(&labels, event));
            }
            for outcome in Outcome::OF_KNOWN_CHECKS {
                self.outcomes.remove(&with_outcome(&labels, outcome));
            }
        }
    }
}

// === impl CheckReport ===

impl CheckReport {
    pub(crate) fn record(&self, spec: &CheckSpec, result: &Result<CheckOutput, Failure>, time: Duration) -> Outcome {
        if let (Ok(decided), CheckKind::Plugin(plugin)) = (result, &spec.kind) {
            decided
                .effects
                .counts
                .iter()
                .for_each(|count| self.count(count, plugin.grants.counters.into()));
        }
        let outcome = match result.as_ref().map(|decided| &decided.decision) {
            Ok(Decision::Continue { .. }) => Outcome::Continue,
            Ok(Decision::Respond(_)) => Outcome::Respond,
            Err(Failure::Timeout) => Outcome::Timeout,
            Err(Failure::Overloaded) => Outcome::Overloaded,
            Err(_) => Outcome::Failed,
        };
        self.outcomes[outcome as usize].inc();
        self.durations.observe(time.as_secs_f64());
        // A large body is the client's error, and the access log shows it.
        if let Err(failure) = result
            && !matches!(failure, Failure::BodyTooLarge)
            && let Some(suppressed) = self.log_limit.admit()
        {
            let error = haptic_util::truncate(&failure.to_string(), MAX_ERROR_BYTES);
            let namespace = &self.namespace;
            let owner = &spec.owner;
            let check = &self.name;
            tracing::warn!(
                namespace,
                owner,
                check,
                error,
                suppressed,
                "a check of a request failed"
            );
        }
        outcome
    }

    /// Adds to a plugin's counter. Beyond `max_series`, new counters share the series [`OTHER_EVENTS`].
    fn count(&self, Count { name, label, amount }: &Count, max_series: usize) {
        let mut series = self.event_series.lock();
        let mut event = (name.clone(), label.clone());
        if series.len() >= max_series && !series.contains_key(&event) {
            event = (OTHER_EVENTS.to_owned(), String::new());
        }
        let create = |event: &_| {
            self.events
                .get_or_create_owned(&with_event(&labels(&self.namespace, &self.name), event))
        };
        series.entry(event).or_insert_with_key(create).inc_by((*amount).into());
    }
}

// === impl LogLimit ===

impl LogLimit {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new((None, 0)))
    }

    /// Returns the number of suppressed messages if one may be logged now.
    pub(crate) fn admit(&self) -> Option<u64> {
        let (logged_at, suppressed) = &mut *self.0.lock();
        if logged_at.is_some_and(|at| at.elapsed() < LOG_INTERVAL) {
            *suppressed += 1;
            return None;
        }
        *logged_at = Some(Instant::now());
        Some(std::mem::take(suppressed))
    }
}
