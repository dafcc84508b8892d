//! HTTP requests with time and size limits, and classification of their failures.

use std::{sync::Arc, time::Duration};

use bytes::{Buf as _, Bytes, BytesMut};
use http::{Method, Request, Response, StatusCode, header};
use http_body_util::BodyExt as _;
use hyper_util::client::legacy;
use kube::{Client, client::Body};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::{Instant, sleep, timeout},
};

use crate::{ApiError, ErrorResponse};

/// A client for the API server. Cheap to clone.
#[derive(Clone)]
pub struct Api {
    client: Client,
    limits: Limits,
    lists: Arc<Semaphore>,
}

/// The limits that apply to all requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The timeout for a complete non-watch response, such as a list page, a discovery document or a Lease. Default: 30
    /// s.
    pub request: Duration,
    /// The timeout for a streaming list, after which a paginated list is used. Default: 60 s.
    pub streaming_list: Duration,
    /// The server-side timeout of a watch. Default: 290 s.
    pub watch: Duration,
    /// How long a watch may receive nothing before it is reopened. Default: 150 s.
    pub idle: Duration,
    /// The maximum number of objects per list page. Default: 500.
    pub page: usize,
    /// The maximum size of a list page or a watch event. Default: 128 MiB.
    pub bytes: usize,
    /// The maximum number of concurrent lists. Each response is briefly in memory twice. Default: 4.
    pub lists: usize,
    /// How often a non-watch request is repeated within its timeout, after a response with `Retry-After` or a broken
    /// GET. Default: 0, because the controller's callers have their own backoff.
    pub retries: u32,
}

/// The lines of a streaming response.
pub(crate) struct Lines {
    body: Body,
    buffer: BytesMut,
    /// The length of the buffer prefix that is known to contain no newline.
    searched: usize,
    limit: usize,
}

// === impl Limits ===

impl Default for Limits {
    fn default() -> Self {
        Self {
            request: Duration::from_secs(30),
            streaming_list: Duration::from_mins(1),
            watch: Duration::from_secs(290),
            idle: Duration::from_secs(150),
            page: 500,
            bytes: 128 << 20,
            lists: 4,
            retries: 0,
        }
    }
}

impl Limits {
    /// Returns the limits for a command that would fail at the first error. It retries as kubectl does.
    pub fn for_command() -> Self {
        Self {
            retries: 10,
            ..Self::default()
        }
    }
}

// === impl Api ===

impl Api {
    pub fn new(client: Client, limits: Limits) -> Self {
        Self {
            client,
            limits,
            lists: Arc::new(Semaphore::new(limits.lists.max(1))),
        }
    }

    pub fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Sends a GET request and returns the complete body.
    pub(crate) async fn get(&self, uri: &str, accept: &str) -> Result<Bytes, ApiError> {
        let request = Request::get(uri).header(header::ACCEPT, accept).body(Bytes::new());
        self.fetch(request.expect("paths and queries are escaped")).await
    }

    /// Writes a JSON object and returns the object that the server stored.
    pub(crate) async fn write(&self, method: Method, uri: &str, object: Vec<u8>) -> Result<Bytes, ApiError> {
        self.send(method, uri, JSON, object).await
    }

    /// Sends a body and returns the JSON response.
    pub(crate) async fn send(
        &self,
        method: Method,
        uri: &str,
        content_type: &str,
        body: Vec<u8>,
    ) -> Result<Bytes, ApiError> {
        let request = Request::builder()
            .method(method)
            .uri(uri)
            .header(header::ACCEPT, JSON)
            .header(header::CONTENT_TYPE, content_type)
            .body(Bytes::from(body));
        self.fetch(request.expect("paths and queries are escaped")).await
    }

    /// Opens a streaming response. The timeout covers only the response headers.
    pub(crate) async fn lines(&self, uri: &str, accept: &str) -> Result<Lines, ApiError> {
        let request = Request::get(uri).header(header::ACCEPT, accept).body(Body::empty());
        let request = request.expect("paths and queries are escaped");
        let response = self.with_timeout(async { self.send_checked(request).await }).await?;
        let limit = self.limits.bytes;
        Ok(Lines {
            body: response.into_body(),
            buffer: BytesMut::new(),
            searched: 0,
            limit,
        })
    }

    /// Waits for a permit to list.
    pub(crate) async fn list_permit(&self) -> SemaphorePermit<'_> {
        self.lists.acquire().await.expect("the semaphore is never closed")
    }

    async fn fetch(&self, request: Request<Bytes>) -> Result<Bytes, ApiError> {
        let deadline = Instant::now() + self.limits.request;
        for _ in 0..self.limits.retries {
            let error = match self.fetch_once(request.clone()).await {
                Ok(body) => return Ok(body),
                Err(error) => error,
            };

            match retry_delay(request.method(), &error) {
                Some(delay) if Instant::now() + delay < deadline => sleep(delay).await,
                _ => return Err(error),
            }
        }
        self.fetch_once(request).await
    }

    async fn fetch_once(&self, request: Request<Bytes>) -> Result<Bytes, ApiError> {
        self.with_timeout(async {
            let response = self.send_checked(request.map(Body::from)).await?;
            collect(response.into_body(), self.limits.bytes).await
        })
        .await
    }

    async fn with_timeout<T>(&self, fetch: impl Future<Output = Result<T, ApiError>>) -> Result<T, ApiError> {
        let limit = self.limits.request;
        timeout(limit, fetch).await.unwrap_or(Err(ApiError::TimedOut(limit)))
    }

    async fn send_checked(&self, request: Request<Body>) -> Result<Response<Body>, ApiError> {
        let response = self.client.send(request).await.map_err(ApiError::Unreachable)?;
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let retry_after = response
            .headers()
            .get(header::RETRY_AFTER)
            .and_then(|value| value.to_str().ok());
        let retry_after = retry_after.map(str::to_owned);
        // An unreadable error body is treated as empty.
        let body = collect(response.into_body(), MAX_ERROR_BODY_BYTES)
            .await
            .unwrap_or_default();
        Err(ApiError::Rejected(ErrorResponse::from_http(
            code(status),
            retry_after.as_deref(),
            &body,
        )))
    }
}

// === impl Lines ===

impl Lines {
    /// Returns the next line without its newline, or `None` if the server closed the stream cleanly. Cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, ApiError> {
        loop {
            if let Some(line) = self.next_buffered() {
                return Ok(Some(line));
            }
            if self.buffer.len() > self.limit {
                return Err(ApiError::ObjectTooLarge { limit: self.limit });
            }
            match self.body.frame().await {
                Some(Ok(frame)) => {
                    if let Ok(data) = frame.into_data() {
                        self.buffer.extend_from_slice(&data);
                    }
                }
                Some(Err(error)) => return Err(ApiError::Unreachable(error)),
                // Data without a trailing newline is truncated, so discard it.
                None => return Ok(None),
            }
        }
    }

    /// Returns the next line if it is already buffered.
    pub(crate) fn next_buffered(&mut self) -> Option<Bytes> {
        loop {
            let end = self.buffer[self.searched..].iter().position(|byte| *byte == b'\n');
            let Some(end) = end.map(|end| self.searched + end) else {
                self.searched = self.buffer.len();
                return None;
            };
            self.searched = 0;
            let line = self.buffer.split_to(end).freeze();
            self.buffer.advance(1);
            if !line.is_empty() {
                return Some(line);
            }
        }
    }
}

/// Returns the delay after which a failed request may be repeated.
fn retry_delay(method: &Method, error: &ApiError) -> Option<Duration> {
    match error {
        ApiError::Rejected(ErrorResponse {
            code: 429 | 500..,
            retry_after,
            ..
        }) => *retry_after,
        // A write may have taken effect before its connection broke.
        ApiError::Unreachable(cause) if method == Method::GET && is_broken_connection(cause) => Some(RECONNECT_DELAY),
        _ => None,
    }
}

/// Returns whether the connection was open before the error. A wrong address or CA is reported at once.
fn is_broken_connection(error: &kube::Error) -> bool {
    match error {
        kube::Error::HyperError(_) => true,
        kube::Error::Service(cause) => !cause.downcast_ref().is_some_and(legacy::Error::is_connect),
        _ => false,
    }
}

async fn collect(mut body: Body, limit: usize) -> Result<Bytes, ApiError> {
    let mut collected = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(ApiError::Unreachable)?;
        if let Ok(data) = frame.into_data() {
            if collected.len() + data.len() > limit {
                return Err(ApiError::TooLarge { limit });
            }
            collected.extend_from_slice(&data);
        }
    }
    Ok(collected.freeze())
}

fn code(status: StatusCode) -> u16 {
    status.as_u16()
}

pub(crate) const JSON: &str = "application/json";

const MAX_ERROR_BODY_BYTES: usize = 64 << 10;
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
