//! Verifies bearer tokens.

use std::{
    collections::BTreeSet,
    sync::{Arc, LazyLock},
};

use async_trait::async_trait;
use haptic_request_api::{Check, CheckError, CheckRequest, CheckSpec, Decision, HeaderEdit};
use haptic_util::join;
use jsonwebtoken::{Algorithm, AlgorithmFamily, get_current_timestamp};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::Value;

use crate::{
    cache::{Cache, CacheKey, cache_key},
    claims::{ClaimRules, Claims, Requirement},
    provider::Provider,
    providers::Providers,
    response::{anonymous, header, is_preflight, respond},
    token::{InvalidToken, KeySet, LEEWAY_SECONDS, TokenRules, expiry, unverified_claims},
};

/// The decisions on valid tokens. All checks share it, so that its size does not grow with their number.
static VERIFIED: LazyLock<Mutex<Cache<Arc<VerifiedToken>>>> = LazyLock::new(|| Mutex::new(Cache::new(32 << 20)));

/// The check `jwt`.
pub struct Jwt {
    /// A digest of the tenant and the settings. Checks that differ in them share no cached decision.
    identity: CacheKey,
    pub(crate) keys: Keys,
    pub(crate) algorithms: Vec<Algorithm>,
    token_rules: TokenRules,
    pub(crate) claim_rules: ClaimRules,
    pub(crate) passes_preflight: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JwtSettings {
    issuer: String,
    #[serde(default)]
    other_issuers: Vec<String>,
    audiences: Vec<String>,
    jwks_url: Option<String>,
    /// Ignored. It is in the checks that releases up to 0.6.0 have stored.
    #[serde(default, rename = "has_key_secret")]
    _has_key_secret: bool,
    token_type: Option<String>,
    #[serde(default)]
    pass_preflight: bool,
    #[serde(default)]
    algorithms: Vec<String>,
    #[serde(default)]
    required_claims: Vec<Requirement>,
    #[serde(default)]
    claim_headers: Vec<(String, String)>,
}

pub(crate) enum Keys {
    Secret(KeySet),
    /// One key set for all issuers, or else one for each.
    Providers(Vec<Arc<Provider>>),
}

struct VerifiedToken {
    decision: Decision,
    /// In Unix seconds.
    valid_until: u64,
}

// === impl Jwt ===

impl Jwt {
    /// Validates the settings. It does no I/O.
    pub fn new(spec: &CheckSpec, providers: &mut Providers) -> Result<Self, CheckError> {
        Self::with_settings(spec, &spec.settings, providers)
    }

    pub(crate) fn with_settings(spec: &CheckSpec, json: &Value, providers: &mut Providers) -> Result<Self, CheckError> {
        let invalid = |reason: &str| CheckError::Settings(reason.to_owned());
        let settings = JwtSettings::deserialize(json).map_err(|error| invalid(&error.to_string()))?;
        let issuers = [vec![settings.issuer], settings.other_issuers].concat();
        if settings.audiences.is_empty() || issuers.iter().chain(&settings.audiences).any(String::is_empty) {
            return Err(invalid("the issuer and the audiences must not be empty"));
        }
        let algorithms = parse_algorithms(&settings.algorithms)?;
        let keys = match (spec.secrets.get("jwks.json"), &settings.jwks_url) {
            (Some(_), Some(_)) => return Err(invalid("the keys must come from either a URL or a Secret")),
            (Some(json), None) => {
                let keys =
                    KeySet::parse(json.as_bytes()).map_err(|reason| invalid(&format!("`jwks.json` {reason}")))?;
                if algorithms
                    .iter()
                    .all(|algorithm| keys.candidates(*algorithm, None).next().is_none())
                {
                    return Err(invalid(&describe_mismatch(&keys, &algorithms)));
                }
                Keys::Secret(keys)
            }
            (None, _)
                if algorithms
                    .iter()
                    .any(|algorithm| algorithm.family() == AlgorithmFamily::Hmac) =>
            {
                return Err(invalid("the keys for HS256, HS384 and HS512 must come from a Secret"));
            }
            (None, _) => {
                let sources = spec.bearer_key_sources(json).into_iter();
                Keys::Providers(
                    sources
                        .map(|source| providers.get_or_create(spec, source))
                        .collect::<Result<_, _>>()?,
                )
            }
        };
        Ok(Self {
            identity: cache_key(&[spec.tenant.as_bytes(), json.to_string().as_bytes()]),
            keys,
            token_rules: TokenRules::new(&issuers, &settings.audiences, &algorithms).with_type(settings.token_type),
            algorithms,
            passes_preflight: settings.pass_preflight,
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
            Decision::Continue {
                request_edits,
                response_edits: Vec::new(),
                claims: Some(Arc::new(claims)),
            }
        } else {
            challenge(403, "insufficient_scope", "the token lacks a required claim")
        };
        let key = self.cache_key(token, keys);
        let verified = VerifiedToken {
            decision: decision.clone(),
            valid_until,
        };
        VERIFIED.lock().insert(key, Arc::new(verified), bytes);
        decision
    }
}

#[async_trait]
impl Check for Jwt {
    async fn check(&self, request: &CheckRequest) -> Result<Decision, CheckError> {
        let mut values = request.header_values("authorization");
        let value = values.next();
        // The backend could read another one than this check.
        if values.next().is_some() {
            return Ok(challenge(
                400,
                "invalid_request",
                "the request has several Authorization headers",
            ));
        }
        if self.passes_preflight && is_preflight(request) {
            return Ok(anonymous(self.claim_rules.header_names()));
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
            Keys::Providers(providers) => {
                let Some(provider) = select_provider(providers, token) else {
                    return Ok(challenge(401, "invalid_token", &InvalidToken::Issuer.to_string()));
                };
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

/// Returns the provider of the token's issuer, so that no issuer can sign for another.
fn select_provider<'a>(providers: &'a [Arc<Provider>], token: &[u8]) -> Option<&'a Arc<Provider>> {
    if let [only] = providers {
        return Some(only);
    }
    let claims = unverified_claims(token);
    let issuer = claims.get("iss")?.as_str()?;
    let is_issuer = |name: &str| name == issuer || name.strip_prefix("https://") == Some(issuer);
    providers
        .iter()
        .find(|provider| provider.source.issuer.as_deref().is_some_and(is_issuer))
}

/// Explains why no key of a Secret fits one of the algorithms.
fn describe_mismatch(keys: &KeySet, algorithms: &[Algorithm]) -> String {
    let name = |algorithm: Algorithm| format!("{algorithm:?}");
    let offered: BTreeSet<_> = keys.algorithms().map(name).collect();
    let mut causes = keys.skipped.clone();
    causes.push(if offered.is_empty() {
        "add a key for signatures".to_owned()
    } else {
        format!(
            "add one, or set `jwt-algorithms` to what its keys are for: {}",
            join(&offered, ", ")
        )
    });
    let wanted = join(algorithms.iter().copied().map(name), ", ");
    format!("`jwks.json` has no key for {wanted}; {}", causes.join("; "))
}

fn parse_algorithms(names: &[String]) -> Result<Vec<Algorithm>, CheckError> {
    if names.is_empty() {
        return Ok(vec![Algorithm::RS256]);
    }
    let unknown = |name| {
        let known = "RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, EdDSA, HS256, HS384 or HS512";
        CheckError::Settings(format!("unknown algorithm `{name}`; use {known}"))
    };
    names
        .iter()
        .map(|name| name.parse().map_err(|_| unknown(name)))
        .collect()
}

pub(crate) fn bearer_token(value: &[u8]) -> Option<&[u8]> {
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
    claims
        .iter()
        .map(|(name, value)| 64 + name.len() + value_bytes(value))
        .sum()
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
