//! Helm sees a rejection, and the installation recovers when its own objects are created again.

use std::time::Duration;

use anyhow::{Context as _, Result};
use haptic_e2e::{
    cluster::{POD, SECRET, TEMPLATE_CONFIG, TEMPLATE_LIBRARY, condition_summary},
    within,
};
use serde_json::{Value, json};
use tokio::task::block_in_place;

use crate::{
    helm::{Helm, chart},
    release::{CONTROLLERS, HTTP, Release},
};

const TIMEOUT: Duration = Duration::from_mins(2);
const TYPO: &str = "http-response set-heder X-A b";

fn snippet(template: &str) -> Value {
    json!({ "templateSnippets": { "frontend/40-own": { "template": template } } })
}

async fn prepare(helm: Helm, name: &str) -> Result<Release> {
    let mut release = Release::prepare(helm, name).await?;
    release
        .set(&json!({ "controller": { "replicas": 1, "haproxyVersions": ["3.4"] }, "webhook": { "enabled": false } }));
    Ok(release)
}

/// Returns the error of an upgrade that Helm rolls back.
fn failed_upgrade(release: &Release, values: &Value) -> Result<String> {
    let file = release.values_file(values)?;
    let values = file.path().to_string_lossy();
    let arguments = [
        "upgrade",
        "haptic",
        &chart("haptic"),
        "--values",
        &values,
        "--namespace",
        release.env.system(),
    ];
    block_in_place(|| {
        release
            .helm
            .run_to_failure(&[&arguments[..], &["--wait", "--rollback-on-failure"]].concat())
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn helm_4_waits_for_a_change_and_fails_with_the_message_of_a_rejection() -> Result<()> {
    let release = prepare(Helm::four()?, "verdict").await?;
    release.deploy(&chart("haptic"), &json!({}))?;
    let error = failed_upgrade(&release, &json!({ "config": snippet(TYPO) }))?;
    assert!(error.contains("set-heder") && error.contains("rolled back"), "{error}");

    // Helm creates the library after the configuration that references it.
    let with_library = |template: &str| {
        let mut library =
            json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateLibrary", "spec": snippet(template) });
        library["metadata"]["name"] = "own".into();
        library["spec"]["revision"] = "1".into();
        json!({ "extraObjects": [library], "config": { "libraryRefs": [{ "name": "own" }] } })
    };
    release.deploy(&chart("haptic"), &with_library("http-response set-header X-A b"))?;
    let config = release
        .env
        .objects
        .get(TEMPLATE_CONFIG, release.env.system(), "haptic")
        .await?;
    assert_eq!(config["status"]["observedGeneration"], config["metadata"]["generation"]);
    assert!(condition_summary(&config, "Deployed").starts_with("True "), "{config}");

    let error = failed_upgrade(&release, &with_library(TYPO))?;
    assert!(error.contains("set-heder"), "{error}");
    let library = release
        .env
        .objects
        .get(TEMPLATE_LIBRARY, release.env.system(), "own")
        .await?;
    assert!(
        condition_summary(&library, "Stalled").starts_with("False "),
        "{library}"
    );

    let mut values = with_library("http-response set-header X-A b");
    values["plugins"]["error-file"]["spec"]["config"]["misspelt"] = true.into();
    let error = failed_upgrade(&release, &values)?;
    assert!(error.contains("misspelt"), "{error}");
    release.wait_for_header(HTTP, "x-a", Some("b")).await?;
    release.helm(&["uninstall", "haptic", "--wait", "--timeout", "300s"])?;
    release.env.close().await
}

/// Returns an object as a backup tool restores it.
fn as_restored(object: &Value) -> Value {
    let mut restored = object.clone();
    let kept = ["name", "namespace", "labels", "annotations"];
    restored["metadata"]
        .as_object_mut()
        .into_iter()
        .for_each(|metadata| metadata.retain(|name, _| kept.contains(&&**name)));
    restored
        .as_object_mut()
        .into_iter()
        .for_each(|fields| fields.retain(|name, _| name != "status"));
    restored
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn a_restored_installation_uses_its_stored_state_and_leaves_no_orphans() -> Result<()> {
    let release = prepare(Helm::three()?, "restore").await?;
    let env = &release.env;
    let kubectl = async |arguments: &str| {
        let arguments: Vec<_> = arguments.split(' ').chain(["--namespace", env.system()]).collect();
        env.cluster().kubectl(&arguments).await
    };
    release.deploy(
        &chart("haptic"),
        &json!({ "config": snippet("http-response set-header X-A b") }),
    )?;
    env.objects
        .until(
            (SECRET, env.system(), "haptic-retained-config-0"),
            "the stored state",
            |_| Some(()),
        )
        .await?;
    // Helm 3 does not wait for custom resources, so the manual has this command.
    release.deploy(&chart("haptic"), &json!({ "config": snippet(TYPO) }))?;
    assert!(
        kubectl("wait htplcfg/haptic --for condition=Accepted --timeout 1s")
            .await
            .is_err()
    );
    release.wait_for_condition("Stalled", &["True ", "set-heder"]).await?;

    env.scale("haptic-controller", 0).await?;
    env.ready_pods(CONTROLLERS, 0).await?;
    let backup: Value =
        serde_json::from_str(&kubectl("get htplcfg,secrets,hpcfg,hpmap,hpgf,hpcl --output json").await?)?;
    let is_lost =
        |object: &&Value| object["kind"] == "HAProxyTemplateConfig" || object["metadata"]["ownerReferences"].is_array();
    let lost: Vec<_> = backup["items"]
        .as_array()
        .context("no items")?
        .iter()
        .filter(is_lost)
        .map(as_restored)
        .collect();
    kubectl("delete htplcfg haptic").await?;
    kubectl("delete secret haptic-authority haptic-controller haptic-agent").await?;
    let leftovers = async || {
        let names = kubectl("get secrets,hpcfg,hpmap,hpgf,hpcl --output name").await.ok()?;
        // The copies of the cluster's policies must outlive the CRDs, and so have no owner.
        names
            .lines()
            .all(|name| {
                !name.contains("haptic") || name.contains("sh.helm") || name == "secret/haptic-retained-objects"
            })
            .then_some(())
    };
    within(TIMEOUT, "the garbage collection", leftovers).await;
    for object in &lost {
        env.objects.apply(object).await?;
    }
    env.scale("haptic-controller", 1).await?;
    release
        .wait_for_condition(
            "Accepted",
            &["False ", "generation 1 was rejected", "previous object stays active"],
        )
        .await?;
    for pod in env.pods(crate::release::HAPROXIES).await? {
        env.objects.delete(POD, env.system(), &pod.name).await?;
    }
    release.wait_for_header(HTTP, "x-a", Some("b")).await?;

    env.objects
        .merge(
            TEMPLATE_CONFIG,
            env.system(),
            "haptic",
            &json!({ "spec": snippet("# nothing") }),
        )
        .await?;
    release.wait_for_condition("Accepted", &["True "]).await?;
    release.wait_for_condition("Reconciling", &["False "]).await?;

    let quota = json!({ "apiVersion": "v1", "kind": "ResourceQuota", "spec": { "hard": { "secrets": "1" } },
        "metadata": { "name": "secrets", "namespace": env.system() } });
    env.objects.apply(&quota).await?;
    kubectl("wait resourcequota/secrets --for jsonpath={.status.hard.secrets}=1").await?;
    kubectl("delete secret haptic-retained-config-0").await?;
    env.objects
        .merge(
            TEMPLATE_CONFIG,
            env.system(),
            "haptic",
            &json!({ "spec": snippet("# other") }),
        )
        .await?;
    release
        .wait_for_condition("Accepted", &["True ", "a restart would lose"])
        .await?;
    let has_event = async || {
        let events = env.events("HAProxyTemplateConfig", "haptic").await.ok()?;
        events
            .iter()
            .any(|event| event.contains("a restart would lose"))
            .then_some(())
    };
    within(TIMEOUT, "the Event", has_event).await;
    kubectl("delete resourcequota secrets").await?;

    release.helm(&["uninstall", "haptic", "--wait", "--timeout", "300s"])?;
    within(TIMEOUT, "no orphans", leftovers).await;
    release.env.close().await
}
