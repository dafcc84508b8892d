//! Derives HAProxy's default size from the container's limits. `docs/operations/sizing.md` has the formula.

use haptic_util::cgroup;
pub use haptic_util::cgroup::Limits;
use rustix::{
    process::{Resource, getrlimit},
    thread::sched_getaffinity,
};

/// Memory limit per connection. A TLS connection takes about 32 KiB, so connections can fill half of the limit.
const BYTES_PER_CONNECTION: u64 = 64 << 10;
const MIN_CONNECTIONS: u64 = 256;
/// Every worker allocates tables for `maxconn`, whether or not it has that many connections.
const MAX_CONNECTIONS: u64 = 131_072;
const CONNECTIONS_WITHOUT_LIMIT: u64 = 16_384;
const THREADS_WITHOUT_LIMIT: u64 = 4;
/// The size of one HAProxy thread group.
const MAX_THREADS: u64 = 64;

/// The effective limits, and the defaults for HAProxy that follow from them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sizing {
    pub(crate) limits: Limits,
    pub(crate) max_connections: u64,
    pub(crate) threads: u64,
}

// === impl Sizing ===

impl Sizing {
    /// Uses the smaller of each configured limit and the cgroup's.
    pub(crate) fn detect(configured: Limits) -> Self {
        let cgroup = cgroup::limits();
        let smaller = |a: Option<u64>, b: Option<u64>| a.into_iter().chain(b).min();
        let limits = Limits {
            memory_bytes: smaller(configured.memory_bytes, cgroup.memory_bytes),
            cpu_millicores: smaller(configured.cpu_millicores, cgroup.cpu_millicores),
        };
        let cpus = sched_getaffinity(None).map_or(MAX_THREADS, |cpus| cpus.count().into());
        Self::new(limits, cpus, getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX))
    }

    fn new(limits: Limits, cpus: u64, descriptors: u64) -> Self {
        let for_memory = |bytes| u64::clamp(bytes / BYTES_PER_CONNECTION, MIN_CONNECTIONS, MAX_CONNECTIONS);
        let connections = limits.memory_bytes.map_or(CONNECTIONS_WITHOUT_LIMIT, for_memory);
        let threads = limits
            .cpu_millicores
            .map_or(THREADS_WITHOUT_LIMIT, |millicores| millicores.div_ceil(1000));
        Self {
            limits,
            // HAProxy does not start without two descriptors per connection. A third of all descriptors is left for
            // listeners and health checks.
            max_connections: connections.min(descriptors / 3),
            threads: threads.min(cpus).clamp(1, MAX_THREADS),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follows_the_limits_and_not_the_node() {
        let size = |memory_bytes, cpu_millicores, cpus, descriptors| {
            let sizing = Sizing::new(
                Limits {
                    memory_bytes,
                    cpu_millicores,
                },
                cpus,
                descriptors,
            );
            (sizing.max_connections, sizing.threads)
        };
        assert_eq!(size(Some(512 << 20), Some(1500), 96, 1 << 30), (8192, 2));
        assert_eq!(size(None, None, 96, 1 << 30), (16_384, 4));
        assert_eq!(size(Some(1 << 20), Some(100), 96, 1 << 30), (256, 1));
        assert_eq!(size(Some(1 << 40), Some(96_000), 96, 1 << 30), (131_072, 64));
        assert_eq!(size(Some(512 << 20), Some(8000), 2, 3000), (1000, 2));
    }
}
