//! Sends the requests of a case. HTTP/1.1 is written by hand, which is much cheaper than starting curl.

use std::{
    collections::BTreeMap,
    fs,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use haptic_e2e::{Curl, tls};
use parking_lot::Mutex;
use rustls::{ClientConfig, HandshakeKind, client::Resumption, pki_types::ServerName};
use serde::Deserialize;
use serde_json::{Map, Value};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader},
    net::TcpSocket,
    time::timeout,
};
use tokio_rustls::TlsConnector;

use super::{
    case::{OneOrMore, text},
    expect::Expectation,
    message::Message,
    mock::{ID_HEADER, Role, Seen},
    resumption::LatestTicket,
    stage::Stage,
};

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "independent options of the file format")]
pub(super) struct Request {
    pub(super) scheme: Schemes,
    pub(super) method: Option<String>,
    pub(super) path: Option<OneOrMore>,
    pub(super) host: Option<String>,
    sni: Option<String>,
    pub(super) headers: Map<String, Value>,
    user: Option<String>,
    body: Option<Body>,
    chunked: bool,
    http2: bool,
    source: Option<u8>,
    certificate: Option<String>,
    resume: bool,
    cookies: bool,
    pub(super) repeat: Option<usize>,
    pub(super) concurrency: Option<usize>,
    pub(super) wait: bool,
    pub(super) normalized: bool,
    pub(super) differs: Option<String>,
    pub(super) expect: Option<Expectation>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Schemes {
    #[default]
    Http,
    Https,
    Both,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Body {
    Size(usize),
    Text(String),
}

/// A request with one scheme and one path.
pub(super) struct Call<'a> {
    pub(super) request: &'a Request,
    pub(super) scheme: &'static str,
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

// === impl Schemes ===

impl Schemes {
    pub(super) fn names(&self) -> &'static [&'static str] {
        match self {
            Self::Http => &["http"],
            Self::Https => &["https"],
            Self::Both => &["http", "https"],
        }
    }
}

// === impl Call ===

impl Call<'_> {
    pub(super) fn method(&self) -> &str {
        self.request.method.as_deref().unwrap_or(if self.request.body.is_some() { "POST" } else { "GET" })
    }

    pub(super) async fn send(&self, stage: &Stage, proxy: Proxy, client: &Client) -> Exchange {
        let (id, log_position, start) = (fastrand::u64(..).to_string(), stage.mocks.position(), Instant::now());
        let address = if self.scheme == "https" { proxy.https } else { proxy.http };
        let headers = self.header_lines(&id, client);
        let result = if self.request.http2 {
            self.send_http2(stage, address, &headers).await
        } else {
            timeout(TIMEOUT, self.send_http1(stage, client, address, headers)).await.context("no response").flatten()
        };
        let (status, response) = match result {
            Ok(response) => (response.word(1).parse().unwrap_or_default(), response),
            Err(error) => (0, Message { start_line: format!("{error:#}"), ..Message::default() }),
        };
        Exchange { status, response, elapsed: start.elapsed(), id, log_position, namespace: self.namespace.to_owned() }
    }

    fn header_lines(&self, id: &str, client: &Client) -> Vec<String> {
        let mut lines = vec![format!("Host: {}", self.host), format!("{ID_HEADER}: {id}")];
        for (name, value) in &self.request.headers {
            let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
            lines.extend(values.iter().map(|value| format!("{name}: {}", text(value))));
        }
        if let Some(user) = &self.request.user {
            lines.push(format!("Authorization: Basic {}", STANDARD.encode(user)));
        }
        if self.request.cookies {
            let pairs: Vec<_> = client.cookies.iter().map(|(name, value)| format!("{name}={value}")).collect();
            lines.push(format!("Cookie: {}", pairs.join("; ")));
        }
        if self.request.chunked {
            lines.push("Transfer-Encoding: chunked".to_owned());
        }
        lines
    }

    fn body(&self) -> Option<Vec<u8>> {
        self.request.body.as_ref().map(|body| match body {
            Body::Size(size) => vec![b'x'; *size],
            Body::Text(text) => text.clone().into_bytes(),
        })
    }

    fn source(&self, stage: &Stage) -> String {
        stage.shop.address(self.request.source.unwrap_or(DEFAULT_SOURCE))
    }

    fn server_name(&self) -> &str {
        self.request.sni.as_deref().unwrap_or_else(|| self.host.split(':').next().unwrap_or_default())
    }

    async fn send_http1(
        &self,
        stage: &Stage,
        client: &Client,
        address: SocketAddr,
        mut headers: Vec<String>,
    ) -> Result<Message> {
        let mut body = self.body();
        if self.request.chunked {
            let plain = body.unwrap_or_default();
            let frame = |chunk: &[u8]| [format!("{:x}\r\n", chunk.len()).as_bytes(), chunk, b"\r\n"].concat();
            body = Some(plain.chunks(CHUNK_BYTES).chain([&[][..]]).map(frame).collect::<Vec<_>>().concat());
        } else if let Some(body) = &body {
            headers.push(format!("Content-Length: {}", body.len()));
        }
        let head = format!("{} {} HTTP/1.1\r\n{}\r\n\r\n", self.method(), self.path, headers.join("\r\n"));
        let bytes = [head.into_bytes(), body.unwrap_or_default()].concat();

        let socket = TcpSocket::new_v4()?;
        socket.bind(SocketAddr::new(self.source(stage).parse()?, 0))?;
        let stream = socket.connect(address).await?;
        stream.set_nodelay(true)?;
        if self.scheme == "http" {
            return self.exchange(stream, &bytes).await;
        }
        let config = self.tls_config(stage, client)?;
        let name = ServerName::try_from(if config.enable_sni { self.server_name() } else { "unused" }.to_owned())?;
        let stream = TlsConnector::from(config).connect(name, stream).await?;
        let resumed = stream.get_ref().1.handshake_kind() == Some(HandshakeKind::Resumed);
        let mut response = self.exchange(stream, &bytes).await?;
        response.headers.push(("mock-resumed".to_owned(), resumed.to_string()));
        Ok(response)
    }

    fn tls_config(&self, stage: &Stage, client: &Client) -> Result<Arc<ClientConfig>> {
        if self.request.resume {
            return client.tls.lock().clone().context("`resume` needs an earlier HTTPS request");
        }
        let identity = self.request.certificate.as_deref().map(|name| stage.client_certificate(name)).transpose()?;
        let mut config = tls::client_config(identity)?;
        config.enable_sni = !self.server_name().is_empty();
        config.resumption = Resumption::store(Arc::new(LatestTicket::default()));
        Ok(client.tls.lock().insert(Arc::new(config)).clone())
    }

    /// Reads while it writes, because a proxy may reject a request before its body is complete.
    async fn exchange(&self, stream: impl AsyncRead + AsyncWrite, bytes: &[u8]) -> Result<Message> {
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
            if response.header("content-length").or(response.header("transfer-encoding")).is_some() {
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

    async fn send_http2(&self, stage: &Stage, address: SocketAddr, headers: &[String]) -> Result<Message> {
        let url = format!("{}://{}{}", self.scheme, self.server_name(), self.path);
        let version = if self.scheme == "https" { "--http2" } else { "--http2-prior-knowledge" };
        let mut curl = Curl::new(address, &url).source(&self.source(stage)).header("Expect:");
        curl = headers.iter().fold(curl, |curl, line| curl.header(line));
        curl = curl.arguments(&[version, "--request", self.method()]);
        let directory = tempfile::tempdir()?;
        let file = |name: &str, content: &[u8]| -> Result<String> {
            let path = directory.path().join(name);
            fs::write(&path, content)?;
            Ok(path.display().to_string())
        };
        if let Some(body) = self.body() {
            curl = curl.arguments(&["--data-binary", &format!("@{}", file("body", &body)?)]);
        }
        if let Some(name) = &self.request.certificate {
            let identity = stage.client_certificate(name)?;
            let pem = format!("{}{}", identity.certificate, identity.key);
            curl = curl.arguments(&["--cert", &file("client.pem", pem.as_bytes())?]);
        }
        let response = curl.send().await?;
        let start_line = format!("HTTP/2 {}", response.status);
        Ok(Message { start_line, headers: response.headers, body: response.body.into_bytes() })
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
        let pairs = response.values("set-cookie").filter_map(|line| line.split(';').next()?.split_once('='));
        self.cookies.extend(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
}
