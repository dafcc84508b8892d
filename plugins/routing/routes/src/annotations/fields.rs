//! Converts the typed fields of a RoutePolicy to the equivalent native annotations.

use route_options::{Form, Key, field_name, key_name};
use serde_json::Value;
use translation::{Finding, Query, Result, Translation, parse};

use super::table::Table;
use crate::options::OptionMap;

pub(crate) const PREFIX: &str = "haptic.rs/";
pub(super) const FIX_FIELD: &str = "fix or remove the field; `kubectl explain routepolicy.spec` describes it";

#[derive(Default)]
pub(crate) struct ConvertedFields {
    pub(crate) annotations: OptionMap,
    /// The native table, with the rows of the annotations.
    pub(crate) tables: Vec<Table>,
    /// Whether a field that may restrict access is unknown or has the wrong type.
    pub(crate) is_closed: bool,
}

/// Returns the path of the field for an option, such as `spec.allowList`.
pub(crate) fn option_path(option: &str) -> String {
    format!("spec.{}", field_name(option.trim_start_matches(PREFIX)))
}

/// Reports and skips each field that the API server would have rejected.
pub(crate) fn convert(translation: &mut Translation, fields: &OptionMap) -> Result<ConvertedFields> {
    let names: Vec<String> = fields.keys().map(|field| key_name(field)).collect();
    let mut converted =
        ConvertedFields { tables: translation.get(Query::tables(&names))?, ..ConvertedFields::default() };
    translation.wait()?;
    converted.tables.retain(Table::is_native);
    for ((field, value), name) in fields.iter().zip(names) {
        let path = format!("spec.{field}");
        let Some(key) =
            converted.tables.iter().find_map(|table| table.keys.get(&name)).filter(|_| option_path(&name) == path)
        else {
            let known: Vec<String> =
                translation.get(Query::setting_keys("annotation_vocabularies").field(&["haptic", "keys"]))?;
            let known: Vec<_> =
                known.iter().map(|name| option_path(name)).chain(["spec.targetRefs".to_owned()]).collect();
            let meant = translation.value(Query::filter("closest_name", serde_json::json!([path, known])));
            let guess = meant.as_str().map(|meant| format!("; did you mean {meant}?")).unwrap_or_default();
            translation.warn(&Finding::invalid(format!("unknown field {path}{guess}"), FIX_FIELD));
            converted.is_closed = true;
            continue;
        };
        match value_to_text(key, value) {
            Ok(text) => converted.annotations.extend([(format!("{PREFIX}{name}"), text.into())]),
            // An empty restriction is more likely a failed substitution than a wish for none.
            Err(_) if value.is_null() && !key.access => {}
            Err(expected) => {
                translation.warn(&Finding::invalid(format!("{path} must be {expected}"), FIX_FIELD));
                converted.is_closed |= key.access;
            }
        }
    }
    Ok(converted)
}

/// Returns the annotation's text, or the type that the field must have.
fn value_to_text(key: &Key, value: &Value) -> std::result::Result<String, &'static str> {
    let are_all =
        |test: fn(&str) -> bool| key.values.as_ref().is_some_and(|values| values.keys().all(|text| test(text)));
    let form = match key.form.native() {
        _ if are_all(|text| text == "true" || text == "false") => Form::Boolean,
        _ if are_all(|text| text.parse::<u64>().is_ok()) => Form::Integer,
        form => form.unwrap_or(Form::Text),
    };
    match form {
        Form::Boolean => value.as_bool().map(|flag| flag.to_string()).ok_or("true or false"),
        Form::Integer => value.as_i64().map(|number| number.to_string()).ok_or("an integer"),
        Form::Size if value.is_i64() => Ok(value.to_string()),
        Form::Statuses => {
            joined(value, ",", |status| status.as_i64().map(|code| code.to_string())).ok_or("a list of integers")
        }
        Form::Names
        | Form::Networks
        | Form::Hosts
        | Form::Origins
        | Form::Conditions
        | Form::Rates
        | Form::Texts
        | Form::Scopes
        | Form::Algorithms => {
            // An item of a list is one value, whatever spaces it has.
            let quoted = |text: &str| {
                if form == Form::Texts && text.trim().contains(' ') {
                    format!("\"{}\"", text.trim())
                } else {
                    text.to_owned()
                }
            };
            let item = |item: &Value| item.as_str().filter(|text| !text.trim().is_empty()).map(quoted);
            joined(value, ",", item).ok_or("a list of strings with one value each")
        }
        Form::Claims => parse::<Vec<String>>(value).map(|_| value.to_string()).map_err(|_| "a list of strings"),
        Form::Headers => joined(value, "\n", |header| pair(header, ["name", "value"], ":"))
            .ok_or("a list of objects with a name and a value of one line"),
        Form::ClaimHeaders => joined(value, "\n", |header| pair(header, ["name", "claim"], ":"))
            .ok_or("a list of objects with a name and a claim"),
        Form::Plugins => value.is_array().then(|| value.to_string()).ok_or("a list of objects with a name"),
        Form::Replacements => joined(value, "\n", |item| pair(item, ["pattern", "replacement"], " "))
            .ok_or("a list of objects with a pattern and a replacement, both without spaces"),
        Form::Size
        | Form::Duration
        | Form::Name
        | Form::Text
        | Form::Lines
        | Form::Body
        | Form::Template
        | Form::Url
        | Form::Location
        | Form::Regex
        | Form::IdentityHeader
        | Form::Secret
        | Form::ConfigMap
        | Form::Service => value.as_str().map(str::to_owned).ok_or("a string"),
    }
}

/// Returns `None` if an item is invalid, or would be read as several.
fn joined(list: &Value, separator: &str, item_to_text: impl Fn(&Value) -> Option<String>) -> Option<String> {
    let texts = list.as_array()?.iter().map(|item| item_to_text(item).filter(|text| !text.contains(separator)));
    Some(texts.collect::<Option<Vec<_>>>()?.join(separator))
}

/// Trims both texts, because a block scalar of YAML ends with a line break.
fn pair(item: &Value, fields: [&str; 2], separator: &str) -> Option<String> {
    let [first, second] = fields.map(|field| parse::<String>(&item[field]).ok().map(|text| text.trim().to_owned()));
    let first =
        first.filter(|text| !text.contains(separator) && item.as_object().is_some_and(|fields| fields.len() == 2))?;
    Some([first, second?].join(separator))
}
