#![allow(clippy::unwrap_used, reason = "tests")]

use serde_json::json;

use super::*;

fn labelled(selector: &str) -> bool {
    let object = json!({ "metadata": { "labels": { "app": "shop", "example.com/tier": "web" } } });
    selector.parse::<LabelSelector>().unwrap().matches(&object)
}

#[test]
fn label_selectors_support_equality_and_sets() {
    for selector in [
        "",
        "app=shop",
        "app==shop",
        "app = shop",
        "app!=x",
        "app",
        "!nothing",
        "app in (shop, x)",
        "app notin (x,y)",
        "missing notin (x)",
        "missing!=x",
        "app=shop,example.com/tier in (web,api)",
        "app in (shop),!nothing",
    ] {
        assert!(labelled(selector), "{selector}");
    }
    for selector in [
        "app=x",
        "app!=shop",
        "!app",
        "nothing",
        "app in (x)",
        "app notin (shop)",
        "app=shop,nothing",
    ] {
        assert!(!labelled(selector), "{selector}");
    }
}

#[test]
fn rejects_unsupported_selector_syntax() {
    for selector in [
        "app in shop",
        "app in (shop",
        "app > 3",
        "=x",
        "app=a b",
        ",",
        "a,,b",
        "app=a/b",
        "a/b/c=d",
        "!",
    ] {
        assert!(selector.parse::<LabelSelector>().is_err(), "{selector}");
    }
    for selector in ["spec.a", "=x", "spec..a=x", ","] {
        assert!(selector.parse::<FieldSelector>().is_err(), "{selector}");
    }
}

#[test]
fn field_selectors_compare_values_as_strings() {
    let object = json!({ "spec": { "ingressClassName": "haproxy", "n": 3, "flag": true } });
    let matches = |selector: &str| selector.parse::<FieldSelector>().unwrap().matches(&object);
    assert!(matches("spec.ingressClassName=haproxy"));
    assert!(matches("spec.ingressClassName==haproxy,spec.n=3,spec.flag=true"));
    assert!(matches("spec.ingressClassName!=nginx"));
    assert!(matches("spec.missing!=x"));
    assert!(!matches("spec.ingressClassName=nginx"));
    assert!(!matches("spec.ingressClassName!=haproxy"));
    assert!(!matches("spec.missing=x"));
}

#[test]
fn formats_selectors_in_the_servers_syntax() {
    let formatted = |selector: &str| selector.parse::<LabelSelector>().unwrap().to_string();
    assert_eq!(formatted(""), "");
    assert_eq!(formatted("app=shop,!x, y"), "app in (shop),!x,y");
    assert_eq!(
        formatted("app != shop,z notin (a, b)"),
        "app notin (shop),z notin (a,b)"
    );
    let again: LabelSelector = formatted("a,b in (c,d),!e").parse().unwrap();
    assert_eq!(again, "a,b in (c,d),!e".parse().unwrap(), "formatting must round-trip");
    let fields: FieldSelector = "$.metadata.name=a,spec.x!=b,spec.list[0]=c,metadata.labels['a.b/c']=d"
        .parse()
        .unwrap();
    let formatted: Vec<_> = fields.server_requirements().collect();
    let expected = [("metadata.name", "metadata.name=a"), ("spec.x", "spec.x!=b")];
    assert_eq!(
        formatted,
        expected.map(|(path, text)| (path.to_owned(), text.to_owned())),
        "paths with list indexes or dotted names are not sent"
    );
}

#[test]
fn value_cannot_widen_a_field_selector() {
    let selector: FieldSelector = "spec.a=b!=c".parse().unwrap();
    assert!(selector.matches(&json!({ "spec": { "a": "b!=c" } })));
    assert!(!selector.matches(&json!({ "spec": { "a": "other" } })));
    let bracket_in_name: FieldSelector = "spec['[']!=x,spec.a=c".parse().unwrap();
    assert!(!bracket_in_name.matches(&json!({ "spec": { "a": "other" } })));
    assert!("spec.a!=(,spec.b=c".parse::<FieldSelector>().is_err());
}
