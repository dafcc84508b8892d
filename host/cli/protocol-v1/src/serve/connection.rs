//! Handling of one client connection.

use std::{io, sync::Arc, time::Duration};

use bytes::Bytes;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixStream,
    task,
    time::{Instant, sleep_until, timeout},
};

use crate::{
    Frames, MAX_FRAME_BYTES, RequestError,
    serve::{ServerState, service::EncodedResponse},
};

/// Idle time after which a connection is closed in favor of a waiting client.
const EVICT_IDLE_AFTER: Duration = Duration::from_secs(1);

/// Maximum input to discard after an invalid request, so that the client can finish writing and read the response.
const MAX_DISCARDED_BYTES: usize = 2 * MAX_FRAME_BYTES;

pub(super) struct ClientConnection {
    stream: UnixStream,
    frames: Frames,
    shared: Arc<ServerState>,
}

/// The next event on a connection.
enum ConnectionEvent {
    Body(Bytes),
    Rejected(RequestError),
    CloseReason(CloseReason),
}

/// The reason a connection closed.
#[derive(Debug)]
enum CloseReason {
    /// The client closed it between requests.
    Closed,
    /// The server closed it between requests.
    Idle,
    Stopping,
    /// The server closed it after an unreadable request.
    Rejected,
    /// The client closed it in the middle of a request.
    Truncated,
    /// Receiving a request or sending a response timed out.
    Slow,
    Broken(io::Error),
}

// === impl ClientConnection ===

impl ClientConnection {
    pub(super) fn new(stream: UnixStream, shared: Arc<ServerState>) -> Self {
        shared.stats.connected();
        Self {
            stream,
            frames: Frames::default(),
            shared,
        }
    }

    pub(super) async fn run(mut self) {
        let end = self.serve().await;
        if matches!(end, CloseReason::Truncated | CloseReason::Slow | CloseReason::Broken(_)) {
            self.shared.stats.broken();
        }
        match end {
            CloseReason::Broken(error) => tracing::debug!(%error, "connection closed"),
            end => tracing::debug!(?end, "connection closed"),
        }
    }

    async fn serve(&mut self) -> CloseReason {
        loop {
            let response = match self.next().await {
                ConnectionEvent::Body(body) => self.response(body).await,
                ConnectionEvent::Rejected(rejection) => self.shared.service.reject(&rejection, &self.shared.stats),
                ConnectionEvent::CloseReason(end) => return end,
            };
            match timeout(self.shared.timeouts.transfer, self.stream.write_all(&response.frame)).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => return CloseReason::Broken(error),
                Err(_) => return CloseReason::Slow,
            }
            if response.connection == crate::Connection::Closed {
                self.drain().await;
                return CloseReason::Rejected;
            }
        }
    }

    /// Waits for a complete request, subject to the timeouts. On shutdown, returns requests that are already buffered
    /// but reads no more.
    async fn next(&mut self) -> ConnectionEvent {
        let ServerState {
            timeouts,
            stop,
            at_capacity,
            ..
        } = &*self.shared;
        let mut at_capacity = at_capacity.clone();
        let idle_since = Instant::now();
        let mut begun = None;
        loop {
            match self.frames.next_body() {
                Ok(Some(body)) => return ConnectionEvent::Body(body),
                Ok(None) => {}
                Err(too_large) => return ConnectionEvent::Rejected(too_large.into()),
            }
            let idle = self.frames.is_empty();
            let deadline = if idle {
                idle_since + timeouts.idle
            } else {
                *begun.get_or_insert_with(Instant::now) + timeouts.transfer
            };
            let evicted = async {
                // The sender is dropped only on shutdown, which the `stop` branch handles.
                if at_capacity.wait_for(|at_capacity| *at_capacity).await.is_err() {
                    std::future::pending::<()>().await;
                }
                sleep_until(idle_since + EVICT_IDLE_AFTER).await;
            };
            tokio::select! {
                biased;
                () = stop.cancelled() => return ConnectionEvent::CloseReason(CloseReason::Stopping),
                read = self.stream.read_buf(self.frames.buffer()) => match read {
                    Ok(0) => return ConnectionEvent::CloseReason(if idle { CloseReason::Closed } else { CloseReason::Truncated }),
                    Ok(_) => {}
                    Err(error) => return ConnectionEvent::CloseReason(CloseReason::Broken(error)),
                },
                () = evicted, if idle => return ConnectionEvent::CloseReason(CloseReason::Idle),
                () = sleep_until(deadline) => return ConnectionEvent::CloseReason(if idle { CloseReason::Idle } else { CloseReason::Slow }),
            }
        }
    }

    /// Handles a request on a blocking thread once a worker is free.
    async fn response(&self, body: Bytes) -> EncodedResponse {
        let permit = Arc::clone(&self.shared.in_flight)
            .acquire_owned()
            .await
            .expect("the semaphore is never closed");
        let shared = Arc::clone(&self.shared);
        let handled = task::spawn_blocking(move || {
            tracing::debug!(bytes = body.len(), "handling a request");
            let _permit = permit;
            shared.service.handle(body, &shared.stats)
        });
        handled.await.unwrap_or_else(|error| {
            tracing::error!(%error, "request handler failed");
            self.shared.service.internal_error(&self.shared.stats)
        })
    }

    /// Drains the client's remaining input. Closing a connection with unread data would fail the client's write before
    /// it reads the response.
    async fn drain(&mut self) {
        if self.stream.shutdown().await.is_err() {
            return;
        }
        let mut left = MAX_DISCARDED_BYTES;
        let mut buffer = vec![0; 64 << 10];
        let discard = async {
            while left > 0 {
                match self.stream.read(&mut buffer).await {
                    Ok(0) | Err(_) => return,
                    Ok(count) => left = left.saturating_sub(count),
                }
            }
        };
        tokio::select! {
            () = self.shared.stop.cancelled() => {}
            _ = timeout(self.shared.timeouts.transfer, discard) => {}
        }
    }
}
