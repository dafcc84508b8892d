use haptic_model::{Digest, PlanId};

use crate::{events::GateVerdict, latch::Latch, testing::rejected_verdict};

#[test]
fn first_render_of_term_waits_for_verdict() {
    let mut latch = Latch::closed();
    assert!(!latch.admit(plan("a")));
    latch.record_verdict(plan("a"), &GateVerdict::Passed);
    assert!(latch.admit(plan("b")));
}

#[test]
fn rejection_holds_renders_until_newest_passes() {
    let mut latch = open();
    assert!(latch.admit(plan("bad")));
    latch.record_verdict(plan("bad"), &rejected_verdict());
    assert!(!latch.admit(plan("later")));
    assert!(!latch.admit(plan("latest")));
    latch.record_verdict(plan("later"), &GateVerdict::Passed);
    assert!(latch.is_closed(), "the latest render has not been checked");
    latch.record_verdict(plan("latest"), &GateVerdict::Passed);
    assert!(!latch.is_closed());
}

#[test]
fn rejected_plan_closes_latch_when_it_reappears() {
    let mut latch = open();
    latch.record_verdict(plan("bad"), &rejected_verdict());
    assert!(!latch.admit(plan("good")));
    latch.record_verdict(plan("good"), &GateVerdict::Passed);
    assert!(!latch.admit(plan("bad")));
    assert!(!latch.admit(plan("good")));
}

#[test]
fn pass_of_render_admitted_before_rejection_opens_latch() {
    let mut latch = open();
    assert!(latch.admit(plan("old")) && latch.admit(plan("new")));
    latch.record_verdict(plan("old"), &rejected_verdict());
    assert!(latch.is_closed());
    latch.record_verdict(plan("new"), &GateVerdict::Passed);
    assert!(!latch.is_closed());
}

fn open() -> Latch {
    let mut latch = Latch::closed();
    latch.admit(plan("first"));
    latch.record_verdict(plan("first"), &GateVerdict::Passed);
    latch
}

fn plan(text: &str) -> PlanId {
    PlanId(Digest::compute(text.as_bytes()))
}
