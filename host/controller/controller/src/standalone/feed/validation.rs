//! Runs one configuration candidate through the load gate in the background.

use std::{sync::Arc, time::Duration};

use haptic_config::ConfigObjects;
use haptic_model::Finding;
use haptic_pipeline::{
    config_check::Cancellation,
    load_gate::{AcceptedConfig, ActiveState, Inheritance, LoadContext, ValidatedConfig},
};
use haptic_plugin_fetch::{ContentKind, Source};
use haptic_plugin_loader::PluginLoader;
use haptic_stages::{
    bus::EventBus,
    config_loader::{GateError, Rejection, check_against_objects, decode, validate},
};
use haptic_store::{RawChange, Scan, Store};
use haptic_util::Backoff;
use tokio::{
    task::{JoinError, JoinHandle},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use crate::{
    accepted::ConfigSource,
    standalone::{StandInFactory, StandInTracker},
};

const FETCH_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_mins(2));

/// A running validation of a candidate.
pub(super) struct ValidationTask {
    pub(super) result: JoinHandle<Result<LoadResult, JoinError>>,
    /// Cancels the wait for modules.
    pub(super) module_wait: CancellationToken,
    pub(super) cancellation: Cancellation,
    /// The changes since the candidate's store was populated.
    pub(super) pending_changes: Vec<RawChange>,
    /// Whether newer configuration objects have arrived.
    pub(super) has_successor: bool,
}

pub(super) struct LoadResult {
    pub(super) name: Arc<str>,
    pub(super) outcome: Result<(AcceptedConfig, ConfigSource, StandInTracker), Vec<Finding>>,
    /// Whether modules are missing that may still arrive.
    pub(super) awaits_modules: bool,
}

/// The next validation of a candidate that was rejected because of a URL or of a watched object. Fixing those does not
/// change the candidate.
#[derive(Default)]
pub(super) struct FetchRetry {
    pub(super) due: Option<Instant>,
    failures: u32,
}

/// The inputs for loading and validating one candidate.
pub(super) struct ConfigLoader {
    pub(super) objects: ConfigObjects,
    pub(super) bus: Arc<EventBus>,
    pub(super) gate: LoadContext,
    pub(super) active: Option<ActiveState>,
    pub(super) inheritance: Inheritance,
    pub(super) stand_in_factory: StandInFactory,
}

pub(super) async fn wait_for_result(validation: &mut Option<ValidationTask>) -> Result<LoadResult, JoinError> {
    match validation {
        Some(validation) => (&mut validation.result).await.flatten(),
        None => std::future::pending().await,
    }
}

// === impl ValidationTask ===

impl ValidationTask {
    pub(super) fn cancel(&self) {
        self.module_wait.cancel();
        self.cancellation.cancel();
    }
}

// === impl FetchRetry ===

impl FetchRetry {
    /// Schedules or cancels the retry, depending on the errors of the last validation.
    pub(super) fn schedule(&mut self, errors: &[Finding]) {
        let may_pass_later = errors
            .iter()
            .any(|error| error.code.is_fetch() || is_about_watched_object(error));
        self.failures = if may_pass_later {
            self.failures.saturating_add(1)
        } else {
            0
        };
        self.due = may_pass_later.then(|| Instant::now() + FETCH_BACKOFF.delay(self.failures));
    }
}

fn is_about_watched_object(error: &Finding) -> bool {
    let is_configuration =
        |kind: &str| ["HAProxyTemplateConfig", "HAProxyTemplateLibrary", "HAProxyPlugin"].contains(&kind);
    error
        .object
        .as_ref()
        .is_some_and(|object| !is_configuration(&object.kind))
}

// === impl ConfigLoader ===

impl ConfigLoader {
    /// Decodes and merges the objects, waits briefly for plugin modules, and validates the candidate. Blocking steps
    /// run on blocking threads. The changes of `scan` are all objects of the source.
    pub(super) async fn run(
        self,
        scan: Scan,
        module_wait: CancellationToken,
        cancelled: Cancellation,
    ) -> Result<LoadResult, JoinError> {
        let name = self.objects.name();
        let load = async {
            let candidate = decode(&self.gate, self.objects.clone()).await?;
            let mut modules = PluginLoader::wanted(&candidate);
            // Other modules stay in the module cache of the state directory. A data file's URL may not serve it again.
            modules.retain(|module| module.kind == ContentKind::Data || matches!(module.source, Source::File { .. }));
            let data = PluginLoader::data_slots(&candidate);
            let settings = candidate.templates.extra_context.clone();
            let mut config = validate(&self.bus, &self.gate, candidate, &module_wait, cancelled.clone()).await?;
            config.validated.inheritance = self.inheritance;
            let awaits_modules = config.awaits_modules;
            let mut stand_ins = (self.stand_in_factory)(&config.validated.resources, &settings);
            let changes = [stand_ins(&scan), scan.changes].concat();
            let build_store = move |validated: &ValidatedConfig| {
                let mut store = Store::new(validated.resources.clone());
                store.sync(&changes);
                store
            };
            let accepted = check_against_objects(&self.gate, config, build_store, self.active, cancelled).await?;
            Ok((
                (
                    accepted,
                    ConfigSource {
                        objects: self.objects,
                        modules,
                        data,
                    },
                    stand_ins,
                ),
                awaits_modules,
            ))
        };
        match load.await {
            Ok((accepted, awaits_modules)) => Ok(LoadResult {
                name,
                outcome: Ok(accepted),
                awaits_modules,
            }),
            Err(GateError::Rejected(Rejection {
                findings,
                may_pass_later,
            })) => Ok(LoadResult {
                name,
                outcome: Err(findings),
                awaits_modules: may_pass_later,
            }),
            Err(GateError::Panicked(error)) => Err(error),
        }
    }
}
