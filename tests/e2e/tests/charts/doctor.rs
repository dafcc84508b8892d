//! `haptic doctor` on a Helm release, before and after parts of it break.

use std::process::Command;

use anyhow::Result;
use haptic_e2e::{binary, cluster::TestEnv, eventually};
use rustix::process::Signal;
use serde_json::json;

use crate::{
    helm::{Helm, chart},
    release::{CONTROLLERS, Release},
};

fn doctor(env: &TestEnv) -> Result<(bool, String)> {
    let mut command = Command::new(binary());
    command
        .args(["doctor", "--cluster", "--namespace", env.system()])
        .env("KUBECONFIG", env.cluster().kubeconfig());
    let output = command.output()?;
    Ok((output.status.success(), String::from_utf8(output.stdout)?))
}

/// Waits for a failed check with all these words, followed by its next step.
async fn wait_for_failure(env: &TestEnv, words: &[&str]) {
    eventually(&format!("a failed check with {words:?}"), async || {
        let (passed, report) = doctor(env).ok()?;
        let is_wanted = |line: &&str| line.starts_with("FAIL") && words.iter().all(|word| line.contains(word));
        let next = report.lines().skip_while(|line| !is_wanted(line)).nth(1)?;
        (!passed && next.contains("next step: ")).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn doctor_names_each_broken_part() -> Result<()> {
    let env = TestEnv::open_isolated_bare("doctor").await?;
    let release = Release::prepare_in(env, Helm::four()?, &chart("haptic-crds")).await?;
    let env = &release.env;
    let namespace = release.env.system();
    wait_for_failure(env, &["has no HAProxyTemplateConfig"]).await;

    // No other test makes a first installation with the older HAProxy.
    let haproxy = json!({ "replicas": 1, "version": "3.2", "image": { "tag": "3.2" } });
    let values = json!({ "controller": { "replicas": 1 }, "haproxy": haproxy });
    release.deploy(&chart("haptic"), &values)?;
    let report = eventually("every check to pass", async || {
        doctor(env)
            .ok()
            .filter(|(passed, report)| *passed && report.contains("warnings: 0"))
            .map(|(_, report)| report)
    })
    .await;
    for (topic, count) in [
        ("CRDs", 1),
        ("configuration", 1),
        ("pods", 2),
        ("permissions", 1),
        ("certificates", 3),
        ("webhook", 1),
    ] {
        assert_eq!(report.matches(&format!("ok   {topic}: ")).count(), count, "{report}");
    }

    let kubectl = async |arguments: &[&str]| env.cluster().kubectl(&[&["-n", namespace], arguments].concat()).await;
    let patch = async |kind: &str, name: &str, operation| {
        kubectl(&[
            "patch",
            kind,
            name,
            "--type=json",
            "-p",
            &json!([operation]).to_string(),
        ])
        .await
    };
    let replace = |path: &str, value| json!({ "op": "replace", "path": path, "value": value });
    patch(
        "htplcfg",
        "haptic",
        replace("/spec/extraContext/hsts", json!("forever")),
    )
    .await?;
    wait_for_failure(env, &["Accepted=False", "spec.extraContext.hsts"]).await;
    patch("htplcfg", "haptic", replace("/spec/extraContext/hsts", json!(""))).await?;
    patch(
        "service",
        "haptic-webhook",
        replace("/spec/ports/0/targetPort", json!(1)),
    )
    .await?;
    // The API server of Kubernetes 1.34 keeps using an open connection to the previous port.
    let controller = env.ready_pods(CONTROLLERS, 1).await?.remove(0);
    env.signal(&controller.name, "haptic", Signal::KILL).await?;
    wait_for_failure(env, &["webhook", "failed calling"]).await;
    kubectl(&["delete", "rolebinding", "--all"]).await?;
    patch("secret", "haptic-agent", replace("/data/tls.crt", json!(""))).await?;
    patch(
        "deployment",
        "haptic-haproxy",
        replace("/spec/template/spec/containers/0/image", json!("missing")),
    )
    .await?;
    let field = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/extraContextSchema";
    patch(
        "crd",
        "haproxytemplatelibraries.haptic.rs",
        json!({ "op": "remove", "path": field }),
    )
    .await?;
    wait_for_failure(env, &["permissions", "may not", "create leases"]).await;
    wait_for_failure(env, &["certificates", "haptic-agent is unusable"]).await;
    wait_for_failure(env, &["pods", "haptic-haproxy-", "is not ready"]).await;
    wait_for_failure(env, &["CRDs", "lacks .spec.extraContextSchema"]).await;
    release.env.close().await
}
