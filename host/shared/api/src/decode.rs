//! Strict decoding of manifests that no API server has validated.
//!
//! `serde` alone stops at the first error, whereas this reports all errors with their lines.

use std::{
    collections::HashMap,
    fmt::Write as _,
    sync::{Arc, LazyLock},
};

use haptic_model::{Finding, FindingCode, ObjectRef};
use kube::Resource;
use regex::Regex;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{
    GROUP, VERSION, crds, rules, settings,
    yaml::{self, Position, Step},
};

/// The origin of a manifest, used to report errors with their line numbers.
#[derive(Clone, Debug)]
pub struct ManifestSource {
    /// The file path to show in messages.
    pub file: Arc<str>,
    /// The 1-based line on which the object's document starts, or 0 if unknown.
    pub line: u32,
    /// The full text of the file, or empty if unknown.
    pub text: Arc<str>,
    /// The path of the object within its document. Empty unless the object is an item of a `List`.
    pub path: Vec<Step>,
    /// The key under which the file has the object's `spec`, which is `config` in a chart's values.
    pub spec_key: &'static str,
}

/// A custom resource kind that [`decode`] accepts.
pub trait Kind: Resource<DynamicType = ()> + DeserializeOwned {}

/// Decodes an object of one of this crate's kinds, ignoring its `status`.
///
/// Reports all errors at once: unknown fields with the closest known name, wrong types, out-of-range values and
/// violated rules. Each finding has the field's path and, if the source text is known, its line.
pub fn decode<T: Kind>(value: &Value, source: &ManifestSource) -> Result<T, Vec<Finding>> {
    let kind = T::kind(&());
    let mut validator = SchemaValidator { kind: &kind, errors: Vec::new(), path: Vec::new() };
    validator.type_meta(value);
    if let Some(schema) = SCHEMAS.get(kind.as_ref()) {
        validator.root(schema, value);
    }
    let mut errors = validator.errors;
    if errors.is_empty() {
        let mut value = value.clone();
        if let Some(fields) = value.as_object_mut() {
            fields.remove("status");
        }
        match serde_json::from_value(value) {
            Ok(decoded) => return Ok(decoded),
            Err(error) => errors.push(FieldError { path: Vec::new(), message: error.to_string(), hint: None }),
        }
    }
    Err(source.findings(&kind, value, errors))
}

/// Validates the value at `path` against a structural schema.
pub fn validate(schema: &Value, value: &Value, path: Vec<Step>) -> Vec<FieldError> {
    let mut validator = SchemaValidator { kind: "", errors: Vec::new(), path };
    validator.value(schema, value);
    validator.errors
}

/// A value that violates its schema.
#[derive(Debug)]
pub struct FieldError {
    /// The path from the object's root.
    pub path: Vec<Step>,
    /// A sentence that starts with the path.
    pub message: String,
    /// The next step, if one is known.
    pub hint: Option<String>,
}

struct SchemaValidator<'a> {
    kind: &'a str,
    errors: Vec<FieldError>,
    path: Vec<Step>,
}

static SCHEMAS: LazyLock<HashMap<String, Value>> = LazyLock::new(|| {
    let schema = |crd: k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition| {
        let schema = crd.spec.versions.into_iter().next()?.schema?.open_api_v3_schema?;
        Some((crd.spec.names.kind, serde_json::to_value(schema).ok()?))
    };
    crds().into_iter().filter_map(schema).collect()
});

impl<T: Resource<DynamicType = ()> + DeserializeOwned> Kind for T {}

// === impl ManifestSource ===

impl ManifestSource {
    /// Creates a source with a file name but no text.
    pub fn named(file: impl Into<Arc<str>>) -> Self {
        Self { file: file.into(), line: 0, text: "".into(), path: Vec::new(), spec_key: "spec" }
    }

    /// Returns the position of the value at `path`, if the source text is known.
    pub fn position(&self, path: &[Step]) -> Option<Position> {
        let documents = yaml::read(&self.text).ok()?;
        let document = documents.iter().rfind(|document| document.start().line <= self.line.max(1))?;
        let mut full_path: Vec<Step> = self.path.iter().chain(path).cloned().collect();
        if let Some(Step::Field(name)) = full_path.get_mut(self.path.len())
            && name == "spec"
        {
            self.spec_key.clone_into(name);
        }
        Some(document.position(&full_path))
    }

    fn findings(&self, kind: &str, value: &Value, errors: Vec<FieldError>) -> Vec<Finding> {
        let text = |pointer: &str| value.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        let object = ObjectRef::new(kind, text("/metadata/namespace"), text("/metadata/name"));
        let mut findings: Vec<Finding> = errors
            .into_iter()
            .map(|field_error| {
                let (line, column) = self.position(&field_error.path).map_or((self.line, 0), |at| (at.line, at.column));
                let mut finding = Finding::error(FindingCode::ConfigInvalid, field_error.message)
                    .about(Some(object.clone()))
                    .at(Arc::clone(&self.file), line, column);
                finding.hint = field_error.hint;
                finding
            })
            .collect();
        findings.sort_by(|a, b| (&a.location, &a.message).cmp(&(&b.location, &b.message)));
        findings
    }
}

// === impl SchemaValidator ===

impl SchemaValidator<'_> {
    fn type_meta(&mut self, value: &Value) {
        let expected = [("apiVersion", format!("{GROUP}/{VERSION}")), ("kind", self.kind.to_owned())];
        for (field, expected) in expected {
            if value.get(field).and_then(Value::as_str) != Some(&expected) {
                self.path.push(Step::Field(field.to_owned()));
                self.report(format!("{field} must be `{expected}`"), None);
                self.path.pop();
            }
        }
    }

    fn root(&mut self, schema: &Value, value: &Value) {
        let Some(fields) = value.as_object() else {
            return self.report("a manifest must be an object".to_owned(), None);
        };
        let mut known: Vec<&str> = vec!["apiVersion", "kind", "metadata"];
        let properties = schema["properties"].as_object();
        known.extend(properties.into_iter().flat_map(|properties| properties.keys().map(String::as_str)));
        for (name, value) in fields {
            self.path.push(Step::Field(name.clone()));
            match name.as_str() {
                "apiVersion" | "kind" | "metadata" | "status" => {}
                name => match properties.and_then(|properties| properties.get(name)) {
                    Some(schema) => self.value(schema, value),
                    None => self.unknown(name, &known),
                },
            }
            self.path.pop();
        }
        self.required(schema, value);
    }

    fn value(&mut self, schema: &Value, value: &Value) {
        if value.is_null() && schema["nullable"] == true {
            return;
        }
        if schema["x-kubernetes-int-or-string"] == true {
            return match value {
                Value::String(text) => self.text(schema, text),
                Value::Number(number) if number.is_i64() || number.is_u64() => self.range(schema, number.as_f64()),
                other => self.wrong_type("a string or an integer", other),
            };
        }
        match (schema["type"].as_str(), value) {
            (None, _) => {}
            (Some("object"), Value::Object(_)) => self.object(schema, value),
            (Some("array"), Value::Array(items)) => self.list(schema, items),
            (Some("string"), Value::String(text)) => self.text(schema, text),
            (Some("integer"), Value::Number(number)) if number.is_i64() || number.is_u64() => {
                self.range(schema, number.as_f64());
            }
            (Some("number"), Value::Number(number)) => self.range(schema, number.as_f64()),
            (Some("boolean"), Value::Bool(_)) => {}
            (Some(expected), other) => self.wrong_type(describe_type(expected), other),
        }
    }

    fn object(&mut self, schema: &Value, value: &Value) {
        let fields = value.as_object().expect("the caller checked that the value is an object");
        if let Some(properties) = schema["properties"].as_object() {
            let known: Vec<&str> = properties.keys().map(String::as_str).collect();
            for (name, value) in fields {
                self.path.push(Step::Field(name.clone()));
                match properties.get(name) {
                    Some(schema) => self.value(schema, value),
                    None if schema["x-kubernetes-preserve-unknown-fields"] == true => {}
                    None => self.unknown(name, &known),
                }
                self.path.pop();
            }
        } else if let Some(inner) = schema.get("additionalProperties").filter(|inner| inner.is_object()) {
            for (name, value) in fields {
                self.path.push(Step::Field(name.clone()));
                self.text(&schema["propertyNames"], name);
                self.value(inner, value);
                self.path.pop();
            }
        }
        self.count(schema, "maxProperties", fields.len(), "fields");
        if self.required(schema, value) {
            self.rules(schema, value);
        }
    }

    fn list(&mut self, schema: &Value, items: &[Value]) {
        self.count(schema, "maxItems", items.len(), "items");
        if schema["minItems"].as_u64().is_some_and(|min| (items.len() as u64) < min) {
            self.report(format!("{} must not be empty", self.path_text()), None);
        }
        let keys: Vec<&str> = schema["x-kubernetes-list-map-keys"]
            .as_array()
            .map_or(Vec::new(), |keys| keys.iter().filter_map(Value::as_str).collect());
        let mut seen: Vec<Vec<&Value>> = Vec::new();
        for (index, item) in items.iter().enumerate() {
            self.path.push(Step::Item(index));
            self.value(&schema["items"], item);
            let key: Vec<&Value> = keys.iter().map(|key| &item[*key]).collect();
            if !keys.is_empty() && seen.contains(&key) {
                self.report(format!("{} has the same {} as an earlier item", self.path_text(), keys.join(", ")), None);
            }
            seen.push(key);
            self.path.pop();
        }
    }

    fn text(&mut self, schema: &Value, text: &str) {
        let length = text.chars().count() as u64;
        if schema["minLength"].as_u64().is_some_and(|min| length < min) {
            self.report(format!("{} must not be empty", self.path_text()), None);
        }
        if let Some(max) = schema["maxLength"].as_u64().filter(|max| length > *max) {
            self.report(format!("{} has {length} characters, more than {max}", self.path_text()), None);
        }
        if let Some(allowed) = schema["enum"].as_array() {
            let allowed: Vec<&str> = allowed.iter().filter_map(Value::as_str).collect();
            if !allowed.contains(&text) {
                let hint = nearest(text, &allowed).map(|name| format!("write `{name}`"));
                self.report(
                    format!("{} is `{text}`; it must be one of {}", self.path_text(), allowed.join(", ")),
                    hint,
                );
            }
        }
        if let Some(expected) = schema["format"].as_str().and_then(|format| settings::violation(format, text)) {
            let found = if is_safe_to_print(&text.replace(['/', ':'], "")) {
                format!(" is `{text}`, which")
            } else {
                String::new()
            };
            self.report(format!("{}{found} is not {expected}", self.path_text()), None);
        }
        if let Some(pattern) = schema["pattern"].as_str()
            && Regex::new(pattern).is_ok_and(|regex| !regex.is_match(text))
        {
            let found = if is_safe_to_print(text) { format!(" is `{text}`, which") } else { String::new() };
            // Words are more helpful than the pattern.
            let hint = schema["description"].as_str().map(|text| format!("correct it. {text}"));
            let problem =
                if hint.is_some() { "is not valid".to_owned() } else { format!("does not match `{pattern}`") };
            self.report(format!("{}{found} {problem}", self.path_text()), hint);
        }
    }

    fn range(&mut self, schema: &Value, number: Option<f64>) {
        let Some(number) = number else { return };
        if let Some(min) = schema["minimum"].as_f64().filter(|min| number < *min) {
            self.report(format!("{} is {number}, less than {min}", self.path_text()), None);
        }
        if let Some(max) = schema["maximum"].as_f64().filter(|max| number > *max) {
            self.report(format!("{} is {number}, more than {max}", self.path_text()), None);
        }
    }

    fn count(&mut self, schema: &Value, keyword: &str, count: usize, noun: &str) {
        if let Some(max) = schema[keyword].as_u64().filter(|max| count as u64 > *max) {
            self.report(format!("{} has {count} {noun}, more than {max}", self.path_text()), None);
        }
    }

    /// Reports each missing required field. Returns true if none is missing.
    fn required(&mut self, schema: &Value, value: &Value) -> bool {
        let required = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let missing: Vec<&str> = required.filter(|name| value.get(name).is_none()).collect();
        for name in &missing {
            self.path.push(Step::Field((*name).to_owned()));
            self.report(format!("{} is missing", self.path_text()), None);
            self.path.pop();
        }
        missing.is_empty()
    }

    fn rules(&mut self, schema: &Value, value: &Value) {
        for rule in schema["x-kubernetes-validations"].as_array().into_iter().flatten() {
            if let Some(rule) = rule["rule"].as_str().and_then(rules::find)
                && !(rule.holds)(value)
            {
                self.report(format!("{}: {}", self.path_text(), rule.message), None);
            }
        }
    }

    fn unknown(&mut self, name: &str, known: &[&str]) {
        let hint = nearest(name, known).map(|near| format!("write `{near}`"));
        self.report(format!("{} is not a known field", self.path_text()), hint);
    }

    fn wrong_type(&mut self, expected: &str, found: &Value) {
        let found = match found {
            Value::Null => "empty",
            Value::Bool(_) => "true or false",
            Value::Number(_) => "a number",
            Value::String(_) => "a string",
            Value::Array(_) => "a list",
            Value::Object(_) => "an object",
        };
        self.report(format!("{} must be {expected}, but is {found}", self.path_text()), None);
    }

    fn report(&mut self, message: String, hint: Option<String>) {
        self.errors.push(FieldError { path: self.path.clone(), message, hint });
    }

    fn path_text(&self) -> String {
        display_path(&self.path)
    }
}

/// Formats a path as in `spec.rules[0].host`.
pub(crate) fn display_path(path: &[Step]) -> String {
    let mut path_text = String::new();
    for step in path {
        match step {
            Step::Item(index) => write!(path_text, "[{index}]"),
            Step::Field(name) if name.contains(['.', '[', ' ', '"']) => write!(path_text, "[{name:?}]"),
            Step::Field(name) if path_text.is_empty() => write!(path_text, "{name}"),
            Step::Field(name) => write!(path_text, ".{name}"),
        }
        .expect("writing to a String cannot fail");
    }
    if path_text.is_empty() { "the manifest".to_owned() } else { path_text }
}

/// Returns true if `text` is safe to show in a message, like a number, a unit or a name. Text with other characters
/// could be a URL with a password or a query.
fn is_safe_to_print(text: &str) -> bool {
    text.chars().all(|c| c.is_alphanumeric() || matches!(c, '.' | '-' | '+' | ' '))
}

fn describe_type(kind: &str) -> &str {
    match kind {
        "object" => "an object",
        "array" => "a list",
        "string" => "a string (put it in quotes if it looks like a number)",
        "integer" => "an integer",
        "number" => "a number",
        "boolean" => "true or false",
        other => other,
    }
}

/// Returns the known name closest to `name`, if one is close enough to suggest.
pub fn nearest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let lower = name.to_lowercase();
    known
        .iter()
        .map(|known| (strsim::damerau_levenshtein(&lower, &known.to_lowercase()), *known))
        .filter(|(distance, known)| *distance <= (known.len() / 3).max(2).min(known.len().saturating_sub(1)))
        .min()
        .map(|(_, known)| known)
}

#[cfg(test)]
mod tests;
