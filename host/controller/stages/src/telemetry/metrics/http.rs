//! The metrics of `http.fetch`. URLs are not labels, because objects may choose them.

use std::sync::atomic::AtomicU64;

use haptic_http_sources::FetchOutcome;
use haptic_store::{HttpContents, HttpEntry};
use prometheus_client::{
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::Registry,
};

use crate::telemetry::metrics::labels::{ResultLabel, StateLabel};

#[derive(Clone, Default)]
pub struct HttpMetrics {
    fetches: Family<ResultLabel, Counter>,
    urls: Family<StateLabel, Gauge<u64, AtomicU64>>,
}

// === impl HttpMetrics ===

impl HttpMetrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register(
            "haptic_http_fetches",
            "Background fetches of the URLs that templates read, by result",
            self.fetches.clone(),
        );
        registry.register(
            "haptic_http_urls",
            "URLs that templates read, by state",
            self.urls.clone(),
        );
        for outcome in FetchOutcome::ALL {
            drop(self.fetches.get_or_create(&ResultLabel {
                result: outcome.label(),
            }));
        }
        self.set_urls(&HttpContents::default());
    }

    pub(crate) fn count(&self, outcome: FetchOutcome) {
        self.fetches
            .get_or_create(&ResultLabel {
                result: outcome.label(),
            })
            .inc();
    }

    pub(crate) fn set_urls(&self, contents: &HttpContents) {
        let entry_state = |entry: &HttpEntry| match (&entry.content, &entry.error) {
            (Some(_), None) => "current",
            (Some(_), Some(_)) => "stale",
            (None, _) => "missing",
        };
        for state in ["current", "stale", "missing"] {
            let count = contents.entries().filter(|entry| entry_state(entry) == state).count();
            self.urls.get_or_create(&StateLabel { state }).set(count as u64);
        }
    }
}
