//! Fetches full objects from the API server for resources whose store holds only metadata (`store: on-demand`).

use std::{fmt, time::Duration};

use haptic_kubernetes::{Api, ApiError, Backoff, BackoffState, Jitter, Objects};
use haptic_model::ObjectRef;
use haptic_store::{BodyReader, UnreadableBody, WatchedResource};
use serde_json::Value;
use tokio::{
    runtime::Handle,
    time::{Instant, sleep_until},
};

use crate::cluster::resources::versions::Resolution;

/// Fetches one object at a time from the blocking threads that run renders. Requests use the API client's limits.
pub(crate) struct OnDemandReader {
    api: Api,
    resolution: Resolution,
    runtime: Handle,
    jitter: Jitter,
}

/// How long a read is retried. A failed render costs more than a delayed one.
const RETRY_TIMEOUT: Duration = Duration::from_secs(3);
const BACKOFF: Backoff = Backoff {
    initial: Duration::from_millis(100),
    max: Duration::from_secs(1),
    max_unreachable: Duration::from_secs(1),
};

// === impl OnDemandReader ===

impl OnDemandReader {
    /// Creates the reader. Must be called in a Tokio runtime.
    pub(crate) fn new(api: Api, resolution: Resolution) -> Self {
        Self {
            api,
            resolution,
            runtime: Handle::current(),
            jitter: Jitter::random(),
        }
    }

    async fn get(&self, objects: &Objects, name: &str) -> Result<Option<Value>, ApiError> {
        let mut failures = BackoffState::new(BACKOFF, self.jitter.clone());
        let deadline = Instant::now() + RETRY_TIMEOUT;
        loop {
            let error = match objects.get(name).await {
                Err(error) if !error.is_permanent_rejection() => error,
                done => return done,
            };
            let retry_at = Instant::now() + failures.next_delay(Some(&error));
            if retry_at > deadline {
                return Err(error);
            }
            sleep_until(retry_at).await;
        }
    }
}

impl fmt::Debug for OnDemandReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OnDemandReader").finish_non_exhaustive()
    }
}

impl BodyReader for OnDemandReader {
    fn read(&self, resource: &WatchedResource, object: &ObjectRef) -> Result<Option<Value>, UnreadableBody> {
        let version = self.resolution.version(resource);
        let objects = if object.namespace.is_empty() {
            Objects::in_cluster(&self.api, version, &resource.resources)
        } else {
            Objects::in_namespace(&self.api, version, &resource.resources, &object.namespace)
        };
        self.runtime
            .block_on(self.get(&objects, &object.name))
            .map_err(|error| {
                let hint = if error.is_forbidden() {
                    "; the service account lacks the get permission: apply the output of `haptic rbac`"
                } else {
                    "; nothing new is deployed until the API server responds"
                };
                UnreadableBody(format!("{error}{hint}"))
            })
    }
}

#[cfg(test)]
mod tests;
