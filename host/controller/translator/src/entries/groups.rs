//! The entries of a route as arguments of `map_entry`. A value can be large, so those that share one form a group.

use haptic_model::translation::{MapEntries, Overflow};
use route_model::{Candidate, MapEntry, RouteEntries};

use crate::translation::{Result, Translation};

const TABLE: &str = "routes.map";

/// How a long line of `routes.map` continues.
pub(crate) const OVERFLOW: Overflow = Overflow {
    prefix: "?",
    skipped: "haptic-invalid||guard=1",
};

/// The common arguments, and the map and the key of each entry.
pub(crate) struct EntryGroup(MapEntries, Vec<(&'static str, String)>);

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
    let with_targets = |value| MapEntries {
        value,
        order: order.clone(),
        backends: backends.clone(),
        ..MapEntries::default()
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
                |value| MapEntries {
                    value,
                    ..MapEntries::default()
                },
            );
            groups.push(EntryGroup(
                MapEntries {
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
        let order = order.map_or(own.order, Vec::from);
        let arguments = MapEntries {
            join: Some('^'),
            order,
            guard,
            shadowed_by_guards,
            condition,
            overflow: Some(OVERFLOW),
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

pub(crate) fn declare_entries(translation: &mut Translation, groups: &[EntryGroup]) -> Result<()> {
    for EntryGroup(arguments, keys) in groups {
        translation.host.map_entries(keys, arguments)?;
    }
    Ok(())
}

impl EntryGroup {
    pub(crate) fn single(map: &'static str, key: String, value: String) -> Self {
        Self(
            MapEntries {
                value,
                ..MapEntries::default()
            },
            vec![(map, key)],
        )
    }

    pub(crate) fn value_bytes(&self) -> usize {
        self.0.value.len()
    }
}
