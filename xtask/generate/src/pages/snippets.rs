//! Generates `docs/reference/snippets.md` from `snippets.yaml` and the libraries.

use std::path::Path;

use anyhow::{Context as _, Result};
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::{
    Inputs,
    files::read_yaml,
    libraries::{libraries, template_text},
    markdown::{code, code_list, page, table},
    names::{between, ensure_listed},
    schema::text,
};

pub const SOURCE: &str = "docs/reference/src/snippets.yaml";

const INTRODUCTION: &str = "\
These hooks and snippets keep their names and their meaning. Everything else in the bundled libraries is
[private](../haproxy/templates.md#private-snippets). `haptic library show LIBRARY --snippet NAME` prints a snippet.
";

/// The public names of the bundled libraries.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PublicNames {
    /// The description of each hook, in the order of the page.
    hooks: Map<String, Value>,
    pub replaceable: Vec<String>,
    pub includable: Vec<String>,
}

pub fn public_names(root: &Path) -> Result<PublicNames> {
    read_yaml(&root.join(SOURCE))
}

pub(crate) fn generate(inputs: &Inputs) -> Result<String> {
    let public = public_names(&inputs.root)?;
    let libraries = libraries(&inputs.root)?;
    let templates: String = libraries.iter().map(template_text).collect();
    let called = between(&templates, "hook(\"", "\"").filter(|hook| !hook.starts_with('_'));
    ensure_listed(
        &format!("the hooks in {SOURCE}"),
        public.hooks.keys().map(String::as_str),
        called,
    )?;
    let mut rows = Vec::new();
    for (names, usage) in [
        (&public.replaceable, "Replace or include"),
        (&public.includable, "Include or import"),
    ] {
        for name in names {
            let found = libraries.iter().find_map(|library| {
                library["metadata"]["name"]
                    .as_str()
                    .zip(library["spec"]["templateSnippets"][name]["template"].as_str())
            });
            let (library, template) = found.with_context(|| format!("no library has `{name}`"))?;
            rows.push([
                code(name),
                code(library),
                usage.to_owned(),
                code_list(between(template, "{% macro ", " %}")),
            ]);
        }
    }
    let hooks = table(
        ["Hook", "Place"],
        public
            .hooks
            .iter()
            .map(|(name, place)| [code(name), text(place).to_owned()]),
    );
    let snippets = table(["Snippet", "Library", "Use", "Macros"], rows);
    Ok(page(
        "Public snippets",
        &format!("{INTRODUCTION}\n## Hooks\n{hooks}\n## Snippets\n{snippets}"),
    ))
}
