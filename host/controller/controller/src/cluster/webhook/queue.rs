//! The queue of admission requests awaiting a decision. Abandoned requests are removed immediately.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use haptic_admission::{AdmissionDecision, Proposal};
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, oneshot},
    time::{Instant, timeout},
};

use crate::cluster::webhook::metrics::WebhookMetrics;

/// Queue capacity. Further requests are rejected.
pub(super) const QUEUE_CAPACITY: usize = 256;
/// Maximum number of requests reviewed in one batch.
const MAX_BATCH_SIZE: usize = 64;
/// The limits of the wait for a larger batch: the length of one step, and the number of steps.
const MAX_GATHER_STEP: Duration = Duration::from_millis(100);
const MAX_GATHER_STEPS: usize = 3;

pub(super) struct AdmissionQueue {
    waiting: Mutex<QueueState>,
    /// Wakes one idle worker.
    arrived: Notify,
    /// Wakes all workers that are gathering.
    grown: Notify,
    metrics: WebhookMetrics,
}

#[derive(Default)]
struct QueueState {
    next: u64,
    tickets: Vec<Ticket>,
}

/// The effect of an allowed request. A write must not be admitted because of a change that is never stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Stored,
    DryRun,
}

/// A queued request.
pub(super) struct Ticket {
    number: u64,
    pub(super) proposal: Proposal,
    effect: Effect,
    since: Instant,
    pub(super) reply: oneshot::Sender<AdmissionDecision>,
}

/// The handler's side of a [`Ticket`].
pub(super) struct PendingDecision {
    number: u64,
    queue: Arc<AdmissionQueue>,
    decision: oneshot::Receiver<AdmissionDecision>,
}

/// The queue is full.
#[derive(Debug)]
pub(super) struct QueueFull;

// === impl AdmissionQueue ===

impl AdmissionQueue {
    pub(super) fn new(metrics: WebhookMetrics) -> Arc<Self> {
        Arc::new(Self {
            waiting: Mutex::default(),
            arrived: Notify::new(),
            grown: Notify::new(),
            metrics,
        })
    }

    pub(super) fn enqueue(self: &Arc<Self>, proposal: Proposal, effect: Effect) -> Result<PendingDecision, QueueFull> {
        let (reply, decision) = oneshot::channel();
        let mut state = self.waiting.lock();
        if state.tickets.len() >= QUEUE_CAPACITY {
            return Err(QueueFull);
        }
        let number = state.next;
        state.next += 1;
        state.tickets.push(Ticket {
            number,
            proposal,
            effect,
            since: Instant::now(),
            reply,
        });
        self.metrics.set_queue_depth(state.tickets.len());
        drop(state);
        self.arrived.notify_one();
        self.grown.notify_waiters();
        Ok(PendingDecision {
            number,
            queue: Arc::clone(self),
            decision,
        })
    }

    /// Waits for the next batch: the oldest requests with the same effect, at most one per object, up to the batch size.
    pub(super) async fn next(&self) -> Vec<Ticket> {
        loop {
            let batch = self.take_batch();
            if !batch.is_empty() {
                return batch;
            }
            self.arrived.notified().await;
        }
    }

    /// Lets the requests of concurrent `writers` accumulate after a review that lasted `took`. A batch costs little more
    /// than one request, so back-to-back reviews would keep a core busy with small batches. Once every writer is
    /// waiting for a decision, a longer wait would only delay them.
    pub(super) async fn gather(&self, writers: usize, took: Duration) {
        for _ in 0..MAX_GATHER_STEPS {
            let before = self.depth();
            let filled = timeout(
                took.min(MAX_GATHER_STEP),
                self.wait_for_depth(writers.min(MAX_BATCH_SIZE)),
            )
            .await;
            if filled.is_ok() || self.depth() <= before {
                return;
            }
        }
    }

    pub(super) fn depth(&self) -> usize {
        self.waiting.lock().tickets.len()
    }

    async fn wait_for_depth(&self, depth: usize) {
        loop {
            let grown = self.grown.notified();
            if self.depth() >= depth {
                return;
            }
            grown.await;
        }
    }

    fn take_batch(&self) -> Vec<Ticket> {
        let mut state = self.waiting.lock();
        let mut objects = BTreeSet::new();
        let mut batch = Vec::<Ticket>::new();
        let mut remaining = Vec::new();
        for ticket in state.tickets.drain(..) {
            if ticket.reply.is_closed() {
                continue;
            }
            let fits = batch.len() < MAX_BATCH_SIZE && batch.first().is_none_or(|first| first.effect == ticket.effect);
            if fits && objects.insert(ticket.proposal.object.clone()) {
                self.metrics.record_wait(ticket.since.elapsed());
                batch.push(ticket);
            } else {
                remaining.push(ticket);
            }
        }
        if !remaining.is_empty() {
            self.arrived.notify_one();
        }
        state.tickets = remaining;
        self.metrics.set_queue_depth(state.tickets.len());
        batch
    }

    fn remove(&self, number: u64) {
        let mut state = self.waiting.lock();
        state.tickets.retain(|ticket| ticket.number != number);
        self.metrics.set_queue_depth(state.tickets.len());
    }
}

// === impl PendingDecision ===

impl PendingDecision {
    /// Waits for the decision. Returns `None` on timeout or if the reviewer stopped.
    pub(super) async fn decision(mut self, budget: Duration) -> Option<AdmissionDecision> {
        timeout(budget, &mut self.decision).await.ok()?.ok()
    }
}

impl Drop for PendingDecision {
    fn drop(&mut self) {
        // Close the channel first, so that a batch under review notices too.
        self.decision.close();
        self.queue.remove(self.number);
    }
}

#[cfg(test)]
mod tests;
