//! The bounded queue in front of the exporter, and the metric for what becomes of spans.

use prometheus_client::{
    metrics::{counter::Counter, family::Family},
    registry::Registry,
};
use tokio::sync::mpsc;

use crate::Span;

/// A handle for submitting spans. Cheap to clone.
#[derive(Clone, Debug)]
pub struct SpanQueue {
    sender: mpsc::Sender<Vec<Span>>,
    counts: SpanCounts,
}

/// The number of spans by export result. Cheap to clone.
#[derive(Clone, Debug)]
pub struct SpanCounts {
    family: Family<[(&'static str, &'static str); 1], Counter>,
    pub sent: Counter,
    /// Spans that the receiver did not accept.
    pub failed: Counter,
    /// Spans that did not fit into the queue.
    pub dropped: Counter,
}

// === impl SpanQueue ===

impl SpanQueue {
    /// Creates a queue for the spans of `capacity` calls of [`push`](Self::push).
    pub fn new(capacity: usize, counts: SpanCounts) -> (Self, mpsc::Receiver<Vec<Span>>) {
        let (sender, receiver) = mpsc::channel(capacity);
        (Self { sender, counts }, receiver)
    }

    /// Queues `spans`, or drops and counts them if the queue is full. Never blocks.
    pub fn push(&self, spans: Vec<Span>) {
        let count = spans.len() as u64;
        if self.sender.try_send(spans).is_err() {
            self.counts.dropped.inc_by(count);
        }
    }
}

// === impl SpanCounts ===

impl SpanCounts {
    pub fn register(&self, registry: &mut Registry, name: &str, help: &str) {
        registry.register(name, help, self.family.clone());
    }
}

impl Default for SpanCounts {
    fn default() -> Self {
        let family: Family<[(&'static str, &'static str); 1], Counter> = Family::default();
        let [sent, failed, dropped] =
            ["sent", "failed", "dropped"].map(|result| family.get_or_create(&[("result", result)]).clone());
        Self {
            family,
            sent,
            failed,
            dropped,
        }
    }
}
