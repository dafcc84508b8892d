//! Generates `docs/reference/template-functions.md` from `haptic functions` and from `functions.yaml`.

use std::{collections::BTreeMap, path::Path};

use anyhow::Result;
use serde::Deserialize;

use crate::{
    Inputs,
    binary::run,
    files::read_yaml,
    markdown::{code, page, sentence, table},
};

pub const SOURCE: &str = "docs/reference/src/functions.yaml";

/// Descriptions by signature. A signature may list aliases, as in `count, length`.
pub type Entries = BTreeMap<String, String>;

/// The names that `haptic functions` does not describe.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Notes {
    pub variables: Entries,
    pub functions: Entries,
    pub filters: Entries,
    pub tests: Entries,
    /// The filters of each public plugin.
    pub plugins: BTreeMap<String, Vec<Callable>>,
}

/// The output of `haptic functions`.
pub struct Listing {
    pub functions: Vec<Callable>,
    pub filters: Vec<Callable>,
}

/// One function or filter of haptic or of a plugin.
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Callable {
    pub name: String,
    /// A description, which may start with a signature and a colon.
    pub text: String,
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

pub fn notes(root: &Path) -> Result<Notes> {
    read_yaml(&root.join(SOURCE))
}

pub fn listing(binary: &Path) -> Result<Listing> {
    let output = run(binary, &["functions"])?;
    Ok(Listing {
        functions: listed(&output, "functions:"),
        filters: listed(&output, "filters:"),
    })
}

pub(crate) fn generate(inputs: &Inputs) -> Result<String> {
    let notes = notes(&inputs.root)?;
    let listing = listing(inputs.binary()?)?;
    let mut body = INTRODUCTION.to_owned();
    body += &format!("\n## Variables\n{}", entries("Variable", &notes.variables));
    body += &format!("\n## Functions\n{}", callables("Function", &listing.functions));
    body += "\n## Filters\n\nA filter receives the value on its left, as in `name | sha256`. \
             [Escaping](../haproxy/templates.md#escaping) explains when to use\n`token`, `literal`, `log_format`, `regex_escape`, `words` and `raw`.\n";
    body += &callables("Filter", &listing.filters);
    body += "\n## Methods\n\nThese work as in Python. Their results are [escaped](../haproxy/templates.md#escaping) when printed.\n";
    body += &table(
        ["Type", "Methods"],
        METHODS
            .iter()
            .map(|(kind, names)| [(*kind).to_owned(), code(&names.replace(' ', "`, `"))]),
    );
    body += "\n## Filters of the built-in plugins\n\nThese filters exist only if the configuration \
             [uses the plugin](../plugins/README.md#use-a-plugin).\n";
    for (plugin, filters) in &notes.plugins {
        body += &format!(
            "\n### {plugin}\n\nSee the [plugin's README](../../plugins/filters/{plugin}/README.md) for details.\n"
        );
        body += &callables("Filter", filters);
    }
    body += &format!("\n## MiniJinja functions\n{}", entries("Function", &notes.functions));
    body += "\n## MiniJinja filters\n\n`safe`, `escape`, `e` and `urlencode` are not available, because haptic \
             [escapes values](../haproxy/templates.md#escaping) itself.\n";
    body += &entries("Filter", &notes.filters);
    body += "\n## MiniJinja tests\n\nUse a test after `is`, as in `port is number`, or by name in `select`, `reject`, \
             `selectattr` and `rejectattr`. The\nsymbolic names work only in these filters.\n";
    body += &entries("Test", &notes.tests);
    Ok(page("Template functions", &body))
}

/// Parses one section of the output of `haptic functions`.
fn listed(listing: &str, title: &str) -> Vec<Callable> {
    let lines = listing
        .lines()
        .skip_while(|line| *line != title)
        .skip(1)
        .take_while(|line| line.starts_with(' '));
    let pairs = lines.filter_map(|line| line.trim().split_once(' '));
    pairs
        .map(|(name, text)| Callable {
            name: name.to_owned(),
            text: text.trim().to_owned(),
        })
        .collect()
}

fn entries(title: &str, entries: &Entries) -> String {
    let row = |(signature, text): (&String, &String)| {
        let (names, arguments) = signature.split_at(signature.find('(').unwrap_or(signature.len()));
        [
            code(&format!("{}{arguments}", names.replace(", ", "`, `"))),
            sentence(text),
        ]
    };
    table([title, "Description"], entries.iter().map(row))
}

fn callables(title: &str, callables: &[Callable]) -> String {
    table([title, "Description"], callables.iter().map(Callable::row))
}

// === impl Callable ===

impl Callable {
    fn row(&self) -> [String; 2] {
        let is_signature = |text: &str| text.starts_with(&format!("{}(", self.name)) || text.starts_with("{%");
        let parts = self
            .text
            .split_once(": ")
            .filter(|(signature, _)| is_signature(signature));
        let (signature, description) = parts.unwrap_or((&self.name, &self.text));
        [code(signature), sentence(description)]
    }
}
