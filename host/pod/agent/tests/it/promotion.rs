//! Restarts, and the fallback to a plan whose verdict arrives after later plans were applied.

use std::time::Duration;

use haptic_agent_api::{AgentState, ApplyMode};
use haptic_haproxy::process::ProcessIdentity;
use haptic_model::{FileKind, Mode, Op};
use rustix::process::Signal;

use crate::common::{Pod, Set, backend, echo, path};

/// Applies ten sets at run time. Set N routes only `N.test`, and its apply carries the verdict on set N - 3.
async fn steady_change(version: &str) -> (Pod, Vec<Set>) {
    let mut pod = Pod::stopped(version, Duration::from_hours(1));
    pod.open(None).await;
    let mut sets = vec![Set::new(
        &pod,
        &backend("be", &[("s1", echo("one").await)]),
        "0.test be\n",
    )];
    assert!(pod.reload(&sets[0]).await.ok);
    for number in 1..=10_usize {
        let set = sets[0].with("maps/hosts.map", FileKind::Map, format!("{number}.test be\n"));
        let set = set.with(&format!("note-{number}.txt"), FileKind::General, "only in this set");
        let ops = vec![Op::MapReplace {
            map: path("maps/hosts.map"),
        }];
        let (mut manifest, parts) = pod.manifest(&set, ApplyMode::Auto, ops).await;
        let validated = sets[number.saturating_sub(3)].plan();
        manifest.validated_plan = Some(validated);
        let result = pod.client().apply(&manifest, &parts).await.unwrap();
        assert_eq!(
            (result.mode, result.lkg_plan),
            (Mode::Runtime, Some(validated)),
            "{version}: set {number}"
        );
        sets.push(set);
    }
    (pod, sets)
}

/// Applies one more set at run time, which replaces the route by `newest.test`, adds a backend, and has this text.
async fn apply_newest(pod: &mut Pod, last: &Set, text: &str) -> Set {
    let config = format!("{}{}{text}\n", last.text("haproxy.cfg"), backend("added", &[]));
    let set = last.with("haproxy.cfg", FileKind::Config, config);
    let set = set.with("maps/hosts.map", FileKind::Map, "newest.test be\nadded.test added\n");
    assert_eq!(
        pod.run(
            &set,
            vec![Op::MapReplace {
                map: path("maps/hosts.map")
            }]
        )
        .await
        .mode,
        Mode::Runtime
    );
    set
}

/// Kills the worker, and returns the state with the next one.
pub(crate) async fn kill_worker(pod: &Pod) -> AgentState {
    kill(pod, pod.launch().adopt().await.unwrap().worker).await
}

async fn kill(pod: &Pod, worker: ProcessIdentity) -> AgentState {
    worker.signal(Signal::KILL);
    let is_replaced = |state: &AgentState| {
        state
            .haproxy
            .as_ref()
            .is_some_and(|haproxy| haproxy.worker.pid != worker.pid)
    };
    pod.until_state("a new worker", is_replaced).await;
    pod.state().await
}

/// Asserts that the worker has the configuration of the validated set and the routes of the newest one.
async fn assert_fell_back(pod: &Pod, validated: &Set, newest: &Set) {
    let state = pod.client().verified_state().await.unwrap();
    assert!(
        state
            .running_plan
            .is_some_and(|plan| ![validated.plan(), newest.plan()].contains(&plan)),
        "{state:?}"
    );
    assert_eq!(
        std::fs::read_to_string(pod.base().join("haproxy.cfg")).unwrap(),
        validated.text("haproxy.cfg")
    );
    assert_eq!(pod.get("newest.test").await, "one");
    for number in 0..=10 {
        assert_eq!(
            pod.get(&format!("{number}.test")).await,
            "none",
            "a deleted route is back"
        );
    }
    assert!(pod.get("added.test").await.contains("503"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn haproxy_restarts_from_the_newest_set() {
    for version in ["3.0", "3.4"] {
        let (mut pod, sets) = steady_change(version).await;
        assert_eq!(kill_worker(&pod).await.running_plan, Some(sets[10].plan()));
        pod.close().await;
        pod.launch().stop(Duration::ZERO).await.unwrap();
        pod.open(None).await;
        assert_eq!(pod.state().await.running_plan, Some(sets[10].plan()));
        pod.assert_on_disk(&sets[10]);
        assert_eq!(pod.get("10.test").await, "one");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn fallback_from_a_rejected_set_keeps_the_newest_maps() {
    for version in ["3.0", "3.4"] {
        let (mut pod, sets) = steady_change(version).await;
        let newest = apply_newest(&mut pod, &sets[10], "    bogus").await;
        kill_worker(&pod).await;
        assert_fell_back(&pod, &sets[7], &newest).await;
        assert_eq!(
            pod.reload(&sets[10]).await.mode,
            Mode::Reload,
            "the catch-up reload ignores the minimum interval"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn haproxy_that_keeps_crashing_falls_back() {
    let (mut pod, sets) = steady_change("3.4").await;
    let newest = apply_newest(&mut pod, &sets[10], "").await;
    for _ in 0..3 {
        assert_eq!(kill_worker(&pod).await.running_plan, Some(newest.plan()));
    }
    kill_worker(&pod).await;
    assert!(
        !pod.reload(&newest).await.ok,
        "the controller would deploy it again at once"
    );
    assert_fell_back(&pod, &sets[7], &newest).await;
}

/// The watchdog continues the stopped master, so the agent always notices the worker's exit before the master's.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn crashes_count_if_the_watchdog_notices_them_first() {
    let (mut pod, sets) = steady_change("3.4").await;
    let newest = apply_newest(&mut pod, &sets[10], "").await;
    for _ in 0..4 {
        let running = pod.launch().adopt().await.unwrap();
        running.master.signal(Signal::STOP);
        assert_eq!(
            kill(&pod, running.worker)
                .await
                .lkg_plan
                .map(|plan| plan == newest.plan()),
            Some(false)
        );
    }
    assert!(!pod.reload(&newest).await.ok);
    assert_fell_back(&pod, &sets[7], &newest).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn plan_validated_before_its_apply_is_promoted_by_that_apply() {
    let (mut pod, sets) = steady_change("3.4").await;
    let next = sets[10].with("more.txt", FileKind::General, "more");
    let (mut manifest, parts) = pod.manifest(&next, ApplyMode::Auto, Vec::new()).await;
    manifest.validated_plan = Some(next.plan());
    assert_eq!(
        pod.client().apply(&manifest, &parts).await.unwrap().lkg_plan,
        Some(next.plan())
    );
}
