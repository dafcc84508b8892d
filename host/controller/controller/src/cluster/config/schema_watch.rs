//! Requests a new iteration when the API server serves a watched resource in another version.

use std::{sync::Arc, time::Duration};

use haptic_kubernetes::{Api, Discovery, WatchRequest};
use haptic_store::WatchedResource;
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;

use crate::cluster::{config::reload_authority::ReloadAuthority, resources::versions::Resolution};

const CRD_SETTLE_DELAY: Duration = Duration::from_secs(1);

const POLL_INTERVAL: Duration = Duration::from_secs(30);

/// Compares API discovery with the iteration's resolution, once at startup and whenever CRDs change.
pub(crate) struct SchemaWatch {
    discovery: Discovery,
    wanted: Vec<WatchedResource>,
    resolution: Resolution,
    definitions: watch::Receiver<u64>,
    authority: Arc<ReloadAuthority>,
    stop: CancellationToken,
}

// === impl SchemaWatch ===

impl SchemaWatch {
    pub(crate) fn new(
        api: &Api,
        resources: &[WatchedResource],
        resolution: Resolution,
        definitions: watch::Receiver<u64>,
        authority: Arc<ReloadAuthority>,
        stop: CancellationToken,
    ) -> Self {
        // The source handles single-version resources appearing and disappearing by itself.
        let wanted = resources
            .iter()
            .filter(|spec| spec.versions.len() > 1)
            .cloned()
            .collect();
        Self {
            discovery: Discovery::new(api.clone()),
            wanted,
            resolution,
            definitions,
            authority,
            stop,
        }
    }

    /// Runs until `stop` is cancelled.
    pub(crate) async fn run(mut self) {
        let stop = self.stop.clone();
        tokio::select! {
            () = stop.cancelled() => {}
            () = self.watch() => {}
        }
    }

    async fn watch(&mut self) {
        loop {
            if self.check().await {
                self.authority.schema_changed();
            }
            tokio::select! {
                Ok(()) = self.definitions.changed() => {
                    // The API server serves a CRD shortly after it is created, and CRDs often arrive in batches.
                    sleep(CRD_SETTLE_DELAY).await;
                    self.definitions.mark_unchanged();
                }
                // Also poll, because the controller may lack permission to watch CRDs.
                () = sleep(POLL_INTERVAL) => {}
            }
        }
    }

    /// Returns whether any resource's served version changed since the last call.
    ///
    /// Each change is reported only once. The reason stays pending until a successor is active, and reporting it again
    /// would cancel the successor that is starting.
    async fn check(&mut self) -> bool {
        let mut changed = false;
        for spec in &self.wanted {
            // Treat a failed request as no change.
            let Ok(served) = self.discovery.resolve(&WatchRequest::whole(spec.clone())).await else {
                continue;
            };
            if self.resolution.update(spec, served) {
                tracing::info!(resource = %spec.name, "the resource's served API version changed; starting a successor iteration");
                changed = true;
            }
        }
        changed
    }
}
