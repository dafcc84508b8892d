//! Upgrades and rolls back an installation whose retained state has a tolerated violation and the owner of a host.

use std::{fs, process::Command};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    Curl, Target, binary, builds,
    cluster::{ROUTE_POLICY, stack::HOSTS},
    eventually, exclusive, ingress,
};
use serde_json::{Value, json};
use tokio::task::block_in_place;

use super::{
    FIRST_PROTECTED, Observer, STATE_LOST, Version, Workload, check_changes_are_applied, check_controller_logs,
    deploy_previous, prepare_previous, upgrade,
};
use crate::{
    helm::{Helm, chart},
    release::{CONTROLLERS, HTTP, Release},
};

const SHARED_HOST: &str = "shared.localhost";
const GUEST_NAMESPACE: &str = "guest";
const GUEST_PATH: &str = "/guest";
/// The guest has a fixed response, so that its namespace needs no pods.
const GUEST_STATUS: u16 = 410;
/// The violator that exists before the rule.
const TOLERATED: &str = "tolerated";
/// The violator that the previous release skips.
const SKIPPED_BEFORE: &str = "skipped-before";
/// The violator that the current release skips.
const SKIPPED_AFTER: &str = "skipped-after";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-upgrade"]
async fn a_tolerated_route_and_a_shared_host_survive_an_upgrade_and_a_rollback() -> Result<()> {
    let _guard = exclusive().await;
    let release = install_with_rule().await?;
    share_host(&release).await?;
    add_skipped_violator(&release, SKIPPED_BEFORE).await?;
    check_changes_are_applied(&release, FIRST_PROTECTED).await?;

    let mut observer = Observer::start(&release, &targets()).await?;
    observer.require_status(SHARED_HOST, GUEST_PATH, GUEST_STATUS);
    observer.require_status(&internal_host(SKIPPED_BEFORE), "/", 404);

    // Without exceptions, the retained configuration stays active.
    upgrade(&release, &json!({})).await?;
    wait_for_rollout(&release, Version::Current).await?;
    release
        .wait_for_condition("Accepted", &["False ", "stays active"])
        .await?;
    check_controller_logs(&release).await?;
    observer.wait_for_requests().await;

    // Only the tolerated violator gets its exception.
    let exceptions = list_exceptions(&release)?;
    let objects: Vec<_> = exceptions.iter().map(|exception| &exception["object"]).collect();
    assert_eq!(objects, [&format!("Ingress/{}/{TOLERATED}", release.env.shop())]);
    let values = json!({ "routeRules": { "exceptions": exceptions } });
    release.deploy(&chart("haptic"), &values)?;
    release.wait_until_deployed().await?;

    add_skipped_violator(&release, SKIPPED_AFTER).await?;
    observer.require_status(&internal_host(SKIPPED_AFTER), "/", 404);

    // The first revision has no exceptions. The change makes the previous release render every route.
    release.helm(&["rollback", "haptic", "1"])?;
    wait_for_rollout(&release, Version::Previous).await?;
    check_changes_are_applied(&release, "after-rollback").await?;
    release.wait_until_deployed().await?;
    check_only_the_configuration_is_lost(&release).await?;

    observer.wait_for_requests().await;
    observer.finish().await?;
    release.env.close().await
}

/// The previous release cannot load a retained configuration with the new fields of an exception, but reads the rest.
async fn check_only_the_configuration_is_lost(release: &Release) -> Result<()> {
    for pod in release.env.ready_pods(CONTROLLERS, 2).await? {
        let log = release.env.log(&pod.name, "haptic");
        for loss in log.lines().filter(|line| line.contains(STATE_LOST)) {
            ensure!(loss.contains("exceptions[0].host is not a known field"), "{loss}");
        }
    }
    Ok(())
}

/// Installs the previous release with a rule in its default mode, after the tolerated violator and the guest exist.
async fn install_with_rule() -> Result<Release> {
    let mut release = prepare_previous(Helm::three()?).await?;
    let rule = json!({
        "name": "internal",
        "expression": "!route.public || !route.host.endsWith('.internal')",
        "message": "needs an address list",
    });
    release.set(&json!({ "routeRules": { "rules": [rule] } }));

    let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": GUEST_NAMESPACE } });
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": "web", "namespace": GUEST_NAMESPACE },
        "spec": { "ports": [{ "port": 80 }] },
    });
    for object in [namespace, service, guest(&release, "guest.localhost")?] {
        release.env.objects.apply(&object).await?;
    }
    release.env.apply_text(&violator(TOLERATED)).await?;

    deploy_previous(&release).await?;
    wait_for_status(&release, &internal_host(TOLERATED), "/", 200).await?;
    Ok(release)
}

/// Creates the owner of the shared host, and then moves the older guest there. By age, the guest would own the host.
async fn share_host(release: &Release) -> Result<()> {
    let annotations = [("haptic.rs/share-hosts-with", GUEST_NAMESPACE)];
    let owner = ingress("owner", SHARED_HOST, "/", &annotations, "web");
    release.env.apply_text(&owner).await?;
    wait_for_status(release, SHARED_HOST, "/", 200).await?;

    // The webhook may not have seen the owner yet.
    let moved = guest(release, SHARED_HOST)?;
    eventually("the guest to be admitted", async || {
        release.env.objects.apply(&moved).await.ok()
    })
    .await;
    wait_for_status(release, SHARED_HOST, GUEST_PATH, GUEST_STATUS).await
}

fn guest(release: &Release, host: &str) -> Result<Value> {
    let status = GUEST_STATUS.to_string();
    let annotations = [("haptic.rs/fixed-response-status", status.as_str())];
    let manifest = ingress("guest", host, GUEST_PATH, &annotations, "web");

    let mut guest = release.env.manifest(&manifest)?.remove(0);
    guest["metadata"]["namespace"] = GUEST_NAMESPACE.into();
    Ok(guest)
}

/// Gets a violator past the webhook: its RoutePolicy has an address list, and is deleted afterwards.
async fn add_skipped_violator(release: &Release, name: &str) -> Result<()> {
    let env = &release.env;
    let host = internal_host(name);
    let policy = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": { "name": name, "namespace": env.shop() },
        "spec": {
            "targetRefs": [{ "group": "networking.k8s.io", "kind": "Ingress", "name": name }],
            "allowList": ["192.0.2.0/24"],
        },
    });
    env.objects.apply(&policy).await?;

    // The webhook may not have seen the policy yet.
    let manifest = violator(name);
    eventually("the protected Ingress to be admitted", async || {
        env.apply_text(&manifest).await.ok()
    })
    .await;
    wait_for_status(release, &host, "/", 403).await?;

    env.objects.delete(ROUTE_POLICY, env.shop(), name).await?;
    wait_for_status(release, &host, "/", 404).await
}

fn violator(name: &str) -> String {
    ingress(name, &internal_host(name), "/", &[], "web")
}

fn internal_host(name: &str) -> String {
    format!("{name}.internal")
}

fn targets() -> [Target; 2] {
    let (_, web_pods) = HOSTS[0];
    [SHARED_HOST.to_owned(), internal_host(TOLERATED)].map(|host| Target {
        host,
        served_by: web_pods.to_owned(),
    })
}

/// Waits until every HAProxy pod responds with this status.
async fn wait_for_status(release: &Release, host: &str, path: &str, status: u16) -> Result<()> {
    let url = format!("http://{host}{path}");
    for (_, forward) in release.port_forwards(HTTP).await? {
        Curl::new(forward.address(), &url).until(status).await;
    }
    Ok(())
}

async fn wait_for_rollout(release: &Release, version: Version) -> Result<()> {
    Workload::Controllers.wait_for(release, version).await?;
    Workload::Agents.wait_for(release, version).await
}

/// Returns the entries that `haptic exceptions` prints for the cluster and the current chart.
fn list_exceptions(release: &Release) -> Result<Vec<Value>> {
    let values = release.values_file(&json!({}))?;
    let values_path = values.path().to_string_lossy();
    let rendered = release.helm(&["template", "haptic", &chart("haptic"), "--values", &values_path])?;
    let directory = tempfile::tempdir().context("create a temporary directory")?;
    fs::write(directory.path().join("release.yaml"), rendered).context("write the manifests")?;

    let mut command = Command::new(binary());
    command.arg("exceptions").arg(directory.path());
    command.arg("--kubeconfig").arg(release.env.cluster().kubeconfig());
    command.arg("--haproxy").arg(builds(&["3.4"]).remove(0).path);
    let output = block_in_place(|| command.output()).context("run haptic")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let fragment: Value = serde_norway::from_slice(&output.stdout).context("parse the values")?;
    fragment["routeRules"]["exceptions"]
        .as_array()
        .cloned()
        .with_context(|| format!("the values have no exceptions: {fragment}"))
}
