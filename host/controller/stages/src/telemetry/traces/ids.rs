//! Derives IDs from what a span describes, so the spans of one change link up no matter when they are created.

use haptic_model::Digest;
use haptic_otlp::{SpanId, TraceId};

use crate::events::Correlation;

/// Derives the ID of one change's trace.
pub(super) fn trace_id(process: &str, iteration: u64, correlation: Correlation) -> TraceId {
    TraceId::from_bytes(digest(&format!("{process}/{iteration}/{correlation}")))
}

/// Derives a span ID. `pod` and `attempt` distinguish spans with the same name.
pub(super) fn span_id(trace: TraceId, name: &str, pod: &str, attempt: u64) -> SpanId {
    SpanId::from_bytes(digest(&format!("{trace}/{name}/{pod}/{attempt}")))
}

fn digest<const N: usize>(text: &str) -> [u8; N] {
    let mut result = [0; N];
    result.copy_from_slice(&Digest::compute(text.as_bytes()).as_bytes()[..N]);
    result
}
