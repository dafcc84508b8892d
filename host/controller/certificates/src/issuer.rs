//! Reads the managed Secrets, applies the next planned write, and sleeps until something changes or is due.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    sync::Arc,
    time::Duration,
};

use haptic_kubernetes::{
    Api, ApiError, Backoff, BackoffState, Jitter, MalformedResponse, Objects, Source, SourceSettings, WatchRequest,
    WatchTaskFailed,
    kinds::{decode, to_json, watched},
};
use haptic_model::{Finding, FindingCode, ObjectRef, Severity};
use haptic_pipeline::clock::{Timestamp, WallClock};
use haptic_status::config_state::ConfigState;
use haptic_status::owner::owned_metadata;
use haptic_util::ErrorChain;
use k8s_openapi::api::core::v1 as core;
use serde::de::DeserializeOwned;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use crate::{
    CertificateMetrics, CertificateRole, CertificateSettings, Keys, delivery,
    metrics::Renewal,
    plan::{Decision, Observation, ObservedSecret, ObservedWebhookConfig, Policy, Step, WriteKind, WriteSummary},
    secret::Secret,
};

/// Issues and renews certificates until it is dropped. Every replica runs one.
pub struct CertificateIssuer {
    api: Api,
    settings: CertificateSettings,
    clock: WallClock,
    keys: Keys,
    jitter: Jitter,
    jitter_fraction: f64,
    metrics: CertificateMetrics,
    config_state: Arc<watch::Sender<Arc<ConfigState>>>,
    source: Source,
    /// When this replica last issued each certificate.
    issued: BTreeMap<CertificateRole, Instant>,
    reported: BTreeSet<Finding>,
    /// The Secrets with a new certificate that their pods are waiting for.
    undelivered: BTreeSet<String>,
}

/// The outcome of one write.
enum WriteOutcome {
    Done,
    /// Another client wrote first.
    Conflict,
    /// The write was rate-limited until this Unix time.
    RetryAt(u64),
}

/// Resync interval in seconds. It is needed because the webhook configuration is not watched.
const RESYNC_INTERVAL: u64 = 60;
/// Resync interval in seconds while there are findings, because their fix may not trigger a watch event.
const RETRY_INTERVAL: u64 = 10;
/// Minimum seconds between two certificates for the same Secret, which avoids a hot loop with another writer.
const MIN_ISSUE_INTERVAL: u64 = 10;
/// Limit on consecutive writes. No legitimate sequence needs more.
const MAX_STEPS: usize = 32;

// === impl CertificateIssuer ===

impl CertificateIssuer {
    /// Starts watching the Secrets. Must be called in a Tokio runtime. Findings are stored in the configuration state
    /// and reported as Events.
    ///
    /// # Errors
    /// Returns findings if a name is not a valid object name.
    pub fn start(
        api: Api,
        settings: CertificateSettings,
        clock: WallClock,
        keys: Keys,
        jitter: Jitter,
        metrics: CertificateMetrics,
        config_state: Arc<watch::Sender<Arc<ConfigState>>>,
    ) -> Result<Self, Vec<Finding>> {
        let mut wanted = Vec::new();
        for role in settings.names.roles() {
            let namespace = &settings.namespace;
            let name = settings.names.secret(role);
            let resource = format!("secrets {namespace}/{name}");
            wanted.push(WatchRequest::whole(watched(
                &resource,
                "v1",
                "secrets",
                "Secret",
                namespace,
                Some(name),
            )?));
        }
        let source = Source::start(api.clone(), wanted, SourceSettings::new(jitter.clone()));
        let jitter_fraction = jitter.sample();
        let issued = BTreeMap::new();
        let reported = BTreeSet::new();
        Ok(Self {
            api,
            settings,
            clock,
            keys,
            jitter,
            jitter_fraction,
            metrics,
            config_state,
            source,
            issued,
            reported,
            undelivered: BTreeSet::new(),
        })
    }

    /// Runs until it is dropped.
    ///
    /// # Errors
    /// Returns an error if a watch task stopped.
    pub async fn run(mut self) -> Result<Infallible, WatchTaskFailed> {
        let mut failures = BackoffState::new(Backoff::default(), self.jitter.clone());
        let mut config_state = self.config_state.subscribe();
        loop {
            let has_owner = config_state.borrow().owner.is_some();
            let outcome = self.pass().await;
            self.deliver().await;

            let delay = match outcome {
                Ok(until) => {
                    failures.reset();
                    let now = self.clock.now().0;
                    let longest = if self.reported.is_empty() {
                        RESYNC_INTERVAL
                    } else {
                        RETRY_INTERVAL
                    };
                    Duration::from_secs(until.unwrap_or(u64::MAX).saturating_sub(now).clamp(1, longest))
                }
                Err(error) => {
                    let delay = failures.next_delay(Some(&error));
                    tracing::debug!(target: TARGET, ?delay, "failed to reconcile certificates; retrying: {}", ErrorChain(&error));
                    delay
                }
            };
            tokio::select! {
                update = self.source.next() => {
                    update?;
                }
                () = async { _ = config_state.wait_for(|state| state.owner.is_some()).await }, if !has_owner => {}
                () = sleep(delay) => {}
            }
        }
    }

    /// Applies all writes that are due and returns when to run again.
    async fn pass(&mut self) -> Result<Option<u64>, ApiError> {
        for _ in 0..MAX_STEPS {
            let seen = self.observe().await?;
            let now = self.clock.now().0;
            let policy = Policy {
                settings: &self.settings,
                keys: &self.keys,
                jitter_fraction: self.jitter_fraction,
            };
            let decision = match policy.decide(&seen, now) {
                Ok(decision) => decision,
                Err(error) => {
                    let message = format!("cannot issue certificates: {}", ErrorChain(&error));
                    let hint = "empty the CA Secret to generate a new CA, or use another Secret";
                    self.report(vec![self.finding(CertificateRole::Authority, message).hint(hint)]);
                    return Ok(None);
                }
            };
            let Decision {
                step,
                until,
                findings,
                expiries,
                is_urgent,
                ..
            } = decision;
            for (role, end) in expiries {
                self.metrics.expiry(role, end);
            }
            let Some(step) = step else {
                self.report(findings);
                return Ok(until);
            };

            let awaited_secret = match &step {
                Step::Write { role, .. } if is_urgent => Some(self.settings.names.secret(*role).to_owned()),
                _ => None,
            };
            match self.write(step, findings, now).await? {
                WriteOutcome::Done => self.undelivered.extend(awaited_secret),
                WriteOutcome::Conflict => {}
                WriteOutcome::RetryAt(at) => return Ok(Some(at)),
            }
        }
        Ok(None)
    }

    /// Makes the kubelets mount the awaited certificates now. If that fails, they do so at their next sync.
    async fn deliver(&mut self) {
        let secrets = std::mem::take(&mut self.undelivered);
        if secrets.is_empty() {
            return;
        }

        let namespace = &self.settings.namespace;
        let annotated = delivery::annotate_pods(&self.api, namespace, &secrets, self.clock.timestamp()).await;
        if let Err(error) = annotated {
            let error = ErrorChain(&error);
            tracing::warn!(target: TARGET, %error, "cannot annotate the pods, so their certificate can take two minutes to arrive");
        }
    }

    async fn observe(&self) -> Result<Observation, ApiError> {
        let configuration = match self.settings.names.configuration() {
            None => None,
            Some(name) => Some(match get(&self.configurations(), name).await {
                Ok(Some(object)) => ObservedWebhookConfig::Found(object),
                Ok(None) => ObservedWebhookConfig::Missing,
                Err(error) if is_unreadable(&error) => {
                    let subject = format!("the ValidatingWebhookConfiguration `{name}` ");
                    ObservedWebhookConfig::Unreadable(Box::new(self.access_finding(
                        CertificateRole::Webhook,
                        &subject,
                        &error,
                    )))
                }
                Err(error) => return Err(error),
            }),
        };

        let secrets = self.secrets();
        let mut found = BTreeMap::new();
        for role in Observation::read_order(&self.settings.names) {
            let name = self.settings.names.secret(role);
            let seen = match get(&secrets, name).await {
                Ok(Some(object)) => ObservedSecret::Found(Secret::new(object)),
                Ok(None) => match self.create_empty(name).await {
                    Some(object) => ObservedSecret::Found(Secret::new(object)),
                    None => ObservedSecret::Missing,
                },
                Err(error) if is_unreadable(&error) => {
                    ObservedSecret::Unreadable(Box::new(self.access_finding(role, "", &error)))
                }
                Err(error) => return Err(error),
            };
            found.insert(role, seen);
        }

        Ok(Observation {
            secrets: found,
            configuration,
        })
    }

    /// Creates a Secret that was deleted. The configuration owns it, so an uninstallation still removes it.
    async fn create_empty(&self, name: &str) -> Option<core::Secret> {
        let owner = self.config_state.borrow().owner.clone()?;
        let secret = core::Secret {
            metadata: owned_metadata(&owner, name.to_owned()),
            ..core::Secret::default()
        };
        // RBAC can limit server-side apply to a name, unlike a POST.
        match self
            .secrets()
            .apply(name, &to_json(&secret))
            .await
            .and_then(|object| decode(&object))
        {
            Ok(created) => Some(created),
            Err(error) => {
                tracing::debug!(target: TARGET, name, %error, "cannot create the Secret");
                None
            }
        }
    }

    async fn write(&mut self, step: Step, mut findings: Vec<Finding>, now: u64) -> Result<WriteOutcome, ApiError> {
        let (role, result) = match &step {
            Step::Write {
                role, summary: done, ..
            } if done.kind == WriteKind::Issued && self.is_rate_limited(*role) => {
                self.report(findings);
                return Ok(WriteOutcome::RetryAt(now + 1));
            }
            Step::Write { role, object, .. } => {
                let name = self.settings.names.secret(*role);
                (*role, self.secrets().replace(name, &to_json(object)).await)
            }
            Step::Trust { patch } => {
                let name = self.settings.names.configuration().unwrap_or_default();
                (
                    CertificateRole::Webhook,
                    self.configurations().strategic_merge(name, &to_json(patch)).await,
                )
            }
        };
        let issues = matches!(&step, Step::Write { summary, .. } if summary.kind == WriteKind::Issued);
        match result {
            Ok(_) => {
                self.log(&step);
                if issues {
                    self.issued.insert(role, Instant::now());
                    self.metrics.renewal(role, Renewal::Issued);
                }
                Ok(WriteOutcome::Done)
            }
            Err(error) if error.is_conflict() => {
                tracing::debug!(target: TARGET, certificate = role.name(), "another replica wrote first");
                if issues {
                    self.metrics.renewal(role, Renewal::Overtaken);
                }
                Ok(WriteOutcome::Conflict)
            }
            Err(error) => {
                if issues {
                    self.metrics.renewal(role, Renewal::Failed);
                }
                let subject = match step {
                    Step::Write { .. } => String::new(),
                    Step::Trust { .. } => "the ValidatingWebhookConfiguration that trusts it ".to_owned(),
                };
                findings.push(self.access_finding(role, &subject, &error));
                self.report(findings);
                Err(error)
            }
        }
    }

    /// Logs a write with names, reasons and times, but never keys.
    fn log(&self, step: &Step) {
        let namespace = &self.settings.namespace;
        match step {
            Step::Write {
                role,
                summary:
                    WriteSummary {
                        kind: subject,
                        reason,
                        not_after,
                    },
                ..
            } => {
                let name = self.settings.names.secret(*role);
                let certificate = role.name();
                let not_after = Timestamp(*not_after);
                match subject {
                    WriteKind::Issued => {
                        tracing::info!(target: TARGET, %namespace, name, certificate, %not_after, reason, "certificate issued");
                    }
                    WriteKind::Updated => {
                        tracing::info!(target: TARGET, %namespace, name, certificate, %not_after, reason, "Secret updated");
                    }
                }
            }
            Step::Trust { .. } => {
                let name = self.settings.names.configuration().unwrap_or_default();
                tracing::info!(target: TARGET, name, "updated the caBundle of the webhook configuration");
            }
        }
    }

    /// Logs new findings and publishes all of them for Event reporting.
    fn report(&mut self, findings: Vec<Finding>) {
        for finding in findings.iter().filter(|finding| !self.reported.contains(*finding)) {
            match finding.severity {
                Severity::Error => tracing::error!(target: TARGET, code = %finding.code, "{finding}"),
                Severity::Warning => tracing::warn!(target: TARGET, code = %finding.code, "{finding}"),
            }
        }
        self.reported = findings.iter().cloned().collect();
        let findings: Arc<[Finding]> = findings.into();
        self.config_state.send_if_modified(|config_state| {
            let differs = config_state.certificates != findings;
            if differs {
                Arc::make_mut(config_state).certificates = findings;
            }
            differs
        });
    }

    fn is_rate_limited(&self, role: CertificateRole) -> bool {
        let interval = Duration::from_secs(MIN_ISSUE_INTERVAL.min(self.settings.lifetimes.propagation_delay()));
        self.issued.get(&role).is_some_and(|last| last.elapsed() < interval)
    }

    fn access_finding(&self, role: CertificateRole, subject: &str, error: &ApiError) -> Finding {
        let hint = if error.is_forbidden() {
            "apply the output of `haptic rbac --issue-certificates` for this configuration and these names"
        } else {
            "see the API server's error; the request is retried"
        };
        let subject = if subject.is_empty() { "it " } else { subject };
        self.finding(
            role,
            format!("{subject}cannot be read or written: {}", ErrorChain(error)),
        )
        .hint(hint)
    }

    fn finding(&self, role: CertificateRole, message: String) -> Finding {
        let object = ObjectRef::new("Secret", &self.settings.namespace, self.settings.names.secret(role));
        Finding::error(FindingCode::InvalidValue, message).about(Some(object))
    }

    fn secrets(&self) -> Objects {
        Objects::in_namespace(&self.api, "v1", "secrets", &self.settings.namespace)
    }

    fn configurations(&self) -> Objects {
        Objects::in_cluster(
            &self.api,
            "admissionregistration.k8s.io/v1",
            "validatingwebhookconfigurations",
        )
    }
}

async fn get<T: DeserializeOwned>(objects: &Objects, name: &str) -> Result<Option<T>, ApiError> {
    objects.get(name).await?.as_ref().map(decode).transpose()
}

/// Returns whether a read failed because of this object. Such an error is a finding, and does not block the others.
fn is_unreadable(error: &ApiError) -> bool {
    error.is_permanent_rejection() || matches!(error, ApiError::MalformedResponse(MalformedResponse::Schema { .. }))
}

const TARGET: &str = "haptic::certificates";
