//! The HTTP client of checks and plugins. It requests only URLs that the operator allows.

use std::{
    env,
    sync::{Arc, OnceLock},
    time::Duration,
};

use haptic_http::client_builder;
use haptic_request_api::{CheckError, Headers, Response};
use haptic_util::root_cause;
use reqwest::{Client, Method, NoProxy, Proxy};
use rustls::pki_types::CertificateDer;
use url::Url;

use crate::trust;

const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_BODY_BYTES: usize = 1 << 20;
/// With these headers, a caller could reach another site behind an allowed address, or change the framing.
const RESERVED_HEADERS: [&str; 6] = [
    "host",
    "content-length",
    "transfer-encoding",
    "connection",
    "upgrade",
    "te",
];

/// A client that follows no redirects. It uses a proxy only if `HAPTIC_REQUEST_PROXY` names one.
#[derive(Clone, Debug)]
pub struct HttpClient {
    prefixes: Arc<[Url]>,
    /// `None` for the connections of the process, which trust only its CAs.
    own_pool: Option<Arc<Pool>>,
}

/// The connections that trust the same CAs. They keep no cookies or credentials.
#[derive(Debug)]
struct Pool {
    private_cas: Vec<CertificateDer<'static>>,
    client: OnceLock<Result<Client, String>>,
}

static SHARED_POOL: Pool = Pool {
    private_cas: Vec::new(),
    client: OnceLock::new(),
};

/// Returns whether `url` has the origin of one of the prefixes, and starts with its path segments.
pub fn is_allowed(prefixes: &[String], url: &str) -> bool {
    parse_url(url).is_some_and(|url| {
        prefixes
            .iter()
            .filter_map(|prefix| parse_prefix(prefix))
            .any(|prefix| is_under(&prefix, &url))
    })
}

/// Reads the system's CAs now instead of at the first request.
pub fn load_system_cas() {
    let _ = SHARED_POOL.client();
}

// === impl HttpClient ===

impl HttpClient {
    pub fn new(allowed_prefixes: &[String]) -> Result<Self, CheckError> {
        let parse = |prefix: &String| {
            parse_prefix(prefix).ok_or_else(|| {
                CheckError::Settings("an allowed URL must be an http or https URL without a user or a query".to_owned())
            })
        };
        Ok(Self {
            prefixes: allowed_prefixes.iter().map(parse).collect::<Result<_, _>>()?,
            own_pool: None,
        })
    }

    /// Also trusts the certificates in a PEM text.
    pub(crate) fn with_ca(self, pem: &str) -> Result<Self, CheckError> {
        let invalid = || CheckError::Settings("`ca.crt` is not a list of PEM certificates".to_owned());
        let pool = Pool {
            private_cas: trust::parse_pem(pem.as_bytes()).ok_or_else(invalid)?,
            client: OnceLock::new(),
        };
        Ok(Self {
            own_pool: Some(Arc::new(pool)),
            ..self
        })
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

        let method = method
            .parse::<Method>()
            .ok()
            .filter(|method| !method.as_str().eq_ignore_ascii_case("CONNECT"));
        let method = method.ok_or_else(|| failed("the method is not allowed"))?;
        let mut request = self
            .own_pool
            .as_deref()
            .unwrap_or(&SHARED_POOL)
            .client()
            .map_err(failed)?
            .request(method, url);
        for (name, value) in headers {
            if RESERVED_HEADERS
                .iter()
                .any(|reserved| reserved.eq_ignore_ascii_case(name))
            {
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
        let headers = response
            .headers()
            .iter()
            .map(|(name, value)| (name.to_string(), value.as_bytes().to_vec()));
        Ok(Response {
            status: response.status().as_u16(),
            headers: headers.collect(),
            body,
        })
    }

    /// Parses a URL that this client may request.
    pub(crate) fn allowed_url(&self, url: &str) -> Result<Url, String> {
        let url = parse_url(url).ok_or("the URL is not an http or https URL without a user")?;
        if self.prefixes.iter().any(|prefix| is_under(prefix, &url)) {
            return Ok(url);
        }
        Err(format!(
            "the URL at {} is not allowed by the operator",
            url.origin().ascii_serialization()
        ))
    }
}

// === impl Pool ===

impl Pool {
    fn client(&self) -> Result<&Client, &str> {
        self.client
            .get_or_init(|| self.build())
            .as_ref()
            .map_err(String::as_str)
    }

    fn build(&self) -> Result<Client, String> {
        let mut builder = client_builder()
            .tls_backend_preconfigured(trust::client_config(&self.private_cas).map_err(|error| error.to_string())?)
            .no_proxy()
            .timeout(TIMEOUT)
            .pool_max_idle_per_host(16)
            .pool_idle_timeout(Duration::from_secs(4));
        if let Some(url) = env::var("HAPTIC_REQUEST_PROXY")
            .ok()
            .filter(|url| !url.trim().is_empty())
        {
            // The library's message may quote the URL, and so a password.
            let proxy = Proxy::all(url.trim()).map_err(|_| "HAPTIC_REQUEST_PROXY is not a proxy's URL")?;
            let exceptions = env::var("HAPTIC_REQUEST_NO_PROXY")
                .ok()
                .and_then(|list| NoProxy::from_string(&list));
            builder = builder.proxy(proxy.no_proxy(exceptions));
        }
        builder.build().map_err(|error| root_cause(&error))
    }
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
    let Some(rest) = url.path().strip_prefix(base) else {
        return false;
    };
    // The parser has resolved `/../`, but some servers also resolve `..%2f`, `..;` or doubly encoded dots.
    let may_escape = !base.is_empty()
        && rest
            .to_ascii_lowercase()
            .replace("%25", "%")
            .replace("%2e", ".")
            .contains("..");
    prefix.origin() == url.origin() && (rest.is_empty() || rest.starts_with('/')) && !may_escape
}
