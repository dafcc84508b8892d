//! Tests map entries with `join`, `order` and `backends`.

use haptic_model::{Entries, FindingCode, Rendered, Severity};
use serde_json::{Value, json};

use super::{
    fixture::{Fixture, findings, text},
    parts::Harness,
    warm::history,
};
use crate::UnitFailure;

const EACH: &str = "{{ render_each('unit', resources.things.list()) }}";
const CLAIM: &str = "{{ map_entry('m.map', key=item.key | default('k'), value=item.value, join=item.join | default('^'), \
                     order=item.order | default([]), backends=item.backends | default([])) }}";

/// Returns objects `t0`, `t1` and so on with these fields. The last one is the oldest.
fn things(fields: &[Value]) -> Vec<Value> {
    let thing = |(index, fields): (usize, &Value)| {
        let created = format!("2026-01-0{}T00:00:00Z", 9 - index);
        let metadata = json!({ "namespace": "n", "name": format!("t{index}"), "creationTimestamp": created });
        let mut thing = json!({ "apiVersion": "v1", "kind": "Thing", "metadata": metadata });
        thing.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        thing
    };
    fields.iter().enumerate().map(thing).collect()
}

fn render(main: &str, fields: &[Value]) -> Rendered {
    history(&Fixture::new(main, &[("unit", CLAIM)]), &[&things(fields)]).remove(0)
}

fn errors(rendered: &Rendered) -> Vec<(&str, FindingCode)> {
    let errors = rendered.findings.iter().filter(|finding| finding.severity == Severity::Error);
    errors.map(|finding| (&*finding.object.as_ref().unwrap().name, finding.code)).collect()
}

#[test]
fn joins_by_order_then_age_then_declaration() {
    let own = "{% for value in ['own2', 'own1'] %}{{ map_entry('m.map', key='k', value=value, join='^', order=[false, -2]) }}\
               {% endfor %}";
    let rendered = render(
        &format!("{EACH}{own}"),
        &[
            json!({ "value": "young", "order": [false, -2], "backends": ["b", "a"] }),
            json!({ "value": "last", "order": [true, -10] }),
            json!({ "value": "old", "order": [false, -2], "backends": ["b", "c"] }),
            json!({ "value": "first", "order": [false, -10] }),
        ],
    );
    assert_eq!(text(&rendered, "maps/m.map"), "k first^own2^own1^old^young^last\n");
    assert_eq!(rendered.findings, []);
    let Entries::Map { entries, .. } = &rendered.plan.files["maps/m.map"].entries else { panic!("not a map") };
    assert_eq!(entries[0].backends.as_ref().unwrap().join(" "), "a b c");
    assert_eq!(rendered.sources.origin("maps/m.map", 1).unwrap().unit.as_deref(), Some("unit/Thing/n/t3"));
    let parts = rendered.owners.as_ref().unwrap().entry_parts("maps/m.map", "k");
    assert_eq!((&*parts[3].value, parts[3].origin.unit.as_deref()), ("old", Some("unit/Thing/n/t2")));
}

#[test]
fn drops_the_youngest_claims_of_a_line_that_is_too_long() {
    let value = |letter: &str, length| json!({ "value": letter.repeat(length) });
    let exact = render(EACH, &[value("c", 1), value("b", 7000), value("a", 7997)]);
    assert_eq!(text(&exact, "maps/m.map"), format!("k {}^{}\n", "a".repeat(7997), "b".repeat(7000)));
    assert_eq!(errors(&exact), [("t0", FindingCode::UnsafeValue)]);
    let oversized = render(EACH, &[value("b", 1), value("a", 15_000)]);
    assert_eq!(text(&oversized, "maps/m.map"), "k b\n", "a claim that cannot fit displaces nothing");
    assert_eq!(errors(&oversized), [("t1", FindingCode::UnsafeValue)]);
}

#[test]
fn rejects_the_separator_in_a_value_and_claims_that_join_differently() {
    let rendered = render(
        EACH,
        &[
            json!({ "value": "a^b" }),
            json!({ "value": "plain", "join": null }),
            json!({ "value": "comma", "join": "," }),
            json!({ "value": "old" }),
        ],
    );
    assert_eq!(text(&rendered, "maps/m.map"), "k old\n");
    let mut errors = errors(&rendered);
    errors.sort_unstable();
    let conflict = FindingCode::RouteConflict;
    assert_eq!(errors, [("t0", FindingCode::UnsafeValue), ("t1", conflict), ("t2", conflict)]);
    let failure = Fixture::new("{{ map_entry('m.map', key='k', value='v', join='^^') }}", &[]).failure("{}");
    assert!(failure[0].contains("`join` must be one printable character"), "{failure:?}");
}

#[test]
fn order_sorts_the_lines_of_an_ordered_map() {
    let line = |key: &str, order: i32| json!({ "key": key, "value": "v", "join": null, "order": [order] });
    let main = format!("# {{{{ map_file('m.map', ordered=true) }}}}\n{EACH}");
    let rendered = render(&main, &[line("a", 1), line("b", -1), line("c", 1)]);
    assert_eq!(text(&rendered, "maps/m.map"), "b v\nc v\na v\n");
}

#[test]
fn ordered_map_keeps_the_order_of_plain_items() {
    let main = "# {{ map_file('m.map', ordered=true) }}\n{{ render_each('unit', ['c', 'a', 'd', 'b']) }}";
    let rendered = Fixture::new(main, &[("unit", "{{ map_entry('m.map', key=item, value='v') }}")]).render("{}");
    assert_eq!(text(&rendered, "maps/m.map"), "c v\na v\nd v\nb v\n");
}

#[test]
fn a_change_of_backends_alone_reaches_the_plan() {
    let step = |backend: &str| things(&[json!({ "value": "v", "backends": [backend] })]);
    let rendered = history(&Fixture::new(EACH, &[("unit", CLAIM)]), &[&step("a"), &step("b")]);
    assert_ne!(rendered[0].plan, rendered[1].plan);
}

#[test]
fn quarantine_of_a_joined_line_ends_up_excluding_only_the_bad_claim() {
    for bad in ["a", "b", "c"] {
        let things = ["a", "b", "c"].map(|name| (name, json!({ "value": if name == bad { "bad" } else { name } })));
        let mut harness = Harness::new(CLAIM, UnitFailure::LeaveOut);
        let mut rendered = harness.render(&things);
        for _ in 0..3 {
            if text(&rendered, "maps/m.map").contains("bad") {
                harness.reject_content(&rendered, "maps/m.map", 1);
                rendered = harness.render(&things);
            }
        }
        assert!(!text(&rendered, "maps/m.map").contains("bad"), "{bad}");
        assert_eq!(errors(&rendered), [(bad, FindingCode::RefusedByHAProxy)], "{:?}", findings(&rendered));
    }
}

#[test]
fn a_line_is_a_guard_while_any_of_its_claims_is() {
    let is_guard = |rendered: &Rendered| match &rendered.plan.files["maps/m.map"].entries {
        Entries::Map { entries, .. } => entries[0].guard,
        other => panic!("not a map: {other:?}"),
    };
    let claim = "{{ map_entry('m.map', key='k', value='v', join=item.join, guard=item.guard) }}";
    let ordered = format!("# {{{{ map_file('m.map', ordered=true) }}}}\n{EACH}");
    for (main, join, claims) in [(EACH, None, 1), (EACH, None, 2), (EACH, Some("^"), 2), (ordered.as_str(), None, 1)] {
        let step = |guard: bool| {
            things(&[json!({ "join": join, "guard": guard }), json!({ "join": join, "guard": false })][..claims])
        };
        let rendered = history(&Fixture::new(main, &[("unit", claim)]), &[&step(false), &step(true), &step(false)]);
        assert_eq!(rendered.iter().map(is_guard).collect::<Vec<_>>(), [false, true, false], "{join:?} {claims}");
    }
}

#[test]
fn a_yielding_claim_applies_only_while_it_is_the_oldest_and_no_other_kind_exists() {
    let claim = "{{ map_entry('m.map', key='k', value=item.value, yields=item.yields) }}";
    let step = |claims: &[(&str, bool)]| {
        things(&claims.iter().map(|(value, yields)| json!({ "value": value, "yields": yields })).collect::<Vec<_>>())
    };
    let steps = [
        step(&[("first", true)]),
        step(&[("firm", false), ("first", true), ("second", true)]),
        step(&[("first", true), ("second", true)]),
    ];
    let rendered = history(&Fixture::new(EACH, &[("unit", claim)]), &steps.each_ref().map(Vec::as_slice));
    for (rendered, expected) in rendered.iter().zip(["k first", "k firm", "k second"]) {
        assert_eq!(text(rendered, "maps/m.map").trim(), expected);
        assert!(rendered.findings.is_empty(), "{:?}", findings(rendered));
    }
}
