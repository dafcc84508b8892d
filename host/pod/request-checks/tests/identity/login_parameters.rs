//! Login parameters that the ID token must confirm. The provider ignores them, as if the user had deleted them.

use jsonwebtoken::get_current_timestamp;
use serde_json::{Value, json};

use crate::{
    browser::{Browser, load, logged_in, policy},
    provider::Provider,
};

/// Logs in with these claims in the ID token, and returns whether the session is admitted.
async fn is_admitted(parameters: &str, claims: &Value) -> bool {
    let provider = Provider::start().await;
    provider.behaviour().claims = claims.clone();
    provider.behaviour().metadata = json!({ "acr_values_supported": ["loa:3"] });
    let oidc = load(&policy(&provider.url, &json!({ "login_parameters": parameters }))).unwrap();
    let mut browser = Browser::default();

    let callback = browser.log_in(&provider, &oidc).await;
    let is_admitted = browser.status(&oidc, "/").await == 0;
    assert_eq!(callback, if is_admitted { 303 } else { 403 }, "{parameters} {claims}");
    is_admitted
}

#[tokio::test]
async fn a_login_needs_a_requested_level_but_no_hint() {
    for (values, acr, expected) in [
        ("mfa", json!("mfa"), true),
        ("mfa", json!("pwd"), false),
        ("mfa", json!(null), false),
        ("silver+gold", json!("gold"), true),
        ("2", json!(2), true),
        ("mfa", json!(["pwd", "mfa"]), true),
        ("urn:okta:loa:2fa:any", json!("urn:okta:loa:1fa:any"), false),
        ("urn:okta:loa:2fa:any:ifpossible", json!("urn:okta:loa:1fa:any"), true),
        ("https://id.example/mfa", json!(null), false),
        ("idp:github%20tenant:shop", json!(null), true),
        ("idp:github+mfa", json!("idp:github"), false),
        ("loa:3", json!("loa:1"), false),
        ("mfa+0", json!(null), true),
    ] {
        let parameters = format!("acr_values={values}");
        assert_eq!(
            is_admitted(&parameters, &json!({ "acr": acr })).await,
            expected,
            "{values} {acr}"
        );
    }
}

#[tokio::test]
async fn a_login_needs_the_requested_domain() {
    for (parameters, domain, expected) in [
        ("hd=Shop.example", json!("shop.example"), true),
        ("hd=shop.example", json!("other.example"), false),
        ("hd=shop.example", json!(null), false),
        ("hd=*", json!("other.example"), true),
        ("hd=*", json!(null), false),
        ("hd=", json!(null), true),
    ] {
        assert_eq!(
            is_admitted(parameters, &json!({ "hd": domain })).await,
            expected,
            "{parameters} {domain}"
        );
    }
}

#[tokio::test]
async fn a_login_must_be_as_recent_as_requested() {
    let now = get_current_timestamp();
    for (parameters, time, expected) in [
        ("max_age=0", json!(now), true),
        ("max_age=600", json!(now - 300), true),
        ("max_age=600", json!(now - 900), false),
        ("max_age=600", json!(null), false),
        ("prompt=consent", json!(now - 900), true),
    ] {
        assert_eq!(
            is_admitted(parameters, &json!({ "auth_time": time })).await,
            expected,
            "{parameters} {time}"
        );
    }
}

#[tokio::test]
async fn only_a_new_restriction_needs_a_new_login() {
    let settings = json!({ "login_parameters": "hd=a" });
    let (provider, _, browser) = logged_in(&settings, |provider| provider.claims = json!({ "hd": "a" })).await;

    for (parameters, expected) in [("hd=a&prompt=consent", 0), ("", 0), ("hd=a&acr_values=mfa", 303)] {
        let oidc = load(&policy(&provider.url, &json!({ "login_parameters": parameters }))).unwrap();
        assert_eq!(browser.clone().status(&oidc, "/").await, expected, "{parameters}");
    }
}
