//! The namespaces, root directory, limits and system call filter of the sandbox.

use std::{fs, io, path::Path};

use rustix::{
    process::{Resource, Rlimit, Signal, chroot, getegid, geteuid, set_parent_process_death_signal, setrlimit},
    thread::{CapabilitySet, UnshareFlags, remove_capability_from_bounding_set},
};
use seccompiler::{SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompRule};

use crate::config_check::{
    ConfigCheckLimits,
    jail::{self, Parent, Rules},
};

/// Enters new namespaces as their root user, which has no more rights on the host than the current user.
pub(super) fn enter_namespaces() -> io::Result<()> {
    let user = geteuid().as_raw();
    let group = getegid().as_raw();
    let flags = UnshareFlags::NEWUSER | UnshareFlags::NEWNET | UnshareFlags::NEWPID | UnshareFlags::NEWIPC;
    #[expect(deprecated, reason = "unsafe only for file tables, which these flags do not affect")]
    rustix::thread::unshare(flags)?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("0 {user} 1"))?;
    fs::write("/proc/self/gid_map", format!("0 {group} 1"))?;
    Ok(set_parent_process_death_signal(Some(Signal::KILL))?)
}

/// Confines the current process and the program that it executes next.
pub(super) fn confine(root: &Path, directory: &Path, limits: &ConfigCheckLimits) -> io::Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    chroot(root)?;
    std::env::set_current_dir(directory)?;
    // Listeners keep their ports, which may be below 1024.
    for bit in 0..u64::BITS {
        let capability = CapabilitySet::from_bits_retain(1 << bit);
        if capability != CapabilitySet::NET_BIND_SERVICE {
            match remove_capability_from_bounding_set(capability) {
                // The kernel does not have this capability.
                Ok(()) | Err(rustix::io::Errno::INVAL) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    jail::deny_calls(denied_calls())?;
    for (resource, maximum) in [
        (Resource::Cpu, limits.cpu.as_secs().max(1)),
        (Resource::As, limits.memory_bytes),
        (Resource::Fsize, 0),
        (Resource::Core, 0),
    ] {
        let maximum = rustix::process::getrlimit(resource)
            .maximum
            .map_or(maximum, |hard| hard.min(maximum));
        setrlimit(
            resource,
            Rlimit {
                current: Some(maximum),
                maximum: Some(maximum),
            },
        )?;
    }
    Ok(())
}

/// Lists the calls that a check may not make, except those for networking. New processes are denied too, and so are
/// socket families that a network namespace does not isolate, such as vsock.
fn denied_calls() -> Rules {
    let mut rules = jail::denied_calls(Parent::Starter);
    for call in [
        libc::SYS_connect,
        libc::SYS_bind,
        libc::SYS_listen,
        libc::SYS_accept,
        libc::SYS_accept4,
        libc::SYS_sendmmsg,
        libc::SYS_sendto,
    ] {
        rules.remove(&call);
    }
    let first_argument = |operation, value: i32| {
        SeccompCondition::new(0, SeccompCmpArgLen::Dword, operation, u64::from(value.cast_unsigned()))
            .expect("argument 0 exists")
    };
    let rule = |conditions| vec![SeccompRule::new(conditions).expect("the rule has a condition")];
    let families = [libc::AF_UNIX, libc::AF_INET, libc::AF_INET6];
    rules.insert(
        libc::SYS_socket,
        rule(families.map(|family| first_argument(SeccompCmpOp::Ne, family)).to_vec()),
    );
    let thread = SeccompCmpOp::MaskedEq(u64::from(libc::CLONE_THREAD.cast_unsigned()));
    rules.insert(libc::SYS_clone, rule(vec![first_argument(thread, 0)]));
    #[cfg(target_arch = "x86_64")]
    rules.insert(libc::SYS_fork, Vec::new());
    rules
}
