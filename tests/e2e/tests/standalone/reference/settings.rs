//! Generates `docs/reference/settings.md` from the libraries' `extraContextSchema`.

use anyhow::{Context as _, Result};
use serde_json::Value;

use super::{assert_listed, code, code_list, expect_page, table};
use crate::product::{libraries::libraries, root};

const INTRODUCTION: &str = "\
Set these under `spec.extraContext` of the `HAProxyTemplateConfig`, or under `config.extraContext` in the Helm chart. With the
chart, use its own values for ports, HTTP/3 and TCP services. The load gate rejects a wrong value with its path, and the active
configuration stays. [Traffic](../traffic.md) and [Ingress](../ingress.md) explain the features.
";

fn rows(name: &str, schema: &Value, default: &Value) -> Result<Vec<[String; 3]>> {
    if let Some(properties) = schema["properties"].as_object() {
        let nested = properties.iter().map(|(field, schema)| rows(&format!("{name}.{field}"), schema, &default[field]));
        return Ok(nested.collect::<Result<Vec<_>>>()?.concat());
    }
    let mut meaning = schema["description"].as_str().with_context(|| format!("{name} has no description"))?.to_owned();
    let choices = [schema, &schema["items"], &schema["propertyNames"]].map(|schema| schema["enum"].as_array());
    if let Some(choices) = choices.into_iter().flatten().next() {
        meaning = format!("{meaning} Allowed: {}.", code_list(choices.iter().filter_map(Value::as_str)));
    }
    let default = match default {
        Value::String(text) if !text.is_empty() => code(text),
        Value::Array(items) if !items.is_empty() => code_list(items.iter().filter_map(Value::as_str)),
        other => code(&other.to_string()),
    };
    Ok(vec![[code(name), default, meaning]])
}

#[test]
fn page_describes_every_setting() -> Result<()> {
    let mut page = INTRODUCTION.to_owned();
    for library in libraries(&root())? {
        let name = library["metadata"]["name"].as_str().context("the library has no name")?;
        let Some(defaults) = library["spec"]["extraContext"].as_object() else { continue };
        let schemas = library["spec"]["extraContextSchema"].as_object().context("the library has no schema")?;
        assert_listed(name, schemas.keys().map(String::as_str), defaults.keys().map(String::as_str));
        let rows = schemas.iter().map(|(name, schema)| rows(name, schema, &defaults[name]));
        let rows = rows.collect::<Result<Vec<_>>>()?.concat();
        page = format!("{page}\n## {name}\n{}", table(["Setting", "Default", "Meaning"], rows));
    }
    expect_page("settings.md", "Library settings", &page)
}
