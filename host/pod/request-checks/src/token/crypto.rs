//! Makes `jsonwebtoken` verify signatures with `ring`.

use jsonwebtoken::{
    Algorithm, DecodingKeyKind,
    crypto::{CryptoProvider, JwtVerifier, KeyUtils},
    errors::ErrorKind,
    signature::{Error, Verifier},
};
use ring::{
    error::Unspecified,
    hmac,
    signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm},
};

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::UnsupportedAlgorithm.into()),
    verifier_factory: |algorithm, key| {
        // Otherwise a public key could be used as an HMAC secret.
        if key.family() != algorithm.family() {
            return Err(ErrorKind::InvalidAlgorithm.into());
        }
        Ok(Box::new(RingVerifier {
            algorithm: *algorithm,
            key: key.kind().clone(),
        }))
    },
    key_utils: KeyUtils::new_unimplemented(),
};

struct RingVerifier {
    algorithm: Algorithm,
    key: DecodingKeyKind,
}

pub(super) fn install() {
    // The provider is process-wide. An error means that it is already installed.
    let _ = PROVIDER.install_default();
}

// === impl RingVerifier ===

impl JwtVerifier for RingVerifier {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}

impl Verifier<Vec<u8>> for RingVerifier {
    fn verify(&self, message: &[u8], tag: &Vec<u8>) -> Result<(), Error> {
        let result = match &self.key {
            DecodingKeyKind::RsaModulusExponent { n, e } => {
                let key = RsaPublicKeyComponents {
                    n: without_leading_zeros(n),
                    e: without_leading_zeros(e),
                };
                let rsa = |parameters: &RsaParameters| key.verify(parameters, message, tag);
                match self.algorithm {
                    Algorithm::RS256 => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
                    Algorithm::RS384 => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
                    Algorithm::RS512 => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
                    Algorithm::PS256 => rsa(&signature::RSA_PSS_2048_8192_SHA256),
                    Algorithm::PS384 => rsa(&signature::RSA_PSS_2048_8192_SHA384),
                    Algorithm::PS512 => rsa(&signature::RSA_PSS_2048_8192_SHA512),
                    _ => Err(Unspecified),
                }
            }
            DecodingKeyKind::SecretOrDer(key) => {
                let curve = |algorithm: &'static dyn VerificationAlgorithm| {
                    UnparsedPublicKey::new(algorithm, key).verify(message, tag)
                };
                let mac = |digest| hmac::verify(&hmac::Key::new(digest, key), message, tag);
                match self.algorithm {
                    Algorithm::ES256 => curve(&signature::ECDSA_P256_SHA256_FIXED),
                    Algorithm::ES384 => curve(&signature::ECDSA_P384_SHA384_FIXED),
                    Algorithm::EdDSA => curve(&signature::ED25519),
                    Algorithm::HS256 => mac(hmac::HMAC_SHA256),
                    Algorithm::HS384 => mac(hmac::HMAC_SHA384),
                    Algorithm::HS512 => mac(hmac::HMAC_SHA512),
                    _ => Err(Unspecified),
                }
            }
        };
        result.map_err(|_| Error::new())
    }
}

/// Some providers write a number with a sign byte, which `ring` rejects.
pub(super) fn without_leading_zeros(number: &[u8]) -> &[u8] {
    &number[number.iter().take_while(|byte| **byte == 0).count()..]
}
