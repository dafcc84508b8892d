//! Generates `docs/reference/settings.md` from the libraries' `extraContextSchema`.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use serde_json::Value;

use crate::{
    Inputs,
    libraries::libraries,
    markdown::{code, code_list, link, page, table},
    names::ensure_listed,
};

const INTRODUCTION: &str = "\
Set these under `spec.extraContext` of the `HAProxyTemplateConfig`, or under `config.extraContext` in the Helm chart. With the
chart, use its own values for ports, HTTP/3 and TCP services. The load gate rejects a wrong value with its path, and the active
configuration stays. [Traffic](../routing/traffic.md) and [Ingress](../routing/ingress.md) explain the features. The settings `annotation_forms` and
`annotation_vocabularies` hold the tables of the [annotation reference](annotations.md).
";

/// The settings that `docs/reference/annotations.md` shows.
const TABLES: [&str; 2] = ["annotation_forms", "annotation_vocabularies"];

fn settings(fields: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let fields = fields.as_object().into_iter().flatten();
    fields
        .map(|(name, value)| (name.as_str(), value))
        .filter(|(name, _)| !TABLES.contains(name))
}

fn rows(name: &str, schema: &Value, default: &Value) -> Result<Vec<[String; 3]>> {
    if let Some(properties) = schema["properties"].as_object() {
        let nested = properties
            .iter()
            .map(|(field, schema)| rows(&format!("{name}.{field}"), schema, &default[field]));
        return Ok(nested.collect::<Result<Vec<_>>>()?.concat());
    }
    let mut meaning = schema["description"]
        .as_str()
        .with_context(|| format!("{name} has no description"))?
        .to_owned();
    let choices = [schema, &schema["items"], &schema["propertyNames"]].map(|schema| schema["enum"].as_array());
    if let Some(choices) = choices.into_iter().flatten().next() {
        meaning = format!(
            "{meaning} Allowed: {}.",
            code_list(choices.iter().filter_map(Value::as_str))
        );
    }
    Ok(vec![[code(name), format_default(default), meaning]])
}

fn format_default(default: &Value) -> String {
    match default {
        Value::String(text) if !text.is_empty() => code(text),
        Value::Array(items) if !items.is_empty() => code_list(items.iter().filter_map(Value::as_str)),
        other => code(&other.to_string()),
    }
}

pub(crate) fn generate(inputs: &Inputs) -> Result<String> {
    let mut body = INTRODUCTION.to_owned();
    let libraries = libraries(&inputs.root)?;
    // The library that defines each setting, and its default there.
    let mut origins: BTreeMap<&str, (String, String)> = BTreeMap::new();
    for library in &libraries {
        let name = library["metadata"]["name"]
            .as_str()
            .context("the library has no name")?;
        let defaults = &library["spec"]["extraContext"];
        let schemas = &library["spec"]["extraContextSchema"];
        let own = settings(defaults)
            .map(|(setting, _)| setting)
            .filter(|setting| !origins.contains_key(setting));
        ensure_listed(name, settings(schemas).map(|(setting, _)| setting), own)?;
        let mut all = Vec::new();
        for (setting, default) in settings(defaults) {
            if let Some((origin, replaced)) = origins.get(setting) {
                let meaning = format!("Replaces the default {replaced} of {origin}, for all routes.");
                all.push([code(setting), format_default(default), meaning]);
            }
        }
        for (setting, schema) in settings(schemas) {
            all.extend(rows(setting, schema, &defaults[setting])?);
            origins.insert(setting, (link(name), format_default(&defaults[setting])));
        }
        if !all.is_empty() {
            body += &format!("\n## {name}\n{}", table(["Setting", "Default", "Meaning"], all));
        }
    }
    Ok(page("Library settings", &body))
}
