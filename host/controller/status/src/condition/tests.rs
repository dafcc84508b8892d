#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_api::ConditionStatus::{False, True};

use super::*;

fn draft(kind: &str, status: ConditionStatus, generation: i64) -> ConditionDraft {
    ConditionDraft::new(kind, status, "Reason", "message", Some(generation))
}

#[test]
fn keeps_foreign_conditions_and_updates_the_time_only_on_a_transition() {
    let theirs = draft("Theirs", True, 7).to_condition(Timestamp(30));
    let present = merged(std::slice::from_ref(&theirs), &[draft("Ours", True, 1)], Timestamp(0)).unwrap();
    assert_eq!(present[0], theirs);
    assert_eq!(present[1].last_transition_time.0.as_second(), 0);
    assert_eq!(merged(&present, &[draft("Ours", True, 1)], Timestamp(60)), None);

    let next = merged(&present, &[draft("Ours", True, 2)], Timestamp(60)).unwrap();
    assert_eq!(
        (next[1].last_transition_time.0.as_second(), next[1].observed_generation),
        (0, Some(2))
    );
    let turned = merged(&next, &[draft("Ours", False, 2)], Timestamp(60)).unwrap();
    assert_eq!(turned[1].last_transition_time.0.as_second(), 60);
    assert_eq!(turned[0], theirs);
}

#[test]
fn does_not_overwrite_a_newer_generation() {
    let present = merged(&[], &[draft("Ours", True, 5)], Timestamp(0)).unwrap();
    assert_eq!(merged(&present, &[draft("Ours", False, 4)], Timestamp(60)), None);
    assert!(merged(&present, &[draft("Ours", False, 5)], Timestamp(60)).is_some());
}

#[test]
fn pending_never_overwrites_an_existing_condition() {
    let pending = ConditionDraft::pending("Ours", "Pending", "wait", None);
    assert_eq!(
        merged(&[], std::slice::from_ref(&pending), Timestamp(0)).unwrap()[0].status,
        "Unknown"
    );
    let present = merged(&[], &[draft("Ours", True, 5)], Timestamp(0)).unwrap();
    assert_eq!(merged(&present, &[pending], Timestamp(60)), None);
}
