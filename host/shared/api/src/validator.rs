//! Walks a value along its OpenAPI schema, and collects all violations.
//!
//! The API server's rules for built-in kinds, which no schema expresses, are in `builtin`.

use std::fmt::Write as _;

use haptic_model::Severity;
use regex::Regex;
use serde_json::{Map, Number, Value};

use crate::{
    builtin::{rules::allowed_values, schemas::Schemas},
    rules, settings,
    yaml::Step,
};

pub(crate) struct SchemaValidator<'a> {
    pub(crate) dialect: Dialect,
    pub(crate) path: Vec<Step>,
    /// The types of the enclosing objects, outermost first.
    pub(crate) parents: Vec<Type<'a>>,
    pub(crate) violations: Vec<Violation>,
}

/// The origin of a schema, which decides how strictly it applies.
#[derive(Clone, Copy)]
pub(crate) enum Dialect {
    /// The complete schema of a CRD or a setting. Every unknown field is an error.
    Structural,
    /// The schema of a built-in kind. It has references, and newer Kubernetes versions may add fields.
    Builtin(&'static Schemas),
    /// The field names of a Gateway API kind, without types. A list has the schema of its items.
    GatewayApi,
}

/// A schema with its reference resolved.
#[derive(Clone, Copy)]
pub(crate) struct Type<'a> {
    /// The last part of the definition's name, such as `IngressRule`; empty for an inline schema.
    pub(crate) name: &'a str,
    pub(crate) schema: &'a Value,
    /// The values of an enum that the schema lacks, also for the items of a list. Empty means any.
    pub(crate) allowed: &'static [&'static str],
}

/// A difference between an object and the schema of its kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// An error if the API server would reject the object.
    pub severity: Severity,
    /// The path of the field.
    pub path: Vec<Step>,
    /// Names the field. Never contains a value that could be secret.
    pub message: String,
    /// The next step, if one is known.
    pub hint: Option<String>,
}

// === impl SchemaValidator ===

impl<'a> SchemaValidator<'a> {
    pub(crate) fn new(dialect: Dialect, path: Vec<Step>) -> Self {
        Self {
            dialect,
            path,
            parents: Vec::new(),
            violations: Vec::new(),
        }
    }

    pub(crate) fn value(&mut self, expected: Type<'a>, value: &Value) {
        let schema = expected.schema;
        // The API server reads null in a built-in kind as an absent field.
        if value.is_null() && (schema["nullable"] == true || !self.is_structural()) {
            return;
        }
        if schema["x-kubernetes-int-or-string"] == true {
            return self.number_or_string(expected, value);
        }

        let has_only_names = matches!(self.dialect, Dialect::GatewayApi);
        match (schema["type"].as_str(), value) {
            (None, Value::Object(fields)) if has_only_names => self.fields(expected, fields),
            (None, Value::Array(items)) if has_only_names => self.items(expected, items),
            (None, _) | (Some("boolean"), Value::Bool(_)) => {}
            (Some("object"), Value::Object(fields)) => self.object(expected, value, fields),
            (Some("array"), Value::Array(items)) => self.list(expected, items),
            (Some("string"), Value::String(text)) => self.string(expected, text),
            (Some("number"), Value::Number(number)) => self.range(schema, number),
            (Some("integer"), Value::Number(number)) if !self.is_structural() => self.builtin_integer(schema, number),
            (Some("integer"), Value::Number(number)) if !number.is_f64() => self.range(schema, number),
            (Some(name), _) if self.is_structural() => self.wrong_type(describe_type(name), value),
            (Some(name), _) => self.builtin_wrong_type(name, value),
        }
    }

    fn number_or_string(&mut self, expected: Type<'a>, value: &Value) {
        match value {
            Value::String(text) => self.string(expected, text),
            // A built-in quantity can be a fraction.
            Value::Number(number) if !number.is_f64() || !self.is_structural() => self.range(expected.schema, number),
            _ if self.is_structural() => self.wrong_type("a string or an integer", value),
            _ => self.wrong_type("a number or a string", value),
        }
    }

    fn object(&mut self, expected: Type<'a>, object: &Value, fields: &Map<String, Value>) {
        self.fields(expected, fields);
        self.count(&expected.schema["maxProperties"], fields.len(), "fields");

        if !self.is_structural() {
            return self.builtin_rules(expected, fields);
        }
        let missing: Vec<&str> = strings(&expected.schema["required"])
            .filter(|name| !fields.contains_key(*name))
            .collect();
        for name in &missing {
            self.within(name, |validator| validator.error("is missing", None));
        }
        if missing.is_empty() {
            self.cel_rules(expected.schema, object);
        }
    }

    fn fields(&mut self, object: Type<'a>, fields: &Map<String, Value>) {
        let schema = object.schema;
        let is_map = !schema["properties"].is_object();
        if is_map && !schema["additionalProperties"].is_object() {
            return;
        }

        for (name, value) in fields {
            self.path.push(Step::Field(name.clone()));
            if is_map {
                self.string(Type::inline(&schema["propertyNames"]), name);
                self.value(self.resolve(&schema["additionalProperties"]), value);
            } else if let Some(field) = schema["properties"].get(name) {
                let expected = Type {
                    allowed: allowed_values(object.name, name),
                    ..self.resolve(field)
                };
                self.parents.push(object);
                self.value(expected, value);
                self.parents.pop();
            } else if schema["x-kubernetes-preserve-unknown-fields"] != true {
                self.unknown_field(object, name, fields);
            }
            self.path.pop();
        }
    }

    fn unknown_field(&mut self, object: Type<'a>, name: &str, siblings: &Map<String, Value>) {
        if !self.is_structural() {
            return self.builtin_unknown_field(object, name, siblings);
        }
        let known: Vec<&str> = object.field_names().collect();
        self.error("is not a known field", suggest(name, &known));
    }

    fn list(&mut self, list: Type<'a>, items: &[Value]) {
        let schema = list.schema;
        self.count(&schema["maxItems"], items.len(), "items");
        if schema["minItems"]
            .as_u64()
            .is_some_and(|min| (items.len() as u64) < min)
        {
            self.error("must not be empty", None);
        }

        self.items(
            Type {
                allowed: list.allowed,
                ..self.resolve(&schema["items"])
            },
            items,
        );
        self.unique_keys(schema, items);
    }

    fn items(&mut self, expected: Type<'a>, items: &[Value]) {
        for (index, item) in items.iter().enumerate() {
            self.path.push(Step::Item(index));
            if item.is_null() && expected.schema["type"] == "object" && !self.is_structural() {
                self.error(
                    "is empty",
                    Some("remove the item, or indent its fields below the `-`".to_owned()),
                );
            }
            self.value(expected, item);
            self.path.pop();
        }
    }

    fn unique_keys(&mut self, schema: &Value, items: &[Value]) {
        let names: Vec<&str> = strings(&schema["x-kubernetes-list-map-keys"]).collect();
        if names.is_empty() {
            return;
        }

        for (index, item) in items.iter().enumerate() {
            if items[..index]
                .iter()
                .any(|earlier| names.iter().all(|name| earlier[*name] == item[*name]))
            {
                self.path.push(Step::Item(index));
                self.error(&format!("has the same {} as an earlier item", names.join(", ")), None);
                self.path.pop();
            }
        }
    }

    fn string(&mut self, expected: Type<'a>, text: &str) {
        let schema = expected.schema;
        if !self.is_structural() {
            return self.builtin_string(expected, text);
        }

        let length = text.chars().count();
        if schema["minLength"].as_u64().is_some_and(|min| (length as u64) < min) {
            self.error("must not be empty", None);
        }
        self.count(&schema["maxLength"], length, "characters");

        let allowed: Vec<&str> = strings(&schema["enum"]).collect();
        if schema["enum"].is_array() && !allowed.contains(&text) {
            self.error(
                &format!("is `{text}`; it must be one of {}", allowed.join(", ")),
                suggest(text, &allowed),
            );
        }

        if let Some(form) = schema["format"]
            .as_str()
            .and_then(|format| settings::violation(format, text))
        {
            let is_safe = is_safe_to_print(&text.replace(['/', ':'], ""));
            let found = if is_safe {
                format!("is `{text}`, which ")
            } else {
                String::new()
            };
            self.error(&format!("{found}is not {form}"), None);
        }

        if let Some(pattern) = schema["pattern"].as_str()
            && Regex::new(pattern).is_ok_and(|regex| !regex.is_match(text))
        {
            let found = if is_safe_to_print(text) {
                format!("is `{text}`, which ")
            } else {
                String::new()
            };
            // Words are more helpful than the pattern.
            match schema["description"].as_str() {
                Some(words) => self.error(&format!("{found}is not valid"), Some(format!("correct it. {words}"))),
                None => self.error(&format!("{found}does not match `{pattern}`"), None),
            }
        }
    }

    fn range(&mut self, schema: &Value, number: &Number) {
        let Some(number) = number.as_f64() else { return };
        if let Some(min) = schema["minimum"].as_f64().filter(|min| number < *min) {
            self.error(&format!("is {number}, less than {min}"), None);
        }
        if let Some(max) = schema["maximum"].as_f64().filter(|max| number > *max) {
            self.error(&format!("is {number}, more than {max}"), None);
        }
    }

    fn count(&mut self, limit: &Value, count: usize, noun: &str) {
        if let Some(max) = limit.as_u64().filter(|max| count as u64 > *max) {
            self.error(&format!("has {count} {noun}, more than {max}"), None);
        }
    }

    fn cel_rules(&mut self, schema: &Value, object: &Value) {
        for rule in schema["x-kubernetes-validations"].as_array().into_iter().flatten() {
            if let Some(rule) = rule["rule"].as_str().and_then(rules::find)
                && !(rule.holds)(object)
            {
                self.report(
                    Severity::Error,
                    format!("{}: {}", display_path(&self.path), rule.message),
                    None,
                );
            }
        }
    }

    pub(crate) fn wrong_type(&mut self, expected: &str, found: &Value) {
        let found = match found {
            Value::Null => "empty",
            Value::Bool(_) => "true or false",
            Value::Number(_) => "a number",
            Value::String(_) => "a string",
            Value::Array(_) => "a list",
            Value::Object(_) => "an object",
        };
        // The callers of a structural schema have a better hint: the field's description.
        let hint = if self.is_structural() {
            None
        } else {
            Some(format!("write {expected}"))
        };
        self.error(&format!("must be {expected}, but is {found}"), hint);
    }

    pub(crate) fn resolve(&self, schema: &'a Value) -> Type<'a> {
        match self.dialect {
            Dialect::Builtin(schemas) => schemas.resolve(schema),
            Dialect::Structural | Dialect::GatewayApi => Type::inline(schema),
        }
    }

    fn is_structural(&self) -> bool {
        matches!(self.dialect, Dialect::Structural)
    }

    pub(crate) fn within(&mut self, field: &str, validate: impl FnOnce(&mut Self)) {
        self.path.push(Step::Field(field.to_owned()));
        validate(self);
        self.path.pop();
    }

    /// Reports an error about the current field; `predicate` follows the field's path.
    pub(crate) fn error(&mut self, predicate: &str, hint: Option<String>) {
        self.report(
            Severity::Error,
            format!("{} {predicate}", display_path(&self.path)),
            hint,
        );
    }

    pub(crate) fn report(&mut self, severity: Severity, message: String, hint: Option<String>) {
        self.violations.push(Violation {
            severity,
            path: self.path.clone(),
            message,
            hint,
        });
    }
}

// === impl Type ===

impl<'a> Type<'a> {
    pub(crate) fn inline(schema: &'a Value) -> Self {
        Self {
            name: "",
            schema,
            allowed: &[],
        }
    }

    pub(crate) fn field_names(self) -> impl Iterator<Item = &'a str> {
        self.schema["properties"]
            .as_object()
            .into_iter()
            .flat_map(Map::keys)
            .map(String::as_str)
    }

    pub(crate) fn has_field(self, name: &str) -> bool {
        self.schema["properties"].get(name).is_some()
    }
}

/// Returns the strings in a keyword's list, or none if the keyword is absent.
pub(crate) fn strings(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

pub(crate) fn describe_type(name: &str) -> &str {
    match name {
        "object" => "an object",
        "array" => "a list",
        "string" => "a string (put it in quotes if it looks like a number)",
        "integer" => "an integer",
        "number" => "a number",
        "boolean" => "true or false",
        other => other,
    }
}

/// Returns a hint with the known name closest to `name`.
pub(crate) fn suggest(name: &str, known: &[&str]) -> Option<String> {
    nearest(name, known).map(|suggestion| format!("write `{suggestion}`"))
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
    if path_text.is_empty() {
        "the manifest".to_owned()
    } else {
        path_text
    }
}

/// Returns true if `text` is safe to show in a message, like a number, a unit or a name. Text with other characters
/// could be a URL with a password or a query.
fn is_safe_to_print(text: &str) -> bool {
    text.chars()
        .all(|c| c.is_alphanumeric() || matches!(c, '.' | '-' | '+' | ' '))
}

/// Returns the known name closest to `name`, if one is close enough to suggest.
pub fn nearest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let lower = name.to_lowercase();
    known
        .iter()
        .filter_map(|known| Some((typo_distance(&lower, known)?, *known)))
        .min()
        .map(|(_, known)| known)
}

/// Returns the number of edits between a lower-case name and `known`, if a typo explains that many.
fn typo_distance(name: &str, known: &str) -> Option<usize> {
    let limit = (known.len() / 3).max(2).min(known.len().saturating_sub(1));
    let known = known.to_lowercase();
    // The distance is expensive, and never below the difference of the lengths.
    if name.chars().count().abs_diff(known.chars().count()) > limit {
        return None;
    }

    Some(strsim::damerau_levenshtein(name, &known)).filter(|distance| *distance <= limit)
}
