//! Runs `haptic plugin serve` for tests.

use std::{
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Output, Stdio},
    sync::Arc,
    thread,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use haptic_e2e::{binary, eventually, within};
use haptic_protocol_v1::{Client, RequestFile, RequestFileKind, Response, VERSION, ValidationRequest};
use haptic_test_support::scratch_path;
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

/// A timeout that is long enough for a debug build on a busy machine.
pub(crate) const LIMITS: &str = "timeout=20s";

/// Longer than any startup or shutdown takes.
const TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) struct Server {
    child: Child,
    log: Arc<Mutex<Vec<String>>>,
    socket: PathBuf,
    _directory: Option<TempDir>,
}

/// Returns the compilation cache that tests share.
pub(crate) fn cache() -> PathBuf {
    scratch_path("compiled-plugins")
}

/// Runs `haptic plugin serve` until it exits, for tests that expect startup to fail.
pub(crate) fn run_to_failure(module: &Path, socket: &Path, arguments: &[&str]) -> Result<Output> {
    command(module, socket, arguments)
        .output()
        .context("run haptic plugin serve")
}

fn command(module: &Path, socket: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(binary());
    command.args(["plugin", "serve"]);
    command
        .arg(module)
        .arg("--socket")
        .arg(socket)
        .arg("--cache")
        .arg(cache());
    command
        .args(["--log-format", "json"])
        .args(arguments)
        .env("HAPTIC_LOG", "info,haptic_protocol_v1=debug");
    command.stdin(Stdio::null());
    command
}

/// Builds a request for one file and its data files.
pub(crate) fn request(path: &str, content: &str, data: &[(&str, &str)]) -> ValidationRequest {
    let file = |path: &str, content: &str, kind| RequestFile {
        path: path.to_owned(),
        content: content.to_owned(),
        kind,
    };
    let data = data
        .iter()
        .map(|(path, content)| file(path, content, Some(RequestFileKind::Data)));
    let files = std::iter::once(file(path, content, None)).chain(data).collect();
    ValidationRequest {
        protocol_version: VERSION,
        files,
        staged_root: None,
    }
}

/// Returns the path of the first error in `response`, or an empty string.
pub(crate) fn first_path(response: &Response) -> &str {
    response.errors.first().map_or("", |error| error.path.as_str())
}

/// Returns the error messages of a response, and asserts that none has a file location.
pub(crate) fn general_errors(response: &Response) -> Vec<&str> {
    assert!(
        response
            .errors
            .iter()
            .all(|error| error.path.is_empty() && (error.line, error.column) == (0, 0))
    );
    response.errors.iter().map(|error| error.message.as_str()).collect()
}

// === impl Server ===

impl Server {
    /// Serves a plugin on a socket in a new temporary directory.
    pub(crate) async fn start(module: &Path, arguments: &[&str]) -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let socket = directory.path().join("v1.sock");
        Self::launch(module, &socket, arguments, Some(directory)).await
    }

    /// Serves a plugin at `socket`.
    pub(crate) async fn start_at(module: &Path, socket: &Path, arguments: &[&str]) -> Result<Self> {
        Self::launch(module, socket, arguments, None).await
    }

    /// Starts the process and waits until it logs that it is serving.
    async fn launch(module: &Path, socket: &Path, arguments: &[&str], directory: Option<TempDir>) -> Result<Self> {
        let mut child = command(module, socket, arguments)
            .stderr(Stdio::piped())
            .spawn()
            .context("start haptic")?;
        let log = Arc::new(Mutex::new(Vec::new()));
        let pipe = child.stderr.take().context("stderr is not piped")?;
        let lines = Arc::clone(&log);
        // The thread exits when the pipe closes.
        thread::spawn(move || {
            for line in BufReader::new(pipe).lines().map_while(Result::ok) {
                lines.lock().push(line);
            }
        });
        let mut served = Self {
            child,
            log,
            socket: socket.to_owned(),
            _directory: directory,
        };
        within(TIMEOUT, "the server to start", async || {
            if let Ok(Some(status)) = served.child.try_wait() {
                panic!(
                    "haptic plugin serve exited with {status}:\n{}",
                    served.log.lock().join("\n")
                );
            }
            (!served.logged("serving protocol v1").is_empty()).then_some(())
        })
        .await;
        Ok(served)
    }

    pub(crate) fn socket(&self) -> &Path {
        &self.socket
    }

    pub(crate) async fn client(&self) -> Result<Client> {
        Ok(Client::connect(&self.socket).await?)
    }

    /// Sends a request on a new connection and returns the response.
    pub(crate) async fn validate(&self, request: &ValidationRequest) -> Result<Response> {
        Ok(self.client().await?.call(request).await?)
    }

    /// Returns the log lines with this message.
    pub(crate) fn logged(&self, message: &str) -> Vec<Value> {
        let lines = self.log.lock();
        let values = lines.iter().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        values.filter(|value| value["message"] == message).collect()
    }

    /// Waits until the log has `count` lines with this message.
    pub(crate) async fn wait_for_log(&self, message: &str, count: usize) {
        eventually(&format!("{count} log lines with `{message}`"), async || {
            (self.logged(message).len() >= count).then_some(())
        })
        .await;
    }

    pub(crate) fn signal(&self, signal: Signal) -> Result<()> {
        let pid = Pid::from_raw(i32::try_from(self.child.id())?).context("invalid PID")?;
        Ok(kill_process(pid, signal)?)
    }

    pub(crate) async fn wait_for_exit(&mut self) -> ExitStatus {
        let child = &mut self.child;
        within(TIMEOUT, "haptic plugin serve to exit", async || {
            child.try_wait().ok().flatten()
        })
        .await
        .0
    }

    /// Stops the server and returns its final log line, which has its statistics.
    pub(crate) async fn stop(&mut self) -> Result<Value> {
        self.signal(Signal::TERM)?;
        let status = self.wait_for_exit().await;
        ensure!(status.success(), "haptic plugin serve exited with {status}");
        ensure!(!self.socket.exists(), "the socket must be removed");
        self.wait_for_log("stopped serving", 1).await;
        Ok(self.logged("stopped serving").remove(0))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            let _ = self.child.kill();
            let _ = self.child.wait();
        }
        #[allow(clippy::print_stderr, reason = "prints the server's log when a test fails")]
        if thread::panicking() {
            for line in self.log.lock().iter().rev().take(60).rev() {
                eprintln!("haptic plugin serve: {line}");
            }
        }
    }
}
