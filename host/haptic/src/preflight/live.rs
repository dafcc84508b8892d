//! Reads the watched resources from a cluster once.

use std::{collections::BTreeSet, fmt, sync::Arc, time::Duration};

use anyhow::Context as _;
use haptic_command::offline::Prepared;
use haptic_config::Candidate;
use haptic_kubernetes::{
    Api, ApiError, ClusterAccess, Jitter, Limits, ResourceState, Source, SourceSettings, States, Update, WatchRequest,
    connect,
};
use haptic_model::{Finding, FindingCode};
use haptic_store::{RawChange, Store, WatchedResource};
use serde::Serialize;
use tokio::time::{Instant, timeout_at};

use super::installed::{Installation, Upgrade};

/// The cluster to read from, and the timeout.
pub(crate) struct ClusterReader {
    pub(crate) access: ClusterAccess,
    pub(crate) timeout: Duration,
}

/// What a cluster or a dump contains, besides the objects in the store.
pub(crate) struct Inventory {
    pub(super) lines: Vec<ResourceLine>,
    /// An error for each watched resource that could not be read.
    pub(crate) unreadable: Vec<Finding>,
    pub(crate) installation: Installation,
}

/// The summary line of one watched resource.
#[derive(Serialize)]
pub(super) struct ResourceLine {
    name: Arc<str>,
    /// The API version that was read, or the reason why none was.
    detail: String,
    objects: usize,
}

// === impl ClusterReader ===

impl ClusterReader {
    /// Populates the store, and takes the decisions of the installed configuration. An unreadable resource is a finding,
    /// because it would block the controller's startup.
    pub(crate) fn read(&self, prepared: &mut Prepared, candidate: &Candidate) -> anyhow::Result<Inventory> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()?;
        let upgrade = Upgrade::new(candidate);
        let inventory = runtime.block_on(self.read_async(&prepared.resources, &mut prepared.store, &upgrade))?;
        prepared.decisions = inventory.installation.decisions.clone();
        Ok(inventory)
    }

    async fn read_async(
        &self,
        resources: &[WatchedResource],
        store: &mut Store,
        upgrade: &Upgrade<'_>,
    ) -> anyhow::Result<Inventory> {
        let client = connect(&self.access, self.timeout)
            .await
            .context("connecting to the API server")?;
        let api = Api::new(client, Limits::for_command());
        let installation = Installation::from_cluster(&api, upgrade).await;

        // Read full objects, even for resources with `store: on-demand`.
        let wanted = resources.iter().cloned().map(WatchRequest::whole);
        let mut source = Source::start(api, wanted, SourceSettings::new(Jitter::random()));
        let mut states = source.states();
        let deadline = Instant::now() + self.timeout;
        let mut pending: BTreeSet<Arc<str>> = resources.iter().map(|resource| Arc::clone(&resource.name)).collect();
        while !pending.is_empty() {
            let received = timeout_at(deadline, async {
                tokio::select! {
                    update = source.next() => update.map(Some),
                    changed = states.changed() => { changed.ok(); Ok(None) }
                }
            });
            let Ok(received) = received.await else { break };
            if let Some(update) = received.context("reading the objects")? {
                apply(store, &update);
                if update.synced {
                    pending.remove(&update.resource);
                }
            }
            let states = states.borrow_and_update().clone();
            pending.retain(|name| !states.get(name).is_some_and(is_terminal));
        }
        let states = states.borrow().clone();
        let unreadable = resources
            .iter()
            .filter_map(|resource| sync_finding(resource, &states))
            .collect();
        let lines = resources
            .iter()
            .map(|resource| ResourceLine::from_cluster(resource, &states, store))
            .collect();
        Ok(Inventory {
            lines,
            unreadable,
            installation,
        })
    }
}

/// Returns whether further waiting cannot make the resource sync.
fn is_terminal(state: &ResourceState) -> bool {
    let is_permanent = |error: &ApiError| match error {
        ApiError::Missing { .. }
        | ApiError::KindMismatch { .. }
        | ApiError::Unwatchable { .. }
        | ApiError::ObjectTooLarge { .. } => true,
        other => other.is_permanent_rejection(),
    };
    state.is_absent() || state.api_error().is_some_and(|error| is_permanent(error))
}

fn sync_finding(resource: &WatchedResource, states: &States) -> Option<Finding> {
    let state = states.get(&resource.name)?;
    if state.is_synced() || state.is_absent() {
        return None;
    }
    let reason = state
        .api_error()
        .map_or_else(|| "timed out".to_owned(), ToString::to_string);
    let message = format!("watchedResources.{} cannot be read: {reason}", resource.name);
    let hint = "grant the kubeconfig's user read access, or set `optional: true` if the kind may be absent";
    Some(Finding::error(FindingCode::ConfigInvalid, message).hint(hint))
}

fn apply(store: &mut Store, update: &Update) {
    let changes: Vec<RawChange> = update.changes.iter().map(|(change, _)| change.clone()).collect();
    store
        .apply(&update.resource, &changes)
        .expect("the source watches the store's resources");
}

// === impl ResourceLine ===

impl ResourceLine {
    pub(super) fn from_dump(resource: &WatchedResource, store: &Store) -> Self {
        Self {
            name: resource.name.clone(),
            detail: resource.versions.join(" or "),
            objects: count(resource, store),
        }
    }

    fn from_cluster(resource: &WatchedResource, states: &States, store: &Store) -> Self {
        let state = states.get(&resource.name);
        let detail = match state.and_then(ResourceState::served) {
            Some(served) => served.api_version.to_string(),
            None if state.is_some_and(ResourceState::is_absent) => "optional, not served".to_owned(),
            None => "not read".to_owned(),
        };
        Self {
            name: resource.name.clone(),
            detail,
            objects: count(resource, store),
        }
    }
}

impl fmt::Display for ResourceLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}: {} objects ({})", self.name, self.objects, self.detail)
    }
}

fn count(resource: &WatchedResource, store: &Store) -> usize {
    store.snapshot().count(&resource.name)
}
