//! Verifies bearer tokens.

use std::sync::{Arc, LazyLock};

use async_trait::async_trait;
use haptic_request::{Check, CheckError, CheckSpec, Decision, HeaderEdit, Request};
use jsonwebtoken::{Algorithm, AlgorithmFamily, get_current_timestamp};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::Value;

use crate::{
    cache::{Cache, CacheKey, cache_key},
    claims::{ClaimRules, Claims},
    provider::Provider,
    providers::Providers,
    response::{header, respond},
    token::{InvalidToken, KeySet, LEEWAY_SECONDS, TokenRules, expiry},
};

/// The decisions on valid tokens. All checks share it, so that its size does not grow with their number.
static VERIFIED: LazyLock<Mutex<Cache<Arc<Verified>>>> = LazyLock::new(|| Mutex::new(Cache::new(32 << 20)));

/// The check `jwt`.
pub struct Jwt {
    /// A digest of the tenant and the settings. Checks that differ in them share no cached decision.
    identity: CacheKey,
    keys: Keys,
    token_rules: TokenRules,
    claim_rules: ClaimRules,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    issuer: String,
    audiences: Vec<String>,
    jwks_url: Option<String>,
    #[serde(default)]
    algorithms: Vec<String>,
    #[serde(default)]
    required_claims: Vec<(String, Option<String>)>,
    #[serde(default)]
    claim_headers: Vec<(String, String)>,
}

enum Keys {
    Secret(KeySet),
    Provider(Arc<Provider>),
}

struct Verified {
    decision: Decision,
    /// In Unix seconds.
    valid_until: u64,
}

// === impl Jwt ===

impl Jwt {
    /// Validates the settings. It does no I/O.
    pub fn new(spec: &CheckSpec, providers: &mut Providers) -> Result<Self, CheckError> {
        let invalid = |reason: &str| CheckError::Settings(reason.to_owned());
        let settings = Settings::deserialize(&spec.settings).map_err(|error| invalid(&error.to_string()))?;
        if settings.issuer.is_empty() || settings.audiences.is_empty() || settings.audiences.contains(&String::new()) {
            return Err(invalid("the issuer and the audiences must not be empty"));
        }
        let algorithms = parse_algorithms(&settings.algorithms)?;
        let keys = match (spec.secrets.get("jwks.json"), &settings.jwks_url) {
            (Some(_), Some(_)) => return Err(invalid("the keys must come from either a URL or a Secret")),
            (Some(json), None) => {
                let keys =
                    KeySet::parse(json.as_bytes()).map_err(|reason| invalid(&format!("`jwks.json` {reason}")))?;
                if algorithms.iter().all(|algorithm| keys.candidates(*algorithm, None).next().is_none()) {
                    return Err(invalid(&format!("`jwks.json` has no key of sufficient length for {algorithms:?}")));
                }
                Keys::Secret(keys)
            }
            (None, _) if algorithms.iter().any(|it| it.family() == AlgorithmFamily::Hmac) => {
                return Err(invalid("the keys for HS256, HS384 and HS512 must come from a Secret"));
            }
            (None, _) => Keys::Provider(providers.of(spec)?),
        };
        Ok(Self {
            identity: cache_key(&[spec.tenant.as_bytes(), spec.settings.to_string().as_bytes()]),
            keys,
            token_rules: TokenRules::new(&settings.issuer, &settings.audiences, &algorithms),
            claim_rules: ClaimRules::new(settings.required_claims, settings.claim_headers)?,
        })
    }

    /// The key set is part of the key, so a token is verified again after any change of it.
    fn cache_key(&self, token: &[u8], keys: &KeySet) -> CacheKey {
        cache_key(&[&self.identity, &keys.digest, token])
    }

    fn cached(&self, token: &[u8], keys: &KeySet) -> Option<Decision> {
        let key = self.cache_key(token, keys);
        let verified = VERIFIED.lock().get(&key)?;
        (get_current_timestamp() <= verified.valid_until).then(|| verified.decision.clone())
    }

    fn decide(&self, token: &[u8], keys: &KeySet, result: Result<Claims, InvalidToken>) -> Decision {
        let claims = match result {
            Ok(claims) => claims,
            Err(reason) => return challenge(401, "invalid_token", &reason.to_string()),
        };
        let valid_until = expiry(&claims).saturating_add(LEEWAY_SECONDS);
        let mut bytes = 512 + claims_bytes(&claims);
        let decision = if self.claim_rules.unmet_by(&claims).is_none() {
            let request_edits = self.claim_rules.header_edits(&claims);
            bytes += request_edits.iter().map(edit_bytes).sum::<usize>();
            Decision::Continue { request_edits, response_edits: Vec::new(), claims: Some(Arc::new(claims)) }
        } else {
            challenge(403, "insufficient_scope", "the token lacks a required claim")
        };
        let (key, verified) = (self.cache_key(token, keys), Verified { decision: decision.clone(), valid_until });
        VERIFIED.lock().insert(key, Arc::new(verified), bytes);
        decision
    }
}

#[async_trait]
impl Check for Jwt {
    async fn check(&self, request: &Request) -> Result<Decision, CheckError> {
        let mut values = request.header_values("authorization");
        let value = values.next();
        // The backend could read another one than this check.
        if values.next().is_some() {
            return Ok(challenge(400, "invalid_request", "the request has several Authorization headers"));
        }
        let Some(token) = value.and_then(bearer_token) else {
            let challenge = header("www-authenticate", r#"Bearer realm="restricted""#);
            return Ok(respond(401, "a bearer token is required", vec![challenge]));
        };
        match &self.keys {
            Keys::Secret(keys) => {
                let verify = || self.decide(token, keys, self.token_rules.verify(token, keys));
                Ok(self.cached(token, keys).unwrap_or_else(verify))
            }
            Keys::Provider(provider) => {
                let mut snapshot = provider.snapshot().await?;
                if let Some(decision) = self.cached(token, &snapshot.keys) {
                    return Ok(decision);
                }
                let headers = request.headers.iter().map(|(name, value)| name.len() + value.len() + 8);
                let bytes = 256 + request.target.len() + request.body.len() + headers.sum::<usize>();
                let result = provider.verify(token, &self.token_rules, &mut snapshot, bytes).await?;
                Ok(self.decide(token, &snapshot.keys, result))
            }
        }
    }
}

fn parse_algorithms(names: &[String]) -> Result<Vec<Algorithm>, CheckError> {
    if names.is_empty() {
        return Ok(vec![Algorithm::RS256]);
    }
    let unknown = |name| {
        let known = "RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, EdDSA, HS256, HS384 or HS512";
        CheckError::Settings(format!("unknown algorithm `{name}`; use {known}"))
    };
    names.iter().map(|name| name.parse().map_err(|_| unknown(name))).collect()
}

fn bearer_token(value: &[u8]) -> Option<&[u8]> {
    let (scheme, token) = value.split_at_checked("bearer ".len())?;
    scheme.eq_ignore_ascii_case(b"bearer ").then(|| token.trim_ascii())
}

/// Returns an error response of RFC 6750.
fn challenge(status: u16, error: &str, description: &str) -> Decision {
    let value = format!(r#"Bearer realm="restricted", error="{error}", error_description="{description}""#);
    respond(status, description, vec![header("www-authenticate", value)])
}

/// Estimates the memory of parsed claims, which can be many times that of their text.
fn claims_bytes(claims: &Claims) -> usize {
    claims.iter().map(|(name, value)| 64 + name.len() + value_bytes(value)).sum()
}

fn value_bytes(value: &Value) -> usize {
    let content = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => 4 * size_of::<Value>() + items.iter().map(value_bytes).sum::<usize>(),
        Value::Object(fields) => 4 * size_of::<Value>() + claims_bytes(fields),
        _ => 0,
    };
    2 * size_of::<Value>() + content
}

fn edit_bytes(edit: &HeaderEdit) -> usize {
    match edit {
        HeaderEdit::Set(name, value) | HeaderEdit::Add(name, value) => 64 + name.len() + value.len(),
        HeaderEdit::Remove(name) => 64 + name.len(),
    }
}
