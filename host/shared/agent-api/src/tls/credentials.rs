//! A certificate, its key, and the CAs used to verify the peer.

use std::{fmt, sync::Arc, time::Duration};

use parking_lot::RwLock;
use rustls::{
    ClientConfig, ServerConfig,
    client::Resumption,
    crypto::CryptoProvider,
    server::{NoServerSessionStorage, danger::ClientCertVerifier},
    version::TLS13,
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, TrustAnchor, UnixTime, pem::PemObject as _};
use thiserror::Error;
use webpki::EndEntityCert;

use crate::tls::{
    AGENT_NAME, PeerName,
    peer::{self, PeerVerifier, Role},
};

/// One side's parsed certificate chain and key, and the CAs that it trusts for the peer. The `Debug` output never
/// includes the key.
pub struct Credentials {
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    roots: Vec<TrustAnchor<'static>>,
    not_after: UnixTime,
}

/// The controller's credentials for connections to agents. They can be rotated at run time: existing connections
/// continue, and new ones present the new certificate.
#[derive(Debug)]
pub struct ClientIdentity {
    agent_name: PeerName,
    current: RwLock<ActiveClientConfig>,
}

#[derive(Clone, Debug)]
pub(crate) struct ActiveClientConfig {
    /// Incremented on every rotation.
    pub(crate) generation: u64,
    pub(crate) config: Arc<ClientConfig>,
    pub(crate) not_after: NotAfter,
}

/// The last second in which a certificate is valid. It displays as `2026-01-02T03:04:05Z`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NotAfter(pub(super) UnixTime);

/// One of the three PEM inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CredentialsPart {
    /// The certificate chain, leaf first.
    Certificate,
    /// The private key.
    Key,
    /// The CA certificates.
    Ca,
}

/// An error in a certificate, key or CA.
#[derive(Debug, Error)]
pub enum CredentialsError {
    /// The input is not PEM or is truncated.
    #[error("the {part} is invalid or truncated PEM; write the complete file, or replace it atomically with a rename")]
    Pem {
        /// The affected input.
        part: CredentialsPart,
        /// The underlying error.
        #[source]
        source: rustls_pki_types::pem::Error,
    },
    /// The PEM input contains no certificate.
    #[error("the {part} contains no PEM certificate")]
    Empty {
        /// The affected input.
        part: CredentialsPart,
    },
    /// A certificate cannot be parsed, or a CA certificate was given instead of a leaf certificate.
    #[error("the {part} contains an unusable certificate")]
    Certificate {
        /// The affected input.
        part: CredentialsPart,
        /// The underlying error.
        #[source]
        source: webpki::Error,
    },
    /// The certificate lacks the extended key usage of its role.
    #[error(
        "the certificate is not valid for {}; issue it with the extended key usage \"{}\"",
        if *.server { "an agent" } else { "a controller" },
        if *.server { "server auth" } else { "client auth" }
    )]
    Purpose {
        /// `true` if an agent certificate was expected, `false` for a controller certificate.
        server: bool,
    },
    /// The certificate also has the peer's identity.
    #[error(
        "the certificate includes the peer's name {name}; issue separate certificates for the controller and the \
         agent"
    )]
    OtherSide {
        /// The peer's name.
        name: PeerName,
    },
    /// The key does not match the certificate, or its type is not supported.
    #[error("the key does not match the certificate; issue them together, and write both before they are used")]
    Pair {
        /// The underlying error.
        #[source]
        source: rustls::Error,
    },
}

// === impl Credentials ===

impl Credentials {
    /// Parses the PEM chain (leaf first), the key, and one or more CA certificates (two during CA rotation).
    ///
    /// # Errors
    ///
    /// Fails if an input is not complete PEM or lacks the expected item.
    pub fn from_pem(certificate: &[u8], key: &[u8], ca: &[u8]) -> Result<Self, CredentialsError> {
        let chain = certificates(certificate, CredentialsPart::Certificate)?;
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|source| CredentialsError::Pem {
            part: CredentialsPart::Key,
            source,
        })?;
        let unreadable = |part| move |source| CredentialsError::Certificate { part, source };
        let roots = certificates(ca, CredentialsPart::Ca)?;
        let roots = roots
            .iter()
            .map(|root| webpki::anchor_from_trusted_cert(root).map(|root| root.to_owned()));
        let roots = roots
            .collect::<Result<_, _>>()
            .map_err(unreadable(CredentialsPart::Ca))?;
        let not_after = EndEntityCert::try_from(&chain[0])
            .and_then(|leaf| peer::not_after(&leaf))
            .map_err(unreadable(CredentialsPart::Certificate))?;
        Ok(Self {
            chain,
            key,
            roots,
            not_after,
        })
    }

    /// Returns the expiry time of the leaf certificate.
    pub fn not_after(&self) -> NotAfter {
        NotAfter(self.not_after)
    }

    /// Builds the agent's TLS configuration: TLS 1.3 and HTTP/1.1, accepting only clients with the identity
    /// `controller`.
    ///
    /// # Errors
    ///
    /// Fails if the certificate is not an agent certificate, or the key does not match it.
    pub fn server_config(&self, controller: &PeerName) -> Result<Arc<ServerConfig>, CredentialsError> {
        self.check_own_role(Role::Agent, controller)?;
        let verifier = self.client_verifier(controller);
        let config = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])
            .expect("the provider supports TLS 1.3")
            .with_client_cert_verifier(verifier)
            .with_single_cert(self.chain.clone(), self.key.clone_key())
            .map_err(|source| CredentialsError::Pair { source })?;
        Ok(without_resumption(config))
    }

    /// Returns the verifier that accepts only clients with the identity `controller`.
    pub(super) fn client_verifier(&self, controller: &PeerName) -> Arc<dyn ClientCertVerifier> {
        let algorithms = provider().signature_verification_algorithms;
        PeerVerifier::new(&self.roots, Role::Controller, controller, algorithms)
    }

    /// Builds the controller's TLS configuration: TLS 1.3 and HTTP/1.1, accepting only servers with the identity
    /// `agent`.
    ///
    /// # Errors
    ///
    /// Fails if the certificate is not a controller certificate, or the key does not match it.
    pub fn client_config(&self, agent: &PeerName) -> Result<Arc<ClientConfig>, CredentialsError> {
        self.check_own_role(Role::Controller, agent)?;
        let provider = provider();
        let algorithms = provider.signature_verification_algorithms;
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])
            .expect("the provider supports TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(PeerVerifier::new(&self.roots, Role::Agent, agent, algorithms))
            .with_client_auth_cert(self.chain.clone(), self.key.clone_key())
            .map_err(|source| CredentialsError::Pair { source })?;
        config.resumption = Resumption::disabled();
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Arc::new(config))
    }

    /// Checks that this side's certificate fits its role. Failing here gives a clearer error than a rejection by the
    /// peer.
    fn check_own_role(&self, side: Role, other: &PeerName) -> Result<(), CredentialsError> {
        let unreadable = |source| CredentialsError::Certificate {
            part: CredentialsPart::Certificate,
            source,
        };
        let leaf = EndEntityCert::try_from(&self.chain[0]).map_err(unreadable)?;
        if peer::names(&leaf).any(|name| name.eq_ignore_ascii_case(other.as_str())) {
            return Err(CredentialsError::OtherSide { name: other.clone() });
        }
        // Verify at the expiry time, so that the result does not depend on the local clock.
        match peer::verify_role(&leaf, side, self.not_after) {
            Ok(()) => Ok(()),
            Err(webpki::Error::RequiredEkuNotFoundContext(_) | webpki::Error::EmptyEkuExtension) => {
                Err(CredentialsError::Purpose {
                    server: side == Role::Agent,
                })
            }
            Err(source) => Err(unreadable(source)),
        }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("not_after", &self.not_after())
            .finish_non_exhaustive()
    }
}

// === impl CredentialsError ===

impl CredentialsError {
    /// Returns the input that most likely caused the error.
    pub fn part(&self) -> CredentialsPart {
        match self {
            Self::Pem { part, .. } | Self::Empty { part } | Self::Certificate { part, .. } => *part,
            Self::Purpose { .. } | Self::OtherSide { .. } => CredentialsPart::Certificate,
            Self::Pair { .. } => CredentialsPart::Key,
        }
    }
}

impl fmt::Display for CredentialsPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Certificate => "certificate",
            Self::Key => "key",
            Self::Ca => "CA",
        })
    }
}

// === impl ClientIdentity ===

impl ClientIdentity {
    /// Creates an identity for connecting to agents whose certificates have the name [`AGENT_NAME`].
    ///
    /// # Errors
    ///
    /// See [`Credentials::client_config`].
    pub fn new(credentials: &Credentials) -> Result<Self, CredentialsError> {
        Self::for_agents_named(AGENT_NAME.parse().expect("the default is a DNS name"), credentials)
    }

    /// Creates an identity for connecting to agents whose certificates have the name `agent_name`.
    ///
    /// # Errors
    ///
    /// See [`Credentials::client_config`].
    pub fn for_agents_named(agent_name: PeerName, credentials: &Credentials) -> Result<Self, CredentialsError> {
        let config = credentials.client_config(&agent_name)?;
        let current = ActiveClientConfig {
            generation: 0,
            config,
            not_after: credentials.not_after(),
        };
        Ok(Self {
            agent_name,
            current: RwLock::new(current),
        })
    }

    /// Rotates the credentials. In-flight requests finish on their connections, and later ones reconnect. On error, the
    /// current credentials stay in use.
    ///
    /// # Errors
    ///
    /// See [`Credentials::client_config`].
    pub fn swap(&self, credentials: &Credentials) -> Result<(), CredentialsError> {
        let config = credentials.client_config(&self.agent_name)?;
        let mut current = self.current.write();
        let generation = current.generation + 1;
        *current = ActiveClientConfig {
            generation,
            config,
            not_after: credentials.not_after(),
        };
        Ok(())
    }

    /// Returns the expiry time of the current certificate.
    pub fn not_after(&self) -> NotAfter {
        self.current.read().not_after
    }

    /// Returns the name that agent certificates must have.
    pub fn agent_name(&self) -> &PeerName {
        &self.agent_name
    }

    pub(crate) fn current(&self) -> ActiveClientConfig {
        self.current.read().clone()
    }
}

// === impl NotAfter ===

impl NotAfter {
    pub(crate) fn new(time: UnixTime) -> Self {
        Self(time)
    }

    /// Returns the time in seconds since the Unix epoch.
    pub fn as_secs(self) -> u64 {
        self.0.as_secs()
    }
}

impl fmt::Display for NotAfter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // RFC 5280 marks "no expiry" with 9999-12-31, which is beyond `jiff::Timestamp` but a valid civil time.
        let since_epoch = Duration::from_secs(self.as_secs());
        write!(
            f,
            "{:.0}Z",
            jiff::civil::date(1970, 1, 1).at(0, 0, 0, 0).saturating_add(since_epoch)
        )
    }
}

pub(super) fn certificates(
    pem: &[u8],
    part: CredentialsPart,
) -> Result<Vec<CertificateDer<'static>>, CredentialsError> {
    let found: Vec<_> = CertificateDer::pem_slice_iter(pem)
        .collect::<Result<_, _>>()
        .map_err(|source| CredentialsError::Pem { part, source })?;
    if found.is_empty() {
        return Err(CredentialsError::Empty { part });
    }
    Ok(found)
}

/// Selects HTTP/1.1 and disables session resumption, which would skip certificate verification and miss a renewed
/// certificate.
pub(super) fn without_resumption(mut config: ServerConfig) -> Arc<ServerConfig> {
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Arc::new(config)
}

pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(haptic_x509::crypto_provider())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn pair(name: &str, usage: rcgen::ExtendedKeyUsagePurpose) -> (String, String) {
        let mut params = rcgen::CertificateParams::new(vec![name.to_owned()]).unwrap();
        params.extended_key_usages = vec![usage];
        params.not_after = rcgen::date_time_ymd(2031, 12, 31);
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    }

    fn formatted(seconds: u64) -> String {
        NotAfter(UnixTime::since_unix_epoch(Duration::from_secs(seconds))).to_string()
    }

    #[test]
    fn formats_calendar_dates() {
        assert_eq!(formatted(0), "1970-01-01T00:00:00Z");
        assert_eq!(formatted(951_782_400), "2000-02-29T00:00:00Z");
        assert_eq!(formatted(1_709_251_199), "2024-02-29T23:59:59Z");
        assert_eq!(formatted(4_107_542_400), "2100-03-01T00:00:00Z");
        assert_eq!(formatted(253_402_300_799), "9999-12-31T23:59:59Z");
    }

    #[test]
    fn reports_expiry_and_never_prints_the_key() {
        let (certificate, key) = pair("haptic-controller", rcgen::ExtendedKeyUsagePurpose::ClientAuth);
        let read = Credentials::from_pem(certificate.as_bytes(), key.as_bytes(), certificate.as_bytes()).unwrap();
        assert_eq!(read.not_after().to_string(), "2031-12-31T00:00:00Z");
        assert_eq!(
            format!("{read:?}"),
            "Credentials { not_after: NotAfter(UnixTime(1956441600)), .. }"
        );
    }

    #[test]
    fn reads_both_time_formats_and_rejects_an_inverted_validity() {
        let expiry = |year| {
            let mut params = rcgen::CertificateParams::default();
            params.not_before = rcgen::date_time_ymd(2020, 1, 1);
            params.not_after = rcgen::date_time_ymd(year, 12, 31);
            let certificate = params
                .self_signed(&rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())
                .unwrap();
            peer::not_after(&EndEntityCert::try_from(certificate.der()).unwrap()).map(|time| NotAfter(time).to_string())
        };
        // Certificates use UTCTime until 2049 and GeneralizedTime from 2050.
        for year in [2049, 2050, 9999] {
            assert_eq!(expiry(year), Ok(format!("{year}-12-31T00:00:00Z")));
        }
        assert_eq!(expiry(2019), Err(webpki::Error::InvalidCertValidity));
    }

    #[test]
    fn failed_swap_keeps_the_current_credentials() {
        let credentials = |name, usage| {
            let (certificate, key) = pair(name, usage);
            Credentials::from_pem(certificate.as_bytes(), key.as_bytes(), certificate.as_bytes()).unwrap()
        };
        let valid = || credentials("haptic-controller", rcgen::ExtendedKeyUsagePurpose::ClientAuth);
        let identity = ClientIdentity::new(&valid()).unwrap();
        let agents = credentials("haptic-agent", rcgen::ExtendedKeyUsagePurpose::ServerAuth);
        assert!(matches!(
            identity.swap(&agents),
            Err(CredentialsError::OtherSide { .. })
        ));
        let serving = credentials("haptic-controller", rcgen::ExtendedKeyUsagePurpose::ServerAuth);
        assert!(matches!(
            identity.swap(&serving),
            Err(CredentialsError::Purpose { server: false })
        ));
        assert_eq!(identity.current().generation, 0);
        identity.swap(&valid()).unwrap();
        assert_eq!(identity.current().generation, 1);
    }
}
