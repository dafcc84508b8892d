//! Reaches identity providers with a private CA, with a credential and through a proxy, and checks them with `doctor`.

use std::{net::SocketAddr, process::Command, sync::Arc};

use anyhow::Result;
use haptic_e2e::{CommandOutput, Haptic, RunOptions, Shop, binary, builds, ingress};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::TlsAcceptor;

use super::jwt::{ISSUER, key_set, token};

/// Its ports 1 and 2 exist only behind the proxy.
const HOST: &str = "id.localhost";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn a_self_signed_provider_is_trusted_only_by_the_policies_that_name_it() -> Result<()> {
    let shop = Shop::open().await?;
    let (provider, ca) = serve_keys(2100).await?;
    let (expired, expired_ca) = serve_keys(2020).await?;
    let proxy = TcpListener::bind("127.0.0.1:0").await?;
    let environment = vec![("HAPTIC_REQUEST_PROXY", format!("http://{}", proxy.local_addr()?))];
    tokio::spawn(serve_proxy(proxy, [provider, expired]));
    let [url, other_name, expired_url] = [
        format!("https://{HOST}:1"),
        "https://other.localhost:1".to_owned(),
        format!("https://{HOST}:2"),
    ];
    shop.add_libraries(&["annotations", "gateway"])?;
    shop.configure(&json!({ "request_checks": { "allowed_urls": [url, other_name, expired_url] } }))?;

    let by_secret = ("haptic.rs/issuer-ca-secret", "provider");
    let credential = ("haptic.rs/issuer-token-secret", "provider");
    let fields = |name: &str, ca_field: &str| {
        let spec = json!({
            "targetRefs": [{ "group": "networking.k8s.io", "kind": "Ingress", "name": name }], "jwtIssuer": ISSUER,
            "jwtAudiences": ["shop"], "jwtAlgorithms": ["EdDSA"], "jwtJwksUrl": url, ca_field: "provider",
            "issuerTokenSecret": "provider",
        });
        [
            object("haptic.rs/v1alpha1", "RoutePolicy", name, "spec", spec),
            ingress(name, &format!("{name}.test"), "/", &[], "web"),
        ]
    };
    let objects = [
        object(
            "v1",
            "Secret",
            "provider",
            "stringData",
            json!({ "ca.crt": ca.clone() + &expired_ca, "token": "a-token\n" }),
        ),
        object("v1", "ConfigMap", "provider", "data", json!({ "ca.crt": ca })),
        route("secret", &url, &[by_secret, credential]),
        route(
            "config-map",
            &url,
            &[("haptic.rs/issuer-ca-config-map", "provider"), credential],
        ),
        route("untrusted", &format!("{url}/a"), &[credential]),
        route("anonymous", &format!("{url}/b"), &[by_secret]),
        route("misnamed", &other_name, &[by_secret, credential]),
        route("expired", &expired_url, &[by_secret, credential]),
        route("missing", &url, &[("haptic.rs/issuer-ca-config-map", "missing")]),
    ];
    shop.apply(
        "providers",
        &[
            &objects[..],
            &fields("one", "issuerCaSecret"),
            &fields("two", "issuerCaConfigMap"),
        ]
        .concat(),
    )?;
    let haproxy = &builds(&["3.4"])[0];
    let mut haptic = Haptic::start(
        &shop,
        haproxy,
        RunOptions {
            environment: environment.clone(),
            ..RunOptions::default()
        },
    )?;
    haptic.wait_until_served(&shop).await;
    let statuses = [
        ("secret config-map one two", 200),
        ("untrusted anonymous misnamed expired", 503),
        ("missing", 403),
    ];
    for (names, status) in statuses {
        for name in names.split(' ') {
            let authorization = format!("Authorization: Bearer {}", token(1, &json!({})));
            shop.curl(&format!("{name}.test"), "/")
                .header(&authorization)
                .until(status)
                .await;
        }
    }

    let manifests = ["common", "standalone"].map(|directory| shop.manifests().join(directory));
    for (paths, name, code, expected) in [
        (
            &manifests[..],
            "secret",
            0,
            "ok   provider: Ingress shop/secret: the keys verify tokens with EdDSA",
        ),
        (
            &[shop.state()],
            "anonymous",
            1,
            "FAIL provider: Ingress shop/anonymous: the request for the key set got HTTP 403",
        ),
        (&[shop.state()], "absent", 1, "no valid JWT or OIDC policy shop/absent"),
    ] {
        let mut command = Command::new(binary());
        command
            .args(["doctor", "--policy", &format!("shop/{name}"), "--haproxy"])
            .arg(&haproxy.path);
        command.arg("--providers").args(paths).envs(environment.clone());
        let output = tokio::task::block_in_place(|| CommandOutput::capture(&mut command))?;
        assert!(
            output.code == code && output.out.contains(expected),
            "{}{}",
            output.out,
            output.err
        );
    }
    Ok(())
}

fn object(version: &str, kind: &str, name: &str, field: &str, content: Value) -> String {
    let mut object = json!({ "apiVersion": version, "kind": kind, "metadata": { "name": name, "namespace": "shop" } });
    object[field] = content;
    object.to_string()
}

fn route(name: &str, url: &str, more: &[(&str, &str)]) -> String {
    let common = [
        ("haptic.rs/jwt-issuer", ISSUER),
        ("haptic.rs/jwt-audiences", "shop"),
        ("haptic.rs/jwt-algorithms", "EdDSA"),
        ("haptic.rs/jwt-jwks-url", url),
    ];
    ingress(name, &format!("{name}.test"), "/", &[&common, more].concat(), "web")
}

/// Serves keys to clients with a token. Returns the address, and a certificate as `openssl req -x509` makes it.
async fn serve_keys(expiry_year: i32) -> Result<(SocketAddr, String)> {
    let mut parameters = CertificateParams::new([HOST.to_owned()])?;
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters.not_after = date_time_ymd(expiry_year, 1, 1);
    let certificate = parameters.self_signed(&key)?;
    let config = ServerConfig::builder_with_provider(Arc::new(haptic_x509::crypto_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(
            vec![certificate.der().clone()],
            PrivateKeyDer::Pkcs8(key.serialize_der().into()),
        )?;
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let respond = async |acceptor: TlsAcceptor, stream| {
        let mut stream = BufReader::new(acceptor.accept(stream).await?);
        let status = if read_head(&mut stream).await?.contains("Bearer a-token\r\n") {
            200
        } else {
            403
        };
        let body = key_set(&[1]);
        let head = format!(
            "HTTP/1.1 {status} Done\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
            body.len()
        );
        stream.write_all((head + &body).as_bytes()).await?;
        anyhow::Ok(stream.shutdown().await?)
    };
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(respond(acceptor.clone(), stream));
        }
    });
    Ok((address, certificate.pem()))
}

/// Connects the ports 1 and 2 of any host to these servers.
async fn serve_proxy(listener: TcpListener, servers: [SocketAddr; 2]) -> Result<()> {
    loop {
        let mut client = BufReader::new(listener.accept().await?.0);
        tokio::spawn(async move {
            let is_second = read_head(&mut client).await?.contains(":2 HTTP/1.1");
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
            anyhow::Ok(
                copy_bidirectional(
                    &mut client,
                    &mut TcpStream::connect(servers[usize::from(is_second)]).await?,
                )
                .await?,
            )
        });
    }
}

async fn read_head(stream: &mut (impl AsyncBufRead + Unpin)) -> Result<String> {
    let mut head = String::new();
    while stream.read_line(&mut head).await? > "\r\n".len() {}
    Ok(head)
}
