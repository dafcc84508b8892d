//! Raises the limit of open files. containerd 2 and systemd set a soft limit of 1,024, and each watch needs a socket.

use rustix::process::{Resource, getrlimit, setrlimit};

/// The highest soft limit to set. Child processes inherit it, and some close every descriptor up to it.
const MAX_SOFT_LIMIT: u64 = 1 << 20;

/// Raises the soft limit towards the hard one. It leaves the hard limit alone, from which `maxconn` is derived.
pub(crate) fn raise_soft_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(u64::MAX).min(MAX_SOFT_LIMIT);
    if limit.current.is_none_or(|current| current >= wanted) {
        return;
    }

    limit.current = Some(wanted);
    // Only a seccomp profile can deny this, and a small installation works with the old limit.
    let _ = setrlimit(Resource::Nofile, limit);
}
