//! Lets a render wait briefly for a URL that it reads for the first time. Without the wait, every change of a URL or a
//! credential would deploy one render that lacks the content.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_render::Memo;
use haptic_store::{HttpEntry, Store};
use parking_lot::{Condvar, Mutex};
use tokio::sync::Notify;

/// How long one reconciliation waits in total.
const WAIT: Duration = Duration::from_secs(2);
/// How long no render waits after a wait has timed out, so that slow URLs cannot delay every change.
const PAUSE: Duration = Duration::from_secs(10);

/// The signals between the renders of a configuration and its fetcher.
#[derive(Default)]
pub struct FirstFetches {
    requested: Notify,
    updated: Condvar,
    paused_until: Mutex<Option<Instant>>,
}

// === impl FirstFetches ===

impl FirstFetches {
    /// Adds a pending entry for each request that the memo's renders lacked, and wakes the fetcher. Returns their keys.
    pub fn request(&self, store: &Mutex<Store>, memo: &mut Memo) -> Vec<Arc<str>> {
        let missing = memo.take_missing_http();
        if missing.is_empty() {
            return Vec::new();
        }
        let mut store = store.lock();
        let mut contents = store.snapshot().http().clone();
        for request in &missing {
            if contents.get(request.key()).is_none() {
                contents.insert(HttpEntry::pending(request.clone()));
            }
        }
        store.set_http(contents);
        self.requested.notify_one();
        missing.iter().map(|request| request.key().clone()).collect()
    }

    /// Blocks until no entry of `keys` is pending, or until the time of a reconciliation that first waited at `since`
    /// is used up. Returns false if it may not wait at all.
    pub fn wait(&self, store: &Mutex<Store>, keys: &[Arc<str>], since: Instant) -> bool {
        let now = Instant::now();
        let deadline = since + WAIT;
        let mut paused_until = self.paused_until.lock();
        if now >= deadline || paused_until.is_some_and(|until| now < until) {
            return false;
        }
        let is_pending = || {
            let snapshot = store.lock().snapshot();
            keys.iter()
                .any(|key| snapshot.http().get(key).is_some_and(HttpEntry::is_pending))
        };
        while is_pending() {
            if self.updated.wait_until(&mut paused_until, deadline).timed_out() {
                *paused_until = Some(deadline + PAUSE);
                break;
            }
        }
        true
    }

    /// Waits until a render has added a pending entry.
    pub async fn requested(&self) {
        self.requested.notified().await;
    }

    /// Wakes the waiting renders. The store must not be locked.
    pub fn notify_updated(&self) {
        let _guard = self.paused_until.lock();
        self.updated.notify_all();
    }
}
