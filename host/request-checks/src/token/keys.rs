//! Reads a JSON Web Key Set.

use jsonwebtoken::{
    Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind,
    jwk::{AlgorithmParameters, EllipticCurve, Jwk, KeyOperations, PublicKeyUse},
};
use serde::Deserialize;
use serde_json::Value;

use super::crypto::without_leading_zeros;
use crate::cache::{CacheKey, cache_key};

const MAX_KEYS: usize = 100;

/// The keys that can verify signatures.
pub(crate) struct KeySet {
    keys: Vec<Key>,
    /// Changes whenever a key does.
    pub(crate) digest: CacheKey,
}

struct Key {
    id: Option<String>,
    algorithms: Vec<Algorithm>,
    material: DecodingKey,
}

#[derive(Deserialize)]
struct Document {
    keys: Vec<Value>,
}

// === impl KeySet ===

impl KeySet {
    /// Skips the keys that it cannot use, because providers publish keys for other purposes in the same set.
    pub(crate) fn parse(json: &[u8]) -> Result<Self, &'static str> {
        // The parser's message could quote a secret key.
        let document: Document = serde_json::from_slice(json).map_err(|_| "is not JSON with a list `keys`")?;
        let keys: Vec<_> = document.keys.into_iter().filter_map(Key::parse).collect();
        if keys.len() > MAX_KEYS {
            return Err("has more than 100 keys");
        }
        Ok(Self { keys, digest: cache_key(&[json]) })
    }

    /// Returns the keys that may have signed a token with this header.
    pub(crate) fn candidates(&self, algorithm: Algorithm, id: Option<&str>) -> impl Iterator<Item = &DecodingKey> {
        let has_id = move |key: &Key| id.is_none() || key.id.is_none() || key.id.as_deref() == id;
        self.keys.iter().filter(move |key| key.algorithms.contains(&algorithm) && has_id(key)).map(|key| &key.material)
    }
}

// === impl Key ===

impl Key {
    fn parse(json: Value) -> Option<Self> {
        let jwk: Jwk = serde_json::from_value(json).ok()?;
        let material = DecodingKey::from_jwk(&jwk).ok()?;
        let common = jwk.common;
        if common.public_key_use.is_some_and(|it| it != PublicKeyUse::Signature)
            || common.key_operations.is_some_and(|it| !it.contains(&KeyOperations::Verify))
        {
            return None;
        }
        let mut algorithms = match (&jwk.algorithm, material.kind()) {
            (AlgorithmParameters::RSA(_), DecodingKeyKind::RsaModulusExponent { n, .. })
                if (256..=1024).contains(&without_leading_zeros(n).len()) =>
            {
                AlgorithmFamily::Rsa.algorithms().to_vec()
            }
            (AlgorithmParameters::EllipticCurve(key), _) if key.curve == EllipticCurve::P256 => vec![Algorithm::ES256],
            (AlgorithmParameters::EllipticCurve(key), _) if key.curve == EllipticCurve::P384 => vec![Algorithm::ES384],
            (AlgorithmParameters::OctetKeyPair(key), _) if key.curve == EllipticCurve::Ed25519 => {
                vec![Algorithm::EdDSA]
            }
            // RFC 7518 requires a secret that is as long as the digest.
            (AlgorithmParameters::OctetKey(_), DecodingKeyKind::SecretOrDer(secret)) => {
                let lengths = [(Algorithm::HS256, 32), (Algorithm::HS384, 48), (Algorithm::HS512, 64)];
                lengths.into_iter().filter(|(_, bytes)| secret.len() >= *bytes).map(|(it, _)| it).collect()
            }
            _ => return None,
        };
        algorithms.retain(|algorithm| common.key_algorithm.is_none_or(|only| only == (*algorithm).into()));
        (!algorithms.is_empty()).then_some(Self { id: common.key_id, algorithms, material })
    }
}
