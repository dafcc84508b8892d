//! Issues ECDSA P-256 certificates. The time and the key source are arguments.

use std::{fmt, sync::Arc, time::Duration};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    date_time_ymd,
};
use thiserror::Error;

use crate::{
    BACKDATE, LIFETIME_DIVISOR,
    certificate::{Certificate, Usage},
    leaf::Identity,
};

/// A source of key pairs.
#[derive(Clone)]
pub struct Keys(Arc<dyn Fn() -> Result<KeyPair, rcgen::Error> + Send + Sync>);

#[derive(Debug, Error)]
pub(crate) enum IssueError {
    #[error("failed to generate a certificate")]
    Generate(#[from] rcgen::Error),
    #[error("the issued certificate does not verify against the CA; the CA certificate was not issued by haptic")]
    ForeignAuthority,
}

/// A certificate and its key.
pub(crate) struct Issued {
    pub(crate) certificate: Certificate,
    pub(crate) key: KeyPair,
}

/// The common name of every CA. Only a CA's certificate and key are stored, so the name must be constant; CAs are
/// distinguished by their keys.
const CA_COMMON_NAME: &str = "haptic authority";

// === impl Keys ===

impl Keys {
    /// Generates keys from the system's random number generator.
    pub fn random() -> Self {
        Self::new(|| KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256))
    }

    pub fn new(generate: impl Fn() -> Result<KeyPair, rcgen::Error> + Send + Sync + 'static) -> Self {
        Self(Arc::new(generate))
    }

    fn generate(&self) -> Result<KeyPair, rcgen::Error> {
        (self.0)()
    }

    /// Issues a CA that is valid from `now`.
    pub(crate) fn authority(&self, now: u64, lifetime: u64) -> Result<Issued, IssueError> {
        let key = self.generate()?;
        let certificate = authority_params(now, now + lifetime)?.self_signed(&key)?;
        Ok(Issued {
            certificate: Certificate::read(certificate.der().clone()).ok_or(IssueError::ForeignAuthority)?,
            key,
        })
    }

    /// Issues a certificate for `identity` that expires no later than its CA.
    pub(crate) fn leaf(
        &self,
        identity: &Identity,
        (authority, signer): (&Certificate, &KeyPair),
        now: u64,
        lifetime: u64,
    ) -> Result<Issued, IssueError> {
        let mut params = params(identity.names.clone(), now, authority.not_after.min(now + lifetime))?;
        if let Some(name) = identity.names.first() {
            params.distinguished_name.push(DnType::CommonName, name.as_str());
        }
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![match identity.usage {
            Usage::Server => ExtendedKeyUsagePurpose::ServerAuth,
            Usage::Client => ExtendedKeyUsagePurpose::ClientAuth,
        }];
        let key = self.generate()?;
        let issuer = Issuer::new(authority_params(authority.not_before, authority.not_after)?, signer);
        let certificate = params.signed_by(&key, &issuer)?;
        let certificate = Certificate::read(certificate.der().clone()).ok_or(IssueError::ForeignAuthority)?;
        // If the CA has a different common name, peers could not build a chain to it.
        if !certificate.is_signed_by(authority, identity.usage) {
            return Err(IssueError::ForeignAuthority);
        }
        Ok(Issued { certificate, key })
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Keys")
    }
}

fn authority_params(now: u64, not_after: u64) -> Result<CertificateParams, rcgen::Error> {
    let mut params = params(Vec::new(), now, not_after)?;
    params.distinguished_name.push(DnType::CommonName, CA_COMMON_NAME);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

fn params(names: Vec<String>, now: u64, not_after: u64) -> Result<CertificateParams, rcgen::Error> {
    let backdate = BACKDATE.min(not_after.saturating_sub(now) / LIFETIME_DIVISOR);
    let at = |seconds| date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds);
    let mut params = CertificateParams::new(names)?;
    params.not_before = at(now - backdate.min(now));
    params.not_after = at(not_after.max(now));
    Ok(params)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_keys_use_p256() -> Result<(), rcgen::Error> {
        assert_eq!(Keys::random().generate()?.algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
        Ok(())
    }
}
