//! Starts and stops HAProxy's process group.

use std::{process::Stdio, time::Duration};

use aws_lc_rs::rand::{SecureRandom as _, SystemRandom};
use rustix::process::Signal;
use tokio::{
    process::{Child, Command},
    time::{Instant, sleep},
};
use tracing::{info, warn};

use crate::{
    process::{
        LOG_FILE, Launch, MASTER_TIMEOUT, Master, ProcessIdentity, Running, StartError, check_socket_path,
        master::extract_alerts,
    },
    runtime::RuntimeClient,
    version::OLDEST,
};

/// Polling interval for conditions that have no event, such as a socket appearing or a process exiting.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Grace period between SIGTERM and SIGKILL for an orphan. It also scales the wait for a killed process to exit.
const ORPHAN_GRACE: Duration = Duration::from_millis(500);
/// The environment variable with a secret that all workers of one master share, for requests to their local sockets.
const TOKEN_VARIABLE: &str = "HAPTIC_LOCAL_TOKEN";

pub(crate) async fn start(launch: &Launch, take_output: impl Fn() -> String) -> Result<Running, StartError> {
    check_socket_path(&launch.master_socket())?;
    check_socket_path(&launch.worker_socket())?;
    if !launch.leftovers().is_empty() {
        warn!(pids = ?launch.leftovers(), "stopping processes of an earlier HAProxy before starting");
        stop_all(launch, Signal::TERM, ORPHAN_GRACE).await?;
    }
    // A stale socket file would look like an unresponsive HAProxy.
    let _ = std::fs::remove_file(launch.master_socket());
    let _ = std::fs::remove_file(launch.worker_socket());
    // Neither the log file nor the last messages of an earlier HAProxy describe this one.
    let _ = std::fs::remove_file(launch.run_dir.join(LOG_FILE));
    take_output();
    let mut child = spawn(launch)?;
    let running = wait_for_sockets(launch, &mut child, take_output).await;
    match &running {
        Ok(running) => info!(
            master = running.master.pid,
            worker = running.worker.pid,
            "started HAProxy"
        ),
        // A partially started HAProxy must not keep holding ports.
        Err(_) => stop_all(launch, Signal::KILL, ORPHAN_GRACE).await?,
    }
    running
}

/// Sends `signal` to every process of the launch, then SIGKILL after `grace`, and waits until they have exited.
pub(crate) async fn stop_all(launch: &Launch, signal: Signal, grace: Duration) -> Result<(), StartError> {
    signal_all(launch, signal);
    if wait_until_gone(launch, grace).await {
        return Ok(());
    }
    signal_all(launch, Signal::KILL);
    if wait_until_gone(launch, ORPHAN_GRACE * 4).await {
        return Ok(());
    }
    Err(StartError::Leftovers {
        pids: launch.leftovers(),
    })
}

pub(crate) async fn drain(launch: &Launch, limit: Duration) -> Result<(), StartError> {
    let master = Master::new(&launch.master_socket(), launch.start_timeout.min(MASTER_TIMEOUT))
        .show_proc()
        .await;
    if let Some(master) = master
        .ok()
        .and_then(|processes| ProcessIdentity::read(processes.master))
    {
        master.signal(Signal::USR1);
        if wait_until_gone(launch, limit).await {
            return Ok(());
        }
    }
    stop_all(launch, Signal::TERM, ORPHAN_GRACE).await
}

fn spawn(launch: &Launch) -> Result<Child, StartError> {
    let pipes = launch.open_pipes()?;
    let mut command = Command::new(&launch.binary);
    command
        // `-db` overrides `daemon`. With `-dr`, a server whose name does not resolve blocks no reload.
        .args(["-W", "-db", "-dr"])
        .arg("-S")
        .arg(format!("{},mode,600", launch.master_socket().display()))
        .arg("-f")
        .arg(launch.agent_config())
        .arg("-f")
        .arg(&launch.config)
        .arg("-f")
        .arg(launch.script_config())
        .stdin(Stdio::null())
        .stdout(pipes.stdout)
        .stderr(pipes.stderr)
        // HAProxy must survive signals to the parent's process group (Ctrl-C) and a `kill -9` of the parent.
        .process_group(0);
    let mut token = [0; 16];
    match SystemRandom::new().fill(&mut token) {
        Ok(()) => command.env(TOKEN_VARIABLE, hex::encode(token)),
        Err(_) => command.env_remove(TOKEN_VARIABLE),
    };
    // HAProxy resolves a SPOE filter's file from the working directory, regardless of `default-path`. The configuration
    // check's jail uses the same layout.
    if let Some(base) = launch
        .config
        .parent()
        .filter(|base| base.is_absolute() && launch.run_dir.is_absolute())
    {
        command.current_dir(base);
    }
    command.spawn().map_err(|source| StartError::Spawn {
        binary: launch.binary.clone(),
        source,
    })
}

async fn wait_for_sockets(
    launch: &Launch,
    child: &mut Child,
    take_output: impl Fn() -> String,
) -> Result<Running, StartError> {
    let deadline = Instant::now() + launch.start_timeout;
    let read_log = || extract_alerts(&take_output());
    // The only command sent here is the same in every version.
    let runtime = RuntimeClient::new(&launch.worker_socket(), OLDEST, Duration::from_secs(1));
    loop {
        if let Ok(Some(_)) = child.try_wait() {
            return Err(StartError::Exited { output: read_log() });
        }
        if launch.worker_socket().exists()
            && let Ok(worker) = runtime.worker_pid().await
            && let Some(running) = launch.adopt().await
            && running.worker.pid == worker
        {
            return Ok(running);
        }
        if Instant::now() >= deadline {
            return Err(StartError::Timeout {
                limit: launch.start_timeout,
                output: read_log(),
            });
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn signal_all(launch: &Launch, signal: Signal) {
    for identity in launch.leftovers().into_iter().filter_map(ProcessIdentity::read) {
        identity.signal(signal);
    }
}

async fn wait_until_gone(launch: &Launch, limit: Duration) -> bool {
    let deadline = Instant::now() + limit;
    while !launch.leftovers().is_empty() {
        if Instant::now() >= deadline {
            return false;
        }
        sleep(POLL_INTERVAL).await;
    }
    true
}
