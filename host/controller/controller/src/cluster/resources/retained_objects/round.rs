//! One round of requests: it decides which missing objects were deleted with their CRD, and updates the Secret.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_kubernetes::{Api, ApiError, Discovery, Objects, WatchRequest};
use haptic_store::RawObject;
use serde_json::Value;

use super::{
    Retention, Tracked,
    record::{Record, RecordError, RecordSecret, is_newer},
};

/// The state at the start of a round.
pub(super) struct Round {
    pub(super) api: Api,
    pub(super) secret: RecordSecret,
    pub(super) resources: Vec<Tracked>,
    /// The UIDs of recorded objects that were created again.
    pub(super) replaced: BTreeSet<String>,
}

#[derive(Default)]
pub(super) struct RoundOutcome {
    /// Whether each undecided object was deleted with its CRD, by UID.
    pub(super) verdicts: BTreeMap<String, bool>,
    /// The copies of the objects that were deleted with their CRD before the watch started.
    pub(super) missed: Vec<Arc<RawObject>>,
    /// The retained objects in the Secret, if they are known.
    pub(super) record: Option<Record>,
    pub(super) error: Option<RecordError>,
}

/// What the API server has of a CRD.
enum Definition {
    Absent,
    Metadata(Value),
    /// The resource is served, but the controller may not list CRDs.
    Hidden,
}

// === impl Round ===

impl Round {
    pub(super) async fn run(self) -> RoundOutcome {
        let mut outcome = RoundOutcome::default();
        let retained = self.decide_deletions(&mut outcome).await;
        outcome.error = self.update_secret(retained, &mut outcome).await.err();
        outcome
    }

    /// Returns the retained objects that the Secret may lack.
    async fn decide_deletions(&self, outcome: &mut RoundOutcome) -> Vec<Arc<RawObject>> {
        let mut retained = Vec::new();
        for tracked in &self.resources {
            retained.extend(tracked.objects(Retention::Unrecorded));
            let undecided = tracked.objects(Retention::Undecided);
            if undecided.is_empty() {
                continue;
            }

            let definition = match self.read_definition(tracked).await {
                Ok(definition) => definition,
                Err(error) => {
                    let crd = tracked.definition();
                    tracing::warn!(%error, crd, "cannot check whether objects were deleted with their CRD");
                    continue;
                }
            };
            for object in undecided {
                let is_retained = definition.has_lost(&object);
                outcome.verdicts.insert(object.uid(), is_retained);
                retained.extend(is_retained.then_some(object));
            }
        }
        retained
    }

    async fn update_secret(
        &self,
        retained: Vec<Arc<RawObject>>,
        outcome: &mut RoundOutcome,
    ) -> Result<(), RecordError> {
        let stored = self.secret.read().await?;
        let mut record = stored.retained.clone();
        let mut copies = stored.copies.clone();

        for tracked in &self.resources {
            let missing = tracked.update_copies(&mut copies, &outcome.verdicts);
            if !missing.is_empty() {
                let definition = self.read_definition(tracked).await?;
                let is_missed =
                    |copy: &Arc<RawObject>| definition.has_lost(copy) && !self.replaced.contains(&copy.uid());
                outcome.missed.extend(missing.into_iter().filter(is_missed));
            }
        }

        record.extend(
            outcome
                .missed
                .iter()
                .chain(&retained)
                .map(|object| (object.key(), object.clone())),
        );
        record.retain(|_, object| !self.replaced.contains(&object.uid()));

        let mut result = self.secret.write(&stored, &record, &copies).await;
        let mut is_written = result.is_ok();
        // The retained objects are in use, so they take precedence over the copies.
        if result.as_ref().is_err_and(|error| !error.is_transient()) {
            match self.secret.write(&stored, &record, &Record::new()).await {
                Ok(()) => is_written = true,
                Err(error) => result = Err(error),
            }
        }
        outcome.record = Some(if is_written { record } else { stored.retained });
        result
    }

    /// Reads the metadata of a CRD. It uses a list, because the controller may not `get` every CRD.
    async fn read_definition(&self, tracked: &Tracked) -> Result<Definition, ApiError> {
        let definitions = Objects::in_cluster(&self.api, "apiextensions.k8s.io/v1", "customresourcedefinitions");
        let selector = format!("metadata.name={}", tracked.definition());
        let mut found = Definition::Absent;
        let listed = definitions
            .for_each("", &selector, |mut crd| {
                found = Definition::Metadata(crd["metadata"].take());
            })
            .await;
        match listed {
            Err(error) if error.is_forbidden() => {}
            other => return other.map(|()| found),
        }

        match Discovery::new(self.api.clone())
            .require(&WatchRequest::whole(tracked.spec.clone()))
            .await
        {
            Ok(Some(_)) => Ok(Definition::Hidden),
            Ok(None) | Err(ApiError::Missing { .. }) => Ok(Definition::Absent),
            Err(error) => Err(error),
        }
    }
}

// === impl Tracked ===

impl Tracked {
    /// Makes this resource's copies those of its live objects. Returns the removed copies whose deletion the watch has
    /// not seen.
    pub(super) fn update_copies(&self, copies: &mut Record, verdicts: &BTreeMap<String, bool>) -> Vec<Arc<RawObject>> {
        for (key, object) in &self.live {
            if is_newer(object, copies.get(key).map(|copy| &**copy)) {
                copies.insert(key.clone(), object.clone());
            }
        }

        let mut missing = Vec::new();
        copies.retain(|key, copy| {
            if self.live.contains_key(key) || !self.spec.owns(copy) {
                return true;
            }
            match self
                .deleted
                .get(key)
                .filter(|deleted| deleted.object.uid() == copy.uid())
            {
                Some(deleted) => deleted.state == Retention::Undecided && !verdicts.contains_key(&copy.uid()),
                None => {
                    missing.push(copy.clone());
                    false
                }
            }
        });
        missing
    }
}

// === impl Definition ===

impl Definition {
    fn has_lost(&self, object: &RawObject) -> bool {
        match self {
            Self::Absent => has_lost_definition(&object.value(), None),
            Self::Metadata(metadata) => has_lost_definition(&object.value(), Some(metadata)),
            // Otherwise no deletion would ever take effect.
            Self::Hidden => false,
        }
    }
}

/// Returns whether the CRD of an object is terminating, is gone, or has been created again.
pub(super) fn has_lost_definition(object: &Value, definition: Option<&Value>) -> bool {
    definition.is_none_or(|definition| {
        // The API server writes timestamps in one format, whose order is that of the text.
        let is_newer = definition["creationTimestamp"].as_str() > object["metadata"]["creationTimestamp"].as_str();
        is_newer || !definition["deletionTimestamp"].is_null()
    })
}
