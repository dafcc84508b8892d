//! The chart's `NetworkPolicies`, enforced by kube-router.

use anyhow::{Context as _, Result};
use haptic_e2e::{
    cluster::{POD, PodState, TestEnv, condition, tool},
    eventually, exclusive,
};
use serde_json::{Map, Value, json};

use crate::{
    helm::{Helm, chart},
    install::check_admission,
    release::{HAPROXIES, HTTP, Release},
};

const AGENT_PORT: u16 = 5555;
/// The exit code of curl if it cannot connect.
const NO_CONNECTION: &str = "7";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-addons"]
async fn only_the_controllers_reach_the_agents() -> Result<()> {
    let _guard = exclusive().await;
    let release = install(&json!({})).await?;
    let env = &release.env;
    let client = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "client", "namespace": env.shop() },
        "spec": { "containers": [{ "name": "shell", "image": "shell", "args": ["sleep 600"] }] },
    });
    env.objects.apply(&client).await?;
    let is_ready = |pod: &Value| (condition(pod, "Ready")?["status"] == "True").then_some(());
    env.objects
        .until((POD, env.shop(), "client"), "the client", is_ready)
        .await?;

    for pod in env.ready_pods(HAPROXIES, 2).await? {
        let serves = async || (connect(env, &pod, HTTP).await.ok()? == "0").then_some(());
        eventually("a tenant's pod to reach HAProxy", serves).await;
        assert_eq!(connect(env, &pod, AGENT_PORT).await?, NO_CONNECTION);
    }
    release.env.close().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-addons"]
async fn haproxy_works_on_the_host_network() -> Result<()> {
    let _guard = exclusive().await;
    install(&json!({ "haproxy": { "hostNetwork": true } }))
        .await?
        .env
        .close()
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-addons"]
async fn a_controller_on_the_host_network_reaches_other_nodes() -> Result<()> {
    let _guard = exclusive().await;
    let values = json!({
        "controller": { "hostNetwork": true, "nodeSelector": { "kubernetes.io/hostname": "node-1" } },
        "haproxy": { "nodeSelector": { "kubernetes.io/hostname": "node-2" } },
        "webhook": { "port": 9443 },
    });
    install(&values).await?.env.close().await
}

/// Installs the chart with its policies, and checks the routes and the webhook.
async fn install(values: &Value) -> Result<Release> {
    tool("kube-router");
    let images = Map::from_iter([("shell".to_owned(), json!({ "entrypoint": ["/bin/sh", "-c"] }))]);
    let env = TestEnv::open_with("policies", images, &["--network-policies"]).await?;
    let mut release = Release::prepare_in(env, Helm::four()?, &chart("haptic-crds")).await?;
    let privileged = "pod-security.kubernetes.io/enforce=privileged";
    let label = ["label", "--overwrite", "namespace", release.env.system(), privileged];
    release.env.cluster().kubectl(&label).await?;

    release.set(&json!({ "networkPolicies": { "enabled": true }, "controller": { "replicas": 1 } }));
    release.deploy(&chart("haptic"), values)?;
    release.check_routes().await?;
    check_admission(&release).await?;
    Ok(release)
}

/// Returns the exit code of a request from the tenant's pod.
async fn connect(env: &TestEnv, pod: &PodState, port: u16) -> Result<String> {
    let address = pod.ip.context("the pod has no address")?;
    let script = format!("curl --silent --output /dev/null --max-time 5 http://{address}:{port}/; printf $?");
    let exec = ["exec", "--namespace", env.shop(), "client", "--", "sh", "-c", &script];
    env.cluster().kubectl(&exec).await
}
