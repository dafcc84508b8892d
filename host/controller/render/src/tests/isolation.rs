use std::{collections::BTreeMap, sync::Arc};

use haptic_model::{Finding, FindingCode};

use super::fixture::{Fixture, findings, text};
use crate::{Inputs, Memo, Quarantined};

const MAIN: &str = "global\n{{ render_each(\"unit\", resources.things.list()) }}\n";
const UNIT: &str = "{% call backend(item.metadata.name) %}{{ server('s', item.address, item.port) }}{% endcall %}\
                    {% set friend = resources.things.get_single('n', item.friend) if item.friend is defined %}\
                    {% if friend %}{{ map_entry('m.map', key=item.metadata.name, value=friend.address) }}{% endif %}";

fn fixture() -> Fixture {
    Fixture::new(MAIN, &[("unit", UNIT)])
}

const THREE: &str = "things:
- {metadata: {name: a, namespace: n}, address: 10.0.0.1, port: 80, friend: c}
- {metadata: {name: b, namespace: n}, address: 10.0.0.2, port: 80}
- {metadata: {name: c, namespace: n}, address: 10.0.0.3, port: 80}
";

#[test]
fn skips_failing_unit_and_keeps_the_others() {
    let rendered = fixture().render(&THREE.replace("10.0.0.2", "not an address"));
    let names: Vec<_> = rendered.plan.backends.keys().map(AsRef::as_ref).collect();
    assert_eq!(names, ["a", "c"]);
    assert!(
        findings(&rendered)[0].starts_with("Thing n/b: snippet unit:1: "),
        "{:?}",
        rendered.findings
    );
}

#[test]
fn template_error_fails_render_and_names_the_line() {
    for (source, expected) in [
        ("{{ nonsense(1) }}", "unknown function"),
        ("{{ 1 | nonsense }}", "unknown filter"),
        ("{% include 'nonsense' %}", "template not found"),
        ("{{ resources.things.fetch() }}", "needs at least one key"),
        ("{{ resources.things.select('a') }}", "takes two arguments"),
        (
            "{{ resources.things.select('', ['a']) }}",
            "must be a string like `spec.type`",
        ),
        ("{{ resources.things.select('a', [], set='') }}", "`set` must be a path"),
        (
            "{{ resources.things.select('a', [], has='b') }}",
            "unknown keyword argument",
        ),
        ("{{ resources.things.fetch('a', 'b', 'c') }}", "with 3 keys"),
    ] {
        let fixture = Fixture::new(MAIN, &[("unit", &format!("\n{source}\n"))]);
        let failure = fixture.failure(THREE);
        assert!(failure[0].contains(expected), "{failure:?}");
        assert!(failure[0].contains("snippet unit:2"), "{failure:?}");
    }
}

#[test]
fn select_matches_by_value_and_skips_objects_without_the_field() {
    let things = "things:
- {metadata: {name: a, namespace: n}, spec: {class: x, port: 80}}
- {metadata: {name: b, namespace: n}, spec: {class: y}}
- {metadata: {name: c, namespace: n}, spec: text}
- {metadata: {name: d, namespace: n}}
- {metadata: {name: e, namespace: n}, spec: {class: x, port: 81}}
";
    for (path, wanted, found) in [
        ("spec.class", "['x']", "[a-e]"),
        ("spec.class", "['y', 'x']", "[a-b-e]"),
        ("spec.class", "[]", "[]"),
        ("spec.port", "[80, 82]", "[a]"),
        ("spec", "['text']", "[c]"),
        ("metadata.name", "['d', 'b']", "[b-d]"),
        ("spec.class.x", "['x']", "[]"),
        ("spec.class", "['x', 'y'], set='spec.port'", "[a-e]"),
        ("spec.class", "['x', 'y'], set=none, unset=['spec', 'port']", "[b]"),
        ("spec.class", "[none], set='spec', unset='spec.port'", "[c]"),
    ] {
        let selected =
            format!("resources.things.select('{path}', {wanted}) | map(attribute='metadata.name') | join('-')");
        let main = format!("global\n# {{{{ '[' ~ ({selected}) ~ ']' }}}}\n");
        let rendered = text(&Fixture::new(&main, &[]).render(things), "haproxy.cfg");
        assert!(rendered.contains(found), "{path} {wanted}: {rendered}");
    }
}

#[test]
fn syntax_error_names_template_and_line() {
    let fixture = Fixture::new(MAIN, &[("unit", "\n\n{% if %}")]);
    let findings = crate::Renderer::compile(fixture.set, Arc::new(haptic_model::traits::NoPlugins))
        .err()
        .unwrap();
    assert!(findings[0].to_string().starts_with("snippet unit:3: "), "{findings:?}");
}

#[test]
fn skips_quarantined_unit() {
    let fixture = fixture();
    let mut inputs = fixture.inputs(THREE);
    inputs.quarantined.units.insert("unit/Thing/n/b".into());
    let rendered = fixture.renderer().render(&inputs, &mut Memo::default()).unwrap();
    assert!(!rendered.plan.backends.contains_key("b"));
    assert!(findings(&rendered)[0].starts_with("Thing n/b: HAProxy rejected"));
}

#[test]
fn skips_units_that_write_a_rejected_file_until_its_content_changes() {
    let unit = "{% call backend(item.metadata.name) %}{% endcall %}\
                {% set friend = resources.things.get_single('n', item.friend) if item.friend is defined %}\
                {% if friend %}{{ file(item.friend, friend.address) }}{% endif %}";
    let fixture = Fixture::new(MAIN, &[("unit", unit)]);
    let renderer = fixture.renderer();
    // `a` and `b` write the same file, with content from `c`.
    let things = THREE.replace("10.0.0.2, port: 80", "10.0.0.2, port: 80, friend: c");
    let mut memo = Memo::default();
    let first = renderer.render(&fixture.inputs(&things), &mut memo).unwrap();
    let rejected = &first.files["general/c"];
    let rejection = Finding::error(FindingCode::RefusedByHAProxy, "not good");
    let files = Arc::new(BTreeMap::from([((rejected.path.clone(), rejected.digest), rejection)]));
    for (address, backends, expected) in [
        (
            "10.0.0.3",
            &["c"][..],
            &[
                "Thing n/a: snippet unit:1: not good",
                "Thing n/b: snippet unit:1: not good",
            ][..],
        ),
        ("10.0.0.9", &["a", "b", "c"], &[]),
    ] {
        let quarantined = Quarantined {
            files: files.clone(),
            ..Quarantined::default()
        };
        let inputs = Inputs {
            quarantined,
            ..fixture.inputs(&things.replace("10.0.0.3", address))
        };
        let warm = renderer.render(&inputs, &mut memo).unwrap();
        assert_eq!(
            warm.plan.backends.keys().map(AsRef::as_ref).collect::<Vec<&str>>(),
            backends
        );
        assert_eq!(findings(&warm), expected);
        let cold = renderer.render(&inputs, &mut Memo::default()).unwrap();
        assert_eq!((&warm.files, &warm.findings), (&cold.files, &cold.findings));
    }
}

#[test]
fn output_does_not_depend_on_input_order() {
    let mut lines: Vec<&str> = THREE.lines().skip(1).collect();
    let first = fixture().render(THREE);
    for _ in 0..3 {
        lines.rotate_left(1);
        let objects = format!("things:\n{}\n", lines.join("\n"));
        let again = fixture().render(&objects);
        assert_eq!(again.plan, first.plan);
        assert_eq!(again.files, first.files);
    }
}

#[test]
fn warm_render_matches_cold_render_and_reuses_unchanged_parts() {
    let fixture = fixture();
    let renderer = fixture.renderer();
    let mut memo = Memo::default();
    let first = renderer.render(&fixture.inputs(THREE), &mut memo).unwrap();
    assert_eq!(memo.hits_and_misses(), (0, 3));
    // A new store has new serials, so every unit is rendered. Equal parts still keep their pointers.
    let changed = THREE.replace("10.0.0.3", "10.0.0.9");
    let warm = renderer.render(&fixture.inputs(&changed), &mut memo).unwrap();
    let cold = renderer
        .render(&fixture.inputs(&changed), &mut Memo::default())
        .unwrap();
    assert_eq!(warm.files, cold.files);
    assert_eq!(warm.plan, cold.plan);
    assert!(Arc::ptr_eq(&warm.plan.backends["b"], &first.plan.backends["b"]));
    assert!(!Arc::ptr_eq(&warm.plan.backends["c"], &first.plan.backends["c"]));
    assert_eq!(
        text(&warm, "maps/m.map"),
        "a 10.0.0.9\n",
        "reads of other objects are inputs too"
    );
}

#[test]
fn rejects_duplicate_item() {
    let fixture = Fixture::new(
        "{{ render_each('unit', resources.things.list() + resources.things.list()) }}",
        &[("unit", "x")],
    );
    assert!(fixture.failure(THREE)[0].contains("twice"));
}
