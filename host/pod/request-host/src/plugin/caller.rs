//! The calls of one instance that may wait: HTTP requests, and operations on its policy's state.

use std::{sync::Arc, time::Instant};

use haptic_plugin_host::request::{HttpCaller, PolicyState};
use haptic_request_api::{
    CheckError, Headers, Response,
    state::{StateOperation, StateResult},
};
use haptic_request_checks::{http::HttpClient, store::Store};
use parking_lot::Mutex;
use tokio::{runtime::Handle, sync::OwnedSemaphorePermit, time::timeout_at};

use crate::tenant::Tenant;

/// What all instances of a check call.
#[derive(Clone)]
pub(super) struct Services {
    pub(super) client: HttpClient,
    pub(super) store: Store,
    /// The start of the policy's keys. It stays the same when the policy's settings or module change.
    pub(super) key_prefix: Arc<str>,
}

pub(super) struct Caller {
    /// The permit to compute. Other calls of the tenant get it while this one waits for a response.
    pub(super) thread: Mutex<Option<OwnedSemaphorePermit>>,
    services: Services,
    tenant: Arc<Tenant>,
    runtime: Handle,
}

// === impl Caller ===

impl Caller {
    pub(super) fn new(services: Services, tenant: Arc<Tenant>, runtime: Handle) -> Self {
        Self {
            thread: Mutex::default(),
            services,
            tenant,
            runtime,
        }
    }

    /// Blocks without the permit to compute. Returns `None` at the deadline.
    fn wait<T>(&self, deadline: Instant, call: impl Future<Output = T>) -> Option<T> {
        *self.thread.lock() = None;
        let exchange = async {
            let result = call.await;
            let thread = self.tenant.plugins.thread().await;
            *self.thread.lock() = Some(thread);
            result
        };
        self.runtime
            .block_on(async { timeout_at(deadline.into(), exchange).await })
            .ok()
    }
}

impl HttpCaller for Caller {
    fn call(
        &self,
        method: &str,
        url: &str,
        headers: &Headers,
        body: Vec<u8>,
        deadline: Instant,
    ) -> Result<Response, CheckError> {
        let unavailable = |reason: &str| CheckError::Unavailable(reason.to_owned());
        let permit = self.tenant.http_requests.try_acquire();
        let _permit = permit.map_err(|_| unavailable("the namespace has too many HTTP requests in progress"))?;
        let response = self.wait(deadline, self.services.client.send(method, url, headers, body));
        response.ok_or_else(|| unavailable("the deadline passed"))?
    }
}

impl PolicyState for Caller {
    fn execute(&self, key: &str, operation: StateOperation, deadline: Instant) -> StateResult {
        let Services { store, key_prefix, .. } = &self.services;
        let key = [key_prefix, key].concat();
        if store.is_configured() {
            // The rest of the time is for the pod's own state, if the store does not respond.
            let limit = deadline.saturating_duration_since(Instant::now()) / 2;
            if let Some(result) = self
                .wait(deadline, store.execute(&self.tenant.name, &key, &operation, limit))
                .flatten()
            {
                return result;
            }
        }
        self.tenant.execute(&key, operation)
    }
}
