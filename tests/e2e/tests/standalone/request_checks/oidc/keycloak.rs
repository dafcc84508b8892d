//! Logins in Chromium at a real Keycloak that accepts each refresh token once, through two instances.

use std::{fs, process::Stdio, time::Duration};

use anyhow::{Context as _, Result, ensure};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use haptic_e2e::{
    Browser, CommandOutput, Curl, Haptic, RunOptions, Scripts, Shop, binary, builds, eventually, ingress, within,
};
use haptic_test_support::tools;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    net::TcpListener,
    process::{Child, Command},
    sync::watch,
};

use super::{CLIENT_SECRET, HOST, balance, fetch, wait_for_refresh};
use crate::request_checks::jwt::now;

const GROUPS: usize = 100;

struct Keycloak {
    issuer: String,
    process: Child,
    _directory: TempDir,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-logins"]
async fn a_session_in_the_store_survives_two_pods_back_and_a_second_tab() -> Result<()> {
    run(true).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-logins"]
async fn a_session_in_cookies_survives_two_pods_back_and_a_second_tab() -> Result<()> {
    run(false).await
}

async fn run(has_store: bool) -> Result<()> {
    let shops = [Shop::open().await?, Shop::open().await?];
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let origin = format!("https://{HOST}:{}", listener.local_addr()?.port());
    let (pod, selected) = watch::channel(shops[0].https());
    tokio::spawn(balance(listener, selected));
    let keycloak = Keycloak::start(&shops[0].address(42), &origin).await?;
    let store = shops[0].address(41);
    let spawn = |program| {
        Command::new(program)
            .args(["--bind", &store, "--protected-mode", "no", "--save", ""])
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()
    };
    let _store = spawn("valkey-server").or_else(|_| spawn("redis-server"))?;
    let mut instances = Vec::new();
    for (shop, haproxy) in shops.iter().zip(builds(&["3.4", "3.2"])) {
        protect(shop, &keycloak.issuer)?;
        let environment = has_store
            .then(|| ("HAPTIC_RATE_LIMIT_STORE", format!("redis://{store}")))
            .into_iter()
            .collect();
        let mut haptic = Haptic::start(
            shop,
            &haproxy,
            RunOptions {
                environment,
                ..RunOptions::default()
            },
        )?;
        haptic.wait_until_served(shop).await;
        shop.curl_tls(HOST, "/").until(401).await;
        instances.push(haptic);
    }
    let report = CommandOutput::capture(
        std::process::Command::new(binary())
            .args(["doctor", "--providers"])
            .arg(shops[0].state()),
    )?;
    let redirect_uri = format!("register the redirect URI https://{HOST}/oauth2/callback");
    assert!(
        report.out.contains(&redirect_uri) && report.out.contains("warnings: 0, failed: 0"),
        "{}",
        report.out
    );

    // Two tabs show the login page. The login begins on one pod and finishes on the other.
    let browser = Browser::start(Scripts::On).await?;
    browser.ignore_certificate_errors().await?;
    let page = format!("{origin}/cart?q={}", "a".repeat(2500));
    let other_page = format!("{origin}/orders");
    browser.open(&other_page).await?;
    let second_tab = browser.open_tab().await?;
    browser.ignore_certificate_errors().await?;
    browser.open(&page).await?;
    pod.send(shops[1].https())?;
    log_in(&browser, &page).await?;
    let received = fetch(&browser, 1).await?;
    let groups = received
        .lines()
        .find_map(|line| line.strip_prefix("x-groups: "))
        .context("no groups")?;
    assert_eq!(groups.split(',').count(), GROUPS);
    assert!(
        received.contains("x-department: sales\r\n"),
        "the claim from UserInfo is missing: {received}"
    );

    browser.back().await?;
    wait_for_page(&browser, &format!("{origin}/cart")).await?;
    browser.switch_to_tab(&second_tab).await?;
    // Keycloak's own script may already have left the login page.
    let _ = submit_password(&browser).await;
    wait_for_page(&browser, &other_page).await?;

    for shop in [&shops[0], &shops[1], &shops[0]] {
        pod.send(shop.https())?;
        wait_for_refresh(&browser).await?;
    }
    let cookie = format!("Cookie: {}", browser.cookies().await?);
    assert_eq!(cookie.len() < 300, has_store, "{}", cookie.len());
    let send = async |shop: &Shop| shop.curl_tls(HOST, "/").header(&cookie).reflect().await;
    for _ in 0..if has_store { 3 } else { 0 } {
        // After an idle period, both pods need a refresh at the same moment.
        let expiry = token_expiry(send(&shops[0]).await?.header("authorization").context("no token")?)?;
        eventually("the token's expiry", async || (now() > expiry + 1).then_some(())).await;
        let (first, second) = tokio::try_join!(send(&shops[0]), send(&shops[1]))?;
        assert!(
            first.header("authorization").is_some() && first.header("authorization") == second.header("authorization")
        );
    }

    // The ID token is too long for a query. Without it as the hint, Keycloak would ask before it logs out.
    browser.open(&format!("{origin}/oauth2/logout")).await?;
    wait_for_page(&browser, &format!("{origin}/bye")).await?;
    if has_store {
        assert_eq!(shops[1].curl_tls(HOST, "/").header(&cookie).send().await?.status, 401);
    }
    browser.open(&other_page).await?;
    log_in(&browser, &other_page).await
}

fn protect(shop: &Shop, issuer: &str) -> Result<()> {
    shop.add_libraries(&["annotations"])?;
    shop.configure(&json!({ "request_checks": { "allowed_urls": [issuer] } }))?;
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "login", "namespace": "shop" },
        "stringData": { "client-secret": CLIENT_SECRET },
    });
    let required = format!("email_verified, groups in (absent, {})", group(7));
    let login = [
        ("haptic.rs/oidc-issuer", issuer),
        ("haptic.rs/oidc-client-id", "shop"),
        ("haptic.rs/oidc-secret", "login"),
        ("haptic.rs/oidc-required-claims", &required),
        (
            "haptic.rs/oidc-claim-headers",
            "X-Groups: groups\nX-Department: department",
        ),
        ("haptic.rs/oidc-forward-token", "true"),
        ("haptic.rs/oidc-post-logout-url", "/bye"),
    ];
    shop.apply(
        "login",
        &[
            secret.to_string(),
            ingress("app", HOST, "/", &login, "web"),
            ingress("bye", HOST, "/bye", &[], "web"),
        ],
    )
}

fn group(number: usize) -> String {
    format!("team-of-the-department-{number:05}")
}

fn token_expiry(token: &str) -> Result<u64> {
    let claims: Value = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1).context("no JWT")?)?)?;
    claims["exp"].as_u64().context("the token has no expiry")
}

async fn log_in(browser: &Browser, page: &str) -> Result<()> {
    submit_password(browser).await?;
    wait_for_page(browser, page).await
}

async fn submit_password(browser: &Browser) -> Result<()> {
    ensure!(
        browser.count("#username").await? == 1,
        "no login page: {}",
        browser.source().await?
    );
    browser.fill("#username", "ada").await?;
    browser.fill("#password", "an-invented-password").await?;
    browser.click("#kc-login").await
}

/// Waits for the backend's page at a URL with this start.
async fn wait_for_page(browser: &Browser, start: &str) -> Result<()> {
    let is_back = |url: &String| url.starts_with("https:") && !url.contains("/oauth2/logout");
    let url = eventually("the application", async || browser.url().await.ok().filter(is_back)).await;
    let text = browser.text("body").await?;
    ensure!(url.starts_with(start) && text.starts_with("web-"), "{url}: {text}");
    Ok(())
}

// === impl Keycloak ===

impl Keycloak {
    async fn start(address: &str, origin: &str) -> Result<Self> {
        let script = tools::directory("keycloak").join("bin/kc.sh");
        ensure!(
            script.exists(),
            "{} is missing: run `make test-logins`",
            script.display()
        );
        let directory = tempfile::tempdir()?;
        let groups = (0..GROUPS).map(group).collect::<Vec<_>>();
        let mapper = |kind: &str, config: Value| json!({ "name": kind, "protocol": "openid-connect", "protocolMapper": kind, "config": config });
        let realm = json!({
            "realm": "shop", "enabled": true, "sslRequired": "none", "accessTokenLifespan": 4, "revokeRefreshToken": true,
            "groups": groups.iter().map(|name| json!({ "name": name })).collect::<Vec<_>>(),
            "users": [{
                "username": "ada", "enabled": true, "email": "ada@shop.example", "emailVerified": true, "firstName": "Test",
                "lastName": "User", "groups": groups, "credentials": [{ "type": "password", "value": "an-invented-password" }],
            }],
            "clients": [{
                "clientId": "shop", "secret": CLIENT_SECRET, "redirectUris": [format!("{origin}/oauth2/callback")],
                "attributes": { "post.logout.redirect.uris": format!("{origin}/bye") },
                "protocolMappers": [
                    mapper("oidc-group-membership-mapper", json!({ "claim.name": "groups", "id.token.claim": "true", "access.token.claim": "true" })),
                    mapper("oidc-hardcoded-claim-mapper", json!({ "claim.name": "department", "claim.value": "sales", "userinfo.token.claim": "true" })),
                ],
            }],
        });
        let file = directory.path().join("realm.json");
        fs::write(&file, realm.to_string())?;
        let import = "-Dkeycloak.migration.action=import -Dkeycloak.migration.provider=singleFile";
        let process = Command::new(script)
            .args([
                "start",
                "--optimized",
                "--cache=local",
                "--http-enabled=true",
                "--hostname-strict=false",
            ])
            .arg(format!("--http-host={address}"))
            .env(
                "JAVA_OPTS_APPEND",
                format!(
                    "-XX:TieredStopAtLevel=1 {import} -Dkeycloak.migration.file={}",
                    file.display()
                ),
            )
            .stdout(Stdio::null())
            .spawn()?;
        let keycloak = Self {
            issuer: format!("http://{address}:8080/realms/shop"),
            process,
            _directory: directory,
        };
        let request = Curl::new(format!("{address}:8080").parse()?, &keycloak.issuer);
        within(Duration::from_mins(4), "Keycloak", async || {
            request.send().await.ok().filter(|response| response.status == 200)
        })
        .await;
        Ok(keycloak)
    }
}

impl Drop for Keycloak {
    fn drop(&mut self) {
        // `kc.sh` forwards SIGTERM to the JVM, which SIGKILL would leave running.
        if let Some(pid) = self.process.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            let _ = kill_process(pid, Signal::TERM);
        }
    }
}
