//! `haptic plugin test`, which runs the conformance harness on a project.

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::Context as _;
use clap::{Args, ValueEnum};
use haptic_plugin_testing::{Options, Project, Report, Thoroughness, junit, run, text};

use crate::{exit, output, plugin::cache_dir};

#[derive(Args, Debug)]
pub(crate) struct TestOptions {
    /// Project directory, containing plugin.yaml (or only cases/, with --module)
    #[arg(default_value = ".", value_name = "DIR")]
    project: PathBuf,
    /// Use this component instead of the one named in plugin.yaml
    #[arg(long, value_name = "FILE")]
    module: Option<PathBuf>,
    #[arg(long, value_enum, default_value_t)]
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
        let project = open(&self.project, self.module.as_deref())?;
        let options = Options {
            filter: self.filter,
            thoroughness: if self.quick { Thoroughness::Quick } else { Thoroughness::Full },
            bless: self.bless,
            cache_dir: cache_dir(),
        };
        let report = run(&project, &options)?;
        let output = self.output.write(&report)?;
        match &self.report {
            Some(file) => {
                fs::write(file, output).with_context(|| format!("writing {}", file.display()))?;
                output::print(&text(&report));
            }
            None => output::print(&output),
        }
        Ok(if report.passed() { ExitCode::SUCCESS } else { ExitCode::from(exit::CHECK_FAILED) })
    }
}

// === impl TestOutput ===

impl TestOutput {
    fn write(self, report: &Report) -> anyhow::Result<String> {
        Ok(match self {
            Self::Text => text(report),
            Self::Json => serde_json::to_string_pretty(report)? + "\n",
            Self::Junit => junit(report)?,
        })
    }
}

/// Opens the project in `dir`, optionally overriding its component.
pub(super) fn open(dir: &Path, module: Option<&Path>) -> anyhow::Result<Project> {
    Ok(match module {
        Some(module) => Project::open_with_module(dir, module)?,
        None => Project::open(dir)?,
    })
}
