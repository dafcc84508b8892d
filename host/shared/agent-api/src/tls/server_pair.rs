//! A server certificate for TLS without client authentication. The webhook uses it, and the API server verifies it
//! against a CA bundle.

use std::{fmt, sync::Arc};

use rustls::{
    ServerConfig,
    version::{TLS12, TLS13},
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime, pem::PemObject as _};
use webpki::EndEntityCert;

use crate::tls::{
    CredentialsError, CredentialsPart, NotAfter,
    credentials::{certificates, provider, without_resumption},
    peer,
};

/// A certificate chain and its key. The `Debug` output never includes the key.
pub struct ServerPair {
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    not_after: UnixTime,
}

// === impl ServerPair ===

impl ServerPair {
    /// Parses the PEM chain (leaf first) and the key.
    ///
    /// # Errors
    ///
    /// Fails if an input is not complete PEM or lacks the expected item.
    pub fn from_pem(certificate: &[u8], key: &[u8]) -> Result<Self, CredentialsError> {
        let chain = certificates(certificate, CredentialsPart::Certificate)?;
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|source| CredentialsError::Pem {
            part: CredentialsPart::Key,
            source,
        })?;
        let not_after = EndEntityCert::try_from(&chain[0])
            .and_then(|leaf| peer::not_after(&leaf))
            .map_err(|source| CredentialsError::Certificate {
                part: CredentialsPart::Certificate,
                source,
            })?;
        Ok(Self { chain, key, not_after })
    }

    /// Returns the certificate's expiry time.
    pub fn not_after(&self) -> NotAfter {
        NotAfter(self.not_after)
    }

    /// Builds a server configuration for TLS 1.2 and 1.3 with HTTP/1.1.
    ///
    /// # Errors
    ///
    /// Fails if the key does not match the certificate.
    pub fn server_config(&self) -> Result<Arc<ServerConfig>, CredentialsError> {
        let config = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13, &TLS12])
            .expect("the provider supports TLS 1.2 and 1.3")
            .with_no_client_auth()
            .with_single_cert(self.chain.clone(), self.key.clone_key())
            .map_err(|source| CredentialsError::Pair { source })?;
        Ok(without_resumption(config))
    }
}

impl fmt::Debug for ServerPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerPair")
            .field("not_after", &self.not_after())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn pair() -> (String, String) {
        let mut params = rcgen::CertificateParams::new(vec!["webhook.haptic.svc".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(2031, 12, 31);
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    }

    #[test]
    fn reports_expiry_never_prints_the_key_and_rejects_a_mismatched_key() {
        let (certificate, key) = pair();
        let read = ServerPair::from_pem(certificate.as_bytes(), key.as_bytes()).unwrap();
        assert_eq!(read.not_after().to_string(), "2031-12-31T00:00:00Z");
        assert_eq!(
            format!("{read:?}"),
            "ServerPair { not_after: NotAfter(UnixTime(1956441600)), .. }"
        );
        read.server_config().unwrap();
        let other = ServerPair::from_pem(certificate.as_bytes(), pair().1.as_bytes()).unwrap();
        assert!(matches!(other.server_config(), Err(CredentialsError::Pair { .. })));
        assert!(matches!(
            ServerPair::from_pem(b"", key.as_bytes()),
            Err(CredentialsError::Empty { .. })
        ));
    }
}
