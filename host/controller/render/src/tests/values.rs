//! Tests `emit`, `collected` and `collected_keys`.

use serde_json::{Value, json};

use super::{
    fixture::{Fixture, findings, text},
    warm::history,
};

const EACH: &str = "{{ render_each('unit', resources.things.list()) }}";
const THINGS: &str = "things:
- {metadata: {namespace: n, name: a, creationTimestamp: '2026-01-02T00:00:00Z'}}
- {metadata: {namespace: n, name: b, creationTimestamp: '2026-01-01T00:00:00Z'}}";

/// Renders `unit` for the objects `a` and the older `b`, and then returns the value of `expression` as JSON.
fn read(unit: &str, expression: &str) -> Value {
    let fixture = Fixture::new(EACH, &[("unit", unit)]).file("out", &format!("{{{{ ({expression}) | tojson }}}}"));
    serde_json::from_str(&text(&fixture.render(THINGS), "general/out")).unwrap()
}

#[test]
fn orders_values_by_key_then_age_then_declaration() {
    let unit = "{% for key in [['k', 10], ['k', 9], ['k', 9], 'k', 'kk'] %}\
                {{ emit('c', key=key, value=item.metadata.name ~ loop.index) }}{% endfor %}";
    assert_eq!(
        read(unit, "collected('c', 'k')"),
        json!(["b4", "a4", "b2", "b3", "a2", "a3", "b1", "a1"])
    );
    assert_eq!(read(unit, "collected('c', 'k', 10)"), json!(["b1", "a1"]));
    assert_eq!(read(unit, "collected('c', ['k', 10])[-1]"), json!("a1"));
    assert_eq!(read(unit, "collected('c', 'k', '10')"), json!([]));
    assert_eq!(
        read(unit, "collected_keys('c')"),
        json!([["k"], ["k", 9], ["k", 10], ["kk"]])
    );
    assert_eq!(read(unit, "collected_keys('c', 'k')[1:]"), json!([["k", 9], ["k", 10]]));
    let summary = "[collected('c') | length, collected('c') | first, not collected('c'), not collected('unknown')]";
    assert_eq!(read(unit, summary), json!([10, "b4", false, true]));
    assert_eq!(
        read(unit, "[['k', 9] in collected_keys('c'), 'b5' in collected('c')]"),
        json!([true, true])
    );
}

#[test]
fn copies_plain_data() {
    let unit = "{% set state = namespace(n=1) %}{{ emit('c', value=[state, none, 1.5, range(2), item.metadata.name]) }}\
                {% set state.n = 2 %}{{ emit('default') }}{{ emit('none', value=none) }}";
    assert_eq!(
        read(unit, "collected('c') | first"),
        json!([{ "n": 1 }, null, 1.5, [0, 1], "b"])
    );
    assert_eq!(
        read(unit, "[collected('default'), collected('none')]"),
        json!([[true, true], [null, null]])
    );
}

#[test]
fn emitted_object_stays_an_object_and_emitted_text_stays_untrusted() {
    let main = format!("{EACH}{{{{ render_each('second', collected('c')) }}}}");
    let unit = "{{ emit('c', value=item) }}{{ emit('text', value='a b') }}";
    let second = "# {{ collected('text') | first }}{{ warn('seen') }}";
    let rendered = Fixture::new(&main, &[("unit", unit), ("second", second)]).render(THINGS);
    assert!(
        findings(&rendered)[0].starts_with("Thing n/a: seen"),
        "{:?}",
        rendered.findings
    );
    assert!(text(&rendered, "haproxy.cfg").contains("# a\\ b"));
}

#[test]
fn failed_parts_and_units_emit_nothing() {
    let unit = "{{ emit('c', value=item.metadata.name) }}\
                {% call try_part() %}{{ emit('c', value='part') }}{{ fail('no') }}{% endcall %}\
                {% if item.metadata.name == 'b' %}{{ fail('no') }}{% endif %}";
    assert_eq!(read(unit, "collected('c')"), json!(["a"]));
}

#[test]
fn invalid_keys_and_values_skip_only_the_unit() {
    for (call, message) in [
        ("emit('c', key=[none])", "must be a string or an integer, not none"),
        ("emit('c', key=item.missing)", "undefined"),
        ("collected('c', 1.5)", "must be a string or an integer, not 1.5"),
        ("emit('c', value={'a': item.missing})", "must be plain data"),
    ] {
        let rendered = Fixture::new(EACH, &[("unit", &format!("{{{{ {call} }}}}"))]).render(THINGS);
        let finding = &findings(&rendered)[0];
        assert!(
            finding.starts_with("Thing n/a: snippet unit:1") && finding.contains(message),
            "{finding}"
        );
    }
    let cycle = "{% set state = namespace() %}{% set state.me = state %}{{ emit('c', value=state) }}";
    assert_eq!(
        Fixture::new(EACH, &[("unit", cycle)]).render(THINGS).failed_units.len(),
        2
    );
}

#[test]
fn emitting_after_a_read_fails_the_render_at_its_line() {
    let main = format!("{{{{ collected('c', 'other') | length }}}}{EACH}");
    let failure = Fixture::new(&main, &[("unit", "\n{{ emit('c', key='k') }}")]).failure(THINGS);
    assert!(
        failure[0].starts_with("snippet unit:2: cannot emit into collection `c`"),
        "{failure:?}"
    );
    let own = "{{ emit('c') }}{{ collected('c') | length }}";
    assert!(Fixture::new(EACH, &[("unit", own)]).failure(THINGS)[0].contains("is read by the unit or part"));
    let part = format!("{{% call try_part() %}}{own}{{% endcall %}}");
    assert!(Fixture::new(&part, &[]).failure(THINGS)[0].contains("is read by the unit or part"));
}

#[test]
fn snippets_emit_and_read_in_their_own_text() {
    let fixture = Fixture::new(
        "{{ hook('a') }}# main {{ collected('c') | join(',') }}\n",
        &[
            (
                "a/1",
                &format!("{EACH}{{% call try_part() %}}{{{{ emit('c', value='own') }}}}{{% endcall %}}"),
            ),
            ("a/2", "{{ hook('b') }}"),
            (
                "b/1",
                "{% for value in collected('c') %}# {{ value }} of {{ loop.length }}\n{% endfor %}",
            ),
            ("unit", "{{ emit('c', value=item.metadata.name) }}"),
        ],
    );
    let thing =
        |name: &str| json!({ "apiVersion": "v1", "kind": "Thing", "metadata": { "namespace": "n", "name": name } });
    let rendered = history(&fixture, &[&[thing("a")], &[thing("a"), thing("b")], &[thing("b")]]);
    let config = text(&rendered[2], "haproxy.cfg");
    assert!(
        config.contains("# own of 2\n  # b of 2\n") && config.contains("# main own,b\n"),
        "{config}"
    );
}

#[test]
fn collections_named_after_objects_survive_the_cleanup_of_unused_ones() {
    let main = format!("{EACH}# {{{{ collected('last-0') | join }}}}\n");
    let unit = "{% for n in range(item.count) %}{{ emit(item.metadata.name ~ '-' ~ n, value=item.count) }}{% endfor %}";
    let thing = |name: &str, count: u32| json!({ "apiVersion": "v1", "kind": "Thing", "metadata": { "namespace": "n", "name": name }, "count": count });
    let last = [thing("last", 1)];
    let rendered = history(
        &Fixture::new(&main, &[("unit", unit)]),
        &[&[thing("many", 1100)], &last, &last],
    );
    assert!(text(&rendered[2], "haproxy.cfg").contains("# 1\n"));
}

#[test]
fn emitted_anywhere_sees_later_units_in_warm_and_cold_renders() {
    let main = "# main {{ emitted_anywhere('c') }}\n{{ hook('early') }}{{ hook('late') }}";
    let early = "# snippet {{ emitted_anywhere('c') }}\n{{ render_each('reader', [1]) }}";
    let reader = "# unit {{ emitted_anywhere('c') }}\n";
    let snippets = [
        ("early/a", early),
        ("reader", reader),
        ("late/a", EACH),
        ("unit", "{{ emit('c') }}"),
    ];
    let fixture = Fixture::new(main, &snippets);
    let renderer = fixture.renderer();
    let mut memo = crate::Memo::default();
    let some = fixture.inputs(THINGS);
    let none = fixture.inputs("things: []");
    for (inputs, expected) in [(&some, 3), (&some, 3), (&none, 0), (&none, 0), (&some, 3)] {
        let warm = renderer.render(inputs, &mut memo).unwrap();
        assert_eq!(text(&warm, "haproxy.cfg").matches("true").count(), expected);
        assert_eq!(
            warm.plan,
            renderer.render(inputs, &mut crate::Memo::default()).unwrap().plan
        );
    }
    let failing = format!("{EACH}{{{{ emitted_anywhere('c') and not resources.things.list() and fail('stale') }}}}");
    let renderer = Fixture::new(&failing, &snippets).renderer();
    let mut memo = crate::Memo::default();
    assert!(renderer.render(&some, &mut memo).is_ok() && renderer.render(&none, &mut memo).is_ok());
    let paradox = Fixture::new("{% if not emitted_anywhere('c') %}{{ emit('c') }}{% endif %}", &[]);
    assert!(paradox.failure(THINGS)[0].contains("emitted_anywhere"));
}
