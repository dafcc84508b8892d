use std::{
    os::fd::{AsFd, BorrowedFd, OwnedFd},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use rustix::event::{EventfdFlags, eventfd};

/// A token that cancels configuration checks from another thread. Clones share their state, and cancellation is
/// permanent.
#[derive(Clone, Debug)]
pub struct Cancellation(Arc<CancellationState>);

#[derive(Debug)]
struct CancellationState {
    cancelled: AtomicBool,
    /// An eventfd that wakes `poll`. `None` if the process had run out of file descriptors, in which case cancellation
    /// is noticed only when the check ends.
    event: Option<OwnedFd>,
}

// === impl Cancellation ===

impl Cancellation {
    pub fn new() -> Self {
        let event = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK).ok();
        Self(Arc::new(CancellationState {
            cancelled: AtomicBool::new(false),
            event,
        }))
    }

    pub fn cancel(&self) {
        self.0.cancelled.store(true, Ordering::SeqCst);
        if let Some(event) = &self.0.event {
            // The write fails only if the counter is at its maximum, which also wakes `poll`.
            let _ = rustix::io::write(event, &1_u64.to_ne_bytes());
        }
    }

    pub fn is_cancelled(&self) -> bool {
        self.0.cancelled.load(Ordering::SeqCst)
    }

    pub(super) fn event(&self) -> Option<BorrowedFd<'_>> {
        self.0.event.as_ref().map(AsFd::as_fd)
    }
}

impl Default for Cancellation {
    fn default() -> Self {
        Self::new()
    }
}
