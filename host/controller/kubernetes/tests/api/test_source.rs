//! A test wrapper around a source, with helpers that wait for its updates.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use anyhow::{Context as _, Result, ensure};
use haptic_api as api;
use haptic_kubernetes::{Api, Content, Effect, ResourceState, Source, SourceSettings, Update, WatchRequest};
use haptic_store::{RawChange, RawObject, WatchedResource};
use tokio::time::timeout;

/// A timeout that is long enough for a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) struct TestSource {
    pub(crate) source: Source,
    /// The objects according to the updates so far, by resource and name.
    pub(crate) objects: BTreeMap<(String, String), Arc<RawObject>>,
}

// === impl TestSource ===

impl TestSource {
    pub(crate) fn start(api: Api, watch_request: Vec<WatchRequest>, settings: SourceSettings) -> Self {
        Self {
            source: Source::start(api, watch_request, settings),
            objects: BTreeMap::new(),
        }
    }

    /// Starts watching and waits for the initial sync of every resource.
    pub(crate) async fn synced(api: Api, watch_request: Vec<WatchRequest>, settings: SourceSettings) -> Result<Self> {
        let mut left = watch_request.len();
        let mut watched = Self::start(api, watch_request, settings);
        while left > 0 {
            let update = watched.next().await?;
            left -= usize::from(update.synced);
        }
        Ok(watched)
    }

    pub(crate) async fn next(&mut self) -> Result<Update> {
        let update = timeout(TIMEOUT, self.source.next())
            .await
            .context("timed out waiting for an update")??;
        for (change, effect) in &update.changes {
            match change {
                RawChange::Upsert(object) => {
                    let key = (update.resource.to_string(), object.name.to_string());
                    let before = self.objects.insert(key, Arc::clone(object));
                    ensure!(before.is_none() == (*effect == Effect::Added), "{effect:?} {object:?}");
                }
                RawChange::Delete(key) => {
                    let before = self
                        .objects
                        .remove(&(update.resource.to_string(), key.name.to_string()));
                    ensure!(before.is_some() && *effect == Effect::Removed, "{effect:?} {key:?}");
                }
            }
        }
        Ok(update)
    }

    /// Returns the effect and name of each change in the next update, sorted.
    pub(crate) async fn summary(&mut self) -> Result<Vec<String>> {
        Ok(summary(&self.next().await?))
    }

    /// Consumes updates until the condition holds.
    pub(crate) async fn until(&mut self, condition: impl Fn(&Self) -> bool) -> Result<()> {
        while !condition(self) {
            self.next().await?;
        }
        Ok(())
    }

    pub(crate) fn names(&self, resource: &str) -> Vec<&str> {
        let keys = self.objects.keys().filter(|(known, _)| known == resource);
        keys.map(|(_, name)| name.as_str()).collect()
    }

    /// Waits until the resource's state satisfies the condition.
    pub(crate) async fn state(
        &self,
        resource: &str,
        condition: impl Fn(&ResourceState) -> bool,
    ) -> Result<ResourceState> {
        let mut states = self.source.states();
        let found = timeout(
            TIMEOUT,
            states.wait_for(|states| states.get(resource).is_some_and(&condition)),
        )
        .await;
        let states = found.context("timed out waiting for the state")??;
        Ok(states[resource].clone())
    }
}

pub(crate) fn summary(update: &Update) -> Vec<String> {
    let mut summary: Vec<_> = update
        .changes
        .iter()
        .map(|(change, effect)| match change {
            RawChange::Upsert(object) => format!("{effect:?} {}", object.name),
            RawChange::Delete(key) => format!("{effect:?} {}", key.name),
        })
        .collect();
    summary.sort();
    summary
}

/// Returns the spec of a resource in one namespace, or in all if `namespace` is empty.
pub(crate) fn spec(api_version: &str, resources: &str, namespace: &str) -> api::WatchedResource {
    api::WatchedResource {
        api_version: Some(api_version.to_owned()),
        resources: resources.to_owned(),
        namespaces: if namespace.is_empty() {
            Vec::new()
        } else {
            vec![namespace.to_owned()]
        },
        ..api::WatchedResource::default()
    }
}

/// Returns a watch request that is named after the resource's plural name.
pub(crate) fn watch_request(spec: &api::WatchedResource) -> WatchRequest {
    WatchRequest::whole(WatchedResource::new(&spec.resources, spec, &[]).unwrap())
}

pub(crate) fn metadata(spec: &api::WatchedResource) -> WatchRequest {
    WatchRequest {
        content: Content::Metadata,
        ..watch_request(spec)
    }
}

/// Requests the labelled ConfigMaps of a namespace, which excludes the ones that Kubernetes creates.
pub(crate) fn config_maps(namespace: &str) -> WatchRequest {
    let spec = api::WatchedResource {
        label_selector: Some("test=yes".to_owned()),
        ..spec("v1", "configmaps", namespace)
    };
    watch_request(&spec)
}
