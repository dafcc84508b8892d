//! The agent's API listeners: a Unix socket, mTLS, and optionally plain loopback. All serve the same API. Probes have a
//! separate listener.
//!
//! A handshake times out after [`HANDSHAKE_TIMEOUT`] and a request head after [`IDLE_LIMIT`]. Each API listener accepts
//! up to [`MAX_CONNECTIONS`] connections. Unauthenticated clients can only displace each other; see
//! [`ConnectionLimit`].

mod certificates;
mod log_limiter;
mod probe;

use std::{
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use axum::Router;
use haptic_agent_api::IDLE_LIMIT;
use haptic_http::{ConnectionReuse, ServerSettings};
use haptic_util::{ConnectionLimit, Listener, accept_until};
use thiserror::Error;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::{TcpListener, TcpStream, UnixListener},
    sync::Semaphore,
    time::timeout,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use crate::{Agent, serve::log_limiter::LogRateLimiter};

pub use certificates::{RefreshOutcome, ServerCertificates, TlsFiles};
pub use haptic_agent_api::tls::TlsFilesError;
pub use probe::Readiness;
pub(crate) use probe::healthz;

/// Maximum number of connections per API listener. Additional connections are closed.
pub const MAX_CONNECTIONS: usize = 64;
/// Timeout for a client's TLS handshake.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of concurrent TLS handshakes. An additional one displaces the oldest.
const MAX_HANDSHAKES: usize = 128;
/// Time that a rejected client has to read the TLS alert.
const LINGER: Duration = Duration::from_secs(1);
/// Maximum number of bytes to read and discard from a rejected client.
const LINGER_BYTES: u64 = 1 << 20;

/// An error opening a listener.
#[derive(Debug, Error)]
pub enum ServeError {
    /// Without TLS, anyone who can reach the address could write the configuration.
    #[error("{address} is not a loopback address and requires TLS; specify the certificate files")]
    NotLoopback { address: SocketAddr },
    #[error("could not listen on {path}; check that its directory exists and is writable")]
    Socket {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("could not read the address of a listener")]
    Listener(#[source] io::Error),
}

/// The state shared by all connections of one listener.
#[derive(Clone)]
struct Service {
    router: Router,
    shutdown: CancellationToken,
    permits: Arc<Semaphore>,
}

// === impl Agent ===

impl Agent {
    /// Serves the API on a Unix socket until `shutdown`, then finishes in-flight requests. Replaces a stale socket
    /// file. Only the owner can access the new socket.
    pub async fn serve_unix(&self, socket: &Path, shutdown: CancellationToken) -> Result<(), ServeError> {
        let failed = |source| ServeError::Socket {
            path: socket.to_owned(),
            source,
        };
        let listener = bind_owner_only(socket).map_err(failed)?;
        let service = Service::new(self.router(), shutdown);
        serve(listener, service.shutdown.clone(), |stream, _| {
            service.clone().run(stream)
        })
        .await;
        let _ = std::fs::remove_file(socket);
        Ok(())
    }

    /// Serves the API over mTLS until `shutdown`, then finishes in-flight requests. Reloads `certificates` when their
    /// files change, and closes the connections of clients that the new files do not trust.
    pub async fn serve_tls(
        &self,
        listener: TcpListener,
        certificates: &ServerCertificates,
        shutdown: CancellationToken,
    ) {
        let service = Service::new(self.router(), shutdown.clone());
        let handshakes = ConnectionLimit::new(MAX_HANDSHAKES);
        let log_limiter = Arc::new(LogRateLimiter::default());
        let handle = |stream: TcpStream, peer: String| {
            let service = service.clone();
            let pending = handshakes.admit();
            let log_limiter = log_limiter.clone();
            let trust = certificates.client_trust();
            let acceptor = TlsAcceptor::from(certificates.current());
            async move {
                let Some(pending) = pending else { return };
                let authenticated = tokio::select! {
                    authenticated = handshake(acceptor, stream, &peer, &log_limiter) => authenticated,
                    () = pending.evicted() => {
                        debug!(%peer, "dropped the oldest pending TLS handshake to admit a new client");
                        None
                    }
                    () = service.shutdown.cancelled() => None,
                };
                drop(pending);
                let Some(stream) = authenticated else { return };

                // A graceful close would let a revoked client keep a request open, and complete it later.
                let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
                tokio::select! {
                    biased;
                    () = trust.revoked(&chain) => info!(%peer, "closed a connection whose certificate is no longer trusted"),
                    () = service.run(stream) => {}
                }
            }
        };
        tokio::join!(
            serve(listener, shutdown.clone(), handle),
            certificates.reload_on_change(&shutdown)
        );
    }

    /// Serves the API without TLS on a loopback address. Intended for development, and only used when explicitly
    /// enabled.
    pub async fn serve_loopback(&self, listener: TcpListener, shutdown: CancellationToken) -> Result<(), ServeError> {
        let address = listener.local_addr().map_err(ServeError::Listener)?;
        if !address.ip().is_loopback() {
            return Err(ServeError::NotLoopback { address });
        }
        let service = Service::new(self.router(), shutdown);
        serve(listener, service.shutdown.clone(), |stream, _| {
            service.clone().run(stream)
        })
        .await;
        Ok(())
    }
}

// === impl Service ===

impl Service {
    fn new(router: Router, shutdown: CancellationToken) -> Self {
        Self {
            router,
            shutdown,
            permits: Arc::new(Semaphore::new(MAX_CONNECTIONS)),
        }
    }

    async fn run<S: AsyncRead + AsyncWrite + Send + Unpin + 'static>(self, stream: S) {
        let Ok(_permit) = self.permits.try_acquire() else {
            warn!(
                limit = MAX_CONNECTIONS,
                "connection limit reached; closing new connection"
            );
            return;
        };
        let settings = ServerSettings {
            name: "api",
            header_timeout: IDLE_LIMIT,
            max_header_bytes: None,
            reuse: ConnectionReuse::KeepAlive,
        };
        settings.serve(stream, self.router, self.shutdown.cancelled()).await;
    }
}

/// Accepts connections until `shutdown`, then waits for the open ones to finish. Dropping the future closes them.
async fn serve<D: Listener, F: Future<Output = ()> + Send + 'static>(
    listener: D,
    shutdown: CancellationToken,
    handle: impl Fn(D::Stream, String) -> F,
) {
    let mut connections = accept_until(listener, shutdown.cancelled(), handle).await;
    while connections.join_next().await.is_some() {}
}

/// Performs the TLS handshake. Returns `None` if the client disconnects, times out or fails authentication.
async fn handshake(
    acceptor: TlsAcceptor,
    stream: TcpStream,
    peer: &str,
    log_limiter: &LogRateLimiter,
) -> Option<TlsStream<TcpStream>> {
    match timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream).into_fallible()).await {
        Ok(Ok(stream)) => Some(stream),
        Ok(Err((error, stream))) => {
            let reason = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
            if reason.is_some() {
                if let Some(suppressed) = log_limiter.next() {
                    warn!(
                        %peer, %error, suppressed,
                        "rejected a TLS client; check its certificate and the client CA file"
                    );
                }
                linger(stream).await;
            } else {
                debug!(%peer, %error, "client disconnected during the TLS handshake");
            }
            None
        }
        Err(_) => {
            debug!(%peer, limit = ?HANDSHAKE_TIMEOUT, "TLS handshake timed out");
            None
        }
    }
}

/// Drains the stream before closing it. Closing with unread data would reset the connection and discard the TLS alert.
async fn linger(mut stream: TcpStream) {
    let reading = async {
        stream.shutdown().await?;
        tokio::io::copy(&mut stream.take(LINGER_BYTES), &mut tokio::io::sink()).await
    };
    let _ = timeout(LINGER, reading).await;
}

/// Binds to a temporary path and renames it, so that no client can connect before the permissions are set.
pub(crate) fn bind_owner_only(socket: &Path) -> io::Result<UnixListener> {
    use std::os::unix::fs::PermissionsExt as _;
    let mut temporary = socket.as_os_str().to_owned();
    temporary.push(".new");
    let temporary = PathBuf::from(temporary);
    match std::fs::remove_file(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = UnixListener::bind(&temporary)?;
    std::fs::set_permissions(&temporary, std::fs::Permissions::from_mode(0o600))?;
    std::fs::rename(&temporary, socket)?;
    Ok(listener)
}
