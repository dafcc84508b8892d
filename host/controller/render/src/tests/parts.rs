//! Tests that an error affects the smallest possible part, and that a quarantine ends with its cause.

use std::{collections::BTreeMap, sync::Arc};

use haptic_model::{Finding, FindingCode, MinorVersion, Rendered, ServerLines, SourceLocation};
use haptic_store::{RawObject, Store};
use serde_json::{Value, json};

use super::fixture::{Fixture, findings, text};
use crate::{Inputs, Memo, Quarantined, Renderer, UnitFailure, content_at};

const MAIN: &str = "global\n{{ hook('units') }}";
const UNITS: &str = "{{ render_each('unit', resources.things.select('role', ['unit'])) }}";

/// A harness for successive renders with one memo.
pub(super) struct Harness {
    renderer: Renderer,
    store: Store,
    memo: Memo,
    pub(super) quarantined: Quarantined,
}

impl Harness {
    pub(super) fn new(unit: &str, on_failure: UnitFailure) -> Self {
        let mut fixture = Fixture::new(MAIN, &[("units/10", UNITS), ("unit", unit)]);
        fixture.set.unit_failure = on_failure;
        let store = Store::new(fixture.resources.clone());
        Self {
            renderer: fixture.renderer(),
            store,
            memo: Memo::default(),
            quarantined: Quarantined::default(),
        }
    }

    pub(super) fn render(&mut self, things: &[(&str, Value)]) -> Rendered {
        let raw = |(name, fields): &(&str, Value)| {
            let mut thing =
                json!({ "apiVersion": "v1", "kind": "Thing", "role": "unit", "metadata": { "name": name } });
            thing
                .as_object_mut()
                .unwrap()
                .extend(fields.as_object().unwrap().clone());
            Arc::new(
                RawObject::new(
                    &thing,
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
        self.store
            .replace_all("things", &things.iter().map(raw).collect::<Vec<_>>())
            .unwrap();
        let inputs = Inputs {
            snapshot: self.store.snapshot(),
            quarantined: self.quarantined.clone(),
            haproxy: MinorVersion::new(3, 4),
        };
        self.renderer.render(&inputs, &mut self.memo).unwrap()
    }

    pub(super) fn reject_content(&mut self, rendered: &Rendered, path: &str, line: u32) {
        Arc::make_mut(&mut self.quarantined.files).insert(content_at(rendered, path, line).unwrap(), rejection());
    }

    fn reject_output(&mut self, rendered: &Rendered, unit: &str) {
        let digest = rendered
            .owners
            .as_ref()
            .unwrap()
            .unit_digest(unit, ServerLines::Ignored)
            .unwrap();
        self.quarantined
            .outputs
            .insert(unit.into(), BTreeMap::from([(digest, rejection())]));
    }
}

fn rejection() -> Finding {
    Finding::error(FindingCode::RefusedByHAProxy, "rejected")
}

fn codes(rendered: &Rendered) -> Vec<FindingCode> {
    rendered.findings.iter().map(|finding| finding.code).collect()
}

const PER_KEY: &str = "{% for key in item.keys_of %}{% call try_part(field='key ' ~ loop.index) %}\
    # part {{ key | length }}\n{% call backend('b' ~ key | length) %}{% endcall %}\
    {{ map_entry('m.map', key=key, value='v') }}{% endcall %}{% endfor %}";

#[test]
fn failing_part_is_discarded_and_other_parts_remain() {
    let rendered =
        Harness::new(PER_KEY, UnitFailure::LeaveOut).render(&[("a", json!({ "keys_of": ["x", "a b", "yy"] }))]);
    assert_eq!(text(&rendered, "maps/m.map"), "x v\nyy v\n");
    assert_eq!(
        rendered.plan.backends.keys().map(AsRef::as_ref).collect::<Vec<&str>>(),
        ["b1", "b2"]
    );
    assert!(!text(&rendered, "haproxy.cfg").contains("part 3"));
    assert_eq!(codes(&rendered), [FindingCode::UnsafeValue]);
    assert!(
        findings(&rendered)[0].starts_with("Thing n/a: snippet unit:2: key 2 is skipped"),
        "{:?}",
        rendered.findings
    );
}

#[test]
fn part_does_not_hide_template_error() {
    let fixture = Fixture::new("{% call try_part() %}{{ nonsense() }}{% endcall %}", &[]);
    assert!(fixture.failure("{}")[0].starts_with("config main:1: "));
}

#[test]
fn rejected_map_entry_skips_its_part_until_released() {
    let mut harness = Harness::new(PER_KEY, UnitFailure::LeaveOut);
    let things = [("a", json!({ "keys_of": ["x", "yy"] }))];
    let first = harness.render(&things);
    harness.reject_content(&first, "maps/m.map", 2);
    let second = harness.render(&things);
    assert_eq!(
        (text(&second, "maps/m.map").as_str(), codes(&second)),
        ("x v\n", vec![FindingCode::RefusedByHAProxy])
    );
    harness.quarantined = Quarantined::default();
    assert_eq!(harness.render(&things).files, first.files);
}

const READS_ANOTHER: &str = "{% set other = resources.things.get_single('n', 'other') %}\
    {% call backend(item.metadata.name) %}timeout server {{ item.timeout or other.timeout }}\n\
    {{ server('s', other.address, 80) }}{% endcall %}";

fn with_other(own: &str, timeout: &str, address: &str) -> [(&'static str, Value); 2] {
    [
        ("a", json!({ "timeout": own })),
        (
            "other",
            json!({ "role": "data", "timeout": timeout, "address": address }),
        ),
    ]
}

#[test]
fn quarantine_ends_on_text_change_but_not_on_endpoint_change() {
    let mut harness = Harness::new(READS_ANOTHER, UnitFailure::LeaveOut);
    let bad = harness.render(&with_other("", "bad", "10.0.0.1"));
    harness.reject_output(&bad, "unit/Thing/n/a");
    for address in ["10.0.0.1", "10.0.0.2"] {
        let rendered = harness.render(&with_other("", "bad", address));
        assert_eq!(
            (rendered.plan.backends.len(), codes(&rendered)),
            (0, vec![FindingCode::RefusedByHAProxy])
        );
    }
    let rendered = harness.render(&with_other("", "5s", "10.0.0.2"));
    assert_eq!((rendered.plan.backends.len(), codes(&rendered)), (1, vec![]));
}

#[test]
fn keep_last_renders_the_last_good_object_with_current_endpoints() {
    let mut harness = Harness::new(READS_ANOTHER, UnitFailure::KeepLast);
    harness.render(&with_other("5s", "", "10.0.0.1"));
    for address in ["10.0.0.1", "10.0.0.2"] {
        let rendered = harness.render(&with_other("a\nb", "", address));
        let config = text(&rendered, "haproxy.cfg");
        assert!(
            config.contains("timeout server 5s") && config.contains(address),
            "{config}"
        );
        assert!(codes(&rendered).contains(&FindingCode::UnsafeValue));
    }
    assert_eq!(codes(&harness.render(&with_other("6s", "", "10.0.0.2"))), []);
}

#[test]
fn keep_last_keeps_the_output_when_another_object_is_the_cause() {
    let mut harness = Harness::new(READS_ANOTHER, UnitFailure::KeepLast);
    let good = harness.render(&with_other("5s", "", "10.0.0.1"));
    assert_eq!(harness.render(&with_other("5s", "", "no address")).files, good.files);
}

#[test]
fn keep_last_skips_a_version_that_haproxy_rejected() {
    let mut harness = Harness::new(READS_ANOTHER, UnitFailure::KeepLast);
    let good = harness.render(&with_other("5s", "", "10.0.0.1"));
    let bad = harness.render(&with_other("bad", "", "10.0.0.1"));
    harness.reject_output(&bad, "unit/Thing/n/a");
    assert_eq!(harness.render(&with_other("bad", "", "10.0.0.1")).files, good.files);
}

#[test]
fn keep_last_forgets_a_deleted_object() {
    let mut harness = Harness::new(READS_ANOTHER, UnitFailure::KeepLast);
    harness.render(&with_other("5s", "", "10.0.0.1"));
    harness.render(&with_other("", "", "10.0.0.1")[1..]);
    assert!(
        harness
            .render(&with_other("a\nb", "", "10.0.0.1"))
            .plan
            .backends
            .is_empty()
    );
}

#[test]
fn out_of_fuel_skips_only_that_object() {
    let unit = "{% set ns = namespace(s='x') %}{% for i in range(item.doublings) %}{% set ns.s = ns.s ~ ns.s %}{% endfor %}\
        {% call backend(item.metadata.name) %}{% endcall %}";
    let things = [
        ("huge", json!({ "doublings": 40 })),
        ("small", json!({ "doublings": 4 })),
    ];
    let rendered = Harness::new(unit, UnitFailure::LeaveOut).render(&things);
    assert_eq!(
        rendered.plan.backends.keys().map(AsRef::as_ref).collect::<Vec<&str>>(),
        ["small"]
    );
    assert!(
        findings(&rendered)[0].starts_with("Thing n/huge: snippet unit:1: out of fuel"),
        "{:?}",
        rendered.findings
    );
}

#[test]
fn older_object_wins_port_conflict() {
    let unit = "frontend {{ item.metadata.name }}\n  {{ bind(item.metadata.name, 9000, address=item.address) }}\n\
        {{ map_entry('m.map', key=item.metadata.name, value='v') }}";
    for (old, young, conflict) in [
        ("", "", true),
        ("127.0.0.1", "", true),
        ("", "127.0.0.1", true),
        ("::", "127.0.0.1", true),
        ("127.0.0.1", "::ffff:127.0.0.1", true),
        ("127.0.0.1", "127.0.0.2", false),
        ("", "::1", false),
    ] {
        let created = |name, day, address| {
            let metadata = json!({ "name": name, "creationTimestamp": format!("2026-01-0{day}T00:00:00Z") });
            (name, json!({ "address": address, "metadata": metadata }))
        };
        let things = [created("a-young", 2, young), created("b-old", 1, old)];
        let mut harness = Harness::new(unit, UnitFailure::LeaveOut);
        let rendered = harness.render(&things);
        assert_eq!(harness.render(&things).files, rendered.files);
        assert_eq!(rendered.plan.binds.len(), if conflict { 1 } else { 2 }, "{old} {young}");
        assert_eq!(text(&rendered, "haproxy.cfg").contains("a-young"), !conflict);
        assert_eq!(text(&rendered, "maps/m.map").contains("a-young"), !conflict);
        assert_eq!(
            codes(&rendered),
            Vec::from_iter(conflict.then_some(FindingCode::RouteConflict))
        );
        let released = harness.render(&things[..1]);
        assert_eq!(
            &*released
                .bind_origin(&released.plan.binds[0])
                .unwrap()
                .object
                .as_ref()
                .unwrap()
                .name,
            "a-young"
        );
    }
}

#[test]
fn object_cannot_take_a_port_of_the_configuration() {
    let main = "frontend own\n  {{ bind('own', 80) }}\n{{ render_each('unit', resources.things.list()) }}";
    let fixture = Fixture::new(
        main,
        &[("unit", "frontend x\n  {{ bind('x', 80, address='127.0.0.1') }}\n")],
    );
    let rendered = fixture.render("things: [{metadata: {name: a, namespace: n}}]");
    assert_eq!(
        (rendered.plan.binds.len(), codes(&rendered)),
        (1, vec![FindingCode::RouteConflict])
    );
}

#[test]
fn smaller_bufsize_lowers_the_map_line_limit() {
    let main = "global\n  tune.bufsize 8192\n{{ render_each('unit', resources.things.list()) }}";
    let fixture = Fixture::new(
        main,
        &[("unit", "{{ map_entry('m.map', key='k' * item.length, value='v') }}")],
    )
    .map("m.map", "{{ 'x' * 9000 }} v\n", false);
    let things = "things: [{metadata: {name: a, namespace: n}, length: 8188}, {metadata: {name: b, namespace: n}, length: 8189}]";
    let rendered = fixture.render(things);
    assert_eq!(text(&rendered, "maps/m.map").len(), 8191);
    assert_eq!(codes(&rendered), [FindingCode::UnsafeValue; 2]);
}

#[test]
fn line_with_more_than_64_words_fails_its_unit() {
    let words = "{% for i in range(item.words - 3) %} {{ 'a b' }}{% endfor %}\n\n";
    for unit in [
        format!("acl a path{words}"),
        format!("{{% call backend('b') %}}acl a path{words}{{% endcall %}}"),
    ] {
        let mut harness = Harness::new(&unit, UnitFailure::LeaveOut);
        assert_eq!(codes(&harness.render(&[("a", json!({ "words": 64 }))])), []);
        assert_eq!(
            codes(&harness.render(&[("a", json!({ "words": 65 }))])),
            [FindingCode::UnsafeValue]
        );
    }
}

#[test]
fn sockets_conflict_only_within_their_transport() {
    let unit = "frontend {{ item.metadata.name }}\n  {{ bind('x', item.port, **item.options) }}\n";
    let socket = |port: serde_json::Value, options| json!({ "port": port, "options": options });
    let local = |address| socket(json!(null), json!({ "address": address }));
    let tcp = socket(json!(9001), json!({}));
    let quic = socket(json!(9001), json!({ "quic": true }));
    for (one, other, conflict) in [
        (&tcp, &quic, false),
        (&tcp, &socket(json!("9000-9002"), json!({})), true),
        (&tcp, &socket(json!("9002-9004"), json!({})), false),
        (
            &quic,
            &socket(json!(9001), json!({ "address": "quic4@127.0.0.1" })),
            true,
        ),
        (&quic, &socket(json!(9001), json!({ "address": "quic6@[::1]" })), false),
        (
            &socket(json!(9001), json!({ "dual_stack": true })),
            &socket(json!(9001), json!({ "address": "::1" })),
            true,
        ),
        (&local("/run/a.sock"), &local("unix@/run/a.sock"), true),
        (&local("abns@a"), &local("abns@a"), true),
        (&local("abns@a"), &local("abns@b"), false),
    ] {
        let rendered = Harness::new(unit, UnitFailure::LeaveOut).render(&[("a", one.clone()), ("b", other.clone())]);
        assert_eq!(
            codes(&rendered),
            Vec::from_iter(conflict.then_some(FindingCode::RouteConflict)),
            "{one} {other}"
        );
    }
    for invalid in [
        socket(json!("9002-9000"), json!({})),
        socket(json!("0-2"), json!({})),
        socket(json!("1-65535"), json!({})),
        socket(json!(9001), json!({ "address": "quic4@::1" })),
        socket(json!(9001), json!({ "address": "fd@3" })),
        local("unix@/run/../etc/passwd"),
        local("abns@a accept-proxy"),
        local("abns@a,:80"),
    ] {
        let rendered = Harness::new(unit, UnitFailure::LeaveOut).render(&[("a", invalid.clone())]);
        assert_eq!(codes(&rendered), [FindingCode::InvalidValue], "{invalid}");
    }
}
