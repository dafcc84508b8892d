//! The filters and RoutePolicies for options.

use haptic_util::json::{items, text};
use route_model::PathType;
use route_options::OptionName;
use serde_json::{Value, json};

use super::fixtures::{
    HOST, OFFICE_NETWORK, TestIngress, convert_all, convert_one, find_object, find_result, installation,
    installation_with, is_kept, kinds, rules,
};
use crate::{ConvertedObjects, DeletionOrder, Fidelity, TargetInstallation};

fn web() -> TestIngress {
    TestIngress::new("shop/web", HOST)
}

/// Returns the filters of the first rule.
fn filters(result: &ConvertedObjects) -> &[Value] {
    items(&rules(result)[0]["filters"])
}

fn filter_types(result: &ConvertedObjects) -> Vec<&str> {
    filters(result).iter().map(|filter| text(&filter["type"])).collect()
}

fn policy_spec(result: &ConvertedObjects) -> &Value {
    &find_object(result, "RoutePolicy")["spec"]
}

#[test]
fn ingresses_with_the_same_options_share_a_policy() {
    let api = TestIngress::new("shop/api", "api.example").with_allow_list(OFFICE_NETWORK);
    let conversion = convert_all(vec![api, web().with_allow_list(OFFICE_NETWORK)], &installation());
    let first = find_result(&conversion, "shop/api");
    let second = find_result(&conversion, "shop/web");
    assert_eq!(*policy_spec(first), json!({ "allowList": [OFFICE_NETWORK] }));
    assert_eq!(kinds(second), ["HTTPRoute"]);
    assert_eq!(filters(first)[0]["extensionRef"]["name"], "api");
    assert_eq!(filters(first), filters(second));
}

#[test]
fn a_named_policy_is_referred_to_instead_of_copied() {
    let policy = json!({ "spec": { "allowList": [OFFICE_NETWORK] } });
    let ingress = web()
        .with_annotation("haptic.rs/route-policy", "office")
        .with_allow_list(OFFICE_NETWORK);
    let result = convert_one(ingress, &installation_with("RoutePolicy", "office", policy));
    assert_eq!(kinds(&result), ["HTTPRoute"]);
    assert_eq!(filters(&result)[0]["extensionRef"]["name"], "office");
}

#[test]
fn only_an_option_that_differs_from_the_defaults_of_the_controller_needs_a_policy() {
    let convert_size = |bytes: u64| {
        let mut ingress = web().with_option(OptionName::MaxBodySize, json!(bytes));
        ingress.outline["route_defaults"]["ingress-nginx"] = json!({ "max-body-size": 1024 });
        convert_one(ingress, &installation())
    };
    let inherited = convert_size(1024);
    assert_eq!(kinds(&inherited), ["HTTPRoute"]);
    assert_eq!(
        inherited.objects[0]["metadata"]["annotations"]["haptic.rs/ingress-defaults"],
        "ingress-nginx"
    );
    assert_eq!(*policy_spec(&convert_size(2048)), json!({ "maxBodySize": "2Ki" }));
    assert_eq!(*policy_spec(&convert_size(0)), json!({ "maxBodySize": 0 }));
}

#[test]
fn an_option_without_a_field_keeps_its_ingress_only_if_it_restricts_access() {
    let mut ingress = web();
    ingress.outline["plain"]["custom-option"] = json!(true);
    let result = convert_one(ingress, &installation());
    assert!(!result.kept);
    assert_eq!(result.remarks.unconverted.len(), 1);

    // A field cannot hold an empty list.
    assert!(is_kept(&convert_one(
        web().with_option(OptionName::AllowList, json!([])),
        &installation()
    )));
}

#[test]
fn a_fixed_header_becomes_a_filter_and_one_with_a_variable_a_field() {
    let convert_header = |value: &str| {
        convert_one(
            web().with_option(OptionName::RequestHeaders, json!([["X-Team", value]])),
            &installation(),
        )
    };
    let fixed = convert_header("shop");
    let edits = json!({ "set": [{ "name": "X-Team", "value": "shop" }], "remove": ["x_team"] });
    assert_eq!(kinds(&fixed), ["HTTPRoute"]);
    assert_eq!(filters(&fixed)[0]["requestHeaderModifier"], edits);

    let variable = convert_header("$host");
    assert_eq!(
        *policy_spec(&variable),
        json!({ "requestHeaders": [{ "name": "X-Team", "value": "$host" }] })
    );
}

#[test]
fn a_snippet_that_only_sets_headers_becomes_a_filter() {
    let ingress = web().with_option(OptionName::LocationBlock, json!({ "request": [["X-Team", "shop"]] }));
    assert_eq!(
        filter_types(&convert_one(ingress, &installation())),
        ["RequestHeaderModifier"]
    );
}

#[test]
fn any_other_snippet_needs_its_text() {
    let translated = || web().with_option(OptionName::LocationBlock, json!({ "access": [["deny", "all"]] }));
    assert!(is_kept(&convert_one(translated(), &installation())));

    let annotated = translated().with_annotation("nginx.ingress.kubernetes.io/configuration-snippet", "deny all;");
    assert_eq!(
        *policy_spec(&convert_one(annotated, &installation())),
        json!({ "nginxLocationSnippet": "deny all;" })
    );
}

#[test]
fn a_server_snippet_that_protects_another_ingress_needs_ordered_deletion() {
    for (deletion, expects_kept) in [(DeletionOrder::AnyOrder, true), (DeletionOrder::AsNoted, false)] {
        let block = json!({ "access": [["deny", "all"]] });
        let mut protecting = web()
            .with_annotation("nginx.ingress.kubernetes.io/server-snippet", "deny all;")
            .with_option(OptionName::ServerBlock, block.clone());
        protecting.policy_mut()["server"] = block;
        let api = TestIngress::new("shop/api", HOST).with_path(PathType::Prefix, "/api");
        let conversion = convert_all(
            vec![api, protecting],
            &TargetInstallation {
                deletion,
                ..installation()
            },
        );
        assert_eq!(find_result(&conversion, "shop/web").kept, expects_kept);
        assert!(!find_result(&conversion, "shop/api").kept);
    }
}

#[test]
fn standard_fields_replace_every_option_except_access_control() {
    let mut installation = TargetInstallation {
        fidelity: Fidelity::PreferStandard,
        ..installation()
    };
    installation.settings["https_redirect"] = json!(true);
    let ingress = || {
        web()
            .with_certificate(HOST)
            .with_path(PathType::Regex, "/api(/|$)(.*)")
            .with_option(OptionName::Cors, json!(true))
            .with_option(OptionName::ResponseTimeout, json!(300_000))
            .with_option(OptionName::RewriteTarget, json!("/$2"))
    };

    let open = convert_one(ingress(), &installation);
    assert_eq!(kinds(&open), ["ListenerSet", "HTTPRoute", "HTTPRoute"]);
    assert_eq!(filter_types(&open), ["CORS", "URLRewrite"]);
    assert_eq!(
        rules(&open)[0]["matches"],
        json!([{ "path": { "type": "PathPrefix", "value": "/api" } }])
    );
    assert_eq!(rules(&open)[0]["timeouts"], json!({ "backendRequest": "300s" }));
    assert_eq!(
        open.objects[2]["spec"]["rules"][0]["filters"][0]["requestRedirect"]["scheme"],
        "https"
    );

    let protected = convert_one(ingress().with_allow_list(OFFICE_NETWORK), &installation);
    assert_eq!(policy_spec(&protected)["allowList"], json!([OFFICE_NETWORK]));
    assert_eq!(rules(&protected)[0]["matches"][0]["path"]["type"], "RegularExpression");
}
