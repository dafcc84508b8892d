//! Installs and runs external build tools.

use std::{
    ffi::OsStr,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};

use anyhow::Context as _;
use haptic_command::output;
use haptic_model::Framer;
use thiserror::Error;

/// A missing, outdated or failing build tool.
#[derive(Debug, Error)]
pub(super) enum ToolError {
    #[error("`{program}` is not in PATH; {next_step}")]
    Missing { program: String, next_step: &'static str },
    #[error("running `{program}`")]
    Run { program: String, source: io::Error },
    #[error("`{program}` is version {found}, but {wanted} or newer is required; {next_step}")]
    TooOld {
        program: &'static str,
        found: String,
        wanted: &'static str,
        next_step: &'static str,
    },
    #[error("{action} failed; {next_step}")]
    Failed { action: String, next_step: &'static str },
}

/// Runs a program to completion, capturing its standard output and passing its standard error through.
pub(super) fn run(command: &mut Command, next_step: &'static str) -> Result<Output, ToolError> {
    let program = Path::new(command.get_program()).file_name().unwrap_or(OsStr::new("it"));
    let program = program.to_string_lossy().into_owned();
    command
        .stdin(Stdio::null())
        .stderr(Stdio::inherit())
        .output()
        .map_err(|source| match source.kind() {
            io::ErrorKind::NotFound => ToolError::Missing { program, next_step },
            _ => ToolError::Run { program, source },
        })
}

/// Checks that a newly installed program runs successfully.
pub(super) fn smoke_test(command: &mut Command, action: &str, next_step: &'static str) -> anyhow::Result<()> {
    let failed = || ToolError::Failed {
        action: action.to_owned(),
        next_step,
    };
    let output = run(command, next_step).with_context(failed)?;
    if output.status.success() {
        Ok(())
    } else {
        Err(failed().into())
    }
}

/// Returns a tool's installation directory. Its name includes a digest of the inputs, so changed inputs get a new
/// installation.
pub(super) fn install_path<'a>(dir: &Path, name: &str, inputs: impl IntoIterator<Item = &'a str>) -> PathBuf {
    let mut framer = Framer::default();
    for part in inputs {
        framer.field(part);
    }
    dir.join(format!("{name}-{}", framer.finish().short()))
}

/// Runs `install` in the emptied directory `install_dir`, unless an earlier installation completed. A lock makes
/// concurrent processes wait.
pub(super) fn install_once(
    install_dir: &Path,
    install: impl FnOnce(&Path) -> anyhow::Result<()>,
) -> anyhow::Result<PathBuf> {
    const COMPLETE: &str = ".complete";
    let complete = install_dir.join(COMPLETE);
    if !complete.is_file() {
        let parent = install_dir.parent().expect("the tool directory is inside the cache");
        fs::create_dir_all(parent).with_context(|| format!("creating {}", parent.display()))?;
        let lock = install_dir.with_added_extension("lock");
        let lock_file = File::create(&lock).with_context(|| format!("opening {}", lock.display()))?;
        lock_file
            .lock()
            .with_context(|| format!("waiting for {}", lock.display()))?;
        if !complete.is_file() {
            // Install in place, because a virtual environment cannot be moved.
            if install_dir.exists() {
                fs::remove_dir_all(install_dir)
                    .with_context(|| format!("removing the incomplete installation {}", install_dir.display()))?;
            }
            fs::create_dir_all(install_dir).with_context(|| format!("creating {}", install_dir.display()))?;
            output::print_error(&format!(
                "installing to {} (first use only); this usually takes up to 15 seconds, plus the download",
                install_dir.display()
            ));
            install(install_dir)?;
            File::create(&complete).with_context(|| format!("writing {}", complete.display()))?;
        }
    }
    Ok(install_dir.to_owned())
}

/// Parses the major and minor number of a version such as `v20.1.0`.
pub(super) fn version(text: &str) -> Option<(u32, u32)> {
    let number = text.trim_start_matches(|c: char| !c.is_ascii_digit());
    let mut parts = number.split(|c: char| !c.is_ascii_digit());
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

/// Copies a directory recursively, following symlinks and skipping the names in `exclude`.
pub(super) fn copy(from: &Path, to: &Path, exclude: &[&str]) -> anyhow::Result<()> {
    fs::create_dir_all(to).with_context(|| format!("creating {}", to.display()))?;
    let entries = fs::read_dir(from).with_context(|| format!("listing {}", from.display()))?;
    for entry in entries {
        let entry = entry.with_context(|| format!("listing {}", from.display()))?;
        let source = entry.path();
        let target = to.join(entry.file_name());
        if exclude.iter().any(|name| entry.file_name() == *name) {
            continue;
        }
        if source.is_dir() {
            copy(&source, &target, exclude)?;
        } else {
            fs::copy(&source, &target).with_context(|| format!("copying {}", source.display()))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn parses_tool_version_output() {
        assert_eq!(version("v20.20.2\n"), Some((20, 20)));
        assert_eq!(version("Python 3.11.7\n"), Some((3, 11)));
        assert_eq!(version("unknown"), None);
    }

    #[test]
    fn retries_failed_installation_and_reuses_complete_one() {
        let dir = tempfile::tempdir().unwrap();
        let install_dir = dir.path().join("tools");
        let failed = install_once(&install_dir, |dir| {
            fs::write(dir.join("half"), "").unwrap();
            anyhow::bail!("the network is down")
        });
        assert_eq!(failed.unwrap_err().to_string(), "the network is down");
        install_once(&install_dir, |dir| {
            assert!(!dir.join("half").exists(), "the incomplete installation is removed");
            Ok(())
        })
        .unwrap();
        install_once(&install_dir, |_| unreachable!("the tool is already installed")).unwrap();
    }

    #[test]
    fn install_path_depends_on_the_inputs() {
        let dir = Path::new("tools");
        let install_path = |inputs: &[&str]| install_path(dir, "tool-1.2.3", inputs.iter().copied());
        let name = install_path(&["a", "b"]);
        assert!(
            name.to_str().unwrap().starts_with("tools/tool-1.2.3-"),
            "{}",
            name.display()
        );
        assert_eq!(name, install_path(&["a", "b"]));
        assert!(name != install_path(&["a", "c"]) && name != install_path(&["ab"]));
    }

    #[test]
    fn patch_versions_use_separate_locks() {
        let dir = tempfile::tempdir().unwrap();
        install_once(&dir.path().join("tool-1.2.3"), |_| {
            // Nested in the other installation, this would deadlock if both shared a lock.
            install_once(&dir.path().join("tool-1.2.4"), |_| Ok(())).map(drop)
        })
        .unwrap();
        let names = ["tool-1.2.3.lock", "tool-1.2.4.lock"];
        assert!(names.iter().all(|name| dir.path().join(name).is_file()));
    }
}
