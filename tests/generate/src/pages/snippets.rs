//! Generates `docs/reference/snippets.md` from the libraries.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result};
use haptic_editions::{INCLUDABLE_SNIPPETS, REPLACEABLE_SNIPPETS};

use super::{code, code_list, expect_page, table};
use crate::product::{
    between,
    libraries::{libraries, template_text},
    root,
};

const INTRODUCTION: &str = "\
These hooks and snippets keep their names and their meaning. Everything else in the bundled libraries is private, and replacing or
including it selects an [older edition](../haproxy/editions.md). `haptic library show LIBRARY --snippet NAME` prints a snippet.
";
/// Each hook with the place of its text, and the variables that HAProxy has set there.
const HOOKS: [[&str; 2]; 16] = [
    ["global", "The section `global`"],
    ["defaults", "The defaults of all HTTP frontends and backends"],
    ["sections", "Further sections, before the frontends"],
    [
        "frontend",
        "Every HTTP frontend. From `10-` on, `src`, `txn.scheme` and `txn.request_id` are set. Routing is at `50-routing`.",
    ],
    ["routing-path", "Before the lookup of `txn.host` and `txn.path`, which a rule may change"],
    [
        "routed",
        "After the lookup. From `10-` on, `txn.backend` is the name of the backend. Policies run at `60-filters`.",
    ],
    ["filters", "Among the filters and policies of a route. Plain routes skip these rules."],
    ["frontend-http", "The end of the frontend `http`"],
    ["frontend-https", "The end of the frontend `https`"],
    ["frontend-gateway", "The end of the frontend for Gateways"],
    ["frontends", "Further frontends"],
    ["default-backend", "The backend for requests without a route"],
    [
        "ingress-backend-lines",
        "Each HTTP backend of the Ingress `item`. `backend` has its `name`, `service` and `port`.",
    ],
    ["backends", "Further backends"],
    ["units", "The end of the file, for `render_each` and declarations"],
    ["handled-annotations", "No HAProxy text: the annotation keys that your templates implement"],
];

#[test]
fn page_lists_every_public_snippet_hook_and_macro() -> Result<()> {
    let libraries = libraries(&root())?;
    let text: String = libraries.iter().map(template_text).collect();
    let hooks: BTreeSet<_> = between(&text, "hook(\"", "\"").filter(|hook| !hook.starts_with('_')).collect();
    assert_eq!(hooks, HOOKS.iter().map(|[name, _]| *name).collect(), "describe each hook in HOOKS");
    let mut rows = Vec::new();
    for (names, usage) in
        [(&REPLACEABLE_SNIPPETS[..], "Replace or include"), (&INCLUDABLE_SNIPPETS[..], "Include or import")]
    {
        for name in names {
            let mut found = libraries.iter().filter_map(|it| {
                it["metadata"]["name"].as_str().zip(it["spec"]["templateSnippets"][name]["template"].as_str())
            });
            let (library, template) = found.next().with_context(|| format!("no library has `{name}`"))?;
            rows.push([code(name), code(library), usage.to_owned(), code_list(between(template, "{% macro ", " %}"))]);
        }
    }
    let hooks = table(["Hook", "Place"], HOOKS.map(|[name, place]| [code(name), place.to_owned()]));
    let snippets = table(["Snippet", "Library", "Use", "Macros"], rows);
    expect_page(
        "snippets.md",
        "Public snippets",
        &format!("{INTRODUCTION}\n## Hooks\n{hooks}\n## Snippets\n{snippets}"),
    )
}
