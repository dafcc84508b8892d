//! Merges the layers of a status.

use serde_json::Value;

use crate::declared::{Fields, is_subset};

pub(super) const CONDITIONS: &str = "conditions";

/// Lays `layer` over `base`. Maps merge recursively, conditions by type, and lists of entries with conditions by the
/// identity of their entries. Other values are replaced.
pub(super) fn overlay(base: &mut Fields, layer: &Fields) {
    for (name, value) in layer {
        let slot = base.entry(name.clone()).or_insert(Value::Null);
        match value {
            Value::Object(fields) => {
                let mut merged = if let Value::Object(known) = slot.take() {
                    known
                } else {
                    Fields::new()
                };
                overlay(&mut merged, fields);
                *slot = Value::Object(merged);
            }
            Value::Array(items) => {
                let known = if let Value::Array(known) = slot.take() {
                    known
                } else {
                    Vec::new()
                };
                *slot = Value::Array(overlay_list(name, known, items));
            }
            _ => *slot = value.clone(),
        }
    }
}

fn overlay_list(name: &str, mut list: Vec<Value>, layer: &[Value]) -> Vec<Value> {
    if name == CONDITIONS {
        for condition in layer {
            match list.iter_mut().find(|known| known["type"] == condition["type"]) {
                Some(known) => known.clone_from(condition),
                None => list.push(condition.clone()),
            }
        }
        return list;
    }
    if !list.iter().chain(layer).any(has_conditions) {
        return layer.to_vec();
    }
    for entry in layer {
        let known = list.iter_mut().find(|known| identity(known) == identity(entry));
        match (known, entry) {
            (Some(Value::Object(known)), Value::Object(entry)) => overlay(known, entry),
            (None, Value::Object(entry)) => {
                let mut added = Fields::new();
                overlay(&mut added, entry);
                list.push(Value::Object(added));
            }
            _ => list.push(entry.clone()),
        }
    }
    list
}

/// Returns whether a live status already has everything in `layer`.
pub(super) fn is_part_of(layer: &Fields, live: &Fields) -> bool {
    layer
        .iter()
        .all(|(name, value)| match (value, live.get(name).unwrap_or(&Value::Null)) {
            (Value::Object(layer), Value::Object(live)) => is_part_of(layer, live),
            (Value::Array(conditions), Value::Array(live)) if name == CONDITIONS => conditions
                .iter()
                .all(|condition| live.iter().any(|live| is_subset(condition, live))),
            (Value::Array(entries), Value::Array(live)) if entries.iter().any(has_conditions) => {
                entries.iter().all(|entry| match (entry, counterpart(entry, live)) {
                    (Value::Object(entry), Some(Value::Object(live))) => is_part_of(entry, live),
                    _ => false,
                })
            }
            (value, live) => is_subset(value, live),
        })
}

/// Returns the live entry that corresponds to a declared one. The API server may have added defaults to it.
pub(super) fn counterpart<'a>(entry: &Value, live: &'a [Value]) -> Option<&'a Value> {
    let wanted = identity(entry);
    let exact = live.iter().find(|live| identity(live) == wanted);
    exact.or_else(|| {
        live.iter()
            .find(|live| wanted.iter().all(|(name, value)| is_subset(value, &live[*name])))
    })
}

pub(super) fn has_conditions(entry: &Value) -> bool {
    entry.get(CONDITIONS).is_some()
}

/// Returns the fields that identify an entry: its `name`, or else everything except its conditions.
fn identity(entry: &Value) -> Vec<(&str, &Value)> {
    if let Some(name) = entry.get("name") {
        return vec![("name", name)];
    }
    let fields = entry
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(name, _)| *name != CONDITIONS);
    let mut fields: Vec<_> = fields.map(|(name, value)| (name.as_str(), value)).collect();
    fields.sort_by_key(|(name, _)| *name);
    fields
}
