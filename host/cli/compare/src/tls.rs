//! The TLS client. It accepts every certificate, because the comparison reports certificates and sends no secrets.

use std::sync::Arc;

use rustls::{
    ClientConfig, DigitallySignedStruct, SignatureScheme,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
};
use tokio_rustls::TlsConnector;

use crate::request::Protocol;

pub(crate) const ALPN_HTTP2: &[u8] = b"h2";

#[derive(Debug)]
struct AnyCertificate;

/// Returns a connector that offers the protocols up to `newest`.
pub(crate) fn connector(newest: Protocol) -> TlsConnector {
    let mut config = unverified_tls_config();
    config.resumption = Resumption::disabled();
    config.alpn_protocols = match newest {
        Protocol::Http1 => vec![b"http/1.1".to_vec()],
        Protocol::Http2 => vec![ALPN_HTTP2.to_vec(), b"http/1.1".to_vec()],
    };
    TlsConnector::from(Arc::new(config))
}

/// Returns a configuration that accepts every certificate. Never send a secret with it.
pub fn unverified_tls_config() -> ClientConfig {
    ClientConfig::builder_with_provider(Arc::new(haptic_x509::crypto_provider()))
        .with_safe_default_protocol_versions()
        .expect("the provider supports the default versions")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyCertificate))
        .with_no_client_auth()
}

// === impl AnyCertificate ===

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        haptic_x509::crypto_provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}
