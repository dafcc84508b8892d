//! Reads and inspects a component file, with the warnings and hints that all commands give about it.

use std::{fs, io, path::Path};

use anyhow::{Context as _, bail};
use haptic_command::{failure::NegativeResult, logging, output};
use haptic_plugin_host::PluginHost;
use haptic_plugin_metadata::Metadata;
use haptic_util::AtomicFile;

use crate::{project::ProjectDirectory, staleness};

/// A module of this size takes seconds to compile. Any in Go, Python or JavaScript is larger.
const LARGE_MODULE_BYTES: usize = 3_000_000;

/// Reads a component, and warns if its source is newer.
pub(crate) fn read(path: &Path) -> anyhow::Result<Vec<u8>> {
    warn_if_stale(path);
    read_without_warning(path)
}

pub(crate) fn read_without_warning(path: &Path) -> anyhow::Result<Vec<u8>> {
    match (fs::read(path), ProjectDirectory::from_module(path)) {
        (Err(error), Some(project)) if error.kind() == io::ErrorKind::NotFound => {
            bail!(
                "{} does not exist; run `{}` first",
                path.display(),
                project.build_command()
            )
        }
        (bytes, _) => bytes.with_context(|| format!("reading {}", path.display())),
    }
}

/// Warns if the component belongs to a project whose source changed after the build.
pub(crate) fn warn_if_stale(path: &Path) {
    let Some(project) = ProjectDirectory::from_module(path) else {
        return;
    };
    let Some(source) = staleness::newer_source(&project) else {
        return;
    };
    let warning = format!(
        "{} is older than {}; run `{}`",
        path.display(),
        source.display(),
        project.build_command()
    );
    if logging::logs_errors_as_json() {
        tracing::warn!(target: "haptic::plugin::module", "{warning}");
    } else {
        output::print_error(&format!("warning: {warning}"));
    }
}

/// Reads what a module says about itself. `label` names it in the error.
pub(crate) fn metadata(label: &str, bytes: &[u8]) -> anyhow::Result<Metadata> {
    Metadata::read(bytes)
        .map_err(|error| NegativeResult::new(format!("{label}: {error}; report this to its author")).into())
}

/// Replaces a project's module atomically.
pub(crate) fn write(path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    let dir = path.parent().expect("the module path is inside the project");
    fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
    AtomicFile::new(path)
        .mode(0o644)
        .write(bytes)
        .with_context(|| format!("writing {}", path.display()))
}

/// Reports the usual duration if the host is about to compile a large module.
pub(crate) fn announce_compilation(host: &PluginHost, bytes: &[u8]) {
    if bytes.len() < LARGE_MODULE_BYTES || host.is_cached(bytes) {
        return;
    }
    let hint = format!(
        "compiling a module of {} MB to native code; 12 to 18 MB usually take 5 to 6 seconds on two cores",
        bytes.len() / 1_000_000
    );
    if logging::logs_errors_as_json() {
        tracing::info!(target: "haptic::plugin::module", "{hint}");
    } else {
        output::print_error(&hint);
    }
}
