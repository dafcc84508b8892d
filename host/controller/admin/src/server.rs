//! The probe, debug and metrics servers. They use plain HTTP with one request per connection, and limit every resource
//! a client can hold.
//!
//! See [`Limits`]. At the connection limit, a new connection evicts the oldest, so hanging clients cannot block a
//! probe. Request bodies are not read.

use std::{future::pending, io, net::SocketAddr, sync::Arc, time::Duration};

use axum::{
    Extension, Json, Router,
    extract::{Query, State},
    http::{StatusCode, header},
    middleware::from_fn,
    response::{IntoResponse, Response},
    routing::get,
};
use haptic_http::{ConnectionReuse, ServerSettings};
use haptic_stages::{events::Correlation, telemetry::commentator::History};
use haptic_util::{ConnectionLimit, accept_until, listen};
use parking_lot::RwLock;
use prometheus_client::{encoding::text, registry::Registry};
use serde::Deserialize;
use serde_json::json;
use thiserror::Error;
use tokio::{net::TcpListener, time::timeout};
use tokio_util::sync::CancellationToken;

use crate::{DebugState, Health, HealthReport, loopback, page};

/// Maximum size of a request's headers, in bytes.
const MAX_HEADER_BYTES: usize = 16 << 10;

/// A metrics registry that accepts new metrics while it is being served.
pub type SharedRegistry = Arc<RwLock<Registry>>;

/// A source of metrics that are in no registry, as OpenMetrics text without `# EOF`.
pub type MetricsText = Arc<dyn Fn() -> Arc<str> + Send + Sync>;

/// Serves `/healthz`, `/readyz` and `/livez` to the kubelet. They are unauthenticated, so they are read-only and expose
/// no secrets.
pub struct ProbeServer(Server);

/// Serves the status page, its JSON endpoints, `/debug/events`, `/debug/vars` and `/metrics` to local
/// clients and port-forwards.
pub struct DebugServer(Server);

/// Serves only `/metrics`, for a remote Prometheus.
pub struct MetricsServer(Server);

#[derive(Debug, Error)]
pub enum ServeError {
    #[error(
        "the debug server has no authentication, and {address} is not a loopback address; use one such as \
         127.0.0.1:6060 with kubectl port-forward, or serve only the metrics on another address"
    )]
    NotLoopback { address: SocketAddr },
    #[error("cannot listen on {address}; check that the address belongs to this machine and its port is free")]
    Listen {
        address: SocketAddr,
        #[source]
        source: io::Error,
    },
}

/// Limits on the resources that clients can hold.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Maximum number of concurrent connections. Default: 64.
    pub(crate) connections: usize,
    /// Timeout for reading the request headers. Default: 5 s.
    pub(crate) head: Duration,
    /// Timeout for the whole connection, including the response. Default: 30 s.
    pub(crate) connection: Duration,
}

struct Server {
    name: &'static str,
    limits: Limits,
    listener: TcpListener,
    address: SocketAddr,
    router: Router,
}

#[derive(Clone)]
struct DebugContext {
    health: Health,
    history: History,
    debug_state: DebugState,
}

#[derive(Deserialize)]
struct EventsQuery {
    /// A correlation ID, such as `r12` as it appears in the log, or `12`.
    correlation: Option<String>,
}

#[derive(Deserialize)]
struct PluginQuery {
    plugin: String,
}

// === impl ProbeServer ===

impl ProbeServer {
    /// # Errors
    /// Returns an error if the address cannot be bound.
    pub async fn bind(address: SocketAddr, health: Health) -> Result<Self, ServeError> {
        Self::bind_with_limits(Limits::default(), address, health).await
    }

    pub(crate) async fn bind_with_limits(
        limits: Limits,
        address: SocketAddr,
        health: Health,
    ) -> Result<Self, ServeError> {
        let router = Router::new()
            .route(
                "/healthz",
                get(|State(health): State<Health>| async move { health.healthz() }),
            )
            .route(
                "/readyz",
                get(|State(health): State<Health>| async move { health.readyz() }),
            )
            .route(
                "/livez",
                get(|State(health): State<Health>| async move { health.livez() }),
            )
            .with_state(health);
        Server::bind("probes", limits, address, router).await.map(Self)
    }

    pub fn address(&self) -> SocketAddr {
        self.0.address
    }

    /// Serves until `shutdown` is cancelled.
    pub async fn run(self, shutdown: CancellationToken) {
        self.0.run(shutdown).await;
    }
}

// === impl DebugServer ===

impl DebugServer {
    /// # Errors
    /// Returns an error if the address is not a loopback address or cannot be bound.
    pub async fn bind(
        address: SocketAddr,
        health: Health,
        history: History,
        debug_state: DebugState,
        registry: SharedRegistry,
    ) -> Result<Self, ServeError> {
        if !address.ip().to_canonical().is_loopback() {
            return Err(ServeError::NotLoopback { address });
        }
        let router = Router::new()
            .route("/debug/events", get(events))
            .route("/debug/plugin-failure", get(plugin_failure))
            .route(
                "/debug/vars",
                get(|State(context): State<DebugContext>| async move { context.variables() }),
            )
            .with_state(DebugContext {
                health: health.clone(),
                history,
                debug_state: debug_state.clone(),
            })
            .merge(metrics_router(registry))
            .merge(page::router(health, debug_state.overview().clone()))
            .layer(from_fn(loopback::require_loopback));
        Server::bind("debug", Limits::default(), address, router)
            .await
            .map(Self)
    }

    /// Appends `text` to the registry's metrics.
    #[must_use]
    pub fn with_metrics(self, text: MetricsText) -> Self {
        Self(self.0.with_metrics(text))
    }

    pub fn address(&self) -> SocketAddr {
        self.0.address
    }

    /// Serves until `shutdown` is cancelled.
    pub async fn run(self, shutdown: CancellationToken) {
        self.0.run(shutdown).await;
    }
}

// === impl MetricsServer ===

impl MetricsServer {
    /// # Errors
    /// Returns an error if the address cannot be bound.
    pub async fn bind(address: SocketAddr, registry: SharedRegistry) -> Result<Self, ServeError> {
        Server::bind("metrics", Limits::default(), address, metrics_router(registry))
            .await
            .map(Self)
    }

    /// Appends `text` to the registry's metrics.
    #[must_use]
    pub fn with_metrics(self, text: MetricsText) -> Self {
        Self(self.0.with_metrics(text))
    }

    pub fn address(&self) -> SocketAddr {
        self.0.address
    }

    /// Serves until `shutdown` is cancelled.
    pub async fn run(self, shutdown: CancellationToken) {
        self.0.run(shutdown).await;
    }
}

// === impl Limits ===

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: 64,
            head: Duration::from_secs(5),
            connection: Duration::from_secs(30),
        }
    }
}

// === impl Server ===

impl Server {
    async fn bind(name: &'static str, limits: Limits, address: SocketAddr, router: Router) -> Result<Self, ServeError> {
        let failed = |source| ServeError::Listen { address, source };
        let listener = listen(address).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        Ok(Self {
            name,
            limits,
            listener,
            address,
            router,
        })
    }

    fn with_metrics(self, text: MetricsText) -> Self {
        Self {
            router: self.router.layer(Extension(text)),
            ..self
        }
    }

    async fn run(self, shutdown: CancellationToken) {
        let Self {
            name,
            limits,
            listener,
            address,
            router,
        } = self;
        tracing::info!(server = name, %address, "listening");
        let connections = ConnectionLimit::new(limits.connections);
        let settings = ServerSettings {
            name,
            header_timeout: limits.head,
            max_header_bytes: Some(MAX_HEADER_BYTES),
            reuse: ConnectionReuse::OneRequest,
        };
        let handle = |stream, _| {
            let slot = connections.admit();
            let router = router.clone();
            async move {
                let Some(slot) = slot else { return };
                let _ = timeout(limits.connection, slot.run(settings.serve(stream, router, pending()))).await;
            }
        };
        accept_until(listener, shutdown.cancelled(), handle).await.abort_all();
    }
}

// === impl HealthReport ===

impl IntoResponse for HealthReport {
    fn into_response(self) -> Response {
        let status = if self.ok {
            StatusCode::OK
        } else {
            StatusCode::SERVICE_UNAVAILABLE
        };
        (status, Json(self)).into_response()
    }
}

// === impl DebugContext ===

impl DebugContext {
    /// Returns the debug variables. Before Stage 8, they contain only the startup progress.
    fn variables(&self) -> Response {
        let HealthReport { stage, iterations, .. } = self.health.healthz();
        let mut variables = self.debug_state.values();
        variables.insert("stage".to_owned(), json!(stage));
        variables.insert("iterations".to_owned(), json!(iterations));
        Json(variables).into_response()
    }
}

async fn events(State(context): State<DebugContext>, Query(query): Query<EventsQuery>) -> Response {
    let mut events = context.history.entries();
    if let Some(wanted) = query.correlation {
        let Ok(number) = wanted.trim_start_matches('r').parse() else {
            let message = format!("`{wanted}` is not a correlation ID; use the form shown in the log, such as r12\n");
            return (StatusCode::BAD_REQUEST, message).into_response();
        };
        events.retain(|event| event.correlation == Correlation(number));
    }
    Json(json!({ "events": events })).into_response()
}

async fn plugin_failure(State(context): State<DebugContext>, Query(query): Query<PluginQuery>) -> Response {
    let overview = context.debug_state.overview().clone();
    match tokio::task::spawn_blocking(move || overview.failed_call(&query.plugin)).await {
        Ok(Some(case)) => Json(case).into_response(),
        Ok(None) => (
            StatusCode::NOT_FOUND,
            "no call of this plugin has failed in this process\n",
        )
            .into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

fn metrics_router(registry: SharedRegistry) -> Router {
    Router::new().route("/metrics", get(metrics)).with_state(registry)
}

async fn metrics(State(registry): State<SharedRegistry>, appended: Option<Extension<MetricsText>>) -> Response {
    const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    let encode = move || -> Result<String, std::fmt::Error> {
        let mut encoded = String::new();
        text::encode_registry(&mut encoded, &registry.read())?;
        if let Some(Extension(appended)) = appended {
            encoded.push_str(&appended());
        }
        text::encode_eof(&mut encoded)?;
        Ok(encoded)
    };

    // A collector may read a whole render.
    let result = tokio::task::spawn_blocking(encode).await;
    match result.unwrap_or(Err(std::fmt::Error)) {
        Ok(encoded) => ([(header::CONTENT_TYPE, OPEN_METRICS)], encoded).into_response(),
        Err(error) => (
            StatusCode::INTERNAL_SERVER_ERROR,
            format!("failed to encode the metrics: {error}\n"),
        )
            .into_response(),
    }
}
