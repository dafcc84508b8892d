#![allow(clippy::unwrap_used, reason = "tests")]

use serde_json::{Value, json};
use translation::testing::{Translated, translate};

use crate::Routes;

/// Reads the policy `shop/web`, whose only field belongs to `row`.
fn read(option: &str, row: &Value, field: &str, value: &Value) -> Translated {
    read_in(json!({}), option, row, field, value)
}

/// Reads that policy with the results of further lookups.
fn read_in(mut world: Value, option: &str, row: &Value, field: &str, value: &Value) -> Translated {
    let settings = json!({
        "unenforced_access_control": "close", "max_header_bytes": 8192, "https_redirect": false, "hsts": "", "tls_passthrough": false,
        "server_timeout": null,
    });
    let table = json!({ "rank": 0, "prefixes": ["haptic.rs/"], "keys": { option: row } });
    let input =
        json!({ "metadata": { "namespace": "shop", "name": "web" }, "spec": { field: value }, "settings": settings });
    world[format!("tables  {option}")] = json!([table]);
    translate::<Routes>("haptic_policy_options", &input, &world)
}

/// Returns the effect of a Gateway's and a route's options on a rule with these filters.
fn effect(gateway: &Value, route: &Value, filters: &Value) -> Value {
    let level = |namespace| json!({ "namespace": namespace, "scopes": [["a"]] });
    let input = json!({
        "outer": [level("edge")], "own": level("shop"), "defaults": [{}, {}], "options": {}, "filters": filters,
        "matches": [{ "path": "/.well-known/acme-challenge" }], "has_unsafe_hosts": false, "is_http": true,
    });
    let world = json!({ "first _route-policies edge a": { "options": gateway }, "first _route-policies shop a": { "options": route } });
    translate::<Routes>("haptic_policy_target", &input, &world).value
}

#[test]
fn an_item_of_a_list_stays_one_item() {
    let header = |name, value| json!([{ "name": name, "value": value }]);
    for (form, valid, option, invalid) in [
        (
            "networks",
            json!(["::1", "::2"]),
            json!(["::1", "::2"]),
            [json!("::1"), json!(["::1,::2"]), json!([]), json!(null)],
        ),
        (
            "headers",
            header("A", "b:c"),
            json!([["A", "b:c"]]),
            [header("A", "b\nC: d"), header("A:", "b"), json!([{}]), json!(1)],
        ),
        ("size", json!(7), json!(7), [json!(-1), json!(true), json!("7 bytes"), json!([7])]),
    ] {
        let row = json!({ "form": form, "access": true });
        let name = match form {
            "networks" => "allow-list",
            "headers" => "request-headers",
            _ => "max-body-size",
        };
        let field = &crate::annotations::fields::option_path(name)["spec.".len()..];
        let parsed = |value| read(name, &row, field, value).emitted("_route-policies")[0].clone();
        assert_eq!([&parsed(&valid)["options"][name], &parsed(&valid)["is_closed"]], [&option, &json!(false)]);
        for value in &invalid {
            assert_eq!(
                [&parsed(value)["annotations"], &parsed(value)["is_closed"]],
                [&json!({}), &json!(true)],
                "{value}"
            );
        }
    }
}

#[test]
fn the_line_break_of_a_block_scalar_is_not_part_of_a_value() {
    let header = json!({ "name": "A", "value": "b c\n" });
    for (option, form, item, expected) in [
        ("request-headers", "headers", &header, ["A", "b c"]),
        ("response-headers", "headers", &header, ["A", "b c"]),
        ("replace-location", "replacements", &json!({ "pattern": "^/a\n", "replacement": "/b\n" }), ["^/a", "/b"]),
    ] {
        let field = &crate::annotations::fields::option_path(option)["spec.".len()..];
        let read = read(option, &json!({ "form": form }), field, &json!([item, item]));
        assert_eq!(read.emitted("_route-policies")[0]["options"][option], json!([expected, expected]));
    }
}

#[test]
fn only_an_untranslated_directive_makes_a_snippet_invalid() {
    for (list, reason, invalid) in [("ignored", "IgnoredAnnotation", 0), ("problems", "UntranslatedSnippet", 1)] {
        let mut snippet = json!({ "block": route_model::Block::default(), "ignored": [], "problems": [] });
        snippet[list] = json!([{ "line": 1, "directive": "a" }]);
        let world = json!({ "filter nginx_snippet a; location": snippet });
        let row = json!({ "form": "lines", "access": true });
        let read = read_in(world, "nginx-location-snippet", &row, "nginxLocationSnippet", &json!("a;"));
        assert_eq!(read.reasons(), [reason], "{:?}", read.lookups);
        assert_eq!(read.emitted("_route-policies")[0]["invalid"].as_array().unwrap().len(), invalid);
    }
}

#[test]
fn a_field_has_one_spelling() {
    let read = read("allow-list", &json!({ "form": "networks" }), "allow-list", &json!(["::1"]));
    assert_eq!(read.reasons(), ["InvalidValue"]);
    assert_eq!(read.emitted("_route-policies")[0]["is_closed"], true);
}

#[test]
fn a_route_cannot_weaken_the_access_control_of_its_gateway() {
    let gateway =
        json!({ "deny-list": ["::1"], "basic-auth-secret": "edge/users", "max-body-size": 5, "response-timeout": 1 });
    let route = json!({ "satisfy": "any", "client-address-header": "X-A", "max-body-size": 0, "response-timeout": 2 });
    let effect = effect(&gateway, &route, &json!({}));
    let access = json!({ "addresses": [["deny", "::1"]], "basic": { "secret": "edge/users:htpasswd", "realm": "" } });
    assert_eq!(effect["targets"][0]["policy"]["guards"], json!([access]));
    assert_eq!(effect["targets"][0]["filters"], json!({ "body": 5, "timeout": 2 }));
    assert_eq!(effect["limited"].as_array().unwrap().len(), 1);
}

#[test]
fn the_outer_edit_of_a_header_wins_in_any_spelling() {
    let gateway = json!({ "request-headers": [["X-Zone", "outer"]] });
    let route = json!({ "request-headers": [["x_zone", "$uri"], ["X-B", "policy"]] });
    let filters = json!({ "request_add": [["x-zone", "rule"], ["x-b", "rule"], ["x-c", "rule"]] });
    let target = &effect(&gateway, &route, &filters)["targets"][0];
    assert_eq!(target["filters"]["request_add"], json!([["x-c", "rule"], ["x-b", "policy"], ["x-zone", "outer"]]));
    assert_eq!(target["policy"], json!({ "guards": [{}] }));
}
