//! Backend protocols, TLS passthrough and HTTP/3, with the real clients and servers of `haptic-traffic`.

mod alpn;

use std::{fs, net::SocketAddr, process::Stdio};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    Authority, HaproxyBuild, Haptic, Shop, Subject, eventually, ingress, on_haproxy, service,
    tls::{self, Sni},
};
use haptic_test_support::tools;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::{Child, Command},
};

/// A plaintext server, a TLS server for `tls.shop.svc`, and one for `mtls.example` that requires a client certificate.
struct Servers {
    plain: SocketAddr,
    tls: SocketAddr,
    mtls: SocketAddr,
    _processes: Vec<Child>,
    _directory: TempDir,
}

fn traffic() -> Command {
    let mut command = Command::new(tools::program("haptic-traffic", "traffic-tool"));
    command.kill_on_drop(true);
    command
}

/// Runs a client and returns its output.
async fn client(protocol: &str, address: SocketAddr, host: &str, options: &[&str]) -> Result<String> {
    let arguments = [protocol, "--address", &address.to_string(), "--host", host];
    let output = traffic()
        .args(arguments)
        .args(options)
        .output()
        .await
        .context("run `make cluster-tools`")?;
    ensure!(
        output.status.success(),
        "{protocol} to {host}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?)
}

fn secret(name: &str, data: &Value) -> String {
    let metadata = json!({ "name": name, "namespace": "shop" });
    json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data }).to_string()
}

/// Builds the Ingress for `NAME.test`, with annotations under `haptic.rs/`.
fn site(name: &str, service: &str, annotations: &[(&str, &str)]) -> String {
    let keys: Vec<_> = annotations.iter().map(|(key, _)| format!("haptic.rs/{key}")).collect();
    let annotations: Vec<_> = keys
        .iter()
        .zip(annotations)
        .map(|(key, (_, value))| (key.as_str(), *value))
        .collect();
    ingress(name, &format!("{name}.test"), "/", &annotations, service)
}

impl Servers {
    /// Also creates the Secrets `ca`, `other-ca` and `client`.
    async fn start(shop: &Shop) -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let ca = Authority::new("backends")?;
        fs::write(directory.path().join("ca"), ca.pem())?;
        for (file, name) in [("tls", "tls.shop.svc"), ("mtls", "mtls.example")] {
            let pair = ca.issue(&Subject::agent().named(name))?;
            fs::write(directory.path().join(file), pair.certificate + &pair.key)?;
        }
        let identity = ca.issue(&Subject::controller().named("haproxy"))?;
        let secrets = [
            secret("ca", &json!({ "ca.crt": ca.pem() })),
            secret("other-ca", &json!({ "ca.crt": Authority::new("other")?.pem() })),
            secret(
                "client",
                &json!({ "tls.crt": identity.certificate, "tls.key": identity.key }),
            ),
        ];
        shop.apply("secrets", &secrets)?;
        let ip = shop.address(70).parse()?;
        let [plain, tls, mtls] = [9000, 9001, 9002].map(|port| SocketAddr::new(ip, port));
        let mut processes = Vec::new();
        for (address, options) in [
            (plain, ""),
            (tls, "--cert tls --key tls"),
            (mtls, "--cert mtls --key mtls --client-ca ca"),
        ] {
            let mut command = traffic();
            command
                .args(["serve", "--listen", &address.to_string()])
                .args(options.split_whitespace());
            let mut child = command
                .current_dir(&directory)
                .stdout(Stdio::piped())
                .stderr(Stdio::null())
                .spawn()?;
            let output = BufReader::new(child.stdout.as_mut().context("no standard output")?);
            ensure!(output.lines().next_line().await?.as_deref() == Some("listening"));
            processes.push(child);
        }
        Ok(Self {
            plain,
            tls,
            mtls,
            _processes: processes,
            _directory: directory,
        })
    }
}

async fn backend_protocols(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let servers = Servers::start(&shop).await?;
    let mtls = [
        ("backend-ca-secret", "ca"),
        ("backend-server-name", "mtls.example"),
        ("backend-client-secret", "client"),
    ];
    let objects = [
        service("plain", servers.plain, None),
        service("h2c", servers.plain, Some("kubernetes.io/h2c")),
        service("ws", servers.plain, Some("kubernetes.io/ws")),
        service("tls", servers.tls, Some("HTTPS")),
        service("mtls", servers.mtls, Some("grpcs")),
        site("ws", "ws", &[]),
        site("h2c", "h2c", &[]),
        site("grpc", "plain", &[("backend-protocol", "grpc")]),
        site("overridden", "h2c", &[("backend-protocol", "http")]),
        site("https", "tls", &[]),
        site("verified", "tls", &[("backend-ca-secret", "ca"), ("check", "true")]),
        site("mtls", "mtls", &mtls),
        site("no-client", "mtls", &mtls[..2]),
        site("wrong-ca", "tls", &[("backend-ca-secret", "other-ca")]),
        site("wrong-name", "tls", &mtls[..2]),
        site("no-secret", "tls", &[("backend-ca-secret", "later")]),
        site("no-tls", "plain", &mtls[..1]),
    ];
    shop.apply("sites", &objects)?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let seen = async |name: &str| -> Result<Value> {
        let seen: Value = serde_json::from_str(&shop.curl(&format!("{name}.test"), "/").send().await?.body)?;
        Ok(json!([seen["proto"], seen["sni"], seen["client"]]))
    };
    for (name, expected) in [
        ("ws", ["HTTP/1.1", "", ""]),
        ("h2c", ["HTTP/2.0", "", ""]),
        ("overridden", ["HTTP/1.1", "", ""]),
        ("https", ["HTTP/1.1", "tls.shop.svc", ""]),
        ("verified", ["HTTP/1.1", "tls.shop.svc", ""]),
        ("mtls", ["HTTP/2.0", "mtls.example", "haproxy"]),
    ] {
        assert_eq!(seen(name).await.context(name)?, json!(expected), "{name}");
    }
    for name in ["no-client", "wrong-ca", "wrong-name", "no-secret", "no-tls"] {
        let status = shop.curl(&format!("{name}.test"), "/").send().await?.status;
        assert!([502, 503].contains(&status), "{name}: {status}");
    }
    haptic
        .wait_for_message(0, &["shop/no-secret", "Secret shop/later does not exist"])
        .await;
    haptic.wait_for_message(0, &["shop/no-tls", "has TLS settings"]).await;
    for (protocol, host) in [
        ("grpc", "h2c"),
        ("grpc", "grpc"),
        ("grpc", "mtls"),
        ("websocket", "ws"),
        ("websocket", "verified"),
    ] {
        client(protocol, shop.http(), &format!("{host}.test"), &[]).await?;
        client(protocol, shop.https(), &format!("{host}.test"), &["--tls"]).await?;
    }

    // Endpoints that are added at run time use the same protocol.
    let processes = haptic.processes()?;
    let moved = objects.join("\n---\n").replace(
        "\"endpoints\":[{",
        "\"endpoints\":[{\"targetRef\":{\"name\":\"moved\"},",
    );
    shop.apply("sites", &[moved])?;
    eventually("the new servers", async || {
        let state = haptic.worker("show servers state").ok()?;
        (state.contains("shop_mtls_mtls_80") && !state.contains("-9002 ")).then_some(())
    })
    .await;
    client("grpc", shop.http(), "mtls.test", &[]).await?;
    assert_eq!(shop.curl("wrong-ca.test", "/").send().await?.status, 503);
    assert_eq!(haptic.processes()?, processes);

    shop.configure(&json!({ "use_app_protocol": false }))?;
    eventually("HTTP/1.1", async || {
        (seen("h2c").await.ok()?[0] == "HTTP/1.1").then_some(())
    })
    .await;
    Ok(())
}

on_haproxy!(backend_protocols:
    #[ignore = "make test-proxy, long"]
    reaches_each_backend_protocol_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    reaches_each_backend_protocol_on_3_4 = "3.4",
);

async fn passthrough(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let servers = Servers::start(&shop).await?;
    let annotation = [("haptic.rs/tls-passthrough", "true")];
    let own = shop.issue("shop-tls", "shop.localhost")?;
    let objects = [
        service("tls", servers.tls, None),
        ingress("exact", "direct.test", "/", &annotation, "tls"),
        ingress("wildcard", "*.wild.test", "/", &annotation, "tls"),
        ingress("inside", "in.wild.test", "/", &[], "web"),
        ingress("newer", "shop.localhost", "/", &annotation, "tls"),
    ];
    shop.apply("sites", &objects)?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    haptic
        .wait_for_message(0, &["shop/exact", "tls-passthrough is not enabled"])
        .await;

    shop.configure(&json!({ "tls_passthrough": true, "proxy_protocol_sources": [shop.address(60)] }))?;
    for host in ["direct.test", "a.wild.test"] {
        let seen: Value = serde_json::from_str(&shop.curl_tls(host, "/").until(200).await.body)?;
        assert_eq!(seen["sni"], host);
    }
    client("grpc", shop.https(), "direct.test", &["--tls"]).await?;
    haptic
        .wait_for_message(0, &["\"frontend\":\"tls\"", "\"host\":\"direct.test\""])
        .await;
    assert_eq!(
        shop.curl("direct.test", "/").send().await?.header("location"),
        Some("https://direct.test/")
    );
    assert_eq!(
        shop.curl_tls("shop.localhost", "/")
            .header("Host: direct.test")
            .send()
            .await?
            .status,
        421
    );

    // Other hosts are still terminated, with the client's address, and a newer Ingress cannot divert them.
    haptic.wait_for_message(0, &["shop/newer", "tls-hosts.map"]).await;
    assert_eq!(
        tls::get(shop.https(), Sni::Name("shop.localhost"), "shop.localhost")
            .await?
            .1,
        own.der
    );
    assert_eq!(
        tls::get(shop.https(), Sni::Absent, "shop.localhost").await?.0.status,
        200
    );
    for (source, options) in [(shop.address(61), &[][..]), (shop.address(60), &["--haproxy-protocol"])] {
        let received = shop
            .curl_tls("in.wild.test", "/")
            .source(&source)
            .arguments(options)
            .reflect()
            .await?;
        assert_eq!(
            [received.header("x-real-ip"), received.header("x-forwarded-proto")],
            [Some(&*source), Some("https")]
        );
    }
    shop.configure(&json!({ "server_header": "reloaded" }))?;
    eventually("a response after a reload", async || {
        let response = shop
            .curl_tls("shop.localhost", "/")
            .send()
            .await
            .expect("a reload drops no connection");
        (response.header("server") == Some("reloaded")).then_some(())
    })
    .await;
    Ok(())
}

on_haproxy!(passthrough:
    #[ignore = "make test-proxy, long"]
    passes_tls_through_by_sni_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    passes_tls_through_by_sni_on_3_4 = "3.4",
);

async fn http3(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.configure(&json!({ "http3": { "enabled": true }, "public_https_port": 8443 }))?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let response = shop.curl_tls("shop.localhost", "/").send().await?;
    assert_eq!(response.header("alt-svc"), Some("h3=\":8443\"; ma=86400"));
    assert!(
        client("http3", shop.https(), "shop.localhost", &["--path", "/quic"])
            .await?
            .starts_with("200\nweb-")
    );
    haptic
        .wait_for_message(0, &["\"/quic\"", "HTTP/3.0", "\"scheme\":\"https\""])
        .await;

    // A load balancer sends no PROXY header over UDP.
    let reloads = haptic.processes()?.reloads;
    shop.configure(&json!({ "proxy_protocol_sources": ["127.0.0.0/8"] }))?;
    eventually("a reload", async || {
        (haptic.processes().ok()?.reloads > reloads).then_some(())
    })
    .await;
    eventually("HTTP/3 after the reload", async || {
        client("http3", shop.https(), "api.shop.localhost", &[])
            .await
            .ok()
            .filter(|text| text.starts_with("200\napi-"))
    })
    .await;
    Ok(())
}

on_haproxy!(http3:
    #[ignore = "make test-proxy, long"]
    serves_http3_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    serves_http3_on_3_4 = "3.4",
);
