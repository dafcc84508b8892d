//! Exports finished spans over OTLP/HTTP. A slow or unavailable receiver only causes spans to be lost.
//!
//! ```text
//! SpanQueue ─▶ Exporter ─▶ opentelemetry-otlp ─▶ RetryingClient ─▶ POST …/v1/traces
//! ```
//!
//! haptic builds its spans afterwards, from events and log records, so it uses no tracer. The SDK's batch processor is
//! not used either, because it does not report how many spans it drops.
//!
//! The retries of `opentelemetry-otlp` do not report the cause of a failure, and forget `Retry-After` between batches.

mod client;
mod endpoint;
mod exporter;
mod queue;
mod rejection;
mod span;

pub use endpoint::{Endpoint, SetupError};
pub use exporter::{Exporter, Service};
pub use opentelemetry::trace::{SpanId, SpanKind, TraceId, TraceState};
pub use queue::{SpanCounts, SpanQueue};
pub use span::{Attribute, Span};
