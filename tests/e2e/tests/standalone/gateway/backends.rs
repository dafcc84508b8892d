//! ExternalName Services, the protocols and TLS settings of backends, and the condition `BackendsAvailable`.

use std::{net::SocketAddr, sync::Arc};

use anyhow::Result;
use haptic_e2e::{Authority, Haptic, Shop, Subject, builds, eventually, ingress, service};
use rustls::{
    ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};
use serde_json::{Value, json};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    task::JoinSet,
};
use tokio_rustls::TlsAcceptor;

use super::{PORT, apply, backends, curl, expect_condition, http_listener, object, open, route};

const TLS_PORT: u16 = 9443;
const CERTIFIED: &str = "backend.test";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn backends_follow_their_services_and_policies_and_report_their_problems() -> Result<()> {
    let shop = open(http_listener()).await?;
    shop.add_libraries(&["annotations"])?;
    shop.configure(&json!({ "external_names": { "denied_networks": [shop.address(32)], "allowed_networks": ["127.0.0.0/8", "::1"] } }))?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    external_names(&shop, &haptic).await?;
    websockets(&shop).await?;
    tls(&shop, &haptic).await?;
    availability(&shop, &haptic).await
}

async fn external_names(shop: &Shop, haptic: &Haptic) -> Result<()> {
    let mut objects = Vec::new();
    for (name, host, port) in [
        ("outside", shop.address(31), 9003),
        ("denied", shop.address(32), 9003),
        ("circular", shop.address(1), PORT),
        ("foreign", "web.bank.svc.cluster.local".to_owned(), 80),
    ] {
        let metadata = json!({ "name": name, "namespace": "shop" });
        let spec = json!({ "type": "ExternalName", "externalName": host });
        objects.push(json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec }));
        objects.push(route(
            name,
            json!([{ "backendRefs": [{ "name": name, "port": port }] }]),
        ));
    }
    apply(shop, "external", &objects).await?;
    assert_eq!(curl(shop, "outside.test", "/").send().await?.served_by(), Some("new-1"));
    for host in ["denied.test", "circular.test", "foreign.test"] {
        assert_eq!(curl(shop, host, "/").send().await?.status, 503, "{host}");
    }
    expect_unavailable(haptic, "foreign", "ExternalNameNotAllowed").await;
    Ok(())
}

/// The backend speaks only HTTP/1.1, so it responds only to the requests that do not use h2c.
async fn websockets(shop: &Shop) -> Result<()> {
    let h2c = service("h2c", endpoint(shop, 31, 9003)?, Some("kubernetes.io/h2c"));
    shop.apply("h2c-service", &[h2c, ingress("h2c", "h2c.test", "/", &[], "h2c")])?;
    apply(shop, "websockets", &[route_to("h2c")]).await?;
    for request in [curl(shop, "h2c.test", "/"), shop.curl("h2c.test", "/")] {
        let request = request.header("Connection: upgrade").header("Upgrade: websocket");
        let request = request
            .header("Sec-WebSocket-Version: 13")
            .header("Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==");
        assert_eq!(request.send().await?.served_by(), Some("new-1"));
    }
    Ok(())
}

async fn tls(shop: &Shop, haptic: &Haptic) -> Result<()> {
    let authority = Authority::new("backends")?;
    let secure = endpoint(shop, 31, TLS_PORT)?;
    let _server = terminate_tls(&authority, secure, endpoint(shop, 31, 9003)?).await?;
    let own = json!([{ "group": "", "kind": "ConfigMap", "name": "ca" }]);
    let names = |hostname: &str, names: Value| json!({ "hostname": hostname, "caCertificateRefs": own, "subjectAltNames": names });
    let dns = |name: &str| json!({ "type": "Hostname", "hostname": name });
    let uri = json!({ "type": "URI", "uri": "spiffe://backend.test/web" });
    let cases = [
        (
            "listed",
            names(CERTIFIED, json!([uri, dns(CERTIFIED)])),
            200,
            "True/Accepted",
        ),
        (
            "other",
            names("other.test", json!([dns(CERTIFIED)])),
            200,
            "True/Accepted",
        ),
        (
            "unlisted",
            names(CERTIFIED, json!([dns("other.test")])),
            503,
            "True/Accepted",
        ),
        ("uri", names(CERTIFIED, json!([uri])), 503, "False/Invalid"),
        (
            "system",
            json!({ "hostname": CERTIFIED, "wellKnownCACertificates": "System" }),
            503,
            "True/Accepted",
        ),
        (
            "unknown",
            json!({ "hostname": CERTIFIED, "wellKnownCACertificates": "a.test/b" }),
            503,
            "False/Invalid",
        ),
    ];
    let metadata = json!({ "name": "ca", "namespace": "shop" });
    let mut objects = vec![
        json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": { "ca.crt": authority.pem() } }),
        route_policy(
            "listed",
            json!({ "backendProtocol": "http", "backendCaSecret": "missing", "requestHeader": "note" }),
        ),
    ];
    for (name, validation, ..) in &cases {
        shop.apply(&format!("{name}-service"), &[service(name, secure, None)])?;
        let spec =
            json!({ "targetRefs": [{ "group": "", "kind": "Service", "name": name }], "validation": validation });
        objects.extend([object("BackendTLSPolicy", name, spec), route_to(name)]);
    }
    apply(shop, "tls", &objects).await?;
    for (name, _, status, accepted) in cases {
        let response = curl(shop, &format!("{name}.test"), "/").send().await?;
        assert_eq!(response.status, status, "{name}");
        let policy = format!("backendtlspolicies/shop/{name}");
        expect_condition(haptic, &policy, "/ancestors/0", &format!("Accepted={accepted}")).await;
    }
    assert!(
        curl(shop, "listed.test", "/")
            .reflect()
            .await?
            .body
            .contains("x-haptic-note: note")
    );
    expect_unavailable(haptic, "uri", "InvalidBackendTLSPolicy").await;

    let processes = haptic.processes()?;
    shop.apply(
        "system-service",
        &[service("system", endpoint(shop, 32, TLS_PORT)?, None)],
    )?;
    apply(shop, "moved", &[]).await?;
    assert!(
        haptic
            .worker("show servers state shop__system_80")?
            .contains(&shop.address(32))
    );
    assert_eq!(haptic.processes()?, processes);
    Ok(())
}

async fn availability(shop: &Shop, haptic: &Haptic) -> Result<()> {
    let healthy = service("changing", endpoint(shop, 31, 9003)?, None);
    let policy = route_policy(
        "secret",
        json!({ "backendProtocol": "https", "backendCaSecret": "missing" }),
    );
    let secret = route("secret", json!([{ "backendRefs": backends("web-2") }]));
    shop.apply("availability", &[route_to("changing"), secret, policy])?;
    for (from, to, reason) in [
        (
            r#""addresses""#,
            r#""conditions":{"ready":false},"addresses""#,
            "NoReadyEndpoints",
        ),
        (r#""port":9003"#, r#""port":99999"#, "RenderFailed"),
    ] {
        shop.apply("changing-service", &[healthy.replace(from, to)])?;
        expect_unavailable(haptic, "changing", reason).await;
    }
    expect_unavailable(haptic, "secret", "SecretNotFound").await;
    shop.apply("changing-service", &[healthy])?;
    eventually("a status without the condition", async || {
        let status = haptic.status("statuses/httproutes/shop/changing").ok()?;
        (!status.to_string().contains("BackendsAvailable")).then_some(())
    })
    .await;
    curl(shop, "changing.test", "/").until(200).await;
    Ok(())
}

/// Waits for the condition in the entry that also has the route's own conditions.
async fn expect_unavailable(haptic: &Haptic, route: &str, reason: &str) {
    for expected in [&format!("BackendsAvailable=False/{reason}"), "Accepted=True/Accepted"] {
        expect_condition(haptic, &format!("httproutes/shop/{route}"), "/parents/0", expected).await;
    }
}

fn route_to(name: &str) -> Value {
    route(name, json!([{ "backendRefs": backends(name) }]))
}

fn route_policy(route: &str, mut spec: Value) -> Value {
    spec["targetRefs"] = json!([{ "group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": route }]);
    let mut policy = object("RoutePolicy", route, spec);
    policy["apiVersion"] = "haptic.rs/v1alpha1".into();
    policy
}

fn endpoint(shop: &Shop, last: u8, port: u16) -> Result<SocketAddr> {
    Ok(SocketAddr::new(shop.address(last).parse()?, port))
}

/// Serves `upstream` over TLS as [`CERTIFIED`], until the result is dropped.
async fn terminate_tls(authority: &Authority, address: SocketAddr, upstream: SocketAddr) -> Result<JoinSet<()>> {
    let issued = authority.issue(&Subject::agent().named(CERTIFIED))?;
    let chain = vec![CertificateDer::from_pem_slice(issued.certificate.as_bytes())?];
    let config = ServerConfig::builder_with_provider(Arc::new(haptic_x509::crypto_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::from_pem_slice(issued.key.as_bytes())?)?;
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind(address).await?;
    let mut server = JoinSet::new();
    server.spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((stream, _)) = listener.accept().await {
            let handshake = acceptor.accept(stream);
            connections.spawn(async move {
                copy_bidirectional(&mut handshake.await?, &mut TcpStream::connect(upstream).await?).await
            });
        }
    });
    Ok(server)
}
