//! `haptic show`, which runs a `show` command of HAProxy's runtime API.

use std::{path::PathBuf, process::ExitCode, time::Duration};

use anyhow::{Context as _, ensure};
use clap::Args;
use haptic_command::{exit, output::OutputOption};
use haptic_haproxy::{runtime::RuntimeClient, version::OLDEST};
use haptic_pipeline::redact::redacted;
use serde_json::json;

/// The run directories of standalone mode's default state, and of a pod.
const RUN_DIRECTORIES: [&str; 2] = ["haptic-state/run", "/run/haptic"];
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Args, Debug)]
#[command(after_help = "In a cluster: kubectl exec POD -- /haptic show stat")]
pub(crate) struct ShowOptions {
    /// The words after `show`, such as `stat`, `table NAME`, `servers state` or `info`
    #[arg(required = true, value_name = "WORD", allow_negative_numbers = true)]
    words: Vec<String>,
    /// State directory of `haptic run` [default: haptic-state, or the agent of this pod]
    #[arg(long, value_name = "DIR")]
    state: Option<PathBuf>,
    /// Run directory of `haptic agent`
    #[arg(long, value_name = "DIR", conflicts_with = "state")]
    run_dir: Option<PathBuf>,
    #[command(flatten)]
    output: OutputOption,
}

impl ShowOptions {
    pub(crate) async fn run(self) -> anyhow::Result<ExitCode> {
        let command = format!("show {}", self.words.join(" "));
        // A second command could change the worker without the agent's knowledge.
        ensure!(
            !command.contains([';', '\n', '\r']) && !command.contains("<<"),
            "give one `show` command at a time"
        );
        let directories = match self.run_dir.or(self.state.map(|state| state.join("run"))) {
            Some(directory) => vec![directory],
            None => RUN_DIRECTORIES.map(PathBuf::from).into(),
        };
        let socket = directories
            .iter()
            .map(|directory| directory.join("worker.sock"))
            .find(|socket| socket.exists());
        let socket = socket.with_context(|| {
            let searched = haptic_util::join(directories.iter().map(|directory| directory.display()), " or ");
            format!("no HAProxy has its socket in {searched}; pass the --state of `haptic run`")
        })?;
        let response = RuntimeClient::new(&socket, OLDEST, TIMEOUT).send_one(&command).await?;
        let shown = redacted(&response.text);
        self.output
            .print(&json!({ "command": command, "output": shown }), || format!("{shown}\n"))?;
        let has_failed = response.failed() || response.text.starts_with("Unknown command");
        Ok(if has_failed {
            ExitCode::from(exit::NEGATIVE_RESULT)
        } else {
            ExitCode::SUCCESS
        })
    }
}
