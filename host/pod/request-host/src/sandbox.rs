//! Confines the request host, in case a plugin escapes from WebAssembly or a token exploits a parser.
//!
//! The host runs as the agent's user, which owns the TLS keys and HAProxy's Unix sockets.

use std::{collections::BTreeMap, env, io, path::PathBuf};

use haptic_request_checks::store::StoreSettings;
use landlock::{
    ABI, Access as _, AccessFs, AccessNet, CompatLevel, Compatible as _, Ruleset, RulesetAttr as _,
    RulesetCreatedAttr as _, RulesetError, RulesetStatus, Scope, path_beneath_rules,
};
use rustix::thread::{CapabilitySet, CapabilitySets, set_capabilities};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter, SeccompRule,
};

/// The resolver's configuration and public CA certificates.
const READABLE_PATHS: [&str; 16] = [
    "/etc/resolv.conf",
    "/etc/hosts",
    "/etc/host.conf",
    "/etc/gai.conf",
    "/etc/nsswitch.conf",
    // These services replace `resolv.conf`, and a rule for a file does not cover its replacement.
    "/run/systemd/resolve",
    "/run/resolvconf",
    "/etc/ssl/certs",
    "/etc/ssl/cert.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ca-certificates",
    "/etc/pki/ca-trust",
    "/etc/pki/tls/certs",
    "/usr/share/ca-certificates",
    "/usr/local/share/ca-certificates",
    "/var/lib/ca-certificates",
];

/// The system calls that are allowed with any arguments.
const CALLS: &[i64] = &[
    // Open descriptors, and the metadata of files.
    libc::SYS_read,
    libc::SYS_readv,
    libc::SYS_pread64,
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_lseek,
    libc::SYS_close,
    libc::SYS_fcntl,
    libc::SYS_fstat,
    libc::SYS_newfstatat,
    libc::SYS_statx,
    libc::SYS_getdents64,
    libc::SYS_readlinkat,
    libc::SYS_faccessat,
    // Memory. Wasmtime shares a module's initial memory between its instances through a memfd.
    libc::SYS_brk,
    libc::SYS_mmap,
    libc::SYS_mremap,
    libc::SYS_munmap,
    libc::SYS_mprotect,
    libc::SYS_madvise,
    libc::SYS_membarrier,
    libc::SYS_memfd_create,
    libc::SYS_ftruncate,
    // Threads and signal handlers.
    libc::SYS_futex,
    libc::SYS_set_robust_list,
    libc::SYS_rseq,
    libc::SYS_prctl,
    libc::SYS_sched_yield,
    libc::SYS_sched_getaffinity,
    libc::SYS_getcpu,
    libc::SYS_getpid,
    libc::SYS_gettid,
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_sigaltstack,
    libc::SYS_restart_syscall,
    libc::SYS_exit,
    libc::SYS_exit_group,
    // Time, random numbers and the host name.
    libc::SYS_clock_gettime,
    libc::SYS_clock_getres,
    libc::SYS_clock_nanosleep,
    libc::SYS_nanosleep,
    libc::SYS_gettimeofday,
    libc::SYS_getrandom,
    libc::SYS_uname,
    // Sockets.
    libc::SYS_epoll_ctl,
    libc::SYS_epoll_pwait,
    libc::SYS_ppoll,
    libc::SYS_accept4,
    libc::SYS_bind,
    libc::SYS_connect,
    libc::SYS_shutdown,
    libc::SYS_getsockname,
    libc::SYS_getpeername,
    libc::SYS_getsockopt,
    libc::SYS_setsockopt,
    libc::SYS_sendto,
    libc::SYS_sendmsg,
    libc::SYS_sendmmsg,
    libc::SYS_recvfrom,
    libc::SYS_recvmsg,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_epoll_wait,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_poll,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_stat,
];

/// Confines the current thread and the threads that it starts later. Returns the mechanisms that are unavailable, each
/// with the reason.
pub fn confine_thread() -> Vec<String> {
    let none = CapabilitySet::empty();
    let capabilities = set_capabilities(
        None,
        CapabilitySets {
            effective: none,
            permitted: none,
            inheritable: none,
        },
    );
    let landlock = match confine_files() {
        Ok(RulesetStatus::NotEnforced) => Some("the kernel does not support it".to_owned()),
        Ok(_) => None,
        Err(error) => Some(error.to_string()),
    };
    let errors = [
        capabilities
            .err()
            .map(|error| format!("dropping capabilities: {error}")),
        landlock.map(|reason| format!("Landlock: {reason}")),
        confine_calls().err().map(|error| format!("seccomp: {error}")),
    ];
    errors.into_iter().flatten().collect()
}

fn confine_files() -> Result<RulesetStatus, RulesetError> {
    let mut paths = READABLE_PATHS.map(PathBuf::from).to_vec();
    paths.extend(env::var_os("SSL_CERT_FILE").map(PathBuf::from));
    paths.extend(StoreSettings::from_environment().tls_directory);
    paths.extend(env::var_os("SSL_CERT_DIR").iter().flat_map(env::split_paths));
    let abi = ABI::V6;
    let status = Ruleset::default()
        .set_compatibility(CompatLevel::BestEffort)
        .handle_access(AccessFs::from_all(abi))?
        .handle_access(AccessNet::BindTcp)?
        .scope(Scope::from_all(abi))?
        .create()?
        .add_rules(path_beneath_rules(paths, AccessFs::ReadFile | AccessFs::ReadDir))?
        .restrict_self()?;
    Ok(status.ruleset)
}

/// Makes all other calls fail with `ENOSYS`, on which libraries fall back to older ones, e.g. from `clone3` to `clone`.
fn confine_calls() -> io::Result<()> {
    let rule = |argument, operation, value: i32| {
        let value = u64::from(value.cast_unsigned());
        let condition = SeccompCondition::new(argument, SeccompCmpArgLen::Dword, operation, value);
        SeccompRule::new(vec![condition.expect("the argument exists")]).expect("the rule has a condition")
    };
    let allow_values = |argument, values: &[i32]| {
        values
            .iter()
            .map(|value| rule(argument, SeccompCmpOp::Eq, *value))
            .collect()
    };
    let masked = |argument, mask: i32, value| {
        vec![rule(
            argument,
            SeccompCmpOp::MaskedEq(mask.cast_unsigned().into()),
            value,
        )]
    };
    let writing = libc::O_WRONLY | libc::O_RDWR | libc::O_CREAT | libc::O_TRUNC;
    let requests = [libc::FIONBIO, libc::FIONREAD].map(|request| i32::try_from(request).unwrap_or_default());

    let mut rules: BTreeMap<i64, Vec<SeccompRule>> = CALLS.iter().map(|call| (*call, Vec::new())).collect();
    rules.extend([
        (libc::SYS_openat, masked(2, writing, 0)),
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_open, masked(1, writing, 0)),
        (libc::SYS_ioctl, allow_values(1, &requests)),
        (libc::SYS_socket, allow_values(0, &[libc::AF_INET, libc::AF_INET6])),
        (libc::SYS_clone, masked(0, libc::CLONE_THREAD, libc::CLONE_THREAD)),
        (libc::SYS_tgkill, allow_values(0, &[std::process::id().cast_signed()])),
        (libc::SYS_prlimit64, allow_values(0, &[0])),
    ]);
    let arch = env::consts::ARCH.try_into().map_err(io::Error::other)?;
    let unknown = SeccompAction::Errno(libc::ENOSYS.cast_unsigned());
    let filter = SeccompFilter::new(rules, unknown, SeccompAction::Allow, arch).map_err(io::Error::other)?;
    seccompiler::apply_filter(&BpfProgram::try_from(filter).map_err(io::Error::other)?).map_err(io::Error::other)
}
