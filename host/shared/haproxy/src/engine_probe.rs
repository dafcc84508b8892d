//! Probes whether HAProxy loads the request engine's module: in the jail of a configuration check, and as an agent runs
//! it.

use std::{
    fs, io,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use haptic_model::{CONFIG_PATH, Digest, File, FileKind, FilePath, FileSet};

use crate::{
    config_check::{
        Cancellation, ConfigCheckError, ConfigCheckMessage, ConfigCheckSeverity, ConfigChecker, load_messages,
    },
    engine::{EngineModule, FILE_NAME, INTERFACE, PATH_VARIABLE},
};

const PROBE_CONFIG: &str = include_str!("engine_probe/probe.cfg");
const PROBE_SCRIPT: &str = include_str!("engine_probe/probe.lua");
const PROBE_SCRIPT_PATH: &str = "probe.lua";
/// The line that the probe prints.
const PROBE_OUTPUT: &str = "request engine loaded";

/// A copy of the module that HAProxy has loaded in a probe.
#[derive(Clone, Debug)]
pub struct InstalledEngine {
    module: &'static EngineModule,
    pub path: PathBuf,
    /// The interface and the digest of the module, as `INTERFACE-DIGEST`.
    pub build: String,
}

/// Returns why the configuration checks of `checker` cannot load the module, or `None` if they can. This blocks.
pub fn check_failure(checker: &ConfigChecker) -> Result<Option<String>, ConfigCheckError> {
    let files = [
        (CONFIG_PATH, FileKind::Config, PROBE_CONFIG),
        (PROBE_SCRIPT_PATH, FileKind::General, PROBE_SCRIPT),
    ];
    let files = files.map(|(path, kind, text)| {
        let path = FilePath::new(path).expect("the path is valid");
        (path.clone(), File::new(path, kind, text.to_owned()))
    });
    match checker.check(&FileSet::from_iter(files), &Cancellation::default()) {
        Ok(verdict) if verdict.passed => Ok(None),
        Ok(verdict) => Ok(Some(
            first_error(&verdict.messages).unwrap_or_else(|| "HAProxy gave no reason".to_owned()),
        )),
        Err(ConfigCheckError::Killed { signal, .. }) => Ok(Some(format!("HAProxy was killed by signal {signal}"))),
        Err(error) => Err(error),
    }
}

/// Loads the module at `path` in `haproxy -c`, without a jail.
async fn probe(binary: &Path, path: &Path, scratch: &Path, timeout: Duration) -> io::Result<()> {
    let directory = tempfile::Builder::new().prefix("probe-").tempdir_in(scratch)?;
    fs::write(directory.path().join(CONFIG_PATH), PROBE_CONFIG)?;
    fs::write(directory.path().join(PROBE_SCRIPT_PATH), PROBE_SCRIPT)?;
    let mut command = tokio::process::Command::new(std::path::absolute(binary)?);
    command
        .args(["-c", "-f", CONFIG_PATH])
        .current_dir(directory.path())
        .env(PATH_VARIABLE, path);
    let output = tokio::time::timeout(timeout, command.stdin(Stdio::null()).kill_on_drop(true).output()).await??;
    let text = String::from_utf8_lossy(&output.stderr);
    if output.status.success() && text.lines().any(|line| line == PROBE_OUTPUT) {
        return Ok(());
    }

    let reason = first_error(&load_messages(&text, &FileSet::default()));
    Err(io::Error::other(
        reason.unwrap_or_else(|| format!("HAProxy exited with {}", output.status)),
    ))
}

fn first_error(messages: &[ConfigCheckMessage]) -> Option<String> {
    let error = messages
        .iter()
        .find(|message| message.severity == ConfigCheckSeverity::Error)?;
    Some(error.text.trim_start_matches("Lua runtime error: ").to_owned())
}

// === impl InstalledEngine ===

impl InstalledEngine {
    /// Puts the module where `binary` can load it: in the directory, or else in this process's memory, because the
    /// directory may be mounted `noexec`. Returns the reason if neither works.
    pub async fn install(
        module: &'static EngineModule,
        binary: &Path,
        directory: &Path,
        timeout: Duration,
    ) -> Result<Self, String> {
        let load = async |path: io::Result<PathBuf>| {
            let path = std::path::absolute(path?)?;
            probe(binary, &path, directory, timeout).await?;
            let build = format!("{INTERFACE}-{}", Digest::compute(module.content).short());
            io::Result::Ok(Self { module, path, build })
        };
        let from_file = match load(module.write_to(directory)).await {
            Ok(installed) => return Ok(installed),
            Err(error) => error.to_string(),
        };
        let _ = fs::remove_file(directory.join(FILE_NAME));
        // An adopted HAProxy has not inherited the descriptor, so the path names this process.
        let path = module
            .descriptor()
            .map(|descriptor| format!("/proc/{}/fd/{descriptor}", std::process::id()).into());
        load(path).await.map_err(|error| match error.to_string() {
            from_memory if from_memory == from_file => from_file,
            from_memory => format!("{from_file}; from memory: {from_memory}"),
        })
    }

    /// Writes the file again if it was removed.
    pub fn restore(&self) -> io::Result<()> {
        match self.path.parent() {
            Some(directory) if !self.path.exists() => self.module.write_to(directory).map(drop),
            _ => Ok(()),
        }
    }

    /// Returns whether a reload should replace the module of a worker with this `build`. The files of a worker with
    /// another interface would not load, so it keeps its module until the controller replaces them.
    pub fn supersedes(&self, build: &str) -> bool {
        let interface = build
            .split_once('-')
            .and_then(|(interface, _)| interface.parse::<u32>().ok());
        build != self.build && interface == Some(INTERFACE)
    }
}
