//! `haptic plugin list`, which lists the built-in plugins.

use std::{fmt::Write as _, process::ExitCode};

use clap::Args;
use haptic_command::{builtin, output::OutputOption, plugin_host};
use haptic_model::traits::Contract;
use serde::Serialize;
use serde_json::json;

use crate::module;

#[derive(Args, Debug)]
pub struct ListOptions {
    #[command(flatten)]
    output: OutputOption,
}

#[derive(Serialize)]
struct ListedPlugin {
    name: String,
    contracts: Vec<Contract>,
    description: String,
}

impl ListOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let host = plugin_host::create()?;
        let mut plugins = Vec::new();
        for (name, bytes) in builtin::modules() {
            plugins.push(ListedPlugin {
                contracts: host.inspect(bytes)?.contracts,
                description: module::metadata(&name, bytes)?.description.unwrap_or_default(),
                name,
            });
        }

        self.output.print(&json!({ "plugins": plugins }), || text(&plugins))?;
        Ok(ExitCode::SUCCESS)
    }
}

fn text(plugins: &[ListedPlugin]) -> String {
    let mut text = String::new();
    for plugin in plugins {
        let contracts = haptic_util::join(&plugin.contracts, ", ");
        let _ = writeln!(text, "{:<18} {contracts:<26} {}", plugin.name, plugin.description);
    }
    text + "\nRun `haptic plugin inspect NAME` for a plugin's config.\n"
}
