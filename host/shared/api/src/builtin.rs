//! Strict validation of Kubernetes' built-in kinds, for manifests that no API server has seen.
//!
//! Types and required fields come from the OpenAPI schemas of `k8s-openapi`. Those schemas have no enums and no rules
//! between fields, so `rules` adds them. An unknown field is an error if it looks misspelt or misplaced. Any other
//! unknown field may belong to a newer Kubernetes version and is a warning.

mod gateway;
pub(crate) mod rules;
pub(crate) mod schemas;

use base64::{
    Engine as _, alphabet,
    engine::{GeneralPurpose, GeneralPurposeConfig},
};
use haptic_model::Severity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::Deserialize as _;
use serde_json::{Map, Number, Value};

pub use crate::validator::Violation;
use crate::{
    validator::{Dialect, SchemaValidator, Type, describe_type, display_path, nearest, suggest},
    yaml::Step,
};

/// Validates an object of a built-in kind. For any other kind, validates only `metadata`, and for Gateway API also
/// the names of the fields.
pub fn validate(object: &Value) -> Vec<Violation> {
    let api_version = object["apiVersion"].as_str().unwrap_or_default();
    let kind = object["kind"].as_str().unwrap_or_default();
    if let Some(schemas) = schemas::for_kind(api_version, kind) {
        let mut validator = SchemaValidator::new(Dialect::Builtin(schemas), Vec::new());
        validator.value(schemas.root(), object);
        return validator.violations;
    }

    let metadata = schemas::for_metadata();
    let mut validator = SchemaValidator::new(Dialect::Builtin(metadata), Vec::new());
    let is_gateway_api = api_version.starts_with(gateway::GROUP_PREFIX);
    let intended = if is_gateway_api {
        gateway::misspelt_kind(kind)
    } else {
        schemas::misspelt_kind(api_version, kind)
    };
    if let Some(intended) = intended {
        let predicate = format!("is `{kind}`, which {api_version} does not have");
        validator.within("kind", |validator| {
            validator.reject(&predicate, &format!("write `{intended}`"));
        });
    }
    validator.within("metadata", |validator| {
        validator.value(metadata.root(), &object["metadata"]);
    });

    if is_gateway_api && let Some(schema) = gateway::for_kind(kind) {
        validator.dialect = Dialect::GatewayApi;
        validator.value(Type::inline(schema), object);
    }
    validator.violations
}

/// Decodes as Go does, which ignores unused bits in the last character.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true),
);

// === impl SchemaValidator ===

impl<'a> SchemaValidator<'a> {
    pub(crate) fn builtin_rules(&mut self, expected: Type<'a>, fields: &Map<String, Value>) {
        if self.is_in_status() {
            return;
        }

        for name in rules::required_fields(expected) {
            let allowed = rules::allowed_values(expected.name, name);
            if fields
                .get(name)
                .is_none_or(|value| value.is_null() || (value == "" && !allowed.is_empty()))
            {
                let hint = match allowed {
                    [] => format!("add `{name}`"),
                    _ => format!("set `{name}` to one of {}", allowed.join(", ")),
                };
                self.within(name, |validator| validator.error("is required", Some(hint)));
            }
        }

        if let Some([first, second]) = rules::alternatives(expected.name) {
            let is_set = |name: &str| {
                fields
                    .get(name)
                    .is_some_and(|value| !value.is_null() && value != "" && value != 0)
            };
            if is_set(first) == is_set(second) {
                self.reject(
                    &format!("must have either `{first}` or `{second}`"),
                    "set exactly one of the two",
                );
            }
        }
    }

    pub(crate) fn builtin_string(&mut self, expected: Type<'a>, text: &str) {
        let Type { schema, allowed, .. } = expected;
        if !allowed.is_empty() && !text.is_empty() && !allowed.contains(&text) {
            let hint = suggest(text, allowed).unwrap_or_else(|| "use one of these values".to_owned());
            self.reject(
                &format!(
                    "is `{}`, but must be one of {}",
                    text.escape_debug(),
                    allowed.join(", ")
                ),
                &hint,
            );
        }

        match schema["format"].as_str() {
            Some("byte") if BASE64.decode(text.replace(['\r', '\n'], "")).is_err() => {
                self.reject(
                    "is not valid base64",
                    "encode the value with `base64 -w0`; a Secret takes plain text in `stringData`",
                );
            }
            Some("date-time") if Time::deserialize(Value::from(text)).is_err() => {
                self.reject("is not an RFC 3339 time", "write it like 2026-01-31T12:00:00Z");
            }
            _ => {}
        }
    }

    pub(crate) fn builtin_integer(&mut self, schema: &Value, number: &Number) {
        let bits = if schema["format"] == "int32" { 32 } else { 64 };
        if !number
            .as_i64()
            .is_some_and(|number| bits == 64 || i32::try_from(number).is_ok())
        {
            self.reject(
                &format!("must be a {bits}-bit integer, but is {number}"),
                "correct the number",
            );
        }
    }

    pub(crate) fn builtin_wrong_type(&mut self, expected: &str, value: &Value) {
        match (expected, value) {
            ("integer", Value::String(text)) if text.parse::<i64>().is_ok() => self.quoted_integer(text),
            ("boolean", Value::String(text)) => self.quoted_boolean(text),
            ("string", Value::Bool(_) | Value::Number(_)) => {
                let found = if value.is_boolean() { "Boolean" } else { "number" };
                self.reject(
                    &format!("must be a string, but is an unquoted {found}"),
                    "put the value in quotes",
                );
            }
            ("string", _) => self.wrong_type("a string", value),
            ("integer", _) => self.wrong_type("a number", value),
            _ => self.wrong_type(describe_type(expected), value),
        }
    }

    fn quoted_integer(&mut self, text: &str) {
        if text.len() == 1 || !text.starts_with('0') {
            return self.reject(
                &format!("must be a number, but is the quoted string \"{text}\""),
                "remove the quotes",
            );
        }
        // kubectl reads YAML 1.1, where 0644 is an octal number. File modes are usually written that way.
        if !matches!(self.path.last(), Some(Step::Field(name)) if name == "mode" || name == "defaultMode") {
            self.reject(
                &format!("must be a number, but is `{text}`"),
                "write it without quotes and leading zeros",
            );
        }
    }

    fn quoted_boolean(&mut self, text: &str) {
        if text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false") {
            self.reject(
                &format!("must be true or false, but is the quoted string \"{text}\""),
                "remove the quotes",
            );
        } else {
            self.reject(
                "must be true or false, but is a string",
                "write `true` or `false`, without quotes",
            );
        }
    }

    pub(crate) fn builtin_unknown_field(&mut self, within: Type<'a>, name: &str, siblings: &Map<String, Value>) {
        // A similar field that is also set is not the intended one: Kubernetes added `clusterIPs` next to `clusterIP`.
        let unset: Vec<&str> = within
            .field_names()
            .filter(|known| !siblings.contains_key(*known))
            .collect();
        let correction = if let Some(replacement) = rules::replacement(within.name, name) {
            Some(format!("it was removed from this API version; use `{replacement}`"))
        } else if let Some(suggestion) = nearest(name, &unset).filter(|suggestion| is_typo(name, suggestion)) {
            Some(format!("did you mean `{suggestion}`?"))
        } else {
            self.misplaced(within, name)
                .or_else(|| rules::widened_by_unknown_field(within.name, siblings))
        };

        let parent = display_path(&self.path[..self.path.len() - 1]);
        let message = format!("unknown field `{}` in {parent}", name.escape_debug());
        if let Some(correction) = correction
            && !self.is_in_status()
        {
            return self.report(
                Severity::Error,
                format!("{message}: {correction}"),
                Some("correct the field".to_owned()),
            );
        }

        let (project, version) = match self.dialect {
            Dialect::GatewayApi => ("Gateway API", gateway::VERSION),
            Dialect::Builtin(_) | Dialect::Structural => ("Kubernetes", schemas::VERSION),
        };
        let hint = format!("remove it, unless it belongs to a {project} version after {version}");
        self.report(Severity::Warning, message, Some(hint));
    }

    /// Explains a field that exists one level above or below, which is what wrong indentation produces.
    fn misplaced(&self, within: Type<'a>, name: &str) -> Option<String> {
        if self.parents.last().is_some_and(|parent| parent.has_field(name)) {
            return Some("it belongs one level up; check the indentation".to_owned());
        }
        let mut children = within.schema["properties"]
            .as_object()?
            .iter()
            .filter(|(child, _)| *child != "status");
        let (child, _) =
            children.find(|&(_, schema)| self.resolve(schema.get("items").unwrap_or(schema)).has_field(name))?;
        Some(format!("it belongs in `{child}`; check the indentation"))
    }

    /// Controllers write the status, so it is only checked for types.
    fn is_in_status(&self) -> bool {
        self.path
            .iter()
            .any(|step| matches!(step, Step::Field(name) if name == "status"))
    }

    fn reject(&mut self, predicate: &str, hint: &str) {
        self.error(predicate, Some(hint.to_owned()));
    }
}

/// Tolerates fewer edits than a mere suggestion does: `schedulingGroup` is newer than `schedulingGates`, not a typo.
fn is_typo(written: &str, known: &str) -> bool {
    strsim::damerau_levenshtein(&written.to_lowercase(), &known.to_lowercase()) <= 3
}

#[cfg(test)]
mod tests;
