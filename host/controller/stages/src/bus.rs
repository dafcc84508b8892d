//! The EventBus: typed, buffered until started, with one coalescing mailbox per subscriber.
//!
//! A mailbox holds at most one event per (kind, key). A newer event replaces the older one, inherits its causes and
//! moves to the back, so the queue stays in publication order. Keys come from small sets, which bounds a mailbox by
//! construction. If one still reaches [`MAILBOX_KEYS`], the bus fails instead of dropping an event, and the iteration
//! stops.
//!
//! ```text
//! publish ─▶ (buffer until start) ─▶ mailbox of each subscriber ─▶ Subscription::next
//! ```

mod totals;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use thiserror::Error;
use tokio::sync::{Notify, watch};
pub use totals::BusTotals;

use crate::events::{Correlation, Event, EventKind};

/// Maximum number of distinct (kind, key) pairs queued in one mailbox.
pub const MAILBOX_KEYS: usize = 4096;
/// Maximum number of events queued for an observer before the oldest is dropped.
pub const OBSERVER_BACKLOG: usize = 256;

/// A handle to the bus or to one of its scopes. See [`EventBus::scope`].
#[derive(Debug)]
pub struct EventBus {
    shared: Arc<BusState>,
    /// `None` for the whole bus.
    scope: Option<u64>,
}

/// The receiving end of one subscriber.
#[derive(Debug)]
pub struct Subscription {
    mailbox: Arc<Mailbox>,
}

/// A mailbox overflowed, so a critical event could not be delivered.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("the mailbox of {subscriber} is full ({MAILBOX_KEYS} events queued): cannot deliver {}", kind.name())]
pub struct BusFailure {
    pub subscriber: &'static str,
    pub kind: EventKind,
}

// === impl EventBus ===

impl EventBus {
    pub fn new() -> Arc<Self> {
        Self::with_totals(&BusTotals::default())
    }

    /// Creates a bus that records its metrics in `totals`, which the buses of a process share.
    pub fn with_totals(totals: &BusTotals) -> Arc<Self> {
        let inner = Inner {
            phase: Phase::Buffering(Queue::default()),
            mailboxes: Vec::new(),
            scopes: BTreeSet::new(),
        };
        let shared = BusState {
            inner: Mutex::new(inner),
            correlations: AtomicU64::new(1),
            scopes: AtomicU64::new(0),
            failure: watch::Sender::new(None),
            totals: totals.clone(),
        };
        let shared = Arc::new(shared);
        totals.register(&shared);
        Arc::new(Self { shared, scope: None })
    }

    /// Creates a scope for stages that stop before the bus does, such as those of a leadership term. Closing the scope
    /// closes its subscriptions and drops events published through it afterwards. The rest of the bus is unaffected.
    pub fn scope(&self) -> Arc<Self> {
        let scope = self.shared.scopes.fetch_add(1, Ordering::Relaxed);
        let mut inner = self.shared.inner.lock();
        if !matches!(inner.phase, Phase::Closed) {
            inner.scopes.insert(scope);
        }
        Arc::new(Self {
            shared: self.shared.clone(),
            scope: Some(scope),
        })
    }

    pub fn correlate(&self) -> Correlation {
        Correlation(self.shared.correlations.fetch_add(1, Ordering::Relaxed))
    }

    /// Adds a subscriber that must not lose events. Events with the same kind and key are coalesced.
    pub fn subscribe(&self, subscriber: &'static str, kinds: &[EventKind]) -> Subscription {
        self.add(subscriber, kinds, Backlog::Coalesced(Queue::default()))
    }

    /// Adds an observer, which receives events without coalescing. If it falls [`OBSERVER_BACKLOG`] events behind, the
    /// oldest are dropped and counted, so it must not drive decisions.
    pub fn observe(&self, subscriber: &'static str, kinds: &[EventKind]) -> Subscription {
        self.add(subscriber, kinds, Backlog::Uncoalesced(VecDeque::new()))
    }

    /// Publishes an event without blocking. Before [`Self::start`], all events except requests and responses are
    /// buffered.
    pub fn publish(&self, event: Event) {
        let mut inner = self.shared.inner.lock();
        if self.is_closed(&inner) {
            return;
        }
        self.shared.totals.published(event.kind());
        let Inner { phase, mailboxes, .. } = &mut *inner;
        match phase {
            Phase::Buffering(queue) if !event.kind().is_scatter_gather() => {
                if queue.push(event).is_err() {
                    tracing::error!("the startup buffer of the event bus is full");
                }
            }
            Phase::Buffering(_) | Phase::Started => self.shared.deliver(mailboxes, &event),
            Phase::Closed => {}
        }
    }

    /// Delivers the buffered events in order and switches to immediate delivery.
    pub fn start(&self) {
        let mut inner = self.shared.inner.lock();
        let Phase::Buffering(mut queue) = std::mem::replace(&mut inner.phase, Phase::Started) else {
            return;
        };
        while let Some(event) = queue.pop() {
            self.shared.deliver(&inner.mailboxes, &event);
        }
    }

    /// Stops accepting events. Subscriptions end once they are drained. On a scope, closes only that scope.
    pub fn close(&self) {
        let mut inner = self.shared.inner.lock();
        let closed = match self.scope {
            None => {
                inner.phase = Phase::Closed;
                inner.scopes.clear();
                std::mem::take(&mut inner.mailboxes)
            }
            Some(scope) => {
                inner.scopes.remove(&scope);
                inner
                    .mailboxes
                    .extract_if(.., |mailbox| mailbox.scope == Some(scope))
                    .collect()
            }
        };
        for mailbox in closed {
            mailbox.state.lock().closed = true;
            mailbox.arrived.notify_one();
        }
    }

    /// Waits until a mailbox overflows.
    pub async fn failed(&self) -> BusFailure {
        let mut failure = self.shared.failure.subscribe();
        match failure.wait_for(Option::is_some).await {
            Ok(failure) => failure.clone().expect("waited for Some"),
            Err(_) => std::future::pending().await,
        }
    }

    /// Returns the number of queued events per subscriber, across all scopes.
    pub fn depths(&self) -> BTreeMap<&'static str, usize> {
        let mut depths = BTreeMap::new();
        self.shared.add_depths(&mut depths);
        depths
    }

    fn is_closed(&self, inner: &Inner) -> bool {
        self.scope.is_some_and(|scope| !inner.scopes.contains(&scope)) || matches!(inner.phase, Phase::Closed)
    }

    fn add(&self, subscriber: &'static str, kinds: &[EventKind], backlog: Backlog) -> Subscription {
        let mailbox = Arc::new(Mailbox {
            subscriber,
            scope: self.scope,
            kinds: kinds.to_vec(),
            state: Mutex::new(MailboxState { backlog, closed: false }),
            arrived: Notify::new(),
        });
        let mut inner = self.shared.inner.lock();
        if self.is_closed(&inner) {
            mailbox.state.lock().closed = true;
        } else {
            inner.mailboxes.push(mailbox.clone());
        }
        Subscription { mailbox }
    }
}

// === impl BusState ===

impl BusState {
    fn add_depths(&self, depths: &mut BTreeMap<&'static str, usize>) {
        for mailbox in &self.inner.lock().mailboxes {
            *depths.entry(mailbox.subscriber).or_default() += mailbox.depth();
        }
    }

    fn deliver(&self, mailboxes: &[Arc<Mailbox>], event: &Event) {
        let kind = event.kind();
        for mailbox in mailboxes.iter().filter(|mailbox| mailbox.kinds.contains(&kind)) {
            let mut state = mailbox.state.lock();
            match &mut state.backlog {
                Backlog::Coalesced(queue) => {
                    if queue.push(event.clone()).is_err() {
                        let failure = BusFailure {
                            subscriber: mailbox.subscriber,
                            kind,
                        };
                        self.totals.dropped_critical();
                        self.failure.send_if_modified(|current| {
                            let first = current.is_none();
                            current.get_or_insert(failure);
                            first
                        });
                    }
                }
                Backlog::Uncoalesced(queue) => {
                    if queue.len() == OBSERVER_BACKLOG {
                        queue.pop_front();
                        self.totals.observer_lost();
                    }
                    queue.push_back(event.clone());
                }
            }
            drop(state);
            mailbox.arrived.notify_one();
        }
    }
}

// === impl Subscription ===

impl Subscription {
    /// Returns the next event, or `None` once the bus is closed and the mailbox is drained. Cancel safe.
    pub async fn next(&mut self) -> Option<Event> {
        loop {
            {
                let mut state = self.mailbox.state.lock();
                if let Some(event) = state.backlog.pop() {
                    return Some(event);
                }
                if state.closed {
                    return None;
                }
            }
            self.mailbox.arrived.notified().await;
        }
    }

    /// Returns the next event without waiting.
    pub fn try_next(&mut self) -> Option<Event> {
        self.mailbox.state.lock().backlog.pop()
    }

    /// Returns the number of queued events.
    pub fn depth(&self) -> usize {
        self.mailbox.depth()
    }
}

// === impl Mailbox ===

impl Mailbox {
    fn depth(&self) -> usize {
        match &self.state.lock().backlog {
            Backlog::Coalesced(queue) => queue.events.len(),
            Backlog::Uncoalesced(queue) => queue.len(),
        }
    }
}

#[derive(Debug)]
struct BusState {
    inner: Mutex<Inner>,
    correlations: AtomicU64,
    scopes: AtomicU64,
    failure: watch::Sender<Option<BusFailure>>,
    totals: BusTotals,
}

#[derive(Debug)]
struct Inner {
    phase: Phase,
    mailboxes: Vec<Arc<Mailbox>>,
    /// The open scopes.
    scopes: BTreeSet<u64>,
}

#[derive(Debug)]
enum Phase {
    Buffering(Queue),
    Started,
    Closed,
}

#[derive(Debug)]
struct Mailbox {
    subscriber: &'static str,
    scope: Option<u64>,
    kinds: Vec<EventKind>,
    state: Mutex<MailboxState>,
    arrived: Notify,
}

#[derive(Debug)]
struct MailboxState {
    backlog: Backlog,
    closed: bool,
}

#[derive(Debug)]
enum Backlog {
    Coalesced(Queue),
    Uncoalesced(VecDeque<Event>),
}

/// A queue with at most one event per kind and key, in publication order.
#[derive(Debug, Default)]
struct Queue {
    events: BTreeMap<u64, Event>,
    positions: HashMap<(EventKind, Arc<str>), u64>,
    next: u64,
}

impl Backlog {
    fn pop(&mut self) -> Option<Event> {
        match self {
            Self::Coalesced(queue) => queue.pop(),
            Self::Uncoalesced(queue) => queue.pop_front(),
        }
    }
}

impl Queue {
    fn push(&mut self, mut event: Event) -> Result<(), Event> {
        let slot = (event.kind(), event.key());
        if let Some(older) = self
            .positions
            .remove(&slot)
            .and_then(|position| self.events.remove(&position))
        {
            event.absorb(older);
        } else if self.events.len() == MAILBOX_KEYS {
            return Err(event);
        }
        self.positions.insert(slot, self.next);
        self.events.insert(self.next, event);
        self.next += 1;
        Ok(())
    }

    fn pop(&mut self) -> Option<Event> {
        let (_, event) = self.events.pop_first()?;
        self.positions.remove(&(event.kind(), event.key()));
        Some(event)
    }
}

#[cfg(test)]
mod tests;
