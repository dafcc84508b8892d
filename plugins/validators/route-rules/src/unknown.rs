//! Keeps a rule from passing because of a value that the view cannot know.
//!
//! An element lists its unknown fields. A rule is evaluated without those that concern it, so it has a result only if
//! that does not depend on them.

use haptic_plugin_sdk::haproxy::{Options, Unknown, UnknownPart};
use serde_json::{Map, Value, json};

use crate::{expression::Usage, types::IF_SET_PREFIX};

/// The key of an object's list of unknown fields. No field has this name.
const LIST: &str = "?";
/// The value of a field that the interpreter does not get. No word of haproxy.cfg has this character.
pub(crate) const HIDDEN: &str = "\0";

/// What a rule cannot read.
#[derive(Default)]
pub(crate) struct HiddenFields {
    /// The first cause.
    pub(crate) reason: Option<String>,
    /// Whether the rule tests if such a field is set, which has a result even without the field.
    pub(crate) is_tested: bool,
}

/// Marks a field as unknown for every rule that reads it.
pub(crate) fn mark(fields: &mut Map<String, Value>, field: &str, unknown: &Unknown) {
    push(fields, json!({ "field": field, "reason": unknown.to_string() }));
}

/// Marks a field with several options or lines as unknown for the rules that name the unknown one.
pub(crate) fn mark_setting(fields: &mut Map<String, Value>, field: &str, unknown: &Unknown) {
    match &unknown.part {
        UnknownPart::Address => {}
        UnknownPart::Setting(setting) => {
            let entry = json!({ "field": field, "reason": unknown.to_string(), "setting": setting });
            push(fields, entry);
        }
        _ => mark(fields, field, unknown),
    }
}

fn push(fields: &mut Map<String, Value>, entry: Value) {
    if let Value::Array(entries) = fields.entry(LIST).or_insert_with(|| json!([])) {
        entries.push(entry);
    }
}

pub(crate) fn has_any(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_any),
        Value::Object(fields) => fields.get(LIST).is_some_and(Value::is_array) || fields.values().any(has_any),
        _ => false,
    }
}

impl HiddenFields {
    /// Hides the unknown fields within `value` that concern an expression.
    pub(crate) fn hide(&mut self, value: &mut Value, usage: &Usage) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(|item| self.hide(item, usage)),
            Value::Object(fields) => {
                let entries = fields.get(LIST).and_then(Value::as_array).cloned();
                for entry in entries.iter().flatten() {
                    self.hide_field(fields, entry, usage);
                }
                fields.values_mut().for_each(|field| self.hide(field, usage));
            }
            _ => {}
        }
    }

    fn hide_field(&mut self, fields: &mut Map<String, Value>, entry: &Value, usage: &Usage) {
        let field = entry["field"].as_str().unwrap_or_default();
        let is_tested = usage.keys.contains(&format!("{IF_SET_PREFIX}{field}"));
        if !is_tested && !usage.keys.contains(field) {
            return;
        }
        if let Some(setting) = entry["setting"].as_str()
            && !is_about(usage, field, setting)
        {
            return;
        }

        fields.insert(field.to_owned(), HIDDEN.into());
        self.is_tested |= is_tested;
        if self.reason.is_none() {
            self.reason = entry["reason"].as_str().map(str::to_owned);
        }
    }
}

fn is_about(usage: &Usage, field: &str, setting: &str) -> bool {
    // A rule that names no option reads all of them.
    let reads_all = field == "options" && !usage.words.iter().any(|word| Options::is_known(word));
    reads_all || usage.words.contains(setting)
}
