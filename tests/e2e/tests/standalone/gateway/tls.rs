//! Certificates of listeners, mTLS, HTTP/3, and ports that mix termination with passthrough.

use std::{
    fs,
    net::{SocketAddr, UdpSocket},
    path::Path,
    process::Stdio,
};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Authority, Certificate, HaproxyBuild, Haptic, Shop, Subject, eventually, on_haproxy, service,
    tls::{self, Sni},
};
use haptic_test_support::tools;
use serde_json::{Value, json};
use tokio::{io::AsyncWriteExt as _, process::Command};

use super::{PORT, address, apply, backends, expect_condition, gateway, http_listener, object, open};

const MIXED: u16 = 9443;

pub(super) fn listener(name: &str, protocol: &str, port: u16, host: Option<&str>, secrets: &[&str]) -> Value {
    let mode = if secrets.is_empty() { "Passthrough" } else { "Terminate" };
    let secrets: Vec<_> = secrets.iter().map(|name| json!({ "name": name })).collect();
    json!({ "name": name, "protocol": protocol, "port": port, "hostname": host, "tls": { "mode": mode, "certificateRefs": secrets } })
}

pub(super) fn attached(kind: &str, name: &str, parent: &Value, backend: &str) -> Value {
    object(
        kind,
        name,
        json!({ "parentRefs": [parent], "rules": [{ "backendRefs": backends(backend) }] }),
    )
}

async fn expect_certificate(address: SocketAddr, host: &str, certificate: &Certificate, backend: &str) {
    eventually(&format!("{host} from {backend} with its certificate"), async || {
        let (response, served) = tls::get(address, Sni::Name(host), host).await.ok()?;
        (served == certificate.der && response.served_by()?.starts_with(backend)).then_some(())
    })
    .await;
}

async fn listeners_share_a_port(haproxy: HaproxyBuild) -> Result<()> {
    let mut listeners = http_listener();
    listeners.as_array_mut().expect("a list").extend([
        listener("any", "HTTPS", MIXED, None, &["first", "second"]),
        listener("named", "HTTPS", MIXED, Some("named.test"), &["named"]),
        listener("stream", "TLS", MIXED, Some("stream.test"), &["stream"]),
        listener("through", "TLS", MIXED, Some("shop.localhost"), &[]),
        listener("longest", "HTTPS", MIXED, Some("app.shop.test"), &["wide", "exact"]),
    ]);
    let shop = open(listeners).await?;
    // The default certificate names the host of another listener, and must not be served for it.
    let first = shop.issue("first", "named.test")?;
    let [second, named, stream] = ["second", "named", "stream"].map(|name| shop.issue(name, &format!("{name}.test")));
    shop.issue("wide", "*.shop.test")?;
    let exact = shop.issue("exact", "app.shop.test")?;
    let through = shop.issue("shop-tls", "shop.localhost")?;
    shop.apply("inner", &[service("inner", shop.https(), None)])?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let parent = |section| json!({ "name": "edge", "sectionName": section });
    let routes = [
        attached("HTTPRoute", "any", &parent("any"), "web-1"),
        attached("HTTPRoute", "named", &parent("named"), "web-2"),
        attached("TLSRoute", "stream", &parent("stream"), "new-1"),
        attached("TLSRoute", "through", &parent("through"), "inner"),
    ];
    apply(&shop, "routes", &routes).await?;
    let port = address(&shop, MIXED);
    expect_certificate(port, "unknown.test", &first, "web-1").await;
    expect_certificate(port, "second.test", &second?, "web-1").await;
    expect_certificate(port, "named.test", &named?, "web-2").await;
    expect_certificate(port, "stream.test", &stream?, "new-1").await;
    expect_certificate(port, "shop.localhost", &through, "web-").await;
    assert_eq!(
        tls::get(port, Sni::Name("app.shop.test"), "app.shop.test").await?.1,
        exact.der
    );
    for host in ["named.test", "stream.test", "shop.localhost"] {
        assert_eq!(
            tls::get(port, Sni::Name("unknown.test"), host).await?.0.status,
            421,
            "{host}"
        );
    }

    let processes = haptic.processes()?;
    let first = shop.issue("first", "named.test")?;
    let named = shop.issue("named", "named.test")?;
    expect_certificate(port, "unknown.test", &first, "web-1").await;
    expect_certificate(port, "named.test", &named, "web-2").await;
    assert_eq!(haptic.processes()?, processes, "certificate rotation needs no reload");

    let broken = Certificate::issue("named.test")?.with_key_from(&first);
    shop.write("common/generated/named.yaml", &broken.manifest("named"))?;
    expect_condition(
        &haptic,
        "gateways/shop/edge",
        "/listeners/2",
        "ResolvedRefs=False/InvalidCertificateRef",
    )
    .await;
    expect_certificate(port, "named.test", &named, "web-2").await;
    Ok(())
}

on_haproxy!(listeners_share_a_port:
    #[ignore = "make test-proxy, long"]
    shares_a_port_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    shares_a_port_on_3_4 = "3.4",
);

/// Two Gateways trust different CAs. A session of one must not open the other.
async fn sessions_do_not_bypass_mtls(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open(http_listener()).await?;
    shop.issue("server", "mtls.test")?;
    let directory = tempfile::tempdir()?;
    let mut objects = Vec::new();
    for (name, port) in [("one", PORT + 1), ("two", PORT + 2)] {
        let authority = Authority::new(name)?;
        let client = authority.issue(&Subject::controller())?;
        fs::write(directory.path().join(name), client.certificate + &client.key)?;
        let mut gateway = gateway(name, json!([listener("https", "HTTPS", port, None, &["server"])]));
        let references = json!([{ "group": "", "kind": "ConfigMap", "name": name }]);
        gateway["spec"]["tls"] =
            json!({ "frontend": { "default": { "validation": { "caCertificateRefs": references } } } });
        let metadata = json!({ "name": name, "namespace": "shop" });
        let bundle = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": { "ca.crt": authority.pem() } });
        objects.extend([
            gateway,
            bundle,
            attached("HTTPRoute", name, &json!({ "name": name }), "web-1"),
        ]);
    }
    shop.apply("mtls", &objects)?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    for version in ["-tls1_2", "-tls1_3"] {
        let send = async |port, arguments: &[&str]| {
            s_client(&shop, directory.path(), port, &[arguments, &[version]].concat()).await
        };
        assert!(!send(PORT + 1, &[]).await?.contains("200 OK"));
        assert!(!send(PORT + 2, &["-cert", "one"]).await?.contains("200 OK"));
        assert!(
            send(PORT + 1, &["-cert", "one", "-sess_out", "session"])
                .await?
                .contains("200 OK")
        );
        let resumed = send(PORT + 1, &["-sess_in", "session", "-sess_out", "session"]).await?;
        assert!(
            resumed.contains("Reused,") && resumed.contains("200 OK"),
            "{version}: {resumed}"
        );
        assert!(
            !send(PORT + 2, &["-sess_in", "session"]).await?.contains("200 OK"),
            "{version}"
        );
    }
    Ok(())
}

/// Sends one request with `openssl s_client`, and returns its output.
pub(super) async fn s_client(shop: &Shop, directory: &Path, port: u16, arguments: &[&str]) -> Result<String> {
    let mut command = Command::new("openssl");
    command.args([
        "s_client",
        "-ign_eof",
        "-servername",
        "mtls.test",
        "-connect",
        &address(shop, port).to_string(),
    ]);
    command
        .args(arguments)
        .current_dir(directory)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut child = command.spawn()?;
    let mut input = child.stdin.take().expect("standard input is piped");
    // The client may already have been rejected.
    let _ = input
        .write_all(b"GET / HTTP/1.1\r\nHost: mtls.test\r\nX-Reflect: 1\r\nConnection: close\r\n\r\n")
        .await;
    drop(input);
    Ok(String::from_utf8_lossy(&child.wait_with_output().await?.stdout).into_owned())
}

on_haproxy!(sessions_do_not_bypass_mtls:
    #[ignore = "make test-proxy, long"]
    isolates_sessions_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    isolates_sessions_on_3_4 = "3.4",
);

async fn listeners_serve_http3(haproxy: HaproxyBuild) -> Result<()> {
    const VALIDATED: u16 = PORT + 1;
    const TAKEN: u16 = PORT + 2;
    let shop = open(http_listener()).await?;
    let _other_program = UdpSocket::bind(address(&shop, TAKEN))?;
    shop.configure(&json!({ "gateway_ports": { "udp_in_use": [TAKEN] } }))?;
    // A load balancer sends no PROXY header over UDP.
    shop.configure(&json!({ "http3": { "enabled": true }, "proxy_protocol_sources": [shop.address(99)] }))?;
    shop.issue("server", "quic.test")?;
    let listeners = json!([
        listener("open", "HTTPS", MIXED, Some("quic.test"), &["server"]),
        listener("through", "TLS", MIXED, Some("through.test"), &[]),
        listener("validated", "HTTPS", VALIDATED, None, &["server"]),
        listener("taken", "HTTPS", TAKEN, None, &["server"]),
    ]);
    let mut gateway = gateway("quic", listeners);
    let references = json!([{ "group": "", "kind": "ConfigMap", "name": "ca" }]);
    let validation = json!({ "mode": "AllowInsecureFallback", "caCertificateRefs": references });
    gateway["spec"]["tls"] =
        json!({ "frontend": { "perPort": [{ "port": VALIDATED, "tls": { "validation": validation } }] } });
    let metadata = json!({ "name": "ca", "namespace": "shop" });
    let data = json!({ "ca.crt": Authority::new("clients")?.pem() });
    let bundle = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data });
    shop.apply(
        "quic",
        &[
            gateway,
            bundle,
            attached("HTTPRoute", "quic", &json!({ "name": "quic" }), "web-1"),
        ],
    )?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;

    for (port, advertised) in [
        (MIXED, Some("h3=\":9443\"; ma=86400")),
        (VALIDATED, None),
        (TAKEN, None),
    ] {
        let (response, _) = tls::get(address(&shop, port), Sni::Name("quic.test"), "quic.test").await?;
        assert_eq!((response.status, response.header("alt-svc")), (200, advertised));
    }
    UdpSocket::bind(address(&shop, VALIDATED)).context("a port that validates clients has no QUIC socket")?;
    let mut command = Command::new(tools::program("haptic-traffic", "traffic-tool"));
    command.args([
        "http3-relay",
        "--host",
        "quic.test",
        "--address",
        &address(&shop, MIXED).to_string(),
    ]);
    let mut child = command
        .args(["--source", &shop.address(99)])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let request = b"GET / HTTP/1.1\r\nHost: quic.test\r\nX-Reflect: 1\r\nSSL-Client-Verify: forged\r\n\r\n";
    child
        .stdin
        .take()
        .expect("standard input is piped")
        .write_all(request)
        .await?;
    let response = String::from_utf8(child.wait_with_output().await?.stdout)?;
    assert!(
        response.contains("x-forwarded-proto: https") && !response.contains("forged"),
        "{response}"
    );
    Ok(())
}

on_haproxy!(listeners_serve_http3:
    #[ignore = "make test-proxy, long"]
    serves_http3_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    serves_http3_on_3_4 = "3.4",
);
