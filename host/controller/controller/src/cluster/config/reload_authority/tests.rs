#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeSet, pin::pin, task::Poll};

use super::*;

type Authority = ReloadAuthority<u32>;

fn reload(reasons: &[ReloadReason], snapshot: Option<u32>) -> Reload<u32> {
    Reload {
        reasons: reasons.iter().copied().collect(),
        snapshot: snapshot.map(Box::new),
    }
}

async fn nothing_is_pending(authority: &Authority) -> bool {
    let mut next = pin!(authority.next());
    std::future::poll_fn(|context| Poll::Ready(next.as_mut().poll(context).is_pending())).await
}

#[tokio::test]
async fn accepted_snapshot_is_handed_out_once() {
    let authority = Authority::default();
    authority.accepted(7);
    assert_eq!(authority.next().await, reload(&[ReloadReason::Config], Some(7)));
    assert!(nothing_is_pending(&authority).await);
    authority.schema_changed();
    assert_eq!(
        authority.next().await,
        reload(&[ReloadReason::Schema], None),
        "the next attempt uses live state"
    );
}

#[tokio::test]
async fn newest_accepted_snapshot_wins() {
    let authority = Authority::default();
    authority.accepted(1);
    authority.accepted(2);
    assert_eq!(authority.next().await, reload(&[ReloadReason::Config], Some(2)));
}

#[tokio::test]
async fn newly_parsed_configuration_discards_only_the_older_candidate() {
    let authority = Authority::default();
    authority.accepted(1);
    authority.credentials_changed();
    authority.schema_changed();
    assert!(authority.parsed(), "there was a candidate");
    assert!(!authority.parsed());
    let pending = BTreeSet::from([ReloadReason::Credentials, ReloadReason::Schema]);
    assert_eq!(
        authority.next().await,
        Reload {
            reasons: pending,
            snapshot: None
        },
        "these stay pending"
    );
    assert!(nothing_is_pending(&authority).await);
}

#[tokio::test]
async fn discarded_candidate_triggers_no_reload() {
    let authority = Authority::default();
    authority.accepted(1);
    authority.parsed();
    assert!(nothing_is_pending(&authority).await);
    authority.accepted(2);
    assert_eq!(authority.next().await, reload(&[ReloadReason::Config], Some(2)));
}

#[tokio::test]
async fn schema_change_invalidates_the_snapshot() {
    let authority = Authority::default();
    authority.accepted(1);
    authority.schema_changed();
    assert_eq!(
        authority.next().await,
        reload(&[ReloadReason::Config, ReloadReason::Schema], None)
    );
}

#[tokio::test]
async fn reverted_credentials_reference_triggers_no_reload() {
    let authority = Authority::default();
    authority.credentials_changed();
    authority.credentials_restored();
    assert!(nothing_is_pending(&authority).await);
}

#[tokio::test]
async fn every_change_notifies_watchers() {
    let authority = Authority::default();
    let mut changes = authority.watch();
    for update in [Authority::parsed, |authority: &Authority| {
        authority.accepted(1);
        true
    }] {
        update(&authority);
        assert!(changes.has_changed().unwrap());
        changes.mark_unchanged();
    }
    authority.schema_changed();
    assert!(changes.has_changed().unwrap());
    changes.mark_unchanged();
    authority.schema_changed();
    assert!(!changes.has_changed().unwrap(), "the reason is already pending");
}
