//! Tests for the general-purpose filters, Python's methods and joined lists.

use haptic_model::{FindingCode, Rendered, Severity};
use serde_json::{Value, json};

use super::{
    fixture::{Fixture, findings, text},
    tls::pair,
};

/// Returns the value of an expression, in which `v` is `input`.
fn evaluate(expression: &str, input: Value) -> Value {
    let fixture = Fixture::new("global\n", &[]).file("out", &format!("{{{{ ({expression}) | tojson }}}}"));
    serde_json::from_str(&text(
        &fixture.context(json!({ "v": input })).render("{}"),
        "general/out",
    ))
    .unwrap()
}

/// Renders one configuration line in a unit, in which `v` is a field of the object.
fn unit(line: &str, input: Value) -> Rendered {
    let snippet = format!("{{% set v = item.v %}}\nfrontend x\n  {line}\n");
    let fixture = Fixture::new(
        r#"{{ render_each("unit", resources.things.list()) }}"#,
        &[("unit", &snippet)],
    );
    fixture.render(&json!({ "things": [{ "metadata": { "name": "a", "namespace": "n" }, "v": input }] }).to_string())
}

fn line(rendered: &Rendered) -> String {
    text(rendered, "haproxy.cfg")
        .lines()
        .nth(1)
        .unwrap_or_default()
        .trim()
        .to_owned()
}

/// Returns the error for which the unit is skipped.
fn error(expression: &str, input: Value) -> String {
    let rendered = unit(&format!("x {{{{ {expression} }}}}"), input);
    assert_eq!(
        rendered.failed_units.len(),
        1,
        "{expression} printed {}",
        line(&rendered)
    );
    findings(&rendered).remove(0)
}

#[test]
fn filters_return_known_values() {
    for (expression, expected) in [
        ("'a b/ü~%' | url_encode", json!("a%20b%2F%C3%BC~%25")),
        (
            "['a b/:' | url_encode(safe='/'), 'a/:' | url_encode(':')]",
            json!(["a%20b/%3A", "a%2F:"]),
        ),
        ("'abc' | md5", json!("900150983cd24fb0d6963f7d28e17f72")),
        ("'abc' | sha1", json!("a9993e364706816aba3e25717850c26c9cd0d89d")),
        (
            "'what do ya want for nothing?' | hmac_sha1('Jefe')",
            json!("effcdf6ae5eb2fa2d27416d5f184df9c259a7c79"),
        ),
        ("'aü' | hex", json!("61c3bc")),
        (r#"'<a b="c">&' | html_escape"#, json!("&lt;a b=&quot;c&quot;&gt;&amp;")),
        (
            "['1h30m', '1.5s', '0s', '0', '1us'] | map('duration_ms') | list",
            json!([5_400_000, 1500, 0, 0, 1]),
        ),
        ("'1970-01-02T01:00:00+01:00' | unix_time", json!(86_400)),
        ("'a: [1, b]' | fromyaml", json!({ "a": [1, "b"] })),
        (
            "[missing | coalesce(none, 0, 1), false | coalesce(1), none | coalesce]",
            json!([0, false, null]),
        ),
        ("'a=1 b=2' | regex_findall('=(.)')", json!(["1", "2"])),
        ("'a , b,c' | regex_split(' *, *')", json!(["a", "b", "c"])),
        ("'^a+$' | regex_error", json!(null)),
        (
            "'a(' | regex_error",
            json!("`a(` is not a valid regular expression: unclosed group"),
        ),
        (
            "[{'a': 'x', 'n': 1}, {'a': 'x'}, {}] | index_by('a')",
            json!({ "x": { "a": "x", "n": 1 } }),
        ),
        (
            "[['a', 'b'], ['c', 1]] | header_block | b64decode | hex",
            json!("01610162016301310000"),
        ),
        ("['ab', 'c'] | header_block | b64decode | hex", json!("026162016300")),
        ("[] | header_block", json!("AAA=")),
    ] {
        assert_eq!(evaluate(expression, Value::Null), expected, "{expression}");
    }
}

/// Covers the equivalents that `docs/migration/migrating-from-go-haptic.md` builds from MiniJinja's own filters.
#[test]
fn documented_equivalents_of_go_functions_work() {
    for (expression, expected) in [
        ("{'a': 1, 'b': 1} | chain({'b': 2})", json!({ "a": 1, "b": 2 })),
        (
            "[{'k': 'a'}, {'k': 'a'}] | groupby('k') | map('last') | map('length') | list",
            json!([2]),
        ),
        (
            "[1.2 | round(method='ceil') | int, 2 ** 3, 'ff' | int(base=16), '%x' | format(255)]",
            json!([2, 8, 255, "ff"]),
        ),
        ("{'b': 1, 'a': 2}.keys() | sort", json!(["a", "b"])),
    ] {
        assert_eq!(evaluate(expression, Value::Null), expected, "{expression}");
    }
}

#[test]
fn sort_by_applies_criteria_in_order_and_puts_missing_values_last() {
    let items = json!([
        { "n": "a" }, { "n": "b", "s": { "p": 1, "l": [1, 2] } }, { "n": "c", "s": { "p": 2, "l": [3] } },
        { "n": "d", "s": { "p": 1 } },
    ]);
    for (criteria, expected) in [
        ("'s.p'", "bdca"),
        ("'s.p:desc', 'n:desc'", "cdba"),
        ("'s.l:length'", "cbad"),
        ("'s.l:exists:desc'", "bcad"),
        ("'s.l.0:desc'", "cbad"),
    ] {
        let sorted = evaluate(&format!("v | sort_by({criteria}) | join(attribute='n')"), items.clone());
        assert_eq!(sorted, expected, "{criteria}");
    }
}

#[test]
fn bad_input_skips_only_the_unit() {
    for (expression, input, reason) in [
        ("v | header_block", json!([["a b", "c"]]), "header name"),
        ("v | header_block", json!([":path"]), "header name"),
        ("v | header_block", json!([["", "c"]]), "header name"),
        ("v | header_block", json!([["a", "c\r\nd: e"]]), "control character"),
        ("v | header_block", json!([["a", null]]), "must be a string"),
        ("v | header_block", json!([["a", "b"], "cd"]), "either"),
        ("v | header_block", json!("ab"), "expects a list"),
        ("v | duration_ms", json!("-1s"), "not a duration"),
        ("v | duration_ms", json!("10"), "not a duration"),
        ("v | unix_time", json!("yesterday"), "not a timestamp"),
        ("v | fromyaml", json!("a: ["), "not valid YAML"),
        ("v | sort_by('$.a')", json!([]), "not a sort criterion"),
        ("v | words", json!(["a", "if", "TRUE"]), "condition"),
        ("v | words", json!(["a", "}"]), "condition"),
        ("v | words", json!(["-f", "x"]), "flag"),
        ("v | words", json!(["a\nb"]), "control character"),
        ("v.split(',')", json!(7), "type number"),
        ("v.absent.items()", json!({}), "undefined"),
        ("v.get('a')", json!(["a"]), "cannot call"),
        ("v.format(1)", json!("{} {}"), "argument"),
        ("v.format(1)", json!("{:>99999999999}"), "out of fuel"),
        ("v.format(1)", json!("{:}>99999999999}"), "out of fuel"),
        ("(v * 100000).replace('a', v * 100000)", json!("a"), "out of fuel"),
        ("(v * 100000).join(range(100000))", json!("a"), "out of fuel"),
    ] {
        let error = error(expression, input);
        assert!(
            error.starts_with("Thing n/a: snippet unit:3: ") && error.contains(reason),
            "{expression}: {error}"
        );
    }
}

#[test]
fn certificate_checks_return_a_message_instead_of_failing() {
    let (certificate, key) = pair("a.example");
    let (_, other) = pair("b.example");
    let input = json!({ "crt": certificate, "key": key, "other": other });
    let valid =
        "[certificate_error(v.crt, v.key), v.crt | certificate_error(v.key), ca_error(v.crt), v.crt | ca_error]";
    assert_eq!(evaluate(valid, input.clone()), json!([null, null, null, null]));
    for (expression, reason) in [
        ("certificate_error(v.crt, v.other)", "does not match"),
        ("certificate_error(v.crt, v.absent)", "PRIVATE KEY"),
        ("ca_error(none)", "CERTIFICATE"),
        ("ca_error(v.crt | replace('MII', 'AAA'))", "damaged"),
    ] {
        assert!(
            evaluate(expression, input.clone()).as_str().unwrap().contains(reason),
            "{expression}"
        );
    }
}

#[test]
fn python_methods_work_on_the_fields_of_objects() {
    let input = json!({ "labels": { "a": "x,y", "items": "z" } });
    for (template, expected) in [
        (
            "{% for k, x in v.labels.items() %}{{ k }}={{ x }};{% endfor %}",
            "a=x,y;items=z;",
        ),
        (
            "{{ v.labels.get('a').split(',')[1].upper() }} {{ v.get('b', 3) }} {{ v.get('b') is none }}",
            "Y 3 true",
        ),
        (
            "{{ item.keys() | length > 1 }} {{ '+'.join(v.labels.values()) }}",
            "true x,y+z",
        ),
        (
            "{{ '{}:{p:03}'.format('a', p=7) }} {{ 'a.b.c'.removeprefix('a.').removesuffix('x') }}",
            "a:007 b.c",
        ),
        (
            "{{ 'a=b=c'.partition('=')[2] }} {{ 'a=b=c'.rpartition('=')[0] }} {{ [1, 1].count(1) }}",
            "b=c a=b 2",
        ),
    ] {
        assert_eq!(line(&unit(template, input.clone())), expected, "{template}");
    }
}

#[test]
fn methods_never_return_unescaped_text() {
    for (expression, expected) in [
        ("v.strip()", r"a\ \#b"),
        ("'{}'.format(v)", r"a\ \#b"),
        ("('x' | token).replace('x', v)", r"a\ \#b"),
        ("('{}' | token).format(v)", r"a\ \#b"),
        ("(',' | token).join([v, v])", r"a\ \#b,a\ \#b"),
        (r"(v | token).split('\\')[2]", r"\#b"),
        (r"(v | token).rpartition('\\')[2]", r"\#b"),
    ] {
        assert_eq!(
            line(&unit(&format!("{{{{ {expression} }}}}"), json!("a #b"))),
            expected,
            "{expression}"
        );
    }
}

#[test]
fn imported_macros_take_precedence_over_methods_and_unknown_methods_fail_the_render() {
    let macros = [("m", "{% macro get(x) %}got-{{ x }}{% endmacro %}")];
    let fixture = Fixture::new("{% import 'm' as m %}global\n  {{ m.get('a') }}\n", &macros);
    assert_eq!(line(&fixture.render("{}")), "got-a");
    for (call, reason) in [
        ("'a'.nonsense()", "unknown method"),
        ("resources.things.items()", "a resource has list()"),
    ] {
        assert!(
            Fixture::new(&format!("{{{{ {call} }}}}"), &[]).failure("{}")[0].contains(reason),
            "{call}"
        );
    }
}

#[test]
fn words_prints_each_item_as_its_own_escaped_word() {
    let rendered = unit(
        "x {{ v | words }} {{ ['5%'] | map('literal') | words }}",
        json!(["a b", 80, "#"]),
    );
    assert_eq!(
        (line(&rendered).as_str(), rendered.findings.len()),
        (r"x a\ b 80 \# 5%", 0)
    );
}

#[test]
fn printing_a_list_joined_with_spaces_keeps_one_word_and_warns() {
    for expression in ["v | join(' ')", "' '.join(v)", "v | map('token') | join(' ')"] {
        let rendered = unit(&format!("{{{{ {expression} }}}}"), json!(["a", "b"]));
        assert_eq!(line(&rendered), r"a\ b", "{expression}");
        let [finding] = rendered.findings.as_slice() else {
            panic!("{expression}: {:?}", rendered.findings)
        };
        assert_eq!(
            (finding.severity, finding.code),
            (Severity::Warning, FindingCode::TemplateWarning)
        );
        assert_eq!(
            (&finding.object, finding.location.as_ref().unwrap().line),
            (&None, 3),
            "{expression}"
        );
    }
}

#[test]
fn deliberate_joins_cause_no_warning() {
    for (template, expected) in [
        (
            "{{ v | join(' ') | token }} {{ v | map('token') | join(' ') | literal }}",
            r"a\ b a\ b",
        ),
        (
            "{{ v | join(', ') }} {{ v | join(':') }} {{ v | join }}",
            r"a,\ b a:b ab",
        ),
        ("x{{ map_entry('m.map', key='k', value=v | join(' ')) }}", "x"),
        (
            "{{ v | join(' ') | length }} {{ v | join(' ') == 'a b' }} {{ 'a b' }}",
            r"3 true a\ b",
        ),
    ] {
        let rendered = unit(template, json!(["a", "b"]));
        assert_eq!(
            (line(&rendered).as_str(), findings(&rendered)),
            (expected, Vec::new()),
            "{template}"
        );
    }
    let rendered = Fixture::new("global\n", &[])
        .file("f", "{{ ['a', 'b'] | join(' ') }}")
        .render("{}");
    assert_eq!(
        (text(&rendered, "general/f").as_str(), rendered.findings.len()),
        ("a b", 0)
    );
}

#[test]
fn regex_prefix_is_text_that_every_match_starts_with() {
    for (pattern, prefix) in [
        ("/admin(/|$)(.*)", "/admin"),
        ("^/a\\.b/(c)d*", "/a.b/c"),
        ("/admins?", "/admin"),
        ("/a|/b", ""),
        ("(?i)/a", ""),
        ("/a/{id}", ""),
    ] {
        assert_eq!(evaluate("v | regex_prefix", json!(pattern)), prefix, "{pattern}");
    }
}

#[test]
fn regex_syntax_error_rejects_only_what_cannot_be_matched() {
    for valid in ["/p/\\pL{200}", "(?i)[\\p{Greek}a-z]+", "a{65535}"] {
        assert_eq!(evaluate("v | regex_syntax_error", json!(valid)), Value::Null, "{valid}");
    }
    for invalid in ["/(a", "/{id}", "[\\p{Nothing}]", "a{65536}", "((ab){200}){200}"] {
        assert!(
            evaluate("v | regex_syntax_error", json!(invalid)).is_string(),
            "{invalid}"
        );
    }
}

#[test]
fn closest_name_suggests_only_near_names() {
    let closest = |text| evaluate("v | closest_name(['allow-list', 'deny-list', 'cors'])", json!(text));
    assert_eq!(
        [closest("allowlist"), closest("Deny-Lsit"), closest("cord")],
        ["allow-list", "deny-list", "cors"]
    );
    assert_eq!([closest("limit"), closest("card")], [Value::Null, Value::Null]);
}

#[test]
fn url_decode_only_keeps_other_escapes() {
    assert_eq!(
        evaluate("v | url_decode_only('@:')", json!("/%40a%3ab%2F%C3%A9%4")),
        "/@a:b%2F%C3%A9%4"
    );
}

#[test]
fn names_from_ansible_have_its_meaning() {
    for (expression, expected) in [
        (
            "['true', 'Yes', ' ON', '1', 1, true] | map('bool') | unique",
            json!([true]),
        ),
        (
            "['false', 'No', 'off', '0', '', 0, false, none] | map('bool') | unique",
            json!([false]),
        ),
        ("v.absent | bool", json!(false)),
        (
            r"'dc=one' | regex_replace('(.*)=(.*)', 'tag_\\1=\\2x')",
            json!("tag_dc=onex"),
        ),
        (
            r"'a' | regex_replace('(?P<all>.+)', '\\g<all>$1${all}\\g<0>')",
            json!("aaaa"),
        ),
        (r"'a' | regex_replace('(a)', '\\\\1 $$1 \\$1 $')", json!(r"\1 $1 \a $")),
    ] {
        assert_eq!(evaluate(expression, json!({})), expected, "{expression}");
    }

    for (expression, expected) in [
        ("'flase' | bool", "not `flase`"),
        ("[] | bool", "not `[]`"),
        (r"'a' | regex_replace('(a)', '\\2')", r"no group for `\2`"),
        ("'a' | regex_replace('(a)', '$1_x')", "no group for `$1_x`"),
    ] {
        let message = error(expression, json!({}));
        assert!(message.contains(expected), "{expression}: {message}");
    }
}

#[test]
fn a_condition_without_else_prints_nothing() {
    assert_eq!(line(&unit("x /a {{ '/b' if v }}", json!(false))), "x /a");
    assert_eq!(line(&unit("x /a {{ '/b' if v }}", json!(true))), "x /a /b");
    assert!(error("v.misspelt", json!({})).contains("undefined"));
}

#[test]
fn a_value_with_escapes_leaves_single_quotes() {
    for (template, value, expected) in [
        ("x '^{{ v | regex_escape }}/'", "/.git", r"x '^'/\\.git'/'"),
        ("x '{{ v }}' {{ v }} \"'{{ v }}\"", "a'b", r#"x ''a\'b'' a\'b "'a\'b""#),
        ("x '{{ v }}'", "", "x ''\"\"''"),
        ("x '{{ v }}{{ 'b' if not v }}{{ 1 }}'", "a", "x 'a1'"),
        ("x {% set word = v | literal %}'{{ word }}'", "$a", r"x ''\x24a''"),
        (r"x {% set own %}^\d+ a{% endset %}'{{ own }}'", "", r"x '^\d+ a'"),
        ("x 'a{% if v %}b'{% else %}c'{% endif %} {{ v }}", "a b", r"x 'ab' a\ b"),
        (r"x \'{# it's #} {{ v }} # '{{ v }}", "a b", r"x \' a\ b # 'a\ b"),
    ] {
        assert_eq!(line(&unit(template, json!(value))), expected, "{template}");
    }
}
