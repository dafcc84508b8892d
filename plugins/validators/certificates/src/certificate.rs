//! Validates a single certificate.

use common::Findings;
use haptic_plugin_sdk::{File, Position};
use sha2::{Digest as _, Sha256};
use x509_parser::{certificate::X509Certificate, parse_x509_certificate, x509::X509Version};

use crate::{
    date,
    key::{self, PublicKey},
    pem::Block,
    signature::Algorithm,
};

const MIN_RSA_BITS: usize = 2048;

/// A parsed certificate from a PEM file.
pub(crate) struct Certificate<'a> {
    /// The first line of its PEM block.
    pub(crate) line: u32,
    pub(crate) x509: X509Certificate<'a>,
    pub(crate) key: PublicKey,
    pub(crate) digest: [u8; 32],
    trailing_bytes: usize,
    file: &'a File,
}

/// The severity to report for an expired certificate.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExpirySeverity {
    Error,
    Warning,
}

// === impl Certificate ===

impl<'a> Certificate<'a> {
    /// Parses the certificate in a block. Reports a finding and returns `None` if it is invalid.
    pub(crate) fn read(file: &'a File, block: &'a Block, findings: &mut Findings) -> Option<Self> {
        let der = block.der.as_deref()?;
        let position = || Position::at(file.path(), block.line, 1);
        let Ok((rest, x509)) = parse_x509_certificate(der) else {
            let message = format!(
                "the `{}` block does not contain a valid certificate; copy it again from its source",
                block.label
            );
            findings.error(position(), message);
            return None;
        };
        // A `TRUSTED CERTIFICATE` block has trust settings after the certificate.
        let trailing_bytes = if block.label == "TRUSTED CERTIFICATE" {
            0
        } else {
            rest.len()
        };
        let key = key::from_certificate(x509.public_key());
        Some(Self {
            line: block.line,
            x509,
            key,
            digest: Sha256::digest(der).into(),
            trailing_bytes,
            file,
        })
    }

    /// Returns a message if the block has bytes after the certificate.
    pub(crate) fn trailing(&self) -> Option<String> {
        let bytes = self.trailing_bytes;
        (bytes > 0).then(|| format!("the block has {bytes} trailing bytes after its certificate; copy it again"))
    }

    pub(crate) fn position(&self) -> Position {
        Position::at(self.file.path(), self.line, 1)
    }

    /// Returns the name to use in messages.
    pub(crate) fn name(&self) -> String {
        let subject = self.x509.subject();
        let common = subject.iter_common_name().next().and_then(|name| name.as_str().ok());
        let name = common.map_or_else(|| subject.to_string(), str::to_owned);
        if name.is_empty() {
            "no name".to_owned()
        } else {
            name.chars().take(80).collect()
        }
    }

    /// Returns whether this certificate's issuer name matches the subject of `other`.
    pub(crate) fn issuer_matches(&self, other: &Certificate<'_>) -> bool {
        let issuer = self.x509.issuer();
        let subject = other.x509.subject();
        // Equal names can differ in ASN.1 string type and in case.
        issuer.as_raw() == subject.as_raw() || issuer.to_string().eq_ignore_ascii_case(&subject.to_string())
    }

    pub(crate) fn is_self_issued(&self) -> bool {
        self.issuer_matches(self)
    }

    /// Returns whether this certificate may issue others. Versions before X.509 v3 have no CA flag.
    pub(crate) fn may_issue(&self) -> bool {
        self.x509.version() != X509Version::V3 || self.x509.is_ca()
    }

    pub(crate) fn has_alternative_names(&self) -> bool {
        matches!(self.x509.subject_alternative_name(), Ok(Some(names)) if !names.value.general_names.is_empty())
    }

    /// Reports a certificate that has expired, expires soon or is not yet valid.
    pub(crate) fn check_dates(&self, now: i64, warn_days: u32, expired: ExpirySeverity, findings: &mut Findings) {
        let validity = self.x509.validity();
        let from = validity.not_before.timestamp();
        let until = validity.not_after.timestamp();
        let name = self.name();
        if until < now {
            let days = date::days_until(now, until);
            let message = format!(
                "the certificate `{name}` expired on {}, {}; renew it",
                date::day(until),
                ago(days)
            );
            match expired {
                ExpirySeverity::Error => findings.error(self.position(), message),
                ExpirySeverity::Warning => findings.warn(self.position(), message),
            }
        } else if from > now {
            let message = format!(
                "the certificate `{name}` is not valid before {}; check the clocks",
                date::day(from)
            );
            findings.warn(self.position(), message);
        } else if expired == ExpirySeverity::Error && date::days_until(until, now) < i64::from(warn_days) {
            let days = date::days_until(until, now);
            let message = format!(
                "the certificate `{name}` expires on {}, {}; renew it",
                date::day(until),
                left(days)
            );
            findings.warn(self.position(), message);
        }
    }

    /// Reports weak keys, and weak signature algorithms unless the certificate is self-issued.
    pub(crate) fn check_strength(&self, findings: &mut Findings) {
        if let Some(bits) = self.key.rsa_bits()
            && bits < MIN_RSA_BITS
        {
            let name = self.name();
            let message = format!(
                "the RSA key of `{name}` has {bits} bits, but clients require at least {MIN_RSA_BITS}; reissue \
                 it with a longer key"
            );
            findings.warn(self.position(), message);
        }
        let algorithm = Algorithm::from_identifier(&self.x509.signature_algorithm);
        if let Algorithm::Weak(hash) = algorithm
            && !self.is_self_issued()
        {
            let message = format!(
                "`{}` is signed with {hash}, which clients reject; reissue it",
                self.name()
            );
            findings.warn(self.position(), message);
        }
    }
}

fn ago(days: i64) -> String {
    match days {
        0 => "today".to_owned(),
        1 => "a day ago".to_owned(),
        days => format!("{days} days ago"),
    }
}

fn left(days: i64) -> String {
    match days {
        0 => "in less than a day".to_owned(),
        1 => "in a day".to_owned(),
        days => format!("in {days} days"),
    }
}
