//! Fetches a provider's discovery document and keys.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_lc_rs::digest::{SHA256, digest};
use haptic_request_api::{CheckError, CheckKind, CheckSpec, FetchedKeys, KeySource, SourceId};
use serde_json::{Value, json};
use url::Url;

use crate::{
    cache::{CacheKey, cache_key},
    http::{HttpClient, parse_url},
    response::header,
    token::{KeySet, LEEWAY_SECONDS},
    trimmed,
};

/// The part of an issuer that Entra ID replaces with each user's tenant.
pub(crate) const TENANT_PLACEHOLDER: &str = "{tenantid}";

/// The URL and the credentials with which a check fetches its keys.
pub(crate) struct Source {
    pub(crate) id: SourceId,
    /// A digest of the allowed URLs, the CA and the credential.
    pub(crate) access: CacheKey,
    pub(crate) tenant: String,
    pub(crate) http: HttpClient,
    url: Url,
    /// With an issuer, `url` is its discovery document. Otherwise it is the key set.
    pub(crate) issuer: Option<String>,
    has_tenants: bool,
    /// The bearer token for both documents.
    token: Option<String>,
}

/// A discovery document. A field of the wrong type counts as missing, because most are optional.
#[derive(Default)]
pub(crate) struct Metadata {
    fields: Value,
    needs_tls: bool,
}

/// Returns `None` for keys from the future, whose age is unknown.
pub(super) fn keys_age(keys: &FetchedKeys) -> Option<Duration> {
    let now = unix_time();
    let fetched_at = Duration::from_millis(keys.fetched_at_ms);
    (fetched_at <= now + Duration::from_secs(LEEWAY_SECONDS)).then(|| now.saturating_sub(fetched_at))
}

fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

// === impl Source ===

impl Source {
    pub(crate) fn new(spec: &CheckSpec, source: KeySource<'_>) -> Result<Self, CheckError> {
        let invalid = |reason: &str| CheckError::Settings(reason.to_owned());
        let (CheckKind::Jwt { urls } | CheckKind::Oidc { urls }) = &spec.kind else {
            return Err(invalid("the check has no identity provider"));
        };
        let (url, issuer, has_tenants) = match source {
            KeySource::KeySet { url } => (Some(url), None, false),
            KeySource::Discovery { issuer } => (None, Some(issuer), false),
            KeySource::CustomDiscovery {
                issuer,
                url,
                has_tenants,
            } => (url, Some(issuer), has_tenants),
        };
        let discovery_url = issuer.filter(|issuer| parse_url(issuer).is_some() && !issuer.contains(['?', '#']));
        let discovery_url =
            discovery_url.map(|issuer| format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/')));
        let url = url.or(discovery_url.as_deref());
        let url = url.ok_or_else(|| invalid("the issuer must be an http or https URL without a query"))?;

        let [ca, token] = ["ca.crt", "token"].map(|key| spec.secrets.get(key).map(|value| trimmed(value)));
        if token.is_some_and(|token| !token.bytes().all(|byte| byte.is_ascii_graphic())) {
            return Err(invalid("`token` must be one word"));
        }
        // A credential for one provider must not reach the policy's others.
        let bearer_sources = spec.bearer_key_sources(spec.settings.get("bearer").unwrap_or(&spec.settings));
        let is_login_only = matches!(spec.kind, CheckKind::Oidc { .. }) && spec.settings.get("bearer").is_none();
        let token = token.filter(|_| is_login_only || bearer_sources.first() == Some(&source));
        let http = HttpClient::new(urls)?;
        let http = if let Some(pem) = ca { http.with_ca(pem)? } else { http };
        let url = http.allowed_url(url).map_err(|reason| {
            invalid(&format!(
                "{reason}; the identity provider must be in `request_checks.allowed_urls`"
            ))
        })?;
        let mut id = SourceId::default();
        id.copy_from_slice(digest(&SHA256, source.identity(&spec.tenant).as_bytes()).as_ref());
        let access = cache_key(&[json!([urls, ca, token]).to_string().as_bytes()]);
        let [issuer, token] = [issuer, token].map(|text| text.map(str::to_owned));
        Ok(Self {
            id,
            access,
            tenant: spec.tenant.clone(),
            http,
            url,
            issuer,
            has_tenants,
            token,
        })
    }

    /// Returns the provider's origin, for the log. The path and the query can contain a credential.
    pub(crate) fn origin(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    pub(super) async fn fetch(&self) -> Result<FetchedKeys, CheckError> {
        let fetched_at_ms = unix_time().as_millis().try_into().unwrap_or(u64::MAX);
        let discovery = match self.issuer {
            Some(_) => Some(self.get(&self.url, "discovery document").await?),
            None => None,
        };
        let key_set = match self.locate_keys(discovery.as_deref())? {
            (_, Some(url)) => self.get(&url, "key set").await?,
            (_, None) => r#"{"keys":[]}"#.to_owned(),
        };
        Ok(FetchedKeys {
            source: self.id,
            fetched_at_ms,
            key_set,
            discovery,
        })
    }

    /// Validates the documents, wherever they were fetched.
    pub(super) fn parse(&self, fetched: &FetchedKeys) -> Result<(KeySet, Metadata), CheckError> {
        let (metadata, _) = self.locate_keys(fetched.discovery.as_deref())?;
        let keys = KeySet::parse(fetched.key_set.as_bytes());
        Ok((
            keys.map_err(|reason| CheckError::Unavailable(format!("the key set {reason}")))?,
            metadata,
        ))
    }

    /// Returns the metadata, and the URL of the key set unless the provider signs only with its clients' secrets.
    fn locate_keys(&self, discovery: Option<&str>) -> Result<(Metadata, Option<Url>), CheckError> {
        let Some(issuer) = &self.issuer else {
            return Ok((Metadata::default(), Some(self.url.clone())));
        };
        let fields = serde_json::from_str(trimmed(discovery.unwrap_or_default()))
            .ok()
            .filter(Value::is_object);
        let fields = fields.ok_or_else(|| CheckError::Unavailable("the discovery document is invalid".to_owned()))?;
        let metadata = Metadata {
            fields,
            needs_tls: self.url.scheme() == "https",
        };
        let template = metadata.issuer().split_once(TENANT_PLACEHOLDER);
        let is_template = template.is_some_and(|(start, end)| issuer.starts_with(start) && issuer.ends_with(end));
        if if self.has_tenants {
            !is_template
        } else {
            metadata.issuer() != issuer
        } {
            let found = haptic_util::truncate(metadata.issuer(), 200);
            return Err(CheckError::Unavailable(match (self.has_tenants, is_template) {
                (true, _) => format!("the provider's issuer {found:?} has no tenants; remove `oidc-tenants`"),
                (_, true) => {
                    format!("the provider's issuer is {found:?}; set `oidc-tenants`, or name one tenant's issuer")
                }
                _ => format!("the provider's issuer is {found:?}, not {issuer:?}"),
            }));
        }
        let algorithms = metadata.list("id_token_signing_alg_values_supported");
        if !metadata.has("jwks_uri")
            && !algorithms.is_empty()
            && algorithms.iter().all(|algorithm| algorithm.starts_with("HS"))
        {
            return Ok((metadata, None));
        }
        let url = self
            .http
            .allowed_url(metadata.endpoint("jwks_uri")?.as_str())
            .map_err(CheckError::Unavailable)?;
        Ok((metadata, Some(url)))
    }

    async fn get(&self, url: &Url, what: &str) -> Result<String, CheckError> {
        let mut headers = vec![header("accept", "application/json, application/jwk-set+json")];
        headers.extend(
            self.token
                .as_ref()
                .map(|token| header("authorization", format!("Bearer {token}"))),
        );
        let response = self.http.send("GET", url.as_str(), &headers, Vec::new()).await?;
        if response.status != 200 {
            return Err(CheckError::Unavailable(format!(
                "the request for the {what} got HTTP {}",
                response.status
            )));
        }
        Ok(String::from_utf8_lossy(&response.body).into_owned())
    }
}

// === impl Metadata ===

impl Metadata {
    pub(crate) fn issuer(&self) -> &str {
        self.fields["issuer"].as_str().unwrap_or_default()
    }

    pub(crate) fn has(&self, endpoint: &str) -> bool {
        self.fields[endpoint].as_str().is_some_and(|url| !url.is_empty())
    }

    pub(crate) fn is_true(&self, name: &str) -> bool {
        self.fields[name] == true || self.fields[name] == "true"
    }

    pub(crate) fn list(&self, name: &str) -> Vec<&str> {
        self.fields[name]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
            .collect()
    }

    /// Parses one of the document's URLs, which must use TLS if the document does.
    pub(crate) fn endpoint(&self, name: &str) -> Result<Url, CheckError> {
        let url = self.fields[name].as_str().and_then(parse_url);
        url.filter(|url| url.scheme() == "https" || !self.needs_tls)
            .ok_or_else(|| {
                CheckError::Unavailable(format!(
                    "`{name}` in the discovery document is missing, invalid or not https"
                ))
            })
    }
}
