//! The agent keeps the keys of identity providers, and waits for them before it is first ready.

use anyhow::{Context as _, Result};
use haptic_agent_api::ApplyMode;
use haptic_e2e::{Curl, Haptic, Shop, builds, eventually, ingress};
use rustix::process::Signal;
use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    sync::watch,
};

use super::{CheckedPod, find_request_host};
use crate::{
    agent_service::pod::signal,
    request_checks::jwt::{ISSUER, key_set, token},
};

/// A provider that has the same keys at every path.
struct Provider {
    url: String,
    state: watch::Sender<State>,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    Up,
    Down,
    /// Requests wait for another state.
    Hung,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn keys_outlast_restarts_during_an_outage_and_a_check_without_keys_is_reported() -> Result<()> {
    let shop = Shop::open().await?;
    let provider = Provider::start().await?;
    let haproxy = builds(&["3.4"]).remove(0);
    shop.add_libraries(&["annotations"])?;
    shop.configure(&json!({ "request_checks": { "allowed_urls": [provider.url] } }))?;
    let route = |name: &str, path: &str| {
        let url = format!("{}{path}", provider.url);
        let annotations = [
            ("haptic.rs/jwt-issuer", ISSUER),
            ("haptic.rs/jwt-audiences", "shop"),
            ("haptic.rs/jwt-algorithms", "EdDSA"),
            ("haptic.rs/jwt-jwks-url", url.as_str()),
        ];
        ingress(name, &format!("{name}.localhost"), "/", &annotations, "web")
    };
    let curl = |name: &str| shop.curl(&format!("{name}.localhost"), "/").header(&authorization());
    shop.apply("tokens", &[route("first", "/keys")])?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    let stored = shop.state().join("agent/provider-keys");
    eventually("the keys to be stored without a request", async || {
        stored.read_dir().ok()?.next()
    })
    .await?;

    provider.state.send_replace(State::Down);
    let host = find_request_host(haptic.pid()).context("no host runs")?;
    signal(host, Signal::KILL)?;
    eventually("a new host", async || {
        find_request_host(haptic.pid()).filter(|new| *new != host)
    })
    .await;
    curl("first").until(200).await;
    assert!(haptic.stop().await.success());
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    assert_eq!(curl("first").send().await?.status, 200);

    let plan = haptic.wait_until_deployed(None).await;
    shop.apply("tokens", &[route("renamed", "/keys"), route("keyless", "/other")])?;
    haptic.wait_until_deployed(Some(&plan)).await;
    assert_eq!(
        (
            curl("renamed").send().await?.status,
            curl("keyless").send().await?.status
        ),
        (200, 503)
    );
    let reported = || {
        let objects = haptic.status("objects").unwrap_or_default();
        let failed = objects
            .as_object()
            .into_iter()
            .flatten()
            .filter(|(_, object)| object.to_string().contains("FetchFailed"));
        failed.map(|(object, _)| object.clone()).collect::<Vec<_>>()
    };
    eventually("the finding", async || {
        (reported() == ["Ingress shop/keyless"]).then_some(())
    })
    .await;
    assert!(haptic.status_text("config").contains("AllPodsServe"));

    provider.state.send_replace(State::Up);
    curl("keyless").until(200).await;
    eventually("the finding to disappear", async || reported().is_empty().then_some(())).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn only_the_first_readiness_waits_for_keys_and_not_for_long() -> Result<()> {
    let mut checked = CheckedPod::start().await?;
    let provider = Provider::start().await?;
    let check = |path: &str| {
        // The 403 for the missing claim shows that the token was verified.
        let settings = json!({
            "issuer": ISSUER, "audiences": ["shop"], "algorithms": ["EdDSA"], "required_claims": [["absent", null]],
            "jwks_url": format!("{}{path}", provider.url),
        });
        let check = json!({
            "tenant": "shop", "owner": "Ingress/web", "kind": { "jwt": { "urls": [provider.url] } },
            "settings": settings, "secrets": {}, "timeout_ms": 3000, "on_failure": "deny",
        });
        check.to_string()
    };
    let request = Curl::new(checked.pod.traffic(), "http://pod/a").header(&authorization());
    provider.state.send_replace(State::Hung);
    checked.checks.insert("a", check("/a"));
    checked.apply(ApplyMode::Reload, "").await?;
    assert_eq!(checked.pod.probe("/readyz").await?.status, 503);
    provider.state.send_replace(State::Up);
    wait_until_ready(&checked).await;
    assert_eq!(request.send().await?.body, "403");

    provider.state.send_replace(State::Hung);
    checked.checks.insert("b", check("/b"));
    assert_eq!(checked.apply(ApplyMode::Auto, "").await?.failed_checks, []);
    assert_eq!(checked.pod.probe("/readyz").await?.status, 200);

    checked.pod.kill_agent().await?;
    checked.pod.restart(&[]).await?;
    wait_until_ready(&checked).await;
    eventually("the stored keys to work", async || {
        request.send().await.ok().filter(|response| response.body == "403")
    })
    .await;
    Ok(())
}

async fn wait_until_ready(checked: &CheckedPod) {
    eventually("readiness", async || {
        checked
            .pod
            .probe("/readyz")
            .await
            .ok()
            .filter(|response| response.status == 200)
    })
    .await;
}

fn authorization() -> String {
    format!("Authorization: Bearer {}", token(1, &json!({})))
}

// === impl Provider ===

impl Provider {
    async fn start() -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        let (state, states) = watch::channel(State::Up);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(respond(stream, states.clone()));
            }
        });
        Ok(Self { url, state })
    }
}

async fn respond(stream: TcpStream, mut states: watch::Receiver<State>) -> Result<()> {
    let mut stream = BufReader::new(stream);
    while stream.read_line(&mut String::new()).await? > "\r\n".len() {}
    let state = *states.wait_for(|state| *state != State::Hung).await?;
    let (status, body) = if state == State::Up {
        ("200 OK", key_set(&[1]))
    } else {
        ("502 Bad Gateway", String::new())
    };
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    );
    Ok(stream.write_all((head + &body).as_bytes()).await?)
}
