//! `translate`, and the arguments of `hook`.

use std::sync::Arc;

use haptic_model::{
    Rendered,
    traits::{FilterCall, FilterDeclaration, FilterError, FilterSession, TemplateFilters},
};
use serde_json::{Value, json};

use super::fixture::{Fixture, findings, text};
use crate::{Memo, Renderer};

const THINGS: &str = "things: [{metadata: {namespace: a, name: b}, spec: {size: 7}}]";

/// A filter that requests the `lookups` of its input, makes its `calls`, and returns the results. `greedy` never stops.
struct Scripted;

impl TemplateFilters for Scripted {
    fn declared(&self) -> Vec<FilterDeclaration> {
        Vec::new()
    }

    fn session(&self) -> Box<dyn FilterSession> {
        Box::new(Self)
    }
}

impl FilterSession for Scripted {
    fn call(&mut self, call: FilterCall<'_>) -> Result<String, FilterError> {
        let request: Value = serde_json::from_str(call.value).unwrap();
        let input = &request["input"];
        let found = request["found"].as_array().unwrap();
        if input["lookups"].is_array() && (found.is_empty() || call.filter == "greedy") {
            return Ok(json!({ "lookups": input["lookups"] }).to_string());
        }
        let results: Vec<_> = found.iter().map(|pair| &pair[1]).collect();
        Ok(json!({ "calls": input.get("calls").unwrap_or(&json!([])), "value": results }).to_string())
    }
}

fn fixture(filter: &str, input: &Value) -> (Fixture, Renderer) {
    let unit = format!("{{% do file('result', translate('{filter}', input) | tojson) %}}");
    let main = "global\n{{ emit('sizes', key=['a', 1], value={'n': 2}) }}{{ render_each('unit', [1]) }}";
    let snippets = [
        ("unit", &*unit),
        ("_lookup-double", "{{ returns([name, key[0] * 2]) }}"),
        ("words/a", "x y"),
    ];
    let fixture = Fixture::new(main, &snippets).context(json!({ "input": input, "limits": { "rate": 3 } }));
    let renderer = Renderer::compile(fixture.set.clone(), Arc::new(Scripted)).unwrap();
    (fixture, renderer)
}

fn render(filter: &str, input: &Value) -> Option<Rendered> {
    let (fixture, renderer) = fixture(filter, input);
    renderer.render(&fixture.inputs(THINGS), &mut Memo::default()).ok()
}

#[test]
fn filter_gets_the_result_of_each_kind_of_lookup() {
    for (query, expected) in [
        (json!(["object", "things", ["a", "b"], ["spec"]]), json!({ "size": 7 })),
        (json!(["object", "unwatched", ["a"], []]), json!(null)),
        (json!(["objects", "things", ["a"], ["spec", "size"]]), json!([7])),
        (json!(["collected", "sizes", ["a"], []]), json!([{ "n": 2 }])),
        (json!(["first", "sizes", [], ["n"]]), json!(2)),
        (json!(["first", "sizes", ["z"], []]), json!(null)),
        (json!(["count", "sizes", [], []]), json!(1)),
        (json!(["keys", "sizes", [], []]), json!([["a", 1]])),
        (json!(["setting", "limits", [], ["rate"]]), json!(3)),
        (json!(["setting-keys", "limits", [], []]), json!(["rate"])),
        (json!(["hook", "words", [], []]), json!(["x", "y"])),
        (json!(["filter", "upper", ["a"], []]), json!("A")),
        (json!(["filter", "unknown", ["a"], []]), json!(null)),
        (json!(["translation", "other", ["{}"], []]), json!([])),
        (json!(["double", "n", [4], []]), json!(["n", 8])),
    ] {
        let result = text(
            &render("once", &json!({ "lookups": [query] })).unwrap(),
            "general/result",
        );
        assert_eq!(
            serde_json::from_str::<Value>(&result).unwrap(),
            json!([expected]),
            "{query}"
        );
    }
}

#[test]
fn unit_is_rendered_again_when_the_result_of_a_lookup_changes() {
    let (fixture, renderer) = fixture(
        "once",
        &json!({ "lookups": [["object", "things", ["a", "b"], ["spec", "size"]]] }),
    );
    let mut memo = Memo::default();
    for size in ["7", "8"] {
        let rendered = renderer
            .render(&fixture.inputs(&THINGS.replace('7', size)), &mut memo)
            .unwrap();
        assert_eq!(text(&rendered, "general/result"), format!("[{size}]"));
    }
}

#[test]
fn fallback_entries_of_a_filter_hold_only_after_a_failure() {
    let entry = |value| json!(["map_entry", "m.map", { "key": "k", "value": value }]);
    for (last, expected) in [("warn", "k open\n"), ("fail", "k closed\n")] {
        let calls = json!([["on_failure", [entry("closed")], {}], entry("open"), [last, "bad", {}]]);
        let rendered = render("once", &json!({ "calls": calls })).unwrap();
        assert_eq!(
            (&*text(&rendered, "maps/m.map"), rendered.findings.len()),
            (expected, 1)
        );
    }
}

#[test]
fn filter_can_neither_call_other_functions_nor_look_up_forever() {
    assert!(render("once", &json!({ "calls": [["map_file", "m.map", {}]] })).is_none());
    let rendered = render("greedy", &json!({ "lookups": [["count", "sizes", [], []]] })).unwrap();
    assert!(findings(&rendered)[0].contains("64 rounds"), "{:?}", rendered.findings);
}

#[test]
fn hook_can_skip_its_first_snippets_and_pass_variables() {
    let main = "global\n{{ hook('h', after='1') }}{{ hook('h', variables={'n': 5}) }}";
    let rendered = Fixture::new(main, &[("h/1", "maxconn 1"), ("h/2", "nbthread {{ n | default(2) }}")]).render("{}");
    let config = text(&rendered, "haproxy.cfg");
    assert_eq!(
        config.split_whitespace().collect::<Vec<_>>().join(" "),
        "global nbthread 2 maxconn 1 nbthread 5"
    );
}

#[test]
fn directives_of_a_part_of_a_hook_include_those_of_its_units() {
    let main =
        "global\n  # {{ hook('h', after='1', before='3') | directives(['acl', 'log']) | map('join', '+') | words }}";
    let snippets = [
        ("h/1", "log first"),
        (
            "h/2",
            "# log comment\n  log 'a b' # c\nlog-format d\n{{ render_each('unit', ['e']) }}",
        ),
        ("h/3", "log last"),
        ("unit", "acl {{ item }}\n"),
    ];
    let config = text(&Fixture::new(main, &snippets).render("{}"), "haproxy.cfg");
    assert!(config.contains(r"# log+a\ b acl+e"), "{config}");
}
