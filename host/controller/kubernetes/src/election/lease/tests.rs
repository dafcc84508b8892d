#![allow(clippy::unwrap_used, reason = "tests")]

use k8s_openapi::jiff::Timestamp;

use super::*;

fn settings(identity: &str) -> ElectionSettings {
    ElectionSettings::new("haptic", "haptic", identity)
}

fn at(second: i64) -> MicroTime {
    MicroTime(Timestamp::from_second(second).unwrap())
}

fn annotation(lease: &Lease) -> Option<&str> {
    lease
        .metadata
        .annotations
        .as_ref()?
        .get(FENCING_EPOCH)
        .map(String::as_str)
}

#[test]
fn first_term_creates_lease_with_epoch() {
    let Claim { lease, epoch } = Claim::new(None, &settings("a"), at(100), 0);
    let spec = lease.spec.as_ref().unwrap();
    assert_eq!((epoch, annotation(&lease)), (1, Some("1")));
    assert_eq!(
        (lease.holder(), spec.lease_duration_seconds, spec.lease_transitions),
        (Some("a"), Some(12), Some(0))
    );
    assert_eq!((lease.acquired(), &spec.renew_time), (Some(&at(100)), &Some(at(100))));
    assert_eq!(
        lease.metadata.resource_version, None,
        "a concurrent create must conflict"
    );
}

#[test]
fn epoch_exceeds_all_recorded_and_seen_epochs() {
    let epoch_for = |annotation: Option<&str>, transitions: Option<i32>, agent_epoch: u64| {
        let mut lease = Claim::new(None, &settings("a"), at(1), 0).lease;
        lease.metadata.annotations = annotation.map(|text| [(FENCING_EPOCH.to_owned(), text.to_owned())].into());
        lease.spec.as_mut().unwrap().lease_transitions = transitions;
        let claim = Claim::new(Some(&lease), &settings("b"), at(2), agent_epoch);
        assert_eq!(
            super::tests::annotation(&claim.lease),
            Some(claim.epoch.to_string().as_str())
        );
        claim.epoch
    };
    assert_eq!(epoch_for(Some("7"), Some(3), 2), 8);
    assert_eq!(epoch_for(Some("7"), Some(9), 2), 10);
    assert_eq!(epoch_for(Some("7"), Some(3), 40), 41);
    assert_eq!(epoch_for(None, None, 0), 1);
    assert_eq!(
        epoch_for(Some("seven"), Some(-3), 0),
        1,
        "an unparsable epoch is ignored"
    );
    assert_eq!(epoch_for(Some("18446744073709551614"), Some(0), 0), u64::MAX);
}

#[test]
fn counts_transitions_only_when_the_identity_changes() {
    let mut lease = Claim::new(None, &settings("a"), at(100), 0).lease;
    lease.metadata.resource_version = Some("5".to_owned());
    let other = Claim::new(Some(&lease), &settings("b"), at(200), 0).lease;
    assert_eq!(other.spec.as_ref().unwrap().lease_transitions, Some(1));
    let same = Claim::new(Some(&lease), &settings("a"), at(200), 0);
    assert_eq!(
        (same.lease.spec.as_ref().unwrap().lease_transitions, same.epoch),
        (Some(0), 2)
    );
    assert_eq!(
        same.lease.metadata.resource_version.as_deref(),
        Some("5"),
        "the write is optimistic"
    );
    assert_ne!(
        same.lease.acquired(),
        lease.acquired(),
        "the successor starts a new term"
    );
}

#[test]
fn acquire_times_increase_even_if_the_clock_goes_backwards() {
    let first = Claim::new(None, &settings("a"), at(100), 0).lease;
    let second = Claim::new(Some(&first), &settings("a"), at(40), 0).lease;
    let third = Claim::new(Some(&second), &settings("a"), at(40), 0).lease;
    assert!(first.acquired() < second.acquired() && second.acquired() < third.acquired());
}

#[test]
fn renewal_keeps_term_and_release_keeps_epoch() {
    let mut lease = Claim::new(None, &settings("a"), at(100), 6).lease;
    lease.metadata.annotations = None;
    let renewed = Claim::renewed(&lease, &settings("a"), at(105), 7).lease;
    assert_eq!((renewed.acquired(), annotation(&renewed)), (Some(&at(100)), Some("7")));
    assert_eq!(renewed.spec.as_ref().unwrap().renew_time, Some(at(105)));
    let released = Claim::released(&renewed, at(106), 7);
    assert_eq!((released.holder(), released.epoch()), (None, 7));
    assert_eq!(released.duration(), Some(Duration::from_secs(1)));
    let next = Claim::new(Some(&released), &settings("b"), at(107), 0);
    assert_eq!((next.epoch, next.lease.spec.unwrap().lease_transitions), (8, Some(1)));
}

#[test]
fn recreated_lease_keeps_term_and_drops_server_metadata() {
    let mut lease = Claim::new(None, &settings("a"), at(100), 6).lease;
    lease.metadata.resource_version = Some("5".to_owned());
    lease.metadata.uid = Some("u".to_owned());
    let recreated = Claim::renewed(&lease, &settings("a"), at(105), 7)
        .for_recreation()
        .lease;
    assert_eq!(
        (
            recreated.metadata.resource_version.as_ref(),
            recreated.metadata.uid.as_ref()
        ),
        (None, None)
    );
    assert_eq!(
        (recreated.metadata.name.as_deref(), annotation(&recreated)),
        (Some("haptic"), Some("7"))
    );
    assert_eq!(recreated.acquired(), lease.acquired());
}
