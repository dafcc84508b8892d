//! Keeps an identity provider's keys and endpoints up to date.

mod fetch;

use std::{sync::Arc, time::Duration};

use haptic_request::CheckError;
use tokio::{
    sync::{Semaphore, watch},
    time::{Instant, sleep_until, timeout},
};

pub(crate) use self::fetch::{Metadata, Source};
use crate::{
    claims::Claims,
    token::{InvalidToken, KeySet, TokenRules},
};

/// Limits the requests that clients can cause with unknown keys.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// The age at which keys are fetched again in the background.
const REFRESH_AGE: Duration = Duration::from_mins(5);
/// The age at which a request waits for that fetch, so that a revoked key is not accepted after an idle period.
const WAIT_AGE: Duration = Duration::from_mins(10);
const MAX_WAIT: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// How long keys stay in use while the provider is down.
const MAX_AGE: Duration = Duration::from_hours(24);
/// The size of the requests that can wait for an unknown key. The other half of the check's queue is for valid tokens.
const MAX_WAITING_BYTES: usize = 4 << 20;
/// The size that a smaller request counts as, here and in that queue.
const MIN_REQUEST_BYTES: usize = 4 << 10;

/// A provider whose keys are fetched on demand, by one task at a time.
pub(crate) struct Provider {
    source: Arc<Source>,
    state: watch::Sender<State>,
    waiting_bytes: Semaphore,
}

/// The result of one fetch.
pub(crate) struct Snapshot {
    pub(crate) keys: KeySet,
    /// Empty without discovery.
    pub(crate) metadata: Metadata,
    requested_at: Instant,
}

#[derive(Default)]
struct State {
    snapshot: Option<Arc<Snapshot>>,
    /// The time and the error of the latest fetch, if it failed.
    failure: Option<(Instant, CheckError)>,
    is_fetching: bool,
}

// === impl Provider ===

impl Provider {
    pub(crate) fn new(source: Source) -> Self {
        Self {
            source: Arc::new(source),
            state: watch::Sender::default(),
            waiting_bytes: Semaphore::new(MAX_WAITING_BYTES),
        }
    }

    /// Returns the current keys and endpoints. It waits only if there are none, or if they are old.
    pub(crate) async fn snapshot(&self) -> Result<Arc<Snapshot>, CheckError> {
        let (snapshot, failed_at) = {
            let state = self.state.borrow();
            (state.snapshot.clone(), state.failure.as_ref().map(|(at, _)| *at))
        };
        let Some(snapshot) = snapshot else { return self.newer_than(None).await };
        let age = snapshot.requested_at.elapsed();
        if age >= MAX_AGE {
            return self.newer_than(Some(&snapshot)).await;
        }
        // An old failure does not show that the provider is still down.
        if age >= WAIT_AGE && failed_at.is_none_or(|at| at.elapsed() >= REFRESH_AGE) {
            if let Ok(Ok(newer)) = timeout(MAX_WAIT, self.newer_than(Some(&snapshot))).await {
                return Ok(newer);
            }
        } else if age >= REFRESH_AGE && failed_at.is_none_or(|at| at.elapsed() >= RETRY_INTERVAL) {
            self.start_fetch();
        }
        Ok(snapshot)
    }

    /// Verifies a token, starting with the keys of `snapshot`, which it replaces with those that it used last.
    ///
    /// Only keys that were requested after this call began can show that a token's key does not exist. So a provider
    /// can sign with a key as soon as it has published it.
    pub(crate) async fn verify(
        &self,
        token: &[u8],
        rules: &TokenRules,
        snapshot: &mut Arc<Snapshot>,
        request_bytes: usize,
    ) -> Result<Result<Claims, InvalidToken>, CheckError> {
        let began = Instant::now();
        loop {
            let result = rules.verify(token, &snapshot.keys);
            let lacks_key = matches!(result, Err(InvalidToken::UnknownKey | InvalidToken::Signature));
            if !lacks_key || snapshot.requested_at >= began || !rules.is_plausible(token) {
                return Ok(result);
            }
            let bytes = request_bytes.max(MIN_REQUEST_BYTES).try_into().unwrap_or(u32::MAX);
            let newer = match self.waiting_bytes.try_acquire_many(bytes) {
                Ok(_permit) => self.newer_than(Some(snapshot)).await,
                Err(_) => Err(CheckError::Unavailable("too many tokens have an unknown key".to_owned())),
            };
            match newer {
                Ok(newer) => *snapshot = newer,
                // Few providers replace a key without changing its ID.
                Err(_) if result == Err(InvalidToken::Signature) => return Ok(result),
                Err(error) => return Err(error),
            }
        }
    }

    async fn newer_than(&self, known: Option<&Arc<Snapshot>>) -> Result<Arc<Snapshot>, CheckError> {
        let mut changes = self.state.subscribe();
        loop {
            {
                let state = changes.borrow_and_update();
                if let Some(current) = &state.snapshot
                    && known.is_none_or(|known| !Arc::ptr_eq(known, current))
                {
                    return Ok(current.clone());
                }
                if let Some((at, error)) = &state.failure
                    && at.elapsed() < MIN_INTERVAL
                {
                    return Err(error.clone());
                }
            }
            self.start_fetch();
            // `self` has a sender, so the channel is open.
            let _ = changes.changed().await;
        }
    }

    /// Fetches in a task of its own, which outlasts the deadline of the request that needed it.
    fn start_fetch(&self) {
        let mut start = None;
        self.state.send_if_modified(|state| {
            if !std::mem::replace(&mut state.is_fetching, true) {
                start = Some(state.snapshot.as_ref().map_or_else(Instant::now, |it| it.requested_at + MIN_INTERVAL));
            }
            false
        });
        let Some(start) = start else { return };
        let (source, state) = (self.source.clone(), self.state.clone());
        tokio::spawn(async move {
            sleep_until(start).await;
            let requested_at = Instant::now();
            let result = source.fetch().await;
            state.send_modify(|state| {
                state.is_fetching = false;
                match result {
                    Ok((keys, metadata)) => {
                        state.snapshot = Some(Arc::new(Snapshot { keys, metadata, requested_at }));
                        state.failure = None;
                    }
                    Err(error) => {
                        if state.failure.is_none() {
                            tracing::warn!(policy = %source.policy, %error, "cannot fetch the identity provider's keys");
                        }
                        state.failure = Some((Instant::now(), error));
                    }
                }
            });
        });
    }
}
