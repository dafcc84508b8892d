//! Several Ingresses that share a session and a callback, with curl as the browser.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{HaproxyBuild, Haptic, HttpResponse, Shop, ingress, on_haproxy};
use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
};

use crate::request_checks::jwt::{key_set, token};

/// The cookies of `shop.test`, by their names.
#[derive(Default)]
struct Jar(BTreeMap<String, String>);

on_haproxy!(shares_one_session:
    #[ignore = "make test-proxy, long"]
    ingresses_share_a_session_and_a_callback_that_no_backend_sees_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    ingresses_share_a_session_and_a_callback_that_no_backend_sees_on_3_4 = "3.4",
);

async fn shares_one_session(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let issuer = format!("http://{}", listener.local_addr()?);
    tokio::spawn(serve_provider(listener, issuer.clone()));
    shop.add_libraries(&["annotations"])?;
    shop.configure(&json!({ "request_checks": { "allowed_urls": [issuer] } }))?;
    let application = |name: &str, more: &[(&str, &str)]| {
        let login = [
            ("haptic.rs/oidc-issuer", &*issuer),
            ("haptic.rs/oidc-client-id", "shop"),
            ("haptic.rs/oidc-secret", "login"),
            ("haptic.rs/oidc-cookie-domain", "shop.test"),
            ("haptic.rs/oidc-redirect-host", "login.shop.test"),
        ];
        ingress(name, &format!("{name}.shop.test"), "/", &[&login, more].concat(), "web")
    };
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "login", "namespace": "shop" },
        "stringData": { "client-secret": "x".repeat(32) },
    });
    let objects = [
        secret.to_string(),
        application("login", &[("haptic.rs/remove-response-headers", "Set-Cookie")]),
        application("preview", &[("haptic.rs/response-headers", "Set-Cookie: region=eu")]),
        application("wiki", &[("haptic.rs/oidc-post-logout-url", "/bye")]),
        application("admin", &[("haptic.rs/oidc-required-claims", "sub=root")]),
        ingress("www", "www.shop.test", "/", &[], "web"),
        ingress(
            "copy",
            "copy.shop.test",
            "/",
            &[("haptic.rs/rewrite-target", "/$http_cookie")],
            "web",
        ),
    ];
    shop.apply("login", &objects)?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    shop.curl("preview.shop.test", "/")
        .header("Accept: text/html")
        .until(303)
        .await;

    let mut jar = Jar::default();
    let begun = jar.open(&shop, "preview", "/cart?item=1").await?;
    let location = begun.header("location").context("no login has begun")?;
    let parameters: BTreeMap<_, _> = location.split('&').filter_map(|pair| pair.split_once('=')).collect();
    ensure!(
        parameters["redirect_uri"].starts_with("http%3A%2F%2Flogin.shop.test"),
        "{location}"
    );
    let callback = format!(
        "/oauth2/callback?code={}&state={}",
        parameters["nonce"], parameters["state"]
    );
    let finished = jar.open(&shop, "login", &callback).await?;
    assert_eq!(
        finished.header("location"),
        Some("http://preview.shop.test/cart?item=1"),
        "{finished:?}"
    );

    for name in ["preview", "wiki", "www", "copy"] {
        let seen = shop
            .curl(&format!("{name}.shop.test"), "/")
            .header(&jar.header())
            .reflect()
            .await?;
        assert_eq!(seen.header("cookie"), Some("region=eu"), "{name}");
        assert!(!seen.body.contains("haptic-"), "{}", seen.body);
    }
    assert_eq!(jar.open(&shop, "admin", "/").await?.status, 403);

    let logout = jar.open(&shop, "wiki", "/oauth2/logout").await?;
    assert_eq!(logout.header("location"), Some("http://wiki.shop.test/bye"));
    assert_eq!(jar.open(&shop, "wiki", "/bye").await?.status, 200);
    assert_eq!(jar.open(&shop, "preview", "/").await?.status, 303);
    Ok(())
}

/// Serves a provider whose codes are the nonces of their logins, and which gives only ID tokens.
async fn serve_provider(listener: TcpListener, issuer: String) -> Result<()> {
    loop {
        tokio::spawn(respond(listener.accept().await?.0, issuer.clone()));
    }
}

async fn respond(stream: TcpStream, issuer: String) -> Result<()> {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while stream.read_line(&mut head).await? > "\r\n".len() {}
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length: "))
        .unwrap_or("0");
    let mut form = String::new();
    (&mut stream).take(length.parse()?).read_to_string(&mut form).await?;
    let body = match head.split(' ').nth(1) {
        Some("/keys") => key_set(&[1]),
        Some("/token") => {
            let nonce = form.split('&').find_map(|pair| pair.strip_prefix("code="));
            json!({ "id_token": token(1, &json!({ "iss": issuer, "nonce": nonce })) }).to_string()
        }
        _ => {
            let [login, keys, tokens] = ["login", "keys", "token"].map(|path| format!("{issuer}/{path}"));
            json!({ "issuer": issuer, "authorization_endpoint": login, "jwks_uri": keys, "token_endpoint": tokens })
                .to_string()
        }
    };
    let head = format!(
        "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    );
    Ok(stream.write_all((head + &body).as_bytes()).await?)
}

// === impl Jar ===

impl Jar {
    fn header(&self) -> String {
        let pairs: Vec<_> = self.0.iter().map(|(name, value)| format!("{name}={value}")).collect();
        format!("Cookie: {}", pairs.join("; "))
    }

    async fn open(&mut self, shop: &Shop, name: &str, target: &str) -> Result<HttpResponse> {
        let request = shop
            .curl(&format!("{name}.shop.test"), target)
            .header("Accept: text/html");
        let response = request.header(&self.header()).send().await?;
        for (_, line) in response.headers.iter().filter(|(name, _)| name == "set-cookie") {
            let (name, value) = line
                .split(';')
                .next()
                .and_then(|pair| pair.split_once('='))
                .context("no cookie")?;
            self.0.insert(name.to_owned(), value.to_owned());
        }
        self.0.retain(|_, value| !value.is_empty());
        Ok(response)
    }
}
