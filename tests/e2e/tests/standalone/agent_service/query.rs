//! Tests `haptic agent state` and `haptic agent health` against a running agent.

use std::process::{Command, Output};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{binary, eventually};
use haptic_haproxy::version::HaproxyBinary;
use serde_json::Value;

use super::pod::Pod;

fn run_query(pod: &Pod, subcommand: &str) -> Result<Output> {
    let socket = pod.path("data/run/agent.sock");
    Command::new(binary())
        .args(["agent", subcommand, "--socket"])
        .arg(socket)
        .output()
        .context("run haptic")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn reports_state_and_health_over_the_local_socket() -> Result<()> {
    let mut pod = Pod::prepare()?;
    let unreachable = run_query(&pod, "health")?;
    let printed = String::from_utf8_lossy(&unreachable.stderr).into_owned();
    ensure!(
        unreachable.status.code() == Some(2) && printed.contains("agent.sock"),
        "{printed}"
    );

    let mut command = Command::new(binary());
    command.args(pod.arguments(&pod.haproxy.path.clone()));
    pod.run(command)?;
    pod.wait_until_alive().await;
    let empty = run_query(&pod, "health")?;
    ensure!(
        empty.status.code() == Some(1),
        "the agent must not be ready before the first apply: {empty:?}"
    );

    ensure!(pod.apply(&pod.config(pod.backend())).await?.ok, "the apply failed");
    eventually("HAProxy to serve", async || {
        run_query(&pod, "health")
            .ok()
            .filter(|printed| printed.status.success())
    })
    .await;
    let state: Value = serde_json::from_slice(&run_query(&pod, "state")?.stdout)?;
    ensure!(
        state["applied_plan"].is_string() && state["applied_plan"] == state["running_plan"],
        "{state}"
    );
    let installed = HaproxyBinary::probe(&pod.haproxy.path)?;
    ensure!(state["haproxy"]["version"] == installed.version, "{state}");
    Ok(())
}
