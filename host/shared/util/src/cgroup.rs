//! Reads the memory and CPU limits of this process from cgroup v2 or v1, including those of its visible ancestors.

use std::{
    fs,
    num::NonZero,
    path::{Path, PathBuf},
    sync::LazyLock,
    thread,
};

const MEMBERSHIPS: &str = "/proc/self/cgroup";
const MOUNTS: &str = "/proc/self/mountinfo";
/// cgroup v1 reports "unlimited" as a number near 2^63.
const UNLIMITED_BYTES: u64 = 1 << 62;
/// A thread can hold a render, a plugin's instance or a configuration check.
const BYTES_PER_THREAD: u64 = 128 << 20;
const THREADS_WITHOUT_LIMIT: u64 = 4;

/// The resource limits of a container. `None` means unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    pub memory_bytes: Option<u64>,
    pub cpu_millicores: Option<u64>,
}

/// Returns the size of a thread pool. It follows the container's limits, because a node may have a hundred cores.
pub fn threads() -> usize {
    static THREADS: LazyLock<usize> =
        LazyLock::new(|| threads_for(limits(), thread::available_parallelism().map_or(1, NonZero::get)));
    *THREADS
}

fn threads_for(limits: Limits, cores: usize) -> usize {
    let for_cpu = limits
        .cpu_millicores
        .map_or(THREADS_WITHOUT_LIMIT, |millicores| millicores.div_ceil(1000));
    let for_memory = limits.memory_bytes.map_or(u64::MAX, |bytes| bytes / BYTES_PER_THREAD);
    usize::try_from(for_cpu.min(for_memory))
        .unwrap_or(cores)
        .clamp(1, cores)
}

pub fn limits() -> Limits {
    read_limits(&read_or_empty(MEMBERSHIPS), &read_or_empty(MOUNTS))
}

/// Returns three quarters of the available memory, or `None` if there is no limit.
///
/// When a cgroup exceeds its limit, the kernel may kill all of its processes, and in a pod it does. A child process must
/// hit its own limit first, and leave its parent the memory to receive a result.
pub fn memory_budget() -> Option<u64> {
    let available = smallest(
        &read_or_empty(MEMBERSHIPS),
        &read_or_empty(MOUNTS),
        "memory",
        available_bytes,
    )?;
    Some(available / 4 * 3)
}

fn read_limits(memberships: &str, mounts: &str) -> Limits {
    Limits {
        memory_bytes: smallest(memberships, mounts, "memory", memory_bytes),
        cpu_millicores: smallest(memberships, mounts, "cpu", cpu_millicores),
    }
}

/// Returns the smallest value among this process's cgroup and its ancestors.
fn smallest(memberships: &str, mounts: &str, controller: &str, read: fn(&Path) -> Option<u64>) -> Option<u64> {
    let directories = mounts
        .lines()
        .filter_map(|mount| directories(mount, memberships, controller))
        .flatten();
    directories.filter_map(|directory| read(&directory)).min()
}

/// Returns the directories of this process's cgroup and its ancestors, if `mount` can have `controller`.
fn directories(mount: &str, memberships: &str, controller: &str) -> Option<Vec<PathBuf>> {
    let (mount, file_system) = mount.split_once(" - ")?;
    let mut fields = mount.split(' ').skip(3);
    let root = fields.next()?;
    let mount_point = Path::new(fields.next()?);
    let lists = |list: &str, name: &str| list.split(',').any(|listed| listed == name);
    // The membership line of cgroup v2 names no controller.
    let hierarchy = match file_system.split(' ').collect::<Vec<_>>()[..] {
        ["cgroup2", ..] => "",
        ["cgroup", _, options] if lists(options, controller) => controller,
        _ => return None,
    };
    let own = memberships.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        lists(controllers, hierarchy).then_some(Path::new(path))
    })?;
    // A container without a cgroup namespace sees its full path, while only its own subtree is mounted.
    let relative = own.strip_prefix(root.replace("\\134", "\\")).ok()?;
    Some(
        relative
            .ancestors()
            .map(|ancestor| mount_point.join(ancestor))
            .collect(),
    )
}

fn memory_bytes(directory: &Path) -> Option<u64> {
    let bytes = number(directory, "memory.max", 0).or_else(|| number(directory, "memory.limit_in_bytes", 0));
    bytes.filter(|bytes| *bytes < UNLIMITED_BYTES)
}

/// Returns the memory that a cgroup can still use. The page cache counts as free, because the kernel can reclaim it.
fn available_bytes(directory: &Path) -> Option<u64> {
    let stat = read_or_empty(directory.join("memory.stat"));

    // In v1, this field includes the limits of ancestors that the container cannot see.
    let inherited = stat_field(&stat, "hierarchical_memory_limit").filter(|bytes| *bytes < UNLIMITED_BYTES);
    let limit = memory_bytes(directory).into_iter().chain(inherited).min()?;

    let (usage, page_cache) = match number(directory, "memory.current", 0) {
        Some(usage) => (usage, ["active_file", "inactive_file"]),
        None => (
            number(directory, "memory.usage_in_bytes", 0)?,
            ["total_active_file", "total_inactive_file"],
        ),
    };
    let reclaimable: u64 = page_cache.into_iter().filter_map(|name| stat_field(&stat, name)).sum();

    Some(limit.saturating_sub(usage.saturating_sub(reclaimable)))
}

fn stat_field(stat: &str, name: &str) -> Option<u64> {
    stat.lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.trim().parse().ok())
}

fn cpu_millicores(directory: &Path) -> Option<u64> {
    let quota = number(directory, "cpu.max", 0).or_else(|| number(directory, "cpu.cfs_quota_us", 0))?;
    let period = number(directory, "cpu.max", 1).or_else(|| number(directory, "cpu.cfs_period_us", 0))?;
    quota.checked_mul(1000)?.checked_div(period)
}

/// Reads one word of a file. Returns `None` for `max` and -1, which mean unlimited.
fn number(directory: &Path, file: &str, index: usize) -> Option<u64> {
    fs::read_to_string(directory.join(file))
        .ok()?
        .split_whitespace()
        .nth(index)?
        .parse()
        .ok()
}

fn read_or_empty(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn directory_with(files: &[(&str, &str)]) -> tempfile::TempDir {
        let root = tempfile::tempdir().expect("create a directory");
        for (path, content) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().expect("a parent")).expect("create a cgroup");
            fs::write(path, format!("{content}\n")).expect("write a limit");
        }
        root
    }

    fn limits_with(files: &[(&str, &str)], memberships: &str, mounts: &str) -> (Option<u64>, Option<u64>) {
        let root = directory_with(files);
        let limits = read_limits(memberships, &mounts.replace("ROOT", &root.path().to_string_lossy()));
        (limits.memory_bytes, limits.cpu_millicores)
    }

    #[test]
    fn takes_the_smallest_limit_of_nested_v2_groups() {
        let files = [
            ("pod/memory.max", "1000"),
            ("pod/cpu.max", "400000 100000"),
            ("pod/app/memory.max", "max"),
            ("pod/app/cpu.max", "75000 50000"),
            ("other/memory.max", "1"),
            ("other/cpu.max", "max 100000"),
        ];
        let mounts = "1 0 0:1 / ROOT rw shared:4 - cgroup2 cgroup2 rw";
        assert_eq!(limits_with(&files, "0::/pod/app", mounts), (Some(1000), Some(1500)));
        assert_eq!(limits_with(&files, "0::/other", mounts), (Some(1), None));
        assert_eq!(limits_with(&[("memory.max", "7")], "0::/", mounts), (Some(7), None));
    }

    #[test]
    fn reads_v1_groups_whose_subtree_is_mounted() {
        let memberships = "5:cpuset:/\n4:memory:/pod/app\n3:cpu,cpuacct:/pod/app\n0::/";
        let mounts = "1 0 0:1 /pod/app ROOT/m rw - cgroup cgroup rw,memory\n\
                      2 0 0:2 /pod/app ROOT/c rw - cgroup cgroup rw,cpu,cpuacct";
        let with = |memory, quota| {
            let files = [
                ("m/memory.limit_in_bytes", memory),
                ("c/cpu.cfs_quota_us", quota),
                ("c/cpu.cfs_period_us", "100"),
            ];
            limits_with(&files, memberships, mounts)
        };
        assert_eq!(with("4096", "50"), (Some(4096), Some(500)));
        assert_eq!(with("9223372036854771712", "-1"), (None, None));
    }

    #[test]
    fn the_page_cache_of_a_v2_group_is_available() {
        let stat = "anon 300\nfile 500\ninactive_file 150\nactive_file 50";
        for (limit, available) in [("1000", Some(600)), ("300", Some(0)), ("max", None)] {
            let group = directory_with(&[("memory.max", limit), ("memory.current", "600"), ("memory.stat", stat)]);
            assert_eq!(available_bytes(group.path()), available, "{limit}");
        }
    }

    #[test]
    fn a_hidden_ancestor_limits_the_available_memory_of_a_v1_group() {
        let unlimited = "9223372036854771712";
        for (limit, inherited, available) in [
            ("1000", "1000", Some(600)),
            (unlimited, "1000", Some(600)),
            (unlimited, unlimited, None),
        ] {
            let stat = format!("active_file 1\nhierarchical_memory_limit {inherited}\ntotal_inactive_file 200");
            let files = [
                ("memory.limit_in_bytes", limit),
                ("memory.usage_in_bytes", "600"),
                ("memory.stat", &stat),
            ];
            assert_eq!(
                available_bytes(directory_with(&files).path()),
                available,
                "{limit} {inherited}"
            );
        }
    }

    #[test]
    fn threads_follow_the_limits_and_not_the_node() {
        let threads = |memory_bytes, cpu_millicores, cores| {
            threads_for(
                Limits {
                    memory_bytes,
                    cpu_millicores,
                },
                cores,
            )
        };
        assert_eq!(threads(None, None, 2), 2);
        assert_eq!(threads(Some(1 << 30), None, 96), 4);
        assert_eq!(threads(Some(1 << 30), Some(5_500), 96), 6);
        assert_eq!(threads(Some(1 << 30), Some(64_000), 96), 8);
        assert_eq!(threads(Some(64 << 20), None, 96), 1);
    }
}
