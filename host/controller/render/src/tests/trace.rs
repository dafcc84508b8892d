//! Tests for the recording of template runs.

use std::time::Duration;

use super::fixture::Fixture;
use crate::Tracer;

#[test]
fn records_nested_and_failed_templates_without_changing_the_output() {
    let mut fixture = Fixture::new(
        "  {% if true %}\nglobal\n{% endif %}\n{{ hook('h') }}",
        &[
            ("h/units", "{{ render_each('unit', resources.things.list()) }}"),
            (
                "unit",
                "{% call try_part() %}{% include 'bad' %}{% endcall %}{% from 'm' import m %}# {{ m(item.v) }}\n",
            ),
            ("bad", "{{ fail('no') }}"),
            ("m", "{% macro m(v) %}{{ v }}{% endmacro %}"),
        ],
    );
    let objects = "things: [{metadata: {name: a, namespace: n}}, {metadata: {name: b, namespace: n}, v: 1}]";
    let plain = fixture.render(objects);
    let tracer = Tracer::default();
    fixture.set.tracer = Some(tracer.clone());
    assert_eq!(fixture.render(objects).plan.id, plain.plan.id);
    let spans = tracer.take();
    let outline: Vec<_> = spans
        .iter()
        .map(|span| {
            (
                span.depth,
                &*span.template,
                span.object.as_ref().map_or("", |object| &*object.name),
                span.failed,
            )
        })
        .collect();
    let expected = [
        (0, "config main", "", false),
        (1, "snippet h/units", "", false),
        (2, "snippet unit", "a", true),
        (3, "snippet bad", "a", true),
        (3, "snippet m", "a", false),
        (2, "snippet unit", "b", false),
        (3, "snippet bad", "b", true),
        (3, "snippet m", "b", false),
    ];
    assert_eq!(outline, expected);
    assert_eq!(spans.iter().map(|span| span.own).sum::<Duration>(), spans[0].total);
}
