//! Converts the parts of a route or element that the rules read, and no others, into the interpreter's values.

use std::collections::{BTreeSet, HashMap};

use cel::common::{
    types::{CelBool, CelDouble, CelInt, CelList, CelMap, CelMapKey, CelString},
    value::Val,
};
use serde_json::Value;

use crate::{
    types::{Field, IF_SET_PREFIX, Type},
    unknown,
};

static OMITTED: Value = Value::Null;

/// A type whose objects have one field for each key that an expression reads.
#[derive(Clone, Copy)]
pub(crate) struct Projection<'a>(pub(crate) &'a Type);

/// Returns the type for a [`Projection`] to `keys`.
pub(crate) fn project(complete: &Type, keys: &BTreeSet<String>) -> Type {
    match complete {
        Type::List(item) => project(item, keys).list(),
        Type::Object(fields) => {
            let read = keys.iter().filter_map(|key| {
                let field = fields.iter().find(|field| field.name == field_name(key))?;
                Some(Field::new(key.clone(), project(&field.value, keys)))
            });
            Type::Object(read.collect())
        }
        other => other.clone(),
    }
}

fn field_name(key: &str) -> &str {
    key.trim_start_matches(IF_SET_PREFIX)
}

impl<'a> Projection<'a> {
    /// Returns the fields of an object, or of the objects in a list.
    pub(crate) fn fields(self) -> impl Iterator<Item = (&'a str, Self)> {
        let item = match self.0 {
            Type::List(item) => item,
            other => other,
        };
        let fields: &[Field] = match item {
            Type::Object(fields) => fields,
            _ => &[],
        };
        fields.iter().map(|field| (field_name(&field.name), Self(&field.value)))
    }

    pub(crate) fn has(self, name: &str) -> bool {
        self.fields().any(|(field, _)| field == name)
    }

    /// Converts `json`, and gives an omitted part its empty value.
    pub(crate) fn convert(self, json: &'a Value) -> Box<dyn Val + 'a> {
        match (self.0, json) {
            (Type::Object(fields), _) => convert_object(fields, json),
            (Type::Map { value, .. }, _) => {
                let entries = json.as_object().into_iter().flatten();
                let entries = entries.map(|(name, json)| (CelMapKey::from(name.as_str()), Self(value).convert(json)));
                Box::new(CelMap::from(entries.collect::<HashMap<_, _>>()))
            }
            (Type::List(item), Value::Array(items)) => {
                let items = items.iter().map(|json| Self(item).convert(json));
                Box::new(CelList::from(items.collect::<Vec<_>>()))
            }
            (Type::List(_), Value::Null) => Box::new(CelList::from(Vec::new())),
            (Type::Boolean, Value::Null) => Box::new(CelBool::from(false)),
            (Type::Integer, Value::Null) => Box::new(CelInt::from(0)),
            (Type::Double, Value::Null | Value::Number(_)) => Box::new(CelDouble::from(json.as_f64().unwrap_or(0.0))),
            // A value of an unexpected type keeps that type, so that it cannot pass for an empty value.
            (_, Value::Bool(boolean)) => Box::new(CelBool::from(*boolean)),
            (_, Value::Number(number)) => Box::new(CelInt::from(number.as_i64().unwrap_or(i64::MAX))),
            (_, Value::String(text)) => Box::new(CelString::from(text.as_str())),
            (_, Value::Null) => Box::new(CelString::from("")),
            (_, Value::Array(_) | Value::Object(_)) => Box::new(CelString::from(json.to_string())),
        }
    }
}

fn convert_object<'a>(fields: &'a [Field], json: &'a Value) -> Box<dyn Val + 'a> {
    let mut entries = HashMap::with_capacity(fields.len());
    for field in fields {
        let json = json.get(field_name(&field.name)).unwrap_or(&OMITTED);
        if json == unknown::HIDDEN {
            continue;
        }
        if !json.is_null() || !field.name.starts_with(IF_SET_PREFIX) {
            entries.insert(CelMapKey::from(&*field.name), Projection(&field.value).convert(json));
        }
    }
    Box::new(CelMap::from(entries))
}
