//! The upgrades that the chart rejects because they would interrupt traffic.

use anyhow::{Context as _, Result};
use serde_json::json;
use tokio::task::block_in_place;

use crate::{
    helm::{Helm, chart},
    release::shared_env,
};

/// Changes of the values, each with the start of its error and a part of its next step.
const REJECTED: [(&str, &str, &str); 8] = [
    (
        "ingressClass.controller=example.com/new,allowInterruption=true",
        "ingressClass.controller:",
        "kubectl delete",
    ),
    (
        "ingressClass.name=renamed",
        "ingressClass.name:",
        "resource-policy=keep",
    ),
    ("haproxy.kind=DaemonSet", "haproxy.kind:", "resource-policy=keep"),
    (
        "fullnameOverride=edge",
        "fullnameOverride, nameOverride:",
        "second release",
    ),
    (
        "nameOverride=hap,allowInterruption=true",
        "nameOverride:",
        "second release",
    ),
    (
        "haproxy.ports.https=8404,metrics.haproxy.port=9404",
        "haproxy.ports.https:",
        "choose another port",
    ),
    (
        "haproxy.ports.https=9443,metrics.haproxy.port=8443",
        "metrics.haproxy.port:",
        "choose another port",
    ),
    (
        "haproxy.ports.http=8080,haproxy.bindPrivilegedPorts=true",
        "haproxy.ports.http:",
        "bindPrivilegedPorts",
    ),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster, long"]
async fn upgrade_that_would_interrupt_traffic_is_rejected_with_a_next_step() -> Result<()> {
    let env = shared_env("rejected").await?;
    let helm = Helm::four()?.with_cluster(env.cluster().kubeconfig());
    let chart = chart("haptic");
    let class = env.ingress_class();
    let installed = format!(
        "--set=controller.replicas=0,haproxy.replicas=0,haproxy.ports.http=80,webhook.enabled=false,\
         ingressClass.name={class},ingressClass.controller=haptic.rs/{class}"
    );
    let command = [
        "upgrade",
        "--install",
        "haptic",
        &chart,
        "--namespace",
        env.system(),
        &installed,
    ];
    let upgrade = |flags: &[&str]| block_in_place(|| helm.run(&[&command[..], flags].concat()));
    let check_rejected = |values: &str, start: &str, next_step: &str| {
        let error = upgrade(&["--set", values])
            .err()
            .with_context(|| format!("{values} must be rejected"))?;
        let error = error.to_string();
        let message = error
            .split_once(&format!("): {start}"))
            .with_context(|| format!("no `{start}`: {error}"))?
            .1;
        assert!(message.contains(next_step), "{error}");
        anyhow::Ok(())
    };
    upgrade(&[])?;
    for (values, start, next_step) in REJECTED {
        check_rejected(values, start, next_step)?;
    }
    upgrade(&[
        "--dry-run=server",
        "--set=haproxy.kind=DaemonSet,allowInterruption=true",
    ])?;

    // Follow the advice. Helm then leaves both objects in place.
    let old = [format!("ingressclass/{class}"), "deployment/haptic-haproxy".to_owned()];
    let objects = ["--namespace", env.system(), &old[0], &old[1]];
    env.cluster()
        .kubectl(&[&["annotate"], &objects[..], &["helm.sh/resource-policy=keep"]].concat())
        .await?;
    let renamed = format!("ingressClass.name={class}-new");
    let nowhere = format!("--set-json=haproxy.nodeSelector={}", json!({ "absent": "true" }));
    upgrade(&["--set", &renamed, "--set=haproxy.kind=DaemonSet", &nowhere])?;
    env.cluster().kubectl(&[&["get"], &objects[..]].concat()).await?;

    // The chart does not render the old class, but its Ingresses depend on the controller name too.
    let values = "haproxy.kind=DaemonSet,ingressClass.create=false,ingressClass.controller=example.com/new";
    check_rejected(values, "ingressClass.controller:", "second release")?;

    env.cluster().kubectl(&[&["delete"], &objects[..]].concat()).await?;
    block_in_place(|| helm.run(&["uninstall", "haptic", "--namespace", env.system()]))?;
    env.close().await
}
