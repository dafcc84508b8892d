//! Exports the spans of requests to the receiver that the `OTEL_EXPORTER_OTLP_*` variables name.

use std::{env, fs};

use haptic_agent::AgentConfig;
use haptic_otlp::{Endpoint, Exporter, Service, SetupError};
use haptic_util::ErrorChain;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Maximum number of spans queued for export. Each takes about 2 KiB.
const QUEUE_CAPACITY: usize = 4096;

/// The exporter's task, if there is a receiver.
#[derive(Default)]
pub(crate) struct SpanExport {
    task: JoinSet<()>,
    shutdown: CancellationToken,
}

// === impl SpanExport ===

impl SpanExport {
    /// Starts the exporter and adds its queue to `config`. Invalid variables are only logged, because they must not
    /// stop traffic.
    pub(crate) fn start(config: &mut AgentConfig) -> Self {
        let mut export = Self::default();
        if let Err(error) = export.spawn(config) {
            let error = ErrorChain(&error);
            tracing::error!(%error, "request spans cannot be exported; correct the OTEL_* variables");
        }
        export
    }

    /// Sends the remaining spans, with a short timeout.
    pub(crate) async fn stop(mut self) {
        self.shutdown.cancel();
        self.task.join_next().await;
    }

    fn spawn(&mut self, config: &mut AgentConfig) -> Result<(), SetupError> {
        let Some(endpoint) = Endpoint::from_variables(|name| env::var(name).ok())? else {
            return Ok(());
        };
        let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        let service = Service {
            name: "haptic-haproxy",
            instance: host.trim(),
        };
        let (queue, exporter) = Exporter::new(endpoint, service, QUEUE_CAPACITY, config.metrics.request_spans())?;
        config.spans = Some(queue);
        self.task.spawn(exporter.run(self.shutdown.clone()));
        Ok(())
    }
}
