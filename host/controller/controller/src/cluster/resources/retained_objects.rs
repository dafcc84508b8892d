//! Keeps the objects of a resource with `retainOnCrdDeletion` in the store after they were deleted with their CRD.
//!
//! The API server deletes the objects of a terminating CRD first, and a watch shows nothing special about that. Each
//! deletion is therefore held back until the CRD has been read. Every replica does this, and records the result in a
//! Secret for later processes and iterations. An object is released when it is created again or leaves the Secret.

mod record;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::BoxFuture;
use haptic_kubernetes::{Api, ApiError, Effect, Objects, Update};
use haptic_store::{RawChange, RawKey, RawObject, WatchedResource};
use haptic_util::ErrorChain;
use serde_json::Value;
use tokio::time::{Instant, sleep_until};

use self::record::{Record, RecordError, RecordSecret};

/// The intervals between reads of the Secret: after an error, while objects are retained, and otherwise.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_secs(5);
const IDLE_INTERVAL: Duration = Duration::from_mins(1);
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
struct Tracked {
    spec: WatchedResource,
    live: BTreeMap<RawKey, Arc<RawObject>>,
    deleted: BTreeMap<RawKey, DeletedObject>,
}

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

struct RoundOutcome {
    /// Whether each object was deleted with its CRD, by UID.
    verdicts: BTreeMap<String, bool>,
    record: Result<Record, RecordError>,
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
                live.insert(object.key(), object.clone());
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
        let count = Some(retained().count()).filter(|count| *count > 0)?;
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

    fn start_round(&self) -> BoxFuture<'static, RoundOutcome> {
        let api = self.api.clone();
        let secret = self.secret.clone();
        let replaced = self.replaced.clone();
        let tracked = || self.resources.values();
        let undecided: Vec<_> = tracked()
            .map(|resource| (resource.definition(), resource.objects(Retention::Undecided)))
            .collect();
        let mut retained: Vec<_> = tracked()
            .flat_map(|resource| resource.objects(Retention::Unrecorded))
            .collect();
        Box::pin(async move {
            let mut verdicts = BTreeMap::new();
            for (name, objects) in undecided {
                if objects.is_empty() {
                    continue;
                }
                let definition = match read_definition(&api, &name).await {
                    Ok(definition) => definition,
                    Err(error) => {
                        tracing::warn!(%error, crd = name, "cannot check whether objects were deleted with their CRD");
                        // Without the permission, no deletion would ever take effect.
                        if error.is_forbidden() {
                            verdicts.extend(objects.iter().map(|object| (object.uid(), false)));
                        }
                        continue;
                    }
                };
                for object in objects {
                    let is_retained = has_lost_definition(&object.value(), definition.as_ref());
                    verdicts.insert(object.uid(), is_retained);
                    retained.extend(is_retained.then_some(object));
                }
            }
            RoundOutcome {
                verdicts,
                record: secret.update(retained, &replaced).await,
            }
        })
    }

    fn finish_round(&mut self, RoundOutcome { verdicts, record }: RoundOutcome) -> Vec<Update> {
        let mut updates = Vec::new();
        let known = self.replaced.len();
        for (name, tracked) in &mut self.resources {
            let mut changes = tracked.apply_verdicts(&verdicts);
            if let Ok(record) = &record {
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
        if let (Err(error), None) = (&record, &self.error) {
            tracing::warn!(error = %ErrorChain(error), secret = %self.secret, "cannot update the retained objects");
        }
        self.error = record.err();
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
        let object = self.deleted.values().next();
        format!(
            "{}.{}",
            self.spec.resources,
            object.map_or("", |deleted| deleted.object.group())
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

/// Returns the metadata of a CRD. It uses a list, because the controller may not `get` every CRD.
async fn read_definition(api: &Api, name: &str) -> Result<Option<Value>, ApiError> {
    let mut found = None;
    let definitions = Objects::in_cluster(api, "apiextensions.k8s.io/v1", "customresourcedefinitions");
    definitions
        .for_each("", &format!("metadata.name={name}"), |mut metadata| {
            found = Some(metadata["metadata"].take())
        })
        .await?;
    Ok(found)
}

/// Returns whether the CRD of an object is terminating, is gone, or has been created again.
fn has_lost_definition(object: &Value, definition: Option<&Value>) -> bool {
    definition.is_none_or(|definition| {
        // The API server writes timestamps in one format, whose order is that of the text.
        let is_newer = definition["creationTimestamp"].as_str() > object["metadata"]["creationTimestamp"].as_str();
        is_newer || !definition["deletionTimestamp"].is_null()
    })
}

#[cfg(test)]
mod tests;
