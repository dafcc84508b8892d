//! Talks to the provider: the code flow, UserInfo, refresh, logout and revocation.

use std::sync::Arc;

use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use haptic_request_api::{CheckError, CheckSpec, Response};
use jsonwebtoken::{Algorithm, AlgorithmFamily};
use ring::digest::{SHA256, digest};
use serde::Deserialize;
use serde_json::{Value, json};
use url::{Url, form_urlencoded};

use super::{
    LoginError, OidcSettings,
    login::Login,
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
/// The parameters on which the security or the flow of a login depends.
const RESERVED_PARAMETERS: &str = "client_id code_challenge code_challenge_method nonce redirect_uri request request_uri \
    response_mode response_type scope state";
const GOOGLE: &str = "accounts.google.com";

/// One client of one provider.
pub(crate) struct Client {
    pub(super) policy: String,
    pub(super) claim_rules: ClaimRules,
    /// Changes with `claim_rules`.
    pub(super) rules_id: String,
    pub(super) forwards_token: bool,
    pub(super) id_token_header: Option<String>,
    pub(crate) provider: Arc<Provider>,
    pub(crate) scopes: Vec<String>,
    tenants: Vec<String>,
    id: String,
    secret: String,
    method: Option<ClientMethod>,
    login_parameters: Vec<(String, String)>,
}

/// How the client sends its secret.
#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ClientMethod {
    Basic,
    Post,
}

/// A token response. Providers differ in the types of its fields, and in how they write a missing one.
struct Tokens(Value);

// === impl Client ===

impl Client {
    pub(super) fn new(
        spec: &CheckSpec,
        settings: &OidcSettings,
        secret: &str,
        claim_rules: ClaimRules,
        provider: Arc<Provider>,
    ) -> Result<Self, CheckError> {
        let query = settings.login_parameters.trim_start_matches('?').as_bytes();
        let login_parameters: Vec<_> = form_urlencoded::parse(query).into_owned().collect();
        let is_reserved = |name: &str| name.is_empty() || RESERVED_PARAMETERS.split(' ').any(|it| it == name);
        if let Some((name, _)) = login_parameters.iter().find(|(name, _)| is_reserved(name)) {
            return Err(CheckError::Settings(format!("the login parameter `{name}` cannot be set")));
        }
        let id_token_header = settings.id_token_header.as_ref().map(|name| name.to_ascii_lowercase());
        let others =
            claim_rules.header_names().chain(["cookie"]).chain(settings.forward_token.then_some("authorization"));
        if let Some(name) = others.into_iter().find(|name| id_token_header.as_deref() == Some(name)) {
            return Err(CheckError::Settings(format!(
                "the ID token cannot be passed in `{name}`, which has another use"
            )));
        }
        let rules = json!([spec.settings["required_claims"], spec.settings["claim_headers"]]).to_string();
        let scopes = settings.scopes.iter().map(String::as_str).filter(|scope| *scope != "openid");
        Ok(Self {
            policy: format!("{}/{}", spec.tenant, spec.owner),
            claim_rules,
            rules_id: URL_SAFE_NO_PAD.encode(&cache_key(&[rules.as_bytes()])[..9]),
            forwards_token: settings.forward_token,
            id_token_header,
            provider,
            scopes: ["openid"].into_iter().chain(scopes).map(str::to_owned).collect(),
            tenants: settings.tenants.iter().map(|tenant| tenant.to_ascii_lowercase()).collect(),
            id: settings.client_id.clone(),
            secret: secret.to_owned(),
            method: settings.client_method,
            login_parameters,
        })
    }

    /// Returns the provider's login page.
    pub(super) async fn login_url(&self, callback: &Url, state: &str, login: &Login) -> Result<Url, CheckError> {
        let mut url = self.provider.snapshot().await?.metadata.endpoint("authorization_endpoint")?;
        let challenge = URL_SAFE_NO_PAD.encode(digest(&SHA256, login.verifier.as_bytes()));
        url.query_pairs_mut()
            .extend_pairs([("response_type", "code"), ("client_id", &self.id), ("state", state)])
            .extend_pairs([("code_challenge", &*challenge), ("code_challenge_method", "S256")])
            .extend_pairs([
                ("redirect_uri", callback.as_str()),
                ("scope", &self.scopes.join(" ")),
                ("nonce", &login.nonce),
            ])
            .extend_pairs(&self.login_parameters);
        Ok(url)
    }

    /// Exchanges the code. `issuer` is the callback's parameter of RFC 9207.
    pub(super) async fn finish_login(
        &self,
        callback: &Url,
        login: &Login,
        code: &str,
        issuer: Option<&str>,
    ) -> Result<Session, LoginError> {
        let metadata = &self.provider.snapshot().await?.metadata;
        let is_other =
            |issuer: &str| issuer != metadata.issuer() && !self.issuers(metadata).iter().any(|it| it == issuer);
        if issuer.map_or(metadata.is_true("authorization_response_iss_parameter_supported"), is_other) {
            return Err(LoginError::Rejected("the code is from another issuer".to_owned()));
        }
        let fields = [("code", code), ("code_verifier", &login.verifier), ("redirect_uri", callback.as_str())];
        let tokens = self.grant("authorization_code", &fields).await.map_err(|error| match error {
            // Only this one is the browser's error. The operator must learn of the others.
            LoginError::Rejected(code) if code != "invalid_grant" => token_endpoint_error(&code),
            other => other,
        })?;
        let id_token = tokens.text("id_token").ok_or_else(|| invalid_id_token("it is missing"))?;
        let claims = self.verify(id_token).await?;
        if claims.get("nonce").and_then(Value::as_str) != Some(&login.nonce) {
            return Err(invalid_id_token("its nonce is from another login"));
        }
        let (now, expires_at) = (now_ms(), expiry(&claims).saturating_mul(1000));
        let mut session = Session { logged_in_at: now, issued_at: now, expires_at, ..Session::default() };
        match self.apply(&mut session, &tokens).await {
            Err(error @ LoginError::Unavailable(_)) if self.claim_rules.unmet_by(&claims).is_some() => Err(error),
            _ => Ok(session),
        }
    }

    /// Returns `None` if the session has ended.
    pub(super) async fn refresh(&self, mut session: Session) -> Result<Option<Session>, LoginError> {
        let tokens = match self.grant("refresh_token", &[("refresh_token", &session.refresh_token)]).await {
            Err(LoginError::Rejected(_)) => return Ok(None),
            result => result?,
        };
        let before = session.claims();
        if let Some(id_token) = tokens.text("id_token")
            && self.verify(id_token).await?.get("sub") != before.get("sub")
        {
            return Err(invalid_id_token("it is for another user"));
        }
        let previous = session.details.clone();
        let is_unavailable = matches!(self.apply(&mut session, &tokens).await, Err(LoginError::Unavailable(_)));
        session.details.is_stale = is_unavailable;
        if is_unavailable && !previous.is_stale {
            session.details.claims = previous.claims;
        }
        // Only a new login shows whether the provider has omitted a claim, or the user has lost it.
        let after = session.claims();
        let is_lost = |name| claims::find(&before, name).is_some() && claims::find(&after, name).is_none();
        let lacks_id_token = self.id_token_header.is_some() && tokens.text("id_token").is_none();
        Ok((!lacks_id_token && !self.claim_rules.names().any(is_lost)).then_some(session))
    }

    /// Returns the provider's logout page and its parameters, if it has one.
    pub(super) async fn logout_request(
        &self,
        session: Option<&Session>,
        target: Option<&str>,
    ) -> Option<(Url, Vec<(&'static str, String)>)> {
        let url = self.provider.snapshot().await.ok()?.metadata.endpoint("end_session_endpoint").ok()?;
        let hint = session.map(|it| &*it.id_token).filter(|it| (1..=MAX_HINT_BYTES).contains(&it.len()));
        // Cognito has its own name for the target.
        let fields = [
            ("client_id", Some(&*self.id)),
            ("id_token_hint", hint),
            ("post_logout_redirect_uri", target),
            ("logout_uri", target),
        ];
        Some((url, fields.into_iter().filter_map(|(name, value)| Some((name, value?.to_owned()))).collect()))
    }

    /// Revokes a refresh token, if the provider can.
    pub(super) async fn revoke(&self, token: &str) -> Result<(), CheckError> {
        if !self.provider.snapshot().await?.metadata.has("revocation_endpoint") {
            return Ok(());
        }
        match self
            .post("revocation_endpoint", vec![("token", token), ("token_type_hint", "refresh_token")])
            .await?
            .status
        {
            200..300 => Ok(()),
            status => Err(CheckError::Unavailable(format!("the revocation endpoint returned HTTP {status}"))),
        }
    }

    /// Returns whether the policy still lists the tenant of a session.
    pub(super) fn has_tenant_of(&self, session: &Session) -> bool {
        let is_listed = |issuer: &str| issuer.split('/').any(|part| self.tenants.iter().any(|tenant| tenant == part));
        self.tenants.is_empty() || session.claims().get("iss").and_then(Value::as_str).is_some_and(is_listed)
    }

    /// Returns whether the client sends its secret in the body.
    pub(crate) fn posts_secret(&self, metadata: &Metadata) -> bool {
        let methods = metadata.list("token_endpoint_auth_methods_supported");
        let has_only_post = methods.contains(&"client_secret_post") && !methods.contains(&"client_secret_basic");
        self.method.map_or(has_only_post, |method| method == ClientMethod::Post)
    }

    /// Errors omit the body, which can contain tokens.
    async fn grant(&self, grant_type: &str, fields: &[(&str, &str)]) -> Result<Tokens, LoginError> {
        let Response { status, body, .. } =
            self.post("token_endpoint", [&[("grant_type", grant_type)], fields].concat()).await?;
        let tokens = Tokens(serde_json::from_str(trimmed(&String::from_utf8_lossy(&body))).unwrap_or_default());
        let unexpected = format!("the token endpoint returned HTTP {status} without an access token");
        match (status, tokens.text("error").map(|code| haptic_util::truncate(code, 40))) {
            // An overloaded provider has not rejected the grant, whatever its body says.
            (429 | 502.., _) => Err(CheckError::Unavailable(unexpected).into()),
            (_, Some(code)) if INCONCLUSIVE_ERRORS.contains(&&*code) => Err(token_endpoint_error(&code)),
            (_, Some(code)) => Err(LoginError::Rejected(code)),
            (200, None) if tokens.text("access_token").is_some() => Ok(tokens),
            _ => Err(LoginError::Failed(unexpected)),
        }
    }

    /// Sends a form with the client's credentials.
    async fn post<'a>(&'a self, endpoint: &str, mut fields: Vec<(&'a str, &'a str)>) -> Result<Response, CheckError> {
        let metadata = &self.provider.snapshot().await?.metadata;
        let mut headers =
            vec![header("content-type", "application/x-www-form-urlencoded"), header("accept", "application/json")];
        if self.posts_secret(metadata) {
            fields.extend([("client_id", self.id.as_str()), ("client_secret", self.secret.as_str())]);
        } else {
            let encode = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
            let credentials = STANDARD.encode(format!("{}:{}", encode(&self.id), encode(&self.secret)));
            headers.push(header("authorization", format!("Basic {credentials}")));
        }
        let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        self.provider.source.http.send("POST", metadata.endpoint(endpoint)?.as_str(), &headers, body.into()).await
    }

    /// Returns the values of `iss` that an ID token may have.
    fn issuers(&self, metadata: &Metadata) -> Vec<String> {
        let issuer = metadata.issuer();
        if !self.tenants.is_empty() {
            return self.tenants.iter().map(|tenant| issuer.replace(TENANT_PLACEHOLDER, tenant)).collect();
        }
        [issuer]
            .into_iter()
            .chain(issuer.strip_prefix("https://").filter(|host| *host == GOOGLE))
            .map(str::to_owned)
            .collect()
    }

    async fn verify(&self, id_token: &str) -> Result<Claims, LoginError> {
        let mut snapshot = self.provider.snapshot().await?;
        let algorithm = jsonwebtoken::decode_header(id_token).map_or(Algorithm::RS256, |header| header.alg);
        let rules = TokenRules::new(&self.issuers(&snapshot.metadata), std::slice::from_ref(&self.id), &[algorithm]);
        let result = if algorithm.family() == AlgorithmFamily::Hmac {
            rules.verify(id_token.as_bytes(), &KeySet::of_secret(&self.secret))
        } else {
            self.provider.verify(id_token.as_bytes(), &rules, &mut snapshot, id_token.len()).await?
        };
        let claims = result.map_err(|reason| invalid_id_token(&format!("{reason} ({algorithm:?})")))?;
        let has_other_audiences = claims.get("aud").and_then(Value::as_array).is_some_and(|it| it.len() > 1);
        if claims.get("azp").map_or(has_other_audiences, |party| *party != self.id) {
            return Err(invalid_id_token("it was issued to another client"));
        }
        if claims.get("sub").and_then(Value::as_str).is_none_or(str::is_empty) {
            return Err(invalid_id_token("it has no subject"));
        }
        Ok(claims)
    }

    /// Puts verified tokens into a session, and adds the missing claims. An error means only that those are not added.
    async fn apply(&self, session: &mut Session, tokens: &Tokens) -> Result<(), LoginError> {
        let previous_ms = session.expires_at.saturating_sub(session.issued_at);
        let access_token = tokens.text("access_token").unwrap_or_default();
        for (name, field) in [("id_token", &mut session.id_token), ("refresh_token", &mut session.refresh_token)] {
            tokens.text(name).inspect(|token| (*token).clone_into(field));
        }
        session.access_token = if self.forwards_token { access_token.to_owned() } else { String::new() };
        session.issued_at = now_ms();
        let mut expires_at = session.issued_at.saturating_add(tokens.lifetime_ms().unwrap_or(previous_ms));
        if self.id_token_header.is_some() {
            expires_at = expires_at.min(expiry(&session.claims()).saturating_mul(1000));
        }
        session.expires_at = expires_at.max(session.issued_at + MIN_TOKEN_MS);
        if !session.id_token.is_empty() {
            (session.details.claims, session.details.reduced_for) = (Claims::new(), None);
        }
        let known = session.claims();
        if self.claim_rules.names().all(|name| claims::find(&known, name).is_some()) {
            return Ok(());
        }
        let found = self.user_info(access_token, &known).await;
        let found = found.inspect_err(|error| tracing::warn!(policy = %self.policy, %error, "cannot read UserInfo"))?;
        session.details.claims.extend(found.into_iter().filter(|(name, _)| self.claim_rules.reads(name)));
        Ok(())
    }

    async fn user_info(&self, access_token: &str, known: &Claims) -> Result<Claims, LoginError> {
        let metadata = &self.provider.snapshot().await?.metadata;
        if !metadata.has("userinfo_endpoint") {
            return Ok(Claims::new());
        }
        let headers =
            vec![header("authorization", format!("Bearer {access_token}")), header("accept", "application/json")];
        let url = metadata.endpoint("userinfo_endpoint")?;
        let http = &self.provider.source.http;
        let failed = |reason: &str| LoginError::Failed(format!("the ID token lacks a claim, and UserInfo {reason}"));
        http.allowed_url(url.as_str()).map_err(|_| failed("is not in `request_checks.allowed_urls`"))?;
        let Response { status, body, .. } = http.send("GET", url.as_str(), &headers, Vec::new()).await?;
        // A signed response comes over the same connection as a plain one, so its signature adds nothing.
        let found = serde_json::from_slice(&body).unwrap_or_else(|_| unverified_claims(body.trim_ascii()));
        match status {
            200 if found.get("sub").map(claims::text) == known.get("sub").map(claims::text) => Ok(found),
            200 => Err(failed("is invalid, or for another user")),
            429 | 500.. => Err(CheckError::Unavailable(format!("UserInfo returned HTTP {status}")).into()),
            _ => Err(failed(&format!("returned HTTP {status}"))),
        }
    }
}

// === impl Tokens ===

impl Tokens {
    fn text(&self, name: &str) -> Option<&str> {
        self.0[name].as_str().filter(|text| !text.is_empty())
    }

    /// Entra ID's v1 endpoints write the number as text. Some providers write 0 for an unknown lifetime.
    fn lifetime_ms(&self) -> Option<u64> {
        let seconds: u64 = claims::text(&self.0["expires_in"]).split('.').next()?.parse().ok()?;
        (seconds > 0).then(|| seconds.saturating_mul(1000))
    }
}

fn token_endpoint_error(code: &str) -> LoginError {
    LoginError::Failed(format!("the token endpoint returned the error {code:?}"))
}

fn invalid_id_token(reason: &str) -> LoginError {
    LoginError::Failed(format!("the provider's ID token is invalid: {reason}"))
}
