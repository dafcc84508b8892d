//! Tests data files that are downloaded at an interval, and their credentials.

use std::time::Duration;

use axum::{
    Router,
    http::{HeaderMap, StatusCode, header},
    response::Redirect,
    routing::get,
};
use haptic_e2e::eventually;
use haptic_model::Digest;
use haptic_plugin_fetch::{
    Authorization, ContentKind, FetchBackoff, ModuleRequest, ModuleState, Modules, Reason, Source,
};
use tokio::sync::watch;

use crate::{
    fixture::{expect_failure, fetcher, wanted},
    web::serve,
};

fn refreshed(url: String, authorization: Option<Authorization>) -> ModuleRequest {
    let kind = ContentKind::RefreshedData(Duration::from_millis(20));
    ModuleRequest {
        pin: None,
        kind,
        ..wanted(Source::Http { url, authorization })
    }
}

#[tokio::test]
async fn a_refreshed_file_follows_its_url_and_outlasts_an_outage() {
    let (response, current) = watch::channel((StatusCode::OK, "first"));
    let address = serve(Router::new().route("/", get(move || std::future::ready(*current.borrow())))).await;
    let modules = Modules::new(fetcher(), FetchBackoff::default());
    let file = refreshed(format!("http://{address}/"), None);
    tokio::spawn(modules.clone().run());
    modules.want([file.clone()]);
    for content in ["first", "second"] {
        response.send_replace((StatusCode::OK, content));
        let expected = Some(Digest::compute(content.as_bytes()));
        eventually("the download", async || {
            (modules.available(&file) == expected).then_some(())
        })
        .await;
        response.send_replace((StatusCode::SERVICE_UNAVAILABLE, "down"));
        eventually("the outage", async || {
            matches!(modules.state(&file), ModuleState::Failed(_)).then_some(())
        })
        .await;
        assert_eq!(modules.open(&file).unwrap(), content);
    }
}

#[tokio::test]
async fn credentials_reach_only_their_origin_and_no_message() {
    let echo = |headers: HeaderMap| async move {
        headers
            .get(header::AUTHORIZATION)
            .map_or("none", |value| value.to_str().unwrap())
            .to_owned()
    };
    let other = serve(Router::new().route("/", get(echo))).await;
    let router = Router::new()
        .route("/", get(echo))
        .route("/same", get(|| async { Redirect::temporary("/") }))
        .route(
            "/other",
            get(move || async move { Redirect::temporary(&format!("http://{other}/")) }),
        )
        .route("/denied", get(|| async { StatusCode::UNAUTHORIZED }));
    let address = serve(router).await;
    let cases = [
        (Authorization::basic("a", "b"), "Basic YTpi"),
        (Authorization::bearer("hunter2"), "Bearer hunter2"),
    ];
    for (authorization, sent) in cases {
        let file = |path: &str| refreshed(format!("http://{address}/{path}"), authorization.clone());
        assert_eq!(fetcher().fetch(&file("same")).await.unwrap(), sent);
        assert_eq!(fetcher().fetch(&file("other")).await.unwrap(), "none");
        let error = expect_failure(&fetcher(), &file("denied"), Reason::Unauthorized).await;
        let text = format!("{error:?} {:?} {authorization:?}", file("denied"));
        assert!(!text.contains(sent) && text.contains("credentialsSecret"), "{text}");
    }
}
