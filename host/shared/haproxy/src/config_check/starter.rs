//! Starts the jailed HAProxy, either directly or through a small helper process.

use std::{
    io::{self, Write as _},
    os::unix::process::{CommandExt as _, ExitStatusExt as _},
    path::PathBuf,
    process::{Child, Command, ExitCode, ExitStatus, Stdio},
};

use rustix::process::{Signal, set_parent_process_death_signal};
use serde::{Deserialize, Serialize};

use crate::config_check::{
    JailReport,
    jail::{self, JailRequest, Parent},
};

/// The way a configuration check is started. By default, the current process spawns it.
#[derive(Clone, Debug, Default)]
pub enum Starter {
    /// Forks the current process. The cost grows with the size of the process, and the fork slows down its subsequent
    /// work.
    #[default]
    InProcess,
    /// Runs a helper program that passes its last argument to [`start_for_parent`]. The jail is the same.
    Process { program: PathBuf, arguments: Vec<String> },
}

/// A running check.
pub(super) struct RunningCheck {
    pub(super) child: Child,
    /// `None` if the report is the first line of the output; see [`split_report`].
    pub(super) report: Option<JailReport>,
}

/// The first line of the helper's output.
#[derive(Serialize, Deserialize)]
enum StartReport {
    Started(JailReport),
    Failed(String),
}

/// Offset added to a signal number to form an exit code, as in shells.
const SIGNAL_EXIT_BASE: i32 = 128;

/// Runs the helper process of [`Starter::Process`]: starts one check and exits with its status. Fails if standard error
/// cannot be written.
pub fn start_for_parent(request: &str) -> io::Result<ExitCode> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    let jailed = serde_json::from_str(request)
        .map_err(io::Error::from)
        .and_then(|request| jail::spawn(&request, Parent::Starter));
    let jailed = match jailed {
        Ok(jailed) => jailed,
        Err(error) => {
            write_report(&StartReport::Failed(error.to_string()))?;
            return Ok(ExitCode::FAILURE);
        }
    };
    write_report(&StartReport::Started(jailed.report.clone()))?;
    let status = jailed.release().wait()?;
    let code = status
        .code()
        .unwrap_or_else(|| SIGNAL_EXIT_BASE + status.signal().unwrap_or_default());
    Ok(ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX)))
}

fn write_report(split_report: &StartReport) -> io::Result<()> {
    let mut line = serde_json::to_vec(split_report)?;
    line.push(b'\n');
    io::stderr().lock().write_all(&line)
}

/// Splits the helper's output into its jail report and HAProxy's output.
pub(super) fn split_report(output: &[u8]) -> io::Result<(JailReport, &[u8])> {
    let end = output.iter().position(|byte| *byte == b'\n').unwrap_or(output.len());
    let (line, rest) = output.split_at(end);
    match serde_json::from_slice(line) {
        Ok(StartReport::Started(report)) => Ok((report, rest)),
        Ok(StartReport::Failed(reason)) => Err(io::Error::other(reason)),
        Err(_) => {
            let text = String::from_utf8_lossy(line).chars().take(200).collect::<String>();
            Err(io::Error::other(format!(
                "unexpected output from the check helper process: `{text}`"
            )))
        }
    }
}

// === impl Starter ===

impl Starter {
    pub(super) fn start(&self, request: &JailRequest) -> io::Result<RunningCheck> {
        match self {
            Self::InProcess => {
                let jailed = jail::spawn(request, Parent::Watcher)?;
                let report = Some(jailed.report.clone());
                Ok(RunningCheck {
                    child: jailed.release(),
                    report,
                })
            }
            Self::Process { program, arguments } => {
                // The standard library spawns this command without copying the current process.
                let child = Command::new(program)
                    .args(arguments)
                    .arg(serde_json::to_string(request)?)
                    .env_clear()
                    .stdin(Stdio::null())
                    .stdout(Stdio::piped())
                    .stderr(Stdio::piped())
                    .process_group(0)
                    .spawn()?;
                Ok(RunningCheck { child, report: None })
            }
        }
    }

    /// Returns the signal that killed the check, if any.
    pub(super) fn signal(&self, status: ExitStatus) -> Option<i32> {
        let relayed = || match self {
            Self::InProcess => None,
            Self::Process { .. } => status
                .code()
                .map(|code| code - SIGNAL_EXIT_BASE)
                .filter(|signal| *signal > 0),
        };
        status.signal().or_else(relayed)
    }
}
