//! Policies that share a session and a callback.

use std::time::{Duration, Instant};

use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey},
    digest::{SHA256, digest},
    hkdf::{HKDF_SHA256, Salt},
};
use haptic_request_api::{CheckSpec, Decision};
use haptic_request_checks::oidc::Oidc;
use jsonwebtoken::get_current_timestamp;
use serde_json::{Value, json};
use url::Url;

use crate::{
    backend_header,
    browser::{Browser, SECRET, body, group_ids, load, location, policy},
    merged,
    provider::{Provider, token},
    signer::encode,
    status,
};

fn spec(provider: &Provider, name: &str, changes: &Value) -> CheckSpec {
    let settings = merged(
        json!({ "cookie_domain": "shop.example", "forward_token": false }),
        changes,
    );
    CheckSpec {
        owner: format!("Ingress/{name}"),
        ..policy(&provider.url, &settings)
    }
}

fn application(provider: &Provider, name: &str, changes: &Value) -> Oidc {
    load(&spec(provider, name, changes)).unwrap()
}

fn parameter(decision: &Decision, name: &str) -> String {
    Url::parse(location(decision))
        .unwrap()
        .query_pairs()
        .find(|(key, _)| key == name)
        .unwrap()
        .1
        .into_owned()
}

#[tokio::test]
async fn the_policies_of_a_namespace_share_one_session_and_keep_their_requirements() {
    let provider = Provider::start().await;
    let mut browser = Browser::default();
    provider.behaviour().claims = json!({ "groups": ["staff"] });
    browser
        .log_in(&provider, &application(&provider, "first", &json!({})))
        .await;
    for (group, expected) in [("staff", 0), ("admins", 403)] {
        let oidc = application(&provider, group, &json!({ "required_claims": [["groups", group]] }));
        assert_eq!(status(&browser.open_on("app.shop.example", &oidc, "/").await), expected);
    }
    assert_eq!((browser.0.len(), provider.requests("/token")), (1, 1));

    let mut other_secret = spec(&provider, "first", &json!({}));
    other_secret
        .secrets
        .insert("session-secret".to_owned(), SECRET.to_uppercase());
    for other in [
        CheckSpec {
            tenant: "other".to_owned(),
            ..spec(&provider, "first", &json!({}))
        },
        spec(&provider, "first", &json!({ "client_id": "other" })),
        other_secret,
    ] {
        // The cookie gets the name that the other check reads.
        let other = load(&other).unwrap();
        let mut renamed = Browser::default();
        renamed.open(&other, "/").await;
        let name = format!("{}0", renamed.0[0].0.split("login-").next().unwrap());
        assert_ne!(name, browser.0[0].0);
        assert_eq!(
            Browser(vec![(name, browser.0[0].1.clone())]).status(&other, "/").await,
            303
        );
    }
    let stronger = application(&provider, "stronger", &json!({ "login_parameters": "acr_values=mfa" }));
    assert_eq!(browser.status(&stronger, "/").await, 303);
}

#[tokio::test]
async fn logins_with_different_parameters_do_not_end_each_other() {
    let provider = Provider::start().await;
    let mut browser = Browser::default();
    provider.behaviour().claims = json!({ "acr": "mfa" });
    let policies = [("outer", "prompt=login"), ("inner", "acr_values=mfa")]
        .map(|(name, parameters)| application(&provider, name, &json!({ "login_parameters": parameters })));
    for oidc in &policies {
        browser.log_in(&provider, oidc).await;
    }
    for oidc in &policies {
        assert_eq!(browser.status(oidc, "/").await, 0);
    }
}

#[tokio::test]
async fn a_central_callback_logs_in_for_the_application_and_returns_to_it() {
    let provider = Provider::start().await;
    let mut browser = Browser::default();
    provider.behaviour().user_info = json!({ "sub": "ada", "team": "a", "role": "b" });
    provider.behaviour().claims = json!({ "unused": group_ids(400) });
    let central = json!({ "redirect_host": "login.shop.example" });
    let login = application(&provider, "login", &central);
    let applications = ["team", "role"].map(|claim| {
        let own = json!({ "scopes": [claim], "required_claims": [[claim, null]], "forward_token": claim == "team" });
        application(&provider, claim, &merged(central.clone(), &own))
    });
    for (oidc, scopes) in applications.iter().zip(["openid team", "openid role team"]) {
        let begun = browser
            .open_on("preview.shop.example", oidc, "//other.example/?a")
            .await;
        assert_eq!(parameter(&begun, "redirect_uri"), "https://login.shop.example/callback");
        assert_eq!(parameter(&begun, "scope"), scopes);
        let callback = provider.authorize(location(&begun)) + "&target=//other.example&origin=https://other.example";
        let denied = browser
            .clone()
            .open_on("login.shop.example", &login, &callback.replace("code=", "error="))
            .await;
        assert!(status(&denied) == 403 && body(&denied).contains("https://preview.shop.example/callback?login="));
        let finished = browser.open_on("login.shop.example", &login, &callback).await;
        assert_eq!(location(&finished), "https://preview.shop.example//other.example/?a");
    }
    assert_eq!(
        backend_header(&browser.open(&applications[0], "/").await, "authorization"),
        Some("Bearer access-2")
    );
    assert_eq!((browser.status(&applications[1], "/").await, browser.0.len()), (0, 1));

    let outside = browser.open_on("workshop.example", &login, "/").await;
    assert_eq!(parameter(&outside, "redirect_uri"), "https://workshop.example/callback");
}

#[tokio::test]
async fn a_refresh_by_one_policy_keeps_what_the_others_need() {
    let provider = Provider::start().await;
    let mut browser = Browser::default();
    provider.behaviour().user_info = json!({ "sub": "ada", "team": "a" });
    provider.behaviour().tokens = json!({ "expires_in": 1 });
    let team = application(&provider, "team", &json!({ "required_claims": [["team", "a"]] }));
    browser.log_in(&provider, &team).await;
    provider.behaviour().tokens = json!({});
    // This policy lacks its token, so it refreshes at once.
    assert_eq!(
        browser
            .status(&application(&provider, "api", &json!({ "forward_token": true })), "/")
            .await,
        0
    );
    assert_eq!((browser.status(&team, "/").await, provider.requests("/token")), (0, 2));
}

#[tokio::test]
async fn a_session_of_one_policy_from_an_earlier_release_lasts_until_its_logout() {
    let provider = Provider::start().await;
    let oidc = application(&provider, "old", &json!({}));
    let mut browser = Browser(vec![released_cookie(&provider.url, 0)]);
    assert_eq!(backend_header(&browser.open(&oidc, "/").await, "x-user"), Some("ada"));
    browser.open(&oidc, "/logout").await;
    assert_eq!(browser.0, []);
}

#[tokio::test]
async fn only_the_first_request_of_a_valid_session_waits_for_a_silent_provider() {
    let provider = Provider::start().await;
    let oidc = application(&provider, "old", &json!({}));
    provider.behaviour().is_silent = true;
    let mut browser = Browser(vec![released_cookie(&provider.url, 541_000)]);
    assert_eq!(browser.status(&oidc, "/").await, 0);

    let mut other = Browser(vec![released_cookie(&provider.url, 545_000)]);
    let began = Instant::now();
    assert_eq!(
        (browser.status(&oidc, "/").await, other.status(&oidc, "/").await),
        (0, 0)
    );
    assert!(began.elapsed() < Duration::from_secs(2));
}

/// Returns a cookie in the released format, whose key depends on the policy's name. Its tokens last 10 minutes.
fn released_cookie(issuer: &str, age_ms: u64) -> (String, String) {
    let parts = ["shop", "Ingress/old", issuer, "shop", "shop.example"];
    let identity = digest(
        &SHA256,
        &parts
            .map(|part| [&part.len().to_le_bytes()[..], part.as_bytes()].concat())
            .concat(),
    );
    let prefix = format!(
        "__Secure-haptic-{:08x}-",
        u32::from_be_bytes(identity.as_ref()[..4].try_into().unwrap())
    );
    let issued_at = get_current_timestamp() * 1000 - age_ms;
    let id_token = token(issuer, 1, &json!({}));
    let times = [issued_at, issued_at, issued_at + 600_000]
        .map(u64::to_be_bytes)
        .concat();
    let length = u16::try_from(id_token.len()).unwrap().to_be_bytes();
    let mut session = [
        &[1][..],
        &times,
        b"t",
        &length,
        id_token.as_bytes(),
        b"\0t\0\x07refresh\0\0",
    ]
    .concat();

    let salt = [7; 24];
    let purpose = format!("{prefix}shop.example\0session\0");
    let secret = Salt::new(HKDF_SHA256, identity.as_ref()).extract(SECRET.as_bytes());
    let key = LessSafeKey::new(UnboundKey::from(
        secret.expand(&[purpose.as_bytes(), &salt], &AES_256_GCM).unwrap(),
    ));
    key.seal_in_place_append_tag(Nonce::assume_unique_for_key([0; 12]), Aad::empty(), &mut session)
        .unwrap();
    (prefix + "0", format!("1{}", encode([&salt[..], &session].concat())))
}
