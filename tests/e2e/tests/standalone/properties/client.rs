//! Sends requests exactly as they are spelt.

use std::{
    fmt::Write as _,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use anyhow::{Context as _, Result};
use tokio::{
    io::{AsyncWriteExt as _, BufReader},
    net::{TcpSocket, TcpStream},
    time::timeout,
};

use crate::annotations::{http2, message::Message};

#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) method: &'static str,
    pub(super) host: String,
    pub(super) target: String,
    pub(super) headers: Vec<(&'static str, String)>,
}

pub(super) struct Connection(BufReader<TcpStream>);

/// Only keeps a test from hanging. No property depends on a response time.
const TIMEOUT: Duration = Duration::from_mins(1);

// === impl Request ===

impl Request {
    pub(super) fn get(host: &str, target: &str) -> Self {
        Self {
            method: "GET",
            host: host.to_owned(),
            target: target.to_owned(),
            headers: Vec::new(),
        }
    }

    pub(super) fn with(mut self, name: &'static str, value: &str) -> Self {
        self.headers.push((name, value.to_owned()));
        self
    }

    /// Sends the request over a new HTTP/1.1 connection.
    pub(super) async fn send(&self, address: SocketAddr) -> Result<Message> {
        Connection::open(address).await?.send(self).await
    }

    pub(super) async fn send_http2(&self, address: SocketAddr) -> Result<Message> {
        let pseudo = [
            (":method", self.method),
            (":scheme", "http"),
            (":authority", &self.host),
            (":path", &self.target),
        ];
        let fields: Vec<_> = pseudo
            .into_iter()
            .chain(self.headers())
            .map(|(name, value)| (name.into(), value.into()))
            .collect();
        let connection = Connection::open(address).await?.0;
        timeout(TIMEOUT, http2::exchange(connection, &fields, None))
            .await
            .context("no response")?
    }

    /// With `X-Reflect`, a backend responds with the request that it got.
    fn headers(&self) -> impl Iterator<Item = (&str, &str)> {
        self.headers
            .iter()
            .map(|(name, value)| (*name, value.as_str()))
            .chain([("X-Reflect", "1")])
    }
}

// === impl Connection ===

impl Connection {
    pub(super) async fn open(address: SocketAddr) -> Result<Self> {
        Self::open_from(IpAddr::from([127, 0, 0, 1]), address).await
    }

    pub(super) async fn open_from(source: IpAddr, address: SocketAddr) -> Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(SocketAddr::new(source, 0))?;
        let stream = socket.connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self(BufReader::new(stream)))
    }

    pub(super) async fn send(&mut self, request: &Request) -> Result<Message> {
        let mut text = format!(
            "{} {} HTTP/1.1\r\nHost: {}\r\n",
            request.method, request.target, request.host
        );
        for (name, value) in request.headers() {
            write!(text, "{name}: {value}\r\n")?;
        }
        let exchange = async {
            self.0.write_all(format!("{text}\r\n").as_bytes()).await?;
            let mut response = Message::read_head(&mut self.0).await?;
            response.read_body(&mut self.0).await.map(|()| response)
        };
        timeout(TIMEOUT, exchange).await.context("no response")?
    }
}

pub(super) fn status(response: &Message) -> u16 {
    response.word(1).parse().unwrap_or_default()
}
