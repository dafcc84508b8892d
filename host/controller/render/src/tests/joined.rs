//! Tests map entries with `join`, `order` and `backends`.

use std::collections::BTreeMap;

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
        thing
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        thing
    };
    fields.iter().enumerate().map(thing).collect()
}

fn render(main: &str, fields: &[Value]) -> Rendered {
    history(&Fixture::new(main, &[("unit", CLAIM)]), &[&things(fields)]).remove(0)
}

fn errors(rendered: &Rendered) -> Vec<(&str, FindingCode)> {
    let errors = rendered
        .findings
        .iter()
        .filter(|finding| finding.severity == Severity::Error);
    errors
        .map(|finding| (&*finding.object.as_ref().unwrap().name, finding.code))
        .collect()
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
    let Entries::Map { entries, .. } = &rendered.plan.files["maps/m.map"].entries else {
        panic!("not a map")
    };
    assert_eq!(entries[0].backends.as_ref().unwrap().join(" "), "a b c");
    assert_eq!(
        rendered.sources.origin("maps/m.map", 1).unwrap().unit.as_deref(),
        Some("unit/Thing/n/t3")
    );
    let parts = rendered.owners.as_ref().unwrap().entry_parts("maps/m.map", "k");
    assert_eq!(
        (&*parts[3].value, parts[3].origin.unit.as_deref()),
        ("old", Some("unit/Thing/n/t2"))
    );
}

#[test]
fn drops_the_youngest_claims_of_a_line_that_is_too_long() {
    let value = |letter: &str, length| json!({ "value": letter.repeat(length) });
    let exact = render(EACH, &[value("c", 1), value("b", 7000), value("a", 7997)]);
    assert_eq!(
        text(&exact, "maps/m.map"),
        format!("k {}^{}\n", "a".repeat(7997), "b".repeat(7000))
    );
    assert_eq!(errors(&exact), [("t0", FindingCode::UnsafeValue)]);
    let oversized = render(EACH, &[value("b", 1), value("a", 15_000)]);
    assert_eq!(
        text(&oversized, "maps/m.map"),
        "k b\n",
        "a claim that cannot fit displaces nothing"
    );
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
    assert_eq!(
        errors,
        [("t0", FindingCode::UnsafeValue), ("t1", conflict), ("t2", conflict)]
    );
    let failure = Fixture::new("{{ map_entry('m.map', key='k', value='v', join='^^') }}", &[]).failure("{}");
    assert!(
        failure[0].contains("`join` must be one printable character"),
        "{failure:?}"
    );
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
        assert_eq!(
            errors(&rendered),
            [(bad, FindingCode::RefusedByHAProxy)],
            "{:?}",
            findings(&rendered)
        );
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
    for (main, join, claims) in [
        (EACH, None, 1),
        (EACH, None, 2),
        (EACH, Some("^"), 2),
        (ordered.as_str(), None, 1),
    ] {
        let step = |guard: bool| {
            things(
                &[
                    json!({ "join": join, "guard": guard }),
                    json!({ "join": join, "guard": false }),
                ][..claims],
            )
        };
        let rendered = history(
            &Fixture::new(main, &[("unit", claim)]),
            &[&step(false), &step(true), &step(false)],
        );
        assert_eq!(
            rendered.iter().map(is_guard).collect::<Vec<_>>(),
            [false, true, false],
            "{join:?} {claims}"
        );
    }
}

#[test]
fn a_yielding_claim_applies_only_while_it_is_the_oldest_and_no_other_kind_exists() {
    let claim = "{{ map_entry('m.map', key='k', value=item.value, yields=item.yields) }}";
    let step = |claims: &[(&str, bool)]| {
        things(
            &claims
                .iter()
                .map(|(value, yields)| json!({ "value": value, "yields": yields }))
                .collect::<Vec<_>>(),
        )
    };
    let steps = [
        step(&[("first", true)]),
        step(&[("firm", false), ("first", true), ("second", true)]),
        step(&[("first", true), ("second", true)]),
    ];
    let rendered = history(
        &Fixture::new(EACH, &[("unit", claim)]),
        &steps.each_ref().map(Vec::as_slice),
    );
    for (rendered, expected) in rendered.iter().zip(["k first", "k firm", "k second"]) {
        assert_eq!(text(rendered, "maps/m.map").trim(), expected);
        assert!(rendered.findings.is_empty(), "{:?}", findings(rendered));
    }
}

const OVERFLOWING: &str = "{% for value in item.parts %}{{ map_entry('m.map', key=item.key | default('k'), value=value, \
                           join='^', guard=item.guard is true, overflow={'prefix': '?', 'skipped': 'full'}) }}{% endfor %}";

/// Returns the parts of the line `k`, from its fragments if it has any.
fn parts_of_line(rendered: &Rendered) -> Vec<String> {
    let map = text(rendered, "maps/m.map");
    let lines: BTreeMap<_, _> = map.lines().filter_map(|line| line.split_once(' ')).collect();
    assert!(map.lines().is_sorted() && map.lines().all(|line| line.len() <= 15_000));
    let pages = lines["k"]
        .split('^')
        .map(|part| part.strip_prefix('?').map_or(part, |key| lines[key]));
    pages.flat_map(|page| page.split('^')).map(str::to_owned).collect()
}

#[test]
fn a_line_overflows_into_fragments_that_leave_with_it() {
    let parts = |name: &str, count: usize| (0..count).map(|index| format!("{name}{index:099}")).collect::<Vec<_>>();
    let step = |young: usize, old: usize| {
        let other = json!({ "key": "other", "parts": parts("a", old) });
        things(&[
            json!({ "parts": parts("b", young) }),
            json!({ "parts": parts("a", old) }),
            other,
        ])
    };
    let sizes = [(1, 1), (400, 1), (400, 300), (401, 300), (0, 300), (1, 2)];
    let steps = sizes.map(|(young, old)| step(young, old));
    let fixture = Fixture::new(EACH, &[("unit", OVERFLOWING)]);
    let rendered = history(&fixture, &steps.each_ref().map(Vec::as_slice));
    for ((rendered, (young, old)), step) in rendered.iter().zip(sizes).zip(&steps) {
        assert_eq!(parts_of_line(rendered), [parts("a", old), parts("b", young)].concat());
        assert_eq!(
            (&rendered.plan, rendered.findings.len()),
            (&history(&fixture, &[step])[0].plan, 0)
        );
    }
    assert_eq!(text(&rendered[5], "maps/m.map").lines().count(), 2);
}

#[test]
fn a_full_line_ends_with_the_replacement_of_its_skipped_claims() {
    for (length, fitting) in [(10, 4096), (14_000, 128)] {
        let old = json!({ "parts": vec!["a".repeat(length); fitting] });
        let step = things(&[json!({ "parts": ["b".repeat(length)], "guard": true }), old]);
        let rendered = history(&Fixture::new(EACH, &[("unit", OVERFLOWING)]), &[&step]).remove(0);
        assert_eq!(parts_of_line(&rendered)[fitting..], ["full"]);
        assert_eq!(errors(&rendered), [("t0", FindingCode::UnsafeValue)]);
        let Entries::Map { entries, .. } = &rendered.plan.files["maps/m.map"].entries else {
            panic!("not a map")
        };
        assert!(entries.iter().all(|entry| entry.guard == (&*entry.key == "k")));
    }
}

#[test]
fn any_guard_with_a_higher_order_shadows_a_claim() {
    let claim = "{% for value in item.parts %}{{ map_entry('m.map', key='k', value=value, join='^', guard='guard' in value, \
                 order=['first' not in value], shadowed_by_guards=value == 'first') }}{% endfor %}";
    let step = |young: &[&str], old: &[&str]| things(&[json!({ "parts": young }), json!({ "parts": old })]);
    let steps = [
        step(&["first"], &["open"]),
        step(&["first"], &["guard"]),
        step(&["guard"], &["first"]),
        step(&["guard", "first"], &[]),
        step(&["first-guard"], &["first"]),
    ];
    let rendered = history(
        &Fixture::new(EACH, &[("unit", claim)]),
        &steps.each_ref().map(Vec::as_slice),
    );
    assert!(rendered.iter().map(|render| render.findings.len()).eq([0, 1, 1, 1, 0]));
}

#[test]
fn a_claim_after_another_with_its_condition_is_reported() {
    let claim = "{{ map_entry('m.map', key='k', value=item.value, join='^', condition=item.condition) }}";
    let step = |value: &str, condition: Value| {
        things(&[
            json!({ "value": value, "condition": condition }),
            json!({ "value": "old", "condition": "a" }),
        ])
    };
    let steps = [
        step("new", json!("b")),
        step("new", json!("a")),
        step("old", json!("a")),
        step("new", Value::Null),
    ];
    let rendered = history(
        &Fixture::new(EACH, &[("unit", claim)]),
        &steps.each_ref().map(Vec::as_slice),
    );
    assert!(rendered.iter().map(|render| render.findings.len()).eq([0, 1, 0, 0]));
    assert_eq!(&*rendered[1].findings[0].object.as_ref().unwrap().name, "t0");
}

#[test]
fn a_conditional_finding_lasts_as_long_as_its_entry() {
    let unit = "{% for key in item.has %}{{ map_entry('m.map', key=key, value='v') }}{% endfor %}\
                {{ warn('closed', while_entry={'map': 'm.map', 'keys': item.reads}) }}";
    let step = |has: &[&str], reads: &[&str]| {
        things(&[json!({ "has": has, "reads": [] }), json!({ "has": [], "reads": reads })])
    };
    let steps = [
        step(&[], &["a"]),
        step(&["a"], &["a"]),
        step(&["a"], &["ab"]),
        step(&["a", "b"], &["a", "b"]),
        step(&["a"], &["a"])[..1].to_vec(),
        step(&["b"], &["a"]),
    ];
    let rendered = history(
        &Fixture::new(EACH, &[("unit", unit)]),
        &steps.each_ref().map(Vec::as_slice),
    );
    assert!(
        rendered
            .iter()
            .map(|render| render.findings.len())
            .eq([0, 1, 0, 1, 0, 0])
    );
    assert_eq!(&*rendered[1].findings[0].object.as_ref().unwrap().name, "t1");
}
