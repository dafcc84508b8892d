//! Begins a login, and finishes it at the redirect path.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use haptic_request_api::{Decision, Headers};
use serde::{Deserialize, Serialize};
use url::form_urlencoded;

use super::{
    LoginError,
    cookies::{LOGIN_SECONDS, random_text},
    pages,
    session::now_ms,
    visit::Visit,
};

/// A longer target does not fit into the login's cookies.
const MAX_TARGET_BYTES: usize = 5000;
/// A longer path would make the provider's URL too long.
const MAX_STATE_PATH_BYTES: usize = 128;
/// A browser that needs a login this soon after the last one has not kept its session.
const LOOP_MS: u64 = 1000;
const MAX_LOOPS: u64 = 3;

/// A login that has begun, as its cookie holds it.
#[derive(Serialize, Deserialize)]
pub(super) struct Login {
    pub(super) nonce: String,
    pub(super) verifier: String,
    began_at: u64,
    /// The path and the query that the user requested.
    target: String,
    /// How many logins directly before this one have left no session.
    #[serde(default)]
    loops: u64,
}

/// The parameter `state`. It outlasts the login's cookie, so it has what an expired login needs.
struct State {
    /// The name in the cookies of the check that has begun the login.
    owner: String,
    path: String,
}

// === impl State ===

impl State {
    fn parse(text: &str) -> Option<Self> {
        let [owner, _random, path] = text.split('.').collect::<Vec<_>>().try_into().ok()?;
        Some(Self { owner: owner.to_owned(), path: String::from_utf8(URL_SAFE_NO_PAD.decode(path).ok()?).ok()? })
    }
}

// === impl Visit ===

impl Visit<'_> {
    pub(super) async fn begin_login(&self, target: &str) -> Result<Decision, LoginError> {
        let loops =
            self.cookies.last_login().filter(|[at, _]| at.abs_diff(now_ms()) < LOOP_MS).map_or(0, |[_, it]| it + 1);
        if loops >= MAX_LOOPS {
            return Err(LoginError::Failed("its session is lost at once; check the cookie settings".to_owned()));
        }
        let path = target.split('?').next().unwrap_or_default();
        let is_usable = |it: &&str| serde_json::json!(it).to_string().len() <= MAX_TARGET_BYTES;
        let target = [target, path].into_iter().find(is_usable).unwrap_or("/").to_owned();
        let login =
            Login { nonce: random_text::<16>()?, verifier: random_text::<32>()?, began_at: now_ms(), target, loops };
        let short_path = URL_SAFE_NO_PAD.encode(if path.len() <= MAX_STATE_PATH_BYTES { path } else { "/" });
        let state = format!("{}.{}.{short_path}", self.oidc.cookie_key.name, random_text::<16>()?);
        let url = self.oidc.client.login_url(&self.callback, &state, &login).await?;
        let json = serde_json::to_vec(&login).map_err(|error| LoginError::Failed(error.to_string()))?;
        Ok(pages::redirect(url.as_str(), self.cookies.set_login(&state, &json)?))
    }

    /// Returns the URL that begins a login whatever the state of the session, and then returns to this page.
    pub(super) fn login_link(&self) -> String {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.append_pair("login", &self.oidc.cookie_key.name).append_pair("target", &self.return_path());
        format!("{}?{}", self.oidc.redirect_path, query.finish())
    }

    /// Returns whether a request for the redirect path belongs to an inner policy with the same path.
    pub(super) fn is_for_another_login(&self) -> bool {
        let owner = self.parameter("login").or_else(|| Some(State::parse(&self.parameter("state")?)?.owner));
        let is_name = |name: &str| name.len() == 8 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
        owner.is_some_and(|owner| is_name(&owner) && owner != self.oidc.cookie_key.name)
    }

    /// Responds to a request for the redirect path.
    pub(super) async fn continue_login(&self) -> Result<Decision, LoginError> {
        if self.parameter("login").is_some() && self.parameter("state").is_none() {
            return self.begin_login(&self.return_path()).await;
        }
        let state = self.parameter("state").unwrap_or_default();
        let login = self.cookies.login(&state).and_then(|json| serde_json::from_slice::<Login>(&json).ok());
        let Some(login) = login.filter(|it| now_ms() < it.began_at.saturating_add(LOGIN_SECONDS * 1000)) else {
            let cause = "The login has expired, or this browser did not begin it or blocks its cookie.";
            return Ok(self.abandon(400, cause, &self.return_path(), Vec::new()).await);
        };
        let mut cookies = self.cookies.clear_login(&state);
        let Some(code) = self.parameter("code") else {
            let parts = ["error", "error_description"].into_iter().filter_map(|name| self.parameter(name));
            let error = haptic_util::truncate(&parts.collect::<Vec<_>>().join(": "), 400);
            let cause = format!("The identity provider has denied the login: {error}");
            return Ok(self.abandon(403, &cause, &login.target, cookies).await);
        };
        let issuer = self.parameter("iss");
        let mut session = match self.oidc.client.finish_login(&self.callback, &login, &code, issuer.as_deref()).await {
            Err(error @ LoginError::Rejected(_)) => {
                return Ok(self.abandon(400, &format!("The login has failed: {error}."), &login.target, cookies).await);
            }
            result => result?,
        };
        session.details.outer_user = self.outer_user();
        self.oidc.storage.remove(&self.cookies).await;
        cookies.extend(self.save(&session, None).await?);
        cookies.push(self.cookies.set_last_login([now_ms(), login.loops]));
        Ok(pages::redirect(&self.url_of(&login.target), cookies))
    }

    /// Ends a login that cannot finish. A browser that has a session, as after Back or in a second tab, does not need it.
    async fn abandon(&self, status: u16, cause: &str, target: &str, cookies: Headers) -> Decision {
        match self.fresh_session().await {
            Ok(Some((_, refreshed))) => pages::redirect(&self.url_of(target), [cookies, refreshed].concat()),
            _ => self.page(status, cause).respond(cookies),
        }
    }

    /// Returns the page to which a new login leads. It is never one that begins or ends a login.
    fn return_path(&self) -> String {
        let own_paths = [&self.oidc.redirect_path, &self.oidc.logout_path];
        let wanted = if self.request.path() == self.oidc.redirect_path {
            self.parameter("target").or_else(|| Some(State::parse(&self.parameter("state")?)?.path))
        } else {
            [&*self.request.target, self.request.path()].into_iter().find(|it| it.len() <= 1024).map(str::to_owned)
        };
        let is_page = |target: &String| {
            let url = self.url_of(target);
            target.starts_with('/')
                && own_paths.iter().all(|own| url.split(['?', '#']).next() != Some(&self.url_of(own)))
        };
        let home = || format!("{}/", self.oidc.redirect_path.strip_suffix("/oauth2/callback").unwrap_or_default());
        wanted.filter(is_page).unwrap_or_else(home)
    }

    /// Returns a query parameter, unless it is repeated.
    fn parameter(&self, name: &str) -> Option<String> {
        let mut values = form_urlencoded::parse(self.request.query().as_bytes()).filter(|(it, _)| it == name);
        values.next().filter(|_| values.next().is_none()).map(|(_, value)| value.into_owned())
    }
}
