//! Measures the Helm chart in a real cluster, with the webhook and status writes: how soon a change is served, and the
//! CPU time and memory that this takes.
//!
//! - [`options`] turns the arguments into scenarios.
//! - [`testbed`] starts a cluster, and [`workload`] creates and changes its routes. [`listener_sets`] has the objects
//!   of the largest scenario.
//! - [`proxy`] installs haptic or Traefik, and [`probe`] observes it.
//! - [`changes`] and [`creation`] measure one scenario, and [`results`] compares the scenarios.

mod changes;
mod creation;
mod listener_sets;
mod options;
mod probe;
mod proxy;
mod results;
mod testbed;
mod workload;

use std::time::Instant;

use anyhow::{Result, ensure};

pub(crate) use self::{
    listener_sets::{MANIFESTS_USAGE, write_manifests},
    options::USAGE,
};
use self::{
    options::{Options, Scenario, Task},
    results::Results,
    testbed::Testbed,
};

pub(crate) async fn measure(arguments: &[&str]) -> Result<()> {
    let options = Options::parse(arguments)?;
    let mut testbed = None;
    let mut results = Results::default();
    let mut failed = Vec::new();
    let start = Instant::now();
    for scenario in &options.scenarios {
        println!(
            "\n== {}: {} (after {} s)",
            scenario.name,
            scenario.label(),
            start.elapsed().as_secs()
        );
        if let Err(error) = run(&mut testbed, scenario, &options, &mut results).await {
            println!("FAILED: {error:#}");
            failed.push(scenario.name);
        }
    }
    println!("\n== results (after {} s)", start.elapsed().as_secs());
    results.print();
    if let Some(page) = &options.page {
        results.write_to(page)?;
    }
    if let Some(testbed) = testbed {
        testbed.close().await?;
    }
    ensure!(failed.is_empty(), "these scenarios failed: {}", failed.join(", "));
    Ok(())
}

/// Runs a scenario in the previous scenario's cluster if it can extend its routes, or else in a new one. Leaves a
/// cluster in `previous` only if it is fit for another scenario.
async fn run(
    previous: &mut Option<Testbed>,
    scenario: &Scenario,
    options: &Options,
    results: &mut Results,
) -> Result<()> {
    let reused = match previous.take() {
        Some(testbed) => testbed.reuse_for(scenario).await?,
        None => None,
    };
    let mut testbed = match reused {
        Some(testbed) => testbed,
        None => Testbed::start(scenario.form, options).await?,
    };
    let result = if scenario.task == Task::Creation {
        let duration = creation::measure(&mut testbed, scenario, options).await?;
        results.creations.push((*scenario, duration));
        Ok(())
    } else {
        let objects = testbed.workload.extend_to(&testbed.env, scenario)?;
        testbed.env.objects.create_all(objects).await?;
        let measurement = changes::measure(&mut testbed, scenario, options).await;
        measurement.map(|measurement| results.changes.push((*scenario, measurement)))
    };
    testbed.has_failed |= result.is_err();
    testbed.installed = Some(*scenario);
    *previous = Some(testbed);
    result
}
