#![allow(clippy::unwrap_used, reason = "tests")]

use serde_json::json;

use super::*;

fn one(text: &str) -> Value {
    let mut documents = read(text).unwrap();
    assert_eq!(documents.len(), 1);
    documents.remove(0).into_value()
}

fn field(name: &str) -> Step {
    Step::Field(name.to_owned())
}

#[test]
fn resolves_scalars_with_the_core_schema() {
    let text = "a: 1\nb: -2\nc: 1.5\nd: true\ne: ~\nf: yes\ng: 0755\nh: '1'\ni: \"x\\ny\"\nj: 0x1f\nk: 1e3\nl: 10.0.0.1\nm: .\nn: -\"\n";
    let text = text.replace("n: -\"\n", "n: e3\n");
    assert_eq!(
        one(&text),
        json!({
            "a": 1, "b": -2, "c": 1.5, "d": true, "e": null, "f": "yes", "g": "0755", "h": "1", "i": "x\ny", "j": 31,
            "k": 1000.0, "l": "10.0.0.1", "m": ".", "n": "e3",
        })
    );
}

#[test]
fn reads_multiple_documents_and_skips_empty_ones() {
    let documents = read("---\n# nothing\n---\na: 1\n---\nb: 2\n...\n").unwrap();
    let lines: Vec<_> = documents.iter().map(|d| d.start().line).collect();
    assert_eq!(lines, [4, 6]);
    assert_eq!(documents[1].clone().into_value(), json!({ "b": 2 }));
}

#[test]
fn reads_json_with_tabs_and_without_spaces() {
    assert_eq!(
        one("{\n\t\"a\":{\"b\":[1,2,{\"c\":\"d\"}]},\n\t\"e\":\"\\u00e4\"\n}"),
        json!({"a":{"b":[1,2,{"c":"d"}]},"e":"ä"})
    );
}

#[test]
fn tracks_positions_of_fields_and_items() {
    let documents = read("a: 1\nspec:\n  list:\n    - x: 1\n    - y: 2\n").unwrap();
    let position = |path: &[Step]| documents[0].position(path);
    assert_eq!(
        position(&[field("spec"), field("list")]),
        Position { line: 3, column: 3 }
    );
    assert_eq!(
        position(&[field("spec"), field("list"), Step::Item(1), field("y")]).line,
        5
    );
    assert_eq!(
        position(&[field("spec"), field("nothing")]).line,
        2,
        "falls back to the deepest existing ancestor"
    );
}

#[test]
fn rejects_duplicate_field() {
    let error = read("a: 1\nb: 2\na: 3\n").unwrap_err();
    assert_eq!(error.position.line, 3);
    assert_eq!(
        error.to_string(),
        "not valid YAML: duplicate field `a`, first set on line 1"
    );
}

#[test]
fn rejects_duplicate_field_in_a_map_of_any_size() {
    for count in [15, 16, 17, 18, 100] {
        let text = (0..count)
            .map(|number| format!("f{number}: 1\n"))
            .collect::<Vec<_>>()
            .concat();
        assert!(read(&text).is_ok());
        for repeated in [0, count - 1] {
            assert_eq!(
                read(&format!("{text}f{repeated}: 2\n")).unwrap_err().position.line,
                count + 1
            );
        }
    }
}

#[test]
fn reports_the_line_of_a_syntax_error() {
    assert_eq!(read("a: 1\nb: [1, 2\nc: 3\n").unwrap_err().position.line, 3);
    assert!(read("a: b: c\n").is_err());
}

#[test]
fn expands_aliases_and_merge_keys() {
    let value = one("base: &b {x: 1, y: 2}\nuse: {<<: *b, y: 3}\nalias: *b\n");
    assert_eq!(value["use"], json!({ "y": 3, "x": 1 }));
    assert_eq!(value["alias"], json!({ "x": 1, "y": 2 }));
}

#[test]
fn limits_alias_expansion_by_node_count() {
    let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
    for level in 1..9 {
        let previous = format!("*a{}", level - 1);
        let line = vec![previous; 10].join(", ");
        text.push_str(&format!("a{level}: &a{level} [{line}]\n"));
    }
    assert!(read(&text).unwrap_err().to_string().contains("aliases expand"));
}

#[test]
fn limits_nesting_depth() {
    let text = format!("{}{}", "[".repeat(5000), "]".repeat(5000));
    assert!(read(&text).is_err());
}

#[test]
fn errors_do_not_quote_a_value() {
    for value in [
        "!hunter2",
        "!a!hunter2",
        "!<hunter2>",
        "*hunter2",
        "&hunter2 *b",
        "@hunter2",
        "|hunter2",
        "\"\\hunter2\"",
    ] {
        let error = read(&format!("password: {value}\n")).unwrap_err();
        assert!(!format!("{error:?}").contains("unter2"), "{error}");
    }
}

#[test]
fn rejects_unknown_tag() {
    assert!(read("a: !ruby/object {}\n").is_ok(), "tags on collections are ignored");
    assert!(read("a: !secret x\n").unwrap_err().to_string().contains("the tag"));
    assert_eq!(one("a: !!str 1\n"), json!({ "a": "1" }));
}

#[test]
fn limits_alias_expansion_by_bytes() {
    let long = "x".repeat(100_000);
    for anchored in [long.clone(), format!("{{? {long} : 1}}")] {
        let text = |count| format!("a: &a {anchored}\nb: [{}]\n", vec!["*a"; count].join(","));
        assert!(read(&text(10)).is_ok());
        assert!(read(&text(20_000)).unwrap_err().to_string().contains("16777216 bytes"));
    }
}

#[test]
fn limits_nesting_depth_through_aliases() {
    let nested = |inner: &str| format!("{}{inner}{}", "[".repeat(70), "]".repeat(70));
    let text = format!("a: &a {}\nb: {}\n", nested("x"), nested("*a"));
    assert!(read(&text).unwrap_err().to_string().contains("levels of nesting"));
}

#[test]
fn rejects_characters_that_would_hide_text() {
    assert_eq!(read("a: 1\n\0\nb: 2\n").unwrap_err().position.line, 2);
    let error = read("a:\n\u{a0}\u{a0}b: 2\n").unwrap_err();
    assert!(
        error.to_string().contains("U+00A0") && error.position.line == 2,
        "{error}"
    );
}

#[test]
fn reads_what_released_versions_read_although_the_specification_does_not() -> Result<(), InvalidYaml> {
    for (text, expected) in [
        ("a:\n- \"first\nsecond\"\n", json!({"a": ["first second"]})),
        ("a: {b: >5}\n", json!({"a": {"b": ">5"}})),
        ("# it\u{92}s\n{\"a\": \"\u{7f}\"}\n", json!({"a": "\u{7f}"})),
    ] {
        assert_eq!(read(text)?[0].to_value(), expected, "{text:?}");
    }
    Ok(())
}
