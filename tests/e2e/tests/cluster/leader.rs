//! Leader failover after SIGKILL, SIGTERM and SIGSTOP, while the shop is under load and its endpoints change.

use std::{sync::Arc, time::Duration};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Load,
    cluster::{DEPLOYMENT, INGRESS, LEASE, LeaseState, Objects},
    eventually,
};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::{sync::watch, time::Instant};

use haptic_e2e::cluster::stack::{HAPROXY, HAPTIC, LEASE_DURATION, LEASE_NAME, RETRY_PERIOD, Stack};

/// A margin on top of the Lease timings, because a busy machine starts processes late.
const SLACK: Duration = Duration::from_secs(3);
/// The time limit for a failover after a graceful shutdown.
const GRACEFUL_FAILOVER: Duration = Duration::from_secs(2);
/// The time limit from a freeze of the leader to its successor's deployment, with the default Lease timings.
const FROZEN_FAILOVER: Duration = Duration::from_secs(15);
const ADDRESS: &str = "192.0.2.10";

/// Like `change`, but with a Lease of 30 s. A test that expects one leader throughout needs it, because the
/// stack's short Lease expires when the API server of a busy machine stalls for a few seconds.
pub(crate) fn with_steady_leader(change: impl Fn(&mut Value)) -> impl Fn(&mut Value) {
    move |object| {
        if object["kind"] == "HAProxyTemplateConfig" {
            object["spec"]["controller"]["leaderElection"] =
                json!({ "leaseDuration": "30s", "renewDeadline": "20s", "retryPeriod": format!("{RETRY_PERIOD}s") });
        }
        change(object);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster, core, alone"]
async fn failover_completes_in_time_without_failed_requests() -> Result<()> {
    // Terminating endpoints keep serving until well after the next leader has seen them.
    let slow_termination = |object: &mut Value| {
        if object["kind"] == "Deployment" && object["metadata"]["name"] == "api" {
            let pod = &mut object["spec"]["template"]["spec"];
            pod["terminationGracePeriodSeconds"] = 60.into();
            pod["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"] = 20.into();
        }
    };
    let stack = Stack::start("leader", &|object| {
        slow_termination(object);
        with_address(object);
    })
    .await?;
    stack.permit_changed(&with_address).await?;
    let env = &stack.env;
    let lease = env.watch_lease(LEASE_NAME);
    let mut leader = lease
        .until("a leader", |state| {
            state.holder.clone().map(|holder| (holder, state.epoch))
        })
        .await?;

    let service = env.service("haproxy", 80).await?;
    let load = Load::start(service.address(), &Stack::targets());
    load.wait_for_requests(200).await;
    let (keep_running, stop) = watch::channel(());
    let churn = tokio::spawn(churn(env.objects.clone(), env.shop().to_owned(), stop));
    let expired = Duration::from_secs(LEASE_DURATION + 2 * RETRY_PERIOD) + SLACK;
    for (signal, limit) in [
        (Signal::KILL, expired),
        (Signal::TERM, GRACEFUL_FAILOVER),
        (Signal::STOP, FROZEN_FAILOVER),
    ] {
        if signal == Signal::STOP {
            let defaults = json!({ "spec": { "controller": { "leaderElection": null } } });
            stack.wait_until_deployed(stack.configure(&defaults).await?).await?;
            let is_later = |state: &LeaseState| {
                state
                    .holder
                    .clone()
                    .zip((state.epoch > leader.1).then_some(state.epoch))
            };
            leader = lease.until("a term with the default timings", is_later).await?;
        }
        let (holder, epoch) = leader;
        let begun = Instant::now();
        env.signal(&holder, "haptic", signal).await?;
        if signal == Signal::STOP {
            stack.add_route("frozen", "frozen.localhost").await?;
            assert!(
                begun.elapsed() <= limit,
                "a change took {:?} after the leader froze",
                begun.elapsed()
            );
        }
        let what = format!("another leader after {signal:?} to {holder}");
        let next = lease
            .until(&what, |state| (state.epoch > epoch).then(|| state.clone()))
            .await?;
        assert!(
            next.at - begun <= limit,
            "{signal:?}: after {:?}, and {limit:?} are allowed",
            next.at - begun
        );
        leader = (next.holder.context("an epoch has a holder")?, next.epoch);
        check_leader(&stack, &format!("term-{}", next.epoch), next.epoch).await?;
        if signal == Signal::STOP {
            // The old leader resumes with pending changes, unaware that it has lost the Lease.
            env.signal(&holder, "haptic", Signal::CONT).await?;
            eventually("the old leader to step down", async || {
                env.log(&holder, "haptic").contains("lost leadership").then_some(())
            })
            .await;
            check_leader(&stack, "woken", next.epoch).await?;
        }
        load.wait_for_requests(500).await;
        env.ready_pods(HAPTIC, 2).await?;
    }
    drop(keep_running);
    let changes = churn.await??;
    let report = load.finish().await;
    assert_eq!(
        report.failed, 0,
        "{} of {} requests failed: {:#?}",
        report.failed, report.requests, report.samples
    );
    assert!(changes >= 2, "endpoints changed only {changes} times");
    lease.check_epochs()?;

    // Without any controller or Lease, only the agents remember the epoch.
    env.scale("haptic", 0).await?;
    env.ready_pods(HAPTIC, 0).await?;
    env.objects.delete(LEASE, env.system(), LEASE_NAME).await?;
    env.scale("haptic", 1).await?;
    check_leader(&stack, "anew", leader.1 + 1).await?;

    // Make it look as if another process with the controller's name had taken the Lease and then stopped renewing it.
    let epoch = lease.until("an epoch", |state| Some(state.epoch)).await?;
    let taken = json!({ "spec": { "acquireTime": "2020-01-01T00:00:00.000000Z" } });
    env.objects.merge(LEASE, env.system(), LEASE_NAME, &taken).await?;
    lease
        .until("another term", |state| (state.epoch > epoch).then_some(()))
        .await?;
    check_leader(&stack, "again", epoch + 1).await?;
    stack.env.close().await
}

fn with_address(object: &mut Value) {
    if object["kind"] == "HAProxyTemplateConfig" {
        object["spec"]["controller"]["ingressStatus"] = json!({ "addresses": [ADDRESS] });
    }
}

/// Checks that a new route is deployed and reported in `epoch` or later, and that no agent accepted a write out of
/// epoch order.
async fn check_leader(stack: &Stack, route: &str, epoch: u64) -> Result<()> {
    let env = &stack.env;
    stack.add_route(route, &format!("{route}.localhost")).await?;
    let addressed = |ingress: &Value| (ingress["status"]["loadBalancer"]["ingress"][0]["ip"] == ADDRESS).then_some(());
    env.objects
        .until(
            (INGRESS, env.shop(), route),
            "the address in the Ingress status",
            addressed,
        )
        .await?;
    stack.wait_for_condition("Deployed", &["True ", "all 2 pods"]).await?;
    for pod in env.pods(HAPROXY).await? {
        let epochs = eventually(&format!("{} to log an apply of epoch {epoch}", pod.name), async || {
            let log = env.log(&pod.name, "haproxy");
            let applied = log.lines().filter(|line| line.contains(r#""message":"applied""#));
            let epoch_of = |line: &str| line.split_once(r#""epoch":"#)?.1.split(',').next()?.parse().ok();
            Some(applied.filter_map(epoch_of).collect::<Vec<u64>>()).filter(|epochs| epochs.last() >= Some(&epoch))
        })
        .await;
        assert!(
            epochs.is_sorted(),
            "{} accepted a write from an earlier term: {epochs:?}",
            pod.name
        );
    }
    Ok(())
}

/// Scales a Deployment up and down until stopped, and returns the number of changes.
async fn churn(objects: Objects, namespace: String, mut stop: watch::Receiver<()>) -> Result<u32> {
    let mut changes = 0;
    let namespace: Arc<str> = namespace.into();
    loop {
        for replicas in [3, 2] {
            let patch = json!({ "spec": { "replicas": replicas } });
            objects.merge(DEPLOYMENT, &namespace, "api", &patch).await?;
            let scaled = |deployment: &Value| (deployment["status"]["readyReplicas"] == replicas).then_some(());
            tokio::select! {
                _ = stop.changed() => return Ok(changes),
                scaled = objects.until((DEPLOYMENT, &namespace, "api"), "the Deployment to be scaled", scaled) => scaled?,
            }
            changes += 1;
        }
    }
}
