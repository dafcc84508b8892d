//! A fleet with two HAProxy versions, as during an upgrade.

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Load,
    cluster::{
        DEPLOYMENT, POD, PodState,
        stack::{HAPROXY, Stack, one_controller},
    },
    eventually,
};
use serde_json::{Value, json};

/// The bundled libraries do not run on it.
pub(crate) const UNSUPPORTED: &str = "haptic-haproxy:3.0";
const OLD: &str = "haptic-haproxy:3.2";
const NEW: &str = "haptic-haproxy:3.4";

/// HAProxy 3.4 adds a route at run time, while 3.2 reloads. Each version validates the configuration separately, and
/// the upgrade loses no request.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn mixed_fleet_updates_each_pod_according_to_its_version() -> Result<()> {
    let old_image = |object: &mut Value| {
        one_controller(object);
        if object["kind"] == "Deployment" && object["metadata"]["name"] == "haproxy" {
            object["spec"]["template"]["spec"]["containers"][0]["image"] = OLD.into();
        }
    };
    let stack = Stack::start("versions", &old_image).await?;
    let env = &stack.env;
    env.apply(&[another_deployment(&stack, NEW)?]).await?;
    env.ready_pods(HAPROXY, 3).await?;
    stack.check_routes().await?;

    let pods = env.pods(HAPROXY).await?;
    let mut before = Vec::new();
    for pod in &pods {
        before.push(haproxy(&stack, pod).await?);
    }
    stack.add_route("mixed", "mixed.localhost").await?;
    let mut seen = [0, 0];
    for (pod, (version, reloads)) in pods.iter().zip(before) {
        let (now_version, now) = haproxy(&stack, pod).await?;
        assert_eq!(version, now_version);
        if version == (3, 4) {
            assert_eq!(
                now, reloads,
                "{} runs HAProxy 3.4 and must add a route without a reload",
                pod.name
            );
            seen[1] += 1;
        } else {
            assert_eq!(version, (3, 2), "{}", pod.name);
            assert_eq!(
                now,
                reloads + 1,
                "{} runs HAProxy 3.2 and must reload exactly once for a route",
                pod.name
            );
            seen[0] += 1;
        }
    }
    assert_eq!(seen, [2, 1]);
    // The condition lists both versions, because both validated the render.
    stack
        .wait_for_condition("Validated", &["True ", "3.2.", "3.4."])
        .await?;
    // A keyword that only the newer version supports is rejected while the older version is in the fleet.
    let snippet = |snippet: Value| json!({ "spec": { "templateSnippets": { "frontend/90-newer": snippet } } });
    let newer = snippet(json!({ "template": "http-request set-timeout tarpit 1s if { path /slow }\n" }));
    let verdict = stack.wait_for_verdict(stack.configure(&newer).await?).await?;
    assert!(verdict.starts_with("False HAProxyValidationFailed"), "{verdict}");
    stack
        .wait_until_deployed(stack.configure(&snippet(Value::Null)).await?)
        .await?;

    let service = env.service("haproxy", 80).await?;
    let load = Load::start(service.address(), &Stack::targets());
    load.wait_for_requests(200).await;
    // A merge patch replaces lists as a whole.
    let deployment = env.objects.get(DEPLOYMENT, env.system(), "haproxy").await?;
    let mut containers = deployment["spec"]["template"]["spec"]["containers"].clone();
    containers[0]["image"] = NEW.into();
    let patch = json!({ "spec": { "template": { "spec": { "containers": containers } } } });
    env.objects.merge(DEPLOYMENT, env.system(), "haproxy", &patch).await?;
    let all_new = |pods: &[&Value]| {
        let ready = |pod: &&&Value| {
            pod["spec"]["containers"][0]["image"] == NEW
                && pod["status"]["conditions"]
                    .as_array()
                    .is_some_and(|all| all.iter().any(|one| one["type"] == "Ready" && one["status"] == "True"))
        };
        (pods.len() == 3 && pods.iter().filter(ready).count() == 3).then_some(())
    };
    env.objects
        .until_all((POD, env.system(), HAPROXY), "all pods to run the new version", all_new)
        .await?;
    load.wait_for_requests(200).await;
    let report = load.finish().await;
    assert_eq!(
        report.failed, 0,
        "{} of {} requests failed: {:#?}",
        report.failed, report.requests, report.samples
    );
    let verdict = stack.wait_for_verdict(stack.configure(&newer).await?).await?;
    assert!(verdict.starts_with("True "), "{verdict}");
    stack.add_route("after", "after.localhost").await?;
    stack.env.close().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn pod_that_is_too_old_for_the_libraries_is_rejected_alone() -> Result<()> {
    let stack = Stack::start("too-old", &one_controller).await?;
    let env = &stack.env;
    let supported = env.ready_pods(HAPROXY, 2).await?;
    let mut before = Vec::new();
    for pod in &supported {
        before.push(haproxy(&stack, pod).await?);
    }

    env.apply(&[another_deployment(&stack, UNSUPPORTED)?]).await?;
    stack
        .wait_for_condition("Deployed", &["False PodRejected", "haproxy-next-", "3.2"])
        .await?;

    // Other rules, or a render for the older version, would reload these pods.
    stack.add_route("beside", "beside.localhost").await?;
    stack.check_routes().await?;
    for (pod, before) in supported.iter().zip(before) {
        assert_eq!(haproxy(&stack, pod).await?, before, "{}", pod.name);
    }
    assert_eq!(env.pods(HAPROXY).await?.iter().filter(|pod| pod.ready).count(), 2);

    // The load gate does not count the rejected pod either.
    let snippet = json!({ "template": "http-response set-header X-Fleet mixed\n" });
    stack
        .configure(&json!({ "spec": { "templateSnippets": { "frontend/90-fleet": snippet } } }))
        .await?;
    stack.wait_for_header("x-fleet", "mixed").await?;

    env.objects.delete(DEPLOYMENT, env.system(), "haproxy-next").await?;
    stack.wait_for_condition("Deployed", &["True "]).await?;
    stack.env.close().await
}

/// Returns a copy of the example's HAProxy Deployment with another image and one replica.
pub(crate) fn another_deployment(stack: &Stack, image: &str) -> Result<Value> {
    let objects = stack.env.example("cluster/haproxy.yaml")?;
    let mut next = objects
        .into_iter()
        .find(|object| object["kind"] == "Deployment")
        .context("the example has no Deployment")?;
    next["metadata"]["name"] = "haproxy-next".into();
    next["spec"]["replicas"] = 1.into();
    next["spec"]["selector"]["matchLabels"]["track"] = "next".into();
    next["spec"]["template"]["metadata"]["labels"]["track"] = "next".into();
    next["spec"]["template"]["spec"]["containers"][0]["image"] = image.into();
    Ok(next)
}

/// Returns a pod's HAProxy version and reload count.
async fn haproxy(stack: &Stack, pod: &PodState) -> Result<((u64, u64), u64)> {
    let state = eventually(&format!("the state of {}", pod.name), async || {
        let state = stack.agent_state(pod).await.ok()?;
        (!state["haproxy"].is_null() && state["reload_pending"] == false).then_some(state)
    })
    .await;
    let minor = |index: usize| {
        state["haproxy"]["minor"][index]
            .as_u64()
            .context("the state has no HAProxy version")
    };
    Ok((
        (minor(0)?, minor(1)?),
        state["reloads"].as_u64().context("the state has no reload count")?,
    ))
}
