//! Pods that drop packets, as those on a lost node do, and a saturated pod.

use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::try_join_all;
use haptic_e2e::{
    Connection, Scrape,
    cluster::{INGRESS, stack::HOSTS},
    eventually, get, ingress, within,
};
use serde_json::{Value, json};

use crate::{
    helm::{Helm, chart},
    release::{CONTROLLERS, HAPROXIES, HTTP, Release},
};

const TIMEOUT: Duration = Duration::from_mins(3);

fn dropping(packets: &str) -> String {
    format!(
        "add table ip cut; add chain ip cut in {{ type filter hook input priority 0; }}; add rule ip cut in {packets} drop"
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn an_unreachable_pod_delays_no_address_and_leaves_the_service() -> Result<()> {
    let release = Release::prepare(Helm::four()?, "isolated").await?;
    release.deploy(&chart("haptic"), &json!({ "controller": { "replicas": 1 } }))?;
    let env = &release.env;
    let pods = env.ready_pods(HAPROXIES, 2).await?;
    env.nft(env.system(), &pods[0].name, &dropping("tcp dport 5555"))
        .await?;
    let only_the_other_is_ready = async || {
        let ready: Vec<_> = env
            .pods(HAPROXIES)
            .await
            .ok()?
            .into_iter()
            .filter(|pod| pod.ready)
            .collect();
        matches!(&ready[..], [only] if only.name == pods[1].name).then_some(())
    };
    // The second controller has never reached the pod.
    for name in ["first", "second"] {
        let route = ingress(name, &format!("{name}.test"), "/", &[], "web");
        within(TIMEOUT, "the webhook", async || env.apply_text(&route).await.ok()).await;
        let address = |ingress: &Value| ingress.pointer("/status/loadBalancer/ingress/0").cloned();
        env.objects
            .until((INGRESS, env.shop(), name), "an address", address)
            .await?;
        within(TIMEOUT, "the pod to leave the Service", only_the_other_is_ready).await;
        release.wait_for_condition("Deployed", &[&pods[0].name]).await?;
        for replicas in [0_u8, 1] {
            env.scale("haptic-controller", replicas.into()).await?;
            env.ready_pods(CONTROLLERS, replicas.into()).await?;
            assert!(only_the_other_is_ready().await.is_some());
        }
    }
    env.nft(env.system(), &pods[0].name, "delete table ip cut").await?;
    for (_, pod) in release.port_forwards(HTTP).await? {
        assert_eq!(get(pod.address(), "second.test", "/").await?.status, 200);
    }
    release.helm(&["uninstall", "haptic", "--wait", "--timeout", "300s"])?;
    release.env.close().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn kept_clients_survive_a_lost_backend_and_a_full_pod_reports() -> Result<()> {
    let release = Release::prepare(Helm::four()?, "lost").await?;
    // A connection that is not given up within this time ends with 504.
    let settings = json!({ "server_timeout": "10s", "max_connections": 30, "request_timeout": "60s" });
    release.deploy(
        &chart("haptic"),
        &json!({ "controller": { "replicas": 1 }, "config": { "extraContext": settings } }),
    )?;
    release.check_routes().await?;
    let env = &release.env;
    let (pod, tunnel) = release.port_forwards(HTTP).await?.remove(0);
    let request = format!("GET / HTTP/1.1\r\nHost: {}\r\n\r\n", HOSTS[0].0);
    let mut clients = try_join_all((0..20).map(|_| Connection::open(tunnel.address()))).await?;
    let mut round = async || try_join_all(clients.iter_mut().map(|client| client.request(&request))).await;
    round().await?;
    let lost = round().await?[0].pod().context("no backend responded")?;
    env.nft(env.shop(), &lost, &dropping("")).await?;
    for response in round().await? {
        assert!(response.pod().is_some_and(|pod| pod != lost), "{response:?}");
    }

    let exporter = env.tunnel(&pod, 8404).await?;
    let series = haptic_e2e::Curl::new(exporter.address(), "http://any/metrics")
        .send()
        .await?
        .body;
    assert!(series.contains("haproxy_backend_active_servers") && !series.contains("haproxy_server_"));
    let waiting = try_join_all((0..40).map(|_| Connection::open(tunnel.address()))).await?;
    let agent = env.tunnel(&pod, 5557).await?;
    eventually("the agent to report the saturation", async || {
        let scrape = Scrape::fetch(agent.address()).await.ok()?;
        let limit = scrape.sum("haptic_agent_haproxy_max_connections", &[]);
        (limit > 0.0 && scrape.sum("haptic_agent_haproxy_connections", &[]) >= limit).then_some(())
    })
    .await;
    drop((clients, waiting));
    release.helm(&["uninstall", "haptic", "--wait", "--timeout", "300s"])?;
    release.env.close().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn a_pod_that_is_lost_while_connected_holds_up_nobody_and_returns_without_a_controller() -> Result<()> {
    let release = Release::prepare(Helm::four()?, "silent").await?;
    release.deploy(&chart("haptic"), &json!({ "controller": { "replicas": 1 } }))?;
    let env = &release.env;
    let pods = env.ready_pods(HAPROXIES, 2).await?;
    let address = |ingress: &Value| ingress.pointer("/status/loadBalancer/ingress/0").cloned();
    let is_ready = async |expected: bool| {
        env.pods(HAPROXIES)
            .await
            .ok()?
            .iter()
            .any(|pod| pod.name == pods[0].name && pod.ready == expected)
            .then_some(())
    };
    // The first route opens the leader's connections.
    let route = ingress("first", "first.test", "/", &[], "web");
    within(TIMEOUT, "the webhook", async || env.apply_text(&route).await.ok()).await;
    env.objects
        .until((INGRESS, env.shop(), "first"), "an address", address)
        .await?;

    env.nft(env.system(), &pods[0].name, &dropping("tcp dport 5555"))
        .await?;
    env.apply_text(&ingress("second", "second.test", "/", &[], "web"))
        .await?;
    env.objects
        .until((INGRESS, env.shop(), "second"), "an address", address)
        .await?;
    assert!(
        is_ready(true).await.is_some(),
        "the address has waited until the pod left the Service"
    );
    within(TIMEOUT, "the pod to leave the Service", async || is_ready(false).await).await;

    env.scale("haptic-controller", 0).await?;
    within(TIMEOUT, "the pod to return to the Service", async || {
        is_ready(true).await
    })
    .await;
    release.helm(&["uninstall", "haptic", "--wait", "--timeout", "300s"])?;
    release.env.close().await
}
