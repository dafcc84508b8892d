//! The budget that all checks of one namespace share, however many there are.

use std::{
    sync::{Arc, atomic::AtomicU64},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The size of the requests that may wait for one check.
pub(crate) const CHECK_QUEUE_BYTES: usize = 8 << 20;
/// The size that a smaller request counts as.
pub(crate) const MIN_REQUEST_BYTES: usize = 4 << 10;
const TENANT_QUEUE_BYTES: usize = 2 * CHECK_QUEUE_BYTES;
const MAX_HTTP_REQUESTS: usize = 64;

/// A tenant's plugins get the event loop's time divided by this number. Further calls run on other threads.
const INLINE_DIVISOR: u32 = 4;
/// The time that they may take from the event loop at once.
const INLINE_BURST: Duration = Duration::from_millis(2);

pub(crate) struct Tenant {
    pub(crate) native_queue: Semaphore,
    pub(crate) plugin_queue: Semaphore,
    /// One permit for each thread on which a plugin computes.
    threads: Arc<Semaphore>,
    /// One permit for each thread on which a plugin waits for an HTTP response.
    pub(crate) http_requests: Semaphore,
    pub(crate) memory_bytes: AtomicU64,
    /// The time at which the inline calls so far are within the tenant's share.
    inline_paid_at: Mutex<Instant>,
}

// === impl Tenant ===

impl Tenant {
    pub(crate) fn new(threads: usize) -> Self {
        Self {
            native_queue: Semaphore::new(TENANT_QUEUE_BYTES),
            plugin_queue: Semaphore::new(TENANT_QUEUE_BYTES),
            threads: Arc::new(Semaphore::new(threads)),
            http_requests: Semaphore::new(MAX_HTTP_REQUESTS),
            memory_bytes: AtomicU64::new(0),
            inline_paid_at: Mutex::new(Instant::now()),
        }
    }

    pub(crate) async fn thread(&self) -> OwnedSemaphorePermit {
        Arc::clone(&self.threads).acquire_owned().await.expect("the semaphore is never closed")
    }

    pub(crate) fn has_inline_time(&self) -> bool {
        *self.inline_paid_at.lock() <= Instant::now() + INLINE_BURST * INLINE_DIVISOR
    }

    pub(crate) fn charge_inline_time(&self, time: Duration) {
        let mut paid_at = self.inline_paid_at.lock();
        *paid_at = Instant::now().max(*paid_at) + time * INLINE_DIVISOR;
    }
}
