//! A user's terminal: one directory, and variables and functions that last from one command to the next.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{CommandOutput, binary, cluster::tool};
use tempfile::TempDir;
use tokio::{runtime, time::interval};

use super::page::Block;
use crate::helm::root;

pub(super) struct Shell {
    directory: TempDir,
}

/// How long a change may take to reach HAProxy on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(250);
/// Restores the state of the previous command, and saves it for the next one.
const PRELUDE: &str = "exec 2>&1; . ./.state; set -au; trap '{ export -p; declare -f; } >.state' EXIT";

// === impl Shell ===

impl Shell {
    /// Opens a directory with the charts. kubectl and Helm have no cluster until `KUBECONFIG` is set.
    pub(super) fn open() -> Result<Self> {
        let shell = Self {
            directory: tempfile::tempdir().context("create a temporary directory")?,
        };
        fs::write(shell.path(".state"), "")?;
        symlink(root().join("charts"), shell.path("charts"))?;
        shell.set("HAPTIC_BIN", &fs::canonicalize(binary())?)?;
        shell.set(
            "TOOLS",
            tool("haptic-cluster").parent().context("the tools have no directory")?,
        )?;
        for name in [
            "KUBECONFIG",
            "KUBECACHEDIR",
            "HELM_CACHE_HOME",
            "HELM_CONFIG_HOME",
            "HELM_DATA_HOME",
        ] {
            shell.set(name, &shell.path(&name.to_lowercase()))?;
        }
        Ok(shell)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(super) fn set(&self, variable: &str, path: &Path) -> Result<()> {
        self.run(&format!("{variable}='{}'", path.display())).map(drop)
    }

    /// Runs commands that must all succeed, and returns their output.
    pub(super) fn run(&self, script: &str) -> Result<String> {
        let CommandOutput { code, out, .. } = self.output(&format!("set -eo pipefail\n{script}"))?;
        ensure!(code == 0, "a command exited with {code}:\n{out}");
        Ok(out)
    }

    /// Repeats a console block until all its commands print what it shows, in the same pass.
    pub(super) fn check(&self, block: &Block) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        runtime::Builder::new_current_thread()
            .enable_time()
            .build()?
            .block_on(async {
                let mut attempts = interval(POLL);
                loop {
                    attempts.tick().await;
                    let result = self.check_once(block);
                    if result.is_ok() || Instant::now() > deadline {
                        return result;
                    }
                    attempts.reset();
                }
            })
    }

    fn check_once(&self, block: &Block) -> Result<()> {
        for prompt in block.prompts()? {
            let command = &prompt.command;
            let expected = &prompt.output;
            let printed = self.output(&format!("MACHINE={}\n{command}", prompt.machine))?.out;
            ensure!(
                prompt.matches(&printed)?,
                "$ {command}\n{printed}--- instead of:\n{expected}"
            );
        }
        Ok(())
    }

    fn output(&self, script: &str) -> Result<CommandOutput> {
        let mut command = Command::new("timeout");
        // The slowest command is the first build of a plugin.
        command.args(["15m", "bash", "-c", &format!("{PRELUDE}\n{script}")]);
        CommandOutput::capture(command.current_dir(&self.directory).stdin(Stdio::null()))
    }
}
