//! A client for the runtime API on the worker's stats socket. It checks every response.
//!
//! Each batch is one line (`set severity-output number;a;b;c`) of at most [`REQUEST_BYTES`], sent on a new connection,
//! so that a reload between two batches never leaves commands going to the old worker. The old worker shares the
//! listening socket, though, and on a busy machine accepts a connection or two after the master has reported the reload
//! as done (seen on 3.2 and 3.4). A client that is bound to a worker therefore checks the responder's PID in every
//! batch.
//!
//! A payload comes last on its line and has its own delimiter. Responses arrive in order, each terminated by an empty
//! line. Any response other than the command's known success text is a failure, and the caller then falls back to a
//! reload.
//!
//! With `default-path config` in `haproxy.cfg`, HAProxy resolves every path relative to the configuration file that
//! contains it, and the runtime API identifies each file by exactly that relative path (tested on 3.0, 3.2 and 3.4,
//! after starts and reloads). A [`FilePath`] is therefore used in commands unchanged.

mod command;
mod describe;
mod execute;
mod limits;
pub(crate) mod lines;
mod old_worker;
mod response;
mod streams;
mod token;

use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use haptic_model::{FilePath, Keyword, MinorVersion, Op};
use thiserror::Error;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixStream,
    time::{Instant, sleep, timeout},
};

use crate::process::Running;

pub use describe::describe;
pub use limits::{BATCH_BYTES, COMMAND_WORDS, CRT_LIST_WORDS, REQUEST_BYTES, check_limits};
pub use old_worker::{OldWorker, OldWorkerError};
pub use response::RuntimeResponse;
pub use streams::{Stream, TunnelProgress, WorkerStreams};
pub use token::{UnsafeToken, check_token};

/// Maximum size of a response.
const MAX_RESPONSE_BYTES: u64 = 64 << 20;
/// The first command of every batch, so that failures can be recognised by severity rather than by wording.
const SEVERITY: &str = "set severity-output number";
/// Delay before resending a batch that reached a different worker.
const RETRY_DELAY: Duration = Duration::from_millis(2);

/// A client for the worker behind one stats socket (level admin).
#[derive(Clone, Debug)]
pub struct RuntimeClient {
    socket: PathBuf,
    version: MinorVersion,
    timeout: Duration,
    /// The worker that commands must reach. `None` accepts any worker.
    running: Option<Running>,
}

/// The result of [`RuntimeClient::execute`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Executed {
    /// Number of operations whose commands all succeeded.
    pub ops: usize,
    /// The deletions that are still pending, in order. [`RuntimeClient::try_delete`] completes them.
    pub deferred: Vec<Deletion>,
}

/// The final step of a deletion, which may have to wait for connections to close.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Deletion {
    Server {
        backend: String,
        server: String,
        /// The keywords from [`Op::ServerDel`].
        keywords: Option<Vec<Keyword>>,
    },
    /// A backend, which can be deleted only after its servers.
    Backend {
        name: String,
        /// The profile from [`Op::BackendDel`].
        profile: Option<String>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletionState {
    Gone,
    /// It still has connections. Retry later.
    Waiting,
    /// The configuration references it, so only a reload can remove it.
    Stuck,
}

/// The files that the worker has loaded and can update at run time. Names that are not a valid [`FilePath`]
/// (`@system-ca`, absolute paths) are skipped, because haptic did not write those files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoadedFiles {
    pub maps: Vec<FilePath>,
    /// Files that are loaded as ACL patterns and not as maps.
    pub patterns: Vec<FilePath>,
    pub certificates: Vec<FilePath>,
    pub ca_files: Vec<FilePath>,
    pub crl_files: Vec<FilePath>,
    pub crt_lists: Vec<FilePath>,
}

#[derive(Debug, Error)]
pub enum RuntimeError {
    #[error("could not communicate with HAProxy's runtime socket {socket}")]
    Socket {
        socket: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("HAProxy's runtime socket {socket} did not respond within {limit:?}")]
    Timeout { socket: PathBuf, limit: Duration },
    #[error("worker {got} responded on HAProxy's runtime socket {socket} instead of worker {expected}")]
    OtherWorker { socket: PathBuf, expected: u32, got: u32 },
    #[error("HAProxy rejected `{command}`: {response}")]
    Rejected { command: String, response: String },
    #[error("HAProxy responded to {got} of {expected} commands in the batch starting with `{first}`")]
    Unframed { expected: usize, got: usize, first: String },
    #[error(transparent)]
    UnsafeToken(#[from] UnsafeToken),
    #[error("could not read {path} for a runtime command")]
    File {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("runtime command `{command}` needs {size} {unit}, and HAProxy accepts at most {limit}")]
    TooLong {
        command: String,
        size: usize,
        limit: usize,
        unit: &'static str,
    },
    #[error("invalid port {0}: must be between 1 and 65535")]
    Port(u16),
}

// === impl Deletion ===

impl Deletion {
    /// Returns the deletion that an operation leaves pending.
    pub fn from_op(op: &Op) -> Option<Self> {
        match op {
            Op::ServerDel {
                backend,
                server,
                keywords,
            } => Some(Self::Server {
                backend: backend.to_string(),
                server: server.to_string(),
                keywords: keywords.clone(),
            }),
            Op::BackendDel { name, profile } => Some(Self::Backend {
                name: name.to_string(),
                profile: profile.as_deref().map(str::to_owned),
            }),
            _ => None,
        }
    }
}

// === impl RuntimeClient ===

impl RuntimeClient {
    pub fn new(socket: &Path, version: MinorVersion, timeout: Duration) -> Self {
        Self {
            socket: socket.to_owned(),
            version,
            timeout,
            running: None,
        }
    }

    /// Binds this client to a worker. A batch that reaches a different worker is resent until the timeout. That worker
    /// is usually an old one that is exiting, so the batch has no lasting effect there. If it is a newer one, the
    /// caller gets [`RuntimeError::OtherWorker`] and must reload from disk.
    pub fn bind_to(&mut self, running: Option<Running>) {
        self.running = running;
    }

    /// Runs operations in order. Certificates, CA files and whole maps are read from `base_dir`.
    ///
    /// Stops after the first batch that fails. Earlier commands are not undone, so the caller must reload.
    pub async fn execute(&self, ops: &[Op], base_dir: &Path) -> Result<Executed, RuntimeError> {
        execute::run(self, self.version, ops, base_dir).await
    }

    /// Attempts each pending deletion once, in batches.
    pub async fn try_delete(&self, deletions: &[Deletion]) -> Result<Vec<DeletionState>, RuntimeError> {
        execute::try_delete(self, deletions).await
    }

    /// Returns the PID of the responding worker, which may differ from the one that this client is bound to.
    pub async fn worker_pid(&self) -> Result<u32, RuntimeError> {
        pid(&self.send_to_any_worker(&["show info".to_owned()], None).await?[0])
    }

    /// Lists the files that the worker has loaded.
    pub async fn loaded_files(&self) -> Result<LoadedFiles, RuntimeError> {
        let commands = [
            "show map",
            "show acl",
            "show ssl cert",
            "show ssl ca-file",
            "show ssl crl-file",
            "show ssl crt-list",
        ];
        let responses = self.send(&commands.map(str::to_owned), None).await?;
        let [maps, acls, certificates, ca_files, crl_files, crt_lists] = responses.as_slice() else {
            return Err(RuntimeError::Unframed {
                expected: 6,
                got: responses.len(),
                first: commands[0].to_owned(),
            });
        };
        let maps = response::names_in_parentheses(&maps.text);
        let mut patterns = response::names_in_parentheses(&acls.text);
        patterns.retain(|path| !maps.contains(path));
        Ok(LoadedFiles {
            maps,
            patterns,
            certificates: response::names(&certificates.text),
            ca_files: response::names(&ca_files.text),
            crl_files: response::names(&crl_files.text),
            crt_lists: response::names(&crt_lists.text),
        })
    }

    /// Sets a process variable to true.
    pub async fn set_flag(&self, variable: &'static str) -> Result<(), RuntimeError> {
        let commands = [
            "experimental-mode on".to_owned(),
            format!("set var {variable} bool(true)"),
        ];
        let responses = self.send(&commands, None).await?;
        let rejected = responses
            .iter()
            .zip(&commands)
            .find(|(response, _)| !response.is_empty());
        rejected.map_or(Ok(()), |(response, command)| Err(response.to_error(command)))
    }

    /// Runs an arbitrary read-only command, e.g. `show servers state`.
    pub async fn send_one(&self, command: &str) -> Result<RuntimeResponse, RuntimeError> {
        let mut responses = self.send(&[command.to_owned()], None).await?;
        responses.pop().ok_or(RuntimeError::Unframed {
            expected: 1,
            got: 0,
            first: command.to_owned(),
        })
    }

    /// Sends commands as one line, with an optional payload for the last one, and returns one response per command.
    pub(crate) async fn send(
        &self,
        commands: &[String],
        payload: Option<&str>,
    ) -> Result<Vec<RuntimeResponse>, RuntimeError> {
        let Some(running) = self.running else {
            return self.send_to_any_worker(commands, payload).await;
        };
        let expected = running.worker.pid;
        let mut batch = Vec::with_capacity(commands.len() + 1);
        batch.push("show info".to_owned());
        batch.extend_from_slice(commands);
        let deadline = Instant::now() + self.timeout;
        loop {
            let mut responses = self.send_to_any_worker(&batch, payload).await?;
            let got = pid(&responses.remove(0))?;
            if got == expected {
                return Ok(responses);
            }
            if Instant::now() + RETRY_DELAY >= deadline {
                return Err(RuntimeError::OtherWorker {
                    socket: self.socket.clone(),
                    expected,
                    got,
                });
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Like [`RuntimeClient::send`], but accepts a response from any worker.
    async fn send_to_any_worker(
        &self,
        commands: &[String],
        payload: Option<&str>,
    ) -> Result<Vec<RuntimeResponse>, RuntimeError> {
        let first = response::without_entry(commands.first().map_or("", String::as_str)).to_owned();
        let mut line = String::with_capacity(SEVERITY.len() + 64 * commands.len() + payload.map_or(0, str::len));
        line.push_str(SEVERITY);
        for command in commands {
            line.push(';');
            line.push_str(command);
        }
        if let Some(payload) = payload {
            let delimiter = command::unused_delimiter(payload);
            line.push_str(" <<");
            line.push_str(&delimiter);
            line.push('\n');
            line.push_str(payload);
            line.push_str(if payload.ends_with('\n') { "" } else { "\n" });
            line.push_str(&delimiter);
        }
        line.push('\n');
        limits::check(&first, line.len(), REQUEST_BYTES, "bytes")?;
        let mut text = Vec::with_capacity(1024);
        let exchange = async {
            let mut stream = UnixStream::connect(&self.socket).await?;
            stream.write_all(line.as_bytes()).await?;
            stream.take(MAX_RESPONSE_BYTES).read_to_end(&mut text).await
        };
        timeout(self.timeout, exchange)
            .await
            .map_err(|_| RuntimeError::Timeout {
                socket: self.socket.clone(),
                limit: self.timeout,
            })?
            .map_err(|source| RuntimeError::Socket {
                socket: self.socket.clone(),
                source,
            })?;
        let expected = commands.len();
        let mut responses = response::frames(&String::from_utf8_lossy(&text));
        // The first frame belongs to `set severity-output`.
        if responses.len() != expected + 1 {
            let got = responses.len().saturating_sub(1);
            return Err(RuntimeError::Unframed { expected, got, first });
        }
        responses.remove(0);
        Ok(responses)
    }
}

fn pid(info: &RuntimeResponse) -> Result<u32, RuntimeError> {
    let pid = info
        .text
        .lines()
        .find_map(|line| line.strip_prefix("Pid: ")?.trim().parse().ok());
    pid.ok_or_else(|| info.to_error("show info"))
}

// === impl Deletion ===

impl std::fmt::Display for Deletion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Server { backend, server, .. } => write!(f, "{backend}/{server}"),
            Self::Backend { name, .. } => f.write_str(name),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::{io::AsyncBufReadExt as _, io::BufReader, net::UnixListener};

    use super::*;
    use crate::{process::ProcessIdentity, version::OLDEST};

    /// The second fake worker. Its master does not exist.
    const SECOND: Running = Running {
        master: ProcessIdentity { pid: 0, start_ticks: 0 },
        worker: ProcessIdentity { pid: 2, start_ticks: 0 },
    };

    /// Simulates an old worker accepting the first connections after a reload, which a real HAProxy does only on a busy
    /// machine. Returns the lines that each worker received.
    async fn fake_workers(listener: &UnixListener, pids: &[u32]) -> Vec<(u32, String)> {
        let mut sent = Vec::new();
        for pid in pids {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut line = String::new();
            stream.read_line(&mut line).await.unwrap();
            let responses = line.trim_end().split(';').map(|command| match command {
                "show info" => format!("Name: HAProxy\nPid: {pid}\n\n"),
                _ => "\n".to_owned(),
            });
            stream
                .write_all(responses.collect::<String>().as_bytes())
                .await
                .unwrap();
            sent.push((*pid, line));
        }
        sent
    }

    #[tokio::test]
    async fn resends_a_batch_that_reached_the_old_worker() {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("worker.sock");
        let listener = UnixListener::bind(&socket).unwrap();
        let workers = fake_workers(&listener, &[1, 1, 2]);
        let mut client = RuntimeClient::new(&socket, OLDEST, Duration::from_secs(10));
        client.bind_to(Some(SECOND));
        let (response, sent) = tokio::join!(client.send_one("set server b/s weight 1"), async {
            tokio::time::timeout(Duration::from_secs(10), workers).await.unwrap()
        });
        assert!(response.unwrap().is_empty());
        let line = "set severity-output number;show info;set server b/s weight 1\n";
        assert_eq!(sent, [1, 1, 2].map(|pid| (pid, line.to_owned())));
    }

    #[tokio::test]
    async fn reports_a_different_worker_that_keeps_responding() {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("worker.sock");
        let listener = UnixListener::bind(&socket).unwrap();
        let workers = fake_workers(&listener, &[1; 1000]);
        let mut client = RuntimeClient::new(&socket, OLDEST, Duration::from_millis(100));
        client.bind_to(Some(SECOND));
        let response = tokio::select! {
            response = client.send_one("show map") => response,
            sent = workers => panic!("sent {} requests", sent.len()),
        };
        assert!(
            matches!(
                response,
                Err(RuntimeError::OtherWorker {
                    expected: 2,
                    got: 1,
                    ..
                })
            ),
            "{response:?}"
        );
    }
}
