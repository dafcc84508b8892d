//! A cache of the published objects in the cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_api::{PodDeploymentStatus, WithheldFile, WithheldReason};
use haptic_kubernetes::{
    Api, ApiError, DeletePreconditions, Deletion, ListContent,
    kinds::{CFG, CRT_LIST_FILE, GENERAL_FILE, Kind, MAP_FILE, decode_metadata, to_json},
};
use haptic_model::{CONFIG_PATH, File};
use haptic_pipeline::clock::Timestamp;
use haptic_stages::events::Render;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use crate::{
    config_state::ConfigOwner,
    owner::is_owned_by,
    publisher::{
        PublisherSettings,
        encode::{Encoded, encode},
        output::{
            Key, KindCache, MAX_LABEL_LENGTH, NAME_LABEL, OWNER_LABEL, Output, PARTS_ANNOTATION, PublishedFile,
            RedactedText, first_name, part_name,
        },
        published_status::{PublishedSet, Recency, previous_pod_statuses},
    },
    rollout::Rollout,
    update::StatusPatch,
};

const KINDS: [Kind; 4] = [CFG, MAP_FILE, GENERAL_FILE, CRT_LIST_FILE];

pub(super) struct PublishedCache {
    api: Api,
    owner: ConfigOwner,
    objects: BTreeMap<Key, CachedObject>,
    /// Keyed by the name of the `HAProxyCfg`.
    sets: BTreeMap<Arc<str>, PublishedSet>,
    /// The pod statuses that a previous leader published.
    previous_pods: BTreeMap<String, PodDeploymentStatus>,
    /// The most recently published set that is complete.
    newest: Option<Arc<str>>,
    kinds: KindCache,
    resync: u64,
}

/// A published object, or one part of a split file.
#[derive(Debug)]
struct CachedObject {
    uid: String,
    /// Increases when the content is changed.
    generation: i64,
    /// The number of parts. Meaningful on the first part only.
    parts: usize,
    /// Whether another client may have modified the content.
    maybe_modified: bool,
}

// === impl PublishedCache ===

impl PublishedCache {
    /// Lists the objects that previous leaders published.
    pub(super) async fn read(api: &Api, owner: &ConfigOwner, resync: u64) -> Result<Self, ApiError> {
        let mut cache = Self {
            api: api.clone(),
            owner: owner.clone(),
            objects: BTreeMap::new(),
            sets: BTreeMap::new(),
            previous_pods: BTreeMap::new(),
            newest: None,
            kinds: KindCache::default(),
            resync,
        };
        for kind in KINDS {
            cache.delete_restored(kind).await?;
            let listing = if kind == CFG {
                ListContent::Whole
            } else {
                ListContent::Metadata
            };
            for (metadata, object) in cache.list(kind, listing).await? {
                let Some(key) = cache.cache_object(kind, metadata) else {
                    continue;
                };
                if kind == CFG && first_name(&key.name) == &*key.name {
                    cache.sets.insert(key.name, PublishedSet::from_object(&object)?);
                }
            }
        }
        cache.previous_pods = previous_pod_statuses(cache.sets.values());
        Ok(cache)
    }

    pub(super) fn owner(&self) -> &ConfigOwner {
        &self.owner
    }

    /// Lists the objects again to detect changes by other clients.
    pub(super) async fn resync(&mut self, resync: u64) -> Result<(), ApiError> {
        if self.resync == resync {
            return Ok(());
        }
        let mut seen = BTreeSet::new();
        for kind in KINDS {
            for (metadata, _) in self.list(kind, ListContent::Metadata).await? {
                seen.extend(self.cache_object(kind, metadata));
            }
        }
        self.objects.retain(|key, _| seen.contains(key));
        self.sets.retain(|name, _| {
            seen.contains(&Key {
                kind: CFG,
                name: name.clone(),
            })
        });
        self.resync = resync;
        Ok(())
    }

    /// Publishes a render, writing the configuration after its files.
    pub(super) async fn put(&mut self, render: &Arc<Render>, settings: &PublisherSettings) -> Result<(), ApiError> {
        let mut output = Output::from_render(render, &self.owner, &mut self.kinds);
        let name = output.config.key.name.clone();
        if let Some(set) = self.sets.get(&name) {
            // Files that were too large before are still too large.
            for file in set
                .withheld
                .iter()
                .filter(|file| file.reason == WithheldReason::TooLarge)
            {
                if output.files.iter().any(|known| *known.path == *file.path) {
                    output.withhold(&file.path, file.reason);
                }
            }
        }
        let files = &render.output.rendered.files;
        for file in output.files.clone() {
            if self.is_published(&file.key) {
                continue;
            }
            let content = files
                .get(&*file.path)
                .expect("the output was built from these files")
                .clone();
            let plan = &output.plan;
            if let Err(reason) = self.put_file(&file, plan, content, settings).await? {
                output.withhold(&file.path, reason);
            }
        }
        if !self.is_published(&output.config.key) {
            let config = files
                .get(CONFIG_PATH)
                .expect("every render has a configuration")
                .clone();
            let written = self.put_file(&output.config, &output.plan, config, settings).await?;
            if let Err(reason) = written {
                output.withheld.push(WithheldFile {
                    path: CONFIG_PATH.to_owned(),
                    reason,
                });
                let redacted_text = RedactedText::withheld(reason);
                let encoded = Encoded {
                    compressed: false,
                    parts: vec![redacted_text.text.clone()],
                };
                self.apply(&output.config, &output.plan, &redacted_text, &encoded)
                    .await?;
            }
        } else if let Some(set) = self.sets.get(&name) {
            output
                .withheld
                .extend(set.withheld.iter().filter(|file| file.path == CONFIG_PATH).cloned());
        }
        let generation = self.objects.get(&output.config.key).map(|known| known.generation);
        let set = PublishedSet::put(&output, &self.owner, generation, self.sets.remove(&name));
        self.sets.insert(name.clone(), set);
        self.newest = Some(name);
        Ok(())
    }

    /// Writes the pod reports to the status of every configuration that a pod uses. One failed write does not stop the
    /// others.
    pub(super) async fn write_status(&mut self, rollout: &Rollout, now: Timestamp) -> Result<(), ApiError> {
        if !rollout.has_discovered() {
            return Ok(());
        }
        let entries = rollout.entries(&self.previous_pods);
        let latest = self.latest();
        let objects = CFG.objects(&self.api, &self.owner.namespace);
        let mut result = Ok(());
        // The newest set comes last, so that a new leader never finds it updated before the others are superseded.
        let mut sets: Vec<_> = self.sets.iter_mut().collect();
        sets.sort_by_key(|(name, _)| Some(*name) == latest.as_ref());
        for (name, set) in sets {
            let place = if Some(name) == latest.as_ref() {
                Recency::Newest
            } else {
                Recency::Older
            };
            let Some(status) = set.status(&entries, place, now) else {
                continue;
            };
            let Some(patch) = StatusPatch::between(set.stored_status(), &status) else {
                continue;
            };
            let response = objects.merge_status(name, &to_json(&patch)).await;
            if let Err(error) = response.and_then(|written| set.written(&written)) {
                result = Err(error);
            }
        }
        result
    }

    /// Deletes the objects that no pod uses any more. Does nothing until the newest set is complete.
    pub(super) async fn delete_unused(&mut self, rollout: &Rollout) -> Result<(), ApiError> {
        let Some(newest) = self.newest.clone().filter(|_| rollout.has_discovered()) else {
            return Ok(());
        };
        let entries = rollout.entries(&self.previous_pods);
        self.sets
            .retain(|name, set| *name == newest || set.is_reported(&entries));
        let mut keep = BTreeSet::new();
        for (name, set) in &self.sets {
            keep.insert(Key {
                kind: CFG,
                name: name.clone(),
            });
            keep.extend(set.files.iter().cloned());
        }
        let is_kept = |key: &Key| {
            keep.contains(&Key {
                kind: key.kind,
                name: first_name(&key.name).into(),
            })
        };
        let gone: Vec<Key> = self.objects.keys().filter(|key| !is_kept(key)).cloned().collect();
        for key in gone {
            let identity = DeletePreconditions {
                uid: self.objects[&key].uid.clone(),
                resource_version: None,
            };
            let objects = key.kind.objects(&self.api, &self.owner.namespace);
            let (Deletion::Done | Deletion::NotFound) = objects.delete(&key.name, &identity).await?;
            self.objects.remove(&key);
        }
        Ok(())
    }

    /// Returns the set that this leader, or else a previous one, published last.
    fn latest(&self) -> Option<Arc<str>> {
        let last = || {
            self.sets
                .iter()
                .max_by_key(|(_, set)| set.publication_order())
                .map(|(name, _)| name.clone())
        };
        self.newest.clone().or_else(last)
    }

    /// Deletes the objects of an earlier configuration object that a backup has restored without their owner.
    async fn delete_restored(&self, kind: Kind) -> Result<(), ApiError> {
        let ConfigOwner { namespace, name, uid } = &self.owner;
        if name.len() > MAX_LABEL_LENGTH {
            return Ok(());
        }
        let objects = kind.objects(&self.api, namespace);
        for object in objects
            .list(
                &format!("{NAME_LABEL}={name},{OWNER_LABEL}!={uid}"),
                ListContent::Metadata,
            )
            .await?
        {
            let ObjectMeta {
                name: Some(name),
                uid: Some(uid),
                owner_references: None,
                ..
            } = decode_metadata(&object)?
            else {
                continue;
            };
            objects
                .delete(
                    &name,
                    &DeletePreconditions {
                        uid,
                        resource_version: None,
                    },
                )
                .await?;
        }
        Ok(())
    }

    /// Lists the configuration's objects of one kind, each with its decoded metadata.
    async fn list(&self, kind: Kind, listing: ListContent) -> Result<Vec<(ObjectMeta, Value)>, ApiError> {
        let objects = kind.objects(&self.api, &self.owner.namespace);
        let mut owned = Vec::new();
        for object in objects
            .list(&format!("{OWNER_LABEL}={}", self.owner.uid), listing)
            .await?
        {
            let metadata = decode_metadata(&object)?;
            // Check the owner reference too, because a label is easily copied.
            if is_owned_by(&metadata, &self.owner) {
                owned.push((metadata, object));
            }
        }
        Ok(owned)
    }

    /// Caches an object from a list or a write response.
    fn cache_object(&mut self, kind: Kind, metadata: ObjectMeta) -> Option<Key> {
        let key = Key {
            kind,
            name: metadata.name?.into(),
        };
        let uid = metadata.uid?;
        let generation = metadata.generation.unwrap_or(1);
        let parts = metadata
            .annotations
            .and_then(|all| all.get(PARTS_ANNOTATION)?.parse().ok())
            .unwrap_or(1);
        // A published object stays at generation 1 unless another client changes it.
        let expected = self
            .objects
            .get(&key)
            .filter(|known| known.uid == uid)
            .map_or(1, |known| known.generation);
        let maybe_modified = generation != expected;
        self.objects.insert(
            key.clone(),
            CachedObject {
                uid,
                generation,
                parts,
                maybe_modified,
            },
        );
        Some(key)
    }

    /// Returns whether all parts exist unmodified.
    fn is_published(&self, key: &Key) -> bool {
        let Some(first) = self.objects.get(key) else {
            return false;
        };
        (0..first.parts).all(|part| {
            let key = Key {
                kind: key.kind,
                name: part_name(&key.name, part).into(),
            };
            self.objects.get(&key).is_some_and(|known| !known.maybe_modified)
        })
    }

    async fn put_file(
        &mut self,
        published: &PublishedFile,
        plan: &str,
        file: File,
        settings: &PublisherSettings,
    ) -> Result<Result<(), WithheldReason>, ApiError> {
        let settings = settings.clone();
        let encoded = blocking(move || {
            let redacted_text = RedactedText::from_file(&file)?;
            let encoded = encode(redacted_text.text.clone(), &settings).ok_or(WithheldReason::TooLarge)?;
            Ok((redacted_text, encoded))
        });
        match encoded.await {
            Err(reason) => Ok(Err(reason)),
            Ok((redacted_text, encoded)) => match self.apply(published, plan, &redacted_text, &encoded).await {
                Ok(()) => Ok(Ok(())),
                // This API server has a lower size limit than usual.
                Err(error) if error.is_too_large() => Ok(Err(WithheldReason::TooLarge)),
                Err(error) => Err(error),
            },
        }
    }

    /// Applies all parts. The first is written last, because it holds the part count.
    async fn apply(
        &mut self,
        published: &PublishedFile,
        plan: &str,
        redacted_text: &RedactedText,
        encoded: &Encoded,
    ) -> Result<(), ApiError> {
        let kind = published.key.kind;
        let objects = kind.objects(&self.api, &self.owner.namespace);
        for part in (0..encoded.parts.len()).rev() {
            let name = part_name(&published.key.name, part);
            let object = published.object(&self.owner, plan, redacted_text, encoded, part);
            let response = objects.apply(&name, &object).await?;
            self.cache_object(kind, decode_metadata(&response)?);
            if let Some(known) = self.objects.get_mut(&Key {
                kind,
                name: name.as_str().into(),
            }) {
                // This content was just written here, whatever its generation.
                known.maybe_modified = false;
            }
        }
        Ok(())
    }
}

/// Runs `work` on a blocking thread.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The runtime is shutting down.
            Err(_) => std::future::pending().await,
        },
    }
}
