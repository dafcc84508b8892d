//! Manages a local HAProxy in master-worker mode: start, adopt, reload, monitor and stop.
//!
//! HAProxy outlives the process that starts it: it has its own process group, no standard input, and logs to pipes.
//! [`Launch::adopt`] later finds it through its master socket. On 3.0, 3.2 and 3.4, a worker exits within milliseconds
//! of its master being killed. [`Launch::leftovers`] still checks for orphans, because two processes that share a port
//! through `SO_REUSEPORT` silently split the traffic.
//!
//! The command line is `haproxy -W -db -dr -S RUN/master.sock,… -f RUN/agent.cfg -f BASE/haproxy.cfg -f BASE/.agent.cfg`.
//! The agent owns `agent.cfg`, which declares the worker's stats socket and the [`ProcessSettings`]. `.agent.cfg` loads
//! its command for old workers, and comes last because the Lua settings of `haproxy.cfg` must precede every script.
//! With `default-path config` in `haproxy.cfg`, every path is relative to the file that contains it, so the two
//! directories do not interfere, even after a reload.

mod bind;
mod family;
mod hosts;
mod master;
mod pipes;
mod ports;
mod scan;
mod settings;
mod start;

use std::{
    io,
    os::{fd::OwnedFd, unix::fs::DirBuilderExt as _},
    path::{Path, PathBuf},
    time::Duration,
};

use haptic_util::AtomicFile;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open};
use thiserror::Error;
use tokio::io::{Interest, unix::AsyncFd};

use crate::config_check::PodContents;
pub use bind::{BindError, failed_binds, test_bind};
pub use family::IpFamily;
pub use master::{Master, Processes, ReloadError};
pub use pipes::{OutputPipes, PIPE_BYTES};
pub use ports::listening_addresses;
pub use scan::{Memory, start_ticks};
pub(crate) use settings::RAW_RECORDS_VARIABLE;
pub use settings::{
    DRAINING_VARIABLE, OWN_PORTS_VARIABLE, PASSWORD_SOCKET_VARIABLE, ProcessSettings, REQUEST_SOCKET_VARIABLE,
    UPLOAD_SOCKET_NAME, USER_SWITCH_VARIABLE,
};

/// Maximum length of a Unix socket path that HAProxy can bind, allowing for the `.PID.tmp` suffix that it appends.
pub const MAX_SOCKET_PATH: usize = 97;
/// The file in the run directory to which agents that do not use pipes send HAProxy's output.
const LOG_FILE: &str = "haproxy.log";
/// Timeout for `show proc` on the master socket.
const MASTER_TIMEOUT: Duration = Duration::from_secs(10);
/// Polling interval for a process that has no pidfd.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The settings for running HAProxy.
#[derive(Clone, Debug)]
pub struct Launch {
    pub binary: PathBuf,
    /// Path of the file set's `haproxy.cfg`.
    pub config: PathBuf,
    /// Directory for `master.sock`, `worker.sock`, `agent.cfg` and the output pipes.
    pub run_dir: PathBuf,
    /// Timeout for both sockets to respond after a start.
    pub start_timeout: Duration,
}

/// A process identity that is safe against PID reuse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ProcessIdentity {
    pub pid: u32,
    /// Start time in clock ticks since boot, from `/proc/PID/stat`.
    pub start_ticks: u64,
}

/// A running master and its current worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Running {
    pub master: ProcessIdentity,
    pub worker: ProcessIdentity,
}

#[derive(Debug, Error)]
pub enum StartError {
    /// HAProxy exited during startup with this output.
    #[error("HAProxy failed to start: {output}")]
    Exited { output: String },
    #[error("could not run {binary}")]
    Spawn {
        binary: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("could not prepare {path} for HAProxy")]
    Prepare {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("the socket path {path} is longer than {MAX_SOCKET_PATH} bytes; choose a shorter directory")]
    SocketPath { path: PathBuf },
    #[error("HAProxy did not open its sockets within {limit:?}; its output: {output}")]
    Timeout { limit: Duration, output: String },
    #[error("processes {pids:?} of an earlier HAProxy did not exit and would share its ports")]
    Leftovers { pids: Vec<u32> },
}

/// A handle for awaiting the exit of a process, which need not be a child of this one.
#[derive(Debug)]
pub struct Exit {
    identity: ProcessIdentity,
    fd: Option<AsyncFd<OwnedFd>>,
}

/// Returns whether the output of a failed start or reload is about the files, rather than about the machine's ports
/// or memory.
pub fn is_rejection(output: &str) -> bool {
    let text = output.to_lowercase();
    text.contains("[alert]")
        && !["cannot bind", "out of memory"]
            .iter()
            .any(|symptom| text.contains(symptom))
}

// === impl Launch ===

impl Launch {
    pub fn master_socket(&self) -> PathBuf {
        self.run_dir.join("master.sock")
    }

    pub fn worker_socket(&self) -> PathBuf {
        self.run_dir.join("worker.sock")
    }

    pub fn agent_config(&self) -> PathBuf {
        self.run_dir.join("agent.cfg")
    }

    /// HAProxy resolves some paths of `haproxy.cfg` after it has read the last file, from that file's directory.
    fn script_config(&self) -> PathBuf {
        self.config.with_file_name(".agent.cfg")
    }

    /// Opens the pipes of HAProxy's standard output and error. Creates them and the run directory if they are missing.
    pub fn open_pipes(&self) -> Result<OutputPipes, StartError> {
        let created = std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.run_dir);
        created.map_err(|source| StartError::Prepare {
            path: self.run_dir.clone(),
            source,
        })?;
        let open = |name| {
            let path = self.run_dir.join(name);
            pipes::open(&path).map_err(|source| StartError::Prepare { path, source })
        };
        Ok(OutputPipes {
            stdout: open("stdout.pipe")?,
            stderr: open("stderr.pipe")?,
        })
    }

    /// Returns the file that `master` writes its output to, if an agent that does not use pipes started it.
    pub fn log_file(&self, master: ProcessIdentity) -> Option<PathBuf> {
        // The descriptor also leads to a deleted file, but is not accessible if the binary has file capabilities.
        let candidates = [
            PathBuf::from(format!("/proc/{}/fd/1", master.pid)),
            self.run_dir.join(LOG_FILE),
        ];
        candidates
            .into_iter()
            .find(|path| path.exists())
            .filter(|path| path.is_file())
    }

    /// Writes the agent's files for the `haproxy.cfg` on disk. They take effect at the next start or reload.
    pub async fn configure(&self, settings: &ProcessSettings) -> Result<(), StartError> {
        // HAProxy reports a missing or unreadable configuration itself.
        let config = std::fs::read(&self.config).unwrap_or_default();
        let config = String::from_utf8_lossy(&config);
        let script = self.run_dir.join("agent.lua");
        let previous = std::fs::read_to_string(self.agent_config()).unwrap_or_default();
        let hosts = hosts::assignments(&config, &previous, settings.preferred_family).await;
        let base = self.config.with_file_name("");
        let guards = PodContents::from_directory(&base).condition_guards(&config);
        for (path, text) in [
            (
                self.agent_config(),
                settings.render(&self.worker_socket(), &config) + &hosts + &guards,
            ),
            (self.script_config(), settings::load_script(&script, &config)),
            (script, include_str!("process/agent.lua").to_owned()),
        ] {
            // Most reloads change nothing here, and then do not depend on free space in the run directory.
            if !std::fs::read(&path).is_ok_and(|current| current == text.as_bytes()) {
                let written = AtomicFile::new(&path).single_writer().write(text.as_bytes());
                written.map_err(|source| StartError::Prepare { path, source })?;
            }
        }
        Ok(())
    }

    /// Starts HAProxy from the files on disk and waits until both sockets respond. First stops any processes that an
    /// earlier HAProxy left on the same sockets.
    ///
    /// The caller runs [`Launch::configure`] first, and reads the pipes. `take_output` returns HAProxy's standard error
    /// since its previous call, for error messages.
    pub async fn start(&self, take_output: impl Fn() -> String) -> Result<Running, StartError> {
        start::start(self, take_output).await
    }

    /// Finds a running HAProxy with the same sockets, binary and configuration path. Returns `None` if none responds or
    /// if it does not match, in which case [`Launch::start`] stops it first.
    pub async fn adopt(&self) -> Option<Running> {
        let master = Master::new(&self.master_socket(), self.start_timeout.min(MASTER_TIMEOUT));
        let processes = master.show_proc().await.ok()?;
        if !scan::runs(processes.master, &self.binary, &self.config) {
            return None;
        }
        let master = ProcessIdentity::read(processes.master)?;
        let worker = ProcessIdentity::read(processes.worker?)?;
        Some(Running { master, worker })
    }

    /// Returns the PIDs of all live processes that were started with this master socket: the master, current and old
    /// workers, and orphans.
    pub fn leftovers(&self) -> Vec<u32> {
        scan::processes_naming(&self.master_socket())
    }

    /// Returns the workers that started before the current one, oldest first. Does not need a responsive master.
    pub fn old_workers(&self, running: Running) -> Vec<ProcessIdentity> {
        let mut workers: Vec<_> = self.leftovers().into_iter().filter_map(ProcessIdentity::read).collect();
        workers.retain(|process| {
            ![running.master, running.worker].contains(process) && process.start_ticks <= running.worker.start_ticks
        });
        workers.sort_by_key(|worker| (worker.start_ticks, worker.pid));
        workers
    }

    /// Stops every process of this launch with SIGTERM, then with SIGKILL after `grace`.
    pub async fn kill_leftovers(&self, grace: Duration) -> Result<(), StartError> {
        start::stop_all(self, Signal::TERM, grace).await
    }

    /// Drains HAProxy (SIGUSR1) for at most `drain`, then kills any remaining processes.
    pub async fn stop(&self, drain: Duration) -> Result<(), StartError> {
        start::drain(self, drain).await
    }
}

// === impl ProcessIdentity ===

impl ProcessIdentity {
    /// Identifies a process. Returns `None` if it does not exist or is a zombie.
    pub fn read(pid: u32) -> Option<Self> {
        Some(Self {
            pid,
            start_ticks: start_ticks(pid)?,
        })
    }

    pub fn is_alive(&self) -> bool {
        Self::read(self.pid) == Some(*self)
    }

    /// Sends a signal, unless the process has exited.
    pub fn signal(&self, signal: Signal) {
        if self.is_alive()
            && let Some(pid) = i32::try_from(self.pid).ok().and_then(Pid::from_raw)
        {
            // The process may exit between the check and the signal, which is harmless.
            let _ = rustix::process::kill_process(pid, signal);
        }
    }
}

// === impl Exit ===

impl Exit {
    #[expect(
        deprecated,
        reason = "the replacement is unsafe to call, and an `OwnedFd` keeps its descriptor for its whole lifetime"
    )]
    pub fn watch(identity: ProcessIdentity) -> Self {
        let pid = i32::try_from(identity.pid).ok().and_then(Pid::from_raw);
        let fd = pid
            .and_then(|pid| pidfd_open(pid, PidfdFlags::NONBLOCK).ok())
            .and_then(|fd| AsyncFd::with_interest(fd, Interest::READABLE).ok());
        Self { identity, fd }
    }

    /// Waits until the process has exited. This method is cancel-safe.
    pub async fn wait(&self) {
        if !self.identity.is_alive() {
            return;
        }
        if let Some(fd) = &self.fd {
            // A readable pidfd means that the process has exited. On a reactor error, fall through to polling.
            let _ = fd.readable().await;
        }
        // Without a pidfd (descriptors are exhausted, or a sandbox does not support them), poll instead. Returning
        // early would make the caller kill an HAProxy that is still serving traffic.
        while self.identity.is_alive() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Checks that the path is short enough for HAProxy to bind a socket to it.
pub fn check_socket_path(path: &Path) -> Result<(), StartError> {
    if path.as_os_str().len() > MAX_SOCKET_PATH {
        return Err(StartError::SocketPath { path: path.to_owned() });
    }
    Ok(())
}
