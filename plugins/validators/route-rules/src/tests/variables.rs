//! Variables and computed messages.

use super::*;
use crate::{projection::Projection, schema::Input, scope::Scope};

fn config(variables: &[(&str, &str)], expressions: &[&str]) -> Value {
    let variables = variables
        .iter()
        .map(|(name, expression)| json!({ "name": name, "expression": expression }));
    let rules = expressions.iter().enumerate().map(
        |(index, expression)| json!({ "name": index.to_string(), "expression": expression, "message": "is wrong" }),
    );
    json!({ "variables": variables.collect::<Value>(), "rules": rules.collect::<Value>() })
}

#[test]
fn a_variable_reads_earlier_ones_and_keeps_its_type() {
    let variables = [
        ("owner", "route.owner"),
        ("result", "variables.owner.name + '!'"),
        ("team", "variables.owner.labels[?'team']"),
    ];
    let expressions = [
        "[1].all(route, variables.result == 'a!')",
        "has(variables.owner.kind) && variables.team.orValue('none') == 'none'",
        "[{'result': 1}].all(variables, variables.result == 1)",
    ];
    assert_eq!(
        messages(config(&variables, &expressions), &testing::routes(PLAIN)),
        [""; 0]
    );

    for (expression, expected) in [
        ("variables.result == 1", "cannot be compared"),
        ("variables.team != 'a'", ".orValue"),
        ("variables.owner.nme == ''", "unknown field"),
        ("variables.other", "unknown variable `variables.other`"),
        ("has(variables.team)", "`variables.NAME`"),
    ] {
        let error = load(config(&variables, &[expression])).err().unwrap_or_default();
        assert!(error.contains(expected), "{expression}: {error}");
    }
}

#[test]
fn an_invalid_variable_is_rejected() {
    for variables in [
        &[("a", "variables.b"), ("b", "1")][..],
        &[("a", "variables.a")],
        &[("a", "1"), ("a", "2")],
        &[("a-b", "1")],
    ] {
        assert!(load(config(variables, &[])).err().unwrap().starts_with("variables["));
    }

    let error = load(config(&[("a", "server.ssl"), ("b", "variables.a")], &["variables.b"])).err();
    assert!(error.unwrap().contains("reads `server`"));
}

#[test]
fn an_error_in_a_variable_affects_only_the_rules_that_depend_on_it() {
    let variables = [
        ("small", "route.limits.bodyBytes < 9"),
        ("derived", "variables.small"),
        ("yes", "true"),
        ("also", "true"),
        ("unused", "route.owner.annotations.a"),
    ];
    let expressions = [
        "variables.derived",
        "variables.yes || variables.small",
        "variables.small || variables.also",
    ];
    let found = messages(config(&variables, &expressions), &testing::routes(PLAIN));
    assert_eq!(found, ["a.test is wrong; `bodyBytes` is not set (rule 0)"]);
}

#[test]
fn a_variable_is_evaluated_when_it_is_first_needed_and_only_then() {
    let schema = Schema::new();
    let environment = environment::create().unwrap();
    let mut compiler = Compiler {
        schema: &schema,
        environment: &environment,
        variables: Vec::new(),
    };
    let variable = serde_json::from_value(json!({ "name": "host", "expression": "route.host" })).unwrap();
    compiler.add_variable(&variable).unwrap();
    let compile = |source| {
        compiler
            .compile(source, &[Input::Route], expression::Expected::Boolean)
            .unwrap()
    };
    let unneeded = compile("true || variables.host == ''");
    let needed = compile("variables.host == 'second'");

    let projected = projection::project(schema.type_of(Input::Route), &needed.usage.keys);
    let routes = ["first", "second", "third"].map(|host| json!({ "host": host }));
    let interpreter = Interpreter {
        variables: compiler.variables,
        context: environment::context(environment).unwrap(),
    };

    // The input changes, so the variable's value shows when it was evaluated.
    let mut scope = Scope::new(&interpreter);
    for (route, expression) in routes.iter().zip([&unneeded, &needed, &needed]) {
        scope.set_input(Input::Route, Projection(&projected).convert(route));
        let result = scope.evaluate(expression, |value| cel::Value::try_from(value.as_ref()));
        assert_eq!(result, Ok(Ok(true.into())));
    }
}

#[test]
fn a_computed_message_falls_back_to_the_plain_one() {
    for (expression, expected) in [
        ("'is in ' + route.owner.namespace", "is in shop"),
        ("route.owner.labels.team", "is wrong"),
        ("' '", "is wrong"),
        (r"'a\nb'", "is wrong"),
        (r"'a\tb'", "a\u{fffd}b"),
    ] {
        let found = errors(json!({ "messageExpression": expression }), PLAIN);
        assert_eq!(found, [(1, format!("a.test {expected} (rule test)"))]);
    }

    let found = errors(json!({ "message": null, "messageExpression": "''" }), PLAIN);
    assert_eq!(found[0].1, "a.test fails the expression `false` (rule test)");
    let long = route_with(json!({ "class": "ä".repeat(9000) }));
    assert!(errors(json!({ "messageExpression": "route.class" }), &long)[0].1.len() < 500);
    assert!(validator(json!({ "message": null })).is_err());
    assert!(validator(json!({ "messageExpression": "route.public" })).is_err());
}
