//! Validates server certificates, with their keys and chains.

use std::collections::HashMap;

use common::Findings;
use haptic_plugin_sdk::{AuxiliaryFile, File, Position};

use crate::{
    Config,
    certificate::{Certificate, ExpirySeverity},
    chain,
    key::{self, KeyError, PublicKey},
    pem::{self, Block, Pem},
};

/// Whether the certificate that matches the key comes first.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ChainOrder {
    Correct,
    /// Already reported. Further findings about the order would be misleading.
    Wrong,
}

/// Returns whether HAProxy reads a block with this label as a certificate.
pub(crate) fn is_certificate(label: &str) -> bool {
    matches!(label, "CERTIFICATE" | "X509 CERTIFICATE" | "TRUSTED CERTIFICATE")
}

/// Validates the certificate, its key and its chain.
pub(crate) fn check(config: &Config, request: &AuxiliaryFile, pem: &Pem, findings: &mut Findings) {
    let file = &request.file;
    check_labels(file, pem, findings);
    let mut unreadable = false;
    let mut certificates = Vec::new();
    for block in pem.blocks.iter().filter(|block| is_certificate(&block.label)) {
        match Certificate::read(file, block, findings) {
            Some(certificate) => certificates.push(certificate),
            None => unreadable = true,
        }
    }
    remove_duplicates(&mut certificates, findings);
    if certificates.is_empty() && !unreadable && !pem.damaged {
        findings.error(
            file.whole(),
            "the file contains no certificate; add the server certificate, followed by its chain",
        );
    }
    let now = i64::try_from(request.now).unwrap_or(i64::MAX);
    let required = required_issuer(&certificates, now);
    for (index, certificate) in certificates.iter().enumerate() {
        // HAProxy rejects trailing bytes only after the first certificate.
        match certificate.trailing() {
            Some(message) if index == 0 => findings.error(certificate.position(), message),
            Some(message) => findings.warn(certificate.position(), message),
            None => {}
        }
        let expired = if index == 0 || Some(index) == required {
            ExpirySeverity::Error
        } else {
            ExpirySeverity::Warning
        };
        certificate.check_dates(now, config.warn_days, expired, findings);
        certificate.check_strength(findings);
    }
    // If a block is unreadable, it is unclear which certificate HAProxy would serve, so do not check the chain.
    let known = if unreadable || pem.damaged {
        &[]
    } else {
        certificates.as_slice()
    };
    let ChainOrder::Correct = check_key(request, pem, known, findings) else {
        return;
    };
    if config.is_client(file.path()) {
        // A backend decides by its own CA file what it trusts, and needs no host name.
        if known.len() == 1 && !config.require_chain {
            return;
        }
    } else if let Some(leaf) = known.first() {
        check_leaf(config, leaf, findings);
    }
    chain::check(config, known, findings);
}

/// Returns the index of the intermediate certificate that clients cannot do without: the issuer of the first
/// certificate. They can replace the rest of the chain, such as an expired cross-signed root, from their trust store.
fn required_issuer(certificates: &[Certificate<'_>], now: i64) -> Option<usize> {
    let leaf = certificates.first()?;
    let issuers = (1..certificates.len()).filter(|index| leaf.issuer_matches(&certificates[*index]));
    let is_expired = |index: &usize| certificates[*index].x509.validity().not_after.timestamp() < now;
    issuers
        .min_by_key(is_expired)
        .filter(|index| !certificates[*index].is_self_issued())
}

fn check_labels(file: &File, pem: &Pem, findings: &mut Findings) {
    for block in &pem.blocks {
        let known = is_certificate(&block.label)
            || block.label.ends_with("PRIVATE KEY")
            || matches!(
                block.label.as_str(),
                "DH PARAMETERS" | "X9.42 DH PARAMETERS" | "EC PARAMETERS"
            );
        if !known {
            let message = format!("HAProxy ignores the `{}` block; remove it", block.label);
            findings.warn(Position::at(file.path(), block.line, 1), message);
        }
    }
}

fn remove_duplicates(certificates: &mut Vec<Certificate<'_>>, findings: &mut Findings) {
    let mut seen: HashMap<[u8; 32], u32> = HashMap::new();
    certificates.retain(|certificate| {
        let Some(first) = seen.get(&certificate.digest) else {
            seen.insert(certificate.digest, certificate.line);
            return true;
        };
        let message = format!(
            "`{}` duplicates the certificate on line {first}; remove one of them",
            certificate.name()
        );
        findings.warn(certificate.position(), message);
        false
    });
}

fn check_leaf(config: &Config, leaf: &Certificate<'_>, findings: &mut Findings) {
    let name = leaf.name();
    if leaf.is_self_issued() && !config.allow_self_signed {
        let message = format!(
            "`{name}` is self-signed, so clients will not trust it; use a CA-issued certificate, or set \
                 `allowSelfSigned`"
        );
        findings.warn(leaf.position(), message);
    }
    if !leaf.has_alternative_names() {
        let message = format!(
            "`{name}` has no subject alternative names, which clients require; reissue it with its host names as SANs"
        );
        findings.warn(leaf.position(), message);
    }
}

/// Checks the key that HAProxy would use: the first one in the file, or else the one in `<path>.key`.
fn check_key(
    request: &AuxiliaryFile,
    pem: &Pem,
    certificates: &[Certificate<'_>],
    findings: &mut Findings,
) -> ChainOrder {
    let keys = |pem: &Pem| {
        pem.blocks
            .iter()
            .filter(|block| block.label.ends_with("PRIVATE KEY"))
            .count()
    };
    if keys(pem) > 0 {
        return check_private_keys(&request.file, pem, certificates, findings);
    }
    if pem.damaged {
        return ChainOrder::Correct;
    }
    let key_path = format!("{}.key", request.file.path());
    let Some(file) = request.data_files.iter().find(|file| file.path() == key_path) else {
        if !pem.blocks.is_empty() {
            let message = format!(
                "the file contains no private key; append the key, or render it as `{key_path}` and list it in \
                 `dataFiles`"
            );
            findings.error(request.file.whole(), message);
        }
        return ChainOrder::Correct;
    };
    let pem = pem::read(file, &file.read_all(), findings);
    if keys(&pem) == 0 && !pem.damaged {
        findings.error(
            file.whole(),
            "neither this file nor the certificate file contains a private key",
        );
    }
    check_private_keys(file, &pem, certificates, findings)
}

fn check_private_keys(file: &File, pem: &Pem, certificates: &[Certificate<'_>], findings: &mut Findings) -> ChainOrder {
    let mut keys = pem.blocks.iter().filter(|block| block.label.ends_with("PRIVATE KEY"));
    let Some(first) = keys.next() else {
        return ChainOrder::Correct;
    };
    let position = |block: &Block| Position::at(file.path(), block.line, 1);
    for extra_key in keys {
        let message = format!(
            "the file contains more than one key, and HAProxy uses the one on line {}; remove one of them",
            first.line
        );
        findings.warn(position(extra_key), message);
    }
    match key::from_private_key(first) {
        Ok(key) => return check_pair(&key, position(first), certificates, findings),
        Err(KeyError::Damaged) => {}
        Err(KeyError::Encrypted) => {
            let message = "the key is encrypted, and HAProxy cannot prompt for a passphrase; decrypt it";
            findings.error(position(first), message);
        }
        Err(KeyError::Malformed) => {
            let message = format!(
                "the `{}` block does not contain a valid key of that type; copy it again",
                first.label
            );
            findings.error(position(first), message);
        }
    }
    ChainOrder::Correct
}

fn check_pair(
    key: &PublicKey,
    position: Position,
    certificates: &[Certificate<'_>],
    findings: &mut Findings,
) -> ChainOrder {
    let Some(leaf) = certificates.first() else {
        return ChainOrder::Correct;
    };
    if !key.differs(&leaf.key) {
        return ChainOrder::Correct;
    }
    let name = leaf.name();
    if let Some(other) = certificates.iter().skip(1).find(|other| *key == other.key) {
        let message = format!(
            "the key matches `{}` on line {}, but HAProxy serves the first certificate, `{name}`; move the matching \
             certificate to the top",
            other.name(),
            other.line
        );
        findings.error(position, message);
        return ChainOrder::Wrong;
    }
    let message = format!(
        "the key ({}) does not match the certificate `{name}` ({}); use a matching key and certificate",
        key.kind(),
        leaf.key.kind()
    );
    findings.error(position, message);
    ChainOrder::Correct
}
