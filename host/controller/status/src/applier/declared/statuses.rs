//! Writes the statuses that templates declare.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use haptic_kubernetes::{Api, ApiError, Discovery, FIELD_MANAGER, Objects, WatchRequest, kinds::decode};
use haptic_model::{DeclaredStatus, ObjectKey, ObjectRef};
use haptic_pipeline::{
    clock::WallClock,
    declared::{
        Fields, Progress, StatusKind, WriteAccess, is_only_writer, merge_patch, merged_status, status_writers,
        with_declared, without_own,
    },
};
use haptic_store::Snapshot;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::{Changes, Listed, Listing, MAX_ATTEMPTS, WriteError, Writer, watches::is_current};
use crate::{
    applier::{address_pass::field_manager, inputs::StatusInputs},
    config_state::ConfigOwner,
    own_writes::{OwnWrites, record},
    owner::config_reference,
};

/// How long a status waits for its `deployed` layers. Most deployments are faster, which saves a write and avoids a
/// transition of the conditions.
const DEPLOYMENT_WAIT: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub(in crate::applier) struct StatusWriter {
    api: Api,
    access: Arc<WriteAccess>,
    own_writes: OwnWrites,
    clock: WallClock,
    owner: Option<ConfigOwner>,
    manager: Arc<str>,
    progress: Progress,
    /// The snapshot of the newest render.
    snapshot: Option<Arc<Snapshot>>,
    /// `None` until the first render.
    resync_count: Option<u64>,
    /// The maximum lengths of shared lists, as the API server reported them when it rejected a write.
    max_entries: Arc<Mutex<BTreeMap<ListKey, usize>>>,
}

/// The names of a watched resource and of a list in its status.
type ListKey = (Arc<str>, String);

/// The difference between a live status and the declarations.
#[derive(Default)]
struct Difference {
    patch: Fields,
    /// The declaration that the object matches after the patch.
    written: Option<WrittenStatus>,
    /// A shared list that has no room for all declared entries.
    full_list: Option<String>,
}

/// The parts of an object that decide on a status write.
pub(in crate::applier) struct LiveStatus {
    api_version: Arc<str>,
    uid: String,
    resource_version: String,
    status: Fields,
    /// The types in `ownConditions` that only this configuration has written.
    written_conditions: BTreeSet<String>,
    /// The top-level fields that only this configuration has written.
    written_fields: Vec<String>,
}

pub(in crate::applier) struct WrittenStatus {
    declared: Arc<DeclaredStatus>,
    applying: Vec<bool>,
}

// === impl StatusWriter ===

impl StatusWriter {
    pub(in crate::applier) fn new(api: Api, access: Arc<WriteAccess>, own_writes: OwnWrites, clock: WallClock) -> Self {
        let manager = "".into();
        let progress = Progress::default();
        Self {
            api,
            access,
            own_writes,
            clock,
            owner: None,
            manager,
            progress,
            snapshot: None,
            resync_count: None,
            max_entries: Arc::default(),
        }
    }

    fn kind(&self, resource: &str) -> Option<&StatusKind> {
        self.access
            .statuses
            .iter()
            .find(|kind| *kind.resource.name == *resource)
    }

    fn objects(&self, kind: &StatusKind, api_version: &str, namespace: &str) -> Objects {
        Objects::in_scope(&self.api, api_version, &kind.resource.resources, namespace)
            .managed_by(self.manager.to_string())
    }

    fn live(&self, kind: &StatusKind, api_version: &Arc<str>, object: &Value) -> LiveStatus {
        let metadata = &object["metadata"];
        let text = |name: &str| metadata[name].as_str().unwrap_or_default().to_owned();
        let written = kind
            .own_conditions
            .iter()
            .filter(|condition| is_only_writer(metadata, &self.manager, condition));
        let uid = text("uid");
        let resource_version = text("resourceVersion");
        let written_conditions = written.cloned().collect();
        let status = object["status"].as_object().cloned().unwrap_or_default();
        let is_written = |field: &&String| {
            let mut writers = status_writers(metadata, field).peekable();
            writers.peek().is_some() && writers.all(|writer| writer == &*self.manager)
        };
        let written_fields = status.keys().filter(is_written).cloned().collect();
        LiveStatus {
            api_version: api_version.clone(),
            uid,
            resource_version,
            status,
            written_conditions,
            written_fields,
        }
    }

    fn compare(&self, kind: &StatusKind, key: &ObjectKey, live: &LiveStatus) -> Difference {
        let Some(written) = self.written(key, &live.status) else {
            let was_written = |condition: &str| live.written_conditions.contains(condition);
            let status = without_own(kind, &live.status, &live.written_fields, was_written);
            return Difference {
                patch: merge_patch(&live.status, &status),
                ..Difference::default()
            };
        };
        // The object was recreated. A later render declares the status of the new one.
        if written
            .declared
            .subject
            .uid
            .as_deref()
            .is_some_and(|uid| uid != live.uid)
        {
            return Difference {
                written: Some(written),
                ..Difference::default()
            };
        }
        let declared = merged_status(&written.declared, &written.applying);
        let mut status = with_declared(kind, &declared, &live.status, self.clock.timestamp());
        let mut full_list = None;
        for ((_, list), max) in self
            .max_entries
            .lock()
            .iter()
            .filter(|((resource, _), _)| *resource == key.resource)
        {
            // New entries are at the end, so no live one is lost.
            let max = live
                .status
                .get(list)
                .and_then(Value::as_array)
                .map_or(0, Vec::len)
                .max(*max);
            if let Some(entries) = status
                .get_mut(list)
                .and_then(Value::as_array_mut)
                .filter(|entries| entries.len() > max)
            {
                entries.truncate(max);
                full_list = Some(format!(
                    "status.{list} is limited to {max} entries, so an entry is missing"
                ));
            }
        }
        Difference {
            patch: merge_patch(&live.status, &status),
            written: Some(written),
            full_list,
        }
    }

    /// Records the limit of a shared list if `error` reports one. Returns whether it does.
    fn learn_limit(&self, kind: &StatusKind, error: &ApiError) -> bool {
        let ApiError::Rejected(response) = error else {
            return false;
        };
        kind.shared_lists.iter().any(|shared| {
            max_entries(&response.message, &shared.list).is_some_and(|max| {
                self.max_entries
                    .lock()
                    .insert((kind.resource.name.clone(), shared.list.clone()), max);
                true
            })
        })
    }

    /// Returns whether a listed object without a declaration must keep its status: because the render is based on
    /// another version of it, or because another installation with the same controller name serves it.
    fn is_left_alone(&self, kind: &StatusKind, reference: &ObjectRef, object: &Value) -> bool {
        let metadata = &object["metadata"];
        let is_peer = |writer: &str| {
            writer != &*self.manager
                && writer
                    .split_once(':')
                    .is_some_and(|(program, _)| program == FIELD_MANAGER)
        };
        let is_served_by_peer = kind.shared_lists.iter().any(|shared| {
            let entries = object["status"][&shared.list].as_array().into_iter().flatten();
            let mut own = entries.filter(|entry| shared.is_own(entry));
            status_writers(metadata, &shared.list).any(is_peer)
                && own.any(|entry| entry["conditions"][0]["observedGeneration"] == metadata["generation"])
        });
        is_served_by_peer
            || self
                .snapshot
                .as_ref()
                .is_none_or(|snapshot| !is_current(snapshot, &kind.resource, reference, object))
    }

    fn written(&self, key: &ObjectKey, live: &Fields) -> Option<WrittenStatus> {
        let declared = self.progress.newest.statuses.get(key)?;
        Some(WrittenStatus {
            declared: declared.clone(),
            applying: self.progress.applying(key, declared, live),
        })
    }

    /// Returns the API version in which to read an object, or `None` if its kind is not served.
    async fn api_version(&self, kind: &StatusKind, key: &ObjectKey) -> Result<Option<Arc<str>>, WriteError> {
        if let Some(declared) = self.progress.newest.statuses.get(key) {
            return Ok(Some(declared.subject.api_version.clone()));
        }
        if let [only] = kind.resource.versions.as_slice() {
            return Ok(Some(only.as_str().into()));
        }
        let served = Discovery::new(self.api.clone())
            .resolve(&WatchRequest::whole(kind.resource.clone()))
            .await?;
        Ok(served.map(|served| served.api_version))
    }
}

impl Writer for StatusWriter {
    type Live = LiveStatus;
    type Written = WrittenStatus;

    fn advance(&mut self, inputs: &StatusInputs) -> Option<Changes> {
        let owner = inputs.config_state.owner.as_ref();
        let newest = inputs.newest.as_ref()?;
        if self.owner.is_none() {
            self.manager = field_manager(owner?).into();
            self.owner = owner.cloned();
        }
        let settled = inputs
            .settled
            .as_ref()
            .map(|settled| settled.output.rendered.declarations.clone());
        let progress = Progress {
            newest: newest.output.rendered.declarations.clone(),
            deployed: if inputs.is_unserved {
                Some(haptic_model::Declarations::default())
            } else {
                settled
            },
        };
        let keys = progress.statuses_changed_since(&self.progress);
        self.progress = progress;
        self.snapshot = Some(newest.snapshot.clone());
        let relist = self.resync_count.replace(inputs.resync_count) != Some(inputs.resync_count);
        Some(Changes {
            keys,
            relist,
            ..Changes::default()
        })
    }

    fn resources(&self) -> Vec<Arc<str>> {
        self.access
            .statuses
            .iter()
            .map(|kind| kind.resource.name.clone())
            .collect()
    }

    fn declared(&self) -> impl Iterator<Item = &ObjectKey> {
        self.progress.newest.statuses.keys()
    }

    fn delay(&self, key: &ObjectKey, written: Option<&WrittenStatus>) -> Option<Duration> {
        let Some(wanted) = self.written(key, &Fields::new()) else {
            return written.map(|_| Duration::ZERO);
        };
        // Before the first acknowledgement, the live status decides which layers apply.
        let is_current = |written: &WrittenStatus| {
            written.declared == wanted.declared
                && (self.progress.deployed.is_none() || written.applying == wanted.applying)
        };
        let delay = if wanted.applying.contains(&false) {
            DEPLOYMENT_WAIT
        } else {
            Duration::ZERO
        };
        (!written.is_some_and(is_current)).then_some(delay)
    }

    async fn list(&self, resource: &Arc<str>) -> Result<Listing<Self>, WriteError> {
        let mut listing = Vec::new();
        let Some(kind) = self.kind(resource) else {
            return Ok(listing);
        };
        let watch = &kind.resource;
        let served = Discovery::new(self.api.clone())
            .resolve(&WatchRequest::whole(watch.clone()))
            .await?;
        let Some(served) = served else { return Ok(listing) };
        let mut namespaces: BTreeSet<&str> = watch.namespaces.iter().map(String::as_str).collect();
        if namespaces.is_empty() || !served.namespaced {
            namespaces = BTreeSet::from([""]);
        }
        // RBAC may allow the list only for one name.
        let name = watch
            .field_selector
            .server_requirements()
            .find(|(path, _)| path == "metadata.name");
        let labels = watch.label_selector.to_string();
        let fields = name.map_or_default(|(_, name)| name);
        for namespace in namespaces {
            let visit = |object: Value| {
                let text = |name: &str| Arc::from(object["metadata"][name].as_str().unwrap_or_default());
                let key = ObjectKey {
                    resource: resource.clone(),
                    namespace: text("namespace"),
                    name: text("name"),
                };
                // An object that the watch does not select may belong to another installation.
                let is_declared = self.progress.newest.statuses.contains_key(&key);
                if !is_declared && !watch.field_selector.matches(&object) {
                    return;
                }
                let live = self.live(kind, &served.api_version, &object);
                let Difference {
                    patch,
                    written,
                    full_list,
                } = self.compare(kind, &key, &live);
                if patch.is_empty() && full_list.is_none() {
                    listing.extend(written.map(|written| (key, Listed::UpToDate(written))));
                } else if is_declared
                    || !self.is_left_alone(kind, &ObjectRef::new(&served.kind, &key.namespace, &key.name), &object)
                {
                    listing.push((key, Listed::Differs(live)));
                }
            };
            self.objects(kind, &served.api_version, namespace)
                .for_each(&labels, &fields, visit)
                .await?;
        }
        Ok(listing)
    }

    async fn write(
        &self,
        key: &ObjectKey,
        mut listed: Option<LiveStatus>,
    ) -> Result<Option<WrittenStatus>, WriteError> {
        let Some(kind) = self.kind(&key.resource) else {
            return Ok(None);
        };
        let api_version = match &listed {
            Some(live) => Some(live.api_version.clone()),
            None => self.api_version(kind, key).await?,
        };
        let Some(api_version) = api_version else {
            return Ok(None);
        };
        let objects = self.objects(kind, &api_version, &key.namespace);
        let mut attempt = 1;
        loop {
            let mut live = match listed.take() {
                Some(live) => live,
                None => match objects.get(&key.name).await? {
                    Some(object) => self.live(kind, &api_version, &object),
                    None => return Ok(self.written(key, &Fields::new())),
                },
            };
            let Difference {
                patch: status,
                written,
                full_list,
            } = self.compare(kind, key, &live);
            let removes_fields = written.is_none() && status.values().any(Value::is_null);
            let hint = "remove the entries of controllers that no longer exist, or split the object";
            let result = full_list.map_or(Ok(written), |message| Err(WriteError::Impossible { message, hint }));
            if status.is_empty() {
                return result;
            }
            let patch = json!({ "metadata": { "resourceVersion": live.resource_version }, "status": status });
            match objects.merge_status(&key.name, &patch).await {
                Ok(object) => {
                    record(&self.own_writes, &decode(&object)?);
                    return result;
                }
                Err(error) if attempt < MAX_ATTEMPTS && self.learn_limit(kind, &error) => {
                    attempt += 1;
                    listed = Some(live);
                }
                // The schema may require a field, which must not keep the conditions from being removed.
                Err(error) if error.is_permanent_rejection() && removes_fields => {
                    live.written_fields.clear();
                    listed = Some(live);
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
            None if key.name.is_empty() => (
                format!("list watchedResources.{} for its statuses", key.resource),
                config,
            ),
            None => (format!("remove the status of {key}"), config),
        }
    }
}

/// Reads the limit from an error such as `status.ancestors: Too many: 17: must have at most 16 items`.
fn max_entries(message: &str, list: &str) -> Option<usize> {
    let (_, rest) = message.split_once(&format!("status.{list}: Too many: "))?;
    rest.split_once("at most ")?.1.split(' ').next()?.parse().ok()
}
