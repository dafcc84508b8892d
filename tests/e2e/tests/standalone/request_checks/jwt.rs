//! Bearer tokens through HAProxy, with keys from a Secret and from a provider that rotates them.

use std::{
    fs,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use anyhow::{Context as _, Result, ensure};
use aws_lc_rs::{
    hmac,
    signature::{Ed25519KeyPair, KeyPair as _},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use haptic_e2e::{
    Authority, Connection, Curl, HaproxyBuild, Haptic, RunOptions, Shop, Subject, eventually, ingress, is_long_run,
    on_haproxy,
};
use parking_lot::Mutex;
use rustls::{
    ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
    task::JoinSet,
};
use tokio_rustls::TlsAcceptor;

pub(super) const ISSUER: &str = "https://id.example";

/// The state of the provider and its clients. Keys are numbered, and the previous one stays published.
struct Rotation {
    key: u8,
    /// The successful requests with `key`.
    requests: usize,
    is_done: bool,
}

on_haproxy!(only_valid_tokens_pass:
    #[ignore = "make test-proxy"]
    only_valid_tokens_pass_on_3_4 = "3.4",
    #[ignore = "make test-proxy, long"]
    only_valid_tokens_pass_on_3_2 = "3.2",
);

async fn only_valid_tokens_pass(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    // With a name and TLS, the request host needs the resolver and the CAs inside its sandbox.
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("https://localhost:{}/keys", listener.local_addr()?.port());
    let authority = Authority::new("provider")?;
    let ca_file = tempfile::NamedTempFile::new()?;
    fs::write(&ca_file, authority.pem())?;
    let rotation = Arc::new(Mutex::new(Rotation {
        key: 1,
        requests: 0,
        is_done: false,
    }));
    tokio::spawn(serve_keys(listener, acceptor(&authority)?, rotation.clone()));
    shop.add_libraries(&["annotations"])?;
    shop.configure(&json!({ "threads": 2, "request_checks": { "allowed_urls": [url] } }))?;
    write_keys(&shop, 1)?;
    let routes = [
        route(
            "secret",
            &[
                ("haptic.rs/jwt-jwks-secret", "keys"),
                ("haptic.rs/jwt-algorithms", "EdDSA, HS256"),
            ],
        ),
        route("url", &[("haptic.rs/jwt-jwks-url", &url)]),
        route("unlisted", &[("haptic.rs/jwt-jwks-url", &format!("{url}-other"))]),
    ];
    shop.apply("tokens", &routes)?;
    let environment = vec![("SSL_CERT_FILE", ca_file.path().display().to_string())];
    let mut haptic = Haptic::start(
        &shop,
        &haproxy,
        RunOptions {
            environment,
            ..RunOptions::default()
        },
    )?;
    haptic.wait_until_served(&shop).await;

    let curl = |name: &str, token: &str| {
        shop.curl(&format!("{name}.localhost"), "/")
            .header(&format!("Authorization: Bearer {token}"))
    };
    let valid = token(1, &json!({}));
    curl("secret", &valid).until(200).await;
    let forged = ["X-User: root", "X_User: root", "X-Plan: gold", "Connection: x-user"];
    let received = forged
        .into_iter()
        .fold(curl("secret", &valid), Curl::header)
        .reflect()
        .await?;
    assert_eq!(received.header("x-user"), Some("ada"));
    assert!(
        ["root", "gold", ": x-user"]
            .iter()
            .all(|secret| !received.body.contains(secret)),
        "{}",
        received.body
    );

    let served = shop.served();
    let payload = valid.split('.').nth(1).context("the token has no payload")?;
    let with_algorithm = |name: &str| format!("{}.{payload}", encode(json!({ "alg": name, "kid": "1" }).to_string()));
    let public_key = hmac::Key::new(hmac::HMAC_SHA256, key_pair(1).public_key().as_ref());
    let hs256 = with_algorithm("HS256");
    for (case, token, status) in [
        ("expired", token(1, &json!({ "exp": now() - 60 })), 401),
        ("unsigned", format!("{}.", with_algorithm("none")), 401),
        ("another audience", token(1, &json!({ "aud": "blog" })), 401),
        (
            "another issuer",
            token(1, &json!({ "iss": "https://other.example" })),
            401,
        ),
        (
            "another kind of key",
            format!("{hs256}.{}", encode(hmac::sign(&public_key, hs256.as_bytes()))),
            401,
        ),
        ("another scope", token(1, &json!({ "scope": "write" })), 403),
    ] {
        let response = curl("secret", &token).send().await?;
        assert_eq!(response.status, status, "{case}");
        assert!(
            response
                .header("www-authenticate")
                .is_some_and(|challenge| challenge.contains("error=")),
            "{response:?}"
        );
    }
    // A browser sends no token with a preflight request, and must be able to read the 401.
    let from_page = shop.curl("secret.localhost", "/").header("Origin: https://app.example");
    let preflight = from_page
        .clone()
        .header("Access-Control-Request-Method: GET")
        .arguments(&["--request", "OPTIONS"]);
    for (request, status) in [(preflight, 204), (from_page, 401)] {
        let response = request.send().await?;
        assert_eq!(response.status, status);
        assert_eq!(
            response.header("access-control-allow-origin"),
            Some("https://app.example")
        );
    }
    assert_eq!(curl("unlisted", &valid).send().await?.status, 403);
    assert_eq!(shop.served(), served);
    assert!(haptic.status_text("objects").contains("request_checks.allowed_urls"));

    let mut clients = JoinSet::new();
    for _ in 0..8 {
        clients.spawn(send_tokens(Connection::open(shop.http()).await?, rotation.clone()));
    }
    for _ in 0..if is_long_run() { 20 } else { 3 } {
        eventually("requests with the newest key", async || {
            let stopped = clients.try_join_next();
            assert!(stopped.is_none(), "{stopped:?}");
            (rotation.lock().requests >= 300).then_some(())
        })
        .await;
        let mut rotation = rotation.lock();
        rotation.key += 1;
        rotation.requests = 0;
    }
    rotation.lock().is_done = true;
    clients.join_all().await.into_iter().collect::<Result<()>>()?;
    let newest = rotation.lock().key;
    curl("url", &token(newest, &json!({}))).until(200).await;
    assert_eq!(curl("url", &valid).send().await?.status, 401);

    write_keys(&shop, 2)?;
    curl("secret", &token(2, &json!({}))).until(200).await;
    assert_eq!(curl("secret", &valid).send().await?.status, 401);
    Ok(())
}

/// Sends tokens of the newest key. Every second one is new to the cache.
async fn send_tokens(mut connection: Connection, rotation: Arc<Mutex<Rotation>>) -> Result<()> {
    while !rotation.lock().is_done {
        let key = rotation.lock().key;
        let token = token(key, &json!({ "jti": fastrand::u64(..) }));
        for _ in 0..2 {
            let request = format!("GET / HTTP/1.1\r\nHost: url.localhost\r\nAuthorization: Bearer {token}\r\n\r\n");
            let response = connection.request(&request).await?;
            let mut rotation = rotation.lock();
            // A client that has stalled for two rotations has sent a token that is no longer valid.
            ensure!(
                response.status == 200 || rotation.key > key + 1,
                "key {key}: {response:?}"
            );
            rotation.requests += usize::from(rotation.key == key);
        }
    }
    Ok(())
}

fn acceptor(authority: &Authority) -> Result<TlsAcceptor> {
    let issued = authority.issue(&Subject::agent().named("localhost"))?;
    let chain = vec![CertificateDer::from_pem_slice(issued.certificate.as_bytes())?];
    let config = ServerConfig::builder_with_provider(Arc::new(haptic_x509::crypto_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::from_pem_slice(issued.key.as_bytes())?)?;
    Ok(Arc::new(config).into())
}

async fn serve_keys(listener: TcpListener, acceptor: TlsAcceptor, rotation: Arc<Mutex<Rotation>>) -> Result<()> {
    loop {
        let mut stream = BufReader::new(acceptor.accept(listener.accept().await?.0).await?);
        while stream.read_line(&mut String::new()).await? > "\r\n".len() {}
        let key = rotation.lock().key;
        let body = key_set(&[key - 1, key]);
        let head = format!(
            "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
            body.len()
        );
        stream.write_all((head + &body).as_bytes()).await?;
        stream.flush().await?;
    }
}

fn route(name: &str, keys: &[(&str, &str)]) -> String {
    let common = [
        ("haptic.rs/cors", "true"),
        ("haptic.rs/cors-origins", "https://app.example"),
        ("haptic.rs/jwt-issuer", ISSUER),
        ("haptic.rs/jwt-audiences", "shop"),
        ("haptic.rs/jwt-algorithms", "EdDSA"),
        ("haptic.rs/jwt-required-claims", "scope=read"),
        ("haptic.rs/jwt-claim-headers", "X-User: sub\nX-Plan: plan"),
    ];
    ingress(
        name,
        &format!("{name}.localhost"),
        "/",
        &[&common, keys].concat(),
        "web",
    )
}

fn write_keys(shop: &Shop, key: u8) -> Result<()> {
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "keys", "namespace": "shop" },
        "stringData": { "jwks.json": key_set(&[key]) },
    });
    shop.apply("keys", &[secret])
}

pub(super) fn key_set(keys: &[u8]) -> String {
    let jwk = |key: &u8| json!({ "kid": key.to_string(), "kty": "OKP", "crv": "Ed25519", "x": encode(key_pair(*key).public_key()) });
    json!({ "keys": keys.iter().map(jwk).collect::<Vec<_>>() }).to_string()
}

pub(super) fn token(key: u8, changes: &Value) -> String {
    let mut claims = json!({ "iss": ISSUER, "aud": ["shop"], "sub": "ada", "scope": "read", "exp": now() + 600 });
    for (name, value) in changes.as_object().into_iter().flatten() {
        claims[name] = value.clone();
    }
    let header = json!({ "alg": "EdDSA", "kid": key.to_string() });
    let message = format!("{}.{}", encode(header.to_string()), encode(claims.to_string()));
    format!("{message}.{}", encode(key_pair(key).sign(message.as_bytes())))
}

fn key_pair(key: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[key; 32]).expect("the seed has 32 bytes")
}

fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

pub(super) fn now() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs()
}
