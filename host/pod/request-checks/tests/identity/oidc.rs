use std::sync::Arc;

use haptic_request_api::{Check as _, CheckRequest, CheckSpec, Decision};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::{
    backend_header,
    browser::{Browser, SECRET, body, group_ids, load, location, logged_in, policy, start},
    eventually,
    provider::Behaviour,
    request, response_headers, status,
};

#[tokio::test]
async fn a_session_is_hidden_from_the_backend_and_bound_to_its_policy_and_host() {
    let (provider, oidc, mut browser) = start().await;
    assert_eq!(browser.log_in(&provider, &oidc).await, 303);
    assert_eq!(browser.0.len(), 1);
    assert_eq!(backend_header(&browser.open(&oidc, "/").await, "cookie"), None);
    browser.0.push(("cart".to_owned(), "7".to_owned()));
    let same = || policy(&provider.url, &json!({}));
    let decision = browser.open(&load(&same()).unwrap(), "/").await;
    let headers = ["cookie", "x-user", "authorization"].map(|name| backend_header(&decision, name).unwrap());
    assert_eq!(headers, ["cart=7", "ada", "Bearer access-1"]);

    let mut other_secret = same();
    other_secret
        .secrets
        .insert("session-secret".to_owned(), SECRET.to_uppercase());
    for other in [
        CheckSpec {
            tenant: "other".to_owned(),
            ..same()
        },
        CheckSpec {
            owner: "Ingress/login".to_owned(),
            ..same()
        },
        policy(&provider.url, &json!({ "client_id": "other" })),
        other_secret,
    ] {
        // The cookie gets the name that the other check reads.
        let other = load(&other).unwrap();
        let mut renamed = Browser::default();
        renamed.open(&other, "/").await;
        renamed.0 = vec![(
            format!("{}0", renamed.0[0].0.split("login-").next().unwrap()),
            browser.0[0].1.clone(),
        )];
        assert_eq!(renamed.status(&other, "/").await, 303);
    }
    let other_host = CheckRequest {
        authority: "blog.example".to_owned(),
        ..browser.request("/")
    };
    assert_eq!(status(&oidc.check(&other_host).await.unwrap()), 303);
    let (name, value) = browser.0[0].clone();
    let changed = format!(
        "{}{}{}",
        &value[..60],
        if &value[60..61] == "A" { "B" } else { "A" },
        &value[61..]
    );
    for value in [
        &changed,
        &value[..value.len() - 4],
        &value.replacen('1', "0", 1),
        "",
        "1",
        "9a",
        "é",
    ] {
        assert_eq!(
            Browser(vec![(name.clone(), value.to_owned())]).status(&oidc, "/").await,
            303
        );
    }

    for (claim, reason) in [("aud", "`aud` does not have"), ("sub", "`sub` does not have")] {
        let stricter = policy(&provider.url, &json!({ "required_claims": [[claim, "admins"]] }));
        let decision = browser.open(&load(&stricter).unwrap(), "/").await;
        let Decision::Respond(response) = decision else {
            panic!("the request passed without `{claim}`")
        };
        let body = String::from_utf8_lossy(&response.body);
        assert!(
            response.status == 403 && body.contains(reason) && !body.contains("admins"),
            "{body}"
        );
    }
    let shorter = load(&policy(&provider.url, &json!({ "session_seconds": 1 }))).unwrap();
    eventually(async || (browser.status(&shorter, "/").await == 303).then_some(())).await;
}

#[tokio::test]
async fn only_navigations_are_redirected_and_they_return_to_their_own_host() {
    let (provider, oidc, mut browser) = start().await;
    for request in [
        request("/", &[("accept", "*/*")]),
        request("/", &[("accept", "text/html"), ("sec-fetch-mode", "cors")]),
        CheckRequest {
            method: "POST".to_owned(),
            ..browser.request("/")
        },
    ] {
        let decision = oidc.check(&request).await.unwrap();
        assert_eq!(
            (status(&decision), response_headers(&decision, "set-cookie").len()),
            (401, 0)
        );
    }
    for authority in ["", "shop.example@other.example", "other.example/a", "shop.example:port"] {
        let request = CheckRequest {
            authority: authority.to_owned(),
            ..browser.request("/")
        };
        assert_eq!(status(&oidc.check(&request).await.unwrap()), 400);
    }

    let [long, too_long] = [3000, 5100].map(|length| format!("/search?{}", "a".repeat(length)));
    let mut tabs = Vec::new();
    for (target, expected) in [
        ("/cart?item=1%202", "/cart?item=1%202"),
        ("//other.example/", "//other.example/"),
        ("/\\other.example/", "//other.example/"),
        ("@other.example", "/"),
        (&long, &long),
        (&too_long, "/search"),
    ] {
        tabs.push((browser.begin_login(&provider, &oidc, target).await, expected));
    }
    for (callback, expected) in tabs {
        assert_eq!(
            location(&browser.open(&oidc, &callback).await),
            format!("https://shop.example{expected}")
        );
    }

    let mut browser = Browser::default();
    for _ in 0..50 {
        browser.open(&oidc, "/").await;
    }
    assert!(
        browser
            .request("/")
            .header_values("cookie")
            .all(|value| value.len() < 8200)
    );
}

#[tokio::test]
async fn a_callback_needs_this_browsers_login_and_a_valid_id_token() {
    let (provider, oidc, mut browser) = start().await;
    let callback = browser.begin_login(&provider, &oidc, "/").await;
    let mut other = Browser::default();
    other.begin_login(&provider, &oidc, "/").await;
    assert_eq!(other.status(&oidc, &callback).await, 400);
    for (target, expected) in [
        (callback.replace("state=", "state=x"), 400),
        (format!("{callback}&state=x"), 400),
        (callback.replace("iss=", "iss=x"), 400),
        (callback.replace("iss=", "other="), 400),
        (callback.replace("code=", "error=access_denied&other="), 403),
    ] {
        assert_eq!(browser.clone().status(&oidc, &target).await, expected, "{target}");
    }
    assert_eq!(provider.requests("/token"), 0);
    assert_eq!(browser.clone().status(&oidc, &callback).await, 303);
    assert_eq!(browser.status(&oidc, &callback).await, 400);

    for claims in [
        json!({ "nonce": "other" }),
        json!({ "nonce": null }),
        json!({ "aud": "other" }),
        json!({ "aud": ["shop", "other"] }),
        json!({ "azp": "other" }),
        json!({ "iss": "https://other.example" }),
        json!({ "exp": 1 }),
        json!({ "sub": "" }),
    ] {
        provider.behaviour().claims = claims.clone();
        assert_eq!(browser.log_in(&provider, &oidc).await, 503, "{claims}");
    }
}

#[tokio::test]
async fn cookies_hold_hundreds_of_groups_and_otherwise_only_those_that_count() {
    let groups = group_ids(400);
    let settings = json!({ "claim_headers": [["x-groups", "groups"]] });
    let (provider, oidc, mut browser) = logged_in(&settings, |provider| {
        provider.claims = json!({ "groups": groups[..200] });
    })
    .await;
    assert_eq!(
        backend_header(&browser.open(&oidc, "/").await, "x-groups"),
        Some(&*groups[..200].join(","))
    );
    assert!(body(&browser.clone().open(&oidc, "/logout").await).contains("id_token_hint"));

    provider.behaviour().claims = json!({});
    assert_eq!(
        (browser.0.len(), browser.status(&oidc, "/callback?login=x").await),
        (2, 303)
    );
    let callback = browser.begin_login(&provider, &oidc, "/callback?login=x").await;
    browser.open(&oidc, &callback).await;
    assert_eq!(browser.0.iter().filter(|(name, _)| !name.contains("login-")).count(), 1);

    let many = json!({ "groups": groups, "email": "ada@shop.example" });
    provider.behaviour().claims = many.clone();
    let callback = browser.begin_login(&provider, &oidc, "/callback?login=x").await;
    let decision = browser.open(&oidc, &callback).await;
    assert!(
        status(&decision) == 503 && body(&decision).contains("use a shared store"),
        "{}",
        body(&decision)
    );

    let requiring = |index: usize| json!({ "required_claims": [["groups", ["other", groups[index]]]] });
    let (provider, oidc, mut browser) = logged_in(&requiring(399), |provider| provider.claims = many).await;
    let Decision::Continue {
        claims: Some(claims), ..
    } = browser.open(&oidc, "/").await
    else {
        panic!("denied")
    };
    assert_eq!(
        (&claims["groups"], &claims["email"]),
        (&json!([groups[399]]), &json!("ada@shop.example"))
    );
    assert!(browser.0.len() == 1 && browser.0[0].1.len() < 1000);
    assert_eq!(
        browser
            .status(&load(&policy(&provider.url, &requiring(0))).unwrap(), "/")
            .await,
        303
    );
}

#[tokio::test]
async fn parallel_and_late_requests_use_a_rotating_refresh_token_once() {
    let (provider, oidc, mut browser) = start().await;
    let oidc = Arc::new(oidc);
    provider.behaviour().tokens = json!({ "expires_in": 1 });
    browser.log_in(&provider, &oidc).await;
    provider.behaviour().tokens = json!({});
    eventually(async || {
        let mut requests = JoinSet::new();
        for _ in 0..20 {
            let oidc = oidc.clone();
            let mut browser = browser.clone();
            requests.spawn(async move { browser.open(&oidc, "/").await });
        }
        let decisions = requests.join_all().await;
        let is_old = |decision: &&Decision| backend_header(decision, "authorization") != Some("Bearer access-2");
        (decisions.iter().filter(is_old).count() == 0).then_some(())
    })
    .await;
    assert_eq!(response_headers(&browser.open(&oidc, "/").await, "set-cookie").len(), 1);
    assert_eq!(response_headers(&browser.open(&oidc, "/").await, "set-cookie").len(), 0);
    assert_eq!(provider.requests("/token"), 2);
}

#[tokio::test]
async fn a_session_that_cannot_be_refreshed_stops_with_its_token() {
    let status_after = async |tokens: Value, change: fn(&mut Behaviour)| {
        let (provider, oidc, mut browser) = start().await;
        provider.behaviour().tokens = tokens;
        browser.log_in(&provider, &oidc).await;
        change(&mut provider.behaviour());
        eventually(async || Some(browser.status(&oidc, "/").await).filter(|status| *status != 0)).await
    };
    let statuses = tokio::join!(
        status_after(json!({ "expires_in": 1, "refresh_token": null }), |_| ()),
        status_after(json!({ "expires_in": 1 }), |provider| provider.refresh_token = None),
        status_after(json!({ "expires_in": 1 }), |provider| (
            provider.refresh_token,
            provider.error
        ) =
            (None, Some("invalid_request"))),
        status_after(json!({ "expires_in": 1 }), |provider| (
            provider.refresh_token,
            provider.error
        ) =
            (None, Some("invalid_client"))),
        status_after(json!({ "expires_in": 1 }), |provider| provider.is_down = true),
        status_after(json!({ "expires_in": 1 }), |provider| provider.claims =
            json!({ "sub": "eve" })),
    );
    assert_eq!(statuses, (303, 303, 303, 303, 503, 303));
}

#[tokio::test]
async fn a_login_reads_and_removes_the_sessions_that_the_engine_has_withheld() {
    let (_provider, oidc, browser) = logged_in(&json!({}), |_| ()).await;
    let sessions = format!("__Host-haptic-00000000-0=other; {}={}", browser.0[0].0, browser.0[0].1);
    let decision = oidc
        .check(&request("/", &[("cookie", "cart=7"), ("x-haptic-sessions", &sessions)]))
        .await
        .unwrap();
    assert_eq!(
        ["cookie", "x-haptic-sessions"].map(|name| backend_header(&decision, name)),
        [Some("cart=7"), None]
    );
}

#[tokio::test]
async fn a_logout_revokes_the_refresh_token_and_works_without_the_provider() {
    let (provider, oidc, mut browser) = start().await;
    browser.log_in(&provider, &oidc).await;
    let mut cross_site = browser.request("/logout");
    cross_site
        .headers
        .push(("sec-fetch-site".to_owned(), b"cross-site".to_vec()));
    assert_eq!(status(&oidc.check(&cross_site).await.unwrap()), 403);

    let mut copy = browser.clone();
    let decision = browser.open(&oidc, "/logout").await;
    assert!(location(&decision).starts_with(&format!("{}/logout?client_id=shop&id_token_hint=ey", provider.url)));
    assert!(browser.0.is_empty() && provider.behaviour().refresh_token.is_none());

    provider.behaviour().is_down = true;
    let restarted = load(&policy(&provider.url, &json!({}))).unwrap();
    assert_eq!(copy.status(&restarted, "/").await, 0);
    assert_eq!((copy.status(&restarted, "/logout").await, copy.0.len()), (200, 0));
}

#[test]
fn invalid_settings_are_rejected_without_a_runtime() {
    let issuer = "https://id.example";
    let mut weak = policy(issuer, &json!({}));
    weak.secrets.insert("client-secret".to_owned(), "short".to_owned());
    assert!(load(&weak).is_err());
    weak.secrets.insert("session-secret".to_owned(), SECRET.to_owned());
    assert!(load(&weak).is_ok());
    for changes in [
        json!({ "issuer": "https://other.example" }),
        json!({ "issuer": "https://id.example/?a" }),
        json!({ "client_id": "" }),
        json!({ "scopes": ["a b"] }),
        json!({ "redirect_path": "/logout" }),
        json!({ "redirect_path": "callback" }),
        json!({ "redirect_path": "/a/../b" }),
        json!({ "logout_path": "/a?b" }),
        json!({ "session_seconds": 0 }),
        json!({ "login_parameters": "prompt=login&redirect_uri=x" }),
        json!({ "login_parameters": "max_age=1h" }),
        json!({ "id_token_header": "Authorization" }),
        json!({ "id_token_header": "X-User" }),
        json!({ "post_logout_url": "/logout" }),
        json!({ "cookie_domain": "a; Secure" }),
        json!({ "redirect_host": "login.shop.example" }),
        json!({ "cookie_domain": "shop.example", "redirect_host": "workshop.example" }),
        json!({ "cookie_domain": "shop.example", "redirect_host": "other.example/.shop.example" }),
        json!({ "cookie_domain": "shop.example", "redirect_host": "shop.example:99999" }),
        json!({ "discovery_url": "https://other.example/discovery" }),
    ] {
        assert!(load(&policy(issuer, &changes)).is_err(), "{changes}");
    }
}
