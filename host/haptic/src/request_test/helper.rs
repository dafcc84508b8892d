//! The helper process: enters the sandbox, starts the mock servers and HAProxy, and sends the requests in order.

use std::{
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::Context as _;
use haptic_pipeline::validation_tests::request::{Exchange, PreparedRequest, RunError};
use tokio::time::{interval, timeout};

use crate::request_test::{EXEC_FAILED, HelperInput, Output, REQUEST_TIMEOUT, client, mock::Mocks, stats};

/// The interval at which the stats socket is polled while HAProxy starts. The parent process limits the total time.
const START_POLL: Duration = Duration::from_millis(5);

pub(super) fn run(input: &HelperInput, haproxy: Command) -> Output {
    input
        .sandbox
        .enter(input.scenario.addresses.iter().copied())
        .map_err(|error| {
            RunError::Unsupported(format!(
                "this machine does not allow user and network namespaces ({error})"
            ))
        })?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let output = runtime
        .map_err(anyhow::Error::from)
        .and_then(|runtime| runtime.block_on(send_all(input, haproxy)));
    output.unwrap_or_else(|error| Err(RunError::Failed(format!("{error:#}"))))
}

async fn send_all(input: &HelperInput, haproxy: Command) -> anyhow::Result<Output> {
    let mocks = Mocks::start(&input.scenario.servers)?;
    let mut haproxy = tokio::process::Command::from(haproxy);
    let mut haproxy = haproxy
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .context("starting HAProxy")?;
    let started = async {
        let mut ticks = interval(START_POLL);
        while stats::disable_health_checks().await.is_err() {
            ticks.tick().await;
        }
    };
    tokio::select! {
        () = started => {}
        status = haproxy.wait() => return Ok(Err(match status?.code() {
            Some(code) if code == i32::from(EXEC_FAILED) => {
                RunError::Unsupported("cannot run a confined HAProxy from the temporary directory".to_owned())
            }
            _ => RunError::Failed("HAProxy did not start".to_owned()),
        })),
    }
    let mut outcomes = Vec::new();
    for request in &input.scenario.requests {
        outcomes.push(match timeout(REQUEST_TIMEOUT, exchange(request, &mocks)).await {
            Ok(outcome) => outcome.map_err(|error| format!("{error:#}")),
            Err(_) => Err(format!("there was no response within {REQUEST_TIMEOUT:?}")),
        });
    }
    haproxy.kill().await.context("stopping HAProxy")?;
    Ok(Ok(outcomes))
}

async fn exchange(request: &PreparedRequest, mocks: &Mocks) -> anyhow::Result<Exchange> {
    let before = stats::backend_sessions().await?;
    mocks.reset(request.backend_response.clone());
    let exchange = client::send(request).await?;
    let after = stats::backend_sessions().await?;
    let used = after
        .into_iter()
        .filter(|(backend, sessions)| before.get(backend) != Some(sessions));
    Ok(Exchange {
        backends: used.map(|(backend, _)| backend).collect(),
        received: mocks.received(),
        ..exchange
    })
}
