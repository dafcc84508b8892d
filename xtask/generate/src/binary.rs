//! Runs the `haptic` binary.

use std::{path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};

/// Runs haptic and returns its standard output. Fails if it reports any error or warning.
pub fn run(binary: &Path, arguments: &[&str]) -> Result<String> {
    let output = Command::new(binary)
        .args(arguments)
        .output()
        .with_context(|| format!("run {}", binary.display()))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success() && errors.is_empty(),
        "haptic {arguments:?}: {}\n{errors}",
        output.status
    );
    String::from_utf8(output.stdout).context("decode the output")
}
