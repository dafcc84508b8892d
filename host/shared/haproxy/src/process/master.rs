//! A client for the master socket. It sends only `reload` and `show proc`.

use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use thiserror::Error;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixStream,
    time::{Instant, sleep, timeout, timeout_at},
};

use crate::process::{ProcessIdentity, scan::processes_naming};

/// Delay before a request is retried while another reload is running or the socket is being recreated.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// Maximum size of a response.
const MAX_RESPONSE_BYTES: u64 = 1 << 20;
/// Maximum size of the HAProxy output that is returned to the caller.
const MAX_OUTPUT_BYTES: usize = 4096;

/// A client for one master socket. It opens one connection per request and half-closes it immediately, because the
/// master allows ten connections and never closes them itself.
#[derive(Clone, Debug)]
pub struct Master {
    socket: PathBuf,
    timeout: Duration,
}

/// The parsed output of `show proc`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Processes {
    pub master: u32,
    /// The current worker. After a failed reload, HAProxy 3.2 and 3.4 list it among the old workers, so the youngest of
    /// those is used.
    pub worker: Option<u32>,
    /// Workers that are draining their connections.
    pub old_workers: Vec<u32>,
}

#[derive(Debug, Error)]
pub enum ReloadError {
    /// HAProxy returned `Success=0` with this output. The old worker keeps running.
    #[error("HAProxy rejected the reload: {output}")]
    Rejected { output: String },
    /// The outcome of the reload is unknown.
    #[error("could not reload HAProxy through {socket}; check its log and whether its master is running")]
    Unreachable {
        socket: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("HAProxy did not respond to the reload within {limit:?}")]
    Timeout { limit: Duration },
}

// === impl Master ===

impl Master {
    /// Creates a client. `timeout` applies to each request, and limits its retries.
    pub fn new(socket: &Path, timeout: Duration) -> Self {
        Self {
            socket: socket.to_owned(),
            timeout,
        }
    }

    /// Lists the processes. Retries for as long as a process of this HAProxy is alive, because the master refuses
    /// connections while it re-executes. On 3.0, that includes parsing the whole configuration.
    pub async fn show_proc(&self) -> io::Result<Processes> {
        let deadline = Instant::now() + self.timeout;
        let may_respond_later = || Instant::now() < deadline && !processes_naming(&self.socket).is_empty();
        loop {
            match self.query_processes().await {
                Err(error) if is_transient(&error) && may_respond_later() => sleep(RETRY_DELAY).await,
                response => return response,
            }
        }
    }

    async fn query_processes(&self) -> io::Result<Processes> {
        let response = timeout(self.timeout, self.exchange("show proc\n"))
            .await
            .map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "the master did not respond to `show proc`"))??;
        parse_processes(&response).ok_or_else(|| {
            io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "the response to `show proc` lists no master process",
            )
        })
    }

    /// Loads the files on disk into a new worker, waits for the result and returns HAProxy's startup messages. Retries
    /// while another reload is running, unless `master` has exited.
    pub async fn reload(&self, master: ProcessIdentity) -> Result<String, ReloadError> {
        let deadline = Instant::now() + self.timeout;
        loop {
            let Ok(response) = timeout_at(deadline, self.exchange("reload\n")).await else {
                return Err(ReloadError::Timeout { limit: self.timeout });
            };
            let retry = match response {
                Ok(response) if response.starts_with("Success=1") => return Ok(extract_alerts(&response)),
                Ok(response) if response.contains("Another reload is still in progress") => Ok(()),
                Ok(response) if response.starts_with("Success=0") => {
                    return Err(ReloadError::Rejected {
                        output: extract_alerts(&response),
                    });
                }
                // The response ended before the result, e.g. because of another reload. Reloading the same files again
                // is harmless.
                Ok(_) => Err(io::Error::new(
                    io::ErrorKind::UnexpectedEof,
                    "the master closed the connection before reporting the result",
                )),
                Err(source) => Err(source),
            };
            if Instant::now() + RETRY_DELAY >= deadline {
                return Err(match retry {
                    Ok(()) => ReloadError::Timeout { limit: self.timeout },
                    Err(source) => ReloadError::Unreachable {
                        socket: self.socket.clone(),
                        source,
                    },
                });
            }
            if let Err(source) = retry
                && !(is_transient(&source) && master.is_alive())
            {
                return Err(ReloadError::Unreachable {
                    socket: self.socket.clone(),
                    source,
                });
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn exchange(&self, request: &str) -> io::Result<String> {
        let mut stream = UnixStream::connect(&self.socket).await?;
        stream.write_all(request.as_bytes()).await?;
        stream.shutdown().await?;
        let mut response = Vec::with_capacity(1024);
        stream.take(MAX_RESPONSE_BYTES).read_to_end(&mut response).await?;
        Ok(String::from_utf8_lossy(&response).into_owned())
    }
}

/// Returns whether an error is one that clients see temporarily while the master reloads.
fn is_transient(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionRefused, ConnectionReset, Interrupted, UnexpectedEof, WouldBlock};
    matches!(
        error.kind(),
        ConnectionRefused | ConnectionReset | BrokenPipe | UnexpectedEof | WouldBlock | Interrupted
    )
}

/// Extracts HAProxy's alerts, or its whole output if there are none, truncated to [`MAX_OUTPUT_BYTES`].
pub(crate) fn extract_alerts(text: &str) -> String {
    let log = text.split_once("--\n").map_or(text, |(_, log)| log);
    // An alert can span several lines. The next message starts with its own log level.
    let mut in_alert = false;
    let mut alerts = Vec::new();
    for line in log.lines() {
        if line.starts_with('[') {
            in_alert = line.starts_with("[ALERT]");
        }
        if in_alert {
            alerts.push(line);
        }
    }
    let mut output = if alerts.is_empty() {
        log.trim().to_owned()
    } else {
        alerts.join("\n")
    };
    output.truncate(output.floor_char_boundary(MAX_OUTPUT_BYTES));
    output
}

fn parse_processes(response: &str) -> Option<Processes> {
    let mut processes = Processes::default();
    let mut workers = Vec::new();
    let mut old = false;
    let mut old_workers = Vec::new();
    for line in response.lines() {
        if line.starts_with('#') {
            old = line.starts_with("# old workers");
            continue;
        }
        let mut fields = line.split_whitespace();
        let (Some(Ok(pid)), Some(kind)) = (fields.next().map(str::parse::<u32>), fields.next()) else {
            continue;
        };
        let reloads: u32 = fields.next().and_then(|number| number.parse().ok()).unwrap_or(0);
        match kind {
            "master" => processes.master = pid,
            "worker" if old => old_workers.push((reloads, pid)),
            "worker" => workers.push(pid),
            _ => {}
        }
    }
    if processes.master == 0 {
        return None;
    }
    // The youngest worker has the lowest reload count.
    old_workers.sort_unstable();
    processes.worker = workers.first().copied();
    let mut old_workers = old_workers.into_iter().map(|(_, pid)| pid);
    if processes.worker.is_none() {
        processes.worker = old_workers.next();
    }
    processes.old_workers = old_workers.collect();
    Some(processes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn takes_the_youngest_old_worker_after_a_failed_reload() {
        let response = "#<PID>          <type>          <reloads>       <uptime>        <version>\n\
             12704           master          1 [failed: 1]   0d00h00m01s     3.2.26-1\n# workers\n# old workers\n\
             12500           worker          5               0d00h00m09s     3.2.26-1\n\
             12706           worker          1               0d00h00m01s     3.2.26-1\n";
        let expected = Processes {
            master: 12704,
            worker: Some(12706),
            old_workers: vec![12500],
        };
        assert_eq!(parse_processes(response), Some(expected));
    }

    #[tokio::test]
    async fn socket_of_an_exited_master_is_not_retried() {
        let directory = tempfile::tempdir().expect("create a directory");
        let socket = directory.path().join("master.sock");
        drop(std::os::unix::net::UnixListener::bind(&socket).expect("bind the socket"));
        let master = Master::new(&socket, Duration::from_hours(1));
        let response = timeout(Duration::from_mins(1), master.show_proc())
            .await
            .expect("no retry");
        assert_eq!(
            response.expect_err("nothing listens").kind(),
            io::ErrorKind::ConnectionRefused
        );
    }

    #[test]
    fn extracts_alerts_from_the_output() {
        let response = "Success=0\n--\n[NOTICE]   (1) : haproxy version is 3.2\n[ALERT]    (1) : config : parsing [x:1] : \
             unknown keyword 'bogus'\n[WARNING]  (1) : Loading failure!\n";
        assert_eq!(
            extract_alerts(response),
            "[ALERT]    (1) : config : parsing [x:1] : unknown keyword 'bogus'"
        );
        let long = "Success=0\n--\n[ALERT]    (1) : config : first\n  second\n[NOTICE] (1) : third\n";
        assert_eq!(extract_alerts(long), "[ALERT]    (1) : config : first\n  second");
        assert_eq!(extract_alerts("Success=1\n--\n[NOTICE] fine\n"), "[NOTICE] fine");
    }
}
