//! Builds a set of CEL rules. Its module has the rules and no code.

use anyhow::{Context as _, bail};
use haptic_command::{failure::NegativeResult, plugin_host};
use haptic_plugin_host::PluginSettings;
use haptic_plugin_metadata::rule_set_module;
use haptic_plugin_testing::read_file;

use crate::project::ProjectDirectory;

const RULES: &str = "rules.yaml";

/// Fails if a rule does not compile.
pub(super) fn build(project: &ProjectDirectory) -> anyhow::Result<Vec<u8>> {
    let path = project.dir.join(RULES);
    let rules = read_file(&path).with_context(|| format!("reading {}", path.display()))?;
    let module = rule_set_module(&rules.replace("\r\n", "\n"));

    let settings = PluginSettings {
        limits: project.manifest.limits.limits(),
        ..PluginSettings::default()
    };
    if let Err(error) = plugin_host::create()?.load(&project.manifest.name, &module, None, &settings) {
        bail!(NegativeResult::new(format!("{}: {}", path.display(), error.reason)));
    }
    Ok(module)
}
