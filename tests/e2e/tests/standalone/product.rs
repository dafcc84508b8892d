//! Reads haptic's public surface from the binary, for the generated references and the compatibility tests.

pub(crate) mod help;
pub(crate) mod libraries;
pub(crate) mod listeners;
pub(crate) mod schema;
pub(crate) mod sources;
pub(crate) mod templates;
pub(crate) mod workspace;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{binary, builds};
use haptic_test_support::repository;

/// Returns the root of this repository.
pub(crate) fn root() -> PathBuf {
    repository()
}

pub(crate) fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("read {}", path.display()))
}

/// Returns the entries of a directory, sorted by name.
pub(crate) fn list(directory: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(directory).with_context(|| format!("list {}", directory.display()))?;
    let mut paths = entries.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

/// Returns the path of the newest supported HAProxy.
pub(crate) fn haproxy() -> String {
    builds(&["3.4"]).remove(0).path.to_string_lossy().into_owned()
}

/// Runs haptic and returns its standard output. Fails if it reports any error or warning.
pub(crate) fn haptic(arguments: &[&str]) -> Result<String> {
    let output = Command::new(binary()).args(arguments).output().context("run haptic")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success() && errors.is_empty(), "haptic {arguments:?}: {}\n{errors}", output.status);
    String::from_utf8(output.stdout).context("decode the output")
}

/// Returns each piece of `text` that lies between `before` and the next `after`.
pub(crate) fn between<'a>(text: &'a str, before: &'a str, after: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(before).skip(1).filter_map(move |rest| Some(rest.split_once(after)?.0))
}
