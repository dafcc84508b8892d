//! The inbox of one pod actor: at most one assignment (latest wins) and the latest render that passed the gate.

use std::{collections::BTreeSet, sync::Arc};

use haptic_agent_api::Token;
use haptic_model::MinorVersion;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::{
    deployer::concurrency::{ConcurrencyLimit, Permit},
    events::Render,
};

#[derive(Debug)]
pub(super) struct Inbox {
    pending: Mutex<PendingWork>,
    arrived: Notify,
}

#[derive(Clone, Debug)]
pub(super) struct Assignment {
    pub(super) deployment: u64,
    pub(super) render: Arc<Render>,
    pub(super) token: Token,
    pub(super) limit: ConcurrencyLimit,
}

/// The pending work that an actor takes from its inbox in one step.
#[derive(Debug, Default)]
pub(super) struct PendingWork {
    pub(super) assignment: Option<Assignment>,
    /// Whether an assignment stayed in the inbox to wait for a permit.
    pub(super) assignment_deferred: bool,
    pub(super) validated: Option<Validated>,
    pub(super) needs_verification: bool,
    pub(super) closed: bool,
}

/// A render that passed the gate, with the HAProxy versions that accepted it.
#[derive(Clone, Debug)]
pub(super) struct Validated {
    pub(super) render: Arc<Render>,
    pub(super) versions: BTreeSet<MinorVersion>,
}

// === impl Inbox ===

impl Inbox {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            pending: Mutex::new(PendingWork::default()),
            arrived: Notify::new(),
        })
    }

    /// Queues an assignment and returns the one it replaces.
    pub(super) fn assign(&self, assignment: Assignment) -> Option<Assignment> {
        let replaced = self.pending.lock().assignment.replace(assignment);
        self.arrived.notify_one();
        replaced
    }

    pub(super) fn validated(&self, validated: Validated) {
        self.pending.lock().validated = Some(validated);
        self.arrived.notify_one();
    }

    /// Makes the actor verify the pod's actual state before the next assignment.
    pub(super) fn request_verification(&self) {
        self.pending.lock().needs_verification = true;
    }

    pub(super) fn close(&self) {
        self.pending.lock().closed = true;
        self.arrived.notify_one();
    }

    /// Waits until there is work. Cancel safe.
    pub(super) async fn arrived(&self) {
        self.arrived.notified().await;
    }

    /// Waits for a permit for the queued assignment, or forever if there is none. Cancel safe.
    pub(super) async fn permit(&self) -> Permit {
        let limit = self
            .pending
            .lock()
            .assignment
            .as_ref()
            .map(|assignment| assignment.limit.clone());
        match limit {
            Some(limit) => limit.acquire().await,
            None => std::future::pending().await,
        }
    }

    /// Returns a permit for the queued assignment if one is available now.
    pub(super) fn try_permit(&self) -> Option<Permit> {
        self.pending.lock().assignment.as_ref()?.limit.try_acquire()
    }

    /// Takes the pending work. Without a permit, the assignment stays queued so that a newer one can replace it.
    pub(super) fn take(&self, permit: Option<&Permit>) -> PendingWork {
        let mut pending = self.pending.lock();
        let assignment = pending.assignment.take_if(|_| permit.is_none());
        let remaining = PendingWork {
            assignment,
            closed: pending.closed,
            ..PendingWork::default()
        };
        let assignment_deferred = remaining.assignment.is_some();
        PendingWork {
            assignment_deferred,
            ..std::mem::replace(&mut *pending, remaining)
        }
    }
}
