//! `haptic plugin inspect`, which describes a component without running it.

use std::{fmt::Write as _, fs, path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::Args;
use haptic_plugin_host::Inspection;

use crate::{
    exit, output,
    plugin::{self, Output},
};

#[derive(Args, Debug)]
pub(crate) struct InspectOptions {
    /// Component file (.wasm)
    file: PathBuf,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

// === impl InspectOptions ===

impl InspectOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let Self { file, output } = self;
        let bytes = fs::read(&file).with_context(|| format!("reading {}", file.display()))?;
        // Use the compilation cache, because a Python component takes seconds to compile.
        let host = plugin::host()?;
        let inspection = match host.inspect(&bytes) {
            Ok(inspection) => inspection,
            Err(reason) => {
                output::print_error(&format!("error: {} is not a plugin: {reason}", file.display()));
                return Ok(ExitCode::from(exit::CHECK_FAILED));
            }
        };
        match output {
            Output::Text => output::print(&text(&inspection)),
            Output::Json => output::print(&format!("{}\n", serde_json::to_string_pretty(&inspection)?)),
        }
        let loads = inspection.refused_imports.is_empty() && inspection.generation.is_some();
        Ok(if loads { ExitCode::SUCCESS } else { ExitCode::from(exit::CHECK_FAILED) })
    }
}

fn text(inspection: &Inspection) -> String {
    let mut text = format!("size        {} bytes\nsha256      {}\n", inspection.size, inspection.sha256);
    let generation = inspection.generation.as_deref().unwrap_or("none: it exports no haptic:plugin contract");
    let _ = writeln!(text, "generation  {generation}");
    let contracts: Vec<String> = inspection.contracts.iter().map(ToString::to_string).collect();
    let _ = writeln!(text, "contracts   {}", contracts.join(", "));
    let purity = if inspection.pure { "yes: it imports only haptic:plugin/*" } else { "no: it imports WASI" };
    let _ = writeln!(text, "pure        {purity}");
    for (title, names) in [("imports", &inspection.imports), ("refused", &inspection.refused_imports)] {
        for name in names {
            let _ = writeln!(text, "{title:<11} {name}");
        }
    }
    for name in &inspection.functions {
        let _ = writeln!(text, "function    {name}");
    }
    text
}
