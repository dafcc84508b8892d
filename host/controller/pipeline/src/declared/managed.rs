//! Reads `metadata.managedFields`, in which the API server records who wrote each field.

use serde_json::{Value, json};

use crate::declared::layers::CONDITIONS;

/// Returns whether `manager` still owns every field of the manifest that it applied.
///
/// A map such as a Service's selector is replaced as a whole. A client that adds a key to it takes it over, although
/// the live object still has every applied value.
pub fn is_applied_by(manager: &str, manifest: &Value, live: &Value) -> bool {
    let Some(entries) = live["metadata"]["managedFields"].as_array() else {
        return true;
    };
    let own = entries
        .iter()
        .find(|entry| entry["manager"] == manager && entry["operation"] == "Apply");
    // The object's identity has no owner, and labels and annotations are owned by key.
    let content = manifest.as_object().into_iter().flatten();
    let mut content = content.filter(|(name, _)| !matches!(name.as_str(), "apiVersion" | "kind" | "metadata"));
    own.is_some_and(|own| content.all(|(name, value)| owns(&own["fieldsV1"], name, value)))
}

/// Returns the managers of a top-level field of the status.
pub fn status_writers<'a>(metadata: &'a Value, field: &str) -> impl Iterator<Item = &'a str> {
    let field = format!("f:{field}");
    writers(metadata, move |status| status.get(&field).is_some())
}

/// Returns whether `manager`, and no other controller, wrote a top-level condition.
pub fn is_only_writer(metadata: &Value, manager: &str, condition: &str) -> bool {
    let list = format!("f:{CONDITIONS}");
    let key = format!("k:{}", json!({ "type": condition }));
    // A list that is not keyed by type has one owner, who is recorded without any entries.
    let has_condition = |status: &Value| {
        status[&list]
            .as_object()
            .is_some_and(|fields| fields.is_empty() || fields.contains_key(&key))
    };
    let mut writers = writers(metadata, has_condition).peekable();
    writers.peek().is_some() && writers.all(|writer| writer == manager)
}

fn writers(metadata: &Value, owns: impl Fn(&Value) -> bool) -> impl Iterator<Item = &str> {
    let entries = metadata["managedFields"].as_array().into_iter().flatten();
    let entries = entries.filter(move |entry| entry["subresource"] == "status" && owns(&entry["fieldsV1"]["f:status"]));
    entries.filter_map(|entry| entry["manager"].as_str())
}

/// Returns whether a set of managed fields covers the field `name`. A field without children is owned as a whole.
fn owns(set: &Value, name: &str, value: &Value) -> bool {
    match (&set[format!("f:{name}")], value) {
        (Value::Object(children), _) if children.is_empty() => true,
        (set, Value::Object(fields)) => fields.iter().all(|(name, value)| owns(set, name, value)),
        (Value::Null, Value::Array(items)) => items.is_empty(),
        (Value::Null, value) => value.is_null(),
        _ => true,
    }
}
