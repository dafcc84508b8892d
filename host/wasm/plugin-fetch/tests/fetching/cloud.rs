//! Tests against a mock of what cloud registries do differently from the CNCF registry: they require a length on every
//! upload request, and exchange identity tokens through OAuth 2.

use std::{collections::BTreeMap, net::SocketAddr};

use axum::{
    Router,
    extract::Request,
    http::{HeaderMap, Method, StatusCode, header},
    response::{IntoResponse, Response},
    routing::post,
};
use bytes::Bytes;
use haptic_plugin_fetch::{ComponentNames, DockerConfig, FetchError, Pushed, Reason, push};
use reqwest::Url;
use serde_json::json;

use crate::{
    fixture::{MODULE, transport},
    web::serve,
};

/// Has characters that a form must escape.
const IDENTITY_TOKEN: &str = "refresh+token&=";

async fn token_server(headers: HeaderMap, body: String) -> Response {
    let url: Url = format!("http://localhost/?{body}").parse().unwrap();
    let form: BTreeMap<_, _> = url.query_pairs().collect();
    let expected = json!({
        "client_id": "haptic",
        "grant_type": "refresh_token",
        "refresh_token": IDENTITY_TOKEN,
        "scope": "repository:acme/guard:pull,push",
        "service": "mock",
    });
    if json!(form) != expected || headers[header::CONTENT_TYPE] != "application/x-www-form-urlencoded" {
        return (StatusCode::BAD_REQUEST, r#"{"error": "invalid_grant"}"#).into_response();
    }
    r#"{"access_token": "granted"}"#.into_response()
}

async fn registry(request: Request) -> Response {
    let headers = request.headers();
    if headers
        .get(header::AUTHORIZATION)
        .is_none_or(|value| value != "Bearer granted")
    {
        let challenge = format!(
            r#"Bearer realm="http://{}/token",service="mock""#,
            headers["host"].to_str().unwrap()
        );
        return (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, challenge)]).into_response();
    }
    match *request.method() {
        Method::HEAD => StatusCode::NOT_FOUND.into_response(),
        _ if !headers.contains_key(header::CONTENT_LENGTH) => StatusCode::LENGTH_REQUIRED.into_response(),
        Method::POST => (StatusCode::ACCEPTED, [(header::LOCATION, "/upload")]).into_response(),
        _ => {
            axum::body::to_bytes(request.into_body(), 1 << 20).await.unwrap();
            StatusCode::CREATED.into_response()
        }
    }
}

async fn push_with(identity_token: &str) -> Result<Pushed, FetchError> {
    let address: SocketAddr = serve(Router::new().route("/token", post(token_server)).fallback(registry)).await;
    let image = format!("{address}/acme/guard:1").parse().unwrap();
    let config = json!({ "auths": { address.to_string(): { "identitytoken": identity_token } } });
    let credentials = DockerConfig::parse(config.to_string().as_bytes())
        .unwrap()
        .for_image(&image);
    push(
        &transport(),
        &image,
        Bytes::from_static(MODULE),
        &ComponentNames::default(),
        credentials.first(),
    )
    .await
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn pushes_with_an_identity_token_and_a_length_on_every_upload_request() {
    assert_eq!(
        push_with(IDENTITY_TOKEN).await.unwrap().module,
        haptic_model::Digest::compute(MODULE)
    );
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn rejected_identity_token_is_unauthorized_and_not_printed() {
    let error = push_with("hunter2").await.unwrap_err();
    assert_eq!(error.reason, Reason::Unauthorized, "{error}");
    assert!(
        error.message.contains("identity token") && !format!("{error:?}").contains("hunter2"),
        "{error:?}"
    );
}
