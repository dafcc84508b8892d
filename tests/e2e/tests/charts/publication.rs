//! What a rollout of a workload writes to the API server.

use std::time::Duration;

use anyhow::Result;
use haptic_e2e::{cluster::stack::route, within};
use serde_json::json;

use crate::{
    helm::{Helm, chart},
    release::Release,
};

const ROUTES: usize = 500;
const CHANGES: u64 = 60;
const TIMEOUT: Duration = Duration::from_mins(3);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn a_minute_of_endpoint_changes_publishes_the_configuration_only_a_few_times() -> Result<()> {
    let release = Release::prepare(Helm::four()?, "rollout").await?;
    let env = &release.env;
    let objects = |number: usize, address: &str| {
        route(
            &format!("site-{number}"),
            &format!("site-{number}.test"),
            env.shop(),
            env.ingress_class(),
            address,
        )
    };
    env.apply(
        &(0..ROUTES)
            .flat_map(|number| objects(number, "192.0.2.200"))
            .collect::<Vec<_>>(),
    )
    .await?;
    release.deploy(
        &chart("haptic"),
        &json!({ "controller": { "replicas": 1 }, "haproxy": { "replicas": 1 } }),
    )?;
    let published = async |field: &str| {
        let path = format!("jsonpath={{.items[0].{field}}}");
        env.cluster()
            .kubectl(&["get", "hpcfg", "--namespace", env.system(), "--output", &path])
            .await
            .ok()
    };
    let generation = async || published("metadata.generation").await?.trim().parse::<u64>().ok();
    let (before, _) = within(TIMEOUT, "the published configuration", generation).await;

    let mut ticks = tokio::time::interval(Duration::from_secs(1));
    for change in 1..=CHANGES {
        ticks.tick().await;
        let [_, endpoints, _] = objects(0, &format!("192.0.2.{change}"));
        env.objects.apply(&endpoints).await?;
    }
    let has_last_change = async || {
        published("spec")
            .await?
            .contains(&format!("192.0.2.{CHANGES}:"))
            .then_some(())
    };
    within(TIMEOUT, "the last change to be published", has_last_change).await;
    let writes = within(TIMEOUT, "the generation", generation).await.0 - before;
    assert!(
        writes <= CHANGES / 20,
        "{CHANGES} changes were published in {writes} writes"
    );
    release.helm(&["uninstall", "haptic", "--wait", "--timeout", "300s"])?;
    release.env.close().await
}
