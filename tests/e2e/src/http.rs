use std::{io, net::SocketAddr, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

/// A request that takes longer counts as failed.
const TIMEOUT: Duration = Duration::from_secs(5);
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// An HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpResponse {
    pub status: u16,
    /// The headers in their original order, with lower-case names.
    pub headers: Vec<(String, String)>,
    pub body: String,
}

/// A keep-alive connection. It implements HTTP itself, because a client library would hide the resets that tests count.
pub struct Connection {
    stream: TcpStream,
    buffer: Vec<u8>,
}

/// Fetches `path` from `host` over a new connection.
pub async fn get(address: SocketAddr, host: &str, path: &str) -> Result<HttpResponse> {
    let mut connection = Connection::open(address).await?;
    connection.request(&request_text(host, path, Persistence::Close)).await
}

#[derive(Clone, Copy)]
pub(crate) enum Persistence {
    KeepAlive,
    Close,
}

pub(crate) fn request_text(host: &str, path: &str, persistence: Persistence) -> String {
    let close = match persistence {
        Persistence::KeepAlive => "",
        Persistence::Close => "Connection: close\r\n",
    };
    format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n{close}\r\n")
}

/// Parses one response and removes it from the front of `bytes`. Returns `None` if the response is incomplete.
pub(crate) fn parse_response(bytes: &mut Vec<u8>, end_of_stream: bool) -> Result<Option<HttpResponse>> {
    let Some(head_end) = bytes.windows(4).position(|window| window == b"\r\n\r\n") else {
        ensure!(
            !end_of_stream,
            "connection closed after {} bytes, within the response head",
            bytes.len()
        );
        return Ok(None);
    };
    let head = std::str::from_utf8(&bytes[..head_end])
        .context("decode the response head")?
        .to_owned();
    let mut lines = head.split("\r\n");
    let status_line = lines.next().unwrap_or_default();
    let status = status_line.split(' ').nth(1).and_then(|status| status.parse().ok());
    let status = status.with_context(|| format!("`{status_line}` is not a status line"))?;
    let headers: Vec<_> = lines
        .filter_map(|line| line.split_once(':'))
        .map(|(name, value)| (name.to_ascii_lowercase(), value.trim().to_owned()))
        .collect();
    let mut response = HttpResponse {
        status,
        headers,
        body: String::new(),
    };
    ensure!(
        response.header("transfer-encoding").is_none(),
        "unexpected chunked response"
    );
    let start = head_end + 4;
    let end = match response.header("content-length") {
        Some(length) => start + length.parse::<usize>().context("parse Content-Length")?,
        None if status == 101 => start,
        None if end_of_stream => bytes.len(),
        None => return Ok(None),
    };
    if bytes.len() < end {
        ensure!(!end_of_stream, "connection closed within the response body");
        return Ok(None);
    }
    response.body = String::from_utf8_lossy(&bytes[start..end]).into_owned();
    bytes.drain(..end);
    Ok(Some(response))
}

// === impl Connection ===

impl Connection {
    pub async fn open(address: SocketAddr) -> Result<Self> {
        let connecting = timeout(TIMEOUT, TcpStream::connect(address))
            .await
            .context("connect timed out")?;
        let stream = connecting.with_context(|| format!("connect to {address}"))?;
        stream.set_nodelay(true).context("set TCP_NODELAY")?;
        Ok(Self {
            stream,
            buffer: Vec::new(),
        })
    }

    /// Sends one request and reads the response.
    pub async fn request(&mut self, text: &str) -> Result<HttpResponse> {
        timeout(TIMEOUT, self.exchange(text))
            .await
            .with_context(|| format!("no response within {TIMEOUT:?}"))?
    }

    /// Returns whether the peer closed this idle connection. That is not a failure: the client opens a new one.
    pub fn closed_while_idle(&self) -> bool {
        match self.stream.try_read(&mut [0; 1]) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => false,
            // The connection was closed or reset, or the peer sent unsolicited data.
            _ => true,
        }
    }

    async fn exchange(&mut self, text: &str) -> Result<HttpResponse> {
        self.stream.write_all(text.as_bytes()).await.context("send a request")?;
        loop {
            let before = self.buffer.len();
            let read = self
                .stream
                .read_buf(&mut self.buffer)
                .await
                .context("read the response")?;
            if self.buffer.len() > MAX_RESPONSE_BYTES {
                bail!("the response exceeds {MAX_RESPONSE_BYTES} bytes");
            }
            if let Some(response) = parse_response(&mut self.buffer, read == 0)? {
                return Ok(response);
            }
            ensure!(read > 0, "connection closed after {before} bytes of the response");
        }
    }
}

// === impl HttpResponse ===

impl HttpResponse {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers
            .iter()
            .find(|(key, _)| key == name)
            .map(|(_, value)| value.as_str())
    }

    /// Returns the backend's name if this is a successful response from an echo backend.
    pub fn served_by(&self) -> Option<&str> {
        self.header("x-served-by")
            .filter(|name| self.status == 200 && self.body.trim_end() == *name)
    }

    /// Returns the pod's name if this is a successful response from a `demo` pod.
    pub fn pod(&self) -> Option<String> {
        let body: serde_json::Value = serde_json::from_str(&self.body).ok().filter(|_| self.status == 200)?;
        body["pod"].as_str().map(str::to_owned)
    }

    pub fn wants_close(&self) -> bool {
        self.header("connection")
            .is_some_and(|value| value.eq_ignore_ascii_case("close"))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn parses_consecutive_responses() {
        let mut bytes =
            b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nX-Served-By: a\r\n\r\na\nHTTP/1.1 404 No\r\n\r\n".to_vec();
        let first = parse_response(&mut bytes, false).unwrap().unwrap();
        assert_eq!(first.served_by(), Some("a"));
        assert_eq!(parse_response(&mut bytes, false).unwrap(), None);
        assert_eq!(parse_response(&mut bytes, true).unwrap().unwrap().status, 404);
    }

    #[test]
    fn truncated_response_is_an_error() {
        let mut bytes = b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nab".to_vec();
        assert!(parse_response(&mut bytes, true).is_err());
    }
}
