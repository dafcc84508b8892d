//! Receives the bodies that plugins read and that do not fit into HAProxy's buffer.
//!
//! HAProxy forwards such a request here before any of its checks. The agent reads the body, passes it to the request host,
//! and sends the unchanged request back to HAProxy, where the route's policy then runs. The host cannot do this itself,
//! because its sandbox has no Unix sockets.
//!
//! ```text
//! client ─▶ HAProxy ─▶ agent ─▶ HAProxy ─▶ backend
//!                        │         │ checks
//!                        └─ body ─▶ request host
//! ```

mod request;

use std::{
    collections::BTreeMap,
    future::pending,
    io,
    os::{linux::net::SocketAddrExt as _, unix::net::SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use haptic_haproxy::process::UPLOAD_SOCKET_NAME;
use haptic_request_api::{
    FairBudget,
    control::{UPLOAD_MARKER, Upload},
};
use haptic_util::accept_until;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, copy, copy_buf, sink},
    net::UnixStream,
    sync::oneshot,
    task::JoinSet,
    time::{Instant, timeout},
};
use tracing::debug;

use self::request::{BufferedRequest, CONNECTION_BYTES, UploadError};
use crate::serve::bind_owner_only;

/// The size of all bodies together. One namespace can have at most half of it.
const BUDGET_BYTES: usize = 48 << 20;
const UPLOAD_TIMEOUT: Duration = Duration::from_mins(1);
/// The timeout for the request host to take a body, and for HAProxy to accept the connection.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);
/// The time after which the request host drops a body that no check has taken.
const CHECK_TIMEOUT: Duration = Duration::from_mins(2);
/// The time for which the rest of a body is discarded after the response. HAProxy could lose the response otherwise.
const LINGER: Duration = Duration::from_secs(2);
/// HAProxy pads the name of an abstract socket with zeros.
const ABSTRACT_NAME_BYTES: usize = 107;

pub(super) struct UploadServer {
    host_socket: PathBuf,
    budget: Arc<FairBudget>,
    /// The number of uploads by their start, until their checks have run.
    pending: Mutex<BTreeMap<Instant, usize>>,
    listener: Mutex<JoinSet<()>>,
}

/// An entry of [`UploadServer::pending`].
struct PendingUpload<'a>(&'a UploadServer, Instant);

// === impl UploadServer ===

impl UploadServer {
    pub(super) fn new(host_socket: &Path) -> Arc<Self> {
        let pending = Mutex::default();
        let listener = Mutex::default();
        Arc::new(Self {
            host_socket: host_socket.to_owned(),
            budget: FairBudget::new(BUDGET_BYTES),
            pending,
            listener,
        })
    }

    /// Ensures that the socket exists.
    pub(super) fn listen(self: &Arc<Self>) -> io::Result<()> {
        let socket = self.host_socket.with_file_name(UPLOAD_SOCKET_NAME);
        let mut task = self.listener.lock();
        if task.is_empty() || !socket.exists() {
            let listener = bind_owner_only(&socket)?;
            let server = Arc::downgrade(self);
            let serve = move |stream, _| {
                let server = server.upgrade();
                async move {
                    if let Some(server) = server {
                        server.serve(stream).await;
                    }
                }
            };
            *task = JoinSet::new();
            task.spawn(async move { drop(accept_until(listener, pending(), serve).await) });
        }
        Ok(())
    }

    /// Returns the start of the oldest upload whose checks have not run yet.
    pub(super) fn oldest(&self) -> Option<Instant> {
        self.pending.lock().keys().next().copied()
    }

    async fn serve(&self, stream: UnixStream) {
        let mut client = BufReader::new(stream);
        if let Err(error) = self.relay(&mut client).await {
            debug!(%error, "could not relay a request with a large body");
            if let Some(status) = error.status() {
                let response = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
                // HAProxy may have closed the connection.
                let _ = client.write_all(response.as_bytes()).await;
            }
        }
        if client.shutdown().await.is_ok() {
            let _ = timeout(LINGER, copy_buf(&mut client, &mut sink())).await;
        }
    }

    async fn relay(&self, client: &mut BufReader<UnixStream>) -> Result<(), UploadError> {
        let upload = PendingUpload::new(self);
        let request = timeout(UPLOAD_TIMEOUT, BufferedRequest::read(client, &self.budget)).await;
        let mut request = request.map_err(|_| UploadError::Timeout)??;
        let connecting = async {
            Ok((
                self.pass_to_host(&request).await?,
                connect(&request.return_socket).await?,
            ))
        };
        let connected: io::Result<_> = timeout(HANDOVER_TIMEOUT, connecting)
            .await
            .unwrap_or_else(|error| Err(error.into()));
        let (mut host, mut haproxy) = connected.map_err(UploadError::Handover)?;

        let (mut from_client, mut to_client) = tokio::io::split(client);
        let (from_haproxy, mut to_haproxy) = haproxy.split();
        let mut from_haproxy = BufReader::new(from_haproxy);
        // Dropping a sender signals its event.
        let (response_started_tx, response_started_rx) = oneshot::channel::<()>();
        let (write_finished_tx, write_finished_rx) = oneshot::channel::<()>();
        let mut memory = std::mem::replace(&mut request.memory, self.budget.reserve(""));
        let send = async {
            // HAProxy may respond without reading the body.
            let is_sent = request.write(&mut to_haproxy).await.is_ok();
            drop(write_finished_tx);
            if is_sent && copy(&mut from_client, &mut to_haproxy).await.is_ok() {
                let _ = to_haproxy.shutdown().await;
            }
        };
        let release = async {
            // The host closes its connection when it takes the body. If no check takes it, the response ends the wait.
            tokio::select! {
                _ = timeout(CHECK_TIMEOUT, host.read_u8()) => {}
                _ = response_started_rx => {}
            }
            drop((host, upload));
            let _ = write_finished_rx.await;
            memory.resize(CONNECTION_BYTES);
        };
        let send_and_release = async {
            tokio::join!(send, release);
            pending().await
        };
        let respond = async {
            from_haproxy.fill_buf().await?;
            drop(response_started_tx);
            copy_buf(&mut from_haproxy, &mut to_client).await.map(drop)
        };
        tokio::select! {
            result = respond => Ok(result?),
            result = send_and_release => result,
        }
    }

    async fn pass_to_host(&self, request: &BufferedRequest) -> io::Result<UnixStream> {
        let upload = Upload {
            ticket: request.ticket.clone(),
            bytes: request.body.len(),
            is_complete: request.is_complete,
        };
        let mut host = UnixStream::connect(&self.host_socket).await?;
        host.write_all(&[&UPLOAD_MARKER[..], &serde_json::to_vec(&upload)?, b"\n"].concat())
            .await?;
        host.write_all(&request.body).await?;
        host.read_u8().await?;
        Ok(host)
    }
}

async fn connect(abstract_name: &str) -> io::Result<UnixStream> {
    let mut name = abstract_name.as_bytes().to_vec();
    name.resize(ABSTRACT_NAME_BYTES, 0);
    UnixStream::connect_addr(&SocketAddr::from_abstract_name(name)?.into()).await
}

// === impl PendingUpload ===

impl<'a> PendingUpload<'a> {
    fn new(server: &'a UploadServer) -> Self {
        let now = Instant::now();
        *server.pending.lock().entry(now).or_default() += 1;
        Self(server, now)
    }
}

impl Drop for PendingUpload<'_> {
    fn drop(&mut self) {
        let mut pending = self.0.pending.lock();
        if let Some(count) = pending.remove(&self.1).filter(|count| *count > 1) {
            pending.insert(self.1, count - 1);
        }
    }
}
