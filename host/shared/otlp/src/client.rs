//! Sends the exporter's requests and retries them.
//!
//! The exporter's own retries hide the cause of a failure, and forget `Retry-After` between batches.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, SystemTime},
};

use async_trait::async_trait;
use haptic_http::client_builder;
use haptic_util::root_cause;
use opentelemetry_http::{Bytes, HttpClient, HttpError, Request, Response};
use parking_lot::Mutex;
use reqwest::{Client, StatusCode, header};
use tokio::time::{Instant, sleep_until};

use crate::{Endpoint, SetupError, rejection::Rejection};

/// Timeout for one request, including its response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The delays between retries, unless the receiver sends `Retry-After`.
const RETRY_DELAYS: [Duration; 3] = [Duration::from_secs(1), Duration::from_secs(2), Duration::from_secs(4)];
/// The cap on `Retry-After`.
const MAX_RETRY_AFTER: Duration = Duration::from_mins(1);
/// A successful response has at most a count and a message.
const MAX_RESPONSE_BYTES: usize = 64 << 10;

pub(crate) struct RetryingClient {
    client: Client,
    endpoint: Endpoint,
    backoff: Mutex<Backoff>,
    /// The spans that the receiver has rejected in successful responses. The exporter takes the count.
    rejected: Arc<AtomicU64>,
}

struct Backoff {
    /// Whether the last request failed. Only the first of consecutive failures is logged.
    failing: bool,
    /// The earliest time for the next request, which may belong to the next batch.
    not_before: Instant,
}

/// A failed request.
struct ExportFailure {
    /// Omits the URL, which may contain a password.
    message: String,
    retryable: bool,
    retry_after: Option<Duration>,
}

// === impl RetryingClient ===

impl RetryingClient {
    pub(crate) fn new(endpoint: Endpoint, rejected: Arc<AtomicU64>) -> Result<Self, SetupError> {
        let builder = || client_builder().timeout(REQUEST_TIMEOUT);
        let client = match builder().build() {
            // Plain HTTP also works in an image without CA certificates.
            Err(_) if endpoint.url.scheme() == "http" => builder().tls_certs_only([]).build(),
            result => result,
        };
        let backoff = Mutex::new(Backoff {
            failing: false,
            not_before: Instant::now(),
        });
        Ok(Self {
            client: client.map_err(SetupError::Client)?,
            endpoint,
            backoff,
            rejected,
        })
    }

    async fn post(&self, request: &Request<Bytes>) -> Result<Option<Rejection>, ExportFailure> {
        let post = self
            .client
            .post(self.endpoint.url.clone())
            .headers(request.headers().clone());
        let response = post
            .body(request.body().clone())
            .send()
            .await
            .map_err(|error| ExportFailure {
                message: root_cause(&error.without_url()),
                retryable: true,
                retry_after: None,
            })?;
        let status = response.status();
        if status.is_success() {
            return Ok(Rejection::from_body(
                &read_start(response).await,
                self.endpoint.protocol,
            ));
        }
        let retry_after = response
            .headers()
            .get(header::RETRY_AFTER)
            .and_then(|value| value.to_str().ok());
        Err(ExportFailure {
            message: format!("the receiver responded with {status}"),
            retryable: is_retryable(status),
            retry_after: retry_after.and_then(|value| parse_retry_after(value, SystemTime::now())),
        })
    }
}

#[async_trait]
impl HttpClient for RetryingClient {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        for delay in RETRY_DELAYS.map(Some).into_iter().chain([None]) {
            let not_before = self.backoff.lock().not_before;
            sleep_until(not_before).await;
            let result = self.post(&request).await;
            let mut backoff = self.backoff.lock();
            let problem = match &result {
                Ok(rejection) => rejection.as_ref().map(|rejection| &rejection.message),
                Err(failure) => Some(&failure.message),
            };
            let was_failing = std::mem::replace(&mut backoff.failing, problem.is_some());
            if let Some(error) = problem.filter(|_| !was_failing) {
                let setting = self.endpoint.setting;
                tracing::warn!(error, "failed to export traces; check the receiver at {setting}");
            }

            let failure = match result {
                Ok(rejection) => {
                    let spans = rejection.map_or(0, |rejection| rejection.spans);
                    self.rejected.store(spans, Ordering::Relaxed);
                    return Ok(Response::default());
                }
                Err(failure) => failure,
            };
            if !failure.retryable {
                break;
            }
            backoff.not_before = Instant::now() + failure.retry_after.or(delay).unwrap_or_default();
        }
        Err("the receiver did not accept the spans".into())
    }
}

impl fmt::Debug for RetryingClient {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("RetryingClient").finish_non_exhaustive()
    }
}

/// Returns the start of a body, or what has arrived before an error.
async fn read_start(mut response: reqwest::Response) -> Vec<u8> {
    let mut body = Vec::new();
    while body.len() < MAX_RESPONSE_BYTES
        && let Ok(Some(chunk)) = response.chunk().await
    {
        body.extend_from_slice(&chunk);
    }
    body
}

/// Returns true for the only statuses that the OTLP specification allows a client to retry.
fn is_retryable(status: StatusCode) -> bool {
    matches!(status.as_u16(), 429 | 502 | 503 | 504)
}

/// Parses a `Retry-After` value, which is a number of seconds or a date.
fn parse_retry_after(value: &str, now: SystemTime) -> Option<Duration> {
    let delay = match value.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => httpdate::parse_http_date(value).ok()?.duration_since(now).ok()?,
    };
    Some(delay.min(MAX_RETRY_AFTER))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date_and_has_a_limit() {
        for (value, seconds) in [
            ("7", Some(7)),
            ("86400", Some(60)),
            ("Thu, 01 Jan 1970 00:00:30 GMT", Some(20)),
            ("Thu, 01 Jan 1970 00:00:05 GMT", None),
            ("soon", None),
        ] {
            let now = SystemTime::UNIX_EPOCH + Duration::from_secs(10);
            assert_eq!(
                parse_retry_after(value, now),
                seconds.map(Duration::from_secs),
                "{value}"
            );
        }
    }
}
