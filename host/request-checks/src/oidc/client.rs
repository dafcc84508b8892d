//! Talks to the provider: the code flow, refresh and revocation.

use std::{pin::Pin, sync::Arc, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use haptic_request::{CheckError, CheckSpec};
use jsonwebtoken::{Algorithm, AlgorithmFamily};
use oauth2::{
    AsyncHttpClient, AuthType, AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken, EndpointNotSet,
    EndpointSet, ExtraTokenFields, HttpRequest, HttpResponse, PkceCodeChallenge, PkceCodeVerifier, RedirectUrl,
    RefreshToken, RequestTokenError, Scope, StandardRevocableToken, StandardTokenResponse, TokenResponse as _,
    TokenUrl,
    basic::{BasicErrorResponse, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse, BasicTokenType},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use url::{Url, form_urlencoded};

use super::{
    cookies::MAX_SESSION_BYTES,
    session::{Session, now_ms},
};
use crate::{
    claims::Claims,
    http::HttpClient,
    provider::{Metadata, Provider},
    response::header,
    token::{TokenRules, expiry},
};

/// Servers limit the length of a URL, and the hint is optional.
const MAX_HINT_BYTES: usize = 4096;
const MIN_TOKEN_MS: u64 = 1000;
/// The errors of a refresh that a new login would not solve.
const RETRYABLE_ERRORS: [&str; 4] = ["invalid_client", "server_error", "temporarily_unavailable", "slow_down"];

/// One client of one provider.
pub(super) struct Client {
    pub(super) policy: String,
    pub(super) forwards_token: bool,
    issuer: String,
    id: String,
    secret: String,
    scopes: Vec<String>,
    provider: Arc<Provider>,
    token_rules: TokenRules,
    http: HttpClient,
}

/// A login that has begun, as its cookie holds it.
#[derive(Serialize, Deserialize)]
pub(super) struct Login {
    nonce: String,
    verifier: PkceCodeVerifier,
    pub(super) began_at: u64,
    /// The path and the query that the user requested.
    pub(super) target: String,
}

#[derive(Debug, Serialize, Deserialize)]
struct IdTokenField {
    id_token: Option<String>,
}

impl ExtraTokenFields for IdTokenField {}

type Tokens = StandardTokenResponse<IdTokenField, BasicTokenType>;
type OauthClient<HasUrls = EndpointSet> = oauth2::Client<
    BasicErrorResponse,
    Tokens,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
    HasUrls,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    HasUrls,
>;

// === impl Client ===

impl Client {
    pub(super) fn new(spec: &CheckSpec, settings: &super::Settings, secret: &str, provider: Arc<Provider>) -> Self {
        let algorithms = [AlgorithmFamily::Rsa.algorithms(), AlgorithmFamily::Ec.algorithms(), &[Algorithm::EdDSA]];
        let audiences = std::slice::from_ref(&settings.client_id);
        let others = settings.scopes.iter().map(String::as_str).filter(|scope| *scope != "openid");
        Self {
            policy: format!("{}/{}", spec.tenant, spec.owner),
            forwards_token: settings.forward_token,
            issuer: settings.issuer.clone(),
            id: settings.client_id.clone(),
            secret: secret.to_owned(),
            scopes: ["openid"].into_iter().chain(others).map(str::to_owned).collect(),
            http: provider.source.http.clone(),
            provider,
            token_rules: TokenRules::new(&settings.issuer, audiences, &algorithms.concat()),
        }
    }

    /// Returns the provider's login page, the state, and what the browser must bring back.
    pub(super) async fn begin_login(&self, callback: Url, target: &str) -> Result<(Url, String, Login), CheckError> {
        let client = self.oauth(&self.provider.snapshot().await?.metadata)?;
        let client = client.set_redirect_uri(RedirectUrl::from_url(callback));
        let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
        let nonce = CsrfToken::new_random().into_secret();
        let (url, state) = client
            .authorize_url(CsrfToken::new_random)
            .add_scopes(self.scopes.iter().cloned().map(Scope::new))
            .add_extra_param("nonce", &nonce)
            .set_pkce_challenge(challenge)
            .url();
        Ok((url, state.into_secret(), Login { nonce, verifier, began_at: now_ms(), target: target.to_owned() }))
    }

    /// Exchanges the code. Returns `None` if it is invalid, or if `issuer` shows that another provider sent it.
    pub(super) async fn finish_login(
        &self,
        callback: Url,
        login: Login,
        code: &str,
        issuer: Option<&str>,
    ) -> Result<Option<Session>, CheckError> {
        let snapshot = self.provider.snapshot().await?;
        let needs_issuer = snapshot.metadata.authorization_response_iss_parameter_supported == Some(true);
        if issuer.map_or(needs_issuer, |issuer| issuer != self.issuer) {
            return Ok(None);
        }
        let client = self.oauth(&snapshot.metadata)?.set_redirect_uri(RedirectUrl::from_url(callback));
        let request = client.exchange_code(AuthorizationCode::new(code.to_owned())).set_pkce_verifier(login.verifier);
        let Some(tokens) = granted(request.request_async(&self.http).await, |error| error == "invalid_grant")? else {
            return Ok(None);
        };
        let id_token = tokens.extra_fields().id_token.clone().ok_or_else(|| invalid_id_token("it is missing"))?;
        let claims = self.verify(&id_token).await?;
        if claims.get("nonce").and_then(Value::as_str) != Some(&login.nonce) {
            return Err(invalid_id_token("its nonce is from another login"));
        }
        let now = now_ms();
        let session = Session {
            logged_in_at: now,
            issued_at: now,
            expires_at: expiry(&claims).saturating_mul(1000),
            id_token,
            refresh_token: String::new(),
            access_token: String::new(),
        };
        self.with_tokens(session, &tokens).map(Some)
    }

    /// Returns `None` if the provider has ended the session.
    pub(super) async fn refresh(&self, mut session: Session) -> Result<Option<Session>, CheckError> {
        let client = self.oauth(&self.provider.snapshot().await?.metadata)?;
        let token = RefreshToken::new(session.refresh_token.clone());
        let result = client.exchange_refresh_token(&token).request_async(&self.http).await;
        // Providers report a dead refresh token with various errors.
        let is_final = |error: &str| !RETRYABLE_ERRORS.contains(&error);
        let Some(tokens) = granted(result, is_final)? else { return Ok(None) };
        if let Some(id_token) = &tokens.extra_fields().id_token {
            if self.verify(id_token).await?.get("sub") != session.claims().get("sub") {
                return Err(invalid_id_token("it is for another user"));
            }
            session.id_token.clone_from(id_token);
        }
        self.with_tokens(session, &tokens).map(Some)
    }

    /// Returns the provider's logout page, if it has one.
    pub(super) async fn logout_url(&self, session: Option<&Session>) -> Option<Url> {
        let metadata = &self.provider.snapshot().await.ok()?.metadata;
        let mut url = metadata.endpoint("end_session_endpoint", metadata.end_session_endpoint.as_deref()).ok()?;
        let hint = session.map(|it| ("id_token_hint", &it.id_token)).filter(|(_, it)| it.len() <= MAX_HINT_BYTES);
        url.query_pairs_mut().append_pair("client_id", &self.id).extend_pairs(hint);
        Some(url)
    }

    /// Revokes a refresh token, if the provider can. `oauth2` would reject a provider without TLS.
    pub(super) async fn revoke(&self, token: &str) -> Result<(), CheckError> {
        let metadata = &self.provider.snapshot().await?.metadata;
        let Some(url) = &metadata.revocation_endpoint else { return Ok(()) };
        let url = metadata.endpoint("revocation_endpoint", Some(url))?;
        let mut headers = vec![header("content-type", "application/x-www-form-urlencoded")];
        let mut fields = vec![("token", token), ("token_type_hint", "refresh_token")];
        if matches!(auth_type(metadata), AuthType::BasicAuth) {
            let encode = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
            let credentials = STANDARD.encode(format!("{}:{}", encode(&self.id), encode(&self.secret)));
            headers.push(header("authorization", format!("Basic {credentials}")));
        } else {
            fields.extend([("client_id", self.id.as_str()), ("client_secret", self.secret.as_str())]);
        }
        let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        match self.http.send("POST", url.as_str(), &headers, body.into()).await?.status {
            200..300 => Ok(()),
            status => Err(CheckError::Unavailable(format!("the revocation endpoint returned HTTP {status}"))),
        }
    }

    fn oauth(&self, metadata: &Metadata) -> Result<OauthClient, CheckError> {
        let login = metadata.endpoint("authorization_endpoint", metadata.authorization_endpoint.as_deref())?;
        let token = metadata.endpoint("token_endpoint", metadata.token_endpoint.as_deref())?;
        Ok(OauthClient::<EndpointNotSet>::new(ClientId::new(self.id.clone()))
            .set_client_secret(ClientSecret::new(self.secret.clone()))
            .set_auth_type(auth_type(metadata))
            .set_auth_uri(AuthUrl::from_url(login))
            .set_token_uri(TokenUrl::from_url(token)))
    }

    async fn verify(&self, id_token: &str) -> Result<Claims, CheckError> {
        let mut snapshot = self.provider.snapshot().await?;
        let result =
            self.provider.verify(id_token.as_bytes(), &self.token_rules, &mut snapshot, id_token.len()).await?;
        let claims = result.map_err(|reason| invalid_id_token(&reason.to_string()))?;
        let has_other_audiences = claims.get("aud").and_then(Value::as_array).is_some_and(|it| it.len() > 1);
        if claims.get("azp").map_or(has_other_audiences, |party| *party != self.id) {
            return Err(invalid_id_token("it was issued to another client"));
        }
        if claims.get("sub").and_then(Value::as_str).is_none_or(str::is_empty) {
            return Err(invalid_id_token("it has no subject"));
        }
        Ok(claims)
    }

    /// Without `expires_in`, the new tokens last as long as those of `session` did.
    fn with_tokens(&self, mut session: Session, tokens: &Tokens) -> Result<Session, CheckError> {
        let previous = Duration::from_millis(session.expires_at.saturating_sub(session.issued_at));
        let lifetime = tokens.expires_in().unwrap_or(previous).as_secs().saturating_mul(1000);
        session.issued_at = now_ms();
        session.expires_at = session.issued_at.saturating_add(lifetime.max(MIN_TOKEN_MS));
        if let Some(token) = tokens.refresh_token() {
            session.refresh_token.clone_from(token.secret());
        }
        session.access_token = if self.forwards_token { tokens.access_token().secret().clone() } else { String::new() };
        match session.to_bytes().len() {
            ..=MAX_SESSION_BYTES => Ok(session),
            bytes => Err(CheckError::Unavailable(format!(
                "the tokens need {bytes} bytes, but the cookies hold {MAX_SESSION_BYTES}; request fewer scopes or claims"
            ))),
        }
    }
}

impl<'c> AsyncHttpClient<'c> for HttpClient {
    type Error = CheckError;
    type Future = Pin<Box<dyn Future<Output = Result<HttpResponse, CheckError>> + Send + 'c>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let headers = head.headers.iter().map(|(name, value)| header(name.as_str(), value.as_bytes())).collect();
            let response = self.send(head.method.as_str(), &head.uri.to_string(), &headers, body).await?;
            // An overloaded provider has not rejected the grant, whatever its body says.
            if !matches!(response.status, 200 | 400 | 401 | 403) {
                return Err(CheckError::Unavailable(format!("the token endpoint returned HTTP {}", response.status)));
            }
            let converted = oauth2::http::Response::builder().status(response.status).body(response.body);
            converted.map_err(|error| CheckError::Unavailable(error.to_string()))
        })
    }
}

fn auth_type(metadata: &Metadata) -> AuthType {
    let supports = |method| metadata.token_endpoint_auth_methods_supported.iter().flatten().any(|it| it == method);
    if supports("client_secret_post") && !supports("client_secret_basic") {
        AuthType::RequestBody
    } else {
        AuthType::BasicAuth
    }
}

/// Returns `None` if the code or the refresh token is no longer valid. Errors omit the body, which can contain tokens.
fn granted(
    result: Result<Tokens, RequestTokenError<CheckError, BasicErrorResponse>>,
    is_final: fn(&str) -> bool,
) -> Result<Option<Tokens>, CheckError> {
    match result {
        Ok(tokens) => Ok(Some(tokens)),
        Err(RequestTokenError::ServerResponse(response)) if is_final(response.error().as_ref()) => Ok(None),
        Err(RequestTokenError::ServerResponse(response)) => {
            let code = haptic_util::truncate(response.error().as_ref(), 40);
            Err(CheckError::Unavailable(format!("the token endpoint returned the error {code:?}")))
        }
        Err(RequestTokenError::Request(error)) => Err(error),
        Err(_) => Err(CheckError::Unavailable("the token endpoint's response is invalid".to_owned())),
    }
}

fn invalid_id_token(reason: &str) -> CheckError {
    CheckError::Unavailable(format!("the provider's ID token is invalid: {reason}"))
}
