//! Fetches a provider's discovery document and keys.

use haptic_request::{CheckError, CheckKind, CheckSpec};
use serde::Deserialize;
use url::Url;

use crate::{
    http::{HttpClient, parse_url},
    token::KeySet,
};

/// The place from which a check gets its keys.
pub(crate) struct Source {
    /// `NAMESPACE/KIND/NAME`, for the log.
    pub(crate) policy: String,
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

// === impl Source ===

impl Source {
    pub(crate) fn key_set(spec: &CheckSpec, url: &str) -> Result<Self, CheckError> {
        let (CheckKind::Jwt { urls } | CheckKind::Oidc { urls }) = &spec.kind else {
            return Err(CheckError::Settings("the check is of another kind".to_owned()));
        };
        let http = HttpClient::new(urls)?;
        let url = http.allowed_url(url).map_err(|reason| {
            CheckError::Settings(format!("{reason}; the identity provider must be in `request_checks.allowed_urls`"))
        })?;
        Ok(Self { policy: format!("{}/{}", spec.tenant, spec.owner), http, url, issuer: None })
    }

    pub(crate) fn discovery(spec: &CheckSpec, issuer: &str) -> Result<Self, CheckError> {
        if parse_url(issuer).is_none() || issuer.contains(['?', '#']) {
            return Err(CheckError::Settings("the issuer must be an http or https URL without a query".to_owned()));
        }
        let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        Ok(Self { issuer: Some(issuer.to_owned()), ..Self::key_set(spec, &url)? })
    }

    pub(super) async fn fetch(&self) -> Result<(KeySet, Metadata), CheckError> {
        let mut body = self.get(&self.url, "key set or discovery document").await?;
        let mut metadata = Metadata::default();
        if let Some(issuer) = &self.issuer {
            metadata = serde_json::from_slice(&body)
                .map_err(|_| CheckError::Unavailable("the discovery document is invalid".to_owned()))?;
            if metadata.issuer != *issuer {
                let found = haptic_util::truncate(&metadata.issuer, 200);
                return Err(CheckError::Unavailable(format!("the provider's issuer is {found:?}, not {issuer:?}")));
            }
            body = self.get(&metadata.endpoint("jwks_uri", Some(&metadata.jwks_uri))?, "key set").await?;
        }
        let keys = KeySet::parse(&body).map_err(|reason| CheckError::Unavailable(format!("the key set {reason}")))?;
        Ok((keys, metadata))
    }

    async fn get(&self, url: &Url, what: &str) -> Result<Vec<u8>, CheckError> {
        let headers = vec![("accept".to_owned(), b"application/json, application/jwk-set+json".to_vec())];
        let response = self.http.send("GET", url.as_str(), &headers, Vec::new()).await?;
        if response.status != 200 {
            return Err(CheckError::Unavailable(format!("the request for the {what} got HTTP {}", response.status)));
        }
        Ok(response.body)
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
