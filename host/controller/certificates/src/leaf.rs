//! Leaf certificates: the identities to issue, and validation of what a Secret already holds.
//!
//! A certificate is reissued if its data is truncated, the key does not match, the names are wrong, or no CA signed it.

use std::collections::BTreeSet;

use haptic_agent_api::tls::{AGENT_NAME, CONTROLLER_NAME};
use rcgen::KeyPair;

use crate::{
    CertificateRole, CertificateSettings,
    certificate::{Certificate, Usage},
    secret::{CA, CERTIFICATE, KEY, Secret},
};

/// The subject of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) role: CertificateRole,
    /// DNS names.
    pub(crate) names: Vec<String>,
    pub(crate) usage: Usage,
}

/// A valid leaf certificate whose key and names match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Leaf {
    pub(crate) certificate: Certificate,
    /// The Secret's `ca.crt`, verbatim.
    pub(crate) trusted: Vec<u8>,
}

// === impl Identity ===

impl Identity {
    /// Returns all managed identities, with the names that their peers verify.
    pub(crate) fn all(settings: &CertificateSettings) -> Vec<Self> {
        let named = |role, name: &str, usage| Self {
            role,
            names: vec![name.to_owned()],
            usage,
        };
        let mut all = vec![
            named(CertificateRole::Agent, AGENT_NAME, Usage::Server),
            named(CertificateRole::Controller, CONTROLLER_NAME, Usage::Client),
        ];
        if let Some(webhook) = &settings.names.webhook {
            let host = format!("{}.{}", webhook.service, settings.namespace);
            // The API server verifies the first name.
            let names = vec![format!("{host}.svc"), format!("{host}.svc.cluster.local"), host];
            all.push(Self {
                role: CertificateRole::Webhook,
                names,
                usage: Usage::Server,
            });
        }
        all
    }
}

// === impl Leaf ===

impl Leaf {
    /// # Errors
    /// Returns the reason why the Secret's contents are unusable.
    pub(crate) fn read(secret: &Secret, identity: &Identity) -> Result<Self, &'static str> {
        let entry = |name| secret.entry(name).ok_or("tls.crt, tls.key or ca.crt is missing");
        let certificate = entry(CERTIFICATE)?;
        let key = entry(KEY)?;
        let trusted = entry(CA)?;
        let certificate = Certificate::parse_all(&certificate)
            .into_iter()
            .next()
            .ok_or("tls.crt is invalid")?;
        let key = String::from_utf8(key).ok().and_then(|pem| KeyPair::from_pem(&pem).ok());
        if !certificate.matches_key(&key.ok_or("tls.key is invalid")?) {
            return Err("tls.key does not match tls.crt");
        }
        if certificate.names() != identity.names.iter().cloned().collect::<BTreeSet<_>>() {
            return Err("tls.crt has the wrong DNS names");
        }
        Ok(Self { certificate, trusted })
    }

    /// Returns the CAs in the Secret's trust bundle, from which a lost CA certificate can be recovered.
    pub(crate) fn authorities(secret: &Secret) -> Vec<Certificate> {
        secret.entry(CA).map_or_default(|pem| Certificate::parse_all(&pem))
    }
}
