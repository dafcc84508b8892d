//! A route is never open because its RoutePolicy comes late, has a typo or is deleted with its CRD.

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    cluster::{
        CUSTOM_RESOURCE_DEFINITION, ROUTE_POLICY, SECRET, TEMPLATE_CONFIG, TestEnv,
        stack::{HAPTIC, HTTP, LEASE_NAME, Stack},
        webhook::{Webhook, enable_webhook},
    },
    eventually, get, ingress,
};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::time::interval;

const DEFINITION: &str = "routepolicies.haptic.rs";
const ANNOTATION: &str = "haptic.rs/route-policy";
/// The policies ask for a password, so this status distinguishes them from a closed route and from an open one.
const PROTECTED: u16 = 401;
const CLOSED: u16 = 403;

fn configured(object: &mut Value) {
    enable_webhook(object);
    if object["kind"] == "HAProxyTemplateConfig" {
        let libraries = object["spec"]["libraryRefs"]
            .as_array_mut()
            .expect("the example has libraries");
        libraries.push(json!({ "name": "annotations", "bundled": true }));
    }
    if object["kind"] == "Deployment" && object["metadata"]["name"] == "haproxy" {
        object["spec"]["replicas"] = 1.into();
    }
}

/// One scenario, because deleting the CRD needs a cluster of its own.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn routes_stay_protected_without_their_policies() -> Result<()> {
    let stack = Stack::prepare_in(TestEnv::open_isolated("policy-absence").await?).await?;
    let env = &stack.env;
    let mut definition = env.objects.get(CUSTOM_RESOURCE_DEFINITION, "", DEFINITION).await?;
    definition["metadata"] = json!({ "name": DEFINITION });
    definition["status"] = json!({});
    env.cluster().kubectl(&["delete", "crd", DEFINITION]).await?;
    let webhook = Webhook::prepare(&stack).await?;
    webhook.renew().await?;
    stack.finish(&configured).await?;
    stack.permit_changed(&configured).await?;
    stack.ready().await?;
    let (_, tunnel) = stack.tunnels(HTTP).await?.pop().context("no HAProxy pod")?;
    let address = tunnel.address();

    // The installation has never had the CRD, and the Ingress comes first, as with Helm.
    stack.wait_for_condition("Degraded", &["False "]).await?;
    webhook
        .register(&env.objects.get(TEMPLATE_CONFIG, env.system(), "shop").await?, "Fail")
        .await?;
    let naming = |policy: &str| {
        env.manifest(&ingress(
            "named",
            "named.localhost",
            "/",
            &[(ANNOTATION, policy)],
            "web",
        ))
    };
    webhook.wait_until_enforced(&naming("Not a name")?[0]).await?;
    let written = webhook.kubectl(&["create"], &naming("named")?).await?;
    ensure!(
        written.accepted && written.text.contains("does not exist"),
        "{written:?}"
    );
    wait_for_status(address, "named", CLOSED).await;
    // The controllers restart below, and the webhook would deny writes meanwhile.
    webhook.unregister().await?;

    let users = json!({ "auth": "alice:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=" });
    let metadata = json!({ "name": "users", "namespace": env.shop() });
    env.objects
        .apply(&json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": users }))
        .await?;
    install(&stack, &definition).await?;
    for name in ["named", "targeted", "deleted", "released"] {
        apply_policy(&stack, name).await?;
        if name != "named" {
            env.apply_text(&ingress(name, &format!("{name}.localhost"), "/", &[], "web"))
                .await?;
        }
        wait_for_status(address, name, PROTECTED).await;
    }
    let lists_ingress =
        |policy: &Value| (policy["status"]["ancestors"][0]["ancestorRef"]["name"] == "named").then_some(());
    env.objects
        .until(
            (ROUTE_POLICY, env.shop(), "named"),
            "the Ingress as an ancestor",
            lists_ingress,
        )
        .await?;
    env.objects.delete(ROUTE_POLICY, env.shop(), "deleted").await?;
    wait_for_status(address, "deleted", 200).await;

    let is_done = AtomicBool::new(false);
    let steps = async {
        let result = lose_and_restore(&stack, address, &definition).await;
        is_done.store(true, Ordering::Relaxed);
        result
    };
    tokio::try_join!(steps, stay_protected(address, &is_done))?;

    // A policy that was created again is no longer retained.
    env.objects.delete(ROUTE_POLICY, env.shop(), "targeted").await?;
    env.objects.delete(ROUTE_POLICY, env.shop(), "named").await?;
    wait_for_status(address, "targeted", 200).await;
    wait_for_status(address, "named", CLOSED).await;
    stack.env.close().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn routes_stay_closed_after_a_typo_and_an_unseen_deletion_of_the_crd() -> Result<()> {
    let stack = Stack::prepare_in(TestEnv::open_isolated("policy-slips").await?).await?;
    let env = &stack.env;
    let webhook = Webhook::prepare(&stack).await?;
    webhook.renew().await?;
    stack.finish(&configured).await?;
    stack.permit_changed(&configured).await?;
    stack.ready().await?;
    let (_, tunnel) = stack.tunnels(HTTP).await?.pop().context("no HAProxy pod")?;
    let address = tunnel.address();
    for name in ["deleted", "kept"] {
        stack.add_route(name, &format!("{name}.localhost")).await?;
    }

    let policy = |name: &str, network: &str| {
        let targets = json!([{ "group": "networking.k8s.io", "kind": "Ingress", "name": name }]);
        json!({
            "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": { "name": name, "namespace": env.shop() },
            "spec": { "targetRefs": targets, "allowList": [network] },
        })
    };
    webhook
        .register(&env.objects.get(TEMPLATE_CONFIG, env.system(), "shop").await?, "Fail")
        .await?;
    let invalid = ingress("named", "named.localhost", "/", &[(ANNOTATION, "Not a name")], "web");
    webhook.wait_until_enforced(&env.manifest(&invalid)?[0]).await?;

    // Only the first version of a policy may have such an error.
    let created = webhook.kubectl(&["create"], &[policy("kept", "192.0.2.0/42")]).await?;
    ensure!(
        created.accepted && created.text.contains("spec.allowList"),
        "{created:?}"
    );
    wait_for_status(address, "kept", CLOSED).await;
    let updated = webhook.kubectl(&["apply"], &[policy("kept", "192.0.2.0/43")]).await?;
    ensure!(
        !updated.accepted && updated.text.contains("denied the request"),
        "{updated:?}"
    );
    webhook.unregister().await?;

    env.objects.apply(&policy("deleted", "192.0.2.0/24")).await?;
    let secret = (SECRET, env.system(), "shop-retained-objects");
    let copies = |secret: &Value| secret["data"]["live.v1.zst"].as_str().map(str::to_owned);
    wait_for_status(address, "deleted", CLOSED).await;
    env.objects.until(secret, "copies of the policies", copies).await?;

    // An ordinary deletion takes effect although no controller has seen it.
    while_stopped(&stack, &["delete", "routepolicy", "deleted", "--namespace", env.shop()]).await?;
    wait_for_status(address, "deleted", 200).await;

    while_stopped(&stack, &["delete", "crd", DEFINITION]).await?;
    stack.add_route("restart", "restart.localhost").await?;
    assert_eq!(get(address, "kept.localhost", "/").await?.status, CLOSED);
    assert_eq!(get(address, "deleted.localhost", "/").await?.status, 200);
    stack
        .wait_for_condition("Degraded", &["True WatchFailing", "(1, ", "/kept", "are stored in"])
        .await?;
    stack.env.close().await
}

/// Runs kubectl while no controller runs.
async fn while_stopped(stack: &Stack, arguments: &[&str]) -> Result<()> {
    let env = &stack.env;
    env.scale("haptic", 0).await?;
    env.ready_pods(HAPTIC, 0).await?;
    env.cluster().kubectl(arguments).await?;
    env.scale("haptic", 1).await?;
    env.ready_pods(HAPTIC, 1).await.map(drop)
}

async fn lose_and_restore(stack: &Stack, address: SocketAddr, definition: &Value) -> Result<()> {
    let env = &stack.env;
    env.cluster().kubectl(&["delete", "crd", DEFINITION]).await?;
    let all_retained = ["True WatchFailing", DEFINITION, "(3, ", "are stored in"];
    stack.wait_for_condition("Degraded", &all_retained).await?;

    // Each new route shows that the leader of the moment has deployed a render of its own.
    let lease = env.watch_lease(LEASE_NAME);
    let leader = lease.until("a leader", |state| state.holder.clone()).await?;
    env.signal(&leader, "haptic", Signal::TERM).await?;
    lease
        .until("another leader", |state| {
            state.holder.clone().filter(|holder| *holder != leader)
        })
        .await?;
    stack.add_route("failover", "failover.localhost").await?;
    for replicas in [0, 1] {
        env.scale("haptic", replicas).await?;
        env.ready_pods(HAPTIC, replicas.try_into()?).await?;
    }
    stack.add_route("restart", "restart.localhost").await?;
    assert_eq!(get(address, "deleted.localhost", "/").await?.status, 200);

    // The CRD alone releases nothing.
    install(stack, definition).await?;
    for name in ["named", "targeted"] {
        apply_policy(stack, name).await?;
    }
    stack
        .wait_for_condition("Degraded", &["True WatchFailing", "(1, ", "/released", "are stored in"])
        .await?;
    assert_eq!(get(address, "released.localhost", "/").await?.status, PROTECTED);
    env.objects
        .delete(SECRET, env.system(), "shop-retained-objects")
        .await?;
    wait_for_status(address, "released", 200).await;
    stack.wait_for_condition("Degraded", &["False "]).await
}

async fn stay_protected(address: SocketAddr, is_done: &AtomicBool) -> Result<()> {
    let mut pace = interval(Duration::from_millis(20));
    while !is_done.load(Ordering::Relaxed) {
        for host in ["named.localhost", "targeted.localhost"] {
            let response = get(address, host, "/").await?;
            ensure!(response.status == PROTECTED, "{host}: {response:?}");
        }
        pace.tick().await;
    }
    Ok(())
}

async fn install(stack: &Stack, definition: &Value) -> Result<()> {
    stack.env.objects.apply(definition).await?;
    stack
        .env
        .cluster()
        .kubectl(&["wait", "--for=condition=Established", "crd", DEFINITION])
        .await
        .map(drop)
}

/// Creates a policy for the Ingress of the same name. Only the policy `named` has no target.
async fn apply_policy(stack: &Stack, name: &str) -> Result<()> {
    let mut spec = json!({ "basicAuthSecret": "users" });
    if name != "named" {
        spec["targetRefs"] = json!([{ "group": "networking.k8s.io", "kind": "Ingress", "name": name }]);
    }
    let metadata = json!({ "name": name, "namespace": stack.env.shop() });
    let policy =
        json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": metadata, "spec": spec });
    stack.env.objects.apply(&policy).await.map(drop)
}

async fn wait_for_status(address: SocketAddr, name: &str, status: u16) {
    let host = format!("{name}.localhost");
    let has_status = async || {
        get(address, &host, "/")
            .await
            .ok()
            .filter(|response| response.status == status)
    };
    eventually(&format!("{status} from {host}"), has_status).await;
}
