//! Generates `docs/reference/snippets.md` from the libraries.

use std::collections::BTreeSet;

use anyhow::Result;

use super::{code, code_list, expect_page, table};
use crate::product::{
    between,
    libraries::{libraries, template_text},
    root,
};

const INTRODUCTION: &str = "\
A configuration can [replace or include](../templates.md#hooks) these snippets of the bundled libraries, and add its own to the hooks.
`haptic library show LIBRARY --snippet NAME` prints one. [Not all of them are stable](../templates.md#stable-snippets).
";

#[test]
fn page_lists_every_public_snippet_hook_and_macro() -> Result<()> {
    let mut page = INTRODUCTION.to_owned();
    for library in libraries(&root())? {
        let Some(snippets) = library["spec"]["templateSnippets"].as_object() else { continue };
        page += &format!("\n## {}\n", library["metadata"]["name"].as_str().unwrap_or_default());
        let text = template_text(&library);
        let hooks: BTreeSet<_> = between(&text, "hook(\"", "\"").collect();
        if !hooks.is_empty() {
            page += &format!("\nHooks: {}.\n", code_list(hooks));
        }
        let rows = snippets.iter().filter(|(name, _)| !name.starts_with('_')).map(|(name, snippet)| {
            [code(name), code_list(between(snippet["template"].as_str().unwrap_or_default(), "{% macro ", " %}"))]
        });
        page += &table(["Snippet", "Macros"], rows);
    }
    expect_page("snippets.md", "Public snippets", &page)
}
