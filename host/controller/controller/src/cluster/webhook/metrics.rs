//! Metrics for admission requests, their results and their latency.

use std::{
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use haptic_model::FileSet;
use haptic_pipeline::config_check::{Cancellation, ConfigCheck, ConfigCheckRequest, ConfigCheckResult};
use haptic_stages::telemetry::metrics::AlwaysListed;
use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family, gauge::Gauge, histogram::Histogram},
    registry::Registry,
};
use tokio::time::Instant;

/// Histogram buckets in seconds, from a millisecond to the API server's timeout.
const BUCKETS: [f64; 12] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];

/// Webhook metrics, registered once per process.
#[derive(Clone, Debug)]
pub(crate) struct WebhookMetrics {
    requests: Family<Labels, Counter>,
    validations: Family<Labels, Counter>,
    request_seconds: Histogram,
    slot_wait_seconds: Histogram,
    check_seconds: Histogram,
    queue: Gauge<u64, AtomicU64>,
}

/// The result of an admission request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestResult {
    Allowed,
    Denied,
    /// No decision was made, so the `failurePolicy` applies.
    Error,
    /// Admission is not enabled for the request's kind.
    Unregistered,
    Malformed,
}

/// The result of validating a proposed change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValidationResult {
    Allowed,
    Denied,
    Error,
}

/// A checker that records the duration of each configuration check, whatever its result.
struct TimedChecker {
    checker: Arc<dyn ConfigCheck>,
    seconds: Histogram,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Labels {
    gvk: String,
    result: &'static str,
}

// === impl WebhookMetrics ===

impl WebhookMetrics {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let histogram = || Histogram::new(BUCKETS);
        let metrics = Self {
            requests: Family::default(),
            validations: Family::default(),
            request_seconds: histogram(),
            slot_wait_seconds: histogram(),
            check_seconds: histogram(),
            queue: Gauge::default(),
        };
        registry.register(
            "haptic_webhook_requests",
            "Admission requests by kind and result",
            AlwaysListed(metrics.requests.clone()),
        );
        registry.register(
            "haptic_webhook_validation",
            "Validated writes by kind and result",
            AlwaysListed(metrics.validations.clone()),
        );
        registry.register(
            "haptic_webhook_request_duration_seconds",
            "Time from an admission request to its response",
            metrics.request_seconds.clone(),
        );
        registry.register(
            "haptic_admission_render_slot_wait_seconds",
            "Time that writes spent in the admission queue",
            metrics.slot_wait_seconds.clone(),
        );
        registry.register(
            "haptic_admission_check_duration_seconds",
            "Duration of `haproxy -c` checks for admission",
            metrics.check_seconds.clone(),
        );
        registry.register(
            "haptic_admission_queue_depth",
            "Writes waiting in the admission queue",
            metrics.queue.clone(),
        );
        metrics
    }

    /// Records a response. `gvk` is a kind with admission enabled, or `None` if it is unknown.
    pub(super) fn record_response(&self, gvk: Option<&str>, result: RequestResult, duration: Duration) {
        let gvk = gvk.unwrap_or("unregistered").to_owned();
        self.requests
            .get_or_create(&Labels {
                gvk,
                result: result.name(),
            })
            .inc();
        self.request_seconds.observe(duration.as_secs_f64());
    }

    pub(super) fn record_validation(&self, gvk: &str, result: ValidationResult) {
        self.validations
            .get_or_create(&Labels {
                gvk: gvk.to_owned(),
                result: result.name(),
            })
            .inc();
    }

    pub(super) fn record_wait(&self, duration: Duration) {
        self.slot_wait_seconds.observe(duration.as_secs_f64());
    }

    /// Wraps a checker so that its durations are recorded.
    pub(super) fn timed(&self, checker: Arc<dyn ConfigCheck>) -> Arc<dyn ConfigCheck> {
        Arc::new(TimedChecker {
            checker,
            seconds: self.check_seconds.clone(),
        })
    }

    pub(super) fn set_queue_depth(&self, proposals: usize) {
        self.queue.set(proposals as u64);
    }
}

// === impl TimedChecker ===

impl ConfigCheck for TimedChecker {
    fn check(&self, files: &FileSet, request: ConfigCheckRequest, cancelled: &Cancellation) -> ConfigCheckResult {
        let started = Instant::now();
        let result = self.checker.check(files, request, cancelled);
        self.seconds.observe(started.elapsed().as_secs_f64());
        result
    }
}

// === impl RequestResult ===

impl RequestResult {
    fn name(self) -> &'static str {
        match self {
            Self::Allowed => "allowed",
            Self::Denied => "denied",
            Self::Error => "error",
            Self::Unregistered => "unregistered",
            Self::Malformed => "malformed",
        }
    }
}

// === impl ValidationResult ===

impl ValidationResult {
    fn name(self) -> &'static str {
        match self {
            Self::Allowed => "allowed",
            Self::Denied => "denied",
            Self::Error => "error",
        }
    }
}
