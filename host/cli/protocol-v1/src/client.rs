//! A protocol v1 client.

use std::{io, path::Path};

use bytes::Bytes;
use thiserror::Error;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixStream,
};

use crate::{FrameTooLarge, Frames, Response, ResponseVerdict, VERSION, ValidationRequest, frame};

/// A persistent connection to a validator.
///
/// Callers apply their own timeouts. They must drop the client after a timeout, or the late response would be matched
/// with the next request.
#[derive(Debug)]
pub struct Client {
    stream: UnixStream,
    frames: Frames,
}

#[derive(Debug, Error)]
pub enum ClientError {
    #[error("connecting to the validator at {socket}")]
    Connect { socket: String, source: io::Error },
    #[error("sending a request to the validator")]
    Send(#[source] io::Error),
    #[error("the request of {} bytes exceeds the maximum frame size; the file set is too large for protocol v1", .0.announced)]
    RequestTooLarge(FrameTooLarge),
    #[error("reading the validator's response")]
    Read(#[source] io::Error),
    #[error("the validator closed the connection without a response")]
    Closed,
    #[error("the validator's response of {} bytes exceeds the maximum frame size", .0.announced)]
    ResponseTooLarge(FrameTooLarge),
    #[error("the validator's response is invalid: {0}")]
    InvalidResponse(serde_json::Error),
    #[error("the validator responded with protocol version {0}, not {VERSION}")]
    Version(i64),
    #[error("the validator's result {result:?} contradicts {errors} errors and {warnings} warnings")]
    Contradiction {
        result: ResponseVerdict,
        errors: usize,
        warnings: usize,
    },
}

// === impl Client ===

impl Client {
    pub async fn connect(socket: &Path) -> Result<Self, ClientError> {
        let stream = UnixStream::connect(socket)
            .await
            .map_err(|source| ClientError::Connect {
                socket: socket.display().to_string(),
                source,
            })?;
        Ok(Self {
            stream,
            frames: Frames::default(),
        })
    }

    /// Sends a request and waits for its response.
    pub async fn call(&mut self, request: &ValidationRequest) -> Result<Response, ClientError> {
        self.send(request).await?;
        self.receive().await
    }

    /// Sends a request. Responses arrive in request order.
    pub async fn send(&mut self, request: &ValidationRequest) -> Result<(), ClientError> {
        let body = serde_json::to_vec(request).expect("strings and numbers serialize to JSON");
        let frame = frame(&body).map_err(ClientError::RequestTooLarge)?;
        self.send_bytes(&frame).await
    }

    /// Sends raw bytes without framing them.
    pub async fn send_bytes(&mut self, bytes: &[u8]) -> Result<(), ClientError> {
        self.stream.write_all(bytes).await.map_err(ClientError::Send)
    }

    /// Shuts down the write half. Responses can still be received.
    pub async fn finish(&mut self) -> Result<(), ClientError> {
        self.stream.shutdown().await.map_err(ClientError::Send)
    }

    /// Receives the next response and checks that its result matches its warnings and errors.
    pub async fn receive(&mut self) -> Result<Response, ClientError> {
        let body = self.receive_body().await?.ok_or(ClientError::Closed)?;
        let response: Response = serde_json::from_slice(&body).map_err(ClientError::InvalidResponse)?;
        if response.protocol_version != VERSION {
            return Err(ClientError::Version(response.protocol_version));
        }
        if response.result != response.expected_verdict() {
            let Response {
                result,
                errors,
                warnings,
                ..
            } = response;
            return Err(ClientError::Contradiction {
                result,
                errors: errors.len(),
                warnings: warnings.len(),
            });
        }
        Ok(response)
    }

    /// Receives the next raw response body. Returns `None` if the connection closed between responses.
    pub async fn receive_body(&mut self) -> Result<Option<Bytes>, ClientError> {
        loop {
            if let Some(body) = self.frames.next_body().map_err(ClientError::ResponseTooLarge)? {
                return Ok(Some(body));
            }
            if self
                .stream
                .read_buf(self.frames.buffer())
                .await
                .map_err(ClientError::Read)?
                == 0
            {
                return if self.frames.is_empty() {
                    Ok(None)
                } else {
                    Err(ClientError::Closed)
                };
            }
        }
    }
}
