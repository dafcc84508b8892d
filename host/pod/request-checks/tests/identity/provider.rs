//! An identity provider whose keys, tokens and failures the tests choose.

use std::{collections::BTreeMap, sync::Arc};

use aws_lc_rs::digest::{SHA256, digest};
use axum::{
    Json, Router,
    extract::State,
    http::{HeaderMap, StatusCode, Uri},
    response::{IntoResponse as _, Redirect, Response},
};
use jsonwebtoken::get_current_timestamp;
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use url::{Url, form_urlencoded};

use crate::{
    merged,
    signer::{Signer, encode},
};

pub(crate) struct Provider {
    pub(crate) url: String,
    state: Arc<Mutex<Behaviour>>,
}

#[derive(Default)]
pub(crate) struct Behaviour {
    url: String,
    /// The seeds of the published keys, which are also their IDs.
    pub(crate) keys: Vec<u8>,
    pub(crate) is_down: bool,
    /// Whether it accepts requests, and never responds.
    pub(crate) is_silent: bool,
    /// The error for an invalid code or refresh token, instead of `invalid_grant`.
    pub(crate) error: Option<&'static str>,
    /// Changes of the discovery document, the ID token and the token response.
    pub(crate) metadata: Value,
    pub(crate) claims: Value,
    pub(crate) tokens: Value,
    /// The status of that error, instead of 400.
    pub(crate) error_status: Option<StatusCode>,
    /// The response of the UserInfo endpoint. With null, discovery names none. With `{}`, it is overloaded.
    /// A text is a signed response, and with `false` it rejects the token.
    pub(crate) user_info: Value,
    /// Signs ID tokens with HS256 instead of a key.
    pub(crate) hmac_secret: Option<&'static str>,
    /// The form and the `Authorization` header of the latest request.
    pub(crate) form: BTreeMap<String, String>,
    pub(crate) authorization: String,
    /// The parameters of each authorization request, by its code.
    logins: BTreeMap<String, BTreeMap<String, String>>,
    /// The refresh token that is valid. Each is valid once.
    pub(crate) refresh_token: Option<String>,
    paths: Vec<String>,
}

/// Returns a valid token for the audience `shop`, with changed claims.
pub(crate) fn token(issuer: &str, key: u8, changes: &Value) -> String {
    Signer::ed25519(key).sign(
        &json!({ "alg": "EdDSA", "kid": key.to_string() }),
        &claims(issuer, changes),
    )
}

pub(crate) fn claims(issuer: &str, changes: &Value) -> Value {
    merged(
        json!({ "iss": issuer, "aud": "shop", "sub": "ada", "exp": get_current_timestamp() + 600 }),
        changes,
    )
}

impl Provider {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let metadata = json!({});
        let claims = json!({});
        let tokens = json!({});
        let behaviour = Behaviour {
            url: url.clone(),
            keys: vec![1],
            metadata,
            claims,
            tokens,
            ..Behaviour::default()
        };
        let state = Arc::new(Mutex::new(behaviour));
        let serve = async |State(state): State<Arc<Mutex<Behaviour>>>, uri: Uri, headers: HeaderMap, body: String| {
            let is_silent = state.lock().is_silent;
            if is_silent {
                std::future::pending::<()>().await;
            }
            let mut state = state.lock();
            headers
                .get("authorization")
                .map_or("", |value| value.to_str().unwrap())
                .clone_into(&mut state.authorization);
            // A pooled connection could expire when a test moves the clock.
            ([("connection", "close")], state.respond(uri.path(), &body))
        };
        tokio::spawn(axum::serve(listener, Router::new().fallback(serve).with_state(state.clone())).into_future());
        Self { url, state }
    }

    pub(crate) fn behaviour(&self) -> MutexGuard<'_, Behaviour> {
        self.state.lock()
    }

    pub(crate) fn requests(&self, path: &str) -> usize {
        self.behaviour()
            .paths
            .iter()
            .filter(|requested| *requested == path)
            .count()
    }

    /// Logs the user in, and returns the target of the callback.
    pub(crate) fn authorize(&self, location: &str) -> String {
        let parameters: BTreeMap<_, _> = Url::parse(location).unwrap().query_pairs().into_owned().collect();
        let code = format!("code-{}", parameters["nonce"]);
        let path = Url::parse(&parameters["redirect_uri"]).unwrap().path().to_owned();
        let target = format!("{path}?code={code}&state={}&iss={}", parameters["state"], self.url);
        self.behaviour().logins.insert(code, parameters);
        target
    }
}

impl Behaviour {
    fn respond(&mut self, path: &str, body: &str) -> Response {
        self.paths.push(path.to_owned());
        let url = &self.url;
        let form: BTreeMap<_, _> = form_urlencoded::parse(body.as_bytes()).into_owned().collect();
        self.form.clone_from(&form);
        match path {
            _ if self.is_down => StatusCode::BAD_GATEWAY.into_response(),
            "/.well-known/openid-configuration" | "/policy/discovery" => {
                let metadata = json!({
                    "issuer": url, "jwks_uri": format!("{url}/keys"), "token_endpoint": format!("{url}/token"),
                    "authorization_endpoint": format!("{url}/login"), "end_session_endpoint": format!("{url}/logout"),
                    "userinfo_endpoint": (!self.user_info.is_null()).then(|| format!("{url}/user")),
                    "revocation_endpoint": format!("{url}/revoke"), "claims_supported": ["sub"],
                    "authorization_response_iss_parameter_supported": true,
                });
                Json(merged(metadata, &self.metadata)).into_response()
            }
            "/user" if self.user_info == json!({}) => StatusCode::TOO_MANY_REQUESTS.into_response(),
            "/user" if self.user_info == false => StatusCode::UNAUTHORIZED.into_response(),
            "/user" if self.authorization.starts_with("Bearer access-") => match &self.user_info {
                Value::String(signed) => signed.clone().into_response(),
                plain => Json(plain).into_response(),
            },
            "/keys" if self.keys.is_empty() => "{}".into_response(),
            "/keys" => {
                let keys: Vec<_> = self
                    .keys
                    .iter()
                    .map(|key| Signer::ed25519(*key).jwk(&key.to_string()))
                    .collect();
                Json(json!({ "keys": keys })).into_response()
            }
            "/token" => self.grant(&form).map_or_else(
                || {
                    (
                        self.error_status.unwrap_or(StatusCode::BAD_REQUEST),
                        Json(json!({ "error": self.error.unwrap_or("invalid_grant") })),
                    )
                        .into_response()
                },
                |tokens| Json(tokens).into_response(),
            ),
            "/revoke" => {
                self.refresh_token.take_if(|current| *current == form["token"]);
                StatusCode::OK.into_response()
            }
            "/redirect" => Redirect::temporary("/keys").into_response(),
            "/large" => vec![0_u8; (1 << 20) + 1].into_response(),
            _ => StatusCode::NOT_FOUND.into_response(),
        }
    }

    fn grant(&mut self, form: &BTreeMap<String, String>) -> Option<Value> {
        let mut nonce = None;
        if let Some(code) = form.get("code") {
            let login = self.logins.remove(code)?;
            assert_eq!(
                login["code_challenge"],
                encode(digest(&SHA256, form["code_verifier"].as_bytes()))
            );
            assert_eq!(login["redirect_uri"], form["redirect_uri"]);
            nonce = Some(login["nonce"].clone());
        } else if self.refresh_token.take()? != form["refresh_token"] {
            return None;
        }
        let number = self.paths.iter().filter(|requested| *requested == "/token").count();
        self.refresh_token = Some(format!("refresh.{number}"));
        let changes = merged(json!({ "nonce": nonce }), &self.claims);
        let id_token = match self.hmac_secret {
            Some(secret) => Signer::Hmac(secret.into()).sign(&json!({ "alg": "HS256" }), &claims(&self.url, &changes)),
            None => token(&self.url, 1, &changes),
        };
        let tokens = json!({
            "token_type": "Bearer", "access_token": format!("access-{number}"), "expires_in": 600,
            "refresh_token": self.refresh_token,
            "id_token": id_token,
        });
        Some(merged(tokens, &self.tokens))
    }
}
