//! Generates the parts of the chart's values schema that come from the CRDs.

use std::path::Path;

use anyhow::{Context as _, Result};
use serde_json::{Map, Value, json};

use super::values_schema;
use crate::{Inputs, files::read_yaml};

/// Configuration fields that the chart sets itself.
const CHART_MANAGED_FIELDS: [&str; 2] = ["podSelector", "credentialsSecretRef"];
/// CRD schema keywords that do not apply to a values schema.
const CRD_ONLY_KEYWORDS: [&str; 3] = ["nullable", "format", "default"];

/// Returns the committed schema with the current specs of the configuration and of a plugin.
pub(crate) fn generate(inputs: &Inputs) -> Result<String> {
    let mut schema = values_schema(&inputs.root)?;
    let mut config = spec_schema(
        &inputs.root,
        "haptic.rs_haproxytemplateconfigs.yaml",
        "The spec of the HAProxyTemplateConfig. The chart adds podSelector, credentialsSecretRef, its libraries, plugins and \
         validators.",
    )?;
    let properties = config["properties"]
        .as_object_mut()
        .context("the configuration schema has no properties")?;
    for field in CHART_MANAGED_FIELDS {
        properties
            .shift_remove(field)
            .with_context(|| format!("{field} is missing from the CRD"))?;
    }
    let mut plugin = spec_schema(
        &inputs.root,
        "haptic.rs_haproxyplugins.yaml",
        "The spec of the HAProxyPlugin. If `module` is omitted, the built-in plugin with this name is used.",
    )?;
    plugin
        .as_object_mut()
        .context("the plugin schema is not an object")?
        .shift_remove("required");
    let mut validator = config["properties"]["validators"]["items"].clone();
    for field in ["exceptions", "tests"] {
        schema["properties"]["routeRules"]["properties"][field] = validator["properties"][field].clone();
    }
    // The key in `plugins` names the plugin.
    validator["properties"]
        .as_object_mut()
        .context("a validator has no fields")?
        .shift_remove("plugin");
    validator
        .as_object_mut()
        .context("a validator is not an object")?
        .shift_remove("required");
    schema["$defs"]["plugin"]["properties"]["validators"]["items"] = validator;
    schema["properties"]["config"] = config;
    schema["$defs"]["pluginSpec"] = plugin;
    let text = serde_json::to_string_pretty(&schema).context("write the schema")?;
    Ok(text + "\n")
}

/// Converts the schema of a CRD's spec into a values schema that rejects unknown fields.
fn spec_schema(root: &Path, definition: &str, description: &str) -> Result<Value> {
    let definition: Value = read_yaml(&root.join("crds").join(definition))?;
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
