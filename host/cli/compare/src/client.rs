//! Sends requests to one controller. Each uses a new connection, which is closed after the response's headers.

use std::{collections::BTreeMap, io, net::SocketAddr, pin::pin, time::Duration};

use bytes::Bytes;
use http::{header, response::Parts};
use http_body_util::Empty;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpStream, lookup_host},
    sync::Mutex,
    time::{Interval, MissedTickBehavior, interval, timeout},
};

use crate::{
    Address, certificate,
    request::{ComparisonRequest, Protocol, Scheme},
    response::{Failure, Response},
    tls,
};

pub(crate) struct ControllerClient {
    sockets: BTreeMap<Scheme, SocketAddr>,
    pace: Mutex<Interval>,
    timeout: Duration,
}

#[derive(Debug, thiserror::Error)]
#[error("cannot connect to {host} on port {port} for {scheme}; correct the address, or add `,{scheme}=off` to it")]
pub struct ConnectError {
    host: String,
    port: u16,
    scheme: &'static str,
    source: io::Error,
}

const USER_AGENT: &str = concat!("haptic-compare/", env!("CARGO_PKG_VERSION"));
const CONNECT_ATTEMPTS: usize = 3;
const MAX_HEAD_BYTES: u32 = 256 << 10;
const MAX_HEADERS: usize = 1024;

// === impl ControllerClient ===

impl ControllerClient {
    /// Resolves the address once, and selects for each scheme the first IP address that accepts a connection.
    pub(crate) async fn open(
        address: &Address,
        schemes: &[Scheme],
        spacing: Duration,
        limit: Duration,
    ) -> Result<Self, ConnectError> {
        let mut sockets = BTreeMap::new();
        for (scheme, port) in schemes
            .iter()
            .filter_map(|scheme| Some((*scheme, address.port(*scheme)?)))
        {
            let found = first_reachable(&address.host, port, limit).await;
            let error = |source| ConnectError {
                host: address.host.clone(),
                port,
                scheme: scheme.name(),
                source,
            };
            sockets.insert(scheme, found.map_err(error)?);
        }
        let mut pace = interval(spacing);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Ok(Self {
            sockets,
            pace: Mutex::new(pace),
            timeout: limit,
        })
    }

    /// Sends a request when the rate limit allows. The outer error means that the controller is unreachable.
    pub(crate) async fn send(&self, request: &ComparisonRequest) -> Result<Result<Response, Failure>, ConnectError> {
        let stream = self.connect(request.scheme).await?;
        Ok(timeout(self.timeout, exchange(stream, request))
            .await
            .unwrap_or(Err(Failure::Timeout)))
    }

    async fn connect(&self, scheme: Scheme) -> Result<TcpStream, ConnectError> {
        let socket = self.sockets[&scheme];
        let mut attempts = 0;
        loop {
            // The lock is the queue of the requests that wait for their turn.
            self.pace.lock().await.tick().await;
            attempts += 1;
            match within(self.timeout, TcpStream::connect(socket)).await {
                Ok(stream) => return Ok(stream),
                Err(_) if attempts < CONNECT_ATTEMPTS => {}
                Err(source) => {
                    let host = socket.ip().to_string();
                    let port = socket.port();
                    return Err(ConnectError {
                        host,
                        port,
                        scheme: scheme.name(),
                        source,
                    });
                }
            }
        }
    }
}

async fn first_reachable(host: &str, port: u16, limit: Duration) -> io::Result<SocketAddr> {
    let mut result = Err(io::ErrorKind::NotFound.into());
    for socket in within(limit, lookup_host((host, port))).await? {
        result = within(limit, TcpStream::connect(socket)).await.map(|_| socket);
        if result.is_ok() {
            break;
        }
    }
    result
}

async fn within<T>(limit: Duration, operation: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(limit, operation).await?
}

async fn exchange(stream: TcpStream, request: &ComparisonRequest) -> Result<Response, Failure> {
    let _ = stream.set_nodelay(true);
    if request.scheme == Scheme::Http {
        let head = send_http1(stream, request).await.ok_or(Failure::Closed)?;
        return Ok(Response {
            head,
            protocol: Protocol::Http1,
            certificate: None,
        });
    }
    let name = ServerName::try_from(request.host.clone()).map_err(|_| Failure::Handshake)?;
    let stream = tls::connector(request.protocol)
        .connect(name, stream)
        .await
        .map_err(|_| Failure::Handshake)?;
    let session = stream.get_ref().1;
    let certificate = session.peer_certificates().and_then(<[_]>::first);
    let certificate = certificate.map(|der| certificate::describe(der, &request.host));
    let (protocol, head) = if session.alpn_protocol() == Some(tls::ALPN_HTTP2) {
        (Protocol::Http2, send_http2(stream, request).await)
    } else {
        (Protocol::Http1, send_http1(stream, request).await)
    };
    Ok(Response {
        head: head.ok_or(Failure::Closed)?,
        protocol,
        certificate,
    })
}

async fn send_http1(stream: impl AsyncRead + AsyncWrite + Unpin, request: &ComparisonRequest) -> Option<Parts> {
    let outgoing = outgoing(request).uri(&request.path).header(header::HOST, &request.host);
    let outgoing = outgoing.body(Empty::<Bytes>::new()).ok()?;
    let mut builder = http1::Builder::new();
    builder
        .title_case_headers(true)
        .max_buf_size(MAX_HEAD_BYTES as usize)
        .max_headers(MAX_HEADERS);
    let (mut sender, connection) = builder.handshake(TokioIo::new(stream)).await.ok()?;
    Some(
        drive(connection, sender.send_request(outgoing))
            .await
            .ok()?
            .into_parts()
            .0,
    )
}

async fn send_http2(stream: impl AsyncRead + AsyncWrite + Unpin, request: &ComparisonRequest) -> Option<Parts> {
    let outgoing = outgoing(request).uri(request.url()).body(()).ok()?;
    let mut builder = h2::client::Builder::new();
    builder.enable_push(false).max_header_list_size(MAX_HEAD_BYTES);
    let (mut sender, connection) = builder.handshake::<_, Bytes>(stream).await.ok()?;
    let (response, _body) = sender.send_request(outgoing, true).ok()?;
    Some(drive(connection, response).await.ok()?.into_parts().0)
}

fn outgoing(request: &ComparisonRequest) -> http::request::Builder {
    let builder = http::Request::builder().method(request.method.name());
    let builder = builder
        .header(header::USER_AGENT, USER_AGENT)
        .header(header::ACCEPT, "*/*");
    request
        .origin
        .iter()
        .fold(builder, |builder, origin| builder.header(header::ORIGIN, origin))
}

/// Polls a connection until its response is ready. A connection that has closed may still have delivered one.
async fn drive<T>(connection: impl Future, response: impl Future<Output = T>) -> T {
    let mut response = pin!(response);
    tokio::select! {
        result = &mut response => return result,
        _ = connection => {}
    }
    response.await
}
