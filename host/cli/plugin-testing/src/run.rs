//! Runs the cases and checks of a project.

use std::{fs, io, path::PathBuf, time::Duration};

use haptic_plugin_host::HostError;
use haptic_util::ErrorChain;
use thiserror::Error;

use crate::{
    CONFORMANCE_CHECKS, Project,
    case::{Expectations, UnreadableCase},
    conformance::CheckContext,
    probe::{self, PluginUnderTest},
    report::{ModuleFacts, PluginTestResult, Status, TestGroup, TestOutcome, TestReport, TestSummary},
};

/// Options for [`run()`].
#[derive(Clone, Debug, Default)]
pub struct TestRunOptions {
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
    #[error("no case or check matches `{filter}`; cases: {cases}; checks: {checks}")]
    NothingToRun {
        filter: String,
        cases: String,
        checks: String,
    },
}

/// Runs all cases and checks. Blocks for seconds to minutes. Plugin failures are returned in the report.
pub fn run(project: &Project, options: &TestRunOptions) -> Result<TestReport, RunError> {
    let chosen = |name: &str| {
        options
            .filter
            .as_ref()
            .is_none_or(|filter| name.contains(filter.as_str()))
    };
    let cases: Vec<_> = project.cases.iter().filter(|case| chosen(&case.name)).collect();
    let unreadable: Vec<_> = project
        .unreadable_cases
        .iter()
        .filter(|case| chosen(&case.name))
        .collect();
    let mut checks: Vec<_> = CONFORMANCE_CHECKS
        .iter()
        .filter(|check| !options.bless && chosen(check.name))
        .collect();
    if let Some(filter) = &options.filter
        && cases.is_empty()
        && unreadable.is_empty()
        && checks.is_empty()
    {
        let names = project.cases.iter().map(|case| &case.name);
        let cases = haptic_util::join(
            names.chain(project.unreadable_cases.iter().map(|case| &case.name)),
            ", ",
        );
        let checks = haptic_util::join(CONFORMANCE_CHECKS.iter().map(|check| check.name), ", ");
        return Err(RunError::NothingToRun {
            filter: filter.clone(),
            cases,
            checks,
        });
    }
    let bytes = fs::read(&project.module).map_err(|source| RunError::Module {
        path: project.module.clone(),
        source,
    })?;
    let probe = PluginUnderTest::new(project, bytes, options.cache_dir.clone())?;
    let mut has_file_errors = !unreadable.is_empty();
    let mut results = Vec::new();
    for UnreadableCase { name, error } in unreadable {
        results.push(result(TestGroup::Case, name, TestOutcome::fail(error), Duration::ZERO));
    }
    let mut costs = Vec::new();
    let expectations = if options.bless {
        Expectations::Write
    } else {
        Expectations::Compare
    };
    for case in cases {
        let (ran, elapsed) = probe::time(|| case.run(&probe, expectations));
        let outcome = match ran {
            Ok(ran) => {
                costs.extend(ran.cost);
                ran.outcome
            }
            Err(error) => {
                has_file_errors = true;
                TestOutcome::fail(ErrorChain(&error).to_string())
            }
        };
        results.push(result(TestGroup::Case, &case.name, outcome, elapsed));
    }
    let mut failed_input = None;
    if !checks.is_empty() {
        let ctx = CheckContext::new(&probe, options.thoroughness, &costs);
        let contracts = probe.contracts();
        // If the filter matches only checks for another kind of plugin, report them as skipped.
        if checks.iter().any(|check| check.is_listed_for(&contracts)) {
            checks.retain(|check| check.is_listed_for(&contracts));
        }
        for check in checks {
            probe.take_failed_input();
            let (mut outcome, elapsed) = probe::time(|| check.run(&ctx));
            if let Some(input) = probe.take_failed_input().filter(|_| outcome.status == Status::Failed) {
                outcome.says += &format!(
                    "\nsave the input with `haptic plugin capture NAME --check {}`",
                    check.name
                );
                failed_input = Some(input);
            }
            results.push(result(TestGroup::Check, check.name, outcome, elapsed));
        }
    }
    Ok(TestReport {
        plugin: project.name.clone(),
        haptic: env!("CARGO_PKG_VERSION"),
        module: probe.inspection.as_ref().ok().map(ModuleFacts::from),
        summary: TestSummary::from_results(&results),
        results,
        costs,
        has_file_errors,
        failed_input,
    })
}

fn result(
    group: TestGroup,
    name: &str,
    TestOutcome { status, says }: TestOutcome,
    elapsed: Duration,
) -> PluginTestResult {
    PluginTestResult {
        group,
        name: name.to_owned(),
        status,
        says,
        elapsed,
    }
}
