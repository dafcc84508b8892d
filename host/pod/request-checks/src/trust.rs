//! The CAs that the request host trusts. Private ones always add to the system's.

use std::sync::{Arc, LazyLock};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{self, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject as _},
    server::ParsedCertificate,
};

static PROCESS_CAS: LazyLock<&[CertificateDer<'static>]> = LazyLock::new(|| {
    let loaded = haptic_x509::system_cas();
    for error in &loaded.errors {
        tracing::warn!(%error, "cannot read the CAs in SSL_CERT_FILE or SSL_CERT_DIR");
    }
    &loaded.certificates
});

/// Verifies as rustls does, but also accepts a server whose own certificate is a trusted CA, as OpenSSL does.
#[derive(Debug)]
struct Verifier {
    roots: RootCertStore,
    private_cas: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

/// Returns `None` unless the text has at least one certificate, and all of them are valid.
pub(crate) fn parse_pem(pem: &[u8]) -> Option<Vec<CertificateDer<'static>>> {
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().ok()?;
    let (valid, invalid) = RootCertStore::empty().add_parsable_certificates(certificates.iter().cloned());
    (valid > 0 && invalid == 0).then_some(certificates)
}

pub(crate) fn client_config(private_cas: &[CertificateDer<'static>]) -> Result<ClientConfig, Error> {
    let provider = haptic_x509::crypto_provider();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(
        PROCESS_CAS
            .iter()
            .chain(private_cas)
            .map(|certificate| CertificateDer::from(&**certificate)),
    );
    let algorithms = provider.signature_verification_algorithms;
    let verifier = Arc::new(Verifier {
        roots,
        private_cas: private_cas.to_vec(),
        algorithms,
    });
    let builder = ClientConfig::builder_with_provider(Arc::new(provider)).with_safe_default_protocol_versions()?;
    Ok(builder
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth())
}

/// Returns all CAs as one PEM text, for a library that accepts nothing else.
pub(crate) fn pem_bundle(private_cas: &[CertificateDer<'static>]) -> Vec<u8> {
    let is_valid = |ca: &&CertificateDer<'_>| webpki::anchor_from_trusted_cert(ca).is_ok();
    let block = |ca| {
        format!(
            "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
            STANDARD.encode(ca)
        )
    };
    PROCESS_CAS
        .iter()
        .chain(private_cas)
        .filter(is_valid)
        .flat_map(|ca| block(ca).into_bytes())
        .collect()
}

// === impl Verifier ===

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(end_entity)?;
        match verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, self.algorithms.all) {
            // webpki reports this only for a certificate that is within its period of validity.
            Err(Error::InvalidCertificate(CertificateError::Other(error)))
                if matches!(error.0.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity))
                    && PROCESS_CAS.iter().chain(&self.private_cas).any(|ca| ca == end_entity) => {}
            result => result?,
        }
        verify_server_name(&parsed, server_name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
