//! Begins a login, and finishes it at the redirect path.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use haptic_request_api::{Decision, Headers};
use serde::{Deserialize, Serialize};
use serde_json::json;
use url::{Url, form_urlencoded};

use super::{
    LoginError,
    cookies::{LOGIN_SECONDS, random_text},
    needs::SessionNeeds,
    pages,
    session::now_ms,
    visit::{OidcRequest, url_on},
};

/// A longer target does not fit into the login's cookies.
const MAX_TARGET_BYTES: usize = 5000;
/// A longer path would make the provider's URL too long.
const MAX_STATE_PATH_BYTES: usize = 128;
/// A browser that needs a login this soon after the last one has not kept its session.
const LOOP_MS: u64 = 1000;
const MAX_LOOPS: u64 = 3;

/// A login in progress. It is stored in an encrypted cookie until the callback.
#[derive(Serialize, Deserialize)]
pub(super) struct PendingLogin {
    pub(super) nonce: String,
    pub(super) verifier: String,
    pub(super) began_at: u64,
    /// The path and the query that the user requested.
    target: String,
    /// How many logins directly before this one have left no session.
    #[serde(default)]
    loops: u64,
    /// The needs of a shared session. They are stored because another policy may handle the callback.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) needs: Option<SessionNeeds>,
    /// The origin of `target`, if the callback has another one. No parameter can choose it.
    #[serde(skip_serializing_if = "Option::is_none")]
    origin: Option<String>,
}

/// The OAuth parameter `state`. It is still available after the login's cookie has expired, so it contains the data to
/// restart the login.
struct StateParameter {
    /// The ID in the cookie names of the check that started the login.
    owner: String,
    path: String,
}

// === impl StateParameter ===

impl StateParameter {
    fn parse(text: &str) -> Option<Self> {
        let [owner, _random, path] = text.split('.').collect::<Vec<_>>().try_into().ok()?;
        Some(Self {
            owner: owner.to_owned(),
            path: String::from_utf8(URL_SAFE_NO_PAD.decode(path).ok()?).ok()?,
        })
    }
}

// === impl OidcRequest ===

impl OidcRequest<'_> {
    /// Redirects to the provider's login page. `met` has the needs recorded in the shared session that this login
    /// replaces, if there is one.
    pub(super) async fn begin_login(&self, target: &str, met: Option<SessionNeeds>) -> Result<Decision, LoginError> {
        let needs = self.oidc.client.shared_needs(met.as_ref());
        // Only a lost session counts towards a redirect loop, not one that lacks something for this policy: adding
        // needs cannot loop. A login that changes only the claim rules does count, because two policies could alternate
        // forever.
        let is_lost = met.is_none_or(|met| {
            needs
                == Some(SessionNeeds {
                    rules: self.oidc.client.needs.rules.clone(),
                    ..met
                })
        });
        let last = self
            .cookies
            .last_login()
            .filter(|[at, _]| is_lost && at.abs_diff(now_ms()) < LOOP_MS);
        let loops = last.map_or(0, |[_, loops]| loops + 1);
        if loops >= MAX_LOOPS {
            return Err(LoginError::Failed(
                "its session is lost at once; check the cookie settings".to_owned(),
            ));
        }
        let path = target.split('?').next().unwrap_or_default();
        let redirect_uri = self.redirect_uri();
        let origin = (redirect_uri != self.callback).then(|| self.callback.origin().ascii_serialization());
        let other_bytes = needs
            .as_ref()
            .map_or(0, |needs| json!([needs, origin]).to_string().len());
        let is_usable = |target: &&str| json!(target).to_string().len() + other_bytes <= MAX_TARGET_BYTES;
        let target = [target, path].into_iter().find(is_usable).unwrap_or("/").to_owned();
        let nonce = random_text::<16>()?;
        let verifier = random_text::<32>()?;
        let login = PendingLogin {
            nonce,
            verifier,
            began_at: now_ms(),
            target,
            loops,
            needs,
            origin,
        };
        let short_path = URL_SAFE_NO_PAD.encode(if path.len() <= MAX_STATE_PATH_BYTES { path } else { "/" });
        let state = format!("{}.{}.{short_path}", self.oidc.cookie_key.name, random_text::<16>()?);
        let url = self.oidc.client.login_url(&redirect_uri, &state, &login).await?;
        let json = serde_json::to_vec(&login).map_err(|error| LoginError::Failed(error.to_string()))?;
        Ok(pages::redirect(url.as_str(), self.cookies.set_login(&state, &json)?))
    }

    /// Returns the URL to which the provider redirects. `redirect_host` is used only for hosts in the cookie domain,
    /// because it would not receive the cookies of other hosts.
    fn redirect_uri(&self) -> Url {
        let central = self
            .oidc
            .redirect_host
            .as_ref()
            .filter(|_| self.cookies.has_domain)
            .and_then(|host| {
                let port = self
                    .callback
                    .port()
                    .filter(|_| !host.contains(':'))
                    .map(|port| format!(":{port}"));
                let scheme = self.callback.scheme();
                let port = port.unwrap_or_default();
                Url::parse(&format!("{scheme}://{host}{port}{}", self.oidc.redirect_path)).ok()
            });
        central.unwrap_or_else(|| self.callback.clone())
    }

    /// Returns the URL that begins a login whatever the state of the session, and then returns to this page.
    pub(super) fn login_link(&self) -> String {
        let origin = self.begun_login().and_then(|login| login.origin);
        origin.unwrap_or_default() + &self.login_link_to(&self.return_path())
    }

    pub(super) fn login_link_to(&self, target: &str) -> String {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query
            .append_pair("login", &self.oidc.cookie_key.name)
            .append_pair("target", target);
        format!("{}?{}", self.oidc.redirect_path, query.finish())
    }

    /// Returns the login that this browser has begun with the request's `state`.
    fn begun_login(&self) -> Option<PendingLogin> {
        serde_json::from_slice(&self.cookies.login(&self.parameter("state")?)?).ok()
    }

    /// Returns whether a request for the redirect path belongs to an inner policy with the same path.
    pub(super) fn is_for_another_login(&self) -> bool {
        let owner = self
            .parameter("login")
            .or_else(|| Some(StateParameter::parse(&self.parameter("state")?)?.owner));
        let is_name = |name: &str| name.len() == 8 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
        let mut keys = [&self.oidc.cookie_key].into_iter().chain(&self.oidc.unshared_key);
        owner.is_some_and(|owner| is_name(&owner) && keys.all(|key| key.name != owner))
    }

    /// Responds to a request for the redirect path.
    pub(super) async fn continue_login(&self) -> Result<Decision, LoginError> {
        if self.parameter("login").is_some() && self.parameter("state").is_none() {
            return self.begin_login(&self.return_path(), None).await;
        }
        let is_recent = |login: &PendingLogin| now_ms() < login.began_at.saturating_add(LOGIN_SECONDS * 1000);
        let Some(login) = self.begun_login().filter(is_recent) else {
            let cause = "The login has expired, or this browser did not begin it or blocks its cookie.";
            return Ok(self
                .abandon(400, cause, &self.absolute_url(&self.return_path()), Vec::new())
                .await);
        };
        let url = login.origin.as_ref().map_or_else(
            || self.absolute_url(&login.target),
            |origin| url_on(origin, &login.target),
        );
        let mut cookies = self.cookies.clear_login(&self.parameter("state").unwrap_or_default());
        let Some(code) = self.parameter("code") else {
            let parts = ["error", "error_description"]
                .into_iter()
                .filter_map(|name| self.parameter(name));
            let error = haptic_util::truncate(&parts.collect::<Vec<_>>().join(": "), 400);
            let cause = format!("The identity provider has denied the login: {error}");
            return Ok(self.deny(&login, 403, &cause, &url, cookies).await);
        };
        let redirect_uri = self.redirect_uri();
        let issuer = self.parameter("iss");
        let mut session = match self
            .oidc
            .client
            .finish_login(&redirect_uri, &login, &code, issuer.as_deref())
            .await
        {
            Err(error @ LoginError::Rejected(_)) => {
                return Ok(self
                    .deny(&login, 400, &format!("The login has failed: {error}."), &url, cookies)
                    .await);
            }
            Err(error @ (LoginError::OtherTenant | LoginError::UnmetParameter(_))) => {
                return Ok(self.no_access(&error.to_string()).respond(cookies));
            }
            result => result?,
        };
        session.details.outer_user = self.outer_user();
        self.oidc.storage.remove(&self.cookies).await;
        if let Some(unshared) = &self.unshared {
            self.oidc.storage.remove(unshared).await;
            cookies.extend(unshared.clear_session());
        }
        cookies.extend(self.save(&session, None).await?);
        cookies.push(self.cookies.set_last_login([now_ms(), login.loops]));
        cookies.extend(self.cookies.clear_logout_page());
        Ok(pages::redirect(&url, cookies))
    }

    /// Handles a login that the provider has denied. If it was started with other needs than this policy's, this always
    /// responds with an error page: after a redirect, the policy that started it could start it again.
    async fn deny(&self, login: &PendingLogin, status: u16, cause: &str, url: &str, cookies: Headers) -> Decision {
        if login
            .needs
            .as_ref()
            .is_some_and(|needs| *needs != self.oidc.client.needs)
        {
            return self.page(status, cause).respond(cookies);
        }
        self.abandon(status, cause, url, cookies).await
    }

    /// Handles a login that cannot finish. A browser that already has a session, such as after the Back button or in a
    /// second tab, is redirected to `url`. Others get an error page.
    async fn abandon(&self, status: u16, cause: &str, url: &str, cookies: Headers) -> Decision {
        match self.fresh_session().await {
            Ok(Some((_, refreshed))) => pages::redirect(url, [cookies, refreshed].concat()),
            _ => self.page(status, cause).respond(cookies),
        }
    }

    /// Returns the page to which a new login leads. It is never one that begins or ends a login.
    fn return_path(&self) -> String {
        let own_paths = [&self.oidc.redirect_path, &self.oidc.logout_path];
        let wanted = if self.request.path() == self.oidc.redirect_path {
            self.parameter("target")
                .or_else(|| Some(StateParameter::parse(&self.parameter("state")?)?.path))
        } else {
            [&*self.request.target, self.request.path()]
                .into_iter()
                .find(|target| target.len() <= 1024)
                .map(str::to_owned)
        };
        let is_page = |target: &String| {
            let url = self.absolute_url(target);
            target.starts_with('/')
                && own_paths
                    .iter()
                    .all(|own| url.split(['?', '#']).next() != Some(&self.absolute_url(own)))
        };
        wanted.filter(is_page).unwrap_or_else(|| self.home())
    }

    /// Returns the path that the policy most likely covers.
    pub(super) fn home(&self) -> String {
        format!(
            "{}/",
            self.oidc
                .redirect_path
                .strip_suffix("/oauth2/callback")
                .unwrap_or_default()
        )
    }

    /// Returns a query parameter, unless it is repeated.
    fn parameter(&self, name: &str) -> Option<String> {
        let mut values = form_urlencoded::parse(self.request.query().as_bytes()).filter(|(key, _)| key == name);
        values
            .next()
            .filter(|_| values.next().is_none())
            .map(|(_, value)| value.into_owned())
    }
}
