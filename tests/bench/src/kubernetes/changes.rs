//! Measures one scenario and prints each result as soon as it is known.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Scrape,
    cluster::{TestEnv, stack::HTTP},
    usage,
};
use serde_json::Value;
use tokio::{task::JoinSet, time::sleep};

use super::{
    options::{Options, Product, RouteForm, Scenario},
    proxy::{self, Proxy},
    testbed::Testbed,
    workload::{Change, GATEWAY_PORT, Workload},
};
use crate::{
    pod_network::{Client, PodNetwork},
    stats::{self, Samples, format_duration},
};

/// The delay between a change being served and the next one. It is longer than the default debounce interval.
const CHANGE_GAP: Duration = Duration::from_millis(200);
/// The controller is idle if it uses less than a tenth of a core for this long.
const IDLE_WINDOW: Duration = Duration::from_secs(1);
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);
const CONCURRENT_WRITES: usize = 16;
const AGENT_METRICS: u16 = 5557;

pub(super) struct Measurement {
    pub(super) cold_start: Duration,
    pub(super) changes: BTreeMap<ChangeKind, ChangeCost>,
    /// The controller's resident set size after the isolated changes.
    pub(super) memory_kib: u32,
    /// The reloads of one HAProxy pod after the start.
    pub(super) reloads: f64,
    pub(super) failed_requests: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ChangeKind {
    NewRoute,
    Endpoint,
    Certificate,
}

pub(super) struct ChangeCost {
    /// From the API server's response to the first request served.
    pub(super) latency: Samples,
    /// From the watch event to the acknowledgement of every pod. Empty for Traefik.
    pub(super) own_share: Samples,
    /// The controller's mean CPU time, without its child processes.
    pub(super) cpu: Duration,
}

/// A running product and a client in its network namespace.
struct Probe<'a> {
    env: &'a TestEnv,
    product: Product,
    proxy: Proxy,
    client: Client,
}

pub(super) async fn measure(testbed: &mut Testbed, scenario: &Scenario, options: &Options) -> Result<Measurement> {
    let proxy = proxy::install(testbed, scenario, options).await?;
    let (env, workload) = (&testbed.env, &mut testbed.workload);
    let port = if scenario.form == RouteForm::HttpRoute { GATEWAY_PORT } else { HTTP };
    let address = SocketAddr::new(proxy.server.pod.ip.context("the pod has no IP address")?, port);
    let network = PodNetwork::enter(proxy.server.pid, address)?;
    let probe = Probe { env, product: scenario.product, proxy, client: network.client()? };

    for number in [0, scenario.routes - 1] {
        probe.wait_for(workload.new_route(env, number)).await?;
    }
    let cold_start = probe.proxy.installed.elapsed();
    stats::print("cold start until the pods are ready and serve", &format_duration(cold_start), "");
    probe.wait_until_idle().await?;
    print_memory("controller after the start", usage::memory_kib(probe.proxy.controller.pid)?);

    let reloads_before = probe.reloads().await?;
    let load = network.load(&Workload::targets());
    let http_routes = workload.http_routes();
    let mut changes = BTreeMap::new();
    for kind in ChangeKind::ALL {
        if kind == ChangeKind::Certificate && scenario.form != RouteForm::TlsIngress {
            continue;
        }
        // The changes are spread over all routes.
        let spread = |round: usize| http_routes[round * http_routes.len() / scenario.changes];
        let next = |round: usize| match kind {
            ChangeKind::NewRoute => Ok(workload.new_route(env, scenario.routes + round)),
            ChangeKind::Endpoint => Ok(workload.replace_endpoint(env, spread(round))),
            ChangeKind::Certificate => workload.renew_certificate(env, spread(round)),
        };
        let cost = probe.isolated_changes(kind, scenario.changes, next).await.context(kind.label())?;
        changes.insert(kind, cost);
    }
    let memory_kib = usage::memory_kib(probe.proxy.controller.pid)?;
    print_memory("controller after the changes", memory_kib);
    if scenario.product != Product::Traefik {
        print_memory("agent", usage::memory_kib(probe.proxy.server.pid)?);
        print_memory("HAProxy", usage::haproxy_memory_kib(probe.proxy.server.pid)?);
    }
    let burst = http_routes.iter().take(scenario.burst).map(|number| workload.replace_endpoint(env, *number));
    probe.burst(burst.collect()).await.context("burst")?;

    let report = load.finish().await;
    let reloads = probe.reloads().await? - reloads_before;
    stats::print("reloads", &reloads.to_string(), "0");
    stats::print("failed requests", &format!("{} of {}", report.failed, report.requests), "0");
    for sample in report.samples.iter().take(3) {
        println!("  {sample}");
    }
    Ok(Measurement { cold_start, changes, memory_kib, reloads, failed_requests: report.failed })
}

fn print_memory(process: &str, kib: u32) {
    stats::print(&format!("memory (RSS): {process}"), &format!("{} MiB", kib / 1024), "");
}

// === impl ChangeKind ===

impl ChangeKind {
    pub(super) const ALL: [Self; 3] = [Self::NewRoute, Self::Endpoint, Self::Certificate];

    pub(super) fn label(self) -> &'static str {
        match self {
            Self::NewRoute => "new route",
            Self::Endpoint => "endpoint change",
            Self::Certificate => "certificate renewal",
        }
    }
}

// === impl Probe ===

impl Probe<'_> {
    async fn isolated_changes(
        &self,
        kind: ChangeKind,
        count: usize,
        mut next: impl FnMut(usize) -> Result<Change>,
    ) -> Result<ChangeCost> {
        let (log_start, before) = (self.log().len(), usage::cpu_time(self.proxy.controller.pid)?);
        let agent_log_start = self.agent_log().len();
        let mut latency = Samples::default();
        for round in 0..count {
            latency.push(self.time(next(round)?).await?);
            sleep(CHANGE_GAP).await;
        }
        let (after, count) = (usage::cpu_time(self.proxy.controller.pid)?, u32::try_from(count)?);
        let cpu = after.own.saturating_sub(before.own) / count;
        let own_share = self.logged_times(log_start, "total_ms");
        latency.print(&format!("{}: API response to first request served", kind.label()), "");
        if self.product != Product::Traefik {
            own_share.print("  haptic's share: watch event to acknowledgement", "");
            self.logged_times(log_start, "render_ms").print("  of which rendering", "");
            self.print_agent_times(agent_log_start);
            let checks = after.children.saturating_sub(before.children) / count;
            stats::print("  CPU time of finished haproxy -c checks per change", &format_duration(checks), "");
        }
        stats::print("  CPU time of the controller per change", &format_duration(cpu), "");
        Ok(ChangeCost { latency, own_share, cpu })
    }

    /// Writes the changes as fast as the API server accepts them, and checks that all are served.
    async fn burst(&self, mut changes: Vec<Change>) -> Result<()> {
        let count = changes.len();
        let Some(last) = changes.pop() else { return Ok(()) };
        let (start, before) = (Instant::now(), usage::cpu_time(self.proxy.controller.pid)?);
        let mut writes: JoinSet<Result<Value>> = JoinSet::new();
        for change in &changes {
            if writes.len() == CONCURRENT_WRITES {
                writes.join_next().await.transpose()?.transpose()?;
            }
            let (objects, object) = (self.env.objects.clone(), change.object.clone());
            writes.spawn(async move { objects.apply(&object).await });
        }
        for written in writes.join_all().await {
            written?;
        }
        // A watch delivers its events in order, so the last write is also the last to be served.
        let lag = self.time(last).await?;
        let (total, after) = (start.elapsed(), usage::cpu_time(self.proxy.controller.pid)?);
        for change in changes {
            self.wait_for(change).await?;
        }
        stats::print(&format!("burst of {count} endpoint changes: first write to served"), &format_duration(total), "");
        stats::print("  last API response to served", &format_duration(lag), "");
        stats::print("  CPU time of the controller", &format_duration(after.own.saturating_sub(before.own)), "");
        Ok(())
    }

    /// Writes a change, and returns the time from the API server's response to the first request served.
    async fn time(&self, change: Change) -> Result<Duration> {
        self.env.objects.apply(&change.object).await?;
        let written = Instant::now();
        Ok(self.wait_for(change).await?.duration_since(written))
    }

    async fn wait_for(&self, change: Change) -> Result<Instant> {
        self.client.wait_for(&change.host, change.expected).await
    }

    /// Waits for the work that follows a start, such as status updates and publishing.
    async fn wait_until_idle(&self) -> Result<()> {
        let start = Instant::now();
        while start.elapsed() < IDLE_TIMEOUT {
            let before = usage::cpu_time(self.proxy.controller.pid)?;
            sleep(IDLE_WINDOW).await;
            if usage::cpu_time(self.proxy.controller.pid)?.own < before.own + IDLE_WINDOW / 10 {
                return Ok(());
            }
        }
        println!("the controller is still busy after {IDLE_TIMEOUT:?}; measuring anyway");
        Ok(())
    }

    fn log(&self) -> String {
        self.env.log(&self.proxy.controller.pod.name, "haptic")
    }

    fn agent_log(&self) -> String {
        self.env.log(&self.proxy.server.pod.name, "haproxy")
    }

    /// Prints the steps of the applies after byte `start` of the agent's log.
    fn print_agent_times(&self, start: usize) {
        let log = self.agent_log();
        let lines = log.get(start..).unwrap_or_default().lines().filter(|line| line.contains("stage_us"));
        let applies = lines.filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let applies: Vec<_> = applies.filter(|line| line["mode"] == "runtime").collect();
        let steps = [("stage_us", "verifying and writing"), ("write_us", "renaming"), ("ops_us", "runtime commands")];
        for (field, step) in steps {
            let mut samples = Samples::default();
            applies
                .iter()
                .filter_map(|line| line[field].as_u64())
                .for_each(|us| samples.push(Duration::from_micros(us)));
            samples.print(&format!("  of which in the agent: {step}"), "");
        }
    }

    /// Reads a field in milliseconds from the reconciliations after byte `start` of the log that changed HAProxy.
    fn logged_times(&self, start: usize, field: &str) -> Samples {
        let (log, mut samples) = (self.log(), Samples::default());
        let lines = log.get(start..).unwrap_or_default().lines();
        for line in lines.filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
            if line["target"] == "haptic::reconciliation"
                && matches!(line["mode"].as_str(), Some("runtime" | "reload" | "scheduled"))
                && let Some(milliseconds) = line[field].as_f64()
            {
                samples.push(Duration::from_secs_f64(milliseconds / 1e3));
            }
        }
        samples
    }

    async fn reloads(&self) -> Result<f64> {
        if self.product == Product::Traefik {
            return Ok(0.0);
        }
        let tunnel = self.env.tunnel(&self.proxy.server.pod, AGENT_METRICS).await?;
        // Adding zero turns the empty sum, which is -0, into 0.
        Ok(Scrape::of(tunnel.address()).await?.sum("haptic_agent_reloads_total", &[]) + 0.0)
    }
}
