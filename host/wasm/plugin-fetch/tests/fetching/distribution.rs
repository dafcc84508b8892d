//! Tests against mocks of what the OCI distribution specification allows, and the CNCF registry does not do: the
//! referrers API, rate limits and redirects.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use axum::{
    Router,
    extract::Request,
    http::{HeaderName, Method, StatusCode, header},
    response::{IntoResponse, Redirect, Response},
};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use haptic_e2e::{PASSWORD, docker_config};
use haptic_model::Digest;
use haptic_plugin_fetch::{
    ComponentNames, Credentials, DockerConfig, FetchBackoff, ModuleRequest, Modules, Reason, Source, push,
};
use haptic_util::Backoff;
use parking_lot::Mutex;
use rcgen::{KeyPair, SigningKey as _};
use serde_json::{Value, json};

use crate::{
    fixture::{MODULE, expect_failure, fetcher, oci, transport, wanted},
    web::serve,
};

const MANIFEST_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";

/// An image with a signature in cosign's older format.
#[derive(Clone)]
struct SignedImage {
    /// Manifests and blobs by tag or digest.
    content: BTreeMap<String, Vec<u8>>,
    manifest: Digest,
    /// The descriptor of the signature's manifest.
    signature: Value,
    public_key: String,
}

#[tokio::test]
async fn verifies_the_older_format_on_a_later_page_of_the_referrers() {
    let image = SignedImage::new();
    let signature = image.signature.clone();
    let request = image
        .serve_with_referrers(move |request| {
            if request.uri().query() == Some("page=2") {
                return json!({ "manifests": [signature] }).to_string().into_response();
            }
            ([(header::LINK, r#"<?page=2>; rel="next""#)], r#"{"manifests": []}"#).into_response()
        })
        .await;

    assert_eq!(fetcher().fetch(&request).await.unwrap(), MODULE);
}

#[tokio::test]
async fn stops_reading_endless_referrers() {
    let page = |_: &Request| ([(header::LINK, "<?more>; rel=next")], r#"{"manifests": []}"#).into_response();
    let request = SignedImage::new().serve_with_referrers(page).await;

    expect_failure(&fetcher(), &request, Reason::SignatureMissing).await;
}

#[tokio::test]
async fn reports_an_error_of_the_referrers_api() {
    let explanation = r#"{"errors": [{"code": "QUOTA", "message": "it is used up"}]}"#;
    for (status, reason) in [
        (StatusCode::TOO_MANY_REQUESTS, Reason::ServerError),
        (StatusCode::BAD_GATEWAY, Reason::ServerError),
        (StatusCode::FORBIDDEN, Reason::Unauthorized),
    ] {
        let fail = move |_: &Request| (status, explanation).into_response();
        let request = SignedImage::new().serve_with_referrers(fail).await;

        let error = expect_failure(&fetcher(), &request, reason).await;
        assert!(error.message.contains(&format!("HTTP {}", status.as_u16())), "{error}");
        assert!(error.message.contains("QUOTA it is used up"), "{error}");
    }

    let page = |_: &Request| "<html>".into_response();
    let request = SignedImage::new().serve_with_referrers(page).await;
    expect_failure(&fetcher(), &request, Reason::ServerError).await;
}

#[tokio::test]
async fn a_tagged_signature_needs_no_referrers_api() {
    let mut image = SignedImage::new();
    let signature = image.content[image.signature["digest"].as_str().unwrap()].clone();
    image
        .content
        .insert(format!("sha256-{}.sig", image.manifest), signature);
    let fail = |_: &Request| StatusCode::NOT_ACCEPTABLE.into_response();
    let request = image.serve_with_referrers(fail).await;

    assert_eq!(fetcher().fetch(&request).await.unwrap(), MODULE);
}

#[tokio::test]
async fn reads_the_fallback_index_of_a_registry_without_the_api() {
    for status in [StatusCode::NOT_FOUND, StatusCode::NOT_ACCEPTABLE] {
        let mut image = SignedImage::new();
        let index = json!({ "manifests": [image.signature] }).to_string();
        image.content.insert(format!("sha256-{}", image.manifest), index.into());
        let fail = move |_: &Request| status.into_response();
        let request = image.serve_with_referrers(fail).await;

        assert_eq!(fetcher().fetch(&request).await.unwrap(), MODULE);
    }
}

#[tokio::test]
async fn waits_for_a_short_retry_after() {
    let image = SignedImage::new();
    let times = Arc::new(Mutex::new(Vec::new()));
    let recorded = times.clone();
    let address = mock(move |request| {
        recorded.lock().push(Instant::now());
        if recorded.lock().len() == 1 {
            return throttle("1");
        }
        image.respond(request)
    })
    .await;

    assert_eq!(fetcher().fetch(&image_at(address)).await.unwrap(), MODULE);
    let times = times.lock();
    assert!(times[1] - times[0] >= Duration::from_secs(1));
}

#[tokio::test]
async fn a_long_retry_after_fails_the_attempt_and_is_limited() {
    let next_week = httpdate::fmt_http_date(SystemTime::now() + Duration::from_hours(7 * 24));
    for (value, seconds) in [("60".to_owned(), 60), (u64::MAX.to_string(), 3600), (next_week, 3600)] {
        let address = mock(move |_| throttle(&value)).await;

        let error = expect_failure(&fetcher(), &image_at(address), Reason::ServerError).await;
        assert_eq!(error.retry_after, Some(Duration::from_secs(seconds)));
    }
}

#[tokio::test]
async fn retry_after_delays_the_next_attempt() {
    let times = Arc::new(Mutex::new(Vec::new()));
    let recorded = times.clone();
    let address = mock(move |_| {
        recorded.lock().push(Instant::now());
        throttle("1")
    })
    .await;
    let quick = Backoff::new(Duration::from_millis(1), Duration::from_millis(1));
    let modules = Modules::new(
        fetcher(),
        FetchBackoff {
            transient: quick,
            permanent: quick,
        },
    );

    tokio::spawn(modules.clone().run());
    modules.want([crate::fixture::http(&format!("http://{address}/m.wasm"))]);
    haptic_e2e::eventually("a second attempt", async || (times.lock().len() > 1).then_some(())).await;

    let times = times.lock();
    assert!(times[1] - times[0] >= Duration::from_secs(1));
}

#[tokio::test]
async fn a_redirect_gets_an_anonymous_token_and_no_credentials() {
    let image = SignedImage::new();
    let received = Arc::new(Mutex::new(Vec::new()));
    let recorded = received.clone();
    let second = mock(move |request| {
        recorded.lock().extend(authorization(request).map(str::to_owned));
        if request.uri() == "/token?scope=repository%3Amirror%2Fguard%3Apull" {
            return r#"{"token": "", "access_token": "anonymous"}"#.into_response();
        }
        if authorization(request) != Some("Bearer anonymous") {
            return bearer_challenge(request);
        }
        image.respond(request)
    })
    .await;

    let request = private_redirect_to(second).await;
    assert_eq!(fetcher().fetch(&request).await.unwrap(), MODULE);
    assert_eq!(*received.lock(), ["Bearer anonymous"; 2]);
}

#[tokio::test]
async fn a_redirect_that_demands_a_password_gets_none() {
    let second = mock(|request| match authorization(request) {
        None => basic_challenge(),
        Some(_) => StatusCode::IM_A_TEAPOT.into_response(),
    })
    .await;

    let request = private_redirect_to(second).await;
    let error = expect_failure(&fetcher(), &request, Reason::Unauthorized).await;
    assert!(error.message.contains(&second.to_string()), "{error}");
}

#[tokio::test]
async fn an_identity_token_does_not_follow_a_redirect() {
    let other = mock(|_| r#"{"token": "leaked"}"#.into_response()).await;
    let registry = mock(move |request| match request.uri().path() {
        "/token" => Redirect::temporary(&format!("http://{other}/token")).into_response(),
        _ => bearer_challenge(request),
    })
    .await;
    let config = json!({ "auths": { registry.to_string(): { "identitytoken": "secret" } } });

    let request = with_pull_secret(registry, &config.to_string());
    expect_failure(&fetcher(), &request, Reason::RedirectRefused).await;
}

#[tokio::test]
async fn a_push_follows_redirects_without_the_credentials() {
    let uploads = Arc::new(Mutex::new(Vec::new()));
    let recorded = uploads.clone();
    let second = mock(move |request| match *request.method() {
        _ if authorization(request).is_some() => StatusCode::IM_A_TEAPOT.into_response(),
        Method::HEAD => StatusCode::NOT_FOUND.into_response(),
        Method::POST => (StatusCode::ACCEPTED, [(header::LOCATION, "/upload")]).into_response(),
        _ => {
            recorded.lock().push(request.uri().path().to_owned());
            StatusCode::CREATED.into_response()
        }
    })
    .await;
    let first = mock(move |request| match request.uri().path() {
        "/upload" => StatusCode::NOT_FOUND.into_response(),
        _ => redirect_after_login(request, second),
    })
    .await;

    let image = format!("{first}/acme/guard:1").parse().unwrap();
    let module = Bytes::from_static(MODULE);
    let credentials = Credentials::new("user", PASSWORD);
    push(
        &transport(),
        &image,
        module,
        &ComponentNames::default(),
        Some(&credentials),
    )
    .await
    .unwrap();
    assert_eq!(*uploads.lock(), ["/upload", "/upload", "/v2/mirror/guard/manifests/1"]);
}

async fn mock(respond: impl Fn(&Request) -> Response + Clone + Send + Sync + 'static) -> SocketAddr {
    let handler = move |request: Request| async move {
        let response = respond(&request);
        axum::body::to_bytes(request.into_body(), 1 << 20).await.unwrap();
        response
    };
    serve(Router::new().fallback(handler)).await
}

/// Returns a request for a registry that demands a password, and then redirects to `target`.
async fn private_redirect_to(target: SocketAddr) -> ModuleRequest {
    let first = mock(move |request| redirect_after_login(request, target)).await;
    with_pull_secret(first, &docker_config(first, PASSWORD))
}

fn redirect_after_login(request: &Request, target: SocketAddr) -> Response {
    if !authorization(request).is_some_and(|value| value.starts_with("Basic ")) {
        return basic_challenge();
    }
    let path = request.uri().path().replace("/acme/", "/mirror/");
    Redirect::temporary(&format!("http://{target}{path}")).into_response()
}

fn image_at(registry: SocketAddr) -> ModuleRequest {
    oci(&format!("{registry}/acme/guard:1"))
}

fn with_pull_secret(registry: SocketAddr, config: &str) -> ModuleRequest {
    wanted(Source::Oci {
        image: format!("{registry}/acme/guard:1"),
        pull_secret: Some(DockerConfig::parse(config.as_bytes()).unwrap()),
    })
}

fn authorization(request: &Request) -> Option<&str> {
    request.headers().get(header::AUTHORIZATION)?.to_str().ok()
}

fn basic_challenge() -> Response {
    status_with(
        StatusCode::UNAUTHORIZED,
        header::WWW_AUTHENTICATE,
        r#"Basic realm="mock""#,
    )
}

fn bearer_challenge(request: &Request) -> Response {
    let host = request.headers()[header::HOST].to_str().unwrap();
    let challenge = format!(r#"Bearer realm="http://{host}/token",scope="repository:mirror/guard:pull""#);
    status_with(StatusCode::UNAUTHORIZED, header::WWW_AUTHENTICATE, &challenge)
}

fn throttle(retry_after: &str) -> Response {
    status_with(StatusCode::TOO_MANY_REQUESTS, header::RETRY_AFTER, retry_after)
}

fn status_with(status: StatusCode, name: HeaderName, value: &str) -> Response {
    (status, [(name, value)]).into_response()
}

/// Stores a manifest or a blob, and returns its descriptor.
fn store(content: &mut BTreeMap<String, Vec<u8>>, media_type: &str, bytes: &[u8]) -> Value {
    let digest = format!("sha256:{}", Digest::compute(bytes));
    content.insert(digest.clone(), bytes.to_vec());
    json!({ "mediaType": media_type, "digest": digest, "size": bytes.len() })
}

// === impl SignedImage ===

impl SignedImage {
    fn new() -> Self {
        let mut content = BTreeMap::new();
        let config = store(&mut content, "application/vnd.oci.empty.v1+json", b"{}");
        let module = store(&mut content, "application/wasm", MODULE);
        let text = json!({ "schemaVersion": 2, "config": config, "layers": [module] }).to_string();
        let manifest = Digest::compute(text.as_bytes());
        content.insert("1".to_owned(), text.into());

        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let critical = json!({
            "type": "cosign container image signature",
            "image": { "docker-manifest-digest": format!("sha256:{manifest}") },
        });
        let payload = json!({ "critical": critical }).to_string().into_bytes();
        let signed = BASE64_STANDARD.encode(key.sign(&payload).unwrap());
        let mut layer = store(
            &mut content,
            "application/vnd.dev.cosign.simplesigning.v1+json",
            &payload,
        );
        layer["annotations"] = json!({ "dev.cosignproject.cosign/signature": signed });

        let text = json!({ "schemaVersion": 2, "config": config, "layers": [layer] }).to_string();
        let mut signature = store(&mut content, MANIFEST_TYPE, text.as_bytes());
        signature["artifactType"] = "application/vnd.dev.cosign.artifact.sig.v1+json".into();
        Self {
            content,
            manifest,
            signature,
            public_key: key.public_key_pem(),
        }
    }

    fn respond(&self, request: &Request) -> Response {
        let (_, name) = request.uri().path().rsplit_once('/').unwrap();
        match self.content.get(name) {
            Some(bytes) => bytes.clone().into_response(),
            None => StatusCode::NOT_FOUND.into_response(),
        }
    }

    /// Starts a registry with this referrers API, and returns a request that demands the signature.
    async fn serve_with_referrers(
        self,
        referrers: impl Fn(&Request) -> Response + Clone + Send + Sync + 'static,
    ) -> ModuleRequest {
        let cosign_key = Some(self.public_key.clone());
        let address = mock(move |request| {
            if request.uri().path().contains("/referrers/") {
                return referrers(request);
            }
            self.respond(request)
        })
        .await;
        ModuleRequest {
            cosign_key,
            ..image_at(address)
        }
    }
}
