//! Finished spans, and their conversion to the SDK's type.

use std::time::{Duration, UNIX_EPOCH};

use haptic_util::truncate;
use opentelemetry::{
    InstrumentationScope, KeyValue,
    trace::{SpanContext, SpanId, SpanKind, Status, TraceFlags, TraceId, TraceState},
};
use opentelemetry_sdk::trace::{SpanData, SpanEvents, SpanLinks};

/// Maximum length of an attribute value in bytes.
const MAX_TEXT_BYTES: usize = 512;

/// A finished span.
#[derive(Clone, Debug, PartialEq)]
pub struct Span {
    pub trace: TraceId,
    pub id: SpanId,
    pub parent: Option<SpanId>,
    pub state: TraceState,
    pub name: &'static str,
    pub kind: SpanKind,
    /// Unix time in nanoseconds.
    pub start: u64,
    pub end: u64,
    pub attributes: Vec<(&'static str, Attribute)>,
    pub error: Option<String>,
}

/// The value of a span attribute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attribute {
    Text(String),
    Number(u64),
}

// === impl Span ===

impl Span {
    pub(crate) fn into_data(self, scope: &InstrumentationScope) -> SpanData {
        let attributes = self.attributes.into_iter().map(|(key, value)| match value {
            Attribute::Text(text) => KeyValue::new(key, text),
            Attribute::Number(number) => KeyValue::new(key, i64::try_from(number).unwrap_or(i64::MAX)),
        });
        SpanData {
            span_context: SpanContext::new(self.trace, self.id, TraceFlags::SAMPLED, false, self.state),
            parent_span_id: self.parent.unwrap_or(SpanId::INVALID),
            parent_span_is_remote: self.parent.is_some() && self.kind == SpanKind::Server,
            span_kind: self.kind,
            name: self.name.into(),
            start_time: UNIX_EPOCH + Duration::from_nanos(self.start),
            end_time: UNIX_EPOCH + Duration::from_nanos(self.end),
            attributes: attributes.collect(),
            dropped_attributes_count: 0,
            events: SpanEvents::default(),
            links: SpanLinks::default(),
            status: self
                .error
                .map_or(Status::Unset, |error| Status::error(truncate(&error, MAX_TEXT_BYTES))),
            instrumentation_scope: scope.clone(),
        }
    }
}

// === impl Attribute ===

impl Attribute {
    /// Creates a text value, truncated to 512 bytes.
    pub fn text(text: impl ToString) -> Self {
        Self::Text(truncate(&text.to_string(), MAX_TEXT_BYTES))
    }
}
