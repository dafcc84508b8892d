#![allow(clippy::unwrap_used, reason = "tests")]

mod config_rules;
mod loading;
mod recipe;
mod variables;

use haptic_plugin_sdk::testing;
use serde_json::{Value, json};

use super::*;

const EVERY_FIELD: &str = include_str!("../../../../sdk/templates/cases/routes/every-field/files/routes.v1.jsonl");
const PLAIN: &str = r#"{"owner":{"kind":"Ingress","namespace":"shop","name":"a"},"host":"a.test","action":"forward"}"#;

fn validator(rule: Value) -> Result<RouteRules, String> {
    let mut complete = json!({ "name": "test", "message": "is wrong", "expression": "false" });
    complete
        .as_object_mut()
        .unwrap()
        .extend(rule.as_object().unwrap().clone());
    load(json!({ "rules": [complete] }))
}

fn load(config: Value) -> Result<RouteRules, String> {
    RouteRules::new(serde_json::from_value(config).map_err(|error| error.to_string())?)
}

fn messages(config: Value, request: &RenderedOutput) -> Vec<String> {
    let report = load(config).unwrap().validate(request).unwrap();
    report.errors().iter().map(|error| error.message.clone()).collect()
}

fn assert_true(expression: &str, line: &str) {
    assert_eq!(errors(json!({ "expression": expression }), line), [], "{expression}");
}

/// Returns the plain route with more fields.
fn route_with(fields: Value) -> String {
    let mut line: Value = serde_json::from_str(PLAIN).unwrap();
    line.as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    line.to_string()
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
    let mut fields: Value = serde_json::from_str(EVERY_FIELD).unwrap();
    // A verdict that depended on this field would change with each review.
    fields.as_object_mut().unwrap().remove("skipped");
    comparisons("route", &fields, &mut all);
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
        "route.listener.gateway == '' && route.options.jwtIssuer == '' && !route.tls.required && route.public",
        "route.backends.all(backend, backend.port == '80') && size(route.access.networks) == 0",
        "route.owner.labels[?'team'].orValue('none') == 'none' && !has(route.owner.labels.team)",
        r"route.host.matches('^[a-z]\\.test$') && route.host.split('.').all(label, size(label) < 5)",
        "cidr('10.0.0.0/8').containsCIDR('10.1.0.0/16') && sets.contains(['a', 'b'], ['a'])",
        "'%s:%d'.format([route.host, 80]) == 'a.test:80' && route.host.lowerAscii().indexOf('.') == 1",
        "{'a.test': ['shop']}[route.host].exists_one(name, name == route.owner.namespace) && matches('a', 'a')",
        "ip('10.0.0.1').family() == 4 && cidr('10.0.0.0/8').containsIP(ip('10.0.0.1')) && isIP('::1')",
        "int('1') + 1 == 2 && double(1) * 2.0 == 2 && string(1) == '1' && ['a', 'b'].join('') == 'ab'",
        "route.owner.kind != 'MCPRoute' && route.owner.kind != 'UDPRoute' && string(route.owner.kind) != 'ingress'",
        "route.backends.filter(backend, backend.weight > 0).map(backend, backend.service) == []",
    ] {
        assert_eq!(errors(json!({ "expression": expression }), PLAIN), [], "{expression}");
    }
}

#[test]
fn has_and_optional_access_test_whether_the_line_has_a_field() {
    for expression in [
        "!has(route.tls) && !has(route.tls.certificate) && !has(route.limits.rates) && !has(route.options.hsts)",
        "has(route.host) && has(route.owner.name) && has(route.public) && !has(route.owner.labels)",
        "!route.?listener.hasValue() && route.?listener.port.orValue('none') == 'none' && route.listener.port == ''",
        "route.options.?accessLog.orValue(true) && !route.options.accessLog && !has(route.?tls.valid)",
        "route.owner.?labels[?'team'].orValue('none') == 'none' && route.?backends.orValue([]).all(b, b.port == '')",
        "route.?host == optional.of('a.test') && route.?class.or(route.?host).value() == 'a.test'",
        "[?route.?class, ?route.?host] == ['a.test'] && route.limits.?bodyBytes.orValue(7) == 7",
    ] {
        assert_true(expression, PLAIN);
    }

    let line = route_with(json!({
        "owner": { "labels": { "team": "shop" } }, "backends": [{ "weight": 0 }, {}], "options": { "accessLog": false },
    }));
    for expression in [
        "route.owner.?labels[?'team'].orValue('') == 'shop'",
        "route.backends.map(backend, has(backend.weight)) == [true, false]",
        "has(route.options.accessLog) && !route.options.?accessLog.orValue(true)",
    ] {
        assert_true(expression, &line);
    }
}

#[test]
fn no_limit_satisfies_no_maximum() {
    for (expression, field) in [
        ("route.limits.bodyBytes <= 10485760", "bodyBytes"),
        ("route.limits.connections < 9", "connections"),
        ("route.limits.bytesPerSecond < 9", "bytesPerSecond"),
        ("route.limits.rates.all(rate, rate.perSecond <= 300)", "rates"),
        ("size(route.limits.rates) > 0 || route.limits.sharedRate", "rates"),
        ("route.options.responseTimeout <= 60000", "responseTimeout"),
        (
            "route.options.sharedRateLimit.all(rate, rate.burst < 9)",
            "sharedRateLimit",
        ),
    ] {
        let expected = format!("a.test is wrong; `{field}` is not set (rule test)");
        assert_eq!(errors(json!({ "expression": expression }), PLAIN), [(1, expected)]);
    }

    let shared = route_with(json!({ "limits": { "sharedRate": true } }));
    assert_true("size(route.limits.rates) > 0 || route.limits.sharedRate", &shared);
    assert_true("route.limits.sharedRate || size(route.limits.rates) > 0", &shared);
    assert_true("!(size(route.limits.rates) > 0 && !route.limits.sharedRate)", &shared);
    let limited = route_with(json!({ "limits": { "rates": [{ "perSecond": 300.0 }] } }));
    assert_true("route.limits.rates.all(rate, rate.perSecond <= 300)", &limited);
}

#[test]
fn every_option_of_route_policy_is_a_field() {
    for (name, _) in route_options::OptionName::ALL
        .iter()
        .filter_map(|option| option.listed_field())
    {
        assert_true(&format!("!has(route.options.{name})"), PLAIN);
    }
}

#[test]
fn each_violated_rule_has_its_own_finding_that_ends_with_its_name() {
    let rule = |name: &str, expression: &str| json!({ "name": name, "expression": expression, "message": "is wrong" });
    let rules = [
        rule("data", "'a' in route.owner.annotations"),
        rule("first rule", "false"),
        rule("passes", "true"),
        rule("fails", "route.owner.labels.team == ''"),
    ];
    let found = messages(json!({ "rules": rules }), &testing::routes(PLAIN));
    let names: Vec<_> = found
        .iter()
        .map(|message| message.rsplit_once(" (rule ").unwrap().1)
        .collect();
    assert_eq!(names, ["data)", "first rule)", "fails)"]);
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

#[test]
fn a_guest_is_not_the_host_owner_although_it_is_older() {
    let owner =
        |namespace: &str, year: u32| json!({ "namespace": namespace, "created": format!("{year}-01-01T00:00:00Z") });
    let guest = route_with(json!({ "owner": owner("blog", 2020), "hostNamespace": "shop" }));
    let shop = route_with(json!({ "owner": owner("shop", 2021) }));

    for list in [format!("{guest}\n{shop}"), guest] {
        assert_eq!(
            errors(json!({ "expression": "hostOwner.namespace == 'shop'" }), &list),
            []
        );
    }
}

#[test]
fn a_skipped_route_owns_a_host_only_in_its_own_review() {
    let line = |namespace: &str, year: u32, skipped: bool| {
        let owner = json!({ "namespace": namespace, "created": format!("{year}-01-01T00:00:00Z") });
        route_with(json!({ "owner": owner, "skipped": skipped }))
    };
    let list = [
        line("old", 2020, true),
        line("shop", 2021, false),
        line("late", 2022, true),
        line("new", 2023, false),
    ];
    let rule = json!({ "messageExpression": "hostOwner.namespace" });

    let found = errors(rule, &list.join("\n"));
    let owners: Vec<_> = found
        .iter()
        .map(|(_, message)| message.split(' ').nth(1).unwrap())
        .collect();
    assert_eq!(owners, ["old", "shop", "shop", "shop"]);
}
