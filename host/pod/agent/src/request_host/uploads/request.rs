//! Reads the start of one HTTP/1.1 request, and writes it again. Only HAProxy writes the input, so its framing is canonical.

use std::{io, sync::Arc};

use haptic_request_api::{FairBudget, Reservation};
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// The header `BYTES|NAMESPACE|TICKET|SOCKET`: how much of the body to read, and where to send the request.
const INSTRUCTIONS: &str = "x-haptic-upload";
const MAX_LINE_BYTES: u64 = 1 << 20;
/// The fixed amount that each request is charged in addition to its head and body. This also limits the number of
/// connections.
pub(super) const CONNECTION_BYTES: usize = 32 << 10;

pub(super) struct BufferedRequest {
    pub(super) ticket: String,
    /// The name of HAProxy's abstract socket.
    pub(super) return_socket: String,
    pub(super) body: Vec<u8>,
    pub(super) is_complete: bool,
    head: Vec<u8>,
    is_chunked: bool,
    /// The unread bytes of the last chunk.
    chunk_rest: usize,
    pub(super) memory: Reservation,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum UploadError {
    #[error("the body has not arrived in time")]
    Timeout,
    #[error("the uploads of the namespace exceed its budget")]
    OverBudget,
    #[error("the request host or HAProxy is not available: {0}")]
    Handover(#[source] io::Error),
    #[error(transparent)]
    Connection(#[from] io::Error),
}

fn invalid() -> io::Error {
    io::ErrorKind::InvalidData.into()
}

async fn read_line(input: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    input.take(MAX_LINE_BYTES).read_until(b'\n', &mut line).await?;
    if line.ends_with(b"\r\n") {
        Ok(line)
    } else {
        Err(io::ErrorKind::UnexpectedEof.into())
    }
}

fn header<'a>(head: &'a [u8], name: &str) -> Option<&'a str> {
    head.split(|byte| *byte == b'\n').skip(1).find_map(|line| {
        let (own, value) = str::from_utf8(line).ok()?.split_once(':')?;
        own.eq_ignore_ascii_case(name).then(|| value.trim())
    })
}

// === impl BufferedRequest ===

impl BufferedRequest {
    /// Reads until the body is complete or exceeds the limit. The rest of the input can follow [`Self::write`] as it is.
    pub(super) async fn read(
        input: &mut (impl AsyncBufRead + Unpin),
        budget: &Arc<FairBudget>,
    ) -> Result<Self, UploadError> {
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.extend(read_line(input).await?);
        }
        let instructions: Vec<_> = header(&head, INSTRUCTIONS).unwrap_or_default().split('|').collect();
        let [limit, tenant, ticket, socket] = instructions[..] else {
            return Err(invalid().into());
        };
        let limit: usize = limit.parse().map_err(|_| invalid())?;
        let length = header(&head, "content-length")
            .map_or(Ok(0), str::parse::<u64>)
            .map_err(|_| invalid())?;
        let mut request = Self {
            ticket: ticket.to_owned(),
            return_socket: socket.to_owned(),
            body: Vec::new(),
            is_complete: false,
            is_chunked: header(&head, "transfer-encoding").is_some(),
            chunk_rest: 0,
            memory: budget.reserve(tenant),
            head,
        };
        request.reserve(0)?;
        if !request.is_chunked {
            let wanted = usize::try_from(length).unwrap_or(usize::MAX).min(limit);
            request.read_body(input, wanted, wanted).await?;
            request.is_complete = wanted as u64 == length;
        }
        while request.is_chunked && !request.is_complete && request.body.len() <= limit {
            let line = read_line(input).await?;
            let size = str::from_utf8(line.trim_ascii())
                .ok()
                .and_then(|size| usize::from_str_radix(size, 16).ok());
            let size = size.ok_or_else(invalid)?;
            request.is_complete = size == 0;
            let wanted = size.min(limit + 1 - request.body.len());
            request.read_body(input, wanted, limit + 1).await?;
            request.chunk_rest = size - wanted;
            if size > 0 && request.chunk_rest == 0 {
                read_line(input).await?;
            }
        }
        Ok(request)
    }

    /// Appends `bytes` to a body that is expected to have at most `expected`. It reserves memory only as data arrives, so a
    /// client that sends nothing takes little of the budget.
    async fn read_body(
        &mut self,
        input: &mut (impl AsyncBufRead + Unpin),
        mut bytes: usize,
        expected: usize,
    ) -> Result<(), UploadError> {
        while bytes > 0 {
            let available = input.fill_buf().await?;
            let part = &available[..available.len().min(bytes)];
            if part.is_empty() {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
            let count = part.len();
            let needed = self.body.len() + part.len();
            if needed > self.body.capacity() {
                self.reserve((needed + needed / 2).min(expected).max(needed))?;
            }
            self.body.extend_from_slice(part);
            input.consume(count);
            bytes -= count;
        }
        Ok(())
    }

    fn reserve(&mut self, body_bytes: usize) -> Result<(), UploadError> {
        if !self.memory.resize(CONNECTION_BYTES + self.head.capacity() + body_bytes) {
            return Err(UploadError::OverBudget);
        }
        self.body.reserve_exact(body_bytes - self.body.len());
        Ok(())
    }

    /// Writes what has been read, and frees it. Its budget stays reserved for the request host's copy.
    pub(super) async fn write(&mut self, output: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        let mut start = std::mem::take(&mut self.head);
        let body = std::mem::take(&mut self.body);
        let mut end = Vec::new();
        if self.is_chunked && !body.is_empty() {
            start.extend(format!("{:x}\r\n", body.len().saturating_add(self.chunk_rest)).bytes());
            end.extend(if self.chunk_rest == 0 { &b"\r\n"[..] } else { &[] });
        }
        if self.is_chunked && self.is_complete {
            end.extend(b"0\r\n");
        }
        for part in [start, body, end] {
            output.write_all(&part).await?;
        }
        Ok(())
    }
}

// === impl UploadError ===

impl UploadError {
    /// Returns the status line of the response, if one is still possible.
    pub(super) fn status(&self) -> Option<&'static str> {
        match self {
            Self::Timeout => Some("408 Request Timeout"),
            Self::OverBudget | Self::Handover(_) => Some("503 Service Unavailable"),
            Self::Connection(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[tokio::test]
    async fn the_request_continues_where_the_limit_stopped_reading() {
        let length = "Content-Length";
        let chunked = "transfer-encoding: chunked";
        for (framing, sent, body, is_complete, relayed) in [
            (&*format!("{length}: 4"), "abcd", "abcd", true, "abcd"),
            (&format!("{length}: 5"), "abcde", "abcd", false, "abcde"),
            (
                chunked,
                "1\r\na\r\n6\r\nbcdefg\r\n0\r\n\r\n",
                "abcde",
                false,
                "7\r\nabcdefg\r\n0\r\n\r\n",
            ),
            (chunked, "0\r\n\r\n", "", true, "0\r\n\r\n"),
            (
                chunked,
                "1\r\na\r\n3\r\nbcd\r\n0\r\nt: 1\r\n\r\n",
                "abcd",
                true,
                "4\r\nabcd\r\n0\r\nt: 1\r\n\r\n",
            ),
            (
                chunked,
                "4\r\nabcd\r\n1\r\ne\r\n1\r\nf\r\n0\r\n\r\n",
                "abcde",
                false,
                "5\r\nabcde\r\n1\r\nf\r\n0\r\n\r\n",
            ),
        ] {
            let head = format!("POST / HTTP/1.1\r\n{framing}\r\nx-haptic-upload: 4|shop|t|s\r\n\r\n");
            let text = format!("{head}{sent}");
            let mut output = Vec::new();
            let mut input = text.as_bytes();
            let mut request = BufferedRequest::read(&mut input, &FairBudget::new(1 << 20))
                .await
                .unwrap();
            assert_eq!(
                (&request.body[..], request.is_complete),
                (body.as_bytes(), is_complete),
                "{sent}"
            );
            request.write(&mut output).await.unwrap();
            assert_eq!(
                String::from_utf8([&output, input].concat()).unwrap(),
                format!("{head}{relayed}")
            );
        }
    }
}
