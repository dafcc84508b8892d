//! Generates the values schema from the CRDs, and the chart's README from the schema.

use std::fs;

use anyhow::{Context as _, Result};
use haptic_e2e::artifacts::expect;
use serde_json::{Map, Value, json};

use crate::helm::root;

/// Configuration fields that the chart sets itself.
const CHART_MANAGED_FIELDS: [&str; 2] = ["podSelector", "credentialsSecretRef"];
/// CRD schema keywords that do not apply to a values schema.
const CRD_ONLY_KEYWORDS: [&str; 3] = ["nullable", "format", "default"];

const README_HEADER: &str = "# haptic

Renders HAProxy configuration from Kubernetes resources with templates, validates it, and applies it without a reload
whenever HAProxy supports the change at run time. To install, upgrade or uninstall the chart, see the
[installation guide](../../docs/operations/install.md).

# Values

This reference is generated from `values.schema.json` and `values.yaml`. Helm rejects an unknown value or a wrong type and
reports its path. `NAME` is a key that you choose, and `[]` is a list entry.
";

// === The schema ===

/// Converts the schema of a CRD's spec into a values schema that rejects unknown fields.
fn spec_schema(definition: &str, description: &str) -> Result<Value> {
    let path = root().join("crds").join(definition);
    let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
    let definition: Value = serde_norway::from_str(&text).context("parse the CRD")?;
    let spec = definition
        .pointer("/spec/versions/0/schema/openAPIV3Schema/properties/spec")
        .context("the CRD has no spec schema")?;
    let mut schema = strict(spec);
    schema["description"] = description.into();
    Ok(schema)
}

fn strict(schema: &Value) -> Value {
    match schema {
        Value::Object(fields) => strict_object(fields),
        Value::Array(items) => items.iter().map(strict).collect(),
        other => other.clone(),
    }
}

fn strict_object(fields: &Map<String, Value>) -> Value {
    let mut converted = Map::new();
    for (name, value) in fields {
        if name == "properties" {
            let properties = value.as_object().into_iter().flatten();
            let properties: Map<_, _> = properties.map(|(name, value)| (name.clone(), strict(value))).collect();
            converted.insert(name.clone(), properties.into());
        } else if !name.starts_with("x-kubernetes-") && !CRD_ONLY_KEYWORDS.contains(&name.as_str()) {
            converted.insert(name.clone(), strict(value));
        }
    }
    let is_set = |name: &str| fields.get(name) == Some(&Value::Bool(true));
    if is_set("x-kubernetes-int-or-string") {
        converted.insert("type".to_owned(), json!(["integer", "string"]));
    }
    let open = is_set("x-kubernetes-preserve-unknown-fields") || fields.contains_key("additionalProperties");
    if fields.contains_key("properties") && !open {
        converted.insert("additionalProperties".to_owned(), false.into());
    }
    if is_set("nullable") && converted.get("type").is_some_and(Value::is_string) {
        // `null` removes a chart default.
        converted["type"] = json!([converted["type"], "null"]);
    }
    converted.into()
}

fn values_schema() -> Result<Value> {
    let path = root().join("charts/haptic/values.schema.json");
    let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
    serde_json::from_str(&text).with_context(|| format!("read {}", path.display()))
}

#[test]
#[ignore = "make test-cluster"]
fn values_schema_matches_the_crds() -> Result<()> {
    let mut schema = values_schema()?;
    let mut config = spec_schema(
        "haptic.rs_haproxytemplateconfigs.yaml",
        "The spec of the HAProxyTemplateConfig. The chart adds podSelector, credentialsSecretRef, its libraries, plugins and \
         validators.",
    )?;
    let properties = config["properties"].as_object_mut().context("the configuration schema has no properties")?;
    for field in CHART_MANAGED_FIELDS {
        properties.shift_remove(field).with_context(|| format!("{field} is missing from the CRD"))?;
    }
    let mut plugin = spec_schema(
        "haptic.rs_haproxyplugins.yaml",
        "The spec of the HAProxyPlugin. If `module` is omitted, the built-in plugin with this name is used.",
    )?;
    plugin.as_object_mut().context("the plugin schema is not an object")?.shift_remove("required");
    schema["properties"]["config"] = config;
    schema["$defs"]["pluginSpec"] = plugin;
    let text = serde_json::to_string_pretty(&schema).context("write the schema")?;
    expect(&root().join("charts/haptic/values.schema.json"), &format!("{text}\n"))
}

// === The reference ===

/// The rows of a values table, in schema order.
struct Reference<'a> {
    schema: &'a Value,
    rows: Vec<String>,
}

impl Reference<'_> {
    fn add(&mut self, path: &str, schema: &Value, default: &Value) {
        let named = schema["$ref"].as_str().and_then(|name| self.schema.pointer(name.strip_prefix('#')?)).cloned();
        let schema = &named.map_or_else(|| schema.clone(), |named| merged(named, schema));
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
        let description = schema["description"].as_str().unwrap_or_default().split_whitespace();
        let description = description.collect::<Vec<_>>().join(" ").replace('|', "\\|");
        let default = if default.is_null() { String::new() } else { format!("`{default}`") };
        self.rows.push(format!("| `{path}` | {} | {default} | {description} |", kind(schema)));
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
        let values: Vec<_> = values.iter().map(|value| format!("`{}`", value.as_str().unwrap_or_default())).collect();
        return values.join(", ");
    }
    match &schema["type"] {
        Value::String(kind) => kind.clone(),
        Value::Array(kinds) => {
            let kinds: Vec<_> = kinds.iter().filter_map(Value::as_str).filter(|kind| *kind != "null").collect();
            kinds.join(" or ")
        }
        _ if schema["anyOf"].is_array() => {
            let kinds: Vec<_> = schema["anyOf"].as_array().into_iter().flatten().map(kind).collect();
            kinds.join(" or ")
        }
        _ => "any".to_owned(),
    }
}

#[test]
#[ignore = "make test-cluster"]
fn readme_is_generated_from_the_values_schema() -> Result<()> {
    let schema = values_schema()?;
    let path = root().join("charts/haptic/values.yaml");
    let values: Value = serde_norway::from_str(&fs::read_to_string(&path)?).context("read values.yaml")?;
    let mut text = README_HEADER.to_owned();
    let mut general = Reference { schema: &schema, rows: Vec::new() };
    let mut sections = String::new();
    for (name, property) in schema["properties"].as_object().context("the values schema has no properties")? {
        let structured = property["properties"].is_object() || property["additionalProperties"]["$ref"].is_string();
        if !structured {
            general.add(name, property, &values[name.as_str()]);
            continue;
        }
        let mut section = Reference { schema: &schema, rows: Vec::new() };
        section.add(name, property, &values[name.as_str()]);
        let description = property["description"].as_str().unwrap_or_default();
        sections += &format!("\n## {name}\n\n{description}\n\n{}", table(&section.rows));
    }
    text += &format!("\n## General\n\n{}{sections}", table(&general.rows));
    expect(&root().join("charts/haptic/README.md"), &text)
}

fn table(rows: &[String]) -> String {
    format!("| Value | Type | Default | Description |\n|---|---|---|---|\n{}\n", rows.join("\n"))
}

#[test]
#[ignore = "make test-cluster"]
fn every_value_in_the_schema_has_a_default() -> Result<()> {
    let schema = values_schema()?;
    let path = root().join("charts/haptic/values.yaml");
    let values: Value = serde_norway::from_str(&fs::read_to_string(&path)?).context("read values.yaml")?;
    let described =
        |schema: &Value| schema["properties"].as_object().map(|all| all.keys().cloned().collect::<Vec<_>>());
    // Only parent charts set these.
    let is_own = |name: &&String| !["global", "enabled"].contains(&name.as_str());
    let names = described(&schema).context("the values schema has no properties")?;
    let missing: Vec<_> = names.iter().filter(is_own).filter(|name| values.get(name).is_none()).collect();
    assert!(missing.is_empty(), "values.yaml has no default for {missing:?}");
    for group in ["controller", "haproxy", "webhook", "certificates", "metrics", "networkPolicies", "ingressClass"] {
        let names = described(&schema["properties"][group]).context("the group has no properties")?;
        let missing: Vec<_> = names.iter().filter(|name| values[group][name.as_str()].is_null()).collect();
        assert!(missing.is_empty(), "values.yaml has no default for {missing:?} in {group}");
    }
    Ok(())
}
