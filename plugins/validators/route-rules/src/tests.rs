#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_plugin_sdk::testing;
use serde_json::json;

use super::*;

const EVERY_FIELD: &str = include_str!("../../../../sdk/templates/cases/routes/every-field/files/routes.v1.jsonl");
const PLAIN: &str = r#"{"owner":{"kind":"Ingress","namespace":"shop","name":"a"},"host":"a.test","action":"forward"}"#;

fn validator(rule: Value) -> Result<RouteRules, String> {
    let mut complete = json!({ "name": "test", "message": "is wrong", "expression": "false" });
    complete
        .as_object_mut()
        .unwrap()
        .extend(rule.as_object().unwrap().clone());
    RouteRules::new(serde_json::from_value(json!({ "rules": [complete] })).map_err(|error| error.to_string())?)
}

fn errors(rule: Value, list: &str) -> Vec<(u32, String)> {
    let report = validator(rule).unwrap().validate(&testing::routes(list)).unwrap();
    report
        .errors()
        .iter()
        .map(|error| (error.line, error.message.clone()))
        .collect()
}

/// Adds a comparison for each value within `value`.
fn comparisons(path: &str, value: &Value, all: &mut Vec<String>) {
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                let path = if name.contains('/') {
                    format!("{path}['{name}']")
                } else {
                    format!("{path}.{name}")
                };
                comparisons(&path, value, all);
            }
        }
        Value::Array(items) => {
            items
                .iter()
                .enumerate()
                .for_each(|(index, item)| comparisons(&format!("{path}[{index}]"), item, all));
        }
        plain => all.push(format!("{path} == {plain}")),
    }
}

#[test]
fn cases() {
    testing::check_rendered_output_cases::<RouteRules>(concat!(env!("CARGO_MANIFEST_DIR"), "/cases"));
}

#[test]
fn a_rule_can_read_every_field_of_the_list() {
    let mut all = Vec::new();
    comparisons("route", &serde_json::from_str(EVERY_FIELD).unwrap(), &mut all);
    assert!(all.len() > 40);
    for expression in all {
        assert_eq!(
            errors(json!({ "expression": expression }), EVERY_FIELD),
            [],
            "{expression}"
        );
    }
}

#[test]
fn omitted_fields_are_empty_and_the_functions_work() {
    for expression in [
        "route.listener.gateway == '' && route.limits.bodyBytes == 0 && !route.tls.required && route.public",
        "route.backends.all(backend, backend.port == '80') && size(route.access.networks) == 0",
        "route.owner.labels[?'team'].orValue('none') == 'none' && !has(route.owner.labels.team)",
        r"route.host.matches('^[a-z]\\.test$') && route.host.split('.').all(label, size(label) < 5)",
        "cidr('10.0.0.0/8').containsCIDR('10.1.0.0/16') && sets.contains(['a', 'b'], ['a'])",
        "route.backends.filter(backend, backend.weight > 0).map(backend, backend.service) == []",
    ] {
        assert_eq!(errors(json!({ "expression": expression }), PLAIN), [], "{expression}");
    }
}

#[test]
fn a_typo_is_rejected_with_its_position() {
    for (expression, expected) in [
        ("route.host != '' &&", "line 1, column 2"),
        (
            "true ||\n  route.tls.requird",
            "line 2, column 13: unknown field `requird`; use one of certificate,",
        ),
        ("rout.public", "line 1, column 1: unknown variable `rout`"),
        (
            "route.action != 'foward'",
            "line 1, column 18: the value is never 'foward'",
        ),
        (
            "!('paht' in route.rewrites)",
            "line 1, column 4: the value is never 'paht'",
        ),
        (
            "route.match.type in ['exact', 'Prefix']",
            "line 1, column 32: the value is never 'Prefix'",
        ),
        (
            "route.host.startswith('a')",
            "line 1, column 12: unknown function `startswith`",
        ),
        (
            "route.backends.all(b, b.port != 22)",
            "line 1, column 33: a string cannot be compared with a number",
        ),
        (
            "route.backends.filter(b, true).all(b, b.prot == '')",
            "line 1, column 41: unknown field `prot`",
        ),
        ("route.host", "line 1, column 7: expected a Boolean"),
        ("has(route.tls.certificate)", "line 1, column 15: `has` is always true"),
        ("route.host != null", "line 1, column 15: no field is null"),
        (
            "route.owner == hostOwner",
            "line 1, column 7: expected one of its fields",
        ),
        ("route['hots'] == ''", "line 1, column 1: expected one of its fields"),
        (
            "route.rewrites.contains('path')",
            "line 1, column 16: `contains` needs two strings",
        ),
        (
            "route.host.matches('(')",
            "line 1, column 12: `(` is not a regular expression",
        ),
    ] {
        let error = validator(json!({ "expression": expression })).err().unwrap_or_default();
        assert!(
            error.starts_with(&format!("rules[0] `test`: {expected}")),
            "{expression}: {error}"
        );
    }
    assert!(
        validator(json!({ "namespace": ["a"] }))
            .err()
            .unwrap()
            .contains("unknown field `namespace`")
    );
}

#[test]
fn a_rule_without_a_result_or_without_its_data_admits_nothing() {
    let found = errors(json!({ "expression": "route.owner.labels['team'] != 'a'" }), PLAIN);
    assert!(
        matches!(&found[..], [(1, message)] if message.contains("No such key: team")),
        "{found:?}"
    );
    let found = errors(json!({ "expression": "!('a' in route.owner.annotations)" }), PLAIN);
    assert!(
        matches!(&found[..], [(0, message)] if message.contains("set `annotations`")),
        "{found:?}"
    );
}

#[test]
fn a_rule_applies_only_to_its_namespaces_and_to_routes_with_an_owner() {
    assert_eq!(
        errors(json!({ "namespaces": ["sh*"] }), PLAIN),
        [(1, "a.test is wrong (rule test)".to_owned())]
    );
    assert_eq!(errors(json!({ "namespaces": ["sh"] }), PLAIN), []);
    assert_eq!(errors(json!({ "excludedNamespaces": ["shop"] }), PLAIN), []);
    assert_eq!(errors(json!({}), r#"{"action":"forward","protocol":"tcp"}"#), []);
}

#[test]
fn a_host_belongs_to_the_oldest_owner() {
    let line = |namespace: &str, created: Option<&str>| {
        let mut line = json!({ "owner": { "namespace": namespace }, "host": "a.test", "action": "forward" });
        if let Some(created) = created {
            line["owner"]["created"] = created.into();
        }
        line.to_string()
    };
    let list = [
        line("blog", Some("2026-02-01T00:00:00Z")),
        line("new", None),
        line("shop", Some("2026-01-01T00:00:00Z")),
    ];
    let found = errors(
        json!({ "expression": "hostOwner.namespace == route.owner.namespace" }),
        &list.join("\n"),
    );
    assert_eq!(found.iter().map(|(line, _)| *line).collect::<Vec<_>>(), [1, 2]);
}
