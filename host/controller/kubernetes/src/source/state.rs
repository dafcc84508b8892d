//! The state of each watched resource, and the channel for its updates.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tokio::sync::{mpsc, watch};

use crate::{ApiError, ServedResource, Update, watch_cache::Changes};

/// The state of each watched resource, by name.
pub type States = Arc<BTreeMap<Arc<str>, ResourceState>>;

/// The state of one watched resource.
#[derive(Clone, Debug, Default)]
pub struct ResourceState {
    /// The ID of the task that watches the resource. Only that task may change this state.
    task: u64,
    served: Option<Arc<ServedResource>>,
    absent: bool,
    synced: bool,
    /// The namespaces that have not been listed yet. `None` stands for all namespaces.
    pending: BTreeSet<NamespaceScope>,
    errors: BTreeMap<NamespaceScope, Arc<ApiError>>,
    /// The discovery error, if the resource could not be resolved.
    discovery_error: Option<Arc<ApiError>>,
    retained: Option<String>,
}

#[derive(Default)]
pub(crate) struct WatchStates(watch::Sender<States>);

/// The destination for one resource's updates and state changes.
#[derive(Clone)]
pub(crate) struct UpdateSink {
    task: u64,
    resource: Arc<str>,
    sender: mpsc::Sender<TaggedUpdate>,
    watch_states: Arc<WatchStates>,
}

/// An update and the task that sent it.
pub(crate) struct TaggedUpdate {
    pub(crate) task: u64,
    pub(crate) update: Update,
}

/// A reserved slot in the update channel.
pub(crate) struct Delivery<'a> {
    sink: &'a UpdateSink,
    permit: mpsc::Permit<'a, TaggedUpdate>,
}

/// The source was dropped.
#[derive(Debug)]
pub(crate) struct SourceClosed;

type NamespaceScope = Option<Arc<str>>;

// === impl ResourceState ===

impl ResourceState {
    /// Returns the watched API version, or `None` if the resource is unresolved or not served.
    pub fn served(&self) -> Option<&Arc<ServedResource>> {
        self.served.as_ref()
    }

    /// Returns true if the resource is optional and not served.
    pub fn is_absent(&self) -> bool {
        self.absent
    }

    /// Returns true if the initial sync is complete.
    pub fn is_synced(&self) -> bool {
        self.synced
    }

    /// Returns the error that may be keeping the resource out of date. The delivered objects stay valid meanwhile.
    pub fn api_error(&self) -> Option<&Arc<ApiError>> {
        self.discovery_error.as_ref().or_else(|| self.errors.values().next())
    }

    /// Returns the namespaces that the initial sync waits for, if the API server forbids all of them or does not serve the
    /// resource. `None` in the list stands for all namespaces.
    pub fn blocked_scopes(&self) -> Option<Vec<NamespaceScope>> {
        if self.synced {
            return None;
        }
        if self.is_missing() {
            return Some(vec![None]);
        }
        let is_forbidden = |scope| self.errors.get(scope).is_some_and(|error| error.is_forbidden());
        (!self.pending.is_empty() && self.pending.iter().all(is_forbidden))
            .then(|| self.pending.iter().cloned().collect())
    }

    /// Returns true if the namespace has not been listed yet.
    pub fn awaits_list_of(&self, namespace: &Arc<str>) -> bool {
        self.pending.contains(&Some(Arc::clone(namespace)))
    }

    /// Returns true if the resource is required and not served.
    pub fn is_missing(&self) -> bool {
        matches!(self.discovery_error.as_deref(), Some(ApiError::Missing { .. }))
    }

    /// Returns the receiver's description of the deleted objects that it still uses, if there are any.
    pub fn retained(&self) -> Option<&str> {
        self.retained.as_deref()
    }

    fn mark_synced_if_complete(&mut self) -> bool {
        let first = self.pending.is_empty() && !self.synced;
        self.synced |= first;
        first
    }
}

// === impl WatchStates ===

impl WatchStates {
    pub(crate) fn subscribe(&self) -> watch::Receiver<States> {
        self.0.subscribe()
    }

    /// Resets the resource's state and assigns it to `task`.
    pub(crate) fn add(&self, name: &Arc<str>, task: u64) {
        self.0.send_modify(|states| {
            Arc::make_mut(states).insert(
                Arc::clone(name),
                ResourceState {
                    task,
                    ..ResourceState::default()
                },
            );
        });
    }

    pub(crate) fn set_retained(&self, name: &str, report: Option<String>) {
        self.0.send_if_modified(|states| {
            let differs = states.get(name).is_some_and(|state| state.retained != report);
            if differs && let Some(state) = Arc::make_mut(states).get_mut(name) {
                state.retained = report;
            }
            differs
        });
    }

    pub(crate) fn remove(&self, name: &str) {
        self.0.send_modify(|states| {
            Arc::make_mut(states).remove(name);
        });
    }
}

// === impl UpdateSink ===

impl UpdateSink {
    pub(crate) fn new(
        task: u64,
        resource: Arc<str>,
        sender: mpsc::Sender<TaggedUpdate>,
        watch_states: Arc<WatchStates>,
    ) -> Self {
        Self {
            task,
            resource,
            sender,
            watch_states,
        }
    }

    pub(crate) fn resource(&self) -> &str {
        &self.resource
    }

    /// Updates the state, unless the resource was removed or now belongs to another task. That can happen because an
    /// aborted task runs until its next `await`.
    fn change<T: Default>(&self, change: impl FnOnce(&mut ResourceState) -> T) -> T {
        let mut result = T::default();
        self.watch_states.0.send_if_modified(|states| {
            if states.get(&self.resource).is_none_or(|state| state.task != self.task) {
                return false;
            }
            let state = Arc::make_mut(states)
                .get_mut(&self.resource)
                .expect("the entry was just checked");
            result = change(state);
            true
        });
        result
    }

    /// Waits for channel capacity. Callers must change their cache only afterwards, so that cancellation loses nothing.
    pub(crate) async fn reserve(&self) -> Result<Delivery<'_>, SourceClosed> {
        let permit = self.sender.reserve().await.map_err(|_| SourceClosed)?;
        Ok(Delivery { sink: self, permit })
    }

    /// Records the API version and namespaces that are now watched.
    pub(crate) fn resolved(&self, served: &Arc<ServedResource>, namespaces: impl Iterator<Item = NamespaceScope>) {
        tracing::info!(resource = %self.resource, api_version = %served.api_version, kind = %served.kind, "watching resource");
        self.change(|state| {
            state.served = Some(Arc::clone(served));
            state.absent = false;
            state.pending = namespaces.collect();
            state.errors.clear();
            state.discovery_error = None;
        });
    }

    /// Sets or clears the discovery error.
    pub(crate) fn discovery_error(&self, api_error: Option<ApiError>) {
        let api_error = api_error.map(Arc::new);
        let before = self.change(|state| {
            std::mem::replace(&mut state.discovery_error, api_error.clone()).map(|before| before.to_string())
        });
        if let Some(api_error) = &api_error
            && before != Some(api_error.to_string())
        {
            let error: &(dyn std::error::Error + 'static) = api_error;
            tracing::warn!(resource = %self.resource, error, "failed to resolve the watched resource");
        }
    }

    pub(crate) fn api_error(&self, namespace: Option<&Arc<str>>, api_error: ApiError, delay: Duration) {
        let api_error = Arc::new(api_error);
        let error: &(dyn std::error::Error + 'static) = &api_error;
        let namespace_name = namespace.map_or("", |namespace| namespace);
        let first = self.change(|state| {
            state
                .errors
                .insert(namespace.cloned(), Arc::clone(&api_error))
                .is_none()
        });
        let resource = &self.resource;
        if first {
            let namespace = namespace_name;
            tracing::warn!(%resource, namespace, error, ?delay, "watch failed; keeping the last good objects");
        } else {
            tracing::debug!(%resource, namespace = namespace_name, error, ?delay, "watch is still failing");
        }
    }

    pub(crate) fn recovered(&self, namespace: Option<&Arc<str>>) {
        let had_error = self
            .watch_states
            .0
            .borrow()
            .get(&self.resource)
            .is_some_and(|state| !state.errors.is_empty());
        // Most watches open without a preceding error, so avoid notifying subscribers.
        if had_error && self.change(|state| state.errors.remove(&namespace.cloned()).is_some()) {
            let namespace = namespace.map_or("", |namespace| namespace);
            tracing::info!(resource = %self.resource, namespace, "watch recovered");
        }
    }
}

// === impl Delivery ===

impl Delivery<'_> {
    pub(crate) fn resource(&self) -> &str {
        &self.sink.resource
    }

    /// Sends the changes from a complete list of one scope.
    pub(crate) fn list(self, namespace: Option<&Arc<str>>, changes: Changes) {
        self.sink.recovered(namespace);
        let synced = self.sink.change(|state| {
            state.pending.remove(&namespace.cloned());
            state.mark_synced_if_complete()
        });
        self.send(changes, true, synced);
    }

    pub(crate) fn increment(self, changes: Changes) {
        self.send(changes, false, false);
    }

    /// Marks the resource as not served and sends the removal of its objects.
    pub(crate) fn absent(self, changes: Changes) {
        let resource = &self.sink.resource;
        tracing::info!(%resource, objects = changes.len(), "the resource is not served");
        let synced = self.sink.change(|state| {
            let ResourceState {
                task, synced, retained, ..
            } = std::mem::take(state);
            *state = ResourceState {
                task,
                absent: true,
                synced,
                retained,
                ..ResourceState::default()
            };
            state.mark_synced_if_complete()
        });
        self.send(changes, false, synced);
    }

    fn send(self, changes: Changes, listed: bool, synced: bool) {
        if !changes.is_empty() || synced {
            let update = Update {
                resource: Arc::clone(&self.sink.resource),
                changes,
                listed,
                synced,
            };
            self.permit.send(TaggedUpdate {
                task: self.sink.task,
                update,
            });
        }
    }
}

#[cfg(test)]
mod tests;
