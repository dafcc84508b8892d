//! Watches a set of resources concurrently and merges their changes into one stream.

mod resource;
mod state;

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use haptic_store::RawChange;
use thiserror::Error;
use tokio::{
    sync::{mpsc, watch},
    task::{AbortHandle, Id, JoinError, JoinSet},
};

use crate::{
    Api, Backoff, BackoffState, Jitter, WatchRequest,
    crd_watch::{Revision, watch_definitions},
};

pub use state::{ResourceState, States};

pub(crate) use state::{SourceClosed, UpdateSink};

use resource::Resource;
use state::{TaggedUpdate, WatchStates};

/// A set of resource watches. It owns their tasks, which stop when it is dropped.
pub struct Source {
    api: Api,
    settings: SourceSettings,
    tasks: JoinSet<()>,
    names: HashMap<Id, Arc<str>>,
    watched: BTreeMap<Arc<str>, WatchTask>,
    sender: mpsc::Sender<TaggedUpdate>,
    updates: mpsc::Receiver<TaggedUpdate>,
    state: Arc<WatchStates>,
    revision: Arc<Revision>,
    next_task: u64,
}

/// The timing settings of a [`Source`].
#[derive(Clone, Debug)]
pub struct SourceSettings {
    pub backoff: Backoff,
    pub jitter: Jitter,
    /// How often to repeat discovery for a resource that is not served, or not in its preferred version. CRD changes
    /// are noticed immediately if RBAC allows watching them. Default: 30 s.
    pub rediscovery_interval: Duration,
    /// How long a resource must stay unserved before it counts as removed. Default: 2 s.
    pub absence_grace_period: Duration,
}

/// A batch of changes to one resource.
#[derive(Clone, Debug)]
pub struct Update {
    /// The name of the watched resource.
    pub resource: Arc<str>,
    /// The differences from the previously delivered objects. An object appears at most once if the update comes from a
    /// list.
    pub changes: Vec<(RawChange, Effect)>,
    /// Whether the changes come from a complete list, in which case one change may combine several writes. Otherwise
    /// each write is a separate change.
    pub listed: bool,
    /// True in exactly one update: the one that completes the initial sync. That update may have no changes.
    pub synced: bool,
}

/// The effect of a change on the receiver's set of objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    Added,
    Changed,
    Removed,
}

#[derive(Debug, Error)]
#[error("the watch task for `{resource}` stopped unexpectedly")]
pub struct WatchTaskFailed {
    pub resource: Arc<str>,
    #[source]
    source: JoinError,
}

struct WatchTask {
    task: u64,
    handle: AbortHandle,
}

// === impl SourceSettings ===

impl SourceSettings {
    /// Creates settings with the default timing.
    pub fn new(jitter: Jitter) -> Self {
        Self {
            backoff: Backoff::default(),
            jitter,
            rediscovery_interval: Duration::from_secs(30),
            absence_grace_period: Duration::from_secs(2),
        }
    }

    pub(crate) fn new_backoff(&self) -> BackoffState {
        BackoffState::new(self.backoff, self.jitter.clone())
    }
}

// === impl Source ===

impl Source {
    /// Starts watching the resources, whose names must be unique. Must be called within a Tokio runtime.
    pub fn start(api: Api, request: impl IntoIterator<Item = WatchRequest>, settings: SourceSettings) -> Self {
        let (sender, updates) = mpsc::channel(UPDATE_CAPACITY);
        let mut source = Self {
            revision: Arc::new(watch::Sender::new(0)),
            state: Arc::new(WatchStates::default()),
            tasks: JoinSet::new(),
            names: HashMap::new(),
            watched: BTreeMap::new(),
            next_task: 0,
            api,
            settings,
            sender,
            updates,
        };
        let definitions = watch_definitions(
            source.api.clone(),
            source.settings.new_backoff(),
            Arc::clone(&source.revision),
        );
        let task = source.tasks.spawn(definitions);
        source.names.insert(task.id(), "customresourcedefinitions".into());
        for request in request {
            source.watch(request);
        }
        source
    }

    /// Starts watching a resource. If its name is already watched, replaces that watch and delivers all objects again.
    pub fn watch(&mut self, request: WatchRequest) {
        let name = Arc::clone(&request.spec.name);
        self.unwatch(&name);
        self.next_task += 1;
        let sink = UpdateSink::new(
            self.next_task,
            Arc::clone(&name),
            self.sender.clone(),
            Arc::clone(&self.state),
        );
        let changed = self.revision.subscribe();
        let resource = Resource::new(self.api.clone(), request, self.settings.clone(), sink, changed);
        self.state.add(&name, self.next_task);
        let handle = self.tasks.spawn(resource.run());
        self.names.insert(handle.id(), Arc::clone(&name));
        self.watched.insert(
            name,
            WatchTask {
                task: self.next_task,
                handle,
            },
        );
    }

    /// Stops watching a resource and discards its queued updates.
    pub fn unwatch(&mut self, name: &str) {
        if let Some(watched) = self.watched.remove(name) {
            watched.handle.abort();
            self.state.remove(name);
        }
    }

    /// Returns the next update. Cancel safe. API errors are not returned here: see [`Self::states`].
    pub async fn next(&mut self) -> Result<Update, WatchTaskFailed> {
        loop {
            tokio::select! {
                Some(tagged) = self.updates.recv() => {
                    let current = self.watched.get(&tagged.update.resource).map(|watched| watched.task);
                    if current == Some(tagged.task) {
                        return Ok(tagged.update);
                    }
                }
                Some(ended) = self.tasks.join_next_with_id() => {
                    let id = ended.as_ref().map_or_else(JoinError::id, |(id, ())| *id);
                    let resource = self.names.remove(&id);
                    if let (Err(source), Some(resource)) = (ended, resource)
                        && !source.is_cancelled()
                    {
                        return Err(WatchTaskFailed { resource, source });
                    }
                }
            }
        }
    }

    /// Sets [`ResourceState::retained`].
    pub fn set_retained(&self, name: &str, report: Option<String>) {
        self.state.set_retained(name, report);
    }

    /// Subscribes to a counter that increments when CRDs change. It never changes if RBAC forbids watching CRDs.
    pub fn definitions(&self) -> watch::Receiver<u64> {
        self.revision.subscribe()
    }

    /// Subscribes to the state of each resource. A state may be ahead of the updates returned by [`Self::next`].
    pub fn states(&self) -> watch::Receiver<States> {
        self.state.subscribe()
    }
}

/// The capacity of the update channel. While it is full, watches wait.
const UPDATE_CAPACITY: usize = 64;
