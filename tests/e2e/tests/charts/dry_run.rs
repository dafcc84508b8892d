//! Submits every rendered object to a real API server as a dry run, to check strict field validation, admission and Pod
//! Security.

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::cluster::SERVICE_ACCOUNT;
use serde_json::{Value, json};

use crate::{
    cases::Case,
    helm::{Helm, NAMESPACE, identity},
    release::shared_env,
};

/// Third-party kinds that the test cluster lacks, with the fields that each object must have.
const THIRD_PARTY_KINDS: [(&str, &str, &[&str]); 5] = [
    (
        "monitoring.coreos.com/v1",
        "ServiceMonitor",
        &["/spec/selector/matchLabels", "/spec/endpoints/0/port"],
    ),
    (
        "monitoring.coreos.com/v1",
        "PodMonitor",
        &["/spec/selector/matchLabels", "/spec/podMetricsEndpoints/0/port"],
    ),
    (
        "monitoring.coreos.com/v1",
        "PrometheusRule",
        &["/spec/groups/0/name", "/spec/groups/0/rules/0"],
    ),
    ("cert-manager.io/v1", "Issuer", &["/spec"]),
    (
        "cert-manager.io/v1",
        "Certificate",
        &["/spec/secretName", "/spec/issuerRef/name"],
    ),
];

/// The cases whose pods need a privileged namespace, with the workload and the field that requires it.
const PRIVILEGED: [(&str, &str, &str); 3] = [
    ("daemon-set", "haptic-haproxy", "hostNetwork"),
    ("ports", "haptic-haproxy", "hostPort"),
    ("platform", "haptic-controller", "hostNetwork"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn api_server_accepts_every_object_and_pods_are_restricted() -> Result<()> {
    let env = shared_env("dry-run").await?;
    let helm = Helm::three()?.with_cluster(env.cluster().kubeconfig());
    for namespace in [NAMESPACE, "blog", "network"] {
        let labels = json!({ "pod-security.kubernetes.io/enforce": "restricted" });
        let object = json!({ "apiVersion": "v1", "kind": "Namespace",
            "metadata": { "name": namespace, "labels": labels } });
        env.objects.apply(&object).await?;
    }
    // The API server rejects pods until the default ServiceAccount exists.
    let exists = |account: &Value| account.is_object().then_some(());
    env.objects
        .until(
            (SERVICE_ACCOUNT, NAMESPACE, "default"),
            "the default ServiceAccount",
            exists,
        )
        .await?;
    for case in Case::all()? {
        let mut submitted = 0;
        for object in helm.render(&case.values())? {
            if let Some((_, _, pointers)) = THIRD_PARTY_KINDS
                .iter()
                .find(|(version, kind, _)| object["apiVersion"] == *version && object["kind"] == *kind)
            {
                for pointer in *pointers {
                    ensure!(
                        object.pointer(pointer).is_some(),
                        "{}: {:?} lacks {pointer}",
                        case.name,
                        identity(&object)
                    );
                }
                continue;
            }
            env.objects
                .dry_run(&object)
                .await
                .with_context(|| format!("case {}", case.name))?;
            submitted += 1;
            let Some(pod) = pod_template(&object) else { continue };
            let result = env.objects.dry_run(&pod).await;
            let privileged = PRIVILEGED.iter().find(|(name, ..)| case.name == *name);
            if let Some((.., field)) = privileged.filter(|(_, workload, _)| object["metadata"]["name"] == *workload) {
                let error = format!(
                    "{:#}",
                    result.err().context("a restricted namespace must reject the pod")?
                );
                ensure!(error.contains(field), "{error}");
            } else {
                result.with_context(|| format!("case {}: the pods of {:?}", case.name, identity(&object)))?;
            }
        }
        ensure!(submitted > 5, "case {}: only {submitted} objects", case.name);
    }
    env.close().await
}

/// Builds the pod that a workload would create. For workloads themselves, Pod Security only warns.
fn pod_template(object: &Value) -> Option<Value> {
    let template = object
        .pointer("/spec/template")
        .filter(|template| template["spec"]["containers"].is_array())?;
    let mut pod =
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": template["metadata"], "spec": template["spec"] });
    pod["metadata"]["name"] = object["metadata"]["name"].clone();
    pod["metadata"]["namespace"] = object["metadata"]["namespace"].clone();
    // A dry run does not create the chart's ServiceAccounts.
    pod["spec"].as_object_mut()?.remove("serviceAccountName");
    Some(pod)
}
