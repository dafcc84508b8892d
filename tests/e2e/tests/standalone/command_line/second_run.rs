//! A second `haptic run` never shares a port or a state directory with the first, and names it.

use std::net::{SocketAddr, TcpListener};

use anyhow::{Context as _, Result};
use haptic_e2e::{CommandOutput, eventually, get};

use super::{Running, line_with, with_own_address};

#[track_caller]
fn assert_error(outcome: &CommandOutput, code: i32, parts: &[&str]) {
    let errors: Vec<_> = outcome
        .err
        .lines()
        .filter(|line| line.starts_with("error") || line.contains("ERROR"))
        .collect();
    let is_complete = matches!(errors[..], [error] if parts.iter().all(|part| error.contains(part)));
    let is_once = outcome.err.lines().filter(|line| line.contains("is in use")).count() == 1;
    assert!(
        outcome.code == code && is_complete && is_once,
        "{parts:?}: {outcome:#?}"
    );
}

async fn wait_for_body(address: SocketAddr, body: &str) {
    let is_served = async || {
        get(address, "localhost", "/")
            .await
            .ok()
            .filter(|response| response.body.contains(body))
    };
    eventually(body, is_served).await;
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn names_the_port_and_the_first_haptic() -> Result<()> {
    let (directory, network) = with_own_address()?;
    let ip = network.address(1);
    let http = format!("{ip}:8080");
    let https = format!("{ip}:8443");
    let metrics = format!("{ip}:9090");
    let run = |arguments: &str| directory.run(&format!("haptic run {arguments}"));
    let start = |arguments: &str| Running::start(directory.shell(&format!("exec haptic run {arguments}"))?);
    let first = start(&format!("m --state \"$PWD/a\" --metrics-listen {metrics} &>first.log"))?;
    line_with(&directory, "first.log", "reconciled").await;
    let started = line_with(&directory, "first.log", "started HAProxy").await;
    let haproxy = started
        .split(' ')
        .find_map(|field| field.strip_prefix("master="))
        .context("no PID of the master")?;
    let haptic = format!("haptic (PID {})", first.pid());
    let haproxy = format!("(PID {haproxy})");

    assert_error(&run("m --state a --once")?, 2, &[&haptic, &http, &https, "--state"]);
    let taken = run(&format!("m --state \"$PWD/b\" --metrics-listen {metrics}"))?;
    assert_error(&taken, 2, &[&haptic, &metrics, "--metrics-listen"]);
    assert_error(
        &run("m --state \"$PWD/b\" --once")?,
        1,
        &[&haptic, &haproxy, &http, &https, "change the port"],
    );

    // The address of a stats socket is in no plan.
    let snippet = format!("global/x: {{template: stats socket {http}}}");
    directory.ok(&format!(
        "cp -r m n && sed -i 's/8080/8081/; s/8443/8444/; s|^  templateSnippets:|&\\n    {snippet}|' n/config.yaml"
    ))?;
    let shared = run("n --state \"$PWD/b\" --once")?;
    let error = shared
        .err
        .lines()
        .find(|line| line.starts_with("error"))
        .unwrap_or_default();
    assert!(
        shared.code == 1 && error.contains(&haptic) && error.contains(&http),
        "{shared:#?}"
    );

    // HAProxy outlives a killed haptic, and only the next one with its state directory takes it over.
    drop(first);
    assert_error(&run("m --state \"$PWD/b\" --once")?, 1, &[&haproxy, &http, "kill"]);
    directory.ok("sed -i 's/haptic is running/adopted/' m/config.yaml")?;
    let adopted = run("m --state \"$PWD/a\" --once")?;
    assert!(
        adopted.code == 0 && adopted.err.contains("adopted a running HAProxy"),
        "{adopted:?}"
    );
    wait_for_body(http.parse()?, "adopted").await;
    Ok(())
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn restart_waits_until_its_port_is_free() -> Result<()> {
    let (directory, network) = with_own_address()?;
    let http = SocketAddr::from((network.address(1), 8080));
    directory.ok("cp -r m n && sed -i 's/haptic is running/the other one/' n/config.yaml")?;
    let start = |name: &str, state: &str| {
        Running::start(directory.shell(&format!("exec haptic run {name} --state \"$PWD/{state}\" &>{name}.log"))?)
    };
    let stop = |mut haptic: Running| {
        directory.ok(&format!("kill {}", haptic.pid()))?;
        anyhow::Ok(haptic.0.wait()?)
    };
    let foreign = TcpListener::bind(http)?;
    let first = start("m", "a")?;
    let error = line_with(&directory, "m.log", "is in use").await;
    assert!(
        error.contains(&format!("(PID {})", std::process::id())) && error.contains(&http.to_string()),
        "{error}"
    );
    drop(foreign);
    wait_for_body(http, "haptic is running").await;
    stop(first)?;

    // This time, the agent has a last known good configuration to start from.
    let other = start("n", "b")?;
    wait_for_body(http, "the other one").await;
    let _first = start("m", "a")?;
    line_with(&directory, "m.log", &format!("haptic (PID {})", other.pid())).await;
    assert!(
        !directory.read("m.log").contains("started HAProxy"),
        "{}",
        directory.read("m.log")
    );
    stop(other)?;
    wait_for_body(http, "haptic is running").await;
    Ok(())
}
