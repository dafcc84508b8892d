//! Server statistics.

use std::time::Duration;

use haptic_model::traits::{PluginFailureKind, PluginReport};
use parking_lot::Mutex;

use crate::{Response, ResponseVerdict};

/// Counters since the server started.
#[derive(Debug, Default)]
pub(super) struct Stats(Mutex<Counts>);

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    connections: u64,
    /// Connections that closed in the middle of a request or response.
    broken: u64,
    requests: u64,
    valid: u64,
    warning: u64,
    error: u64,
    /// Invalid requests.
    refused: u64,
    /// Requests for which the plugin produced no report that could be sent.
    failed: u64,
    /// Failed requests that timed out.
    timeouts: u64,
    /// Total time spent in the plugin.
    busy: Duration,
    /// Duration of the longest plugin call.
    longest: Duration,
}

// === impl Stats ===

impl Stats {
    pub(super) fn connected(&self) {
        self.0.lock().connections += 1;
    }

    pub(super) fn broken(&self) {
        self.0.lock().broken += 1;
    }

    pub(super) fn refused(&self) {
        let mut counts = self.0.lock();
        counts.requests += 1;
        counts.refused += 1;
    }

    /// Records a request whose handler panicked.
    pub(super) fn panicked(&self) {
        let mut counts = self.0.lock();
        counts.requests += 1;
        counts.failed += 1;
    }

    /// Records a plugin call. `response` is `None` if the report was too large to send.
    pub(super) fn completed(&self, report: &PluginReport, response: Option<&Response>) {
        let mut counts = self.0.lock();
        counts.requests += 1;
        counts.busy += report.elapsed;
        counts.longest = counts.longest.max(report.elapsed);
        match (&report.failure, response.map(|response| response.result)) {
            (Some(failure), _) => {
                counts.failed += 1;
                counts.timeouts += u64::from(matches!(failure.kind, PluginFailureKind::Timeout { .. }));
            }
            (None, None) => counts.failed += 1,
            (None, Some(ResponseVerdict::Valid)) => counts.valid += 1,
            (None, Some(ResponseVerdict::Warning)) => counts.warning += 1,
            (None, Some(ResponseVerdict::Error)) => counts.error += 1,
        }
    }

    /// Logs all counters.
    pub(super) fn log(&self) {
        let counts = *self.0.lock();
        let Counts {
            connections,
            broken,
            requests,
            valid,
            warning,
            error,
            refused: rejected,
            failed,
            timeouts,
            busy,
            longest,
        } = counts;
        let calls = u32::try_from(requests - rejected).unwrap_or(u32::MAX).max(1);
        let mean_us = (busy / calls).as_micros();
        let longest_us = longest.as_micros();
        tracing::info!(
            connections,
            broken,
            requests,
            valid,
            warning,
            error,
            rejected,
            failed,
            timeouts,
            mean_us,
            longest_us,
            "stopped serving"
        );
    }
}
