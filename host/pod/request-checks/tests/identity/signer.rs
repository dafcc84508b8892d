//! Signs tokens without the library that verifies them.

use std::process::Command;

use aws_lc_rs::{
    hmac,
    rand::SystemRandom,
    rsa::PublicKeyComponents,
    signature::{self, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair as _, RsaEncoding, RsaKeyPair},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde_json::{Value, json};

pub(crate) enum Signer {
    Rsa(RsaKeyPair),
    Ecdsa(EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
    Hmac(Vec<u8>),
}

pub(crate) fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

impl Signer {
    pub(crate) fn rsa() -> Self {
        let der = Command::new("openssl")
            .args(["genpkey", "-algorithm", "RSA", "-outform", "DER"])
            .output()
            .unwrap();
        Self::Rsa(
            RsaKeyPair::from_der(&der.stdout)
                .or_else(|_| RsaKeyPair::from_pkcs8(&der.stdout))
                .unwrap(),
        )
    }

    pub(crate) fn ecdsa(curve: &'static EcdsaSigningAlgorithm) -> Self {
        let der = EcdsaKeyPair::generate_pkcs8(curve, &SystemRandom::new()).unwrap();
        Self::Ecdsa(EcdsaKeyPair::from_pkcs8(curve, der.as_ref()).unwrap())
    }

    pub(crate) fn ed25519(seed: u8) -> Self {
        Self::Ed25519(Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap())
    }

    pub(crate) fn jwk(&self, id: &str) -> Value {
        match self {
            Self::Rsa(key) => {
                let PublicKeyComponents::<Vec<u8>> { n, e } = key.public_key().into();
                json!({ "kid": id, "kty": "RSA", "n": encode([&[0], n.as_slice()].concat()), "e": encode(e) })
            }
            Self::Ecdsa(key) => {
                let point = &key.public_key().as_ref()[1..];
                let (x, y) = point.split_at(point.len() / 2);
                json!({ "kid": id, "kty": "EC", "crv": format!("P-{}", x.len() * 8), "x": encode(x), "y": encode(y) })
            }
            Self::Ed25519(key) => json!({ "kid": id, "kty": "OKP", "crv": "Ed25519", "x": encode(key.public_key()) }),
            Self::Hmac(secret) => json!({ "kid": id, "kty": "oct", "k": encode(secret) }),
        }
    }

    pub(crate) fn sign(&self, header: &Value, claims: &Value) -> String {
        let message = format!("{}.{}", encode(header.to_string()), encode(claims.to_string()));
        let bytes = message.as_bytes();
        let random = SystemRandom::new();
        let algorithm = header["alg"].as_str().unwrap();
        let signature = match self {
            Self::Rsa(key) => {
                let padding: &dyn RsaEncoding = match algorithm {
                    "RS384" => &signature::RSA_PKCS1_SHA384,
                    "RS512" => &signature::RSA_PKCS1_SHA512,
                    "PS256" => &signature::RSA_PSS_SHA256,
                    "PS384" => &signature::RSA_PSS_SHA384,
                    "PS512" => &signature::RSA_PSS_SHA512,
                    _ => &signature::RSA_PKCS1_SHA256,
                };
                let mut signature = vec![0; key.public_modulus_len()];
                key.sign(padding, &random, bytes, &mut signature).unwrap();
                encode(signature)
            }
            Self::Ecdsa(key) => encode(key.sign(&random, bytes).unwrap()),
            Self::Ed25519(key) => encode(key.sign(bytes)),
            Self::Hmac(secret) => {
                let digest = match algorithm {
                    "HS384" => hmac::HMAC_SHA384,
                    "HS512" => hmac::HMAC_SHA512,
                    _ => hmac::HMAC_SHA256,
                };
                encode(hmac::sign(&hmac::Key::new(digest, secret), bytes))
            }
        };
        format!("{message}.{signature}")
    }
}
