//! Generates `docs/reference/crds.md` from the output of `haptic crds`.

mod children;
mod field;
mod route_policy;

use anyhow::{Context as _, Result};
use serde_json::Value;

use self::{children::PrintedChildren, field::FieldRow};
use super::repeats::{Definition, PrintedDefinitions};
use crate::{
    Inputs,
    markdown::{code, code_list, compact_table, link, page, sentence, sentences, table},
    schema::{crds, fields, strings, text},
    vocabulary::{Vocabulary, vocabularies},
};

const INTRODUCTION: &str = "`haptic crds` prints these definitions, and [`crds/`](../../crds) has a copy.

In a field's path, `NAME` is a key that you choose and `[]` is a list entry. A required field is needed only if its parent
is set. Each `status.conditions` is a list of standard Kubernetes conditions, whose types and reasons are in
[Conditions](conditions.md).

A *duration* is a string such as `100ms`, `1m30s` or `0`, with the units `ns`, `us`, `µs`, `ms`, `s`, `m`, `h` and `d`. A *quantity* is a
number of bytes, or a Kubernetes quantity such as `64Mi` or `1G`.
";

/// The fields that the page has printed so far.
#[derive(Default)]
struct PrintedFields {
    definitions: PrintedDefinitions<3>,
    children: PrintedChildren,
}

pub(crate) fn generate(inputs: &Inputs) -> Result<String> {
    let native = vocabularies(&inputs.root)?.remove(0);
    let mut printed = PrintedFields::default();
    let mut overview = Vec::new();
    let mut sections = String::new();
    for crd in crds(inputs.binary()?)? {
        let spec = &crd["spec"];
        let names = &spec["names"];
        let kind = text(&names["kind"]);
        for version in spec["versions"].as_array().context("the CRD has no versions")? {
            let schema = &version["schema"]["openAPIV3Schema"];
            overview.push([
                link(kind),
                code_list(strings(&names["shortNames"])),
                sentence(text(&schema["description"])),
            ]);
            sections += &format!(
                "\n## {kind}\n\nAPI version `{}/{}`, resource `{}`, scope {}.\n",
                text(&spec["group"]),
                text(&version["name"]),
                text(&names["plural"]),
                text(&spec["scope"]),
            );
            for (part, schema) in schema["properties"].as_object().context("the CRD has no fields")? {
                sections += &format!("\n### {part}\n");
                let options = (kind == route_policy::KIND && part == "spec").then_some(&native);
                sections += &part_tables(kind, schema, options, &mut printed);
            }
        }
    }
    let overview = table(["Kind", "Short name", "Purpose"], overview);
    Ok(page("Custom resources", &format!("{INTRODUCTION}{overview}{sections}")))
}

/// Describes a `spec` or a `status`. The fields that are keys of `options` get a table of their own.
fn part_tables(kind: &str, schema: &Value, options: Option<&Vocabulary>, printed: &mut PrintedFields) -> String {
    let mut tables = String::new();
    let rules = sentences(field::rules(schema));
    if !rules.is_empty() {
        tables += &format!("\n{rules}\n");
    }
    let mut definitions = definitions(schema);
    let option_table = options.map(|native| route_policy::extract_options(&mut definitions, native));
    let content = printed.definitions.add_section(kind, definitions);
    let rows = printed.children.replace_repeats(kind, &content.rows).into_iter();
    let rows = rows.map(|[path, type_name, description]| [code(&path), type_name, description]);
    tables += &compact_table(["Field", "Type", "Description"], rows);
    tables + &content.references + &option_table.unwrap_or_default()
}

/// Returns the rows of each top-level field.
fn definitions(schema: &Value) -> Vec<Definition<3>> {
    let rows: Vec<_> = fields(schema)
        .iter()
        .filter(|field| field::has_own_row(field))
        .map(field::row)
        .collect();
    rows.chunk_by(|_, [path, ..]| path.contains('.'))
        .map(<[FieldRow]>::to_vec)
        .collect()
}
