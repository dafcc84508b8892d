//! A host stays with its namespace through the webhook and a restart, and moves in one set of writes.

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    cluster::{
        INGRESS, TEMPLATE_CONFIG,
        stack::{HAPTIC, HTTP, Stack},
        webhook::{Webhook, enable_webhook},
    },
    eventually, get, ingress,
};
use serde_json::{Value, json};

const HOST: &str = "pay.localhost";

fn configure(object: &mut Value, rival: &str) {
    enable_webhook(object);
    if object["kind"] == "HAProxyTemplateConfig" {
        let watched = &mut object["spec"]["watchedResources"]["ingresses"]["namespaces"];
        watched
            .as_array_mut()
            .expect("the watches are restricted")
            .push(rival.into());
    }
    if object["kind"] == "Deployment" && object["metadata"]["name"] == "haproxy" {
        object["spec"]["replicas"] = 1.into();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn a_host_leaves_its_namespace_only_by_a_move() -> Result<()> {
    let stack = Stack::prepare("host-owners").await?;
    let env = &stack.env;
    let namespace = format!("{}-rival", env.shop());
    env.objects
        .apply(&json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": namespace } }))
        .await?;
    let configured = |object: &mut Value| configure(object, &namespace);

    let webhook = Webhook::prepare(&stack).await?;
    webhook.renew().await?;
    stack.finish(&configured).await?;
    stack.permit_changed(&configured).await?;
    stack.ready().await?;
    let (_, tunnel) = stack.tunnels(HTTP).await?.pop().context("no HAProxy pod")?;
    let wait_for_status = async |status: u16| {
        let has_status = async || (get(tunnel.address(), HOST, "/").await.ok()?.status == status).then_some(());
        eventually(&format!("{status} from {HOST}"), has_status).await;
    };

    // The rival's Ingress is the older one. It has no Service, so it gives 503.

    let rival = |host: &str, annotations: &[(&str, &str)]| -> Result<Value> {
        let mut object = env
            .manifest(&ingress("old", host, "/", annotations, "absent"))?
            .remove(0);
        object["metadata"]["namespace"] = json!(namespace);
        Ok(object)
    };

    env.objects.apply(&rival("old.localhost", &[])?).await?;
    stack.add_route("between", "between.localhost").await?;
    env.apply_text(&ingress("pay", HOST, "/", &[], "web")).await?;
    wait_for_status(200).await;

    webhook
        .register(&env.objects.get(TEMPLATE_CONFIG, env.system(), "shop").await?, "Fail")
        .await?;
    webhook.wait_until_enforced(&rival(HOST, &[])?).await?;
    let moving = rival(HOST, &[("haptic.rs/move-hosts-from", env.shop())])?;
    let written = webhook.kubectl(&["apply"], &[moving]).await?;
    ensure!(
        written.accepted && written.text.contains("skipped until"),
        "{written:?}"
    );

    // The controllers restart, and the webhook would deny writes meanwhile.
    webhook.unregister().await?;
    for replicas in [0, 1] {
        env.scale("haptic", replicas).await?;
        env.ready_pods(HAPTIC, replicas.try_into()?).await?;
    }
    stack.add_route("restart", "restart.localhost").await?;
    assert_eq!(get(tunnel.address(), HOST, "/").await?.status, 200);

    env.objects.delete(INGRESS, env.shop(), "pay").await?;
    wait_for_status(503).await;
    env.cluster()
        .kubectl(&["delete", "namespace", &namespace, "--wait=false"])
        .await?;
    stack.env.close().await
}
