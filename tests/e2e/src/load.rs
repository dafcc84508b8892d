use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use anyhow::{Result, anyhow};
use tokio::{
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval_at},
};

use crate::{
    Connection, HttpResponse, get,
    http::{Persistence, request_text},
};

/// 40 keep-alive clients and 20 that open a connection per request send up to 480 requests per second. A steady load has
/// at least 300.
const KEEP_ALIVE: (u32, Duration) = (40, Duration::from_millis(100));
const SINGLE: (u32, Duration) = (20, Duration::from_millis(250));
const MIN_RATE: f64 = 300.0;
const MAX_SAMPLES: usize = 20;

/// A host to request, and the backends that may serve it.
#[derive(Clone, Debug)]
pub struct Target {
    pub host: String,
    /// A correct response is a 200 from a backend or pod whose name has this prefix.
    pub served_by: String,
}

/// A steady traffic generator. Every reset, timeout or wrong response counts as a failed request.
pub struct Load {
    stop: Arc<AtomicBool>,
    succeeded: Arc<AtomicUsize>,
    clients: JoinSet<LoadReport>,
    started: Instant,
}

/// The combined results of all clients.
#[derive(Debug, Default)]
pub struct LoadReport {
    pub requests: u64,
    pub failed: u64,
    /// The first failures, for the assertion message.
    pub samples: Vec<String>,
    pub served_by: BTreeMap<String, u64>,
    pub elapsed: Duration,
}

// === impl Load ===

impl Load {
    pub fn start(address: SocketAddr, targets: &[Target]) -> Self {
        let targets: Arc<[Target]> = targets.into();
        let stop = Arc::new(AtomicBool::new(false));
        let succeeded = Arc::new(AtomicUsize::new(0));
        let started = Instant::now();
        let mut clients = JoinSet::new();
        for (kind, (count, period)) in [(Persistence::KeepAlive, KEEP_ALIVE), (Persistence::Close, SINGLE)] {
            let keep_alive = matches!(kind, Persistence::KeepAlive);
            for number in 0..count {
                let client = Client {
                    address,
                    targets: targets.clone(),
                    stop: stop.clone(),
                    succeeded: succeeded.clone(),
                    keep_alive,
                    connection: None,
                };
                // Stagger the clients over the period to keep the load steady.
                clients.spawn(client.run(started + period * number / count, period));
            }
        }
        Self {
            stop,
            succeeded,
            clients,
            started,
        }
    }

    /// Waits until `count` more requests have succeeded, so that a change is exposed to traffic.
    pub async fn wait_for_requests(&self, count: usize) {
        let goal = self.succeeded.load(Ordering::Relaxed) + count;
        crate::eventually(&format!("{count} more successful requests"), async || {
            (self.succeeded.load(Ordering::Relaxed) >= goal).then_some(())
        })
        .await;
    }

    pub async fn finish(mut self) -> LoadReport {
        let elapsed = self.started.elapsed();
        self.stop.store(true, Ordering::Relaxed);
        let mut total = LoadReport {
            elapsed,
            ..LoadReport::default()
        };
        while let Some(report) = self.clients.join_next().await {
            total.add(report.expect("load clients do not panic"));
        }
        total
    }
}

// === impl LoadReport ===

impl LoadReport {
    /// Panics if any request failed.
    pub fn assert_clean(&self) {
        assert_eq!(
            self.failed, 0,
            "{} of {} requests failed: {:#?}",
            self.failed, self.requests, self.samples
        );
    }

    /// Panics if the request rate was too low. This depends on the CPU, so it is only for tests that run alone.
    pub fn assert_steady(&self) {
        #[allow(clippy::cast_precision_loss, reason = "the request count is far below 2^52")]
        let rate = self.requests as f64 / self.elapsed.as_secs_f64();
        assert!(
            rate >= MIN_RATE,
            "only {rate:.0} requests per second; expected at least {MIN_RATE}"
        );
    }

    fn add(&mut self, other: Self) {
        self.requests += other.requests;
        self.failed += other.failed;
        self.samples.extend(other.samples);
        self.samples.truncate(MAX_SAMPLES);
        for (name, count) in other.served_by {
            *self.served_by.entry(name).or_default() += count;
        }
    }
}

struct Client {
    address: SocketAddr,
    targets: Arc<[Target]>,
    stop: Arc<AtomicBool>,
    succeeded: Arc<AtomicUsize>,
    keep_alive: bool,
    connection: Option<Connection>,
}

// === impl Client ===

impl Client {
    async fn run(mut self, begin: Instant, period: Duration) -> LoadReport {
        let mut report = LoadReport::default();
        let mut ticks = interval_at(begin, period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let targets = self.targets.clone();
        for target in targets.iter().cycle() {
            ticks.tick().await;
            if self.stop.load(Ordering::Relaxed) {
                break;
            }
            let at = begin.elapsed();
            report.requests += 1;
            match self.request(target).await {
                Ok(name) => {
                    self.succeeded.fetch_add(1, Ordering::Relaxed);
                    *report.served_by.entry(name).or_default() += 1;
                }
                Err(error) => {
                    report.failed += 1;
                    if report.samples.len() < MAX_SAMPLES {
                        let kind = if self.keep_alive { "keep-alive" } else { "single" };
                        report.samples.push(format!("{at:?} {kind} {}: {error:#}", target.host));
                    }
                }
            }
        }
        report
    }

    async fn request(&mut self, target: &Target) -> Result<String> {
        let response = if self.keep_alive {
            self.request_keep_alive(&target.host).await?
        } else {
            get(self.address, &target.host, "/").await?
        };
        let name = response.served_by().map(str::to_owned).or_else(|| response.pod());
        name.filter(|name| name.starts_with(&target.served_by))
            .ok_or_else(|| anyhow!("wrong response: {} {:?}", response.status, response.body))
    }

    async fn request_keep_alive(&mut self, host: &str) -> Result<HttpResponse> {
        let mut connection = match self.connection.take().filter(|open| !open.closed_while_idle()) {
            Some(connection) => connection,
            None => Connection::open(self.address).await?,
        };
        let response = connection
            .request(&request_text(host, "/", Persistence::KeepAlive))
            .await?;
        if !response.wants_close() {
            self.connection = Some(connection);
        }
        Ok(response)
    }
}
