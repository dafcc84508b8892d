//! A protocol v1 server that exposes a validator plugin on a Unix socket.
//!
//! [`Socket`] takes exclusive ownership of a path, and [`serve()`] handles requests on it until cancelled. The caller,
//! `haptic plugin serve`, loads the plugin and handles signals.
//!
//! Each connection handles one request at a time while later ones wait in the kernel. This keeps responses in order and
//! limits memory to one frame per connection. [`Timeouts`] limits how long a client can hold a connection.

mod connection;
mod service;
mod socket;
mod stats;

use std::{num::NonZero, sync::Arc, time::Duration};

use tokio::{
    net::{UnixListener, UnixStream},
    sync::{Semaphore, watch},
    task::JoinSet,
    time::sleep,
};
use tokio_util::sync::CancellationToken;

use self::{connection::ClientConnection, stats::Stats};
pub use self::{
    service::{Clock, Service},
    socket::{Socket, SocketError},
};

/// Maximum number of concurrent connections. One more is accepted and waits for a free slot, and the rest wait in the
/// kernel's backlog.
pub const MAX_CONNECTIONS: usize = 32;

/// Delay after a failed `accept`, e.g. when the process is out of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// Timeouts for client connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// Maximum time between requests. Drops to one second while another client waits for a slot, because protocol v1
    /// clients reconnect automatically.
    pub idle: Duration,
    /// Maximum time to receive a whole request, and to send a response.
    pub transfer: Duration,
}

/// State shared by all connections.
struct ServerState {
    service: Service,
    timeouts: Timeouts,
    /// Limits concurrent requests. Each one occupies a blocking thread.
    in_flight: Arc<Semaphore>,
    /// True while all slots are in use and a client is waiting.
    at_capacity: watch::Receiver<bool>,
    stop: CancellationToken,
    stats: Stats,
}

/// Serves up to `workers` requests concurrently until `stop` is cancelled.
///
/// On shutdown, removes the socket file immediately, completes fully received requests, closes all other connections
/// and logs statistics.
pub async fn serve(
    socket: Socket,
    service: Service,
    timeouts: Timeouts,
    workers: NonZero<usize>,
    stop: CancellationToken,
) -> Result<(), SocketError> {
    let (listener, socket) = socket.listen()?;
    let (at_capacity_tx, at_capacity) = watch::channel(false);
    let in_flight = Arc::new(Semaphore::new(workers.get()));
    let shared = Arc::new(ServerState {
        service,
        timeouts,
        in_flight,
        at_capacity,
        stop,
        stats: Stats::default(),
    });
    let mut connections = JoinSet::new();
    accept(&listener, &shared, &at_capacity_tx, &mut connections).await;
    drop(listener);
    drop(socket);
    while let Some(ended) = connections.join_next().await {
        log_task_error(ended);
    }
    shared.stats.log();
    Ok(())
}

async fn accept(
    listener: &UnixListener,
    shared: &Arc<ServerState>,
    at_capacity_tx: &watch::Sender<bool>,
    connections: &mut JoinSet<()>,
) {
    let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    loop {
        let stream = tokio::select! {
            biased;
            () = shared.stop.cancelled() => return,
            Some(ended) = connections.join_next() => {
                log_task_error(ended);
                continue;
            }
            accepted = accept_next(listener) => accepted,
        };
        let slot = if let Ok(slot) = Arc::clone(&slots).try_acquire_owned() {
            slot
        } else {
            at_capacity_tx.send_replace(true);
            let slot = tokio::select! {
                () = shared.stop.cancelled() => return,
                slot = Arc::clone(&slots).acquire_owned() => slot.expect("the semaphore is never closed"),
            };
            at_capacity_tx.send_replace(false);
            slot
        };
        let connection = ClientConnection::new(stream, Arc::clone(shared));
        connections.spawn(async move {
            connection.run().await;
            drop(slot);
        });
    }
}

/// Accepts the next connection, retrying on errors.
async fn accept_next(listener: &UnixListener) -> UnixStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            Err(error) => {
                tracing::warn!(%error, "failed to accept a connection; retrying");
                sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

fn log_task_error(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "connection task failed");
    }
}

// === impl Timeouts ===

impl Default for Timeouts {
    /// Allows one minute between requests and ten seconds per transfer.
    fn default() -> Self {
        Self {
            idle: Duration::from_mins(1),
            transfer: Duration::from_secs(10),
        }
    }
}
