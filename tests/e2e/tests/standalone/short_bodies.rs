//! An HTTP/2 client can end its stream before the announced length. The next request must not become the rest of
//! that body.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result};
use haptic_e2e::{HaproxyBuild, Haptic, Shop, ingress, on_haproxy};
use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    time::timeout,
};

const GATEWAY_PORT: u16 = 8090;
const BACKEND_PORT: u16 = 9100;
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
/// `:status: 200` in HPACK.
const STATUS_200: u8 = 0x88;

/// An HTTP/2 connection with one stream. A client library would not end a stream early.
struct Stream(TcpStream);

on_haproxy!(next_request_is_no_part_of_a_short_body:
    #[ignore = "make test-proxy, core"] next_request_is_no_part_of_a_short_body_on_3_2 = "3.2",
    #[ignore = "make test-proxy, long"] next_request_is_no_part_of_a_short_body_on_3_4 = "3.4",
);

async fn next_request_is_no_part_of_a_short_body(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open().await?;
    let backend = tokio::spawn(refuse_uploads(
        TcpListener::bind((shop.address(31), BACKEND_PORT)).await?,
    ));
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    let gateway = SocketAddr::new(shop.http().ip(), GATEWAY_PORT);
    let ingresses = ["plain", "repeatable", "metered"].map(|name| (name, shop.http()));
    for (name, address) in ingresses.into_iter().chain([("timed", gateway)]) {
        for method in ["POST", "GET"] {
            let host = format!("{name}.test");
            send_short_body(address, method, &host)
                .await
                .with_context(|| format!("{method} {host}"))?;
            let status = timeout(Duration::from_secs(10), first_status_byte(address, &host)).await;
            assert!(
                matches!(status, Ok(Ok(STATUS_200))),
                "after {method} {host}: {status:?}"
            );
        }
    }
    backend.abort();
    Ok(())
}

async fn open() -> Result<Shop> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations", "gateway"])?;
    shop.add_gateway(GATEWAY_PORT)?;
    // Each thread has its own idle connections.
    shop.configure(&json!({ "threads": 1 }))?;

    let metadata = json!({ "name": "early", "namespace": "shop", "labels": { "kubernetes.io/service-name": "early" } });
    let ports = json!([{ "name": "http", "port": 80 }]);
    let service = json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": { "ports": ports } });
    let endpoints = json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4",
        "ports": [{ "name": "http", "port": BACKEND_PORT }], "endpoints": [{ "addresses": [shop.address(31)] }],
    });
    let rule = json!({ "backendRefs": [{ "name": "early", "port": 80 }], "timeouts": { "request": "1h" } });
    let timed = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": metadata,
        "spec": { "parentRefs": [{ "name": "edge" }], "hostnames": ["timed.test"], "rules": [rule] },
    });
    let mut objects = [service, endpoints, timed].map(|object| object.to_string()).to_vec();
    objects.extend([
        ingress("plain", "plain.test", "/", &[], "early"),
        ingress(
            "repeatable",
            "repeatable.test",
            "/",
            &[("haptic.rs/repeatable-requests", "true")],
            "early",
        ),
        ingress(
            "metered",
            "metered.test",
            "/",
            &[("haptic.rs/bandwidth-limit", "1g")],
            "early",
        ),
    ]);
    shop.apply("early", &objects)?;
    Ok(shop)
}

/// Responds to each request at once. As nginx does, it then discards the body and keeps the connection.
async fn refuse_uploads(listener: TcpListener) -> Result<()> {
    loop {
        let mut connection = BufReader::new(listener.accept().await?.0);
        tokio::spawn(async move {
            let mut length = 0;
            let mut line = String::new();
            while connection.read_line(&mut line).await? > 0 {
                if let Some(value) = line.strip_prefix("content-length: ") {
                    length = value.trim().parse()?;
                } else if line == "\r\n" {
                    let status = if length > 0 { "401 Unauthorized" } else { "200 OK" };
                    connection
                        .write_all(format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n").as_bytes())
                        .await?;
                    tokio::io::copy(&mut (&mut connection).take(length), &mut tokio::io::sink()).await?;
                    length = 0;
                }
                line.clear();
            }
            anyhow::Ok(())
        });
    }
}

async fn send_short_body(address: SocketAddr, method: &str, host: &str) -> Result<()> {
    let mut stream = Stream::open(address, method, host, &[("content-length", "4000000")], 0).await?;
    stream.write(DATA, 0, 1, b"start").await?;
    timeout(Duration::from_secs(10), stream.read_until(&[HEADERS])).await??;
    stream.write(DATA, END_STREAM, 1, &[]).await?;
    // The response to the second ping shows that HAProxy has processed the end of the stream.
    for _ in 0..2 {
        stream.write(PING, 0, 0, &[0; 8]).await?;
        stream.read_until(&[PING]).await?;
    }
    Ok(())
}

async fn first_status_byte(address: SocketAddr, host: &str) -> Result<u8> {
    let mut stream = Stream::open(address, "GET", host, &[], END_STREAM).await?;
    let block = stream.read_until(&[HEADERS, RST_STREAM]).await?;
    // An update of the table's size may precede the status.
    block
        .into_iter()
        .find(|byte| *byte != 0x20)
        .context("the response is empty")
}

impl Stream {
    async fn open(address: SocketAddr, method: &str, host: &str, headers: &[(&str, &str)], flags: u8) -> Result<Self> {
        let mut stream = Self(TcpStream::connect(address).await?);
        stream.0.set_nodelay(true)?;
        stream.0.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await?;
        stream.write(SETTINGS, 0, 0, &[]).await?;
        let mut block = Vec::new();
        let start = [
            (":method", method),
            (":scheme", "http"),
            (":authority", host),
            (":path", "/"),
        ];
        for (name, value) in start.iter().chain(headers) {
            block.push(0);
            for text in [name, value] {
                block.push(u8::try_from(text.len())?);
                block.extend(text.as_bytes());
            }
        }
        stream.write(HEADERS, END_HEADERS | flags, 1, &block).await?;
        Ok(stream)
    }

    async fn write(&mut self, kind: u8, flags: u8, id: u32, payload: &[u8]) -> Result<()> {
        let length = u32::try_from(payload.len())?.to_be_bytes();
        Ok(self
            .0
            .write_all(&[&length[1..], &[kind, flags], &id.to_be_bytes(), payload].concat())
            .await?)
    }

    /// Returns the payload of the next frame that has one of these types.
    async fn read_until(&mut self, kinds: &[u8]) -> Result<Vec<u8>> {
        loop {
            let mut head = [0; 9];
            self.0.read_exact(&mut head).await?;
            let mut payload = vec![0; usize::from_be_bytes([0, 0, 0, 0, 0, head[0], head[1], head[2]])];
            self.0.read_exact(&mut payload).await?;
            if kinds.contains(&head[3]) {
                return Ok(payload);
            }
        }
    }
}
