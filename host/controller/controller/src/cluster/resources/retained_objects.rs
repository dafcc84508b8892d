//! Keeps the objects of a resource with `retainOnCrdDeletion` in the store after they were deleted with their CRD.
//!
//! The API server deletes the objects of a terminating CRD first, and a watch shows nothing special about that. Each
//! deletion is therefore held back until the CRD has been read. Every replica does this, and records the result in a
//! Secret for later processes and iterations. An object is released when it is created again or leaves the Secret.
//!
//! No replica may be running during the deletion, so the Secret also has a copy of each live object. A copy whose object
//! is missing gets the same decision as a deletion.

mod record;
mod round;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::BoxFuture;
use haptic_kubernetes::{Api, Effect, Update};
use haptic_store::{RawChange, RawKey, RawObject, WatchedResource};
use haptic_util::ErrorChain;
use tokio::time::{Instant, sleep_until};

use self::{
    record::{Record, RecordError, RecordSecret, is_newer},
    round::{Round, RoundOutcome},
};

/// The intervals between reads of the Secret: after an error, while objects are retained, and otherwise.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_secs(5);
const IDLE_INTERVAL: Duration = Duration::from_mins(1);
/// The time for which changes of live objects are collected before their copies are written.
const COPY_DELAY: Duration = Duration::from_millis(250);
/// The number of objects that a report names.
const NAMED_OBJECTS: usize = 5;

pub(crate) struct RetainedObjects {
    api: Api,
    secret: RecordSecret,
    resources: BTreeMap<Arc<str>, Tracked>,
    /// The UIDs of recorded objects that were created again.
    replaced: BTreeSet<String>,
    /// The requests in progress. They are kept here, so that [`Self::next`] is cancel-safe.
    round: Option<BoxFuture<'static, RoundOutcome>>,
    due: Instant,
    /// Why the last round could not read or write the Secret.
    error: Option<RecordError>,
}

/// The objects of one watched resource that are in the store.
#[derive(Clone)]
struct Tracked {
    spec: WatchedResource,
    live: BTreeMap<RawKey, Arc<RawObject>>,
    deleted: BTreeMap<RawKey, DeletedObject>,
}

#[derive(Clone)]
struct DeletedObject {
    object: Arc<RawObject>,
    state: Retention,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Retention {
    /// The CRD has not been read since the deletion.
    Undecided,
    Unrecorded,
    Recorded,
}

// === impl RetainedObjects ===

impl RetainedObjects {
    pub(crate) fn new(api: &Api, namespace: &str, secret: String, resources: &[WatchedResource]) -> Self {
        let tracked = resources.iter().filter(|spec| spec.retain_on_crd_deletion).map(|spec| {
            (
                spec.name.clone(),
                Tracked {
                    spec: spec.clone(),
                    live: BTreeMap::new(),
                    deleted: BTreeMap::new(),
                },
            )
        });
        Self {
            api: api.clone(),
            secret: RecordSecret::new(api, namespace, secret),
            resources: tracked.collect(),
            replaced: BTreeSet::new(),
            round: None,
            due: Instant::now(),
            error: None,
        }
    }

    /// Removes the deletions from an update. [`Self::next`] returns those that take effect.
    pub(crate) fn hold_deletions(&mut self, mut update: Update) -> Update {
        let Some(Tracked { live, deleted, .. }) = self.resources.get_mut(&update.resource) else {
            return update;
        };
        update.changes.retain(|(change, _)| match change {
            RawChange::Upsert(object) => {
                if is_newer(object, live.insert(object.key(), object.clone()).as_deref()) {
                    self.due = self.due.min(Instant::now() + COPY_DELAY);
                }
                if let Some(old) = deleted
                    .remove(&object.key())
                    .filter(|old| old.object.uid() != object.uid())
                {
                    self.replaced.insert(old.object.uid());
                    self.due = Instant::now();
                }
                true
            }
            RawChange::Delete(key) => {
                let Some(object) = live.remove(key) else { return true };
                deleted.insert(
                    key.clone(),
                    DeletedObject {
                        object,
                        state: Retention::Undecided,
                    },
                );
                self.due = Instant::now();
                false
            }
        });
        update
    }

    /// Returns the recorded objects, which a store needs before its first render. Call it after the initial lists.
    pub(crate) async fn restore(&mut self) -> Vec<Update> {
        let mut updates = Vec::new();
        while !self.resources.is_empty() {
            updates.extend(self.next().await);
            if !self.error.as_ref().is_some_and(RecordError::is_transient) {
                break;
            }
        }
        // Another replica may be about to record a deletion that happened just before the lists.
        self.due = Instant::now();
        updates
    }

    /// Runs the next round, and returns its changes to the store. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Vec<Update> {
        if self.resources.is_empty() {
            return std::future::pending().await;
        }
        let outcome = loop {
            if let Some(round) = &mut self.round {
                break round.await;
            }
            sleep_until(self.due).await;
            self.round = Some(self.start_round());
            self.due = Instant::now() + IDLE_INTERVAL;
        };
        self.round = None;
        self.finish_round(outcome)
    }

    /// Returns each resource, and a description of its retained objects if it has any.
    pub(crate) fn reports(&self) -> impl Iterator<Item = (&str, Option<String>)> {
        self.resources
            .iter()
            .map(|(name, tracked)| (&**name, self.report(tracked)))
    }

    fn report(&self, tracked: &Tracked) -> Option<String> {
        let retained = || {
            tracked
                .deleted
                .values()
                .filter(|deleted| deleted.state != Retention::Undecided)
        };
        let count = retained().count();
        if count == 0 {
            return self.report_missing_copies(tracked);
        }

        let names = retained().take(NAMED_OBJECTS).map(|deleted| deleted.object.reference());
        let definition = tracked.definition();
        let names = haptic_util::join(names, ", ");
        let secret = &self.secret;
        let storage = match &self.error {
            None => format!("they are stored in {secret}"),
            Some(error) => format!(
                "a restart may lose them, because {secret} is not usable: {}",
                ErrorChain(error)
            ),
        };
        Some(format!(
            "objects that were deleted with the CRD {definition} stay in use ({count}, such as {names}); {storage}"
        ))
    }

    fn report_missing_copies(&self, tracked: &Tracked) -> Option<String> {
        let error = self
            .error
            .as_ref()
            .filter(|error| !error.is_transient() && !tracked.live.is_empty())?;
        Some(format!(
            "a restart would lose the objects if the CRD {} is deleted, because {} is not usable: {}",
            tracked.definition(),
            self.secret,
            ErrorChain(error)
        ))
    }

    fn start_round(&self) -> BoxFuture<'static, RoundOutcome> {
        let round = Round {
            api: self.api.clone(),
            secret: self.secret.clone(),
            resources: self.resources.values().cloned().collect(),
            replaced: self.replaced.clone(),
        };
        Box::pin(round.run())
    }

    fn finish_round(&mut self, outcome: RoundOutcome) -> Vec<Update> {
        let RoundOutcome {
            verdicts,
            missed,
            record,
            error,
        } = outcome;
        let mut updates = Vec::new();
        let known = self.replaced.len();
        for (name, tracked) in &mut self.resources {
            let mut changes = tracked.apply_verdicts(&verdicts);
            changes.extend(tracked.apply_missed(&missed));
            if let Some(record) = &record {
                changes.extend(tracked.apply_record(record, &mut self.replaced));
            }
            if !changes.is_empty() {
                updates.push(Update {
                    resource: name.clone(),
                    changes,
                    listed: true,
                    synced: false,
                });
            }
        }
        // Replicas write the same copies at the same time, so conflicts are normal.
        let is_reported = |error: &&RecordError| !error.is_conflict();
        if let (Some(error), None) = (
            error.as_ref().filter(is_reported),
            self.error.as_ref().filter(is_reported),
        ) {
            tracing::warn!(error = %ErrorChain(error), secret = %self.secret, "cannot update the retained objects");
        }
        self.error = error;
        let deleted = || self.resources.values().flat_map(|tracked| tracked.deleted.values());
        let is_unfinished = deleted().any(|deleted| deleted.state == Retention::Undecided)
            || self.replaced.len() > known
            || self.error.as_ref().is_some_and(RecordError::is_transient);
        if is_unfinished || deleted().next().is_some() {
            self.due = self
                .due
                .min(Instant::now() + if is_unfinished { RETRY_INTERVAL } else { POLL_INTERVAL });
        }
        updates
    }
}

// === impl Tracked ===

impl Tracked {
    /// Returns the name of the CRD.
    fn definition(&self) -> String {
        format!(
            "{}.{}",
            self.spec.resources,
            haptic_store::api_group(&self.spec.versions[0])
        )
    }

    fn objects(&self, state: Retention) -> Vec<Arc<RawObject>> {
        self.deleted
            .values()
            .filter(|deleted| deleted.state == state)
            .map(|deleted| deleted.object.clone())
            .collect()
    }

    fn apply_verdicts(&mut self, verdicts: &BTreeMap<String, bool>) -> Vec<(RawChange, Effect)> {
        self.release(|deleted| {
            let verdict = verdicts.get(&deleted.object.uid());
            if verdict == Some(&true) {
                tracing::warn!(object = %deleted.object.reference(), "retaining an object that was deleted with its CRD");
                deleted.state = Retention::Unrecorded;
            }
            verdict == Some(&false)
        })
    }

    /// Adds the objects that were deleted with their CRD before the watch started.
    fn apply_missed(&mut self, missed: &[Arc<RawObject>]) -> Vec<(RawChange, Effect)> {
        let mut changes = Vec::new();
        for object in missed.iter().filter(|object| self.spec.owns(object)) {
            let key = object.key();
            if self.live.contains_key(&key) || self.deleted.contains_key(&key) {
                continue;
            }

            tracing::warn!(object = %object.reference(), "retaining an object that was deleted with its CRD");
            self.deleted.insert(
                key,
                DeletedObject {
                    object: object.clone(),
                    state: Retention::Unrecorded,
                },
            );
            changes.push((RawChange::Upsert(object.clone()), Effect::Added));
        }
        changes
    }

    /// Releases the objects that have left the record, and adds those that are new in it.
    fn apply_record(&mut self, record: &Record, replaced: &mut BTreeSet<String>) -> Vec<(RawChange, Effect)> {
        let mut changes =
            self.release(|deleted| deleted.state == Retention::Recorded && !record.contains_key(&deleted.object.key()));
        for (key, object) in record.iter().filter(|(_, object)| self.spec.owns(object)) {
            let uid = object.uid();
            if let Some(live) = self.live.get(key) {
                // With an equal UID, the watch is about to deliver the deletion.
                replaced.extend((live.uid() != uid).then_some(uid));
            } else if let Some(deleted) = self
                .deleted
                .get_mut(key)
                .filter(|deleted| deleted.state != Retention::Recorded)
            {
                if deleted.object.uid() == uid {
                    deleted.state = Retention::Recorded;
                }
            } else if !replaced.contains(&uid) {
                let recorded = DeletedObject {
                    object: object.clone(),
                    state: Retention::Recorded,
                };
                if self
                    .deleted
                    .insert(key.clone(), recorded)
                    .is_none_or(|old| old.object.uid() != uid)
                {
                    changes.push((RawChange::Upsert(object.clone()), Effect::Added));
                }
            }
        }
        changes
    }

    fn release(&mut self, mut is_released: impl FnMut(&mut DeletedObject) -> bool) -> Vec<(RawChange, Effect)> {
        let released = self.deleted.extract_if(.., |_, deleted| is_released(deleted));
        released
            .map(|(key, _)| (RawChange::Delete(key), Effect::Removed))
            .collect()
    }
}

#[cfg(test)]
mod tests;
