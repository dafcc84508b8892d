//! The webhook's HTTPS server: HTTP/1.1 over TLS 1.2 or 1.3, without client certificates, with a limit on every
//! resource.
//!
//! At [`MAX_CONNECTIONS`], a new connection evicts the oldest idle one. A handshake must finish within
//! [`HANDSHAKE_TIMEOUT`]. [`IDLE_TIMEOUT`] exceeds the API server's idle timeout of 90 s, so that the client closes
//! first and never sends a request on a closing connection.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use axum::{
    Router,
    extract::{Request, State},
    http::{HeaderValue, header::CONNECTION},
    middleware::{Next, map_response_with_state},
    response::Response,
};
use haptic_admin::ServeError;
use haptic_http::{ConnectionReuse, ServerSettings};
use haptic_util::{ConnectionLimit, ConnectionSlot, accept_until, listen};
use tokio::{
    net::{TcpListener, TcpStream},
    time::{sleep, timeout},
};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::cluster::webhook::certificate::WebhookCertificate;

const MAX_CONNECTIONS: usize = 512;
/// Timeout for the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
const IDLE_TIMEOUT: Duration = Duration::from_mins(2);
/// How long new requests are still accepted after shutdown starts, because API servers learn of it with a delay.
const LINGER: Duration = Duration::from_secs(5);
/// How long to wait for in-flight requests after that.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a request's headers, in bytes.
const MAX_HEADER_BYTES: usize = 32 << 10;

pub(super) struct Server {
    listener: TcpListener,
    address: SocketAddr,
    certificate: WebhookCertificate,
    router: Router,
}

// === impl Server ===

impl Server {
    pub(super) async fn bind(
        address: SocketAddr,
        certificate: WebhookCertificate,
        router: Router,
    ) -> Result<Self, ServeError> {
        let failed = |source| ServeError::Listen { address, source };
        let listener = listen(address).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        Ok(Self {
            listener,
            address,
            certificate,
            router,
        })
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves until `shutdown` is cancelled, then lingers and drains.
    pub(super) async fn run(self, shutdown: CancellationToken) {
        let Self {
            listener,
            address,
            certificate,
            router,
        } = self;
        tracing::info!(%address, "admission webhook listening");
        let router = router.layer(map_response_with_state(shutdown.clone(), close_during_shutdown));
        let closed = CancellationToken::new();
        let limit = ConnectionLimit::new(MAX_CONNECTIONS);
        let handle = |stream, _| {
            // Without a certificate, close the connection so that the client fails fast.
            let admitted = certificate
                .acceptor()
                .map(|acceptor| (acceptor, limit.admit().map(Arc::new)));
            let router = router.clone();
            let closed = closed.clone();
            async move {
                let Some((acceptor, slot)) = admitted else { return };
                let Some(slot) = slot else {
                    tracing::warn!(
                        limit = MAX_CONNECTIONS,
                        "webhook connection limit reached; closing the new connection"
                    );
                    return;
                };
                slot.run(serve_connection(stream, acceptor, router, slot.clone(), closed))
                    .await;
            }
        };
        let stop = async {
            shutdown.cancelled().await;
            sleep(LINGER).await;
            closed.cancel();
        };
        let (mut connections, ()) = tokio::join!(accept_until(listener, stop, handle), certificate.watch(&closed));
        let _ = timeout(DRAIN_TIMEOUT, async {
            while connections.join_next().await.is_some() {}
        })
        .await;
    }
}

/// Makes an API server reconnect, which takes it to another replica. It would otherwise keep using its connection
/// until [`LINGER`] ends, and it denies a write whose review it has sent on a closing connection.
async fn close_during_shutdown(State(shutdown): State<CancellationToken>, mut response: Response) -> Response {
    if shutdown.is_cancelled() {
        response
            .headers_mut()
            .insert(CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

/// Serves one connection.
async fn serve_connection(
    stream: TcpStream,
    acceptor: TlsAcceptor,
    router: Router,
    slot: Arc<ConnectionSlot>,
    closed: CancellationToken,
) {
    let stream = match timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => return tracing::debug!(%error, "webhook TLS handshake failed"),
        Err(_) => return tracing::debug!("webhook TLS handshake timed out"),
    };
    let router = router.layer(axum::middleware::from_fn(move |request: Request, next: Next| {
        let slot = slot.clone();
        async move { slot.busy(next.run(request)).await }
    }));
    let settings = ServerSettings {
        name: "webhook",
        header_timeout: IDLE_TIMEOUT,
        max_header_bytes: Some(MAX_HEADER_BYTES),
        reuse: ConnectionReuse::KeepAlive,
    };
    settings.serve(stream, router, closed.cancelled()).await;
}

#[cfg(test)]
mod tests;
