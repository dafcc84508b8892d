#![allow(clippy::unwrap_used, reason = "tests")]

use crate::translation::testing::{Translated, translate};
use serde_json::{Value, json};

use super::{Notation, tokens};

fn merged(mut object: Value, fields: &Value) -> Value {
    object
        .as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    object
}

/// Counts the findings, none of which may be an error.
fn warnings(translated: &Translated) -> usize {
    let mut findings = translated.calls("warn");
    findings.retain(|(_, arguments)| arguments["reason"] == "WeakerAlternative");
    assert!(findings.iter().all(|(_, arguments)| arguments["severity"] == "warning"));
    findings.len()
}

/// Counts the findings of the setting `default_annotations` with these options.
fn count_warnings(options: &Value) -> usize {
    let world = json!({ "first _platform-options default_annotations": options });
    warnings(&translate(crate::checks::declare_defaults, &Value::Null, &world))
}

fn count_bypasses(options: &Value) -> usize {
    let options = serde_json::from_value(options.clone()).unwrap();
    usize::from(tokens::find_bypass(&options, Notation::Annotations).is_some())
}

#[test]
fn a_token_needs_the_claims_that_the_login_parameters_request() {
    for (parameters, claims, expected) in [
        ("hd=shop.example", json!([]), 1),
        ("hd=shop.example", json!([["hd", "shop.example"]]), 0),
        ("prompt=login&acr_values=urn%3Aloa%3A2", json!([["groups", "staff"]]), 1),
        ("acr_values=mfa", json!([["iss", null]]), 0),
        ("acr_values=idp:github+tenant:shop&prompt=login", json!([]), 0),
    ] {
        let options = json!({
            "oidc-issuer": "https://id.example", "oidc-login-parameters": parameters, "oidc-required-claims": claims,
            "jwt-issuer": "https://id.example", "jwt-required-claims": claims,
        });
        assert_eq!(count_bypasses(&options), expected, "{options}");
    }
}

#[test]
fn a_token_or_a_login_that_requires_less_than_the_other_is_reported() {
    let staff = json!(["groups", "staff"]);
    let verified = json!(["email_verified", null]);
    for (first, second, expected) in [
        (json!([]), json!([]), 0),
        (json!([staff]), json!([]), 1),
        (json!([staff]), json!([staff]), 0),
        (json!([staff, verified]), json!([staff]), 1),
        (json!([staff]), json!([["groups", null]]), 1),
        (json!([staff]), json!([["groups", ["staff", "guests"]]]), 1),
        (json!([staff]), json!([["email_verified", "true"]]), 1),
        (json!([staff]), json!([["scope", "openid"], ["sub", null]]), 1),
        (json!([verified]), json!([["email_verified", "true"]]), 0),
        (json!([staff]), json!([["groups", "robots"]]), 0),
        (json!([staff]), json!([["scope", "orders"]]), 0),
        (json!([staff]), json!([["iss", null]]), 0),
        (json!([]), json!([["iss", null]]), 0),
    ] {
        for (login, token) in [(&first, &second), (&second, &first)] {
            let options = json!({
                "oidc-issuer": "https://id.example", "oidc-required-claims": login,
                "jwt-issuer": "https://id.example", "jwt-required-claims": token,
            });
            assert_eq!(count_bypasses(&options), expected, "{options}");
        }
    }
}

#[test]
fn a_login_with_a_rule_for_users_needs_no_scope() {
    for (login, expected) in [(json!([["groups", "staff"]]), 0), (json!([]), 1)] {
        let options = json!({
            "oidc-issuer": "https://id.example", "oidc-required-claims": login,
            "jwt-issuer": "https://id.example", "jwt-required-claims": [["groups", "staff"], ["scope", "orders"]],
        });
        assert_eq!(count_bypasses(&options), expected, "{options}");
    }
}

#[test]
fn a_token_of_a_tenant_that_cannot_log_in_is_reported() {
    let role = json!([["roles", "reader"]]);
    for (issuers, claims, expected) in [
        ("https://id.example/A/v2.0, https://sts.windows.net/a/", &role, 0),
        ("https://id.example/a/v2.0, https://id.example/b/v2.0", &role, 1),
        ("https://sts.windows.net/b/", &role, 1),
        (
            "https://id.example/b/v2.0",
            &json!([["roles", "reader"], ["iss", null]]),
            0,
        ),
        ("https://cluster.example", &json!([["sub", "robot"]]), 0),
    ] {
        let options = json!({
            "oidc-issuer": "https://id.example/organizations/v2.0", "oidc-tenants": ["a"], "oidc-required-claims": role,
            "jwt-issuer": issuers, "jwt-required-claims": claims,
        });
        assert_eq!(count_bypasses(&options), expected, "{options}");
    }
}

#[test]
fn satisfy_any_is_reported_only_if_it_voids_a_restriction() {
    let office = json!(["10.0.0.0/8"]);
    for (lists, expected) in [
        (json!({ "allow-list": office }), 0),
        (json!({ "allow-list": ["0.0.0.0/0"] }), 1),
        (json!({ "allow-list": ["0.0.0.0/0"], "deny-list": office }), 0),
        (json!({ "deny-list": office }), 1),
        (json!({ "deny-list": office, "satisfy": "all" }), 0),
        (json!({ "allow-list": office, "client-address-header": "X-A" }), 1),
        (
            json!({ "allow-list": office, "client-address-header": "X-A", "trusted-proxies": ["::1"] }),
            0,
        ),
    ] {
        for credential in ["basic-auth-secret", "api-key-secret", "auth-url"] {
            let options = merged(json!({ "satisfy": "any", credential: "a" }), &lists);
            assert_eq!(count_warnings(&options), expected, "{options}");
        }
    }
}

#[test]
fn a_restriction_that_another_source_makes_optional_is_reported() {
    let office = json!({ "satisfy": "any", "allow-list": ["10.0.0.0/8"] });
    let password = json!({ "basic-auth-secret": "shop/users" });
    for (other, annotations, expected) in [
        (password.clone(), json!({}), 1),
        (merged(password, &json!({ "satisfy": "any" })), json!({}), 0),
        (
            json!({}),
            json!({ "nginx.ingress.kubernetes.io/auth-url": "http://auth/" }),
            1,
        ),
        (
            json!({}),
            json!({ "haptic.rs/auth-url": "http://auth/", "haptic.rs/satisfy": "any" }),
            0,
        ),
    ] {
        let world = json!({
            "first _route-policies shop a": { "options": office }, "first _route-policies shop b": { "options": other },
        });
        let annotations = merged(annotations, &json!({ "haptic.rs/route-policy": "a, b" }));
        assert_eq!(
            warnings(&crate::policies::tests::apply_to_ingress(&annotations, &world)),
            expected,
            "{annotations}"
        );
    }
}
