//! Logs users in with OpenID Connect.
//!
//! A session is in the shared store if there is one, and otherwise in the browser's cookies. Either way, every pod that
//! has the Secret can continue it.

mod client;
mod cookies;
mod login;
mod logout;
mod needs;
mod pages;
mod parameters;
mod refresh;
mod session;
mod storage;
mod visit;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use haptic_request_api::{Check, CheckError, CheckRequest, CheckSpec, Decision};
use serde::Deserialize;
use serde_json::Value;
use tokio::time::timeout;
use url::Url;

pub(crate) use self::client::Client;
pub use self::cookies::SESSIONS_HEADER;
use self::{
    client::ClientMethod,
    cookies::{CookieKey, is_in_domain},
    parameters::UnmetParameter,
    storage::SessionStorage,
    visit::OidcRequest,
};
use crate::{
    cache::cache_key,
    claims::{ClaimRules, Requirement},
    http::parse_url,
    jwt::Jwt,
    providers::Providers,
    response::respond,
    store::Store,
    trimmed,
};

/// Anyone can get an encrypted cookie, and try to guess its secret offline.
const MIN_SECRET_BYTES: usize = 32;
/// The part of the deadline that remains for sending an error page.
const DEADLINE_MARGIN: Duration = Duration::from_millis(500);

/// The check `oidc`.
pub struct Oidc {
    pub(crate) client: Arc<Client>,
    /// Verifies a bearer token, which a client may send instead of logging in.
    pub(crate) bearer: Option<Jwt>,
    pub(crate) redirect_path: String,
    /// The host of the redirect URI for all hosts of the cookie domain, with its port if that differs from theirs.
    pub(crate) redirect_host: Option<String>,
    logout_path: String,
    /// A URL, or a path on the request's host.
    pub(crate) post_logout_url: Option<String>,
    cookie_key: CookieKey,
    /// The per-policy key, if a cookie domain is set. It decrypts older sessions, created before the policies of a
    /// domain shared one key.
    unshared_key: Option<CookieKey>,
    storage: SessionStorage,
    passes_preflight: bool,
    time_limit: Duration,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OidcSettings {
    issuer: String,
    discovery_url: Option<String>,
    #[serde(default)]
    tenants: Vec<String>,
    client_id: String,
    client_method: Option<ClientMethod>,
    #[serde(default)]
    scopes: Vec<String>,
    /// A query string.
    #[serde(default)]
    login_parameters: String,
    redirect_path: String,
    redirect_host: Option<String>,
    logout_path: String,
    post_logout_url: Option<String>,
    cookie_domain: Option<String>,
    #[serde(default)]
    required_claims: Vec<Requirement>,
    #[serde(default)]
    claim_headers: Vec<(String, String)>,
    #[serde(default)]
    forward_token: bool,
    id_token_header: Option<String>,
    #[serde(default)]
    pass_preflight: bool,
    session_seconds: u64,
    /// The settings of a `jwt` check.
    bearer: Option<Value>,
}

/// The reason why a login or a refresh has failed. The text must not contain a credential.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum LoginError {
    /// The details can name internal hosts, so only the log gets them.
    #[error(transparent)]
    Unavailable(#[from] CheckError),
    /// The provider has rejected the code or the refresh token.
    #[error("the identity provider has rejected the grant with the error {0:?}")]
    Rejected(String),
    #[error("its tenant is not allowed")]
    OtherTenant,
    #[error(transparent)]
    UnmetParameter(#[from] UnmetParameter),
    #[error("{0}")]
    Failed(String),
}

// === impl Oidc ===

impl Oidc {
    /// Validates the settings. It does no I/O.
    pub fn new(spec: &CheckSpec, providers: &mut Providers, store: Store) -> Result<Self, CheckError> {
        let invalid = |reason: &str| CheckError::Settings(reason.to_owned());
        let mut settings = OidcSettings::deserialize(&spec.settings).map_err(|error| invalid(&error.to_string()))?;
        settings.cookie_domain = settings
            .cookie_domain
            .map(|domain| domain.trim_start_matches('.').to_ascii_lowercase());
        settings.redirect_host = settings.redirect_host.map(|host| host.to_ascii_lowercase());
        settings.validate().map_err(invalid)?;
        let secret = |key: &str| spec.secrets.get(key).map(|value| value.trim_ascii());
        let client_secret = secret("client-secret").filter(|value| !value.is_empty());
        let client_secret = client_secret.ok_or_else(|| invalid("`client-secret` is missing or empty"))?;
        let session_secret = secret("session-secret").unwrap_or(client_secret);
        if session_secret.len() < MIN_SECRET_BYTES {
            return Err(invalid(
                "the Secret needs a `session-secret` of at least 32 random characters",
            ));
        }
        let (cookie_key, unshared_key) = settings.cookie_keys(spec, session_secret);

        let source = spec
            .login_key_source()
            .ok_or_else(|| invalid("the issuer is missing"))?;
        let provider = providers.get_or_create(spec, source)?;
        let claim_rules = ClaimRules::new(
            settings.required_claims.split_off(0),
            settings.claim_headers.split_off(0),
        )?;
        let client = Client::new(spec, &settings, trimmed(client_secret), claim_rules, provider)?;
        Ok(Self {
            client: Arc::new(client),
            bearer: settings
                .bearer
                .map(|json| Jwt::with_settings(spec, &json, providers))
                .transpose()?,
            redirect_path: settings.redirect_path,
            redirect_host: settings.redirect_host,
            logout_path: settings.logout_path,
            post_logout_url: settings.post_logout_url,
            cookie_key,
            unshared_key,
            storage: SessionStorage::new(&spec.tenant, store),
            passes_preflight: settings.pass_preflight,
            time_limit: Duration::from_millis(spec.timeout_ms).saturating_sub(DEADLINE_MARGIN),
        })
    }

    /// Returns the request headers that only this check may set.
    fn identity_headers(&self) -> impl Iterator<Item = &str> {
        let bearer_headers = self.bearer.iter().flat_map(|jwt| jwt.claim_rules.header_names());
        self.client
            .claim_rules
            .header_names()
            .chain(self.client.id_token_header.as_deref())
            .chain(bearer_headers)
    }
}

#[async_trait]
impl Check for Oidc {
    async fn check(&self, request: &CheckRequest) -> Result<Decision, CheckError> {
        let is_authority = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte);
        let callback = Url::parse(&format!(
            "{}://{}{}",
            request.scheme, request.authority, self.redirect_path
        ))
        .ok();
        let is_valid = !request.authority.is_empty() && request.authority.bytes().all(is_authority);
        let Some(callback) = callback.filter(|_| is_valid) else {
            return Ok(respond(400, "The Host header is invalid.", Vec::new()));
        };
        let oidc_request = OidcRequest::new(self, request, callback);
        let late = |_| {
            Err(LoginError::Failed(
                "the identity provider has not responded in time".to_owned(),
            ))
        };
        timeout(self.time_limit, oidc_request.decide())
            .await
            .unwrap_or_else(late)
            .map_err(|error| oidc_request.failure(&error))
    }
}

// === impl OidcSettings ===

impl OidcSettings {
    /// Returns the key for new sessions. With a cookie domain that key is shared, and the per-policy key is returned
    /// too.
    fn cookie_keys(&self, spec: &CheckSpec, secret: &str) -> (CookieKey, Option<CookieKey>) {
        let key = |parts: &[&str]| {
            let parts: Vec<_> = parts
                .iter()
                .copied()
                .chain(self.cookie_domain.as_deref())
                .map(str::as_bytes)
                .collect();
            CookieKey::new(secret, &cache_key(&parts), self.cookie_domain.clone())
        };
        let own = key(&[&spec.tenant, &spec.owner, &self.issuer, &self.client_id]);
        if self.cookie_domain.is_none() {
            return (own, None);
        }
        // The secret affects the cookie names, so policies with different secrets do not overwrite each other's
        // cookies.
        let discovery_url = self.discovery_url.as_deref().unwrap_or_default();
        // Login parameters may request a stronger login, so only policies with the same parameters share a session.
        let parameters = self.login_parameters.trim_start_matches('?');
        (
            key(&[
                &spec.tenant,
                &self.issuer,
                discovery_url,
                &self.client_id,
                secret,
                parameters,
            ]),
            Some(own),
        )
    }

    fn validate(&self) -> Result<(), &'static str> {
        let is_domain = |name: &str| {
            name.bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte))
        };
        let is_in_cookie_domain = |authority: &String| {
            let (host, port) = authority.split_once(':').unwrap_or((authority, "443"));
            let is_covered = self
                .cookie_domain
                .as_ref()
                .is_some_and(|domain| is_in_domain(host, domain));
            is_domain(host) && is_covered && port.parse::<u16>().is_ok()
        };
        if self.client_id.is_empty() || self.session_seconds == 0 {
            Err("the client ID must not be empty, and the session must last at least 1 s")
        } else if self
            .scopes
            .iter()
            .any(|scope| scope.is_empty() || !scope.bytes().all(|byte| byte.is_ascii_graphic()))
        {
            Err("a scope must be one word")
        } else if !is_plain_path(&self.redirect_path)
            || !is_plain_path(&self.logout_path)
            || self.redirect_path == self.logout_path
        {
            Err("the redirect path and the logout path must be two different paths, like `/a/b`")
        } else if self
            .post_logout_url
            .as_ref()
            .is_some_and(|url| !url.starts_with('/') && parse_url(url).is_none())
        {
            Err("the address after a logout must be a path, or an http or https URL")
        } else if self.post_logout_url.as_ref() == Some(&self.logout_path) {
            Err("the address after a logout must not be the logout path")
        } else if !self.cookie_domain.as_deref().is_none_or(is_domain) {
            Err("the cookie domain must be a DNS name")
        } else if !self.redirect_host.iter().all(is_in_cookie_domain) {
            Err("the redirect host must be a DNS name in the cookie domain, with an optional port")
        } else {
            Ok(())
        }
    }
}

/// Returns whether a browser requests the path as it is written.
fn is_plain_path(path: &str) -> bool {
    path.starts_with('/') && Url::parse(&format!("http://host{path}")).is_ok_and(|url| url.path() == path)
}
