//! Limits the number of connections by evicting old ones.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

/// A bounded set of connections, in which a new one evicts the oldest that is not busy. Idle connections therefore
/// cannot lock out an active client.
#[derive(Debug)]
pub struct ConnectionLimit {
    limit: usize,
    open: OldestFirst,
}

/// A connection's place in a [`ConnectionLimit`], released on drop.
#[derive(Debug)]
pub struct ConnectionSlot {
    connection: Arc<Connection>,
    open: OldestFirst,
}

type OldestFirst = Arc<Mutex<VecDeque<Arc<Connection>>>>;

#[derive(Debug, Default)]
struct Connection {
    busy: AtomicBool,
    evicted: CancellationToken,
}

// === impl ConnectionLimit ===

impl ConnectionLimit {
    pub fn new(limit: usize) -> Self {
        Self {
            limit,
            open: Arc::default(),
        }
    }

    /// Admits a connection. Returns `None` if the limit is reached and every connection is busy.
    pub fn admit(&self) -> Option<ConnectionSlot> {
        let mut open = self.open.lock();
        if open.len() >= self.limit {
            let oldest_idle = open
                .iter()
                .position(|connection| !connection.busy.load(Ordering::Relaxed))?;
            open.remove(oldest_idle)?.evicted.cancel();
        }
        let connection = Arc::<Connection>::default();
        open.push_back(connection.clone());
        Some(ConnectionSlot {
            connection,
            open: self.open.clone(),
        })
    }
}

// === impl ConnectionSlot ===

impl ConnectionSlot {
    /// Completes when the connection is evicted. The caller must then close it.
    pub async fn evicted(&self) {
        self.connection.evicted.cancelled().await;
    }

    /// Runs `serve` until it completes or the connection is evicted.
    pub async fn run(&self, serve: impl Future<Output = ()>) {
        tokio::select! {
            biased;
            () = self.evicted() => {}
            () = serve => {}
        }
    }

    /// Protects the connection from eviction until `request` completes.
    pub async fn busy<T>(&self, request: impl Future<Output = T>) -> T {
        self.connection.busy.store(true, Ordering::Relaxed);
        let response = request.await;
        self.connection.busy.store(false, Ordering::Relaxed);
        response
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.open
            .lock()
            .retain(|connection| !Arc::ptr_eq(connection, &self.connection));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn is_evicted(slot: &ConnectionSlot) -> bool {
        slot.connection.evicted.is_cancelled()
    }

    #[tokio::test]
    async fn exceeding_the_limit_evicts_the_oldest_connection() {
        let limit = ConnectionLimit::new(2);
        let first = limit.admit().unwrap();
        let second = limit.admit().unwrap();
        drop(first);
        let third = limit.admit().unwrap();
        assert!(!is_evicted(&second));
        let fourth = limit.admit().unwrap();
        assert!(is_evicted(&second));
        assert!(!is_evicted(&third) && !is_evicted(&fourth));
        second
            .run(async { unreachable!("an evicted connection is not served") })
            .await;
    }

    #[tokio::test]
    async fn busy_connection_is_never_evicted() {
        let limit = ConnectionLimit::new(2);
        let first = limit.admit().unwrap();
        let second = limit.admit().unwrap();
        let request = async {
            let third = limit.admit().unwrap();
            assert!(is_evicted(&second));
            assert!(third.busy(async { limit.admit() }).await.is_none());
            third
        };
        let third = first.busy(request).await;
        assert!(!is_evicted(&first));
        let _fourth = limit.admit().unwrap();
        assert!(is_evicted(&first) && !is_evicted(&third));
    }
}
