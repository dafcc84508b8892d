//! Talks to the provider: the code flow, UserInfo, refresh, logout and revocation.
//!
//! If the ID token lacks a claim that the policy requires or passes in a header, the client also reads UserInfo, at the
//! login and at each refresh. A signed response is verified. A UserInfo error fails the login. If UserInfo is
//! unavailable during a refresh, the session keeps its previous claims, but not for two refreshes in a row.

use std::{cell::LazyCell, sync::Arc};

use aws_lc_rs::digest::{SHA256, digest};
use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use haptic_request_api::{CheckError, CheckSpec, Response};
use jsonwebtoken::{Algorithm, AlgorithmFamily};
use serde::Deserialize;
use serde_json::{Value, json};
use url::{Url, form_urlencoded};

use super::{
    LoginError, OidcSettings,
    login::PendingLogin,
    needs::SessionNeeds,
    pages,
    parameters::LoginParameters,
    session::{Session, now_ms},
};
use crate::{
    cache::cache_key,
    claims::{self, ClaimRules, Claims},
    provider::{Metadata, Provider, TENANT_PLACEHOLDER},
    response::header,
    token::{KeySet, TokenRules, expiry, unverified_claims},
    trimmed,
};

/// A longer hint does not fit into the logout page.
const MAX_HINT_BYTES: usize = 14 << 10;
const MIN_TOKEN_MS: u64 = 1000;
/// The errors that do not show whether a code or a refresh token is valid.
const INCONCLUSIVE_ERRORS: [&str; 4] = ["invalid_client", "server_error", "temporarily_unavailable", "slow_down"];
const GOOGLE: &str = "accounts.google.com";

/// One client of one provider.
pub(crate) struct Client {
    pub(super) policy: String,
    /// The policy, or its namespace if the policies of a cookie domain share their sessions.
    pub(super) session_owner: String,
    shares_sessions: bool,
    pub(super) claim_rules: ClaimRules,
    pub(super) needs: SessionNeeds,
    pub(super) id_token_header: Option<String>,
    pub(crate) provider: Arc<Provider>,
    pub(crate) scopes: Vec<String>,
    tenants: Vec<String>,
    id: String,
    secret: String,
    method: Option<ClientMethod>,
    login_parameters: LoginParameters,
    /// Identifies the login parameters that an ID token must confirm. It is empty if there are none.
    login_rules: String,
}

/// How the client sends its secret.
#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ClientMethod {
    Basic,
    Post,
}

/// A token response. Providers differ in the types of its fields, and in how they write a missing one.
struct TokenResponse(Value);

// === impl Client ===

impl Client {
    pub(super) fn new(
        spec: &CheckSpec,
        settings: &OidcSettings,
        secret: &str,
        claim_rules: ClaimRules,
        provider: Arc<Provider>,
    ) -> Result<Self, CheckError> {
        let login_parameters = LoginParameters::parse(&settings.login_parameters)?;
        let id_token_header = settings.id_token_header.as_ref().map(|name| name.to_ascii_lowercase());
        let others = claim_rules
            .header_names()
            .chain(["cookie"])
            .chain(settings.forward_token.then_some("authorization"));
        if let Some(name) = others.into_iter().find(|name| id_token_header.as_deref() == Some(name)) {
            return Err(CheckError::Settings(format!(
                "the ID token cannot be passed in `{name}`, which has another use"
            )));
        }
        let rules = json!([spec.settings["required_claims"], spec.settings["claim_headers"]]).to_string();
        let scopes = settings
            .scopes
            .iter()
            .map(String::as_str)
            .filter(|scope| *scope != "openid");
        let policy = format!("{}/{}", spec.tenant, spec.owner);
        let shares_sessions = settings.cookie_domain.is_some();
        let short_id = |text: &[u8]| URL_SAFE_NO_PAD.encode(&cache_key(&[text])[..9]);
        let login_rules = match login_parameters.verified().as_bytes() {
            [] => String::new(),
            query => short_id(query),
        };
        let needs = SessionNeeds {
            claims: claim_rules.names().map(str::to_owned).collect(),
            scopes: scopes.clone().map(str::to_owned).collect(),
            access_token: settings.forward_token,
            id_token: id_token_header.is_some(),
            lifetime_ms: settings.session_seconds.saturating_mul(1000),
            rules: short_id(rules.as_bytes()),
        };
        Ok(Self {
            session_owner: if shares_sessions {
                spec.tenant.clone()
            } else {
                policy.clone()
            },
            policy,
            shares_sessions,
            claim_rules,
            needs,
            id_token_header,
            provider,
            scopes: ["openid"].into_iter().chain(scopes).map(str::to_owned).collect(),
            tenants: settings
                .tenants
                .iter()
                .map(|tenant| tenant.to_ascii_lowercase())
                .collect(),
            id: settings.client_id.clone(),
            secret: secret.to_owned(),
            method: settings.client_method,
            login_parameters,
            login_rules,
        })
    }

    /// Returns the provider's login page.
    pub(super) async fn login_url(&self, callback: &Url, state: &str, login: &PendingLogin) -> Result<Url, CheckError> {
        let mut url = self
            .provider
            .snapshot()
            .await?
            .metadata
            .endpoint("authorization_endpoint")?;
        let challenge = URL_SAFE_NO_PAD.encode(digest(&SHA256, login.verifier.as_bytes()));
        let other_scopes = login
            .needs
            .iter()
            .flat_map(|needs| needs.scopes.difference(&self.needs.scopes));
        let scopes: Vec<_> = self.scopes.iter().chain(other_scopes).map(String::as_str).collect();
        url.query_pairs_mut()
            .extend_pairs([("response_type", "code"), ("client_id", &self.id), ("state", state)])
            .extend_pairs([("code_challenge", &*challenge), ("code_challenge_method", "S256")])
            .extend_pairs([
                ("redirect_uri", callback.as_str()),
                ("scope", &scopes.join(" ")),
                ("nonce", &login.nonce),
            ])
            .extend_pairs(self.login_parameters.pairs());
        Ok(url)
    }

    /// Exchanges the code. `issuer` is the callback's parameter of RFC 9207.
    pub(super) async fn finish_login(
        &self,
        callback: &Url,
        login: &PendingLogin,
        code: &str,
        issuer: Option<&str>,
    ) -> Result<Session, LoginError> {
        let metadata = &self.provider.snapshot().await?.metadata;
        let is_other =
            |issuer: &str| issuer != metadata.issuer() && !self.issuers(metadata).iter().any(|known| known == issuer);
        if issuer.map_or(
            metadata.is_true("authorization_response_iss_parameter_supported"),
            is_other,
        ) {
            self.reject_other_tenant(metadata, issuer.unwrap_or_default())?;
            return Err(LoginError::Rejected("the code is from another issuer".to_owned()));
        }
        let fields = [
            ("code", code),
            ("code_verifier", &login.verifier),
            ("redirect_uri", callback.as_str()),
        ];
        let tokens = self
            .grant("authorization_code", &fields)
            .await
            .map_err(|error| match error {
                // Only `invalid_grant` is caused by the browser. Other codes become failures, so that the operator sees
                // them.
                LoginError::Rejected(code) if code != "invalid_grant" => token_endpoint_error(&code),
                other => other,
            })?;
        let id_token = tokens
            .text("id_token")
            .ok_or_else(|| invalid_id_token("it is missing"))?;
        self.reject_other_tenant(
            metadata,
            token_issuer(&unverified_claims(id_token.as_bytes())).unwrap_or_default(),
        )?;
        let claims = self.verify_id_token(id_token).await?;
        if claims.get("nonce").and_then(Value::as_str) != Some(&login.nonce) {
            return Err(invalid_id_token("its nonce is from another login"));
        }
        let known_levels = metadata.list("acr_values_supported");
        self.login_parameters
            .verify(&claims, login.began_at / 1000, &known_levels)?;

        let now = now_ms();
        let expires_at = expiry(&claims).saturating_mul(1000);
        let mut session = Session {
            logged_in_at: now,
            issued_at: now,
            expires_at,
            ..Session::default()
        };
        session.details.login_rules = Some(self.login_rules.clone());
        let needs = login.needs.as_ref().unwrap_or(&self.needs);
        tokens.apply(&mut session, needs)?;
        self.add_missing_claims(&mut session, &tokens, needs).await?;
        Ok(session)
    }

    /// Returns `None` if the session has ended.
    pub(super) async fn refresh(&self, mut session: Session) -> Result<Option<Session>, LoginError> {
        let tokens = match self
            .grant("refresh_token", &[("refresh_token", &session.refresh_token)])
            .await
        {
            Err(LoginError::Rejected(_)) => return Ok(None),
            result => result?,
        };
        let before = session.claims();
        if let Some(id_token) = tokens.text("id_token") {
            let claims = self.verify_id_token(id_token).await?;
            if !is_same_user(&before, &claims) {
                return Err(invalid_id_token("it is for another user"));
            }
        }
        let previous = session.details.clone();
        let needs = self.needs_at_refresh(&session);
        tokens.apply(&mut session, &needs)?;
        let added = self.add_missing_claims(&mut session, &tokens, &needs).await;
        let is_unavailable = matches!(added, Err(LoginError::Unavailable(_)));
        session.details.is_stale = is_unavailable;
        if is_unavailable && !previous.is_stale {
            session.details.claims = previous.claims;
        }
        // Only a new login shows whether the provider has omitted a claim, or the user has lost it.
        let after = session.claims();
        let is_lost = |name: &String| claims::find(&before, name).is_some() && claims::find(&after, name).is_none();
        let lacks_id_token = needs.id_token && tokens.text("id_token").is_none();
        Ok((!lacks_id_token && !needs.claims.iter().any(is_lost)).then_some(session))
    }

    /// Returns the needs of a login that replaces a shared session, or `None` if sessions are not shared.
    pub(super) fn shared_needs(&self, previous: Option<&SessionNeeds>) -> Option<SessionNeeds> {
        self.shares_sessions
            .then(|| previous.map_or_else(|| self.needs.clone(), |others| self.needs.with(others)))
    }

    /// A refresh cannot change the scopes of the login.
    fn needs_at_refresh(&self, session: &Session) -> SessionNeeds {
        let met = session.details.needs.as_ref().unwrap_or(&self.needs);
        let needs = self.shared_needs(Some(met)).unwrap_or_else(|| self.needs.clone());
        SessionNeeds {
            scopes: met.scopes.clone(),
            ..needs
        }
    }

    /// Returns whether the session has everything that a new login would provide for this policy.
    pub(super) fn accepts_session(&self, session: &Session) -> bool {
        let claims = LazyCell::new(|| session.claims());
        let has_claim = |name: &str| claims::find(&claims, name).is_some();
        let has_needs = match &session.details.needs {
            Some(met) => self.needs.are_covered_by(met, has_claim),
            None => self.claim_rules.names().all(has_claim) || self.claim_rules.unmet_by(&claims).is_none(),
        };
        let verified_for = session.details.login_rules.as_ref();
        let has_login_rules =
            self.login_rules.is_empty() || verified_for.is_none_or(|rules| *rules == self.login_rules);
        has_needs
            && has_login_rules
            && session
                .details
                .reduced_for
                .as_ref()
                .is_none_or(|rules| *rules == self.needs.rules)
    }

    /// Returns the provider's logout page and its parameters, if it has one.
    pub(super) async fn logout_request(
        &self,
        session: Option<&Session>,
        target: Option<&str>,
    ) -> Option<(Url, Vec<(&'static str, String)>)> {
        let metadata = &self.provider.snapshot().await.ok()?.metadata;
        let url = metadata.endpoint("end_session_endpoint").ok()?;
        let hint = session
            .map(|session| &*session.id_token)
            .filter(|token| (1..=MAX_HINT_BYTES).contains(&token.len()));
        // Cognito has its own name for the target.
        let fields = [
            ("client_id", Some(&*self.id)),
            ("id_token_hint", hint),
            ("post_logout_redirect_uri", target),
            ("logout_uri", target),
        ];
        let mut fields: Vec<_> = fields
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?.to_owned())))
            .collect();
        // Cognito rejects a logout by form POST, and needs no hint. No discovery field states that, so Cognito is
        // recognized by its claims or by the absence of `claims_supported`.
        let is_cognito_session = |session: &Session| session.claims().keys().any(|name| name.starts_with("cognito:"));
        let accepts_form = !metadata.list("claims_supported").is_empty() && !session.is_some_and(is_cognito_session);
        if !accepts_form && pages::with_query(url.clone(), &fields).is_none() {
            fields.retain(|(name, _)| *name != "id_token_hint");
        }
        Some((url, fields))
    }

    /// Revokes a refresh token, if the provider can.
    pub(super) async fn revoke(&self, token: &str) -> Result<(), CheckError> {
        if !self.provider.snapshot().await?.metadata.has("revocation_endpoint") {
            return Ok(());
        }
        match self
            .post(
                "revocation_endpoint",
                vec![("token", token), ("token_type_hint", "refresh_token")],
            )
            .await?
            .status
        {
            200..300 => Ok(()),
            status => Err(CheckError::Unavailable(format!(
                "the revocation endpoint returned HTTP {status}"
            ))),
        }
    }

    /// Returns whether the policy lists the tenant of a session's claims.
    pub(super) fn has_allowed_tenant(&self, claims: &Claims) -> bool {
        let is_listed = |issuer: &str| {
            issuer
                .split('/')
                .any(|part| self.tenants.iter().any(|tenant| tenant == part))
        };
        self.tenants.is_empty() || token_issuer(claims).is_some_and(is_listed)
    }

    /// Fails if the issuer is that of one of the provider's tenants, and the policy does not list it.
    fn reject_other_tenant(&self, metadata: &Metadata, issuer: &str) -> Result<(), LoginError> {
        let template = metadata.issuer().split_once(TENANT_PLACEHOLDER);
        let is_tenant_issuer = template.is_some_and(|(start, end)| issuer.starts_with(start) && issuer.ends_with(end));
        if is_tenant_issuer && !self.issuers(metadata).iter().any(|listed| listed == issuer) {
            return Err(LoginError::OtherTenant);
        }
        Ok(())
    }

    /// Returns whether the client sends its secret in the body.
    pub(crate) fn posts_secret(&self, metadata: &Metadata) -> bool {
        let methods = metadata.list("token_endpoint_auth_methods_supported");
        let has_only_post = methods.contains(&"client_secret_post") && !methods.contains(&"client_secret_basic");
        self.method.map_or(has_only_post, |method| method == ClientMethod::Post)
    }

    /// Errors omit the body, which can contain tokens.
    async fn grant(&self, grant_type: &str, fields: &[(&str, &str)]) -> Result<TokenResponse, LoginError> {
        let Response { status, body, .. } = self
            .post("token_endpoint", [&[("grant_type", grant_type)], fields].concat())
            .await?;
        let tokens = TokenResponse(serde_json::from_str(trimmed(&String::from_utf8_lossy(&body))).unwrap_or_default());
        let unexpected = format!("the token endpoint returned HTTP {status} without a token");
        match (status, tokens.text("error").map(|code| haptic_util::truncate(code, 40))) {
            // An overloaded provider has not rejected the grant, whatever its body says.
            (429 | 502.., _) => Err(CheckError::Unavailable(unexpected).into()),
            // Keycloak sends 500 for any exception, and Dex for a lost session, which a new login repairs.
            (500.., Some(code)) => Err(token_endpoint_error(&code)),
            (_, Some(code)) if INCONCLUSIVE_ERRORS.contains(&&*code) => Err(token_endpoint_error(&code)),
            (_, Some(code)) => Err(LoginError::Rejected(code)),
            (200, None) if tokens.text("access_token").or(tokens.text("id_token")).is_some() => Ok(tokens),
            _ => Err(LoginError::Failed(unexpected)),
        }
    }

    /// Sends a form with the client's credentials.
    async fn post<'a>(&'a self, endpoint: &str, mut fields: Vec<(&'a str, &'a str)>) -> Result<Response, CheckError> {
        let metadata = &self.provider.snapshot().await?.metadata;
        let mut headers = vec![
            header("content-type", "application/x-www-form-urlencoded"),
            header("accept", "application/json"),
        ];
        if self.posts_secret(metadata) {
            fields.extend([("client_id", self.id.as_str()), ("client_secret", self.secret.as_str())]);
        } else {
            let encode = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
            let credentials = STANDARD.encode(format!("{}:{}", encode(&self.id), encode(&self.secret)));
            headers.push(header("authorization", format!("Basic {credentials}")));
        }
        let body = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(fields)
            .finish();
        self.provider
            .source
            .http
            .send("POST", metadata.endpoint(endpoint)?.as_str(), &headers, body.into())
            .await
    }

    /// Returns the values of `iss` that an ID token may have.
    fn issuers(&self, metadata: &Metadata) -> Vec<String> {
        let issuer = metadata.issuer();
        if !self.tenants.is_empty() {
            return self
                .tenants
                .iter()
                .map(|tenant| issuer.replace(TENANT_PLACEHOLDER, tenant))
                .collect();
        }
        [issuer]
            .into_iter()
            .chain(issuer.strip_prefix("https://").filter(|host| *host == GOOGLE))
            .map(str::to_owned)
            .collect()
    }

    /// Verifies a token that the provider has signed for this client. The inner error means that the token is invalid,
    /// and the outer one that it could not be verified.
    async fn verify(
        &self,
        token: &[u8],
        adapt: fn(TokenRules) -> TokenRules,
    ) -> Result<Result<Claims, String>, CheckError> {
        let mut snapshot = self.provider.snapshot().await?;
        let algorithm = jsonwebtoken::decode_header(token).map_or(Algorithm::RS256, |header| header.alg);
        let issuers = self.issuers(&snapshot.metadata);
        let rules = adapt(TokenRules::new(&issuers, std::slice::from_ref(&self.id), &[algorithm]));
        let result = if algorithm.family() == AlgorithmFamily::Hmac {
            rules.verify(token, &KeySet::from_secret(&self.secret))
        } else {
            self.provider.verify(token, &rules, &mut snapshot, token.len()).await?
        };
        Ok(result.map_err(|reason| format!("{reason} ({algorithm:?})")))
    }

    async fn verify_id_token(&self, id_token: &str) -> Result<Claims, LoginError> {
        let result = self.verify(id_token.as_bytes(), |rules| rules).await?;
        let claims = result.map_err(|reason| invalid_id_token(&reason))?;
        let has_other_audiences = claims
            .get("aud")
            .and_then(Value::as_array)
            .is_some_and(|audiences| audiences.len() > 1);
        if claims.get("azp").map_or(has_other_audiences, |party| *party != self.id) {
            return Err(invalid_id_token("it was issued to another client"));
        }
        if claims.get("sub").and_then(Value::as_str).is_none_or(str::is_empty) {
            return Err(invalid_id_token("it has no subject"));
        }
        Ok(claims)
    }

    /// Adds the claims from UserInfo that the ID token lacks.
    async fn add_missing_claims(
        &self,
        session: &mut Session,
        tokens: &TokenResponse,
        needs: &SessionNeeds,
    ) -> Result<(), LoginError> {
        let known = session.claims();
        let lacks_claim = needs.claims.iter().any(|name| claims::find(&known, name).is_none());
        let Some(access_token) = tokens.text("access_token").filter(|_| lacks_claim) else {
            return Ok(());
        };
        let found = self.user_info(access_token, &known).await;
        let found = found.inspect_err(|error| tracing::warn!(policy = %self.policy, %error, "cannot read UserInfo"))?;
        session
            .details
            .claims
            .extend(found.into_iter().filter(|(name, _)| needs.reads(name)));
        Ok(())
    }

    /// Returns no claims if the provider has no UserInfo or rejects the token, or if the operator does not allow its URL.
    async fn user_info(&self, access_token: &str, known: &Claims) -> Result<Claims, LoginError> {
        let metadata = &self.provider.snapshot().await?.metadata;
        let http = &self.provider.source.http;
        if !metadata.has("userinfo_endpoint") {
            return Ok(Claims::new());
        }
        let url = metadata.endpoint("userinfo_endpoint")?;
        if http.allowed_url(url.as_str()).is_err() {
            let message = "the ID token lacks a claim, and UserInfo is not in `request_checks.allowed_urls`";
            tracing::warn!(policy = %self.policy, "{message}");
            return Ok(Claims::new());
        }
        let headers = vec![
            header("authorization", format!("Bearer {access_token}")),
            header("accept", "application/json"),
        ];
        let failed = |reason: &str| LoginError::Failed(format!("the ID token lacks a claim, and UserInfo {reason}"));
        let Response { status, body, .. } = http.send("GET", url.as_str(), &headers, Vec::new()).await?;
        match status {
            200 => {}
            // Entra ID and AD FS reject an access token that is meant for another API.
            401 | 403 => return Ok(Claims::new()),
            429 | 500.. => return Err(CheckError::Unavailable(format!("UserInfo returned HTTP {status}")).into()),
            _ => return Err(failed(&format!("returned HTTP {status}"))),
        }
        let found = if let Ok(plain) = serde_json::from_slice::<Claims>(&body) {
            plain
        } else {
            let signed = self.verify(body.trim_ascii(), TokenRules::without_expiry).await?;
            signed.map_err(|reason| failed(&format!("is invalid: {reason}")))?
        };
        if found.get("sub").map(claims::text) != known.get("sub").map(claims::text) {
            return Err(failed("is for another user"));
        }
        Ok(found)
    }
}

// === impl TokenResponse ===

impl TokenResponse {
    /// Puts verified tokens into a session.
    fn apply(&self, session: &mut Session, needs: &SessionNeeds) -> Result<(), LoginError> {
        let missing =
            || LoginError::Failed("the provider gave no access token to forward; check the scopes".to_owned());
        let access_token = if needs.access_token {
            self.text("access_token").ok_or_else(missing)?
        } else {
            ""
        };
        access_token.clone_into(&mut session.access_token);
        for (name, field) in [
            ("id_token", &mut session.id_token),
            ("refresh_token", &mut session.refresh_token),
        ] {
            self.text(name).inspect(|token| (*token).clone_into(field));
        }
        let previous_ms = session.expires_at.saturating_sub(session.issued_at);
        session.issued_at = now_ms();
        let mut expires_at = session
            .issued_at
            .saturating_add(self.lifetime_ms().unwrap_or(previous_ms));
        if needs.id_token {
            expires_at = expires_at.min(expiry(&session.claims()).saturating_mul(1000));
        }
        session.expires_at = expires_at.max(session.issued_at + MIN_TOKEN_MS);
        if !session.id_token.is_empty() {
            session.details.claims = Claims::new();
            session.details.reduced_for = None;
        }
        session.details.needs = Some(needs.clone());
        Ok(())
    }

    fn text(&self, name: &str) -> Option<&str> {
        self.0[name].as_str().filter(|text| !text.is_empty())
    }

    /// Entra ID's v1 endpoints write the number as text. Some providers write 0 for an unknown lifetime.
    fn lifetime_ms(&self) -> Option<u64> {
        let seconds: u64 = claims::text(&self.0["expires_in"]).split('.').next()?.parse().ok()?;
        (seconds > 0).then(|| seconds.saturating_mul(1000))
    }
}

fn token_issuer(claims: &Claims) -> Option<&str> {
    claims.get("iss")?.as_str()
}

/// Compares subject and issuer, because a subject is unique only for its issuer. Google writes its issuer with or
/// without `https://`, and a session that was reduced in size may have dropped a long issuer.
fn is_same_user(known: &Claims, other: &Claims) -> bool {
    let [known_issuer, issuer] =
        [known, other].map(|claims| token_issuer(claims).map(|issuer| issuer.trim_start_matches("https://")));
    known.get("sub") == other.get("sub") && (known_issuer.is_none() || known_issuer == issuer)
}

fn token_endpoint_error(code: &str) -> LoginError {
    LoginError::Failed(format!("the token endpoint returned the error {code:?}"))
}

fn invalid_id_token(reason: &str) -> LoginError {
    LoginError::Failed(format!("the provider's ID token is invalid: {reason}"))
}
