//! `haptic agent state` and `haptic agent health`, which query a running agent over its Unix socket.

use std::{path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::{Args, Subcommand};
use haptic_agent_api::AgentClient;
use haptic_command::{
    exit,
    output::{self, OutputOption},
};
use serde_json::json;

#[derive(Subcommand, Debug)]
pub(crate) enum Query {
    /// Print the state of a running agent and its HAProxy as JSON
    State(QueryOptions),
    /// Check whether a running agent is ready (exit code 0: ready, 1: not ready, 2: agent unreachable)
    Health(QueryOptions),
}

#[derive(Args, Debug)]
pub(crate) struct QueryOptions {
    /// Unix socket of the agent [default: /run/haptic/agent.sock]
    #[arg(value_name = "SOCKET", conflicts_with = "socket")]
    path: Option<PathBuf>,
    /// Same as SOCKET
    #[arg(
        long,
        value_name = "PATH",
        default_value = "/run/haptic/agent.sock",
        hide_default_value = true
    )]
    socket: PathBuf,
    #[command(flatten)]
    output: OutputOption,
}

// === impl Query ===

impl Query {
    pub(crate) async fn run(&self) -> anyhow::Result<ExitCode> {
        let (Self::State(options) | Self::Health(options)) = self;
        let agent = AgentClient::unix(options.path.as_ref().unwrap_or(&options.socket));
        let failed = "querying the agent (its socket is RUN_DIR/agent.sock unless it was started with --socket)";
        if matches!(self, Self::State(_)) {
            output::print_json(&agent.state(false).await.context(failed)?)?;
            return Ok(ExitCode::SUCCESS);
        }
        let is_ready = agent.ready().await.context(failed)?;
        let text = if is_ready {
            "ready: HAProxy is serving\n"
        } else {
            "not ready: HAProxy is draining or is not running the applied configuration; see `haptic agent state`\n"
        };
        options
            .output
            .print(&json!({ "ready": is_ready }), || text.to_owned())?;
        Ok(if is_ready {
            ExitCode::SUCCESS
        } else {
            ExitCode::from(exit::NEGATIVE_RESULT)
        })
    }
}
