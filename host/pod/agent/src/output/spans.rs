//! Builds the server span of a request from its span record, following OpenTelemetry's HTTP conventions.
//!
//! The record is `KEY=VALUE,…` with percent-encoded values. A value that is empty or `-` is missing. Unknown keys are
//! ignored, because the templates may be newer than the agent.

use std::borrow::Cow;

use haptic_otlp::{Attribute, Span, SpanId, SpanKind, SpanQueue, TraceId};
use percent_encoding::percent_decode;

/// The start of the record of a sampled request. HAProxy cannot omit the record for the others.
const SAMPLED: &[u8] = b"trace=";
const METHODS: [&str; 10] = [
    "GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH", "QUERY",
];
/// The first letters of the termination states in which the backend or HAProxy ended a request early.
const FAILED_STATES: [char; 7] = ['S', 's', 'R', 'I', 'D', 'U', 'K'];
/// The keys whose values become attributes as they are.
const TEXTS: [(&str, &str); 12] = [
    ("scheme", "url.scheme"),
    ("client", "client.address"),
    ("user_agent", "user_agent.original"),
    ("request_id", "haptic.request_id"),
    ("namespace", "haptic.namespace"),
    ("ingress", "haptic.ingress"),
    ("service", "haptic.service"),
    ("route", "haptic.route"),
    ("haptic_reason", "haptic.reason"),
    ("backend", "haproxy.backend"),
    ("server_address", "haproxy.server.address"),
    ("termination_state", "haproxy.termination_state"),
];
/// The keys with numbers. HAProxy writes -1 for a step that a request did not reach, which yields no attribute.
const NUMBERS: [(&str, &str); 8] = [
    ("status", "http.response.status_code"),
    ("bytes_received", "http.request.size"),
    ("bytes_sent", "http.response.size"),
    ("request_ms", "haproxy.request_ms"),
    ("queue_ms", "haproxy.queue_ms"),
    ("connect_ms", "haproxy.connect_ms"),
    ("response_ms", "haproxy.response_ms"),
    ("retries", "haproxy.retries"),
];

/// The destination of span records.
pub(super) struct Spans {
    queue: Option<SpanQueue>,
    /// Whether the missing queue has been logged.
    warned: bool,
}

/// The keys and the encoded values of one record.
struct Fields<'a>(Vec<(&'a str, &'a str)>);

// === impl Spans ===

impl Spans {
    pub(super) fn new(queue: Option<SpanQueue>) -> Self {
        Self { queue, warned: false }
    }

    /// Queues the span of a sampled request. Never blocks.
    pub(super) fn submit(&mut self, record: &[u8]) {
        if !record.starts_with(SAMPLED) {
            return;
        }
        if let Some(queue) = &self.queue {
            if let Some(span) = Fields::parse(record).and_then(|fields| fields.span()) {
                queue.push(vec![span]);
            }
        } else if !std::mem::replace(&mut self.warned, true) {
            tracing::warn!("requests are sampled, but their spans are not exported; set OTEL_EXPORTER_OTLP_ENDPOINT");
        }
    }
}

// === impl Fields ===

impl<'a> Fields<'a> {
    fn parse(record: &'a [u8]) -> Option<Self> {
        let pairs = std::str::from_utf8(record)
            .ok()?
            .split(',')
            .filter_map(|pair| pair.split_once('='));
        Some(Self(pairs.filter(|(_, value)| !matches!(*value, "" | "-")).collect()))
    }

    fn span(&self) -> Option<Span> {
        if self.raw("haptic_unlogged").is_some() {
            return None;
        }

        // HAProxy evaluates its rules, and so reads the clock, once it has received the headers.
        let receiving = self.number("request_ms").unwrap_or(0).saturating_mul(1_000);
        let start = self.number("received_us")?.saturating_sub(receiving);
        let end = self.number("end_us")?.max(start);
        let method = self.text("method")?;
        let known = METHODS.into_iter().find(|known| *known == method);
        let mut attributes = Vec::with_capacity(32);
        attributes.push(("http.request.method", Attribute::text(known.unwrap_or("_OTHER"))));
        if known.is_none() {
            attributes.push(("http.request.method_original", Attribute::text(method)));
        }
        self.add_target(&mut attributes);
        attributes.extend(
            TEXTS
                .iter()
                .filter_map(|(key, name)| Some((*name, Attribute::text(self.text(key)?)))),
        );
        attributes.extend(
            NUMBERS
                .iter()
                .filter_map(|(key, name)| Some((*name, Attribute::Number(self.number(key)?)))),
        );
        let error = self.error_type();
        attributes.extend(error.as_ref().map(|error| ("error.type", Attribute::text(error))));
        Some(Span {
            trace: TraceId::from_hex(self.raw("trace")?).ok()?,
            id: SpanId::from_hex(self.raw("span")?).ok()?,
            parent: self.raw("parent").and_then(|parent| SpanId::from_hex(parent).ok()),
            state: self
                .text("state")
                .and_then(|state| state.parse().ok())
                .unwrap_or_default(),
            name: known.unwrap_or("HTTP"),
            kind: SpanKind::Server,
            start: start.checked_mul(1_000)?,
            end: end.checked_mul(1_000)?,
            attributes,
            // `error.type` has the reason.
            error: error.map(|_| String::new()),
        })
    }

    /// Adds the host, the path and the HTTP version, without the parts that may hold credentials.
    fn add_target(&self, attributes: &mut Vec<(&'static str, Attribute)>) {
        if let Some(host) = self.text("host").filter(|host| !host.contains('@')) {
            let split = host
                .rsplit_once(':')
                .and_then(|(name, port)| Some((name, port.parse::<u16>().ok()?)));
            let name = split.map_or(&*host, |(name, _)| name);
            attributes.push(("server.address", Attribute::text(name.trim_matches(['[', ']']))));
            attributes.extend(split.map(|(_, port)| ("server.port", Attribute::Number(port.into()))));
        }
        if let Some(path) = self.text("path") {
            attributes.push((
                "url.path",
                Attribute::text(path.split(['?', '#']).next().unwrap_or_default()),
            ));
        }
        if let Some(version) = self.text("protocol") {
            let version = version
                .strip_suffix(".0")
                .filter(|major| *major != "1")
                .unwrap_or(&version);
            attributes.push(("network.protocol.version", Attribute::text(version)));
        }
    }

    /// Returns the status or the termination state of a failed request. A client's error or abort is no failure.
    fn error_type(&self) -> Option<&'a str> {
        if self.number("status").is_some_and(|status| status >= 500) {
            return self.raw("status");
        }
        self.raw("termination_state")
            .filter(|state| state.starts_with(FAILED_STATES))
    }

    /// Returns the key's first value.
    fn raw(&self, key: &str) -> Option<&'a str> {
        self.0.iter().find(|(name, _)| *name == key).map(|(_, value)| *value)
    }

    fn text(&self, key: &str) -> Option<Cow<'a, str>> {
        Some(percent_decode(self.raw(key)?.as_bytes()).decode_utf8_lossy())
    }

    /// Returns the sum of the key's values.
    fn number(&self, key: &str) -> Option<u64> {
        let values = self.0.iter().filter(|(name, _)| *name == key);
        values
            .filter_map(|(_, value)| value.parse::<u64>().ok())
            .reduce(u64::saturating_add)
    }
}
