//! Flattens the schemas of the CRDs and of the chart values.

use std::path::Path;

use anyhow::{Context as _, Result};
use serde::Deserialize as _;
use serde_json::Value;

use crate::binary::run;

/// One node of a schema.
pub struct Field<'a> {
    /// The path from the root. `NAME` is any key of a map, and `[]` is any entry of a list.
    pub path: String,
    pub schema: &'a Value,
    pub required: bool,
}

/// Returns the output of `haptic crds`.
pub fn crds(binary: &Path) -> Result<Vec<Value>> {
    let text = run(binary, &["crds"])?;
    let documents = serde_norway::Deserializer::from_str(&text).map(Value::deserialize);
    let mut crds = documents.collect::<Result<Vec<_>, _>>().context("parse the CRDs")?;
    crds.retain(Value::is_object);
    Ok(crds)
}

/// Returns every node below the root of a schema, with parents before their children.
pub fn fields(root: &Value) -> Vec<Field<'_>> {
    let mut found = Vec::new();
    add_children(root, "", root, &mut found);
    found
}

/// Returns the strings of a JSON list, or nothing for any other value.
pub fn strings(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

/// Returns a JSON string, or an empty text for any other value.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn add_children<'a>(root: &'a Value, path: &str, schema: &'a Value, found: &mut Vec<Field<'a>>) {
    let join = |name: &str| {
        if path.is_empty() {
            name.to_owned()
        } else {
            format!("{path}.{name}")
        }
    };
    let properties = schema["properties"].as_object().into_iter().flatten();
    let properties = properties.map(|(name, child)| {
        (
            join(name),
            child,
            strings(&schema["required"]).any(|other| other == name),
        )
    });
    let entries = [
        (join("NAME"), &schema["additionalProperties"], false),
        (format!("{path}[]"), &schema["items"], false),
    ];
    for (path, child, required) in properties.chain(entries).filter(|(_, child, _)| child.is_object()) {
        let target = child["$ref"]
            .as_str()
            .and_then(|name| root.pointer(name.strip_prefix('#')?));
        let schema = target.unwrap_or(child);
        found.push(Field {
            path: path.clone(),
            schema,
            required,
        });
        add_children(root, &path, schema, found);
    }
}
