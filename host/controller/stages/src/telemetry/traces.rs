//! Traces each change end to end: cause → render → validators → diff and apply on each pod → acknowledgement.
//!
//! The stages are connected only by the event bus, so spans are built from events, using timings that the stages
//! measure anyway. Tracing adds no measurements, and without `--otlp-endpoint` there is no observer.
//!
//! ```text
//! bus ─▶ TraceObserver ─▶ bounded queue ─▶ Exporter ─▶ POST …/v1/traces (OTLP/HTTP, JSON)
//! ```

mod ids;
mod observer;

use std::sync::Arc;

use haptic_otlp::{Endpoint, Exporter, Service, SetupError, Span, SpanCounts, SpanQueue};
use haptic_pipeline::clock::WallClock;
pub use observer::TraceObserver;
use prometheus_client::registry::Registry;

use crate::bus::EventBus;

/// Maximum number of traces queued for export. Further ones are dropped and counted.
const QUEUE_CAPACITY: usize = 256;

/// A handle for submitting traces. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Traces {
    /// `None` if tracing is disabled.
    queue: Option<SpanQueue>,
    /// An ID that is unique across replicas and restarts.
    process: Arc<str>,
}

// === impl Traces ===

impl Traces {
    /// Returns a handle with tracing disabled.
    pub fn disabled(registry: &mut Registry) -> Self {
        register(registry);
        Self {
            queue: None,
            process: "".into(),
        }
    }

    /// Returns a handle that exports to an OTLP/HTTP receiver, with `identity` as the service instance ID. The caller
    /// must run the exporter.
    pub fn with_endpoint(
        endpoint: Endpoint,
        identity: &str,
        clock: &WallClock,
        registry: &mut Registry,
    ) -> Result<(Self, Exporter), SetupError> {
        let service = Service {
            name: "haptic",
            instance: identity,
        };
        let (queue, exporter) = Exporter::new(endpoint, service, QUEUE_CAPACITY, register(registry))?;
        let process = format!("{identity}/{}", observer::unix_nanos(clock)).into();
        Ok((
            Self {
                queue: Some(queue),
                process,
            },
            exporter,
        ))
    }

    /// Subscribes an observer to `bus`, or returns `None` if tracing is disabled. `iteration` distinguishes the buses
    /// of a process.
    pub fn observe(&self, bus: &Arc<EventBus>, iteration: u64, clock: WallClock) -> Option<TraceObserver> {
        self.queue
            .is_some()
            .then(|| TraceObserver::new(bus, self.clone(), iteration, clock))
    }

    fn send(&self, spans: Vec<Span>) {
        if let Some(queue) = &self.queue {
            queue.push(spans);
        }
    }
}

fn register(registry: &mut Registry) -> SpanCounts {
    let counts = SpanCounts::default();
    counts.register(registry, "haptic_trace_spans", "Trace spans, by export result");
    counts
}

#[cfg(test)]
mod tests;
