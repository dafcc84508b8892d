//! Converts template values into the JSON of a status or a manifest.

use haptic_model::FindingCode;
use minijinja::{Error, Value, value::ValueKind};
use serde_json::{Map, Value as Json};

use crate::{failure::Cause, functions::excerpt};

/// The maximum nesting of a value.
const MAX_DEPTH: usize = 64;

/// Converts a map. Fields that are `none` become `null` at the top level and are omitted below it. `path` names the
/// value in errors.
pub(super) fn fields(value: &Value, path: &str) -> Result<Map<String, Json>, Error> {
    if value.kind() != ValueKind::Map {
        return Err(invalid(format!("{path} must be a map, not {}", value.kind())).into());
    }
    map(value, &mut path.to_owned(), 0)
}

pub(super) fn invalid(message: impl AsRef<str>) -> Cause {
    Cause::data(FindingCode::InvalidValue, excerpt(message.as_ref()))
}

fn map(value: &Value, path: &mut String, depth: usize) -> Result<Map<String, Json>, Error> {
    let mut fields = Map::new();
    let parent = path.len();
    for key in value.try_iter()? {
        let Some(name) = key.as_str() else {
            return Err(invalid(format!("{path} has a key that is not a string")).into());
        };
        path.push('.');
        path.push_str(name);
        let field = convert(&value.get_item(&key)?, path, depth + 1)?;
        path.truncate(parent);
        if depth == 0 || !field.is_null() {
            fields.insert(name.to_owned(), field);
        }
    }
    Ok(fields)
}

fn convert(value: &Value, path: &mut String, depth: usize) -> Result<Json, Error> {
    if depth > MAX_DEPTH {
        return Err(invalid(format!("{path} is nested more than {MAX_DEPTH} levels deep")).into());
    }
    match value.kind() {
        ValueKind::Map => map(value, path, depth).map(Json::Object),
        ValueKind::Seq | ValueKind::Iterable => {
            let mut items = Vec::new();
            let parent = path.len();
            for item in value.try_iter()? {
                path.push_str(&format!("[{}]", items.len()));
                items.push(convert(&item, path, depth + 1)?);
                path.truncate(parent);
            }
            Ok(Json::Array(items))
        }
        ValueKind::String => Ok(Json::from(value.as_str().unwrap_or_default())),
        ValueKind::None => Ok(Json::Null),
        ValueKind::Bool | ValueKind::Number => {
            serde_json::to_value(value).map_err(|error| invalid(format!("{path}: {error}")).into())
        }
        ValueKind::Undefined => Err(invalid(format!("{path} is undefined"))
            .hint("check the spelling, or omit the field with `| default(none)`")
            .into()),
        kind => Err(invalid(format!("{path} is a {kind}, which JSON cannot represent")).into()),
    }
}
