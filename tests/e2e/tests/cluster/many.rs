//! A thousand routes (five thousand in a long run) that exist before the controllers start.

use anyhow::{Context as _, Result};
use haptic_e2e::{
    cluster::{DEPLOYMENT, POD},
    get, is_long_run,
};
use serde_json::Value;

use haptic_e2e::cluster::stack::{HAPROXY, HAPTIC, HTTP, Stack, route};

fn host(number: usize) -> String {
    format!("many-{number}.localhost")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn many_routes_at_the_start_are_one_deployment() -> Result<()> {
    let count = if is_long_run() { 5_000 } else { 1_000 };
    let scaled_to_zero = |object: &mut Value| {
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        if object["kind"] == "Deployment" && (name == "haptic" || name == "haproxy") {
            object["spec"]["replicas"] = 0.into();
        }
    };
    let stack = Stack::apply_isolated("many", &scaled_to_zero).await?;
    let env = &stack.env;
    let address = |pods: &[&Value]| pods.first()?["status"]["podIP"].as_str().map(str::to_owned);
    let backend = env
        .objects
        .until_all((POD, env.shop(), "app=web"), "a `web` pod with an IP address", address)
        .await?;
    let routes = (0..count).flat_map(|number| {
        route(
            &format!("many-{number}"),
            &host(number),
            env.shop(),
            env.ingress_class(),
            &backend,
        )
    });
    env.objects.create_all(routes.collect()).await?;
    let steady = |deployment: &Value| (deployment["status"]["readyReplicas"] == 2).then_some(());
    for name in ["web", "api"] {
        // Later endpoint changes would cause additional deployments.
        env.objects
            .until((DEPLOYMENT, env.shop(), name), "the backend pods to be ready", steady)
            .await?;
    }

    env.scale("haproxy", 1).await?;
    env.scale("haptic", 2).await?;
    let pods = env.ready_pods(HAPROXY, 1).await?;
    let pod = pods.first().context("no HAProxy pod found")?;
    let tunnel = env.tunnel(pod, HTTP).await?;
    for number in (0..count).step_by(count / 20).chain([count - 1]) {
        let response = get(tunnel.address(), &host(number), "/").await?;
        assert!(
            response.pod().is_some_and(|name| name.starts_with("web-")),
            "{}: {response:?}",
            host(number)
        );
    }
    let controllers = env.ready_pods(HAPTIC, 2).await?;
    let mut deployments = Vec::new();
    for controller in controllers {
        let log = env.log(&controller.name, "haptic");
        let lines = log.lines().filter(|line| line.contains("haptic::reconciliation"));
        deployments.extend(
            lines
                .filter(|line| !line.contains(r#""mode":"noop""#))
                .map(str::to_owned),
        );
    }
    assert_eq!(deployments.len(), 1, "{deployments:#?}");
    let state = stack.agent_state(pod).await?;
    assert_eq!(
        state["reloads"], 0,
        "HAProxy must start with all routes and need no reload: {state}"
    );
    stack.env.close().await
}
