//! Measures the creation of all routes while the controller runs.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::{
    options::{Options, Scenario},
    probe::Probe,
    proxy,
    testbed::Testbed,
};
use crate::stats::{self, format_duration};

/// Returns the time from the first write until the last route is served.
pub(super) async fn measure(testbed: &mut Testbed, scenario: &Scenario, options: &Options) -> Result<Duration> {
    let proxy = proxy::install(testbed, scenario, options).await?;
    let env = &testbed.env;
    let workload = &mut testbed.workload;
    let probe = Probe::new(env, proxy, scenario)?;
    let objects = workload.extend_to(env, scenario)?;
    if scenario.webhook {
        proxy::wait_for_webhook(env).await?;
    }
    probe.wait_until_idle().await;

    let start = Instant::now();
    let cpu_before = probe.cpu_time();
    env.objects.create_all(objects).await?;
    stats::print("all writes accepted", &format_duration(start.elapsed()), "");
    probe.wait_for(workload.new_route(env, scenario.routes - 1)).await?;
    let served = start.elapsed();
    stats::print("last route served", &format_duration(served), "");
    probe.wait_for_statuses(workload, scenario.routes).await?;
    stats::print("statuses written", &format_duration(start.elapsed()), "");
    stats::print(
        "CPU time of the controller",
        &format_duration(probe.cpu_time().saturating_sub(cpu_before)),
        "",
    );
    Ok(served)
}
