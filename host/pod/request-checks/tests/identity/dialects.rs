//! Logins at providers that differ from the specifications' examples, and the options for them.

use haptic_request_api::{CheckRequest, Decision};
use serde_json::json;

use crate::{
    backend_header,
    browser::{Browser, SECRET, body, decide, group_ids, load, location, logged_in, policy},
    eventually,
    provider::{Provider, token},
    request, response_headers, status,
};

#[tokio::test]
async fn a_token_response_may_have_other_types_and_a_provider_no_keys() {
    for tokens in [
        json!({ "expires_in": "3599", "token_type": null }),
        json!({ "expires_in": 3599.5, "scope": ["openid"], "refresh_token": "" }),
        json!({ "expires_in": 0, "token_type": "bearer" }),
    ] {
        let (_provider, oidc, mut browser) = logged_in(&json!({}), |provider| provider.tokens = tokens).await;
        assert_eq!(browser.status(&oidc, "/").await, 0);
    }
    let (provider, oidc, _) = logged_in(&json!({}), |provider| {
        (provider.keys, provider.hmac_secret) = (Vec::new(), Some(SECRET));
    })
    .await;
    provider.behaviour().hmac_secret = Some("another secret of at least 32 bytes");
    assert_eq!(Browser::default().log_in(&provider, &oidc).await, 503);
}

#[tokio::test]
async fn user_info_adds_only_missing_claims_of_the_same_user() {
    let settings = json!({ "required_claims": [["groups", "staff"]], "claim_headers": [["x-mail", "email"]] });
    let info = |user: &str, group: &str| json!({ "sub": user, "groups": [group], "email": "other@shop.example" });
    let (provider, oidc, mut browser) = logged_in(&settings, |provider| {
        provider.claims = json!({ "email": "ada@shop.example" });
        provider.tokens = json!({ "expires_in": 1 });
        provider.user_info = info("ada", "staff");
    })
    .await;
    assert_eq!(
        backend_header(&browser.open(&oidc, "/").await, "x-mail"),
        Some("ada@shop.example")
    );
    provider.behaviour().user_info = info("ada", "guests");
    assert_eq!(
        eventually(async || Some(browser.status(&oidc, "/").await).filter(|status| *status != 0)).await,
        403
    );

    provider.behaviour().user_info = info("eve", "staff");
    assert_eq!(
        (
            browser.status(&oidc, "/logout").await,
            browser.log_in(&provider, &oidc).await
        ),
        (303, 503)
    );
    let before = provider.requests("/user");
    provider.behaviour().claims = info("ada", "staff");
    assert_eq!(
        (
            Browser::default().log_in(&provider, &oidc).await,
            provider.requests("/user")
        ),
        (303, before)
    );
}

#[tokio::test]
async fn signed_user_info_needs_the_key_the_issuer_and_the_audience() {
    let provider = Provider::start().await;
    let oidc = load(&policy(&provider.url, &json!({ "required_claims": [["team", "a"]] }))).unwrap();
    let signed = |issuer, key, audience| token(issuer, key, &json!({ "team": "a", "aud": audience, "exp": null }));
    for (user_info, expected) in [
        (signed(&provider.url, 1, "shop"), (303, 0)),
        (signed(&provider.url, 2, "shop"), (503, 303)),
        (signed(&provider.url, 1, "other"), (503, 303)),
        (signed("https://other.example", 1, "shop"), (503, 303)),
    ] {
        provider.behaviour().user_info = user_info.into();
        let mut browser = Browser::default();
        assert_eq!(
            (browser.log_in(&provider, &oidc).await, browser.status(&oidc, "/").await),
            expected
        );
    }
}

#[tokio::test]
async fn a_login_needs_an_access_token_only_to_forward_it() {
    let (provider, oidc, mut browser) = logged_in(&json!({ "forward_token": false }), |provider| {
        provider.tokens = json!({ "access_token": null, "expires_in": null });
    })
    .await;
    assert_eq!(browser.status(&oidc, "/").await, 0);
    let forwarding = load(&policy(&provider.url, &json!({}))).unwrap();
    assert_eq!(Browser::default().log_in(&provider, &forwarding).await, 503);
}

#[tokio::test]
async fn a_logout_at_cognito_is_a_get_whatever_the_size_of_the_token() {
    for (claim, metadata) in [
        ("cognito:groups", json!({})),
        ("groups", json!({ "claims_supported": null })),
    ] {
        let (provider, oidc, mut browser) = logged_in(&json!({ "post_logout_url": "/bye" }), |provider| {
            provider.claims = json!({ claim: group_ids(80) });
            provider.metadata = metadata;
        })
        .await;
        let target = "https%3A%2F%2Fshop.example%2Fbye";
        let query = format!("client_id=shop&post_logout_redirect_uri={target}&logout_uri={target}");
        assert_eq!(
            location(&browser.open(&oidc, "/logout").await),
            format!("{}/logout?{query}", provider.url)
        );
    }
}

#[tokio::test]
async fn a_session_outlasts_one_refresh_without_user_info() {
    let (provider, oidc, mut browser) = logged_in(&json!({ "required_claims": [["team", null]] }), |provider| {
        provider.user_info = json!({ "sub": "ada", "team": "a" });
        provider.tokens = json!({ "expires_in": 1 });
    })
    .await;
    provider.behaviour().user_info = json!({});
    assert_eq!(
        eventually(async || Some(browser.status(&oidc, "/").await).filter(|status| *status != 0)).await,
        303
    );
    assert_eq!(provider.requests("/token"), 3);
}

#[tokio::test]
async fn only_the_listed_tenants_log_in_at_a_document_of_its_own() {
    let provider = Provider::start().await;
    let url = &provider.url;
    provider.behaviour().metadata = json!({ "issuer": format!("{url}/{{tenantid}}/v2") });
    let settings = |tenants| json!({ "issuer": format!("{url}/all/v2"), "discovery_url": format!("{url}/policy/discovery"), "tenants": tenants });
    assert_eq!(
        Browser::default()
            .status(&load(&policy(url, &settings(json!(null)))).unwrap(), "/")
            .await,
        503
    );
    let oidc = load(&policy(url, &settings(json!(["A", "b"])))).unwrap();
    for (tenant, expected) in [("a", 303), ("c", 403), ("{tenantid}", 403), ("all", 403)] {
        provider.behaviour().claims = json!({ "iss": format!("{url}/{tenant}/v2") });
        let mut browser = Browser::default();
        let callback = browser.begin_login(&provider, &oidc, "/").await;
        let decision = browser.open(&oidc, &format!("{callback}/b/v2")).await;
        assert_eq!(
            (status(&decision), body(&decision).contains("/logout")),
            (expected, expected == 403),
            "{tenant}"
        );
        let stricter = load(&policy(url, &settings(json!(["b"])))).unwrap();
        assert_eq!(
            browser.status(&stricter, "/").await,
            if tenant == "a" { 403 } else { 303 }
        );
    }

    // The same subject in another tenant is another user.
    provider.behaviour().claims = json!({ "iss": format!("{url}/a/v2") });
    provider.behaviour().tokens = json!({ "expires_in": 1 });
    let mut browser = Browser::default();
    let callback = browser.begin_login(&provider, &oidc, "/").await;
    assert_eq!(browser.status(&oidc, &format!("{callback}/a/v2")).await, 303);
    provider.behaviour().claims = json!({ "iss": format!("{url}/b/v2") });
    assert_eq!(
        eventually(async || Some(browser.status(&oidc, "/").await).filter(|status| *status != 0)).await,
        303
    );
}

#[tokio::test]
async fn options_reach_the_provider_and_the_backend() {
    let settings = json!({
        "client_method": "post", "login_parameters": "prompt=select_account&login_hint=a%20b", "post_logout_url": "/bye",
        "id_token_header": "Authorization", "forward_token": false,
    });
    let (provider, oidc, mut browser) = logged_in(&settings, |_| ()).await;
    let form = provider.behaviour().form.clone();
    assert_eq!(
        (&*form["client_secret"], &*provider.behaviour().authorization),
        (SECRET, "")
    );
    assert!(location(&Browser::default().open(&oidc, "/").await).ends_with("&prompt=select_account&login_hint=a+b"));
    assert!(
        backend_header(&browser.open(&oidc, "/").await, "authorization")
            .unwrap()
            .starts_with("Bearer ey")
    );
    let target = "https%3A%2F%2Fshop.example%2Fbye";
    let logout = browser.open(&oidc, "/logout").await;
    assert!(location(&logout).ends_with(&format!("&post_logout_redirect_uri={target}&logout_uri={target}")));

    let (provider, oidc, mut browser) = logged_in(&settings, |provider| {
        provider.claims = json!({ "groups": group_ids(80) });
    })
    .await;
    let form = browser.open(&oidc, "/logout").await;
    let start = format!(r#"<form method="post" action="{}/logout">"#, provider.url);
    assert!(body(&form).contains(&start) && body(&form).contains(r#"name="id_token_hint" value="ey"#));
    assert!(browser.0.iter().all(|(name, _)| name.ends_with("-out")));

    let (_provider, oidc, mut browser) = logged_in(&settings, |provider| {
        provider.metadata = json!({ "end_session_endpoint": null });
    })
    .await;
    assert_eq!(
        location(&browser.open(&oidc, "/logout").await),
        "https://shop.example/bye"
    );
}

#[tokio::test]
async fn the_hosts_of_a_cookie_domain_share_a_session() {
    let provider = Provider::start().await;
    let oidc = load(&policy(&provider.url, &json!({ "cookie_domain": ".Shop.example" }))).unwrap();
    let cookies = |decision: &Decision| {
        let lines = response_headers(decision, "set-cookie");
        assert!(
            lines
                .iter()
                .all(|line| line.starts_with("__Secure-") && line.ends_with("; Domain=shop.example; Secure"))
        );
        lines
            .iter()
            .map(|line| line.split(';').next().unwrap())
            .collect::<Vec<_>>()
            .join("; ")
    };
    let begun = decide(&oidc, &Browser::default().request("/")).await;
    let finished = decide(
        &oidc,
        &request(&provider.authorize(location(&begun)), &[("cookie", &cookies(&begun))]),
    )
    .await;
    for (host, expected) in [
        ("admin.shop.example", 0),
        ("shop.example", 0),
        ("workshop.example", 401),
    ] {
        let request = CheckRequest {
            authority: host.to_owned(),
            ..request("/", &[("cookie", &cookies(&finished))])
        };
        assert_eq!(status(&decide(&oidc, &request).await), expected, "{host}");
    }
}

#[tokio::test]
async fn a_token_or_a_session_is_enough_and_neither_carries_the_other_identity() {
    let provider = Provider::start().await;
    let bearer = json!({ "issuer": provider.url, "audiences": ["api"], "algorithms": ["EdDSA"], "claim_headers": [["x-program", "sub"]] });
    let oidc = load(&policy(
        &provider.url,
        &json!({ "bearer": bearer, "forward_token": false, "pass_preflight": true }),
    ))
    .unwrap();
    let mut browser = Browser::default();
    browser.log_in(&provider, &oidc).await;
    let send = async |browser: &Browser, audience: &str| {
        let mut request = browser.request("/");
        let value = format!(
            "Bearer {}",
            token(&provider.url, 1, &json!({ "aud": audience, "sub": "robot" }))
        );
        request.headers.push(("authorization".to_owned(), value.into()));
        decide(&oidc, &request).await
    };
    let Decision::Continue { request_edits, .. } = send(&browser, "api").await else {
        panic!("the token was denied")
    };
    let edits = format!("{request_edits:?}");
    assert!(
        edits.contains(r#"Remove("x-user")"#)
            && edits.contains(r#"Remove("cookie")"#)
            && edits.contains(r#"Set("x-program""#)
    );
    assert_eq!(status(&send(&Browser::default(), "other").await), 401);
    let by_session = send(&browser, "other").await;
    assert_eq!(
        ["x-user", "x-program", "authorization"].map(|header| backend_header(&by_session, header)),
        [Some("ada"), None, None]
    );

    let preflight = request(
        "/",
        &[
            ("origin", "https://a.example"),
            ("access-control-request-method", "PUT"),
        ],
    );
    assert_eq!(
        response_headers(&decide(&oidc, &preflight).await, "www-authenticate").len(),
        2
    );
    assert_eq!(
        backend_header(
            &decide(
                &oidc,
                &CheckRequest {
                    method: "OPTIONS".to_owned(),
                    ..preflight
                }
            )
            .await,
            "x-user"
        ),
        None
    );
}
