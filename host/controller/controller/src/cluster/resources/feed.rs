//! The task that owns an iteration's resource watches.
//!
//! Every change is applied to the store immediately and announced after the ResourceWatcher's debounce window. Events
//! caused by haptic's own status writes only update the store.

use std::{collections::BTreeSet, sync::Arc};

use haptic_kubernetes::{Api, Effect, Source, SourceSettings, States, Update, WatchTaskFailed};
use haptic_model::ObjectRef;
use haptic_pipeline::{clock::sleep_until_due, compiled::ActiveConfig};
use haptic_stages::{
    bus::EventBus,
    events::{Change, ChangedObject, Event, ResourceChange},
    watcher::ResourceWatcher,
};
use haptic_status::own_writes::OwnWrites;
use haptic_store::{Changed, RawChange, RawKey, Store, WatchedResource};
use tokio::{sync::watch, time::Instant};
use tokio_util::sync::CancellationToken;

use crate::cluster::resources::{retained_objects::RetainedObjects, versions::Resolution};

pub(crate) struct ResourceFeed {
    source: Source,
    watcher: ResourceWatcher,
    /// Resources whose initial list has not completed.
    unsynced: BTreeSet<Arc<str>>,
    /// The Secrets of the retained configuration. They are output: templates must not read them, and writing them must
    /// not trigger a render.
    hidden: BTreeSet<RawKey>,
    /// The namespaces whose objects templates must not read either.
    pub(crate) skipped_namespaces: BTreeSet<Arc<str>>,
    retained: RetainedObjects,
}

// === impl ResourceFeed ===

impl ResourceFeed {
    /// Starts the watches. Must be called in a Tokio runtime.
    pub(crate) fn start(
        api: Api,
        resources: &[WatchedResource],
        resolution: &Resolution,
        hidden: BTreeSet<RawKey>,
        retained: RetainedObjects,
        settings: SourceSettings,
    ) -> Self {
        let mut watcher = ResourceWatcher::default();
        watcher.configure(
            resources
                .iter()
                .map(|resource| (resource.name.clone(), resource.debounce)),
        );
        let unsynced = resources.iter().map(|resource| resource.name.clone()).collect();
        let source = Source::start(
            api,
            resources.iter().map(|resource| resolution.pinned(resource)),
            settings,
        );
        Self {
            source,
            watcher,
            unsynced,
            hidden,
            skipped_namespaces: BTreeSet::new(),
            retained,
        }
    }

    /// Returns the state of each watch.
    pub(crate) fn states(&self) -> watch::Receiver<States> {
        self.source.states()
    }

    /// Returns a receiver that changes whenever the API server may serve a different set of resources.
    pub(crate) fn definitions(&self) -> watch::Receiver<u64> {
        self.source.definitions()
    }

    /// Fills the store until every resource has completed its initial list. Cancel-safe.
    pub(crate) async fn wait_for_all_sync(&mut self, store: &mut Store) -> Result<(), WatchTaskFailed> {
        while !self.unsynced.is_empty() {
            let update = self.source.next().await?;
            let update = self.visible_part(update);
            apply(store, &update);
            if update.synced {
                tracing::debug!(resource = %update.resource, "synced");
                self.unsynced.remove(&update.resource);
            }
        }
        Ok(())
    }

    /// Adds the objects that were deleted with their CRD. Call it after the initial lists.
    pub(crate) async fn restore_retained(&mut self, store: &mut Store) {
        for update in self.retained.restore().await {
            apply(store, &update);
        }
        self.report_retained();
    }

    /// Runs until `stop` is cancelled.
    ///
    /// # Errors
    /// Returns an error if a watch task stopped.
    pub(crate) async fn run(
        mut self,
        bus: Arc<EventBus>,
        compiled: ActiveConfig,
        own_writes: OwnWrites,
        stop: CancellationToken,
    ) -> Result<(), WatchTaskFailed> {
        loop {
            let due = self.watcher.due();
            tokio::select! {
                biased;
                () = stop.cancelled() => return Ok(()),
                updates = self.retained.next() => {
                    for update in updates {
                        let changed = apply(&mut compiled.get().store.lock(), &update);
                        self.announce(&bus, &update, &changed, &own_writes);
                    }
                    self.report_retained();
                }
                update = self.source.next() => {
                    let update = self.visible_part(update?);
                    let changed = apply(&mut compiled.get().store.lock(), &update);
                    self.announce(&bus, &update, &changed, &own_writes);
                }
                () = sleep_until_due(due) => self.watcher.publish_due(&bus),
            }
        }
    }

    fn visible_part(&mut self, mut update: Update) -> Update {
        update.changes.retain(|(change, _)| match change {
            RawChange::Upsert(object) => !self.skipped_namespaces.contains(&object.namespace),
            RawChange::Delete(_) => true,
        });
        self.retained.hold_deletions(without_hidden(update, &self.hidden))
    }

    fn report_retained(&self) {
        for (resource, report) in self.retained.reports() {
            self.source.set_retained(resource, report);
        }
    }

    fn announce(&mut self, bus: &EventBus, update: &Update, changed: &Changed, own_writes: &OwnWrites) {
        if changed.is_empty() {
            return;
        }
        for (change, effect) in &update.changes {
            let object = match change {
                // A listed object can also include another client's change from before haptic's write.
                RawChange::Upsert(object) if !update.listed && own_writes.contains(object) => continue,
                RawChange::Upsert(object) => object.reference(),
                RawChange::Delete(key) => ObjectRef {
                    kind: key.kind.clone(),
                    namespace: key.namespace.clone(),
                    name: key.name.clone(),
                },
            };
            if changed.objects.contains(&object) {
                let change = match effect {
                    Effect::Added => Change::Added,
                    Effect::Changed => Change::Changed,
                    Effect::Removed => Change::Removed,
                };
                self.watcher
                    .changed(bus, &update.resource, ChangedObject { object, change });
            }
        }
    }
}

/// Publishes the initial sync on the bus, which has not started yet. These events trigger no render; IndexSynchronized
/// does.
pub(crate) fn announce_initial_sync(bus: &EventBus, store: &Store) {
    let snapshot = store.snapshot();
    for resource in store.resources() {
        let total = snapshot.count(&resource.name);
        let change = ResourceChange {
            resource: resource.name.clone(),
            initial_sync: true,
            objects: Vec::new(),
            total,
            since: Instant::now(),
        };
        bus.publish(Event::ResourceIndexUpdated {
            correlation: bus.correlate(),
            change,
        });
    }
}

fn without_hidden(mut update: Update, hidden: &BTreeSet<RawKey>) -> Update {
    update.changes.retain(|(change, _)| match change {
        RawChange::Upsert(object) => !hidden.contains(&object.key()),
        RawChange::Delete(key) => !hidden.contains(key),
    });
    update
}

fn apply(store: &mut Store, update: &Update) -> Changed {
    let changes: Vec<RawChange> = update.changes.iter().map(|(change, _)| change.clone()).collect();
    store
        .apply(&update.resource, &changes)
        .expect("the source watches exactly the store's resources")
}

#[cfg(test)]
mod tests;
