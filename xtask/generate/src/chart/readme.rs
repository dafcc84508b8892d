//! Generates the chart's README from its values schema and its default values.

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use super::{default_values, values_schema};
use crate::{Inputs, markdown::one_line, schema::text};

const README_HEADER: &str = "# haptic

Renders HAProxy configuration from Kubernetes resources with templates, validates it, and applies it without a reload
whenever HAProxy supports the change at run time. To install, upgrade or uninstall the chart, see the
[installation guide](../../docs/operations/install.md).

# Values

This reference is generated from `values.schema.json` and `values.yaml`. Helm rejects an unknown value or a wrong type and
reports its path. `NAME` is a key that you choose, and `[]` is a list entry.
";

/// The values that are the spec of a custom resource. The reference of the CRDs has their fields.
const SPECS: [(&str, &str); 2] = [
    ("config", "HAProxyTemplateConfig"),
    ("plugins.NAME.spec", "HAProxyPlugin"),
];

pub(crate) fn generate(inputs: &Inputs) -> Result<String> {
    let schema = values_schema(&inputs.root)?;
    let values = default_values(&inputs.root)?;
    let mut general = Reference {
        schema: &schema,
        rows: Vec::new(),
    };
    let mut sections = String::new();
    for (name, property) in schema["properties"]
        .as_object()
        .context("the values schema has no properties")?
    {
        let structured = property["properties"].is_object() || property["additionalProperties"]["$ref"].is_string();
        if !structured || SPECS.iter().any(|(spec, _)| spec == name) {
            general.add(name, property, &values[name.as_str()]);
            continue;
        }
        let mut section = Reference {
            schema: &schema,
            rows: Vec::new(),
        };
        section.add(name, property, &values[name.as_str()]);
        let description = text(&property["description"]);
        sections += &format!("\n## {name}\n\n{description}\n\n{}", table(&section.rows));
    }
    Ok(format!(
        "{README_HEADER}\n## General\n\n{}{sections}",
        table(&general.rows)
    ))
}

/// The rows of a values table, in schema order.
struct Reference<'a> {
    schema: &'a Value,
    rows: Vec<String>,
}

impl Reference<'_> {
    fn add(&mut self, path: &str, schema: &Value, default: &Value) {
        let named = schema["$ref"]
            .as_str()
            .and_then(|name| self.schema.pointer(name.strip_prefix('#')?))
            .cloned();
        let schema = &named.map_or_else(|| schema.clone(), |named| merged(named, schema));
        if let Some((_, kind)) = SPECS.iter().find(|(spec, _)| *spec == path) {
            let page = format!("../../docs/reference/crds.md#{}", kind.to_lowercase());
            let description = format!("{} See [its fields]({page}).", text(&schema["description"]));
            self.row(path, &json!({ "type": "object", "description": description }), default);
            return;
        }
        if let Some(properties) = schema["properties"].as_object() {
            for (name, property) in properties {
                self.add(&format!("{path}.{name}"), property, &default[name.as_str()]);
            }
            return;
        }
        let additional = &schema["additionalProperties"];
        if additional.is_object() && !additional["type"].is_string() || additional["properties"].is_object() {
            self.row(path, schema, default);
            self.add(&format!("{path}.NAME"), additional, &Value::Null);
        } else if schema["items"]["properties"].is_object() {
            self.row(path, schema, default);
            self.add(&format!("{path}[]"), &schema["items"], &Value::Null);
        } else {
            self.row(path, schema, default);
        }
    }

    fn row(&mut self, path: &str, schema: &Value, default: &Value) {
        let description = one_line(text(&schema["description"])).replace('|', "\\|");
        let default = if default.is_null() {
            String::new()
        } else {
            format!("`{default}`")
        };
        self.rows
            .push(format!("| `{path}` | {} | {default} | {description} |", kind(schema)));
    }
}

/// Resolves a `$ref`. A description next to the reference overrides the definition's own.
fn merged(mut named: Value, used: &Value) -> Value {
    if used["description"].is_string() {
        named["description"] = used["description"].clone();
    }
    named
}

fn kind(schema: &Value) -> String {
    if let Some(values) = schema["enum"].as_array() {
        let values: Vec<_> = values.iter().map(|value| format!("`{}`", text(value))).collect();
        return values.join(", ");
    }
    match &schema["type"] {
        Value::String(kind) => kind.clone(),
        Value::Array(kinds) => {
            let kinds: Vec<_> = kinds
                .iter()
                .filter_map(Value::as_str)
                .filter(|kind| *kind != "null")
                .collect();
            kinds.join(" or ")
        }
        _ if schema["anyOf"].is_array() => {
            let kinds: Vec<_> = schema["anyOf"].as_array().into_iter().flatten().map(kind).collect();
            kinds.join(" or ")
        }
        _ => "any".to_owned(),
    }
}

fn table(rows: &[String]) -> String {
    format!(
        "| Value | Type | Default | Description |\n|---|---|---|---|\n{}\n",
        rows.join("\n")
    )
}
