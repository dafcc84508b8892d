//! The filter implementations. Recursion is safe because the JSON parser limits values to a depth of 128.

use common::cut;
use haptic_plugin_sdk::{Arguments, FilterError};
use serde_json::Value;

use crate::Pick;

/// The maximum number of values that one call returns.
const MAX_PICKED: usize = 10_000;

pub(crate) fn json_pointer(_: &Pick, value: Value, arguments: Arguments) -> Result<Value, FilterError> {
    let [pointer, default] = arguments.bind(["pointer", "default"])?;
    let pointer = text("pointer", "e.g. `/spec/rules/0`", pointer.as_ref())?;
    if !pointer.is_empty() && !pointer.starts_with('/') {
        return Err(FilterError::refused(format!(
            "`pointer` must be empty or begin with `/`, as in `/{}`",
            cut(pointer)
        )));
    }
    if pointer.split('~').skip(1).any(|rest| !rest.starts_with(['0', '1'])) {
        return Err(FilterError::refused(
            "`pointer` contains a `~` that is not part of `~0` (for `~`) or `~1` (for `/`)",
        ));
    }
    Ok(value.pointer(pointer).cloned().or(default).unwrap_or(Value::Null))
}

pub(crate) fn pick(filters: &Pick, value: Value, arguments: Arguments) -> Result<Value, FilterError> {
    let [query] = arguments.bind(["query"])?;
    select(filters, &value, query.as_ref(), |picked| {
        if picked.len() > MAX_PICKED {
            let count = picked.len();
            return Err(FilterError::refused(format!(
                "`query` selects {count} values, which exceeds the limit of {MAX_PICKED}"
            )));
        }
        Ok(picked.into_iter().cloned().collect())
    })
}

pub(crate) fn pick_one(filters: &Pick, value: Value, arguments: Arguments) -> Result<Value, FilterError> {
    let [query, default] = arguments.bind(["query", "default"])?;
    select(filters, &value, query.as_ref(), |picked| match picked.as_slice() {
        [] => Ok(default.unwrap_or(Value::Null)),
        [one] => Ok((*one).clone()),
        several => {
            let count = several.len();
            Err(FilterError::refused(format!(
                "`query` selects {count} values; narrow it, or use `pick` to get all of them"
            )))
        }
    })
}

pub(crate) fn json_merge_patch(_: &Pick, value: Value, arguments: Arguments) -> Result<Value, FilterError> {
    let [patch] = arguments.bind(["patch"])?;
    let patch = patch.ok_or_else(|| FilterError::refused("missing argument `patch`"))?;
    Ok(merged(value, patch))
}

fn merged(value: Value, patch: Value) -> Value {
    let Value::Object(patch) = patch else { return patch };
    let mut merged_fields = if let Value::Object(fields) = value {
        fields
    } else {
        serde_json::Map::new()
    };
    for (name, change) in patch {
        if change.is_null() {
            merged_fields.shift_remove(&name);
        } else {
            let old = merged_fields.get_mut(&name).map_or(Value::Null, Value::take);
            merged_fields.insert(name, merged(old, change));
        }
    }
    Value::Object(merged_fields)
}

fn select(
    filters: &Pick,
    value: &Value,
    query: Option<&Value>,
    to_result: impl FnOnce(Vec<&Value>) -> Result<Value, FilterError>,
) -> Result<Value, FilterError> {
    let query = text("query", "e.g. `$.spec.rules[*].host`", query)?;
    let mut queries = filters.queries.borrow_mut();
    to_result(queries.parsed(query)?.query(value).all())
}

fn text<'a>(name: &str, example: &str, value: Option<&'a Value>) -> Result<&'a str, FilterError> {
    match value {
        Some(Value::String(text)) => Ok(text),
        Some(_) => Err(FilterError::refused(format!("`{name}` must be a string, {example}"))),
        None => Err(FilterError::refused(format!("missing argument `{name}`, {example}"))),
    }
}
