//! Limits the memory of all instances, and of those of one tenant. To make room, it drops idle instances of the tenant
//! that has the most.

use std::sync::{
    Arc, Weak,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use haptic_plugin_host::request::MemoryBudget;
use parking_lot::Mutex;
use prometheus_client::{metrics::gauge::Gauge, registry::Registry};

use crate::{plugin::pool::Pool, tenant::Tenant};

/// The fixed amount that each instance is charged in addition to its memories and tables. This also limits the number
/// of instances.
const OVERHEAD_BYTES: u64 = 256 << 10;

pub(crate) struct Memory {
    limit: u64,
    used: Gauge<u64, AtomicU64>,
    instances: Gauge,
    pools: Mutex<Vec<Weak<Pool>>>,
}

/// A tenant's access to the [`Memory`].
pub(super) struct Account {
    memory: Arc<Memory>,
    tenant: Arc<Tenant>,
}

/// The reservation of [`OVERHEAD_BYTES`] for one instance.
pub(super) struct Overhead(Arc<Account>);

fn try_add(used: &AtomicU64, bytes: u64, limit: u64) -> bool {
    used.try_update(Relaxed, Relaxed, |used| {
        used.checked_add(bytes).filter(|sum| *sum <= limit)
    })
    .is_ok()
}

// === impl Memory ===

impl Memory {
    pub(crate) fn new(limit: u64, registry: &mut Registry) -> Self {
        let memory = Self {
            limit,
            used: Gauge::default(),
            instances: Gauge::default(),
            pools: Mutex::default(),
        };
        registry.register(
            "haptic_request_plugin_instances",
            "Instances of request plugins",
            memory.instances.clone(),
        );
        registry.register(
            "haptic_request_plugin_memory_bytes",
            "Memory of those instances",
            memory.used.clone(),
        );
        memory
    }

    pub(crate) fn drop_idle_instances(&self) {
        self.pools().iter().for_each(Pool::shrink);
    }

    pub(super) fn register(&self, pool: &Arc<Pool>) {
        self.pools.lock().push(Arc::downgrade(pool));
    }

    fn pools(&self) -> Vec<Arc<Pool>> {
        let mut pools = self.pools.lock();
        pools.retain(|pool| pool.strong_count() > 0);
        pools.iter().filter_map(Weak::upgrade).collect()
    }

    /// Adds `bytes` to `used`, after dropping as many idle instances of the eligible pools as that needs.
    fn add(&self, used: &AtomicU64, bytes: u64, limit: u64, is_eligible: impl Fn(&Pool) -> bool) -> bool {
        while !try_add(used, bytes, limit) {
            let pools = self
                .pools()
                .into_iter()
                .filter(|pool| bytes <= limit && is_eligible(pool));
            let sizes = pools
                .filter_map(|pool| Some(((pool.tenant.memory_bytes.load(Relaxed), pool.evictable_bytes()?), pool)));
            let Some((_, largest)) = sizes.max_by_key(|(size, _)| *size) else {
                return false;
            };
            largest.evict();
        }
        true
    }
}

// === impl Account ===

impl Account {
    pub(super) fn new(memory: Arc<Memory>, tenant: Arc<Tenant>) -> Self {
        Self { memory, tenant }
    }

    pub(super) fn reserve_overhead(self: &Arc<Self>) -> Option<Overhead> {
        self.reserve(OVERHEAD_BYTES).then(|| {
            self.memory.instances.inc();
            Overhead(Arc::clone(self))
        })
    }
}

impl MemoryBudget for Account {
    fn reserve(&self, bytes: u64) -> bool {
        let Self { memory, tenant } = self;
        // Running instances cannot be dropped, so one tenant's must always leave room for the others.
        if !memory.add(&tenant.memory_bytes, bytes, memory.limit / 4 * 3, |pool| {
            Arc::ptr_eq(&pool.tenant, tenant)
        }) {
            return false;
        }
        let fits = memory.add(memory.used.inner(), bytes, memory.limit, |_| true);
        if !fits {
            tenant.memory_bytes.fetch_sub(bytes, Relaxed);
        }
        fits
    }

    fn release(&self, bytes: u64) {
        self.tenant.memory_bytes.fetch_sub(bytes, Relaxed);
        self.memory.used.dec_by(bytes);
    }
}

// === impl Overhead ===

impl Drop for Overhead {
    fn drop(&mut self) {
        self.0.memory.instances.dec();
        self.0.release(OVERHEAD_BYTES);
    }
}
