//! Verifies the peer's identity.

use std::{fmt, str::FromStr, sync::Arc, time::Duration};

use haptic_x509::CertificateFields;
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, OtherError, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature},
    server::danger::{ClientCertVerified, ClientCertVerifier},
};
use rustls_pki_types::{CertificateDer, DnsName, ServerName, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, KeyUsage};

/// `id-kp-serverAuth` and `id-kp-clientAuth` of RFC 5280, as encoded in a certificate.
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];

/// A DNS name that identifies a role rather than a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerName(DnsName<'static>);

/// The role that a certificate must be issued for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// The agent, which is the TLS server.
    Agent,
    /// The controller, which is the TLS client.
    Controller,
}

/// A verifier that accepts only currently valid certificates with the given roots, role and name.
#[derive(Debug)]
pub(super) struct PeerVerifier {
    roots: Vec<TrustAnchor<'static>>,
    subjects: Vec<DistinguishedName>,
    role: Role,
    name: PeerName,
    algorithms: WebPkiSupportedAlgorithms,
}

// === impl PeerName ===

impl PeerName {
    /// Returns the name as it appears in a certificate.
    pub fn as_str(&self) -> &str {
        self.0.as_ref()
    }

    pub(crate) fn server_name(&self) -> ServerName<'static> {
        ServerName::DnsName(self.0.clone())
    }
}

impl FromStr for PeerName {
    type Err = rustls_pki_types::InvalidDnsNameError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        DnsName::try_from(text.to_owned()).map(Self)
    }
}

impl fmt::Display for PeerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

// === impl Role ===

impl Role {
    fn purpose(self) -> &'static [u8] {
        match self {
            Self::Agent => SERVER_AUTH,
            Self::Controller => CLIENT_AUTH,
        }
    }
}

// === impl PeerVerifier ===

impl PeerVerifier {
    pub(super) fn new(
        roots: &[TrustAnchor<'static>],
        role: Role,
        name: &PeerName,
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Arc<Self> {
        // A trust anchor's subject lacks the enclosing DER SEQUENCE.
        let subjects = roots
            .iter()
            .map(|root| DistinguishedName::in_sequence(&root.subject))
            .collect();
        Arc::new(Self {
            roots: roots.to_vec(),
            subjects,
            role,
            name: name.clone(),
            algorithms,
        })
    }

    fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let certificate = EndEntityCert::try_from(leaf).map_err(to_rustls_error)?;
        // An intermediate may omit the extended key usage, but if it has one, it must include this purpose.
        let usage = KeyUsage::required_if_present(self.role.purpose());
        certificate
            .verify_for_usage(self.algorithms.all, &self.roots, intermediates, now, usage, None, None)
            .map_err(to_rustls_error)?;
        verify_role(&certificate, self.role, now).map_err(to_rustls_error)?;
        verify_name(&certificate, &self.name)
    }
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.verify(end_entity, intermediates, now)
            .map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for PeerVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.verify(end_entity, intermediates, now)
            .map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Checks that the leaf certificate itself has the role's extended key usage.
pub(super) fn verify_role(certificate: &EndEntityCert<'_>, role: Role, now: UnixTime) -> Result<(), webpki::Error> {
    match verify_without_issuer(certificate, KeyUsage::required(role.purpose()), now) {
        webpki::Error::UnknownIssuer => Ok(()),
        error => Err(error),
    }
}

/// Returns the certificate's expiry time.
pub(super) fn not_after(certificate: &EndEntityCert<'_>) -> Result<UnixTime, webpki::Error> {
    let der = certificate.der();
    let fields = CertificateFields::parse(&der).ok_or(webpki::Error::BadDer)?;
    let validity = fields.validity().ok_or(webpki::Error::BadDerTime)?;
    if validity.not_before > validity.not_after {
        return Err(webpki::Error::InvalidCertValidity);
    }
    Ok(UnixTime::since_unix_epoch(Duration::from_secs(validity.not_after)))
}

/// Verifies a certificate without trust anchors and returns the resulting error. webpki checks the certificate's own
/// fields before it looks for an issuer, so `UnknownIssuer` means that nothing else is wrong.
fn verify_without_issuer(certificate: &EndEntityCert<'_>, usage: KeyUsage, now: UnixTime) -> webpki::Error {
    match certificate.verify_for_usage(&[], &[], &[], now, usage, None, None) {
        Ok(_) => webpki::Error::UnknownIssuer,
        Err(error) => error,
    }
}

/// Checks that the certificate has exactly this name. Wildcards do not match, because the name identifies a role rather
/// than a host.
fn verify_name(certificate: &EndEntityCert<'_>, name: &PeerName) -> Result<(), rustls::Error> {
    if names(certificate).any(|presented| presented.eq_ignore_ascii_case(name.as_str())) {
        return Ok(());
    }
    let presented = names(certificate).map(str::to_owned).collect();
    Err(CertificateError::NotValidForNameContext {
        expected: name.server_name(),
        presented,
    }
    .into())
}

pub(super) fn names<'a>(certificate: &EndEntityCert<'a>) -> impl Iterator<Item = &'a str> {
    certificate.valid_dns_names()
}

/// Converts a webpki error to a rustls error, keeping the times and names that help with diagnosis.
fn to_rustls_error(error: webpki::Error) -> rustls::Error {
    use webpki::Error as Reason;
    let reason = match error {
        Reason::CertExpired { time, not_after } => CertificateError::ExpiredContext { time, not_after },
        Reason::CertNotValidYet { time, not_before } => CertificateError::NotValidYetContext { time, not_before },
        // A bad signature usually means that the CA was recreated under the same name, so report it as an unknown
        // issuer.
        Reason::UnknownIssuer | Reason::InvalidSignatureForPublicKey => CertificateError::UnknownIssuer,
        Reason::RequiredEkuNotFoundContext(_) | Reason::EmptyEkuExtension => CertificateError::InvalidPurpose,
        Reason::BadDer | Reason::BadDerTime | Reason::TrailingData(_) => CertificateError::BadEncoding,
        other => CertificateError::Other(OtherError(Arc::new(other))),
    };
    reason.into()
}
