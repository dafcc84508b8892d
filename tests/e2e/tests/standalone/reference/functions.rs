//! Compares `functions.yaml` and `haptic functions` with the template engine and the built-in plugins.

use std::{collections::BTreeMap, time::Duration};

use anyhow::Result;
use haptic_e2e::binary;
use haptic_generate::{
    markdown::sentence,
    names::ensure_listed,
    pages::functions::{Callable, Entries, SOURCE, listing, notes},
};
use haptic_plugin_host::{PluginHost, PluginSettings};

use crate::{
    product::{root, templates},
    protocol_v1::server::cache,
};

#[test]
#[ignore = "make test-proxy"]
fn page_lists_exactly_the_names_of_the_template_engine() -> Result<()> {
    let notes = notes(&root())?;
    let listing = listing(&binary())?;
    let mut plugins = plugin_filters()?;
    let engine = templates::names()?;

    // A name with a dot is a method of a variable.
    let plain = listing
        .functions
        .iter()
        .map(|function| function.name.as_str())
        .filter(|name| !name.contains('.'));
    let globals = names(&notes.variables).chain(names(&notes.functions)).chain(plain);
    // The compiler inserts this call and the filters that start with `_`. Templates do not use them.
    let globals = globals.chain(["_called_at"]);
    // A private setting, which only the bundled libraries may read.
    let globals = globals.chain(["_is_bundled_only"]);
    ensure_listed(
        &format!("the globals in {SOURCE}"),
        globals,
        engine.globals.iter().map(String::as_str),
    )?;
    let described = listing
        .filters
        .iter()
        .chain(plugins.values().flatten())
        .map(|filter| filter.name.as_str());
    let filters = described
        .chain(names(&notes.filters))
        .chain(["_assigned", "_in_single_quotes"]);
    ensure_listed(
        &format!("the filters in {SOURCE}"),
        filters,
        engine.filters.iter().map(String::as_str),
    )?;
    ensure_listed(
        &format!("the tests in {SOURCE}"),
        names(&notes.tests),
        engine.tests.iter().map(String::as_str),
    )?;

    // The filters of the routing plugins are private to the bundled libraries.
    plugins.retain(|plugin, _| root().join("plugins/filters").join(plugin).is_dir());
    let listed = notes.plugins.keys().map(String::as_str);
    ensure_listed(
        &format!("the plugins in {SOURCE}"),
        listed,
        plugins.keys().map(String::as_str),
    )?;
    for (plugin, declared) in &plugins {
        assert_eq!(
            &notes.plugins[plugin], declared,
            "update the filters of {plugin} in {SOURCE}"
        );
    }
    Ok(())
}

/// Loads the built-in filter plugins and returns the filters that they declare, by plugin.
fn plugin_filters() -> Result<BTreeMap<String, Vec<Callable>>> {
    let host = PluginHost::new(Some(cache()))?;
    let mut settings = PluginSettings::default();
    // Other tests compete for the CPU.
    settings.limits.timeout = Duration::from_secs(20);
    let mut found = BTreeMap::new();
    for (name, component) in templates::filter_plugins()? {
        let plugin = host.load(&name, &component, None, &settings)?;
        let filters = plugin.filters().iter().map(|filter| Callable {
            name: filter.name.clone(),
            text: sentence(&filter.doc),
        });
        found.insert(name, filters.collect());
    }
    Ok(found)
}

/// Returns the names and aliases in the signatures.
fn names(entries: &Entries) -> impl Iterator<Item = &str> {
    entries
        .keys()
        .flat_map(|signature| signature.split('(').next().unwrap_or_default().split(", "))
}
