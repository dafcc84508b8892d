//! An HAProxy pod between its deletion and its exit.

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    Connection,
    cluster::{
        INGRESS, POD, TEMPLATE_CONFIG,
        stack::{HAPTIC, HOSTS, HTTP, Stack, header},
    },
    eventually, get, ingress,
};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::METRICS;
use crate::metrics::scrape_pods;

/// Makes a deleted HAProxy pod run until the test sends it SIGTERM, and then until its connections are closed.
pub(super) fn wait_for_the_test(object: &mut Value) {
    if object["kind"] == "Deployment" && object["metadata"]["name"] == "haproxy" {
        let pod = &mut object["spec"]["template"]["spec"];
        pod["terminationGracePeriodSeconds"] = 300.into();
        pod["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"] = 300.into();
        for argument in pod["containers"][0]["args"].as_array_mut().into_iter().flatten() {
            if argument
                .as_str()
                .is_some_and(|argument| argument.starts_with("--drain="))
            {
                *argument = "--drain=300".into();
            }
        }
    }
}

pub(super) async fn pod_gets_changes_until_it_stops_and_leaves_without_errors(stack: &Stack) -> Result<()> {
    let env = &stack.env;
    let (pod, tunnel) = stack.tunnels(HTTP).await?.pop().context("an HAProxy pod is ready")?;
    env.objects.delete(POD, env.system(), &pod.name).await?;
    stack.wait_for_condition("Deployed", &["True ", "all 3 pods"]).await?;

    env.objects.delete(INGRESS, env.shop(), "meanwhile").await?;
    eventually("the terminating pod to drop a route", async || {
        get(tunnel.address(), "meanwhile.localhost", "/")
            .await
            .ok()
            .filter(|response| response.status == 404)
    })
    .await;
    let snippet = json!({ "frontend/90-late": { "template": "http-response set-header X-Late yes\n" } });
    let mut libraries = env.objects.get(TEMPLATE_CONFIG, env.system(), "shop").await?["spec"]["libraryRefs"].take();
    libraries
        .as_array_mut()
        .context("not a list")?
        .push(json!({ "name": "annotations", "bundled": true }));
    let change = json!({ "spec": { "templateSnippets": snippet, "libraryRefs": libraries } });
    stack.wait_until_deployed(stack.configure(&change).await?).await?;
    eventually("the terminating pod to reload", async || {
        header(&get(tunnel.address(), HOSTS[0].0, "/").await.ok()?, "x-late")
    })
    .await;

    // The stopping worker serves one more request on a kept connection.
    let list = |network| {
        ingress(
            "listed",
            "listed.localhost",
            "/",
            &[("haptic.rs/allow-list", network)],
            "web",
        )
    };
    env.apply_text(&list("0.0.0.0/0")).await?;
    eventually("the listed route", async || {
        get(tunnel.address(), "listed.localhost", "/").await.ok()?.pod()
    })
    .await;
    let errors = async || {
        anyhow::Ok(
            scrape_pods(stack, HAPTIC, METRICS)
                .await?
                .sum("haptic_deployment_errors_total", &[]),
        )
    };
    let before = errors().await?;
    let request = "GET / HTTP/1.1\r\nHost: listed.localhost\r\n\r\n";
    let mut kept = Connection::open(tunnel.address()).await?;
    assert_eq!(kept.request(request).await?.status, 200);
    env.signal(&pod.name, "haproxy", Signal::TERM).await?;
    eventually("HAProxy to stop listening", async || {
        get(tunnel.address(), "unknown", "/").await.err()
    })
    .await;
    env.apply_text(&list("192.0.2.0/24")).await?;
    let (other, other_tunnel) = stack.tunnels(HTTP).await?.pop().context("an HAProxy pod is ready")?;
    eventually("the new list in both pods", async || {
        get(other_tunnel.address(), "listed.localhost", "/")
            .await
            .ok()
            .filter(|response| response.status == 403)?;
        let [stopping, other] = [
            stack.agent_state(&pod).await.ok()?,
            stack.agent_state(&other).await.ok()?,
        ];
        (stopping["running_plan"] == other["running_plan"]).then_some(())
    })
    .await;
    assert_eq!(kept.request(request).await?.status, 403);

    // That was the last connection, so the agent exits while routes change.
    drop(kept);
    for number in 0..10 {
        env.apply_text(&ingress("last", &format!("last-{number}.localhost"), "/", &[], "web"))
            .await?;
    }
    stack.wait_for_condition("Deployed", &["True ", "all 2 pods"]).await?;
    stack.add_route("last", "last.localhost").await?;
    ensure!(
        errors().await? <= before,
        "the shutdown was counted as a failed deployment"
    );
    Ok(())
}
