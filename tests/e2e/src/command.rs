use std::process::Command;

use anyhow::{Context as _, Result};

/// The exit code, standard output and standard error of a command.
#[derive(Debug)]
pub struct CommandOutput {
    pub code: i32,
    pub out: String,
    pub err: String,
}

impl CommandOutput {
    /// Runs the command to its end. Fails if it is killed by a signal or its output is not UTF-8.
    pub fn capture(command: &mut Command) -> Result<Self> {
        let output = command.output().with_context(|| format!("run {command:?}"))?;
        let code = output
            .status
            .code()
            .with_context(|| format!("{command:?} was killed by a signal"))?;
        Ok(Self {
            code,
            out: String::from_utf8(output.stdout)?,
            err: String::from_utf8(output.stderr)?,
        })
    }
}
