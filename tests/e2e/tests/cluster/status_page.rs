//! The status page of a leader and of a follower, reached through `kubectl port-forward`.

use std::net::SocketAddr;

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    cluster::stack::{DEBUG, HAPROXY, HAPTIC, HTTP, LEASE_NAME, Stack},
    eventually, get, ingress,
};
use serde_json::Value;

use crate::{
    leader::with_steady_leader,
    versions::{UNSUPPORTED, another_deployment},
};

async fn json(address: SocketAddr, path: &str) -> Option<Value> {
    serde_json::from_str(&get(address, "localhost", path).await.ok()?.body).ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn leader_and_follower_report_status_and_answer_explain_queries() -> Result<()> {
    let stack = Stack::start("status", &with_steady_leader(|_| {})).await?;
    let holder = stack
        .env
        .watch_lease(LEASE_NAME)
        .until("a leader", |state| state.holder.clone())
        .await?;
    let pods = stack.env.pods(HAPTIC).await?;
    let follower = pods
        .iter()
        .find(|pod| pod.name != *holder)
        .context("no follower found")?;
    let leader = stack.env.forward(&holder, DEBUG).await?;
    let follower = stack.env.forward(&follower.name, DEBUG).await?;

    // The leader lists every pod with its plan.
    let status = eventually("the leader to report both pods as serving", async || {
        let status = json(leader.address(), "/debug/status").await?;
        let serving = status["pods"]["shown"]
            .as_array()?
            .iter()
            .filter(|pod| pod["outcome"] == "serving")
            .count();
        (serving == 2).then_some(status)
    })
    .await;
    ensure!(
        status["leadership"]["role"] == "leader" && status["leadership"]["epoch"].is_u64(),
        "{status}"
    );
    ensure!(status["identity"] == *holder, "{status}");
    let plan = status["serving"]["plan"].as_str().context("no plan is active")?;
    for pod in stack.env.pods(HAPROXY).await? {
        let shown = status["pods"]["shown"].as_array().context("the pods are not a list")?;
        let entry = shown.iter().find(|entry| entry["name"] == pod.name.as_str());
        let entry = entry.with_context(|| format!("pod {} is missing from the status: {status}", pod.name))?;
        ensure!(entry["appliedPlan"] == plan && entry["runningPlan"] == plan, "{entry}");
    }
    let resources = status["resources"].as_array().context("the resources are not a list")?;
    ensure!(
        resources.iter().all(|resource| resource["state"] == "synced"),
        "{resources:?}"
    );
    ensure!(
        status["config"]["generation"].is_i64() && status["config"]["refused"].is_null(),
        "{}",
        status["config"]
    );

    // The follower reports the leader, but no deployment state.
    let status = eventually("the follower to report the leader", async || {
        let status = json(follower.address(), "/debug/status").await?;
        (status["leadership"]["holder"] == *holder && status["rendered"].is_string()).then_some(status)
    })
    .await;
    ensure!(
        status["leadership"]["role"] == "follower" && status["serving"].is_null(),
        "{status}"
    );
    ensure!(
        status["rendered"] == plan,
        "the follower must have rendered the active plan: {status}"
    );

    // Both explain which object created a route and where a request is routed.
    stack.add_route("found", "found.localhost").await?;
    for (role, address) in [("leader", leader.address()), ("follower", follower.address())] {
        let description = format!("the {role} to explain the new route");
        let route = eventually(&description, async || {
            let explanation = json(address, "/debug/explain?host=found.localhost&path=/x").await?;
            explanation["route"]["entry"].is_object().then_some(explanation)
        })
        .await;
        let object = format!("Ingress {}/found", stack.env.shop());
        ensure!(route["route"]["entry"]["object"] == object.as_str(), "{role}: {route}");
        let servers = route["route"]["backend"]["servers"]
            .as_array()
            .context("the servers are not a list")?;
        ensure!(
            servers
                .iter()
                .any(|server| server["name"].as_str().is_some_and(|name| name.starts_with("web-"))),
            "{route}"
        );
        let lines = json(address, "/debug/explain?line=found.localhost")
            .await
            .context("no response from /debug/explain")?;
        ensure!(
            lines["lines"]["matches"][0]["object"] == object.as_str(),
            "{role}: {lines}"
        );
        let page = get(address, "localhost", "/?line=found.localhost").await?;
        ensure!(
            page.status == 200 && page.body.contains(&object.replace('/', "&#x2f;")),
            "{role}: {}",
            page.body
        );
        ensure!(page.body.contains(role), "the page must show the controller's role");
    }

    // The leader sums the traffic of both pods. `add_route` has sent a request through each.
    let figures = eventually("the traffic of the new route", async || {
        let mut routes = json(leader.address(), "/debug/routes?routes=found.localhost").await?;
        let figures = routes.pointer_mut("/shown/0/targets/0/figures")?.take();
        (routes["pods"] == 2 && figures["requests"].as_u64()? >= 2 && figures["rates"].is_object()).then_some(figures)
    })
    .await;
    ensure!(figures["healthy"].as_u64() > Some(0), "{figures}");
    let routes = json(follower.address(), "/debug/routes?routes=found.localhost")
        .await
        .context("no route list")?;
    ensure!(
        routes["matches"] == 1 && routes["shown"][0]["targets"][0]["figures"].is_null(),
        "{routes}"
    );
    ensure!(
        routes["unknown"][0]
            .as_str()
            .is_some_and(|reason| reason.contains("follower")),
        "{routes}"
    );

    check_sums(&stack, leader.address()).await?;
    check_headers(&stack, leader.address(), follower.address()).await?;

    // The leader's page lists a rejected object with a next step.
    let annotations = [("haptic.rs/backend-protocol", "dice")];
    stack
        .env
        .apply_text(&ingress("bad", "bad.localhost", "/", &annotations, "web"))
        .await?;
    eventually("the rejected object", async || {
        let status = json(leader.address(), "/debug/status").await?;
        let shown = status["objects"]["shown"].as_array()?;
        let name = format!("Ingress {}/bad", stack.env.shop());
        let bad = shown.iter().find(|object| object["name"] == name.as_str())?;
        (bad["findings"][0]["nextStep"] == "fix or remove the annotation").then_some(())
    })
    .await;

    // Neither shows a private key, and both reject a foreign Host header (DNS rebinding).
    for address in [leader.address(), follower.address()] {
        for path in ["/", "/?line=PRIVATE", "/debug/status", "/debug/explain?line=PRIVATE"] {
            let response = get(address, "localhost", path).await?;
            ensure!(!response.body.contains("PRIVATE KEY"), "{path}: {}", response.body);
        }
        ensure!(
            get(address, "rebound.example", "/").await?.status == 421,
            "a foreign Host header must be rejected"
        );
    }
    stack.env.close().await
}

/// Sends a different number of requests through each pod, so that only their sum gives the expected figure.
async fn check_sums(stack: &Stack, leader: SocketAddr) -> Result<()> {
    let requests = async || {
        let routes = json(leader, "/debug/routes?routes=found.localhost").await?;
        routes["shown"][0]["targets"][0]["figures"]["requests"].as_u64()
    };
    let before = eventually("the figures of the route", requests).await;

    for ((_, tunnel), count) in stack.tunnels(HTTP).await?.iter().zip([3, 7]) {
        for _ in 0..count {
            ensure!(get(tunnel.address(), "found.localhost", "/").await?.status == 200);
        }
    }
    eventually("the requests of both pods", async || {
        requests().await.filter(|now| *now == before + 10)
    })
    .await;
    Ok(())
}

/// Both replicas know a failing route. Only the leader observes the pods, and a rejected one makes its sums unknown.
async fn check_headers(stack: &Stack, leader: SocketAddr, follower: SocketAddr) -> Result<()> {
    shows(leader, &[">healthy<"]).await;
    let page = shows(follower, &["only the leader observes the pods"]).await;
    ensure!(!page.contains(">healthy<"), "{page}");

    let lost = ingress("lost", "lost.localhost", "/", &[], "gone");
    stack.env.apply_text(&lost).await?;
    for address in [leader, follower] {
        shows(address, &["1 route failing", "MissingService"]).await;
    }

    stack.env.apply(&[another_deployment(stack, UNSUPPORTED)?]).await?;
    let page = shows(
        leader,
        &["1 pod rejected", "haproxy-next-", "receives no configuration"],
    )
    .await;
    ensure!(
        !page.contains(" in all<"),
        "a sum without the rejected pod would be too low: {page}"
    );
    Ok(())
}

/// Waits until the page has all of `expected`, and returns it.
async fn shows(address: SocketAddr, expected: &[&str]) -> String {
    eventually(&format!("the page to contain {expected:?}"), async || {
        let page = get(address, "localhost", "/").await.ok()?.body;
        expected.iter().all(|part| page.contains(part)).then_some(page)
    })
    .await
}
