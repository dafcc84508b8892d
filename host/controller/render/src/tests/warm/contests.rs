//! Tests that `contested` follows its definition after any sequence of changes, at constant cost.

use std::collections::BTreeMap;

use haptic_model::MinorVersion;
use haptic_store::Store;
use proptest::{collection::vec, option, prelude::*};
use serde_json::{Value, json};

use super::{both, put};
use crate::{
    Inputs, Memo, Quarantined,
    tests::fixture::{Fixture, text},
};

/// The keys of each object, by its namespace and name.
type Things = BTreeMap<(usize, usize), Vec<Vec<usize>>>;

/// Renders each state. Returns the contested objects, and the number of units that the render has visited.
fn render_all(states: &[Things]) -> Vec<(String, u64)> {
    let snippets = [
        ("units/1", "{{ render_each('claim', resources.things.list()) }}"),
        ("units/2", "{{ render_each('compare', contested('names')) }}"),
        (
            "claim",
            "{% for key in item.claims %}{{ emit('names', key=key, value=item) }}{% endfor %}",
        ),
        (
            "compare",
            "{{ map_entry('found.map', key=item.metadata.name, value=item.claims | length) }}",
        ),
    ];
    let fixture = Fixture::new(
        "global\n{{ map_file('found.map') and '' }}{{ hook('units') }}",
        &snippets,
    );
    let renderer = fixture.renderer();
    let mut store = Store::new(fixture.resources.clone());
    let mut memo = Memo::default();
    let render = |things: &Things| {
        let object = |(&(namespace, name), claims): (&(usize, usize), &Vec<Vec<usize>>)| {
            let metadata = json!({ "namespace": format!("n{namespace}"), "name": format!("{namespace}-{name:03}") });
            json!({ "apiVersion": "v1", "kind": "Thing", "metadata": metadata, "claims": claims })
        };
        put(&mut store, "things", &things.iter().map(object).collect::<Vec<Value>>());
        let inputs = Inputs {
            snapshot: store.snapshot(),
            quarantined: Quarantined::default(),
            haproxy: MinorVersion::new(3, 4),
        };
        (
            text(&both(&renderer, &inputs, &mut memo), "maps/found.map"),
            memo.visited_units(),
        )
    };
    states.iter().map(render).collect()
}

fn by_definition(things: &Things) -> String {
    let claims = || {
        things
            .iter()
            .flat_map(|((namespace, _), keys)| keys.iter().map(move |key| (namespace, key)))
    };
    let is_contested = |own: &usize, key: &Vec<usize>| {
        let mut outer = claims().filter(|(_, outer)| key.starts_with(outer));
        outer.any(|(_, outer)| claims().any(|(namespace, other)| namespace != own && other.starts_with(outer)))
    };
    let found = things
        .iter()
        .filter(|((namespace, _), keys)| keys.iter().any(|key| is_contested(namespace, key)));
    found
        .map(|((namespace, name), keys)| format!("{namespace}-{name:03} {}\n", keys.len()))
        .collect::<Vec<_>>()
        .concat()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn contested_follows_its_definition_after_any_history(
        batches in vec(vec(((0..3_usize, 0..3_usize), option::of(vec(vec(0..3_usize, 1..4), 0..3))), 1..4), 25),
    ) {
        let mut things = Things::new();
        let mut states = Vec::new();
        for batch in batches {
            for (name, keys) in batch {
                match keys {
                    Some(keys) => things.insert(name, keys),
                    None => things.remove(&name),
                };
            }
            states.push(things.clone());
        }
        for (things, (found, _)) in states.iter().zip(render_all(&states)) {
            prop_assert_eq!(found, by_definition(things));
        }
    }
}

#[test]
fn a_change_below_a_contested_key_visits_the_same_few_units_at_any_size() {
    let visits = |size: usize| {
        let mut things: Things = (0..size).map(|name| ((1, name), vec![vec![0, name]])).collect();
        things.insert((0, 0), vec![vec![0]]);
        let mut states = vec![things.clone()];
        for (name, keys) in [
            ((2, 0), vec![vec![0, 1]]),
            ((1, 3), vec![vec![1]]),
            ((0, 0), vec![vec![0], vec![2]]),
        ] {
            things.insert(name, keys);
            states.push(things.clone());
        }
        render_all(&states)
            .into_iter()
            .skip(1)
            .map(|(_, visited)| visited)
            .collect::<Vec<_>>()
    };
    assert_eq!(visits(10), visits(200));
}
