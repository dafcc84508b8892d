//! Verifies signed tokens against a key set.

mod keys;

use jsonwebtoken::{Algorithm, Validation, errors::ErrorKind};
use serde_json::Value;

pub(crate) use self::keys::KeySet;
use crate::claims::Claims;

/// How far the issuer's clock may differ.
pub(crate) const LEEWAY_SECONDS: u64 = 30;
/// Limits the work for a token that names no key.
const MAX_KEYS_TRIED: usize = 8;
/// Marks the token of a back-channel logout, which has the issuer and the audience of an ID token.
const LOGOUT_EVENT: &str = "http://schemas.openid.net/event/backchannel-logout";

/// What every token of a check must have.
pub(crate) struct TokenRules {
    /// One for each algorithm, because a `Validation` cannot mix kinds of keys.
    validations: Vec<Validation>,
    /// The clients whose tokens need no `aud`.
    client_ids: Vec<String>,
    /// The header's `typ`.
    required_type: Option<String>,
}

/// The reason why a token is invalid. The text goes to the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidToken {
    #[error("the token is malformed or unsigned")]
    Malformed,
    #[error("the token's algorithm is not allowed")]
    Algorithm,
    #[error("the token's key is unknown")]
    UnknownKey,
    #[error("the token's signature is invalid")]
    Signature,
    #[error("the token has expired")]
    Expired,
    #[error("the token is not valid yet")]
    Early,
    #[error("the token is from another issuer")]
    Issuer,
    #[error("the token is for another audience")]
    Audience,
    #[error("the token is of another type")]
    Type,
    #[error("the token lacks exp, iss or aud")]
    Incomplete,
}

// === impl TokenRules ===

impl TokenRules {
    /// An audience of the form `client_id=ID` stands for that client's tokens without `aud`.
    pub(crate) fn new(issuers: &[String], audiences: &[String], algorithms: &[Algorithm]) -> Self {
        let validation = |algorithm: &Algorithm| {
            let mut validation = Validation::new(*algorithm);
            validation.set_issuer(issuers);
            validation.set_audience(audiences);
            validation.set_required_spec_claims(&["exp", "iss"]);
            validation.validate_nbf = true;
            validation.leeway = LEEWAY_SECONDS;
            validation
        };
        let client_ids = audiences
            .iter()
            .filter_map(|audience| audience.strip_prefix("client_id="))
            .map(str::to_owned)
            .collect();
        Self {
            validations: algorithms.iter().map(validation).collect(),
            client_ids,
            required_type: None,
        }
    }

    pub(crate) fn with_type(self, required_type: Option<String>) -> Self {
        Self { required_type, ..self }
    }

    /// Accepts a token without `exp`, as a signed response of UserInfo is.
    pub(crate) fn without_expiry(mut self) -> Self {
        self.validations
            .iter_mut()
            .for_each(|validation| validation.set_required_spec_claims(&["iss"]));
        self
    }

    /// Returns the token's claims. Keys and URLs in the token's own header are never used.
    pub(crate) fn verify(&self, token: &[u8], keys: &KeySet) -> Result<Claims, InvalidToken> {
        let header = jsonwebtoken::decode_header(token).map_err(|_| InvalidToken::Malformed)?;
        let validation = self
            .validations
            .iter()
            .find(|validation| validation.algorithms == [header.alg]);
        let validation = validation.ok_or(InvalidToken::Algorithm)?;
        let has_type = |name: &str| {
            header
                .typ
                .as_deref()
                .is_some_and(|actual| media_type(actual) == media_type(name))
        };
        if has_type("logout+jwt") || self.required_type.as_deref().is_some_and(|name| !has_type(name)) {
            return Err(InvalidToken::Type);
        }
        let mut error = InvalidToken::UnknownKey;
        for key in keys.candidates(header.alg, header.kid.as_deref()).take(MAX_KEYS_TRIED) {
            match jsonwebtoken::decode::<Claims>(token, key, validation).map_err(|error| error.into_kind().into()) {
                Ok(data) => return self.check_claims(data.claims),
                Err(InvalidToken::Signature) => error = InvalidToken::Signature,
                Err(other) => return Err(other),
            }
        }
        Err(error)
    }

    /// Checks what the library does not.
    fn check_claims(&self, claims: Claims) -> Result<Claims, InvalidToken> {
        let get = |name| claims.get(name).unwrap_or(&Value::Null);
        if !get("iss").is_string() {
            Err(InvalidToken::Issuer)
        } else if get("events").get(LOGOUT_EVENT).is_some() {
            Err(InvalidToken::Type)
        } else if get("aud").is_null() && !self.client_ids.iter().any(|id| get("client_id") == id) {
            Err(if self.client_ids.is_empty() {
                InvalidToken::Incomplete
            } else {
                InvalidToken::Audience
            })
        } else {
            Ok(claims)
        }
    }

    /// Returns whether an unverified token names the issuer and has not expired. No key would make any other valid.
    pub(crate) fn is_plausible(&self, token: &[u8]) -> bool {
        let claims = unverified_claims(token);
        let issuer = claims.get("iss").and_then(Value::as_str).unwrap_or_default();
        self.validations
            .iter()
            .filter_map(|validation| validation.iss.as_ref())
            .any(|issuers| issuers.contains(issuer))
            && expiry(&claims).saturating_add(LEEWAY_SECONDS) >= jsonwebtoken::get_current_timestamp()
    }
}

/// RFC 7515 lets `typ` omit `application/`.
fn media_type(text: &str) -> String {
    text.to_ascii_lowercase().trim_start_matches("application/").to_owned()
}

/// Returns the claims of a token without verifying it, or none if it is malformed.
pub(crate) fn unverified_claims(token: &[u8]) -> Claims {
    jsonwebtoken::dangerous::insecure_decode_claims(token).unwrap_or_default()
}

/// Returns `exp` in Unix seconds, or 0.
#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates"
)]
pub(crate) fn expiry(claims: &Claims) -> u64 {
    claims
        .get("exp")
        .and_then(Value::as_f64)
        .map_or(0, |seconds| seconds as u64)
}

impl From<ErrorKind> for InvalidToken {
    fn from(kind: ErrorKind) -> Self {
        match kind {
            ErrorKind::InvalidSignature => Self::Signature,
            ErrorKind::ExpiredSignature => Self::Expired,
            ErrorKind::ImmatureSignature => Self::Early,
            ErrorKind::InvalidIssuer => Self::Issuer,
            ErrorKind::InvalidAudience => Self::Audience,
            ErrorKind::MissingRequiredClaim(_) => Self::Incomplete,
            _ => Self::Malformed,
        }
    }
}
