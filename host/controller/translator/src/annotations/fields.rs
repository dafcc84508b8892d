//! Finds the key of the native table for each field of a RoutePolicy, and checks the field's type. The value stays as
//! it is, and the form of the key validates it.

use std::sync::Arc;

use crate::translation::{Finding, Result, Translation, to_text};
use route_options::{Form, Key, OptionName, field_name, key_name};
use serde_json::Value;

use super::{
    forms::words,
    invalid,
    table::{Vocabularies, native_key, native_names, vocabularies},
};
use crate::options::OptionMap;

pub(crate) const PREFIX: &str = "haptic.rs/";
pub(super) const FIX_FIELD: &str = "fix or remove the field; `kubectl explain routepolicy.spec` describes it";

#[derive(Default)]
pub(crate) struct ConvertedFields {
    /// The values of the fields, by the keys of their annotations.
    pub(crate) annotations: OptionMap,
    pub(crate) tables: Arc<Vocabularies>,
    /// Whether a field is unknown, or a restriction, limit, edit or protocol has the wrong type.
    pub(crate) is_closed: bool,
}

/// Returns the path of the field for an option, such as `spec.allowList`.
pub(crate) fn option_path(option: &str) -> String {
    format!("spec.{}", field_name(option.trim_start_matches(PREFIX)))
}

/// Returns the key of an option's native annotation, such as `haptic.rs/allow-list`.
pub(crate) fn annotation_key(option: OptionName) -> String {
    [PREFIX, option.key_name()].concat()
}

/// Returns whether an annotation has the same value as a field.
pub(crate) fn is_same(annotation: &Value, field: &Value) -> bool {
    let text = to_text(annotation);
    text == to_text(field) || Value::from(words(&text)) == *field
}

/// Returns one list with the items of two values. Each is a list, or a text with separators.
pub(crate) fn concatenate(earlier: &Value, later: &Value) -> Value {
    let items = |value: &Value| match value {
        Value::Array(items) => items.clone(),
        text => words(&to_text(text)).into_iter().map(Value::from).collect(),
    };
    [items(earlier), items(later)].concat().into()
}

/// Reports and skips each field that is unknown or has the wrong type.
pub(crate) fn convert(translation: &mut Translation, fields: &OptionMap) -> Result<ConvertedFields> {
    let tables = vocabularies(translation)?;
    let mut converted = ConvertedFields {
        tables: Arc::clone(&tables),
        ..ConvertedFields::default()
    };

    for (field, value) in fields {
        let name = key_name(field);
        let path = format!("spec.{field}");
        let Some(key) = native_key(&tables, &name).filter(|_| option_path(&name) == path) else {
            report_unknown(translation, &tables, path)?;
            converted.is_closed = true;
            continue;
        };

        match check_type(key, value) {
            Ok(()) => converted
                .annotations
                .extend([(format!("{PREFIX}{name}"), value.clone())]),
            // An empty restriction is more likely a failed substitution than a wish for none.
            Err(_) if value.is_null() && !key.access => {}
            Err(expected) => {
                translation.warn(&Finding::invalid(format!("{path} must be {expected}"), FIX_FIELD).at(path));
                converted.is_closed |=
                    key.access || invalid::is_limit(&name) || invalid::is_edit(&name) || invalid::is_essential(&name);
                if invalid::counts_as_true(&name, &to_text(value)) {
                    converted.annotations.insert(format!("{PREFIX}{name}"), true.into());
                }
            }
        }
    }
    Ok(converted)
}

fn report_unknown(translation: &mut Translation, tables: &Vocabularies, path: String) -> Result<()> {
    let mut known: Vec<_> = native_names(tables).map(option_path).collect();
    known.push("spec.targetRefs".to_owned());

    let meant = translation.closest_name(&path, &known)?;
    let guess = meant.map_or_default(|meant| format!("; did you mean {meant}?"));
    translation.warn(&Finding::invalid(format!("unknown field {path}{guess}"), FIX_FIELD).at(path));
    Ok(())
}

/// Fails with the type that the field must have.
fn check_type(key: &Key, value: &Value) -> std::result::Result<(), &'static str> {
    let are_all = |test: fn(&str) -> bool| {
        key.values
            .as_ref()
            .is_some_and(|values| values.keys().all(|text| test(text)))
    };
    let form = match key.form.native() {
        _ if are_all(|text| text == "true" || text == "false") => Form::Boolean,
        _ if are_all(|text| text.parse::<u64>().is_ok()) => Form::Integer,
        form => form.unwrap_or(Form::Text),
    };

    let (has_type, expected) = match form {
        Form::Boolean => (value.is_boolean(), "true or false"),
        Form::Integer => (value.is_i64(), "an integer"),
        Form::Size => (value.is_i64() || value.is_string(), "an integer or a string"),
        _ if form.is_list() => (value.is_array(), "a list"),
        _ => (value.is_string(), "a string"),
    };
    if has_type { Ok(()) } else { Err(expected) }
}
