//! `haptic plugin bench`.

use std::{path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::Args;
use haptic_plugin_testing::{BenchOptions as Settings, Project, bench};

use crate::{
    output,
    plugin::{Output, cache_dir, test::open},
};

#[derive(Args, Debug)]
pub(crate) struct BenchOptions {
    /// Project directory or component file
    #[arg(default_value = ".", value_name = "DIR|FILE")]
    plugin: PathBuf,
    /// Use this component instead of the one named in plugin.yaml
    #[arg(long, value_name = "FILE")]
    module: Option<PathBuf>,
    /// Measure validation of this file instead of inputs of several sizes generated from the cases
    #[arg(long, value_name = "FILE")]
    input: Option<PathBuf>,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

// === impl BenchOptions ===

impl BenchOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let project = if self.plugin.is_file() {
            Project::of_module(&self.plugin)
        } else {
            open(&self.plugin, self.module.as_deref())?
        };
        let scratch = tempfile::tempdir().context("creating a temporary compilation cache")?;
        let settings = Settings { input: self.input, scratch: scratch.path().to_owned(), cache_dir: cache_dir() };
        let costs = bench(&project, &settings)?;
        match self.output {
            Output::Text => output::print(&costs.text()),
            Output::Json => output::print(&format!("{}\n", serde_json::to_string_pretty(&costs)?)),
        }
        Ok(ExitCode::SUCCESS)
    }
}
