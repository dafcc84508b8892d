//! Decides whether a configuration check that has passed its deadline may continue. Time spent waiting for a CPU does
//! not count against it, so that checks finish on a busy node.

use std::{fs, time::Duration};

/// Unit of the times in `/proc/PID/stat` (`USER_HZ`, which is 100 on Linux).
const TICK: Duration = Duration::from_millis(10);

/// The state of a check's process group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    /// The highest CPU time of any process in the group.
    pub(super) cpu: Duration,
    /// Whether any process is running, or is waiting for a CPU or a disk.
    pub(super) runnable: bool,
}

// === impl Progress ===

impl Progress {
    pub(super) fn for_group(group: u32) -> Self {
        let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
        let members = processes
            .filter(|entry| entry.file_name().as_encoded_bytes().iter().all(u8::is_ascii_digit))
            .filter_map(|entry| Self::for_member(&fs::read_to_string(entry.path().join("stat")).ok()?, group));
        members.fold(Self::default(), |all, one| Self {
            cpu: all.cpu.max(one.cpu),
            runnable: all.runnable || one.runnable,
        })
    }

    fn for_member(stat: &str, group: u32) -> Option<Self> {
        // The process name in parentheses may contain spaces and parentheses.
        let fields: Vec<_> = stat.rsplit_once(") ")?.1.split(' ').collect();
        let number = |index: usize| fields.get(index)?.parse::<u32>().ok();
        if number(2)? != group {
            return None;
        }
        let cpu = TICK * number(11)?.saturating_add(number(12)?);
        Some(Self {
            cpu,
            runnable: !matches!(fields[0], "S" | "T" | "t"),
        })
    }
}
