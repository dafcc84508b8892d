//! Resource limits of a plugin call.

use std::{sync::Arc, time::Duration};

use wasmtime::ResourceLimiter;

/// The limits that apply to every call of a plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Wall-clock time from instantiation to the result. Each later call on a filter instance gets the same time again.
    /// Default: 1 s.
    pub timeout: Duration,
    /// Combined size of an instance's linear memories and tables. Default: 64 MiB.
    pub memory_bytes: u64,
    /// Maximum size of a call's result, and of any value passed to the host. Default: 1 MiB.
    pub output_bytes: u64,
    /// Maximum bytes that a call may read from its files, or the size of a filter call's arguments. Default: 32 MiB. A
    /// copy cannot be interrupted, so this also limits how far a call can overrun its timeout.
    pub input_bytes: u64,
}

/// Bytes charged per table element: a pointer and its type.
const TABLE_ELEMENT_BYTES: usize = 16;

/// componentize-py needs more than twenty core instances for one component.
pub(crate) const MAX_INSTANCES: usize = 128;
pub(crate) const MAX_MEMORIES: usize = 16;
pub(crate) const MAX_TABLES: usize = 64;

/// Maximum handles that an instance may hold at once, in addition to those of its input files.
pub(crate) const MAX_HANDLES: usize = 4096;

/// A limit on the memory of several instances together.
pub trait MemoryBudget: Send + Sync {
    /// Reserves more memory for an instance that is within its own limit. Returns `false` to deny it.
    fn reserve(&self, bytes: u64) -> bool;

    /// Releases all that an instance has reserved, when it is dropped.
    fn release(&self, bytes: u64);
}

/// Tracks an instance's memory. It records denied allocations, because they cause the same trap as an ordinary panic.
pub(crate) struct Limiter {
    limit: u64,
    held: u64,
    denied: bool,
    /// Must be set before the first allocation.
    pub(crate) budget: Option<Arc<dyn MemoryBudget>>,
}

// === impl Limits ===

impl Default for Limits {
    fn default() -> Self {
        Self {
            timeout: Duration::from_secs(1),
            memory_bytes: 64 << 20,
            output_bytes: 1 << 20,
            input_bytes: 32 << 20,
        }
    }
}

// === impl Limiter ===

impl Limiter {
    pub(crate) fn new(limit: u64) -> Self {
        Self {
            limit,
            held: 0,
            denied: false,
            budget: None,
        }
    }

    /// Returns the allocated bytes. Memory is never freed, so this is also the peak.
    pub(crate) fn held(&self) -> u64 {
        self.held
    }

    pub(crate) fn denied(&self) -> bool {
        self.denied
    }

    /// Forgets a denial that the guest has survived, so that it is not reported as the cause of a later trap.
    pub(crate) fn clear_denial(&mut self) {
        self.denied = false;
    }

    fn charge(&mut self, bytes: usize) -> bool {
        let wanted = self.held.saturating_add(bytes as u64);
        if wanted > self.limit || self.budget.as_ref().is_some_and(|budget| !budget.reserve(bytes as u64)) {
            self.denied = true;
            return false;
        }
        self.held = wanted;
        true
    }
}

impl Drop for Limiter {
    fn drop(&mut self) {
        if let Some(budget) = &self.budget {
            budget.release(self.held);
        }
    }
}

impl ResourceLimiter for Limiter {
    fn memory_growing(&mut self, current: usize, desired: usize, maximum: Option<usize>) -> wasmtime::Result<bool> {
        // Growth beyond the module's declared maximum fails anyway, and must not be charged.
        Ok(maximum.is_none_or(|maximum| desired <= maximum) && self.charge(desired.saturating_sub(current)))
    }

    fn table_growing(&mut self, current: usize, desired: usize, maximum: Option<usize>) -> wasmtime::Result<bool> {
        let grown = desired.saturating_sub(current).saturating_mul(TABLE_ELEMENT_BYTES);
        Ok(maximum.is_none_or(|maximum| desired <= maximum) && self.charge(grown))
    }

    fn instances(&self) -> usize {
        MAX_INSTANCES
    }

    fn memories(&self) -> usize {
        MAX_MEMORIES
    }

    fn tables(&self) -> usize {
        MAX_TABLES
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn memories_and_tables_share_one_budget() {
        let mut limiter = Limiter::new(1 << 20);
        assert!(limiter.memory_growing(0, 1 << 19, None).unwrap());
        assert!(limiter.table_growing(0, (1 << 19) / TABLE_ELEMENT_BYTES, None).unwrap());
        assert!(!limiter.denied());
        assert!(!limiter.memory_growing(1 << 19, (1 << 19) + 1, None).unwrap());
        assert!(limiter.denied());
    }

    #[test]
    fn growth_beyond_declared_maximum_is_not_a_denial() {
        let mut limiter = Limiter::new(1 << 20);
        assert!(!limiter.memory_growing(0, 1 << 18, Some(1 << 17)).unwrap());
        assert!(!limiter.denied());
    }
}
