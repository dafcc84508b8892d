//! A login in Chromium against npm's `oidc-provider`, through two instances of haptic behind a load balancer.

mod cookie_domain;
mod keycloak;

use std::{net::SocketAddr, process::Stdio, sync::Arc};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Browser, Haptic, Scripts, Shop, builds, eventually, ingress, is_alive, service};
use haptic_test_support::tools;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader, copy_bidirectional},
    net::{TcpListener, TcpStream},
    process::{Child, Command},
    sync::watch,
};

const HOST: &str = "app.localhost";
const CLIENT_SECRET: &str = "a secret with spaces, + and % that is long enough";

/// The provider's process.
struct Provider {
    issuer: String,
    events: Arc<Mutex<Vec<String>>>,
    _process: Child,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn a_session_survives_other_pods_restarts_and_refreshes_until_its_logout() -> Result<()> {
    let first = Shop::open().await?;
    let second = Shop::open().await?;
    // Chromium resolves `*.localhost` to this address.
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let origin = format!("https://{HOST}:{}", listener.local_addr()?.port());
    let (pod, selected) = watch::channel(first.https());
    tokio::spawn(balance(listener, selected));
    let provider = Provider::start(&origin).await?;
    for shop in [&first, &second] {
        protect(shop, &provider.issuer)?;
    }
    let [new, old] = ["3.4", "3.2"].map(|version| builds(&[version]).remove(0));
    let (mut haptic, other, browser) = tokio::try_join!(
        Haptic::serve(&first, &new),
        Haptic::serve(&second, &old),
        Browser::start(Scripts::On)
    )?;
    browser.ignore_certificate_errors().await?;
    for shop in [&first, &second] {
        shop.curl_tls(HOST, "/").header("X-User: ada").until(401).await;
    }

    // The login begins on one pod and finishes on the other.
    let page = format!("{origin}/cart?item=1%202");
    browser.open(&page).await?;
    pod.send(second.https())?;
    log_in(&browser, "ada", &page).await?;
    let cookies = browser
        .execute("document.cookie = 'cart=7; path=/'; return document.cookie")
        .await?;
    assert_eq!(cookies, "cart=7");
    let received = fetch(&browser, 1).await?;
    assert!(
        received.contains("x-user: ada\r\n") && received.contains("cookie: cart=7\r\n"),
        "{received}"
    );
    assert!(
        !received.contains("haptic-") && !received.contains("forged"),
        "{received}"
    );

    assert!(haptic.stop().await.success());
    let _haptic = Haptic::serve(&first, &new).await?;
    first.curl_tls(HOST, "/").until(401).await;
    wait_for_refresh(&browser).await?;
    let worker = other.processes()?.worker;
    refresh_with_an_error_page(&browser, &provider).await?;
    assert!(is_alive(worker), "{:?}", other.lines_with(0, &["exited"]));
    pod.send(first.https())?;
    wait_for_refresh(&browser).await?;
    assert_eq!(
        (provider.count("authorization_code"), provider.count("grant.error")),
        (1, 0)
    );

    browser.open(&format!("{origin}/oauth2/logout")).await?;
    eventually("the revocation", async || {
        (provider.count("grant.revoked") > 0).then_some(())
    })
    .await;
    click(&browser, "[name=logout]").await;
    eventually("the provider's logout", async || {
        browser.url().await.ok().filter(|url| url.contains("/success"))
    })
    .await;

    // This user's ID token needs three cookies, even when it is compressed.
    let mut rng = fastrand::Rng::with_seed(1);
    let user: String = (0..8000).map(|_| rng.alphanumeric()).collect();
    browser.open(&page).await?;
    log_in(&browser, &user, &page).await?;
    for shop in [&first, &second] {
        pod.send(shop.https())?;
        assert!(
            wait_for_refresh(&browser)
                .await?
                .contains(&format!("x-user: {user}\r\n"))
        );
    }
    assert_eq!(
        (provider.count("authorization_code"), provider.count("grant.error")),
        (2, 0)
    );
    Ok(())
}

fn protect(shop: &Shop, issuer: &str) -> Result<()> {
    shop.add_libraries(&["annotations"])?;
    shop.configure(&json!({ "request_checks": { "allowed_urls": [issuer] } }))?;
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "login", "namespace": "shop" },
        "stringData": { "client-secret": CLIENT_SECRET },
    });
    let policy = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": { "name": "login", "namespace": "shop" },
        "spec": {
            "targetRefs": [{ "group": "networking.k8s.io", "kind": "Ingress", "name": "app" }],
            "oidcIssuer": issuer, "oidcClientId": "shop", "oidcSecret": "login", "oidcForwardToken": true,
            "oidcClaimHeaders": [{ "name": "X-User", "claim": "sub" }],
            "fallbackService": "web", "errorStatuses": [404],
        },
    });
    // The provider doubles as a backend that responds with 404.
    let missing = service(
        "missing",
        issuer.trim_start_matches("http://").trim_end_matches('/').parse()?,
        None,
    );
    let mut app: Value = serde_json::from_str(&ingress("app", HOST, "/", &[], "web"))?;
    let backend = json!({ "service": { "name": "missing", "port": { "number": 80 } } });
    let paths = app["spec"]["rules"][0]["http"]["paths"]
        .as_array_mut()
        .context("the Ingress has no paths")?;
    paths.push(json!({ "path": "/missing", "pathType": "Prefix", "backend": backend }));
    shop.apply(
        "login",
        &[secret.to_string(), policy.to_string(), app.to_string(), missing],
    )
}

async fn log_in(browser: &Browser, user: &str, page: &str) -> Result<()> {
    ensure!(
        browser.count("[name=login]").await? == 1,
        "no login page: {}",
        browser.source().await?
    );
    // Typing a long name would take too long.
    browser
        .execute(&format!("document.querySelector('[name=login]').value = '{user}'"))
        .await?;
    browser.fill("[name=password]", "any").await?;
    browser.click("[type=submit]").await?;
    click(browser, "[value=consent] ~ [type=submit]").await;
    let is_back = |url: &String| url.contains(HOST) && url.starts_with("https:");
    let url = eventually("the end of the login", async || {
        browser.url().await.ok().filter(is_back)
    })
    .await;
    let text = browser.text("body").await?;
    ensure!(url == page && text.starts_with("web-"), "{url}: {text}");
    Ok(())
}

async fn click(browser: &Browser, selector: &str) {
    eventually(selector, async || browser.click(selector).await.ok()).await;
}

/// Sends parallel requests from the page, which must all succeed. Returns the last one as the backend received it.
async fn fetch(browser: &Browser, count: usize) -> Result<String> {
    let one = "fetch('/', {cache: 'no-store', headers: {'x-reflect': 1, 'x-user': 'forged'}}).then(it => it.text())";
    let texts = browser
        .execute(&format!(
            "return Promise.all(Array.from({{length: {count}}}, () => {one}))"
        ))
        .await?;
    let mut texts: Vec<String> = serde_json::from_value(texts)?;
    assert!(
        texts.iter().all(|text| text.contains("authorization: Bearer ")),
        "{texts:?}"
    );
    texts.pop().context("no request was sent")
}

/// Sends requests until the backend gets another access token.
async fn wait_for_refresh(browser: &Browser) -> Result<String> {
    let token = |head: &str| {
        head.lines()
            .find(|line| line.starts_with("authorization:"))
            .map(str::to_owned)
    };
    let before = token(&fetch(browser, 6).await?);
    let is_new = |result: &Result<String>| !result.as_ref().is_ok_and(|head| token(head) == before);
    eventually("a new access token", async || {
        Some(fetch(browser, 6).await).filter(is_new)
    })
    .await
}

/// Requests an error page until one of these requests refreshes the session.
async fn refresh_with_an_error_page(browser: &Browser, provider: &Provider) -> Result<()> {
    let before = provider.count("refresh_token");
    eventually("a refresh", async || {
        let page = browser
            .execute("return fetch('/missing', {cache: 'no-store'}).then(it => it.text())")
            .await;
        let is_page = page
            .as_ref()
            .is_ok_and(|page| page.as_str().is_some_and(|text| text.starts_with("web-")));
        assert!(is_page, "{page:?}");
        (provider.count("refresh_token") > before).then_some(())
    })
    .await;
    Ok(())
}

/// Forwards connections to the selected pod, and closes them when another one is selected.
async fn balance(listener: TcpListener, selected: watch::Receiver<SocketAddr>) -> Result<()> {
    loop {
        let (mut client, _) = listener.accept().await?;
        let mut selected = selected.clone();
        let address = *selected.borrow_and_update();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                _ = selected.changed() => {}
                _ = async { copy_bidirectional(&mut client, &mut TcpStream::connect(address).await?).await } => {}
            }
        });
    }
}

// === impl Provider ===

impl Provider {
    /// Starts a provider with short access tokens, which revokes a session if a refresh token is used twice.
    async fn start(origin: &str) -> Result<Self> {
        let script = tools::directory("oidc-provider").join("provider.mjs");
        ensure!(
            script.exists(),
            "{} is missing: run `make oidc-provider`",
            script.display()
        );
        let configuration = json!({
            "clients": [{
                "client_id": "shop", "client_secret": CLIENT_SECRET,
                "grant_types": ["authorization_code", "refresh_token"],
                "redirect_uris": [format!("{origin}/oauth2/callback")],
            }],
            "features": { "revocation": { "enabled": true } },
            "rotateRefreshToken": true,
            "ttl": { "AccessToken": 3 },
        });
        let mut command = Command::new("node");
        command
            .arg(script)
            .arg(configuration.to_string())
            .stdout(Stdio::piped())
            .kill_on_drop(true);
        let mut process = command.spawn().context("start node")?;
        let mut lines = BufReader::new(process.stdout.take().context("node has no stdout")?).lines();
        let issuer = loop {
            let line = lines.next_line().await?.context("the provider did not start")?;
            if line.starts_with("http://") {
                break line;
            }
        };
        let events = Arc::new(Mutex::new(Vec::new()));
        let written = events.clone();
        tokio::spawn(async move {
            while let Ok(Some(line)) = lines.next_line().await {
                written.lock().push(line);
            }
        });
        Ok(Self {
            issuer,
            events,
            _process: process,
        })
    }

    fn count(&self, event: &str) -> usize {
        self.events.lock().iter().filter(|recorded| *recorded == event).count()
    }
}
