//! The connection to Valkey or Redis.

use std::{
    convert::Infallible,
    sync::{Arc, LazyLock, OnceLock},
    time::Duration,
};

use haptic_request::CheckError;
use prometheus_client::{
    metrics::{counter::Counter, gauge::Gauge},
    registry::Registry,
};
use redis::{
    AsyncConnectionConfig, Client, IntoConnectionInfo as _, RedisResult, Script, aio::MultiplexedConnection,
    io::tcp::TcpSettings,
};
use tokio::{
    runtime::Handle,
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    local::{Budget, Budgets},
    settings::Rate,
};

/// The pause between two probes, and between two attempts to connect.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// A rate that admits every probe, so that each one writes.
const PROBE_RATE: Rate = Rate { interval: 1, tolerance: 1_000_000 };

static ADMIT: LazyLock<Script> = LazyLock::new(|| Script::new(include_str!("admit.lua")));

/// The counters that all pods share. The default has none, so that each pod limits on its own.
#[derive(Clone, Default)]
pub struct Store {
    server: Option<Arc<Server>>,
    local_decisions: Counter,
    local_budgets: Arc<Budgets>,
}

struct Server {
    monitor: Monitor,
    /// Dropping the set stops the task.
    task: OnceLock<JoinSet<Infallible>>,
}

/// The task that connects and probes. Requests never do, so they do not wait for a store that is down.
#[derive(Clone)]
struct Monitor {
    client: Client,
    link: watch::Sender<Link>,
    is_up: Gauge,
}

#[derive(Clone)]
enum Link {
    Starting,
    Up(MultiplexedConnection),
    Down,
}

// === impl Store ===

impl Store {
    /// Registers the metrics. It connects once there is a limit.
    pub fn new(url: Option<&str>, password: Option<&str>, registry: &mut Registry) -> Result<Self, CheckError> {
        let (mut store, is_up) = (Self::default(), Gauge::default());
        if let Some(url) = url.filter(|url| !url.is_empty()) {
            // The library's message may quote the URL, and so a password.
            let client = client(url, password).map_err(|_| {
                CheckError::Settings("the rate limit store must be a redis:// or rediss:// URL".to_owned())
            })?;
            let monitor = Monitor { client, link: watch::Sender::new(Link::Starting), is_up: is_up.clone() };
            store.server = Some(Arc::new(Server { monitor, task: OnceLock::new() }));
        }
        registry.register("haptic_rate_limit_store_up", "Whether the store of shared rate limits is in use", is_up);
        registry.register(
            "haptic_rate_limit_fallbacks",
            "Requests that the limit per pod decided, because there is no store or it did not respond",
            store.local_decisions.clone(),
        );
        Ok(store)
    }

    /// Starts to connect, unless there is no runtime.
    pub(super) fn start(&self) {
        if let (Some(server), Ok(runtime)) = (&self.server, Handle::try_current()) {
            server.task.get_or_init(|| {
                let mut task = JoinSet::new();
                task.spawn_on(server.monitor.clone().run(), &runtime);
                task
            });
        }
    }

    pub(super) fn local_budget(&self, tenant: &str) -> Budget {
        self.local_budgets.of(tenant)
    }

    /// Counts a request if all rates admit it, and returns their backlogs from before. Returns `None` if the store fails.
    pub(super) async fn admit(&self, name: &str, rates: &[Rate], limit: Duration) -> Option<Vec<u64>> {
        self.start();
        let call = async {
            let mut connection = self.server.as_ref()?.connection().await?;
            admit(&mut connection, name, rates).await.ok()
        };
        let backlogs = timeout(limit, call).await.ok().flatten().filter(|backlogs| backlogs.len() == rates.len());
        if backlogs.is_none() {
            self.local_decisions.inc();
        }
        backlogs
    }

    /// Records that the local limit rejected a request. That is a fallback only if the store is down.
    pub(super) fn skip(&self) {
        if self.server.as_ref().is_none_or(|server| server.monitor.is_up.get() == 0) {
            self.local_decisions.inc();
        }
    }
}

fn client(url: &str, password: Option<&str>) -> RedisResult<Client> {
    // The provider is process-wide. An error means that the same one is already installed.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let mut info = url.into_connection_info()?.set_tcp_settings(TcpSettings::default().set_nodelay(true));
    if let Some(password) = password.filter(|password| !password.is_empty()) {
        let settings = info.redis_settings().clone().set_password(password);
        info = info.set_redis_settings(settings);
    }
    Client::open(info)
}

async fn admit(connection: &mut MultiplexedConnection, name: &str, rates: &[Rate]) -> RedisResult<Vec<u64>> {
    let mut call = ADMIT.prepare_invoke();
    for Rate { interval, tolerance } in rates {
        call.key(format!("haptic:rate-limit:{name}:{interval}:{tolerance}")).arg(interval).arg(tolerance);
    }
    call.invoke_async(connection).await
}

// === impl Server ===

impl Server {
    /// Waits only for the first attempt to connect.
    async fn connection(&self) -> Option<MultiplexedConnection> {
        let mut link = self.monitor.link.subscribe();
        match &*link.wait_for(|link| !matches!(link, Link::Starting)).await.ok()? {
            Link::Up(connection) => Some(connection.clone()),
            Link::Starting | Link::Down => None,
        }
    }
}

// === impl Monitor ===

impl Monitor {
    async fn run(self) -> Infallible {
        loop {
            let Err(error) = self.connect_and_probe().await;
            self.is_up.set(0);
            if !matches!(self.link.send_replace(Link::Down), Link::Down) {
                tracing::warn!(%error, "the rate limit store is unavailable, so each pod limits on its own");
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Probes with the real script, which also fails on a replica, without permission and without free memory.
    async fn connect_and_probe(&self) -> RedisResult<Infallible> {
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(CONNECT_TIMEOUT))
            .set_response_timeout(Some(PROBE_TIMEOUT));
        let mut connection = self.client.get_multiplexed_async_connection_with_config(&config).await?;
        admit(&mut connection, "probe", &[PROBE_RATE]).await?;
        self.link.send_replace(Link::Up(connection.clone()));
        self.is_up.set(1);
        tracing::info!("connected to the rate limit store");
        loop {
            sleep(PROBE_INTERVAL).await;
            admit(&mut connection, "probe", &[PROBE_RATE]).await?;
        }
    }
}
