//! Validates CA bundles (`ca-file`, `ca-verify-file`).

use std::collections::HashSet;

use common::Findings;
use haptic_plugin_sdk::{AuxiliaryFile, Position};

use crate::{
    Config,
    certificate::{Certificate, ExpirySeverity},
    pem::Pem,
    server,
};

/// Returns whether a file looks like a CA bundle: it has no key, and starts with a trust anchor or a revocation list.
pub(crate) fn is_likely(request: &AuxiliaryFile, pem: &Pem) -> bool {
    let key_path = format!("{}.key", request.file.path());
    if pem.blocks.iter().any(|block| block.label.ends_with("PRIVATE KEY"))
        || request.data_files.iter().any(|file| file.path() == key_path)
    {
        return false;
    }
    pem.blocks.first().is_some_and(|block| {
        let certificate = Certificate::read(&request.file, block, &mut Findings::default());
        block.label == "X509 CRL" || certificate.is_some_and(|first| first.x509.is_ca() || first.is_self_issued())
    })
}

/// Validates a CA bundle.
pub(crate) fn check(config: &Config, request: &AuxiliaryFile, pem: &Pem, findings: &mut Findings) {
    let file = &request.file;
    let now = i64::try_from(request.now).unwrap_or(i64::MAX);
    let mut seen = HashSet::new();
    let mut any = false;
    for block in &pem.blocks {
        if block.label.ends_with("PRIVATE KEY") {
            let message = "the CA bundle contains a private key; remove it";
            findings.warn(Position::at(file.path(), block.line, 1), message);
            continue;
        }
        if !server::is_certificate(&block.label) {
            if block.label != "X509 CRL" {
                let message = format!("HAProxy ignores the `{}` block; remove it", block.label);
                findings.warn(Position::at(file.path(), block.line, 1), message);
            }
            any |= block.label == "X509 CRL";
            continue;
        }
        any = true;
        let Some(certificate) = Certificate::read(file, block, findings) else {
            continue;
        };
        if !seen.insert(certificate.digest) {
            continue;
        }
        certificate.check_dates(now, config.warn_days, ExpirySeverity::Warning, findings);
        certificate.check_strength(findings);
        // A self-signed server certificate is its own trust anchor.
        if !certificate.may_issue() && !certificate.is_self_issued() {
            let message = format!(
                "`{}` is not a CA certificate (CA:FALSE); check whether it is a server certificate",
                certificate.name()
            );
            findings.warn(certificate.position(), message);
        }
    }
    if !any && !pem.damaged {
        findings.error(
            file.whole(),
            "the file contains no certificate; add at least one CA certificate",
        );
    }
}
