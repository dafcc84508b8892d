//! Promotion of a plan whose verdict arrives after later plans were applied.

use std::time::Duration;

use haptic_agent_api::ApplyMode;
use haptic_model::{FileKind, Mode, Op};
use rustix::process::Signal;

use crate::common::{Pod, Set, backend, echo, path, until};

/// Applies ten sets at run time. Set N routes only `N.test`, and its apply carries the verdict on set N - 3.
async fn steady_change(version: &str) -> (Pod, Vec<Set>) {
    let mut pod = Pod::stopped(version, Duration::from_hours(1));
    pod.open(None).await;
    let mut sets = vec![Set::new(&pod, &backend("be", &[("s1", echo("one").await)]), "0.test be\n")];
    assert!(pod.reload(&sets[0]).await.ok);
    for number in 1..=10_usize {
        let set = sets[0].with("maps/hosts.map", FileKind::Map, format!("{number}.test be\n"));
        let set = set.with(&format!("note-{number}.txt"), FileKind::General, "only in this set");
        let ops = vec![Op::MapReplace { map: path("maps/hosts.map") }];
        let (mut manifest, parts) = pod.manifest(&set, ApplyMode::Auto, ops).await;
        let validated = sets[number.saturating_sub(3)].plan();
        manifest.validated_plan = Some(validated);
        let result = pod.client().apply(&manifest, &parts).await.unwrap();
        assert_eq!((result.mode, result.lkg_plan), (Mode::Runtime, Some(validated)), "{version}: set {number}");
        sets.push(set);
    }
    (pod, sets)
}

async fn assert_runs(pod: &Pod, sets: &[Set], number: usize) {
    pod.until_state("the promoted set", |state| state.running_plan == Some(sets[number].plan())).await;
    pod.assert_on_disk(&sets[number]);
    assert_eq!(pod.get(&format!("{number}.test")).await, "one");
    until("no backup is left", async || pod.base().join(".haptic/backup").read_dir().unwrap().count() == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_worker_restarts_from_the_newest_validated_plan() {
    for version in ["3.0", "3.4"] {
        let (mut pod, sets) = steady_change(version).await;
        pod.launch().adopt().await.unwrap().worker.signal(Signal::KILL);
        assert_runs(&pod, &sets, 7).await;
        assert_eq!(pod.reload(&sets[10]).await.mode, Mode::Reload, "the catch-up reload ignores the minimum interval");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_agent_starts_haproxy_from_the_newest_validated_plan() {
    let (mut pod, sets) = steady_change("3.4").await;
    pod.close().await;
    pod.launch().stop(Duration::ZERO).await.unwrap();
    pod.open(None).await;
    assert_runs(&pod, &sets, 7).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn revert_restores_the_validated_plan_named_in_the_request() {
    let (mut pod, sets) = steady_change("3.4").await;
    let (mut manifest, _) = pod.manifest(&sets[10], ApplyMode::RevertLkg, Vec::new()).await;
    (manifest.validated_plan, manifest.parts) = (Some(sets[9].plan()), Vec::new());
    assert!(pod.client().apply(&manifest, &[]).await.unwrap().ok);
    assert_runs(&pod, &sets, 9).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn plan_validated_before_its_apply_is_promoted_by_that_apply() {
    let (mut pod, sets) = steady_change("3.4").await;
    let next = sets[10].with("more.txt", FileKind::General, "more");
    let (mut manifest, parts) = pod.manifest(&next, ApplyMode::Auto, Vec::new()).await;
    manifest.validated_plan = Some(next.plan());
    assert_eq!(pod.client().apply(&manifest, &parts).await.unwrap().lkg_plan, Some(next.plan()));
}
