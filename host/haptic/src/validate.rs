//! `haptic validate`, which runs the controller's validation offline.

mod profile;
mod report;

use std::process::ExitCode;

use clap::{Args, ValueEnum};
use haptic_model::Finding;
use haptic_pipeline::{
    check::Cancellation,
    validation_tests::{TestResults, TestRun, TestSelection},
};
use haptic_render::Memo;

use crate::{
    exit,
    offline::{self, HaproxyChoice, Loaded, Manifests},
    output,
    validate::{profile::ProfileOptions, report::Report},
};

#[derive(Args, Debug)]
pub(crate) struct ValidateOptions {
    #[command(flatten)]
    manifests: Manifests,
    #[command(flatten)]
    haproxy: HaproxyChoice,
    /// Run only this validation test; can be repeated
    #[arg(long = "test", value_name = "NAME")]
    tests: Vec<String>,
    /// Output format
    #[arg(long, short, value_enum, default_value_t)]
    output: Output,
    /// Print the rendered files of each test, except certificates and sensitive files
    #[arg(long)]
    dump_rendered: bool,
    #[command(flatten)]
    profile: ProfileOptions,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Output {
    #[default]
    Text,
    Json,
    Yaml,
    Junit,
}

// === impl ValidateOptions ===

impl ValidateOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let (results, findings) = match self.manifests.load()? {
            Ok(loaded) => self.validate(&loaded)?,
            Err(findings) => (report::none(), findings),
        };
        let report = Report::new(&results, &findings);
        match self.output {
            Output::Text => output::print(&report.text()),
            Output::Json => output::print(&format!("{}\n", serde_json::to_string_pretty(&report)?)),
            Output::Yaml => output::print(&haptic_api::yaml::write(&report)?),
            Output::Junit => output::print(&report.junit()),
        }
        if self.dump_rendered {
            output::print_error(&report::rendered(&results));
        }
        offline::print_findings(&findings);
        Ok(if report.valid { ExitCode::SUCCESS } else { ExitCode::from(exit::CHECK_FAILED) })
    }

    /// Runs the validation tests, then a strict render of the objects in the directories.
    fn validate(&self, loaded: &Loaded) -> anyhow::Result<(TestResults, Vec<Finding>)> {
        let (binary, checkers) = self.haproxy.checkers()?;
        let haproxy = binary.minor;
        let loader = offline::plugin_loader()?;
        let prepared = match loaded.prepare(&loader) {
            Ok(prepared) => prepared,
            Err(findings) => return Ok((report::none(), offline::merged(loaded.findings.clone(), findings))),
        };
        let cancelled = Cancellation::default();
        let selection = match self.tests.as_slice() {
            [] => TestSelection::All,
            names => TestSelection::Named(names.to_vec()),
        };
        let run = TestRun {
            candidate: &loaded.candidate,
            renderer: prepared.renderer.clone(),
            resources: &prepared.resources,
            plugins: prepared.plugins.clone(),
            check: &checkers,
            haproxy,
            now: offline::now(),
            cancelled: &cancelled,
        };
        let progress = output::progress("running the validation tests");
        let results = run.run(&selection);
        progress.set_message("rendering and checking the configuration");
        let snapshot = prepared.store.snapshot();
        let strict = prepared.pipeline().execute_strict(
            &snapshot,
            haproxy,
            &checkers,
            offline::now(),
            &mut Memo::default(),
            &cancelled,
        );
        let findings = match strict {
            Ok(output) => {
                let mut findings = output.findings;
                findings.extend(output.rejected.into_iter().map(|rejected| rejected.finding));
                findings
            }
            Err(error) => error.findings,
        };
        drop(progress);
        self.profile.print(&run, &self.tests, &prepared);
        Ok((results, loaded.complete_findings(&prepared, findings)))
    }
}
