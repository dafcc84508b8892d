//! Measures the Helm chart in a real cluster: the time from the API server's response to a write until the first
//! request is served, and the CPU time and memory that this takes.
//!
//! - [`options`] turns the arguments into scenarios.
//! - [`testbed`] starts a cluster, and [`workload`] creates and changes its routes.
//! - [`proxy`] installs haptic or Traefik.
//! - [`changes`] measures one scenario, and [`targets`] compares the scenarios.

mod changes;
mod options;
mod proxy;
mod targets;
mod testbed;
mod workload;

use std::{collections::BTreeMap, time::Instant};

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use self::{
    changes::Measurement,
    options::{Options, Scenario, USAGE},
    testbed::Testbed,
};

pub(crate) fn measure(arguments: &[&str]) -> Result<()> {
    if arguments.contains(&"--help") {
        println!("{USAGE}");
        return Ok(());
    }
    let options = Options::parse(arguments)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    runtime.block_on(run(&options))
}

async fn run(options: &Options) -> Result<()> {
    let (mut testbed, mut results, mut failed) = (None, BTreeMap::new(), Vec::new());
    let start = Instant::now();
    for scenario in options.scenarios() {
        println!("\n== {scenario} (after {} s)", start.elapsed().as_secs());
        match run_scenario(&mut testbed, &scenario, options).await {
            Ok(measurement) => {
                results.insert(scenario.name, measurement);
            }
            Err(error) => {
                println!("FAILED: {error:#}");
                failed.push(scenario.name);
            }
        }
    }
    println!("\n== targets (after {} s)", start.elapsed().as_secs());
    targets::print(&results);
    if let Some(testbed) = testbed {
        testbed.close().await?;
    }
    ensure!(failed.is_empty(), "these scenarios failed: {}", failed.join(", "));
    Ok(())
}

/// Runs a scenario in the previous scenario's cluster if it can extend its routes, or else in a new one. Leaves a
/// cluster in `previous` only if it is fit for another scenario.
async fn run_scenario(previous: &mut Option<Testbed>, scenario: &Scenario, options: &Options) -> Result<Measurement> {
    let mut testbed = match previous.take() {
        Some(testbed) if testbed.workload.can_extend_to(scenario) => testbed,
        other => {
            if let Some(testbed) = other {
                testbed.close().await?;
            }
            Testbed::start(scenario.form, options).await?
        }
    };
    testbed.workload.extend_to(&testbed.env, scenario).await?;
    let result = changes::measure(&mut testbed, scenario, options).await;
    testbed.has_failed |= result.is_err();
    match testbed.reset(scenario).await {
        Ok(()) => *previous = Some(testbed),
        Err(error) => println!("cannot reuse the cluster: {error:#}"),
    }
    result
}

/// Scales the example's controller and HAProxy Deployments to zero, and removes its rendered-output validators.
pub(crate) fn scale_to_zero(object: &mut Value) {
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    if object["kind"] == "Deployment" && (name == "haptic" || name == "haproxy") {
        object["spec"]["replicas"] = 0.into();
    }
    if object["kind"] == "HAProxyTemplateConfig" {
        // Each validator adds a cost that is linear in the configuration size. `haptic-bench` reports it separately.
        object["spec"]["validators"] = json!([{ "plugin": "error-file", "files": ["general/*.http"] }]);
        object["spec"]["plugins"] = json!([{ "name": "error-file" }, { "name": "network" }]);
    }
}
