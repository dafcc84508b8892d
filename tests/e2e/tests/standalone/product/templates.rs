//! Lists the names that templates can use, by rendering MiniJinja's `debug()` with the binary.

use std::{collections::BTreeSet, fs};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::modules::plugin;
use serde_json::{Value, json};

use crate::product::{list, workspace::Workspace};

/// The interface that a component exports if it provides filters.
const FILTER_INTERFACE: &[u8] = b"haptic:plugin/template-filters";

#[derive(Debug, Default)]
pub(crate) struct TemplateNames {
    /// Functions and variables.
    pub(crate) globals: BTreeSet<String>,
    pub(crate) filters: BTreeSet<String>,
    pub(crate) tests: BTreeSet<String>,
}

/// Returns the names that exist when all built-in filter plugins are loaded.
pub(crate) fn names() -> Result<TemplateNames> {
    let workspace = Workspace::new()?;
    let mut plugins = Vec::new();
    for (name, _) in filter_plugins()? {
        let spec = json!({ "module": { "builtin": { "name": name } } });
        workspace.write_manifest(&format!("{name}.json"), &manifest("HAProxyPlugin", &name, spec))?;
        plugins.push(json!({ "name": name }));
    }
    let files = json!({ "names": { "template": "{{ debug() }}" } });
    let spec = json!({ "plugins": plugins, "haproxyConfig": { "template": "global\n" }, "files": files });
    workspace.write_manifest("config.json", &config_without_libraries(spec))?;
    let state = workspace.render("general/names")?;
    let section = |title: &str| -> Result<BTreeSet<String>> {
        let (_, rest) = state
            .split_once(title)
            .with_context(|| format!("debug() has no `{title}`:\n{state}"))?;
        // The fields of a variable that is a map are indented further than the names.
        let depth = |line: &str| line.len() - line.trim_start().len();
        let names_depth = rest.lines().nth(1).map_or(0, depth);
        let lines = rest.lines().skip(1).take_while(|line| depth(line) >= names_depth);
        let entries = lines.filter(|line| depth(line) == names_depth);
        let names: BTreeSet<_> = entries
            .filter_map(|line| line.split('"').nth(1))
            .map(str::to_owned)
            .collect();
        ensure!(!names.is_empty(), "debug() lists nothing under `{title}`:\n{state}");
        Ok(names)
    };
    Ok(TemplateNames {
        globals: section("globals: {")?,
        filters: section("filters: [")?,
        tests: section("tests: [")?,
    })
}

/// Returns the name and component of each built-in plugin that provides filters.
pub(crate) fn filter_plugins() -> Result<Vec<(String, Vec<u8>)>> {
    let mut found = Vec::new();
    for path in list(plugin("network").parent().context("the plugin has no directory")?)? {
        let Some(name) = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".wasm")) else {
            continue;
        };
        let component = fs::read(&path).with_context(|| format!("read {}", path.display()))?;
        if component
            .windows(FILTER_INTERFACE.len())
            .any(|window| window == FILTER_INTERFACE)
        {
            found.push((name.to_owned(), component));
        }
    }
    Ok(found)
}

/// Returns the manifest of a configuration without libraries, with a watched resource added to its spec.
pub(crate) fn config_without_libraries(mut spec: Value) -> String {
    spec["watchedResources"] =
        json!({ "services": { "apiVersion": "v1", "resources": "services", "indexBy": ["metadata.name"] } });
    config(spec)
}

/// Returns the manifest of a configuration, with the required fields added to its spec.
pub(crate) fn config(mut spec: Value) -> String {
    spec["podSelector"] = json!({ "matchLabels": { "app": "haproxy" } });
    spec["credentialsSecretRef"] = json!({ "name": "credentials" });
    manifest("HAProxyTemplateConfig", "test", spec)
}

pub(crate) fn manifest(kind: &str, name: &str, spec: Value) -> String {
    let metadata = json!({ "name": name, "namespace": "haptic" });
    json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec }).to_string()
}
