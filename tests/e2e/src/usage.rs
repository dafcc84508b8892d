//! Reads the memory and CPU time of processes from `/proc`.

use std::{fs, time::Duration};

use anyhow::{Context as _, Result};

/// The unit of the times in `/proc/PID/stat`.
const TICK: Duration = Duration::from_millis(10);

/// The user and system time that a process has used.
#[derive(Clone, Copy, Debug)]
pub struct CpuTime {
    pub own: Duration,
    /// The time of the child processes that have exited.
    pub children: Duration,
}

pub fn cpu_time(pid: i32) -> Result<CpuTime> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).with_context(|| format!("read process {pid}"))?;
    // The program name is in parentheses and may contain spaces.
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    let ticks: Vec<u32> = fields.skip(11).take(4).filter_map(|field| field.parse().ok()).collect();
    let [user, system, children_user, children_system] = <[u32; 4]>::try_from(ticks)
        .ok()
        .with_context(|| format!("parse `{stat}`"))?;
    Ok(CpuTime {
        own: TICK * (user + system),
        children: TICK * (children_user + children_system),
    })
}

/// Returns the resident set size in KiB.
pub fn memory_kib(pid: i32) -> Result<u32> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).with_context(|| format!("read process {pid}"))?;
    let kib = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix(" kB")?.trim().parse().ok());
    kib.with_context(|| format!("process {pid} has no VmRSS"))
}

/// Returns the total resident set size in KiB of the HAProxy processes in the container of the process `agent`.
pub fn haproxy_memory_kib(agent: i32) -> Result<u32> {
    let mounts = |pid: i32| fs::read_link(format!("/proc/{pid}/ns/mnt")).ok();
    let container = mounts(agent).with_context(|| format!("read the mount namespace of process {agent}"))?;
    let is_haproxy = |pid: &i32| {
        mounts(*pid).as_ref() == Some(&container)
            && fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.starts_with("haproxy"))
    };
    let entries = fs::read_dir("/proc").context("list processes")?.flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    // An old worker may exit at any time.
    let sizes = pids.filter(is_haproxy).filter_map(|pid| memory_kib(pid).ok());
    sizes
        .reduce(|total, size| total + size)
        .with_context(|| format!("no HAProxy runs beside process {agent}"))
}
