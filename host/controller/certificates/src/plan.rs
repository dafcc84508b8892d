//! Plans the next write from the observed objects.
//!
//! This module does no I/O. The time, the key source and the replica's jitter are arguments, so that tests can simulate
//! years.
//!
//! Only one write is planned at a time. Everything is read again afterwards, because another replica may have written
//! in between.
//!
//! The CA rotates in four steps:
//!
//! 1. The new CA is prepended to every `ca.crt` and to `caBundle`. The old CA still signs.
//! 2. Once all bundles contain it, the issuer waits 10 minutes, or one twelfth of a certificate lifetime under two
//!    hours.
//! 3. The new CA signs new certificates for all Secrets, and the old CA key is deleted.
//! 4. One certificate lifetime later, the old CA is removed from the bundles.
//!
//! The annotations `haptic.rs/authority-signs-from` and `haptic.rs/previous-authority-until` on the CA's Secret record
//! the progress.

use std::collections::BTreeMap;

use haptic_model::{Finding, FindingCode, ObjectRef};
use k8s_openapi::{
    ByteString,
    api::{
        admissionregistration::v1::{ValidatingWebhookConfiguration, WebhookClientConfig},
        core::v1 as core,
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use serde::Serialize;

use crate::{
    CertificateNames, CertificateRole, CertificateSettings,
    ca::{Authority, BrokenAuthority, bundle},
    certificate::Certificate,
    issue::{IssueError, Keys},
    leaf::{Identity, Leaf},
    revocation,
    secret::{CA, CA_KEY, CERTIFICATE, Entries, KEY, PREVIOUS_KEY, PREVIOUS_UNTIL, SIGNS_FROM, Secret, Timestamps},
};

/// The result of reading a Secret.
pub(crate) enum ObservedSecret {
    Missing,
    /// The API server rejected the read. The finding explains how to fix it.
    Unreadable(Box<Finding>),
    Found(Secret),
}

/// A snapshot of all managed objects, read in the order of [`Observation::read_order`].
pub(crate) struct Observation {
    pub(crate) secrets: BTreeMap<CertificateRole, ObservedSecret>,
    /// The ValidatingWebhookConfiguration, if its `caBundle` is managed.
    pub(crate) configuration: Option<ObservedWebhookConfig>,
}

pub(crate) enum ObservedWebhookConfig {
    Missing,
    Unreadable(Box<Finding>),
    Found(Box<ValidatingWebhookConfiguration>),
}

/// The inputs of this replica's decisions.
pub(crate) struct Policy<'a> {
    pub(crate) settings: &'a CertificateSettings,
    pub(crate) keys: &'a Keys,
    /// Jitter from 0 to 1, which keeps replicas from writing at the same moment.
    pub(crate) jitter_fraction: f64,
}

/// The outcome of evaluating an [`Observation`].
#[derive(Default)]
pub(crate) struct Decision {
    /// `None` if nothing is due before [`Self::until`].
    pub(crate) step: Option<Step>,
    /// When the next step may be due, in Unix seconds.
    pub(crate) until: Option<u64>,
    pub(crate) findings: Vec<Finding>,
    /// Expiry times of the existing certificates.
    pub(crate) expiries: BTreeMap<CertificateRole, u64>,
    /// The step replaces a certificate that peers do not accept, so pods are waiting for it.
    pub(crate) is_urgent: bool,
    /// An object was unreadable, so it is unknown whether every peer trusts a new CA.
    incomplete: bool,
}

pub(crate) enum Step {
    /// Replaces the Secret, conditional on the resource version that was read.
    Write {
        role: CertificateRole,
        object: Box<core::Secret>,
        summary: WriteSummary,
    },
    /// Patches the `caBundle` of the webhooks, conditional on the resource version that was read.
    Trust { patch: Box<CaBundlePatch> },
}

/// A strategic merge patch for a ValidatingWebhookConfiguration. The `k8s-openapi` type of a webhook always serializes
/// its required fields, which would overwrite them.
#[derive(Serialize)]
pub(crate) struct CaBundlePatch {
    metadata: ObjectMeta,
    webhooks: Vec<WebhookPatch>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct WebhookPatch {
    name: String,
    client_config: WebhookClientConfig,
}

/// A description of a write, for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WriteSummary {
    pub(crate) kind: WriteKind,
    pub(crate) reason: &'static str,
    pub(crate) not_after: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteKind {
    Issued,
    /// Only the trust bundle or the rotation state changed.
    Updated,
}

/// A managed Secret with valid contents.
struct ManagedLeaf<'a> {
    identity: Identity,
    secret: &'a Secret,
    leaf: Leaf,
}

// === impl Observation ===

impl Observation {
    /// Returns the order in which the Secrets must be read, after the webhook configuration.
    ///
    /// The CA comes last. A replica that combined a revoked CA with objects from after the revocation would write that
    /// CA back into them, and no resource version would prevent it.
    pub(crate) fn read_order(names: &CertificateNames) -> impl Iterator<Item = CertificateRole> + use<> {
        let leaves = names.roles().filter(|role| *role != CertificateRole::Authority);
        leaves.chain([CertificateRole::Authority])
    }
}

// === impl Decision ===

impl Decision {
    fn not_before(&mut self, at: u64) {
        self.until = Some(self.until.map_or(at, |until| until.min(at)));
    }
}

// === impl Policy ===

impl Policy<'_> {
    pub(crate) fn decide(&self, seen: &Observation, now: u64) -> Result<Decision, IssueError> {
        let mut decision = Decision::default();
        let Some(authority) = self.authority(seen, now, &mut decision)? else {
            return Ok(decision);
        };
        let mut managed = Vec::new();
        for identity in Identity::all(self.settings) {
            let Some(secret) = self.managed_secret(seen, identity.role, &mut decision) else {
                continue;
            };
            match self.leaf(secret, &identity, &authority, now, &mut decision)? {
                Some(leaf) => managed.push(ManagedLeaf { identity, secret, leaf }),
                None => return Ok(decision),
            }
        }
        // Update the Secrets before the webhook configuration. The current serving certificate stays trusted through
        // the existing `caBundle`.
        let trusted = authority.trust_bundle();
        if let Some(stale) = managed
            .iter()
            .find(|managed| managed.leaf.trusted != trusted.as_bytes())
        {
            let summary = WriteSummary {
                kind: WriteKind::Updated,
                reason: "the CA bundle changed",
                not_after: stale.leaf.certificate.not_after,
            };
            return Ok(write(
                stale.identity.role,
                stale.secret,
                &[(CA, Some(&trusted))],
                &[],
                summary,
                decision,
            ));
        }
        let webhook = managed
            .iter()
            .any(|managed| managed.identity.role == CertificateRole::Webhook);
        self.configuration(seen, webhook, &trusted, &mut decision);
        if decision.step.is_some() {
            return Ok(decision);
        }
        if let Some(ObservedSecret::Found(secret)) = seen.secrets.get(&CertificateRole::Authority) {
            return Ok(self.rotate(secret, &authority, &managed, now, decision));
        }
        Ok(decision)
    }

    /// Returns the CA, or `None` if it is unusable or must be written first.
    fn authority(
        &self,
        seen: &Observation,
        now: u64,
        decision: &mut Decision,
    ) -> Result<Option<Authority>, IssueError> {
        let Some(secret) = self.managed_secret(seen, CertificateRole::Authority, decision) else {
            return Ok(None);
        };
        let read = if secret.is_blank() {
            Err(BrokenAuthority {
                reason: "the Secret was empty",
                remaining: Vec::new(),
            })
        } else {
            Authority::read(secret)
        };
        let (reason, before, previous_key) = match &read {
            _ if revocation::is_requested(secret) => ("all earlier CAs are revoked", Vec::new(), None),
            Err(broken) => {
                // Keep trusting a lost CA if another Secret's trust bundle still has it.
                let known = seen
                    .secrets
                    .iter()
                    .filter(|(role, _)| **role != CertificateRole::Authority);
                let known = known.filter_map(|(role, seen)| match seen {
                    ObservedSecret::Found(secret) if secret.is_managed_as(*role) => Some(Leaf::authorities(secret)),
                    _ => None,
                });
                let mut before = broken.remaining.clone();
                before.extend(known.flatten());
                (broken.reason, before, None)
            }
            Ok(authority) if revocation::has_obsolete_record(secret) => {
                let summary = WriteSummary {
                    kind: WriteKind::Updated,
                    reason: "the request for a revocation was removed",
                    not_after: authority.newest().not_after,
                };
                decision.step = Some(write_authority(secret, &[], &[], summary));
                return Ok(None);
            }
            Ok(authority) => {
                decision
                    .expiries
                    .insert(CertificateRole::Authority, authority.newest().not_after);
                let due = authority.newest().renewal_time(self.jitter_fraction);
                if now < due || !authority.previous_certificates().is_empty() && now < authority.newest().not_after {
                    decision.not_before(due.max(now + 1));
                    return Ok(read.ok());
                }
                (
                    "two thirds of the lifetime have passed",
                    vec![authority.newest().clone()],
                    Some(authority.key()),
                )
            }
        };
        let issued = self.keys.authority(now, self.settings.lifetimes.authority)?;
        let mut all = vec![issued.certificate.clone()];
        for certificate in before {
            if certificate.not_after > now && !all.contains(&certificate) && all.len() < MAX_AUTHORITIES {
                all.push(certificate);
            }
        }
        let previous_key = previous_key
            .filter(|_| all.len() > 1)
            .map(rcgen::KeyPair::serialize_pem);
        let trusted = bundle(&all);
        let key = issued.key.serialize_pem();
        let entries = [
            (CA, Some(trusted.as_str())),
            (CA_KEY, Some(&key)),
            (PREVIOUS_KEY, previous_key.as_deref()),
        ];
        let summary = WriteSummary {
            kind: WriteKind::Issued,
            reason,
            not_after: issued.certificate.not_after,
        };
        let timestamps = [(SIGNS_FROM, None), (PREVIOUS_UNTIL, None)];
        decision.step = Some(write_authority(secret, &entries, &timestamps, summary));
        Ok(None)
    }

    /// Returns the Secret's certificate if it can stay for now. Otherwise plans to issue a new one.
    fn leaf(
        &self,
        secret: &Secret,
        identity: &Identity,
        authority: &Authority,
        now: u64,
        decision: &mut Decision,
    ) -> Result<Option<Leaf>, IssueError> {
        let read = if secret.is_blank() {
            Err("the Secret was empty")
        } else {
            Leaf::read(secret, identity)
        };
        let reason = match read {
            Err(reason) => {
                decision.is_urgent = true;
                reason
            }
            Ok(leaf) => {
                let certificate = &leaf.certificate;
                let usage = identity.usage;
                decision.expiries.insert(identity.role, certificate.not_after);
                let due = certificate.renewal_time(self.jitter_fraction);
                if !authority.has_signed(certificate, usage) {
                    decision.is_urgent = true;
                    "not signed by a trusted CA"
                } else if self.is_settled(authority, now) && !certificate.is_signed_by(authority.newest(), usage) {
                    "reissued under the new CA"
                } else if now < due {
                    decision.not_before(due);
                    return Ok(Some(leaf));
                } else if !authority.can_sign_for_all(now) && certificate.not_after > now + 2 * self.propagation_delay()
                {
                    // The key of the CA that peers trust is lost, and the new CA starts signing shortly.
                    return Ok(Some(leaf));
                } else {
                    "two thirds of the lifetime have passed"
                }
            }
        };
        let (signer, key) = authority.signer(now, self.propagation_delay());
        let issued = self
            .keys
            .leaf(identity, (signer, key), now, self.settings.lifetimes.certificate)?;
        let certificate = issued.certificate.pem();
        let key = issued.key.serialize_pem();
        let trusted = authority.trust_bundle();
        let entries = [
            (CERTIFICATE, Some(certificate.as_str())),
            (KEY, Some(&key)),
            (CA, Some(&trusted)),
        ];
        let summary = WriteSummary {
            kind: WriteKind::Issued,
            reason,
            not_after: issued.certificate.not_after,
        };
        let taken = std::mem::take(decision);
        *decision = write(identity.role, secret, &entries, &[], summary, taken);
        Ok(None)
    }

    /// Plans an update of the `caBundle` with which the API server verifies the webhook.
    fn configuration(&self, seen: &Observation, webhook: bool, trusted: &str, decision: &mut Decision) {
        // Leave the `caBundle` alone unless haptic issued the webhook's certificate.
        let Some(configuration) = seen.configuration.as_ref().filter(|_| webhook) else {
            return;
        };
        let object = match configuration {
            ObservedWebhookConfig::Missing => {
                let name = self.settings.names.configuration().unwrap_or_default();
                let message = format!("cannot set the caBundle: ValidatingWebhookConfiguration `{name}` not found");
                let hint = "create it or correct --webhook-configuration; the controller keeps retrying";
                decision
                    .findings
                    .push(self.finding(CertificateRole::Webhook, message, hint));
                return;
            }
            ObservedWebhookConfig::Unreadable(finding) => {
                decision.findings.push((**finding).clone());
                decision.incomplete = true;
                return;
            }
            ObservedWebhookConfig::Found(object) => object,
        };
        let wanted = WebhookClientConfig {
            ca_bundle: Some(ByteString(trusted.into())),
            ..Default::default()
        };
        let stale = object
            .webhooks
            .iter()
            .flatten()
            .filter(|hook| hook.client_config.ca_bundle != wanted.ca_bundle);
        let webhooks: Vec<_> = stale
            .map(|hook| WebhookPatch {
                name: hook.name.clone(),
                client_config: wanted.clone(),
            })
            .collect();
        if !webhooks.is_empty() {
            let resource_version = object.metadata.resource_version.clone();
            let metadata = ObjectMeta {
                resource_version,
                ..ObjectMeta::default()
            };
            decision.step = Some(Step::Trust {
                patch: Box::new(CaBundlePatch { metadata, webhooks }),
            });
        }
    }

    /// Plans the next step of a CA rotation. All Secrets are up to date at this point.
    fn rotate(
        &self,
        secret: &Secret,
        authority: &Authority,
        managed: &[ManagedLeaf<'_>],
        now: u64,
        mut decision: Decision,
    ) -> Decision {
        let Some(last) = authority
            .previous_certificates()
            .iter()
            .map(|other| other.not_after)
            .max()
        else {
            return decision;
        };
        let propagation_delay = self.propagation_delay();
        let newest = authority.newest();
        let note = |reason| WriteSummary {
            kind: WriteKind::Updated,
            reason,
            not_after: newest.not_after,
        };
        let role = CertificateRole::Authority;
        let Some(from) = authority.signs_from else {
            // Wait for unreadable objects only as long as the previous CA can still sign.
            let overdue = last <= now + 2 * propagation_delay;
            if decision.incomplete && !overdue {
                decision.not_before(last - 2 * propagation_delay);
                return decision;
            }
            let from = if overdue { now } else { now + propagation_delay };
            let until = last.min(from + self.settings.lifetimes.certificate);
            let timestamps = [(SIGNS_FROM, Some(from)), (PREVIOUS_UNTIL, Some(until))];
            return write(
                role,
                secret,
                &[],
                &timestamps,
                note("the new CA is in every trust bundle"),
                decision,
            );
        };
        if !self.is_settled(authority, now) {
            decision.not_before(self.settled_from(from));
            return decision;
        }
        // By this point, the newest CA has reissued every managed certificate.
        let all_new = managed
            .iter()
            .all(|managed| managed.leaf.certificate.is_signed_by(newest, managed.identity.usage));
        if authority.has_previous_key() && all_new {
            let entries = [(PREVIOUS_KEY, None)];
            return write(role, secret, &entries, &[], note("the new CA is signing"), decision);
        }
        let until = authority
            .previous_until
            .unwrap_or(from + self.settings.lifetimes.certificate)
            .min(last);
        if now < until || !all_new {
            decision.not_before(until.max(now + 1));
            return decision;
        }
        let alone = newest.pem();
        let entries = [(CA, Some(alone.as_str())), (PREVIOUS_KEY, None)];
        let timestamps = [(SIGNS_FROM, None), (PREVIOUS_UNTIL, None)];
        let reason = "all certificates signed by the previous CA have expired";
        write(role, secret, &entries, &timestamps, note(reason), decision)
    }

    /// Returns the Secret if it exists and is either empty or managed by haptic.
    fn managed_secret<'a>(
        &self,
        seen: &'a Observation,
        role: CertificateRole,
        decision: &mut Decision,
    ) -> Option<&'a Secret> {
        match seen.secrets.get(&role)? {
            ObservedSecret::Found(secret) if secret.is_blank() || secret.is_managed_as(role) => Some(secret),
            ObservedSecret::Found(secret) => {
                let end = secret.entry(if role == CertificateRole::Authority {
                    CA
                } else {
                    CERTIFICATE
                });
                let end = end.and_then(|pem| Certificate::parse_all(&pem).first().map(|first| first.not_after));
                decision.expiries.extend(end.map(|end| (role, end)));
                let message = "its contents are not managed by haptic and will not be changed or renewed";
                let hint = match role {
                    CertificateRole::Authority => {
                        "set --authority-secret to another Secret, or empty this one; until then no certificate is \
                         issued"
                    }
                    _ => "empty the Secret to let haptic issue the certificate, or keep renewing it externally",
                };
                let finding = self.finding(role, message.to_owned(), hint);
                decision.findings.push(Finding {
                    severity: haptic_model::Severity::Warning,
                    ..finding
                });
                None
            }
            ObservedSecret::Missing => {
                let message = format!("not found; it is needed to store the {} certificate", role.name());
                let hint = "create it empty, as the chart does, or correct the option that names it";
                let finding = self.finding(role, message, hint);
                decision.findings.push(Finding {
                    code: FindingCode::UnresolvedReference,
                    ..finding
                });
                None
            }
            ObservedSecret::Unreadable(finding) => {
                decision.findings.push((**finding).clone());
                decision.incomplete = true;
                None
            }
        }
    }

    /// Returns when this replica switches to the new CA, with jitter so that replicas do not switch at once.
    fn settled_from(&self, from: u64) -> u64 {
        from + std::time::Duration::from_secs(self.propagation_delay())
            .mul_f64(self.jitter_fraction / 2.0)
            .as_secs()
    }

    fn is_settled(&self, authority: &Authority, now: u64) -> bool {
        authority.previous_certificates().is_empty()
            || authority.signs_from.is_some_and(|from| self.settled_from(from) <= now)
    }

    fn propagation_delay(&self) -> u64 {
        self.settings.lifetimes.propagation_delay()
    }

    fn finding(&self, role: CertificateRole, message: String, hint: &str) -> Finding {
        let object = ObjectRef::new("Secret", &self.settings.namespace, self.settings.names.secret(role));
        Finding::error(FindingCode::InvalidValue, message)
            .about(Some(object))
            .hint(hint)
    }
}

fn write(
    role: CertificateRole,
    secret: &Secret,
    entries: Entries<'_>,
    timestamps: Timestamps<'_>,
    summary: WriteSummary,
    mut decision: Decision,
) -> Decision {
    decision.step = Some(Step::Write {
        role,
        object: secret.with(role, entries, timestamps),
        summary,
    });
    decision
}

/// Plans a write of the CA's Secret that also updates the record of revocations.
fn write_authority(secret: &Secret, entries: Entries<'_>, timestamps: Timestamps<'_>, summary: WriteSummary) -> Step {
    let role = CertificateRole::Authority;
    let mut object = secret.with(role, entries, timestamps);
    revocation::update_record(secret, &mut object);

    Step::Write { role, object, summary }
}

/// Size limit of the bundle: the signing CA, its predecessor, and two left over from lost keys.
const MAX_AUTHORITIES: usize = 4;
