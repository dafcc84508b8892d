//! Startup, successor iterations and hand-overs, as a user observes them.

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Load,
    cluster::{
        CUSTOM_RESOURCE_DEFINITION, LEASE, SECRET, TEMPLATE_CONFIG, TestEnv, condition, condition_summary,
        stack::{DEBUG, HAPROXY, HAPTIC, LEASE_NAME, Stack, one_controller},
    },
    eventually, get,
};
use serde_json::{Value, json};

use crate::leader::with_steady_leader;

const WIDGETS: &str = "widgets.lifecycle.example.com";
const SHOWS_WIDGET: &str = "{% for widget in resources.widgets.list() %}http-response set-header X-Widget {{ widget.apiVersion }}\n{% endfor %}";
/// A template that passes every validator, but whose output for the live objects HAProxy rejects.
const REJECTED_BY_HAPROXY: &str = "{% for service in resources.services.list() %}http-request nonsense\n{% endfor %}";

/// Returns a watched resource that the controller may not list, which blocks startup.
fn forbidden() -> Value {
    json!({ "apiVersion": "v1", "resources": "nodes", "kind": "Node", "indexBy": ["metadata.name"] })
}

fn header_snippet(text: &str) -> Value {
    json!({ "spec": { "templateSnippets": { "frontend/90-lifecycle": { "template": text } } } })
}

/// Returns a patch that adds `X-Version: name` to every response.
fn version(name: &str) -> Value {
    header_snippet(&format!("http-response set-header X-Version {name}\n"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn startup_serves_probes_immediately_and_waits_for_an_accepted_config() -> Result<()> {
    let no_controllers = |object: &mut Value| {
        if object["kind"] == "Deployment" && object["metadata"]["name"] == "haptic" {
            object["spec"]["replicas"] = 0.into();
        }
    };
    let stack = Stack::apply("start", &no_controllers).await?;
    stack
        .env
        .objects
        .delete(TEMPLATE_CONFIG, stack.env.system(), "shop")
        .await?;
    stack.env.scale("haptic", 2).await?;

    // Stage 2: the configuration does not exist.
    let missing = format!("HAProxyTemplateConfig {}/shop not found", stack.env.system());
    let reported = eventually("the probe to report the missing configuration", async || {
        let pod = stack.env.pods(HAPTIC).await.ok()?.into_iter().next()?;
        let response = stack.probe(&pod, "/healthz").await.ok()?;
        response.body.clone().contains(&missing).then_some((pod, response))
    });
    let (pod, response) = reported.await;
    assert_eq!(
        response.status, 200,
        "a starting controller must be healthy: {response:?}"
    );
    assert_eq!(
        stack.probe(&pod, "/readyz").await?.status,
        503,
        "a starting controller must not be ready"
    );
    assert_eq!(stack.probe(&pod, "/livez").await?.status, 200);
    let debug = stack.env.forward(&pod.name, DEBUG).await?;
    for path in ["/debug/vars", "/debug/events", "/debug/status"] {
        assert_eq!(get(debug.address(), "localhost", path).await?.status, 200, "{path}");
    }

    // Stage 3: the controller waits for a resource that it may not read.
    let mut config = stack.env.example("cluster/config.yaml")?.remove(0);
    config["spec"]["watchedResources"]["nodes"] = forbidden();
    stack.env.apply(std::slice::from_ref(&config)).await?;
    eventually("the probe to report the pending resource", async || {
        let response = stack.probe(&pod, "/healthz").await.ok()?;
        let text = response.body.clone();
        (response.status == 200 && text.contains("Stage 3") && text.contains("nodes")).then_some(())
    })
    .await;
    assert_eq!(stack.probe(&pod, "/readyz").await?.status, 503);

    // A newer configuration ends the wait only if it is accepted.
    stack
        .configure(&json!({ "spec": { "haproxyConfig": { "template": "{{ broken" } } }))
        .await?;
    eventually("the rejection in the log", async || {
        stack
            .env
            .log(&pod.name, "haptic")
            .contains("arrived during startup but was not accepted")
            .then_some(())
    })
    .await;
    stack
        .configure(&json!({ "spec": { "haproxyConfig": null, "watchedResources": { "nodes": null } } }))
        .await?;
    stack.env.ready_pods(HAPTIC, 2).await?;
    stack.env.ready_pods(HAPROXY, 2).await?;
    stack.check_routes().await?;
    let log = stack.env.log(&pod.name, "haptic");
    for stage in [
        "Stage 1: Creating config management components",
        "Stage 3: ",
        "Stage 5: ",
        "Stage 6: ",
        "Stage 8: Registering debug variables and updating health checker",
    ] {
        assert!(log.contains(stage), "`{stage}` is missing from the log:\n{log}");
    }
    assert!(log.contains("accepted a newer configuration during startup"), "{log}");
    stack.env.close().await
}

/// After a failure past the hand-over, the controller restarts from the accepted configuration, and traffic is
/// unaffected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn failure_after_hand_over_tears_down_both_iterations() -> Result<()> {
    let inject_fault = |object: &mut Value| {
        if object["kind"] == "Deployment" && object["metadata"]["name"] == "haptic" {
            let container = &mut object["spec"]["template"]["spec"]["containers"][0];
            if let Some(env) = container["env"].as_array_mut() {
                env.push(json!({ "name": "HAPTIC_FAULT", "value": "handed_over:fail" }));
            }
        }
    };
    let stack = Stack::start("both-down", &inject_fault).await?;
    let lease = stack.env.watch_lease(LEASE_NAME);
    let holder = lease.until("a leader", |state| state.holder.clone()).await?;
    let before = lease.until("an epoch", |state| Some(state.epoch)).await?;
    let service = stack.env.service("haproxy", 80).await?;
    let load = Load::start(service.address(), &Stack::targets());
    load.wait_for_requests(100).await;

    stack
        .wait_until_deployed(stack.configure(&version("one")).await?)
        .await?;
    stack.wait_for_header("x-version", "one").await?;
    let log = stack.env.log(&holder, "haptic");
    assert!(
        log.contains("iteration failed after the hand-over: the HandOverFault stage exited unexpectedly"),
        "{log}"
    );
    // One epoch for the failed successor, and one for the restart.
    lease
        .until("two more epochs", |state| (state.epoch >= before + 2).then_some(()))
        .await?;
    stack.env.ready_pods(HAPTIC, 2).await?;
    lease.check_epochs()?;

    load.wait_for_requests(100).await;
    let report = load.finish().await;
    assert_eq!(
        report.failed, 0,
        "{} of {} requests failed: {:#?}",
        report.failed, report.requests, report.samples
    );
    stack.add_route("after", "after.localhost").await?;
    stack.env.close().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn successor_takes_over_or_leaves_the_active_iteration_running() -> Result<()> {
    let stack = Stack::start("successor", &with_steady_leader(watch_widgets)).await?;
    stack.env.apply_text(MAY_WATCH_WIDGETS).await?;
    let env = &stack.env;
    let objects = &stack.env.objects;
    let lease = env.watch_lease(LEASE_NAME);
    let holder = lease.until("a leader", |state| state.holder.clone()).await?;
    let service = env.service("haproxy", 80).await?;
    let load = Load::start(service.address(), &Stack::targets());
    load.wait_for_requests(100).await;

    // After an accepted change, the successor takes over the Lease with a higher epoch.
    let before = lease.until("an epoch", |state| Some(state.epoch)).await?;
    stack
        .wait_until_deployed(stack.configure(&version("one")).await?)
        .await?;
    stack.wait_for_header("x-version", "one").await?;
    let one = lease
        .until("a higher epoch", |state| (state.epoch > before).then_some(state.epoch))
        .await?;

    // This successor fails before the hand-over.
    let verdict = stack
        .wait_for_verdict(stack.configure(&header_snippet(REJECTED_BY_HAPROXY)).await?)
        .await?;
    assert!(
        verdict.starts_with("False ") && verdict.contains("nonsense"),
        "{verdict}"
    );
    stack.wait_for_header("x-version", "one").await?;
    assert!(
        stack
            .leader_log(&lease)
            .await?
            .contains("failed to start the iteration")
    );
    let now = lease.until("an epoch", |state| Some(state.epoch)).await?;
    assert_eq!(now, one, "the epoch must not change without a hand-over");

    // A blocked successor does not keep a newer configuration from becoming active.
    let mut blocked = version("waits");
    blocked["spec"]["watchedResources"] = json!({ "nodes": forbidden() });
    stack.configure(&blocked).await?;
    eventually("the successor's watch to fail", async || {
        let log = stack.leader_log(&lease).await.ok()?;
        log.contains("watch failed; keeping the last good objects")
            .then_some(())
    })
    .await;
    stack.wait_for_header("x-version", "one").await?;
    let mut two = version("two");
    two["spec"]["watchedResources"] = json!({ "nodes": null });
    let verdict = stack.wait_for_verdict(stack.configure(&two).await?).await?;
    assert!(verdict.starts_with("True "), "{verdict}");
    stack.wait_for_header("x-version", "two").await?;
    assert!(
        stack
            .leader_log(&lease)
            .await?
            .contains("cancelling the pending iteration")
    );

    // A successor that times out is reported, and is not retried once the change is reverted.
    let verdict = stack.wait_for_verdict(stack.configure(&blocked).await?).await?;
    assert!(
        verdict.starts_with("False ") && verdict.contains("nodes") && verdict.contains("haptic rbac"),
        "{verdict}"
    );
    stack.wait_for_header("x-version", "two").await?;
    let verdict = stack.wait_for_verdict(stack.configure(&two).await?).await?;
    assert!(verdict.starts_with("True "), "{verdict}");

    // When a watched kind is served in another version, the objects change only after the version is resolved again.
    create_widget(env).await?;
    stack.configure(&header_snippet(SHOWS_WIDGET)).await?;
    stack
        .wait_for_header("x-widget", "lifecycle.example.com/v1beta1")
        .await?;
    objects.apply(&definition(&["v1", "v1beta1"])).await?;
    stack.wait_for_header("x-widget", "lifecycle.example.com/v1").await?;
    let log = stack.leader_log(&lease).await?;
    assert!(
        log.contains("served API version changed") && log.contains("Schema"),
        "{log}"
    );

    // New content in the credentials Secret is picked up live. Switching to another Secret starts a successor.
    let before = lease.until("an epoch", |state| Some(state.epoch)).await?;
    let renewed = stack.credentials.reissue_controller()?;
    objects
        .merge(
            SECRET,
            env.system(),
            "haptic-credentials",
            &json!({ "stringData": renewed }),
        )
        .await?;
    eventually("the renewal in the log", async || {
        stack
            .leader_log(&lease)
            .await
            .ok()?
            .contains("\"renewed\":true")
            .then_some(())
    })
    .await;
    stack.add_route("renewed", "renewed.localhost").await?;
    assert_eq!(
        lease.until("an epoch", |state| Some(state.epoch)).await?,
        before,
        "a renewal must not start a successor"
    );
    // An invalid certificate is reported on the Secret, and the previous credentials stay in use.
    let broken = json!({ "stringData": { "tls.crt": "no certificate" } });
    objects
        .merge(SECRET, env.system(), "haptic-credentials", &broken)
        .await?;
    eventually("an Event about the Secret", async || {
        let events = env.events("Secret", "haptic-credentials").await.ok()?;
        events
            .into_iter()
            .find(|text| text.contains("tls.crt") && text.contains("next step"))
    })
    .await;
    stack.add_route("broken", "broken.localhost").await?;
    objects
        .merge(
            SECRET,
            env.system(),
            "haptic-credentials",
            &json!({ "stringData": renewed }),
        )
        .await?;
    let other = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "other", "namespace": env.system() },
        "stringData": renewed,
    });
    objects.apply(&other).await?;
    // The missing permission for the new Secret is reported. The configuration is accepted as soon as it is granted.
    let generation = stack
        .configure(&json!({ "spec": { "credentialsSecretRef": { "name": "other" } } }))
        .await?;
    let verdict = stack.wait_for_verdict(generation).await?;
    assert!(
        verdict.starts_with("False ") && verdict.contains("other") && verdict.contains("haptic rbac"),
        "{verdict}"
    );
    stack.env.apply_text(&may_read("other")).await?;
    let accepted = |config: &Value| {
        let text = condition_summary(config, "Accepted");
        (text.starts_with("True ") && condition(config, "Accepted")?["observedGeneration"] == generation).then_some(())
    };
    objects
        .until(
            (TEMPLATE_CONFIG, env.system(), "shop"),
            "the configuration to be accepted",
            accepted,
        )
        .await?;
    lease
        .until("the successor's epoch", |state| (state.epoch > before).then_some(()))
        .await?;
    assert!(stack.leader_log(&lease).await?.contains("Credentials"));
    stack.add_route("other", "other.localhost").await?;

    load.wait_for_requests(200).await;
    load.finish().await.assert_clean();
    let states = lease.states();
    assert!(
        states.iter().all(|state| state.holder.as_deref() == Some(&*holder)),
        "the Lease must never be vacant or change its holder: {states:?}"
    );
    lease.check_epochs()?;
    remove_widgets(env).await?;
    stack.env.close().await
}

/// Runs a single controller, so that a second one cannot mask a failure.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn changes_during_iteration_startup_are_not_lost() -> Result<()> {
    let watches = |object: &mut Value| {
        watch_widgets(object);
        if object["kind"] == "HAProxyTemplateConfig" {
            object["spec"]["watchedResources"]["quotas"] = json!({ "apiVersion": "v1", "resources": "resourcequotas", "kind": "ResourceQuota", "indexBy": ["metadata.name"] });
            object["spec"]["templateSnippets"]["frontend/80-widget"]["template"] = SHOWS_WIDGET.into();
        }
        one_controller(object);
    };
    // Another test creates and deletes the same CRD in the shared cluster.
    let stack = Stack::prepare_in(TestEnv::open_isolated("meanwhile").await?).await?;
    let env = &stack.env;
    let objects = &stack.env.objects;
    create_widget(env).await?;
    stack.finish(&watches).await?;
    let pod = eventually("a controller", async || {
        env.pods(HAPTIC).await.ok()?.pop().filter(|pod| pod.ip.is_some())
    })
    .await;
    let waits_for = async |resource: &str| {
        let named = |body: &str| body.contains(&format!("{resource} is forbidden")).then_some(());
        eventually(
            &format!("the probe to report that {resource} is forbidden"),
            async || named(&stack.probe(&pod, "/healthz").await.ok()?.body),
        )
        .await;
    };
    let schema_changes = || {
        env.log(&pod.name, "haptic")
            .matches("served API version changed")
            .count()
    };

    // API discovery is checked again after the initial sync.
    waits_for("resourcequotas").await;
    objects.apply(&definition(&["v1", "v1beta1"])).await?;
    stack.permit_changed(&watches).await?;
    env.ready_pods(HAPROXY, 2).await?;
    stack.wait_for_header("x-widget", "lifecycle.example.com/v1").await?;

    // A schema change stays pending when the configuration that blocks its successor is reverted.
    let nodes = |nodes: Value| json!({ "spec": { "watchedResources": { "nodes": nodes } } });
    stack.configure(&nodes(forbidden())).await?;
    waits_for("nodes").await;
    let before = schema_changes();
    objects.apply(&definition(&["v1beta1"])).await?;
    eventually("the schema change to be detected", async || {
        (schema_changes() > before).then_some(())
    })
    .await;
    stack.configure(&nodes(Value::Null)).await?;
    stack
        .wait_for_header("x-widget", "lifecycle.example.com/v1beta1")
        .await?;

    // The active iteration loses the Lease while a successor is blocked.
    let lease = env.watch_lease(LEASE_NAME);
    stack.configure(&nodes(forbidden())).await?;
    waits_for("nodes").await;
    let epoch = lease.until("an epoch", |state| Some(state.epoch)).await?;
    let taken = json!({ "spec": { "acquireTime": "2020-01-01T00:00:00.000000Z" } });
    objects.merge(LEASE, env.system(), LEASE_NAME, &taken).await?;
    lease
        .until("another term", |state| (state.epoch > epoch).then_some(()))
        .await?;
    stack.add_route("again", "again.localhost").await?;
    stack.configure(&nodes(Value::Null)).await?;

    // The active configuration still follows a schema change when the latest configuration is rejected.
    stack.configure(&header_snippet(REJECTED_BY_HAPROXY)).await?;
    stack.wait_for_condition("Accepted", &["False", "nonsense"]).await?;
    objects.apply(&definition(&["v1", "v1beta1"])).await?;
    stack.wait_for_header("x-widget", "lifecycle.example.com/v1").await?;
    stack.wait_for_condition("Accepted", &["False", "nonsense"]).await?;

    remove_widgets(env).await?;
    stack.env.close().await
}

fn watch_widgets(object: &mut Value) {
    if object["kind"] == "HAProxyTemplateConfig" {
        object["spec"]["watchedResources"]["widgets"] = json!({
            "apiVersions": ["lifecycle.example.com/v1", "lifecycle.example.com/v1beta1"], "resources": "widgets",
            "indexBy": ["metadata.name"], "optional": true,
        });
    }
}

/// Installs the CRD with only `v1beta1`, and creates one widget.
async fn create_widget(env: &TestEnv) -> Result<()> {
    env.objects.apply(&definition(&["v1beta1"])).await?;
    let file = tempfile::NamedTempFile::new()?;
    let namespace = env.shop();
    let widget = format!(
        "{{apiVersion: lifecycle.example.com/v1beta1, kind: Widget, metadata: {{name: w, namespace: {namespace}}}}}"
    );
    std::fs::write(file.path(), widget)?;
    let path = file.path().to_str().context("the path is not valid UTF-8")?;
    eventually("the kind to be served", async || {
        env.cluster().kubectl(&["create", "-f", path]).await.ok()
    })
    .await;
    Ok(())
}

/// Deletes the CRD, so that the next test can install it again.
async fn remove_widgets(env: &TestEnv) -> Result<()> {
    env.objects.delete(CUSTOM_RESOURCE_DEFINITION, "", WIDGETS).await?;
    let gone = |found: &Value| found.is_null().then_some(());
    env.objects
        .until((CUSTOM_RESOURCE_DEFINITION, "", WIDGETS), "the CRD to be deleted", gone)
        .await
}

/// The permissions that `haptic rbac` would generate for `widgets`.
const MAY_WATCH_WIDGETS: &str = "
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: haptic-widgets}
rules:
- {apiGroups: [lifecycle.example.com], resources: [widgets], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: haptic-widgets}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: haptic-widgets}
subjects: [{kind: ServiceAccount, name: haptic, namespace: haptic}]
";

/// Returns RBAC manifests that let the controllers read one more Secret.
fn may_read(secret: &str) -> String {
    format!(
        "apiVersion: rbac.authorization.k8s.io/v1\nkind: Role\nmetadata: {{name: more, namespace: haptic}}\nrules:\n\
         - {{apiGroups: [''], resources: [secrets], resourceNames: [{secret}], verbs: [get, list, watch]}}\n---\n\
         apiVersion: rbac.authorization.k8s.io/v1\nkind: RoleBinding\nmetadata: {{name: more, namespace: haptic}}\n\
         roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: Role, name: more}}\n\
         subjects: [{{kind: ServiceAccount, name: haptic, namespace: haptic}}]\n"
    )
}

fn definition(versions: &[&str]) -> Value {
    let version = |name: &&str| {
        json!({ "name": name, "served": true, "storage": *name == "v1beta1", "schema": { "openAPIV3Schema": {
            "type": "object", "x-kubernetes-preserve-unknown-fields": true,
        } } })
    };
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": { "name": WIDGETS },
        "spec": {
            "group": "lifecycle.example.com", "scope": "Namespaced", "names": { "plural": "widgets", "kind": "Widget" },
            "versions": versions.iter().map(version).collect::<Vec<_>>(),
        },
    })
}
