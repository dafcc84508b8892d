//! A minimal init process, used when haptic is PID 1 of a container.
//!
//! PID 1 must reap orphans, such as the HAProxy workers of a killed master. If the agent reaped arbitrary children
//! itself, it would lose the exit codes of the processes that it waits for. PID 1 therefore runs the agent as a child,
//! and only reaps processes and forwards signals. It restarts a crashed agent, which adopts the running HAProxy.

use std::{
    env, io,
    os::unix::process::{CommandExt as _, ExitStatusExt as _},
    process::{Command, ExitCode, ExitStatus},
    time::{Duration, Instant},
};

use anyhow::Context as _;
use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, kill_process, wait};
use tokio::signal::unix::{Signal as Stream, SignalKind, signal};

/// The shell convention for a process killed by a signal is exit code 128 plus the signal number.
const SIGNALLED: i32 = 128;
const PANICKED: i32 = 101;
/// After more crashes than this within [`CRASH_WINDOW`], the container exits, so that Kubernetes shows the crash loop.
const MAX_CRASHES: usize = 3;
const CRASH_WINDOW: Duration = Duration::from_mins(1);
/// An agent that reports an error sooner has failed to start, which a restart does not help.
const STARTUP_TIME: Duration = Duration::from_secs(10);

/// Returns whether this process is PID 1.
pub(crate) fn is_pid_one() -> bool {
    std::process::id() == 1
}

/// Runs this program as a child with the same arguments, and returns the child's exit code.
pub(crate) fn run_as_child() -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        // Install the handlers before spawning, so that no signal is missed.
        let mut signals = Signals::new().context("listening for signals")?;
        let mut child = spawn().context("starting the agent as a child of PID 1")?;
        let started = Instant::now();
        let mut crashes = Vec::new();
        let mut is_stopping = false;
        loop {
            match signals.next().await {
                Received::Forward(forwarded) => {
                    is_stopping = true;
                    // The child may have exited already. SIGCHLD handles that case.
                    let _ = kill_process(child, forwarded);
                }
                Received::ChildExited => {
                    let Some(status) = reap(child).context("waiting for children")? else {
                        continue;
                    };
                    let status = ExitStatus::from_raw(status.as_raw());
                    crashes.push(Instant::now());
                    crashes.retain(|crash| crash.elapsed() < CRASH_WINDOW);
                    if is_stopping || !is_crash(status, started.elapsed()) || crashes.len() > MAX_CRASHES {
                        return Ok(exit_code(status));
                    }
                    tracing::error!(%status, "the agent crashed; restarting it while HAProxy keeps running");
                    child = spawn().context("restarting the agent")?;
                }
            }
        }
    })
}

struct Signals {
    terminate: Stream,
    interrupt: Stream,
    /// SIGUSR1, the stop signal of images that are built on the official HAProxy image.
    soft_stop: Stream,
    child: Stream,
}

enum Received {
    Forward(Signal),
    ChildExited,
}

// === impl Signals ===

impl Signals {
    fn new() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            soft_stop: signal(SignalKind::user_defined1())?,
            child: signal(SignalKind::child())?,
        })
    }

    async fn next(&mut self) -> Received {
        tokio::select! {
            _ = self.terminate.recv() => Received::Forward(Signal::TERM),
            _ = self.interrupt.recv() => Received::Forward(Signal::INT),
            _ = self.soft_stop.recv() => Received::Forward(Signal::TERM),
            _ = self.child.recv() => Received::ChildExited,
        }
    }
}

fn spawn() -> anyhow::Result<Pid> {
    let mut arguments = env::args_os();
    let mut command = Command::new("/proc/self/exe");
    if let Some(name) = arguments.next() {
        command.arg0(name);
    }
    let child = command.args(arguments).spawn()?;
    // Dropping the handle does not wait. `reap` collects the child.
    Pid::from_raw(i32::try_from(child.id())?).context("a child has a pid")
}

/// Reaps all exited children, because SIGCHLD signals coalesce. Returns the agent's status if it exited.
fn reap(agent: Pid) -> io::Result<Option<WaitStatus>> {
    let mut agent_status = None;
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some((pid, status))) if pid == agent => agent_status = Some(status),
            Ok(Some(_)) | Err(rustix::io::Errno::INTR) => {}
            Ok(None) | Err(rustix::io::Errno::CHILD) => return Ok(agent_status),
            Err(error) => return Err(error.into()),
        }
    }
}

fn is_crash(status: ExitStatus, uptime: Duration) -> bool {
    match status.code() {
        Some(0) => false,
        None | Some(PANICKED) => true,
        Some(_) => uptime > STARTUP_TIME,
    }
}

fn exit_code(status: ExitStatus) -> ExitCode {
    let code = status
        .code()
        .unwrap_or_else(|| SIGNALLED + status.signal().unwrap_or(0));
    ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX))
}
