//! The CA: its current signing key, its trust bundle and the progress of a rotation.

use rcgen::KeyPair;

use crate::{
    certificate::{Certificate, Usage},
    secret::{CA, CA_KEY, PREVIOUS_KEY, PREVIOUS_UNTIL, SIGNS_FROM, Secret},
};

/// A CA with a usable certificate and key.
pub(crate) struct Authority {
    /// Newest first, and never empty. Holds more than one certificate only during a rotation.
    bundle: Vec<Certificate>,
    key: KeyPair,
    /// The key of the second certificate in the bundle, kept while it may still have to sign.
    previous_key: Option<KeyPair>,
    /// When the newest CA starts signing. `None` until it has been added to every trust bundle.
    pub(crate) signs_from: Option<u64>,
    /// When the previous CAs stop being trusted.
    pub(crate) previous_until: Option<u64>,
}

/// A CA that cannot sign.
pub(crate) struct BrokenAuthority {
    pub(crate) reason: &'static str,
    /// Its certificates that can still be trusted.
    pub(crate) remaining: Vec<Certificate>,
}

// === impl Authority ===

impl Authority {
    pub(crate) fn read(secret: &Secret) -> Result<Self, BrokenAuthority> {
        let bundle = secret.entry(CA).map_or_default(|pem| Certificate::parse_all(&pem));
        let key = |name| {
            let pem = String::from_utf8(secret.entry(name)?).ok()?;
            KeyPair::from_pem(&pem).ok()
        };
        let Some(newest) = bundle.first() else {
            return Err(BrokenAuthority {
                reason: "ca.crt is missing or invalid",
                remaining: bundle,
            });
        };
        let Some(own) = key(CA_KEY) else {
            return Err(BrokenAuthority {
                reason: "ca.key is missing or invalid",
                remaining: bundle,
            });
        };
        if !newest.matches_key(&own) {
            return Err(BrokenAuthority {
                reason: "ca.key does not match ca.crt",
                remaining: bundle,
            });
        }
        let previous = key(PREVIOUS_KEY).filter(|key| bundle.get(1).is_some_and(|second| second.matches_key(key)));
        Ok(Self {
            bundle,
            key: own,
            previous_key: previous,
            signs_from: secret.timestamp(SIGNS_FROM),
            previous_until: secret.timestamp(PREVIOUS_UNTIL),
        })
    }

    pub(crate) fn newest(&self) -> &Certificate {
        &self.bundle[0]
    }

    /// Returns the previous CA certificates.
    pub(crate) fn previous_certificates(&self) -> &[Certificate] {
        &self.bundle[1..]
    }

    pub(crate) fn key(&self) -> &KeyPair {
        &self.key
    }

    pub(crate) fn has_previous_key(&self) -> bool {
        self.previous_key.is_some()
    }

    /// Returns the trust bundle in PEM.
    pub(crate) fn trust_bundle(&self) -> String {
        bundle(&self.bundle)
    }

    /// Returns whether only the newest CA signs.
    pub(crate) fn is_settled(&self, now: u64) -> bool {
        self.previous_certificates().is_empty() || self.signs_from.is_some_and(|from| from <= now)
    }

    /// Returns the CA that signs at `now`. The previous CA is used only if it stays valid for `min_validity` seconds.
    pub(crate) fn signer(&self, now: u64, min_validity: u64) -> (&Certificate, &KeyPair) {
        match (&self.previous_key, self.bundle.get(1)) {
            (Some(key), Some(previous)) if !self.is_settled(now) && previous.not_after > now + min_validity => {
                (previous, key)
            }
            _ => (self.newest(), &self.key),
        }
    }

    /// Returns whether a CA that all peers already trust can sign at `now`.
    pub(crate) fn can_sign_for_all(&self, now: u64) -> bool {
        self.is_settled(now) || self.previous_key.is_some()
    }

    pub(crate) fn has_signed(&self, certificate: &Certificate, usage: Usage) -> bool {
        self.bundle
            .iter()
            .any(|authority| certificate.is_signed_by(authority, usage))
    }
}

/// Encodes certificates as the contents of `ca.crt`.
pub(crate) fn bundle(certificates: &[Certificate]) -> String {
    certificates.iter().map(Certificate::pem).collect()
}
