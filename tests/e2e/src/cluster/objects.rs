//! Applies, reads, patches, deletes and watches objects of any kind.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, bail};
use futures_util::{StreamExt as _, pin_mut};
use kube::{
    Api, Client,
    api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, WatchParams},
    core::{DynamicObject, WatchEvent},
};
use serde_json::Value;
use tokio::{
    task::JoinSet,
    time::{MissedTickBehavior, interval, timeout},
};

use crate::cluster::{Kind, POD};

/// An API client with admin rights.
#[derive(Clone)]
pub struct Objects {
    client: Client,
}

/// A selection among the objects of a kind.
#[derive(Clone, Copy, Debug)]
enum Selection<'a> {
    Named(&'a str),
    /// A label selector. An empty one selects all objects.
    Labelled(&'a str),
}

/// The timeout for waits, long enough for a busy machine.
pub(super) const TIMEOUT: Duration = Duration::from_mins(2);
/// The delay between retries while the API server is unavailable.
const RETRY: Duration = Duration::from_millis(100);
/// The number of concurrent requests when creating objects in bulk.
const CONCURRENCY: usize = 16;
const MANAGER: &str = "haptic-e2e";

// === impl Objects ===

impl Objects {
    pub(super) fn new(client: Client) -> Self {
        Self { client }
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Applies an object like `kubectl apply --server-side --force-conflicts`, with strict validation.
    pub async fn apply(&self, object: &Value) -> Result<Value> {
        let (kind, namespace, name) = locate(object)?;
        let params = PatchParams::apply(MANAGER).force().validation_strict();
        let applied = self
            .api(kind, namespace)
            .patch(name, &params, &Patch::Apply(object))
            .await;
        value(applied).with_context(|| format!("apply {} {namespace}/{name}", kind.kind))
    }

    /// Applies an object as a server-side dry run, with strict validation and admission, and returns the result.
    pub async fn dry_run(&self, object: &Value) -> Result<Value> {
        let (kind, namespace, name) = locate(object)?;
        let params = PatchParams {
            dry_run: true,
            ..PatchParams::apply(MANAGER).force().validation_strict()
        };
        let applied = self
            .api(kind, namespace)
            .patch(name, &params, &Patch::Apply(object))
            .await;
        value(applied).with_context(|| format!("dry-run {} {namespace}/{name}", kind.kind))
    }

    /// Creates new objects concurrently.
    pub async fn create_all(&self, objects: Vec<Value>) -> Result<()> {
        let mut running: JoinSet<Result<()>> = JoinSet::new();
        for object in objects {
            if running.len() >= CONCURRENCY {
                running
                    .join_next()
                    .await
                    .transpose()
                    .context("create objects")?
                    .transpose()?;
            }
            let objects = self.clone();
            running.spawn(async move {
                let (kind, namespace, name) = locate(&object)?;
                let wanted: DynamicObject = serde_json::from_value(object.clone()).context("convert an object")?;
                let created = objects
                    .api(kind, namespace)
                    .create(&PostParams::default(), &wanted)
                    .await;
                created
                    .map(|_| ())
                    .with_context(|| format!("create {} {namespace}/{name}", kind.kind))
            });
        }
        while let Some(built) = running.join_next().await {
            built.context("create objects")??;
        }
        Ok(())
    }

    /// Returns the object, or `Null` if it does not exist.
    pub async fn get(&self, kind: Kind, namespace: &str, name: &str) -> Result<Value> {
        let found = self.api(kind, namespace).get_opt(name).await;
        let found = found.with_context(|| format!("read {} {namespace}/{name}", kind.kind))?;
        found.map_or(Ok(Value::Null), |found| {
            serde_json::to_value(found).context("convert an object")
        })
    }

    /// Applies a JSON merge patch.
    pub async fn merge(&self, kind: Kind, namespace: &str, name: &str, patch: &Value) -> Result<Value> {
        let patched = self
            .api(kind, namespace)
            .patch(name, &PatchParams::default(), &Patch::Merge(patch))
            .await;
        value(patched).with_context(|| format!("patch {} {namespace}/{name}", kind.kind))
    }

    /// Deletes an object if it exists.
    pub async fn delete(&self, kind: Kind, namespace: &str, name: &str) -> Result<()> {
        match self
            .api(kind, namespace)
            .delete(name, &DeleteParams::background())
            .await
        {
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
            deleted => deleted
                .map(|_| ())
                .with_context(|| format!("delete {} {namespace}/{name}", kind.kind)),
        }
    }

    /// Deletes the pods of a namespace without waiting for them to drain.
    pub async fn stop_pods(&self, namespace: &str) -> Result<()> {
        self.api(POD, namespace)
            .delete_collection(&DeleteParams::background().grace_period(1), &ListParams::default())
            .await
            .with_context(|| format!("delete the pods of {namespace}"))?;
        Ok(())
    }

    /// Lists the objects that match a label selector. An empty selector matches all objects.
    pub async fn list(&self, kind: Kind, namespace: &str, labels: &str) -> Result<Vec<Value>> {
        let (found, _) = self
            .list_with_version(kind, namespace, Selection::Labelled(labels))
            .await?;
        Ok(found.into_values().collect())
    }

    /// Waits until `condition` returns `Some` for the object, which is `Null` while it does not exist.
    pub async fn until<T>(
        &self,
        (kind, namespace, name): (Kind, &str, &str),
        description: &str,
        mut condition: impl FnMut(&Value) -> Option<T>,
    ) -> Result<T> {
        let found = |all: &BTreeMap<String, Value>| condition(all.get(name).unwrap_or(&Value::Null));
        self.wait_for(kind, namespace, Selection::Named(name), description, TIMEOUT, found)
            .await
    }

    /// Waits until `condition` returns `Some` for the objects with these labels, sorted by name.
    pub async fn until_all<T>(
        &self,
        (kind, namespace, labels): (Kind, &str, &str),
        description: &str,
        mut condition: impl FnMut(&[&Value]) -> Option<T>,
    ) -> Result<T> {
        let found = |all: &BTreeMap<String, Value>| condition(&all.values().collect::<Vec<_>>());
        self.wait_for(
            kind,
            namespace,
            Selection::Labelled(labels),
            description,
            TIMEOUT,
            found,
        )
        .await
    }

    async fn wait_for<T>(
        &self,
        kind: Kind,
        namespace: &str,
        selection: Selection<'_>,
        description: &str,
        limit: Duration,
        mut condition: impl FnMut(&BTreeMap<String, Value>) -> Option<T>,
    ) -> Result<T> {
        let mut last = BTreeMap::new();
        let waiting = async {
            let mut retries = interval(RETRY);
            retries.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                retries.tick().await;
                // Retry until the timeout, because the test may stop the API server.
                if let Ok(Some(result)) = self
                    .watch_once(kind, namespace, selection, &mut last, &mut condition)
                    .await
                {
                    return result;
                }
            }
        };
        let waited = timeout(limit, waiting).await;
        waited.map_err(|_| {
            let summaries: Vec<_> = last.values().map(summarize).collect();
            anyhow::anyhow!(
                "timed out after {limit:?} waiting for: {description}; last seen: {} {}",
                kind.kind,
                summaries.join("\n")
            )
        })
    }

    /// Lists and then watches until `condition` is met. Returns `None` if the watch closes first.
    async fn watch_once<T>(
        &self,
        kind: Kind,
        namespace: &str,
        selection: Selection<'_>,
        all: &mut BTreeMap<String, Value>,
        condition: &mut impl FnMut(&BTreeMap<String, Value>) -> Option<T>,
    ) -> Result<Option<T>> {
        let version;
        (*all, version) = self.list_with_version(kind, namespace, selection).await?;
        if let Some(result) = condition(all) {
            return Ok(Some(result));
        }
        let params = match selection {
            Selection::Named(name) => WatchParams::default().fields(&format!("metadata.name={name}")),
            Selection::Labelled(labels) => WatchParams::default().labels(labels),
        };
        let events = self
            .api(kind, namespace)
            .watch(&params, &version)
            .await
            .context("watch")?;
        pin_mut!(events);
        while let Some(event) = events.next().await {
            match event.context("watch")? {
                WatchEvent::Added(object) | WatchEvent::Modified(object) => {
                    let object = serde_json::to_value(object).context("convert an object")?;
                    all.insert(object_name(&object), object);
                }
                WatchEvent::Deleted(object) => {
                    all.remove(&object.metadata.name.unwrap_or_default());
                }
                WatchEvent::Bookmark(_) => {}
                WatchEvent::Error(status) => bail!("watch failed: {status:?}"),
            }
            if let Some(result) = condition(all) {
                return Ok(Some(result));
            }
        }
        Ok(None)
    }

    async fn list_with_version(
        &self,
        kind: Kind,
        namespace: &str,
        selection: Selection<'_>,
    ) -> Result<(BTreeMap<String, Value>, String)> {
        let params = match selection {
            Selection::Named(name) => ListParams::default().fields(&format!("metadata.name={name}")),
            Selection::Labelled(labels) => ListParams::default().labels(labels),
        };
        let list = self
            .api(kind, namespace)
            .list(&params)
            .await
            .with_context(|| format!("list {}", kind.plural))?;
        let version = list.metadata.resource_version.unwrap_or_default();
        let mut all = BTreeMap::new();
        for object in list.items {
            let mut object = serde_json::to_value(object).context("convert an object")?;
            object["kind"] = kind.kind.into();
            all.insert(object_name(&object), object);
        }
        Ok((all, version))
    }

    fn api(&self, kind: Kind, namespace: &str) -> Api<DynamicObject> {
        let resource = kind.resource();
        if kind.namespaced && !namespace.is_empty() {
            Api::namespaced_with(self.client.clone(), namespace, &resource)
        } else {
            Api::all_with(self.client.clone(), &resource)
        }
    }
}

fn value(object: kube::Result<DynamicObject>) -> Result<Value> {
    serde_json::to_value(object?).context("convert an object")
}

fn locate(object: &Value) -> Result<(Kind, &str, &str)> {
    let kind = Kind::from_object(object)?;
    let name = object["metadata"]["name"]
        .as_str()
        .with_context(|| format!("a {} has no name", kind.kind))?;
    Ok((kind, object["metadata"]["namespace"].as_str().unwrap_or_default(), name))
}

fn object_name(object: &Value) -> String {
    object["metadata"]["name"].as_str().unwrap_or_default().to_owned()
}

/// Summarizes an object for a failure message.
fn summarize(object: &Value) -> String {
    let status = if object["status"].is_null() {
        &object["spec"]
    } else {
        &object["status"]
    };
    format!("{}: {status}", object_name(object))
}
