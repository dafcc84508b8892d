//! Tests that collections and shared map entries are updated as a cold render would build them, at constant cost.

use std::{collections::BTreeMap, sync::Arc};

use haptic_model::{Finding, FindingCode, MinorVersion, Rendered, SourceLocation};
use haptic_store::{RawChange, RawObject, Store};
use proptest::{collection::vec, option, prelude::*};
use serde_json::{Value, json};

use super::{assert_same, put};
use crate::{
    Inputs, Memo, Quarantined, Renderer, UnitFailure, content_at,
    tests::fixture::{Fixture, text},
};

const GATEWAYS: &str = "{{ render_each('gateway', resources.things.fetch('gateway')) }}\
    {{ render_each('policy', resources.things.fetch('policy')) }}\
    {% for key in collected_keys('listeners') %}# listener {{ key | join('-') }}\n{% endfor %}\
    {% if resources.things.get_single('flag', 'x0') %}{{ emit('backends', key=['x0', 80], value='own') }}{% endif %}";
const ROUTES: &str = "{{ render_each('route', resources.things.select('metadata.namespace', ['route'])) }}";
const BACKENDS: &str = "{{ render_each('backend', collected_keys('backends')) }}";
const STATUSES: &str = "{{ render_each('status', resources.things.fetch('gateway')) }}";

/// The units. Each has a `mode`, most values of which make it misbehave in some way.
const UNITS: [(&str, &str); 5] = [
    (
        "gateway",
        "{{ emit('listeners', key=[item.metadata.name, 'web'], value={'name': 'web', 'host': item.target}) }}\
         {% if item.mode < 4 %}{{ emit('listeners', key=[item.metadata.name, 'tls'], value={'name': 'tls', 'host': 'x0'}) }}\
         {% elif item.mode == 4 %}{{ fail('gateway') }}{% endif %}",
    ),
    (
        "policy",
        "{% set service = resources.things.get_single('service', item.target) %}\
         {% if service %}{{ emit('policies', key=item.parent, value=service.mode) }}\
           {% if item.mode == 1 and service.mode < 3 %}{{ emit('seen', value=collected('listeners') | length) }}{% endif %}\
           {% if item.mode == 2 and service.mode < 3 %}{{ emit('listeners', key='x1', value={'name': 'p', 'host': 'x1'}) }}{% endif %}\
         {% endif %}",
    ),
    (
        "route",
        "{% set service = resources.things.get_single('service', item.target) %}\
         {% for listener in collected('listeners', item.parent) %}{% call try_part() %}\
           {{ emit('attached', key=[item.parent, listener.name], value=item.metadata.name) }}\
           {% if service %}{{ emit('backends', key=[item.target, 80], value=item.mode // 6) }}{% endif %}\
           {{ map_entry('routes.map', key=listener.host, value=item.metadata.name ~ 'v' * (6000 if item.mode > 8 else 1), \
                        join='^', order=[item.mode % 2 == 0, listener.name], backends=[item.target]) }}\
           {% if item.mode == 0 and listener.name == 'tls' %}{{ fail('part') }}{% endif %}\
         {% endcall %}{% endfor %}\
         {% if item.mode < 6 %}{{ map_entry('hosts.map', key=item.parent, value=item.mode // 3, backends=item.target) }}{% endif %}\
         {% if item.mode > 3 %}{{ map_entry('sorted.map', key=item.target, value=item.parent, order=item.mode % 3) }}{% endif %}\
         {% if item.mode == 5 %}{{ map_entry('routes.map', key=item.target, value='plain') }}{% endif %}\
         {% if item.mode == 1 or (item.mode == 2 and not service) %}{{ fail('route') }}{% endif %}\
         {% if item.mode == 3 and service and service.mode == 0 %}{{ emit('seen', value=collected('attached') | length) }}{% endif %}",
    ),
    (
        "backend",
        "{% set service = resources.things.get_single('service', item[0]) %}\
         {% call backend(item | join('_')) %}{{ server('s', '10.0.0.' ~ (service.mode if service else 99), item[1]) }}{% endcall %}\
         {{ map_entry('uses.map', key=item[0], value=collected('backends', *item) | join(',')) }}\
         {{ map_entry('sorted.map', key='b' ~ item[0], value=collected('policies', item[0]) | first | default('none')) }}\
         {{ map_entry('routes.map', key='x0', value=item[0], join='^') }}\
         {% if service and service.mode == 7 %}# prints {{ item[0] }}\n{% endif %}",
    ),
    (
        "status",
        "{{ map_entry('status.map', key=item.metadata.name, value=[collected('attached', item.metadata.name, 'web') | length, \
                      ':', collected('attached', item.metadata.name) | join(',')]) }}",
    ),
];

/// Returns the templates, with the calls of `render_each` in separate snippets, in nested ones, or in the main template.
fn library(layout: usize) -> Fixture {
    let head =
        "global\n{{ map_file('sorted.map', ordered=true) and '' }}{{ emit('policies', key='x1', value='main') }}";
    let tail = "\n{{ map_entry('hosts.map', key='x2', value='0') }}{{ file('seen', collected('seen') | join) and '' }}\
                {% set flag = resources.things.get_single('flag', 'x1') %}{{ fail('broken') if flag and flag.mode < 4 else '' }}";
    let all = [GATEWAYS, ROUTES, BACKENDS, STATUSES];
    let (middle, names) = match layout {
        0 => (
            "{{ hook('units') }}".to_owned(),
            ["units/1", "units/2", "units/3", "units/4"],
        ),
        1 => (
            "{{ hook('outer') }}".to_owned(),
            ["units/1", "units/2", "units/3", "units/4"],
        ),
        2 => (
            "{{ hook('a') }}{% include 'b' %}{{ hook('outer') }}".to_owned(),
            ["a/1", "b", "units/3", "units/4"],
        ),
        _ => (all.concat(), ["unused1", "unused2", "unused3", "unused4"]),
    };
    let snippets: Vec<_> = names
        .into_iter()
        .zip(all)
        .chain(UNITS)
        .chain([("outer/1", "{{ hook('units') }}")])
        .collect();
    Fixture::new(&format!("{head}{middle}{tail}"), &snippets)
}

fn thing(role: &str, name: &str, (parent, target): (usize, usize), mode: usize, age: usize) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Thing",
        "metadata": { "namespace": role, "name": name, "creationTimestamp": format!("2026-01-0{}T00:00:00Z", age + 1) },
        "parent": format!("x{parent}"), "target": format!("x{target}"), "mode": mode,
    })
}

#[derive(Clone, Debug)]
enum Step {
    /// Creates, replaces or deletes an object.
    Set(&'static str, usize, Option<((usize, usize), usize, usize)>),
    /// Quarantines a unit, or releases it.
    ToggleUnit(&'static str, usize),
    RejectFirstLine,
    /// Renders a route with a clone of the memo, as admission does.
    Propose((usize, usize), usize),
}

fn steps() -> impl Strategy<Value = Vec<Vec<Step>>> {
    let references = || (0..3_usize, 0..3_usize);
    let set = move |role, names: usize| {
        let fields = (references(), 0..12_usize, prop_oneof![4 => Just(1), 1 => 0..3_usize]);
        (0..names, option::weighted(0.8, fields)).prop_map(move |(name, fields)| Step::Set(role, name, fields))
    };
    let unit = prop_oneof![Just("route/Thing/route"), Just("gateway/Thing/gateway")];
    let step = prop_oneof![
        8 => set("route", 6),
        4 => set("gateway", 2),
        6 => set("service", 3),
        3 => set("policy", 3),
        1 => set("flag", 2),
        1 => (unit, 0..3_usize).prop_map(|(unit, name)| Step::ToggleUnit(unit, name)),
        1 => Just(Step::RejectFirstLine),
        1 => (references(), 0..12_usize).prop_map(|(references, mode)| Step::Propose(references, mode)),
    ];
    vec(prop_oneof![3 => vec(step.clone(), 1), 1 => vec(step, 0..6)], 30)
}

/// Renders with and without the memo's caches, and requires the same output or the same error.
fn both(renderer: &Renderer, inputs: &Inputs, memo: &mut Memo) -> Option<Rendered> {
    let cold = renderer.render(inputs, &mut memo.without_caches());
    match (renderer.render(inputs, memo), cold) {
        (Ok(warm), Ok(cold)) => {
            assert_same(&warm, &cold);
            let parts = |rendered: &Rendered| rendered.owners.as_ref().unwrap().entry_parts("maps/routes.map", "x0");
            assert_eq!(parts(&warm), parts(&cold));
            Some(warm)
        }
        (warm, cold) => {
            let warm = warm.err().map(|error| error.to_string());
            let cold = cold.err().map(|error| error.to_string());
            assert_eq!(warm, cold);
            assert!(
                warm.as_ref()
                    .is_some_and(|message| message.contains("collection `") || message.contains("broken")),
                "{warm:?}"
            );
            None
        }
    }
}

fn upsert(object: &Value) -> (Arc<str>, RawChange) {
    let location = SourceLocation {
        file: "".into(),
        line: 0,
        column: 0,
    };
    (
        "things".into(),
        RawChange::Upsert(Arc::new(RawObject::new(object, "", location).unwrap())),
    )
}

fn inputs(store: &Store, quarantined: &Quarantined) -> Inputs {
    Inputs {
        snapshot: store.snapshot(),
        quarantined: quarantined.clone(),
        haproxy: MinorVersion::new(3, 4),
    }
}

fn check_history(layout: usize, on_failure: UnitFailure, steps: &[Vec<Step>]) {
    let mut fixture = library(layout);
    fixture.set.unit_failure = on_failure;
    let renderer = fixture.renderer();
    let mut store = Store::new(fixture.resources.clone());
    let mut memo = Memo::default();
    let mut quarantined = Quarantined::default();
    let mut last = None;
    let mut things = BTreeMap::from([(("gateway", 0), thing("gateway", "x0", (0, 0), 0, 1))]);
    for batch in steps {
        for step in batch {
            match *step {
                Step::Set(role, name, None) => drop(things.remove(&(role, name))),
                Step::Set(role, name, Some((references, mode, age))) => {
                    things.insert((role, name), thing(role, &format!("x{name}"), references, mode, age));
                }
                Step::ToggleUnit(unit, name) => {
                    let unit: Arc<str> = format!("{unit}/x{name}").into();
                    if !quarantined.units.remove(&unit) {
                        quarantined.units.insert(unit);
                    }
                }
                Step::RejectFirstLine => {
                    let content = last.as_ref().and_then(|last| content_at(last, "maps/routes.map", 1));
                    let finding = Finding::error(FindingCode::RefusedByHAProxy, "rejected");
                    Arc::make_mut(&mut quarantined.files).extend(content.map(|content| (content, finding)));
                }
                Step::Propose(references, mode) => {
                    let current = inputs(&store, &quarantined);
                    let mut clone = memo.clone();
                    let snapshot = store
                        .overlay(&[upsert(&thing("route", "x1", references, mode, 1))])
                        .unwrap()
                        .snapshot;
                    both(
                        &renderer,
                        &Inputs {
                            snapshot,
                            ..current.clone()
                        },
                        &mut clone,
                    );
                    both(&renderer, &current, &mut clone);
                }
            }
        }
        put(&mut store, "things", &things.values().cloned().collect::<Vec<_>>());
        last = both(&renderer, &inputs(&store, &quarantined), &mut memo);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, ..ProptestConfig::default() })]

    #[test]
    fn collections_and_shared_entries_match_a_cold_render_after_any_history(
        layout in prop_oneof![2 => Just(0_usize), 3 => 1..4_usize],
        on_failure in prop_oneof![Just(UnitFailure::LeaveOut), Just(UnitFailure::KeepLast)],
        steps in steps(),
    ) {
        check_history(layout, on_failure, &steps);
    }
}

/// Returns the number of rendered units for each of a series of changes among `routes` routes.
fn rendered_units(layout: usize, routes: usize) -> Vec<(&'static str, u64)> {
    let fixture = library(layout);
    let renderer = fixture.renderer();
    let mut store = Store::new(fixture.resources.clone());
    let route = |name: usize, target: usize, mode: usize| thing("route", &format!("r{name}"), (0, target), mode, 1);
    let service = |name: usize, mode: usize| thing("service", &format!("x{name}"), (0, 0), mode, 1);
    let gateway = |mode: usize| thing("gateway", "x0", (0, 0), mode, 1);
    let mut things: BTreeMap<String, Value> = (0..routes)
        .map(|index| (format!("r{index}"), route(index, index, 6)))
        .collect();
    things.extend((0..=routes).map(|index| (format!("s{index}"), service(index, 1))));
    things.insert("g".to_owned(), gateway(8));
    let mut memo = Memo::default();
    let mut untouched = None;
    let changes = [
        ("cold", "", None),
        ("nothing", "", None),
        ("order of a route", "r3", Some(route(3, 3, 7))),
        ("new route and backend", "new", Some(route(routes, routes, 6))),
        ("route moves to a used backend", "new", Some(route(routes, 5, 6))),
        ("route removed", "r4", None),
        ("gateway emits the same", "g", Some(gateway(9))),
        ("endpoints", "s7", Some(service(7, 2))),
    ];
    let render = |(description, name, object): (&'static str, &str, Option<Value>)| {
        match object {
            Some(object) => things.insert(name.to_owned(), object),
            None => things.remove(name),
        };
        put(&mut store, "things", &things.values().cloned().collect::<Vec<_>>());
        let rendered = both(&renderer, &inputs(&store, &Quarantined::default()), &mut memo).unwrap();
        let attached = things
            .values()
            .filter(|thing| thing["metadata"]["namespace"] == "route")
            .count();
        assert!(text(&rendered, "maps/status.map").starts_with(&format!("x0 {attached}:")));
        let spans = &rendered.sources.files["maps/hosts.map"];
        assert!(
            Arc::ptr_eq(untouched.get_or_insert(Arc::clone(spans)), spans),
            "{description}: all maps were merged"
        );
        (description, memo.hits_and_misses().1)
    };
    changes.into_iter().map(render).skip(1).collect()
}

#[test]
fn a_change_renders_the_same_few_units_at_any_size() {
    let expected = [
        ("nothing", 0),
        ("order of a route", 1),
        ("new route and backend", 3),
        ("route moves to a used backend", 2),
        ("route removed", 1),
        ("gateway emits the same", 2),
        // These routes read the service too.
        ("endpoints", 2),
    ];
    for layout in 0..4 {
        assert_eq!(rendered_units(layout, 10), expected, "layout {layout}");
        assert_eq!(rendered_units(layout, 50), expected, "layout {layout}");
    }
}
