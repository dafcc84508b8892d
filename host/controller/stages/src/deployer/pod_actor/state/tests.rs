use haptic_agent_api::Token;

use super::*;
use crate::{deployer::concurrency::SharedLimit, testing::render};

fn assignment(seq: u64) -> Assignment {
    let token = Token {
        leader_epoch: 1,
        render_seq: seq,
    };
    Assignment {
        deployment: seq,
        render: render(seq, &format!("# {seq}")),
        token,
        limit: SharedLimit::default().get(0),
    }
}

fn after(events: impl IntoIterator<Item = PodEvent>, now: Instant) -> PodState {
    let mut state = PodState::default();
    for event in events {
        state.transition(event, now);
    }
    state
}

#[test]
fn never_returns_to_a_render_before_the_acknowledged_one() {
    let now = Instant::now();
    for (assigned, expected) in [(1, 2), (2, 2), (3, 3)] {
        let mut state = after([PodEvent::Acknowledged(assignment(2))], now);
        let action = state.transition(PodEvent::Assigned(assignment(assigned)), now);
        let Some(PodAction::Deploy(deployed)) = action else {
            panic!("{action:?}")
        };
        assert_eq!((deployed.deployment, deployed.render.seq), (assigned, expected));
    }
}

#[test]
fn backoff_grows_until_a_deployment_succeeds() {
    let now = Instant::now();
    let failed = || PodEvent::Failed(assignment(1), Failure::RejectedByHaproxy);
    let delay = |state: PodState| state.retry.map(|retry| retry.due - now);
    assert_eq!(
        delay(after([failed(), failed(), PodEvent::Diverged], now)),
        Some(Duration::from_secs(10))
    );
    assert_eq!(
        delay(after([failed(), PodEvent::Deployed(assignment(1)), failed()], now)),
        Some(Duration::from_secs(5))
    );
}
