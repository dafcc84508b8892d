//! The HTTP transport. It limits connect time, body size and redirects, and sends credentials only to their own origin.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::{Duration, SystemTime},
};

use bytes::{Bytes, BytesMut};
use futures_util::StreamExt as _;
use haptic_http::client_builder;
use haptic_util::{Backoff, root_cause};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use reqwest::{Certificate, Client, Url};
use thiserror::Error;

use crate::{FetchError, MAX_MODULE_BYTES, Reason};

/// Maximum number of redirects per request.
const MAX_REDIRECTS: usize = 10;

/// Maximum number of retries of one request to a registry.
const MAX_RETRIES: u32 = 2;
/// The longest delay before such a retry. A longer `Retry-After` fails the fetch, and delays the next one.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), MAX_RETRY_DELAY);
/// The longest delay that a server can cause.
const MAX_RETRY_AFTER: Duration = Duration::from_hours(1);

/// Size and time limits of one fetch.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum module size. Default: 64 MiB, the plugin host's limit.
    pub module_bytes: u64,
    /// Timeout for all requests of one fetch combined. Default: 2 min.
    pub total: Duration,
    /// Connect timeout. Default: 10 s.
    pub connect: Duration,
}

/// The HTTP client. Cheap to clone.
#[derive(Clone)]
pub struct Transport {
    /// Created lazily, so that a process that fetches nothing needs no CA certificates.
    client: Arc<OnceLock<Result<Client, FetchError>>>,
    ca_certificates: Arc<[Certificate]>,
    pub(crate) limits: Limits,
}

#[derive(Debug, Error)]
pub enum TransportError {
    #[error("reading a CA certificate for plugin modules")]
    Authority(#[source] reqwest::Error),
}

#[derive(Clone)]
pub(crate) struct FetchRequest {
    pub(crate) method: Method,
    pub(crate) url: Url,
    pub(crate) headers: HeaderMap,
    /// Sent only to the origin of `url`.
    pub(crate) authorization: Option<HeaderValue>,
    pub(crate) body: Bytes,
}

/// The `Authorization` value of each origin.
#[derive(Clone, Default)]
pub(crate) struct Authorizations(BTreeMap<String, HeaderValue>);

/// A response whose body has not been read yet.
pub(crate) struct HttpResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    response: reqwest::Response,
    redacted: Arc<str>,
}

// === impl Transport ===

impl Transport {
    /// Creates a transport that trusts the system's CAs, or those in `SSL_CERT_FILE`.
    pub fn new(limits: Limits) -> Result<Self, TransportError> {
        Self::with_ca_certificates(limits, &[])
    }

    /// Creates a transport that also trusts the given PEM CA certificates.
    pub fn with_ca_certificates(limits: Limits, ca_certificates: &[&[u8]]) -> Result<Self, TransportError> {
        let certificates = ca_certificates.iter().map(|pem| Certificate::from_pem(pem));
        let ca_certificates: Vec<_> = certificates
            .collect::<Result<_, _>>()
            .map_err(TransportError::Authority)?;
        Ok(Self {
            client: Arc::default(),
            ca_certificates: ca_certificates.into(),
            limits,
        })
    }

    fn client(&self) -> Result<&Client, FetchError> {
        let created = self.client.get_or_init(|| {
            let builder = client_builder().connect_timeout(self.limits.connect);
            let builder = match &*self.ca_certificates {
                [] => builder,
                ca_certificates => builder.tls_certs_merge(ca_certificates.iter().cloned()),
            };
            builder.build().map_err(|error| {
                let message = format!("failed to create the HTTP client: {}", root_cause(&error));
                let next = "install the ca-certificates package, or set SSL_CERT_FILE to a CA bundle";
                FetchError::new(Reason::Unreachable, message, next)
            })
        });
        created.as_ref().map_err(Clone::clone)
    }

    /// Runs a fetch under the overall timeout.
    pub(crate) async fn with_timeout<T>(
        &self,
        description: &str,
        fetch: impl Future<Output = Result<T, FetchError>>,
    ) -> Result<T, FetchError> {
        let total = self.limits.total;
        tokio::time::timeout(total, fetch).await.unwrap_or_else(|_| {
            let message = format!("fetching {description} took longer than {total:?}");
            Err(FetchError::new(
                Reason::TimedOut,
                message,
                "check the server's load and the network path to it",
            ))
        })
    }

    /// Sends a request and follows redirects. Error statuses are returned as responses.
    pub(crate) async fn send(&self, request: FetchRequest) -> Result<HttpResponse, FetchError> {
        self.follow_redirects(request, &Authorizations::default()).await
    }

    /// Sends a request like [`Self::send`], and repeats it while the server reports a temporary error.
    pub(crate) async fn send_with_retries(
        &self,
        request: &FetchRequest,
        authorizations: &Authorizations,
    ) -> Result<HttpResponse, FetchError> {
        for retry in 0..MAX_RETRIES {
            let response = self.follow_redirects(request.clone(), authorizations).await?;
            let is_temporary = matches!(response.status.as_u16(), 408 | 429 | 500 | 502 | 503 | 504);
            let delay = RETRY_BACKOFF
                .delay(retry)
                .max(response.retry_after().unwrap_or_default());
            if !is_temporary || delay > MAX_RETRY_DELAY {
                return Ok(response);
            }

            drop(response);
            tokio::time::sleep(delay).await;
        }

        self.follow_redirects(request.clone(), authorizations).await
    }

    async fn follow_redirects(
        &self,
        mut request: FetchRequest,
        authorizations: &Authorizations,
    ) -> Result<HttpResponse, FetchError> {
        let first = request.url.clone();
        for _ in 0..=MAX_REDIRECTS {
            if let Some(authorization) = authorizations.get(&request.url) {
                request.authorization = Some(authorization.clone());
            }
            let response = self.exchange(&request).await?;
            let Some(location) = response.redirect_location(&request.method) else {
                return Ok(response);
            };

            let next = response.resolve(location)?;
            if next.origin() != request.url.origin() {
                // The only POST with a body is the form that contains an identity token.
                if request.method == Method::POST && !request.body.is_empty() {
                    let message = format!("{} redirects a login to {}", response.redacted, redact(&next));
                    let hint = "configure the registry with the final URL of its token server";
                    return Err(FetchError::new(Reason::RedirectRefused, message, hint));
                }
                request.authorization = None;
            }
            request.url = next;
        }

        let message = format!("{} redirects more than {MAX_REDIRECTS} times", redact(&first));
        Err(FetchError::new(
            Reason::RedirectRefused,
            message,
            "use the final URL of the redirects",
        ))
    }

    async fn exchange(&self, request: &FetchRequest) -> Result<HttpResponse, FetchError> {
        let mut outgoing = self
            .client()?
            .request(request.method.clone(), request.url.clone())
            .headers(request.headers.clone())
            .body(request.body.clone());
        if let Some(authorization) = &request.authorization {
            outgoing = outgoing.header(header::AUTHORIZATION, authorization.clone());
        }

        let redacted: Arc<str> = redact(&request.url).into();
        let response = outgoing
            .send()
            .await
            .map_err(|error| transport_error(error, &redacted))?;
        Ok(HttpResponse {
            status: response.status(),
            headers: response.headers().clone(),
            response,
            redacted,
        })
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            module_bytes: MAX_MODULE_BYTES,
            total: Duration::from_mins(2),
            connect: Duration::from_secs(10),
        }
    }
}

// === impl FetchRequest ===

impl FetchRequest {
    pub(crate) fn get(url: Url) -> Self {
        Self::new(Method::GET, url)
    }

    pub(crate) fn new(method: Method, url: Url) -> Self {
        Self {
            method,
            url,
            headers: HeaderMap::new(),
            authorization: None,
            body: Bytes::new(),
        }
    }

    pub(crate) fn header(mut self, name: HeaderName, value: &'static str) -> Self {
        self.headers.append(name, HeaderValue::from_static(value));
        self
    }
}

// === impl Authorizations ===

impl Authorizations {
    pub(crate) fn insert(&mut self, url: &Url, authorization: HeaderValue) {
        self.0.insert(url.origin().ascii_serialization(), authorization);
    }

    fn get(&self, url: &Url) -> Option<&HeaderValue> {
        self.0.get(&url.origin().ascii_serialization())
    }
}

// === impl HttpResponse ===

impl HttpResponse {
    /// Returns the URL that produced the response, after all redirects.
    pub(crate) fn url(&self) -> &Url {
        self.response.url()
    }

    /// Resolves a URL in one of the response's headers. Fails if it has another scheme.
    pub(crate) fn resolve(&self, location: &str) -> Result<Url, FetchError> {
        redirected(self.url(), location, &self.redacted)
    }

    /// Returns the values of a header, without those that are not ASCII.
    pub(crate) fn header_values(&self, name: HeaderName) -> impl Iterator<Item = &str> {
        let values = self.headers.get_all(name).into_iter();
        values.filter_map(|value| value.to_str().ok())
    }

    /// Returns the target of a redirect that keeps the request's method.
    fn redirect_location(&self, method: &Method) -> Option<&str> {
        let is_read = matches!(*method, Method::GET | Method::HEAD);
        match self.status.as_u16() {
            301..=303 if is_read => self.header_values(header::LOCATION).next(),
            307 | 308 => self.header_values(header::LOCATION).next(),
            _ => None,
        }
    }

    /// Parses `Retry-After`, which is a number of seconds or a date.
    fn retry_after(&self) -> Option<Duration> {
        let value = self.header_values(header::RETRY_AFTER).next()?;
        let delay = if let Ok(seconds) = value.parse() {
            Duration::from_secs(seconds)
        } else {
            let date = httpdate::parse_http_date(value).ok()?;
            date.duration_since(SystemTime::now()).ok()?
        };
        Some(delay.min(MAX_RETRY_AFTER))
    }

    /// Returns the redacted URL that produced the response.
    pub(crate) fn redacted(&self) -> &str {
        &self.redacted
    }

    /// Reads a body of at most `limit` bytes. Checks both `Content-Length` and the streamed size.
    pub(crate) async fn read(self, limit: u64) -> Result<Bytes, FetchError> {
        let redacted = self.redacted;
        let too_large = || {
            let message = format!("{redacted} exceeds the limit of {limit} bytes");
            FetchError::new(
                Reason::TooLarge,
                message,
                "optimize the plugin for size, or correct the URL",
            )
        };
        if self.response.content_length().is_some_and(|length| length > limit) {
            return Err(too_large());
        }
        let mut read = BytesMut::new();
        let mut stream = self.response.bytes_stream();
        while let Some(chunk) = stream.next().await {
            let chunk = chunk.map_err(|error| transport_error(error, &redacted))?;
            if (read.len() + chunk.len()) as u64 > limit {
                return Err(too_large());
            }
            read.extend_from_slice(&chunk);
        }
        Ok(read.freeze())
    }

    /// Converts an unsuccessful status into an error.
    pub(crate) fn status_error(&self) -> FetchError {
        let redacted = &self.redacted;
        let status = self.status.as_u16();
        match status {
            404 | 410 => {
                let message = format!("{redacted} was not found (HTTP {status})");
                FetchError::new(
                    Reason::NotFound,
                    message,
                    "correct the URL, or publish the module there",
                )
            }
            401 | 403 | 407 => {
                let message = format!("access to {redacted} was denied (HTTP {status})");
                FetchError::new(
                    Reason::Unauthorized,
                    message,
                    "set a pullSecret with read access, or correct its password",
                )
            }
            _ => {
                let message = format!("{redacted} returned HTTP {status}");
                let hint = if self.status == StatusCode::TOO_MANY_REQUESTS {
                    "wait for the server's rate limit, which may be higher with credentials"
                } else {
                    "check the server; the fetch will be retried"
                };
                FetchError {
                    retry_after: self.retry_after(),
                    ..FetchError::new(Reason::ServerError, message, hint)
                }
            }
        }
    }
}

/// Formats a URL without its user name, password and query, which may be secret.
pub(crate) fn redact(url: &Url) -> String {
    let origin = url.origin().ascii_serialization();
    let query = if url.query().is_some() { "?…" } else { "" };
    format!("{origin}{}{query}", url.path())
}

fn redirected(from: &Url, location: &str, redacted: &str) -> Result<Url, FetchError> {
    let status_error = |message| {
        FetchError::new(
            Reason::RedirectRefused,
            message,
            "use the redirect's target URL directly, including its scheme",
        )
    };
    let mut next = from
        .join(location)
        .map_err(|_| status_error(format!("{redacted} redirects to an invalid URL")))?;
    if next.scheme() != from.scheme() {
        return Err(status_error(format!(
            "{redacted} redirects to another scheme, {}",
            redact(&next)
        )));
    }
    // Drop any credentials that the server put in the redirect URL.
    let stripped = next.set_username("").is_ok() && next.set_password(None).is_ok();
    if next.host_str().is_none() || !stripped {
        return Err(status_error(format!("{redacted} redirects to a URL without a host")));
    }
    Ok(next)
}

fn transport_error(error: reqwest::Error, redacted: &str) -> FetchError {
    if error.is_timeout() && !error.is_connect() {
        let message = format!("{redacted} did not respond in time");
        return FetchError::new(
            Reason::TimedOut,
            message,
            "check the server's load and the network path to it",
        );
    }
    // The error includes the full URL, which may contain secrets.
    let error = error.without_url();
    let message = format!("{redacted} cannot be reached: {}", root_cause(&error));
    FetchError::new(
        Reason::Unreachable,
        message,
        "check that the server is running and reachable",
    )
}
