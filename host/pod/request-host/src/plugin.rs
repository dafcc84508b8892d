//! Runs a plugin for one check: on the event loop while it is quick, and otherwise on another thread.

mod caller;
mod memory;
mod pool;

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_plugin_host::request::{DataFiles, InstanceOptions, RequestModule};
use haptic_request_api::{CheckRequest, CheckSpec, FairBudget, PluginSpec};
use haptic_request_checks::{http::HttpClient, store::Store};
use parking_lot::Mutex;
use tokio::{task::spawn_blocking, time::timeout_at};

pub(crate) use self::memory::Memory;
use self::{
    caller::Services,
    pool::{Lease, Pool, Template},
};
use crate::{
    check::CheckOutput,
    event_loop::{EventLoop, MAX_STALL, Standby},
    failure::Failure,
    tenant::Tenant,
};

/// The longest call after which the next one runs on the event loop.
const QUICK_CALL: Duration = Duration::from_micros(250);
/// The instances of a check that may send HTTP requests or call the store. Most of them wait.
const WAITING_INSTANCES: usize = 16;

/// What all plugins share.
pub(crate) struct PluginRuntime {
    pub(crate) event_loop: Arc<EventLoop>,
    pub(crate) memory: Arc<Memory>,
    pub(crate) state_memory: Arc<FairBudget>,
    /// The instances of a check that only computes.
    pub(crate) instances_per_check: usize,
}

/// What the checks of one plugin share.
pub(crate) struct PluginParts {
    pub(crate) module: RequestModule,
    pub(crate) data: DataFiles,
    pub(crate) store: Store,
}

pub(crate) struct PluginCheck {
    pool: Arc<Pool>,
    event_loop: Arc<EventLoop>,
    timeout: Duration,
    body_bytes: usize,
    accepts_partial_body: bool,
    may_block: bool,
    last_call: Mutex<Duration>,
}

enum InlineAttempt {
    Finished(Result<CheckOutput, Failure>),
    Declined(Option<Lease>),
}

// === impl PluginCheck ===

impl PluginCheck {
    /// Creates the check with its first instance. Blocks.
    pub(crate) fn start(
        runtime: &PluginRuntime,
        PluginParts { module, data, store }: PluginParts,
        tenant: Arc<Tenant>,
        spec: &CheckSpec,
        plugin: &PluginSpec,
    ) -> Result<Self, Failure> {
        let may_block = !plugin.grants.urls.is_empty() || plugin.grants.state && store.is_configured();
        let client = HttpClient::new(&plugin.grants.urls).map_err(Failure::from_error)?;
        // The brackets delimit the names, whatever these contain.
        let key_prefix = serde_json::json!([spec.owner, plugin.name]).to_string().into();
        let template = Template {
            module,
            options: InstanceOptions {
                settings: spec.settings.to_string(),
                secrets: Arc::new(spec.secrets.clone()),
                data,
                ..InstanceOptions::for_plugin(format!("{}/{}", spec.tenant, plugin.name), plugin)
            },
            services: Services {
                client,
                store,
                key_prefix,
            },
            max_instances: if may_block {
                WAITING_INSTANCES
            } else {
                runtime.instances_per_check
            },
        };
        Ok(Self {
            pool: Pool::start(template, tenant, runtime)?,
            event_loop: Arc::clone(&runtime.event_loop),
            timeout: Duration::from_millis(spec.timeout_ms),
            body_bytes: plugin.body_bytes as usize,
            accepts_partial_body: plugin.accepts_partial_body,
            may_block,
            last_call: Mutex::new(QUICK_CALL * 2),
        })
    }

    pub(crate) async fn decide(
        self: &Arc<Self>,
        request: &Arc<CheckRequest>,
        deadline: Instant,
    ) -> Result<CheckOutput, Failure> {
        let request = self.cut_body(request)?;
        if let InlineAttempt::Finished(result) = self.try_inline(&request, None).await {
            return result;
        }
        // Under overload, every call would otherwise start too late to finish.
        let latest_start = deadline
            .checked_sub((*self.last_call.lock() * 2).min(self.timeout / 2))
            .unwrap_or(deadline);
        let lease = timeout_at(latest_start.into(), self.pool.lease())
            .await
            .map_err(|_| Failure::Timeout)??;
        let mut lease = match self.try_inline(&request, Some(lease)).await {
            InlineAttempt::Finished(result) => return result,
            InlineAttempt::Declined(lease) => lease.expect("a declined attempt returns the lease"),
        };
        let thread = timeout_at(latest_start.into(), self.pool.tenant.plugins.thread())
            .await
            .map_err(|_| Failure::Timeout)?;
        let this = Arc::clone(self);
        let call = spawn_blocking(move || {
            lease.hold(thread);
            this.call(lease, &request).0
        });
        timeout_at(deadline.into(), call)
            .await
            .map_err(|_| Failure::Timeout)?
            .map_err(|_| Failure::Panic)?
    }

    /// Returns the request with as much of the body as the plugin reads.
    fn cut_body(&self, request: &Arc<CheckRequest>) -> Result<Arc<CheckRequest>, Failure> {
        let is_complete = self.body_bytes > 0 && request.is_body_complete && request.body.len() <= self.body_bytes;
        if self.body_bytes > 0 && !is_complete && !self.accepts_partial_body && request.response.is_none() {
            return Err(Failure::BodyTooLarge);
        }
        let is_uncut = request.body.len() <= self.body_bytes && request.is_body_complete == is_complete;
        Ok(if is_uncut {
            Arc::clone(request)
        } else {
            Arc::new(request.with_body_limit(self.body_bytes))
        })
    }

    fn is_quick(&self) -> bool {
        !self.may_block && *self.last_call.lock() <= QUICK_CALL && self.pool.tenant.plugins.has_inline_time()
    }

    /// Without a lease, the job takes an instance only when it runs, so that a batch of requests needs just one.
    async fn try_inline(self: &Arc<Self>, request: &Arc<CheckRequest>, lease: Option<Lease>) -> InlineAttempt {
        if !self.is_quick() {
            return InlineAttempt::Declined(lease);
        }
        let this = Arc::clone(self);
        let request = Arc::clone(request);
        let job = move |standby| {
            if standby == Standby::Absent || !this.is_quick() {
                return InlineAttempt::Declined(lease);
            }
            let Some(lease) = lease.or_else(|| this.pool.try_lease()) else {
                return InlineAttempt::Declined(None);
            };
            let (result, time) = this.call(lease, &request);
            this.pool.tenant.plugins.charge_inline_time(time.min(MAX_STALL));
            InlineAttempt::Finished(result)
        };
        self.event_loop.run_inline(job).await
    }

    /// Calls the plugin, which gets the whole timeout even after a wait. Stopping it earlier would destroy a healthy
    /// instance, which can take seconds to replace.
    fn call(&self, mut lease: Lease, request: &CheckRequest) -> (Result<CheckOutput, Failure>, Duration) {
        let started = Instant::now();
        let result = catch_unwind(AssertUnwindSafe(|| lease.handle(request, started + self.timeout)));
        let time = started.elapsed();
        *self.last_call.lock() = time;
        (result.unwrap_or(Err(Failure::Panic)), time)
    }
}
