//! Flattens the schemas of the CRDs and of the chart values.

use anyhow::{Context as _, Result};
use serde::Deserialize as _;
use serde_json::Value;

use crate::product::haptic;

/// One node of a schema.
pub(crate) struct Field<'a> {
    /// The path from the root. `NAME` is any key of a map, and `[]` is any entry of a list.
    pub(crate) path: String,
    pub(crate) schema: &'a Value,
    pub(crate) required: bool,
}

/// Returns the output of `haptic crds`.
pub(crate) fn crds() -> Result<Vec<Value>> {
    let text = haptic(&["crds"])?;
    let documents = serde_norway::Deserializer::from_str(&text).map(Value::deserialize);
    let mut crds = documents.collect::<Result<Vec<_>, _>>().context("parse the CRDs")?;
    crds.retain(Value::is_object);
    Ok(crds)
}

/// Returns every node below the root of a schema, with parents before their children.
pub(crate) fn fields(root: &Value) -> Vec<Field<'_>> {
    let mut found = Vec::new();
    add_children(root, "", root, &mut found);
    found
}

/// Returns the strings of a JSON list, or nothing for any other value.
pub(crate) fn strings(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

fn add_children<'a>(root: &'a Value, path: &str, schema: &'a Value, found: &mut Vec<Field<'a>>) {
    let join = |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
    let properties = schema["properties"].as_object().into_iter().flatten();
    let properties =
        properties.map(|(name, child)| (join(name), child, strings(&schema["required"]).any(|other| other == name)));
    let entries =
        [(join("NAME"), &schema["additionalProperties"], false), (format!("{path}[]"), &schema["items"], false)];
    for (path, child, required) in properties.chain(entries).filter(|(_, child, _)| child.is_object()) {
        let target = child["$ref"].as_str().and_then(|name| root.pointer(name.strip_prefix('#')?));
        let schema = target.unwrap_or(child);
        found.push(Field { path: path.clone(), schema, required });
        add_children(root, &path, schema, found);
    }
}
