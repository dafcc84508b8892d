//! A rule set is a component without code, whose custom section has rules in CEL. The built-in plugin `route-rules` runs
//! them, so a published set needs no compiler and gets each correction of that plugin.

use haptic_wasm_engine::sections;
use serde_json::{Map, Value};

use crate::report::printable;

/// The custom section with the config of [`INTERPRETER`], as YAML.
pub const SECTION: &str = "haptic.rules";
/// The name of the built-in plugin that runs a rule set.
pub const INTERPRETER: &str = "route-rules";

const MAX_RULES_BYTES: usize = 1 << 20;
const MAX_MESSAGE_BYTES: usize = 1024;

pub fn is_rule_set(module: &[u8]) -> bool {
    sections::find_custom(module, SECTION).is_some()
}

/// Returns the rules of a module, which has none unless it is a rule set.
pub fn read(module: &[u8]) -> Result<Option<Map<String, Value>>, String> {
    let Some(text) = sections::find_custom(module, SECTION) else {
        return Ok(None);
    };
    if text.len() > MAX_RULES_BYTES {
        return Err(format!("they exceed the limit of {MAX_RULES_BYTES} bytes"));
    }
    if sections::read(module).any(|section| section.as_custom().is_none()) {
        return Err("the module also has code, which would never run".to_owned());
    }

    haptic_util::yaml::decode(text)
        .map(Some)
        .map_err(|error| printable(&error.to_string(), MAX_MESSAGE_BYTES))
}

/// Applies the operator's config. Its variables and rules replace those of the same name, and the others are added.
pub(crate) fn with_config(mut rules: Map<String, Value>, config: &Value) -> Value {
    let Value::Object(config) = config else {
        // The interpreter rejects it.
        return config.clone();
    };

    for (field, value) in config {
        match (rules.get_mut(field), value) {
            (Some(Value::Array(entries)), Value::Array(changes)) => replace_by_name(entries, changes),
            _ => {
                rules.insert(field.clone(), value.clone());
            }
        }
    }
    Value::Object(rules)
}

fn replace_by_name(entries: &mut Vec<Value>, changes: &[Value]) {
    let published = entries.len();
    for change in changes {
        match entries[..published]
            .iter()
            .position(|entry| entry["name"] == change["name"])
        {
            Some(index) => entries[index] = change.clone(),
            None => entries.push(change.clone()),
        }
    }
}
