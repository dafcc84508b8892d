//! The ReloadAuthority, which records why the running iteration must be replaced and what its successor is built from.
//!
//! Every iteration has one from the start. A request during startup cancels the startup's waits. A request to an active
//! iteration is recorded, and the iteration stays active.
//!
//! An accepted candidate's snapshot is handed out only once, so a failed successor retries from live state. A newly
//! parsed configuration discards the older candidate and its reason, while the other reasons stay pending.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::cluster::config::load::AcceptedSnapshot;

/// The reason an iteration is replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReloadReason {
    /// A new configuration was accepted.
    Config,
    /// The credentials reference changed. New contents of the same Secret need no reload.
    Credentials,
    /// A watched resource is now served in a different API version.
    Schema,
}

/// A request to build a successor.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Reload<Snapshot> {
    pub reasons: BTreeSet<ReloadReason>,
    /// `None` to build from live state.
    pub snapshot: Option<Box<Snapshot>>,
}

#[derive(Debug)]
pub(crate) struct ReloadAuthority<Snapshot = AcceptedSnapshot> {
    state: Mutex<PendingReload<Snapshot>>,
    changed: watch::Sender<u64>,
}

#[derive(Debug)]
struct PendingReload<Snapshot> {
    pending: BTreeSet<ReloadReason>,
    accepted: Option<Box<Snapshot>>,
}

// === impl ReloadReason ===

impl ReloadReason {
    /// Returns whether even an unchanged configuration must be loaded again.
    pub(crate) fn invalidates_snapshots(self) -> bool {
        self == Self::Schema
    }
}

// === impl ReloadAuthority ===

impl<Snapshot> ReloadAuthority<Snapshot> {
    /// Discards the accepted candidate because a newer configuration was parsed. Returns whether there was one.
    pub(crate) fn parsed(&self) -> bool {
        let retired = {
            let mut state = self.state.lock();
            state.accepted = None;
            state.pending.remove(&ReloadReason::Config)
        };
        self.notify();
        retired
    }

    /// Records that the newest candidate passed validation.
    pub(crate) fn accepted(&self, snapshot: Snapshot) {
        let mut state = self.state.lock();
        state.accepted = Some(Box::new(snapshot));
        state.pending.insert(ReloadReason::Config);
        drop(state);
        self.notify();
    }

    pub(crate) fn schema_changed(&self) {
        self.request(ReloadReason::Schema);
    }

    pub(crate) fn credentials_changed(&self) {
        self.request(ReloadReason::Credentials);
    }

    /// Withdraws a pending credentials change because the reference was reverted.
    pub(crate) fn credentials_restored(&self) {
        self.state.lock().pending.remove(&ReloadReason::Credentials);
        self.notify();
    }

    /// Waits for a reason, then takes all pending reasons and the snapshot. Cancel-safe.
    pub(crate) async fn next(&self) -> Reload<Snapshot> {
        let mut changed = self.changed.subscribe();
        loop {
            changed.mark_unchanged();
            if let Some(reload) = self.take() {
                return reload;
            }
            if changed.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Returns a receiver that changes whenever a candidate is parsed or accepted, or the pending reasons change.
    pub(crate) fn watch(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    /// Takes the pending reload, without a snapshot that one of its reasons invalidates.
    fn take(&self) -> Option<Reload<Snapshot>> {
        let PendingReload { pending, accepted } = &mut *self.state.lock();
        if pending.is_empty() {
            return None;
        }
        let reasons = std::mem::take(pending);
        let accepted = accepted.take();
        let snapshot = accepted.filter(|_| !reasons.iter().any(|reason| reason.invalidates_snapshots()));
        Some(Reload { reasons, snapshot })
    }

    fn request(&self, reason: ReloadReason) {
        let new = self.state.lock().pending.insert(reason);
        if new {
            self.notify();
        }
    }

    fn notify(&self) {
        self.changed.send_modify(|count| *count += 1);
    }
}

impl<Snapshot> Default for ReloadAuthority<Snapshot> {
    fn default() -> Self {
        let state = PendingReload {
            pending: BTreeSet::new(),
            accepted: None,
        };
        Self {
            state: Mutex::new(state),
            changed: watch::Sender::new(0),
        }
    }
}

#[cfg(test)]
mod tests;
