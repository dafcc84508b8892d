//! Checks certificates and private keys during the render, so that a bad Secret never causes a failed reload.
//!
//! Only definite errors are reported. Whatever depends on the TLS library, such as key sizes and unusual encodings, is
//! left to `haproxy -c`. No message quotes the PEM text.

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use haptic_x509::CertificateFields;
use pem::Pem;
use rustls_pki_types::CertificateDer;
use yasna::{ASN1Result, BERReader, Tag, models::TaggedDerValue};

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CertificateError {
    #[error("is not valid PEM")]
    Encoding,
    #[error("contains a damaged certificate")]
    DamagedCertificate,
    #[error("contains a damaged private key")]
    DamagedKey,
    #[error("contains a private key that needs a passphrase")]
    EncryptedKey,
    #[error("contains a private key that does not match the first certificate")]
    KeyMismatch,
}

const CERTIFICATE: &str = "CERTIFICATE";
const OID_RSA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x01];
const OID_EC: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01];
const OID_ED25519: &[u8] = &[0x2b, 0x65, 0x70];

/// A key algorithm by which HAProxy selects among the certificates for one name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyAlgorithm {
    Rsa,
    Ecdsa,
}

/// The part of a key that a certificate and its private key have in common.
#[derive(PartialEq, Eq)]
struct PublicKey {
    algorithm: Vec<u8>,
    /// The RSA modulus, the x coordinate of an EC point or the Ed25519 key; `None` if the encoding omits it.
    value: Option<Vec<u8>>,
}

/// Checks that a PEM bundle's certificates are intact and that its first private key matches the first certificate.
pub(crate) fn check_bundle(text: &str) -> Result<(), CertificateError> {
    let blocks = blocks(text)?;
    let certified = certified_keys(&blocks)?;
    let key = blocks
        .iter()
        .find(|block| block.tag().ends_with("PRIVATE KEY"))
        .ok_or(CertificateError::Encoding)?;
    if key.tag().starts_with("ENCRYPTED") || key.headers().get("DEK-Info").is_some() {
        return Err(CertificateError::EncryptedKey);
    }
    let own = match key.tag() {
        "PRIVATE KEY" => from_pkcs8(key.contents()),
        "RSA PRIVATE KEY" => from_pkcs1(key.contents()).or_else(|| from_pkcs8(key.contents())),
        "EC PRIVATE KEY" => from_sec1(key.contents()).or_else(|| from_pkcs8(key.contents())),
        "DSA PRIVATE KEY" => return Ok(()),
        _ => None,
    };
    let own = own.ok_or(CertificateError::DamagedKey)?;
    match certified.first() {
        Some(Some(leaf)) if leaf.contradicts(&own) => Err(CertificateError::KeyMismatch),
        _ => Ok(()),
    }
}

/// Checks that every certificate of a PEM text is intact.
pub(crate) fn check_chain(text: &str) -> Result<(), CertificateError> {
    certified_keys(&blocks(text)?).map(drop)
}

/// Returns the DNS names of the first certificate's subjectAltName extension.
pub(crate) fn dns_names(bundle: &[u8]) -> Vec<String> {
    let blocks = pem::parse_many(bundle).unwrap_or_default();
    let Some(leaf) = blocks.iter().find(|block| block.tag() == CERTIFICATE) else {
        return Vec::new();
    };
    let der = CertificateDer::from(leaf.contents());
    let parsed = webpki::EndEntityCert::try_from(&der);
    parsed.map_or_default(|leaf| leaf.valid_dns_names().map(str::to_owned).collect())
}

/// Returns the SHA-256 digest of the first certificate as hex.
pub(crate) fn fingerprint(bundle: &[u8]) -> String {
    let blocks = pem::parse_many(bundle).unwrap_or_default();
    let leaf = blocks
        .iter()
        .find(|block| block.tag() == CERTIFICATE)
        .map_or(&[][..], Pem::contents);
    hex::encode(aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, leaf))
}

/// Returns the key algorithm of the first certificate.
pub(crate) fn key_algorithm(bundle: &[u8]) -> Option<KeyAlgorithm> {
    let leaf = pem::parse_many(bundle)
        .ok()?
        .into_iter()
        .find(|block| block.tag() == CERTIFICATE)?;
    let fields = CertificateFields::parse(leaf.contents())?;
    match fields.key_algorithm() {
        OID_RSA => Some(KeyAlgorithm::Rsa),
        OID_EC => Some(KeyAlgorithm::Ecdsa),
        _ => None,
    }
}

fn blocks(text: &str) -> Result<Vec<Pem>, CertificateError> {
    let blocks = pem::parse_many(text)
        .ok()
        .filter(|blocks| blocks.len() == text.matches("-----BEGIN ").count());
    blocks.ok_or(CertificateError::Encoding)
}

fn certified_keys(blocks: &[Pem]) -> Result<Vec<Option<PublicKey>>, CertificateError> {
    let certificates = blocks.iter().filter(|block| block.tag() == CERTIFICATE);
    certificates.map(|block| certified_key(block.contents())).collect()
}

/// Returns `None` for a complete certificate that is not strict DER, because OpenSSL may accept it.
fn certified_key(der: &[u8]) -> Result<Option<PublicKey>, CertificateError> {
    if let Some(fields) = CertificateFields::parse(der) {
        return from_certificate(&fields)
            .map(Some)
            .ok_or(CertificateError::DamagedCertificate);
    }

    match sequence(der).as_deref() {
        Some([_signed, _algorithm, _signature]) => Ok(None),
        _ => Err(CertificateError::DamagedCertificate),
    }
}

fn from_certificate(fields: &CertificateFields<'_>) -> Option<PublicKey> {
    let algorithm = fields.key_algorithm().to_vec();
    let bits = fields.public_key();
    let value = match algorithm.as_slice() {
        OID_RSA => Some(magnitude(sequence(bits)?.first()?)),
        OID_EC => Some(x_coordinate(bits)?),
        OID_ED25519 => Some(bits.to_vec()),
        _ => None,
    };
    Some(PublicKey { algorithm, value })
}

/// Extracts the public key from a PKCS #8 private key (RFC 5958, section 2).
fn from_pkcs8(der: &[u8]) -> Option<PublicKey> {
    let fields = sequence(der)?;
    let algorithm = oid(fields.get(1)?)?;
    let key = fields.get(2)?.value();
    match algorithm.as_slice() {
        OID_RSA => from_pkcs1(key),
        OID_EC => from_sec1(key),
        OID_ED25519 => {
            let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(der).ok();
            Some(PublicKey {
                algorithm,
                value: pair.map(|pair| pair.public_key().as_ref().to_vec()),
            })
        }
        _ => Some(PublicKey { algorithm, value: None }),
    }
}

/// Extracts the public key from a PKCS #1 private key (RFC 8017, appendix A.1.2).
fn from_pkcs1(der: &[u8]) -> Option<PublicKey> {
    let fields = sequence(der).filter(|fields| fields.len() >= 9)?;
    Some(PublicKey {
        algorithm: OID_RSA.to_vec(),
        value: Some(magnitude(&fields[1])),
    })
}

/// Extracts the public key from a SEC 1 private key (RFC 5915, section 3).
fn from_sec1(der: &[u8]) -> Option<PublicKey> {
    let fields = sequence(der)?;
    fields.get(1).filter(|key| key.tag() == yasna::tags::TAG_OCTETSTRING)?;
    let value = match fields.iter().find(|field| field.tag() == Tag::context(1)) {
        Some(point) => {
            let bits = yasna::parse_ber(point.value(), read_any).ok()?;
            Some(x_coordinate(bits.value().get(1..)?)?)
        }
        None => None,
    };
    Some(PublicKey {
        algorithm: OID_EC.to_vec(),
        value,
    })
}

/// Returns the x coordinate, because a point may be compressed in the certificate and uncompressed in the key.
fn x_coordinate(point: &[u8]) -> Option<Vec<u8>> {
    let (form, coordinates) = point.split_first()?;
    let length = if matches!(form, 2 | 3) {
        coordinates.len()
    } else {
        coordinates.len() / 2
    };
    Some(coordinates[..length].to_vec())
}

fn magnitude(integer: &TaggedDerValue) -> Vec<u8> {
    integer.value().iter().copied().skip_while(|byte| *byte == 0).collect()
}

fn oid(algorithm_identifier: &TaggedDerValue) -> Option<Vec<u8>> {
    Some(elements(algorithm_identifier)?.first()?.value().to_vec())
}

fn sequence(der: &[u8]) -> Option<Vec<TaggedDerValue>> {
    yasna::parse_ber(der, |reader| reader.collect_sequence_of(read_any)).ok()
}

fn read_any(reader: BERReader<'_, '_>) -> ASN1Result<TaggedDerValue> {
    reader.read_tagged_der()
}

fn elements(value: &TaggedDerValue) -> Option<Vec<TaggedDerValue>> {
    sequence(&yasna::construct_der(|writer| writer.write_tagged_der(value)))
}

impl PublicKey {
    fn contradicts(&self, other: &Self) -> bool {
        let known = |key: &Self| [OID_RSA, OID_EC, OID_ED25519].contains(&key.algorithm.as_slice());
        if self.algorithm != other.algorithm {
            return known(self) && known(other);
        }
        matches!((&self.value, &other.value), (Some(one), Some(two)) if one != two)
    }
}
