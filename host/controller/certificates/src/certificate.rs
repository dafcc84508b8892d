//! Parses certificates and verifies them against a CA.

use std::{collections::BTreeSet, time::Duration};

use haptic_x509::{CertificateFields, Validity};
use pem::{EncodeConfig, LineEnding, Pem};
use rcgen::{KeyPair, PublicKeyData as _};
use rustls_pki_types::{CertificateDer, UnixTime, pem::PemObject as _};
use webpki::{ALL_VERIFICATION_ALGS, EndEntityCert, KeyUsage};

/// A certificate and its validity period, in Unix seconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Certificate {
    der: CertificateDer<'static>,
    pub(crate) not_before: u64,
    pub(crate) not_after: u64,
}

/// A certificate's extended key usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Usage {
    Server,
    Client,
}

/// The DER-encoded OIDs `id-kp-serverAuth` and `id-kp-clientAuth` from RFC 5280.
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];

// === impl Certificate ===

impl Certificate {
    /// Parses a certificate. Returns `None` if `der` is not one, starts before 1970, or ends before it starts.
    pub(crate) fn read(der: CertificateDer<'static>) -> Option<Self> {
        EndEntityCert::try_from(&der).ok()?;
        let Validity { not_before, not_after } = CertificateFields::parse(&der)?.validity()?;
        (not_before <= not_after).then_some(Self {
            der,
            not_before,
            not_after,
        })
    }

    /// Parses the certificates in `pem`, stopping at the first invalid one.
    pub(crate) fn parse_all(pem: &[u8]) -> Vec<Self> {
        CertificateDer::pem_slice_iter(pem)
            .map_while(|der| Self::read(der.ok()?))
            .collect()
    }

    pub(crate) fn pem(&self) -> String {
        let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
        pem::encode_config(&Pem::new("CERTIFICATE", self.der.to_vec()), config)
    }

    /// Returns whether `authority` signed this certificate for `usage`, ignoring expiry.
    pub(crate) fn is_signed_by(&self, authority: &Self, usage: Usage) -> bool {
        let verify = || {
            let anchors = [webpki::anchor_from_trusted_cert(&authority.der).ok()?];
            let own = EndEntityCert::try_from(&self.der).ok()?;
            let then = seconds(self.not_before);
            own.verify_for_usage(ALL_VERIFICATION_ALGS, &anchors, &[], then, usage.required(), None, None)
                .ok()
                .map(drop)
        };
        verify().is_some()
    }

    pub(crate) fn matches_key(&self, key: &KeyPair) -> bool {
        let own = EndEntityCert::try_from(&self.der).map(|own| own.subject_public_key_info());
        own.is_ok_and(|own| *own == *key.subject_public_key_info())
    }

    pub(crate) fn names(&self) -> BTreeSet<String> {
        let own = EndEntityCert::try_from(&self.der);
        own.iter()
            .flat_map(|own| own.valid_dns_names())
            .map(str::to_owned)
            .collect()
    }

    /// Returns the renewal time: two thirds of the lifetime, plus the replica's jitter.
    pub(crate) fn renewal_time(&self, jitter_fraction: f64) -> u64 {
        let span = Duration::from_secs(self.not_after.saturating_sub(self.not_before));
        self.not_after - (span / 3).as_secs() + (span / JITTER_DIVISOR).mul_f64(jitter_fraction).as_secs()
    }
}

// === impl Usage ===

impl Usage {
    fn required(self) -> KeyUsage {
        KeyUsage::required(match self {
            Self::Server => SERVER_AUTH,
            Self::Client => CLIENT_AUTH,
        })
    }
}

fn seconds(unix_seconds: u64) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_secs(unix_seconds))
}

/// Replicas spread their renewals over this fraction of the lifetime, so that one finishes before the next starts.
const JITTER_DIVISOR: u32 = 30;

#[cfg(test)]
mod tests;
