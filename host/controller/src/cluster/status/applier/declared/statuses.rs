//! Writes the statuses that templates declare.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use haptic_kubernetes::{Api, Discovery, Objects, WatchRequest};
use haptic_model::{DeclaredStatus, ObjectKey, ObjectRef};
use haptic_pipeline::{
    clock::WallClock,
    declared::{Fields, Progress, StatusKind, WriteAccess, merge_patch, merged_status, with_declared, without_own},
};
use serde_json::{Value, json};

use super::{Changes, Listed, Listing, MAX_ATTEMPTS, WriteError, Writer};
use crate::{
    cluster::{
        kinds::{config_reference, decode, record},
        own_writes::OwnWrites,
        status::applier::{ingress_pass::field_manager, inputs::StatusInputs},
    },
    status::config_state::ConfigOwner,
};

/// How long a status waits for its `deployed` layers. Most deployments are faster, which saves a write and avoids a
/// transition of the conditions.
const DEPLOYMENT_WAIT: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub(in crate::cluster::status::applier) struct StatusWriter {
    api: Api,
    access: Arc<WriteAccess>,
    own_writes: OwnWrites,
    clock: WallClock,
    owner: Option<ConfigOwner>,
    manager: Arc<str>,
    progress: Progress,
    /// `None` until the first render.
    resync_count: Option<u64>,
}

/// The parts of an object that decide on a status write.
pub(in crate::cluster::status::applier) struct LiveStatus {
    api_version: Arc<str>,
    uid: String,
    resource_version: String,
    status: Fields,
    /// The types in `ownConditions` that only this configuration has written.
    written_conditions: BTreeSet<String>,
}

pub(in crate::cluster::status::applier) struct WrittenStatus {
    declared: Arc<DeclaredStatus>,
    applying: Vec<bool>,
}

// === impl StatusWriter ===

impl StatusWriter {
    pub(in crate::cluster::status::applier) fn new(
        api: Api,
        access: Arc<WriteAccess>,
        own_writes: OwnWrites,
        clock: WallClock,
    ) -> Self {
        let (manager, progress) = ("".into(), Progress::default());
        Self { api, access, own_writes, clock, owner: None, manager, progress, resync_count: None }
    }

    fn kind(&self, resource: &str) -> Option<&StatusKind> {
        self.access.statuses.iter().find(|kind| *kind.resource.name == *resource)
    }

    fn objects(&self, kind: &StatusKind, api_version: &str, namespace: &str) -> Objects {
        Objects::in_scope(&self.api, api_version, &kind.resource.resources, namespace)
            .managed_by(self.manager.to_string())
    }

    fn live(&self, kind: &StatusKind, api_version: &Arc<str>, mut object: Value) -> LiveStatus {
        let metadata = &object["metadata"];
        let text = |name: &str| metadata[name].as_str().unwrap_or_default().to_owned();
        let written = kind.own_conditions.iter().filter(|condition| is_only_writer(metadata, &self.manager, condition));
        let (uid, resource_version, written_conditions) =
            (text("uid"), text("resourceVersion"), written.cloned().collect());
        let status = if let Some(Value::Object(status)) = object.get_mut("status").map(Value::take) {
            status
        } else {
            Fields::new()
        };
        LiveStatus { api_version: api_version.clone(), uid, resource_version, status, written_conditions }
    }

    /// Returns the merge patch for an object's status, and the declaration that the object matches afterwards.
    fn compare(&self, kind: &StatusKind, key: &ObjectKey, live: &LiveStatus) -> (Fields, Option<WrittenStatus>) {
        let Some(written) = self.written(key, &live.status) else {
            let status = without_own(kind, &live.status, |condition| live.written_conditions.contains(condition));
            return (merge_patch(&live.status, &status), None);
        };
        // The object was recreated. A later render declares the status of the new one.
        if written.declared.subject.uid.as_deref().is_some_and(|uid| uid != live.uid) {
            return (Fields::new(), Some(written));
        }
        let declared = merged_status(&written.declared, &written.applying);
        let status = with_declared(kind, &declared, &live.status, self.clock.timestamp());
        (merge_patch(&live.status, &status), Some(written))
    }

    fn written(&self, key: &ObjectKey, live: &Fields) -> Option<WrittenStatus> {
        let declared = self.progress.newest.statuses.get(key)?;
        Some(WrittenStatus { declared: declared.clone(), applying: self.progress.applying(key, declared, live) })
    }

    /// Returns the API version in which to read an object, or `None` if its kind is not served.
    async fn api_version(&self, kind: &StatusKind, key: &ObjectKey) -> Result<Option<Arc<str>>, WriteError> {
        if let Some(declared) = self.progress.newest.statuses.get(key) {
            return Ok(Some(declared.subject.api_version.clone()));
        }
        if let [only] = kind.resource.versions.as_slice() {
            return Ok(Some(only.as_str().into()));
        }
        let served = Discovery::new(self.api.clone()).resolve(&WatchRequest::whole(kind.resource.clone())).await?;
        Ok(served.map(|served| served.api_version))
    }
}

impl Writer for StatusWriter {
    type Live = LiveStatus;
    type Written = WrittenStatus;

    fn advance(&mut self, inputs: &StatusInputs) -> Option<Changes> {
        let (owner, newest) = (inputs.config_state.owner.as_ref(), inputs.newest.as_ref()?);
        if self.owner.is_none() {
            self.manager = field_manager(owner?).into();
            self.owner = owner.cloned();
        }
        let progress = Progress {
            newest: newest.output.rendered.declarations.clone(),
            deployed: inputs.settled.as_ref().map(|settled| settled.output.rendered.declarations.clone()),
        };
        let keys = progress.statuses_changed_since(&self.progress);
        self.progress = progress;
        let relist = self.resync_count.replace(inputs.resync_count) != Some(inputs.resync_count);
        Some(Changes { keys, relist, ..Changes::default() })
    }

    fn resources(&self) -> Vec<Arc<str>> {
        self.access.statuses.iter().map(|kind| kind.resource.name.clone()).collect()
    }

    fn declared(&self) -> impl Iterator<Item = &ObjectKey> {
        self.progress.newest.statuses.keys()
    }

    fn delay(&self, key: &ObjectKey, written: Option<&WrittenStatus>) -> Option<Duration> {
        let Some(wanted) = self.written(key, &Fields::new()) else { return written.map(|_| Duration::ZERO) };
        // Before the first acknowledgement, the live status decides which layers apply.
        let is_current = |written: &WrittenStatus| {
            written.declared == wanted.declared
                && (self.progress.deployed.is_none() || written.applying == wanted.applying)
        };
        let delay = if wanted.applying.contains(&false) { DEPLOYMENT_WAIT } else { Duration::ZERO };
        (!written.is_some_and(is_current)).then_some(delay)
    }

    async fn list(&self, resource: &Arc<str>) -> Result<Listing<Self>, WriteError> {
        let mut listing = Vec::new();
        let Some(kind) = self.kind(resource) else { return Ok(listing) };
        let watch = &kind.resource;
        let served = Discovery::new(self.api.clone()).resolve(&WatchRequest::whole(watch.clone())).await?;
        let Some(served) = served else { return Ok(listing) };
        let mut namespaces: BTreeSet<&str> = watch.namespaces.iter().map(String::as_str).collect();
        if namespaces.is_empty() || !served.namespaced {
            namespaces = BTreeSet::from([""]);
        }
        // RBAC may allow the list only for one name.
        let name = watch.field_selector.server_requirements().find(|(path, _)| path == "metadata.name");
        let (labels, fields) = (watch.label_selector.to_string(), name.map(|(_, name)| name).unwrap_or_default());
        for namespace in namespaces {
            let visit = |object: Value| {
                let text = |name: &str| Arc::from(object["metadata"][name].as_str().unwrap_or_default());
                let key = ObjectKey { resource: resource.clone(), namespace: text("namespace"), name: text("name") };
                // An object that the watch does not select may belong to another installation.
                if !self.progress.newest.statuses.contains_key(&key) && !watch.field_selector.matches(&object) {
                    return;
                }
                let live = self.live(kind, &served.api_version, object);
                match self.compare(kind, &key, &live) {
                    (patch, _) if !patch.is_empty() => listing.push((key, Listed::Differs(live))),
                    (_, Some(written)) => listing.push((key, Listed::UpToDate(written))),
                    (_, None) => {}
                }
            };
            self.objects(kind, &served.api_version, namespace).for_each(&labels, &fields, visit).await?;
        }
        Ok(listing)
    }

    async fn write(
        &self,
        key: &ObjectKey,
        mut listed: Option<LiveStatus>,
    ) -> Result<Option<WrittenStatus>, WriteError> {
        let Some(kind) = self.kind(&key.resource) else { return Ok(None) };
        let api_version = match &listed {
            Some(live) => Some(live.api_version.clone()),
            None => self.api_version(kind, key).await?,
        };
        let Some(api_version) = api_version else { return Ok(None) };
        let objects = self.objects(kind, &api_version, &key.namespace);
        let mut attempt = 1;
        loop {
            let live = match listed.take() {
                Some(live) => live,
                None => match objects.get(&key.name).await? {
                    Some(object) => self.live(kind, &api_version, object),
                    None => return Ok(self.written(key, &Fields::new())),
                },
            };
            let (status, written) = self.compare(kind, key, &live);
            if status.is_empty() {
                return Ok(written);
            }
            let patch = json!({ "metadata": { "resourceVersion": live.resource_version }, "status": status });
            match objects.merge_status(&key.name, &patch).await {
                Ok(object) => {
                    record(&self.own_writes, &decode(&object)?);
                    return Ok(written);
                }
                Err(error) if (error.is_conflict() || error.is_not_found()) && attempt < MAX_ATTEMPTS => attempt += 1,
                Err(error) if error.is_not_found() => {
                    let message = format!("`{}` has no status subresource", kind.resource.resources);
                    return Err(WriteError::Impossible {
                        message,
                        hint: "add `subresources: {status: {}}` to its CRD",
                    });
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    fn describe(&self, key: &ObjectKey) -> (String, Option<ObjectRef>) {
        let config = self.owner.as_ref().map(config_reference);
        match self.progress.newest.statuses.get(key) {
            Some(declared) => ("write the status".to_owned(), Some(declared.subject.object.clone())),
            None if key.name.is_empty() => (format!("list watchedResources.{} for its statuses", key.resource), config),
            None => (format!("remove the status of {key}"), config),
        }
    }
}

/// Returns whether the field managers show that `manager`, and no other controller, wrote a top-level condition.
fn is_only_writer(metadata: &Value, manager: &str, condition: &str) -> bool {
    let key = format!("k:{}", json!({ "type": condition }));
    let has_condition = |entry: &&Value| {
        let conditions = entry["fieldsV1"]["f:status"]["f:conditions"].as_object();
        // A list that is not keyed by type has one owner, who is recorded without any entries.
        entry["subresource"] == "status" && conditions.is_some_and(|list| list.is_empty() || list.contains_key(&key))
    };
    let mut writers = metadata["managedFields"].as_array().into_iter().flatten().filter(has_condition).peekable();
    writers.peek().is_some() && writers.all(|entry| entry["manager"] == manager)
}
