//! The resource limits of the process.
//!
//! In a pod, the kernel kills every process of a container that exceeds its memory limit, HAProxy included. The host
//! therefore watches its own resident memory, and exits first.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt as _,
};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The memory limit without a cgroup limit.
const DEFAULT_MEMORY_BYTES: u64 = 2 << 30;
/// `RLIMIT_DATA` also counts what is only reserved, such as the stacks of threads.
const RESERVED_BYTES: u64 = 3 << 30;

pub(crate) struct MemoryLimit {
    pub(crate) bytes: u64,
    /// Opened before the sandbox hides `/proc`.
    status: Option<File>,
}

// === impl MemoryLimit ===

impl MemoryLimit {
    /// Limits this process, and makes it the OOM killer's first choice.
    pub(crate) fn apply(bytes: Option<u64>) -> io::Result<Self> {
        let bytes = bytes
            .or_else(haptic_util::cgroup::memory_budget)
            .unwrap_or(DEFAULT_MEMORY_BYTES);
        let _ = fs::write("/proc/self/oom_score_adj", "1000");
        let data = bytes.saturating_mul(2).saturating_add(RESERVED_BYTES);
        for (resource, limit) in [(Resource::Data, data), (Resource::Core, 0), (Resource::Nofile, 1 << 16)] {
            let limit = getrlimit(resource).maximum.map_or(limit, |hard| hard.min(limit));
            setrlimit(
                resource,
                Rlimit {
                    current: Some(limit),
                    maximum: Some(limit),
                },
            )?;
        }
        Ok(Self {
            bytes,
            status: File::open("/proc/self/status").ok(),
        })
    }

    pub(crate) fn is_exceeded(&self) -> bool {
        self.resident_kib().is_some_and(|kib| kib << 10 > self.bytes)
    }

    /// Excludes the pages of the binary, which the kernel can reclaim.
    fn resident_kib(&self) -> Option<u64> {
        let mut status = [0; 4096];
        let length = self.status.as_ref()?.read_at(&mut status, 0).ok()?;
        let (_, rest) = str::from_utf8(&status[..length]).ok()?.split_once("RssAnon:")?;
        rest.split_whitespace().next()?.parse().ok()
    }
}
