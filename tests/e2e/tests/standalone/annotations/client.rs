//! Sends the requests of a case. HTTP/1.1 and HTTP/2 are written by hand, which is much cheaper than starting curl.

use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, SocketAddr},
    process::Stdio,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use haptic_e2e::tls;
use haptic_test_support::tools;
use parking_lot::Mutex;
use rustls::{ClientConfig, HandshakeKind, client::Resumption, pki_types::ServerName};
use serde::Deserialize;
use serde_json::{Map, Value};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader},
    net::TcpSocket,
    process::Command,
    time::timeout,
};
use tokio_rustls::TlsConnector;

use super::{
    case::{OneOrMore, text},
    expect::Expectation,
    http2,
    matrix::{Bodies, LARGE_BODY_BYTES, Variant, Version},
    message::Message,
    mock::{ID_HEADER, Role, Seen},
    resumption::LatestTicket,
    stage::Stage,
};

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "independent options of the file format")]
pub(super) struct Request {
    pub(super) scheme: Option<Schemes>,
    pub(super) method: Option<String>,
    pub(super) path: Option<OneOrMore>,
    pub(super) host: Option<String>,
    sni: Option<String>,
    port: Option<u16>,
    pub(super) headers: Map<String, Value>,
    header_copies: Option<usize>,
    /// Replaces the request line and the `Host` header.
    pub(super) head: Vec<String>,
    pub(super) proxy_protocol: Option<ProxyHeader>,
    user: Option<String>,
    body: Option<Body>,
    chunked: bool,
    trailers: BTreeMap<String, String>,
    pub(super) http2: Option<bool>,
    source: Option<u8>,
    certificate: Option<String>,
    resume: bool,
    cookies: bool,
    pub(super) repeat: Option<usize>,
    pub(super) concurrency: Option<usize>,
    pub(super) wait: bool,
    pub(super) differs: Option<String>,
    /// The Ingress that `haptic migrate` must report the difference for.
    pub(super) concerns: Option<String>,
    /// The ID under which `haptic migrate` must list the difference for all Ingresses.
    pub(super) general: Option<String>,
    pub(super) expect: Option<Expectation>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Schemes {
    Http,
    Https,
    Both,
}

/// The client's address and the destination port in a PROXY protocol header.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ProxyHeader {
    client: Ipv4Addr,
    port: u16,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Body {
    Size(usize),
    Text(String),
}

/// A request with one protocol and one path.
#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) request: &'a Request,
    pub(super) variant: Variant,
    pub(super) host: &'a str,
    pub(super) path: &'a str,
    pub(super) namespace: &'a str,
}

/// The listeners of haptic or nginx.
#[derive(Clone, Copy)]
pub(super) struct Proxy {
    pub(super) http: SocketAddr,
    pub(super) https: SocketAddr,
}

/// The result of one request.
pub(super) struct Exchange {
    /// 0 if no complete response arrived. The response's start line is then the error.
    pub(super) status: u16,
    pub(super) response: Message,
    pub(super) elapsed: Duration,
    id: String,
    log_position: usize,
    namespace: String,
}

/// The state that a case's client keeps between requests.
#[derive(Default)]
pub(super) struct Client {
    /// The latest value of each cookie.
    cookies: BTreeMap<String, String>,
    /// The configuration of the latest full handshake, with its session ticket.
    tls: Mutex<Option<Arc<ClientConfig>>>,
}

const TIMEOUT: Duration = Duration::from_secs(20);
const CHUNK_BYTES: usize = 8000;
/// The last octet of the client's address, unless a request has `source`.
const DEFAULT_SOURCE: u8 = 100;

/// Returns the last common name in a DER certificate. It is the subject's, which follows the issuer's.
fn common_name(certificate: &[u8]) -> Option<String> {
    const IDENTIFIER: [u8; 5] = [6, 3, 0x55, 4, 3];
    let start = certificate
        .windows(IDENTIFIER.len())
        .rposition(|bytes| bytes == IDENTIFIER)?;
    let [_tag, length, rest @ ..] = &certificate[start + IDENTIFIER.len()..] else {
        return None;
    };
    Some(String::from_utf8_lossy(rest.get(..usize::from(*length))?).into_owned())
}

// === impl Request ===

impl Request {
    /// Returns whether the expectation holds only for plain HTTP, because it names a scheme or an effect of TLS.
    pub(super) fn depends_on_scheme(&self) -> bool {
        self.controls_tls() || self.expects(&["http:", "https", "\"http\"", "secure", "strict-transport"])
    }

    /// Returns whether a trace can describe the request, and the mocks respond as usual.
    pub(super) fn is_traceable(&self) -> bool {
        let has_plain_connection = !self.controls_tls() && self.port.is_none() && self.proxy_protocol.is_none();
        let is_special = |name: &String| name.contains("Mock-") || name.eq_ignore_ascii_case("host");
        let has_plain_message = self.head.is_empty() && self.body.is_none() && !self.headers.keys().any(is_special);
        has_plain_connection && has_plain_message && !self.needs_previous()
    }

    pub(super) fn controls_tls(&self) -> bool {
        self.sni.is_some() || self.certificate.is_some() || self.resume
    }

    pub(super) fn has_body_over(&self, bytes: usize) -> bool {
        matches!(self.body, Some(Body::Size(size)) if size > bytes)
    }

    pub(super) fn needs_previous(&self) -> bool {
        self.cookies || self.resume || self.expects(&["\"previous\""])
    }

    /// Returns whether the request checks an edit, and its expectation holds with any body.
    pub(super) fn can_be_large(&self) -> bool {
        let controls_mock = |name: &String| name.starts_with("Mock-") && name != "Mock-Header";
        self.body.is_none()
            && self.method.is_none()
            && !self.headers.keys().any(controls_mock)
            && self.expect.as_ref().is_some_and(Expectation::checks_an_edit)
            && !self.expects(&["\"body\"", "\"mirror\"", "content-length", "content-encoding"])
    }

    pub(super) fn expects(&self, words: &[&str]) -> bool {
        self.expect
            .as_ref()
            .is_some_and(|expect| words.iter().any(|word| expect.mentions(word)))
    }
}

// === impl Call ===

impl Call<'_> {
    pub(super) fn method(&self) -> &str {
        self.request
            .method
            .as_deref()
            .unwrap_or(if self.request.body.is_some() { "POST" } else { "GET" })
    }

    pub(super) async fn send(&self, stage: &Stage, proxy: Proxy, client: &Client) -> Exchange {
        let id = fastrand::u64(..).to_string();
        let log_position = stage.mocks.position();
        let start = Instant::now();
        let sending = Box::pin(self.try_send(stage, client, proxy, self.header_lines(&id, client)));
        let result = timeout(TIMEOUT, sending).await.context("no response").flatten();
        let (status, response) = match result {
            Ok(response) => (response.word(1).parse().unwrap_or_default(), response),
            Err(error) => (
                0,
                Message {
                    start_line: format!("{error:#}"),
                    ..Message::default()
                },
            ),
        };
        Exchange {
            status,
            response,
            elapsed: start.elapsed(),
            id,
            log_position,
            namespace: self.namespace.to_owned(),
        }
    }

    pub(super) fn header_lines(&self, id: &str, client: &Client) -> Vec<String> {
        let mut lines = vec![format!("{ID_HEADER}: {id}")];
        for (name, value) in &self.request.headers {
            let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
            let copies = values
                .iter()
                .cycle()
                .take(values.len() * self.request.header_copies.unwrap_or(1));
            lines.extend(copies.map(|value| format!("{name}: {}", text(value))));
        }
        if let Some(user) = &self.request.user {
            lines.push(format!("Authorization: Basic {}", STANDARD.encode(user)));
        }
        if self.request.cookies {
            let pairs: Vec<_> = client
                .cookies
                .iter()
                .map(|(name, value)| format!("{name}={value}"))
                .collect();
            lines.push(format!("Cookie: {}", pairs.join("; ")));
        }
        if self.variant.bodies == Bodies::Large {
            lines.push(format!("Mock-Size: {LARGE_BODY_BYTES}"));
        }
        lines.extend(
            self.body()
                .filter(|_| !self.request.chunked)
                .map(|body| format!("Content-Length: {}", body.len())),
        );
        lines
    }

    fn body(&self) -> Option<Vec<u8>> {
        if self.variant.bodies == Bodies::Large {
            return Some(vec![b'x'; LARGE_BODY_BYTES]);
        }
        self.request.body.as_ref().map(|body| match body {
            Body::Size(size) => vec![b'x'; *size],
            Body::Text(text) => text.clone().into_bytes(),
        })
    }

    pub(super) fn source(&self, stage: &Stage) -> String {
        stage.shop.address(self.request.source.unwrap_or(DEFAULT_SOURCE))
    }

    fn server_name(&self) -> &str {
        self.request
            .sni
            .as_deref()
            .unwrap_or_else(|| self.host.split(':').next().unwrap_or_default())
    }

    async fn try_send(&self, stage: &Stage, client: &Client, proxy: Proxy, headers: Vec<String>) -> Result<Message> {
        let mut address = if self.variant.scheme == "https" {
            proxy.https
        } else {
            proxy.http
        };
        address.set_port(self.request.port.unwrap_or(address.port()));
        if self.variant.version == Version::Http3 {
            return self.send_http3(stage, address, headers).await;
        }
        let socket = TcpSocket::new_v4()?;
        socket.bind(SocketAddr::new(self.source(stage).parse()?, 0))?;
        let mut stream = socket.connect(address).await?;
        stream.set_nodelay(true)?;
        if let Some(ProxyHeader { client, port }) = &self.request.proxy_protocol {
            stream
                .write_all(format!("PROXY TCP4 {client} {} 40000 {port}\r\n", address.ip()).as_bytes())
                .await?;
        }
        if self.variant.scheme == "http" {
            return self.exchange(stream, headers).await;
        }
        let mut config = ClientConfig::clone(&*self.tls_config(stage, client)?);
        config
            .alpn_protocols
            .extend((self.variant.version == Version::Http2).then(|| b"h2".to_vec()));
        let name = ServerName::try_from(
            if config.enable_sni {
                self.server_name()
            } else {
                "unused"
            }
            .to_owned(),
        )?;
        let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await?;
        let resumed = stream.get_ref().1.handshake_kind() == Some(HandshakeKind::Resumed);
        let certificate = stream
            .get_ref()
            .1
            .peer_certificates()
            .and_then(|chain| common_name(chain.first()?));
        let mut response = self.exchange(stream, headers).await?;
        response
            .headers
            .extend(certificate.map(|name| ("mock-certificate".to_owned(), name)));
        response.headers.push(("mock-resumed".to_owned(), resumed.to_string()));
        Ok(response)
    }

    async fn exchange(&self, stream: impl AsyncRead + AsyncWrite + Unpin, headers: Vec<String>) -> Result<Message> {
        if self.variant.version == Version::Http1 {
            return self.exchange_http1(stream, &self.http1_bytes(headers)).await;
        }
        let pseudo = [
            (":method", self.method()),
            (":scheme", self.variant.scheme),
            (":authority", self.host),
            (":path", self.path),
        ];
        let fields = pseudo
            .into_iter()
            .chain(headers.iter().filter_map(|line| line.split_once(": ")));
        let fields: Vec<_> = fields
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        let trailers: Vec<_> = self.request.trailers.clone().into_iter().collect();
        http2::exchange_with_trailers(stream, &fields, self.body().as_deref(), &trailers).await
    }

    fn http1_bytes(&self, mut headers: Vec<String>) -> Vec<u8> {
        let mut body = self.body().unwrap_or_default();
        if self.request.chunked {
            headers.push("Transfer-Encoding: chunked".to_owned());
            let frame = |chunk: &[u8]| [format!("{:x}\r\n", chunk.len()).as_bytes(), chunk, b"\r\n"].concat();
            let trailers = self
                .request
                .trailers
                .iter()
                .map(|(name, value)| format!("{name}: {value}\r\n"));
            let end = format!("0\r\n{}\r\n", trailers.collect::<Vec<_>>().concat());
            body = body
                .chunks(CHUNK_BYTES)
                .map(frame)
                .chain([end.into_bytes()])
                .collect::<Vec<_>>()
                .concat();
        }
        let head = match self.request.head.as_slice() {
            [] => format!("{} {} HTTP/1.1\r\nHost: {}", self.method(), self.path, self.host),
            lines => lines.join("\r\n"),
        };
        [format!("{head}\r\n{}\r\n\r\n", headers.join("\r\n")).into_bytes(), body].concat()
    }

    fn tls_config(&self, stage: &Stage, client: &Client) -> Result<Arc<ClientConfig>> {
        if self.request.resume {
            return client
                .tls
                .lock()
                .clone()
                .context("`resume` needs an earlier HTTPS request");
        }
        let identity = self
            .request
            .certificate
            .as_deref()
            .map(|name| stage.client_certificate(name))
            .transpose()?;
        let mut config = tls::client_config(identity)?;
        config.enable_sni = !self.server_name().is_empty();
        config.resumption = Resumption::store(Arc::new(LatestTicket::default()));
        Ok(client.tls.lock().insert(Arc::new(config)).clone())
    }

    /// Reads while it writes, because a proxy may reject a request before its body is complete.
    async fn exchange_http1(&self, stream: impl AsyncRead + AsyncWrite, bytes: &[u8]) -> Result<Message> {
        let (reader, mut writer) = tokio::io::split(stream);
        let mut reader = BufReader::new(reader);
        let write = async {
            if writer.write_all(bytes).await.is_ok() {
                writer.flush().await.ok();
            }
            std::future::pending().await
        };
        let read = async {
            let mut response = Message::read_head(&mut reader).await?;
            while response.word(1) == "100" {
                response = Message::read_head(&mut reader).await?;
            }
            if self.method() == "HEAD" || matches!(response.word(1), "204" | "304") {
                return Ok(response);
            }
            if response
                .header("content-length")
                .or(response.header("transfer-encoding"))
                .is_some()
            {
                response.read_body(&mut reader).await?;
            } else {
                reader.read_to_end(&mut response.body).await?;
            }
            Ok(response)
        };
        tokio::select! {
            biased;
            response = read => response,
            never = write => never,
        }
    }

    async fn send_http3(&self, stage: &Stage, address: SocketAddr, headers: Vec<String>) -> Result<Message> {
        let mut command = Command::new(tools::program("haptic-traffic", "traffic-tool"));
        command.args([
            "http3-relay",
            "--address",
            &address.to_string(),
            "--host",
            self.server_name(),
        ]);
        command
            .args(["--source", &self.source(stage)])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true);
        let mut child = command
            .spawn()
            .context("start haptic-traffic; `make cluster-tools` builds it")?;
        let (output, input) = child
            .stdout
            .take()
            .zip(child.stdin.take())
            .context("the client has no pipes")?;
        let response = self
            .exchange_http1(tokio::io::join(output, input), &self.http1_bytes(headers))
            .await?;
        child.wait().await?;
        Ok(response)
    }
}

// === impl Exchange ===

impl Exchange {
    /// Returns the requests that this one has caused so far at the mocks of a role.
    pub(super) fn seen(&self, stage: &Stage, role: Role) -> Vec<Seen> {
        let mut seen = stage.mocks.seen(self.log_position, &self.id, &self.namespace);
        seen.retain(|seen| seen.role == role);
        seen
    }

    pub(super) fn served_by(&self) -> String {
        self.response.header("x-served-by").unwrap_or_else(|| "none".to_owned())
    }
}

// === impl Client ===

impl Client {
    pub(super) fn store_cookies(&mut self, response: &Message) {
        let pairs = response
            .values("set-cookie")
            .filter_map(|line| line.split(';').next()?.split_once('='));
        self.cookies
            .extend(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
}
