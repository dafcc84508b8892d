//! Confines the `haproxy -c` process.
//!
//! The standard library's `fork` copies the page tables of the whole process, and every page written afterwards causes
//! a page fault. A large process therefore starts configuration checks through a small helper process; see `starter`.
//!
//! Landlock and seccomp apply to a thread and its children. A dedicated thread therefore restricts itself permanently
//! and then spawns HAProxy. The rest of the process is unaffected, and no `unsafe` code has to run between fork and
//! exec.
//!
//! Resource limits apply to a whole process, so they are set on the child from outside. Meanwhile the child blocks
//! reading an empty first configuration file, which is its standard input: a pipe that the parent holds open. The
//! limits are therefore in place before HAProxy reads any of the rendered set, without a race.

use std::{
    collections::BTreeMap,
    io,
    os::{fd::RawFd, unix::process::CommandExt},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
};

use landlock::{
    ABI, Access, AccessFs, AccessNet, CompatLevel, Compatible, Ruleset, RulesetAttr, RulesetCreatedAttr, RulesetError,
    RulesetStatus, Scope, path_beneath_rules,
};
use rustix::{
    process::{Pid, Resource, Rlimit, prlimit},
    thread::{CapabilitySet, UnshareFlags},
};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter, SeccompRule,
};
use serde::{Deserialize, Serialize};

use crate::config_check::{ConfigCheckLimits, fallback, prelude};

/// The isolation applied to one check. Landlock, seccomp and resource limits are the baseline and need no privileges.
/// Namespaces are added where possible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JailReport {
    /// Separate network, PID and IPC namespaces.
    pub namespaces: Enforcement,
    /// Restricts file access to the file set, the binary, its libraries and public CA certificates.
    pub landlock: Enforcement,
    /// Blocks sockets, starting programs, and system calls that change the system.
    pub seccomp: Enforcement,
    /// Limits CPU time, memory, open files and processes, and forbids file writes and core dumps.
    pub rlimits: Enforcement,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Enforcement {
    Enforced,
    /// The kernel did not allow it, for the given reason.
    Unavailable(String),
}

/// The inputs of one configuration check.
#[derive(Serialize, Deserialize)]
pub(super) struct JailRequest {
    pub(super) binary: PathBuf,
    /// The directory of the file set.
    pub(super) tree: PathBuf,
    pub(super) limits: ConfigCheckLimits,
    /// The inherited descriptor of the request engine. It is in no file system, so it needs no Landlock rule.
    pub(super) engine: Option<RawFd>,
}

/// A confined check that has not read its file set yet.
pub(super) struct JailedCheck {
    child: Child,
    pub(super) report: JailReport,
}

/// The process that spawns the check.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Parent {
    /// The process that needs the verdict. It reads the output through pipes and kills the check's process group.
    Watcher,
    /// A helper process. The check inherits the helper's output and process group, and cannot leave that group.
    Starter,
}

/// Standard input as a path. When reopened this way, a pipe without a writer returns EOF, whereas a named pipe would
/// block.
const GATE: &str = "/proc/self/fd/0";

/// Spawns a confined check.
pub(super) fn spawn(request: &JailRequest, parent: Parent) -> io::Result<JailedCheck> {
    let JailRequest {
        binary, tree, limits, ..
    } = request;
    let command = command(request, parent);
    let readable = readable_paths(binary, tree);
    let executable = executable_paths(binary);
    let started = thread::scope(|scope| {
        let confined = thread::Builder::new().name("check-jail".to_owned());
        let running = confined.spawn_scoped(scope, || confined_spawn(command, &readable, &executable, parent))?;
        running
            .join()
            .map_err(|_| io::Error::other("the thread that starts checks panicked"))
    })?;
    let (child, [namespaces, landlock, seccomp]) = started?;
    let rlimits = Enforcement::from_result(set_limits(&child, limits));
    Ok(JailedCheck {
        child,
        report: JailReport {
            namespaces,
            landlock,
            seccomp,
            rlimits,
        },
    })
}

fn command(request: &JailRequest, parent: Parent) -> Command {
    let JailRequest {
        binary, tree, engine, ..
    } = request;
    let mut command = Command::new(binary);
    // As in the pod, a server whose name does not resolve has no address. In the jail, no name resolves.
    command.args(["-c", "-dr"]);
    command
        .args(["-f", GATE, "-f", prelude::FILE_NAME, "-f", "./haproxy.cfg"])
        .current_dir(tree)
        .env_clear()
        .env(fallback::VARIABLE, fallback::bind_arguments(tree))
        // As under an agent, so that the check skips the hashes that HAProxy would not compute there either.
        .env(crate::process::PASSWORD_SOCKET_VARIABLE, "unix@/nonexistent")
        .env(crate::process::REQUEST_SOCKET_VARIABLE, "unix@/nonexistent")
        .envs(engine.map(|descriptor| (crate::engine::PATH_VARIABLE, format!("/proc/self/fd/{descriptor}"))))
        .stdin(Stdio::piped())
        // Setting the current user and group changes nothing, but makes the standard library use a plain `fork`.
        // seccomp can distinguish that from the `vfork` of `os.execute`, `io.popen` and `posix_spawn`.
        .uid(rustix::process::getuid().as_raw())
        .gid(rustix::process::getgid().as_raw());
    if parent == Parent::Watcher {
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    }
    command
}

/// Confines the current thread and spawns `command`. The restrictions are permanent, so this must run on a dedicated
/// thread.
fn confined_spawn(
    mut command: Command,
    readable: &[PathBuf],
    executable: &[PathBuf],
    parent: Parent,
) -> io::Result<(Child, [Enforcement; 3])> {
    let namespaces = Enforcement::from_result(unshare());
    drop_capabilities();
    let landlock = match confine_files(readable, executable) {
        Ok(RulesetStatus::NotEnforced) => Enforcement::Unavailable("the kernel does not support Landlock".to_owned()),
        Ok(_) => Enforcement::Enforced,
        Err(error) => Enforcement::Unavailable(error.to_string()),
    };
    let seccomp = Enforcement::from_result(deny_calls(denied_calls(parent)));
    Ok((command.spawn()?, [namespaces, landlock, seccomp]))
}

/// Enters new namespaces. This requires `CAP_SYS_ADMIN`, which a multi-threaded process cannot gain by creating a user
/// namespace.
fn unshare() -> io::Result<()> {
    let flags = UnshareFlags::NEWNET | UnshareFlags::NEWPID | UnshareFlags::NEWIPC;
    #[expect(deprecated, reason = "unsafe only for file tables, which these flags do not affect")]
    rustix::thread::unshare(flags).map_err(io::Error::from)
}

/// Empties the bounding set, so that a child of root gets no capabilities. An unprivileged process has nothing to drop.
fn drop_capabilities() {
    for capability in CapabilitySet::all().iter() {
        let _ = rustix::thread::remove_capability_from_bounding_set(capability);
    }
}

fn confine_files(readable: &[PathBuf], executable: &[PathBuf]) -> Result<RulesetStatus, RulesetError> {
    let abi = ABI::V6;
    let read = AccessFs::ReadFile | AccessFs::ReadDir;
    let status = Ruleset::default()
        .set_compatibility(CompatLevel::BestEffort)
        .handle_access(AccessFs::from_all(abi))?
        .handle_access(AccessNet::from_all(abi))?
        .scope(Scope::from_all(abi))?
        .create()?
        .add_rules(path_beneath_rules(readable, read))?
        .add_rules(path_beneath_rules(executable, AccessFs::ReadFile | AccessFs::Execute))?
        .add_rules(path_beneath_rules(
            ["/dev/null"],
            AccessFs::ReadFile | AccessFs::WriteFile,
        ))?
        .restrict_self()?;
    Ok(status.ruleset)
}

/// Lists the paths that HAProxy, its dynamic loader and its libraries may read. None of the system paths holds secrets.
fn readable_paths(binary: &Path, tree: &Path) -> Vec<PathBuf> {
    const SYSTEM: [&str; 14] = [
        "/lib",
        "/lib64",
        "/usr/lib",
        "/usr/lib64",
        "/usr/local/lib",
        "/etc/ld.so.cache",
        "/dev/urandom",
        "/dev/random",
        // The CPU topology determines the default number of threads.
        "/sys/devices/system",
        // Public CA certificates, for `@system-ca` and the default of `verify`.
        "/etc/ssl/openssl.cnf",
        "/etc/ssl/certs",
        "/usr/share/ca-certificates",
        "/usr/local/share/ca-certificates",
        "/etc/pki",
    ];
    let mut paths: Vec<PathBuf> = SYSTEM.iter().map(PathBuf::from).collect();
    paths.push(tree.to_owned());
    // A binary with bundled libraries has them in an adjacent `lib` directory.
    if let Some(directory) = canonical(binary).parent() {
        paths.push(directory.join("lib"));
    }
    paths
}

/// Lists the binary and its dynamic loader, both of which the kernel opens for execution.
fn executable_paths(binary: &Path) -> Vec<PathBuf> {
    let binary = canonical(binary);
    let loader = crate::config_check::loader::find(&binary);
    let mut paths = vec![binary];
    paths.extend(loader.map(|loader| canonical(&loader)));
    paths
}

fn canonical(path: &Path) -> PathBuf {
    std::fs::canonicalize(path).unwrap_or_else(|_| path.to_owned())
}

fn set_limits(child: &Child, limits: &ConfigCheckLimits) -> io::Result<()> {
    let pid = Some(Pid::from_child(child));
    let cpu = limits.cpu.as_secs().max(1);
    for (resource, maximum) in [
        (Resource::Cpu, cpu),
        (Resource::As, limits.memory_bytes),
        (Resource::Nofile, limits.open_files),
        (Resource::Fsize, 0),
        (Resource::Core, 0),
        (Resource::Memlock, 0),
        // The kernel does not enforce this for uid 0. In that case the PID namespace contains a fork bomb.
        (Resource::Nproc, 0),
    ] {
        let limit = Rlimit {
            current: Some(maximum),
            maximum: Some(maximum),
        };
        prlimit(pid, resource, limit).map_err(io::Error::from)?;
    }
    Ok(())
}

pub(super) fn deny_calls(rules: Rules) -> io::Result<()> {
    // Deny the same calls under their x32 ABI numbers.
    #[cfg(target_arch = "x86_64")]
    let rules = rules
        .into_iter()
        .flat_map(|(call, rule)| [(call | 0x4000_0000, rule.clone()), (call, rule)])
        .collect();
    let denied = filter(rules, libc::EPERM)?;
    // On `ENOSYS`, the C library falls back to `clone`, whose flags a filter can inspect.
    let unknown = filter(BTreeMap::from([(libc::SYS_clone3, Vec::new())]), libc::ENOSYS)?;
    for program in [&unknown, &denied] {
        seccompiler::apply_filter(program).map_err(io::Error::other)?;
    }
    Ok(())
}

pub(super) type Rules = BTreeMap<i64, Vec<SeccompRule>>;

fn filter(rules: Rules, errno: i32) -> io::Result<BpfProgram> {
    let arch = std::env::consts::ARCH.try_into().map_err(io::Error::other)?;
    let action = SeccompAction::Errno(errno.cast_unsigned());
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, action, arch).map_err(io::Error::other)?;
    filter.try_into().map_err(io::Error::other)
}

/// Lists the system calls to deny, none of which `haproxy -c` needs. An allow list would differ between C libraries, so
/// a library upgrade could cause valid configurations to be rejected.
pub(super) fn denied_calls(parent: Parent) -> Rules {
    const CALLS: &[i64] = &[
        // Networking, including Unix sockets. Creating a socket is allowed because HAProxy probes for features, but
        // using it is not.
        libc::SYS_connect,
        libc::SYS_bind,
        libc::SYS_listen,
        libc::SYS_accept,
        libc::SYS_accept4,
        libc::SYS_sendmmsg,
        // Executing code that does not come from a file on the system.
        libc::SYS_execveat,
        libc::SYS_memfd_create,
        libc::SYS_memfd_secret,
        // Access to other processes.
        libc::SYS_ptrace,
        libc::SYS_kill,
        libc::SYS_pidfd_send_signal,
        libc::SYS_pidfd_getfd,
        libc::SYS_process_vm_readv,
        libc::SYS_process_vm_writev,
        libc::SYS_setsid,
        // Changes to the system.
        libc::SYS_mount,
        libc::SYS_umount2,
        libc::SYS_move_mount,
        libc::SYS_open_tree,
        libc::SYS_fsopen,
        libc::SYS_pivot_root,
        libc::SYS_chroot,
        libc::SYS_unshare,
        libc::SYS_setns,
        libc::SYS_bpf,
        libc::SYS_perf_event_open,
        libc::SYS_userfaultfd,
        libc::SYS_io_uring_setup,
        libc::SYS_keyctl,
        libc::SYS_add_key,
        libc::SYS_request_key,
        libc::SYS_open_by_handle_at,
        libc::SYS_init_module,
        libc::SYS_finit_module,
        libc::SYS_delete_module,
        libc::SYS_kexec_load,
        libc::SYS_reboot,
        libc::SYS_swapon,
        libc::SYS_syslog,
        libc::SYS_personality,
        libc::SYS_fanotify_init,
    ];
    let mut rules: Rules = CALLS.iter().map(|&call| (call, Vec::new())).collect();
    if parent == Parent::Starter {
        rules.insert(libc::SYS_setpgid, Vec::new());
    }
    #[cfg(target_arch = "x86_64")]
    rules.insert(libc::SYS_vfork, Vec::new());
    let vfork = u64::from(libc::CLONE_VFORK.cast_unsigned());
    let condition = SeccompCondition::new(0, SeccompCmpArgLen::Qword, SeccompCmpOp::MaskedEq(vfork), vfork)
        .expect("argument 0 exists");
    rules.insert(
        libc::SYS_clone,
        vec![SeccompRule::new(vec![condition]).expect("the rule has a condition")],
    );
    // Deny `sendto` with a destination address. Without one, the kernel rejects it on an unconnected socket.
    let condition = SeccompCondition::new(4, SeccompCmpArgLen::Qword, SeccompCmpOp::Ne, 0).expect("argument 4 exists");
    rules.insert(
        libc::SYS_sendto,
        vec![SeccompRule::new(vec![condition]).expect("the rule has a condition")],
    );
    rules
}

// === impl JailedCheck ===

impl JailedCheck {
    /// Closes the check's standard input, so that it proceeds to read the file set.
    pub(super) fn release(mut self) -> Child {
        drop(self.child.stdin.take());
        self.child
    }
}

// === impl Enforcement ===

impl Enforcement {
    pub fn is_enforced(&self) -> bool {
        *self == Self::Enforced
    }

    fn from_result(result: io::Result<()>) -> Self {
        match result {
            Ok(()) => Self::Enforced,
            Err(error) => Self::Unavailable(error.to_string()),
        }
    }
}
