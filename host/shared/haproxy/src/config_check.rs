//! Runs `haproxy -c` on an untrusted file set inside a jail.
//!
//! The configuration may come from a tenant, and `haproxy -c` executes Lua files, prints lines of any file it is
//! pointed at, expands environment variables and resolves names. Each configuration check therefore gets a fresh
//! directory, its own environment, Landlock, seccomp, resource limits and, where the kernel allows them, namespaces.
//! HAProxy's output is truncated and redacted before it is returned. All calls block, so run them on a blocking thread.

mod cancellation;
mod fallback;
mod jail;
mod loader;
mod output;
mod pod;
mod prelude;
mod progress;
mod sandbox;
mod stand_ins;
mod starter;
mod tree;
mod watch;

use std::{
    io,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use haptic_model::{CONFIG_PATH, FileKind, FileSet, MinorVersion};
use serde::{Deserialize, Serialize};
use thiserror::Error;

pub use crate::config_check::{
    cancellation::Cancellation,
    fallback::certificate as throwaway_certificate,
    jail::{Enforcement, JailReport},
    output::{ConfigCheckMessage, ConfigCheckSeverity, NamedFile, load_messages},
    pod::{PodContents, PodPorts},
    sandbox::{Sandbox, SandboxSpec},
    starter::{Starter, start_for_parent},
};
use crate::{
    config_check::{jail::JailRequest, output::Redaction, tree::Tree, watch::ConfigCheckExit},
    engine::EngineModule,
    version::parse_version,
};

/// Added to the limits for each certificate. Loading one takes about 0.3 ms and 23 KiB.
const TIME_PER_CERTIFICATE: Duration = Duration::from_millis(1);
const MEMORY_PER_CERTIFICATE: u64 = 64 << 10;

/// Validates file sets with one HAProxy binary, within resource limits.
#[derive(Clone, Debug)]
pub struct ConfigChecker {
    binary: PathBuf,
    version: String,
    minor: MinorVersion,
    limits: ConfigCheckLimits,
    scratch: PathBuf,
    starter: Starter,
    engine: Option<&'static EngineModule>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigCheckLimits {
    /// Elapsed time, not counting the wait for a CPU. The whole process group is killed when it expires.
    pub wall: Duration,
    /// CPU time, in whole seconds.
    pub cpu: Duration,
    /// Maximum size of the address space.
    pub memory_bytes: u64,
    pub open_files: u64,
    /// Maximum amount of HAProxy's output to keep. The rest is read and discarded.
    pub output_bytes: usize,
}

/// The result of a completed configuration check.
#[derive(Clone, Debug)]
pub struct ConfigCheckVerdict {
    pub passed: bool,
    /// Full version of the binary, e.g. `3.4.7-1`.
    pub haproxy_version: String,
    pub messages: Vec<ConfigCheckMessage>,
    pub elapsed: Duration,
    /// The isolation that applied to this check, including any that the kernel did not support.
    pub jail: JailReport,
}

/// An error that prevented a verdict. It must never be treated as a pass.
#[derive(Debug, Error)]
pub enum ConfigCheckError {
    #[error("cannot get the version of {binary}: {source}; specify the path of an HAProxy binary")]
    Binary { binary: PathBuf, source: io::Error },
    #[error("{binary} printed `{banner}` instead of an HAProxy version; specify the path of an HAProxy binary")]
    NotHaproxy { binary: PathBuf, banner: String },
    #[error("cannot write {path} for the check: {source}")]
    Tree { path: PathBuf, source: io::Error },
    #[error("cannot generate the fallback certificate for the check: {0}")]
    FallbackCertificate(#[source] rcgen::Error),
    #[error("the file set has no {CONFIG_PATH} to check")]
    NoConfig,
    #[error("cannot start {binary} for the check: {source}")]
    Spawn { binary: PathBuf, source: io::Error },
    #[error("{0} is a script, which cannot run in the sandbox of the check")]
    Script(PathBuf),
    #[error("cannot wait for the check: {0}")]
    Watch(#[source] io::Error),
    #[error("the check was cancelled")]
    Cancelled,
    #[error("the check took longer than {limit:?} and was stopped; {cause}")]
    TimedOut { limit: Duration, cause: TimeoutCause },
    #[error(
        "the check was stopped after {elapsed:.0?}, in which it got only {cpu:?} of CPU time; give the controller more CPU"
    )]
    Starved { elapsed: Duration, cpu: Duration },
    #[error("the check was killed by signal {signal}, most likely at its limit of {cpu:?} of CPU time; {cause}")]
    Killed {
        signal: i32,
        cpu: Duration,
        cause: TimeoutCause,
    },
}

/// The likely reason why a check ran out of time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeoutCause {
    /// The configuration loads Lua.
    Lua,
    Size,
}

// === impl TimeoutCause ===

impl TimeoutCause {
    fn guess(files: &FileSet) -> Self {
        let config = files
            .get(CONFIG_PATH)
            .map_or_default(|file| String::from_utf8_lossy(&file.content));
        if config.lines().any(|line| line.trim_start().starts_with("lua-load")) {
            Self::Lua
        } else {
            Self::Size
        }
    }
}

impl std::fmt::Display for TimeoutCause {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Lua => "look for a Lua file that loops when it is loaded, or raise renderGate.timeout",
            Self::Size => "raise renderGate.timeout",
        })
    }
}

// === impl ConfigCheckLimits ===

impl ConfigCheckLimits {
    /// Limits that allow 20,000 backends (5,000 take 0.4 s and 140 MB) and are still low enough for admission.
    pub const STANDARD: Self = Self {
        wall: Duration::from_secs(10),
        cpu: Duration::from_secs(10),
        memory_bytes: 2 << 30,
        open_files: 256,
        output_bytes: 64 << 10,
    };

    /// Adds the allowance for the certificates of `files`.
    fn for_files(self, files: &FileSet) -> Self {
        let count = files.values().filter(|file| file.kind == FileKind::Cert).count();
        let time = TIME_PER_CERTIFICATE * u32::try_from(count).unwrap_or(u32::MAX);
        let memory_bytes = self.memory_bytes.saturating_add(MEMORY_PER_CERTIFICATE * count as u64);
        Self {
            wall: self.wall + time,
            cpu: self.cpu + time,
            memory_bytes,
            ..self
        }
    }
}

// === impl ConfigChecker ===

impl ConfigChecker {
    /// Creates a checker and queries the version of `binary`. Checks write their files to `/dev/shm` if it is writable,
    /// and to the temporary directory otherwise.
    pub fn new(binary: impl Into<PathBuf>, limits: ConfigCheckLimits) -> Result<Self, ConfigCheckError> {
        let binary = binary.into();
        let output =
            Command::new(&binary)
                .arg("-v")
                .env_clear()
                .output()
                .map_err(|source| ConfigCheckError::Binary {
                    binary: binary.clone(),
                    source,
                })?;
        let banner = String::from_utf8_lossy(&output.stdout);
        let Some((version, minor)) = parse_version(&banner) else {
            let banner = banner.lines().next().unwrap_or_default().chars().take(200).collect();
            return Err(ConfigCheckError::NotHaproxy { binary, banner });
        };
        let scratch = tree::scratch_directory();
        let starter = Starter::InProcess;
        Ok(Self {
            binary,
            version,
            minor,
            limits,
            scratch,
            starter,
            engine: None,
        })
    }

    /// Starts checks through `starter` instead of directly from this process.
    #[must_use]
    pub fn with_starter(mut self, starter: Starter) -> Self {
        self.starter = starter;
        self
    }

    /// Gives every check the module of the request engine.
    #[must_use]
    pub fn with_engine(mut self, engine: &'static EngineModule) -> Self {
        self.engine = Some(engine);
        self
    }

    /// Replaces the limits.
    #[must_use]
    pub fn with_limits(mut self, limits: ConfigCheckLimits) -> Self {
        self.limits = limits;
        self
    }

    /// Returns the major and minor version.
    pub fn minor(&self) -> MinorVersion {
        self.minor
    }

    pub fn binary(&self) -> &Path {
        &self.binary
    }

    /// Runs `haproxy -c` on `files`. Cancellation kills the process, and a cancelled check never passes, even if
    /// HAProxy had already exited successfully.
    pub fn check(&self, files: &FileSet, cancellation: &Cancellation) -> Result<ConfigCheckVerdict, ConfigCheckError> {
        let started = Instant::now();
        if cancellation.is_cancelled() {
            return Err(ConfigCheckError::Cancelled);
        }
        if !files.contains_key(CONFIG_PATH) {
            return Err(ConfigCheckError::NoConfig);
        }
        let limits = self.limits.for_files(files);
        let tree = Tree::write(&self.scratch, files)?;
        let failed = |source| {
            let mut start = [0; 2];
            let read =
                std::fs::File::open(&self.binary).and_then(|mut file| io::Read::read_exact(&mut file, &mut start));
            if read.is_ok() && start == *b"#!" {
                ConfigCheckError::Script(self.binary.clone())
            } else {
                ConfigCheckError::Spawn {
                    binary: self.binary.clone(),
                    source,
                }
            }
        };
        // Without the descriptor, only the file sets that need the module fail.
        let engine = self.engine.and_then(|engine| {
            engine
                .descriptor()
                .inspect_err(|error| tracing::debug!(%error, "cannot share the request engine"))
                .ok()
        });
        let request = JailRequest {
            binary: self.binary.clone(),
            tree: tree.path().to_owned(),
            limits,
            engine,
        };
        let started_check = self.starter.start(&request).map_err(failed)?;
        let watched = watch::until_exit(started_check.child, limits.wall, limits.output_bytes, cancellation)
            .map_err(ConfigCheckError::Watch)?;
        let status = match watched.outcome {
            _ if cancellation.is_cancelled() => return Err(ConfigCheckError::Cancelled),
            ConfigCheckExit::TimedOut => {
                return Err(ConfigCheckError::TimedOut {
                    limit: limits.wall,
                    cause: TimeoutCause::guess(files),
                });
            }
            ConfigCheckExit::Starved { cpu } => {
                return Err(ConfigCheckError::Starved {
                    elapsed: started.elapsed(),
                    cpu,
                });
            }
            ConfigCheckExit::Cancelled => return Err(ConfigCheckError::Cancelled),
            ConfigCheckExit::Exited(status) => status,
        };
        if let Some(signal) = self.starter.signal(status) {
            return Err(ConfigCheckError::Killed {
                signal,
                cpu: limits.cpu,
                cause: TimeoutCause::guess(files),
            });
        }
        let (report, output) = match started_check.report {
            Some(report) => (report, watched.output.as_slice()),
            None => starter::split_report(&watched.output).map_err(failed)?,
        };
        let redaction = Redaction {
            tree: tree.path(),
            files,
            confined: report.landlock.is_enforced(),
        };
        Ok(ConfigCheckVerdict {
            passed: status.success() && !String::from_utf8_lossy(output).lines().any(output::is_invalid_address),
            haproxy_version: self.version.clone(),
            messages: output::messages(output, &redaction),
            elapsed: started.elapsed(),
            jail: report,
        })
    }
}
