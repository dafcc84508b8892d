//! The accept loop of a server.

use std::{io, pin::pin, time::Duration};

use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream, UnixListener, UnixStream},
    task::JoinSet,
};
use tracing::{debug, warn};

/// Backoff after a failed `accept`, which gives file descriptors time to become available.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// A source of incoming connections.
pub trait Listener: Send + Sync + 'static {
    type Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static;

    /// Accepts a connection and returns it with a description of the peer.
    fn accept(&self) -> impl Future<Output = io::Result<(Self::Stream, String)>> + Send;
}

/// Runs `handle` in a new task for every connection. When `stop` completes, closes the listener, so that new clients
/// fail immediately instead of waiting in the backlog.
///
/// Returns the tasks of the open connections. Dropping them, or this future, closes the connections.
pub async fn accept_until<L: Listener, F: Future<Output = ()> + Send + 'static>(
    listener: L,
    stop: impl Future<Output = ()>,
    handle: impl Fn(L::Stream, String) -> F,
) -> JoinSet<()> {
    let mut stop = pin!(stop);
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            biased;
            () = &mut stop => return connections,
            Some(_) = connections.join_next() => continue,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, peer)) => {
                connections.spawn(handle(stream, peer));
            }
            Err(error) if is_connection_error(&error) => debug!(%error, "connection closed before it was accepted"),
            Err(error) => {
                warn!(%error, "failed to accept a connection; if file descriptors are exhausted, raise the limit");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

fn is_connection_error(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, InvalidInput, NotConnected};
    matches!(
        error.kind(),
        ConnectionAborted | ConnectionRefused | ConnectionReset | InvalidInput | NotConnected
    )
}

// === impl UnixListener ===

impl Listener for UnixListener {
    type Stream = UnixStream;

    async fn accept(&self) -> io::Result<(UnixStream, String)> {
        let (stream, _) = UnixListener::accept(self).await?;
        Ok((stream, "unix".to_owned()))
    }
}

// === impl TcpListener ===

impl Listener for TcpListener {
    type Stream = TcpStream;

    async fn accept(&self) -> io::Result<(TcpStream, String)> {
        let (stream, mut peer) = TcpListener::accept(self).await?;
        stream.set_nodelay(true)?;
        // A dual-stack listener reports an IPv4 client as `::ffff:a.b.c.d`.
        peer.set_ip(peer.ip().to_canonical());
        Ok((stream, peer.to_string()))
    }
}
