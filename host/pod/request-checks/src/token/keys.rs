//! Reads a JSON Web Key Set.

use jsonwebtoken::{
    Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind,
    jwk::{AlgorithmParameters, EllipticCurve, Jwk},
};
use serde_json::{Map, Value};

use crate::cache::{CacheKey, cache_key};

const MAX_KEYS: usize = 100;
const MAX_REPORTED_KEYS: usize = 8;
const NO_KEY_SET: &str = "is not JSON with a list `keys`";

/// The keys that can verify signatures.
pub(crate) struct KeySet {
    keys: Vec<Key>,
    /// Changes whenever a key does.
    pub(crate) digest: CacheKey,
    /// Describes each key for signatures that cannot be used.
    pub(crate) skipped: Vec<String>,
}

struct Key {
    id: Option<String>,
    algorithms: Vec<Algorithm>,
    material: DecodingKey,
}

// === impl KeySet ===

impl KeySet {
    /// Skips the keys that it cannot use, because providers publish keys for other purposes in the same set.
    pub(crate) fn parse(json: &[u8]) -> Result<Self, &'static str> {
        // The parser's message could quote a secret key.
        let document = serde_json::from_slice(json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json));
        let mut document: Map<String, Value> = document.map_err(|_| NO_KEY_SET)?;
        let listed = match document.remove("keys") {
            Some(Value::Array(listed)) => listed,
            // Authentik publishes this if it has no signing key.
            None if document.is_empty() => Vec::new(),
            _ => return Err(NO_KEY_SET),
        };
        let mut keys = Vec::new();
        let mut skipped = Vec::new();
        for (number, key) in (1_usize..).zip(listed).filter(|(_, key)| is_for_signatures(key)) {
            match Key::parse(key) {
                Ok(key) => keys.push(key),
                Err(reason) if skipped.len() < MAX_REPORTED_KEYS => skipped.push(format!("key {number} {reason}")),
                Err(_) => {}
            }
        }
        if keys.len() > MAX_KEYS {
            return Err("has more than 100 keys");
        }
        Ok(Self {
            keys,
            digest: cache_key(&[json]),
            skipped,
        })
    }

    /// Returns the set with which a client verifies ID tokens that are signed with its secret.
    pub(crate) fn from_secret(secret: &str) -> Self {
        let key = |material| Key {
            id: None,
            algorithms: hmac_algorithms(secret.len()),
            material,
        };
        let keys = DecodingKey::from_secret(secret.as_bytes())
            .into_iter()
            .map(key)
            .collect();
        Self {
            keys,
            digest: cache_key(&[secret.as_bytes()]),
            skipped: Vec::new(),
        }
    }

    /// Returns the algorithms for which the set has a key.
    pub(crate) fn algorithms(&self) -> impl Iterator<Item = Algorithm> {
        self.keys.iter().flat_map(|key| key.algorithms.iter().copied())
    }

    /// Returns the keys that may have signed a token with this header.
    pub(crate) fn candidates(&self, algorithm: Algorithm, id: Option<&str>) -> impl Iterator<Item = &DecodingKey> {
        let has_id = move |key: &Key| id.is_none() || key.id.is_none() || key.id.as_deref() == id;
        self.keys
            .iter()
            .filter(move |key| key.algorithms.contains(&algorithm) && has_id(key))
            .map(|key| &key.material)
    }
}

// === impl Key ===

impl Key {
    fn parse(mut json: Value) -> Result<Self, &'static str> {
        const INVALID: &str = "is not a JSON Web Key of a supported type";
        normalize(json.as_object_mut().ok_or(INVALID)?);
        let jwk: Jwk = serde_json::from_value(json).map_err(|_| INVALID)?;
        let material = without_sign_bytes(DecodingKey::from_jwk(&jwk).map_err(|_| INVALID)?);
        let common = jwk.common;
        let mut algorithms = match (&jwk.algorithm, material.kind()) {
            (AlgorithmParameters::RSA(_), DecodingKeyKind::RsaModulusExponent { n, .. })
                if (256..=1024).contains(&n.len()) =>
            {
                AlgorithmFamily::Rsa.algorithms().to_vec()
            }
            (AlgorithmParameters::EllipticCurve(key), _) if key.curve == EllipticCurve::P256 => vec![Algorithm::ES256],
            (AlgorithmParameters::EllipticCurve(key), _) if key.curve == EllipticCurve::P384 => vec![Algorithm::ES384],
            (AlgorithmParameters::OctetKeyPair(key), _) if key.curve == EllipticCurve::Ed25519 => {
                vec![Algorithm::EdDSA]
            }
            (AlgorithmParameters::OctetKey(_), DecodingKeyKind::SecretOrDer(secret)) => hmac_algorithms(secret.len()),
            (AlgorithmParameters::RSA(_), _) => return Err("does not have 2,048 to 8,192 bits"),
            _ => return Err("has an unsupported curve"),
        };
        algorithms.retain(|algorithm| common.key_algorithm.is_none_or(|only| only == (*algorithm).into()));
        if algorithms.is_empty() {
            return Err("is too short, or has an `alg` that does not fit it");
        }
        Ok(Self {
            id: common.key_id,
            algorithms,
            material,
        })
    }
}

/// Some providers write the numbers of an RSA key with a sign byte, which aws-lc-rs rejects.
fn without_sign_bytes(key: DecodingKey) -> DecodingKey {
    match key.kind() {
        DecodingKeyKind::RsaModulusExponent { n, e } => {
            DecodingKey::from_rsa_raw_components(without_leading_zeros(n), without_leading_zeros(e))
        }
        DecodingKeyKind::SecretOrDer(_) => key,
    }
}

fn without_leading_zeros(number: &[u8]) -> &[u8] {
    &number[number.iter().take_while(|byte| **byte == 0).count()..]
}

fn is_for_signatures(key: &Value) -> bool {
    key["use"].as_str().is_none_or(|purpose| purpose == "sig")
        && key["key_ops"]
            .as_array()
            .is_none_or(|operations| operations.iter().any(|operation| operation == "verify"))
}

/// Rewrites what some providers write differently from RFC 7517, and removes the fields that are not used.
fn normalize(key: &mut Map<String, Value>) {
    key.retain(|name, value| !name.starts_with("x5") && name != "key_ops" && !value.is_null() && value != "");
    for (name, value) in key {
        match (name.as_str(), &*value) {
            ("n" | "e" | "x" | "y" | "k", Value::String(number)) => {
                *value = number.trim_end_matches('=').replace('+', "-").replace('/', "_").into();
            }
            ("kid", Value::Number(id)) => *value = id.to_string().into(),
            _ => {}
        }
    }
}

/// RFC 7518 requires a secret that is as long as the digest.
fn hmac_algorithms(secret_bytes: usize) -> Vec<Algorithm> {
    let lengths = [(Algorithm::HS256, 32), (Algorithm::HS384, 48), (Algorithm::HS512, 64)];
    lengths
        .into_iter()
        .filter(|(_, bytes)| secret_bytes >= *bytes)
        .map(|(algorithm, _)| algorithm)
        .collect()
}
