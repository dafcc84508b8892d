//! `haptic plugin bench`.

use std::{path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::Args;
use haptic_command::{
    exit,
    output::{self, OutputOption},
};
use haptic_plugin_testing::bench;

use crate::{module, test::PluginLocation};

#[derive(Args, Debug)]
pub struct BenchArguments {
    #[command(flatten)]
    target: PluginLocation,
    /// Measure validation of this file or route list instead of inputs of several sizes generated from the cases
    #[arg(long, value_name = "FILE")]
    input: Option<PathBuf>,
    #[command(flatten)]
    output: OutputOption,
}

// === impl BenchArguments ===

impl BenchArguments {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let (project, cache_dir) = self.target.open()?;
        module::warn_if_stale(&project.module);
        for case in &project.unreadable_cases {
            output::print_error(&format!("error: {}; the case is skipped", case.error));
        }
        let scratch = tempfile::tempdir().context("creating a temporary compilation cache")?;
        let options = haptic_plugin_testing::BenchOptions {
            input: self.input,
            scratch: scratch.path().to_owned(),
            cache_dir,
        };
        let costs = bench(&project, &options)?;
        self.output.print(&costs, || costs.text())?;
        Ok(if project.unreadable_cases.is_empty() {
            ExitCode::SUCCESS
        } else {
            ExitCode::from(exit::FAILED)
        })
    }
}
