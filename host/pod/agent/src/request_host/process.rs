//! One process of the request host, and the commands that control it.

use std::{
    collections::BTreeSet,
    ffi::OsString,
    io,
    os::{fd::OwnedFd, unix::net},
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    time::Duration,
};

use haptic_model::{Digest, ModuleCode};
use haptic_request_api::{
    CheckSpec, FetchedKeys, KeyReport,
    control::{Command, Reply},
};
use haptic_util::truncate;
use thiserror::Error;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::UnixStream,
    process::{Child, ChildStderr},
    task::JoinSet,
    time::timeout,
};

use crate::{LineQueue, serve::bind_owner_only};

/// Timeout for a command that may instantiate a plugin.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const COMPILE_TIMEOUT: Duration = Duration::from_mins(15);
/// Time that a host gets to exit after it has closed the control socket, and that its last log lines get.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_REPLY_BYTES: u64 = 32 << 20;
const MAX_LOG_LINE_BYTES: u64 = 64 << 10;
const MAX_ERROR_BYTES: usize = 500;

/// The program of the request host, with its arguments and its whole environment.
#[derive(Clone)]
pub struct HostCommand {
    pub program: PathBuf,
    pub arguments: Vec<OsString>,
    pub environment: Vec<(OsString, OsString)>,
}

/// A running host. Dropping it kills the process.
pub(super) struct HostProcess {
    child: Child,
    control: BufReader<UnixStream>,
    socket: PathBuf,
    log: JoinSet<()>,
    /// The IDs of the checks that it has, including rejected ones.
    checks: BTreeSet<String>,
}

/// The reason why a host must be replaced.
#[derive(Debug, Error)]
pub enum HostFailure {
    #[error("the request host could not be started: {0}")]
    Start(#[source] io::Error),
    #[error("the request host exited ({0})")]
    Exited(ExitStatus),
    #[error("the request host did not respond within {0:?}")]
    Hung(Duration),
    #[error("communication with the request host failed: {0}")]
    Control(#[source] io::Error),
}

/// The host's reply, with its reason for a rejection.
pub(super) type Verdict = Result<(), String>;

// === impl HostProcess ===

impl HostProcess {
    /// Starts a host. HAProxy reaches it at `socket` only after [`Self::listen`].
    pub(super) fn start(command: &HostCommand, socket: &Path, log: Option<LineQueue>) -> io::Result<Self> {
        // Only the host keeps the listener, so connections are refused as soon as it exits.
        let listener = bind_owner_only(&hidden(socket))?.into_std()?;
        let (control, theirs) = net::UnixStream::pair()?;
        control.set_nonblocking(true)?;
        let mut child = tokio::process::Command::new(&command.program)
            .arg0("haptic")
            .args(&command.arguments)
            .env_clear()
            .envs(command.environment.iter().cloned())
            .stdin(OwnedFd::from(theirs))
            .stdout(OwnedFd::from(listener))
            .stderr(if log.is_some() { Stdio::piped() } else { Stdio::null() })
            // The host must outlive the drain that Ctrl-C starts.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        let mut forwarder = JoinSet::new();
        if let Some((stderr, log)) = child.stderr.take().zip(log) {
            forwarder.spawn(forward_log(stderr, log));
        }
        let control = BufReader::new(UnixStream::from_std(control)?);
        Ok(Self {
            child,
            control,
            socket: socket.to_owned(),
            log: forwarder,
            checks: BTreeSet::new(),
        })
    }

    pub(super) fn pid(&self) -> Option<u32> {
        self.child.id()
    }

    pub(super) fn has_check(&self, id: &str) -> bool {
        self.checks.contains(id)
    }

    pub(super) async fn listen(&mut self) -> Result<(), HostFailure> {
        let verdict = self.run(&Command::Listen, &[], COMMAND_TIMEOUT).await?;
        let renamed = verdict
            .map_err(io::Error::other)
            .and_then(|()| std::fs::rename(hidden(&self.socket), &self.socket));
        renamed.map_err(HostFailure::Start)
    }

    pub(super) async fn add_module(&mut self, digest: Digest, code: &ModuleCode) -> Result<Verdict, HostFailure> {
        let image = code
            .compiled
            .as_ref()
            .and_then(|compiled| compiled.image())
            .unwrap_or_default();
        let sha256 = digest.to_string();
        let bytes = code.wasm.len() as u64;
        let image_bytes = image.len() as u64;
        let command = Command::AddModule {
            sha256,
            bytes,
            image_bytes,
            in_background: false,
        };
        self.run(&command, &[&code.wasm[..], &image].concat(), COMPILE_TIMEOUT)
            .await
    }

    pub(super) async fn add_data(&mut self, digest: Digest, content: &[u8]) -> Result<Verdict, HostFailure> {
        let command = Command::AddData {
            sha256: digest.to_string(),
            bytes: content.len() as u64,
        };
        self.run(&command, content, COMMAND_TIMEOUT).await
    }

    /// Starts to load a module in the background. With an empty image, the host compiles it.
    pub(super) async fn start_module(
        &mut self,
        digest: Digest,
        mut module: Vec<u8>,
        image: Vec<u8>,
    ) -> Result<(), HostFailure> {
        let sha256 = digest.to_string();
        let bytes = module.len() as u64;
        let image_bytes = image.len() as u64;
        let command = Command::AddModule {
            sha256,
            bytes,
            image_bytes,
            in_background: true,
        };
        module.extend(image);
        self.run(&command, &module, COMMAND_TIMEOUT).await.map(drop)
    }

    /// Returns the result of [`Self::start_module`], or `None` while the host compiles.
    pub(super) async fn poll_module(&mut self) -> Result<Option<Verdict>, HostFailure> {
        match self.exchange(&Command::PollModule, &[], COMMAND_TIMEOUT).await? {
            Reply::Compiling => Ok(None),
            reply => verdict(reply).map(Some),
        }
    }

    pub(super) async fn remove_module(&mut self, digest: Digest) -> Result<(), HostFailure> {
        self.run(
            &Command::RemoveModule {
                sha256: digest.to_string(),
            },
            &[],
            COMMAND_TIMEOUT,
        )
        .await
        .map(drop)
    }

    pub(super) async fn set_check(&mut self, id: &str, spec: &CheckSpec) -> Result<Verdict, HostFailure> {
        self.checks.insert(id.to_owned());
        self.run(
            &Command::SetCheck {
                id: id.to_owned(),
                spec: Box::new(spec.clone()),
            },
            &[],
            COMMAND_TIMEOUT,
        )
        .await
    }

    pub(super) async fn remove_check(&mut self, id: &str) -> Result<(), HostFailure> {
        self.checks.remove(id);
        self.run(&Command::RemoveCheck { id: id.to_owned() }, &[], COMMAND_TIMEOUT)
            .await
            .map(drop)
    }

    pub(super) async fn offer_keys(&mut self, keys: FetchedKeys, limit: Duration) -> Result<(), HostFailure> {
        self.run(&Command::OfferKeys(keys), &[], limit).await.map(drop)
    }

    pub(super) async fn poll_keys(&mut self, limit: Duration) -> Result<KeyReport, HostFailure> {
        match self.exchange(&Command::PollKeys, &[], limit).await? {
            Reply::Keys(report) => Ok(report),
            _ => Err(HostFailure::Control(io::ErrorKind::InvalidData.into())),
        }
    }

    pub(super) async fn metrics(&mut self, limit: Duration) -> Result<String, HostFailure> {
        match self.exchange(&Command::Metrics, &[], limit).await? {
            Reply::Metrics(text) => Ok(text),
            _ => Err(HostFailure::Control(io::ErrorKind::InvalidData.into())),
        }
    }

    /// Waits for the process to exit.
    pub(super) async fn exited(&mut self) -> HostFailure {
        self.child
            .wait()
            .await
            .map_or_else(HostFailure::Control, HostFailure::Exited)
    }

    /// Kills the process, and forwards the rest of its log.
    pub(super) async fn stop(mut self) {
        let stopped = async {
            // It may have exited already.
            let _ = self.child.kill().await;
            self.log.join_next().await;
        };
        let _ = timeout(EXIT_TIMEOUT, stopped).await;
    }

    async fn run(&mut self, command: &Command, payload: &[u8], limit: Duration) -> Result<Verdict, HostFailure> {
        verdict(self.exchange(command, payload, limit).await?)
    }

    async fn exchange(&mut self, command: &Command, payload: &[u8], limit: Duration) -> Result<Reply, HostFailure> {
        let exchange = async {
            let mut line = serde_json::to_vec(command)?;
            line.push(b'\n');
            self.control.write_all(&line).await?;
            self.control.write_all(payload).await?;
            line.clear();
            (&mut self.control)
                .take(MAX_REPLY_BYTES)
                .read_until(b'\n', &mut line)
                .await?;
            serde_json::from_slice::<Reply>(&line).map_err(|_| io::Error::from(io::ErrorKind::InvalidData))
        };
        match timeout(limit, exchange).await {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(error)) => Err(timeout(EXIT_TIMEOUT, self.exited())
                .await
                .unwrap_or(HostFailure::Control(error))),
            Err(_) => Err(HostFailure::Hung(limit)),
        }
    }
}

fn verdict(reply: Reply) -> Result<Verdict, HostFailure> {
    match reply {
        Reply::Done => Ok(Ok(())),
        Reply::Rejected(reason) => Ok(Err(truncate(&reason, MAX_ERROR_BYTES))),
        Reply::Compiling | Reply::Keys(_) | Reply::Metrics(_) => {
            Err(HostFailure::Control(io::ErrorKind::InvalidData.into()))
        }
    }
}

/// Returns the path of the socket of a host that does not accept connections yet.
fn hidden(socket: &Path) -> PathBuf {
    socket.with_extension("next")
}

async fn forward_log(stderr: ChildStderr, log: LineQueue) {
    let mut stderr = BufReader::new(stderr);
    let mut line = Vec::new();
    while (&mut stderr)
        .take(MAX_LOG_LINE_BYTES)
        .read_until(b'\n', &mut line)
        .await
        .is_ok_and(|bytes| bytes > 0)
    {
        if !line.ends_with(b"\n") {
            line.push(b'\n');
        }
        log.push(&line);
        line.clear();
    }
}
