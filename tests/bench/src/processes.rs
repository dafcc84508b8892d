//! Reads the CPU time of a process together with its descendants.

use std::{collections::BTreeMap, fs, time::Duration};

use haptic_e2e::usage;

/// The CPU time of each thread of a process and its descendants. It is precise, but lacks the threads that have exited.
pub(crate) struct ThreadTimes(BTreeMap<i32, Duration>);

/// Returns the process and its descendants, parents first.
pub(crate) fn tree(root: i32) -> Vec<i32> {
    let parent = |pid: i32| {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        // The program name is in parentheses and may contain spaces.
        stat.rsplit(')').next()?.split_whitespace().nth(1)?.parse::<i32>().ok()
    };
    let parents: Vec<_> = ids_in("/proc").map(|pid| (pid, parent(pid))).collect();
    let mut tree = vec![root];
    let mut next = 0;
    while let Some(&pid) = tree.get(next) {
        tree.extend(
            parents
                .iter()
                .filter(|(_, parent)| *parent == Some(pid))
                .map(|(child, _)| *child),
        );
        next += 1;
    }
    tree
}

/// Returns the CPU time of a process and all its running and finished descendants, in steps of 10 ms.
pub(crate) fn total_cpu_time(root: i32) -> Duration {
    tree(root)
        .into_iter()
        .filter_map(|pid| usage::cpu_time(pid).ok())
        .map(|time| time.own + time.children)
        .sum()
}

fn ids_in(directory: &str) -> impl Iterator<Item = i32> + use<> {
    fs::read_dir(directory)
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
}

// === impl ThreadTimes ===

impl ThreadTimes {
    pub(crate) fn read(root: i32) -> Self {
        Self::for_processes(tree(root))
    }

    /// Reads only the HAProxy processes among the process and its descendants.
    pub(crate) fn read_haproxy(root: i32) -> Self {
        let is_haproxy =
            |pid: &i32| fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.starts_with("haproxy"));
        Self::for_processes(tree(root).into_iter().filter(is_haproxy))
    }

    fn for_processes(pids: impl IntoIterator<Item = i32>) -> Self {
        let time = |thread: i32| {
            let text = fs::read_to_string(format!("/proc/{thread}/schedstat")).ok()?;
            Some((thread, Duration::from_nanos(text.split(' ').next()?.parse().ok()?)))
        };
        Self(
            pids.into_iter()
                .flat_map(|pid| ids_in(&format!("/proc/{pid}/task")))
                .filter_map(time)
                .collect(),
        )
    }

    pub(crate) fn since(&self, earlier: &Self) -> Duration {
        let before = |thread| earlier.0.get(thread).copied().unwrap_or_default();
        self.0
            .iter()
            .map(|(thread, time)| time.saturating_sub(before(thread)))
            .sum()
    }
}
