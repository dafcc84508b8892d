//! Applies and prunes the objects that templates own.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use haptic_kubernetes::{
    Api, ApiError, DeletePreconditions, Discovery, Objects, ServedResource, WatchRequest,
    kinds::{CONFIG, to_json},
};
use haptic_model::{Declarations, DeclaredObject, Digest, Framer, ObjectKey, ObjectRef};
use haptic_pipeline::declared::{
    OwnedKind, WriteAccess, annotated_manifest, declared_for, is_applied_by, is_subset, skipped_unit,
};
use haptic_stages::events::Render;
use haptic_store::Snapshot;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Changes, Installation, Listed, Listing, MAX_ATTEMPTS, Watches, WriteError, Writer};
use crate::{
    applier::{address_pass::field_manager, inputs::StatusInputs},
    config_state::ConfigOwner,
    owner::config_reference,
    rollout::RolloutState,
};

/// The label by which owned objects are recognised and pruned.
pub(super) const OWNER_LABEL: &str = "haptic.rs/owner";
/// The digest of the applied manifest. Comparing fields cannot show that the manifest has lost one.
const DIGEST_ANNOTATION: &str = "haptic.rs/manifest-digest";
/// How long objects wait for the pods to acknowledge their render, so that one failing pod cannot block them.
const DEPLOYMENT_WAIT: Duration = Duration::from_secs(10);
/// A resource version that no object has. An apply with it creates the object, or fails with a conflict if it exists.
const MUST_NOT_EXIST: &str = "1";

#[derive(Clone)]
pub(in crate::applier) struct ObjectWriter {
    api: Api,
    access: Arc<WriteAccess>,
    watches: Watches,
    owner: Option<ConfigOwner>,
    installation: Arc<Installation>,
    declarations: Declarations,
    /// The snapshot from which `declarations` were rendered.
    rendered_from: Option<Arc<Snapshot>>,
    /// The sequence number of the render that `declarations` are from.
    seq: Option<u64>,
    /// Since when a newer render has been waiting for the pods.
    waiting_since: Option<Instant>,
    /// The newest snapshot, in which the next one shows deletions.
    snapshot: Option<Arc<Snapshot>>,
    resync_count: Option<u64>,
    /// The undeclared objects that are kept, by the skipped unit that declared them.
    kept: Arc<Mutex<BTreeMap<Arc<str>, Vec<ObjectKey>>>>,
    /// The result of the last discovery of each resource that is served.
    served: Arc<Mutex<BTreeMap<Arc<str>, ServedResource>>>,
}

pub(in crate::applier) enum WrittenObject {
    Applied(Arc<DeclaredObject>),
    /// The object is not declared, but the unit with this key, which declared it, is skipped or named by `keep_resources`.
    Kept(Arc<str>),
}

// === impl ObjectWriter ===

impl ObjectWriter {
    pub(in crate::applier) fn new(
        api: Api,
        access: Arc<WriteAccess>,
        watches: Watches,
        installation: Installation,
    ) -> Self {
        Self {
            api,
            access,
            watches,
            owner: None,
            installation: Arc::new(installation),
            declarations: Declarations::default(),
            rendered_from: None,
            seq: None,
            waiting_since: None,
            snapshot: None,
            resync_count: None,
            kept: Arc::default(),
            served: Arc::default(),
        }
    }

    /// Returns the render whose objects should exist, if it is newer than the current one.
    fn next_render<'a>(&mut self, inputs: &'a StatusInputs, newest: &'a Arc<Render>) -> Option<&'a Arc<Render>> {
        let is_overdue = self
            .waiting_since
            .is_some_and(|since| since.elapsed() >= DEPLOYMENT_WAIT);
        let has_no_pods = inputs.rollout.plan_state(newest.plan()) == RolloutState::NoPods;
        let render = if is_overdue || has_no_pods {
            Some(newest)
        } else {
            inputs.settled.as_ref()
        };
        let render = render.filter(|render| self.seq < Some(render.seq));
        if let Some(render) = render {
            self.seq = Some(render.seq);
            self.waiting_since = None;
        }
        if self.seq < Some(newest.seq) {
            self.waiting_since.get_or_insert_with(Instant::now);
        }
        render
    }

    /// Returns the declared objects that have left the watches since the last render.
    fn deleted(&mut self, snapshot: &Arc<Snapshot>) -> Vec<ObjectKey> {
        let earlier = self.snapshot.replace(snapshot.clone());
        let Some(earlier) = earlier.filter(|_| !self.declarations.objects.is_empty()) else {
            return Vec::new();
        };
        let mut deleted = Vec::new();
        for object in snapshot.removed_since(&earlier) {
            let kinds = self
                .access
                .owned
                .iter()
                .filter(|kind| kind.resource.is_kind(&object.kind));
            let keys = kinds.map(|kind| ObjectKey::new(&kind.resource.name, &object));
            deleted.extend(keys.filter(|key| self.declarations.objects.contains_key(key)));
        }
        // Several watches may cover one object.
        deleted.sort();
        deleted.dedup();
        deleted
    }

    fn context(&self, resource: &str) -> Option<(&OwnedKind, &ConfigOwner)> {
        self.access
            .owned
            .iter()
            .find(|kind| *kind.resource.name == *resource)
            .zip(self.owner.as_ref())
    }

    async fn discover(&self, kind: &OwnedKind) -> Result<Option<ServedResource>, ApiError> {
        let served = Discovery::new(self.api.clone())
            .resolve(&WatchRequest::whole(kind.resource.clone()))
            .await?;
        match &served {
            Some(served) => self.served.lock().insert(kind.resource.name.clone(), served.clone()),
            None => self.served.lock().remove(&kind.resource.name),
        };
        Ok(served)
    }

    fn objects(&self, served: &ServedResource, owner: &ConfigOwner, namespace: &str) -> Objects {
        Objects::in_scope(&self.api, &served.api_version, &served.resources, namespace).managed_by(field_manager(owner))
    }

    /// Returns the state of an existing object of ours, if it needs no write.
    fn up_to_date(
        &self,
        kind: &OwnedKind,
        owner: &ConfigOwner,
        key: &ObjectKey,
        live: &Value,
    ) -> Option<WrittenObject> {
        let Some(declared) = self.declarations.objects.get(key) else {
            let unit: Arc<str> = skipped_unit(&self.declarations, live)?.into();
            let mut kept = self.kept.lock();
            let keys = kept.entry(unit.clone()).or_default();
            if !keys.contains(key) {
                keys.push(key.clone());
            }
            return Some(WrittenObject::Kept(unit));
        };
        let mut manifest = self.manifest(kind, owner, declared);
        // The items of a list omit these fields for built-in kinds.
        manifest
            .as_object_mut()?
            .retain(|name, _| name != "apiVersion" && name != "kind");
        let is_applied = is_subset(&manifest, live) && is_applied_by(&field_manager(owner), &manifest, live);
        is_applied.then(|| WrittenObject::Applied(declared.clone()))
    }

    /// Returns the manifest to apply.
    fn manifest(&self, kind: &OwnedKind, owner: &ConfigOwner, declared: &DeclaredObject) -> Value {
        let mut manifest = annotated_manifest(declared);
        let digest = Digest::compute(manifest.to_string().as_bytes());
        let metadata = &mut manifest["metadata"];
        metadata["annotations"][DIGEST_ANNOTATION] = digest.to_string().into();
        metadata["labels"][OWNER_LABEL] = label(&kind.resource.resources, owner).into();
        // The garbage collector deletes an object once all of its owners are gone. With two, the object outlasts a
        // recreation of either, but not an uninstallation.
        if let Some(installation) = self
            .installation
            .owner()
            .filter(|_| declared.object.namespace == owner.namespace)
        {
            let mut references = metadata["ownerReferences"].as_array().cloned().unwrap_or_default();
            references.extend([
                json!({ "apiVersion": CONFIG.api_version, "kind": CONFIG.name, "name": &*owner.name, "uid": &*owner.uid }),
                to_json(&installation),
            ]);
            metadata["ownerReferences"] = references.into();
        }
        manifest
    }

    /// Applies or deletes an object, on the condition that it is still as in `live`.
    async fn write_once(
        &self,
        (kind, owner): (&OwnedKind, &ConfigOwner),
        objects: &Objects,
        key: &ObjectKey,
        live: Option<Value>,
    ) -> Result<Option<WrittenObject>, WriteError> {
        let declared = self.declarations.objects.get(key);
        if let Some(live) = &live {
            if live["metadata"]["labels"][OWNER_LABEL] != label(&kind.resource.resources, owner) {
                let message = "it already exists, and this configuration does not own it".to_owned();
                let hint = "delete the existing object, or declare another name";
                return if declared.is_some() {
                    Err(WriteError::Impossible { message, hint })
                } else {
                    Ok(None)
                };
            }
            if let Some(written) = self.up_to_date(kind, owner, key, live) {
                return Ok(Some(written));
            }
        }
        let field = |name: &str| {
            live.as_ref()
                .and_then(|live| live["metadata"][name].as_str())
                .map(str::to_owned)
        };
        let Some(declared) = declared else {
            if let Some(uid) = field("uid").filter(|_| field("deletionTimestamp").is_none()) {
                // The render may lack the declaration only because a watch lags.
                if let (Some(source), Some(snapshot)) = (live.as_ref().and_then(declared_for), &self.rendered_from) {
                    self.watches.confirm(&self.api, snapshot, &source).await?;
                }
                objects
                    .delete(
                        &key.name,
                        &DeletePreconditions {
                            uid,
                            resource_version: field("resourceVersion"),
                        },
                    )
                    .await?;
            }
            return Ok(None);
        };
        let mut manifest = self.manifest(kind, owner, declared);
        manifest["metadata"]["resourceVersion"] = field("resourceVersion").as_deref().unwrap_or(MUST_NOT_EXIST).into();
        objects.apply(&key.name, &manifest).await?;
        Ok(Some(WrittenObject::Applied(declared.clone())))
    }
}

impl Writer for ObjectWriter {
    type Live = Value;
    type Written = WrittenObject;

    fn advance(&mut self, inputs: &StatusInputs) -> Option<Changes> {
        let owner = inputs.config_state.owner.as_ref()?;
        let newest = inputs.newest.as_ref()?;
        if self.access.owned.is_empty() {
            return None;
        }
        let mut changes = Changes::default();
        if let Some(render) = self.next_render(inputs, newest) {
            let declarations = render.output.rendered.declarations.clone();
            changes.keys = declarations.objects_changed_since(&self.declarations);
            self.declarations = declarations;
            self.rendered_from = Some(render.snapshot.clone());
            self.kept.lock().retain(|unit, keys| {
                let is_skipped = self.declarations.skipped_units.contains(unit);
                if !is_skipped {
                    changes.keys.append(keys);
                }
                is_skipped
            });
        }
        changes.deleted = self.deleted(&newest.snapshot);
        changes.recheck = self.waiting_since.map(|since| since + DEPLOYMENT_WAIT);
        // Listing prunes, so it must wait for the first declarations.
        if self.seq.is_some() {
            changes.relist = self.resync_count.replace(inputs.resync_count) != Some(inputs.resync_count);
            changes.relist |= self.owner.replace(owner.clone()).as_ref() != Some(owner);
        }
        Some(changes)
    }

    fn resources(&self) -> Vec<Arc<str>> {
        self.access
            .owned
            .iter()
            .map(|kind| kind.resource.name.clone())
            .collect()
    }

    fn declared(&self) -> impl Iterator<Item = &ObjectKey> {
        self.declarations.objects.keys()
    }

    fn delay(&self, key: &ObjectKey, written: Option<&WrittenObject>) -> Option<Duration> {
        let is_current = match (self.declarations.objects.get(key), written) {
            (Some(declared), Some(WrittenObject::Applied(applied))) => declared == applied,
            (None, Some(WrittenObject::Kept(unit))) => self.declarations.skipped_units.contains(unit),
            (None, None) => true,
            _ => false,
        };
        (!is_current).then_some(Duration::ZERO)
    }

    async fn list(&self, resource: &Arc<str>) -> Result<Listing<Self>, WriteError> {
        let mut listing = Vec::new();
        let Some((kind, owner)) = self.context(resource) else {
            return Ok(listing);
        };
        let Some(served) = self.discover(kind).await? else {
            return if kind.resource.optional {
                Ok(listing)
            } else {
                Err(not_served(kind))
            };
        };
        if !served.namespaced && kind.namespace().is_some() {
            let message = format!("{} is cluster-scoped", served.kind);
            return Err(WriteError::Impossible {
                message,
                hint: "set its `scope` to Cluster",
            });
        }
        self.installation.refresh(&self.api, &owner.namespace).await?;
        let visit = |object: Value| {
            let text = |name: &str| Arc::from(object["metadata"][name].as_str().unwrap_or_default());
            let key = ObjectKey {
                resource: resource.clone(),
                namespace: text("namespace"),
                name: text("name"),
            };
            let listed = self
                .up_to_date(kind, owner, &key, &object)
                .map_or(Listed::Differs(object), Listed::UpToDate);
            listing.push((key, listed));
        };
        let selector = format!("{OWNER_LABEL}={}", label(&kind.resource.resources, owner));
        self.objects(&served, owner, kind.namespace().unwrap_or_default())
            .for_each(&selector, "", visit)
            .await?;
        Ok(listing)
    }

    async fn write(&self, key: &ObjectKey, mut listed: Option<Value>) -> Result<Option<WrittenObject>, WriteError> {
        let Some((kind, owner)) = self.context(&key.resource) else {
            return Ok(None);
        };
        let known = self.served.lock().get(&key.resource).cloned();
        let served = if known.is_some() {
            known
        } else {
            self.discover(kind).await?
        };
        let is_declared = self.declarations.objects.contains_key(key);
        let served = match served {
            Some(served) if served.namespaced != key.namespace.is_empty() => served,
            _ if !is_declared => return Ok(None),
            None => return Err(not_served(kind)),
            Some(served) => {
                let (scope, hint) = if served.namespaced {
                    ("namespaced", "set `metadata.namespace` in the manifest")
                } else {
                    ("cluster-scoped", "remove `metadata.namespace` from the manifest")
                };
                return Err(WriteError::Impossible {
                    message: format!("{} is {scope}", served.kind),
                    hint,
                });
            }
        };
        let objects = self.objects(&served, owner, &key.namespace);
        let mut attempt = 1;
        loop {
            let live = if listed.is_some() {
                listed.take()
            } else {
                objects.get(&key.name).await?
            };
            match self.write_once((kind, owner), &objects, key, live).await {
                Err(WriteError::Api(error)) if error.is_conflict() && attempt < MAX_ATTEMPTS => attempt += 1,
                result => return result,
            }
        }
    }

    fn describe(&self, key: &ObjectKey) -> (String, Option<ObjectRef>) {
        let config = self.owner.as_ref().map(config_reference);
        match self.declarations.objects.get(key) {
            Some(declared) => (
                format!("apply {}", declared.object),
                declared.declared_by.clone().or(config),
            ),
            None if key.name.is_empty() => (format!("list ownedResources.{}", key.resource), config),
            None => (format!("delete {key}"), config),
        }
    }
}

/// Returns the value of the owner label. It does not use the configuration's UID, so that a reinstallation recognises
/// the objects in other namespaces. It includes the resource, because Kubernetes copies the labels of a Service to its
/// EndpointSlices.
pub(super) fn label(resources: &str, owner: &ConfigOwner) -> String {
    let mut framer = Framer::default();
    framer.field(&*owner.namespace).field(&*owner.name).field(resources);
    framer.finish().to_string().chars().take(32).collect()
}

fn not_served(kind: &OwnedKind) -> WriteError {
    let message = format!(
        "the API server does not serve `{}` of {}",
        kind.resource.resources, kind.resource.versions[0]
    );
    WriteError::Impossible {
        message,
        hint: "install its CRD, or correct ownedResources",
    }
}
