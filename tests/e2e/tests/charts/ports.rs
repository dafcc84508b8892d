//! HTTP/3 and TCP services, added to a running release.

mod rollout;

use std::time::Duration;

use anyhow::{Context as _, Result};
use haptic_e2e::{
    cluster::{SERVICE, stack::HOSTS},
    get, within,
};
use serde_json::json;

use crate::{
    helm::{Helm, chart},
    release::Release,
    traffic::{BACKEND, deploy_backend},
};

const TIMEOUT: Duration = Duration::from_mins(2);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn helm_3_adds_http3_and_a_tcp_service_without_losing_https() -> Result<()> {
    let mut release = Release::prepare(Helm::three()?, "ports").await?;
    deploy_backend(&release).await?;
    release.set(&json!({ "controller": { "replicas": 1 }, "haproxy": { "replicas": 1, "preStopSeconds": 0 } }));
    let env = &release.env;
    release.apply(
        &chart("haptic"),
        &json!({ "controller": { "replicas": 0 }, "haproxy": { "replicas": 0 } }),
    )?;

    // Helm 3 merges ports by number, and would turn the HTTPS port into a UDP port.
    let backend = json!({ "namespace": env.shop(), "name": "api", "port": 80 });
    let ports = json!({ "haproxy": {
        "http3": { "enabled": true },
        "tcpServices": { "raw": { "port": 9000, "servicePort": 900, "backend": backend } },
    } });
    let error = release
        .apply(&chart("haptic"), &ports)
        .err()
        .context("the upgrade must be rejected")?
        .to_string();
    assert!(
        error.contains("haproxy.http3.enabled") && error.contains("--server-side"),
        "{error}"
    );

    // Follow the error's advice.
    let values = release.values_file(&ports)?;
    let values = values.path().to_str().context("the path is not UTF-8")?;
    let only = "--show-only=templates/haproxy.yaml";
    let manifests = tempfile::NamedTempFile::new().context("create a temporary file")?;
    std::fs::write(
        &manifests,
        release.helm(&["template", "haptic", &chart("haptic"), "--values", values, only])?,
    )?;
    let manifests = manifests.path().to_str().context("the path is not UTF-8")?;
    env.cluster()
        .kubectl(&["apply", "--server-side", "--force-conflicts", "-f", manifests])
        .await?;
    release.deploy(&chart("haptic"), &ports)?;

    let service = env.objects.get(SERVICE, env.system(), "haptic-haproxy").await?;
    let listed = service["spec"]["ports"]
        .as_array()
        .context("the Service has no ports")?;
    let listed: Vec<_> = listed
        .iter()
        .map(|port| json!([port["port"], port["protocol"]]))
        .collect();
    assert_eq!(
        json!(listed),
        json!([[80, "TCP"], [443, "TCP"], [443, "UDP"], [900, "TCP"]])
    );

    // No Ingress has this host, so only a TCP service can forward the request.
    let raw = env.service("haptic-haproxy", 900).await?;
    within(TIMEOUT, "a response through the TCP service", async || {
        get(raw.address(), "unrouted.localhost", "/")
            .await
            .ok()?
            .pod()
            .filter(|pod| pod.starts_with("api"))
    })
    .await;

    // Tunnels carry no UDP, so the client runs in a pod.
    let address = format!(
        "{}:443",
        service["spec"]["clusterIP"]
            .as_str()
            .context("the Service has no address")?
    );
    let exec = ["exec", "--namespace", env.shop(), BACKEND, "--", "/haptic-traffic"];
    let request = [&exec[..], &["http3", "--address", &address, "--host", HOSTS[0].0]].concat();
    let (response, _) = within(TIMEOUT, "an HTTP/3 response", async || {
        env.cluster().kubectl(&request).await.ok()
    })
    .await;
    assert!(
        response.starts_with("200\n") && response.contains(HOSTS[0].0),
        "{response}"
    );

    release.helm(&["uninstall", "haptic", "--wait", "--timeout", "300s"])?;
    release.env.close().await
}
