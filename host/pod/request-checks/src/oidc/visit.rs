//! Allows, denies or redirects one request, based on its session or its bearer token.

use std::{sync::Arc, time::Duration};

use haptic_request_api::{Check as _, CheckError, CheckRequest, Decision, HeaderEdit, Headers};
use url::Url;

use super::{
    LoginError, Oidc,
    cookies::Cookies,
    needs::SessionNeeds,
    pages::{self, Page},
    refresh::{Freshness, keep_fresh},
    session::{Session, now_ms},
    storage::SessionLocation,
};
use crate::{
    claims::{self, Claims},
    jwt::bearer_token,
    response::{anonymous, header, is_preflight},
};

/// The size of the request headers that the request host lets a check set.
const MAX_IDENTITY_BYTES: usize = 12 << 10;

/// One request to an `oidc` check, with its cookies.
pub(super) struct OidcRequest<'a> {
    pub(super) oidc: &'a Oidc,
    pub(super) request: &'a CheckRequest,
    /// The URL of the redirect path on the request's host.
    pub(super) callback: Url,
    pub(super) cookies: Cookies<'a>,
    /// The cookies of an older per-policy session, if the request has one. See `Oidc::unshared_key`.
    pub(super) unshared: Option<Cookies<'a>>,
}

// === impl OidcRequest ===

impl<'a> OidcRequest<'a> {
    pub(super) fn new(oidc: &'a Oidc, request: &'a CheckRequest, callback: Url) -> Self {
        let host = callback.host_str().unwrap_or_default();
        let cookies = Cookies::new(&oidc.cookie_key, request, host);
        let unshared = oidc.unshared_key.as_ref().map(|key| Cookies::new(key, request, host));
        Self {
            oidc,
            request,
            callback,
            cookies,
            unshared: unshared.filter(Cookies::has_session),
        }
    }

    pub(super) async fn decide(&self) -> Result<Decision, LoginError> {
        let oidc = self.oidc;
        let path = self.request.path();
        let passes_preflight = oidc.passes_preflight || oidc.bearer.as_ref().is_some_and(|jwt| jwt.passes_preflight);
        if path == oidc.redirect_path && !self.is_for_another_login() {
            return self.continue_login().await;
        } else if path == oidc.logout_path {
            return Ok(self.log_out().await);
        } else if passes_preflight && is_preflight(self.request) {
            return Ok(self.without_session(anonymous([].into_iter())));
        }
        let has_token = self
            .request
            .header_values("authorization")
            .any(|value| bearer_token(value).is_some());
        let bearer_result = match oidc.bearer.as_ref().filter(|_| has_token) {
            Some(jwt) => Some(jwt.check(self.request).await),
            None => None,
        };
        if let Some(Ok(decision @ Decision::Continue { .. })) = bearer_result {
            return Ok(self.without_session(decision));
        }
        match (self.fresh_session().await, bearer_result) {
            (Ok(Some((session, cookies))), _) => self.admit(&session, cookies),
            (_, Some(result)) => Ok(result?),
            // A new login can fix any error except an unavailable provider, but only a navigation can be redirected to
            // one.
            (Err(error), _) if matches!(error, LoginError::Unavailable(_)) || !self.is_navigation() => Err(error),
            _ if self.is_navigation() && self.ends_logout() => Ok(self.logged_out().respond(Vec::new())),
            _ if self.is_navigation() => self.begin_login(&self.request.target, self.met_needs().await).await,
            _ => Ok(self.login_required()),
        }
    }

    /// Returns the session with valid tokens, and the cookies that the browser needs for it.
    pub(super) async fn fresh_session(&self) -> Result<Option<(Session, Headers)>, LoginError> {
        let Some((session, location)) = self.session().await? else {
            return Ok(None);
        };
        let Oidc { client, storage, .. } = self.oidc;
        Ok(
            match keep_fresh(client, storage, &self.session_cookies().cipher, session).await? {
                Freshness::Current(session) => Some((session, Vec::new())),
                Freshness::Refreshed(session) => {
                    let cookies = self.save(&session, Some(&location)).await?;
                    Some((session, cookies))
                }
                // The cookies stay, because another pod may just have replaced them with valid ones.
                Freshness::Ended => None,
            },
        )
    }

    async fn session(&self) -> Result<Option<(Session, SessionLocation)>, LoginError> {
        let is_valid = |(session, _): &(Session, SessionLocation)| {
            let outer_users = session.details.outer_user.as_ref().zip(self.outer_user());
            remaining_ms(session, self.oidc.client.needs.lifetime_ms) > 0
                && self.oidc.client.accepts_session(session)
                && outer_users.is_none_or(|(then, now)| *then == now)
        };
        Ok(self.oidc.storage.load(self.session_cookies()).await?.filter(is_valid))
    }

    fn session_cookies(&self) -> &Cookies<'a> {
        self.unshared
            .as_ref()
            .filter(|_| !self.cookies.has_session())
            .unwrap_or(&self.cookies)
    }

    /// Returns the needs recorded in the request's shared session, even if this policy cannot use that session.
    async fn met_needs(&self) -> Option<SessionNeeds> {
        self.oidc.unshared_key.as_ref()?;
        self.oidc.storage.load(&self.cookies).await.ok()??.0.details.needs
    }

    /// Returns the cookies for a session. `location` is `None` for a new one.
    pub(super) async fn save(
        &self,
        session: &Session,
        location: Option<&SessionLocation>,
    ) -> Result<Headers, LoginError> {
        let Oidc { client, storage, .. } = self.oidc;
        let needs = session.details.needs.as_ref().unwrap_or(&client.needs);
        let lifetime = Duration::from_millis(remaining_ms(session, needs.lifetime_ms).max(1));
        let cookies = if location.is_some() {
            self.session_cookies()
        } else {
            &self.cookies
        };
        storage.save(cookies, client, session, location, lifetime).await
    }

    /// Returns the user whom the check of an outer policy has authenticated.
    pub(super) fn outer_user(&self) -> Option<String> {
        Some(claims::text(self.request.claims.as_ref()?.get("sub")?).into_owned())
    }

    fn admit(&self, session: &Session, cookies: Headers) -> Result<Decision, LoginError> {
        let claims = session.claims();
        if !self.oidc.client.has_allowed_tenant(&claims) {
            return Ok(self.no_access(&LoginError::OtherTenant.to_string()).respond(cookies));
        }
        if let Some(reason) = self.oidc.client.claim_rules.unmet_by(&claims) {
            return Ok(self.no_access(&reason).respond(cookies));
        }
        let mut request_edits = self.identity_edits(session, &claims)?;
        request_edits.extend(self.session_cookies().hide());
        let mut response_edits: Vec<_> = cookies
            .into_iter()
            .map(|(name, cookie)| HeaderEdit::Add(name, cookie))
            .collect();
        if !response_edits.is_empty() {
            // A shared cache would give the session to other users.
            response_edits.push(HeaderEdit::Set("cache-control".to_owned(), b"no-store".to_vec()));
        }
        Ok(Decision::Continue {
            request_edits,
            response_edits,
            claims: Some(Arc::new(claims)),
        })
    }

    fn identity_edits(&self, session: &Session, claims: &Claims) -> Result<Vec<HeaderEdit>, LoginError> {
        let client = &self.oidc.client;
        // The backend of a route that accepts bearer tokens may take any such token for a verified one.
        let bearer_headers = self
            .oidc
            .bearer
            .iter()
            .flat_map(|jwt| jwt.claim_rules.header_names().chain(["authorization"]));
        let mut edits: Vec<_> = bearer_headers.map(|name| HeaderEdit::Remove(name.to_owned())).collect();
        edits.extend(client.claim_rules.header_edits(claims));
        let access = client
            .needs
            .access_token
            .then_some(("authorization", &session.access_token));
        for (name, token) in access
            .into_iter()
            .chain(client.id_token_header.as_deref().zip(Some(&session.id_token)))
        {
            let scheme = if name == "authorization" { "Bearer " } else { "" };
            edits.push(HeaderEdit::Set(name.to_owned(), format!("{scheme}{token}").into()));
        }
        let size = |edit: &HeaderEdit| match edit {
            HeaderEdit::Set(name, value) | HeaderEdit::Add(name, value) => name.len() + value.len() + 4,
            HeaderEdit::Remove(name) => name.len() + 4,
        };
        match edits.iter().map(size).sum::<usize>() {
            ..=MAX_IDENTITY_BYTES => Ok(edits),
            bytes => Err(LoginError::Failed(format!(
                "the claims and tokens for the backend need {bytes} bytes of headers, and the limit is {MAX_IDENTITY_BYTES}"
            ))),
        }
    }

    /// Adds the removal of the session's cookies and headers to a decision that does not use the session.
    fn without_session(&self, mut decision: Decision) -> Decision {
        if let Decision::Continue {
            request_edits, claims, ..
        } = &mut decision
        {
            let is_forged = |name: &&str| claims.is_none() || *name != "authorization";
            let removals = self
                .oidc
                .identity_headers()
                .filter(is_forged)
                .map(|name| HeaderEdit::Remove(name.to_owned()));
            request_edits.splice(..0, removals.chain(self.session_cookies().hide()));
        }
        decision
    }

    /// Returns the URL of a target on the request's host.
    pub(super) fn absolute_url(&self, target: &str) -> String {
        url_on(&self.callback.origin().ascii_serialization(), target)
    }

    fn login_required(&self) -> Decision {
        let schemes = ["OIDC"].into_iter().chain(self.oidc.bearer.as_ref().map(|_| "Bearer"));
        let challenges = schemes.map(|scheme| header("www-authenticate", format!(r#"{scheme} realm="restricted""#)));
        self.page(401, "Log in first.").respond(challenges.collect())
    }

    pub(super) fn failure(&self, error: &LoginError) -> CheckError {
        let cause = match error {
            LoginError::Unavailable(_) => {
                "the identity provider is unavailable, or the settings for it are wrong".to_owned()
            }
            other => other.to_string(),
        };
        let page = self
            .page(503, &format!("The login has failed: {cause}."))
            .response(Vec::new());
        CheckError::WithPage {
            reason: error.to_string(),
            page,
        }
    }

    pub(super) fn no_access(&self, reason: &str) -> Page {
        self.page(403, &format!("Your account has no access: {reason}."))
            .link("Log out", self.oidc.logout_path.clone())
    }

    /// Returns a page that links to a new login.
    pub(super) fn page(&self, status: u16, text: &str) -> Page {
        Page::new(self.request, status, text).link("Log in", self.login_link())
    }

    /// Returns whether the browser will show the response. A service worker's own request has the mode `same-origin`.
    fn is_navigation(&self) -> bool {
        let mode = self.request.header_values("sec-fetch-mode").next();
        matches!(self.request.method.as_str(), "GET" | "HEAD")
            && match mode {
                Some(b"navigate") => true,
                None | Some(b"same-origin") => pages::accepts_html(self.request),
                Some(_) => false,
            }
    }
}

/// Returns the URL of a target on an origin. As a reference, `//example.com` would select another host.
pub(super) fn url_on(origin: &str, target: &str) -> String {
    let url = Url::parse(&format!("{origin}{target}"))
        .ok()
        .filter(|_| target.starts_with('/'));
    url.map_or_else(|| format!("{origin}/"), String::from)
}

fn remaining_ms(session: &Session, lifetime_ms: u64) -> u64 {
    session
        .logged_in_at
        .saturating_add(lifetime_ms)
        .saturating_sub(now_ms())
}
