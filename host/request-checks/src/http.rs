//! The HTTP client of checks and plugins. It requests only URLs that the operator allows.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use haptic_request::{CheckError, Headers, Response};
use haptic_util::root_cause;
use reqwest::{Client, Method, redirect::Policy};
use url::Url;

const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_BODY_BYTES: usize = 1 << 20;
/// With these headers, a caller could reach another site behind an allowed address, or change the framing.
const RESERVED_HEADERS: [&str; 6] = ["host", "content-length", "transfer-encoding", "connection", "upgrade", "te"];

/// A client that follows no redirects, uses no proxy and trusts the system's CAs.
#[derive(Clone, Debug)]
pub struct HttpClient {
    prefixes: Arc<[Url]>,
}

/// Returns whether `url` has the origin of one of the prefixes, and starts with its path segments.
pub fn is_allowed(prefixes: &[String], url: &str) -> bool {
    parse_url(url).is_some_and(|url| prefixes.iter().filter_map(|it| parse_prefix(it)).any(|it| is_under(&it, &url)))
}

/// Reads the system's CAs now instead of at the first request.
pub fn load_system_cas() {
    let _ = shared_client();
}

// === impl HttpClient ===

impl HttpClient {
    pub fn new(allowed_prefixes: &[String]) -> Result<Self, CheckError> {
        let parse = |prefix: &String| {
            parse_prefix(prefix).ok_or_else(|| {
                CheckError::Settings("an allowed URL must be an http or https URL without a user or a query".to_owned())
            })
        };
        Ok(Self { prefixes: allowed_prefixes.iter().map(parse).collect::<Result<_, _>>()? })
    }

    /// Sends a request. It fails after 10 s, or if the response's body is larger than 1 MiB.
    pub async fn send(
        &self,
        method: &str,
        url: &str,
        headers: &Headers,
        body: Vec<u8>,
    ) -> Result<Response, CheckError> {
        let url = self.allowed_url(url).map_err(CheckError::Unavailable)?;
        // The path and the query can contain a credential.
        let origin = url.origin().ascii_serialization();
        let failed = |reason: &str| CheckError::Unavailable(format!("the request to {origin} failed: {reason}"));
        let transport_error = |error: reqwest::Error| failed(&root_cause(&error.without_url()));

        let method = method.parse::<Method>().ok().filter(|it| !it.as_str().eq_ignore_ascii_case("CONNECT"));
        let method = method.ok_or_else(|| failed("the method is not allowed"))?;
        let mut request = shared_client().map_err(failed)?.request(method, url);
        for (name, value) in headers {
            if RESERVED_HEADERS.iter().any(|it| it.eq_ignore_ascii_case(name)) {
                return Err(failed(&format!("the header `{name}` cannot be set")));
            }
            request = request.header(name.as_str(), value.as_slice());
        }
        let mut response = request.body(body).send().await.map_err(transport_error)?;

        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(transport_error)? {
            if body.len() + chunk.len() > MAX_BODY_BYTES {
                return Err(failed("the response is larger than 1 MiB"));
            }
            body.extend_from_slice(&chunk);
        }
        let headers = response.headers().iter().map(|(name, value)| (name.to_string(), value.as_bytes().to_vec()));
        Ok(Response { status: response.status().as_u16(), headers: headers.collect(), body })
    }

    /// Parses a URL that this client may request.
    pub(crate) fn allowed_url(&self, url: &str) -> Result<Url, String> {
        let url = parse_url(url).ok_or("the URL is not an http or https URL without a user")?;
        if self.prefixes.iter().any(|prefix| is_under(prefix, &url)) {
            return Ok(url);
        }
        Err(format!("the URL at {} is not allowed by the operator", url.origin().ascii_serialization()))
    }
}

/// Returns the client of the process, so that all checks share one copy of the CAs. It keeps no cookies or credentials.
fn shared_client() -> Result<&'static Client, &'static str> {
    static CLIENT: OnceLock<Result<Client, String>> = OnceLock::new();
    let client = CLIENT.get_or_init(|| {
        // The provider is process-wide. An error means that the same one is already installed.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let builder = || {
            Client::builder()
                .redirect(Policy::none())
                .no_proxy()
                .timeout(TIMEOUT)
                .pool_max_idle_per_host(16)
                .pool_idle_timeout(Duration::from_secs(4))
                .user_agent(concat!("haptic/", env!("CARGO_PKG_VERSION")))
        };
        // Plain HTTP also works in an image without CA certificates.
        builder().build().or_else(|_| builder().tls_certs_only([]).build()).map_err(|error| root_cause(&error))
    });
    client.as_ref().map_err(String::as_str)
}

pub(crate) fn parse_url(text: &str) -> Option<Url> {
    let url = Url::parse(text).ok()?;
    (matches!(url.scheme(), "http" | "https") && url.username().is_empty() && url.password().is_none()).then_some(url)
}

fn parse_prefix(text: &str) -> Option<Url> {
    parse_url(text).filter(|url| url.query().is_none() && url.fragment().is_none())
}

fn is_under(prefix: &Url, url: &Url) -> bool {
    let base = prefix.path().trim_end_matches('/');
    let Some(rest) = url.path().strip_prefix(base) else { return false };
    // The parser has resolved `/../`, but some servers also resolve `..%2f`, `..;` or doubly encoded dots.
    let may_escape =
        !base.is_empty() && rest.to_ascii_lowercase().replace("%25", "%").replace("%2e", ".").contains("..");
    prefix.origin() == url.origin() && (rest.is_empty() || rest.starts_with('/')) && !may_escape
}
