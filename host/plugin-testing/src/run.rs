//! Runs the cases and checks of a project.

use std::{fs, io, path::PathBuf};

use haptic_plugin_host::HostError;
use thiserror::Error;

use crate::{
    CHECKS, Project,
    case::{CaseError, Expectations},
    checks::Context,
    probe::{self, Probe},
    report::{CheckResult, Group, ModuleFacts, Report, Summary},
};

/// Options for [`run()`].
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Runs only the cases and checks whose name contains this string.
    pub filter: Option<String>,
    pub thoroughness: Thoroughness,
    /// Records the results of the cases as their expectations, and skips the checks.
    pub bless: bool,
    /// The compilation cache directory, which avoids recompiling a large module on every run.
    pub cache_dir: Option<PathBuf>,
}

/// The thoroughness of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Thoroughness {
    #[default]
    Full,
    /// A fifth of the variants, fast enough to run on every save.
    Quick,
}

/// An error of the test harness, as opposed to a failure of the plugin.
#[derive(Debug, Error)]
pub enum RunError {
    #[error("reading the component {path}; build it with `haptic plugin build`, or specify another with --module FILE")]
    Module { path: PathBuf, source: io::Error },
    #[error("starting the plugin host")]
    Host(#[from] HostError),
    #[error("writing an expectation")]
    Case(#[from] CaseError),
    #[error("no case or check matches `{filter}`; cases: {cases}; checks: {checks}")]
    NothingToRun { filter: String, cases: String, checks: String },
}

/// Runs all cases and checks. Blocks for seconds to minutes. Plugin failures are returned in the report.
pub fn run(project: &Project, options: &Options) -> Result<Report, RunError> {
    let chosen = |name: &str| options.filter.as_ref().is_none_or(|filter| name.contains(filter.as_str()));
    let cases: Vec<_> = project.cases.iter().filter(|case| chosen(&case.name)).collect();
    let mut checks: Vec<_> = CHECKS.iter().filter(|check| !options.bless && chosen(check.name)).collect();
    if let Some(filter) = &options.filter
        && cases.is_empty()
        && checks.is_empty()
    {
        let cases = haptic_util::join(project.cases.iter().map(|case| case.name.as_str()), ", ");
        let checks = haptic_util::join(CHECKS.iter().map(|check| check.name), ", ");
        return Err(RunError::NothingToRun { filter: filter.clone(), cases, checks });
    }
    let bytes =
        fs::read(&project.module).map_err(|source| RunError::Module { path: project.module.clone(), source })?;
    let probe = Probe::new(project, bytes, options.cache_dir.clone())?;
    let mut results = Vec::new();
    let mut costs = Vec::new();
    let expectations = if options.bless { Expectations::Write } else { Expectations::Compare };
    for case in cases {
        let (ran, elapsed) = probe::time(|| case.run(&probe, expectations));
        let ran = ran?;
        costs.extend(ran.cost);
        let (status, says) = (ran.outcome.status, ran.outcome.says);
        results.push(CheckResult { group: Group::Case, name: case.name.clone(), status, says, elapsed });
    }
    if !checks.is_empty() {
        let ctx = Context::new(&probe, options.thoroughness, &costs);
        let contracts = probe.contracts();
        // If the filter matches only checks for another kind of plugin, report them as skipped.
        if checks.iter().any(|check| check.is_listed_for(&contracts)) {
            checks.retain(|check| check.is_listed_for(&contracts));
        }
        for check in checks {
            let (outcome, elapsed) = probe::time(|| check.run(&ctx));
            let (status, says) = (outcome.status, outcome.says);
            results.push(CheckResult { group: Group::Check, name: check.name.to_owned(), status, says, elapsed });
        }
    }
    Ok(Report {
        plugin: project.name.clone(),
        haptic: env!("CARGO_PKG_VERSION"),
        module: probe.inspection.as_ref().ok().map(ModuleFacts::from),
        summary: Summary::of(&results),
        results,
        costs,
    })
}
