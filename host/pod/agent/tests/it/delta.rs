//! Applies that list only the changed and removed files.

use std::os::unix::fs::PermissionsExt as _;

use haptic_agent_api::{ApplyError, ApplyManifest, ApplyMode, ConflictReason, FileDelta};
use haptic_model::{FileKind, Mode, Op};

use crate::common::{Pod, Set, certificate, path};

/// Converts a complete manifest into a delta with the files whose content it sends.
fn delta(mut manifest: ApplyManifest, removed: &[&str]) -> ApplyManifest {
    let mut changed = std::mem::take(&mut manifest.files);
    changed.retain(|file| manifest.parts.contains(&file.path));
    manifest.delta = Some(FileDelta {
        changed,
        removed: removed.iter().copied().map(path).collect(),
    });
    manifest
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn delta_keeps_files_modes_inventory_and_metrics_right() {
    let mut pod = Pod::new("3.2").await;
    let set = Set::new(&pod, "", "");
    assert!(pod.reload(&set.with("old.txt", FileKind::General, "old")).await.ok);
    let next =
        set.with("secret.txt", FileKind::General, "new")
            .with("ssl/new.pem", FileKind::Cert, certificate("new.test"));
    let ops = vec![Op::CertNew {
        certificate: path("ssl/new.pem"),
    }];
    let (mut manifest, parts) = pod.manifest(&next, ApplyMode::Auto, ops).await;
    manifest
        .files
        .iter_mut()
        .for_each(|file| file.sensitive = file.path.as_str() == "secret.txt");

    let without_config = pod
        .client()
        .apply(&delta(manifest.clone(), &["haproxy.cfg"]), &parts)
        .await;
    assert!(
        matches!(without_config, Err(ApplyError::Rejected { status: 400, .. })),
        "{without_config:?}"
    );

    let result = pod
        .client()
        .apply(&delta(manifest, &["old.txt"]), &parts)
        .await
        .unwrap();
    assert_eq!((result.ok, result.mode, result.inventory), (true, Mode::Runtime, None));
    pod.assert_on_disk(&next);
    assert_eq!(
        std::fs::metadata(pod.base().join("secret.txt"))
            .unwrap()
            .permissions()
            .mode()
            & 0o777,
        0o600
    );
    assert!(pod.metrics().lines().any(|line| line == "haptic_agent_files 6"));
    let recorded = pod.state().await;
    let verified = pod.client().verified_state().await.unwrap();
    assert_eq!(
        (verified.applied_plan, verified.inventory),
        (Some(next.plan()), recorded.inventory)
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn restarted_agent_requires_a_complete_manifest() {
    let mut pod = Pod::new("3.2").await;
    let set = Set::new(&pod, "", "");
    assert!(pod.reload(&set).await.ok);
    pod.close().await;
    pod.open(None).await;
    let next = set.with("note.txt", FileKind::General, "note");
    let (manifest, parts) = pod.manifest(&next, ApplyMode::Auto, Vec::new()).await;
    match pod.client().apply(&delta(manifest.clone(), &[]), &parts).await {
        Err(ApplyError::Conflict(conflict)) => assert_eq!(conflict.reason, ConflictReason::UnknownBaseline),
        other => panic!("expected a conflict, got {other:?}"),
    }
    pod.assert_on_disk(&set);
    assert_eq!(
        pod.client().apply(&manifest, &parts).await.unwrap().mode,
        Mode::FileOnly
    );
}
