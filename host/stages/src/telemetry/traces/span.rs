//! Spans and their OTLP JSON encoding. IDs are derived from what a span describes, so the spans of one change link up
//! no matter when they are created.

use haptic_model::Digest;
use haptic_util::truncate;
use serde_json::{Value, json};

use crate::events::Correlation;

/// Maximum length of an attribute value in bytes.
const MAX_TEXT_BYTES: usize = 512;

/// The ID of one change's trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TraceId([u8; 16]);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SpanId([u8; 8]);

/// A finished span.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) trace: TraceId,
    pub(super) id: SpanId,
    pub(super) parent: Option<SpanId>,
    pub(super) name: &'static str,
    pub(super) kind: SpanKind,
    /// Unix time in nanoseconds.
    pub(super) start: u64,
    pub(super) end: u64,
    pub(super) attributes: Vec<(&'static str, Attribute)>,
    pub(super) error: Option<String>,
}

/// The span kind, with OTLP's numeric values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SpanKind {
    Internal = 1,
    /// A request to another process.
    Client = 3,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Attribute {
    Text(String),
    Number(u64),
}

// === impl TraceId ===

impl TraceId {
    pub(super) fn of(process: &str, iteration: u64, correlation: Correlation) -> Self {
        let digest = Digest::of(format!("{process}/{iteration}/{correlation}").as_bytes());
        Self(prefix(digest.as_bytes()))
    }

    /// Derives a span ID. `pod` and `attempt` distinguish spans with the same name.
    pub(super) fn span(self, name: &str, pod: &str, attempt: u64) -> SpanId {
        let digest = Digest::of(format!("{}/{name}/{pod}/{attempt}", hex(&self.0)).as_bytes());
        SpanId(prefix(digest.as_bytes()))
    }
}

// === impl Attribute ===

impl Attribute {
    pub(super) fn text(text: impl ToString) -> Self {
        Self::Text(truncate(&text.to_string(), MAX_TEXT_BYTES))
    }

    fn json(&self) -> Value {
        match self {
            Self::Text(text) => json!({ "stringValue": text }),
            // The protobuf JSON mapping encodes 64-bit integers as strings.
            Self::Number(number) => json!({ "intValue": number.to_string() }),
        }
    }
}

// === impl Span ===

impl Span {
    fn json(&self) -> Value {
        let attributes: Vec<_> = self.attributes.iter().map(|(key, value)| attribute(key, value)).collect();
        let mut span = json!({
            "traceId": hex(&self.trace.0),
            "spanId": hex(&self.id.0),
            "name": self.name,
            "kind": self.kind as u8,
            "startTimeUnixNano": self.start.to_string(),
            "endTimeUnixNano": self.end.to_string(),
            "attributes": attributes,
        });
        if let Some(parent) = self.parent {
            span["parentSpanId"] = hex(&parent.0).into();
        }
        if let Some(error) = &self.error {
            span["status"] = json!({ "code": 2, "message": truncate(error, MAX_TEXT_BYTES) });
        }
        span
    }
}

/// Builds an `ExportTraceServiceRequest`.
pub(super) fn export_request(identity: &str, spans: &[Span]) -> Value {
    let version = env!("CARGO_PKG_VERSION");
    let resource: Vec<_> =
        [("service.name", "haptic"), ("service.version", version), ("service.instance.id", identity)]
            .map(|(key, value)| attribute(key, &Attribute::text(value)))
            .into();
    json!({ "resourceSpans": [{
        "resource": { "attributes": resource },
        "scopeSpans": [{
            "scope": { "name": "haptic", "version": version },
            "spans": spans.iter().map(Span::json).collect::<Vec<_>>(),
        }],
    }] })
}

fn attribute(key: &str, value: &Attribute) -> Value {
    json!({ "key": key, "value": value.json() })
}

fn prefix<const N: usize>(bytes: &[u8; 32]) -> [u8; N] {
    let mut result = [0; N];
    result.copy_from_slice(&bytes[..N]);
    result
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
