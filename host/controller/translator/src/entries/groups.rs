//! The entries of a route as arguments of `map_entry`. A value can be large, so those that share one form a group.

use haptic_model::translation::Action;
use route_model::{Candidate, MapEntry, RouteEntries};
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    is_default,
    translation::{Result, Translation},
};

const TABLE: &str = "routes.map";

/// The common arguments, and the map and the key of each entry.
pub(crate) struct EntryGroup(Arguments, Vec<(&'static str, String)>);

#[derive(Default, Serialize)]
struct Arguments {
    value: String,
    #[serde(skip_serializing_if = "is_default")]
    join: Option<char>,
    #[serde(skip_serializing_if = "is_default")]
    order: Vec<i64>,
    #[serde(skip_serializing_if = "is_default")]
    backends: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    guard: bool,
    #[serde(skip_serializing_if = "is_default")]
    yields: bool,
    #[serde(skip_serializing_if = "is_default")]
    shadowed_by_guards: bool,
    #[serde(skip_serializing_if = "is_default")]
    condition: Option<String>,
    #[serde(skip_serializing_if = "Value::is_null")]
    overflow: Value,
}

pub(super) fn group_entries(route: RouteEntries, yields: bool) -> Vec<EntryGroup> {
    let RouteEntries {
        value: common,
        backends,
        guard,
        order,
        entries,
        candidates,
        fragments,
    } = route;
    let with_targets = |value| Arguments {
        value,
        order: order.clone(),
        backends: backends.clone(),
        ..Arguments::default()
    };
    let mut groups: Vec<EntryGroup> = Vec::new();
    for MapEntry { map, key, value, join } in entries {
        let text = value.as_ref().unwrap_or(&common);
        if let Some(EntryGroup(_, keys)) = groups
            .iter_mut()
            .find(|EntryGroup(arguments, _)| arguments.join == join && arguments.value == *text)
        {
            keys.push((map, key));
        } else {
            let own = value.map_or_else(
                || with_targets(common.clone()),
                |value| Arguments {
                    value,
                    ..Arguments::default()
                },
            );
            groups.push(EntryGroup(
                Arguments {
                    join,
                    guard,
                    yields: yields && join.is_none(),
                    ..own
                },
                vec![(map, key)],
            ));
        }
    }
    for Candidate {
        keys,
        value,
        order,
        shadowed_by_guards,
        condition,
    } in candidates
    {
        let own = with_targets(value);
        let overflow = overflow();
        let order = order.map_or(own.order, Vec::from);
        let arguments = Arguments {
            join: Some('^'),
            order,
            guard,
            shadowed_by_guards,
            condition,
            overflow,
            ..own
        };
        groups.push(EntryGroup(
            arguments,
            keys.into_iter().map(|key| (TABLE, key)).collect(),
        ));
    }
    groups.extend(
        fragments
            .into_iter()
            .map(|(key, value)| EntryGroup::single(TABLE, key, value)),
    );
    groups
}

/// Returns how a long line of `routes.map` continues.
pub(crate) fn overflow() -> Value {
    json!({ "prefix": "?", "skipped": "haptic-invalid||guard=1" })
}

pub(crate) fn declare_entries(translation: &mut Translation, groups: &[EntryGroup]) -> Result<()> {
    for EntryGroup(arguments, keys) in groups {
        translation.perform(Action::MapEntries {
            keys,
            keywords: json!(arguments),
        })?;
    }
    Ok(())
}

impl EntryGroup {
    pub(crate) fn single(map: &'static str, key: String, value: String) -> Self {
        Self(
            Arguments {
                value,
                ..Arguments::default()
            },
            vec![(map, key)],
        )
    }

    pub(crate) fn value_bytes(&self) -> usize {
        self.0.value.len()
    }
}
