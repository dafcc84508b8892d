//! Limits the number of pods that are deployed to concurrently.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A semaphore sized by `deployment.maxParallel`, or `None` for no limit.
#[derive(Clone, Debug)]
pub(super) struct ConcurrencyLimit(Option<Arc<Semaphore>>);

/// The current limit, shared by all assignments made under it. When the limit changes, applies that hold a permit of
/// the old one finish alongside the first ones of the new.
#[derive(Debug)]
pub(super) struct SharedLimit {
    max: u32,
    limit: ConcurrencyLimit,
}

/// A permit to deploy to one pod, released on drop.
#[derive(Debug)]
pub(super) struct Permit(
    #[expect(dead_code, reason = "held only to be released on drop")] Option<OwnedSemaphorePermit>,
);

// === impl SharedLimit ===

impl SharedLimit {
    /// Returns the shared limit for `max`, where 0 means unlimited.
    pub(super) fn get(&mut self, max: u32) -> ConcurrencyLimit {
        if max != self.max {
            let permits = usize::try_from(max)
                .unwrap_or(Semaphore::MAX_PERMITS)
                .min(Semaphore::MAX_PERMITS);
            let limit = ConcurrencyLimit((max > 0).then(|| Arc::new(Semaphore::new(permits))));
            *self = Self { max, limit };
        }
        self.limit.clone()
    }
}

impl Default for SharedLimit {
    fn default() -> Self {
        Self {
            max: 0,
            limit: ConcurrencyLimit(None),
        }
    }
}

// === impl ConcurrencyLimit ===

impl ConcurrencyLimit {
    /// Waits for a permit. Cancelling is safe but loses the position in the queue.
    pub(super) async fn acquire(&self) -> Permit {
        match &self.0 {
            None => Permit(None),
            Some(limit) => Permit(Some(
                Arc::clone(limit)
                    .acquire_owned()
                    .await
                    .expect("the semaphore is never closed"),
            )),
        }
    }

    /// Returns a permit if one is available now.
    pub(super) fn try_acquire(&self) -> Option<Permit> {
        match &self.0 {
            None => Some(Permit(None)),
            Some(limit) => Arc::clone(limit)
                .try_acquire_owned()
                .ok()
                .map(|permit| Permit(Some(permit))),
        }
    }
}
