//! `haptic plugin inspect`, which describes a module or compares two.

use std::process::ExitCode;

use clap::Args;
use haptic_command::{exit, output::OutputOption};
use serde_json::json;
use similar::{ChangeTag, TextDiff};

use crate::{
    login,
    report::ModuleReport,
    source::{Module, Verification},
};

#[derive(Args, Debug)]
#[command(after_help = login::HELP)]
pub struct InspectOptions {
    /// Project directory, component file (.wasm), name of a built-in plugin, or OCI reference
    #[arg(default_value = ".")]
    plugin: String,
    /// A newer version, in any of those forms; print only what differs
    #[arg(conflicts_with_all = ["sha256", "cosign_key"])]
    newer: Option<String>,
    #[command(flatten)]
    verification: Verification,
    #[command(flatten)]
    output: OutputOption,
}

impl InspectOptions {
    pub(crate) async fn run(self) -> anyhow::Result<ExitCode> {
        let mut report = self.describe(&self.plugin).await?;
        if let Some(newer) = &self.newer {
            let older = std::mem::replace(&mut report, self.describe(newer).await?);
            let result = json!({ "older": older, "newer": report });
            self.output
                .print(&result, || differences(&older.text(), &report.text()))?;
        } else {
            self.output.print(&report, || report.text())?;
        }

        Ok(if report.loads() {
            ExitCode::SUCCESS
        } else {
            ExitCode::from(exit::NEGATIVE_RESULT)
        })
    }

    async fn describe(&self, plugin: &str) -> anyhow::Result<ModuleReport> {
        let module = Module::open(plugin, &self.verification).await?;
        ModuleReport::new(plugin, &module.bytes)
    }
}

fn differences(older: &str, newer: &str) -> String {
    let mut text = String::new();
    for change in TextDiff::from_lines(older, newer).iter_all_changes() {
        if change.tag() != ChangeTag::Equal {
            text += &format!("{} {}", change.tag(), change.value());
        }
    }

    if text.is_empty() {
        return "the modules are identical\n".to_owned();
    }
    text
}
