//! Fetches a provider's discovery document and keys.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use haptic_request::{CheckError, FetchedKeys, KeySource, SourceId};
use ring::digest::{SHA256, digest};
use serde::Deserialize;
use url::Url;

use crate::{
    http::{HttpClient, parse_url},
    token::{KeySet, LEEWAY_SECONDS},
};

/// The place from which a check gets its keys.
pub(crate) struct Source {
    pub(crate) id: SourceId,
    pub(crate) tenant: String,
    pub(crate) http: HttpClient,
    url: Url,
    /// With an issuer, `url` is its discovery document. Otherwise it is the key set.
    issuer: Option<String>,
}

/// The fields of a discovery document that the checks use.
#[derive(Default, Deserialize)]
pub(crate) struct Metadata {
    issuer: String,
    jwks_uri: String,
    pub(crate) authorization_endpoint: Option<String>,
    pub(crate) token_endpoint: Option<String>,
    pub(crate) end_session_endpoint: Option<String>,
    pub(crate) revocation_endpoint: Option<String>,
    pub(crate) token_endpoint_auth_methods_supported: Option<Vec<String>>,
    pub(crate) authorization_response_iss_parameter_supported: Option<bool>,
}

/// Returns `None` for keys from the future, whose age is unknown.
pub(super) fn age_of(keys: &FetchedKeys) -> Option<Duration> {
    let (now, fetched_at) = (unix_time(), Duration::from_millis(keys.fetched_at_ms));
    (fetched_at <= now + Duration::from_secs(LEEWAY_SECONDS)).then(|| now.saturating_sub(fetched_at))
}

fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

// === impl Source ===

impl Source {
    pub(crate) fn new(tenant: &str, source: KeySource<'_>, allowed_urls: &[String]) -> Result<Self, CheckError> {
        let (url, issuer) = match source {
            KeySource::KeySet { url } => (url.to_owned(), None),
            KeySource::Discovery { issuer } if parse_url(issuer).is_none() || issuer.contains(['?', '#']) => {
                return Err(CheckError::Settings("the issuer must be an http or https URL without a query".to_owned()));
            }
            KeySource::Discovery { issuer } => {
                (format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/')), Some(issuer.to_owned()))
            }
        };
        let http = HttpClient::new(allowed_urls)?;
        let url = http.allowed_url(&url).map_err(|reason| {
            CheckError::Settings(format!("{reason}; the identity provider must be in `request_checks.allowed_urls`"))
        })?;
        let mut id = SourceId::default();
        id.copy_from_slice(digest(&SHA256, source.identity(tenant).as_bytes()).as_ref());
        Ok(Self { id, tenant: tenant.to_owned(), http, url, issuer })
    }

    /// Returns the provider's origin, for the log. The path and the query can contain a credential.
    pub(super) fn origin(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    pub(super) async fn fetch(&self) -> Result<FetchedKeys, CheckError> {
        let fetched_at_ms = unix_time().as_millis().try_into().unwrap_or(u64::MAX);
        let discovery = match self.issuer {
            Some(_) => Some(self.get(&self.url, "discovery document").await?),
            None => None,
        };
        let (_, url) = self.locate_keys(discovery.as_deref())?;
        Ok(FetchedKeys { source: self.id, fetched_at_ms, key_set: self.get(&url, "key set").await?, discovery })
    }

    /// Validates the documents, wherever they were fetched.
    pub(super) fn parse(&self, fetched: &FetchedKeys) -> Result<(KeySet, Metadata), CheckError> {
        let (metadata, _) = self.locate_keys(fetched.discovery.as_deref())?;
        let keys = KeySet::parse(fetched.key_set.as_bytes());
        Ok((keys.map_err(|reason| CheckError::Unavailable(format!("the key set {reason}")))?, metadata))
    }

    /// Returns the metadata and the URL of the key set.
    fn locate_keys(&self, discovery: Option<&str>) -> Result<(Metadata, Url), CheckError> {
        let Some(issuer) = &self.issuer else { return Ok((Metadata::default(), self.url.clone())) };
        let metadata: Metadata = serde_json::from_str(discovery.unwrap_or_default())
            .map_err(|_| CheckError::Unavailable("the discovery document is invalid".to_owned()))?;
        if metadata.issuer != *issuer {
            let found = haptic_util::truncate(&metadata.issuer, 200);
            return Err(CheckError::Unavailable(format!("the provider's issuer is {found:?}, not {issuer:?}")));
        }
        let url = metadata.endpoint("jwks_uri", Some(&metadata.jwks_uri))?;
        Ok((metadata, self.http.allowed_url(url.as_str()).map_err(CheckError::Unavailable)?))
    }

    async fn get(&self, url: &Url, what: &str) -> Result<String, CheckError> {
        let headers = vec![("accept".to_owned(), b"application/json, application/jwk-set+json".to_vec())];
        let response = self.http.send("GET", url.as_str(), &headers, Vec::new()).await?;
        if response.status != 200 {
            return Err(CheckError::Unavailable(format!("the request for the {what} got HTTP {}", response.status)));
        }
        Ok(String::from_utf8_lossy(&response.body).into_owned())
    }
}

// === impl Metadata ===

impl Metadata {
    /// Parses one of the document's URLs, which must use TLS if the issuer does.
    pub(crate) fn endpoint(&self, name: &str, url: Option<&str>) -> Result<Url, CheckError> {
        let needs_tls = parse_url(&self.issuer).is_none_or(|issuer| issuer.scheme() == "https");
        url.and_then(parse_url).filter(|url| url.scheme() == "https" || !needs_tls).ok_or_else(|| {
            CheckError::Unavailable(format!("`{name}` in the discovery document is missing, invalid or not https"))
        })
    }
}
