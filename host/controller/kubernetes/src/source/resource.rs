//! The task for one watched resource. It resolves the API version and runs the lists and watches.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use crate::{
    Api, ApiError, Discovery, ServedResource, WatchRequest,
    list_watch::{ListWatch, ListWatchExit},
    request::WatchScope,
    source::{SourceSettings, UpdateSink, state::SourceClosed},
    watch_cache::WatchCache,
};

pub(crate) struct Resource {
    api: Api,
    request: WatchRequest,
    settings: SourceSettings,
    sink: UpdateSink,
    resolver: Resolver,
    /// One loop per namespace, or one for all namespaces. Empty while the resource is not served.
    watches: Vec<ListWatch>,
}

/// A discovery loop that detects changes in how the resource is served.
struct Resolver {
    discovery: Discovery,
    request: WatchRequest,
    settings: SourceSettings,
    sink: UpdateSink,
    /// Notified when the served resources may have changed.
    changed: watch::Receiver<u64>,
    resolution: Option<Resolution>,
}

/// Caches by namespace. `None` stands for all namespaces.
type ByNamespace = HashMap<Option<String>, WatchCache>;

/// The result of discovery.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Resolution {
    Present(Arc<ServedResource>),
    Absent,
}

// === impl Resource ===

impl Resource {
    pub(crate) fn new(
        api: Api,
        request: WatchRequest,
        settings: SourceSettings,
        sink: UpdateSink,
        changed: watch::Receiver<u64>,
    ) -> Self {
        let resolver = Resolver {
            discovery: Discovery::new(api.clone()),
            request: request.clone(),
            settings: settings.clone(),
            sink: sink.clone(),
            changed,
            resolution: None,
        };
        Self {
            api,
            request,
            settings,
            sink,
            resolver,
            watches: Vec::new(),
        }
    }

    /// Runs until the receiver is dropped.
    pub(crate) async fn run(mut self) {
        let mut resolution = self.resolver.resolve().await;
        loop {
            if self.apply(resolution).await.is_err() {
                return;
            }
            resolution = loop {
                tokio::select! {
                    other = self.resolver.until_changed() => break other,
                    exit = run_all(&mut self.watches) => match exit {
                        ListWatchExit::Closed => return,
                        ListWatchExit::NotServed => {}
                    },
                }
                // A list or watch got a 404. Discovery decides whether the resource is really gone.
                let before = self.resolver.resolution.clone();
                let now = self.resolver.resolve().await;
                if before.as_ref() != Some(&now) {
                    break now;
                }
            };
        }
    }

    async fn apply(&mut self, resolution: Resolution) -> Result<(), SourceClosed> {
        match resolution {
            Resolution::Present(served) => {
                // Keep the caches, so that the list in the new version yields only the differences.
                let cache = std::mem::take(&mut self.watches).into_iter();
                let mut cache: ByNamespace = cache
                    .map(|watch| (watch.namespace().map(str::to_owned), watch.into_cache()))
                    .collect();
                let scopes = self.request.scopes(&served);
                self.drop_unwatched_scopes(&mut cache, &scopes).await?;
                self.sink
                    .resolved(&served, scopes.iter().map(|scope| scope.namespace.clone()));
                let watches = scopes.into_iter().map(|scope| {
                    let cache = cache
                        .remove(&scope.namespace.as_deref().map(str::to_owned))
                        .unwrap_or_default();
                    ListWatch::new(
                        self.api.clone(),
                        scope,
                        cache,
                        self.settings.new_backoff(),
                        self.sink.clone(),
                    )
                });
                self.watches = watches.collect();
            }
            Resolution::Absent => {
                let delivery = self.sink.reserve().await?;
                let watches = std::mem::take(&mut self.watches).into_iter();
                let changes = watches.flat_map(|watch| watch.into_cache().clear()).collect();
                delivery.absent(changes);
            }
        }
        Ok(())
    }

    /// Removes the objects of scopes that are no longer watched, for example after a kind became cluster-scoped.
    async fn drop_unwatched_scopes(&self, cache: &mut ByNamespace, scopes: &[WatchScope]) -> Result<(), SourceClosed> {
        let is_watched = |namespace: &Option<String>| {
            scopes
                .iter()
                .any(|scope| scope.namespace.as_deref() == namespace.as_deref())
        };
        let dropped: Vec<WatchCache> = cache
            .extract_if(|namespace, _| !is_watched(namespace))
            .map(|(_, cache)| cache)
            .collect();
        if !dropped.is_empty() {
            let delivery = self.sink.reserve().await?;
            delivery.increment(dropped.into_iter().flat_map(|mut cache| cache.clear()).collect());
        }
        Ok(())
    }
}

/// Runs all loops until one exits. The others resume on the next call.
async fn run_all(watches: &mut [ListWatch]) -> ListWatchExit {
    let mut running: FuturesUnordered<_> = watches.iter_mut().map(ListWatch::run).collect();
    match running.next().await {
        Some(exit) => exit,
        None => std::future::pending().await,
    }
}

// === impl Resolver ===

impl Resolver {
    /// Runs discovery, retrying until it succeeds. An absence is confirmed by a second request.
    async fn resolve(&mut self) -> Resolution {
        let mut backoff = self.settings.new_backoff();
        let mut missing = false;
        loop {
            let delay = match self.discovery.require(&self.request).await {
                Ok(Some(served)) => return self.record(Resolution::Present(Arc::new(served))),
                // On the first resolution there are no objects to lose, so no confirmation is needed.
                Ok(None) if missing || self.resolution.is_none() => return self.record(Resolution::Absent),
                Ok(None) => {
                    missing = true;
                    self.settings.absence_grace_period
                }
                Err(error @ ApiError::Missing { .. }) => {
                    self.sink.discovery_error(Some(error));
                    self.settings.jitter.at_least(0.75, self.settings.rediscovery_interval)
                }
                Err(error) => {
                    missing = false;
                    let delay = backoff.next_delay(Some(&error));
                    self.sink.discovery_error(Some(error));
                    delay
                }
            };
            // Retry early if a CRD changes.
            if timeout(delay, changed(&mut self.changed)).await.is_ok() {
                sleep(self.settings.jitter.at_least(0.5, CRD_SETTLE_DELAY)).await;
            }
        }
    }

    /// Waits until discovery returns a different result. Cancel safe.
    async fn until_changed(&mut self) -> Resolution {
        loop {
            self.wait_for_trigger().await;
            let before = self.resolution.clone();
            let now = self.resolve().await;
            if before.as_ref() != Some(&now) {
                return now;
            }
        }
    }

    async fn wait_for_trigger(&mut self) {
        let interval = self.settings.jitter.at_least(0.75, self.settings.rediscovery_interval);
        let preferred = match &self.resolution {
            Some(Resolution::Present(served)) => self
                .request
                .spec
                .versions
                .first()
                .is_some_and(|first| **first == *served.api_version),
            Some(Resolution::Absent) | None => false,
        };
        let changed = changed(&mut self.changed);
        if preferred {
            // No polling is needed, because the resource's own watch reports its removal.
            changed.await;
        } else if timeout(interval, changed).await.is_err() {
            return;
        }
        // A CRD is served shortly after it is created, and several may arrive together.
        sleep(self.settings.jitter.at_least(0.5, CRD_SETTLE_DELAY)).await;
    }

    fn record(&mut self, resolution: Resolution) -> Resolution {
        self.sink.discovery_error(None);
        self.resolution = Some(resolution.clone());
        resolution
    }
}

/// Waits for a CRD change. Never returns once the CRD watch has stopped.
async fn changed(revision: &mut watch::Receiver<u64>) {
    if revision.changed().await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// The delay between a CRD change and the next discovery request.
const CRD_SETTLE_DELAY: Duration = Duration::from_secs(1);
