//! Locates the Wasm modules that the Makefile builds.

use std::{env, path::PathBuf};

use anyhow::{Context as _, Result, ensure};

/// Returns the path of a first-party plugin.
pub fn plugin(name: &str) -> Result<PathBuf> {
    built("HAPTIC_PLUGINS_DIR", "plugins", name)
}

/// Returns the path of a test guest that misbehaves on demand.
pub fn guest(name: &str) -> Result<PathBuf> {
    built("HAPTIC_GUESTS_DIR", "guests", name)
}

fn built(variable: &str, kind: &str, name: &str) -> Result<PathBuf> {
    let directory = match env::var_os(variable) {
        Some(directory) => PathBuf::from(directory),
        None => PathBuf::from(env::var_os("HOME").context("HOME is not set")?).join(".cache/haptic").join(kind),
    };
    let path = directory.join(format!("{name}.wasm"));
    ensure!(path.exists(), "{} is missing: run make {kind}", path.display());
    Ok(path)
}
