//! Runs the `request` assertions of `haptic validate`.
//!
//! For each test, a helper process enters a [`Sandbox`]. There it starts the mock servers and HAProxy, and sends the
//! requests. Its input and output are files that HAProxy cannot see.

mod client;
mod helper;
mod host;
mod mock;
mod stats;

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, ExitCode},
    time::Duration,
};

use anyhow::Context as _;
use clap::Subcommand;
use haptic_config::ConfigCheckBudget;
use haptic_haproxy::config_check::{ConfigCheckSeverity, ConfigChecker, Sandbox, SandboxSpec};
use haptic_model::Rendered;
use haptic_pipeline::{
    config_check::Cancellation,
    validation_tests::request::{Exchange, RequestRunner, RunError, Scenario},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// The time limit for one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The exit code of a process that could not become the confined HAProxy.
const EXEC_FAILED: u8 = 125;
/// The status of a request whose check has failed.
const CHECK_FAILED: u16 = 503;
const INPUT: &str = "input.json";
const OUTPUT: &str = "output.json";
const MAX_ALERTS: usize = 3;

/// Sends requests through the checker's HAProxy.
pub(crate) struct SandboxRunner(pub(crate) ConfigChecker);

/// The hidden commands that the processes in the sandbox run. `directory` holds their input.
#[derive(Subcommand, Debug)]
pub(crate) enum SandboxCommand {
    /// Enter the sandbox and send the requests
    Helper { directory: PathBuf },
    /// Become the confined HAProxy
    Haproxy { directory: PathBuf },
    /// Become a request host without network access
    RequestHost,
}

#[derive(Serialize, Deserialize)]
struct HelperInput {
    sandbox: SandboxSpec,
    scenario: Scenario,
}

type Output = Result<Vec<Result<Exchange, String>>, RunError>;

// === impl SandboxRunner ===

impl RequestRunner for SandboxRunner {
    fn run(
        &self,
        rendered: &Rendered,
        scenario: &Scenario,
        budget: ConfigCheckBudget,
        cancelled: &Cancellation,
    ) -> Output {
        let run = || -> anyhow::Result<Output> {
            let sandbox = Sandbox::new(&self.0.clone().with_limits(budget.limits()), &rendered.files)?;
            let directory = std::path::absolute(sandbox.exchange_directory())?;
            write(
                &directory.join(INPUT),
                &HelperInput {
                    sandbox: sandbox.spec().clone(),
                    scenario: scenario.clone(),
                },
            )?;
            let time = REQUEST_TIMEOUT.saturating_mul(u32::try_from(scenario.requests.len())?);
            let send = || sandbox.run(&mut command("helper", &directory), time, cancelled);
            let (messages, mut check_errors) = host::with_host(rendered, &sandbox.request_socket(), send)?;
            let mut messages = messages?;
            check_errors.truncate(MAX_ALERTS);
            messages.retain(|message| message.severity == ConfigCheckSeverity::Error);
            let alerts: Vec<_> = messages
                .into_iter()
                .take(MAX_ALERTS)
                .map(|message| message.text)
                .collect();
            let output: anyhow::Result<Output> = read(&directory.join(OUTPUT));
            let mut output = output.unwrap_or_else(|error| Err(RunError::Failed(format!("{error:#}"))));
            for exchange in output
                .iter_mut()
                .flatten()
                .flatten()
                .filter(|result| result.status == CHECK_FAILED)
            {
                exchange.check_errors.clone_from(&check_errors);
            }
            Ok(with_alerts(output, &alerts))
        };
        run().unwrap_or_else(|error| Err(RunError::Failed(format!("{error:#}"))))
    }
}

// === impl SandboxCommand ===

impl SandboxCommand {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let (Self::Helper { directory } | Self::Haproxy { directory }) = &self else {
            return Err(host::exec()).context("starting the request host");
        };
        let input: HelperInput = read(&directory.join(INPUT))?;
        if let Self::Haproxy { .. } = self {
            haptic_command::output::print_error(&format!("[ALERT] (1) : {}\n", input.sandbox.exec_haproxy()));
            return Ok(ExitCode::from(EXEC_FAILED));
        }
        write(
            &directory.join(OUTPUT),
            &helper::run(&input, command("haproxy", directory)),
        )?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Adds HAProxy's alerts to the errors that they may explain.
fn with_alerts(output: Output, alerts: &[String]) -> Output {
    let explained = |error: String| [&[error][..], alerts].concat().join(": ");
    let outcomes = output.map_err(|error| match error {
        RunError::Unsupported(reason) => RunError::Unsupported(explained(reason)),
        RunError::Failed(reason) => RunError::Failed(explained(reason)),
    })?;
    let complete = |exchange| Exchange {
        alerts: alerts.to_vec(),
        ..exchange
    };
    Ok(outcomes
        .into_iter()
        .map(|outcome| outcome.map(complete).map_err(explained))
        .collect())
}

fn command(role: &str, directory: &Path) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.args(["test-sandbox", role]).arg(directory);
    command
}

fn read<T: DeserializeOwned>(path: &Path) -> anyhow::Result<T> {
    let bytes = fs::read(path).with_context(|| format!("reading {}", path.display()))?;
    serde_json::from_slice(&bytes).with_context(|| format!("decoding {}", path.display()))
}

fn write(path: &Path, value: &impl Serialize) -> anyhow::Result<()> {
    fs::write(path, serde_json::to_vec(value)?).with_context(|| format!("writing {}", path.display()))
}
