use super::fixture::{Fixture, findings, text};

fn printed(value: &str) -> Result<String, Vec<String>> {
    let fixture = Fixture::new(
        r#"{{ render_each("unit", resources.things.list()) }}"#,
        &[("unit", "frontend x\n  http-request set-header X {{ item.value }}\n")],
    );
    let value = serde_json::to_string(value).unwrap();
    let rendered = fixture.render(&format!(
        "things: [{{metadata: {{name: a, namespace: n}}, value: {value}}}]"
    ));
    if rendered.findings.is_empty() {
        Ok(text(&rendered, "haproxy.cfg"))
    } else {
        Err(findings(&rendered))
    }
}

#[test]
fn prints_plain_value_unchanged() {
    assert_eq!(
        printed("abc/d.e:80").unwrap(),
        "frontend x\n  http-request set-header X abc/d.e:80\n"
    );
}

#[test]
fn escapes_value_as_exactly_one_word() {
    let line = printed("a b\"c'd#e\\f$HOME").unwrap();
    assert_eq!(
        line,
        "frontend x\n  http-request set-header X a\\ b\\\"c\\'d\\#e\\\\f\\x24HOME\n"
    );
}

#[test]
fn rejects_possible_injection_and_names_the_object() {
    for hostile in [
        "a\nmode tcp",
        "a\rb",
        "\u{0}",
        "%[env(HOME)]",
        "}",
        "{",
        "-f",
        "\u{1}7\u{1}",
        "or",
    ] {
        let findings = printed(hostile).unwrap_err();
        assert_eq!(findings.len(), 1, "{hostile:?}");
        assert!(findings[0].starts_with("Thing n/a: snippet unit:2: "), "{findings:?}");
        assert!(findings[0].contains("next step"), "{findings:?}");
    }
}

#[test]
fn log_format_doubles_percent_signs_and_literal_keeps_them() {
    let fixture = Fixture::new(
        "global\n  x {{ v | log_format }} {{ v | literal }} {{ v | regex_escape }}\n",
        &[],
    )
    .context(serde_json::json!({"v": "50%[x]"}));
    assert_eq!(
        text(&fixture.render("{}"), "haproxy.cfg"),
        "global\n  x 50%%[x] 50%[x] 50\\\\x25\\\\[x\\\\]\n"
    );
}

#[test]
fn raw_filter_requires_opt_in() {
    let mut fixture = Fixture::new(
        r#"{{ render_each("unit", resources.things.list()) }}"#,
        &[("unit", "frontend x\n  {{ item.value | raw }}\n")],
    );
    let objects = "things: [{metadata: {name: a, namespace: n}, value: 'mode http'}]";
    let rejected = findings(&fixture.render(objects));
    assert!(rejected[0].contains("templating.rawText"), "{rejected:?}");
    fixture.set.raw_text = crate::RawText::Allowed;
    assert_eq!(
        text(&fixture.render(objects), "haproxy.cfg"),
        "frontend x\n  mode http\n"
    );
}

#[test]
fn engine_filters_that_bypass_escaping_are_removed() {
    for filter in ["safe", "escape", "e"] {
        let fixture =
            Fixture::new(&format!("global\n  {{{{ v | {filter} }}}}\n"), &[]).context(serde_json::json!({"v": "x"}));
        assert!(fixture.failure("{}")[0].contains("unknown filter"), "{filter}");
    }
}

#[test]
fn string_operations_do_not_bypass_escaping() {
    for expression in [
        "v | upper",
        "v ~ 'x'",
        "v | replace('a', 'b')",
        "[v, v] | join(',')",
        "v | trim",
    ] {
        let fixture =
            Fixture::new(&format!("global\n  {{{{ {expression} }}}}\n"), &[]).context(serde_json::json!({"v": "a\nb"}));
        assert!(fixture.failure("{}")[0].contains("control character"), "{expression}");
    }
}

#[test]
fn rejects_invalid_map_keys_and_values() {
    for (key, value) in [
        ("a b", "v"),
        ("#a", "v"),
        ("", "v"),
        ("k", "v\nw x"),
        ("k", " v"),
        ("k", ""),
    ] {
        let key = serde_json::to_string(key).unwrap();
        let value = serde_json::to_string(value).unwrap();
        let fixture = Fixture::new(
            r#"{{ render_each("unit", resources.things.list()) }}"#,
            &[("unit", "{{ map_entry('m.map', key=item.key, value=item.value) }}")],
        );
        let objects = format!("things: [{{metadata: {{name: a, namespace: n}}, key: {key}, value: {value}}}]");
        assert_eq!(fixture.render(&objects).findings.len(), 1, "{key} {value}");
    }
}

#[test]
fn json_has_nothing_that_haproxy_expands() {
    let fixture = Fixture::new("global\n  description {{ '${HOME} %[src]\\n' | tojson }}\n", &[]);
    let config = text(&fixture.render(""), "haproxy.cfg");
    assert!(config.contains(r#""\u0024{HOME} \u0025[src]\u000a""#), "{config}");
}
