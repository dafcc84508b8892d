//! API server outages. In one test, the server is down for 30 seconds (two minutes in a long run) while endpoints
//! change. In the other, only the controllers lose their connection to it.

use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::join_all;
use haptic_e2e::{
    Load,
    cluster::{Component, DEPLOYMENT, ENDPOINT_SLICE, LEASE, POD},
    eventually, get, is_long_run, within,
};
use serde_json::json;
use tokio::time::{Instant, MissedTickBehavior, interval};

use haptic_e2e::cluster::stack::{HAPTIC, HOSTS, HTTP, LEASE_NAME, Stack, route};

/// Outlasts the Lease and lets every retry reach its longest backoff.
const SHORT_OUTAGE: Duration = Duration::from_secs(30);
const LONG_OUTAGE: Duration = Duration::from_mins(2);
/// The time limit for deploying missed changes after the API server is back.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(30);
/// The limit on list and watch requests after the outage, from both controllers, for a kind that only haptic reads.
const MAX_REQUESTS: u64 = 40;
/// Long enough for the Lease to expire and for every retry to reach its longest backoff.
const PARTITION: Duration = Duration::from_secs(30);
/// The limit on one controller's connection attempts per second, for all watches and the election together.
const MAX_CONNECTS_PER_SECOND: u64 = 15;
const ROUTES: usize = 50;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn routes_keep_working_during_api_server_outage() -> Result<()> {
    let stack = Stack::apply_isolated("outage", &|_| {}).await?;
    stack.ready().await?;
    let env = &stack.env;
    let cluster = env.cluster();
    let tunnels = stack.tunnels(HTTP).await?;
    // Bypass the Service, because kube-proxy restarts after the outage and resets its connections.
    let load = Load::start(tunnels[0].1.address(), &Stack::targets());
    load.wait_for_requests(200).await;

    // This scale-up is still in progress when the API server stops, so the controllers do not see it complete.
    let web = json!({ "spec": { "replicas": 3 } });
    env.objects.merge(DEPLOYMENT, env.shop(), "web", &web).await?;
    let pods = env.objects.list(POD, env.shop(), "app=web").await?;
    let pod = pods[0]["metadata"]["name"]
        .as_str()
        .context("the pod has no name")?
        .to_owned();
    cluster.kill(Component::ApiServer).await?;
    let started = Instant::now();
    // A backend exits and restarts during the outage.
    env.signal_in(env.shop(), &pod, "demo", rustix::process::Signal::TERM)
        .await?;
    let mut ticks = interval(Duration::from_secs(5));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let outage = if is_long_run() { LONG_OUTAGE } else { SHORT_OUTAGE };
    while started.elapsed() < outage {
        ticks.tick().await;
        for (pod, tunnel) in &tunnels {
            for (host, served_by) in HOSTS {
                let response = get(tunnel.address(), host, "/").await?;
                let correct = response.pod().is_some_and(|name| name.starts_with(served_by));
                assert!(
                    correct,
                    "{:?} into the outage, {host} through {}: {response:?}",
                    started.elapsed(),
                    pod.name
                );
            }
        }
    }

    cluster.restart(Component::ApiServer).await?;
    let scaled = |deployment: &serde_json::Value| (deployment["status"]["readyReplicas"] == 3).then_some(());
    env.objects
        .until((DEPLOYMENT, env.shop(), "web"), "three ready `web` pods", scaled)
        .await?;
    for (pod, tunnel) in &tunnels {
        let description = format!("three different `web` pods through {}", pod.name);
        let mut seen = std::collections::BTreeSet::new();
        within(CONVERGENCE_TIMEOUT, &description, async || {
            seen.extend(get(tunnel.address(), HOSTS[0].0, "/").await.ok()?.pod());
            (seen.len() >= 3).then_some(())
        })
        .await;
    }
    env.ready_pods(HAPTIC, 2).await?;
    stack.add_route("after", "after.localhost").await?;
    let report = load.finish().await;
    assert_eq!(
        report.failed, 0,
        "{} of {} requests failed: {:#?}",
        report.failed, report.requests, report.samples
    );

    let resources = ["haproxytemplateconfigs", "ingresses", "ingressclasses"];
    // Each watch has its own backoff, so a deployed route does not imply that all of them have reconnected.
    let (metrics, _) = within(CONVERGENCE_TIMEOUT, "every watch to reconnect", async || {
        let metrics = cluster.kubectl(&["get", "--raw", "/metrics"]).await.ok()?;
        let has_reconnected = |resource| requests(&metrics, resource).is_ok_and(|count| count >= 2);
        resources.into_iter().all(has_reconnected).then_some(metrics)
    })
    .await;
    for resource in resources {
        let count = requests(&metrics, resource)?;
        assert!(
            (2..=MAX_REQUESTS).contains(&count),
            "{resource} was listed and watched {count} times"
        );
    }
    eventually("the Lease to have a leader", async || {
        let lease = env.objects.get(LEASE, env.system(), LEASE_NAME).await.ok()?;
        lease["spec"]["holderIdentity"]
            .as_str()
            .filter(|holder| !holder.is_empty())
            .map(str::to_owned)
    })
    .await;
    stack.env.close().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn controllers_catch_up_after_network_partition() -> Result<()> {
    let stack = Stack::start("cut-off", &|_| {}).await?;
    let env = &stack.env;
    stack.check_routes().await?;
    let both = |deployment: &serde_json::Value| (deployment["status"]["readyReplicas"] == 2).then_some(());
    env.objects
        .until((DEPLOYMENT, env.shop(), "web"), "two ready `web` pods", both)
        .await?;
    let web = env.objects.list(POD, env.shop(), "app=web").await?;
    let address = |pod: usize| {
        web[pod]["status"]["podIP"]
            .as_str()
            .expect("a ready pod has an address")
    };
    let names: Vec<_> = (0..ROUTES).map(|number| format!("churn-{number}")).collect();
    let routes = names
        .iter()
        .flat_map(|name| route(name, name, env.shop(), env.ingress_class(), address(0)));
    env.objects.create_all(routes.collect()).await?;
    let tunnels = stack.tunnels(HTTP).await?;
    let all_route_to = async |pod: usize| {
        for (_, tunnel) in &tunnels {
            // Under load, each connection through a tunnel takes about 300 ms.
            for response in join_all(names.iter().map(|name| get(tunnel.address(), name, "/"))).await {
                response
                    .ok()?
                    .pod()
                    .filter(|pod_name| web[pod]["metadata"]["name"] == *pod_name)?;
            }
        }
        Some(())
    };
    eventually("all routes", async || all_route_to(0).await).await;
    let load = Load::start(tunnels[0].1.address(), &Stack::targets());

    let cut = "add table ip cut; add chain ip cut in { type filter hook input priority 0; }; \
        add chain ip cut out { type filter hook output priority 0; }; \
        add rule ip cut in iif != lo tcp sport 443 drop; \
        add rule ip cut out tcp dport 443 tcp flags syn counter; \
        add rule ip cut out tcp dport 443 reject with tcp reset";
    nft_in_controllers(&stack, cut).await?;
    let mut ticks = interval(Duration::from_secs(1));
    let started = Instant::now();
    while started.elapsed() < PARTITION {
        for pod in [0, 1] {
            ticks.tick().await;
            let patch = json!({ "endpoints": [{ "addresses": [address(pod)], "conditions": { "ready": true } }] });
            for name in &names {
                env.objects.merge(ENDPOINT_SLICE, env.shop(), name, &patch).await?;
            }
        }
        all_route_to(0).await.context("a route changed during the partition")?;
    }
    for rules in nft_in_controllers(&stack, "list table ip cut").await? {
        let count = rules.split_whitespace().skip_while(|word| *word != "packets").nth(1);
        let attempts: u64 = count.context("the rule has no packet counter")?.parse()?;
        assert!(
            (1..=MAX_CONNECTS_PER_SECOND * started.elapsed().as_secs()).contains(&attempts),
            "{attempts} connection attempts"
        );
    }
    nft_in_controllers(&stack, "delete table ip cut").await?;
    within(
        CONVERGENCE_TIMEOUT,
        "all routes to be updated in both pods",
        async || all_route_to(1).await,
    )
    .await;
    let report = load.finish().await;
    assert_eq!(
        report.failed, 0,
        "{} of {} requests failed: {:#?}",
        report.failed, report.requests, report.samples
    );
    stack.env.close().await
}

/// Runs nftables commands in the network namespace of each controller, and returns their output.
async fn nft_in_controllers(stack: &Stack, commands: &str) -> Result<Vec<String>> {
    let mut outputs = Vec::new();
    for pod in stack.env.pods(HAPTIC).await? {
        outputs.push(stack.env.nft(stack.env.system(), &pod.name, commands).await?);
    }
    Ok(outputs)
}

/// Returns the number of list and watch requests for a resource since the API server started.
fn requests(metrics: &str, resource: &str) -> Result<u64> {
    let mut sum = 0.0;
    for line in metrics
        .lines()
        .filter(|line| line.starts_with("apiserver_request_total{"))
    {
        let counts = line.contains(&format!("resource=\"{resource}\""))
            && ["LIST", "WATCH"]
                .iter()
                .any(|verb| line.contains(&format!("verb=\"{verb}\"")));
        if counts {
            let (_, number) = line.rsplit_once(' ').context("the sample has no value")?;
            sum += number.parse::<f64>().with_context(|| format!("parse {line}"))?;
        }
    }
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the value is a request count"
    )]
    Ok(sum as u64)
}
