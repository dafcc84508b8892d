//! Tests that the list of a `render_each` is edited as a cold render would build it, without visiting its other units.

use std::collections::BTreeMap;

use haptic_model::{MinorVersion, Rendered};
use haptic_store::Store;
use proptest::{collection::vec, option, prelude::*};
use serde_json::{Value, json};

use super::{both, put};
use crate::{Inputs, Memo, Quarantined, Renderer, tests::fixture::Fixture};

/// An object moves between the first two lists when its `mode` changes.
const SELECTED: &str = "{{ render_each('route', resources.things.select('mode', [0, 1, 2])) }}\
    {{ render_each('route', resources.things.select('mode', [3, 4])) }}";
const LISTED: &str = "{{ render_each('note', resources.things.list()) }}";
const FILTERED: &str = "{{ render_each('copy', resources.things.list() | rejectattr('mode', 'eq', 1)) }}";
const KEYS: &str = "{{ render_each('target', collected_keys('targets', 1)) }}\
    {{ render_each('target', collected_keys('targets', 2 if resources.things.get_single('n', 't000') else 0)) }}";

const UNITS: [(&str, &str); 4] = [
    (
        "route",
        "{{ emit('targets', key=[item.mode % 3, item.target], value=item.metadata.name) }}\
         {% set target = resources.things.get_single('n', item.target) %}\
         {% call backend(item.metadata.name) %}{{ server('s', '10.0.0.1', 80 + (target.mode if target else 9)) }}{% endcall %}\
         {% if item.mode == 4 %}# route {{ item.metadata.name }}\n{% endif %}",
    ),
    (
        "note",
        "{{ map_entry('notes.map', key=item.metadata.name, value=collected('targets', 1, item.target) | length) }}",
    ),
    (
        "copy",
        "{% if item.mode > 2 %}# copy {{ item.metadata.name }}\n{% endif %}",
    ),
    (
        "target",
        "{{ map_entry('targets.map', key=item | join('-'), value=collected('targets', *item) | join(',')) }}\
         {% if item[0] == 2 %}# target {{ item[1] }}\n{% endif %}",
    ),
];

struct Cluster {
    renderer: Renderer,
    store: Store,
    memo: Memo,
    things: BTreeMap<usize, Value>,
}

impl Cluster {
    fn new(calls: &[&str], in_hook: bool) -> Self {
        let hooked = ["units/1", "units/2", "units/3", "units/4"]
            .into_iter()
            .zip(calls.iter().copied());
        let main = if in_hook {
            "{{ hook('units') }}".to_owned()
        } else {
            calls.concat()
        };
        let fixture = Fixture::new(&format!("global\n{main}"), &hooked.chain(UNITS).collect::<Vec<_>>());
        let store = Store::new(fixture.resources.clone());
        Self {
            renderer: fixture.renderer(),
            store,
            memo: Memo::default(),
            things: BTreeMap::new(),
        }
    }

    /// Sets the mode and the target of an object, or deletes it.
    fn set(&mut self, name: usize, fields: Option<(usize, usize)>) {
        let Some((mode, target)) = fields else {
            return drop(self.things.remove(&name));
        };
        let metadata = json!({ "namespace": "n", "name": format!("t{name:03}") });
        let target = format!("t{target:03}");
        let thing =
            json!({ "apiVersion": "v1", "kind": "Thing", "metadata": metadata, "mode": mode, "target": target });
        self.things.insert(name, thing);
    }

    /// Returns the number of units that a warm render visits.
    fn render(&mut self) -> u64 {
        self.rendered();
        self.memo.visited_units()
    }

    /// Returns a warm render, after comparing it with a cold one.
    fn rendered(&mut self) -> Rendered {
        put(
            &mut self.store,
            "things",
            &self.things.values().cloned().collect::<Vec<_>>(),
        );
        let snapshot = self.store.snapshot();
        let haproxy = MinorVersion::new(3, 4);
        both(
            &self.renderer,
            &Inputs {
                snapshot,
                quarantined: Quarantined::default(),
                haproxy,
            },
            &mut self.memo,
        )
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn edited_lists_match_a_cold_render_after_any_history(
        in_hook in any::<bool>(),
        steps in vec(vec((0..24_usize, option::weighted(0.7, (0..6_usize, 0..8_usize))), 0..8), 16),
    ) {
        let mut cluster = Cluster::new(&[SELECTED, LISTED, FILTERED, KEYS], in_hook);
        for batch in steps {
            for (name, fields) in batch {
                cluster.set(name, fields);
            }
            cluster.render();
        }
    }
}

#[test]
fn a_change_visits_the_same_few_units_at_any_size() {
    let visits = |size: usize, in_hook: bool| {
        let mut cluster = Cluster::new(&[SELECTED, LISTED, KEYS], in_hook);
        (0..size).for_each(|name| cluster.set(2 * name + 1, Some((1, 2 * name + 1))));
        cluster.render();
        // An addition, a change, a removal, and no change.
        [(20, Some((1, 20))), (21, Some((1, 23))), (25, None), (25, None)].map(|(name, fields)| {
            cluster.set(name, fields);
            cluster.render()
        })
    };
    for in_hook in [true, false] {
        assert_eq!(visits(15, in_hook), [3, 4, 0, 0]);
        assert_eq!(visits(200, in_hook), [3, 4, 0, 0]);
    }
}

#[test]
fn edits_a_list_in_many_places_at_once() {
    let mut cluster = Cluster::new(&[SELECTED], true);
    (0..400).for_each(|name| cluster.set(2 * name, Some((0, 999))));
    cluster.render();
    for name in 0..45 {
        cluster.set(16 * name, None);
        cluster.set(14 * name + 1, Some((0, 999)));
    }
    assert_eq!(cluster.render(), 45);
}

#[test]
fn keeps_the_layout_when_the_index_of_a_printing_unit_shifts() {
    let mut cluster = Cluster::new(&[SELECTED], true);
    (1..300).for_each(|name| cluster.set(name, Some((if name == 200 { 4 } else { 0 }, 999))));
    let mut last_sections = || {
        let rendered = cluster.rendered();
        cluster.set(100, None);
        (rendered.plan.sections.leaves().last().map(<[_]>::as_ptr), rendered)
    };
    let before = last_sections();
    let after = last_sections();
    assert_eq!(before.0, after.0, "the last sections are shared");
}
