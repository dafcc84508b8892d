//! Chain validation: the server certificate comes first, and each certificate is followed by its issuer.

use common::Findings;
use haptic_plugin_sdk::Position;

use crate::{
    Config,
    certificate::Certificate,
    signature::{self, SignatureVerdict},
};

/// The maximum chain length. Further certificates are not checked, because verifying signatures is slow.
const MAX_CHAIN_LENGTH: usize = 10;

/// Checks that `certificates` form a chain. The caller must have removed duplicates.
pub(crate) fn check(config: &Config, certificates: &[Certificate<'_>], findings: &mut Findings) {
    let mut report = |position: Position, message: String| {
        if config.require_chain {
            findings.error(position, message);
        } else {
            findings.warn(position, message);
        }
    };
    let [leaf, rest @ ..] = certificates else { return };
    if rest.is_empty() && !leaf.is_self_issued() {
        let issuer = leaf.x509.issuer().to_string();
        let message = format!(
            "the issuer of `{}` is not in the file, so clients that do not have it will reject the connection; \
             append the certificate of `{issuer}`",
            leaf.name()
        );
        report(leaf.position(), message);
    }
    if certificates.len() > MAX_CHAIN_LENGTH {
        let message = format!(
            "the file has {} certificates, but a chain may have at most {MAX_CHAIN_LENGTH}; remove the extra ones",
            certificates.len()
        );
        report(certificates[MAX_CHAIN_LENGTH].position(), message);
    }
    for (index, pair) in certificates.windows(2).take(MAX_CHAIN_LENGTH).enumerate() {
        let [current, next] = pair else { continue };
        let name = current.name();
        let next_name = next.name();
        if current.issuer_matches(next) {
            if signature::check(current, &next.key) == SignatureVerdict::No {
                let message = format!(
                    "`{next_name}` matches the issuer name of `{name}` but did not sign it; append the issuer \
                     certificate with the correct key"
                );
                report(next.position(), message);
            }
            if !next.may_issue() {
                let message = format!("`{next_name}` is used as an issuer but is not a CA certificate (CA:FALSE)");
                report(next.position(), message);
            }
            continue;
        }
        let later = certificates[index + 2..]
            .iter()
            .take(MAX_CHAIN_LENGTH)
            .find(|later| current.issuer_matches(later));
        let message = match later {
            Some(issuer) => format!(
                "the chain is in the wrong order: `{name}` must be followed by its issuer `{}`, which is on line {}",
                issuer.name(),
                issuer.line
            ),
            None if current.is_self_issued() => {
                format!("`{name}` is the root of the chain, so no certificate may follow it; remove `{next_name}`")
            }
            None => format!(
                "`{name}` was not issued by `{next_name}` or any other certificate in the file; append `{}` instead",
                current.x509.issuer()
            ),
        };
        report(next.position(), message);
        // Any further findings would only be consequences of this one.
        return;
    }
}
