//! `haptic plugin test`, which runs the conformance harness on a project.

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
};

use anyhow::Context as _;
use clap::{Args, ValueEnum};
use haptic_api::RouteListVersion;
use haptic_command::{builtin, exit, offline::example::ExampleRender, output, plugin_host};
use haptic_model::traits::Diagnostic;
use haptic_plugin_host::rule_set;
use haptic_plugin_testing::{Project, RenderedManifests, TestReport, TestRunOptions, Thoroughness, junit, run, text};

use crate::module;

#[derive(Args, Debug)]
pub struct TestOptions {
    #[command(flatten)]
    target: PluginLocation,
    /// Output format
    #[arg(long, short, value_enum, default_value_t, value_name = "FORMAT")]
    output: TestOutput,
    /// Write the report to this file in the --output format, and print the text report
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Run only the cases and checks whose name contains this string
    #[arg(long, value_name = "NAME")]
    filter: Option<String>,
    /// Run only a fifth of the generated inputs
    #[arg(long)]
    quick: bool,
    /// Record the results of the cases as their expectations, and skip the checks
    #[arg(long, conflicts_with_all = ["quick", "report"])]
    bless: bool,
}

/// The plugin to test or to measure.
#[derive(Args, Debug)]
pub(crate) struct PluginLocation {
    /// Project directory with a plugin.yaml (or only cases/, with --module), or a component file without cases
    #[arg(default_value = ".", value_name = "DIR|FILE")]
    plugin: PathBuf,
    /// Use this component instead of the one named in plugin.yaml
    #[arg(long, value_name = "FILE")]
    module: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum TestOutput {
    #[default]
    Text,
    Json,
    Junit,
}

// === impl TestOptions ===

impl TestOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let (project, cache_dir) = self.target.open()?;
        let options = TestRunOptions {
            filter: self.filter,
            thoroughness: if self.quick {
                Thoroughness::Quick
            } else {
                Thoroughness::Full
            },
            bless: self.bless,
            cache_dir,
        };
        let report = run(&project, &options)?;
        let output = self.output.write(&report)?;
        match &self.report {
            Some(file) => {
                output::print(&text(&report));
                fs::write(file, output).with_context(|| format!("writing {}", file.display()))?;
            }
            None => output::print(&output),
        }
        // After the report, which is longer than a screen.
        module::warn_if_stale(&project.module);
        if report.has_file_errors {
            return Ok(ExitCode::from(exit::FAILED));
        }
        Ok(if report.passed() {
            ExitCode::SUCCESS
        } else {
            ExitCode::from(exit::NEGATIVE_RESULT)
        })
    }
}

// === impl TestOutput ===

impl TestOutput {
    fn write(self, report: &TestReport) -> anyhow::Result<String> {
        Ok(match self {
            Self::Text => text(report),
            Self::Json => serde_json::to_string_pretty(report)? + "\n",
            Self::Junit => junit(report)?,
        })
    }
}

// === impl PluginLocation ===

impl PluginLocation {
    pub(crate) fn project(directory: &Path) -> Self {
        Self {
            plugin: directory.to_owned(),
            module: None,
        }
    }

    /// Opens the project and renders its manifests. Returns it with the directory of the compilation cache.
    pub(crate) fn open(&self) -> anyhow::Result<(Project, Option<PathBuf>)> {
        let mut project = match &self.module {
            module if self.plugin.is_file() => {
                if module.is_some() {
                    output::print_error("warning: --module is ignored, because it applies only to a directory");
                }
                Project::from_module(&self.plugin)
            }
            Some(module) => Project::open_with_module(&self.plugin, module)?,
            None => Project::open(&self.plugin)?,
        };
        let bytes = module::read_without_warning(&project.module)?;
        let (host, cache_dir) = plugin_host::create_with_user_cache()?;
        module::announce_compilation(&host, &bytes);
        if rule_set::is_rule_set(&bytes) {
            project.built_in = builtin::images();
        }

        let routes = project.routes;
        project.render_manifests(|directory| render(directory, routes));
        Ok((project, cache_dir))
    }
}

fn render(directory: &Path, routes: Option<RouteListVersion>) -> Result<RenderedManifests, String> {
    let failed = |cause: String| format!("rendering {} failed:\n{cause}", directory.display());
    let ExampleRender { input, warnings, .. } = ExampleRender::render(&[directory.to_owned()], routes)
        .map_err(|error| failed(format!("{error:#}")))?
        .map_err(|findings| failed(haptic_util::join(&findings, "\n")))?;
    let files = input.files();
    Ok(RenderedManifests {
        files,
        warnings,
        owner: Arc::new(move |diagnostic: &Diagnostic| input.owner(diagnostic)),
    })
}
