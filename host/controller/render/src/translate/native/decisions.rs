//! The decisions of the translator's units.

use haptic_model::translation::{Decisions, HostResult};

use super::Host;
use crate::{decisions::Decision, session::with};

impl Host<'_, '_, '_> {
    fn record(&mut self, decision: Decision) -> HostResult<()> {
        self.look_up(|_| with(|session| session.frame().decision = Some(Box::new(decision))))
    }
}

impl Decisions for Host<'_, '_, '_> {
    fn decide(&mut self, key: &str, value: &str) -> HostResult<()> {
        self.record(Decision {
            key: key.into(),
            value: value.into(),
            is_vacant: false,
        })
    }

    fn reserve(&mut self, key: &str, value: &str) -> HostResult<()> {
        self.record(Decision {
            key: key.into(),
            value: value.into(),
            is_vacant: true,
        })
    }

    fn recall(&mut self, key: &str) -> HostResult<Option<String>> {
        self.look_up(|_| {
            with(|session| {
                session
                    .memo
                    .history
                    .newest
                    .decisions
                    .recall(key)
                    .map(ToString::to_string)
            })
        })
    }

    fn reservation_end(&mut self, key: &str) -> HostResult<Option<String>> {
        self.look_up(|_| {
            with(|session| {
                let memo = &session.memo;
                let end = memo.history.newest.decisions.reservation_end(key, memo.now)?;
                Some(jiff::Timestamp::from_second(end.0.try_into().ok()?).ok()?.to_string())
            })
        })
    }

    fn predates_decisions(&mut self) -> HostResult<bool> {
        self.look_up(|_| with(|session| session.memo.history.newest.predates_decisions))
    }
}
