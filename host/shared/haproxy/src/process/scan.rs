//! Finds, identifies and measures processes through `/proc`.

use std::path::Path;

/// The memory of a process, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    pub resident: u64,
    /// The resident memory without mapped files, which other processes share.
    pub private: u64,
}

// === impl Memory ===

impl Memory {
    /// Measures a process. One that has exited uses no memory.
    pub fn read(pid: u32) -> Self {
        // Unlike `smaps_rollup`, this file needs no permission and no walk of the page tables.
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
        let bytes = |field: &str| {
            let kibibytes = |line: &str| line.strip_prefix(field)?.split_whitespace().next()?.parse::<u64>().ok();
            status.lines().find_map(kibibytes).unwrap_or(0) * 1024
        };
        let resident = bytes("VmRSS:");
        Self {
            resident,
            private: resident.saturating_sub(bytes("RssFile:")),
        }
    }
}

/// Returns the start time of a process in clock ticks since boot, or `None` if it has exited or is a zombie.
pub fn start_ticks(pid: u32) -> Option<u64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The process name in parentheses may contain spaces and parentheses.
    let (_, rest) = stat.rsplit_once(") ")?;
    let mut fields = rest.split(' ');
    let state = fields.next()?;
    if state == "Z" || state == "X" {
        return None;
    }
    // The start time is field 22. `rest` starts at field 3, which has been consumed.
    fields.nth(18)?.parse().ok()
}

/// Finds the processes whose command line references this socket (`-S SOCKET,…`). Workers inherit their master's
/// command line.
pub(crate) fn processes_naming(socket: &Path) -> Vec<u32> {
    let socket = socket.as_os_str().as_encoded_bytes();
    let Ok(entries) = std::fs::read_dir("/proc") else {
        return Vec::new();
    };
    let own = std::process::id();
    entries
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<u32>().ok())
        .filter(|pid| *pid != own)
        .filter(|pid| {
            let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            let mut arguments = line.split(|byte| *byte == 0);
            arguments.any(|argument| names_socket(argument, socket)) && start_ticks(*pid).is_some()
        })
        .collect()
}

/// Returns whether a process was started as `BINARY … CONFIG …`. A reload re-executes the master with the same
/// `argv[0]`.
pub(crate) fn runs(pid: u32, binary: &Path, config: &Path) -> bool {
    let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let mut arguments = line.split(|byte| *byte == 0);
    arguments.next() == Some(binary.as_os_str().as_encoded_bytes())
        && arguments.any(|argument| argument == config.as_os_str().as_encoded_bytes())
}

fn names_socket(argument: &[u8], socket: &[u8]) -> bool {
    argument
        .strip_prefix(socket)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with(b","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longer_path_is_a_different_socket() {
        assert!(names_socket(b"/run/m.sock,mode,600", b"/run/m.sock"));
        assert!(names_socket(b"/run/m.sock", b"/run/m.sock"));
        assert!(!names_socket(b"/run/m.sock2", b"/run/m.sock"));
    }

    #[test]
    fn start_time_exists_only_for_live_processes() {
        assert!(start_ticks(std::process::id()).is_some());
        assert_eq!(start_ticks(u32::MAX), None);
    }
}
