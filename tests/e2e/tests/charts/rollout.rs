//! A rollout of the HAProxy pods fails no request on a kept connection, whatever the route does.
//!
//! A stopping pod serves one more request on each kept connection. Every route therefore has its own connections, so
//! that each feature runs during the drain.

mod client;
mod http2;
mod request;
mod routes;

use anyhow::Result;
use futures_util::future::try_join_all;
use haptic_e2e::{
    cluster::{POD, SERVICE, TestEnv},
    request_plugin::RequestPlugin,
};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use self::client::{Client, Protocol};
use crate::{
    helm::chart,
    release::HAPROXIES,
    request_plugin::{move_to_config_map, prepare},
};

const REPLICAS: usize = 2;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn a_rollout_fails_no_request_on_kept_connections() -> Result<()> {
    let release = prepare().await?;
    let env = &release.env;
    let fields = json!({ "bodyBytes": 2 * routes::LARGE_BYTES, "grants": { "responses": true } });
    let mut plugin = RequestPlugin::new("guest")?.request(&fields);
    move_to_config_map(&mut plugin, env).await?;
    routes::deploy_upload_backend(env).await?;
    let ingress_requests = routes::add_ingresses(env, &plugin).await?;
    let values = json!({
        "controller": { "replicas": 1, "haproxyVersions": ["3.4"] },
        "haproxy": { "replicas": REPLICAS, "version": "3.4" },
        "webhook": { "enabled": false },
        "gateway": { "enabled": true, "service": { "type": "ClusterIP" } },
        "plugins": { "guest": { "enabled": true, "spec": plugin.spec } },
    });
    release.deploy(&chart("haptic"), &values)?;
    let gateway_requests = vec![routes::add_deadline_route(env).await?];
    let name = |all: &[&Value]| Some(all.first()?["metadata"]["name"].as_str()?.to_owned());
    let gateway = env
        .objects
        .until_all(
            (SERVICE, env.system(), "haptic.rs/owner"),
            "the Gateway's Service",
            name,
        )
        .await?;

    let mut tunnels = Vec::new();
    let mut clients: Vec<Client> = Vec::new();
    for (service, requests) in [
        ("haptic-haproxy", ingress_requests),
        (gateway.as_str(), gateway_requests),
    ] {
        for (protocol, port) in [(Protocol::Http1, 80), (Protocol::Http2, 443)] {
            let tunnel = env.service(service, port).await?;
            clients.extend(
                requests
                    .iter()
                    .map(|request| Client::new(tunnel.address(), protocol, request.clone())),
            );
            tunnels.push(tunnel);
        }
    }
    try_join_all(clients.iter_mut().map(Client::wait_until_served)).await?;

    let stop = CancellationToken::new();
    let running: JoinSet<_> = clients.into_iter().map(|client| client.run(stop.clone())).collect();
    replace_pods(env).await?;
    stop.cancel();
    let reports = running.join_all().await;
    drop(tunnels);

    let failed: Vec<_> = reports.iter().filter(|report| !report.failures.is_empty()).collect();
    assert!(failed.is_empty(), "requests have failed: {failed:#?}");
    for report in &reports {
        assert!(report.reconnects > 0, "{} has not left its first pod", report.client);
        assert!(
            report.reconnects * 2 < report.requests,
            "the connections were not kept: {report:?}"
        );
    }
    release.env.close().await
}

/// Restarts the Deployment, and waits until the old pods are gone and the new ones are ready.
async fn replace_pods(env: &TestEnv) -> Result<()> {
    let old = env.ready_pods(HAPROXIES, REPLICAS).await?;
    env.cluster()
        .kubectl(&[
            "rollout",
            "restart",
            "deployment/haptic-haproxy",
            "--namespace",
            env.system(),
        ])
        .await?;
    let is_new = |pod: &Value| old.iter().all(|old| pod["metadata"]["name"] != old.name.as_str());
    let are_new = |pods: &[&Value]| pods.iter().copied().all(is_new).then_some(());
    env.objects
        .until_all((POD, env.system(), HAPROXIES), "the old pods to be gone", are_new)
        .await?;
    env.ready_pods(HAPROXIES, REPLICAS).await.map(drop)
}
