//! Keeps two standalone controllers out of one state directory, where they would both manage the same HAProxy.

use std::{
    fs::{self, File, TryLockError},
    io::Write as _,
    path::Path,
    process,
    time::Duration,
};

use anyhow::{Context as _, bail};
use haptic_haproxy::process::listening_addresses;
use tokio::time::{Instant, sleep};

/// The file that is locked. It has the ID of the process that locked it last.
const FILE: &str = "lock";
/// The time that a process which was just killed may need to exit.
const EXIT_TIME: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Locks the state directory until the result is dropped or the process exits. HAProxy does not inherit the lock.
pub(super) async fn acquire(state: &Path) -> anyhow::Result<File> {
    let path = state.join(FILE);
    let opened = File::options().create(true).append(true).open(&path);
    let mut file = opened.with_context(|| format!("opening {}", path.display()))?;
    let deadline = Instant::now() + EXIT_TIME;
    loop {
        match file.try_lock() {
            Ok(()) => break,
            Err(TryLockError::WouldBlock) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            Err(TryLockError::WouldBlock) => bail!(in_use(state)),
            Err(TryLockError::Error(error)) => {
                tracing::warn!(%error, "cannot lock the state directory; make sure that no other haptic uses it");
                break;
            }
        }
    }
    // Only messages need the ID, so a full disk must not prevent the start.
    let _ = file.set_len(0).and_then(|()| write!(file, "{}", process::id()));
    Ok(file)
}

/// Returns the ID of the process that has locked the state directory.
pub(crate) fn owner_pid(state: &Path) -> Option<u32> {
    let path = state.join(FILE);
    let is_locked = matches!(File::open(&path).ok()?.try_lock_shared(), Err(TryLockError::WouldBlock));
    fs::read_to_string(path).ok().filter(|_| is_locked)?.parse().ok()
}

fn in_use(state: &Path) -> String {
    let pid = owner_pid(state).map_or_default(|pid| format!(" (PID {pid})"));
    let config = fs::read_to_string(state.join("haproxy").join(haptic_model::CONFIG_PATH)).unwrap_or_default();
    let ports = match haptic_util::join(listening_addresses(&config), ", ") {
        addresses if addresses.is_empty() => addresses,
        addresses => format!(", whose HAProxy listens on {addresses}"),
    };
    format!(
        "the state directory {} is in use by another haptic{pid}{ports}; stop that process, or use another --state and \
         other ports",
        state.display()
    )
}
