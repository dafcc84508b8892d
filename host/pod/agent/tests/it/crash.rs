//! Crash recovery: whichever process dies at whichever step, the old or the new set ends up on disk and HAProxy runs
//! it.

use std::{os::unix::net::UnixStream, sync::Arc, time::Duration};

use haptic_agent::{ApplyStep, FaultAction, ScriptedFault};
use haptic_agent_api::ApplyMode;
use haptic_haproxy::process::ProcessIdentity;
use haptic_model::{FileKind, Op};
use rustix::process::Signal;

use crate::common::{Pod, Set, backend, echo, path, until};

pub(crate) async fn sets(pod: &Pod) -> (Set, Set) {
    let old = Set::new(
        pod,
        &backend("be_one", &[("s1", echo("one").await)]),
        "old.test be_one\n",
    );
    let new = old
        .with("maps/hosts.map", FileKind::Map, "new.test be_one\n")
        .with("added.txt", FileKind::General, "added")
        .with(
            "haproxy.cfg",
            FileKind::Config,
            format!("{}# changed\n", old.text("haproxy.cfg")),
        );
    (old, new)
}

pub(crate) fn ops() -> Vec<Op> {
    let map = path("maps/hosts.map");
    vec![
        Op::MapAdd {
            map: map.clone(),
            key: "new.test".into(),
            value: "be_one".into(),
        },
        Op::MapDel {
            map,
            key: "old.test".into(),
        },
    ]
}

/// Asserts that the disk, the record, the worker and the traffic all match the same set.
pub(crate) async fn assert_settled(pod: &Pod, old: &Set, new: &Set, description: &str) {
    pod.until_state(description, |state| state.haproxy.is_some()).await;
    let state = pod.state().await;
    assert_eq!(state.applied_plan, state.running_plan, "{description}");
    let (set, serves, not) = if state.applied_plan == Some(new.plan()) {
        (new, "new.test", "old.test")
    } else {
        assert_eq!(state.applied_plan, Some(old.plan()), "{description}");
        (old, "old.test", "new.test")
    };
    pod.assert_on_disk(set);
    assert_eq!(pod.get(serves).await, "one", "{description}");
    assert_eq!(pod.get(not).await, "none", "{description}");
    assert_eq!(
        pod.client().verified_state().await.unwrap().applied_plan,
        state.applied_plan,
        "{description}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-proxy"]
async fn agent_crash_at_any_step_recovers_the_old_or_the_new_set() {
    for version in ["3.0", "3.4"] {
        for mode in [ApplyMode::Auto, ApplyMode::Reload] {
            for step in ApplyStep::ALL {
                let reached = match mode {
                    ApplyMode::Auto => step != ApplyStep::Reloading,
                    ApplyMode::Reload => !matches!(step, ApplyStep::OpsRunning | ApplyStep::OpsRan),
                };
                // `large_files` covers this step.
                if !reached || step == ApplyStep::Acknowledged {
                    continue;
                }
                let description = format!("{version} {mode:?} {step}");
                let mut pod = Pod::new(version).await;
                let (old, new) = sets(&pod).await;
                assert!(pod.reload(&old).await.ok, "{description}");
                pod.close().await;
                pod.open(Some(Arc::new(ScriptedFault::new(step, FaultAction::Crash))))
                    .await;
                let wanted = if mode == ApplyMode::Auto { ops() } else { Vec::new() };
                let (manifest, parts) = pod.manifest(&new, mode, wanted).await;
                assert!(
                    pod.client().apply(&manifest, &parts).await.is_err(),
                    "{description}: a crashed agent sends no response"
                );
                pod.reopen_after_crash().await;
                assert_settled(&pod, &old, &new, &description).await;
                // The agent accepts further applies.
                assert!(pod.reload(&new).await.ok, "{description}");
                pod.assert_on_disk(&new);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-proxy"]
async fn worker_or_master_killed_at_any_step_is_replaced() {
    for version in ["3.0", "3.2", "3.4"] {
        for action in [FaultAction::KillWorker, FaultAction::KillMaster] {
            for (mode, step) in [
                (ApplyMode::Auto, ApplyStep::Staged),
                (ApplyMode::Auto, ApplyStep::OpsRunning),
                (ApplyMode::Auto, ApplyStep::OpsRan),
                (ApplyMode::Auto, ApplyStep::Committed),
                (ApplyMode::Reload, ApplyStep::ConfigRenamed),
                (ApplyMode::Reload, ApplyStep::Reloading),
            ] {
                let description = format!("{version} {action:?} {mode:?} {step}");
                let mut pod = Pod::new(version).await;
                let (old, new) = sets(&pod).await;
                let loaded = pod.reload(&old).await;
                assert!(loaded.ok, "{description}: {loaded:?}");
                let first = loaded.worker;
                pod.close().await;
                let fault = Arc::new(ScriptedFault::new(step, action));
                pod.open(Some(fault.clone())).await;
                let wanted = if mode == ApplyMode::Auto { ops() } else { Vec::new() };
                let result = pod.apply(&new, mode, wanted).await;
                assert!(fault.has_fired(), "{description}: {result:?}");
                let replaced = format!("worker {first:?} is replaced: {description}: {result:?}");
                pod.until_state(&replaced, |state| {
                    state
                        .haproxy
                        .as_ref()
                        .is_some_and(|haproxy| Some(haproxy.worker) != first)
                })
                .await;
                assert_settled(&pod, &old, &new, &description).await;
                let launch = pod.launch();
                until("only master and worker are left", async || {
                    launch.leftovers().len() == 2
                })
                .await;
                assert!(pod.reload(&new).await.ok, "{description}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-proxy"]
async fn haproxy_survives_its_agent_and_is_adopted() {
    for version in ["3.0", "3.2", "3.4"] {
        let mut pod = Pod::new(version).await;
        let (old, new) = sets(&pod).await;
        let loaded = pod.reload(&old).await;
        assert!(loaded.ok, "{version}: {loaded:?}");
        let worker = loaded.worker;
        pod.close().await;
        assert_eq!(pod.get("old.test").await, "one", "{version}");
        pod.open(None).await;
        let state = pod.state().await;
        assert_eq!(
            state.haproxy.map(|haproxy| haproxy.worker),
            worker,
            "{version}: HAProxy was not reloaded"
        );
        assert_eq!(
            (state.applied_plan, state.running_plan),
            (Some(old.plan()), Some(old.plan())),
            "{version}"
        );
        let result = pod.run(&new, ops()).await;
        assert!(result.ok && result.worker == worker, "{version}: {result:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-proxy"]
async fn agent_that_starts_during_a_reload_adopts_the_master() {
    // This version's master refuses connections while it loads the configuration.
    let mut pod = Pod::new("3.0").await;
    let (set, _) = sets(&pod).await;
    let config = format!(
        "{}global\n    lua-load {}\n",
        set.text("haproxy.cfg"),
        pod.base().join("slow.lua").display()
    );
    let script = "local start = os.clock() while os.clock() - start < 0.5 do end";
    let set = set
        .with("haproxy.cfg", FileKind::Config, config)
        .with("slow.lua", FileKind::General, script);
    assert!(pod.reload(&set).await.ok);
    let master = pod.launch().adopt().await.unwrap().master;
    pod.close().await;
    master.signal(Signal::USR2);
    until("the master is reloading", async || {
        UnixStream::connect(pod.launch().master_socket()).is_err()
    })
    .await;
    pod.open(None).await;
    assert_eq!(pod.launch().adopt().await.unwrap().master, master);
    assert_eq!(pod.get("old.test").await, "one");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-proxy"]
async fn master_that_dies_between_applies_restarts_from_the_applied_set() {
    for version in ["3.0", "3.4"] {
        let mut pod = Pod::new(version).await;
        let (old, new) = sets(&pod).await;
        assert!(pod.reload(&old).await.ok);
        assert!(pod.run(&new, ops()).await.ok);
        let master = pod.launch().adopt().await.unwrap().master;
        master.signal(Signal::KILL);
        until("a new master is running", async || {
            pod.launch()
                .adopt()
                .await
                .is_some_and(|running| running.master != master)
        })
        .await;
        assert_settled(&pod, &new, &new, version).await;
        assert_ne!(ProcessIdentity::read(master.pid), Some(master));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-proxy"]
async fn plan_is_unknown_if_files_changed_while_the_agent_was_stopped() {
    let mut pod = Pod::new("3.2").await;
    let (old, _) = sets(&pod).await;
    assert!(pod.reload(&old).await.ok);
    pod.close().await;
    std::fs::write(pod.base().join("maps/hosts.map"), "tampered be_one\n").unwrap();
    pod.open(None).await;
    assert_eq!(pod.state().await.applied_plan, None);
    let (mut manifest, parts) = pod.manifest(&old, ApplyMode::Reload, Vec::new()).await;
    manifest.expected_plan = None;
    assert!(pod.client().apply(&manifest, &parts).await.unwrap().ok);
    pod.assert_on_disk(&old);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-proxy"]
async fn waits_for_a_full_set_after_power_loss_empties_its_files() {
    let mut pod = Pod::new("3.4").await;
    let (old, new) = sets(&pod).await;
    assert!(pod.reload(&old).await.ok && pod.run(&new, ops()).await.ok);
    pod.close().await;
    pod.launch().stop(Duration::ZERO).await.unwrap();
    for file in ["state/agent.json", "base/haproxy.cfg"] {
        std::fs::write(pod.path(file), "").unwrap();
    }
    pod.open(None).await;
    assert!(!pod.client().ready().await.unwrap());
    assert!(pod.reload(&new).await.ok);
    assert_settled(&pod, &new, &new, "the full set").await;
}
