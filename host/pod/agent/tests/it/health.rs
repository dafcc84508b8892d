//! Readiness, replacement and reported state when a worker is stopped or stalls.

use std::{fs, time::Duration};

use haptic_agent_api::ApplyMode;
use haptic_haproxy::process::Running;
use haptic_model::{FileKind, Mode};
use rustix::process::Signal;
use tokio::{io::AsyncReadExt as _, net::UnixListener};

use crate::common::{Pod, Set, backend, echo, path, stop_worker, until};

const HOUR: Duration = Duration::from_hours(1);
const SECOND: Duration = Duration::from_secs(1);

async fn serving(version: &str, hang_timeout: Duration) -> (Pod, Set, Running) {
    let mut pod = Pod::stopped(version, HOUR);
    pod.timeouts = Some((SECOND, hang_timeout));
    pod.open(None).await;
    let set = Set::new(
        &pod,
        &backend("be_one", &[("s1", echo("one").await)]),
        "one.test be_one\n",
    );
    assert!(pod.reload(&set).await.ok);
    let running = pod.launch().adopt().await.unwrap();
    (pod, set, running)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn a_stopped_worker_fails_readiness_and_is_replaced() {
    for (version, stop_master) in [("3.0", false), ("3.4", true)] {
        let (pod, set, running) = serving(version, 3 * SECOND).await;
        stop_worker(running.worker).await;
        if stop_master {
            running.master.signal(Signal::STOP);
        }
        until("readiness fails", async || !pod.client().ready().await.unwrap()).await;
        until("the worker is killed", async || !running.worker.is_alive()).await;
        pod.until_state("the set runs again", |state| {
            state.running_plan == Some(set.plan())
                && state
                    .haproxy
                    .as_ref()
                    .is_some_and(|haproxy| haproxy.worker.pid != running.worker.pid)
        })
        .await;
        until("the pod is ready", async || pod.client().ready().await.unwrap()).await;
        assert_eq!(pod.get("one.test").await, "one", "{version}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn a_stall_during_verification_leads_to_a_reload_instead_of_an_empty_inventory() {
    for version in ["3.0", "3.4"] {
        let (pod, set, running) = serving(version, Duration::from_mins(1)).await;
        stop_worker(running.worker).await;
        let state = pod.client().verified_state().await.unwrap();
        running.worker.signal(Signal::CONT);
        assert_eq!(
            (state.running_plan, state.reload_pending, state.audit),
            (None, true, None),
            "{version}"
        );
        pod.until_state("the reload", |state| state.running_plan == Some(set.plan()))
            .await;
        let state = pod.state().await;
        assert_eq!(
            (state.reloads, state.inventory.maps),
            (1, vec![path("maps/hosts.map")]),
            "{version}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn an_apply_without_operations_is_not_acknowledged_by_a_stopped_worker() {
    let (mut pod, set, running) = serving("3.4", Duration::from_mins(1)).await;
    let (manifest, parts) = pod
        .manifest(&set.with("note.txt", FileKind::General, "x"), ApplyMode::Auto, vec![])
        .await;
    stop_worker(running.worker).await;
    let outcome = pod.client().apply(&manifest, &parts).await;
    running.worker.signal(Signal::CONT);
    assert!(outcome.is_err(), "{outcome:?}");
    pod.assert_on_disk(&set);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn a_reload_leaves_no_stopped_worker_on_the_listeners() {
    for version in ["3.0", "3.4"] {
        let (mut pod, set, running) = serving(version, 3 * SECOND).await;
        let next = set.with("maps/hosts.map", FileKind::Map, "two.test be_one\n");
        let (mut manifest, parts) = pod.manifest(&next, ApplyMode::Reload, Vec::new()).await;
        manifest.reload_interval_ms = Some(0);
        stop_worker(running.worker).await;
        let result = pod.client().apply(&manifest, &parts).await.unwrap();
        assert!(result.ok && result.mode == Mode::Reload, "{version}: {result:?}");
        assert!(!running.worker.is_alive(), "{version}");
        assert_eq!(pod.get("two.test").await, "one", "{version}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn a_master_that_dies_during_a_reload_does_not_reject_the_files() {
    let (mut pod, set, running) = serving("3.4", Duration::from_mins(1)).await;
    let next = set.with("maps/hosts.map", FileKind::Map, "two.test be_one\n");
    let (mut manifest, parts) = pod.manifest(&next, ApplyMode::Reload, Vec::new()).await;
    manifest.reload_interval_ms = Some(0);
    // Taking over the socket is the only way to kill the master exactly when `reload` arrives.
    fs::remove_file(pod.launch().master_socket()).unwrap();
    let socket = UnixListener::bind(pod.launch().master_socket()).unwrap();
    let killer = tokio::spawn(async move {
        let mut request = String::new();
        socket
            .accept()
            .await
            .unwrap()
            .0
            .read_to_string(&mut request)
            .await
            .unwrap();
        running.master.signal(Signal::KILL);
        request
    });
    let result = pod.client().apply(&manifest, &parts).await.unwrap();
    assert_eq!(killer.await.unwrap(), "reload\n");
    assert!(result.ok && result.mode == Mode::Reload, "{result:?}");
    assert_eq!(pod.get("two.test").await, "one");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn a_worker_whose_socket_was_deleted_is_restarted() {
    let (pod, set, running) = serving("3.4", Duration::from_mins(1)).await;
    std::fs::remove_file(pod.launch().worker_socket()).unwrap();
    assert_eq!(pod.client().verified_state().await.unwrap().running_plan, None);
    pod.until_state("the restart", |state| state.running_plan == Some(set.plan()))
        .await;
    assert_ne!(pod.state().await.haproxy.unwrap().worker.pid, running.worker.pid);
}
