//! Read-only queries that show whether a worker responds and whether its memory matches the files on disk.
//!
//! Every query includes `show info` to identify the responding worker. Responses are searched rather than split into
//! one frame per command, because they quote certificate fields that a tenant controls.

mod counters;
mod files;
pub(crate) mod servers;

use std::{
    collections::{BTreeSet, HashMap},
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use haptic_model::FilePath;
use thiserror::Error;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixStream,
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};

pub use counters::{BackendCounters, ServerCounters};
pub use servers::{Backend, Server};

use crate::{inspect::files::MapMatch, runtime::check_token};

/// Maximum size of a response.
const RESPONSE_BYTES: u64 = 1 << 30;
/// Certificates per query. 40 paths of maximum length fit on one command line.
const CERTIFICATES_PER_QUERY: usize = 40;
/// Delay before retrying a query that reached an old worker.
const RETRY_DELAY: Duration = Duration::from_millis(2);

/// A client for read-only queries on a worker's stats socket.
#[derive(Clone, Debug)]
pub struct Inspector {
    socket: PathBuf,
    timeout: Duration,
}

/// The fields of `show info` that the agent uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkerInfo {
    pub pid: u32,
    /// Log lines that the worker could not write since it started.
    pub dropped_logs: u64,
    pub connections: u64,
    pub max_connections: u64,
}

/// The loaded files that do not match their content on disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileDifferences {
    pub differing: Vec<FilePath>,
    /// Maps with the same entries in a different order.
    pub reordered: Vec<FilePath>,
}

#[derive(Debug, Error)]
pub enum InspectError {
    #[error("HAProxy's worker did not respond on {socket} within {limit:?}")]
    Unresponsive { socket: PathBuf, limit: Duration },
    #[error("could not query HAProxy's runtime socket {socket}")]
    Socket {
        socket: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("worker {got} responded instead of worker {expected}")]
    OtherWorker { expected: u32, got: u32 },
    #[error("HAProxy's response to `{0}` is incomplete or has an unknown format")]
    Malformed(String),
}

// === impl Inspector ===

impl Inspector {
    /// Creates a client whose queries each time out after `timeout`.
    pub fn new(socket: &Path, timeout: Duration) -> Self {
        Self {
            socket: socket.to_owned(),
            timeout,
        }
    }

    /// Returns the pid of the worker that responds.
    pub async fn worker_pid(&self) -> Result<u32, InspectError> {
        Ok(self.worker_info().await?.pid)
    }

    /// Describes the worker that responds.
    pub async fn worker_info(&self) -> Result<WorkerInfo, InspectError> {
        Ok(self.exchange("").await?.0)
    }

    /// Compares the maps, pattern files, certificates, CA files and crt-lists of `worker` with their files.
    ///
    /// `read` returns a file's content, or `None` for a file to skip. HAProxy shows no digest of a CRL, a private key or a
    /// certificate's chain, so those are not compared.
    pub async fn compare_files(
        &self,
        worker: u32,
        read: impl Fn(&FilePath) -> Option<Vec<u8>>,
    ) -> Result<FileDifferences, InspectError> {
        let mut found = FileDifferences::default();
        for path in files::pattern_names(&self.query(worker, "show map").await?) {
            let Some(file) = read(&path) else { continue };
            match files::compare_map(&file, &self.query(worker, &format!("show map {path}")).await?) {
                MapMatch::Equal => {}
                MapMatch::Reordered => found.reordered.push(path),
                MapMatch::Different => found.differing.push(path),
            }
        }
        let kinds: [(&str, &str, files::Matches); 3] = [
            ("show acl", "", files::patterns_match),
            ("show ssl crt-list", "-n ", files::crt_list_matches),
            ("show ssl ca-file", "", files::ca_file_matches),
        ];
        for (command, option, matches) in kinds {
            let listing = self.query(worker, command).await?;
            let names = if command == "show acl" {
                files::pattern_names(&listing)
            } else {
                files::tls_names(&listing)
            };
            for path in names {
                let Some(file) = read(&path) else { continue };
                if !matches(&file, &self.query(worker, &format!("{command} {option}{path}")).await?) {
                    found.differing.push(path);
                }
            }
        }
        let certificates = files::tls_names(&self.query(worker, "show ssl cert").await?);
        for batch in certificates.chunks(CERTIFICATES_PER_QUERY) {
            let leaves: Vec<_> = batch
                .iter()
                .filter_map(|path| Some((path, files::fingerprints(&read(path)?).next()?)))
                .collect();
            if self.has_certificates(worker, &leaves).await? {
                continue;
            }
            for leaf in leaves.chunks(1) {
                if !self.has_certificates(worker, leaf).await? {
                    found.differing.push(leaf[0].0.clone());
                }
            }
        }
        Ok(found)
    }

    /// Lists the backends of `worker` with their servers.
    pub async fn backends(&self, worker: u32) -> Result<Vec<Backend>, InspectError> {
        let statistics = self.query(worker, "show stat -1 2 -1").await?;
        let state = self.query(worker, "show servers state").await?;
        servers::parse(&statistics, &state).ok_or_else(|| InspectError::Malformed("show servers state".to_owned()))
    }

    /// Returns whether any of these frontends has a connection.
    pub async fn has_clients(&self, worker: u32, frontends: &BTreeSet<String>) -> Result<bool, InspectError> {
        let statistics = self.query(worker, "show stat -1 1 -1").await?;
        let is_busy = |row: &str| match row.split(',').collect::<Vec<_>>()[..] {
            [name, "FRONTEND", _, _, connections, ..] => connections != "0" && frontends.contains(name),
            _ => false,
        };
        Ok(statistics.lines().any(is_busy))
    }

    /// Returns the counters of one backend, or `None` if `worker` lacks it. HAProxy walks its list of proxies for this,
    /// so each backend has its own query, between which the thread serves requests.
    pub async fn backend_counters(&self, worker: u32, name: &str) -> Result<Option<BackendCounters>, InspectError> {
        // HAProxy reads an unknown name as a number, and -1 selects every backend.
        if check_token(name).is_err() || name.starts_with('-') {
            return Ok(None);
        }
        let statistics = self.query(worker, &format!("show stat {name} 6 -1")).await?;
        Ok(counters::parse(&statistics).remove(name))
    }

    /// Returns the counters of all backends. The cost grows with their number, in the worker as well.
    pub async fn all_backend_counters(&self, worker: u32) -> Result<HashMap<String, BackendCounters>, InspectError> {
        const COMMAND: &str = "show stat -1 6 -1";
        let statistics = self.query(worker, COMMAND).await?;
        let parsed = spawn_blocking(move || counters::parse(&statistics)).await;
        parsed.map_err(|_| InspectError::Malformed(COMMAND.to_owned()))
    }

    async fn has_certificates(&self, worker: u32, leaves: &[(&FilePath, String)]) -> Result<bool, InspectError> {
        if leaves.is_empty() {
            return Ok(true);
        }
        let commands: Vec<_> = leaves.iter().map(|(path, _)| format!("show ssl cert {path}")).collect();
        let response = self.query(worker, &commands.join(";")).await?;
        let mut shown = files::shown_fingerprints(&response);
        Ok(leaves
            .iter()
            .all(|(_, expected)| shown.any(|fingerprint| fingerprint == expected)))
    }

    /// Runs a query, and retries if it reaches a different worker. An old worker briefly accepts connections after a
    /// reload.
    async fn query(&self, worker: u32, commands: &str) -> Result<String, InspectError> {
        let deadline = Instant::now() + self.timeout;
        loop {
            let (WorkerInfo { pid: got, .. }, response) = self.exchange(commands).await?;
            if got == worker {
                return Ok(response);
            }
            if Instant::now() >= deadline {
                return Err(InspectError::OtherWorker { expected: worker, got });
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn exchange(&self, commands: &str) -> Result<(WorkerInfo, String), InspectError> {
        let line = if commands.is_empty() {
            "show info\n".to_owned()
        } else {
            format!("show info;{commands}\n")
        };
        let mut response = Vec::new();
        let exchange = async {
            let mut stream = UnixStream::connect(&self.socket).await?;
            stream.write_all(line.as_bytes()).await?;
            stream.take(RESPONSE_BYTES).read_to_end(&mut response).await
        };
        match timeout(self.timeout, exchange).await {
            Ok(Ok(_)) => {}
            // `WouldBlock` means that the listen queue is full.
            Ok(Err(source)) if source.kind() != io::ErrorKind::WouldBlock => {
                return Err(InspectError::Socket {
                    socket: self.socket.clone(),
                    source,
                });
            }
            _ => {
                return Err(InspectError::Unresponsive {
                    socket: self.socket.clone(),
                    limit: self.timeout,
                });
            }
        }
        let response = String::from_utf8_lossy(&response);
        let parsed = response
            .split_once("\n\n")
            .filter(|_| response.ends_with("\n\n"))
            .and_then(|(info, rest)| {
                let field = |name| info.lines().find_map(|line| line.strip_prefix(name));
                let count = |name| field(name).and_then(|count| count.parse().ok()).unwrap_or(0);
                let info = WorkerInfo {
                    pid: field("Pid: ")?.parse().ok()?,
                    dropped_logs: count("DroppedLogs: "),
                    connections: count("CurrConns: "),
                    max_connections: count("Maxconn: "),
                };
                Some((info, rest.to_owned()))
            });
        parsed.ok_or_else(|| InspectError::Malformed(line.trim_end().chars().take(100).collect()))
    }
}
