//! Validates `extraContext` against the schemas that libraries declare in `extraContextSchema`.

use std::{net::IpAddr, sync::LazyLock};

use regex::Regex;
use serde_json::{Map, Value};

use crate::{
    decode::{FieldError, validate},
    validator::{display_path, nearest},
    yaml::Step,
};

/// The supported schema keywords. Any other is an error, because it would check nothing.
const KEYWORDS: &[&str] = &[
    "additionalProperties",
    "description",
    "enum",
    "format",
    "items",
    "maxItems",
    "maxLength",
    "maxProperties",
    "maximum",
    "minItems",
    "minLength",
    "minimum",
    "nullable",
    "pattern",
    "properties",
    "propertyNames",
    "required",
    "type",
    "x-kubernetes-int-or-string",
    "x-kubernetes-preserve-unknown-fields",
];
const TYPES: &[&str] = &["array", "boolean", "integer", "number", "object", "string"];
const DURATION: &str = "haproxy-duration";
const FORMATS: &[&str] = &[DURATION, "network"];

/// Validates each setting that has a schema. An error without a hint gets the setting's description.
pub fn check(schemas: &Map<String, Value>, settings: &Map<String, Value>) -> Vec<FieldError> {
    let mut errors = Vec::new();
    for (name, schema) in schemas {
        let Some(value) = settings.get(name) else { continue };
        for mut error in validate(schema, value, path(&["spec", "extraContext", name])) {
            let described = schema["description"]
                .as_str()
                .map(|text| format!("correct the setting. {text}"));
            error.hint = error.hint.or(described);
            if let Some((start, _)) = error
                .message
                .split_once("does not match `")
                .filter(|_| error.hint.is_some())
            {
                error.message = format!("{start}is not valid");
            }
            errors.push(error);
        }
    }
    errors
}

/// Rewrites each duration that HAProxy cannot read, such as `1m30s`, so that templates can print it.
pub fn normalize(schemas: &Map<String, Value>, settings: &mut Map<String, Value>) {
    for (name, value) in settings {
        schemas.get(name).inspect(|schema| normalize_value(schema, value));
    }
}

fn normalize_value(schema: &Value, value: &mut Value) {
    match value {
        Value::String(text) if schema["format"] == DURATION && violation(DURATION, text).is_some() => {
            values::milliseconds(text).inspect(|time| *text = format!("{time}ms"));
        }
        Value::Array(items) => items
            .iter_mut()
            .for_each(|item| normalize_value(&schema["items"], item)),
        Value::Object(fields) if !schema.is_null() => {
            for (name, field) in fields {
                normalize_value(
                    schema["properties"]
                        .get(name)
                        .unwrap_or(&schema["additionalProperties"]),
                    field,
                );
            }
        }
        _ => {}
    }
}

/// Reports the parts of a library's schemas that [`check`] cannot enforce.
pub fn check_schemas(schemas: &Map<String, Value>) -> Vec<FieldError> {
    let mut errors = Vec::new();
    for (name, schema) in schemas {
        check_schema(schema, &path(&["spec", "extraContextSchema", name]), &mut errors);
    }
    errors
}

fn check_schema(schema: &Value, at: &[Step], errors: &mut Vec<FieldError>) {
    let error = |path: Vec<Step>, problem: &str, hint| FieldError {
        message: format!("{} {problem}", display_path(&path)),
        path,
        hint,
    };
    let Some(keywords) = schema.as_object() else {
        return errors.push(error(at.to_vec(), "must be an object", None));
    };
    for (keyword, value) in keywords {
        let here = [at, &path(&[keyword])].concat();
        let one_of = |allowed: &[&str]| Some(format!("use one of {}", allowed.join(", ")));
        match (keyword.as_str(), value.as_str().unwrap_or_default()) {
            ("items" | "additionalProperties" | "propertyNames", _) => check_schema(value, &here, errors),
            ("properties", _) => {
                for (name, schema) in value.as_object().into_iter().flatten() {
                    check_schema(schema, &[&here[..], &path(&[name])].concat(), errors);
                }
            }
            ("type", name) if !TYPES.contains(&name) => errors.push(error(here, "is not a type", one_of(TYPES))),
            ("format", name) if !FORMATS.contains(&name) => {
                errors.push(error(here, "is not a format", one_of(FORMATS)));
            }
            ("pattern", pattern) if Regex::new(pattern).is_err() => {
                errors.push(error(here, "is not a valid regular expression", None));
            }
            (keyword, _) if !KEYWORDS.contains(&keyword) => {
                let hint = nearest(keyword, KEYWORDS).map(|near| format!("write `{near}`"));
                errors.push(error(
                    here,
                    "is not a supported keyword",
                    hint.or_else(|| one_of(KEYWORDS)),
                ));
            }
            _ => {}
        }
    }
}

/// Describes the expected value if `text` does not have this format.
pub(crate) fn violation(format: &str, text: &str) -> Option<&'static str> {
    static TIME: LazyLock<Regex> =
        LazyLock::new(|| Regex::new("^[0-9]{1,10}(?:us|ms|s|m|h|d)?$").expect("the pattern is valid"));
    match format {
        DURATION if !TIME.is_match(text) => Some("a duration such as 500ms, 30s or 1h30m"),
        "network" if !is_network(text) => Some("an IP address or a network such as 10.0.0.0/8"),
        _ => None,
    }
}

fn is_network(text: &str) -> bool {
    let (address, length) = text.split_once('/').unwrap_or((text, "0"));
    let Ok(address) = address.parse::<IpAddr>() else {
        return false;
    };
    let bits = if address.is_ipv4() { 32 } else { 128 };
    length
        .parse::<u8>()
        .is_ok_and(|parsed| parsed <= bits && parsed.to_string() == length)
}

fn path(fields: &[&str]) -> Vec<Step> {
    fields.iter().map(|field| Step::Field((*field).to_owned())).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use serde_json::json;

    use super::*;

    #[test]
    fn accepts_only_addresses_and_networks() {
        for good in ["10.0.0.1", "10.0.0.0/8", "0.0.0.0/0", "::/0", "2001:db8::/128"] {
            assert!(is_network(good), "{good}");
        }
        for bad in [
            "",
            "10.0.0/8",
            "10.0.0.0/33",
            "10.0.0.0/",
            "10.0.0.0/+8",
            "::/129",
            "localhost",
            "10.0.0.1 ",
        ] {
            assert!(!is_network(bad), "{bad}");
        }
    }

    #[test]
    fn rejects_schemas_that_would_check_nothing() {
        let schemas = json!({
            "a": { "type": "text" },
            "b": { "type": "array", "items": { "format": "email", "pattern": "(" } },
            "c": { "type": "object", "properties": { "d": { "maximun": 3 } } },
            "e": true,
        });
        let errors = check_schemas(schemas.as_object().unwrap());
        let paths: Vec<_> = errors.iter().map(|error| display_path(&error.path[2..])).collect();
        assert_eq!(
            paths,
            [
                "a.type",
                "b.items.format",
                "b.items.pattern",
                "c.properties.d.maximun",
                "e"
            ]
        );
        assert_eq!(errors[3].hint.as_deref(), Some("write `maximum`"));
    }
}
