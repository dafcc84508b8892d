//! Sends the request of an assertion to the HAProxy in the sandbox.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use anyhow::{Context as _, anyhow};
use bytes::Bytes;
use haptic_pipeline::validation_tests::request::{Exchange, Headers, PreparedRequest};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::{HeaderMap, Request, client::conn::http1};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpSocket,
    task::JoinSet,
};
use tokio_rustls::TlsConnector;

const MAX_BODY_BYTES: usize = 4 << 20;

/// Sends the request on a new connection. The result describes only the response.
pub(super) async fn send(request: &PreparedRequest) -> anyhow::Result<Exchange> {
    let PreparedRequest {
        source, destination, ..
    } = *request;
    let connect = async {
        let socket = socket_for(source)?;
        socket.bind(SocketAddr::new(source, 0))?;
        socket.connect(destination).await
    };
    let stream = connect
        .await
        .with_context(|| format!("connecting from {source} to {destination}"))?;
    let name = match request.sni.as_deref() {
        None => return send_on(stream, request).await,
        // An IP address is never sent as SNI.
        Some("") => ServerName::from(destination.ip()),
        Some(name) => ServerName::try_from(name.to_owned()).with_context(|| format!("using {name:?} as SNI"))?,
    };
    // Fixtures are self-signed, and the sandbox has no other server.
    let config = haptic_compare::unverified_tls_config();
    let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
    send_on(stream.context("the TLS handshake failed")?, request).await
}

async fn send_on(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    request: &PreparedRequest,
) -> anyhow::Result<Exchange> {
    let mut outgoing = Request::builder()
        .method(request.method.as_str())
        .uri(request.path.as_str());
    for (name, value) in &request.headers {
        outgoing = outgoing.header(name, value);
    }
    let outgoing = outgoing.body(Full::<Bytes>::from(request.body.clone()));
    let outgoing = outgoing.with_context(|| format!("using {:?} as the path", request.path))?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let mut driver = JoinSet::new();
    driver.spawn(connection);
    let (head, body) = sender
        .send_request(outgoing)
        .await
        .context("there was no response")?
        .into_parts();
    let body = Limited::new(body, MAX_BODY_BYTES).collect().await;
    let body = body
        .map_err(|error| anyhow!("reading the response body: {error}"))?
        .to_bytes();
    Ok(Exchange {
        status: head.status.as_u16(),
        headers: convert_headers(&head.headers),
        body: String::from_utf8_lossy(&body).into_owned(),
        backends: Vec::new(),
        received: Vec::new(),
        alerts: Vec::new(),
        check_errors: Vec::new(),
    })
}

pub(super) fn socket_for(address: IpAddr) -> io::Result<TcpSocket> {
    if address.is_ipv6() {
        TcpSocket::new_v6()
    } else {
        TcpSocket::new_v4()
    }
}

pub(super) fn convert_headers(map: &HeaderMap) -> Headers {
    let mut headers = Headers::new();
    for (name, value) in map {
        headers
            .entry(name.to_string())
            .or_default()
            .push(String::from_utf8_lossy(value.as_bytes()).into_owned());
    }
    headers
}
