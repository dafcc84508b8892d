//! Measures a start and single changes, and prints each result as soon as it is known.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use haptic_e2e::{cluster::TestEnv, usage};
use serde_json::Value;
use tokio::time::sleep;

use super::{
    options::{Options, Product, Scenario, Task},
    probe::Probe,
    proxy,
    testbed::Testbed,
    workload::Change,
};
use crate::stats::{self, Samples, format_duration};

/// The time from one change to the next. It is the same for all products, because background work depends on it.
const CHANGE_INTERVAL: Duration = Duration::from_millis(250);
/// The least time from a change being served to the next one. It is longer than the default debounce interval.
const CHANGE_GAP: Duration = Duration::from_millis(125);

pub(super) struct Measurement {
    pub(super) cold_start: Duration,
    pub(super) changes: BTreeMap<ChangeKind, ChangeTimes>,
    /// The mean CPU time per change of the controller and its child processes, with the deferred work.
    pub(super) cpu: Option<Duration>,
    /// The resident set sizes after the changes: of the controller, and except for Traefik of HAProxy and the agent.
    pub(super) memory_kib: [Option<u32>; 3],
    pub(super) reloads: f64,
    pub(super) failed_requests: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ChangeKind {
    NewRoute,
    Endpoint,
    Certificate,
}

#[derive(Default)]
pub(super) struct ChangeTimes {
    /// The API request, with the webhook.
    pub(super) write: Samples,
    /// From the API server's response to the first request served.
    pub(super) latency: Samples,
    /// From the watch event to the agent's acknowledgement. Empty for Traefik.
    pub(super) own_share: Samples,
}

pub(super) async fn measure(testbed: &mut Testbed, scenario: &Scenario, options: &Options) -> Result<Measurement> {
    let proxy = proxy::install(testbed, scenario, options).await?;
    let env = &testbed.env;
    let workload = &mut testbed.workload;
    let probe = Probe::new(env, proxy, scenario)?;
    for number in [0, scenario.routes - 1] {
        probe.wait_for(workload.new_route(env, number)).await?;
    }
    let cold_start = probe.proxy.installed.elapsed();
    stats::print(
        "cold start until the pods are ready and serve",
        &format_duration(cold_start),
        "",
    );
    probe.wait_for_statuses(workload, scenario.routes).await?;
    if scenario.webhook {
        proxy::wait_for_webhook(env).await?;
    }
    probe.wait_until_idle().await;
    stats::print(
        "  until the statuses are written and it is idle",
        &format_duration(probe.proxy.installed.elapsed()),
        "",
    );

    let controller = probe.proxy.controller.pid;
    let server = probe.proxy.server.pid;
    stats::print(
        "memory (RSS): controller after the start",
        &format!("{} MiB", usage::memory_kib(controller)? / 1024),
        "",
    );
    let reloads_before = probe.reloads().await?;
    let cpu_before = probe.cpu_time();
    let own_cpu_before = usage::cpu_time(controller)?.own;
    let load = probe.network.load(&workload.targets());
    let http_routes = workload.http_routes();
    let mut changes = BTreeMap::new();
    for kind in ChangeKind::ALL {
        if kind == ChangeKind::Certificate && !scenario.form.has_certificates() {
            continue;
        }
        // The changes are spread over all routes.
        let spread = |round: usize| http_routes[round * http_routes.len() / scenario.changes];
        let next = |round: usize| match kind {
            ChangeKind::NewRoute => Ok(workload.new_route(env, scenario.routes + round)),
            ChangeKind::Endpoint => Ok(workload.replace_endpoint(env, spread(round))),
            ChangeKind::Certificate => workload.renew_certificate(env, spread(round)),
        };
        let times = time_changes(env, &probe, kind, (0..scenario.changes).map(next)).await;
        changes.insert(kind, times.context(kind.label())?);
    }
    let mut memory_kib = [Some(usage::memory_kib(controller)?), None, None];
    if scenario.product != Product::Traefik {
        [memory_kib[1], memory_kib[2]] = [
            Some(usage::haproxy_memory_kib(server)?),
            Some(usage::memory_kib(server)?),
        ];
    }
    for (process, kib) in ["controller", "HAProxy", "agent"]
        .into_iter()
        .zip(memory_kib.into_iter().flatten())
    {
        stats::print(&format!("memory (RSS): {process}"), &format!("{} MiB", kib / 1024), "");
    }
    let report = load.finish().await;
    let reloads = probe.reloads().await? - reloads_before;
    stats::print("reloads", &reloads.to_string(), "0");
    stats::print(
        "failed requests",
        &format!("{} of {}", report.failed, report.requests),
        "0",
    );
    for sample in report.samples.iter().take(3) {
        println!("  {sample}");
    }

    let mut cpu = None;
    if scenario.task == Task::ChangesAndCpu {
        sleep(options.aftermath).await;
        probe.wait_until_idle().await;
        let count = u32::try_from(changes.len() * scenario.changes)?;
        let total = probe.cpu_time().saturating_sub(cpu_before) / count;
        let own = usage::cpu_time(controller)?.own.saturating_sub(own_cpu_before) / count;
        stats::print(
            "CPU time of the controller per change, until it is idle",
            &format_duration(total),
            "",
        );
        stats::print(
            "  of which in haproxy -c",
            &format_duration(total.saturating_sub(own)),
            "",
        );
        cpu = Some(total);
    }
    Ok(Measurement {
        cold_start,
        changes,
        cpu,
        memory_kib,
        reloads,
        failed_requests: report.failed,
    })
}

async fn time_changes(
    env: &TestEnv,
    probe: &Probe<'_>,
    kind: ChangeKind,
    changes: impl Iterator<Item = Result<Change>>,
) -> Result<ChangeTimes> {
    let controller_start = probe.controller_log().len();
    let agent_start = probe.agent_log().len();
    let mut times = ChangeTimes::default();
    for change in changes {
        let change = change?;
        let start = Instant::now();
        env.objects.apply(&change.object).await?;
        let written = Instant::now();
        times.write.push(written - start);
        times.latency.push(probe.wait_for(change).await? - written);
        sleep(CHANGE_INTERVAL.saturating_sub(start.elapsed()).max(CHANGE_GAP)).await;
    }
    let reconciliations = logged_changes(&probe.controller_log(), controller_start);
    let applies = logged_changes(&probe.agent_log(), agent_start);
    let millisecond = Duration::from_millis(1);
    let microsecond = Duration::from_micros(1);
    times.own_share = sum_fields(&reconciliations, &["total_ms"], millisecond);
    times.write.print(&format!("{}: API request", kind.label()), "");
    times.latency.print("  API response to first request served", "");
    times
        .own_share
        .print("  haptic's share: watch event to acknowledgement", "");
    sum_fields(&reconciliations, &["render_ms"], millisecond).print("  of which rendering", "");
    sum_fields(&applies, &["stage_us", "write_us"], microsecond).print("  of which verifying and writing files", "");
    sum_fields(&applies, &["ops_us"], microsecond).print("  of which HAProxy's runtime commands", "");
    Ok(times)
}

/// Returns the log records after byte `start` that report a change of HAProxy.
fn logged_changes(log: &str, start: usize) -> Vec<Value> {
    let records = log
        .get(start..)
        .unwrap_or_default()
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok());
    records
        .filter(|record: &Value| matches!(record["mode"].as_str(), Some("runtime" | "reload" | "scheduled")))
        .collect()
}

/// Returns one sample for each record that has all of the fields.
fn sum_fields(records: &[Value], fields: &[&str], unit: Duration) -> Samples {
    let sum = |record: &Value| fields.iter().map(|field| record[*field].as_f64()).sum::<Option<f64>>();
    records
        .iter()
        .filter_map(sum)
        .map(|units| unit.mul_f64(units))
        .collect()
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
