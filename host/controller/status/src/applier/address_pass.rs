//! Writes the controller's addresses to the status of the objects whose watch has an `addressList`.
//!
//! An object lists the addresses as long as every pod runs a render that includes it. Other controllers' entries are
//! never changed, even if they use the same address.

mod authorship;

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::Arc,
    time::Duration,
};

use futures_util::{StreamExt as _, stream};
use haptic_config::AddressList;
use haptic_kubernetes::{
    Api, ApiError, FIELD_MANAGER, Objects,
    kinds::{CONFIG, StatusObject, decode},
};
use haptic_model::ObjectRef;
use haptic_pipeline::compiled::ActiveConfig;
use haptic_stages::events::Render;
use haptic_store::{Object, Snapshot};
use serde_json::Value;

use crate::{
    applier::{
        address_pass::authorship::{is_written_by, list_manager, written_addresses},
        config_pass::{read_own_addresses, store_own_addresses},
        inputs::StatusInputs,
        load_balancer::{ListLocation, LoadBalancerEntry},
        pass::Pass,
        publish_nodes::{LIST_INTERVAL, PublishNodes},
        publish_service::{Addresses, PublishService},
        served::ServedObjects,
    },
    config_state::ConfigOwner,
    own_writes::OwnWrites,
    update::update_status_with,
};

/// Maximum number of concurrent writes.
const MAX_CONCURRENT_WRITES: usize = 8;
/// Number of consecutive rejections after which an object is skipped, until its desired status changes or the next
/// resync.
const MAX_ATTEMPTS: u32 = 3;
/// Maximum number of objects with the same addresses that are read to find those of an earlier installation.
const MAX_SAMPLES: usize = 8;

pub(super) struct AddressPass {
    api: Api,
    compiled: ActiveConfig,
    own_writes: OwnWrites,
    service: PublishService,
    nodes: PublishNodes,
    /// Every address that this controller may have written to a status. `None` until it has been read.
    own_addresses: Option<BTreeSet<Arc<str>>>,
    /// Objects whose status is known to be up to date.
    synced: BTreeMap<ObjectRef, SyncedStatus>,
    /// Writes that the API server rejected, with the number of consecutive rejections.
    rejected: BTreeMap<ObjectRef, (StatusUpdate, u32)>,
    resync_count: u64,
    served: ServedObjects,
    /// Set if the last pass left every status up to date, so that the next one needs to visit only what has changed.
    complete: Option<CompletePass>,
}

/// The inputs of a pass that left every status up to date.
struct CompletePass {
    snapshot: Arc<Snapshot>,
    wanted: Arc<BTreeSet<Arc<str>>>,
}

/// The objects whose status may be out of date.
struct Candidates {
    stored: Vec<(Arc<Object>, Arc<ListLocation>)>,
    /// The objects that are no longer in the store.
    left: Vec<ObjectRef>,
}

/// The state in which an object's status was last up to date.
#[derive(Clone, Debug, PartialEq, Eq)]
struct SyncedStatus {
    location: Arc<ListLocation>,
    /// The object's serial in the store. `None` forces a new comparison.
    serial: Option<u64>,
    addresses: Arc<BTreeSet<Arc<str>>>,
    /// Whether the status contains this controller's entries.
    has_own_entries: bool,
}

/// A pending status update for one object.
#[derive(PartialEq, Eq)]
struct StatusUpdate {
    object: ObjectRef,
    location: Arc<ListLocation>,
    /// The object's serial in the store, or `None` if it is no longer there.
    serial: Option<u64>,
    addresses: Arc<BTreeSet<Arc<str>>>,
    /// The addresses currently in the status, as far as they are known.
    current: BTreeSet<Arc<str>>,
    /// Whether the status is known to contain this controller's entries.
    has_own_entries: bool,
}

// === impl AddressPass ===

impl AddressPass {
    pub(super) fn new(api: Api, compiled: ActiveConfig, own_writes: OwnWrites) -> Self {
        let service = PublishService::default();
        let synced = BTreeMap::new();
        let rejected = BTreeMap::new();
        let own_addresses = None;
        let served = ServedObjects::default();
        let complete = None;
        Self {
            api,
            compiled,
            own_writes,
            service,
            nodes: PublishNodes::default(),
            own_addresses,
            synced,
            rejected,
            resync_count: 0,
            served,
            complete,
        }
    }

    async fn wanted(&mut self, owner: &ConfigOwner) -> Result<Option<Addresses>, ApiError> {
        let reporting = self.compiled.get().reporting.clone();
        // If the feature is disabled, remove any addresses written earlier.
        let Some(settings) = &reporting.ingress_status else {
            return Ok(Some(Addresses::default()));
        };
        let others = self.service.addresses(&self.api, settings, &owner.namespace).await?;
        if !settings.publish_nodes {
            return Ok(others);
        }
        let nodes = self
            .nodes
            .addresses(&self.api, &owner.namespace, &reporting.pod_selector)
            .await?;
        let all = others.zip(nodes).map(|(others, nodes)| &others.all | &nodes);
        Ok(all.map(|all| Addresses {
            all,
            recheck_after: Some(LIST_INTERVAL),
        }))
    }

    /// Returns the objects that have changed since a complete pass, or else all of them.
    fn candidates(&mut self, render: &Render, wanted: &BTreeSet<Arc<str>>) -> Candidates {
        let snapshot = &render.snapshot;
        let reporting = self.compiled.get().reporting.clone();
        let lists = &reporting.address_lists;
        let toggled = self.served.update(&render.output.rendered);
        // An object that leaves one watch may stay in another of the same resource.
        let are_disjoint = lists.iter().map(|list| &list.resources).collect::<HashSet<_>>().len() == lists.len();
        if let Some(earlier) = self
            .complete
            .take()
            .filter(|earlier| are_disjoint && *earlier.wanted == *wanted)
        {
            let replaced: Vec<_> = lists
                .iter()
                .flat_map(|list| earlier.snapshot.changed_objects(snapshot, &list.watch))
                .collect();
            let replaced: HashSet<_> = replaced.iter().map(|object| object.reference()).collect();
            // Only a search finds an unchanged object that has entered or left the output.
            if toggled
                .iter()
                .all(|object| replaced.contains(object) || !self.synced.contains_key(object))
            {
                let changed = |watch: &str| snapshot.changed_objects(&earlier.snapshot, watch);
                return Candidates::new(snapshot, lists, changed, replaced);
            }
        }
        Candidates::new(
            snapshot,
            lists,
            |watch| snapshot.objects_by_resource(watch).cloned().collect(),
            self.synced.keys(),
        )
    }

    /// Returns the objects whose status differs from the desired one, according to the store.
    fn tasks(
        &mut self,
        render: &Render,
        own_addresses: &BTreeSet<Arc<str>>,
        wanted: &Arc<BTreeSet<Arc<str>>>,
    ) -> Vec<StatusUpdate> {
        let Candidates { stored, left } = self.candidates(render, wanted);
        let none: Arc<BTreeSet<Arc<str>>> = Arc::default();
        let mut tasks = Vec::new();
        for (object, location) in stored {
            let reference = object.reference();
            let addresses = if self.served.contains(reference) { wanted } else { &none };
            let serial = Some(object.serial());
            let known = self.synced.get(reference);
            if known.is_some_and(|synced| synced.serial == serial && synced.addresses == *addresses) {
                continue;
            }
            let has_own_entries = known.is_some_and(|synced| synced.has_own_entries);
            let entries = location.stored_entries(&object);
            // Entries that do not decode are read again from the API server, which either resolves or reports it.
            let malformed = entries.is_err();
            let entries = entries.unwrap_or_default();
            // If the store omits the status, it also hides the entries that this or a previous leader wrote.
            let omitted = entries.is_empty() && (has_own_entries || (known.is_none() && object.is_partial()));
            let hidden = malformed || omitted;
            if !hidden && next(&entries, own_addresses, addresses).is_none() {
                let synced = SyncedStatus {
                    location,
                    serial,
                    addresses: addresses.clone(),
                    has_own_entries: !addresses.is_empty(),
                };
                self.synced.insert(reference.clone(), synced);
                continue;
            }
            let current = match known {
                Some(known) if hidden => (*known.addresses).clone(),
                _ => entries.iter().filter_map(LoadBalancerEntry::address).collect(),
            };
            tasks.push(StatusUpdate {
                object: reference.clone(),
                location,
                serial,
                addresses: addresses.clone(),
                current,
                has_own_entries,
            });
        }
        // An object that left the store may still exist and merely no longer match the selector.
        for object in left {
            match self.synced.get(&object) {
                Some(synced) if synced.has_own_entries => tasks.push(StatusUpdate {
                    object,
                    location: synced.location.clone(),
                    serial: None,
                    addresses: none.clone(),
                    current: (*synced.addresses).clone(),
                    has_own_entries: true,
                }),
                _ => drop(self.synced.remove(&object)),
            }
        }
        let should_try = |task: &StatusUpdate| match self.rejected.get(&task.object) {
            Some((rejected, times)) => *times < MAX_ATTEMPTS || rejected != task,
            None => true,
        };
        tasks.retain(should_try);
        tasks
    }

    async fn write_one(
        &self,
        task: &StatusUpdate,
        own_addresses: &BTreeSet<Arc<str>>,
        manager: &str,
    ) -> Result<(), ApiError> {
        let objects = self.objects(&task.location, &task.object);
        let desired = |object: &StatusObject<Value>| {
            let entries = task.entries(object, own_addresses, manager)?;
            let writer = objects
                .clone()
                .managed_by(list_manager(manager, &entries, &task.addresses));
            Some((task.location.replace(&object.status, &entries), writer))
        };
        update_status_with(&objects, &task.object.name, None, &self.own_writes, desired).await
    }

    fn objects(&self, location: &ListLocation, object: &ObjectRef) -> Objects {
        Objects::in_scope(&self.api, &location.api_version, &location.resources, &object.namespace)
    }

    /// Returns the addresses that an earlier installation wrote. Its record was deleted with its configuration.
    async fn earlier_addresses(&self, snapshot: &Snapshot, manager: &str) -> Result<BTreeSet<Arc<str>>, ApiError> {
        let mut found = BTreeSet::new();
        let reporting = self.compiled.get().reporting.clone();
        if reporting.ingress_status.is_none() {
            return Ok(found);
        }
        let all = |watch: &str| snapshot.objects_by_resource(watch).cloned().collect();
        let mut samples: BTreeMap<Vec<Arc<str>>, usize> = BTreeMap::new();
        for (object, location) in Candidates::new(snapshot, &reporting.address_lists, all, []).stored {
            let entries = location.stored_entries(&object).unwrap_or_default();
            let addresses: Vec<_> = entries.iter().filter_map(LoadBalancerEntry::address).collect();
            let is_known = !object.is_partial() && addresses.iter().all(|address| found.contains(address));
            let sampled = samples.entry(addresses).or_default();
            if is_known || *sampled == MAX_SAMPLES {
                continue;
            }
            *sampled += 1;
            let reference = object.reference();
            let live = match self.objects(&location, reference).get(&reference.name).await {
                Err(error) if error.is_permanent_rejection() => None,
                result => result?,
            };
            if let Some(live) = live {
                let StatusObject::<Value> { metadata, status, .. } = decode(&live)?;
                let entries = location.entries(&status).unwrap_or_default();
                found.extend(written_addresses(&metadata, manager, &location.fields, &entries));
            }
        }
        Ok(found)
    }

    fn written(&mut self, task: StatusUpdate) {
        self.rejected.remove(&task.object);
        if task.serial.is_none() {
            self.synced.remove(&task.object);
        } else {
            let has_own_entries = !task.addresses.is_empty();
            let StatusUpdate {
                object,
                location,
                serial,
                addresses,
                ..
            } = task;
            self.synced.insert(
                object,
                SyncedStatus {
                    location,
                    serial,
                    addresses,
                    has_own_entries,
                },
            );
        }
    }

    fn failed(&mut self, task: StatusUpdate, error: &ApiError) {
        tracing::debug!(object = %task.object, %error, "failed to update the addresses in a status");
        if error.is_permanent_rejection() {
            let before = self.rejected.remove(&task.object).filter(|(known, _)| *known == task);
            let times = before.map_or(0, |(_, times)| times) + 1;
            self.rejected.insert(task.object.clone(), (task, times));
        }
    }

    /// Returns this controller's addresses that may still be in a status. A skipped object can hold an old one.
    fn addresses_in_use(&self, own_addresses: &BTreeSet<Arc<str>>, wanted: &BTreeSet<Arc<str>>) -> BTreeSet<Arc<str>> {
        let skipped = self
            .rejected
            .values()
            .flat_map(|(task, _)| task.current.intersection(own_addresses));
        wanted.iter().chain(skipped).cloned().collect()
    }
}

impl Pass for AddressPass {
    const WRITES: &'static str = "Ingress.status";

    async fn write(&mut self, inputs: &StatusInputs) -> Result<Option<Duration>, ApiError> {
        let Some(owner) = &inputs.config_state.owner else {
            return Ok(None);
        };
        let Some(render) = &inputs.settled else { return Ok(None) };
        if self.resync_count != inputs.resync_count {
            self.resync_count = inputs.resync_count;
            self.rejected.clear();
            self.complete = None;
            // Keep tracking objects with this controller's entries, which must be removed eventually. The store
            // reports changes to the others.
            self.synced
                .values_mut()
                .filter(|synced| synced.has_own_entries)
                .for_each(|synced| synced.serial = None);
        }
        let configs = CONFIG.objects(&self.api, &owner.namespace);
        let mut own_addresses = match &self.own_addresses {
            Some(own_addresses) => own_addresses.clone(),
            None => read_own_addresses(&configs, owner)
                .await?
                .into_iter()
                .map(Arc::from)
                .collect(),
        };
        let Some(Addresses {
            all: wanted,
            recheck_after,
        }) = self.wanted(owner).await?
        else {
            return Ok(Some(MISSING_SERVICE_RETRY));
        };
        let manager = &field_manager(owner);
        let recorded = own_addresses.len();
        if self.own_addresses.is_none() && own_addresses.is_empty() {
            own_addresses = self.earlier_addresses(&render.snapshot, manager).await?;
        }
        own_addresses.extend(wanted.iter().cloned());
        if own_addresses.len() > recorded {
            // Record new addresses before writing them, so that the next leader recognises them as its own.
            store_own_addresses(&configs, owner, &to_strings(&own_addresses), &self.own_writes).await?;
        }
        self.own_addresses = Some(own_addresses.clone());
        if own_addresses.is_empty() {
            self.served = ServedObjects::default();
            self.complete = None;
            return Ok(recheck_after);
        }
        let wanted = Arc::new(wanted);
        let tasks = self.tasks(render, &own_addresses, &wanted);
        let this = &*self;
        let own_addresses = &own_addresses;
        let written = stream::iter(tasks).map(|task| async move {
            let result = this.write_one(&task, own_addresses, manager).await;
            (task, result)
        });
        let written: Vec<_> = written.buffer_unordered(MAX_CONCURRENT_WRITES).collect().await;
        let mut failed = None;
        for (task, result) in written {
            match result {
                Ok(()) => self.written(task),
                Err(error) => {
                    self.failed(task, &error);
                    failed = Some(error);
                }
            }
        }
        if let Some(error) = failed {
            return Err(error);
        }
        self.complete = self.rejected.is_empty().then(|| CompletePass {
            snapshot: render.snapshot.clone(),
            wanted: wanted.clone(),
        });
        let addresses_in_use = self.addresses_in_use(own_addresses, &wanted);
        if *own_addresses != addresses_in_use {
            // No object lists the other addresses any more.
            store_own_addresses(&configs, owner, &to_strings(&addresses_in_use), &self.own_writes).await?;
            self.own_addresses = Some(addresses_in_use);
        }
        Ok(recheck_after)
    }
}

// === impl Candidates ===

impl Candidates {
    /// Collects the objects that `select` returns for each watch. Those of `known` that are not among them have left.
    fn new<'a>(
        snapshot: &Snapshot,
        lists: &[AddressList],
        select: impl Fn(&str) -> Vec<Arc<Object>>,
        known: impl IntoIterator<Item = &'a ObjectRef>,
    ) -> Self {
        let mut stored = Vec::new();
        let mut present = HashSet::new();
        for list in lists {
            let first = snapshot.objects_by_resource(&list.watch).next();
            let Some(location) = first.and_then(|first| ListLocation::new(list, first)).map(Arc::new) else {
                continue;
            };
            let new = select(&list.watch)
                .into_iter()
                .filter(|object| present.insert(object.reference().clone()));
            stored.extend(new.map(|object| (object, location.clone())));
        }
        Self {
            stored,
            left: known
                .into_iter()
                .filter(|object| !present.contains(*object))
                .cloned()
                .collect(),
        }
    }
}

// === impl StatusUpdate ===

impl StatusUpdate {
    /// Returns the desired entries, or `None` if nothing needs to be written.
    fn entries(
        &self,
        object: &StatusObject<Value>,
        own_addresses: &BTreeSet<Arc<str>>,
        manager: &str,
    ) -> Option<Vec<LoadBalancerEntry>> {
        let entries = self.location.entries(&object.status).inspect_err(|error| {
            tracing::warn!(object = %self.object, %error, "the addressList of the watch is not a list of addresses");
        });
        let entries = next(&entries.ok()?, own_addresses, &self.addresses)?;
        let is_own = self.has_own_entries
            || !self.addresses.is_empty()
            || is_written_by(&object.metadata, manager, &self.location.fields);
        is_own.then_some(entries)
    }
}

/// Returns the field manager for this configuration. With a shared name, two configurations that use the same address
/// would keep removing it from each other's objects.
pub(super) fn field_manager(owner: &ConfigOwner) -> String {
    let mut manager = format!("{FIELD_MANAGER}:{}/{}", owner.namespace, owner.name);
    manager.truncate(manager.floor_char_boundary(MAX_MANAGER_BYTES));
    manager
}

/// The API's size limit for a field manager, in bytes.
const MAX_MANAGER_BYTES: usize = 128;

/// Retry interval while the publish Service does not exist.
const MISSING_SERVICE_RETRY: Duration = Duration::from_secs(10);

/// Returns the desired entries, or `None` if they are unchanged.
fn next(
    entries: &[LoadBalancerEntry],
    own_addresses: &BTreeSet<Arc<str>>,
    wanted: &BTreeSet<Arc<str>>,
) -> Option<Vec<LoadBalancerEntry>> {
    let stays = |address: &Arc<str>| wanted.contains(address) || !own_addresses.contains(address);
    let mut list: Vec<LoadBalancerEntry> = entries
        .iter()
        .filter(|entry| entry.address().is_none_or(|address| stays(&address)))
        .cloned()
        .collect();
    let present: BTreeSet<Arc<str>> = list.iter().filter_map(LoadBalancerEntry::address).collect();
    list.extend(
        wanted
            .difference(&present)
            .map(|address| LoadBalancerEntry::new(address)),
    );
    (list != entries).then_some(list)
}

fn to_strings(addresses: &BTreeSet<Arc<str>>) -> Vec<String> {
    addresses.iter().map(ToString::to_string).collect()
}

#[cfg(test)]
mod tests;
