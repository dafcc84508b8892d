//! `haptic agent state` and `haptic agent health`, which query a running agent over its Unix socket.

use std::{path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::{Args, Subcommand};
use haptic_agent_api::AgentClient;

use crate::{exit, output};

#[derive(Subcommand, Debug)]
pub(crate) enum Query {
    /// Print the state of a running agent and its HAProxy as JSON
    State(Socket),
    /// Check whether a running agent is ready (exit code 0: ready, 1: not ready, 2: agent unreachable)
    Health(Socket),
}

#[derive(Args, Debug)]
pub(crate) struct Socket {
    /// Unix socket of the agent
    #[arg(long, value_name = "PATH", default_value = "/run/haptic/agent.sock")]
    socket: PathBuf,
}

// === impl Query ===

impl Query {
    pub(crate) async fn run(&self) -> anyhow::Result<ExitCode> {
        let (Self::State(Socket { socket }) | Self::Health(Socket { socket })) = self;
        let agent = AgentClient::unix(socket);
        let failed = || {
            format!(
                "querying the agent at {} (its socket is RUN_DIR/agent.sock unless it was started with --socket)",
                socket.display()
            )
        };
        match self {
            Self::State(_) => {
                let state = agent.state(false).await.with_context(failed)?;
                output::print(&format!("{}\n", serde_json::to_string_pretty(&state)?));
                Ok(ExitCode::SUCCESS)
            }
            Self::Health(_) if agent.ready().await.with_context(failed)? => {
                output::print("ready: HAProxy is serving\n");
                Ok(ExitCode::SUCCESS)
            }
            Self::Health(_) => {
                output::print(
                    "not ready: HAProxy is draining or is not running the applied configuration; see `haptic agent \
                     state`\n",
                );
                Ok(ExitCode::from(exit::CHECK_FAILED))
            }
        }
    }
}
