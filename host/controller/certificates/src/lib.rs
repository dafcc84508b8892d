//! Issues and rotates the mTLS certificates of controllers and agents and the webhook's serving certificate, using a
//! built-in CA.
//!
//! [`CertificateIssuer`] fills and renews Secrets for the lifetime of the process, regardless of leadership. It creates
//! a missing Secret with the configuration as its owner, if that owner is known and RBAC allows it. It does not
//! distribute files or touch contents that it did not write. Every replica runs it. Writes of contents are conditional
//! on the resource version, so the replica that loses a race reads the Secrets again.
//!
//! ```text
//! watches ─▶ pass: read all ─▶ Policy::decide (pure; clock and keys are arguments) ─▶ one write ─▶ read all …
//! ```
//!
//! During CA rotation, the new CA is trusted everywhere before it signs anything, and the previous CA stays trusted
//! until every certificate it signed has expired. The rotation state is stored in the CA Secret, so any replica can
//! continue it. A revocation skips these steps, and replaces the CA and all certificates at once.

mod ca;
mod certificate;
mod delivery;
mod issue;
mod issuer;
mod leaf;
mod metrics;
mod plan;
mod revocation;
mod secret;

use std::{sync::Arc, time::Duration};

pub use delivery::{ISSUED_ANNOTATION, remaining_delivery_time};
pub use issue::Keys;
pub use issuer::CertificateIssuer;
pub use metrics::CertificateMetrics;
use thiserror::Error;

/// The managed Secrets and the lifetimes of their certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateSettings {
    /// The namespace of all Secrets, which is the controller's.
    pub namespace: Arc<str>,
    pub names: CertificateNames,
    pub lifetimes: Lifetimes,
}

/// Names of the objects that the issuer writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateNames {
    /// Holds `ca.crt` and `ca.key`. The command line defaults to `haptic-authority`.
    pub authority_secret: String,
    /// Holds `tls.crt`, `tls.key` and `ca.crt`, like the Secrets below. Defaults to `haptic-agent`.
    pub agent_secret: String,
    /// The Secret that `credentialsSecretRef` names. Defaults to `haptic-controller`.
    pub controller_secret: String,
    /// `None` if the webhook is disabled.
    pub webhook: Option<WebhookCertificate>,
}

/// The webhook's serving certificate, which the API server verifies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebhookCertificate {
    /// Defaults to `haptic-webhook`.
    pub secret: String,
    /// The Service that the API server calls. It determines the certificate's DNS names.
    pub service: String,
    /// The ValidatingWebhookConfiguration whose `caBundle` is kept up to date. `None` if it is managed externally.
    pub configuration: Option<String>,
}

/// Certificate lifetimes, from which all renewal and rotation times are derived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lifetimes {
    certificate: u64,
    authority: u64,
}

#[derive(Debug, Error, PartialEq, Eq)]
pub enum CertificateSettingsError {
    #[error("the certificate lifetime must be at least {MIN_LIFETIME} s to leave time for renewal; increase it")]
    TooShort,
    #[error("the CA lifetime must be at least three times the certificate lifetime; change one of the two")]
    AuthorityTooShort,
    #[error("the CA lifetime must not exceed 100 years (876000h)")]
    AuthorityTooLong,
    #[error("the Secret `{0}` is configured for two certificates; use a separate Secret for each")]
    SameSecret(String),
}

/// The role of a managed certificate. Also used as a metric label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum CertificateRole {
    Authority,
    Agent,
    Controller,
    Webhook,
}

const MIN_LIFETIME: u64 = 10;
const MAX_LIFETIME: u64 = 100 * 365 * 24 * 60 * 60;
/// Tolerated clock skew, in seconds, between the issuing replica and a peer whose clock is behind.
const BACKDATE: u64 = 5 * 60;
/// Time allowed for a written Secret to reach every pod, in seconds. The kubelet syncs about once a minute, from a
/// cache that can be a minute old, and this is several times the sum.
const PROPAGATION_DELAY: u64 = 10 * 60;
/// Caps [`BACKDATE`] and [`PROPAGATION_DELAY`] at this fraction of the certificate lifetime. Lifetimes under two hours
/// are meant for tests, whose kubelets sync quickly.
const LIFETIME_DIVISOR: u64 = 12;

// === impl CertificateNames ===

impl CertificateNames {
    /// # Errors
    /// Returns an error if one Secret is configured for two certificates.
    pub fn check(&self) -> Result<(), CertificateSettingsError> {
        let mut names: Vec<_> = self.secrets().collect();
        names.sort_unstable();
        match names.array_windows().find(|[a, b]| a == b) {
            Some([name, _]) => Err(CertificateSettingsError::SameSecret((*name).to_owned())),
            None => Ok(()),
        }
    }

    /// Returns the names of all managed Secrets, including the CA's.
    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        self.roles().map(|role| self.secret(role))
    }

    fn secret(&self, role: CertificateRole) -> &str {
        match role {
            CertificateRole::Authority => &self.authority_secret,
            CertificateRole::Agent => &self.agent_secret,
            CertificateRole::Controller => &self.controller_secret,
            CertificateRole::Webhook => self.webhook.as_ref().map_or("", |webhook| &webhook.secret),
        }
    }

    pub fn configuration(&self) -> Option<&str> {
        self.webhook.as_ref()?.configuration.as_deref()
    }

    fn roles(&self) -> impl Iterator<Item = CertificateRole> + use<> {
        let always = [
            CertificateRole::Authority,
            CertificateRole::Agent,
            CertificateRole::Controller,
        ]
        .into_iter();
        always.chain(self.webhook.as_ref().map(|_| CertificateRole::Webhook))
    }
}

// === impl Lifetimes ===

impl Lifetimes {
    /// # Errors
    /// Returns an error if the lifetimes leave no time to rotate the CA or to propagate it.
    pub fn new(certificate: Duration, authority: Duration) -> Result<Self, CertificateSettingsError> {
        let certificate = certificate.as_secs();
        let authority = authority.as_secs();
        if certificate < MIN_LIFETIME {
            return Err(CertificateSettingsError::TooShort);
        }
        if authority > MAX_LIFETIME {
            return Err(CertificateSettingsError::AuthorityTooLong);
        }
        if authority / 3 < certificate {
            return Err(CertificateSettingsError::AuthorityTooShort);
        }
        Ok(Self { certificate, authority })
    }

    /// Returns how long a new CA propagates before it starts signing, in seconds.
    fn propagation_delay(self) -> u64 {
        PROPAGATION_DELAY.min(self.certificate / LIFETIME_DIVISOR).max(1)
    }
}

// === impl CertificateRole ===

impl CertificateRole {
    fn name(self) -> &'static str {
        match self {
            Self::Authority => "authority",
            Self::Agent => "agent",
            Self::Controller => "controller",
            Self::Webhook => "webhook",
        }
    }
}

#[cfg(test)]
mod tests;
