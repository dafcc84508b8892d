//! Invalid and malicious input is reported with the object's name and a next step, and affects nothing else.

use anyhow::{Context as _, Result};
use haptic_e2e::{
    cluster::{
        CUSTOM_RESOURCE_DEFINITION, DEPLOYMENT, HAPROXY_PLUGIN, TestEnv, condition_summary,
        stack::{HTTP, LEASE_NAME, Stack, one_controller},
    },
    eventually, get, ingress,
};
use serde_json::{Value, json};

/// RBAC that lets the controllers read widgets.
const WIDGETS: &str = "apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: haptic}
rules: [{apiGroups: [bad-input.example.com], resources: [widgets], verbs: [get, list, watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: haptic}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: haptic}
subjects: [{kind: ServiceAccount, name: haptic, namespace: haptic}]
";
const DEFINITION: &str = "widgets.bad-input.example.com";

/// Waits for an Event about an object that contains all the given strings.
async fn wait_for_event(env: &TestEnv, kind: &str, name: &str, needles: &[&str]) {
    eventually(&format!("an Event about {kind} {name} with {needles:?}"), async || {
        let events = env.events(kind, name).await.ok()?;
        events
            .into_iter()
            .find(|text| needles.iter().all(|word| text.contains(word)))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn bad_input_is_reported_and_affects_nothing_else() -> Result<()> {
    let widgets = |object: &mut Value| {
        one_controller(object);
        if object["kind"] == "HAProxyTemplateConfig" {
            object["spec"]["watchedResources"]["widgets"] = json!({
                "apiVersion": "bad-input.example.com/v1", "resources": "widgets", "indexBy": ["metadata.name"],
                "optional": true,
            });
        }
    };
    let stack = Stack::start("bad-input", &widgets).await?;
    let env = &stack.env;
    let objects = &stack.env.objects;

    env.apply_text(WIDGETS).await?;
    unknown_field(env).await?;
    wrong_digest(&stack).await?;
    forbidden_lease(&stack).await?;
    misspelt_resource(&stack).await?;

    // A Secret with an invalid certificate is reported on its Ingress. Other Ingresses are unaffected.
    let broken = json!({ "data": { "tls.crt": "bm8gY2VydGlmaWNhdGU=" } });
    objects
        .merge(haptic_e2e::cluster::SECRET, env.shop(), "api-tls", &broken)
        .await?;
    wait_for_event(env, "Ingress", "api", &["api-tls"]).await;
    stack.check_web().await?;
    stack.add_route("after-secret", "after-secret.localhost").await?;

    // Injection attempts that would terminate a word, a line or a quoted string.
    for (number, text) in ["evilmark\n  http-request deny", "evilmark\" \"http-request deny"]
        .into_iter()
        .enumerate()
    {
        let name = format!("hostile-{number}");
        let annotation = [("haptic.rs/timeout-server", text)];
        env.apply_text(&ingress(&name, &format!("{name}.localhost"), "/", &annotation, "web"))
            .await?;
        wait_for_event(env, "Ingress", &name, &["timeout-server"]).await;
    }
    stack.check_web().await?;

    crd_removal(&stack).await?;
    unresponsive_pod(&stack).await?;
    stack.env.close().await
}

/// Checks that the API server rejects an unknown field.
async fn unknown_field(env: &TestEnv) -> Result<()> {
    let mut config = env.example("cluster/config.yaml")?.remove(0);
    config["spec"]["hapoxyConfig"] = json!({ "template": "" });
    let rejected = env.objects.apply(&config).await;
    let rejected = format!("{:#}", rejected.err().context("an unknown field was accepted")?);
    assert!(rejected.contains("hapoxyConfig"), "{rejected}");
    Ok(())
}

async fn wrong_digest(stack: &Stack) -> Result<()> {
    let env = &stack.env;
    env.apply_text(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: module, namespace: haptic}\nbinaryData: {module.wasm: AGFzbQ==}\n",
    )
    .await?;
    let digest = "0".repeat(64);
    let plugin = env.manifest(&format!(
        "apiVersion: haptic.rs/v1alpha1\nkind: HAProxyPlugin\nmetadata: {{name: tampered, namespace: haptic}}\nspec:\n  \
         module: {{configMap: {{name: module, key: module.wasm}}}}\n  sha256: \"{digest}\"\n"
    ))?;
    stack.permit(&plugin).await?;
    env.apply(&plugin).await?;
    let with = json!({ "spec": { "plugins": [
        { "name": "error-file" }, { "name": "policy" }, { "name": "network" }, { "name": "tampered" },
    ] } });
    stack.configure(&with).await?;
    stack.wait_for_condition("Accepted", &["False", "tampered"]).await?;
    let has_digest = |plugin: &Value| {
        let text = ["Fetched", "Verified", "Ready"]
            .map(|kind| condition_summary(plugin, kind))
            .join(" ");
        text.contains(&digest).then_some(())
    };
    env.objects
        .until(
            (HAPROXY_PLUGIN, env.system(), "tampered"),
            "the digests in the plugin's status",
            has_digest,
        )
        .await?;
    stack.check_routes().await?;
    let without =
        json!({ "spec": { "plugins": [{ "name": "error-file" }, { "name": "policy" }, { "name": "network" }] } });
    let accepted = stack.wait_for_verdict(stack.configure(&without).await?).await?;
    assert!(accepted.starts_with("True "), "{accepted}");
    Ok(())
}

async fn forbidden_lease(stack: &Stack) -> Result<()> {
    let lease = |name: &str| json!({ "spec": { "controller": { "leaderElection": { "leaseName": name } } } });
    stack.configure(&lease("not-granted")).await?;
    stack
        .wait_for_condition("Accepted", &["False", "leaseName", "not-granted", "haptic rbac"])
        .await?;
    stack.add_route("same-lease", "same-lease.localhost").await?;
    stack.configure(&lease(LEASE_NAME)).await?;
    stack.wait_for_condition("Accepted", &["True "]).await
}

async fn misspelt_resource(stack: &Stack) -> Result<()> {
    let watch = |resource: Value| json!({ "spec": { "watchedResources": { "misspelt": resource } } });
    stack
        .configure(&watch(json!({ "apiVersion": "v1", "resources": "servises" })))
        .await?;
    stack
        .wait_for_condition("Accepted", &["False", "watchedResources.misspelt", "servises"])
        .await?;
    stack.configure(&watch(Value::Null)).await?;
    stack.wait_for_condition("Accepted", &["True "]).await
}

async fn crd_removal(stack: &Stack) -> Result<()> {
    let objects = &stack.env.objects;
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": { "name": DEFINITION },
        "spec": {
            "group": "bad-input.example.com", "scope": "Namespaced", "names": { "plural": "widgets", "kind": "Widget" },
            "versions": [{ "name": "v1", "served": true, "storage": true, "schema": { "openAPIV3Schema": {
                "type": "object", "x-kubernetes-preserve-unknown-fields": true,
            } } }],
        },
    });
    for _ in 0..2 {
        objects.apply(&definition).await?;
        stack.add_route("with-widgets", "with-widgets.localhost").await?;
        objects.delete(CUSTOM_RESOURCE_DEFINITION, "", DEFINITION).await?;
        let gone = |found: &Value| found.is_null().then_some(());
        objects
            .until(
                (CUSTOM_RESOURCE_DEFINITION, "", DEFINITION),
                "the CRD to be deleted",
                gone,
            )
            .await?;
        stack.check_web().await?;
    }
    stack.wait_for_condition("Degraded", &["False"]).await?;

    // A required resource is reported as missing until its CRD is back.
    objects.apply(&definition).await?;
    let required = stack
        .configure(&json!({ "spec": { "watchedResources": { "widgets": { "optional": false } } } }))
        .await?;
    stack.wait_for_verdict(required).await?;
    stack.wait_for_condition("Accepted", &["True "]).await?;
    objects.delete(CUSTOM_RESOURCE_DEFINITION, "", DEFINITION).await?;
    stack
        .wait_for_condition(
            "Degraded",
            &["True WatchFailing", "watchedResources.widgets", "install its CRD"],
        )
        .await?;
    wait_for_event(
        &stack.env,
        "HAProxyTemplateConfig",
        "shop",
        &["watchedResources.widgets is stale", "install its CRD"],
    )
    .await;
    stack.add_route("without-widgets", "without-widgets.localhost").await?;
    objects.apply(&definition).await?;
    stack.wait_for_condition("Degraded", &["False"]).await
}

/// Checks that a pod with HAProxy's labels but no agent is reported and does not block the other pods.
async fn unresponsive_pod(stack: &Stack) -> Result<()> {
    let env = &stack.env;
    let objects = &stack.env.objects;
    let labels = json!({ "app.kubernetes.io/name": "haproxy", "mute": "yes" });
    objects
        .apply(&json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "mute", "namespace": env.system() },
            "spec": { "replicas": 1, "selector": { "matchLabels": labels }, "template": {
                "metadata": { "labels": labels },
                "spec": {
                    "securityContext": { "runAsNonRoot": true, "runAsUser": 65532, "seccompProfile": { "type": "RuntimeDefault" } },
                    "containers": [{ "name": "mute", "image": "demo", "securityContext": {
                        "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] },
                    } }],
                },
            } },
        }))
        .await?;
    let pods = env.ready_pods("mute=yes", 1).await?;
    let name = pods.first().context("no pod found")?.name.clone();
    stack.wait_for_condition("Degraded", &["True", &name]).await?;
    // The other pods still receive updates.
    env.apply_text(&ingress("beside-mute", "beside-mute.localhost", "/", &[], "web"))
        .await?;
    for (pod, tunnel) in stack
        .tunnels(HTTP)
        .await?
        .into_iter()
        .filter(|(pod, _)| pod.name != name)
    {
        let description = format!("the new route through {}", pod.name);
        eventually(&description, async || {
            get(tunnel.address(), "beside-mute.localhost", "/").await.ok()?.pod()
        })
        .await;
    }
    objects.delete(DEPLOYMENT, env.system(), "mute").await?;
    stack.wait_for_condition("Degraded", &["False"]).await?;
    Ok(())
}
