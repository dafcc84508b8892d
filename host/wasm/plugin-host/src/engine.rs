//! Configuration of the process-wide Wasmtime engine.

use haptic_wasm_engine::config;
use wasmtime::{Enabled, Engine, InstanceAllocationStrategy, PoolingAllocationConfig};

use crate::limits::{MAX_INSTANCES, MAX_MEMORIES, MAX_TABLES};

/// Maximum number of memories across all live instances, each reserving 4 GiB of address space. This is never reached:
/// a typical component has one memory, concurrent calls are limited by the cores, and a render has one instance per
/// filter plugin.
const POOLED_MEMORIES: u32 = 512;

/// Maximum elements per table. The space is only reserved.
const MAX_TABLE_ELEMENTS: usize = 1 << 20;

/// Number of idle slots kept warm for their last module. Together with the next constant, it limits the memory of idle
/// plugins.
const WARM_SLOTS: u32 = 8;

/// Maximum touched memory that a slot zeroes and keeps resident for the next instance. A page fault costs several times
/// as much as zeroing a page.
const RESIDENT_MEMORY_BYTES: usize = 8 << 20;

/// The same limit before Linux 6.7, which cannot report touched pages, so all of it is zeroed for every call.
const RESIDENT_MEMORY_BYTES_WITHOUT_SCAN: usize = 64 << 10;

const RESIDENT_TABLE_BYTES: usize = 16 << 10;

/// Creates an engine with the pooling allocator, because mapping and unmapping memories and tables would take nearly
/// half of a short call. The pool reserves terabytes of address space but no memory. If that fails, instances are
/// allocated on demand.
///
/// Compiled images are interchangeable between engines of the same build on the same machine.
pub(crate) fn engine() -> wasmtime::Result<Engine> {
    let mut config = config();
    config.allocation_strategy(InstanceAllocationStrategy::Pooling(pool()));
    Engine::new(&config).or_else(|error| {
        tracing::warn!(%error, "failed to reserve address space for plugin instances; plugin calls will be slower");
        on_demand_engine()
    })
}

/// Creates an engine without a pool, for long-lived instances. Its images are compatible with
/// [`engine`]. Each memory reserves 4 GiB of address space, so 47 address bits suffice for about 30,000.
pub(crate) fn on_demand_engine() -> wasmtime::Result<Engine> {
    Engine::new(&config())
}

fn pool() -> PoolingAllocationConfig {
    let to_u32 = |max: usize| u32::try_from(max).expect("instance limits fit in u32");
    let has_pagemap_scan = PoolingAllocationConfig::is_pagemap_scan_available();
    let mut pool = PoolingAllocationConfig::default();
    pool.total_component_instances(POOLED_MEMORIES)
        .total_core_instances(POOLED_MEMORIES * 32)
        .total_memories(POOLED_MEMORIES)
        .total_tables(POOLED_MEMORIES * 16)
        .max_core_instances_per_component(to_u32(MAX_INSTANCES))
        .max_memories_per_component(to_u32(MAX_MEMORIES))
        .max_tables_per_component(to_u32(MAX_TABLES))
        .table_elements(MAX_TABLE_ELEMENTS)
        .max_unused_warm_slots(WARM_SLOTS)
        .linear_memory_keep_resident(if has_pagemap_scan {
            RESIDENT_MEMORY_BYTES
        } else {
            RESIDENT_MEMORY_BYTES_WITHOUT_SCAN
        })
        .table_keep_resident(RESIDENT_TABLE_BYTES)
        .pagemap_scan(Enabled::Auto);
    pool
}
