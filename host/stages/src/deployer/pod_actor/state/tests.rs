use haptic_agent_api::Token;

use super::*;
use crate::{deployer::concurrency::SharedLimit, testing::render};

fn assignment(seq: u64) -> Assignment {
    let token = Token { leader_epoch: 1, render_seq: seq };
    Assignment {
        deployment: seq,
        render: render(seq, &format!("# {seq}")),
        token,
        limit: SharedLimit::default().get(0),
    }
}

fn validated(seq: u64) -> PodEvent {
    PodEvent::Validated(Validated { render: assignment(seq).render, versions: [].into() })
}

fn rejected(seq: u64) -> PodEvent {
    PodEvent::Rejected { plans: vec![assignment(seq).render.plan()], since: Some(seq) }
}

fn after(events: impl IntoIterator<Item = PodEvent>, now: Instant) -> PodState {
    let mut state = PodState::default();
    for event in events {
        state.transition(event, now);
    }
    state
}

fn retried(state: &mut PodState, now: Instant) -> Option<u64> {
    match state.transition(PodEvent::Tick, now)? {
        PodAction::Retry(assignment) => Some(assignment.render.seq),
        _ => None,
    }
}

#[test]
fn holds_a_later_render_until_the_gate_releases_that_plan() {
    let now = Instant::now();
    for (released, expected) in [(3, Some(3)), (4, None)] {
        let mut state = after([rejected(2)], now);
        assert!(matches!(state.transition(PodEvent::Assigned(assignment(3)), now), Some(PodAction::ReportHeld(_))));
        assert_eq!(state.due(), None);
        state.transition(PodEvent::Released(assignment(released).render.plan()), now);
        assert_eq!(retried(&mut state, now), expected);
        assert!(matches!(state.transition(PodEvent::Assigned(assignment(5)), now), Some(PodAction::Deploy(_))));
    }
}

#[test]
fn rejection_cancels_only_the_retry_of_a_suspect_render() {
    let now = Instant::now();
    for (failed, expected) in [(1, Some(1)), (2, None), (3, None)] {
        let mut state = after([PodEvent::Failed(assignment(failed), Failure::Transient), rejected(2)], now);
        assert_eq!(retried(&mut state, now + BACKOFF.max), expected);
    }
}

#[test]
fn restores_the_newest_validated_render_unless_the_pod_loaded_a_later_one() {
    let now = Instant::now();
    for (loaded, desired, restored) in [(0, Some(1), Some(1)), (2, None, None), (3, Some(3), None)] {
        let events = [validated(1), PodEvent::Loaded(loaded), PodEvent::Deployed(assignment(3)), rejected(3)];
        let mut state = after(events, now);
        assert_eq!(state.desired().map(|desired| desired.render.seq), desired);
        state.transition(PodEvent::Reverted, now);
        assert_eq!(retried(&mut state, now), restored);
    }
}

#[test]
fn backoff_grows_until_a_deployment_succeeds() {
    let now = Instant::now();
    let failed = || PodEvent::Failed(assignment(1), Failure::RejectedByHaproxy);
    let delay = |state: PodState| state.retry.map(|retry| retry.due - now);
    assert_eq!(delay(after([failed(), failed(), PodEvent::Diverged], now)), Some(Duration::from_secs(10)));
    assert_eq!(
        delay(after([failed(), PodEvent::Deployed(assignment(1)), failed()], now)),
        Some(Duration::from_secs(5))
    );
}
