//! Verifies key-based cosign signatures, in both formats: simple signing, under the tag `sha256-….sig` or as a
//! referrer of the image, and Sigstore bundles, which are referrers.
//!
//! A signature is valid if the key signed the digest of the manifest whose layer is the pinned module. Its annotations,
//! hints and names are not trusted.
//!
//! Trust rests on the key alone. Transparency logs and certificates are ignored.
//!
//! The crate `sigstore` is not used, because its API is unstable and it depends on `oci-client`. Keyless verification
//! would justify switching.

mod bundle;
mod gather;
mod key;
mod simple_signing;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_model::Digest;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use crate::{FetchError, ImageReference, Reason, registry::Manifest};

pub(crate) use gather::gather;
pub use key::{InvalidKey, PublicKey};

/// An unverified signature and its payload.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Evidence {
    SimpleSigning {
        payload: Base64,
        signature: Base64,
    },
    /// A Sigstore bundle, as JSON.
    Bundle {
        json: Base64,
    },
}

/// Everything needed to verify a module's signature without the registry.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SignedManifest {
    pub(crate) manifest: Base64,
    pub(crate) evidence: Vec<Evidence>,
}

/// Bytes that serialize as base64.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Base64(pub(crate) Vec<u8>);

/// The reason a signature is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Mismatch {
    #[error("the signature was made with another key or has been modified")]
    Signature,
    #[error("the signature is for another image, with manifest {0}")]
    OtherManifest(String),
    #[error("the signature is for a statement of type {0}, not for the image")]
    OtherStatement(String),
    #[error("the signature is not in a cosign format")]
    Malformed,
}

// === impl SignedManifest ===

impl SignedManifest {
    /// Verifies that `key` signed the manifest, and that the pinned module is its Wasm layer.
    pub(crate) fn verify(&self, key: &PublicKey, image: &ImageReference, pin: Digest) -> Result<(), FetchError> {
        let manifest = Manifest::parse(&self.manifest.0, image)?;
        let layer = manifest.wasm_layer(image)?;
        if layer.digest != pin {
            return Err(digest_mismatch(image, layer.digest, pin));
        }
        let digest = Digest::compute(&self.manifest.0);
        let mut mismatches = Vec::new();
        for evidence in &self.evidence {
            match evidence.verify(key, digest) {
                Ok(()) => return Ok(()),
                Err(mismatch) => mismatches.push(mismatch.to_string()),
            }
        }
        mismatches.sort();
        mismatches.dedup();
        if mismatches.is_empty() {
            let message = format!("{image} (manifest sha256:{digest}) has no cosign signature");
            let next = format!("sign it: cosign sign --key cosign.key {}", image.at(digest));
            return Err(FetchError::new(Reason::SignatureMissing, message, next));
        }
        let message = format!(
            "no signature of {image} (manifest sha256:{digest}) is valid for cosignKey: {}",
            mismatches.join("; ")
        );
        Err(FetchError::new(
            Reason::SignatureInvalid,
            message,
            "sign the image with the private key that matches cosignKey, or correct cosignKey",
        ))
    }
}

pub(crate) fn digest_mismatch(image: &ImageReference, found: Digest, pin: Digest) -> FetchError {
    let message = format!("the module of {image} has sha256 {found}, but {pin} is pinned");
    FetchError::new(
        Reason::DigestMismatch,
        message,
        "if the change is intended, pin the new digest",
    )
}

// === impl Evidence ===

impl Evidence {
    fn verify(&self, key: &PublicKey, manifest: Digest) -> Result<(), Mismatch> {
        match self {
            Self::SimpleSigning { payload, signature } => {
                simple_signing::verify(key, &payload.0, &signature.0, manifest)
            }
            Self::Bundle { json } => bundle::verify(key, &json.0, manifest),
        }
    }
}

// === impl Base64 ===

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64_STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        BASE64_STANDARD.decode(&text).map(Self).map_err(D::Error::custom)
    }
}

impl std::fmt::Debug for Base64 {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Base64({} bytes)", self.0.len())
    }
}
