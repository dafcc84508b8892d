//! Reads HTTP/1.1 messages without normalising them, which an HTTP library would do.

use anyhow::{Context as _, Result, ensure};
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _};

/// A request or a response.
#[derive(Clone, Debug, Default)]
pub(crate) struct Message {
    pub(crate) start_line: String,
    /// The headers in their original order, with lower-case names.
    pub(crate) headers: Vec<(String, String)>,
    /// The names as the sender spelt them over HTTP/1.1.
    pub(crate) spellings: Vec<String>,
    pub(crate) body: Vec<u8>,
}

// === impl Message ===

impl Message {
    pub(crate) async fn read_head(stream: &mut (impl AsyncBufRead + Unpin)) -> Result<Self> {
        let mut message = Self {
            start_line: read_line(stream).await?,
            ..Self::default()
        };
        message.read_fields(stream).await?;
        Ok(message)
    }

    /// Reads a body that has a length or chunks, and merges its trailers into the headers, as some servers do.
    /// Reads nothing if the headers announce neither.
    pub(crate) async fn read_body(&mut self, stream: &mut (impl AsyncBufRead + Unpin)) -> Result<()> {
        if self.header("transfer-encoding").is_some() {
            loop {
                let size = usize::from_str_radix(&read_line(stream).await?, 16).context("read a chunk's size")?;
                if size == 0 {
                    return self.read_fields(stream).await;
                }
                self.read_bytes(stream, size).await?;
                read_line(stream).await?;
            }
        }
        let length = self.header("content-length").map_or(Ok(0), |length| length.parse())?;
        self.read_bytes(stream, length).await
    }

    /// Returns a part of the start line: the method, target or status.
    pub(crate) fn word(&self, index: usize) -> &str {
        self.start_line.split(' ').nth(index).unwrap_or_default()
    }

    pub(crate) fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.headers
            .iter()
            .filter(move |(key, _)| key.eq_ignore_ascii_case(name))
            .map(|(_, value)| value.as_str())
    }

    /// Joins all values of a header, so that a forged duplicate cannot hide behind the expected value.
    pub(crate) fn header(&self, name: &str) -> Option<String> {
        let values: Vec<_> = self.values(name).collect();
        (!values.is_empty()).then(|| values.join(", "))
    }

    /// Returns a header's value, or for `name/NAME` the spelling of its name.
    pub(super) fn field(&self, name: &str) -> Option<String> {
        let Some(name) = name.strip_prefix("name/") else {
            return self.header(name);
        };
        self.spellings
            .iter()
            .find(|spelling| spelling.eq_ignore_ascii_case(name))
            .cloned()
    }

    async fn read_fields(&mut self, stream: &mut (impl AsyncBufRead + Unpin)) -> Result<()> {
        while let Some((name, value)) = read_line(stream).await?.split_once(':') {
            self.headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
            self.spellings.push(name.to_owned());
        }
        Ok(())
    }

    async fn read_bytes(&mut self, stream: &mut (impl AsyncBufRead + Unpin), length: usize) -> Result<()> {
        let start = self.body.len();
        self.body.resize(start + length, 0);
        stream
            .read_exact(&mut self.body[start..])
            .await
            .context("read the body")?;
        Ok(())
    }
}

async fn read_line(stream: &mut (impl AsyncBufRead + Unpin)) -> Result<String> {
    let mut line = Vec::new();
    ensure!(
        stream.read_until(b'\n', &mut line).await? > 0,
        "the connection was closed"
    );
    Ok(String::from_utf8_lossy(&line).trim_end().to_owned())
}
