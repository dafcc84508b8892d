//! Loads a configuration through the load gate. Both modes call the same three steps:
//!
//! 1. [`decode`] merges the configuration object with its libraries.
//! 2. [`validate`] loads the plugins and runs the four config validators.
//! 3. [`check_against_objects`] renders the current objects and runs `haproxy -c` on the result.

mod scatter;
mod validators;

use std::sync::Arc;

use haptic_config::{Candidate, ConfigObjects};
use haptic_model::Finding;
use haptic_pipeline::{
    config_check::Cancellation,
    load_gate::{AcceptedConfig, ActiveState, ConfigValidationRequest, LoadContext, ValidatedConfig, check_haproxy},
};
use haptic_plugin_loader::{LoadedPlugins, PluginState};
use haptic_store::Store;
use tokio::{
    task::{JoinError, spawn_blocking},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use crate::bus::EventBus;
pub use validators::spawn_validators;

/// A configuration that passed the config validators.
pub struct LoadedConfig {
    pub candidate: Candidate,
    pub validated: ValidatedConfig,
    pub warnings: Vec<Finding>,
    /// It was validated without a plugin module that may still arrive, or with a data file that may change.
    pub awaits_modules: bool,
}

/// The reason why a configuration did not pass.
#[derive(Debug)]
pub struct Rejection {
    /// Located in the user's manifests.
    pub findings: Vec<Finding>,
    /// A plugin module is missing or a validator did not respond, so the same configuration may pass later.
    pub may_pass_later: bool,
}

#[derive(Debug)]
pub enum GateError {
    Rejected(Rejection),
    Panicked(JoinError),
}

/// Decodes the objects, merges them into one candidate, and checks that HAProxy can run its libraries.
pub async fn decode(gate: &LoadContext, objects: ConfigObjects) -> Result<Candidate, GateError> {
    let gate = gate.clone();
    let decode = move || {
        let candidate = objects.candidate()?;
        check_haproxy(&candidate, gate.haproxy, &*gate.checker)?;
        Ok(candidate)
    };
    spawn_blocking(decode).await?
}

/// Fetches and loads the candidate's plugins, then sends it to the config validators on `bus`.
///
/// `skip_fetch` ends the wait for plugin modules early, and `cancelled` stops running configuration checks.
pub async fn validate(
    bus: &EventBus,
    gate: &LoadContext,
    candidate: Candidate,
    skip_fetch: &CancellationToken,
    cancelled: Cancellation,
) -> Result<LoadedConfig, GateError> {
    tokio::select! {
        () = gate.loader.request_modules(&candidate, Instant::now() + gate.fetch_timeout) => {}
        () = skip_fetch.cancelled() => {}
    }
    let loader = gate.loader.clone();
    let (LoadedPlugins { set, warnings, states }, candidate) =
        spawn_blocking(move || (loader.load(&candidate), candidate)).await?;
    let awaits_modules = states.iter().any(PluginState::awaits_fetch);
    gate.plugins.send_replace(Arc::new(states));

    let result = match set {
        Ok(plugins) => {
            scatter::scatter(
                &ConfigValidationRequest::new(gate, candidate.clone(), plugins, cancelled),
                bus,
            )
            .await
        }
        Err(findings) => Err(Rejection {
            findings,
            may_pass_later: false,
        }),
    };
    match result {
        Ok(validated) => Ok(LoadedConfig {
            candidate,
            validated,
            warnings,
            awaits_modules,
        }),
        // A filter may be unknown because its plugin was skipped, so the warnings are reported too.
        Err(Rejection {
            findings,
            may_pass_later,
        }) => Err(GateError::Rejected(Rejection {
            findings: findings.into_iter().chain(warnings).collect(),
            may_pass_later: may_pass_later || awaits_modules,
        })),
    }
}

/// Runs the strict path on the objects of the store, which is built on a blocking thread.
///
/// The configuration is rejected if it would drop or close a route that the `active` one serves.
pub async fn check_against_objects(
    gate: &LoadContext,
    config: LoadedConfig,
    build_store: impl FnOnce(&ValidatedConfig) -> Store + Send + 'static,
    active: Option<ActiveState>,
    cancelled: Cancellation,
) -> Result<AcceptedConfig, GateError> {
    let LoadedConfig {
        candidate,
        validated,
        warnings,
        awaits_modules,
    } = config;
    let request = ConfigValidationRequest::new(gate, candidate, validated.plugins.clone(), cancelled);
    let result = spawn_blocking(move || {
        let store = build_store(&validated);
        validated.validate_with_objects(&request, store, active.as_ref())
    });
    match result.await? {
        Ok(mut accepted) => {
            accepted.warnings.splice(0..0, warnings);
            Ok(accepted)
        }
        Err(findings) => Err(GateError::Rejected(Rejection {
            findings: findings.into_iter().chain(warnings).collect(),
            may_pass_later: awaits_modules,
        })),
    }
}

// === impl GateError ===

impl From<Vec<Finding>> for GateError {
    fn from(findings: Vec<Finding>) -> Self {
        Self::Rejected(Rejection {
            findings,
            may_pass_later: false,
        })
    }
}

impl From<JoinError> for GateError {
    fn from(error: JoinError) -> Self {
        Self::Panicked(error)
    }
}

#[cfg(test)]
mod tests;
