//! The CRD reference, from the output of `haptic crds`.

use anyhow::{Context as _, Result};
use serde_json::Value;

use super::{code, code_list, expect_page, link, sentence, sentences, table};
use crate::product::schema::{Field, crds, fields, strings};

const INTRODUCTION: &str = "`haptic crds` prints these definitions, and [`crds/`](../../crds) has a copy.

In a field's path, `NAME` is a key that you choose and `[]` is a list entry. A required field is needed only if its parent
is set. Each `status.conditions` is a list of standard Kubernetes conditions, whose types and reasons are in
[Conditions](conditions.md).

A *duration* is a string such as `100ms`, `1m30s` or `0`, with the units `ns`, `us`, `µs`, `ms`, `s`, `m`, `h` and `d`. A *quantity* is a
number of bytes, or a Kubernetes quantity such as `64Mi` or `1G`.
";

/// The schema keywords that limit a value, with the text before and after the limit.
const LIMITS: [(&str, &str, &str); 8] = [
    ("minimum", "at least", ""),
    ("maximum", "at most", ""),
    ("minLength", "at least", " characters"),
    ("maxLength", "at most", " characters"),
    ("minItems", "at least", " entries"),
    ("maxItems", "at most", " entries"),
    ("minProperties", "at least", " entries"),
    ("maxProperties", "at most", " entries"),
];

/// The types that the introduction explains, with a part of the pattern that identifies each.
const NAMED_TYPES: [(&str, &str); 2] = [("duration", "[smhdw]"), ("quantity", "[kmgtpe]")];

#[test]
#[ignore = "make test"]
fn page_matches_the_schemas() -> Result<()> {
    let (mut overview, mut sections) = (Vec::new(), String::new());
    for crd in crds()? {
        let (spec, names) = (&crd["spec"], &crd["spec"]["names"]);
        for version in spec["versions"].as_array().context("the CRD has no versions")? {
            let schema = &version["schema"]["openAPIV3Schema"];
            let (kind, purpose) = (text(&names["kind"]), sentence(text(&schema["description"])));
            overview.push([link(kind), code_list(strings(&names["shortNames"])), purpose.clone()]);
            sections += &format!(
                "\n## {kind}\n\n{purpose}\n\nAPI version `{}/{}`, resource `{}`, scope {}.\n",
                text(&spec["group"]),
                text(&version["name"]),
                text(&names["plural"]),
                text(&spec["scope"]),
            );
            sections += &field_tables(schema);
        }
    }
    let overview = table(["Kind", "Short name", "Purpose"], overview);
    expect_page("crds.md", "Custom resources", &format!("{INTRODUCTION}{overview}{sections}"))
}

/// Formats one table for `spec` and one for `status`.
fn field_tables(schema: &Value) -> String {
    let all = fields(schema);
    let mut tables = String::new();
    for part in all.iter().filter(|field| !field.path.contains('.')) {
        let prefix = format!("{}.", part.path);
        let rows = all.iter().filter(|field| has_own_row(field)).filter_map(|field| {
            let path = field.path.strip_prefix(&prefix)?;
            Some([code(path), type_name(field.schema), default(field), description(field.schema)])
        });
        tables += &format!("\n### {}\n", part.path);
        let rules = sentences(rules(part.schema));
        if !rules.is_empty() {
            tables += &format!("\n{rules}\n");
        }
        tables += &table(["Field", "Type", "Default", "Description"], rows);
    }
    tables
}

/// Returns false for the entries of a list or map, which their parent's row describes, and for the fields of a condition.
fn has_own_row(field: &Field<'_>) -> bool {
    let is_entry = ["[]", ".NAME"].iter().any(|suffix| field.path.ends_with(suffix));
    !is_entry && !field.path.contains(".conditions[]")
}

/// Returns the schema of the entries of a list or map.
fn entries(schema: &Value) -> Option<&Value> {
    [&schema["items"], &schema["additionalProperties"]].into_iter().find(|entry| entry.is_object())
}

fn named_type(schema: &Value) -> Option<&'static str> {
    NAMED_TYPES.into_iter().find(|(_, part)| text(&schema["pattern"]).contains(part)).map(|(name, _)| name)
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

fn default(field: &Field<'_>) -> String {
    match &field.schema["default"] {
        _ if field.required => "required".to_owned(),
        Value::Null => split_description(field.schema).1,
        // The rows of an object's fields show their own defaults.
        Value::Object(_) if field.schema["properties"].is_object() => String::new(),
        Value::String(value) if !value.is_empty() => code(value),
        value => code(&value.to_string()),
    }
}

/// Returns a field's description without its sentence `Default: ….`, and the default that this sentence states.
fn split_description(schema: &Value) -> (String, String) {
    let description = sentence(text(&schema["description"]));
    let Some((before, rest)) = description.split_once(" Default: ") else { return (description, String::new()) };
    let (default, after) = rest.split_once(". ").unwrap_or((rest.trim_end_matches('.'), ""));
    let is_literal = !default.contains([' ', '`']) && default != "none";
    (format!("{before} {after}"), if is_literal { code(default) } else { default.to_owned() })
}

fn description(schema: &Value) -> String {
    let mut parts = vec![split_description(schema).0, constraints(schema).join(", ")];
    parts.extend(rules(schema));
    if let Some(entry) = entries(schema) {
        let constraints = constraints(entry);
        if !constraints.is_empty() {
            parts.push(format!("Each entry: {}", constraints.join(", ")));
        }
        parts.extend(rules(entry));
    }
    sentences(parts)
}

/// Describes the allowed values of a field.
fn constraints(schema: &Value) -> Vec<String> {
    let mut found = Vec::new();
    if named_type(schema).is_some() {
        return found;
    }
    if schema["enum"].is_array() {
        let values = schema["enum"].as_array().into_iter().flatten();
        let values: Vec<_> =
            values.map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned)).collect();
        found.push(format!("one of {}", code_list(values.iter().map(String::as_str))));
    }
    for (keyword, bound, unit) in LIMITS {
        match schema[keyword].as_f64().map(|limit| limit.to_string()) {
            Some(limit) if limit == "1" && bound == "at least" && !unit.is_empty() => {
                found.push("not empty".to_owned());
            }
            Some(limit) => found.push(format!("{bound} {limit}{unit}")),
            None => {}
        }
    }
    // The descriptions of RoutePolicy's fields already state their patterns in words.
    if let Some(pattern) = schema["pattern"].as_str().filter(|pattern| !pattern.starts_with(r"^\s*(?:")) {
        found.push(format!("matches `{pattern}`"));
    }
    found
}

/// Returns the messages of a field's validation rules.
fn rules(schema: &Value) -> Vec<String> {
    let rules = schema["x-kubernetes-validations"].as_array().into_iter().flatten();
    // The descriptions of RoutePolicy's fields already have the messages of their patterns.
    let rules = rules.filter(|rule| !text(&rule["rule"]).contains("self.matches(r"));
    rules.map(|rule| format!("Rule: {}", text(&rule["message"]))).collect()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
