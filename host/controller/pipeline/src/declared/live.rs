//! Combines a declared status with the live one, which other controllers also write.

use serde_json::Value;

use crate::{
    clock::Timestamp,
    declared::{
        Fields, SharedList, StatusKind,
        layers::{CONDITIONS, counterpart, has_conditions},
    },
};

const TRANSITION_TIME: &str = "lastTransitionTime";

/// Replaces live values with declared ones, but keeps transition times and the conditions of other controllers.
struct Replacer<'a> {
    /// Whether a condition type is removed if it is not declared.
    is_own: &'a dyn Fn(&str) -> bool,
    now: Timestamp,
}

/// Returns the status that an object should have. Fields that are not declared keep their live values.
pub fn with_declared(kind: &StatusKind, declared: &Fields, live: &Fields, now: Timestamp) -> Fields {
    let is_own = |condition: &str| kind.own_conditions.iter().any(|own| own == condition);
    let replacer = Replacer { is_own: &is_own, now };
    let mut status = live.clone();
    for (name, value) in declared.iter().filter(|(name, _)| *name != CONDITIONS) {
        if kind.shared_lists.iter().any(|shared| shared.list == *name) {
            continue;
        }
        if value.is_null() {
            status.shift_remove(name);
        } else {
            status.insert(name.clone(), replacer.value(value, live.get(name)));
        }
    }
    set_list(
        &mut status,
        CONDITIONS,
        replacer.conditions(list(declared, CONDITIONS), list(live, CONDITIONS)),
    );
    for shared in &kind.shared_lists {
        let entries = replacer.shared(shared, list(declared, &shared.list), list(live, &shared.list));
        set_list(&mut status, &shared.list, entries);
    }
    status
}

/// Returns the status of an object that no unit declares. Other controllers use the same condition types on their own
/// objects, so a condition is removed only if `was_written` confirms that haptic wrote it. `written_fields` are the
/// top-level fields that only haptic wrote.
pub fn without_own(
    kind: &StatusKind,
    live: &Fields,
    written_fields: &[String],
    was_written: impl Fn(&str) -> bool,
) -> Fields {
    let mut status = live.clone();
    let is_merged = |name: &str| name == CONDITIONS || kind.shared_lists.iter().any(|shared| shared.list == name);
    status.retain(|name, _| is_merged(name) || !written_fields.contains(name));
    if let Some(Value::Array(conditions)) = status.get_mut(CONDITIONS) {
        conditions.retain(|condition| {
            !kind
                .own_conditions
                .iter()
                .any(|own| condition["type"] == **own && was_written(own))
        });
    }
    for shared in &kind.shared_lists {
        if let Some(Value::Array(entries)) = status.get_mut(&shared.list) {
            entries.retain(|entry| !shared.is_own(entry));
        }
    }
    status
}

/// Returns exactly the declared status, with the transition times of `previous` where a condition's status is the same.
pub fn with_transition_times(declared: &Fields, previous: &Fields, now: Timestamp) -> Fields {
    let mut status = Replacer { is_own: &|_| true, now }.fields(declared, previous);
    status.retain(|_, value| !value.is_null());
    status
}

/// Returns the JSON merge patch from `live` to `desired`, which is empty if they are equal.
pub fn merge_patch(live: &Fields, desired: &Fields) -> Fields {
    let removed = live.keys().filter(|name| !desired.contains_key(*name));
    let mut patch: Fields = removed.map(|name| (name.clone(), Value::Null)).collect();
    for (name, value) in desired {
        let change = match (live.get(name), value) {
            (Some(live), value) if live == value => continue,
            (Some(Value::Object(live)), Value::Object(value)) => Value::Object(merge_patch(live, value)),
            _ => value.clone(),
        };
        patch.insert(name.clone(), change);
    }
    patch
}

fn list<'a>(fields: &'a Fields, name: &str) -> &'a [Value] {
    fields.get(name).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// Sets a list, unless that would only add an empty one.
fn set_list(fields: &mut Fields, name: &str, items: Vec<Value>) {
    if !items.is_empty() || fields.contains_key(name) {
        fields.insert(name.to_owned(), Value::Array(items));
    }
}

// === impl Replacer ===

impl Replacer<'_> {
    fn value(&self, declared: &Value, live: Option<&Value>) -> Value {
        match declared {
            Value::Object(fields) => {
                let empty = Fields::new();
                Value::Object(self.fields(fields, live.and_then(Value::as_object).unwrap_or(&empty)))
            }
            Value::Array(entries) => {
                let live = live.and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
                entries.iter().map(|entry| self.entry(entry, live)).collect()
            }
            _ => declared.clone(),
        }
    }

    fn entry(&self, entry: &Value, live: &[Value]) -> Value {
        let is_identifiable = has_conditions(entry) || entry.get("name").is_some();
        self.value(
            entry,
            if is_identifiable {
                counterpart(entry, live)
            } else {
                None
            },
        )
    }

    fn fields(&self, declared: &Fields, live: &Fields) -> Fields {
        let mut fields = declared.clone();
        for (name, value) in fields.iter_mut().filter(|(name, _)| *name != CONDITIONS) {
            *value = self.value(value, live.get(name));
        }
        if declared.get(CONDITIONS).is_none_or(Value::is_array) {
            set_list(
                &mut fields,
                CONDITIONS,
                self.conditions(list(declared, CONDITIONS), list(live, CONDITIONS)),
            );
        }
        fields
    }

    /// Merges conditions by type. Live ones keep their position, so that two controllers never disagree on the order.
    fn conditions(&self, declared: &[Value], live: &[Value]) -> Vec<Value> {
        let stamped = |condition: &Value, live: Option<&Value>| {
            let unchanged = live.filter(|live| live["status"] == condition["status"]);
            let since = unchanged.and_then(|live| live.get(TRANSITION_TIME)).cloned();
            let mut condition = condition.clone();
            condition[TRANSITION_TIME] = since.unwrap_or_else(|| self.now.to_string().into());
            condition
        };
        let mut conditions = Vec::new();
        for live in live {
            match declared.iter().find(|condition| condition["type"] == live["type"]) {
                Some(condition) => conditions.push(stamped(condition, Some(live))),
                None if (self.is_own)(live["type"].as_str().unwrap_or_default()) => {}
                None => conditions.push(live.clone()),
            }
        }
        let added = declared
            .iter()
            .filter(|condition| live.iter().all(|live| live["type"] != condition["type"]));
        conditions.extend(added.map(|condition| stamped(condition, None)));
        conditions
    }

    /// Puts the declared entries in the positions of haptic's live entries, and the rest at the end.
    fn shared(&self, shared: &SharedList, declared: &[Value], live: &[Value]) -> Vec<Value> {
        let mut declared = declared.iter().map(|entry| self.entry(entry, live));
        let kept = |entry: &Value| {
            if shared.is_own(entry) {
                declared.next()
            } else {
                Some(entry.clone())
            }
        };
        let mut entries: Vec<Value> = live.iter().filter_map(kept).collect();
        entries.extend(declared);
        entries
    }
}
