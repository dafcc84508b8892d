//! Tests for sensitive files and maps.

use haptic_model::Rendered;
use serde_json::json;

use super::fixture::{Fixture, findings};
use crate::Memo;

const UNITS: &str = "global\n{{ render_each('unit', resources.things.list()) }}";
const ENTRY: &str = "{{ map_entry('keys.map', key=item.key, value=item.metadata.name) }}";

fn things(keys: &[&str]) -> String {
    let thing = |(number, key)| json!({ "metadata": { "name": format!("t{number}"), "namespace": "n" }, "key": key });
    json!({ "things": keys.iter().enumerate().map(thing).collect::<Vec<_>>() }).to_string()
}

fn marked(rendered: &Rendered) -> Vec<&str> {
    assert!(
        rendered
            .files
            .values()
            .all(|file| file.sensitive == rendered.plan.files[&file.path].sensitive)
    );
    rendered
        .files
        .values()
        .filter(|file| file.sensitive)
        .map(|file| file.path.as_str())
        .collect()
}

#[test]
fn any_declaration_marks_the_file_and_changes_the_plan() {
    let main = "global\n# {{ file('a', 'x') }} {{ file('a', 'x', sensitive=on) }} {{ map_file('m', sensitive=on) }} \
                {{ map_file('m') }} {{ file('open', 'x') }}\n";
    let render = |on: bool| {
        let mut fixture = Fixture::new(main, &[])
            .context(json!({ "on": on }))
            .file("b", "x")
            .map("n", "k v", false);
        fixture.set.files.get_mut("b").unwrap().sensitive = on;
        fixture.set.maps.get_mut("n").unwrap().sensitive = on;
        fixture.render("{}")
    };
    let on = render(true);
    let off = render(false);
    assert_eq!(
        (marked(&on), marked(&off)),
        (vec!["general/a", "general/b", "maps/m", "maps/n"], vec![])
    );
    assert_ne!(on.plan.id, off.plan.id);
}

#[test]
fn incremental_renders_follow_the_declarations_of_units() {
    let unit =
        format!("{{% if item.key == 'mark' %}}{{% do map_file('keys.map', sensitive=true) %}}{{% endif %}}{ENTRY}");
    let fixture = Fixture::new(UNITS, &[("unit", &unit)]);
    let renderer = fixture.renderer();
    let mut memo = Memo::default();
    for keys in [&["a"][..], &["a", "mark"], &["hunter2", "mark"], &["a"]] {
        let rendered = renderer.render(&fixture.inputs(&things(keys)), &mut memo).unwrap();
        assert_eq!(marked(&rendered).len(), keys.len() - 1, "{keys:?}");
        assert_eq!(rendered.plan, fixture.render(&things(keys)).plan);
        assert!(
            !serde_json::to_string(&rendered.plan.without_sensitive_entries())
                .unwrap()
                .contains("hunter2")
        );
    }
}

#[test]
fn findings_do_not_quote_the_entries_of_a_sensitive_map() {
    let declare = "{% do map_file('keys.map', sensitive=true) %}";
    let long = "hunter2".repeat(3000);
    let objects = things(&["hunter2", "hunter2", "a` hunter2`b", &long]);
    let mut in_field = Fixture::new(UNITS, &[("unit", ENTRY)]).map("keys.map", "", false);
    in_field.set.maps.get_mut("keys.map").unwrap().sensitive = true;
    let after_units = Fixture::new(&format!("{UNITS}{declare}"), &[("unit", ENTRY)]);
    let in_unit = Fixture::new(UNITS, &[("unit", &format!("{declare}{ENTRY}"))]);
    for fixture in [&in_field, &after_units, &in_unit] {
        let findings = findings(&fixture.render(&objects));
        assert!(
            findings.len() == 3 && !findings.concat().contains("hunter2"),
            "{findings:?}"
        );
    }
    assert!(!findings(&in_unit.render(&things(&["a hunter2"])))[0].contains("hunter2"));
    assert!(
        findings(&Fixture::new(UNITS, &[("unit", ENTRY)]).render(&objects))
            .concat()
            .contains("hunter2")
    );
}

#[test]
fn failed_renders_do_not_quote_the_entries_of_a_sensitive_map() {
    let entry = "{{ map_entry('m', key='a hunter2', value='v') }}{{ map_file('m', sensitive=true) }}";
    let mut fixtures = vec![Fixture::new(entry, &[])];
    for template in ["hunter2", "k {{ 'hunter2\\n' }}"] {
        let mut fixture = Fixture::new("global\n", &[]).map("m", template, false);
        fixture.set.maps.get_mut("m").unwrap().sensitive = true;
        fixtures.push(fixture);
    }
    for fixture in fixtures {
        let failure = fixture.failure("{}").concat();
        assert!(failure.contains("`***`") && !failure.contains("hunter2"), "{failure}");
    }
}
