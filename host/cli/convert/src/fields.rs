//! Writes options as the fields of a RoutePolicy. The table of the `haptic.rs/` annotations has their names and forms.

use std::collections::BTreeMap;

use haptic_util::json::{items, text};
use regex::Regex;
use route_options::{Form, Key, field_name};
use serde::Deserialize;
use serde_json::{Value, json};

/// The rows by the name of their option, each with the name of its key.
pub(crate) struct FieldTable(BTreeMap<String, (String, Key)>);

const TIME_UNITS: [(u64, &str); 5] = [
    (86_400_000, "d"),
    (3_600_000, "h"),
    (60_000, "m"),
    (1000, "s"),
    (1, "ms"),
];
const SIZE_UNITS: [(u64, &str); 3] = [(1 << 30, "Gi"), (1 << 20, "Mi"), (1 << 10, "Ki")];

impl FieldTable {
    pub(crate) fn new(settings: &Value) -> Result<Self, serde_json::Error> {
        let rows: Option<BTreeMap<String, Key>> =
            Deserialize::deserialize(&settings["annotation_vocabularies"]["haptic"]["keys"])?;
        let by_option = |(key, row): (String, Key)| (row.option.clone().unwrap_or(key.clone()), (key, row));
        Ok(Self(rows.into_iter().flatten().map(by_option).collect()))
    }

    /// Returns the name and the value of an option's field, or `None` if no field can hold the value.
    pub(crate) fn field(&self, option: &str, value: &Value, namespace: &str) -> Option<(String, Value)> {
        let (key, row) = self.0.get(option)?;
        Some((field_name(key), write(row, value, namespace)?))
    }

    /// Returns the option that a field sets.
    pub(crate) fn option_for_field(&self, field: &str) -> Option<&str> {
        self.0
            .iter()
            .find(|(_, (key, _))| field_name(key) == field)
            .map(|(option, _)| option.as_str())
    }

    /// Returns whether a route may admit more clients without the option.
    pub(crate) fn controls_access(&self, option: &str) -> bool {
        self.0.get(option).is_some_and(|(_, row)| row.access)
    }
}

/// Returns the value of the field for a row, or `None` if the field cannot hold it.
fn write(row: &Key, value: &Value, namespace: &str) -> Option<Value> {
    if let Some(choices) = &row.values {
        let (word, _) = choices.iter().find(|(_, meaning)| *meaning == value)?;
        return Some(if value.is_string() { json!(word) } else { value.clone() });
    }
    let local = || local_name(value, namespace);
    if let Some(pattern) = &row.pattern {
        return Regex::new(&format!("^(?:{pattern})$"))
            .ok()?
            .is_match(local())
            .then(|| json!(local()));
    }
    let is_in_range = |number| (row.min..=row.max.unwrap_or(u64::MAX)).contains(&number);
    if value.as_u64().is_some_and(|number| !is_in_range(number)) || *value == json!([]) {
        return None;
    }
    let each = |write: &dyn Fn(&Value) -> Option<Value>| items(value).iter().map(write).collect::<Option<Value>>();
    let pairs = |first: &str, second: &str| each(&|pair| Some(json!({ first: pair[0], second: pair[1] })));
    match row.form.native().unwrap_or(Form::Text) {
        Form::Duration => Some(json!(duration(value.as_u64()?))),
        Form::Size => Some(with_unit(value.as_u64()?, &SIZE_UNITS).map_or(value.clone(), Value::from)),
        Form::Secret | Form::Service | Form::ConfigMap => Some(json!(local())),
        Form::ConfigMaps => {
            let names: Vec<_> = items(value).iter().map(|name| local_name(name, namespace)).collect();
            Some(json!(names.join(", ")))
        }
        Form::Headers => pairs("name", "value"),
        Form::ClaimHeaders => pairs("name", "claim"),
        Form::Replacements => pairs("pattern", "replacement"),
        Form::Rates => each(&|pair| Some(json!(rate(pair[0].as_u64()?, pair[1].as_u64()?, pair[2].as_u64()? + 1)))),
        Form::Claims => each(&|claim| Some(json!(required_claim(text(&claim[0]), &claim[1])))),
        Form::Plugins => each(&|plugin| {
            let set = plugin.as_object()?.iter().filter(|(_, value)| !value.is_null());
            Some(set.map(|(field, value)| (field.clone(), value.clone())).collect())
        }),
        Form::Boolean
        | Form::Integer
        | Form::Name
        | Form::Names
        | Form::Networks
        | Form::Statuses
        | Form::Hosts
        | Form::Origins
        | Form::Text
        | Form::Lines
        | Form::Body
        | Form::Template
        | Form::Url
        | Form::Location
        | Form::Regex
        | Form::Conditions
        | Form::Texts
        | Form::Scopes
        | Form::Algorithms
        | Form::Lifetimes
        | Form::IdentityHeader => Some(value.clone()),
    }
}

/// Returns a reference without its namespace, unless that is another one.
fn local_name<'a>(reference: &'a Value, namespace: &str) -> &'a str {
    let name = text(reference);
    name.strip_prefix(&format!("{namespace}/")).unwrap_or(name)
}

fn duration(milliseconds: u64) -> String {
    with_unit(milliseconds, &TIME_UNITS).unwrap_or("0s".to_owned())
}

fn with_unit(number: u64, units: &[(u64, &str)]) -> Option<String> {
    let (factor, unit) = units
        .iter()
        .find(|(factor, _)| number > 0 && number.is_multiple_of(*factor))?;
    Some(format!("{}{unit}", number / factor))
}

fn rate(count: u64, period: u64, burst: u64) -> String {
    let rate = format!("{count}/{}", duration(period));
    if burst == count {
        rate
    } else {
        format!("{rate} burst {burst}")
    }
}

fn required_claim(name: &str, values: &Value) -> String {
    let quoted = |value: &Value| match text(value) {
        plain if plain.contains([',', '(', ')']) || plain != plain.trim() => format!("\"{plain}\""),
        plain => plain.to_owned(),
    };
    match values {
        Value::Null => name.to_owned(),
        Value::Array(all) => format!("{name} in ({})", all.iter().map(quoted).collect::<Vec<_>>().join(", ")),
        one => format!("{name}={}", quoted(one)),
    }
}
