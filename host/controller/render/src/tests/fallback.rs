//! Tests `on_failure`.

use std::sync::Arc;

use serde_json::{Value, json};

use super::{
    fixture::{Fixture, text},
    parts::Harness,
    warm::history,
};
use crate::UnitFailure;

const EACH: &str = "{% set map = map_file('m.map') %}{{ render_each('unit', resources.things.list()) }}";
const ON_FAILURE: &str =
    "{% call on_failure() %}{{ map_entry('m.map', key=item.metadata.name, value='closed') }}{% endcall %}";

fn thing(name: &str, value: &str) -> Value {
    json!({ "apiVersion": "v1", "kind": "Thing", "metadata": { "namespace": "n", "name": name }, "value": value })
}

/// Returns the map after each step. `history` also compares every render with a cold one.
fn maps(rest: &str, steps: &[&[Value]]) -> Vec<String> {
    let fixture = Fixture::new(EACH, &[("unit", &format!("{ON_FAILURE}{rest}"))]);
    history(&fixture, steps)
        .iter()
        .map(|rendered| text(rendered, "maps/m.map"))
        .collect()
}

#[test]
fn fallback_holds_only_while_the_unit_fails() {
    let rest = "{{ map_entry('m.map', key=item.metadata.name, value='open') }}\
                {% if item.value == 'bad' %}{{ fail('bad') }}{% endif %}";
    let steps = [[thing("a", "good")], [thing("a", "bad")], [thing("a", "good")]];
    assert_eq!(
        maps(rest, &[&steps[0], &steps[1], &steps[2]]),
        ["a open\n", "a closed\n", "a open\n"]
    );
}

#[test]
fn fallback_holds_when_the_unit_runs_out_of_fuel() {
    let rest = "{% for _ in range(10000) %}{{ ('x' * 1000000) | length }}{% endfor %}";
    assert_eq!(maps(rest, &[&[thing("a", "")]]), ["a closed\n"]);
}

#[test]
fn fallback_holds_while_a_joined_line_has_no_room_for_the_unit() {
    let rest = "{{ map_entry('joined.map', key='k', value=item.value, join='^') }}";
    let a = thing("a", &"x".repeat(9000));
    let b = thing("b", &"y".repeat(9000));
    let only = std::slice::from_ref;
    assert_eq!(
        maps(rest, &[only(&a), &[a.clone(), b.clone()], only(&b)]),
        ["", "b closed\n", ""]
    );
}

#[test]
fn fallback_holds_while_the_unit_is_quarantined() {
    let mut harness = Harness::new(
        &format!("{ON_FAILURE}{{{{ map_entry('m.map', key='k', value='open') }}}}"),
        UnitFailure::LeaveOut,
    );
    assert_eq!(text(&harness.render(&[("a", json!({}))]), "maps/m.map"), "k open\n");
    harness.quarantined.units.insert(Arc::from("unit/Thing/n/a"));
    assert_eq!(text(&harness.render(&[("a", json!({}))]), "maps/m.map"), "a closed\n");
}

#[test]
fn fallback_snippet_has_its_own_fuel_and_can_emit() {
    let main = format!("{EACH}{{% for key in collected_keys('failed') %}}# {{{{ key[0] }}}}\n{{% endfor %}}");
    let unit = "{{ on_failure(render='closed') }}{% if item.value == 'revoked' %}{{ on_failure(render=none) }}{% endif %}\
                {% for _ in range(10000 if item.value else 0) %}{{ ('x' * 1000000) | length }}{% endfor %}";
    let closed = format!(
        "{ON_FAILURE}{{% if item.value == 'twice' %}}{{{{ fail('again') }}}}{{% endif %}}\
         {{{{ map_entry('m.map', key='exact', value='closed') }}}}{{{{ emit('failed', key=['emitted']) }}}}"
    );
    let fixture = Fixture::new(&main, &[("unit", unit), ("closed", &closed)]);
    let steps = ["", "once", "twice", "revoked", "once", ""].map(|value| [thing("a", value)]);
    let renders = history(&fixture, &steps.each_ref().map(|step| &step[..]));
    let maps: Vec<_> = renders.iter().map(|render| text(render, "maps/m.map")).collect();
    assert_eq!(maps, ["", "exact closed\n", "a closed\n", "", "exact closed\n", ""]);
    let emitted: Vec<_> = renders
        .iter()
        .map(|render| text(render, "haproxy.cfg").contains("emitted"))
        .collect();
    assert_eq!(emitted, [false, true, false, false, true, false]);
}

#[test]
fn on_failure_outside_of_a_unit_is_a_template_error() {
    let errors = Fixture::new("{% call on_failure() %}{% endcall %}", &[]).failure("{}");
    assert!(errors[0].contains("only in a unit"), "{errors:?}");
}
