//! A page load ends on the page, in a new login, or on an error page with a link to one.

use std::{sync::Arc, time::Duration};

use axum::http::StatusCode;
use haptic_request_api::{CheckRequest, CheckSpec, Decision};
use serde_json::json;

use crate::{
    advance, backend_header,
    browser::{Browser, body, decide, group_ids, load, location, logged_in, policy, start},
    eventually,
    provider::Provider,
    request, response_headers, status,
};

/// Returns the target of the link `Log in`.
fn link(page: &Decision) -> String {
    let (before, _) = body(page)
        .split_once("\">Log in</a>")
        .unwrap_or_else(|| panic!("{}", body(page)));
    before.rsplit('"').next().unwrap().replace("&amp;", "&")
}

#[tokio::test]
async fn an_old_callback_leads_to_its_page_with_a_session_and_to_a_new_login_without() {
    let (provider, oidc, mut browser) = start().await;
    let callback = browser.begin_login(&provider, &oidc, "/cart?item=1").await;
    let second_tab = browser.begin_login(&provider, &oidc, "/orders?all").await;
    browser.open(&oidc, &callback).await;
    for (target, expected) in [
        (&*callback, "/cart"),
        (
            &second_tab.replace("code=", "error=temporarily_unavailable&other="),
            "/orders?all",
        ),
        ("/callback?code=a&state=of-the-previous-release", "/"),
    ] {
        assert_eq!(
            location(&browser.open(&oidc, target).await),
            format!("https://shop.example{expected}")
        );
    }

    let mut other = Browser::default();
    let page = other.open(&oidc, &callback).await;
    assert_eq!(status(&page), 400);
    let callback = other.begin_login(&provider, &oidc, &link(&page)).await;
    assert_eq!(
        location(&other.open(&oidc, &callback).await),
        "https://shop.example/cart"
    );

    for target in [
        "//other.example",
        "https://other.example",
        "/logout",
        "/a/../callback?login=x",
    ] {
        let callback = other
            .begin_login(&provider, &oidc, &format!("/callback?login=x&target={target}"))
            .await;
        let expected = format!(
            "https://shop.example{}",
            if target.starts_with("//") {
                "//other.example"
            } else {
                "/"
            }
        );
        assert_eq!(location(&other.open(&oidc, &callback).await), expected);
    }
}

#[tokio::test]
async fn an_error_page_names_its_cause_as_text() {
    let (provider, oidc, mut browser) = start().await;
    let callback = browser.begin_login(&provider, &oidc, "/").await;
    let denied = callback.replace("code=", "error=access_denied&error_description=<b>&other=");
    assert!(body(&browser.clone().open(&oidc, &denied).await).contains("access_denied: &lt;b&gt;"));

    provider.behaviour().tokens = json!({ "error": "invalid_client" });
    let page = browser.open(&oidc, &callback).await;
    assert!(status(&page) == 503 && body(&page).contains("invalid_client"));
    provider.behaviour().tokens = json!({});
    assert_eq!(browser.status(&oidc, &link(&page)).await, 303);
}

#[tokio::test]
async fn a_service_worker_and_a_form_get_a_way_to_log_in() {
    let (_provider, oidc, mut browser) = start().await;
    let from_worker = |accept| request("/", &[("accept", accept), ("sec-fetch-mode", "same-origin")]);
    assert_eq!(status(&decide(&oidc, &from_worker("text/html,*/*")).await), 303);
    assert_eq!(status(&decide(&oidc, &from_worker("*/*")).await), 401);
    let page = decide(
        &oidc,
        &CheckRequest {
            method: "POST".to_owned(),
            ..browser.request("/form")
        },
    )
    .await;
    assert_eq!((status(&page), browser.status(&oidc, &link(&page)).await), (401, 303));
}

#[tokio::test]
async fn a_browser_that_loses_its_session_is_not_redirected_forever() {
    let (provider, oidc, mut browser) = start().await;
    for _ in 0..20 {
        let decision = browser.open(&oidc, "/").await;
        if status(&decision) == 503 {
            assert!(body(&decision).contains("session is lost"));
            return;
        }
        let finished = browser.open(&oidc, &provider.authorize(location(&decision))).await;
        let last = response_headers(&finished, "set-cookie")
            .into_iter()
            .find(|line| line.contains("-last="));
        let (name, value) = last.unwrap().split(';').next().unwrap().split_once('=').unwrap();
        browser.0 = vec![(name.to_owned(), value.to_owned())];
    }
    panic!("the redirects did not end");
}

#[tokio::test]
async fn a_refresh_that_fails_or_loses_a_claim_begins_a_new_login() {
    let settings = json!({ "required_claims": [["groups", "staff"]], "claim_headers": [["x-mail", "email"]] });
    let full = json!({ "sub": "ada", "groups": ["staff"], "email": "ada@shop.example" });
    let log_in = async || {
        logged_in(&settings, |provider| {
            (provider.claims, provider.tokens) = (full.clone(), json!({ "expires_in": 1 }));
        })
        .await
    };
    for (claims, error) in [
        (json!({}), None),
        (json!({ "groups": ["staff"] }), None),
        (full.clone(), Some("invalid_request")),
    ] {
        let (provider, oidc, mut browser) = log_in().await;
        {
            let mut behaviour = provider.behaviour();
            behaviour.claims = claims;
            behaviour.error = error;
            behaviour.error_status = Some(StatusCode::INTERNAL_SERVER_ERROR);
            behaviour.refresh_token.take_if(|_| error.is_some());
        }
        let denied = eventually(async || {
            let decision = browser.open(&oidc, "/").await;
            assert!(status(&decision) != 0 || backend_header(&decision, "x-mail").is_some());
            (status(&decision) != 0).then_some(decision)
        })
        .await;
        // The session that has ended must not send a user whom the provider denies back to the page.
        let callback = provider
            .authorize(location(&denied))
            .replace("code=", "error=access_denied&other=");
        assert_eq!(browser.status(&oidc, &callback).await, 403);
    }
}

#[tokio::test]
async fn the_result_of_a_refresh_outlasts_its_lost_response() {
    let (provider, oidc, browser) =
        logged_in(&json!({}), |provider| provider.tokens = json!({ "expires_in": 1 })).await;
    provider.behaviour().tokens = json!({});
    let is_refreshed =
        async || backend_header(&browser.clone().open(&oidc, "/").await, "authorization") == Some("Bearer access-2");
    eventually(async || is_refreshed().await.then_some(())).await;
    advance(Duration::from_mins(2)).await;
    assert!(is_refreshed().await && provider.requests("/token") == 2);
}

#[tokio::test]
async fn a_long_link_survives_a_large_session() {
    let (provider, oidc, mut browser) = start().await;
    provider.behaviour().claims = json!({ "groups": group_ids(300) });
    let target = format!("/search?{}", "a".repeat(4000));
    let callback = browser.begin_login(&provider, &oidc, &target).await;
    assert!(body(&browser.open(&oidc, &callback).await).contains(&format!("0; url=https://shop.example{target}\"")));
    assert_eq!(browser.status(&oidc, &target).await, 0);
}

#[tokio::test]
async fn nested_logins_share_a_redirect_path_and_their_user() {
    let (provider, outer, mut browser) = logged_in(&json!({}), |_| ()).await;
    let inner = load(&CheckSpec {
        owner: "RoutePolicy/admin".to_owned(),
        ..policy(&provider.url, &json!({}))
    })
    .unwrap();
    let callback = browser.begin_login(&provider, &inner, "/admin").await;
    let Decision::Continue { claims, .. } = browser.open(&outer, &callback).await else {
        panic!("the outer login responded")
    };
    let finished = decide(
        &inner,
        &CheckRequest {
            claims: claims.clone(),
            ..browser.request(&callback)
        },
    )
    .await;
    let cookie = response_headers(&finished, "set-cookie")
        .into_iter()
        .find(|line| line.contains("-0="))
        .unwrap();
    let request = request(
        "/admin",
        &[("accept", "text/html"), ("cookie", cookie.split(';').next().unwrap())],
    );
    let other_user = json!({ "sub": "eve" }).as_object().cloned().map(Arc::new);
    for (claims, expected) in [(claims, 0), (other_user, 303)] {
        assert_eq!(
            status(
                &decide(
                    &inner,
                    &CheckRequest {
                        claims,
                        ..request.clone()
                    }
                )
                .await
            ),
            expected
        );
    }
}

#[tokio::test]
async fn a_logout_ends_on_a_page_although_the_login_covers_it() {
    for (setting, page) in [("/bye", "/bye?state="), ("https://shop.example", "/")] {
        let (provider, oidc, mut browser) = logged_in(&json!({ "post_logout_url": setting }), |_| ()).await;
        assert_eq!(Browser::default().status(&oidc, page).await, 303);
        browser.open(&oidc, "/logout").await;
        let last = browser.open(&oidc, page).await;
        assert_eq!(
            (status(&last), browser.clone().status(&oidc, "/cart").await),
            (200, 303)
        );
        let callback = browser.begin_login(&provider, &oidc, &link(&last)).await;
        assert_eq!(location(&browser.open(&oidc, &callback).await), "https://shop.example/");
        assert_eq!((browser.status(&oidc, page).await, browser.0.len()), (0, 1));
    }
}

#[tokio::test]
async fn a_login_without_user_info_leaves_no_session_and_links_to_a_new_one() {
    let provider = Provider::start().await;
    let mut browser = Browser::default();
    let oidc = load(&policy(
        &provider.url,
        &json!({ "claim_headers": [["x-mail", "email"]] }),
    ))
    .unwrap();
    provider.behaviour().user_info = json!({});
    let callback = browser.begin_login(&provider, &oidc, "/").await;
    let page = browser.open(&oidc, &callback).await;
    assert_eq!((status(&page), browser.clone().status(&oidc, "/").await), (503, 303));

    provider.behaviour().user_info = json!({ "sub": "ada", "email": "ada@shop.example" });
    let callback = browser.begin_login(&provider, &oidc, &link(&page)).await;
    browser.open(&oidc, &callback).await;
    assert_eq!(
        backend_header(&browser.open(&oidc, "/").await, "x-mail"),
        Some("ada@shop.example")
    );
}

#[tokio::test]
async fn a_claim_that_the_login_did_not_look_for_begins_one_new_login() {
    let (provider, _, browser) = logged_in(&json!({}), |provider| {
        provider.user_info = json!({ "sub": "ada", "team": "a" });
    })
    .await;
    for (changes, expected) in [
        (json!({ "required_claims": [["team", "a"]] }), 0),
        (json!({ "claim_headers": [["x-team", "team"]] }), 0),
        (json!({ "required_claims": [["role", "a"]] }), 403),
    ] {
        let oidc = load(&policy(&provider.url, &changes)).unwrap();
        let mut browser = browser.clone();
        assert_eq!(
            (browser.log_in(&provider, &oidc).await, browser.status(&oidc, "/").await),
            (303, expected)
        );
    }
}

#[tokio::test]
async fn a_session_outlasts_an_internal_error_of_the_provider() {
    let (provider, oidc, browser) =
        logged_in(&json!({}), |provider| provider.tokens = json!({ "expires_in": 1 })).await;
    let refresh_token = {
        let mut behaviour = provider.behaviour();
        behaviour.error = Some("unknown_error");
        behaviour.error_status = Some(StatusCode::INTERNAL_SERVER_ERROR);
        behaviour.tokens = json!({});
        behaviour.refresh_token.take()
    };
    let form = CheckRequest {
        method: "POST".to_owned(),
        ..browser.request("/form")
    };
    let changes_from = async |known: u16| {
        let next = async || Some(status(&decide(&oidc, &form).await)).filter(|status| *status != known);
        eventually(next).await
    };

    assert_eq!(changes_from(0).await, 503);
    provider.behaviour().refresh_token = refresh_token;
    assert_eq!(changes_from(503).await, 0);
}

#[tokio::test]
async fn an_optional_claim_is_missing_if_user_info_rejects_the_token() {
    let provider = Provider::start().await;
    provider.behaviour().user_info = json!(false);

    for (settings, expected) in [
        (json!({ "claim_headers": [["x-roles", "roles"]] }), 0),
        (json!({ "required_claims": [["roles", "admin"]] }), 403),
    ] {
        let oidc = load(&policy(&provider.url, &settings)).unwrap();
        let mut browser = Browser::default();
        browser.log_in(&provider, &oidc).await;

        assert_eq!(browser.status(&oidc, "/").await, expected, "{settings}");
    }
}
