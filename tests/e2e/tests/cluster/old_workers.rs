//! Connections that a load balancer keeps through a reload.

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Connection,
    cluster::stack::{HOSTS, HTTP, Stack, one_controller},
    eventually, get,
};
use serde_json::json;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn kept_connections_reach_the_new_pods_after_a_reload_and_a_rollout() -> Result<()> {
    let stack = Stack::start("old-workers", &one_controller).await?;
    let host = HOSTS[0].0;
    let tunnels = stack.tunnels(HTTP).await?;
    let request = format!("GET / HTTP/1.1\r\nHost: {host}\r\n\r\n");
    let mut kept = Vec::new();
    let mut old_pods = Vec::new();
    for (_, tunnel) in tunnels.iter().cycle().take(10) {
        let mut connection = Connection::open(tunnel.address()).await?;
        old_pods.push(connection.request(&request).await?.pod().context("no pod responded")?);
        kept.push(connection);
    }
    let snippets = json!({ "frontend/90-reloaded": { "template": "http-response set-header X-Reloaded yes\n" } });
    stack
        .configure(&json!({ "spec": { "templateSnippets": snippets } }))
        .await?;
    stack.wait_for_header("x-reloaded", "yes").await?;

    let cluster = stack.env.cluster();
    let shop = stack.env.shop();
    cluster
        .kubectl(&["-n", shop, "rollout", "restart", "deployment/web"])
        .await?;
    cluster
        .kubectl(&["-n", shop, "rollout", "status", "deployment/web", "--timeout=60s"])
        .await?;
    eventually("the old pods to exit", async || {
        let pods = cluster.kubectl(&["-n", shop, "get", "pods", "-o", "name"]).await.ok()?;
        old_pods.iter().all(|old| !pods.contains(old)).then_some(())
    })
    .await;
    for (pod, tunnel) in &tunnels {
        eventually("a new backend pod", async || {
            get(tunnel.address(), host, "/").await.ok()?.pod()
        })
        .await;
        // The agent responds once it has finished the apply.
        stack.agent_state(pod).await?;
    }
    for mut connection in kept {
        let response = connection.request(&request).await?;
        assert_eq!(response.header("x-reloaded"), None, "the old worker takes the request");
        assert!(
            response.pod().is_some_and(|pod| !old_pods.contains(&pod)),
            "{response:?}"
        );
    }
    stack.env.close().await
}
