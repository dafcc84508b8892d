//! The budgets that all checks of one namespace share, however many there are.

use std::{
    sync::{Arc, atomic::AtomicU64},
    time::{Duration, Instant},
};

use haptic_request_api::{
    FairBudget,
    state::{LocalState, StateOperation, StateResult},
};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The size of the requests that may wait for one check.
pub(crate) const CHECK_QUEUE_BYTES: usize = 8 << 20;
/// The size that a smaller request counts as.
pub(crate) const MIN_REQUEST_BYTES: usize = 4 << 10;
const BUDGET_QUEUE_BYTES: usize = 2 * CHECK_QUEUE_BYTES;
const MAX_HTTP_REQUESTS: usize = 64;
const IDLE_SWEEP_ENTRIES: usize = 1024;

/// A budget may use at most the event loop's time divided by this number. Further work runs on other threads.
const INLINE_DIVISOR: u32 = 4;
/// The event loop time that a budget may use in one burst.
const INLINE_BURST: Duration = Duration::from_millis(2);

pub(crate) struct Tenant {
    pub(crate) name: String,
    pub(crate) builtin: Budget,
    pub(crate) plugins: Budget,
    /// One permit for each thread on which a plugin waits for an HTTP response.
    pub(crate) http_requests: Semaphore,
    pub(crate) memory_bytes: AtomicU64,
    /// The state of its plugins in this pod.
    state: Mutex<LocalState>,
    created_at: Instant,
}

pub(crate) struct Budget {
    /// One permit for each byte of the requests that wait or run.
    pub(crate) queue: Semaphore,
    /// One permit for each thread that computes.
    threads: Arc<Semaphore>,
    /// The time from which this budget's past work on the event loop is within its share again.
    inline_paid_at: Mutex<Instant>,
}

// === impl Tenant ===

impl Tenant {
    pub(crate) fn new(name: &str, threads_per_check: usize, state_memory: &Arc<FairBudget>) -> Self {
        Self {
            name: name.to_owned(),
            builtin: Budget::new(threads_per_check),
            // A looping plugin leaves one thread for the tenant's other plugins.
            plugins: Budget::new(threads_per_check + 1),
            http_requests: Semaphore::new(MAX_HTTP_REQUESTS),
            memory_bytes: AtomicU64::new(0),
            state: Mutex::new(LocalState::new(state_memory.reserve(name))),
            created_at: Instant::now(),
        }
    }

    pub(crate) fn execute(&self, key: &str, operation: StateOperation) -> StateResult {
        self.state.lock().execute(key, operation, self.created_at.elapsed())
    }

    /// Frees expired state, also if no request uses it.
    pub(crate) fn sweep_state(&self) {
        self.state.lock().sweep(self.created_at.elapsed(), IDLE_SWEEP_ENTRIES);
    }
}

// === impl Budget ===

impl Budget {
    fn new(threads: usize) -> Self {
        Self {
            queue: Semaphore::new(BUDGET_QUEUE_BYTES),
            threads: Arc::new(Semaphore::new(threads)),
            inline_paid_at: Mutex::new(Instant::now()),
        }
    }

    pub(crate) async fn thread(&self) -> OwnedSemaphorePermit {
        Arc::clone(&self.threads)
            .acquire_owned()
            .await
            .expect("the semaphore is never closed")
    }

    pub(crate) fn has_inline_time(&self) -> bool {
        *self.inline_paid_at.lock() <= Instant::now() + INLINE_BURST * INLINE_DIVISOR
    }

    /// Charges work that has just finished.
    pub(crate) fn charge_inline_time(&self, time: Duration) {
        let mut paid_at = self.inline_paid_at.lock();
        *paid_at = Instant::now().max(*paid_at) + time * INLINE_DIVISOR;
    }
}
