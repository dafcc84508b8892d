//! The feed: the task that owns the source in standalone mode. Objects of watched resources go to the active
//! configuration's store and through the ResourceWatcher. Objects of haptic's API group form a candidate, which goes
//! through the load gate in the background and replaces the active configuration if it passes. A candidate that was
//! validated while a plugin module was unavailable is validated again when the module arrives. One that was rejected
//! because of a URL is validated again with backoff.

mod first_load;
mod validation;

use std::sync::Arc;

use haptic_config::ConfigObjects;
use haptic_model::ObjectRef;
use haptic_pipeline::{
    clock::sleep_until_due,
    compiled::{ActiveConfig, CompiledConfig},
    config_check::Cancellation,
    load_gate::{ActiveState, Inheritance, LoadContext},
    quarantine::Quarantine,
};
use haptic_stages::{
    bus::EventBus,
    events::{Change, ChangedObject, Event},
    watcher::ResourceWatcher,
};
use haptic_status::manifests::{ManifestFindings, SourceFindings};
use haptic_store::{Changed, RawChange, RawObjects};
use thiserror::Error;
use tokio::{sync::watch, task::JoinError};
use tokio_util::sync::CancellationToken;

pub(super) use self::first_load::{FeedStart, FirstLoad, FirstLoader, OnInvalidConfig};
use crate::{
    accepted::ConfigSource,
    edit_backlog::EditBacklog,
    standalone::{
        StandInFactory, StandInTracker,
        feed::validation::{ConfigLoader, FetchRetry, LoadResult, ValidationTask, wait_for_result},
        source::{Directories, SourceError, SourceUpdate},
    },
};

pub(super) struct Feed {
    bus: Arc<EventBus>,
    source: Directories,
    cache: RawObjects,
    watcher: ResourceWatcher,
    compiled: ActiveConfig,
    quarantine: Arc<Quarantine>,
    gate: LoadContext,
    findings: Arc<SourceFindings>,
    stop: CancellationToken,
    active: watch::Sender<Arc<ConfigSource>>,
    last_validated: ConfigObjects,
    /// Whether the last validation ran without modules that may still arrive.
    awaits_modules: bool,
    modules: watch::Receiver<u64>,
    validation: Option<ValidationTask>,
    backlog: EditBacklog,
    retry: FetchRetry,
    stand_in_factory: StandInFactory,
    /// The stand-ins in the active configuration's store.
    stand_ins: StandInTracker,
}

#[derive(Debug, Error)]
pub enum FeedError {
    #[error("the object source failed")]
    Source(#[from] SourceError),
    #[error("the load gate stopped unexpectedly")]
    Gate(#[source] JoinError),
}

// === impl Feed ===

impl Feed {
    /// Creates a feed that continues from the first load, whose configuration is already active.
    pub(super) fn new(
        bus: &Arc<EventBus>,
        start: FeedStart,
        compiled: ActiveConfig,
        quarantine: Arc<Quarantine>,
        gate: LoadContext,
        findings: Arc<SourceFindings>,
        stop: CancellationToken,
    ) -> Self {
        let mut modules = gate.loader.modules().changed();
        // A module may have arrived since the first load.
        modules.mark_changed();
        let mut feed = Self {
            bus: bus.clone(),
            source: start.source,
            cache: start.cache,
            watcher: ResourceWatcher::default(),
            compiled,
            quarantine,
            gate,
            findings,
            stop,
            active: start.active,
            last_validated: start.last_validated,
            awaits_modules: start.awaits_modules,
            modules,
            validation: None,
            backlog: EditBacklog::default(),
            retry: start.retry,
            stand_in_factory: start.stand_in_factory,
            stand_ins: start.stand_ins,
        };
        feed.configure_debounce();
        feed
    }

    /// Runs until it is stopped or the source fails.
    pub(super) async fn run(mut self) -> Result<(), FeedError> {
        loop {
            let due = self.watcher.due();
            tokio::select! {
                biased;
                () = self.stop.cancelled() => break,
                update = self.source.next() => self.apply_update(&update?),
                () = sleep_until_due(due) => self.watcher.publish_due(&self.bus),
                result = wait_for_result(&mut self.validation) => self.finish_validation(result.map_err(FeedError::Gate)?),
                Ok(()) = self.modules.changed() => self.refresh_modules(),
                () = sleep_until_due(self.retry.due) => self.start_validation(self.last_validated.clone()),
            }
        }
        if let Some(validation) = self.validation {
            validation.cancel();
            // The result is no longer needed.
            let _ = validation.result.await;
        }
        Ok(())
    }

    fn apply_update(&mut self, update: &SourceUpdate) {
        apply_update(&mut self.cache, update, &self.findings);
        let raw_changes = &update.scan.changes;
        if let Some(validation) = &mut self.validation {
            validation.pending_changes.extend(raw_changes.iter().cloned());
        }

        // An object and its stand-in change in one step, so that no render has neither.
        let stand_ins = (self.stand_ins)(&update.scan);
        let mut effects = update.effects.clone();
        effects.extend(stand_ins.iter().map(|change| match change {
            RawChange::Upsert(_) => Change::Changed,
            RawChange::Delete(_) => Change::Removed,
        }));
        let changes = [&raw_changes[..], &stand_ins].concat();

        // The index is updated immediately. Only the event is debounced.
        let compiled = self.compiled.get();
        let changed = compiled.store.lock().sync(&changes);
        if !changed.is_empty() {
            self.notify_watcher(
                &compiled,
                &changed,
                &changes.into_iter().zip(effects).collect::<Vec<_>>(),
            );
        }

        // Scanning all objects is too slow for the hot path, such as an endpoint change.
        if raw_changes
            .iter()
            .any(|change| self.last_validated.is_affected_by(change))
        {
            let objects = ConfigObjects::select(self.cache.values().cloned());
            if !objects.is_same(&self.last_validated) {
                self.start_validation(objects);
            }
        }
    }

    /// Reports each changed object to the ResourceWatcher, once per resource it belongs to.
    fn notify_watcher(&mut self, compiled: &CompiledConfig, changed: &Changed, changes: &[(RawChange, Change)]) {
        let store = compiled.store.lock();
        for resource in store
            .resources()
            .filter(|resource| changed.resources.contains(&resource.name))
        {
            for (change, kind) in changes {
                let object = match change {
                    RawChange::Upsert(object) => object.reference(),
                    RawChange::Delete(key) => ObjectRef {
                        kind: key.kind.clone(),
                        namespace: key.namespace.clone(),
                        name: key.name.clone(),
                    },
                };
                // Match any API version, because an object in an unwatched version changes the resource's findings.
                // So does an object that a misspelt resource was meant to read.
                let is_unwatched = || !store.resources().any(|other| other.is_kind(&object.kind));
                if changed.objects.contains(&object) && (resource.is_kind(&object.kind) || is_unwatched()) {
                    self.watcher
                        .changed(&self.bus, &resource.name, ChangedObject { object, change: *kind });
                }
            }
        }
    }

    fn start_validation(&mut self, objects: ConfigObjects) {
        self.retry.due = None;
        if let Some(validation) = &mut self.validation {
            validation.has_successor = true;
            if !self.backlog.is_overdue() {
                self.backlog.record_cancelled();
                validation.cancel();
            }
            return;
        }
        self.last_validated = objects.clone();
        let cancellation = Cancellation::new();
        let active = Some(ActiveState {
            quarantined: self.quarantine.all(),
            compiled: self.compiled.get(),
            haproxy: self.gate.haproxy,
        });
        let module_wait = CancellationToken::new();
        let loader = ConfigLoader {
            objects,
            bus: self.bus.clone(),
            gate: self.gate.clone(),
            active,
            inheritance: Inheritance::default(),
            stand_in_factory: self.stand_in_factory,
        };
        let result = tokio::spawn(loader.run(self.source.full_state(), module_wait.clone(), cancellation.clone()));
        self.validation = Some(ValidationTask {
            result,
            module_wait,
            cancellation,
            pending_changes: Vec::new(),
            has_successor: false,
        });
        let name = self.compiled.get().name.clone();
        self.bus.publish(Event::ConfigParsed {
            correlation: self.bus.correlate(),
            name,
        });
    }

    /// Handles a module that has arrived or whose fetch error has changed.
    fn refresh_modules(&mut self) {
        let arrived = self.gate.refresh_plugin_states();
        // A running validation checks again when it finishes.
        if arrived && self.awaits_modules && self.validation.is_none() {
            self.start_validation(self.last_validated.clone());
        }
    }

    fn finish_validation(&mut self, result: LoadResult) {
        let Some(validation) = self.validation.take() else {
            return;
        };
        self.awaits_modules = result.awaits_modules;
        if !validation.cancellation.is_cancelled() {
            self.backlog.clear();
            self.conclude(result, validation.pending_changes);
        }

        if validation.has_successor {
            self.start_validation(ConfigObjects::select(self.cache.values().cloned()));
        } else {
            // Pick up modules that arrived during the validation.
            self.refresh_modules();
        }
    }

    /// Activates or rejects a candidate. `pending_changes` have arrived since its store was populated.
    fn conclude(&mut self, result: LoadResult, pending_changes: Vec<RawChange>) {
        let correlation = self.bus.correlate();
        let name = result.name;
        self.retry
            .schedule(result.outcome.as_ref().err().map_or(&[], Vec::as_slice));
        match result.outcome {
            Ok((mut accepted, source, stand_ins)) => {
                self.active.send_replace(Arc::new(source));
                self.stand_ins = stand_ins;
                let pending = self.source.state(pending_changes);
                let changes = [(self.stand_ins)(&pending), pending.changes].concat();
                accepted.compiled.store.lock().sync(&changes);
                accepted.fill_quarantine(&self.quarantine);
                self.compiled.replace(Arc::new(accepted.compiled));
                self.configure_debounce();
                let warnings = accepted.warnings.into();
                self.bus.publish(Event::ConfigValidated {
                    correlation,
                    name,
                    warnings,
                });
            }
            Err(findings) => {
                self.bus.publish(Event::ConfigInvalid {
                    correlation,
                    name,
                    findings: findings.into(),
                });
            }
        }
    }

    fn configure_debounce(&mut self) {
        let compiled = self.compiled.get();
        let store = compiled.store.lock();
        self.watcher.configure(
            store
                .resources()
                .map(|resource| (resource.name.clone(), resource.debounce)),
        );
    }
}

fn is_config(change: &RawChange) -> bool {
    match change {
        RawChange::Upsert(object) => object.group() == haptic_api::GROUP,
        RawChange::Delete(key) => *key.group == *haptic_api::GROUP,
    }
}

fn apply_update(cache: &mut RawObjects, update: &SourceUpdate, findings: &SourceFindings) {
    let update = &update.scan;
    cache.clone_from(&update.objects);
    findings.send_if_modified(|known| {
        // Scanning for objects of haptic's API group is too slow for the hot path, such as an endpoint change.
        let own = update.changes.iter().any(is_config);
        if !own && known.own.is_empty() && known.manifests == update.findings {
            return false;
        }
        let own = if own {
            haptic_config::decode_errors(cache.values())
        } else {
            known.own.clone()
        };
        let next = ManifestFindings {
            manifests: update.findings.clone(),
            own,
        };
        let changed = *known != next;
        for finding in next.all().filter(|finding| !known.all().any(|known| known == *finding)) {
            tracing::warn!(target: "haptic::finding", code = %finding.code, "{finding}");
        }
        *known = next;
        changed
    });
}
