//! The mock backends and auth service. They record every complete request, and request headers control their responses.

use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, Result};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpSocket, TcpStream, UdpSocket},
    task::JoinSet,
    time::timeout,
};

use super::{dns, message::Message};

/// The request header that links a recorded request to the client's request.
pub(super) const ID_HEADER: &str = "mock-id";

#[derive(Default)]
pub(crate) struct Mocks {
    log: Log,
    listeners: JoinSet<()>,
    unresponsive: Option<(TcpListener, Vec<TcpStream>)>,
}

/// A request as a mock received it.
#[derive(Clone)]
pub(super) struct Seen {
    pub(super) server: String,
    pub(super) role: Role,
    /// The request without its body.
    pub(super) request: Message,
    pub(super) body_bytes: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Backend,
    Auth,
    Mirror,
}

type Log = Arc<Mutex<Vec<Seen>>>;

// === impl Mocks ===

impl Mocks {
    pub(crate) async fn start(&mut self, name: &str, address: SocketAddr) -> Result<()> {
        let listener = TcpListener::bind(address)
            .await
            .with_context(|| format!("start {name} on {address}"))?;
        let name = name.to_owned();
        let log = self.log.clone();
        self.listeners.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                while connections.try_join_next().is_some() {}
                connections.spawn(serve(stream, name.clone(), log.clone()));
            }
        });
        Ok(())
    }

    /// Fills the backlog of a listener that never accepts, so that further connection attempts time out.
    pub(super) async fn start_unresponsive(&mut self, address: SocketAddr) -> Result<()> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(address)?;
        let listener = socket.listen(1)?;
        // Linux queues one connection more than the backlog.
        let queued = vec![TcpStream::connect(address).await?, TcpStream::connect(address).await?];
        self.unresponsive = Some((listener, queued));
        Ok(())
    }

    pub(super) async fn start_dns(&mut self, address: SocketAddr, zones: BTreeMap<String, Ipv4Addr>) -> Result<()> {
        let socket = UdpSocket::bind(address)
            .await
            .with_context(|| format!("start the name server on {address}"))?;
        self.listeners.spawn(dns::serve(socket, zones));
        Ok(())
    }

    /// Returns the number of requests recorded so far.
    pub(crate) fn position(&self) -> usize {
        self.log.lock().len()
    }

    pub(crate) fn requests_since(&self, position: usize) -> Vec<Message> {
        self.log.lock()[position..]
            .iter()
            .map(|seen| seen.request.clone())
            .collect()
    }

    /// Returns the requests after `position` that have this ID. A proxy may drop the client's headers, so a request
    /// without an ID counts if it names the case's namespace.
    pub(super) fn seen(&self, position: usize, id: &str, namespace: &str) -> Vec<Seen> {
        let belongs = |seen: &&Seen| match seen.request.values(ID_HEADER).next() {
            Some(found) => found == id,
            None => format!("{:?}", seen.request).contains(namespace),
        };
        self.log.lock()[position..].iter().filter(belongs).cloned().collect()
    }
}

async fn serve(stream: TcpStream, server: String, log: Log) -> Result<()> {
    stream.set_nodelay(true)?;
    let mut stream = BufReader::new(stream);
    let role = match server.as_str() {
        "auth" => Role::Auth,
        "mirror" => Role::Mirror,
        _ => Role::Backend,
    };
    loop {
        let mut request = Message::read_head(&mut stream).await?;
        request.read_body(&mut stream).await?;
        let body_bytes = std::mem::take(&mut request.body).len();
        log.lock().push(Seen {
            server: server.clone(),
            role,
            request: request.clone(),
            body_bytes,
        });
        let prefix = match server.as_str() {
            "auth" | "mirror" | "errors" => format!("{server}-mock-"),
            _ => "mock-".to_owned(),
        };
        let header = |name: &str| request.header(&format!("{prefix}{name}"));
        let times = header("times").map(|times| times.parse()).transpose()?;
        let obeys = header("only").is_none_or(|only| only == server)
            && times.is_none_or(|times| attempts(&log, role, &request) <= times);
        let control = |name: &str| header(name).filter(|_| obeys);

        if let Some(milliseconds) = control("delay") {
            // Stays silent until the delay is over or the proxy gives up.
            if timeout(Duration::from_millis(milliseconds.parse()?), stream.fill_buf())
                .await
                .is_ok()
            {
                return Ok(());
            }
        }
        if control("close").is_some() {
            return Ok(());
        }
        let (status, mut headers) = if role == Role::Auth {
            authenticate(&request)
        } else {
            (200, Vec::new())
        };
        let status = control("status").map_or(Ok(status), |status| status.parse())?;
        headers.extend(
            request
                .values(&format!("{prefix}header"))
                .filter(|_| obeys)
                .map(str::to_owned),
        );
        if !headers
            .iter()
            .any(|line| line.to_ascii_lowercase().starts_with("content-type:"))
        {
            headers.push("Content-Type: text/plain".to_owned());
        }
        let mut body = control("size").map_or(Ok(server.clone()), |size| size.parse().map(|size| "x".repeat(size)))?;
        if matches!(status, 101 | 204 | 304) {
            body.clear();
        }
        headers.push(format!("X-Served-By: {server}"));
        headers.extend((status != 101).then(|| format!("Content-Length: {}", body.len())));
        let body = if request.word(0) == "HEAD" { "" } else { &body };
        stream
            .write_all(format!("HTTP/1.1 {status} Mock\r\n{}\r\n\r\n{body}", headers.join("\r\n")).as_bytes())
            .await?;
        if request.word(2) == "HTTP/1.0" || request.header("connection").is_some_and(|value| value == "close") {
            return Ok(());
        }
    }
}

/// Returns how often the mocks of a role have received a request.
fn attempts(log: &Log, role: Role, request: &Message) -> usize {
    let id = request.values(ID_HEADER).next();
    log.lock()
        .iter()
        .filter(|seen| seen.role == role && seen.request.values(ID_HEADER).next() == id)
        .count()
}

/// Returns the auth service's status and header lines for the user in the cookie `session` or in a bearer token.
fn authenticate(request: &Message) -> (u16, Vec<String>) {
    let mut cookies = request.values("cookie").flat_map(|line| line.split(';'));
    let token = request
        .values("authorization")
        .find_map(|value| value.strip_prefix("Bearer "));
    let identity = |user: &str| vec![format!("X-User: {user}"), format!("X-Email: {user}@example.test")];
    match cookies
        .find_map(|cookie| cookie.trim().strip_prefix("session="))
        .or(token)
    {
        None => (401, vec!["WWW-Authenticate: Bearer realm=\"mock\"".to_owned()]),
        Some("banned") => (403, Vec::new()),
        Some("moved") => (302, vec!["Location: https://login.test/moved".to_owned()]),
        Some("broken") => (500, Vec::new()),
        Some("anonymous") => (200, Vec::new()),
        Some("stale") => (
            200,
            [identity("stale"), vec!["Set-Cookie: session=fresh; Path=/".to_owned()]].concat(),
        ),
        Some(user) => (200, identity(user)),
    }
}
