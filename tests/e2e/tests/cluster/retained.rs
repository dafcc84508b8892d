//! New HAProxy pods get the last acknowledged configuration while no controller can render.

use std::{fs, time::Duration};

use anyhow::{Context as _, Result};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use haptic_e2e::{
    Scrape,
    cluster::{
        INGRESS, SECRET, TEMPLATE_CONFIG,
        stack::{HAPROXY, HAPTIC, HOSTS, HTTP, HTTPS, LEASE_NAME, Stack, one_controller},
    },
    eventually, get, ingress,
    request_plugin::RequestPlugin,
    tls::{self, Sni},
    within,
};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::metrics::{CONTROLLER, enable_telemetry};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster, core"]
async fn a_new_pod_gets_the_last_acknowledged_configuration_when_no_leader_can_render() -> Result<()> {
    // With this configuration, an Ingress named `poison` fails every render.
    let stack = Stack::start("retained", &enable_telemetry).await?;
    let env = &stack.env;
    stack.add_route("late", "late.localhost").await?;
    let plan = retained_plan(&stack).await;

    // The follower becomes a leader that cannot render.
    env.apply_text(&ingress("poison", "poison.localhost", "/", &[], "web"))
        .await?;
    stack.wait_for_condition("Validated", &["False RenderFailed"]).await?;
    let lease = env.watch_lease(LEASE_NAME);
    let term = lease
        .until("a leader", |state| state.holder.is_some().then(|| state.clone()))
        .await?;
    env.signal(&term.holder.context("the Lease has no holder")?, "haptic", Signal::KILL)
        .await?;
    let leader = lease
        .until("another leader", |state| {
            state.holder.clone().filter(|_| state.epoch > term.epoch)
        })
        .await?;
    stack.wait_for_condition("Deployed", &["False RenderFailed"]).await?;

    env.scale("haproxy", 3).await?;
    all_pods_run(&stack, 3, &plan).await?;
    event(&stack, "RetainedConfigActive: ").await;
    let pods = env.pods(HAPTIC).await?;
    let leader = pods
        .iter()
        .find(|pod| *pod.name == *leader)
        .context("the leader's pod was not found")?;
    assert!(is_active(&stack).await);
    let health = stack.probe(leader, "/healthz").await?.body;
    assert!(health.contains("a valid render: render: "), "{health}");

    // All pods are replaced. The new controllers reject the configuration, so there is no leader.
    for (deployment, labels) in [("haptic", HAPTIC), ("haproxy", HAPROXY)] {
        env.scale(deployment, 0).await?;
        env.ready_pods(labels, 0).await?;
    }
    let part = env.objects.get(SECRET, env.system(), "shop-retained-0").await?;
    let damaged = json!({ "data": { "part.v1.zst": "AAAA" } });
    env.objects
        .merge(SECRET, env.system(), "shop-retained-0", &damaged)
        .await?;
    env.scale("haptic", 2).await?;
    env.scale("haproxy", 2).await?;
    event(&stack, "Secret shop-retained-0 is missing or damaged").await;
    assert!(
        env.pods(HAPROXY).await?.iter().all(|pod| !pod.ready),
        "a damaged copy must not be deployed"
    );
    env.objects
        .merge(
            SECRET,
            env.system(),
            "shop-retained-0",
            &json!({ "data": part["data"] }),
        )
        .await?;
    all_pods_run(&stack, 2, &plan).await?;
    stack.wait_for_condition("Accepted", &["False "]).await?;

    // Rendering resumes, and the leader takes over the recovered pods.
    env.objects.delete(INGRESS, env.shop(), "poison").await?;
    let header = json!({ "template": "http-response set-header X-Resumed yes\n" });
    stack
        .configure(&json!({ "spec": { "templateSnippets": { "frontend/92-resumed": header } } }))
        .await?;
    stack.wait_for_header("x-resumed", "yes").await?;
    stack.wait_for_condition("Deployed", &["True ", "all 2 pods"]).await?;
    eventually("the gauge to reset", async || (!is_active(&stack).await).then_some(())).await;
    assert_ne!(retained_plan(&stack).await, plan);

    // A change just before a graceful shutdown is retained, and `Deployed` does not outlive the last leader.
    stack.add_route("last", "last.localhost").await?;
    env.scale("haptic", 0).await?;
    env.ready_pods(HAPTIC, 0).await?;
    let plan = retained_plan(&stack).await;
    stack
        .configure(&json!({ "spec": { "haproxyConfig": { "template": "{{ broken" } } }))
        .await?;
    env.objects
        .delete(SECRET, env.system(), "shop-retained-config-0")
        .await?;
    env.scale("haptic", 1).await?;
    env.scale("haproxy", 3).await?;
    all_pods_run(&stack, 3, &plan).await?;
    stack.wait_for_condition("Deployed", &["Unknown Pending"]).await?;
    stack.env.close().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster, long"]
async fn a_new_pod_gets_the_modules_of_the_retained_checks() -> Result<()> {
    let stack = Stack::start("modules", &one_controller).await?;
    let env = &stack.env;
    let mut plugin = RequestPlugin::new("gate")?;
    let module = fs::read(
        plugin.spec["module"]["file"]["path"]
            .as_str()
            .context("the module is not a file")?,
    )?;
    plugin.spec["module"] = json!({ "configMap": { "name": "gate", "key": "wasm" } });
    let metadata = json!({ "name": "gate", "namespace": env.system() });
    let data = json!({ "wasm": STANDARD.encode(module) });
    env.apply(&[json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "binaryData": data })])
        .await?;
    let object = [
        json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyPlugin", "metadata": metadata, "spec": plugin.spec }),
    ];
    stack.permit(&object).await?;
    env.apply(&object).await?;
    let mut spec = env.objects.get(TEMPLATE_CONFIG, env.system(), "shop").await?["spec"].take();
    for (list, entry) in [
        ("libraryRefs", json!({ "name": "annotations", "bundled": true })),
        ("plugins", json!({ "name": "gate" })),
    ] {
        spec[list].as_array_mut().context("not a list")?.push(entry);
    }
    stack.configure(&json!({ "spec": spec })).await?;
    let plugins = plugin.select(&json!({ "respond": { "status": 418 } })).to_string();
    env.apply_text(&ingress(
        "checked",
        "checked.localhost",
        "/",
        &[("haptic.rs/plugins", &plugins)],
        "web",
    ))
    .await?;
    for (_, tunnel) in stack.tunnels(HTTP).await? {
        let responds = async || {
            get(tunnel.address(), "checked.localhost", "/")
                .await
                .ok()
                .filter(|response| response.status == 418)
        };
        within(Duration::from_mins(3), "the plugin to respond", responds).await;
    }
    retained_plan(&stack).await;

    for (deployment, labels) in [("haptic", HAPTIC), ("haproxy", HAPROXY)] {
        env.scale(deployment, 0).await?;
        env.ready_pods(labels, 0).await?;
    }
    stack
        .configure(&json!({ "spec": { "haproxyConfig": { "template": "{{ broken" } } }))
        .await?;
    // Without the accepted configuration, no controller can render.
    env.objects
        .delete(SECRET, env.system(), "shop-retained-config-0")
        .await?;
    env.scale("haptic", 1).await?;
    env.scale("haproxy", 1).await?;
    let tunnel = env.tunnel(&env.ready_pods(HAPROXY, 1).await?[0], HTTP).await?;
    assert_eq!(get(tunnel.address(), "checked.localhost", "/").await?.status, 418);
    stack.env.close().await
}

/// Waits until the retained plan is eligible and is the one that the pods run.
async fn retained_plan(stack: &Stack) -> Value {
    let env = &stack.env;
    eventually("the running plan to be retained", async || {
        let secret = env.objects.get(SECRET, env.system(), "shop-retained").await.ok()?;
        let head: Value =
            serde_json::from_slice(&STANDARD.decode(secret["data"]["head.v1.json"].as_str()?).ok()?).ok()?;
        let state = stack.agent_state(env.pods(HAPROXY).await.ok()?.first()?).await.ok()?;
        let plan = &state["running_plan"];
        (plan.is_string() && head["checkpoint"]["plan"] == *plan && head["intent"] == *plan).then(|| plan.clone())
    })
    .await
}

/// Waits for `count` ready pods, and checks the plan, the routes and the private key of each.
async fn all_pods_run(stack: &Stack, count: usize, plan: &Value) -> Result<()> {
    for pod in stack.env.ready_pods(HAPROXY, count).await? {
        assert_eq!(stack.agent_state(&pod).await?["running_plan"], *plan, "{}", pod.name);
        let http = stack.env.tunnel(&pod, HTTP).await?;
        assert!(
            get(http.address(), "late.localhost", "/").await?.pod().is_some(),
            "{}",
            pod.name
        );
        let https = stack.env.tunnel(&pod, HTTPS).await?;
        let (response, leaf) = tls::get(https.address(), Sni::Name(HOSTS[0].0), HOSTS[0].0).await?;
        assert!(
            response.status == 200 && leaf == stack.certificate.der,
            "{}: {response:?}",
            pod.name
        );
    }
    Ok(())
}

/// Waits as long as for a ready pod, because the controller that sends the Event may have to start first.
async fn event(stack: &Stack, text: &str) {
    within(Duration::from_mins(2), &format!("an Event with `{text}`"), async || {
        let events = stack.env.events("HAProxyTemplateConfig", "shop").await.ok()?;
        events.into_iter().find(|event| event.contains(text))
    })
    .await;
}

/// Returns whether any controller, ready or not, reports that it deployed the retained configuration.
async fn is_active(stack: &Stack) -> bool {
    let total = eventually("the metrics of all controllers", async || {
        let mut total = 0.0;
        for pod in stack.env.pods(HAPTIC).await.ok()? {
            let port = stack.env.tunnel(&pod, CONTROLLER).await.ok()?;
            total += Scrape::fetch(port.address())
                .await
                .ok()?
                .sum("haptic_retained_config_active", &[]);
        }
        Some(total)
    });
    total.await > 0.0
}
