//! Measures plugin costs: loading, calls compared with native code, memory, and interference from hostile plugins.

pub(crate) mod idle;

mod filters;
mod go_library;
mod load;
mod native;
mod neighbours;
mod validators;

use std::{fs, path::PathBuf, sync::Arc};

use anyhow::{Context as _, Result, ensure};
use haptic_model::{File, FileKind, FilePath, FileSet};
use haptic_plugin_host::{LoadedPlugin, PluginHost, PluginSet, PluginSettings, PluginUse, ValidatorScope};

use crate::Subject;

/// Runs the named section, or all sections.
pub(crate) fn measure(subject: &Subject, section: Option<&str>) -> Result<()> {
    println!("\nplugin host {}, contract haptic:plugin@1", env!("CARGO_PKG_VERSION"));
    let cache = tempfile::tempdir()?;
    let host = PluginHost::new(Some(cache.path().to_owned()))?;
    let sections: [(&str, &dyn Fn() -> Result<()>); 6] = [
        ("load", &|| load::measure(subject)),
        ("validators", &|| validators::measure(subject, &host)),
        ("go-library", &|| go_library::measure(subject, &host)),
        ("filters", &|| filters::measure(subject, &host)),
        ("neighbours", &|| neighbours::measure(subject, &host)),
        ("idle", &|| idle::measure(subject)),
    ];
    let chosen: Vec<_> = sections
        .iter()
        .filter(|(name, _)| section.is_none_or(|section| section == *name))
        .collect();
    let known = sections.map(|(name, _)| name).join(", ");
    ensure!(!chosen.is_empty(), "unknown section; expected one of: {known}");
    chosen.into_iter().try_for_each(|(_, measure)| measure())
}

/// Loads a first-party plugin.
pub(crate) fn plugin(
    subject: &Subject,
    host: &PluginHost,
    name: &str,
    config: serde_json::Value,
) -> Result<Arc<LoadedPlugin>> {
    let path = subject.plugins.join(format!("{name}.wasm"));
    let bytes = fs::read(&path).with_context(|| format!("reading {}: run `make plugins`", path.display()))?;
    Ok(host.load(
        name,
        &bytes,
        None,
        &PluginSettings {
            config,
            ..PluginSettings::default()
        },
    )?)
}

/// Lists the modules of all first-party plugins that have code, sorted by name.
fn modules(subject: &Subject) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(&subject.plugins).context("listing the plugins")?;
    let mut modules = entries.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    modules.retain(|path| path.extension().is_some_and(|extension| extension == "wasm"));
    modules.retain(|path| !fs::read(path).is_ok_and(|bytes| haptic_plugin_host::rule_set::is_rule_set(&bytes)));
    modules.sort();
    Ok(modules)
}

fn name(module: &std::path::Path) -> String {
    module
        .file_stem()
        .map_or_default(|stem| stem.to_string_lossy().into_owned())
}

/// Returns a file set with one file, and a plugin set that validates it.
fn validation_inputs(plugin: &Arc<LoadedPlugin>, path: &str, content: &str) -> Result<(PluginSet, FileSet)> {
    let file = File::new(FilePath::new(path)?, FileKind::General, content.to_owned());
    let scope = ValidatorScope {
        files: vec![path.to_owned()],
        ..ValidatorScope::default()
    };
    let set = PluginSet::new(vec![PluginUse {
        plugin: Arc::clone(plugin),
        validators: vec![scope],
    }])?;
    Ok((set, FileSet::from_iter([(file.path.clone(), file)])))
}
