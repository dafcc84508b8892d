//! Reads the memory available to this process's cgroup.
//!
//! When a cgroup exceeds its limit, the kernel may kill all of its processes, and in a pod it does. The compiler must
//! hit its own limit first.

use std::{fs, path::Path};

/// The memory controller's file and field names in one cgroup version.
struct Layout {
    /// The mount point, relative to `/sys/fs/cgroup`.
    mount: &'static str,
    limit: &'static str,
    usage: &'static str,
    /// The fields of `memory.stat` for the page cache, which the kernel can reclaim on demand.
    page_cache: [&'static str; 2],
}

const V1: Layout = Layout {
    mount: "memory",
    limit: "memory.limit_in_bytes",
    usage: "memory.usage_in_bytes",
    page_cache: ["total_active_file", "total_inactive_file"],
};
const V2: Layout =
    Layout { mount: "", limit: "memory.max", usage: "memory.current", page_cache: ["active_file", "inactive_file"] };

/// Without a limit, cgroup v1 reports a value just below `i64::MAX`, and v2 reports `max`.
const UNLIMITED: u64 = 1 << 62;

/// Returns three quarters of the available memory, leaving the rest for receiving the image. Returns `None` if there is
/// no limit.
pub fn memory_budget() -> Option<u64> {
    budget_in(Path::new("/sys/fs/cgroup"), &fs::read_to_string("/proc/self/cgroup").ok()?)
}

/// Returns the smallest budget of the process's cgroup and its ancestors. `groups` has lines of the form
/// `ID:CONTROLLERS:/PATH`.
fn budget_in(root: &Path, groups: &str) -> Option<u64> {
    let controller_path = |controller: &str| {
        let mut entries = groups.lines().filter_map(|line| line.split_once(':')?.1.split_once(":/"));
        entries.find(|(controllers, _)| controllers.split(',').any(|name| name == controller)).map(|(_, path)| path)
    };
    // A host with both versions has the memory controller in v1 if that lists it.
    let (layout, path) =
        controller_path("memory").map(|path| (V1, path)).or_else(|| Some((V2, controller_path("")?)))?;
    // A container without a cgroup namespace sees the host's path, but its own cgroup is at the mount point.
    Path::new(path).ancestors().filter_map(|group| layout.budget(&root.join(layout.mount).join(group))).min()
}

// === impl Layout ===

impl Layout {
    fn budget(&self, directory: &Path) -> Option<u64> {
        let read = |name: &str| fs::read_to_string(directory.join(name)).ok();
        let number = |name: &str| read(name)?.trim().parse::<u64>().ok();
        let stat = read("memory.stat").unwrap_or_default();
        // In v1, this field includes the limits of ancestors that the container cannot see.
        let limit = number(self.limit)?.min(field(&stat, "hierarchical_memory_limit").unwrap_or(u64::MAX));
        let reclaimable: u64 = self.page_cache.into_iter().filter_map(|name| field(&stat, name)).sum();
        let used = number(self.usage)?.saturating_sub(reclaimable);
        (limit < UNLIMITED).then(|| limit.saturating_sub(used) / 4 * 3)
    }
}

fn field(stat: &str, name: &str) -> Option<u64> {
    stat.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    const STAT: &str = "anon 300\nfile 500\ninactive_file 150\nactive_file 50\n";
    const V1_GROUPS: &str = "5:cpu,cpuacct:/other\n4:memory:/pods/a\n0::/\n";
    const V1_UNLIMITED: &str = "9223372036854771712\n";

    fn budget(groups: &str, directory: &str, files: [(&str, &str); 3]) -> Option<u64> {
        let root = tempfile::tempdir().expect("create a directory");
        let directory = root.path().join(directory);
        fs::create_dir_all(&directory).expect("create the cgroup");
        for (name, text) in files {
            fs::write(directory.join(name), text).expect("write a cgroup file");
        }
        budget_in(root.path(), groups)
    }

    fn v2(directory: &str, max: &str) -> Option<u64> {
        budget("0::/pods/a\n", directory, [("memory.max", max), ("memory.current", "600\n"), ("memory.stat", STAT)])
    }

    fn v1(directory: &str, limit: &str, inherited: &str) -> Option<u64> {
        let stat = format!("active_file 1\nhierarchical_memory_limit {inherited}total_inactive_file 200\n");
        let files = [("memory.limit_in_bytes", limit), ("memory.usage_in_bytes", "600\n"), ("memory.stat", &stat)];
        budget(V1_GROUPS, directory, files)
    }

    #[test]
    fn counts_reclaimable_memory_as_available() {
        assert_eq!(v2("pods/a", "1000\n"), Some(450));
        assert_eq!(v1("memory/pods/a", "1000\n", "1000\n"), Some(450));
    }

    #[test]
    fn finds_the_cgroup_of_a_container_at_the_mount_point() {
        assert_eq!(v1("memory", "1000\n", "1000\n"), Some(450));
    }

    #[test]
    fn limit_of_an_ancestor_applies() {
        assert_eq!(v2("pods", "1000\n"), Some(450));
        assert_eq!(v1("memory", V1_UNLIMITED, "1000\n"), Some(450));
    }

    #[test]
    fn unlimited_cgroup_has_no_budget() {
        assert_eq!(v2("pods/a", "max\n"), None);
        assert_eq!(v1("memory/pods/a", V1_UNLIMITED, V1_UNLIMITED), None);
    }

    #[test]
    fn full_cgroup_has_zero_budget() {
        assert_eq!(v2("pods/a", "300\n"), Some(0));
    }
}
