//! Starts a process from the configuration that was active before it.
//!
//! That configuration is prepared first, as the predecessor against which the live one is validated. It becomes active
//! only if the live one is the same or does not pass, so an accepted change is never undone, not even briefly.

use std::{sync::Arc, time::Duration};

use haptic_util::ErrorChain;
use tokio::time::sleep;

use super::{BACKOFF, Reinitialization};
use crate::{
    accepted::not_loaded,
    cluster::{
        config::{load::LoadError, reload_authority::Reload, watch::ObservedConfig},
        iteration::{Attempt, Iteration, StartError},
        retained::last_accepted,
    },
};

/// The longest time for which the validation of the live configuration delays the start.
const VERDICT_TIMEOUT: Duration = Duration::from_mins(1);

impl Reinitialization {
    /// Activates an iteration, unless there is no usable accepted state.
    pub(super) async fn resume(&mut self) {
        let first = self
            .successor
            .insert(Iteration::new(self.shared.clone(), self.number + 1));
        first.wait_for_config().await;
        let (stored, inheritance) = last_accepted(&self.shared).await;
        self.last_good = inheritance.last_good;
        self.losses = inheritance.losses;
        let Some(stored) = stored else { return };
        if let Err(error) = Box::pin(self.prepare_stored(&stored)).await {
            self.losses.push(not_loaded(ErrorChain(&error)));
            return;
        }
        self.active_iteration = self.successor.take();
        self.retry = None;
        if let Some(attempt) = self.live_candidate(&stored).await {
            self.attempt(attempt).await;
        }
        if *self.shared.active.borrow() || self.active_iteration.is_none() {
            return;
        }
        tracing::info!(
            generation = stored.generation,
            "continuing with the last accepted configuration"
        );
        self.drop_successor().await;
        self.successor = self.active_iteration.take();
        // A live configuration that failed is retried as usual.
        let unfinished = (
            self.failures,
            self.failed.take(),
            self.retry,
            std::mem::take(&mut self.pending),
        );
        self.hand_over().await;
        if self.active_iteration.is_some() {
            (self.failures, self.failed, self.retry, self.pending) = unfinished;
        }
    }

    async fn prepare_stored(&mut self, stored: &Arc<ObservedConfig>) -> Result<(), StartError> {
        loop {
            let mut next = self.next_iteration().await;
            next.inheritance.was_active = true;
            match Box::pin(
                self.successor
                    .insert(next)
                    .prepare(Attempt::LastGood(stored.clone()), None),
            )
            .await
            {
                Ok(()) => return Ok(()),
                Err(StartError::NotAccepted(LoadError::Unresolved(_))) => sleep(BACKOFF.initial).await,
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits for the verdict of the stored configuration's ConfigChangeHandler. Returns the attempt for a live
    /// configuration that it accepts.
    async fn live_candidate(&mut self, stored: &ObservedConfig) -> Option<Attempt> {
        let authority = self.active_iteration.as_ref()?.authority.clone();
        let mut updates = self.shared.config_updates.clone();
        let mut state = self.shared.config_state.subscribe();
        let is_unchanged = async move {
            let is_stored =
                |live: &Option<Arc<ObservedConfig>>| live.as_ref().is_some_and(|live| live.is_equivalent(stored));
            updates.wait_for(is_stored).await.ok();
        };
        let Reload { reasons, snapshot } = tokio::select! {
            reload = authority.next() => reload,
            () = is_unchanged => {
                // The same configuration must pass again without what release 0.6 has tolerated.
                return self.last_good.rollback.has_tolerances.then_some(Attempt::Live { last_good: None });
            }
            _ = state.wait_for(|state| state.rejected.is_some()) => return None,
            () = sleep(VERDICT_TIMEOUT) => return None,
        };
        self.pending.extend(reasons);
        Some(
            snapshot
                .filter(|_| !self.has_invalid_snapshots())
                .map_or_else(|| self.live(), Attempt::Snapshot),
        )
    }
}
