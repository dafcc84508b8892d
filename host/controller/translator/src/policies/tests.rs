#![allow(clippy::unwrap_used, reason = "tests")]

use crate::translation::testing::{Translated, translate};
use serde_json::{Value, json};

use super::{
    Metadata, ParsedPolicy, Translation,
    ingress::{AppliedPolicies, Reporting},
    merge,
};

/// Reads the policy `shop/web`, whose only field belongs to `row`.
fn read(option: &str, row: &Value, field: &str, value: &Value) -> Translated {
    read_in(json!({}), option, row, field, value)
}

/// Reads that policy with the results of further lookups.
fn read_in(mut world: Value, option: &str, row: &Value, field: &str, value: &Value) -> Translated {
    let table = json!({ "rank": 0, "prefixes": ["haptic.rs/"], "keys": { option: row } });
    let input = json!({ "metadata": { "namespace": "shop", "name": "web" }, "spec": { field: value } });
    world["setting annotation_vocabularies"] = json!({ "haptic": table });
    world["setting max_header_bytes"] = json!(8192);
    translate(crate::policies::read, &input, &world)
}

pub(crate) fn apply_to_ingress(annotations: &Value, world: &Value) -> Translated {
    let metadata = json!({ "namespace": "shop", "name": "web", "annotations": annotations });
    let apply = |translation: &mut Translation, mut metadata: Metadata| {
        let annotations = metadata.take_annotations();
        AppliedPolicies::read(translation, &metadata, annotations, Reporting::Findings)
    };
    translate(apply, &metadata, world)
}

/// Returns the effect of a Gateway's and a route's options on a rule with these filters.
fn effect(gateway: &Value, route: &Value, filters: &Value) -> Value {
    let level = |namespace| json!({ "namespace": namespace, "scopes": [["a"]] });
    let input = json!({
        "outer": [level("edge")], "own": level("shop"), "defaults": [{}, {}], "options": {}, "filters": filters,
        "matches": [{ "path": "/.well-known/acme-challenge" }], "has_unsafe_hosts": false, "is_http": true,
    });
    let world = json!({ "first _route-policies edge a": { "options": gateway }, "first _route-policies shop a": { "options": route } });
    translate(super::target::apply, &input, &world).value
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
        (
            "size",
            json!(7),
            json!(7),
            [json!(-1), json!(true), json!("7 bytes"), json!([7])],
        ),
    ] {
        let row = json!({ "form": form, "access": true });
        let name = match form {
            "networks" => "allow-list",
            "headers" => "request-headers",
            _ => "max-body-size",
        };
        let field = &crate::annotations::fields::option_path(name)["spec.".len()..];
        let parsed = |value| read(name, &row, field, value).emitted("_route-policies")[0].clone();
        assert_eq!(
            [&parsed(&valid)["options"][name], &parsed(&valid)["is_closed"]],
            [&option, &json!(false)]
        );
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
fn a_separator_in_a_text_is_part_of_the_item() {
    let audiences = json!(["CN=shop,O=example", "two words", "\"quoted\""]);
    let read = read("x", &json!({ "form": "texts" }), "x", &audiences);

    assert!(read.reasons().is_empty(), "{:?}", read.reasons());
    let parsed = read.emitted("_route-policies")[0];
    assert_eq!(parsed["options"]["x"], audiences);
    assert_eq!(parsed["annotations"]["haptic.rs/x"], audiences);
}

#[test]
fn an_invalid_list_closes_the_routes_only_if_it_restricts_access() {
    for (form, value) in [
        ("networks", json!(["::1 ::2"])),
        ("networks", json!(["::1", " "])),
        ("networks", json!(["::1", null])),
        ("names", json!(["a,b"])),
        ("scopes", json!(["a b"])),
        ("texts", json!(["a\nb"])),
        ("texts", json!([1])),
        ("statuses", json!(["404"])),
        ("rates", json!(["1/1s 2/1m"])),
        ("claims", json!([""])),
        ("claim-headers", json!([{ "name": "A", "claim": "b", "other": "c" }])),
        ("replacements", json!([{ "pattern": "", "replacement": "a b" }])),
        ("plugins", json!(["a"])),
    ] {
        for access in [true, false] {
            let read = read("x", &json!({ "form": form, "access": access }), "x", &value);

            assert_eq!(read.reasons(), ["InvalidValue"], "{form} {value}");
            let parsed = read.emitted("_route-policies")[0];
            assert_eq!(parsed["options"], json!({}), "{form} {value}");
            assert_eq!(parsed["is_closed"], access, "{form} {value}");
        }
    }
}

#[test]
fn an_empty_list_is_invalid_only_as_a_restriction() {
    for access in [true, false] {
        let read = read(
            "request-headers",
            &json!({ "form": "headers", "access": access }),
            "requestHeaders",
            &json!([]),
        );

        assert_eq!(read.reasons().len(), usize::from(access));
        assert_eq!(read.emitted("_route-policies")[0]["is_closed"], access);
    }
}

#[test]
fn the_deny_lists_of_an_ingress_and_its_policies_add_up() {
    let world = json!({
        "first _route-policies shop a": { "options": { "deny-list": ["::4"] } },
        "first _route-policies shop b": { "options": { "deny-list": ["::3"] } },
    });
    let annotations = json!({ "haptic.rs/route-policy": "a, b", "haptic.rs/deny-list": "::1, ::2" });

    let applied = apply_to_ingress(&annotations, &world).value;
    assert_eq!(
        applied["annotations"],
        json!({ "haptic.rs/deny-list": ["::1", "::2", "::3", "::4"] })
    );
}

#[test]
fn the_line_break_of_a_block_scalar_is_not_part_of_a_value() {
    let header = json!({ "name": "A", "value": "b c\n" });
    for (option, form, item, expected) in [
        ("request-headers", "headers", &header, ["A", "b c"]),
        ("response-headers", "headers", &header, ["A", "b c"]),
        (
            "replace-location",
            "replacements",
            &json!({ "pattern": "^/a\n", "replacement": "/b\n" }),
            ["^/a", "/b"],
        ),
    ] {
        let field = &crate::annotations::fields::option_path(option)["spec.".len()..];
        let read = read(option, &json!({ "form": form }), field, &json!([item, item]));
        assert_eq!(
            read.emitted("_route-policies")[0]["options"][option],
            json!([expected, expected])
        );
    }
}

#[test]
fn only_an_untranslated_directive_makes_a_snippet_invalid() {
    for (list, reason, invalid) in [
        ("ignored", "IgnoredAnnotation", 0),
        ("problems", "UntranslatedSnippet", 1),
    ] {
        let mut snippet = json!({ "block": route_model::Block::default(), "ignored": [], "problems": [] });
        snippet[list] = json!([{ "line": 1, "directive": "a" }]);
        let world = json!({ "filter nginx_snippet a; location": snippet });
        let row = json!({ "form": "lines", "access": true });
        let read = read_in(
            world,
            "nginx-location-snippet",
            &row,
            "nginxLocationSnippet",
            &json!("a;"),
        );
        assert_eq!(read.reasons(), [reason], "{:?}", read.lookups);
        assert_eq!(
            read.emitted("_route-policies")[0]["invalid"].as_array().unwrap().len(),
            invalid
        );
    }
}

#[test]
fn a_field_has_one_spelling() {
    let read = read(
        "allow-list",
        &json!({ "form": "networks" }),
        "allow-list",
        &json!(["::1"]),
    );
    assert_eq!(read.reasons(), ["InvalidValue"]);
    assert_eq!(read.emitted("_route-policies")[0]["is_closed"], true);
}

#[test]
fn an_option_is_inherited_as_it_is_declared() {
    let policy =
        |options: Value| -> ParsedPolicy { crate::translation::parse(&json!({ "options": options })).unwrap() };
    for (option, outer, inner, expected) in [
        ("retries", json!(1), json!(2), json!(2)),
        ("bandwidth-limit", json!(1), json!(2), json!(1)),
        ("bandwidth-limit", json!(0), json!(2), json!(2)),
        ("access-log", json!(true), json!(false), json!(true)),
        ("access-log", json!(false), json!(true), json!(true)),
        ("hsts", json!("max-age=1"), json!("false"), json!("max-age=1")),
        ("hsts", json!("false"), json!("max-age=1"), json!("max-age=1")),
        ("https-redirect", json!(true), json!(false), json!(true)),
        ("https-redirect-port", json!(1), json!(2), json!(2)),
        ("remove-request-headers", json!(["a"]), json!(["b"]), json!(["b", "a"])),
        ("deny-list", json!(["::1"]), json!(["::2"]), json!(["::2"])),
    ] {
        let mut own = policy(json!({ option: inner }));
        merge::inherit(&mut own, &policy(json!({ option: outer })));
        assert_eq!(own.options.get(option), expected, "{option}");
    }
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
    assert_eq!(
        target["filters"]["request_add"],
        json!([["x-c", "rule"], ["x-b", "policy"], ["x-zone", "outer"]])
    );
    assert_eq!(target["policy"], json!({ "guards": [{}] }));
}
