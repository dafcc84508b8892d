//! Filters that sort, index and choose among values.

use std::{cmp::Ordering, collections::BTreeMap};

use minijinja::{
    Error, State, Value,
    value::{Rest, ValueKind},
};

use super::invalid;
use crate::sink::quoted;

/// One argument of `sort_by`.
struct Criterion<'a> {
    path: &'a str,
    measure: Measure,
    descending: bool,
}

/// The property of a value that a criterion compares.
#[derive(Clone, Copy)]
enum Measure {
    Value,
    Length,
    Exists,
}

/// Returns the items of a list, and charges fuel for each. A string or a map is not a list.
pub(crate) fn items(state: &State, list: &Value, filter: &str) -> Result<Vec<Value>, Error> {
    if !matches!(list.kind(), ValueKind::Seq | ValueKind::Iterable) {
        return Err(invalid(format!("`{filter}` expects a list, not {}", list.kind())));
    }
    list.try_iter()?
        .checked()
        .map(|item| state.consume_fuel(1).and(item))
        .collect()
}

pub(super) fn coalesce(values: Rest<Value>) -> Value {
    values
        .iter()
        .find(|value| is_present(value))
        .cloned()
        .unwrap_or_else(|| Value::from(()))
}

pub(crate) fn select_keys(state: &State, map: &Value, names: &Value) -> Result<Value, Error> {
    if map.kind() != ValueKind::Map {
        return Err(invalid(format!("`select_keys` expects a map, not {}", map.kind())));
    }
    let entry = |name: Value| {
        map.get_item(&name)
            .ok()
            .filter(|value| !value.is_undefined())
            .map(|value| (name, value))
    };
    Ok(Value::from_pairs(
        items(state, names, "select_keys")?.into_iter().filter_map(entry),
    ))
}

pub(super) fn index_by(state: &State, list: &Value, path: &str) -> Result<Value, Error> {
    let mut index = BTreeMap::new();
    for item in items(state, list, "index_by")? {
        if let Some(key) = at_path(&item, path) {
            index.entry(key).or_insert(item);
        }
    }
    Ok(Value::from_pairs(index))
}

pub(super) fn sort_by(state: &State, list: &Value, criteria: Rest<String>) -> Result<Value, Error> {
    let criteria = criteria
        .iter()
        .map(|text| Criterion::parse(text))
        .collect::<Result<Vec<_>, _>>()?;
    if criteria.is_empty() {
        return Err(invalid("`sort_by` needs at least one criterion"));
    }
    let items = items(state, list, "sort_by")?;
    let comparisons = items.len() as u64 * u64::from(items.len().max(2).ilog2());
    state.consume_fuel(comparisons * criteria.len() as u64)?;
    let keys = |item: &Value| {
        criteria
            .iter()
            .map(|criterion| criterion.key(item))
            .collect::<Result<Vec<_>, _>>()
    };
    let mut keyed = items
        .into_iter()
        .map(|item| Ok((keys(&item)?, item)))
        .collect::<Result<Vec<_>, Error>>()?;
    keyed.sort_by(|(left, _), (right, _)| {
        let mut orders = criteria
            .iter()
            .zip(left.iter().zip(right))
            .map(|(by, (a, b))| by.compare(a.as_ref(), b.as_ref()));
        orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
    });
    Ok(keyed.into_iter().map(|(_, item)| item).collect())
}

fn is_present(value: &Value) -> bool {
    !value.is_undefined() && !value.is_none()
}

/// Returns the value at a dotted path, in which a number is a list index. The empty path is the item itself.
fn at_path(item: &Value, path: &str) -> Option<Value> {
    let step = |value: Value, name: &str| match name.parse() {
        Ok(index) if value.kind() == ValueKind::Seq => value.get_item_by_index(index).ok(),
        _ => value.get_attr(name).ok(),
    };
    path.split('.')
        .filter(|name| !name.is_empty())
        .try_fold(item.clone(), step)
        .filter(is_present)
}

// === impl Criterion ===

impl<'a> Criterion<'a> {
    fn parse(text: &'a str) -> Result<Self, Error> {
        let mut parts = text.split(':');
        let path = parts.next().unwrap_or_default();
        let mut criterion = Self {
            path,
            measure: Measure::Value,
            descending: false,
        };
        let malformed = || {
            invalid(format!(
                "{} is not a sort criterion: write a path such as `spec.priority`, optionally followed by `:length`, \
                 `:exists` or `:desc`",
                quoted(text)
            ))
        };
        // JSONPath would otherwise be read as a field that no item has.
        if path.contains(['$', '[', '|', ' ']) {
            return Err(malformed());
        }
        for modifier in parts {
            match modifier {
                "desc" => criterion.descending = true,
                "length" => criterion.measure = Measure::Length,
                "exists" => criterion.measure = Measure::Exists,
                _ => return Err(malformed()),
            }
        }
        Ok(criterion)
    }

    fn key(&self, item: &Value) -> Result<Option<Value>, Error> {
        let value = at_path(item, self.path);
        let key = match self.measure {
            Measure::Value => value,
            Measure::Length => value.and_then(|value| value.len()).map(Value::from),
            Measure::Exists => Some(Value::from(value.is_some())),
        };
        // Comparing nested values would take time that no fuel pays for.
        match key.as_ref().map(Value::kind) {
            None | Some(ValueKind::Bool | ValueKind::Number | ValueKind::String) => Ok(key),
            Some(kind) => Err(invalid(format!(
                "cannot sort by {}, which is a {kind}",
                quoted(self.path)
            ))),
        }
    }

    fn compare(&self, left: Option<&Value>, right: Option<&Value>) -> Ordering {
        match (left, right) {
            (Some(left), Some(right)) if self.descending => right.cmp(left),
            (Some(left), Some(right)) => left.cmp(right),
            _ => left.is_none().cmp(&right.is_none()),
        }
    }
}
