//! Names the process that listens on a port which haptic or its HAProxy needs.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::File,
    io::{self, BufRead as _, BufReader},
    net::{Ipv6Addr, SocketAddr},
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::anyhow;
use haptic_agent::PortCheck;
use procfs::{
    FromReadSI as _,
    net::{TcpNetEntries, TcpNetEntry},
    process::{FDTarget, Process, all_processes},
};
use tokio::net::TcpSocket;

use crate::run::state_lock;

/// The state of a listening socket in `/proc/net/tcp`.
const LISTEN: &str = "0A";

/// The listening TCP sockets of this network namespace.
struct Listeners {
    sockets: Vec<TcpNetEntry>,
    /// The oldest process that has each socket, by inode. The sockets of other users' processes are missing.
    owners: BTreeMap<u64, SocketOwner>,
    /// The master of each HAProxy that an agent has started, by run directory. It may not have its workers' sockets.
    masters: BTreeMap<PathBuf, SocketOwner>,
}

#[derive(Clone)]
struct SocketOwner {
    pid: i32,
    name: String,
    started: u64,
    /// The run directory, if this is an HAProxy that an agent has started.
    run_dir: Option<PathBuf>,
}

/// Replaces the error of a listener whose address is in use with one that names the other process. `option` sets the
/// address.
pub(crate) fn explain_address_in_use<T>(
    bound: Result<T, impl Into<anyhow::Error>>,
    address: SocketAddr,
    option: &str,
) -> anyhow::Result<T> {
    bound.map_err(Into::into).map_err(|error| {
        let is_in_use = error
            .chain()
            .filter_map(|cause| cause.downcast_ref())
            .any(is_address_in_use);
        match is_in_use.then(|| Listeners::read().conflict(address, None)).flatten() {
            Some(conflict) => anyhow!("{conflict}, or change {option}"),
            None => error,
        }
    })
}

/// Returns the check for the HAProxy whose sockets are in `run_dir`. It ignores that HAProxy's own listeners.
pub(crate) fn check_for(run_dir: &Path) -> PortCheck {
    let run_dir = run_dir.to_owned();
    Arc::new(move |addresses: &[SocketAddr]| {
        let mut listeners = None;
        let conflict = |address: &SocketAddr| {
            let conflict = listeners
                .get_or_insert_with(Listeners::read)
                .conflict(*address, Some(&run_dir))?;
            // The socket may have been that of a process that was exiting.
            is_taken(*address).then(|| (*address, format!("{conflict}, or change the port in the configuration")))
        };
        addresses
            .iter()
            .filter(|address| is_taken(**address))
            .filter_map(conflict)
            .collect()
    })
}

/// Returns whether the address is unavailable to a socket that does not share its port.
fn is_taken(address: SocketAddr) -> bool {
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()
    } else {
        TcpSocket::new_v6()
    };
    let bound = socket.and_then(|socket| socket.set_reuseaddr(true).and_then(|()| socket.bind(address)));
    bound.is_err_and(|error| is_address_in_use(&error))
}

fn is_address_in_use(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::AddrInUse
}

/// Reads the listening sockets of a table. They come first, so the cost does not follow the number of connections.
fn listening_sockets(table: &str) -> Vec<TcpNetEntry> {
    let Ok(file) = File::open(table) else { return Vec::new() };
    let lines = BufReader::new(file).lines().map_while(Result::ok).enumerate();
    let lines = lines.take_while(|(index, line)| *index == 0 || line.split_whitespace().nth(3) == Some(LISTEN));
    let text = haptic_util::join(lines.map(|(_, line)| line), "\n");
    TcpNetEntries::from_read(text.as_bytes(), procfs::current_system_info()).map_or_default(|table| table.0)
}

// === impl Listeners ===

impl Listeners {
    fn read() -> Self {
        let sockets = [listening_sockets("/proc/net/tcp"), listening_sockets("/proc/net/tcp6")].concat();
        let mut owners: BTreeMap<u64, Option<SocketOwner>> =
            sockets.iter().map(|socket| (socket.inode, None)).collect();
        let mut masters = BTreeMap::<PathBuf, SocketOwner>::new();
        for process in all_processes().into_iter().flatten().flatten() {
            let Some(owner) = SocketOwner::from_process(&process) else {
                continue;
            };
            if let Some(run_dir) = &owner.run_dir
                && masters.get(run_dir).is_none_or(|known| owner.started < known.started)
            {
                masters.insert(run_dir.clone(), owner.clone());
            }
            for descriptor in process.fd().into_iter().flatten().flatten() {
                if let FDTarget::Socket(inode) = descriptor.target
                    && let Some(known) = owners.get_mut(&inode)
                    && known.as_ref().is_none_or(|known| owner.started < known.started)
                {
                    *known = Some(owner.clone());
                }
            }
        }
        let owners = owners
            .into_iter()
            .filter_map(|(inode, owner)| Some((inode, owner?)))
            .collect();
        Self {
            sockets,
            owners,
            masters,
        }
    }

    /// Describes the listener that keeps `address` from being bound, with the step that frees it. The HAProxy with the
    /// run directory `own` does not count.
    fn conflict(&self, address: SocketAddr, own: Option<&Path>) -> Option<String> {
        let on_port = || {
            self.sockets
                .iter()
                .filter(|socket| socket.local_address.port() == address.port())
        };
        let overlaps = |socket: &&TcpNetEntry| {
            let ours = address.ip();
            let theirs = socket.local_address.ip().to_canonical();
            ours.is_ipv4() == theirs.is_ipv4() && (ours == theirs || ours.is_unspecified() || theirs.is_unspecified())
        };
        let mut sockets: Vec<_> = on_port().filter(overlaps).collect();
        if sockets.is_empty() {
            // The tables do not show whether `[::]` includes IPv4, so it is the cause only if there is no other. For
            // haptic's own listeners it does, but HAProxy's may be `v6only`.
            let is_dual_stack = |other: &&TcpNetEntry| {
                other.local_address.ip() == Ipv6Addr::UNSPECIFIED
                    || (own.is_none() && address.ip() == Ipv6Addr::UNSPECIFIED)
            };
            sockets.extend(on_port().filter(is_dual_stack));
        }
        let is_running = own.is_some_and(|own| self.masters.contains_key(own));
        let description = sockets
            .into_iter()
            .find_map(|socket| match self.owners.get(&socket.inode) {
                Some(owner) if own.is_some() && owner.run_dir.as_deref() == own => None,
                Some(owner) => Some(
                    owner
                        .run_dir
                        .as_ref()
                        .and_then(|run_dir| self.masters.get(run_dir))
                        .unwrap_or(owner)
                        .describe(),
                ),
                // The descriptors of an HAProxy with file capabilities are not visible either.
                None if is_running => None,
                None => Some(format!(
                    "a process of user {}; find it with `sudo ss -ltnp 'sport = {}'` and stop it",
                    socket.uid,
                    address.port()
                )),
            })?;
        Some(format!("{address} is in use by {description}"))
    }
}

// === impl SocketOwner ===

impl SocketOwner {
    fn from_process(process: &Process) -> Option<Self> {
        let stat = process.stat().ok()?;
        let arguments = std::fs::read(format!("/proc/{}/cmdline", process.pid)).unwrap_or_default();
        // The agent passes `-S RUN_DIR/master.sock,OPTIONS`.
        let run_dir = arguments
            .split(|byte| [0, b','].contains(byte))
            .find_map(|argument| argument.strip_suffix(b"/master.sock"));
        let run_dir = run_dir.map(|path| OsStr::from_bytes(path).into());
        Some(Self {
            pid: process.pid,
            name: stat.comm,
            started: stat.starttime,
            run_dir,
        })
    }

    /// Names the process and how to stop it. Its arguments are omitted, because they may hold a password.
    fn describe(&self) -> String {
        let process = format!("{} (PID {})", self.name.escape_debug(), self.pid);
        let Some(state) = self
            .run_dir
            .as_deref()
            .filter(|run_dir| run_dir.ends_with("run"))
            .and_then(Path::parent)
        else {
            return format!("{process}; stop that process");
        };
        let shown = state.display().to_string().escape_debug().to_string();
        match state_lock::owner_pid(state) {
            Some(pid) => {
                format!(
                    "{process}, the HAProxy of another haptic (PID {pid}) with the state directory {shown}; stop that haptic"
                )
            }
            None => format!(
                "{process}, which haptic started with the state directory {shown}; stop it with `kill {}`",
                self.pid
            ),
        }
    }
}
