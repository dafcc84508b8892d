//! A disk without room for the agent's record: no change starts, and one that has started is completed or undone.

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use haptic_agent::{ApplyStep, Fault, FaultHook, FaultTarget};
use haptic_agent_api::ApplyMode;
use haptic_model::{FileKind, Mode};
use rustix::process::Signal;

use crate::{
    common::{Pod, Set, certificate},
    crash::{assert_settled, ops, sets},
};

/// The record, and the file through which it is rewritten.
const RECORD_FILES: [&str; 2] = ["agent.json", "agent.json.new"];

/// A fault that fills the disk at a step, once it is armed.
struct FullDisk {
    state: PathBuf,
    step: ApplyStep,
    is_armed: AtomicBool,
}

impl FaultHook for FullDisk {
    fn at(&self, step: ApplyStep, _: FaultTarget) -> Fault {
        if step == self.step && self.is_armed.swap(false, Ordering::Relaxed) {
            fill(&self.state);
        }
        Fault::Continue
    }
}

fn fill(state: &Path) {
    for name in RECORD_FILES {
        let _ = fs::remove_file(state.join(name));
        symlink("/dev/full", state.join(name)).unwrap();
    }
}

fn free(pod: &Pod) {
    for name in RECORD_FILES {
        fs::remove_file(pod.path("state").join(name)).unwrap();
    }
}

/// Returns a pod that runs the first of two sets, and whose disk is full from `step` of the next apply.
async fn pod_that_fills_at(step: ApplyStep, reload_interval: Duration) -> (Pod, Set, Set) {
    let mut pod = Pod::stopped("3.4", reload_interval);
    let fault = Arc::new(FullDisk {
        state: pod.path("state"),
        step,
        is_armed: AtomicBool::new(false),
    });
    pod.open(Some(fault.clone())).await;
    let (old, new) = sets(&pod).await;
    assert!(pod.reload(&old).await.ok);

    fault.is_armed.store(true, Ordering::Relaxed);
    (pod, old, new)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn a_change_is_rejected_until_it_can_be_recorded() {
    let (mut pod, old, new) = pod_that_fills_at(ApplyStep::Staged, Duration::ZERO).await;
    let (manifest, parts) = pod.manifest(&new, ApplyMode::Auto, ops()).await;
    let error = pod.client().apply(&manifest, &parts).await.unwrap_err();
    assert!(error.to_string().contains("os error 28"), "{error}");
    assert_eq!(pod.state().await.running_plan, Some(old.plan()));
    assert_settled(&pod, &old, &new, "the old set").await;

    // The key is staged under the name of a leftover that everyone may read.
    free(&pod);
    let with_key = old.with("ssl/default.pem", FileKind::Cert, certificate("default.test"));
    assert!(pod.reload(&with_key).await.ok);
    let key = fs::metadata(pod.base().join("ssl/default.pem")).unwrap();
    assert_eq!(key.permissions().mode() & 0o777, 0o600);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn a_rejected_set_is_undone_and_a_dead_master_is_restarted() {
    let (mut pod, old, new) = pod_that_fills_at(ApplyStep::Reloading, Duration::ZERO).await;
    let invalid = new.with("haproxy.cfg", FileKind::Config, "global\n    bogus\n");
    let result = pod.reload(&invalid).await;
    assert!(!result.ok && result.rolled_back, "{result:?}");
    pod.assert_on_disk(&old);

    let before = pod.state().await.haproxy.unwrap().worker;
    pod.launch().adopt().await.unwrap().master.signal(Signal::KILL);
    pod.until_state("another worker", |state| {
        state.haproxy.as_ref().is_some_and(|haproxy| haproxy.worker != before)
    })
    .await;
    assert_settled(&pod, &old, &new, "the old set").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn a_scheduled_reload_takes_place() {
    let (mut pod, old, new) = pod_that_fills_at(ApplyStep::ConfigRenamed, Duration::from_secs(3)).await;
    assert_eq!(pod.reload(&new).await.mode, Mode::Scheduled);
    pod.until_state("the reload", |state| state.running_plan == Some(new.plan()))
        .await;
    assert_settled(&pod, &old, &new, "the new set").await;
}
