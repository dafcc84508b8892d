//! HAProxy as a DaemonSet: one pod per node, with host ports or the host network.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    cluster::{INGRESS, NAMESPACE, NODE, POD, stack::HOSTS},
    get, within,
};
use serde_json::{Value, json};

use crate::{
    helm::{Helm, chart},
    release::{HAPROXIES, Release},
};

/// A host port that no other pod uses.
const HOST_PORT: u16 = 18_080;
/// The port that HAProxy binds.
const HTTP: u16 = 8080;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn runs_one_pod_per_node_and_serves_on_host_ports() -> Result<()> {
    let mut release = Release::prepare(Helm::four()?, "daemons").await?;
    release.set(&json!({ "haproxy": { "kind": "DaemonSet", "preStopSeconds": 0 }, "controller": { "replicas": 1 } }));
    let nodes = node_addresses(&release).await?;
    assert_eq!(nodes.len(), 2, "this test needs two nodes");

    // The namespace enforces the `restricted` Pod Security Standard, which these pods meet.
    release.deploy(&chart("haptic"), &json!({}))?;
    release.env.ready_pods(HAPROXIES, 2).await?;
    assert_eq!(hosts(&release).await?, nodes, "each node has one pod");
    release.check_routes().await?;

    // That standard forbids host ports. A node serves the port only after its pod has been replaced.
    let label = json!({ "metadata": { "labels": { "pod-security.kubernetes.io/enforce": "privileged" } } });
    release
        .env
        .objects
        .merge(NAMESPACE, "", release.env.system(), &label)
        .await?;
    let host_ports = json!({ "hostPorts": { "http": HOST_PORT }, "service": { "enabled": false } });
    release.deploy(&chart("haptic"), &json!({ "haproxy": host_ports }))?;
    release.env.ready_pods(HAPROXIES, 2).await?;
    for node in &nodes {
        wait_for_routes(&release, &format!("{node}:{HOST_PORT}")).await?;
    }
    let addresses: Vec<_> = nodes.iter().map(|address| json!({ "ip": address })).collect();
    // The status lists the nodes in the order in which their pods became ready.
    let has_addresses = |all: &[&Value]| {
        let mut listed = all.first()?["status"]["loadBalancer"]["ingress"].as_array()?.clone();
        listed.sort_by_key(Value::to_string);
        (listed == addresses).then_some(())
    };
    release
        .env
        .objects
        .until_all(
            (INGRESS, release.env.shop(), ""),
            "the addresses of the nodes",
            has_addresses,
        )
        .await?;
    let budgets = release
        .env
        .cluster()
        .kubectl(&["get", "pdb", "--namespace", release.env.system()])
        .await?;
    assert!(
        !budgets.contains("haproxy"),
        "a budget would block every eviction: {budgets}"
    );

    // All nodes of the test cluster share one network, so only one of them can run a pod that binds all addresses.
    let node = release.env.objects.list(NODE, "", "").await?.remove(0);
    let only = json!({ "kubernetes.io/hostname": node["metadata"]["labels"]["kubernetes.io/hostname"] });
    release.deploy(
        &chart("haptic"),
        &json!({ "haproxy": { "hostNetwork": true, "nodeSelector": only } }),
    )?;
    let pod = release.env.ready_pods(HAPROXIES, 1).await?.remove(0);
    let address = pod.ip.context("the ready pod has no IP address")?.to_string();
    assert!(
        nodes.contains(&address),
        "the pod must have its node's address: {address}"
    );
    wait_for_routes(&release, &format!("{address}:{HTTP}")).await?;

    // Ports below 1024 are privileged in the host network.
    let privileged = json!({ "hostNetwork": true, "nodeSelector": only, "bindPrivilegedPorts": true,
        "ports": { "http": 80, "https": 443 } });
    release.deploy(&chart("haptic"), &json!({ "haproxy": privileged }))?;
    wait_for_routes(&release, &format!("{address}:80")).await?;
    release.helm(&["uninstall", "haptic", "--wait", "--timeout", "300s"])?;
    release.env.close().await
}

/// Waits until both hosts respond at `address` in the cluster network.
async fn wait_for_routes(release: &Release, address: &str) -> Result<()> {
    let forward = release.env.cluster().tunnel(address).await?;
    for (host, served_by) in HOSTS {
        within(Duration::from_mins(2), &format!("{host} at {address}"), async || {
            let response = get(forward.address(), host, "/").await.ok()?;
            response.pod().filter(|name| name.starts_with(served_by))
        })
        .await;
    }
    Ok(())
}

/// Returns the internal IP addresses of the nodes.
async fn node_addresses(release: &Release) -> Result<BTreeSet<String>> {
    let nodes = release.env.objects.list(NODE, "", "").await?;
    let internal = |node: &Value| {
        let node_addresses = node["status"]["addresses"].as_array()?;
        let address = node_addresses.iter().find(|address| address["type"] == "InternalIP")?;
        address["address"].as_str().map(str::to_owned)
    };
    nodes
        .iter()
        .map(|node| internal(node).context("a node has no internal address"))
        .collect()
}

/// Returns the addresses of the nodes that run an HAProxy pod, and checks that no node runs two.
async fn hosts(release: &Release) -> Result<BTreeSet<String>> {
    let pods = release.env.objects.list(POD, release.env.system(), HAPROXIES).await?;
    let hosts: BTreeSet<_> = pods
        .iter()
        .filter_map(|pod| pod["status"]["hostIP"].as_str().map(str::to_owned))
        .collect();
    assert_eq!(hosts.len(), pods.len(), "{hosts:?}");
    Ok(hosts)
}
