//! Checks a config against the JSON Schema of its plugin.
//!
//! The schema is untrusted, and runs outside the sandbox. So it is reduced to the structural form of a CRD, whose check
//! takes linear time. What that form cannot express accepts any value, and is left to the plugin's own code.

use std::fmt;

use haptic_api::yaml::Step;
use serde::{Serialize, Serializer};
use serde_json::{Map, Value, json};

use crate::printable_line;

/// References can form cycles, and can multiply the size of a schema.
const MAX_DEPTH: usize = 24;
const MAX_NODES: usize = 10_000;
const MAX_ENUM_VALUES: usize = 256;
const MAX_ERRORS: usize = 5;

/// The keywords that mean the same in both forms.
const BOUNDS: [&str; 5] = ["minimum", "maximum", "maxLength", "maxItems", "maxProperties"];

/// A JSON Schema. It displays and serializes as it was written.
#[derive(Clone, Debug, PartialEq)]
pub struct Schema {
    written: Value,
    structural: Value,
}

struct Reducer<'a> {
    root: &'a Value,
    remaining_nodes: usize,
    /// References can repeat a text, too.
    remaining_bytes: usize,
}

// === impl Schema ===

impl Schema {
    pub fn parse(text: &[u8]) -> Result<Self, String> {
        let written: Value = serde_json::from_slice(text).map_err(|error| error.to_string())?;
        if !written.is_object() {
            return Err("a JSON Schema must be an object".to_owned());
        }

        let mut reducer = Reducer {
            root: &written,
            remaining_nodes: MAX_NODES,
            remaining_bytes: 4 * crate::MAX_SECTION_BYTES,
        };
        let structural = reducer.reduce(&written, MAX_DEPTH);
        Ok(Self { written, structural })
    }

    /// Checks the value of the field `name`. The error names each invalid field.
    pub fn check(&self, name: &str, value: &Value) -> Result<(), String> {
        let errors = haptic_api::validate(&self.structural, value, vec![Step::Field(name.to_owned())]);
        if errors.is_empty() {
            return Ok(());
        }

        let messages = errors.iter().take(MAX_ERRORS).map(|error| match &error.hint {
            Some(hint) => printable_line(&format!("{} ({hint})", error.message)),
            None => printable_line(&error.message),
        });
        Err(haptic_util::join(messages, "; "))
    }

    /// Returns one line for each field, with its path, its type and its description.
    pub fn describe(&self) -> Vec<String> {
        let mut lines = Vec::new();
        describe_fields(&self.structural, "", &mut lines);
        lines
    }
}

impl fmt::Display for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.written.fmt(f)
    }
}

impl Serialize for Schema {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.written.serialize(serializer)
    }
}

fn describe_fields(schema: &Value, path: &str, lines: &mut Vec<String>) {
    if let Some(items) = schema.get("items") {
        describe_fields(items, &format!("{path}[]"), lines);
    }

    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let path = if path.is_empty() {
            name.clone()
        } else {
            format!("{path}.{name}")
        };
        let mut traits = vec![describe_type(field)];
        if strings(&schema["required"]).any(|required| required == name) {
            traits.push("required".to_owned());
        }
        if let Some(default) = field.get("default").filter(|default| !default.is_null()) {
            traits.push(format!("default {default}"));
        }

        let description = field["description"].as_str().unwrap_or_default();
        lines.push(printable_line(&format!("{path} ({}) {description}", traits.join(", "))));
        describe_fields(field, &path, lines);
    }
}

fn describe_type(schema: &Value) -> String {
    if schema["enum"].is_array() {
        return haptic_util::join(strings(&schema["enum"]), " | ");
    }

    match schema["type"].as_str() {
        Some("array") => format!("list of {}", describe_type(&schema["items"])),
        name => name.unwrap_or("any").to_owned(),
    }
}

fn strings(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

// === impl Reducer ===

impl Reducer<'_> {
    /// Returns a structural schema that accepts at least what `schema` does.
    fn reduce(&mut self, schema: &Value, depth: usize) -> Value {
        if depth == 0 || self.remaining_nodes == 0 || self.remaining_bytes == 0 {
            return json!({});
        }
        self.remaining_nodes -= 1;

        let mut reduced = if let Some(reference) = schema["$ref"].as_str() {
            let target = reference.strip_prefix('#').and_then(|path| self.root.pointer(path));
            self.reduce(target.unwrap_or(&Value::Null), depth - 1)
        } else if let Some(alternatives) = schema["anyOf"].as_array().or(schema["oneOf"].as_array())
            && schema["type"].is_null()
        {
            self.reduce_alternatives(alternatives, depth)
        } else {
            self.reduce_type(schema, depth)
        };

        for keyword in ["description", "default"] {
            if let Some(value) = schema.get(keyword) {
                reduced[keyword] = self.copy(value);
            }
        }
        reduced
    }

    fn copy(&mut self, value: &Value) -> Value {
        self.remaining_bytes = self.remaining_bytes.saturating_sub(value.to_string().len());
        value.clone()
    }

    /// Understands an optional value, and a choice of strings.
    fn reduce_alternatives(&mut self, alternatives: &[Value], depth: usize) -> Value {
        if alternatives.len() > MAX_ENUM_VALUES {
            return json!({});
        }
        let values = alternatives.iter().filter(|other| other["type"] != "null");
        let mut values: Vec<_> = values.map(|other| self.reduce(other, depth - 1)).collect();
        let is_nullable = values.len() < alternatives.len() || values.iter().any(|other| other["nullable"] == true);

        let mut reduced = if values.len() == 1 {
            values.remove(0)
        } else if values.iter().all(|other| other["enum"].is_array()) {
            let choices: Vec<_> = values.iter().flat_map(|other| strings(&other["enum"])).collect();
            json!({ "type": "string", "enum": choices })
        } else {
            json!({})
        };
        reduced["nullable"] = is_nullable.into();
        reduced
    }

    fn reduce_type(&mut self, schema: &Value, depth: usize) -> Value {
        let mut types: Vec<_> = schema["type"]
            .as_str()
            .into_iter()
            .chain(strings(&schema["type"]))
            .take(3)
            .collect();
        let is_nullable = types.contains(&"null");
        types.retain(|name| *name != "null");
        let [name @ ("boolean" | "integer" | "number" | "string" | "array" | "object")] = types[..] else {
            return json!({});
        };

        let mut reduced = json!({ "type": name, "nullable": is_nullable });
        for keyword in BOUNDS.into_iter().filter(|keyword| schema[keyword].is_number()) {
            reduced[keyword] = schema[keyword].clone();
        }
        match name {
            "string" if schema["const"].is_string() => reduced["enum"] = json!([self.copy(&schema["const"])]),
            "string"
                if schema["enum"]
                    .as_array()
                    .is_some_and(|values| values.len() <= MAX_ENUM_VALUES) =>
            {
                reduced["enum"] = self.copy(&schema["enum"]);
            }
            "array" if schema["prefixItems"].is_null() => reduced["items"] = self.reduce(&schema["items"], depth - 1),
            "object" => self.add_fields(schema, &mut reduced, depth),
            _ => {}
        }
        reduced
    }

    fn add_fields(&mut self, schema: &Value, reduced: &mut Value, depth: usize) {
        reduced["required"] = self.copy(&schema["required"]);
        // With patterns, `additionalProperties` applies only to the names that match none.
        let others = match &schema["patternProperties"] {
            Value::Null => &schema["additionalProperties"],
            _ => &Value::Null,
        };

        if !schema["properties"].is_object() && others.is_object() {
            reduced["additionalProperties"] = self.reduce(others, depth - 1);
            return;
        }
        let mut properties = Map::new();
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            self.remaining_bytes = self.remaining_bytes.saturating_sub(name.len() + 1);
            properties.insert(name.clone(), self.reduce(field, depth - 1));
        }
        reduced["properties"] = properties.into();
        reduced["x-kubernetes-preserve-unknown-fields"] = (*others != false).into();
    }
}
