//! Sends the HTTP requests of one instance.

use std::{sync::Arc, time::Instant};

use haptic_plugin_host::request::HttpCaller;
use haptic_request::{CheckError, Headers, Response};
use haptic_request_checks::http::HttpClient;
use parking_lot::Mutex;
use tokio::{runtime::Handle, sync::OwnedSemaphorePermit, time::timeout_at};

use crate::tenant::Tenant;

pub(super) struct Caller {
    /// The permit to compute. Other calls of the tenant get it while this one waits for a response.
    pub(super) thread: Mutex<Option<OwnedSemaphorePermit>>,
    client: HttpClient,
    tenant: Arc<Tenant>,
    runtime: Handle,
}

// === impl Caller ===

impl Caller {
    pub(super) fn new(client: HttpClient, tenant: Arc<Tenant>, runtime: Handle) -> Self {
        Self { thread: Mutex::default(), client, tenant, runtime }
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
        *self.thread.lock() = None;
        let exchange = async {
            let response = self.client.send(method, url, headers, body).await;
            let thread = self.tenant.plugins.thread().await;
            *self.thread.lock() = Some(thread);
            response
        };
        let result = self.runtime.block_on(async { timeout_at(deadline.into(), exchange).await });
        result.map_err(|_| unavailable("the deadline passed"))?
    }
}
