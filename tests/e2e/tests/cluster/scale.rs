//! Scaling the HAProxy pods up and down.

use std::time::Duration;

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Load,
    cluster::{
        POD, Tunnel,
        stack::{HAPROXY, HOSTS, HTTP, Stack, one_controller},
    },
    get,
};
use serde_json::Value;
use tokio::{
    task::JoinSet,
    time::{MissedTickBehavior, interval},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn new_pod_serves_all_routes_when_ready_and_scale_down_loses_no_request() -> Result<()> {
    let stack = Stack::start("scale", &one_controller).await?;
    let env = &stack.env;
    stack.add_route("third", "third.localhost").await?;
    let service = env.service("haproxy", 80).await?;
    let load = Load::start(service.address(), &Stack::targets());
    let old: Vec<String> = env.pods(HAPROXY).await?.into_iter().map(|pod| pod.name).collect();

    env.scale("haproxy", 5).await?;
    let addressed = |pods: &[&Value]| {
        let ips: Vec<String> = pods
            .iter()
            .filter(|pod| !old.iter().any(|name| pod["metadata"]["name"] == **name))
            .filter_map(|pod| pod["status"]["podIP"].as_str().map(str::to_owned))
            .collect();
        (ips.len() == 3).then_some(ips)
    };
    let new = env
        .objects
        .until_all((POD, env.system(), HAPROXY), "three new pods with addresses", addressed)
        .await?;
    let mut watchers = JoinSet::new();
    for ip in new {
        let tunnel = env.cluster().tunnel(&format!("{ip}:{HTTP}")).await?;
        watchers.spawn(wrong_first_responses(tunnel));
    }
    let ready = env.ready_pods(HAPROXY, 5).await?;
    for pod in &ready {
        // The routes must work as soon as the pod is ready, so do not retry.
        let proxy = env.tunnel(pod, HTTP).await?;
        for host in HOSTS.map(|(host, _)| host).into_iter().chain(["third.localhost"]) {
            let response = get(proxy.address(), host, "/").await?;
            assert!(response.pod().is_some(), "{host} through {}: {response:?}", pod.name);
        }
    }
    while let Some(first) = watchers.join_next().await {
        let wrong = first?;
        assert!(wrong.is_empty(), "a pod responded before it had all routes: {wrong:?}");
    }
    load.wait_for_requests(300).await;
    env.scale("haproxy", 1).await?;
    env.ready_pods(HAPROXY, 1).await?;
    load.wait_for_requests(300).await;
    let report = load.finish().await;
    assert_eq!(
        report.failed, 0,
        "{} of {} requests failed: {:#?}",
        report.failed, report.requests, report.samples
    );
    stack
        .add_route("fourth", "fourth.localhost")
        .await
        .context("add a route to the remaining pod")?;
    stack.env.close().await
}

/// Polls a starting pod until it has sent 20 responses, and returns the wrong ones.
async fn wrong_first_responses(tunnel: Tunnel) -> Vec<String> {
    let mut wrong = Vec::new();
    let mut responses = 0;
    let mut ticks = interval(Duration::from_millis(20));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while responses < 20 {
        ticks.tick().await;
        // The pod is not listening yet.
        let Ok(response) = get(tunnel.address(), "third.localhost", "/").await else {
            continue;
        };
        responses += 1;
        if response.pod().is_none() {
            wrong.push(format!("{} {}", response.status, response.body));
        }
    }
    wrong
}
