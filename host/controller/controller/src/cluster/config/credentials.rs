//! The controller's mTLS credentials for agents, read from a Secret with `tls.crt`, `tls.key` and `ca.crt`.
//!
//! Rotation needs no restart: a valid new Secret is swapped in and existing connections stay open. An invalid Secret
//! only produces findings. This module does no I/O; the Secret's watcher supplies the updates.

use std::sync::Arc;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use haptic_agent_api::tls::{ClientIdentity, Credentials, CredentialsError, CredentialsPart, NotAfter};
use haptic_model::{Digest, Finding, FindingCode, ObjectRef};
use haptic_pipeline::clock::WallClock;
use haptic_store::RawObject;
use serde_json::Value;

/// How long before expiry to warn about a certificate, in seconds.
const WARN_BEFORE: u64 = 24 * 60 * 60;

const CERTIFICATE: &str = "tls.crt";
const KEY: &str = "tls.key";
const CA: &str = "ca.crt";

/// The client identity for requests to agents, kept in sync with one Secret.
#[derive(Debug)]
pub struct AgentCredentials {
    secret: ObjectRef,
    clock: WallClock,
    identity: Option<Arc<ClientIdentity>>,
    /// Digest of the credentials in use, so that a metadata change does not cause reconnects.
    digest_in_use: Option<Digest>,
    /// Why the newest Secret was rejected.
    rejection: Option<Finding>,
    logged_expiry: ExpiryState,
}

/// The effect of an update on the credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CredentialsChange {
    Unchanged,
    /// The first valid credentials. Connections are possible from now on.
    First,
    /// Rotated credentials, which new connections present.
    Renewed,
    /// The Secret is unusable, and the previous credentials stay in use. See [`AgentCredentials::findings`].
    Rejected,
}

/// The expiry state of a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum ExpiryState {
    #[default]
    Valid,
    ExpiresSoon,
    Expired,
}

// === impl AgentCredentials ===

impl AgentCredentials {
    /// Creates an instance that has no credentials until the first [`Self::update`].
    pub fn new(namespace: &str, name: &str, clock: WallClock) -> Self {
        let secret = ObjectRef::new("Secret", namespace, name);
        Self {
            secret,
            clock,
            identity: None,
            digest_in_use: None,
            rejection: None,
            logged_expiry: ExpiryState::Valid,
        }
    }

    /// Returns whether these credentials come from the given Secret.
    pub fn is_from_secret(&self, namespace: &str, name: &str) -> bool {
        (&*self.secret.namespace, &*self.secret.name) == (namespace, name)
    }

    /// Applies the newest state of the Secret, or `None` if it does not exist. Updates must arrive in order.
    pub fn update(&mut self, secret: Option<&Arc<RawObject>>) -> CredentialsChange {
        let read = secret
            .ok_or_else(|| Box::new(self.missing()))
            .and_then(|secret| self.read(secret));
        let (digest, credentials) = match read {
            Ok(Some(read)) => read,
            Ok(None) => {
                self.rejection = None;
                return CredentialsChange::Unchanged;
            }
            Err(finding) => return self.reject(*finding),
        };
        let change = match &self.identity {
            Some(identity) => identity.swap(&credentials).map(|()| CredentialsChange::Renewed),
            None => ClientIdentity::new(&credentials).map(|identity| {
                self.identity = Some(Arc::new(identity));
                CredentialsChange::First
            }),
        };
        match change {
            Ok(change) => {
                self.digest_in_use = Some(digest);
                self.rejection = None;
                self.logged_expiry = ExpiryState::Valid;
                tracing::info!(
                    target: "haptic::credentials", namespace = %self.secret.namespace, name = %self.secret.name,
                    not_after = %credentials.not_after(), renewed = change == CredentialsChange::Renewed,
                    "loaded the client credentials for agents"
                );
                self.check_expiry();
                change
            }
            Err(error) => {
                let finding = self.unusable(&error);
                self.reject(finding)
            }
        }
    }

    /// Returns the client identity, which stays the same object across rotations. `None` until the first valid Secret.
    pub fn identity(&self) -> Option<Arc<ClientIdentity>> {
        self.identity.clone()
    }

    /// Returns when the certificate in use expires.
    pub fn not_after(&self) -> Option<NotAfter> {
        self.identity.as_ref().map(|identity| identity.not_after())
    }

    /// Returns the current findings about the newest Secret and the expiry of the certificate in use.
    pub fn findings(&self) -> Vec<Finding> {
        self.rejection.iter().cloned().chain(self.expiry()).collect()
    }

    /// Logs once when the certificate in use expires within a day, and once when it has expired. Call it periodically.
    pub fn check_expiry(&mut self) {
        let expiry_state = self.expiry_state();
        if expiry_state > self.logged_expiry
            && let Some(finding) = self.expiry()
        {
            match expiry_state {
                ExpiryState::Expired => {
                    tracing::error!(target: "haptic::credentials", code = %finding.code, "{finding}");
                }
                _ => tracing::warn!(target: "haptic::credentials", code = %finding.code, "{finding}"),
            }
        }
        self.logged_expiry = expiry_state;
    }

    /// Parses the Secret. Returns `None` if it holds the credentials already in use.
    fn read(&self, secret: &RawObject) -> Result<Option<(Digest, Credentials)>, Box<Finding>> {
        let value = secret.value();
        let [certificate, key, ca] = [CERTIFICATE, KEY, CA].map(|entry| self.entry(&value, entry));
        let certificate = certificate?;
        let key = key?;
        let ca = ca?;
        let digests = [&certificate, &key, &ca].map(|part| Digest::compute(part).to_string());
        let digest = Digest::compute(digests.concat().as_bytes());
        if self.digest_in_use == Some(digest) {
            return Ok(None);
        }
        let credentials =
            Credentials::from_pem(&certificate, &key, &ca).map_err(|error| Box::new(self.unusable(&error)))?;
        Ok(Some((digest, credentials)))
    }

    fn entry(&self, secret: &Value, entry: &str) -> Result<Vec<u8>, Box<Finding>> {
        let encoded = secret["data"][entry]
            .as_str()
            .filter(|text| !text.is_empty())
            .ok_or_else(|| {
                let content = match entry {
                    CERTIFICATE => "the controller's client certificate in PEM",
                    KEY => "the client certificate's key in PEM",
                    _ => "the agents' CA certificate in PEM",
                };
                let message = format!("`{entry}` is missing; the controller needs it to connect to agents");
                Box::new(self.finding(message).hint(format!("put {content} into `{entry}`")))
            })?;
        STANDARD.decode(encoded).map_err(|_| {
            let finding = self.finding(format!("`{entry}` is not valid base64"));
            Box::new(finding.hint("encode it, or use stringData to let the API server encode it"))
        })
    }

    fn reject(&mut self, finding: Finding) -> CredentialsChange {
        if self.rejection.as_ref() != Some(&finding) {
            let consequence = if self.identity.is_some() {
                "the previous credentials stay in use"
            } else {
                "cannot connect to any agent"
            };
            tracing::error!(target: "haptic::credentials", code = %finding.code, "{finding}; {consequence}");
        }
        self.rejection = Some(finding);
        CredentialsChange::Rejected
    }

    fn missing(&self) -> Finding {
        let message = "not found or not readable; the controller needs it to connect to agents";
        Finding {
            code: FindingCode::UnresolvedReference,
            ..self.finding(message)
        }
        .hint(
            "create it, correct spec.credentialsSecretRef, or apply the output of `haptic rbac` for this \
             configuration",
        )
    }

    fn unusable(&self, error: &CredentialsError) -> Finding {
        let entry = match error.part() {
            CredentialsPart::Certificate => CERTIFICATE,
            CredentialsPart::Key => KEY,
            CredentialsPart::Ca => CA,
        };
        let source = std::error::Error::source(error).map_or_default(|source| format!(": {source}"));
        self.finding(format!("`{entry}` is unusable: {error}{source}"))
            .hint(format!("replace `{entry}` in the Secret; it is reloaded immediately"))
    }

    fn expiry(&self) -> Option<Finding> {
        let end = self.not_after()?;
        let hint = format!("renew `{CERTIFICATE}` and `{KEY}` in the Secret; no restart is needed");
        let expiry_state = self.expiry_state();
        let finding = match expiry_state {
            ExpiryState::Valid => return None,
            ExpiryState::ExpiresSoon => {
                let message = format!("`{CERTIFICATE}` expires at {end}; after that, agents reject all deployments");
                Finding::warning(FindingCode::InvalidValue, message)
            }
            ExpiryState::Expired => {
                let message = format!("`{CERTIFICATE}` expired at {end}, so agents reject all deployments");
                Finding::error(FindingCode::InvalidValue, message)
            }
        };
        Some(finding.about(Some(self.secret.clone())).hint(hint))
    }

    fn expiry_state(&self) -> ExpiryState {
        let Some(end) = self.not_after() else {
            return ExpiryState::Valid;
        };
        let now = self.clock.now().0;
        if now > end.as_secs() {
            ExpiryState::Expired
        } else if now + WARN_BEFORE > end.as_secs() {
            ExpiryState::ExpiresSoon
        } else {
            ExpiryState::Valid
        }
    }

    fn finding(&self, message: impl Into<String>) -> Finding {
        Finding::error(FindingCode::InvalidValue, message).about(Some(self.secret.clone()))
    }
}

#[cfg(test)]
mod tests;
