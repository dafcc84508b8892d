//! Strict validation of Kubernetes' built-in kinds, for manifests that no API server has seen.
//!
//! Types and required fields come from the OpenAPI schemas of `k8s-openapi`. Those schemas have no enums and no rules
//! between fields, so `rules` adds them. An unknown field is an error if it looks misspelt or misplaced. Any other
//! unknown field may belong to a newer Kubernetes version and is a warning.

mod gateway;
mod rules;
mod schemas;

use base64::{
    Engine as _, alphabet,
    engine::{GeneralPurpose, GeneralPurposeConfig},
};
use haptic_model::Severity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::Deserialize as _;
use serde_json::{Map, Value};

use self::schemas::{Schemas, Type};
use crate::{
    decode::{display_path, nearest},
    yaml::Step,
};

/// A difference between an object and the schema of its kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// An error if the API server would reject the object.
    pub severity: Severity,
    /// The path of the field.
    pub path: Vec<Step>,
    /// Names the field. Never contains a value that could be secret.
    pub message: String,
    /// A hint for fixing the violation.
    pub hint: String,
}

/// Validates an object of a built-in kind. For any other kind, validates only `metadata`, and for Gateway API also
/// the names of the fields.
pub fn validate(object: &Value) -> Vec<Violation> {
    let text = |field: &str| object[field].as_str().unwrap_or_default();
    let api_version = text("apiVersion");
    let kind = text("kind");
    if let Some(schemas) = schemas::for_kind(api_version, kind) {
        let mut validator = Validator::new(schemas);
        validator.value(schemas.root(), object, &[]);
        return validator.violations;
    }
    let mut validator = Validator::new(schemas::for_metadata());
    let is_gateway_api = api_version.starts_with(gateway::GROUP_PREFIX);
    let intended =
        if is_gateway_api { gateway::misspelt_kind(kind) } else { schemas::misspelt_kind(api_version, kind) };
    if let Some(intended) = intended {
        validator.within("kind", |validator| {
            validator.error(&format!("is `{kind}`, which {api_version} does not have"), format!("write `{intended}`"));
        });
    }
    validator.within("metadata", |validator| validator.value(validator.schemas.root(), &object["metadata"], &[]));
    if is_gateway_api {
        validator.gateway_object(kind, object);
    }
    validator.violations
}

struct Validator {
    schemas: &'static Schemas,
    path: Vec<Step>,
    /// The types of the enclosing objects, outermost first.
    parents: Vec<Type>,
    violations: Vec<Violation>,
    /// The releases that may have fields which the schema lacks.
    newer_release: String,
}

/// Decodes as Go does, which ignores unused bits in the last character.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&alphabet::STANDARD, GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true));

// === impl Validator ===

impl Validator {
    fn new(schemas: &'static Schemas) -> Self {
        let newer_release = format!("Kubernetes version after {}", schemas::VERSION);
        Self { schemas, path: Vec::new(), parents: Vec::new(), violations: Vec::new(), newer_release }
    }

    /// Validates one value. `allowed` lists the values of an enum; empty means any.
    fn value(&mut self, expected: Type, value: &Value, allowed: &[&str]) {
        let schema = expected.schema;
        match (schema["type"].as_str(), value) {
            // The API server reads null as an absent field.
            (_, Value::Null) => {}
            (None, Value::Bool(_) | Value::Array(_) | Value::Object(_))
                if schema["x-kubernetes-int-or-string"] == true =>
            {
                self.wrong_type("a number or a string", value);
            }
            (None, _) | (Some("boolean"), Value::Bool(_)) | (Some("number"), Value::Number(_)) => {}
            (Some("object"), Value::Object(fields)) if schema["properties"].is_object() => {
                self.object(expected, fields);
            }
            (Some("object"), Value::Object(entries)) => {
                let inner = self.schemas.resolve(&schema["additionalProperties"]);
                for (key, value) in entries {
                    self.within(key, |validator| validator.value(inner, value, &[]));
                }
            }
            (Some("array"), Value::Array(items)) => self.list(self.schemas.resolve(&schema["items"]), items, allowed),
            (Some("string"), Value::String(text)) => self.string(schema, text, allowed),
            (Some("integer"), Value::Number(number)) => {
                let bits = if schema["format"] == "int32" { 32 } else { 64 };
                if !number.as_i64().is_some_and(|number| bits == 64 || i32::try_from(number).is_ok()) {
                    self.error(&format!("must be a {bits}-bit integer, but is {number}"), "correct the number");
                }
            }
            (Some("integer"), Value::String(text)) if text.parse::<i64>().is_ok() => self.quoted_integer(text),
            (Some("boolean"), Value::String(text)) => self.quoted_boolean(text),
            (Some("string"), Value::Bool(_) | Value::Number(_)) => {
                let found = if value.is_boolean() { "Boolean" } else { "number" };
                self.error(&format!("must be a string, but is an unquoted {found}"), "put the value in quotes");
            }
            (Some(name), _) => self.wrong_type(describe(name), value),
        }
    }

    fn object(&mut self, expected: Type, fields: &Map<String, Value>) {
        for (name, value) in fields {
            self.within(name, |validator| match expected.schema["properties"].get(name) {
                Some(schema) => {
                    validator.parents.push(expected);
                    validator.value(
                        validator.schemas.resolve(schema),
                        value,
                        rules::allowed_values(expected.name, name),
                    );
                    validator.parents.pop();
                }
                None => validator.unknown_field(expected, name, fields),
            });
        }
        if self.is_in_status() {
            return;
        }
        for name in rules::required_fields(expected) {
            let allowed = rules::allowed_values(expected.name, name);
            if fields.get(name).is_none_or(|value| value.is_null() || (value == "" && !allowed.is_empty())) {
                let hint = match allowed {
                    [] => format!("add `{name}`"),
                    _ => format!("set `{name}` to one of {}", allowed.join(", ")),
                };
                self.within(name, |validator| validator.error("is required", hint));
            }
        }
        if let Some([first, second]) = rules::alternatives(expected.name) {
            let is_set =
                |name: &str| fields.get(name).is_some_and(|value| !value.is_null() && value != "" && value != 0);
            if is_set(first) == is_set(second) {
                self.error(&format!("must have either `{first}` or `{second}`"), "set exactly one of the two");
            }
        }
    }

    fn list(&mut self, expected: Type, items: &[Value], allowed: &[&str]) {
        for (index, item) in items.iter().enumerate() {
            self.path.push(Step::Item(index));
            if item.is_null() && expected.schema["type"] == "object" {
                self.error("is empty", "remove the item, or indent its fields below the `-`");
            }
            self.value(expected, item, allowed);
            self.path.pop();
        }
    }

    fn string(&mut self, schema: &Value, text: &str, allowed: &[&str]) {
        if !allowed.is_empty() && !text.is_empty() && !allowed.contains(&text) {
            let hint = nearest(text, allowed)
                .map_or("use one of these values".to_owned(), |suggestion| format!("write `{suggestion}`"));
            self.error(&format!("is `{}`, but must be one of {}", text.escape_debug(), allowed.join(", ")), hint);
        }
        match schema["format"].as_str() {
            Some("byte") if BASE64.decode(text.replace(['\r', '\n'], "")).is_err() => {
                self.error(
                    "is not valid base64",
                    "encode the value with `base64 -w0`; a Secret takes plain text in `stringData`",
                );
            }
            Some("date-time") if Time::deserialize(Value::from(text)).is_err() => {
                self.error("is not an RFC 3339 time", "write it like 2026-01-31T12:00:00Z");
            }
            _ => {}
        }
    }

    fn quoted_integer(&mut self, text: &str) {
        if text.len() == 1 || !text.starts_with('0') {
            return self.error(&format!("must be a number, but is the quoted string \"{text}\""), "remove the quotes");
        }
        // kubectl reads YAML 1.1, where 0644 is an octal number. File modes are usually written that way.
        if !matches!(self.path.last(), Some(Step::Field(name)) if name == "mode" || name == "defaultMode") {
            self.error(&format!("must be a number, but is `{text}`"), "write it without quotes and leading zeros");
        }
    }

    fn quoted_boolean(&mut self, text: &str) {
        if text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false") {
            self.error(&format!("must be true or false, but is the quoted string \"{text}\""), "remove the quotes");
        } else {
            self.error("must be true or false, but is a string", "write `true` or `false`, without quotes");
        }
    }

    fn unknown_field(&mut self, within: Type, name: &str, siblings: &Map<String, Value>) {
        // A similar field that is also set is not the intended one: Kubernetes added `clusterIPs` next to `clusterIP`.
        let unset: Vec<&str> = within.field_names().filter(|known| !siblings.contains_key(*known)).collect();
        let correction = if let Some(replacement) = rules::replacement(within.name, name) {
            Some(format!("it was removed from this API version; use `{replacement}`"))
        } else if let Some(suggestion) = nearest(name, &unset).filter(|suggestion| is_typo(name, suggestion)) {
            Some(format!("did you mean `{suggestion}`?"))
        } else {
            self.misplaced(within, name).or_else(|| rules::widened_by_unknown_field(within.name, siblings))
        };
        let parent = display_path(&self.path[..self.path.len() - 1]);
        let message = format!("unknown field `{}` in {parent}", name.escape_debug());
        match correction.filter(|_| !self.is_in_status()) {
            Some(correction) => self.report(Severity::Error, format!("{message}: {correction}"), "correct the field"),
            None => {
                let hint = format!("remove it, unless it belongs to a {}", self.newer_release);
                self.report(Severity::Warning, message, hint);
            }
        }
    }

    /// Explains a field that exists one level above or below, which is what wrong indentation produces.
    fn misplaced(&self, within: Type, name: &str) -> Option<String> {
        if self.parents.last().is_some_and(|parent| parent.has_field(name)) {
            return Some("it belongs one level up; check the indentation".to_owned());
        }
        let mut children = within.schema["properties"].as_object()?.iter().filter(|(child, _)| *child != "status");
        let (child, _) =
            children.find(|(_, schema)| self.schemas.resolve(schema.get("items").unwrap_or(schema)).has_field(name))?;
        Some(format!("it belongs in `{child}`; check the indentation"))
    }

    /// Controllers write the status, so it is only checked for types.
    fn is_in_status(&self) -> bool {
        self.path.iter().any(|step| matches!(step, Step::Field(name) if name == "status"))
    }

    fn wrong_type(&mut self, expected: &str, found: &Value) {
        let found = match found {
            Value::Null => "empty",
            Value::Bool(_) => "a Boolean",
            Value::Number(_) => "a number",
            Value::String(_) => "a string",
            Value::Array(_) => "a list",
            Value::Object(_) => "an object",
        };
        self.error(&format!("must be {expected}, but is {found}"), format!("write {expected}"));
    }

    fn within(&mut self, field: &str, validate: impl FnOnce(&mut Self)) {
        self.path.push(Step::Field(field.to_owned()));
        validate(self);
        self.path.pop();
    }

    /// Reports an error about the current field; `predicate` follows the field's path.
    fn error(&mut self, predicate: &str, hint: impl Into<String>) {
        self.report(Severity::Error, format!("{} {predicate}", display_path(&self.path)), hint);
    }

    fn report(&mut self, severity: Severity, message: String, hint: impl Into<String>) {
        self.violations.push(Violation { severity, path: self.path.clone(), message, hint: hint.into() });
    }
}

/// Tolerates fewer edits than a mere suggestion does: `schedulingGroup` is newer than `schedulingGates`, not a typo.
fn is_typo(written: &str, known: &str) -> bool {
    strsim::damerau_levenshtein(&written.to_lowercase(), &known.to_lowercase()) <= 3
}

fn describe(schema_type: &str) -> &'static str {
    match schema_type {
        "object" => "an object",
        "array" => "a list",
        "string" => "a string",
        "boolean" => "true or false",
        _ => "a number",
    }
}

#[cfg(test)]
mod tests;
