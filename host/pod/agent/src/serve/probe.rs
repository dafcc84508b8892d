//! Kubelet probes. They use plain HTTP because the kubelet has no client certificate, and return only a status and a
//! reason because they are unauthenticated.

use std::time::Duration;

use axum::{
    Router,
    extract::State,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use haptic_http::{ConnectionReuse, ServerSettings};
use haptic_util::ConnectionLimit;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

use crate::{Agent, serve};

/// Maximum number of concurrent probe connections. An additional one displaces the oldest.
const MAX_PROBES: usize = 32;
/// Timeout for reading a probe's request head.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether the pod should receive traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// A worker runs an acknowledged configuration. A scheduled reload does not affect readiness, because the worker
    /// continues with the previous configuration.
    Ready,
    /// HAProxy is not running: nothing has been applied yet, or it has exited and is being restarted.
    NoWorker,
    /// A worker is running, but its configuration is unknown or was never acknowledged.
    Unacknowledged,
    /// The pod has not been ready yet, and the first fetch of an identity provider's keys is running.
    FetchingKeys,
    /// The controller reports that this pod misses changes which the others get.
    OutOfDate,
    /// The worker is stopped or hung.
    Unresponsive,
    /// The pod is shutting down, and accepts no more connections.
    Draining,
}

// === impl Agent ===

impl Agent {
    /// Serves `/healthz`, `/readyz` and `/metrics` until `shutdown`.
    pub async fn serve_probes(&self, listener: TcpListener, shutdown: CancellationToken) {
        let router = Router::new()
            .route("/healthz", get(healthz))
            .route(
                "/readyz",
                get(|State(agent): State<Self>| async move { agent.readiness() }),
            )
            .route(
                "/metrics",
                get(|State(agent): State<Self>| async move { agent.metrics_response() }),
            )
            .with_state(self.clone());
        let connections = ConnectionLimit::new(MAX_PROBES);
        let settings = ServerSettings {
            name: "probes",
            header_timeout: PROBE_TIMEOUT,
            max_header_bytes: None,
            reuse: ConnectionReuse::OneRequest,
        };
        let handle = |stream: TcpStream, _| {
            let slot = connections.admit();
            let router = router.clone();
            let shutdown = shutdown.clone();
            async move {
                let Some(slot) = slot else { return };
                slot.run(settings.serve(stream, router, shutdown.cancelled())).await;
            }
        };
        serve::serve(listener, shutdown.clone(), handle).await;
    }

    fn metrics_response(&self) -> Response {
        const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
        match self.metrics() {
            Ok(text) => ([(header::CONTENT_TYPE, OPEN_METRICS)], text).into_response(),
            Err(error) => (
                StatusCode::INTERNAL_SERVER_ERROR,
                format!("failed to encode metrics: {error}\n"),
            )
                .into_response(),
        }
    }
}

// === impl Readiness ===

impl IntoResponse for Readiness {
    fn into_response(self) -> Response {
        let reason = match self {
            Self::Ready => return "ready\n".into_response(),
            Self::Draining => "draining: the pod is shutting down\n",
            Self::NoWorker => "not ready: no HAProxy worker is running\n",
            Self::OutOfDate => "not ready: this pod misses changes that the other pods have\n",
            Self::FetchingKeys => "not ready: waiting for the keys of an identity provider\n",
            Self::Unresponsive => "not ready: the HAProxy worker does not respond\n",
            Self::Unacknowledged => "not ready: no acknowledged configuration is active yet\n",
        };
        (StatusCode::SERVICE_UNAVAILABLE, reason).into_response()
    }
}

pub(crate) async fn healthz() -> &'static str {
    "ok\n"
}
