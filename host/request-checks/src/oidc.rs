//! Logs users in with OpenID Connect.
//!
//! The browser's cookies hold the whole session, so every pod that has the Secret can continue it.

mod client;
mod cookies;
mod refresh;
mod session;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use haptic_request::{Check, CheckError, CheckSpec, Decision, HeaderEdit, Headers, Request};
use serde::Deserialize;
use tokio::time::timeout;
use url::{Url, form_urlencoded};

use self::{
    client::{Client, Login},
    cookies::{CookieKey, Cookies, LOGIN_SECONDS},
    refresh::{Freshness, Refreshes, keep_fresh, refreshes_of},
    session::{Session, now_ms},
};
use crate::{
    cache::cache_key,
    claims::ClaimRules,
    providers::Providers,
    response::{header, respond},
};

/// Anyone can get an encrypted cookie, and try to guess its secret offline.
const MIN_SECRET_BYTES: usize = 32;
/// A longer target does not fit into the login's cookie.
const MAX_TARGET_BYTES: usize = 2048;
/// The room for the cookies and the target in the 12 KiB of headers that a response can have.
const MAX_REDIRECT_BYTES: usize = 12_000;
/// A logout removes the cookies even if the provider does not respond.
const MAX_LOGOUT_WAIT: Duration = Duration::from_secs(2);

/// The check `oidc`.
pub struct Oidc {
    client: Arc<Client>,
    refreshes: Arc<Refreshes>,
    cookie_key: CookieKey,
    claim_rules: ClaimRules,
    redirect_path: String,
    logout_path: String,
    session_ms: u64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    issuer: String,
    client_id: String,
    #[serde(default)]
    scopes: Vec<String>,
    redirect_path: String,
    logout_path: String,
    #[serde(default)]
    required_claims: Vec<(String, Option<String>)>,
    #[serde(default)]
    claim_headers: Vec<(String, String)>,
    #[serde(default)]
    forward_token: bool,
    session_seconds: u64,
}

/// One request to a check.
struct Visit<'a> {
    oidc: &'a Oidc,
    request: &'a Request,
    /// The redirect URI on the request's host.
    callback: Url,
    cookies: Cookies<'a>,
}

// === impl Oidc ===

impl Oidc {
    /// Validates the settings. It does no I/O.
    pub fn new(spec: &CheckSpec, providers: &mut Providers) -> Result<Self, CheckError> {
        let invalid = |reason: &str| CheckError::Settings(reason.to_owned());
        let settings = Settings::deserialize(&spec.settings).map_err(|error| invalid(&error.to_string()))?;
        if settings.client_id.is_empty() || settings.session_seconds == 0 {
            return Err(invalid("the client ID must not be empty, and the session must last at least 1 s"));
        }
        if settings.scopes.iter().any(|it| it.is_empty() || !it.bytes().all(|byte| byte.is_ascii_graphic())) {
            return Err(invalid("a scope must be one word"));
        }
        if !is_plain_path(&settings.redirect_path)
            || !is_plain_path(&settings.logout_path)
            || settings.redirect_path == settings.logout_path
        {
            return Err(invalid("the redirect path and the logout path must be two different paths, like `/a/b`"));
        }
        // A Secret that was made from a file usually ends with a line break.
        let secret = |key: &str| spec.secrets.get(key).map(|value| value.trim_ascii());
        let client_secret = secret("client-secret").filter(|it| !it.is_empty());
        let client_secret = client_secret.ok_or_else(|| invalid("`client-secret` is missing or empty"))?;
        let session_secret = secret("session-secret").unwrap_or(client_secret);
        if session_secret.len() < MIN_SECRET_BYTES {
            return Err(invalid("the Secret needs a `session-secret` of at least 32 random characters"));
        }
        let identity = [&spec.tenant, &spec.owner, &settings.issuer, &settings.client_id].map(String::as_bytes);
        Ok(Self {
            client: Arc::new(Client::new(spec, &settings, client_secret, providers.of(spec)?)),
            refreshes: refreshes_of(&spec.tenant),
            cookie_key: CookieKey::new(session_secret, &cache_key(&identity)),
            claim_rules: ClaimRules::new(settings.required_claims, settings.claim_headers)?,
            redirect_path: settings.redirect_path,
            logout_path: settings.logout_path,
            session_ms: settings.session_seconds.saturating_mul(1000),
        })
    }
}

#[async_trait]
impl Check for Oidc {
    async fn check(&self, request: &Request) -> Result<Decision, CheckError> {
        let is_authority = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte);
        let callback = Url::parse(&format!("{}://{}{}", request.scheme, request.authority, self.redirect_path)).ok();
        let is_valid = !request.authority.is_empty() && request.authority.bytes().all(is_authority);
        let Some(callback) = callback.filter(|_| is_valid) else {
            return Ok(respond(400, "The Host header is invalid.", Vec::new()));
        };
        let cookies = Cookies::new(&self.cookie_key, request, callback.host_str().unwrap_or_default());
        let visit = Visit { oidc: self, request, callback, cookies };
        match request.path() {
            path if path == self.redirect_path => visit.finish_login().await,
            path if path == self.logout_path => Ok(visit.log_out().await),
            _ => visit.authenticate().await,
        }
    }
}

// === impl Visit ===

impl Visit<'_> {
    async fn authenticate(&self) -> Result<Decision, CheckError> {
        let Some(session) = self.session() else { return self.begin_login().await };
        let (session, cookies) = match keep_fresh(&self.oidc.client, &self.oidc.refreshes, session).await? {
            Freshness::Current(session) => (session, Vec::new()),
            Freshness::Refreshed(session) => {
                let cookies = self.set_session(&session)?;
                (session, cookies)
            }
            // The cookies stay, because another pod may just have replaced them with valid ones.
            Freshness::Ended => return self.begin_login().await,
        };
        let claims = session.claims();
        if let Some(reason) = self.oidc.claim_rules.unmet_by(&claims) {
            let logout = &self.oidc.logout_path;
            let text = format!("Your account has no access: {reason}. To use another one, open {logout}.");
            return Ok(respond(403, &text, cookies));
        }
        let mut request_edits = self.oidc.claim_rules.header_edits(&claims);
        request_edits.push(self.cookies.hide());
        if self.oidc.client.forwards_token {
            let value = format!("Bearer {}", session.access_token);
            request_edits.push(HeaderEdit::Set("authorization".to_owned(), value.into()));
        }
        let mut response_edits: Vec<_> = cookies.into_iter().map(|(name, it)| HeaderEdit::Add(name, it)).collect();
        if !response_edits.is_empty() {
            // A shared cache would give the session to other users.
            response_edits.push(HeaderEdit::Set("cache-control".to_owned(), b"no-store".to_vec()));
        }
        Ok(Decision::Continue { request_edits, response_edits, claims: Some(Arc::new(claims)) })
    }

    async fn begin_login(&self) -> Result<Decision, CheckError> {
        if !is_navigation(self.request) {
            return Ok(respond(401, "Log in first.", vec![header("www-authenticate", r#"OIDC realm="restricted""#)]));
        }
        let target = self.request.target.as_str();
        let is_usable = |it: &&str| it.starts_with('/') && serde_json::json!(it).to_string().len() <= MAX_TARGET_BYTES;
        let target = [target, self.request.path()].into_iter().find(is_usable).unwrap_or("/");
        let (url, state, login) = self.oidc.client.begin_login(self.callback.clone(), target).await?;
        let login = serde_json::to_vec(&login).map_err(|error| CheckError::Unavailable(error.to_string()))?;
        Ok(redirect(&url, self.cookies.set_login(&state, &login)?))
    }

    async fn finish_login(&self) -> Result<Decision, CheckError> {
        let parameter = |name: &str| {
            let mut values = form_urlencoded::parse(self.request.query().as_bytes()).filter(|(it, _)| it == name);
            values.next().filter(|_| values.next().is_none()).map(|(_, value)| value.into_owned())
        };
        let failed = |cookies| respond(400, "The login is invalid or has expired. Open the page again.", cookies);
        let state = parameter("state").unwrap_or_default();
        let login = self.cookies.login(&state).and_then(|json| serde_json::from_slice::<Login>(&json).ok());
        let Some(login) = login.filter(|it| now_ms() < it.began_at.saturating_add(LOGIN_SECONDS * 1000)) else {
            return Ok(failed(Vec::new()));
        };
        let mut cookies = vec![self.cookies.clear_login(&state)];
        let Some(code) = parameter("code") else {
            let is_code = |it: &String| it.len() <= 40 && it.bytes().all(|c| c.is_ascii_lowercase() || c == b'_');
            let error = parameter("error").filter(is_code).unwrap_or_else(|| "unknown".to_owned());
            return Ok(respond(403, &format!("The identity provider denied the login: {error}."), cookies));
        };
        // As a reference, a target such as `//example.com` would select another host.
        let target = Url::parse(&format!("{}{}", self.callback.origin().ascii_serialization(), login.target));
        let issuer = parameter("iss");
        let session = self.oidc.client.finish_login(self.callback.clone(), login, &code, issuer.as_deref()).await?;
        let (Some(session), Ok(mut target)) = (session, target) else { return Ok(failed(cookies)) };
        cookies.extend(self.set_session(&session)?);
        if cookies.iter().map(|(_, value)| value.len()).sum::<usize>() + target.as_str().len() > MAX_REDIRECT_BYTES {
            target.set_query(None);
            target.set_path("/");
        }
        Ok(redirect(&target, cookies))
    }

    async fn log_out(&self) -> Decision {
        if self.request.header_values("sec-fetch-site").any(|site| site == b"cross-site") {
            return respond(403, "Another site cannot log you out.", Vec::new());
        }
        let (client, session) = (&self.oidc.client, self.cookies.session().and_then(|it| Session::from_bytes(&it)));
        let revoke = async {
            let Some(session) = session.as_ref().filter(|it| !it.refresh_token.is_empty()) else { return };
            let result = timeout(MAX_LOGOUT_WAIT, client.revoke(&session.refresh_token)).await;
            if let Err(error) = result.unwrap_or_else(|elapsed| Err(CheckError::Unavailable(elapsed.to_string()))) {
                tracing::warn!(policy = %client.policy, %error, "cannot revoke a refresh token");
            }
        };
        match tokio::join!(timeout(MAX_LOGOUT_WAIT, client.logout_url(session.as_ref())), revoke) {
            (Ok(Some(url)), ()) => redirect(&url, self.cookies.clear_session()),
            _ => respond(200, "You are logged out.", self.cookies.clear_session()),
        }
    }

    fn session(&self) -> Option<Session> {
        Session::from_bytes(&self.cookies.session()?).filter(|session| self.remaining_ms(session) > 0)
    }

    fn set_session(&self, session: &Session) -> Result<Headers, CheckError> {
        self.cookies.set_session(&session.to_bytes(), self.remaining_ms(session).div_ceil(1000))
    }

    fn remaining_ms(&self, session: &Session) -> u64 {
        session.logged_in_at.saturating_add(self.oidc.session_ms).saturating_sub(now_ms())
    }
}

/// Returns whether the request is a page navigation. Browsers send `Sec-Fetch-Mode` only to secure origins.
fn is_navigation(request: &Request) -> bool {
    let accepts_html = || request.header_values("accept").any(|it| it.windows(9).any(|part| part == b"text/html"));
    matches!(request.method.as_str(), "GET" | "HEAD")
        && request.header_values("sec-fetch-mode").next().map_or_else(accepts_html, |mode| mode == b"navigate")
}

/// Returns whether a browser requests the path as it is written.
fn is_plain_path(path: &str) -> bool {
    path.starts_with('/') && Url::parse(&format!("http://host{path}")).is_ok_and(|url| url.path() == path)
}

fn redirect(url: &Url, mut headers: Headers) -> Decision {
    headers.push(header("location", url.as_str()));
    respond(303, "See other.", headers)
}
