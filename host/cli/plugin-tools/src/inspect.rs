//! `haptic plugin inspect`, which describes a component without running it.

use std::{fmt::Write as _, path::PathBuf, process::ExitCode};

use clap::Args;
use haptic_command::{exit, output::OutputOption};
use haptic_plugin_host::Inspection;

use crate::{module, project::ProjectDirectory};

#[derive(Args, Debug)]
pub struct InspectOptions {
    /// Project directory or component file
    #[arg(default_value = ".", value_name = "DIR|FILE")]
    plugin: PathBuf,
    #[command(flatten)]
    output: OutputOption,
}

// === impl InspectOptions ===

impl InspectOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let Self { plugin, output } = self;
        let path = if plugin.is_dir() {
            ProjectDirectory::open(&plugin)?.module()
        } else {
            plugin
        };
        let inspection = module::inspect(&path.display().to_string(), &module::read(&path)?)?;
        output.print(&inspection, || text(&inspection))?;
        let loads = inspection.refused_imports.is_empty() && inspection.generation.is_some();
        Ok(if loads {
            ExitCode::SUCCESS
        } else {
            ExitCode::from(exit::NEGATIVE_RESULT)
        })
    }
}

fn text(inspection: &Inspection) -> String {
    let mut text = format!(
        "size        {} bytes\nsha256      {}\n",
        inspection.size, inspection.sha256
    );
    let generation = inspection
        .generation
        .as_deref()
        .unwrap_or("none: it exports no haptic:plugin contract");
    let _ = writeln!(text, "generation  {generation}");
    let contracts: Vec<String> = inspection.contracts.iter().map(ToString::to_string).collect();
    let _ = writeln!(text, "contracts   {}", contracts.join(", "));
    let purity = if inspection.pure {
        "yes: it imports only haptic:plugin/*"
    } else {
        "no: it imports WASI"
    };
    let _ = writeln!(text, "pure        {purity}");
    for (title, names) in [
        ("imports", &inspection.imports),
        ("refused", &inspection.refused_imports),
    ] {
        for name in names {
            let _ = writeln!(text, "{title:<11} {name}");
        }
    }
    for name in &inspection.functions {
        let _ = writeln!(text, "function    {name}");
    }
    text
}
