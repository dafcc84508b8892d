//! The state machine that decides what a pod should run, and when its actor acts. It does no I/O and reads no clock.

use std::time::Duration;

use haptic_util::Backoff;
use tokio::time::Instant;

use crate::deployer::inbox::{Assignment, Validated};

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(5));
/// A reload that HAProxy rejected rarely succeeds on a retry, so it backs off longer.
const REJECTION_BACKOFF: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_secs(30));
/// Interval for checking that an idle pod still runs the plan it acknowledged.
const VERIFY_INTERVAL: Duration = Duration::from_secs(1);

/// The assignments, render gate verdicts and timers of one pod. Only [`PodState::transition`] changes it.
#[derive(Debug, Default)]
pub(super) struct PodState {
    /// The newest render that passed the gate.
    validated: Option<Validated>,
    /// The last assignment that was deployed, successfully or not.
    last: Option<Assignment>,
    /// The last assignment that the pod's worker ran.
    acknowledged: Option<Assignment>,
    /// The sequence number of the last render that the pod's HAProxy loaded. Its last known good plan is at least that
    /// new.
    loaded: u64,
    retry: Option<Retry>,
    failures: u32,
    poll: Option<Instant>,
    promote: Option<Instant>,
    verify: Option<Instant>,
}

#[derive(Debug)]
struct Retry {
    due: Instant,
    assignment: Assignment,
}

/// An input of the state machine.
#[derive(Debug)]
pub(super) enum PodEvent {
    /// A render passed the gate.
    Validated(Validated),
    Assigned(Assignment),
    /// The retry is obsolete, for example because a newer assignment is waiting for a permit.
    Superseded,
    /// No permit was available for a retry.
    Throttled(Assignment),
    Deployed(Assignment),
    Failed(Assignment, Failure),
    /// The pod's worker runs this assignment.
    Acknowledged(Assignment),
    /// The pod's HAProxy loaded the render with this sequence number.
    Loaded(u64),
    /// A scheduled reload did not load the last assignment.
    ReloadFailed(Failure),
    /// The pod may not run what it should.
    Diverged,
    /// The agent must be polled after this delay, or for `None` not at all.
    PollAfter(Option<Duration>),
    /// A promotion is due.
    PromotionDue,
    /// Time has passed.
    Tick,
}

/// The cause of a failed deployment, which selects the backoff.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// The agent was unreachable or slow, or its state changed.
    Transient,
    RejectedByHaproxy,
}

/// The I/O that a transition requires.
#[derive(Debug)]
pub(super) enum PodAction {
    /// Deploy an assignment that already has a permit.
    Deploy(Assignment),
    /// Deploy an assignment if a permit is available.
    Retry(Assignment),
    Poll,
    Promote,
    Verify,
}

// === impl PodState ===

impl PodState {
    pub(super) fn transition(&mut self, event: PodEvent, now: Instant) -> Option<PodAction> {
        let immediately = |assignment| Retry { due: now, assignment };
        match event {
            PodEvent::Validated(validated) => self.validated = Some(validated),
            PodEvent::Assigned(assignment) => return Some(self.assign(assignment)),
            PodEvent::Superseded => self.retry = None,
            PodEvent::Throttled(assignment) => {
                self.retry = Some(Retry {
                    due: now + BACKOFF.initial,
                    assignment,
                });
            }
            PodEvent::Deployed(assignment) => {
                self.failures = 0;
                self.last = Some(assignment);
                self.verify = Some(now + VERIFY_INTERVAL);
            }
            PodEvent::Failed(assignment, failure) => {
                self.back_off(assignment.clone(), failure, now);
                self.last = Some(assignment);
                self.verify = Some(now + VERIFY_INTERVAL);
            }
            PodEvent::Acknowledged(assignment) => self.acknowledged = Some(assignment),
            PodEvent::Loaded(seq) => self.loaded = seq,
            PodEvent::ReloadFailed(failure) => self.back_off(self.last.clone()?, failure, now),
            PodEvent::Diverged => self.retry = self.retry.take().or_else(|| self.last.clone().map(immediately)),
            PodEvent::PollAfter(delay) => self.poll = delay.map(|delay| now + delay),
            PodEvent::PromotionDue => self.promote = Some(now),
            PodEvent::Tick => return self.tick(now),
        }
        None
    }

    /// Returns the time at which [`PodEvent::Tick`] next requires an action.
    pub(super) fn due(&self) -> Option<Instant> {
        [
            self.retry.as_ref().map(|retry| retry.due),
            self.poll,
            self.promote,
            self.verify,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Returns whether the pod ran the newest validated render before a later one replaced it.
    pub(super) fn ran_validated(&self) -> bool {
        let Some((last, validated)) = self.last.as_ref().zip(self.validated.as_ref()) else {
            return false;
        };
        (self.loaded..last.render.seq).contains(&validated.render.seq)
    }

    pub(super) fn last(&self) -> Option<&Assignment> {
        self.last.as_ref()
    }

    pub(super) fn acknowledged(&self) -> Option<&Assignment> {
        self.acknowledged.as_ref()
    }

    pub(super) fn validated(&self) -> Option<&Validated> {
        self.validated.as_ref()
    }

    pub(super) fn is_retrying(&self) -> bool {
        self.retry.is_some()
    }

    pub(super) fn is_polling(&self) -> bool {
        self.poll.is_some()
    }

    fn assign(&mut self, mut assignment: Assignment) -> PodAction {
        // The Deployer may choose a fallback before it has received the report on a newer render.
        if let Some(newer) = self
            .acknowledged
            .as_ref()
            .filter(|acknowledged| acknowledged.render.seq > assignment.render.seq)
        {
            assignment.render = newer.render.clone();
        }
        self.retry = None;
        PodAction::Deploy(assignment)
    }

    fn tick(&mut self, now: Instant) -> Option<PodAction> {
        if let Some(retry) = self.retry.take_if(|retry| retry.due <= now) {
            Some(PodAction::Retry(retry.assignment))
        } else if self.poll.take_if(|due| *due <= now).is_some() {
            Some(PodAction::Poll)
        } else if self.promote.take_if(|due| *due <= now).is_some() {
            Some(PodAction::Promote)
        } else if self.verify.is_some_and(|due| due <= now) {
            self.verify = Some(now + VERIFY_INTERVAL);
            self.retry.is_none().then_some(PodAction::Verify)
        } else {
            None
        }
    }

    fn back_off(&mut self, assignment: Assignment, failure: Failure, now: Instant) {
        let backoff = match failure {
            Failure::Transient => BACKOFF,
            Failure::RejectedByHaproxy => REJECTION_BACKOFF,
        };
        self.retry = Some(Retry {
            due: now + backoff.delay(self.failures),
            assignment,
        });
        self.failures += 1;
    }
}

#[cfg(test)]
mod tests;
