//! The instances of one check. No other check ever gets them.
//!
//! Starting an instance can take longer than a request may wait. A request therefore waits for whichever instance is
//! free first, while the pool grows in the background.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_plugin_host::request::{InstanceOptions, PluginFailureKind, RequestInstance, RequestModule};
use haptic_request_api::CheckRequest;
use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    task::spawn_blocking,
};

use crate::{
    check::CheckOutput,
    failure::Failure,
    plugin::{
        PluginRuntime,
        caller::{Caller, Services},
        memory::{Account, Overhead},
    },
    tenant::Tenant,
};

const START_TIMEOUT: Duration = Duration::from_secs(10);
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

pub(super) struct Template {
    pub(super) module: RequestModule,
    pub(super) options: InstanceOptions,
    pub(super) services: Services,
    pub(super) max_instances: usize,
}

pub(super) struct Pool {
    pub(super) tenant: Arc<Tenant>,
    template: Template,
    account: Arc<Account>,
    runtime: Handle,
    state: Mutex<PoolState>,
    /// One permit for each idle instance. It serves the waiting requests in order.
    available: Semaphore,
    /// The latest reason why the pool could not start its only instance.
    start_failure: watch::Sender<Failure>,
}

#[derive(Default)]
struct PoolState {
    /// The most recently used instance is last.
    idle: Vec<(Box<Instance>, Instant)>,
    leased: usize,
    waiting: usize,
    is_growing: bool,
}

struct Instance {
    guest: RequestInstance,
    caller: Arc<Caller>,
    _overhead: Overhead,
}

/// An instance that returns to its pool on drop, unless a call has destroyed it.
pub(super) struct Lease {
    pool: Arc<Pool>,
    instance: Option<Box<Instance>>,
}

/// A request that waits for an instance.
struct Waiter<'a>(&'a Pool);

// === impl Pool ===

impl Pool {
    /// Creates a pool with one instance. Blocks.
    pub(super) fn start(template: Template, tenant: Arc<Tenant>, shared: &PluginRuntime) -> Result<Arc<Self>, Failure> {
        let pool = Arc::new(Self {
            account: Arc::new(Account::new(Arc::clone(&shared.memory), Arc::clone(&tenant))),
            tenant,
            template,
            runtime: shared.event_loop.handle().clone(),
            state: Mutex::default(),
            available: Semaphore::new(0),
            start_failure: watch::Sender::new(Failure::Timeout),
        });
        let instance = pool.instantiate()?;
        pool.make_idle(&mut pool.state.lock(), instance);
        shared.memory.register(&pool);
        Ok(pool)
    }

    pub(super) fn try_lease(self: &Arc<Self>) -> Option<Lease> {
        self.available.try_acquire().ok()?.forget();
        Some(self.lease_newest())
    }

    pub(super) async fn lease(self: &Arc<Self>) -> Result<Lease, Failure> {
        if let Some(lease) = self.try_lease() {
            return Ok(lease);
        }
        let mut failure = self.start_failure.subscribe();
        self.state.lock().waiting += 1;
        let _waiter = Waiter(self);
        self.grow(&mut self.state.lock());
        tokio::select! {
            Ok(permit) = self.available.acquire() => permit.forget(),
            _ = failure.changed() => return Err(self.start_failure.borrow().clone()),
        }
        Ok(self.lease_newest())
    }

    /// Returns the size of the instance that [`Self::evict`] would drop.
    pub(super) fn evictable_bytes(&self) -> Option<u64> {
        let oldest = self
            .state
            .lock()
            .idle
            .first()
            .map(|(instance, _)| instance.guest.memory_bytes());
        oldest.filter(|_| self.available.available_permits() > 0)
    }

    /// Drops the instance that has been idle longest.
    pub(super) fn evict(self: &Arc<Self>) {
        let Ok(permit) = self.available.try_acquire() else {
            return;
        };
        permit.forget();
        let mut state = self.state.lock();
        let _evicted = state.idle.remove(0);
        self.grow(&mut state);
        drop(state);
    }

    /// Drops an instance that has been idle for long, unless it is the last one.
    pub(super) fn shrink(self: &Arc<Self>) {
        let is_stale = matches!(&self.state.lock().idle[..], [(_, since), _, ..] if since.elapsed() > IDLE_TIMEOUT);
        if is_stale {
            self.evict();
        }
    }

    fn lease_newest(self: &Arc<Self>) -> Lease {
        let mut state = self.state.lock();
        state.leased += 1;
        let (instance, _) = state.idle.pop().expect("each permit stands for an idle instance");
        Lease {
            pool: Arc::clone(self),
            instance: Some(instance),
        }
    }

    fn make_idle(&self, state: &mut PoolState, instance: Box<Instance>) {
        state.idle.push((instance, Instant::now()));
        self.available.add_permits(1);
    }

    /// Starts another instance if requests wait for one.
    fn grow(self: &Arc<Self>, state: &mut PoolState) {
        let is_full = state.idle.len() + state.leased >= self.template.max_instances;
        if state.is_growing || is_full || state.waiting <= state.idle.len() {
            return;
        }
        state.is_growing = true;
        let pool = Arc::clone(self);
        self.runtime.spawn(async move {
            let _thread = pool.tenant.plugins.thread().await;
            let starting = Arc::clone(&pool);
            let started = spawn_blocking(move || starting.instantiate())
                .await
                .unwrap_or(Err(Failure::Panic));
            let mut state = pool.state.lock();
            state.is_growing = false;
            match started {
                Ok(instance) => {
                    pool.make_idle(&mut state, instance);
                    pool.grow(&mut state);
                }
                Err(failure) if state.idle.len() + state.leased == 0 => drop(pool.start_failure.send_replace(failure)),
                // The requests wait for the other instances.
                Err(_) => {}
            }
        });
    }

    fn instantiate(&self) -> Result<Box<Instance>, Failure> {
        let overhead = self.account.reserve_overhead().ok_or(Failure::NoMemory)?;
        let Template {
            module,
            options,
            services,
            ..
        } = &self.template;
        let caller = Arc::new(Caller::new(
            services.clone(),
            Arc::clone(&self.tenant),
            self.runtime.clone(),
        ));
        let options = InstanceOptions {
            memory_budget: Some(self.account.clone()),
            http: caller.clone(),
            state: caller.clone(),
            ..options.clone()
        };
        let guest = module
            .instantiate(options, Instant::now() + START_TIMEOUT)
            .map_err(Failure::from_error)?;
        Ok(Box::new(Instance {
            guest,
            caller,
            _overhead: overhead,
        }))
    }
}

// === impl Lease ===

impl Lease {
    /// Gives the next call one of its tenant's threads.
    pub(super) fn hold(&mut self, thread: OwnedSemaphorePermit) {
        if let Some(instance) = &self.instance {
            *instance.caller.thread.lock() = Some(thread);
        }
    }

    pub(super) fn handle(&mut self, request: &CheckRequest, deadline: Instant) -> Result<CheckOutput, Failure> {
        let mut instance = self.instance.take().expect("a lease is for one call");
        let result = instance.guest.handle(request, deadline);
        let result = result.map(|decision| CheckOutput {
            decision,
            effects: instance.guest.take_effects(),
        });
        *instance.caller.thread.lock() = None;
        let backtrace = instance.guest.backtrace().clone();
        self.instance = Some(instance).filter(|instance| instance.guest.is_usable());
        result.map_err(|failure| match failure {
            PluginFailureKind::Timeout { .. } => Failure::Timeout,
            failure => Failure::Error(format!("the plugin {failure}{backtrace}")),
        })
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let mut state = self.pool.state.lock();
        state.leased -= 1;
        match self.instance.take() {
            Some(instance) => self.pool.make_idle(&mut state, instance),
            None => self.pool.grow(&mut state),
        }
    }
}

// === impl Waiter ===

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.state.lock().waiting -= 1;
    }
}
