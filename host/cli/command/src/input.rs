//! Reads the manifests that a command line names.

use std::{error::Error as _, path::PathBuf};

use clap::Args;
use haptic_config::ConfigObjects;
use haptic_model::{Finding, FindingCode};
use haptic_store::{DirectorySource, Scan};

use crate::failure::{self, NegativeResult, UnusableInput};

/// The reason of a finding about a path on the command line.
const UNOPENED: &str = "PathNotOpened";

/// The configuration with its libraries and plugins.
#[derive(Args, Debug)]
#[group(required = true, multiple = true)]
pub struct ConfigManifests {
    /// Directory or file with the manifests of the configuration, its libraries and plugins, or `-` for standard input
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Same as PATH
    #[arg(long = "config-file", value_name = "FILE", num_args = 1..)]
    files: Vec<PathBuf>,
    /// Same as PATH
    #[arg(long = "config-dir", value_name = "DIR", num_args = 1..)]
    dirs: Vec<PathBuf>,
}

/// Reads every path that can be opened. Each other one is an error among the findings, as an invalid manifest is.
pub fn scan(paths: &[PathBuf]) -> anyhow::Result<Scan> {
    let (readable, mut findings) = open(paths);
    if readable.is_empty() && !findings.is_empty() {
        return Err(UnusableInput(findings).into());
    }
    let scan = DirectorySource::open(readable)?.scan();
    findings.extend(scan.findings);
    Ok(Scan { findings, ..scan })
}

/// Returns the paths that can be opened, and a finding for each other one.
pub fn open(paths: &[PathBuf]) -> (Vec<PathBuf>, Vec<Finding>) {
    let mut readable = Vec::new();
    let mut findings = Vec::new();
    for path in paths {
        let Err(error) = DirectorySource::open([path]) else {
            readable.push(path.clone());
            continue;
        };
        let cause = error.source().map_or_default(ToString::to_string);
        let hint = match path.read_link() {
            Ok(target) if !path.exists() => format!("correct the link, which points to {}", target.display()),
            _ if path.exists() => "make it readable".to_owned(),
            _ => "correct the path".to_owned(),
        };
        let message = format!("failed to open `{}`: {cause}", path.display());
        let finding = Finding::error(FindingCode::InvalidManifest, message).hint(hint);
        let finding = Finding {
            reason: Some(UNOPENED.into()),
            ..finding
        };
        if !findings.contains(&finding) {
            findings.push(finding);
        }
    }
    (readable, findings)
}

/// Returns whether a finding is about a path on the command line that could not be opened.
pub fn is_unopened(finding: &Finding) -> bool {
    finding.code == FindingCode::InvalidManifest && finding.reason() == UNOPENED
}

// === impl ConfigManifests ===

impl ConfigManifests {
    /// Returns the configuration's objects and the warnings.
    pub fn read(self) -> anyhow::Result<(ConfigObjects, Vec<Finding>)> {
        let scan = self.scan()?;
        Ok((ConfigObjects::select(scan.objects.values().cloned()), scan.findings))
    }

    /// Reads the objects of all kinds. Fails if any manifest is invalid or unreadable, because output based on the rest
    /// could be incomplete.
    pub fn scan(self) -> anyhow::Result<Scan> {
        let scan = scan(&[self.paths, self.files, self.dirs].concat())?;
        if failure::has_errors(&scan.findings) {
            return Err(NegativeResult::from(scan.findings).into());
        }
        Ok(scan)
    }
}
