//! Patches of large files, which the agent writes after its response and keeps in its history as patches.

use std::{path::PathBuf, sync::Arc, time::Duration};

use bytes::Bytes;
use haptic_agent::{ApplyStep, Fault, FaultAction, FaultHook, FaultTarget, ScriptedFault};
use haptic_agent_api::{ApplyManifest, ApplyMode, FilePatch, PatchRange};
use haptic_model::{Content, FileKind, Mode, Op};

use crate::{
    common::{Pod, Set, path},
    crash::{assert_settled, ops, sets},
    promotion::kill_worker,
};

/// Surrounds comments of so many kilobytes in the configuration with `mark`.
fn padded(set: &Set, kilobytes: usize, mark: usize) -> Set {
    let padding: String = (0..kilobytes).map(|number| format!("# {number:997}\n")).collect();
    set.with(
        "haproxy.cfg",
        FileKind::Config,
        format!("# {mark}\n{}{padding}# {mark}\n", set.text("haproxy.cfg")),
    )
}

async fn large_sets(pod: &Pod) -> (Set, Set) {
    let (old, new) = sets(pod).await;
    (padded(&old, 1_100, 1), padded(&new, 1_100, 22))
}

/// Builds an apply that patches the files of `old`. `digest` is the sender's way to identify content.
async fn patching(
    pod: &mut Pod,
    (old, new): (&Set, &Set),
    ops: Vec<Op>,
    digest: fn(&Content) -> haptic_model::Digest,
) -> (ApplyManifest, Vec<Bytes>) {
    let (mut manifest, mut parts) = pod.manifest(new, ApplyMode::Auto, ops).await;
    for (name, part) in manifest.parts.iter().zip(&mut parts) {
        let Some((.., before)) = old.files.iter().find(|(known, ..)| known == name) else {
            continue;
        };
        let before = Content::from(before.clone());
        let after = Content::from(part.clone());
        let splices = before.diff(&after);
        let mut ranges = splices.iter().map(|splice| PatchRange {
            offset: splice.range.start as u64,
            replaced: splice.range.len() as u64,
            length: splice.text.len() as u64,
        });
        let PatchRange {
            offset,
            replaced,
            length,
        } = ranges.next().unwrap();
        let file = manifest.files.iter_mut().find(|file| file.path == *name).unwrap();
        file.patch = Some(FilePatch {
            base: digest(&before),
            offset,
            replaced,
            length,
        });
        file.digest = digest(&after);
        file.further_ranges = ranges.collect();
        *part = splices.iter().flat_map(|splice| splice.text.clone()).collect();
    }
    (manifest, parts)
}

/// Returns a pod whose agent crashes at `step` of a patch, and whether the apply was acknowledged.
async fn crashing(step: ApplyStep) -> (Pod, Set, Set, bool) {
    let mut pod = Pod::new("3.4").await;
    let (old, new) = large_sets(&pod).await;
    assert!(pod.reload(&old).await.ok);
    pod.close().await;
    pod.open(Some(Arc::new(ScriptedFault::new(step, FaultAction::Crash))))
        .await;
    let (manifest, parts) = patching(&mut pod, (&old, &new), ops(), Content::digest).await;
    let is_acknowledged = pod
        .client()
        .apply(&manifest, &parts)
        .await
        .is_ok_and(|result| result.ok);
    (pod, old, new, is_acknowledged)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-proxy"]
async fn crash_at_any_step_keeps_a_patch_that_may_have_taken_effect() {
    for step in ApplyStep::ALL.into_iter().filter(|step| *step != ApplyStep::Reloading) {
        let (mut pod, old, new, is_acknowledged) = crashing(step).await;
        let is_late = matches!(
            step,
            ApplyStep::Acknowledged | ApplyStep::ConfigRenamed | ApplyStep::Committed
        );
        assert_eq!(is_acknowledged, is_late, "{step}");
        pod.reopen_after_crash().await;
        assert_settled(&pod, &old, &new, step.name()).await;
        if is_acknowledged || matches!(step, ApplyStep::OpsRunning | ApplyStep::OpsRan) {
            pod.assert_on_disk(&new);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-proxy"]
async fn crash_between_two_files_keeps_an_acknowledged_patch_by_sha256() {
    let mut pod = Pod::new("3.4").await;
    let (small, _) = sets(&pod).await;
    let [old, new] = [1, 22].map(|mark| {
        let entries: String = (0..10_000)
            .map(|number| format!("host-{number}.test be_one\n"))
            .collect();
        padded(&small, 1_100, mark).with(
            "maps/large.map",
            FileKind::Map,
            format!("{entries}{mark}.test be_one\n"),
        )
    });
    assert!(pod.reload(&old).await.ok);
    pod.close().await;
    pod.open(Some(Arc::new(ScriptedFault::new(
        ApplyStep::FileRenamed,
        FaultAction::Crash,
    ))))
    .await;
    let ops = vec![Op::MapSet {
        map: path("maps/hosts.map"),
        key: "old.test".into(),
        value: "be_one".into(),
    }];
    let (manifest, parts) = patching(&mut pod, (&old, &new), ops, Content::sha256).await;
    assert!(pod.client().apply(&manifest, &parts).await.unwrap().ok);
    pod.reopen_after_crash().await;
    pod.until_state("the acknowledged set", |state| state.running_plan == Some(new.plan()))
        .await;
    pod.assert_on_disk(&new);
}

/// This is also what an earlier release does, which ignores the patches.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-proxy"]
async fn previous_set_is_restored_if_the_stored_patches_are_lost() {
    let (mut pod, old, new, _) = crashing(ApplyStep::Acknowledged).await;
    assert!(std::fs::read(pod.base().join("haproxy.cfg")).unwrap() == old.text("haproxy.cfg").as_bytes());
    assert!(std::fs::metadata(pod.path("state/patches.apply")).unwrap().len() < 10_000);
    std::fs::write(pod.path("state/patches.apply"), "").unwrap();
    pod.reopen_after_crash().await;
    assert_settled(&pod, &old, &new, "without patches").await;
    pod.assert_on_disk(&old);
}

/// Puts a directory where the agent stages the first file after its response.
struct BlockedStage(PathBuf);

impl FaultHook for BlockedStage {
    fn at(&self, step: ApplyStep, _: FaultTarget) -> Fault {
        if step == ApplyStep::Acknowledged {
            std::fs::create_dir(&self.0).unwrap();
        }
        Fault::Continue
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-proxy"]
async fn failed_write_after_the_response_is_repeated_and_undoes_nothing() {
    let mut pod = Pod::new("3.4").await;
    let (old, new) = large_sets(&pod).await;
    assert!(pod.reload(&old).await.ok);
    pod.close().await;
    let blocking_directory = pod.base().join(".haptic/stage/0");
    pod.open(Some(Arc::new(BlockedStage(blocking_directory.clone())))).await;
    let (manifest, parts) = patching(&mut pod, (&old, &new), ops(), Content::digest).await;
    assert!(pod.client().apply(&manifest, &parts).await.unwrap().ok);
    let state = tokio::time::timeout(Duration::from_millis(500), pod.state()).await;
    assert!(state.is_err(), "the agent reports no state while it lacks the files");
    assert_eq!(pod.get("new.test").await, "one");

    std::fs::remove_dir(blocking_directory).unwrap();
    assert_settled(&pod, &new, &new, "after the second attempt").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-proxy"]
async fn patch_by_sha256_is_written_before_the_reload_that_follows_a_failed_operation() {
    let mut pod = Pod::new("3.4").await;
    let (old, new) = large_sets(&pod).await;
    assert!(pod.reload(&old).await.ok);
    let failing = vec![Op::MapSet {
        map: path("maps/unknown.map"),
        key: "a".into(),
        value: "b".into(),
    }];
    let (manifest, parts) = patching(&mut pod, (&old, &new), failing, Content::sha256).await;
    assert_eq!(pod.client().apply(&manifest, &parts).await.unwrap().mode, Mode::Reload);
    pod.assert_on_disk(&new);
    assert_settled(&pod, &old, &new, "after the reload").await;
    // An unchanged file may be listed by its SHA-256.
    let (mut manifest, _) = pod.manifest(&new, ApplyMode::Auto, Vec::new()).await;
    manifest.parts.clear();
    assert_eq!(pod.client().apply(&manifest, &[]).await.unwrap().mode, Mode::Noop);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-proxy"]
async fn set_whose_backup_is_a_patch_can_become_the_last_known_good_one() {
    let mut pod = Pod::new("3.4").await;
    let (small, _) = sets(&pod).await;
    let sets: Vec<_> = (0..14).map(|mark| padded(&small, 4_500, mark)).collect();
    assert!(pod.reload(&sets[0]).await.ok);
    for pair in sets.windows(2) {
        let ops = vec![Op::MapSet {
            map: path("maps/hosts.map"),
            key: "old.test".into(),
            value: "be_one".into(),
        }];
        let (manifest, parts) = patching(&mut pod, (&pair[0], &pair[1]), ops, Content::digest).await;
        assert_eq!(pod.client().apply(&manifest, &parts).await.unwrap().mode, Mode::Runtime);
    }
    let (mut manifest, _) = pod.manifest(&sets[13], ApplyMode::Auto, Vec::new()).await;
    assert_eq!(
        pod.base().join(".haptic/backup").read_dir().unwrap().count(),
        8,
        "the others are patches"
    );
    manifest.validated_plan = Some(sets[10].plan());
    manifest.parts = Vec::new();
    assert_eq!(
        pod.client().apply(&manifest, &[]).await.unwrap().lkg_plan,
        Some(sets[10].plan())
    );

    // The agent falls back once HAProxy has crashed after three restarts in a row.
    for _ in 0..4 {
        kill_worker(&pod).await;
    }
    pod.until_state("the promoted set", |state| state.running_plan == Some(sets[10].plan()))
        .await;
    pod.assert_on_disk(&sets[10]);
}
