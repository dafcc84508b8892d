//! `haptic validate`, which runs the controller's validation offline.

mod profile;
mod report;
mod routes;

use std::process::ExitCode;

use clap::{Args, ValueEnum};
use haptic_command::{
    failure, ignored_class,
    offline::{self, HaproxyChoice, Loaded, Manifests, ignored},
    output,
};
use haptic_explain::RouteList;
use haptic_model::{Finding, FindingCode, Severity};
use haptic_pipeline::{
    config_check::Cancellation,
    load_gate::check_haproxy,
    validation_tests::{TestResults, TestRun, TestSelection, request::Requests},
};

use crate::{
    request_test::SandboxRunner,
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
    /// Whether to run request assertions, which need user and network namespaces
    #[arg(long, value_enum, default_value_t, value_name = "WHEN")]
    requests: RequestMode,
    /// Also fail if there are warnings
    #[arg(long)]
    strict: bool,
    /// Output format
    #[arg(long, short, value_enum, default_value_t, value_name = "FORMAT")]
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

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum RequestMode {
    /// Run them if this machine allows it, and otherwise skip them with a warning
    #[default]
    Auto,
    /// Run them, and fail them if this machine does not allow it
    Always,
    /// Skip them
    Never,
}

// === impl ValidateOptions ===

impl ValidateOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let (results, findings, closed_routes) = match self.manifests.load()? {
            Ok(loaded) => self.validate(&loaded)?,
            Err(findings) => (report::none(), findings, None),
        };
        let report = Report::new(
            &results,
            &findings,
            closed_routes,
            if self.strict {
                Severity::Warning
            } else {
                Severity::Error
            },
        );
        match self.output {
            Output::Text => output::print(&report.text()),
            Output::Json => output::print_json(&report)?,
            Output::Yaml => output::print(&haptic_api::yaml::write(&report)?),
            Output::Junit => output::print(&report.junit()),
        }
        if self.dump_rendered {
            output::print_error(&report::rendered(&results));
        }
        offline::print_findings(&findings);
        Ok(failure::exit_code(&findings, report.valid))
    }

    /// Runs the validation tests, then a strict render of the objects in the directories. Also returns the number of
    /// closed routes, if the render has succeeded.
    fn validate(&self, loaded: &Loaded) -> anyhow::Result<(TestResults, Vec<Finding>, Option<usize>)> {
        let (binary, checkers) = self.haproxy.checkers()?;
        let haproxy = binary.minor;
        let loader = offline::plugin_loader()?;
        let prepared = check_haproxy(&loaded.candidate, haproxy, &checkers).and_then(|()| loaded.prepare(&loader));
        let mut prepared = match prepared {
            Ok(prepared) => prepared,
            Err(findings) => return Ok((report::none(), offline::merged(loaded.findings.clone(), findings), None)),
        };
        let cancelled = Cancellation::default();
        let selection = match self.tests.as_slice() {
            [] => TestSelection::All,
            names => TestSelection::Named(names.to_vec()),
        };
        let progress = output::progress("fetching the URLs that the templates read");
        let mut memo = prepared.fetch_urls(haproxy, Some(&checkers));
        let runner = SandboxRunner(offline::checker(&binary.path)?);
        let run = TestRun {
            candidate: &loaded.candidate,
            renderer: prepared.renderer.clone(),
            resources: &prepared.resources,
            plugins: prepared.plugins.clone(),
            checker: &checkers,
            requests: match self.requests {
                RequestMode::Auto => Requests::IfPossible(&runner),
                RequestMode::Always => Requests::Required(&runner),
                RequestMode::Never => Requests::Skip("--requests is never"),
            },
            haproxy,
            now: offline::now(),
            cancelled: &cancelled,
        };
        progress.set_message("running the validation tests");
        let results = run.run(&selection);
        progress.set_message("rendering and checking the configuration");
        let snapshot = prepared.store.snapshot();
        let strict =
            prepared
                .pipeline()
                .execute_strict(&snapshot, haproxy, &checkers, offline::now(), &mut memo, &cancelled);
        let mut closed_routes = None;
        let mut findings = match strict {
            Ok(output) => {
                let mut findings = output.findings_with_rejections();
                let objects = loaded.objects_for(&prepared);
                let settings = &loaded.candidate.templates.extra_context;
                findings.extend(ignored::foreign_policies(&objects, &output.rendered, settings));
                findings.extend(ignored_class::findings(&prepared.renderer, &snapshot, &output.rendered));
                findings.extend(ignored::orphans(&objects, &output.rendered));
                findings.extend(ignored::without_library(&objects));
                let list = RouteList::build(&output.rendered, &snapshot, &findings);
                findings.extend(routes::without_backend(&list, &output.rendered));
                closed_routes = list.error.is_none().then(|| routes::count_closed(&list));
                findings
            }
            Err(error) => error.findings,
        };
        drop(progress);
        self.profile.print(&run, &self.tests, &prepared);
        if self.requests == RequestMode::Auto
            && let Some(reason) = results.tests.iter().find_map(|test| test.skip_reasons().next())
        {
            let message = format!(
                "{} request assertions were skipped: {reason}",
                results.skipped_assertions
            );
            let hint = "run the tests on a machine that allows unprivileged user namespaces, or pass --requests never";
            findings.push(Finding::warning(FindingCode::ConfigInvalid, message).hint(hint));
        }
        Ok((results, loaded.complete_findings(&prepared, findings), closed_routes))
    }
}
