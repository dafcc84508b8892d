//! Validates an observed configuration and turns it into an accepted snapshot.
//!
//! Loading decodes the configuration, loads its plugins, runs the Basic, Template, JSONPath and validationTests
//! validators, resolves the watched resources and reads the credentials. Validation against live objects happens later,
//! in the successor that is built from the snapshot.

use std::sync::Arc;

use haptic_config::Candidate;
use haptic_kubernetes::{Api, ApiError, kinds::LEASE};
use haptic_model::{Finding, FindingCode};
use haptic_pipeline::{config_check::CancelOnDrop, load_gate::LoadContext};
use haptic_stages::{
    bus::EventBus,
    config_loader::{GateError, LoadedConfig, Rejection, decode, validate},
};
use thiserror::Error;
use tokio::task::JoinError;
use tokio_util::sync::CancellationToken;

use crate::cluster::{
    config::{
        credentials::AgentCredentials,
        watch::{ConfigName, CredentialsSecret, ObservedConfig},
    },
    resources::versions::{MissingResources, Resolution, ResolveError},
};

/// The exact configuration that passed validation, with everything derived from it. It is consumed by the one iteration
/// that is built from it.
pub(crate) struct AcceptedSnapshot {
    pub observed: Arc<ObservedConfig>,
    pub config: LoadedConfig,
    pub resolution: Resolution,
    pub credentials: AgentCredentials,
}

/// The reason a configuration was not accepted.
#[derive(Debug, Error)]
pub(crate) enum LoadError {
    /// The configuration is invalid or refers to something that does not exist.
    #[error("configuration rejected: {}", haptic_util::join(.findings.iter(), "; "))]
    Rejected {
        findings: Vec<Finding>,
        /// Whether it could pass unchanged once a missing plugin module or CRD appears.
        awaits_dependencies: bool,
    },
    /// The request to the API server failed, so the configuration's validity is unknown.
    #[error("API discovery of the watched resources failed")]
    Unresolved(#[source] ApiError),
    #[error("configuration validation stopped unexpectedly")]
    Stopped(#[from] JoinError),
}

/// Loads and validates configurations.
#[derive(Clone)]
pub(crate) struct ConfigLoader {
    pub api: Api,
    /// The bus of the iteration whose validators handle the requests.
    pub bus: Arc<EventBus>,
    pub gate: LoadContext,
    pub config: ConfigName,
    pub missing: MissingResources,
}

// === impl LoadError ===

impl From<GateError> for LoadError {
    fn from(error: GateError) -> Self {
        match error {
            GateError::Rejected(Rejection {
                findings,
                may_pass_later,
            }) => Self::Rejected {
                findings,
                awaits_dependencies: may_pass_later,
            },
            GateError::Panicked(error) => Self::Stopped(error),
        }
    }
}

// === impl ConfigLoader ===

impl ConfigLoader {
    /// Validates an observed configuration. Dropping the future also cancels running configuration checks.
    pub(crate) async fn load(&self, observed: Arc<ObservedConfig>) -> Result<AcceptedSnapshot, LoadError> {
        let cancelled = CancelOnDrop::default();
        let invalid = |findings| LoadError::Rejected {
            findings,
            awaits_dependencies: false,
        };
        if observed.objects.configs.is_empty() {
            return Err(invalid(vec![self.missing()]));
        }
        let mut candidate = decode(&self.gate, observed.objects.clone()).await?;
        candidate.templates.write_access.installation.standalone = false;
        let missing = check_cluster_settings(&candidate);
        if !missing.is_empty() {
            return Err(invalid(missing));
        }
        let credentials = self.credentials(&observed).map_err(invalid)?;
        let config = validate(
            &self.bus,
            &self.gate,
            candidate,
            &CancellationToken::new(),
            cancelled.cancellation(),
        )
        .await?;
        let resolution = match Resolution::resolve(&self.api, &config.validated.resources, self.missing).await {
            Ok(resolution) => resolution,
            Err(ResolveError::NotServed(findings)) => {
                return Err(LoadError::Rejected {
                    findings,
                    awaits_dependencies: true,
                });
            }
            Err(ResolveError::Api(error)) => return Err(LoadError::Unresolved(error)),
        };
        self.check_lease_access(&config.candidate.cluster.leader_election.lease_name)
            .await?;
        Ok(AcceptedSnapshot {
            observed,
            config,
            resolution,
            credentials,
        })
    }

    /// Checks that the Lease is readable. RBAC grants access to it by name, and without access no replica would become
    /// leader, so none would report the problem.
    async fn check_lease_access(&self, name: &str) -> Result<(), LoadError> {
        match LEASE.objects(&self.api, &self.config.namespace).get(name).await {
            Err(error) if error.is_forbidden() => {
                let message = format!("{}: spec.controller.leaderElection.leaseName: {error}", self.config);
                let finding = Finding::error(FindingCode::ConfigInvalid, message)
                    .hint("apply the output of `haptic rbac` for this configuration");
                Err(LoadError::Rejected {
                    findings: vec![finding],
                    awaits_dependencies: true,
                })
            }
            // The election retries all other errors.
            _ => Ok(()),
        }
    }

    /// Reads the credentials, which every request to an agent needs.
    fn credentials(&self, observed: &ObservedConfig) -> Result<AgentCredentials, Vec<Finding>> {
        let Some(CredentialsSecret { key, object }) = &observed.credentials else {
            let message = format!("{}: spec.credentialsSecretRef is not set", self.config);
            let finding = Finding::error(FindingCode::ConfigInvalid, message)
                .hint("set it to the Secret that holds the controller's certificate, its key and the agents' CA");
            return Err(vec![finding]);
        };
        let mut credentials = AgentCredentials::new(&key.namespace, &key.name, self.gate.clock.clone());
        credentials.update(object.as_ref());
        if credentials.identity().is_some() {
            Ok(credentials)
        } else {
            Err(credentials.findings())
        }
    }

    fn missing(&self) -> Finding {
        Finding::error(FindingCode::ConfigInvalid, format!("{} not found", self.config))
            .hint("create it, or point --config and --namespace at an existing one")
    }
}

/// Checks the settings that only cluster mode requires.
fn check_cluster_settings(candidate: &Candidate) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut report = |message: &str, hint: &str| {
        let message = format!("{}: {message}", candidate.name);
        findings.push(Finding::error(FindingCode::ConfigInvalid, message).hint(hint));
    };
    if !candidate.cluster.leader_election.enabled {
        report(
            "spec.controller.leaderElection.enabled is false, but agents need the Lease's epoch as a fencing token",
            "set it to true, even with a single replica",
        );
    }
    findings
}

impl std::fmt::Debug for AcceptedSnapshot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "AcceptedSnapshot({} generation {})",
            self.config.candidate.name, self.observed.generation
        )
    }
}
