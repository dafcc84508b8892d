//! Keeps an identity provider's keys and endpoints up to date.

mod fetch;

use std::{sync::Arc, time::Duration};

use haptic_request_api::{CheckError, FetchedKeys, MissingKeys};
use tokio::{
    sync::{Semaphore, watch},
    time::{Instant, sleep_until, timeout_at},
};

pub(crate) use self::fetch::{Metadata, Source, TENANT_PLACEHOLDER};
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
/// The time after the start of that fetch for which requests wait.
const MAX_WAIT: Duration = Duration::from_secs(1);
/// The age at which keys are fetched again without a request, so that they are recent when an outage begins.
const IDLE_REFRESH_AGE: Duration = Duration::from_hours(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// How long keys stay in use while the provider is down.
const MAX_AGE: Duration = Duration::from_hours(24);
/// The size of the requests that can wait for an unknown key. The other half of the check's queue is for valid tokens.
const MAX_WAITING_BYTES: usize = 4 << 20;
/// The size that a smaller request counts as, here and in that queue.
const MIN_REQUEST_BYTES: usize = 4 << 10;
const MAX_ERROR_BYTES: usize = 300;

/// A provider whose keys are fetched by one task at a time.
pub(crate) struct Provider {
    pub(crate) source: Arc<Source>,
    /// Whether the latest refresh of a session has taken too long for a request to wait for it.
    pub(crate) is_slow: watch::Sender<bool>,
    state: watch::Sender<FetchState>,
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
struct FetchState {
    snapshot: Option<Arc<Snapshot>>,
    /// The time and the error of the latest fetch, if it failed.
    failure: Option<(Instant, CheckError)>,
    /// The start of the latest fetch.
    attempted_at: Option<Instant>,
    is_fetching: bool,
    unreported: Option<FetchedKeys>,
}

// === impl FetchState ===

impl FetchState {
    fn has_keys(&self) -> bool {
        self.snapshot
            .as_ref()
            .is_some_and(|snapshot| snapshot.requested_at.elapsed() < MAX_AGE)
    }
}

// === impl Provider ===

impl Provider {
    pub(crate) fn new(source: Source) -> Self {
        Self {
            source: Arc::new(source),
            is_slow: watch::Sender::default(),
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
        let Some(snapshot) = snapshot else {
            return self.newer_than(None).await;
        };
        let age = snapshot.requested_at.elapsed();
        if age >= MAX_AGE {
            return self.newer_than(Some(&snapshot)).await;
        }
        // An old failure does not show that the provider is still down.
        if age >= WAIT_AGE && failed_at.is_none_or(|at| at.elapsed() >= REFRESH_AGE) {
            if let Ok(Ok(newer)) = timeout_at(self.start_fetch() + MAX_WAIT, self.newer_than(Some(&snapshot))).await {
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
                Err(_) => Err(CheckError::Unavailable(
                    "too many tokens have an unknown key".to_owned(),
                )),
            };
            match newer {
                Ok(newer) => *snapshot = newer,
                // Few providers replace a key without changing its ID.
                Err(_) if result == Err(InvalidToken::Signature) => return Ok(result),
                Err(error) => return Err(error),
            }
        }
    }

    /// Uses the keys of an earlier process or another pod, with their age, unless it has keys.
    pub(crate) fn adopt(&self, fetched: &FetchedKeys) {
        let age = fetch::keys_age(fetched).filter(|age| *age < MAX_AGE);
        let Some(requested_at) = age.and_then(|age| Instant::now().checked_sub(age)) else {
            return;
        };
        if self.state.borrow().has_keys() {
            return;
        }
        let Ok((keys, metadata)) = self.source.parse(fetched) else {
            return;
        };
        self.state.send_modify(|state| {
            // A fetch may have finished meanwhile.
            if !state.has_keys() {
                state.snapshot = Some(Arc::new(Snapshot {
                    keys,
                    metadata,
                    requested_at,
                }));
            }
        });
    }

    /// Returns whether a fetch should start although no request needs it. Adopted keys are replaced at once.
    pub(crate) fn is_due(&self) -> bool {
        let state = self.state.borrow();
        let backoff = if state.has_keys() { REFRESH_AGE } else { RETRY_INTERVAL };
        let is_old = state
            .snapshot
            .as_ref()
            .is_none_or(|snapshot| snapshot.requested_at.elapsed() >= IDLE_REFRESH_AGE);
        let may_retry = state.failure.as_ref().is_none_or(|(at, _)| at.elapsed() >= backoff);
        state.attempted_at.is_none() || (is_old && may_retry && !state.is_fetching)
    }

    pub(crate) fn is_fetching(&self) -> bool {
        self.state.borrow().is_fetching
    }

    pub(crate) fn attempted_at(&self) -> Option<Instant> {
        self.state.borrow().attempted_at
    }

    pub(crate) fn missing_keys(&self) -> Option<MissingKeys> {
        let state = self.state.borrow();
        (!state.has_keys()).then(|| MissingKeys {
            source: self.source.id,
            error: state
                .failure
                .as_ref()
                .map(|(_, error)| haptic_util::truncate(&error.to_string(), MAX_ERROR_BYTES)),
        })
    }

    /// Returns the result of the latest fetch, once.
    pub(crate) fn take_unreported(&self) -> Option<FetchedKeys> {
        let mut fetched = None;
        self.state.send_if_modified(|state| {
            fetched = state.unreported.take();
            false
        });
        fetched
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

    /// Fetches in a task of its own, which outlasts the deadline of the request that needed it. Returns the start of
    /// that fetch, or of the one that is already running.
    pub(crate) fn start_fetch(&self) -> Instant {
        let mut start = Instant::now();
        let mut was_fetching = false;
        self.state.send_if_modified(|state| {
            was_fetching = std::mem::replace(&mut state.is_fetching, true);
            start = match state.attempted_at.filter(|_| was_fetching) {
                Some(running_since) => running_since,
                None => state
                    .snapshot
                    .as_ref()
                    .map_or(start, |snapshot| start.max(snapshot.requested_at + MIN_INTERVAL)),
            };
            state.attempted_at = Some(start);
            false
        });
        if !was_fetching {
            tokio::spawn(refresh(self.source.clone(), self.state.clone(), start));
        }
        start
    }
}

async fn refresh(source: Arc<Source>, state: watch::Sender<FetchState>, start: Instant) {
    sleep_until(start).await;
    let requested_at = Instant::now();
    let result = source
        .fetch()
        .await
        .and_then(|fetched| Ok((source.parse(&fetched)?, fetched)));
    state.send_modify(|state| {
        state.is_fetching = false;
        match result {
            Ok(((keys, metadata), fetched)) => {
                let is_new = state
                    .snapshot
                    .as_ref()
                    .is_none_or(|known| known.keys.digest != keys.digest);
                for reason in keys.skipped.iter().filter(|_| is_new) {
                    let namespace = &source.tenant;
                    let provider = source.origin();
                    tracing::warn!(namespace, provider, reason, "skipping a key of the identity provider");
                }
                state.snapshot = Some(Arc::new(Snapshot {
                    keys,
                    metadata,
                    requested_at,
                }));
                state.failure = None;
                state.unreported = Some(fetched);
            }
            Err(error) => {
                if state.failure.is_none() {
                    let namespace = &source.tenant;
                    let provider = source.origin();
                    tracing::warn!(namespace, provider, %error, "cannot fetch the identity provider's keys");
                }
                state.failure = Some((Instant::now(), error));
            }
        }
    });
}
