//! Requests that the fence rejects, and the guarantee that they write nothing.

use bytes::Bytes;
use haptic_agent_api::{ApplyError, ApplyManifest, ApplyMode, Conflict, ConflictReason, FilePatch, WorkerIdentity};
use haptic_model::{Digest, FileKind, Mode, Op, PlanId};

use crate::common::{Pod, Set, backend, echo, path};

async fn serving() -> (Pod, Set) {
    let mut pod = Pod::new("3.2").await;
    let set = Set::new(
        &pod,
        &backend("be_one", &[("s1", echo("one").await)]),
        "one.test be_one\n",
    );
    assert!(pod.reload(&set).await.ok);
    (pod, set)
}

async fn expect_conflict(pod: &Pod, manifest: &ApplyManifest, parts: &[Bytes]) -> Conflict {
    match pod.client().apply(manifest, parts).await {
        Err(ApplyError::Conflict(conflict)) => *conflict,
        other => panic!("expected a conflict, got {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn rejects_stale_epoch_wrong_plan_wrong_worker_and_missing_content() {
    let (mut pod, set) = serving().await;
    let before = pod.state().await;
    let next = set.with("note.txt", FileKind::General, "next");
    let (good, parts) = pod.manifest(&next, ApplyMode::Auto, Vec::new()).await;

    let mut stale = good.clone();
    stale.token.leader_epoch = 0;
    assert_eq!(
        expect_conflict(&pod, &stale, &parts).await.reason,
        ConflictReason::StaleEpoch
    );

    let mut other_plan = good.clone();
    other_plan.expected_plan = Some(PlanId(Digest::compute(b"another")));
    let conflict = expect_conflict(&pod, &other_plan, &parts).await;
    assert_eq!(conflict.reason, ConflictReason::PrevMismatch);
    assert_eq!(
        conflict.state.applied_plan, before.applied_plan,
        "the response includes the baseline to diff against"
    );

    let mut no_plan = good.clone();
    no_plan.expected_plan = None;
    assert_eq!(
        expect_conflict(&pod, &no_plan, &parts).await.reason,
        ConflictReason::UnknownBaseline
    );

    let mut other_worker = good.clone();
    other_worker.expected_worker = Some(WorkerIdentity { pid: 1, start_ticks: 1 });
    assert_eq!(
        expect_conflict(&pod, &other_worker, &parts).await.reason,
        ConflictReason::WorkerMismatch
    );

    let mut missing = good.clone();
    missing.parts.clear();
    let conflict = expect_conflict(&pod, &missing, &[]).await;
    assert_eq!(conflict.reason, ConflictReason::Missing);
    assert_eq!(
        conflict.missing.iter().map(ToString::to_string).collect::<Vec<_>>(),
        ["note.txt"]
    );

    let mut wrong = parts.clone();
    wrong[0] = Bytes::from_static(b"NEXT");
    match pod.client().apply(&good, &wrong).await {
        Err(ApplyError::Rejected { status: 400, error }) => assert!(error.contains("note.txt"), "{error}"),
        other => panic!("expected a rejection, got {other:?}"),
    }

    pod.assert_on_disk(&set);
    let after = pod.state().await;
    assert_eq!((after.token, after.applied_plan), (before.token, before.applied_plan));
    let result = pod.client().apply(&good, &parts).await.unwrap();
    assert!(result.ok && result.mode == Mode::FileOnly, "{result:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn rejects_duplicate_paths_and_missing_configuration() {
    let (mut pod, set) = serving().await;
    let (good, parts) = pod.manifest(&set, ApplyMode::Reload, Vec::new()).await;
    let mut twice = good.clone();
    twice.files.push(twice.files[0].clone());
    let mut without_config = good.clone();
    without_config.files.retain(|file| file.path.as_str() != "haproxy.cfg");
    for (manifest, word) in [(twice, "twice"), (without_config, "haproxy.cfg")] {
        match pod.client().apply(&manifest, &parts).await {
            Err(ApplyError::Rejected { status: 400, error }) => assert!(error.contains(word), "{error}"),
            other => panic!("expected a rejection, got {other:?}"),
        }
    }
    pod.assert_on_disk(&set);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn stores_only_the_document_of_the_applied_plan() {
    let (mut pod, set) = serving().await;
    let document = Bytes::from_static(br#"{"schema_version":1}"#);
    assert!(pod.client().put_plan(set.plan(), document.clone()).await.unwrap());
    assert!(
        !pod.client()
            .put_plan(PlanId(Digest::compute(b"another")), document)
            .await
            .unwrap()
    );
    assert_eq!(
        pod.client().state(true).await.unwrap().plan.unwrap()["schema_version"],
        1
    );
    assert_eq!(pod.client().state(false).await.unwrap().plan, None);
    let next = set.with("note.txt", FileKind::General, "next");
    assert!(pod.run(&next, Vec::new()).await.ok);
    assert_eq!(
        pod.client().state(true).await.unwrap().plan,
        None,
        "the new plan's document was not stored yet"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn verification_detects_an_externally_modified_file() {
    let (pod, set) = serving().await;
    assert_eq!(
        pod.client().verified_state().await.unwrap().applied_plan,
        Some(set.plan())
    );
    std::fs::write(pod.base().join("maps/hosts.map"), "tampered x\n").unwrap();
    assert_eq!(pod.client().verified_state().await.unwrap().applied_plan, None);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn applies_a_patch_and_requests_full_content_when_the_base_differs() {
    let (mut pod, set) = serving().await;
    let set = set.with("note.txt", FileKind::General, "one two three");
    assert!(pod.run(&set, Vec::new()).await.ok);

    let next = set.with("note.txt", FileKind::General, "one 2 three");
    let (mut manifest, _) = pod.manifest(&next, ApplyMode::Auto, Vec::new()).await;
    let note = manifest
        .files
        .iter_mut()
        .find(|file| file.path.as_str() == "note.txt")
        .unwrap();
    let base = Digest::compute(b"one two three");
    note.patch = Some(FilePatch {
        base,
        offset: 4,
        replaced: 3,
        length: 1,
    });
    let part = [Bytes::from_static(b"2")];

    for wrong in [
        FilePatch {
            base: Digest::compute(b"other"),
            offset: 4,
            replaced: 3,
            length: 1,
        },
        FilePatch {
            base,
            offset: 5,
            replaced: 3,
            length: 1,
        },
        FilePatch {
            base,
            offset: 4,
            replaced: u64::MAX,
            length: 1,
        },
    ] {
        let mut manifest = manifest.clone();
        manifest
            .files
            .iter_mut()
            .for_each(|file| file.patch = file.patch.map(|_| wrong));
        let conflict = expect_conflict(&pod, &manifest, &part).await;
        assert_eq!(conflict.reason, ConflictReason::Missing, "{wrong:?}");
        assert_eq!(
            conflict.missing.iter().map(ToString::to_string).collect::<Vec<_>>(),
            ["note.txt"]
        );
        pod.assert_on_disk(&set);
    }

    // The file was modified externally, so the recorded digest matches the patch but the disk does not.
    let path = pod.base().join("note.txt");
    std::fs::write(&path, "one TWO three!").unwrap();
    assert_eq!(
        expect_conflict(&pod, &manifest, &part).await.reason,
        ConflictReason::Missing
    );
    std::fs::write(&path, "one two three").unwrap();

    let result = pod.client().apply(&manifest, &part).await.unwrap();
    assert!(result.ok, "{result:?}");
    pod.assert_on_disk(&next);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn detects_externally_modified_configuration_before_running_operations() {
    let (mut pod, set) = serving().await;
    let text = set.text("haproxy.cfg");
    let next = set
        .with("haproxy.cfg", FileKind::Config, format!("{text}# next\n"))
        .with("maps/hosts.map", FileKind::Map, "next.test be_one\n");
    let map = path("maps/hosts.map");
    let ops = vec![
        Op::MapAdd {
            map: map.clone(),
            key: "next.test".into(),
            value: "be_one".into(),
        },
        Op::MapDel {
            map,
            key: "one.test".into(),
        },
    ];
    let (mut manifest, mut parts) = pod.manifest(&next, ApplyMode::Auto, ops).await;
    let patch = FilePatch {
        base: Digest::compute(text.as_bytes()),
        offset: text.len() as u64,
        replaced: 0,
        length: 7,
    };
    manifest
        .files
        .iter_mut()
        .find(|file| file.path.as_str() == "haproxy.cfg")
        .unwrap()
        .patch = Some(patch);
    let position = manifest
        .parts
        .iter()
        .position(|part| part.as_str() == "haproxy.cfg")
        .unwrap();
    parts[position] = Bytes::from_static(b"# next\n");

    std::fs::write(pod.base().join("haproxy.cfg"), format!("{text}# theirs\n")).unwrap();
    let conflict = expect_conflict(&pod, &manifest, &parts).await;
    assert_eq!(conflict.reason, ConflictReason::Missing);
    assert_eq!(
        conflict.missing.iter().map(ToString::to_string).collect::<Vec<_>>(),
        ["haproxy.cfg"]
    );
    assert_eq!(
        (pod.get("next.test").await, pod.get("one.test").await),
        ("none".to_owned(), "one".to_owned())
    );

    let result = pod.reload(&next).await;
    assert!(result.ok, "{result:?}");
    pod.assert_on_disk(&next);
    assert_eq!(
        (pod.get("next.test").await, pod.get("one.test").await),
        ("one".to_owned(), "none".to_owned())
    );
}
