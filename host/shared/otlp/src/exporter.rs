//! Exports queued spans in batches.

use std::{
    env,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use opentelemetry::{InstrumentationScope, KeyValue};
use opentelemetry_otlp::{RetryPolicy, SpanExporter, WithExportConfig as _, WithHttpConfig as _};
use opentelemetry_sdk::{Resource, resource::EnvResourceDetector, trace::SpanExporter as _};
use tokio::{sync::mpsc, time::sleep};
use tokio_util::sync::CancellationToken;

use crate::{Endpoint, SetupError, Span, SpanCounts, SpanQueue, client::RetryingClient};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Maximum number of queue entries in one request.
const BATCH_ENTRIES: usize = 256;
/// Pause after a batch that was not full, so that steady traffic does not cost one request per span.
const BATCH_INTERVAL: Duration = Duration::from_millis(200);
/// Timeout for flushing the queue on shutdown.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The task that exports spans until it is stopped.
pub struct Exporter {
    otlp: SpanExporter,
    queue: mpsc::Receiver<Vec<Span>>,
    counts: SpanCounts,
    /// The spans of the last batch that the receiver has rejected.
    rejected: Arc<AtomicU64>,
}

/// The origin of spans. `OTEL_SERVICE_NAME` and `OTEL_RESOURCE_ATTRIBUTES` take precedence.
#[derive(Clone, Copy, Debug)]
pub struct Service<'a> {
    pub name: &'static str,
    pub instance: &'a str,
}

// === impl Exporter ===

impl Exporter {
    /// Creates a queue of this capacity and its exporter, which the caller must run.
    pub fn new(
        endpoint: Endpoint,
        service: Service<'_>,
        capacity: usize,
        counts: SpanCounts,
    ) -> Result<(SpanQueue, Self), SetupError> {
        let rejected = Arc::new(AtomicU64::new(0));
        let mut otlp = SpanExporter::builder()
            .with_http()
            // Only the client has the complete URL, so that no error can quote a password.
            .with_endpoint(endpoint.url.origin().ascii_serialization())
            .with_protocol(endpoint.protocol)
            .with_headers([("User-Agent".to_owned(), format!("haptic/{VERSION}"))].into())
            .with_retry_policy(RetryPolicy::disabled())
            .with_http_client(RetryingClient::new(endpoint, Arc::clone(&rejected))?)
            .build()
            .map_err(SetupError::Exporter)?;
        otlp.set_resource(&service.resource());
        let (sender, queue) = SpanQueue::new(capacity, counts.clone());
        let exporter = Self {
            otlp,
            queue,
            counts,
            rejected,
        };
        Ok((sender, exporter))
    }

    /// Exports spans until `shutdown` is cancelled, then flushes the queue with a short timeout.
    pub async fn run(mut self, shutdown: CancellationToken) {
        let expired = async {
            shutdown.cancelled().await;
            sleep(FLUSH_TIMEOUT).await;
        };
        tokio::select! {
            () = self.send_all(&shutdown) => {}
            () = expired => {}
        }
    }

    async fn send_all(&mut self, shutdown: &CancellationToken) {
        let scope = InstrumentationScope::builder("haptic").with_version(VERSION).build();
        let mut batch = Vec::new();
        loop {
            if shutdown
                .run_until_cancelled(self.queue.recv_many(&mut batch, BATCH_ENTRIES))
                .await
                .is_none()
            {
                self.queue.close();
                self.queue.recv_many(&mut batch, BATCH_ENTRIES).await;
            }
            let entries = batch.len();
            if entries == 0 {
                return;
            }
            let spans: Vec<_> = batch.drain(..).flatten().map(|span| span.into_data(&scope)).collect();
            let count = spans.len() as u64;
            // The client has logged the cause of a failure.
            let failed = match self.otlp.export(spans).await {
                Ok(()) => self.rejected.load(Ordering::Relaxed).min(count),
                Err(_) => count,
            };
            self.counts.failed.inc_by(failed);
            self.counts.sent.inc_by(count - failed);
            if entries < BATCH_ENTRIES {
                shutdown.run_until_cancelled(sleep(BATCH_INTERVAL)).await;
            }
        }
    }
}

// === impl Service ===

impl Service<'_> {
    fn resource(self) -> Resource {
        let name = env::var("OTEL_SERVICE_NAME").ok().filter(|name| !name.is_empty());
        Resource::builder_empty()
            .with_service_name(self.name)
            .with_attribute(KeyValue::new("service.version", VERSION))
            .with_attribute(KeyValue::new("service.instance.id", self.instance.to_owned()))
            .with_detector(Box::new(EnvResourceDetector::new()))
            .with_attributes(name.map(|name| KeyValue::new("service.name", name)))
            .build()
    }
}
