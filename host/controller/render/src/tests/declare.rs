//! Tests of `status`, `resource`, `installation` and the reasons of findings.

use std::sync::Arc;

use haptic_model::{Declarations, FindingCode, MinorVersion, Rendered, SourceLocation, StatusPhase, traits::NoPlugins};
use haptic_store::{RawObject, Store, WatchedResource};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::fixture::{Fixture, findings};
use crate::{Inputs, Memo, OwnedKind, Quarantined, Renderer, SharedList, StatusKind, UnitFailure};

const ONE: &str = "things: [{metadata: {namespace: n, name: a, uid: u, generation: 7}}]";
const PHASES: &str = r#"{{ status(item, {"conditions": [{"type": "A", "status": false}]}, when="failed") }}
{{ status(item, {"conditions": [{"type": "A", "status": true}]}, when="deployed") }}{{ status(item, {"seen": 1}) }}"#;
const CONFIG_MAP: &str = r#"{{ resource({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}, "data": {"by": item.metadata.name}}) }}"#;

fn fixture(unit: &str) -> Fixture {
    let units = "{{ render_each('unit', resources.things.list()) }}";
    let mut fixture = Fixture::new("global\n{{ hook('units') }}", &[("units/10", units), ("unit", unit)])
        .context(json!({ "me": "us" }));
    let shared = SharedList {
        list: "parents".to_owned(),
        field: "by".to_owned(),
        value: String::new(),
        setting: Some("me".to_owned()),
    };
    let config_maps = haptic_api::WatchedResource {
        api_version: Some("v1".to_owned()),
        resources: "configmaps".to_owned(),
        namespaces: vec!["default".to_owned()],
        ..Default::default()
    };
    let access = &mut fixture.set.write_access;
    access.statuses.push(StatusKind {
        resource: fixture.resources[0].clone(),
        shared_lists: vec![shared],
        own_conditions: Vec::new(),
    });
    access.owned.push(OwnedKind {
        resource: WatchedResource::new("configmaps", &config_maps, &[]).unwrap(),
    });
    fixture
}

/// Returns the layers of the first status.
fn layers(rendered: &Rendered) -> Vec<(StatusPhase, Value)> {
    let layers = rendered
        .declarations
        .statuses
        .values()
        .take(1)
        .flat_map(|status| &status.layers);
    layers
        .map(|layer| (layer.phase, Value::Object((*layer.fields).clone())))
        .collect()
}

fn failed(message: &str) -> [(StatusPhase, Value); 1] {
    let condition = json!({ "type": "A", "status": "False", "message": message, "observedGeneration": 7 });
    [(StatusPhase::Failed, json!({ "conditions": [condition] }))]
}

fn inputs(store: &mut Store, things: &[Value]) -> Inputs {
    let raw = |thing| {
        Arc::new(
            RawObject::new(
                thing,
                "n",
                SourceLocation {
                    file: "".into(),
                    line: 0,
                    column: 0,
                },
            )
            .unwrap(),
        )
    };
    store
        .replace_all("things", &things.iter().map(raw).collect::<Vec<_>>())
        .unwrap();
    Inputs {
        snapshot: store.snapshot(),
        quarantined: Quarantined::default(),
        haproxy: MinorVersion::new(3, 4),
    }
}

fn thing(name: &str, mode: u8) -> Value {
    json!({ "apiVersion": "v1", "kind": "Thing", "metadata": { "name": name, "generation": 7 }, "mode": mode })
}

#[test]
fn skipped_unit_keeps_only_its_failed_status() {
    let deployed = json!({ "conditions": [{ "type": "A", "status": "True", "message": "", "observedGeneration": 7 }] });
    let healthy = fixture(PHASES).render(ONE);
    assert_eq!(
        layers(&healthy),
        [
            (StatusPhase::Rendered, json!({ "seen": 1 })),
            (StatusPhase::Deployed, deployed)
        ]
    );

    let broken = fixture(&format!(
        "{PHASES}{CONFIG_MAP}{{{{ fail('broken', reason='OwnReason') }}}}"
    ))
    .render(ONE);
    assert_eq!(layers(&broken), failed("broken"));
    assert!(broken.declarations.objects.is_empty() && broken.declarations.skipped_units.contains("unit/Thing/n/a"));
    assert_eq!(
        (broken.findings[0].code, broken.findings[0].reason()),
        (FindingCode::InvalidValue, "OwnReason")
    );

    let mut port = fixture(&format!("{PHASES}\nfrontend b\n{{{{ bind('b', 80) }}}}\n"));
    port.set.config.source = "frontend a\n{{ bind('a', 80) }}\n{{ hook('units') }}".into();
    let port = port.render(ONE);
    assert_eq!(layers(&port), failed(&port.findings[0].message));

    let healthy = fixture(PHASES);
    let mut inputs = healthy.inputs(ONE);
    inputs.quarantined.units.insert("unit/Thing/n/a".into());
    let quarantined = healthy.renderer().render(&inputs, &mut Memo::default()).unwrap();
    assert_eq!(layers(&quarantined), failed(&quarantined.findings[0].message));
}

#[test]
fn kept_version_keeps_its_objects_but_reports_the_failure() {
    let mut fixture = fixture(&format!(
        "{PHASES}{CONFIG_MAP}{{{{ fail('broken') if item.mode else warn('fine') }}}}"
    ));
    fixture.set.unit_failure = UnitFailure::KeepLast;
    let renderer = fixture.renderer();
    let mut store = Store::new(fixture.resources.clone());
    let mut memo = Memo::default();
    renderer
        .render(&inputs(&mut store, &[thing("a", 0)]), &mut memo)
        .unwrap();
    let kept = renderer
        .render(&inputs(&mut store, &[thing("a", 1)]), &mut memo)
        .unwrap();
    assert_eq!(
        (layers(&kept), kept.declarations.objects.len()),
        (failed("broken").to_vec(), 1)
    );
}

#[test]
fn failed_status_does_not_quote_a_sensitive_map() {
    let unit = format!("{PHASES}{{{{ map_entry('tokens.map', key='top secret', value='x') }}}}");
    let mut fixture = fixture(&unit).map("tokens.map", "", false);
    fixture.set.maps.get_mut("tokens.map").unwrap().sensitive = true;
    let rendered = fixture.render(ONE);
    assert!(rendered.findings[0].message.contains("***"), "{:?}", rendered.findings);
    assert_eq!(layers(&rendered), failed(&rendered.findings[0].message));
}

#[test]
fn failed_status_applies_while_a_joined_claim_is_dropped() {
    let fixture = fixture(&format!(
        "{PHASES}{{{{ map_entry('m.map', key='k', value='x' * 8000, join='^') }}}}"
    ));
    let renderer = fixture.renderer();
    let mut store = Store::new(fixture.resources.clone());
    let mut memo = Memo::default();
    let mut last_phase = |things: &[Value]| {
        let rendered = renderer.render(&inputs(&mut store, things), &mut memo).unwrap();
        rendered
            .declarations
            .statuses
            .get_max()
            .unwrap()
            .1
            .layers
            .last()
            .unwrap()
            .phase
    };
    assert_eq!(last_phase(&[thing("b", 0)]), StatusPhase::Deployed);
    assert_eq!(last_phase(&[thing("a", 0), thing("b", 0)]), StatusPhase::Failed);
    assert_eq!(last_phase(&[thing("b", 0)]), StatusPhase::Deployed);
}

#[test]
fn partial_status_replaces_the_failed_one_while_other_joined_claims_remain() {
    let partial = r#"{{ status(item, {"partial": 1}, when="partial") }}"#;
    let claims =
        "{% for key in item.entries %}{{ map_entry('m.map', key=key, value='x' * 8000, join='^') }}{% endfor %}";
    let fixture = fixture(&format!("{PHASES}{partial}{claims}"));
    let renderer = fixture.renderer();
    let mut store = Store::new(fixture.resources.clone());
    let mut memo = Memo::default();
    for (keys, expected) in [
        (json!(["k", "l"]), &["partial"][..]),
        (json!(["k"]), &["conditions"]),
        (json!(["l"]), &[]),
    ] {
        let mut things = [thing("a", 0), thing("b", 0)];
        things[0]["entries"] = json!(["k"]);
        things[1]["entries"] = keys;
        let rendered = renderer.render(&inputs(&mut store, &things), &mut memo).unwrap();
        let layers = &rendered.declarations.statuses.get_max().unwrap().1.layers;
        let failed = layers.iter().filter(|layer| layer.phase == StatusPhase::Failed);
        assert_eq!(
            failed.flat_map(|layer| layer.fields.keys()).collect::<Vec<_>>(),
            expected
        );
    }
}

#[test]
fn failed_part_withdraws_its_declarations() {
    let rendered = fixture(&format!(
        "{{% call try_part() %}}{PHASES}{CONFIG_MAP}{{{{ fail('x') }}}}{{% endcall %}}"
    ))
    .render(ONE);
    assert_eq!(rendered.declarations, Declarations::default());
}

#[test]
fn entries_are_marked_and_messages_truncated() {
    let unit = r#"{{ status(item, {"parents": [{"gone": none, "conditions": [{"type": "A", "status": true, "message": "é" * 20000}]}]}) }}"#;
    let entry = layers(&fixture(unit).render(ONE)).remove(0).1["parents"][0].take();
    assert_eq!((&entry["by"], entry.get("gone")), (&json!("us"), None));
    assert!((32_760..=32_768).contains(&entry["conditions"][0]["message"].as_str().unwrap().len()));
}

#[test]
fn invalid_declarations_name_the_error() {
    let manifest =
        |metadata: &str| format!(r#"resource({{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {metadata} }})"#);
    for (call, expected) in [
        ("status(none, {})".to_owned(), "needs an object"),
        (
            "status(item, {'a': [{'b': item.missing}]})".to_owned(),
            "status.a[0].b is undefined",
        ),
        (
            "status(item, {'conditions': [{'type': 'A', 'status': 'yes'}]})".to_owned(),
            "no valid `status`",
        ),
        (
            "status(item, {'parents': [{'by': 'them'}]})".to_owned(),
            "instead of \"us\"",
        ),
        (
            manifest("{'name': 'c', 'namespace': 'other'}"),
            "outside of the namespace `default`",
        ),
        (manifest("{'name': '../c'}"), "invalid name"),
        (manifest("{'name': 'c', 'uid': 'u'}"), "metadata.uid"),
    ] {
        let found = findings(&fixture(&format!("{{{{ {call} }}}}")).render(ONE));
        assert!(
            found.len() == 1 && found[0].starts_with("Thing n/a: snippet unit:1") && found[0].contains(expected),
            "{found:?}"
        );
    }
    for (call, expected) in [
        ("resource({'apiVersion': 'v1', 'kind': 'Secret'})", "ownedResources"),
        (
            "status({'apiVersion': 'v1', 'kind': 'Pod', 'metadata': {'name': 'p'} }, {})",
            "watchedResources",
        ),
        ("status(item, {}, when='later')", "not a phase"),
        ("warn('x', reason='two words')", "not a reason"),
    ] {
        assert!(
            fixture(&format!("{{{{ {call} }}}}")).failure(ONE)[0].contains(expected),
            "{call}"
        );
    }
    let unset = Renderer::compile(fixture("").context(json!({ "me": "" })).set, Arc::new(NoPlugins));
    assert!(unset.is_err_and(|findings| findings[0].message.contains("extraContext.me")));
}

#[test]
fn older_object_keeps_a_contested_object() {
    let things = "things: [{metadata: {name: a, creationTimestamp: '2026-02'}}, {metadata: {name: b, creationTimestamp: '2026-01'}}]";
    let rendered = fixture(CONFIG_MAP).render(things);
    let (key, object) = rendered.declarations.objects.get_min().unwrap();
    assert_eq!(
        (key.to_string().as_str(), &object.manifest["data"]["by"]),
        ("configmaps/default/c", &json!("b"))
    );
    assert_eq!(rendered.findings[0].code, FindingCode::RouteConflict);
    assert_eq!(&*rendered.findings[0].object.as_ref().unwrap().name, "a");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn incremental_declarations_equal_cold_ones(worlds in prop::collection::vec(prop::collection::btree_map(0..5_u8, 0..5_u8, 0..5), 1..8)) {
        let unit = format!(
            "{PHASES}{{% if item.mode == 1 %}}{CONFIG_MAP}{{% elif item.mode == 2 %}}{{{{ fail('x') }}}}{{% elif item.mode == 3 %}}\
             {{% for other in resources.things.fetch('n', 't0') %}}{{{{ status(other, {{item.metadata.name: 1}}) }}}}\
             {{{{ keep_resources('unit', other) }}}}{{% endfor %}}{{% endif %}}"
        );
        let fixture = fixture(&unit);
        let renderer = fixture.renderer();
        let mut store = Store::new(fixture.resources.clone());
        let mut memo = Memo::default();
        for world in worlds {
            let things: Vec<_> = world.iter().map(|(name, mode)| thing(&format!("t{name}"), *mode)).collect();
            let inputs = inputs(&mut store, &things);
            let warm = renderer.render(&inputs, &mut memo).unwrap();
            let cold = renderer.render(&inputs, &mut Memo::default()).unwrap();
            prop_assert_eq!(warm.declarations.statuses.len(), things.len());
            prop_assert_eq!((warm.declarations, warm.findings), (cold.declarations, cold.findings));
        }
    }
}
