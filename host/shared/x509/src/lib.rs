//! Selects the cryptography of TLS, and reads the fields of a certificate that webpki does not expose. It verifies
//! nothing.

mod system;

use rustls::crypto::{CryptoProvider, aws_lc_rs};
use x509_parser::{
    certificate::{X509Certificate, X509CertificateParser},
    nom::Parser as _,
};

pub use self::system::{SystemCas, system_cas};

/// Returns the cryptography of haptic's own TLS connections. HAProxy uses its own library for traffic.
pub fn crypto_provider() -> CryptoProvider {
    aws_lc_rs::default_provider()
}

/// A certificate of any version of X.509.
pub struct CertificateFields<'a>(X509Certificate<'a>);

/// A validity period in Unix seconds. It may end before it starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    pub not_before: u64,
    pub not_after: u64,
}

impl<'a> CertificateFields<'a> {
    /// Returns `None` unless `der` is exactly one certificate.
    pub fn parse(der: &'a [u8]) -> Option<Self> {
        let mut parser = X509CertificateParser::new().with_deep_parse_extensions(false);
        let (rest, certificate) = parser.parse(der).ok()?;
        rest.is_empty().then_some(Self(certificate))
    }

    /// Returns `None` if one of the times is before 1970.
    pub fn validity(&self) -> Option<Validity> {
        let validity = self.0.validity();
        let not_before = validity.not_before.timestamp().try_into().ok()?;
        let not_after = validity.not_after.timestamp().try_into().ok()?;
        Some(Validity { not_before, not_after })
    }

    /// Returns the first common name of the subject.
    pub fn common_name(&self) -> Option<String> {
        let name = self.0.subject().iter_common_name().next()?;
        Some(String::from_utf8_lossy(name.as_slice()).into_owned())
    }

    pub fn is_self_issued(&self) -> bool {
        self.0.issuer().as_raw() == self.0.subject().as_raw()
    }

    /// Returns the encoded OID of the public key's algorithm, without tag and length.
    pub fn key_algorithm(&self) -> &[u8] {
        self.0.public_key().algorithm.algorithm.as_bytes()
    }

    /// Returns the public key in the encoding of its algorithm.
    pub fn public_key(&self) -> &[u8] {
        &self.0.public_key().subject_public_key.data
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    fn issue(key: &KeyPair) -> Vec<u8> {
        let mut params = CertificateParams::default();
        params.not_before = date_time_ymd(2020, 1, 1);
        params.not_after = date_time_ymd(2060, 1, 1);
        params.self_signed(key).expect("sign the certificate").der().to_vec()
    }

    #[test]
    fn reads_the_fields_of_a_certificate() {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("generate a key");
        let der = issue(&key);
        let fields = CertificateFields::parse(&der).expect("parse the certificate");

        assert_eq!(
            fields.validity(),
            Some(Validity {
                not_before: 1_577_836_800,
                not_after: 2_840_140_800
            })
        );
        assert_eq!(fields.common_name().as_deref(), Some("rcgen self signed cert"));
        assert!(fields.is_self_issued());
        assert_eq!(fields.key_algorithm(), [0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01]);
        assert_eq!(fields.public_key(), key.public_key_raw());
    }

    #[test]
    fn rejects_missing_and_trailing_bytes() {
        let mut der = issue(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("generate a key"));
        for length in 0..der.len() {
            assert!(CertificateFields::parse(&der[..length]).is_none(), "{length} bytes");
        }

        der.push(0);
        assert!(CertificateFields::parse(&der).is_none());
    }
}
