//! A cloud's load balancer in front of nodes that pass connections only to their own pods.

use std::{
    collections::VecDeque,
    fs,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    cluster::{NODE, SERVICE, TestEnv, Tunnel, stack::HOSTS},
    exclusive, get,
};
use serde_json::{Map, Value, json};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use crate::{
    helm::{Helm, chart},
    release::{HAPROXIES, Release},
};

/// How long the balancer takes to act on the result of a health check.
const DELAY: Duration = Duration::from_secs(10);
const REQUEST_INTERVAL: Duration = Duration::from_millis(50);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The first node has the client, whose connections would not count as external there.
const NODES: [&str; 2] = ["node-2", "node-3"];

/// A node as the balancer sees it.
struct Target {
    name: &'static str,
    traffic: Tunnel,
    health: Tunnel,
    /// The results that have no effect yet.
    checks: VecDeque<(Instant, bool)>,
    is_used: bool,
    served: usize,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn a_drain_and_a_rollout_fail_no_request_behind_a_slow_balancer() -> Result<()> {
    let _guard = exclusive().await;
    let env = TestEnv::open_with("balancer", Map::new(), &["--nodes=3", "--load-balancers"]).await?;
    let mut release = Release::prepare_in(env, Helm::four()?, &chart("haptic-crds")).await?;
    let defaults: Value = serde_norway::from_str(&fs::read_to_string(chart("haptic") + "/values.yaml")?)?;
    release.set(&json!({
        "controller": { "replicas": 1, "nodeSelector": { "kubernetes.io/hostname": "node-1" } },
        "haproxy": { "service": { "type": "LoadBalancer" }, "preStopSeconds": defaults["haproxy"]["preStopSeconds"] },
    }));
    release.deploy(&chart("haptic"), &on_nodes(&NODES))?;
    release.check_routes().await?;

    let mut targets = Vec::new();
    for name in NODES {
        targets.push(Target::open(&release.env, name).await?);
    }
    let (stop, stopped) = watch::channel(false);
    let balancer = tokio::spawn(balance(targets, stopped));
    sleep(2 * DELAY).await;

    let cluster = release.env.cluster();
    let selector = format!("--pod-selector={HAPROXIES}");
    cluster
        .kubectl(&["drain", NODES[0], "--delete-emptydir-data", &selector])
        .await?;
    release.env.ready_pods(HAPROXIES, 2).await?;

    cluster.kubectl(&["uncordon", NODES[0]]).await?;
    release.deploy(&chart("haptic"), &on_nodes(&NODES[..1]))?;
    release.env.ready_pods(HAPROXIES, 2).await?;

    stop.send_replace(true);
    let targets = balancer.await??;
    assert!(targets.iter().all(|target| target.served > 100));
    assert!(targets[0].is_used && !targets[1].is_used);
    release.env.close().await
}

fn on_nodes(names: &[&str]) -> Value {
    let expression = json!({ "key": "kubernetes.io/hostname", "operator": "In", "values": names });
    let required = json!({ "nodeSelectorTerms": [{ "matchExpressions": [expression] }] });
    json!({ "haproxy": { "affinity": { "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": required } } } })
}

/// Sends requests to each node that was healthy [`DELAY`] ago, and fails with the first request that does.
async fn balance(mut targets: Vec<Target>, stopped: watch::Receiver<bool>) -> Result<Vec<Target>> {
    while !*stopped.borrow() {
        for target in &mut targets {
            target.check().await;
            if target.is_used {
                target
                    .request()
                    .await
                    .with_context(|| format!("a request to {}", target.name))?;
            }
        }
        ensure!(targets.iter().any(|target| target.is_used), "no node is healthy");
        sleep(REQUEST_INTERVAL).await;
    }
    Ok(targets)
}

impl Target {
    /// Connects to a node, which must have a pod.
    async fn open(env: &TestEnv, name: &'static str) -> Result<Self> {
        let service = env.objects.get(SERVICE, env.system(), "haptic-haproxy").await?;
        let spec = &service["spec"];
        assert_eq!(spec["externalTrafficPolicy"], "Local");

        let node = env.objects.get(NODE, "", name).await?;
        let address = node["status"]["addresses"][0]["address"]
            .as_str()
            .context("the node has no address")?;
        let cluster = env.cluster();
        Ok(Self {
            name,
            traffic: cluster
                .tunnel(&format!("{address}:{}", spec["ports"][0]["nodePort"]))
                .await?,
            health: cluster
                .tunnel(&format!("{address}:{}", spec["healthCheckNodePort"]))
                .await?,
            checks: VecDeque::new(),
            is_used: true,
            served: 0,
        })
    }

    async fn check(&mut self) {
        let response = get(self.health.address(), "node", "/healthz").await;
        let is_healthy = response.is_ok_and(|response| response.status == 200);
        self.checks.push_back((Instant::now(), is_healthy));

        while let Some((_, was_healthy)) = self.checks.pop_front_if(|(at, _)| at.elapsed() >= DELAY) {
            self.is_used = was_healthy;
        }
    }

    async fn request(&mut self) -> Result<()> {
        let response = timeout(REQUEST_TIMEOUT, get(self.traffic.address(), HOSTS[0].0, "/")).await??;
        ensure!(response.status == 200, "{response:?}");
        self.served += 1;
        Ok(())
    }
}
