//! A receiver for OTLP/HTTP with JSON or protobuf encoding, like a collector's port 4318.

use std::{net::SocketAddr, sync::Arc};

use anyhow::{Context, Result};
use opentelemetry_proto::tonic::{
    collector::trace::v1::ExportTraceServiceRequest,
    common::v1::{KeyValue, any_value},
    trace::v1::{Span, span::SpanKind, status::StatusCode},
};
use parking_lot::Mutex;
use prost::Message as _;
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinHandle,
};

/// A server that records every span sent to it.
pub struct OtlpSink {
    address: SocketAddr,
    received: Arc<Mutex<Received>>,
    task: JoinHandle<()>,
}

/// The data received so far.
#[derive(Clone, Debug, Default)]
pub struct Received {
    /// The raw requests, including their heads.
    pub raw: Vec<String>,
    pub spans: Vec<ReceivedSpan>,
    /// The errors for requests that were not valid OTLP.
    pub errors: Vec<String>,
}

/// A decoded span.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceivedSpan {
    /// The resource's `service.name`.
    pub service: String,
    pub trace: String,
    pub id: String,
    pub parent: Option<String>,
    pub state: String,
    pub name: String,
    /// Whether the span's kind is `SERVER`.
    pub server: bool,
    pub start: u64,
    pub end: u64,
    pub attributes: Vec<(String, String)>,
    pub failed: bool,
}

// === impl OtlpSink ===

impl OtlpSink {
    pub async fn start() -> Result<Self> {
        let listener = TcpListener::bind(("127.0.0.1", 0))
            .await
            .context("start the OTLP receiver")?;
        let address = listener.local_addr().context("read the OTLP receiver's address")?;
        let received: Arc<Mutex<Received>> = Arc::default();
        let shared = received.clone();
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, shared.clone()));
            }
        });
        Ok(Self {
            address,
            received,
            task,
        })
    }

    /// Returns the value for `--otlp-endpoint` or `OTEL_EXPORTER_OTLP_ENDPOINT`.
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    pub fn received(&self) -> Received {
        self.received.lock().clone()
    }
}

impl Drop for OtlpSink {
    fn drop(&mut self) {
        self.task.abort();
    }
}

// === impl Received ===

impl Received {
    fn record(&mut self, head: &str, body: &[u8]) {
        match decode_spans(head, body) {
            Ok(spans) => self.spans.extend(spans),
            Err(error) => self.errors.push(format!("{error:#}")),
        }
        self.raw.push(format!("{head}{}", String::from_utf8_lossy(body)));
    }
}

// === impl ReceivedSpan ===

impl ReceivedSpan {
    pub fn attribute(&self, key: &str) -> Option<&str> {
        self.attributes
            .iter()
            .find(|(name, _)| name == key)
            .map(|(_, value)| value.as_str())
    }

    fn from_protobuf(service: &str, span: &Span) -> Self {
        Self {
            service: service.to_owned(),
            trace: hex::encode(&span.trace_id),
            id: hex::encode(&span.span_id),
            parent: (!span.parent_span_id.is_empty()).then(|| hex::encode(&span.parent_span_id)),
            state: span.trace_state.clone(),
            name: span.name.clone(),
            server: span.kind() == SpanKind::Server,
            start: span.start_time_unix_nano,
            end: span.end_time_unix_nano,
            attributes: span
                .attributes
                .iter()
                .map(|attribute| (attribute.key.clone(), attribute_text(attribute)))
                .collect(),
            failed: span
                .status
                .as_ref()
                .is_some_and(|status| status.code() == StatusCode::Error),
        }
    }

    fn from_json(service: &str, span: &Value) -> Result<Self> {
        let text = |key: &str| {
            span[key]
                .as_str()
                .with_context(|| format!("`{key}` of {span}"))
                .map(str::to_owned)
        };
        let id = |key: &str, digits| {
            let id = text(key)?;
            anyhow::ensure!(
                id.len() == digits && id.bytes().all(|byte| byte.is_ascii_hexdigit()),
                "`{key}`: {id}"
            );
            Ok(id)
        };
        let nanos = |key: &str| text(key)?.parse().with_context(|| format!("`{key}` of {span}"));
        let attributes = span["attributes"]
            .as_array()
            .context("attributes")?
            .iter()
            .map(|attribute| {
                let key = attribute["key"].as_str().context("the attribute has no key")?;
                let value = &attribute["value"];
                let value = value["stringValue"]
                    .as_str()
                    .or(value["intValue"].as_str())
                    .context("the attribute has no value")?;
                Ok((key.to_owned(), value.to_owned()))
            });
        Ok(Self {
            service: service.to_owned(),
            trace: id("traceId", 32)?,
            id: id("spanId", 16)?,
            parent: span
                .get("parentSpanId")
                .filter(|id| *id != "")
                .map(|_| id("parentSpanId", 16))
                .transpose()?,
            state: text("traceState").unwrap_or_default(),
            name: text("name")?,
            server: span["kind"] == 2,
            start: nanos("startTimeUnixNano")?,
            end: nanos("endTimeUnixNano")?,
            attributes: attributes.collect::<Result<_>>()?,
            failed: span["status"]["code"] == 2,
        })
    }
}

/// Serves one connection until it closes.
async fn serve(mut stream: TcpStream, received: Arc<Mutex<Received>>) {
    let mut bytes = Vec::new();
    loop {
        if let Some((head, body)) = first_request(&bytes) {
            received.lock().record(head, body);
            bytes.drain(..head.len() + body.len());
            if stream
                .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
                .await
                .is_err()
            {
                return;
            }
            continue;
        }
        match stream.read_buf(&mut bytes).await {
            Ok(read) if read > 0 => {}
            _ => return,
        }
    }
}

/// Returns the head and the body of the first request, if it is complete.
fn first_request(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let (head, rest) = bytes.split_at(bytes.windows(4).position(|window| window == b"\r\n\r\n")? + 4);
    let head = std::str::from_utf8(head).ok()?;
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length:")?.trim().parse::<usize>().ok())?;
    Some((head, rest.get(..length)?))
}

fn decode_spans(head: &str, body: &[u8]) -> Result<Vec<ReceivedSpan>> {
    anyhow::ensure!(head.starts_with("POST /v1/traces "), "{head}");
    if head.contains("content-type: application/x-protobuf") {
        return protobuf_spans(body);
    }
    anyhow::ensure!(head.contains("content-type: application/json"), "{head}");
    let body: Value = serde_json::from_slice(body).context("parse the body")?;
    let mut spans = Vec::new();
    for resource in body["resourceSpans"].as_array().context("resourceSpans")? {
        let mut attributes = resource["resource"]["attributes"]
            .as_array()
            .context("attributes")?
            .iter();
        let service = attributes
            .find(|attribute| attribute["key"] == "service.name")
            .context("service.name")?;
        let service = service["value"]["stringValue"].as_str().context("service.name")?;
        for scope in resource["scopeSpans"].as_array().context("scopeSpans")? {
            for span in scope["spans"].as_array().context("spans")? {
                spans.push(ReceivedSpan::from_json(service, span)?);
            }
        }
    }
    Ok(spans)
}

fn protobuf_spans(body: &[u8]) -> Result<Vec<ReceivedSpan>> {
    let mut spans = Vec::new();
    for resource in ExportTraceServiceRequest::decode(body)
        .context("decode the body")?
        .resource_spans
    {
        let attributes = resource.resource.context("resource")?.attributes;
        let service = attributes
            .iter()
            .find(|attribute| attribute.key == "service.name")
            .context("service.name")?;
        let own = resource.scope_spans.iter().flat_map(|scope| &scope.spans);
        spans.extend(own.map(|span| ReceivedSpan::from_protobuf(&attribute_text(service), span)));
    }
    Ok(spans)
}

fn attribute_text(attribute: &KeyValue) -> String {
    match attribute.value.as_ref().and_then(|value| value.value.as_ref()) {
        Some(any_value::Value::StringValue(text)) => text.clone(),
        Some(any_value::Value::IntValue(number)) => number.to_string(),
        other => format!("{other:?}"),
    }
}
