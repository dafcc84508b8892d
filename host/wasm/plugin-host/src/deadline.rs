//! Decides when a call has run for too long.

use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

/// A call is guaranteed its timeout divided by this number in CPU time, even if that takes it past its deadline.
///
/// A busy node or a CPU limit can suspend a thread for longer than the default timeout. Without the guarantee, a call
/// that needs microseconds would then fail a render or reject a valid configuration.
pub const GUARANTEED_CPU_DIVISOR: u32 = 4;

/// The deadline of one call, which must run on a single thread.
pub(crate) struct Deadline {
    at: Instant,
    guaranteed_cpu: Duration,
    /// The thread's CPU time from which the guarantee counts.
    cpu_start: Option<Duration>,
}

/// Returns the CPU time that this thread has used.
pub fn thread_cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

// === impl Deadline ===

impl Deadline {
    /// Starts a deadline now.
    pub(crate) fn start(timeout: Duration) -> Self {
        Self {
            cpu_start: Some(thread_cpu_time()),
            ..Self::lazy(Instant::now(), timeout)
        }
    }

    /// Starts a deadline at `now`, but counts CPU time only from its first check. Reading that clock is a system call,
    /// which costs about as much as a short filter call.
    pub(crate) fn lazy(now: Instant, timeout: Duration) -> Self {
        let at = now.checked_add(timeout).unwrap_or(now);
        Self {
            at,
            guaranteed_cpu: timeout / GUARANTEED_CPU_DIVISOR,
            cpu_start: None,
        }
    }

    /// Returns whether the deadline has passed and the call has had its guaranteed CPU time.
    pub(crate) fn has_expired(&mut self) -> bool {
        let cpu_start = *self.cpu_start.get_or_insert_with(thread_cpu_time);
        Instant::now() >= self.at && thread_cpu_time().saturating_sub(cpu_start) >= self.guaranteed_cpu
    }
}
