//! Describes one field of a CRD.

use serde_json::Value;

use crate::{
    markdown::{code, code_list, sentence, sentences},
    schema::{Field, text},
};

/// The path, the type and the description of a field.
pub(super) type FieldRow = [String; 3];

/// The schema keywords for the lower and the upper limit of a value, and their unit.
const LIMITS: [(&str, &str, &str); 4] = [
    ("minimum", "maximum", ""),
    ("minLength", "maxLength", " characters"),
    ("minItems", "maxItems", " entries"),
    ("minProperties", "maxProperties", " entries"),
];

/// The types that the page's introduction explains, with a part of the pattern that identifies each.
const NAMED_TYPES: [(&str, &str); 2] = [("duration", "[smhdw]"), ("quantity", "[kmgtpe]")];

pub(super) fn row(field: &Field<'_>) -> FieldRow {
    let mut type_name = type_name(field.schema);
    if field.required {
        type_name += ", required";
    }
    [field.path.clone(), type_name, description(field)]
}

/// Returns false for the entries of a list or map, which their parent's row describes, and for the fields of a condition.
pub(super) fn has_own_row(field: &Field<'_>) -> bool {
    let is_entry = ["[]", ".NAME"].iter().any(|suffix| field.path.ends_with(suffix));
    !is_entry && !field.path.split('.').any(|name| name == "conditions[]")
}

/// Returns the messages of a field's validation rules.
pub(super) fn rules(schema: &Value) -> Vec<String> {
    let rules = schema["x-kubernetes-validations"].as_array().into_iter().flatten();
    // The descriptions of RoutePolicy's fields already have the messages of their patterns.
    let rules = rules.filter(|rule| !text(&rule["rule"]).contains("self.matches(r"));
    rules.map(|rule| format!("Rule: {}", text(&rule["message"]))).collect()
}

/// Returns the schema of the entries of a list or map.
fn entries(schema: &Value) -> Option<&Value> {
    [&schema["items"], &schema["additionalProperties"]]
        .into_iter()
        .find(|entry| entry.is_object())
}

fn named_type(schema: &Value) -> Option<&'static str> {
    NAMED_TYPES
        .into_iter()
        .find(|(_, part)| text(&schema["pattern"]).contains(part))
        .map(|(name, _)| name)
}

fn type_name(schema: &Value) -> String {
    if let Some(name) = named_type(schema) {
        return name.to_owned();
    }
    match (text(&schema["type"]), entries(schema)) {
        _ if schema["x-kubernetes-int-or-string"] == true => "integer or string".to_owned(),
        ("array", Some(entry)) => format!("list of {}", type_name(entry)),
        (_, Some(entry)) => format!("map of {}", type_name(entry)),
        ("", None) => "any".to_owned(),
        (name, None) => name.to_owned(),
    }
}

fn description(field: &Field<'_>) -> String {
    let schema = field.schema;
    let mut parts = vec![split_description(schema).0, constraints(schema).join(", ")];
    parts.extend(rules(schema));
    if let Some(entry) = entries(schema) {
        let constraints = constraints(entry);
        if !constraints.is_empty() {
            parts.push(format!("Each entry: {}", constraints.join(", ")));
        }
        parts.extend(rules(entry));
    }
    parts.extend(default(field).map(|default| format!("Default: {default}")));
    sentences(parts)
}

fn default(field: &Field<'_>) -> Option<String> {
    match &field.schema["default"] {
        _ if field.required => None,
        Value::Null => split_description(field.schema).1,
        // The rows of an object's fields show their own defaults.
        Value::Object(_) if field.schema["properties"].is_object() => None,
        Value::String(value) if !value.is_empty() => Some(code(value)),
        value => Some(code(&value.to_string())),
    }
}

/// Returns a field's description without its sentence `Default: ….`, and the default that this sentence states.
fn split_description(schema: &Value) -> (String, Option<String>) {
    let description = sentence(text(&schema["description"]));
    let Some((before, rest)) = description.split_once(" Default: ") else {
        return (description, None);
    };
    let (default, after) = rest.split_once(". ").unwrap_or((rest.trim_end_matches('.'), ""));
    let is_literal = !default.contains([' ', '`']) && default != "none";
    (
        format!("{before} {after}"),
        Some(if is_literal { code(default) } else { default.to_owned() }),
    )
}

/// Describes the allowed values of a field.
fn constraints(schema: &Value) -> Vec<String> {
    let mut found = Vec::new();
    if named_type(schema).is_some() {
        return found;
    }
    if let Some(values) = schema["enum"].as_array() {
        let values = values
            .iter()
            .map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        found.push(format!("one of {}", code_list(values)));
    }
    for (lower, upper, unit) in LIMITS {
        match [lower, upper].map(|keyword| schema[keyword].as_f64().map(|limit| limit.to_string())) {
            [Some(min), Some(max)] => found.push(format!("{min} to {max}{unit}")),
            [Some(min), None] if min == "1" && !unit.is_empty() => found.push("not empty".to_owned()),
            [Some(min), None] => found.push(format!("at least {min}{unit}")),
            [None, Some(max)] => found.push(format!("at most {max}{unit}")),
            [None, None] => {}
        }
    }
    // The descriptions of RoutePolicy's fields already state their patterns in words.
    if let Some(pattern) = schema["pattern"]
        .as_str()
        .filter(|pattern| !pattern.starts_with(r"^\s*(?:"))
    {
        found.push(format!("matches `{pattern}`"));
    }
    found
}
