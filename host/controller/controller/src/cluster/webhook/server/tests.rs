#![allow(clippy::unwrap_used, reason = "tests")]

use std::{fs, path::Path};

use axum::routing::get;
use haptic_admin::Health;
use haptic_pipeline::clock::WallClock;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::{
    TlsConnector,
    client::TlsStream,
    rustls::{ClientConfig, RootCertStore, pki_types::CertificateDer},
};

use super::*;

const NAME: &str = "haptic-webhook.haptic.svc";
const TIMEOUT: Duration = Duration::from_secs(30);

type Client = TlsStream<TcpStream>;

/// Writes a new self-signed certificate to the directory.
fn renew(directory: &Path) -> CertificateDer<'static> {
    let generated = rcgen::generate_simple_self_signed([NAME.to_owned()]).unwrap();
    fs::write(directory.join("tls.crt"), generated.cert.pem()).unwrap();
    fs::write(directory.join("tls.key"), generated.signing_key.serialize_pem()).unwrap();
    generated.cert.der().clone()
}

/// Connects like an API server that trusts only this certificate.
async fn connect(address: SocketAddr, trusted: &CertificateDer<'static>) -> std::io::Result<Client> {
    let mut roots = RootCertStore::empty();
    roots.add(trusted.clone()).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(haptic_x509::crypto_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let stream = TcpStream::connect(address).await?;
    TlsConnector::from(Arc::new(config))
        .connect(NAME.try_into().unwrap(), stream)
        .await
}

async fn connected(address: SocketAddr, trusted: &CertificateDer<'static>) -> Client {
    let trying = async {
        loop {
            match connect(address, trusted).await {
                Ok(client) => return client,
                Err(_) => tokio::task::yield_now().await,
            }
        }
    };
    timeout(TIMEOUT, trying).await.expect("a connection in time")
}

async fn send_request(client: &mut Client) -> String {
    client
        .write_all(b"GET /validate HTTP/1.1\r\nHost: x\r\n\r\n")
        .await
        .unwrap();
    let mut response = Vec::new();
    let reading = async {
        while !response.ends_with(b"reviewed") {
            let mut more = [0; 512];
            let count = client.read(&mut more).await.unwrap();
            assert_ne!(count, 0, "the connection was closed");
            response.extend_from_slice(&more[..count]);
        }
    };
    timeout(TIMEOUT, reading).await.expect("a response in time");
    String::from_utf8(response).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renewed_certificate_applies_to_new_connections_and_keeps_existing_ones() {
    let directory = tempfile::tempdir().unwrap();
    let health = Health::default();
    health.iteration(1).serving();
    let certificate = WebhookCertificate::new(directory.path().to_owned(), health.clone(), WallClock::fixed(0));
    let router = Router::new().route("/validate", get(async || "reviewed"));
    let server = Server::bind(([127, 0, 0, 1], 0).into(), certificate, router)
        .await
        .unwrap();
    let address = server.address();
    let shutdown = CancellationToken::new();
    let running = tokio::spawn(server.run(shutdown.clone()));

    // Without a certificate, connections are closed at once, so that an API server does not wait.
    let unknown = rcgen::generate_simple_self_signed([NAME.to_owned()])
        .unwrap()
        .cert
        .der()
        .clone();
    assert!(
        timeout(TIMEOUT, connect(address, &unknown))
            .await
            .expect("the connection is closed in time")
            .is_err()
    );
    assert!(!health.readyz().ok);

    let first = renew(directory.path());
    let mut existing = connected(address, &first).await;
    let ready = async {
        while !health.readyz().ok {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, ready).await.expect("the process becomes ready");
    assert!(send_request(&mut existing).await.starts_with("HTTP/1.1 200"));

    let second = renew(directory.path());
    let mut new = connected(address, &second).await;
    assert!(send_request(&mut new).await.starts_with("HTTP/1.1 200"));
    assert!(
        send_request(&mut existing).await.starts_with("HTTP/1.1 200"),
        "the existing connection still works"
    );
    assert!(
        connect(address, &first).await.is_err(),
        "the old certificate is no longer presented"
    );

    // Requests are still served shortly after shutdown starts, but no connection is kept for another one.
    assert!(!send_request(&mut existing).await.contains("connection: close"));
    shutdown.cancel();
    let mut late = connected(address, &second).await;
    for client in [&mut late, &mut existing] {
        let response = send_request(client).await;
        assert!(
            response.starts_with("HTTP/1.1 200") && response.contains("connection: close"),
            "{response}"
        );
    }
    timeout(TIMEOUT, running).await.expect("the server stops").unwrap();
    assert!(TcpStream::connect(address).await.is_err(), "the listener is closed");
    assert_eq!(
        new.read(&mut [0; 1]).await.unwrap_or(0),
        0,
        "idle connections are closed"
    );
}
