#![allow(clippy::unwrap_used, reason = "tests")]

use crate::translation::testing::{Translated, translate};
use route_model::{AddressAction, MAX_NETWORKS};
use serde_json::{Value, json};

use crate::options::Options;

fn networks(count: usize) -> Vec<String> {
    (0..count)
        .map(|number| format!("10.{}.{}.1", number / 256, number % 256))
        .collect()
}

/// Returns the results of the lookups for the ConfigMap `NAMESPACE/office`.
fn with_config_map(namespace: &str, content: &str) -> Value {
    json!({
        format!("object configmaps {namespace} office metadata name"): "office",
        format!("object configmaps {namespace} office data networks"): content,
    })
}

/// Reads the policy `shop/web`, which has one field.
fn read_policy(option: &str, value: &Value, mut world: Value) -> Translated {
    let form = match option {
        "allow-list-config-map" => "config-map",
        "deny-list-config-map" => "config-maps",
        _ => "networks",
    };
    let row = json!({ "form": form, "access": true });
    let table = json!({ "rank": 0, "prefixes": ["haptic.rs/"], "keys": { option: row } });
    world["setting annotation_vocabularies"] = json!({ "haptic": table });
    let field = &crate::annotations::fields::option_path(option)["spec.".len()..];
    let input = json!({ "metadata": { "namespace": "shop", "name": "web" }, "spec": { field: value } });
    translate(crate::policies::read, &input, &world)
}

fn is_closed(policy: &Translated) -> bool {
    let reading = policy.emitted("_route-policies")[0];
    reading["is_closed"] == true || reading["resolved"]["is_closed"] == true
}

fn first_message(translated: &Translated) -> &str {
    translated.calls("warn")[0].0.as_str().unwrap()
}

#[test]
fn a_short_list_needs_no_page() {
    let policy = read_policy("deny-list", &json!(networks(64)), json!({}));
    assert_eq!(
        policy.emitted("_route-policies")[0]["options"]["deny-list"],
        json!(networks(64))
    );
    assert_eq!(policy.calls("map_entry"), []);
}

#[test]
fn a_long_list_is_stored_outside_its_policy() {
    for count in [65, 500, MAX_NETWORKS] {
        let policy = read_policy("deny-list", &json!(networks(count)), json!({}));
        assert!(
            !is_closed(&policy) && !policy.calls("map_entry").is_empty(),
            "{count} networks"
        );
        assert!(
            policy.emitted("_route-policies")[0].to_string().len() < 1000,
            "{count} networks"
        );
    }
}

#[test]
fn a_list_beyond_the_limit_closes_its_routes() {
    let all = networks(MAX_NETWORKS + 1);
    for policy in [
        read_policy("deny-list", &json!(all), json!({})),
        read_policy(
            "deny-list-config-map",
            &json!("office"),
            with_config_map("shop", &all.join("\n")),
        ),
    ] {
        assert!(is_closed(&policy) && policy.calls("map_entry").is_empty());
        assert!(first_message(&policy).contains("50000"), "{}", first_message(&policy));
    }
}

#[test]
fn a_config_map_may_have_comments_commas_and_any_line_ending() {
    let content = "\u{feff}# Offices\r\n10.0.0.9/8, 2001:DB8::/32 # two\r192.0.2.1,\n\n";
    for (content, page) in [
        (content, "networks:10.0.0.0/8,192.0.2.1,2001:db8::/32"),
        ("# none", "networks:"),
    ] {
        let policy = read_policy(
            "allow-list-config-map",
            &json!("office"),
            with_config_map("shop", content),
        );
        assert!(!is_closed(&policy));
        assert_eq!(policy.calls("map_entry")[0].1["value"], page);
    }
}

#[test]
fn an_unusable_config_map_closes_the_routes_and_is_named() {
    for (source, world, reason, text) in [
        (
            "other",
            with_config_map("shop", "::1"),
            "UnresolvedReference",
            "shop/other",
        ),
        (
            "office:v6",
            with_config_map("shop", "::1"),
            "UnresolvedReference",
            "key v6",
        ),
        (
            "office",
            with_config_map("shop", "::1\r\n# a\r\n::1/129"),
            "InvalidValue",
            "office, key networks: line 3",
        ),
        ("office", with_config_map("shop", " \n"), "InvalidValue", "shop/office"),
        (
            "edge/office",
            with_config_map("edge", "::1"),
            "ReferenceNotPermitted",
            "edge/office",
        ),
    ] {
        let policy = read_policy("deny-list-config-map", &json!(source), world);
        assert!(is_closed(&policy), "{source}");
        assert_eq!(policy.reasons(), [reason]);
        assert!(first_message(&policy).contains(text), "{}", first_message(&policy));
    }
}

#[test]
fn a_finding_has_the_position_in_a_config_map_but_not_its_text() {
    let policy = read_policy(
        "allow-list-config-map",
        &json!("office"),
        with_config_map("shop", "::1\n::2, hunter2"),
    );
    let message = first_message(&policy);
    assert!(
        message.contains("line 2, item 2") && !message.contains("hunter2"),
        "{message}"
    );
}

#[test]
fn the_operator_can_share_a_config_map() {
    let mut world = with_config_map("edge", "::1");
    world["setting shared_configmaps"] = json!(["edge/office"]);
    assert!(!is_closed(&read_policy(
        "deny-list-config-map",
        &json!("edge/office:networks"),
        world
    )));
}

#[test]
fn a_config_map_cannot_widen_an_allow_list() {
    let digest = "a".repeat(32);
    let options = Options {
        allow_list: Some(vec!["::1".to_owned()]),
        allow_list_config_map: Some(format!("list:{digest}")),
        ..Options::default()
    };
    let expected = [
        (AddressAction::Deny, format!("outside:{digest}")),
        (AddressAction::Allow, "::1".to_owned()),
        (AddressAction::Deny, "all".to_owned()),
    ];
    assert_eq!(super::rules(&options), expected);
}
