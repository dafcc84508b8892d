//! An upload gets its error page, and reaches the pod once, if the pod resets the connection before the body has ended.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use anyhow::{Context as _, Result};
use haptic_e2e::{HaproxyBuild, Haptic, Shop, ingress, on_haproxy};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    time::timeout,
};

const BACKEND_PORT: u16 = 9100;
/// The reset races with the request for the page.
const TRIES: usize = 20;
const BODY_BYTES: usize = 900_000;
/// Each route's name, and the option that decides about its hop.
const ROUTES: [(&str, (&str, &str)); 3] = [
    ("plain", ("haptic.rs/timeout-server", "1m")),
    ("limited", ("haptic.rs/max-body-size", "10m")),
    ("metered", ("haptic.rs/bandwidth-limit", "1g")),
];

on_haproxy!(refused_upload_gets_its_error_page:
    #[ignore = "make test-proxy"] refused_upload_gets_its_error_page_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] refused_upload_gets_its_error_page_on_3_4 = "3.4",
);

async fn refused_upload_gets_its_error_page(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open().await?;
    let uploads = Arc::new(AtomicUsize::new(0));
    let backend = tokio::spawn(serve(
        TcpListener::bind((shop.address(31), BACKEND_PORT)).await?,
        uploads.clone(),
    ));
    let _haptic = Haptic::serve(&shop, &haproxy).await?;

    for (name, _) in ROUTES {
        for path in ["/refuse", "/die"] {
            for _ in 0..TRIES {
                let head = upload(shop.http(), name, path)
                    .await
                    .with_context(|| format!("{name} {path}"))?;
                assert!(head.starts_with("HTTP/1.1 418"), "{name} {path}: {head}");
            }
            assert_eq!(uploads.swap(0, Ordering::Relaxed), TRIES, "{name} {path}");
        }
    }
    backend.abort();
    Ok(())
}

async fn open() -> Result<Shop> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;

    let metadata = json!({ "name": "early", "namespace": "shop", "labels": { "kubernetes.io/service-name": "early" } });
    let ports = json!([{ "name": "http", "port": 80 }]);
    let service = json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": { "ports": ports } });
    let endpoints = json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4",
        "ports": [{ "name": "http", "port": BACKEND_PORT }], "endpoints": [{ "addresses": [shop.address(31)] }],
    });
    let mut objects = vec![service.to_string(), endpoints.to_string()];
    for (name, option) in ROUTES {
        let annotations = [
            ("haptic.rs/fallback-service", "early"),
            ("haptic.rs/error-statuses", "413, 502"),
            option,
        ];
        objects.push(ingress(name, &format!("{name}.test"), "/", &annotations, "early"));
    }
    shop.apply("early", &objects)?;
    Ok(shop)
}

/// Serves the error page to a GET. Closes the connection of an upload with its body unread, which resets it.
async fn serve(listener: TcpListener, uploads: Arc<AtomicUsize>) -> Result<()> {
    loop {
        let (mut connection, _) = listener.accept().await?;
        let Ok(head) = read_head(&mut connection).await else {
            continue;
        };
        let is_upload = head.starts_with("POST ");
        uploads.fetch_add(usize::from(is_upload), Ordering::Relaxed);
        if !head.starts_with("POST /die ") {
            let status = if is_upload { 413 } else { 418 };
            let response = format!("HTTP/1.1 {status} Error\r\nconnection: close\r\ncontent-length: 2\r\n\r\nno");
            connection.write_all(response.as_bytes()).await?;
        }
    }
}

/// Sends a chunked body that does not end, and returns the head of the response.
async fn upload(address: SocketAddr, name: &str, path: &str) -> Result<String> {
    let mut connection = TcpStream::connect(address).await?;
    let (mut reader, mut writer) = connection.split();
    let body = "x".repeat(BODY_BYTES);
    let request = format!(
        "POST {path} HTTP/1.1\r\nHost: {name}.test\r\nTransfer-Encoding: chunked\r\n\r\n{BODY_BYTES:x}\r\n{body}"
    );
    let exchange = async { tokio::join!(writer.write_all(request.as_bytes()), read_head(&mut reader)) };
    // HAProxy may stop reading once it has responded.
    let (_, head) = timeout(Duration::from_secs(10), exchange).await?;
    head
}

async fn read_head(reader: &mut (impl tokio::io::AsyncRead + Unpin)) -> Result<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(reader.read_u8().await.context("read the head")?.into());
    }
    Ok(head)
}
