//! The mock servers, which listen on the servers' own addresses in the sandbox. They speak HTTP/1.1, with or without TLS.

use std::{collections::BTreeSet, net::SocketAddr, sync::Arc};

use anyhow::Context as _;
use bytes::Bytes;
use haptic_api::BackendResponse;
use haptic_pipeline::validation_tests::request::ReceivedRequest;
use http_body_util::{BodyExt as _, Full};
use hyper::{Request, Response, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};
use tokio_rustls::TlsAcceptor;

use crate::request_test::client::{convert_headers, socket_for};

/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 0x16;
/// The maximum number of requests recorded for one assertion.
const MAX_RECEIVED: usize = 64;

/// The running servers. They stop on drop.
pub(super) struct Mocks {
    state: Arc<Mutex<MockState>>,
    _listeners: JoinSet<()>,
}

#[derive(Default)]
struct MockState {
    response: BackendResponse,
    received: Vec<ReceivedRequest>,
}

// === impl Mocks ===

impl Mocks {
    pub(super) fn start(servers: &BTreeSet<SocketAddr>) -> anyhow::Result<Self> {
        let state = Arc::default();
        let tls = acceptor()?;
        let mut listeners = JoinSet::new();
        for &address in servers {
            let listener = socket_for(address.ip()).and_then(|socket| {
                // HAProxy may listen on the same port of all addresses. The kernel prefers the specific address.
                socket.set_reuseport(true)?;
                socket.bind(address)?;
                socket.listen(128)
            });
            let listener = listener.with_context(|| format!("starting a mock server on {address}"))?;
            listeners.spawn(accept(listener, address, tls.clone(), Arc::clone(&state)));
        }
        Ok(Self {
            state,
            _listeners: listeners,
        })
    }

    /// Discards the recorded requests and sets the response to the next ones.
    pub(super) fn reset(&self, response: BackendResponse) {
        *self.state.lock() = MockState {
            response,
            received: Vec::new(),
        };
    }

    pub(super) fn received(&self) -> Vec<ReceivedRequest> {
        self.state.lock().received.clone()
    }
}

async fn accept(listener: TcpListener, server: SocketAddr, tls: TlsAcceptor, state: Arc<Mutex<MockState>>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        while connections.try_join_next().is_some() {}
        // A failed connection shows in HAProxy's response.
        connections.spawn(detect_tls(stream, server, tls.clone(), state.clone()));
    }
}

async fn detect_tls(
    stream: TcpStream,
    server: SocketAddr,
    tls: TlsAcceptor,
    state: Arc<Mutex<MockState>>,
) -> anyhow::Result<()> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    if first == [TLS_HANDSHAKE] {
        serve(tls.accept(stream).await?, server, state).await
    } else {
        serve(stream, server, state).await
    }
}

async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    server: SocketAddr,
    state: Arc<Mutex<MockState>>,
) -> anyhow::Result<()> {
    let service = service_fn(move |request| respond(request, server, state.clone()));
    Ok(http1::Builder::new()
        .serve_connection(TokioIo::new(stream), service)
        .await?)
}

async fn respond(
    request: Request<Incoming>,
    server: SocketAddr,
    state: Arc<Mutex<MockState>>,
) -> hyper::http::Result<Response<Full<Bytes>>> {
    let (head, mut body) = request.into_parts();
    while let Some(Ok(_)) = body.frame().await {}
    let mut state = state.lock();
    if state.received.len() < MAX_RECEIVED {
        let path = head.uri.path_and_query().map_or_default(ToString::to_string);
        let method = head.method.to_string();
        let headers = convert_headers(&head.headers);
        state.received.push(ReceivedRequest {
            server,
            method,
            path,
            headers,
        });
    }
    let BackendResponse { status, headers, body } = state.response.clone();
    let response = Response::builder().status(status.unwrap_or(200));
    headers
        .into_iter()
        .fold(response, |response, (name, value)| response.header(name, value))
        .body(Full::from(body))
}

/// Creates an acceptor with a new self-signed certificate.
fn acceptor() -> anyhow::Result<TlsAcceptor> {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let certificate = rcgen::CertificateParams::new(["mock.invalid".to_owned()])?.self_signed(&key)?;
    let config = ServerConfig::builder_with_provider(Arc::new(haptic_x509::crypto_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(
            vec![certificate.der().clone()],
            PrivateKeyDer::Pkcs8(key.serialize_der().into()),
        )?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}
