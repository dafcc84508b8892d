//! The template function reference, from `haptic functions`, the built-in plugins and `functions.yaml`.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use haptic_plugin_host::{PluginHost, PluginSettings};
use serde::Deserialize;

use super::{assert_listed, code, expect_page, sentence, table};
use crate::{
    product::{haptic, root, templates},
    protocol_v1::server::cache,
};

/// Descriptions by signature. A signature may list aliases, as in `count, length`.
type Entries = BTreeMap<String, String>;

/// The names that the binary does not describe itself.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Notes {
    variables: Entries,
    functions: Entries,
    filters: Entries,
    tests: Entries,
}

/// One function or filter of haptic or of a plugin.
struct Callable {
    name: String,
    /// A description, which may start with a signature and a colon.
    text: String,
}

const INTRODUCTION: &str = "This page lists the built-in names that a template can use. [Templates](../haproxy/templates.md) explains the \
concepts. In a signature,\n`name=value` is an optional argument with its default, `name=` is one without a default, and `…` \
means any number.\n";

const METHODS: [(&str, &str); 3] = [
    (
        "String",
        "capitalize count endswith find format isalnum isalpha isascii isdigit islower isnumeric isspace isupper join lower \
         lstrip partition removeprefix removesuffix replace rfind rpartition rstrip split splitlines startswith strip title upper",
    ),
    ("Map", "get items keys values"),
    ("List", "count"),
];

#[test]
#[ignore = "make test-proxy"]
fn page_lists_exactly_the_names_of_the_template_engine() -> Result<()> {
    let notes: Notes = serde_norway::from_str(include_str!("../../../../../docs/reference/src/functions.yaml"))
        .context("parse functions.yaml")?;
    let listing = haptic(&["functions"])?;
    let (functions, filters) = (listed(&listing, "functions:"), listed(&listing, "filters:"));
    let plugins = plugin_filters()?;

    let engine = templates::names()?;
    // A name with a dot is a method of a variable.
    let plain = functions.iter().map(Callable::name).filter(|name| !name.contains('.'));
    let globals = names(&notes.variables).chain(names(&notes.functions)).chain(plain);
    // The compiler inserts this call and the filter `_assigned`. Templates do not use them.
    let globals = globals.chain(["_called_at"]);
    assert_listed("the globals in functions.yaml", globals, engine.globals.iter().map(String::as_str));
    let described = filters.iter().chain(plugins.values().flatten()).map(Callable::name).chain(names(&notes.filters));
    assert_listed(
        "the filters in functions.yaml",
        described.chain(["_assigned"]),
        engine.filters.iter().map(String::as_str),
    );
    assert_listed("the tests in functions.yaml", names(&notes.tests), engine.tests.iter().map(String::as_str));

    let mut page = INTRODUCTION.to_owned();
    page += &format!("\n## Variables\n{}", entries("Variable", &notes.variables));
    page += &format!("\n## Functions\n{}", callables("Function", &functions));
    page += "\n## Filters\n\nA filter receives the value on its left, as in `name | sha256`. \
             [Escaping](../haproxy/templates.md#escaping) explains when to use\n`token`, `literal`, `log_format`, `regex_escape`, `words` and `raw`.\n";
    page += &callables("Filter", &filters);
    page += "\n## Methods\n\nThese work as in Python. Their results are [escaped](../haproxy/templates.md#escaping) when printed.\n";
    page += &table(
        ["Type", "Methods"],
        METHODS.iter().map(|(kind, names)| [(*kind).to_owned(), code(&names.replace(' ', "`, `"))]),
    );
    page += "\n## Filters of the built-in plugins\n\nThese filters exist only if the configuration \
             [uses the plugin](../plugins/README.md#use-a-plugin).\n";
    // The filters of the routing plugins are private to the bundled libraries.
    let is_public = |plugin: &str| root().join("plugins/filters").join(plugin).is_dir();
    for (plugin, filters) in plugins.iter().filter(|(plugin, _)| is_public(plugin)) {
        page += &format!(
            "\n### {plugin}\n\nSee the [plugin's README](../../plugins/filters/{plugin}/README.md) for details.\n"
        );
        page += &callables("Filter", filters);
    }
    page += &format!("\n## MiniJinja functions\n{}", entries("Function", &notes.functions));
    page += "\n## MiniJinja filters\n\n`safe`, `escape`, `e` and `urlencode` are not available, because haptic \
             [escapes values](../haproxy/templates.md#escaping) itself.\n";
    page += &entries("Filter", &notes.filters);
    page += "\n## MiniJinja tests\n\nUse a test after `is`, as in `port is number`, or by name in `select`, `reject`, \
             `selectattr` and `rejectattr`. The\nsymbolic names work only in these filters.\n";
    page += &entries("Test", &notes.tests);
    expect_page("template-functions.md", "Template functions", &page)
}

/// Parses one section of the output of `haptic functions`.
fn listed(listing: &str, title: &str) -> Vec<Callable> {
    let lines = listing.lines().skip_while(|line| *line != title).skip(1).take_while(|line| line.starts_with(' '));
    let pairs = lines.filter_map(|line| line.trim().split_once(' '));
    pairs.map(|(name, text)| Callable { name: name.to_owned(), text: text.trim().to_owned() }).collect()
}

/// Loads the built-in filter plugins and returns the filters that they declare, by plugin.
fn plugin_filters() -> Result<BTreeMap<String, Vec<Callable>>> {
    let host = PluginHost::new(Some(cache()))?;
    let mut settings = PluginSettings::default();
    // Other tests compete for the CPU.
    settings.limits.timeout = std::time::Duration::from_secs(20);
    let mut found = BTreeMap::new();
    for (name, component) in templates::filter_plugins()? {
        let plugin = host.load(&name, &component, None, &settings)?;
        let filters =
            plugin.filters().iter().map(|filter| Callable { name: filter.name.clone(), text: filter.doc.clone() });
        found.insert(name, filters.collect());
    }
    Ok(found)
}

/// Returns the names and aliases in the signatures.
fn names(entries: &Entries) -> impl Iterator<Item = &str> {
    entries.keys().flat_map(|signature| signature.split('(').next().unwrap_or_default().split(", "))
}

fn entries(title: &str, entries: &Entries) -> String {
    let row = |(signature, text): (&String, &String)| {
        let (names, arguments) = signature.split_at(signature.find('(').unwrap_or(signature.len()));
        [code(&format!("{}{arguments}", names.replace(", ", "`, `"))), sentence(text)]
    };
    table([title, "Description"], entries.iter().map(row))
}

fn callables(title: &str, callables: &[Callable]) -> String {
    table([title, "Description"], callables.iter().map(Callable::row))
}

// === impl Callable ===

impl Callable {
    fn name(&self) -> &str {
        &self.name
    }

    fn row(&self) -> [String; 2] {
        let is_signature = |text: &str| text.starts_with(&format!("{}(", self.name)) || text.starts_with("{%");
        let parts = self.text.split_once(": ").filter(|(signature, _)| is_signature(signature));
        let (signature, description) = parts.unwrap_or((&self.name, &self.text));
        [code(signature), sentence(description)]
    }
}
