use std::{
    io::{Read, Write},
    net::Shutdown,
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use haptic_test_support::tools;

/// An installed HAProxy.
#[derive(Clone, Debug)]
pub struct HaproxyBuild {
    /// The minor version, e.g. `3.4`.
    pub version: &'static str,
    pub path: PathBuf,
}

/// The processes of one HAProxy, from `show proc` on its master socket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessTable {
    pub master: i32,
    /// The number of reloads so far.
    pub reloads: u64,
    /// The worker that accepts new connections.
    pub worker: i32,
}

const SOCKET_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the installed builds of `versions`, in that order.
///
/// # Panics
/// Panics if a build is missing, so that tests are never skipped silently.
pub fn builds(versions: &[&'static str]) -> Vec<HaproxyBuild> {
    versions
        .iter()
        .map(|version| HaproxyBuild {
            version,
            path: tools::haproxy(version),
        })
        .collect()
}

// === impl HaproxyBuild ===

impl HaproxyBuild {
    /// Returns whether this version can create backends at run time.
    pub fn has_dynamic_backends(&self) -> bool {
        self.version == "3.4"
    }
}

// === impl ProcessTable ===

impl ProcessTable {
    /// Runs `show proc`, with retries. The master refuses or ignores connections while it re-executes itself, which
    /// happens on reload and, in 3.0, after startup.
    pub(crate) fn read(master_socket: &Path) -> Result<Self> {
        let started = Instant::now();
        let response = loop {
            match run_command(master_socket, "show proc") {
                Err(_) if started.elapsed() < SOCKET_TIMEOUT => {}
                response => break response?,
            }
        };
        Self::parse(&response).with_context(|| format!("`show proc` lists no worker:\n{response}"))
    }

    fn parse(response: &str) -> Option<Self> {
        let (current, _) = response.split_once("# old workers").unwrap_or((response, ""));
        let mut rows = current.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        let master = rows.clone().find(|row| row.get(1) == Some(&"master"))?;
        let worker = rows.find(|row| row.get(1) == Some(&"worker"))?;
        Some(Self {
            master: master[0].parse().ok()?,
            reloads: master.get(2)?.parse().ok()?,
            worker: worker[0].parse().ok()?,
        })
    }
}

/// Sends one command to an HAProxy socket and reads until the socket closes.
pub(crate) fn run_command(socket: &Path, command: &str) -> Result<String> {
    let mut stream = UnixStream::connect(socket).with_context(|| format!("connect to {}", socket.display()))?;
    stream
        .set_read_timeout(Some(SOCKET_TIMEOUT))
        .context("set the read timeout on the HAProxy socket")?;
    stream
        .write_all(format!("{command}\n").as_bytes())
        .context("send a command to HAProxy")?;
    // Without this half-close, the master keeps the socket open and waits for another command.
    stream
        .shutdown(Shutdown::Write)
        .context("half-close the HAProxy socket")?;
    let mut response = String::new();
    stream
        .read_to_string(&mut response)
        .context("read HAProxy's response")?;
    ensure!(!response.is_empty(), "HAProxy sent no response to `{command}`");
    Ok(response)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn parses_current_worker_and_reload_count() {
        let response = "#<PID>          <type>          <reloads>       <uptime>        <version>\n\
                      100             master          2               0d00h01m00s     3.2.1\n\
                      # workers\n\
                      120             worker          0               0d00h00m05s     3.2.1\n\
                      # old workers\n\
                      110             worker          1               0d00h00m30s     3.2.1\n\
                      # programs\n\n";
        let table = ProcessTable::parse(response).unwrap();
        assert_eq!(
            table,
            ProcessTable {
                master: 100,
                reloads: 2,
                worker: 120
            }
        );
    }
}
