//! Startup and shutdown: the server owns its socket exclusively and loses no response.

use std::{fs, os::unix::fs::PermissionsExt as _, os::unix::net::UnixListener, process::Command};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    binary,
    modules::{guest, plugin},
};
use haptic_protocol_v1::{ClientError, frame};
use rustix::process::Signal;
use serde_json::json;

use super::server::{LIMITS, Server, first_path, general_errors, request, run_to_failure};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn socket_is_private_and_removed_on_shutdown() -> Result<()> {
    for signal in [Signal::TERM, Signal::INT] {
        let mut served = Server::start(&plugin("error-file"), &["--limits", LIMITS]).await?;
        let mode = fs::metadata(served.socket())?.permissions().mode();
        ensure!(mode & 0o7777 == 0o600, "{mode:o}");
        // Shutdown does not wait for idle clients or partially sent requests.
        let _idle = served.client().await?;
        let mut half = served.client().await?;
        half.send_bytes(&[0, 0]).await?;
        served.validate(&request("general/errors/a.http", "", &[])).await?;
        served.signal(signal)?;
        let status = served.wait_for_exit().await;
        ensure!(status.success(), "{status}");
        ensure!(!served.socket().exists());
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn replaces_a_stale_socket_but_not_a_live_one() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let module = plugin("error-file");
    let socket = directory.path().join("v1.sock");
    let mut killed = Server::start_at(&module, &socket, &["--limits", LIMITS]).await?;
    let second = run_to_failure(&module, &socket, &["--limits", LIMITS])?;
    let stderr = String::from_utf8_lossy(&second.stderr);
    ensure!(
        second.status.code() == Some(2) && stderr.contains("is in use by another process"),
        "{stderr}"
    );
    killed.validate(&request("general/errors/a.http", "", &[])).await?;
    killed.signal(Signal::KILL)?;
    killed.wait_for_exit().await;
    ensure!(socket.exists(), "a killed server must leave its socket behind");
    let mut next = Server::start_at(&module, &socket, &["--limits", LIMITS]).await?;
    next.validate(&request("general/errors/a.http", "", &[])).await?;
    next.stop().await?;

    let _other = UnixListener::bind(&socket)?;
    let stderr = String::from_utf8_lossy(&run_to_failure(&module, &socket, &["--limits", LIMITS])?.stderr).into_owned();
    ensure!(stderr.contains("is in use by another process"), "{stderr}");
    let notes = directory.path().join("notes");
    fs::write(&notes, "precious")?;
    let stderr = String::from_utf8_lossy(&run_to_failure(&module, &notes, &["--limits", LIMITS])?.stderr).into_owned();
    ensure!(stderr.contains("exists and is not a socket"), "{stderr}");
    ensure!(fs::read_to_string(&notes)? == "precious");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn startup_errors_give_the_next_step() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let socket = directory.path().join("v1.sock");
    let text = directory.path().join("text.wasm");
    fs::write(&text, "not a component")?;
    for (module, arguments, expected) in [
        (
            plugin("network"),
            &["--limits", LIMITS][..],
            "exports only template filters",
        ),
        (guest("fault"), &["--limits", LIMITS], "select one with --contract"),
        (
            plugin("policy"),
            &["--limits", LIMITS, "--contract", "auxiliary-file"],
            "exports no auxiliary-file validator",
        ),
        (
            plugin("policy"),
            &["--limits", LIMITS, "--config", "{\"forbiden\":[]}"],
            "unknown field `forbiden`",
        ),
        (plugin("policy"), &["--config", "[]"], "not a JSON object"),
        (plugin("policy"), &["--limits", "memroy=1Mi"], "unknown field `memroy`"),
        (text, &[], "the module is not a valid component"),
        (directory.path().join("absent.wasm"), &[], "absent.wasm: No such file"),
    ] {
        let output = run_to_failure(&module, &socket, arguments)?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.code() == Some(2) && stderr.contains(expected),
            "{arguments:?}: {stderr}"
        );
        ensure!(!socket.exists());
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn project_manifest_provides_defaults_for_the_command_line() -> Result<()> {
    let directory = tempfile::tempdir()?;
    fs::create_dir(directory.path().join("dist"))?;
    fs::copy(guest("fault"), directory.path().join("dist/own-name.wasm"))?;
    let manifest = "name: own-name\nlanguage: rust\nconfig: {on_call: error}\nlimits: {timeout: 20s}\n";
    fs::write(directory.path().join("plugin.yaml"), manifest)?;
    let contract = ["--contract", "rendered-output"];
    let config_request = request("haproxy.cfg", "global\n", &[]);
    let served = Server::start(directory.path(), &contract).await?;
    let response = served.validate(&config_request).await?;
    ensure!(general_errors(&response) == ["plugin `own-name` reported an error: the moon is in the wrong house"]);
    // The command line takes precedence.
    let project = directory.path().to_string_lossy();
    let flags = ["--config", "{}", "--project", &project];
    let served = Server::start(
        &directory.path().join("dist/own-name.wasm"),
        &[&contract[..], &flags].concat(),
    )
    .await?;
    ensure!(served.validate(&config_request).await?.errors.is_empty());
    let socket = directory.path().join("v1.sock");
    fs::write(
        directory.path().join("plugin.yaml"),
        "name: own-name\nlanguage: rust\nconfg: {}\n",
    )?;
    let mut command = Command::new(binary());
    let output = command
        .args(["plugin", "serve", "--project", &project, "--socket"])
        .arg(&socket)
        .output()?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.code() == Some(2) && stderr.contains("unknown field `confg`"),
        "{stderr}"
    );
    fs::remove_file(directory.path().join("plugin.yaml"))?;
    let stderr = String::from_utf8_lossy(&run_to_failure(directory.path(), &socket, &contract)?.stderr).into_owned();
    ensure!(stderr.contains("contains no plugin.yaml"), "{stderr}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn completes_in_flight_request_on_shutdown() -> Result<()> {
    let config = json!({ "on_call": "loop" }).to_string();
    let arguments = [
        "--contract",
        "auxiliary-file",
        "--config",
        &config,
        "--limits",
        "timeout=2s",
    ];
    let mut served = Server::start(&guest("fault"), &arguments).await?;
    let mut client = served.client().await?;
    client.send(&request("general/a.txt", "", &[])).await?;
    served.wait_for_log("handling a request", 1).await;
    served.signal(Signal::TERM)?;
    let response = client.receive().await?;
    ensure!(
        general_errors(&response)[0] == "validation timed out after 2s",
        "{response:?}"
    );
    ensure!(client.receive_body().await?.is_none());
    let status = served.wait_for_exit().await;
    ensure!(status.success(), "{status}");
    Ok(())
}

/// A client may pipeline several requests.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn completes_all_pipelined_requests_on_shutdown() -> Result<()> {
    let config = json!({ "on_call": "loop" }).to_string();
    let arguments = [
        "--contract",
        "auxiliary-file",
        "--config",
        &config,
        "--limits",
        "timeout=1s",
    ];
    let mut served = Server::start(&guest("fault"), &arguments).await?;
    let mut client = served.client().await?;
    let one = frame(&serde_json::to_vec(&request("general/a.txt", "", &[]))?)?;
    client.send_bytes(&one.repeat(3)).await?;
    served.wait_for_log("handling a request", 1).await;
    served.signal(Signal::TERM)?;
    for number in 1..=3 {
        let response = client
            .receive()
            .await
            .with_context(|| format!("the response to request {number}"))?;
        ensure!(
            general_errors(&response)[0] == "validation timed out after 1s",
            "{number}: {response:?}"
        );
    }
    ensure!(client.receive_body().await?.is_none());
    let status = served.wait_for_exit().await;
    ensure!(status.success(), "{status}");
    Ok(())
}

/// Clients send requests continuously while the server stops. Its request count must equal the number of responses that
/// they received.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "make test-proxy"]
async fn shutdown_under_load_loses_no_response() -> Result<()> {
    let mut served = Server::start(&plugin("error-file"), &["--limits", LIMITS]).await?;
    let mut tasks = Vec::new();
    for number in 0..16 {
        let mut client = served.client().await?;
        tasks.push(tokio::spawn(async move {
            let mut received = 0;
            loop {
                let path = format!("general/errors/{number}-{received}.http");
                match client.call(&request(&path, &"x".repeat(2000), &[])).await {
                    Ok(response) => ensure!(first_path(&response) == path, "{response:?}"),
                    Err(ClientError::Closed | ClientError::Send(_) | ClientError::Read(_)) => return Ok(received),
                    Err(error) => return Err(error.into()),
                }
                received += 1;
            }
        }));
    }
    served.wait_for_log("handling a request", 200).await;
    let stats = served.stop().await?;
    let mut received = 0;
    for task in tasks {
        received += task.await??;
    }
    ensure!(
        received >= 100 && stats["requests"] == received && stats["broken"] == 0,
        "received {received} responses, but the server reports {stats}"
    );
    Ok(())
}
