//! Loads the first configuration, before any stage runs.
//!
//! The live configuration is validated against the one that was active before a restart, which stays active if it fails.

use std::sync::Arc;

use haptic_config::ConfigObjects;
use haptic_model::Finding;
use haptic_pipeline::{
    clock::sleep_until_due,
    compiled::CompiledConfig,
    config_check::Cancellation,
    load_gate::{AcceptedConfig, ActiveState, Inheritance, LoadContext},
    quarantine::Quarantine,
};
use haptic_stages::bus::EventBus;
use haptic_status::manifests::SourceFindings;
use haptic_store::{RawObjects, Scan};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{
    FeedError, apply_update,
    validation::{ConfigLoader, FetchRetry, LoadResult},
};
use crate::{
    accepted::{ConfigSource, Restored, not_loaded},
    standalone::{StandInFactory, StandInTracker, retained::RetainedDirectory, source::Directories},
};

pub(crate) struct FirstLoader<'a> {
    pub bus: &'a Arc<EventBus>,
    pub gate: &'a LoadContext,
    pub findings: &'a SourceFindings,
    pub retained: &'a RetainedDirectory,
    pub stand_in_factory: StandInFactory,
}

pub(crate) struct FirstLoad {
    pub start: FeedStart,
    pub compiled: Arc<CompiledConfig>,
    pub quarantine: Quarantine,
    pub warnings: Vec<Finding>,
    /// The errors of the live configuration, if the earlier one stays active.
    pub rejection: Vec<Finding>,
}

/// The state that the first load hands over to the feed.
pub(crate) struct FeedStart {
    pub active: watch::Sender<Arc<ConfigSource>>,
    pub(super) source: Directories,
    pub(super) cache: RawObjects,
    pub(super) last_validated: ConfigObjects,
    pub(super) awaits_modules: bool,
    pub(super) retry: FetchRetry,
    pub(super) stand_in_factory: StandInFactory,
    pub(super) stand_ins: StandInTracker,
}

/// The action to take when the first configuration is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnInvalidConfig {
    WaitForChange,
    GiveUp,
}

/// A configuration that passed the load gate.
struct PassedConfig {
    compiled: Arc<CompiledConfig>,
    quarantine: Quarantine,
    warnings: Vec<Finding>,
    source: ConfigSource,
    stand_ins: StandInTracker,
}

impl FirstLoader<'_> {
    /// Reads the source until a configuration passes the load gate. `rejected` receives the findings of each rejected
    /// one and decides whether to keep waiting.
    pub(in crate::standalone) async fn wait(
        self,
        mut source: Directories,
        rejected: impl Fn(&[Finding]) -> OnInvalidConfig,
    ) -> Result<Result<FirstLoad, Vec<Finding>>, FeedError> {
        let mut cache = RawObjects::default();
        let mut modules = self.gate.loader.modules().changed();
        let mut retry = FetchRetry::default();
        let mut update = source.first().await?;
        apply_update(&mut cache, &update, self.findings);
        while !update.scan.unknown.is_empty() {
            let errors: Vec<_> = update.scan.unknown.into_iter().map(explain_wait).collect();
            if rejected(&errors) == OnInvalidConfig::GiveUp {
                return Ok(Err(errors));
            }
            update = source.next().await?;
            apply_update(&mut cache, &update, self.findings);
        }

        loop {
            let scan = source.full_state();
            let live = ConfigObjects::select(cache.values().cloned());
            let (earlier, mut inheritance) = self.resume(&live, &scan).await?;
            // Without an earlier configuration, the load gate would not notice the routes that the end of the tolerances skips.
            inheritance.keeps_tolerances = earlier.is_none();
            let LoadResult {
                outcome,
                awaits_modules,
                ..
            } = self.load(live.clone(), &scan, earlier.as_ref(), inheritance).await?;
            let (passed, rejection) = match outcome {
                Ok(accepted) => (Some(PassedConfig::new(accepted)), Vec::new()),
                Err(errors) => (earlier, errors),
            };
            retry.schedule(&rejection);
            if let Some(PassedConfig {
                compiled,
                quarantine,
                warnings,
                source: active,
                stand_ins,
            }) = passed
            {
                let active = watch::Sender::new(Arc::new(active));
                let start = FeedStart {
                    active,
                    source,
                    cache,
                    last_validated: live,
                    awaits_modules,
                    retry,
                    stand_in_factory: self.stand_in_factory,
                    stand_ins,
                };
                return Ok(Ok(FirstLoad {
                    start,
                    compiled,
                    quarantine,
                    warnings,
                    rejection,
                }));
            }
            if rejected(&rejection) == OnInvalidConfig::GiveUp {
                return Ok(Err(rejection));
            }
            loop {
                tokio::select! {
                    () = sleep_until_due(retry.due) => break,
                    update = source.next() => {
                        apply_update(&mut cache, &update?, self.findings);
                        break;
                    }
                    Ok(()) = modules.changed() => if self.gate.refresh_plugin_states() && awaits_modules {
                        break;
                    },
                }
            }
        }
    }

    /// Returns the configuration that was active last, if it differs from `live`, and what `live` inherits.
    async fn resume(
        &self,
        live: &ConfigObjects,
        scan: &Scan,
    ) -> Result<(Option<PassedConfig>, Inheritance), FeedError> {
        let restored = self.retained.restore(live, self.gate.loader.modules().clone()).await;
        let losses = restored.report_damage();
        let Restored { objects, last_good, .. } = restored;
        // The same configuration must pass again without what release 0.6 has tolerated.
        let is_same = objects.as_ref().is_some_and(|stored| stored.is_same(live));
        let was_active = is_same && !last_good.rollback.has_tolerances;
        let mut inheritance = Inheritance {
            last_good,
            was_active,
            losses,
            ..Inheritance::default()
        };
        let Some(stored) = objects.filter(|_| !was_active) else {
            return Ok((None, inheritance));
        };
        let result = self
            .load(
                stored,
                scan,
                None,
                Inheritance {
                    was_active: true,
                    ..inheritance.clone()
                },
            )
            .await?;
        if let Err(errors) = &result.outcome {
            inheritance.losses.push(not_loaded(haptic_util::join(errors, "; ")));
        }
        Ok((result.outcome.ok().map(PassedConfig::new), inheritance))
    }

    /// Changes that arrive meanwhile stay queued, because there is no active configuration to apply them to.
    async fn load(
        &self,
        objects: ConfigObjects,
        scan: &Scan,
        earlier: Option<&PassedConfig>,
        inheritance: Inheritance,
    ) -> Result<LoadResult, FeedError> {
        let active = earlier.map(|earlier| ActiveState {
            quarantined: earlier.quarantine.all(),
            compiled: earlier.compiled.clone(),
            haproxy: self.gate.haproxy,
        });
        let loader = ConfigLoader {
            objects,
            bus: self.bus.clone(),
            gate: self.gate.clone(),
            active,
            inheritance,
            stand_in_factory: self.stand_in_factory,
        };
        loader
            .run(scan.clone(), CancellationToken::new(), Cancellation::new())
            .await
            .map_err(FeedError::Gate)
    }
}

impl PassedConfig {
    fn new((mut accepted, source, stand_ins): (AcceptedConfig, ConfigSource, StandInTracker)) -> Self {
        let quarantine = Quarantine::default();
        accepted.fill_quarantine(&quarantine);
        Self {
            compiled: Arc::new(accepted.compiled),
            quarantine,
            warnings: accepted.warnings,
            source,
            stand_ins,
        }
    }
}

fn explain_wait(mut error: Finding) -> Finding {
    error
        .message
        .push_str("; haptic does not start without these manifests, because they may protect a route");
    error
}
