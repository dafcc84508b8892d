//! The public facts of a certificate.

use rustls_pki_types::{CertificateDer, pem::PemObject as _};
use webpki::EndEntityCert;

use crate::tls::{NotAfter, peer};

/// The names and the expiry of the first certificate in a PEM text.
#[derive(Clone, Debug)]
pub struct LeafSummary {
    /// The DNS names among its subject alternative names.
    pub names: Vec<String>,
    /// The end of its validity.
    pub not_after: NotAfter,
}

impl LeafSummary {
    /// Returns `None` unless the text has an X.509 v3 certificate.
    pub fn read(pem: &[u8]) -> Option<Self> {
        let der = CertificateDer::from_pem_slice(pem).ok()?;
        let leaf = EndEntityCert::try_from(&der).ok()?;
        let not_after = NotAfter::new(peer::not_after(&leaf).ok()?);
        Some(Self {
            names: leaf.valid_dns_names().map(str::to_ascii_lowercase).collect(),
            not_after,
        })
    }
}
