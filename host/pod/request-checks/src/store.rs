//! The Valkey or Redis store that all pods share, for rate limits, sessions and the state of plugins.
//!
//! Keys start with `haptic:rate-limit:`, `haptic:session:`, `haptic:refresh:` or `haptic:state:`, and contain the
//! namespace. All but the last also contain a digest. Only the store's clock is used to count, so the pods' clocks may
//! differ.

mod connect;
mod node;
mod state;

use std::{
    convert::Infallible,
    future::pending,
    sync::{Arc, LazyLock, OnceLock},
    time::Duration,
};

use haptic_request_api::CheckError;
use parking_lot::Mutex;
use prometheus_client::{
    metrics::{counter::Counter, gauge::Gauge},
    registry::Registry,
};
use redis::{Cmd, FromRedisValue, RedisResult, Script};
use tokio::{
    runtime::Handle,
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

pub use self::connect::StoreSettings;
use self::connect::{Address, Connection, ProbedConnection, Sentinel};
use crate::rate_limit::{Budgets, Rate};

/// The pause between two probes, and between two attempts to connect.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two requests to a Sentinel. It limits the writes that a failover loses.
const SENTINEL_INTERVAL: Duration = Duration::from_millis(100);
const WARNING_INTERVAL: Duration = Duration::from_secs(10);
/// The rates for health probes. They admit every probe, so that each probe writes. There are two, so that a cluster
/// rejects the probe unless its keys have a hash tag.
const PROBE_RATES: [Rate; 2] = [
    Rate {
        interval: 1,
        tolerance: 1_000_000,
    },
    Rate {
        interval: 2,
        tolerance: 1_000_000,
    },
];

static ADMIT: LazyLock<Script> = LazyLock::new(|| Script::new(include_str!("store/admit.lua")));

/// The state that all pods share. The default has no server.
#[derive(Clone, Default)]
pub struct Store {
    server: Option<Arc<Server>>,
    local_decisions: Counter,
    pub(crate) local_budgets: Arc<Budgets>,
}

/// There is no store, or it has failed. The store logs the reason.
#[derive(Debug)]
pub(crate) struct StoreUnavailable;

struct Server {
    monitor: Arc<Monitor>,
    /// Dropping the set stops the task.
    task: OnceLock<JoinSet<Infallible>>,
}

/// The task that connects and probes. Requests never do, so they do not wait for a store that is down.
struct Monitor {
    addresses: Vec<Address>,
    link: watch::Sender<ConnectionState>,
    /// The error of a request's call since the last probe.
    failed_call: Mutex<Option<String>>,
    is_up: Gauge,
    failed_connections: Counter,
}

enum ConnectionState {
    Starting,
    Up(Connection),
    Down,
}

// === impl Store ===

impl Store {
    /// Registers the metrics. It connects once a check needs it.
    pub fn new(settings: &StoreSettings, registry: &mut Registry) -> Result<Self, CheckError> {
        let mut store = Self::default();
        let is_up = Gauge::default();
        let failed_connections = Counter::default();
        registry.register(
            "haptic_store_connection_failures",
            "Failed connections to the store of rate limits, sessions and plugin state",
            failed_connections.clone(),
        );
        let invalid = || CheckError::Settings("the rate limit store must be a redis:// or rediss:// URL".to_owned());
        let addresses = settings.addresses().ok_or_else(invalid)?;
        if !addresses.is_empty() {
            let link = watch::Sender::new(ConnectionState::Starting);
            let monitor = Arc::new(Monitor {
                addresses,
                link,
                failed_call: Mutex::default(),
                is_up: is_up.clone(),
                failed_connections,
            });
            store.server = Some(Arc::new(Server {
                monitor,
                task: OnceLock::new(),
            }));
        }
        registry.register(
            "haptic_rate_limit_store_up",
            "Whether the store of shared rate limits is in use",
            is_up,
        );
        registry.register(
            "haptic_rate_limit_fallbacks",
            "Requests that the limit per pod decided, because there is no store or it did not respond",
            store.local_decisions.clone(),
        );
        Ok(store)
    }

    /// Starts to connect, unless there is no runtime.
    pub(crate) fn start(&self) {
        if let (Some(server), Ok(runtime)) = (&self.server, Handle::try_current()) {
            server.task.get_or_init(|| {
                let mut task = JoinSet::new();
                task.spawn_on(Arc::clone(&server.monitor).run(), &runtime);
                task
            });
        }
    }

    /// Counts a request if all rates admit it, and returns their backlogs from before. Returns `None` if the store fails.
    pub(crate) async fn admit(&self, name: &str, rates: &[Rate], limit: Duration) -> Option<Vec<u64>> {
        let backlogs = self
            .call(
                limit,
                |mut connection| async move { connection.admit(name, rates).await },
            )
            .await;
        let backlogs = backlogs.ok().filter(|backlogs| backlogs.len() == rates.len());
        if backlogs.is_none() {
            self.local_decisions.inc();
        }
        backlogs
    }

    /// Records that the local limit rejected a request. That is a fallback only if the store is down.
    pub(crate) fn skip(&self) {
        if self
            .server
            .as_ref()
            .is_none_or(|server| server.monitor.is_up.get() == 0)
        {
            self.local_decisions.inc();
        }
    }

    /// Runs a command that has one key.
    pub(crate) async fn query<T: FromRedisValue>(&self, command: &Cmd, limit: Duration) -> Result<T, StoreUnavailable> {
        self.call(limit, |mut connection| async move {
            command.query_async(&mut connection).await
        })
        .await
    }

    async fn call<T, F: Future<Output = RedisResult<T>>>(
        &self,
        limit: Duration,
        call: impl FnOnce(Connection) -> F,
    ) -> Result<T, StoreUnavailable> {
        self.start();
        let monitor = &self.server.as_ref().ok_or(StoreUnavailable)?.monitor;
        let error = match timeout(limit, async { Some(call(monitor.connection().await?).await) }).await {
            Ok(Some(Ok(value))) => return Ok(value),
            Ok(None) => return Err(StoreUnavailable),
            Ok(Some(Err(error))) => error.to_string(),
            Err(_) => format!("no response within {} ms", limit.as_millis()),
        };
        *monitor.failed_call.lock() = Some(error);
        monitor.is_up.set(0);
        Err(StoreUnavailable)
    }
}

// === impl Connection ===

impl Connection {
    async fn admit(&mut self, name: &str, rates: &[Rate]) -> RedisResult<Vec<u64>> {
        let name = if self.has_slots {
            format!("{{{name}}}")
        } else {
            name.to_owned()
        };
        let mut call = ADMIT.prepare_invoke();
        for Rate { interval, tolerance } in rates {
            call.key(format!("haptic:rate-limit:{name}:{interval}:{tolerance}"))
                .arg(interval)
                .arg(tolerance);
        }
        call.invoke_async(self).await
    }

    /// Runs the real script, which also fails on a replica, without permission and without free memory.
    async fn probe(&mut self) -> RedisResult<()> {
        self.admit("probe", &PROBE_RATES).await.map(drop)
    }
}

// === impl Monitor ===

impl Monitor {
    /// Waits only for the first attempt to connect.
    async fn connection(&self) -> Option<Connection> {
        match &*self
            .link
            .subscribe()
            .wait_for(|link| !matches!(link, ConnectionState::Starting))
            .await
            .ok()?
        {
            ConnectionState::Up(connection) => Some(connection.clone()),
            ConnectionState::Starting | ConnectionState::Down => None,
        }
    }

    async fn run(self: Arc<Self>) -> Infallible {
        let mut logged = String::new();
        loop {
            let error = match connect(&self.addresses).await {
                Ok(connected) => {
                    logged.clear();
                    let Err(error) = self.serve(connected).await;
                    error.to_string()
                }
                Err(error) => error,
            };
            self.is_up.set(0);
            self.failed_connections.inc();
            self.link.send_replace(ConnectionState::Down);
            if logged != error {
                tracing::warn!(
                    error,
                    "the rate limit store is unavailable, so each pod limits on its own"
                );
                logged = error;
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Uses a connection, and each one that replaces it, until one fails. Probes alone are not enough: a healthy server
    /// may not be the one that the other pods use.
    async fn serve(&self, mut connected: ProbedConnection) -> RedisResult<Infallible> {
        loop {
            let ProbedConnection {
                connection,
                address,
                sentinel,
            } = connected;
            self.link.send_replace(ConnectionState::Up(connection.clone()));
            self.is_up.set(1);
            tracing::info!(url_number = address.position, "connected to the rate limit store");
            if address.position > 1 {
                tracing::warn!(
                    url_number = address.position,
                    "the earlier URLs of the rate limit store are unavailable; all URLs must lead to the same data, or \
                     sessions are lost when the pod returns to one of them"
                );
            }
            connected = tokio::select! {
                result = self.watch(connection) => return result,
                result = self.follow(sentinel, &address) => result?,
                earlier = self.reconnect(address.position - 1) => earlier,
            };
        }
    }

    /// Returns a connection to the new primary after a failover. The old one accepts writes for several more seconds, and
    /// then loses them.
    async fn follow(&self, sentinel: Option<Sentinel>, address: &Address) -> RedisResult<ProbedConnection> {
        let Some(mut sentinel) = sentinel else {
            return pending().await;
        };
        loop {
            sleep(SENTINEL_INTERVAL).await;
            match sentinel.names_another_primary().await {
                Ok(false) => {}
                Ok(true) => return address.connect().await,
                Err(error) => {
                    tracing::warn!(%error, "the Sentinel is unavailable, so the pod keeps its primary until one responds");
                    return Ok(self.reconnect(usize::MAX).await);
                }
            }
        }
    }

    /// Returns a connection as soon as one of the first `url_count` URLs works.
    async fn reconnect(&self, url_count: usize) -> ProbedConnection {
        let addresses = &self.addresses[..self.addresses.partition_point(|address| address.position <= url_count)];
        if addresses.is_empty() {
            return pending().await;
        }
        loop {
            sleep(PROBE_INTERVAL).await;
            if let Ok(connected) = connect(addresses).await {
                return connected;
            }
        }
    }

    /// Probes until a probe fails. The store counts as up only while the calls of requests succeed too.
    async fn watch(&self, mut connection: Connection) -> RedisResult<Infallible> {
        let mut warned_at: Option<Instant> = None;
        loop {
            sleep(PROBE_INTERVAL).await;
            connection.probe().await?;
            let Some(error) = self.failed_call.lock().take() else {
                self.is_up.set(1);
                continue;
            };
            if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                tracing::warn!(error, "a call to the rate limit store has failed");
                warned_at = Some(Instant::now());
            }
        }
    }
}

/// Returns the first connection that works, or else all errors.
async fn connect(addresses: &[Address]) -> Result<ProbedConnection, String> {
    let mut errors = Vec::new();
    for address in addresses {
        match address.connect().await {
            Ok(connected) => return Ok(connected),
            Err(error) => errors.push(error.to_string()),
        }
    }
    errors.dedup();
    Err(errors.join("; "))
}
