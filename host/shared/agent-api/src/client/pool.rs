//! A connection pool for one agent.
//!
//! The pool of `hyper-util` is not used, because the client must close its connections on certificate rotation, and
//! must know whether a request was sent.

use std::{future::poll_fn, io, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use bytes::Bytes;
use http_body_util::Full;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rustls::AlertDescription;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpStream, UnixStream},
    sync::{Semaphore, SemaphorePermit},
    task::JoinHandle,
    time::{Instant, timeout},
};
use tokio_rustls::TlsConnector;

use crate::{
    client::{AgentAddress, ClientError, HandshakeError, error::alert_in},
    tls::{ActiveClientConfig, ClientIdentity, NotAfter},
};

/// Maximum number of concurrent requests. Additional ones wait.
const MAX_CONNECTIONS: usize = 4;
/// Time for which an idle connection is kept. It is shorter than the agent's idle timeout ([`IDLE_LIMIT`]), so that no
/// request is sent on a connection that the agent is about to close.
///
/// [`IDLE_LIMIT`]: crate::IDLE_LIMIT
const MAX_IDLE: Duration = Duration::from_secs(20);

/// The transport used to reach the agent.
#[derive(Debug)]
pub(super) enum Transport {
    Unix(PathBuf),
    Tls(SocketAddr, Arc<ClientIdentity>),
}

#[derive(Debug)]
pub(super) struct Pool {
    transport: Transport,
    connect_timeout: Duration,
    idle: Mutex<Vec<PooledConnection>>,
    permits: Semaphore,
}

/// One HTTP connection. Dropping it closes it, so an abandoned response is never read by a later request.
#[derive(Debug)]
pub(super) struct PooledConnection {
    pub(super) sender: SendRequest<Full<Bytes>>,
    /// The task that drives the connection until it closes.
    driver: JoinHandle<Result<(), hyper::Error>>,
    /// The generation of the credentials used for this connection.
    generation: u64,
    own_expiry: Option<NotAfter>,
    /// Whether the agent has responded on this connection, which shows that it accepted the client certificate.
    has_responded: bool,
    idle_since: Instant,
}

/// Whether a connection is new, or is reused and may have been closed in the meantime.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectionAge {
    Fresh,
    Reused,
}

// === impl Pool ===

impl Pool {
    pub(super) fn new(transport: Transport, connect_timeout: Duration) -> Self {
        Self {
            transport,
            connect_timeout,
            idle: Mutex::default(),
            permits: Semaphore::new(MAX_CONNECTIONS),
        }
    }

    pub(super) fn address(&self) -> AgentAddress {
        match &self.transport {
            Transport::Unix(socket) => AgentAddress::Unix(socket.clone()),
            Transport::Tls(address, _) => AgentAddress::Tls(*address),
        }
    }

    /// Acquires a permit, which the caller holds for one request.
    pub(super) async fn acquire(&self) -> SemaphorePermit<'_> {
        self.permits.acquire().await.expect("the semaphore is never closed")
    }

    /// Returns an idle connection that is still open, or a new one.
    pub(super) async fn take(&self) -> Result<(PooledConnection, ConnectionAge), ClientError> {
        while let Some(mut conn) = self.pop() {
            if poll_fn(|cx| conn.sender.poll_ready(cx)).await.is_ok() {
                return Ok((conn, ConnectionAge::Reused));
            }
        }
        Ok((self.connect().await?, ConnectionAge::Fresh))
    }

    /// Returns a connection to the pool after its response has been read completely.
    pub(super) fn put(&self, mut conn: PooledConnection) {
        conn.idle_since = Instant::now();
        conn.has_responded = true;
        let mut idle = self.idle.lock();
        if conn.generation == self.generation() && idle.len() < MAX_CONNECTIONS {
            idle.push(conn);
        }
    }

    fn pop(&self) -> Option<PooledConnection> {
        let generation = self.generation();
        let mut idle = self.idle.lock();
        idle.retain(|conn| {
            conn.generation == generation && conn.idle_since.elapsed() < MAX_IDLE && !conn.sender.is_closed()
        });
        idle.pop()
    }

    fn generation(&self) -> u64 {
        match &self.transport {
            Transport::Unix(_) => 0,
            Transport::Tls(_, identity) => identity.current().generation,
        }
    }

    pub(super) async fn connect(&self) -> Result<PooledConnection, ClientError> {
        let expired = |_| {
            let message = format!("connection timed out after {:?}", self.connect_timeout);
            self.unreachable(io::Error::new(io::ErrorKind::TimedOut, message))
        };
        timeout(self.connect_timeout, self.dial()).await.map_err(expired)?
    }

    async fn dial(&self) -> Result<PooledConnection, ClientError> {
        match &self.transport {
            Transport::Tls(address, identity) => loop {
                let current = identity.current();
                let generation = current.generation;
                match self.dial_as(*address, identity, current).await {
                    // The credentials were rotated during the handshake. Retry, because the peer may be valid only for
                    // the new ones.
                    Err(ClientError::Handshake { .. }) if identity.current().generation != generation => {}
                    dialled => return dialled,
                }
            },
            Transport::Unix(socket) => {
                let stream = UnixStream::connect(socket)
                    .await
                    .map_err(|error| self.unreachable(error))?;
                self.start_http(stream, 0, None).await
            }
        }
    }

    async fn dial_as(
        &self,
        address: SocketAddr,
        identity: &ClientIdentity,
        current: ActiveClientConfig,
    ) -> Result<PooledConnection, ClientError> {
        let stream = TcpStream::connect(address)
            .await
            .map_err(|error| self.unreachable(error))?;
        // An apply is one write and one response, so Nagle's algorithm would only add latency.
        stream.set_nodelay(true).map_err(|error| self.unreachable(error))?;
        let connector = TlsConnector::from(current.config);
        let stream = connector.connect(identity.agent_name().server_name(), stream).await;
        let stream = stream.map_err(|error| match HandshakeError::classify(error, current.not_after) {
            Ok(source) => ClientError::Handshake {
                agent: self.address(),
                source,
            },
            Err(error) => self.unreachable(error),
        })?;
        self.start_http(stream, current.generation, Some(current.not_after))
            .await
    }

    async fn start_http<S>(
        &self,
        stream: S,
        generation: u64,
        own_expiry: Option<NotAfter>,
    ) -> Result<PooledConnection, ClientError>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let result = handshake(TokioIo::new(stream)).await;
        let (sender, connection) = result.map_err(|source| ClientError::Exchange {
            request: "the HTTP handshake".to_owned(),
            agent: self.address(),
            source,
        })?;
        let driver = tokio::spawn(connection);
        Ok(PooledConnection {
            sender,
            driver,
            generation,
            own_expiry,
            has_responded: false,
            idle_since: Instant::now(),
        })
    }

    fn unreachable(&self, source: io::Error) -> ClientError {
        ClientError::Connect {
            agent: self.address(),
            source,
        }
    }
}

// === impl PooledConnection ===

impl PooledConnection {
    /// Returns the handshake error if the agent closed this connection because it rejected the client certificate. With
    /// TLS 1.3, a client learns this only when it reads the first response, and its own write may fail first.
    pub(super) async fn rejection(mut self, failure: &hyper::Error) -> Option<HandshakeError> {
        let own_expiry = self.own_expiry.filter(|_| !self.has_responded)?;
        let alert = match alert_in(failure) {
            Some(alert) => Some(alert),
            None => self.closing_alert().await,
        };
        alert.map(|alert| HandshakeError::from_alert(alert, own_expiry))
    }

    async fn closing_alert(&mut self) -> Option<AlertDescription> {
        let result = timeout(Duration::from_secs(1), &mut self.driver).await.ok()?;
        alert_in(&result.ok()?.err()?)
    }
}

impl Drop for PooledConnection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}
