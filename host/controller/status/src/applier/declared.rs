//! Writes the statuses and owned objects that templates declare.
//!
//! A writer lists each of its kinds when the term starts and on every drift comparison, and queues the objects that
//! differ. In between, it queues only the objects whose declaration changed. Every object has its own backoff, so a
//! rejected write blocks no other.

mod abandoned;
mod installation;
mod list_pace;
mod objects;
mod queue;
mod recreations;
mod statuses;
mod watches;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    convert::Infallible,
    sync::Arc,
    time::Duration,
};

use futures_util::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use haptic_kubernetes::{ApiError, Backoff, BackoffState};
use haptic_model::{Finding, FindingCode, ObjectKey, ObjectRef};
use haptic_pipeline::clock::sleep_until_due;
use haptic_util::{ErrorChain, RetryHints};
use thiserror::Error;
use tokio::{sync::watch, time::Instant};

use crate::applier::{WriteSettings, inputs::StatusInputs};
pub(super) use abandoned::report_abandoned;
pub(super) use installation::Installation;
use list_pace::ListPace;
pub(super) use objects::ObjectWriter;
use queue::Queue;
use recreations::Recreations;
pub(super) use statuses::StatusWriter;
pub(super) use watches::Watches;

/// Maximum number of concurrent lists and writes of one writer.
const MAX_CONCURRENT_REQUESTS: usize = 16;
/// Number of attempts after which a conflict is left to the backoff.
const MAX_ATTEMPTS: usize = 4;
/// Number of consecutive failures after which an error is reported even if it may be transient.
const REPORT_AFTER: u32 = 3;
/// Number of consecutive attempts after which a watch that lags behind the API server is reported.
const REPORT_LAG_AFTER: u32 = 6;
/// The factor by which the backoff is longer if the API server would reject the same write again.
const REJECTED_BACKOFF_FACTOR: u32 = 10;

/// The desired state of one sort of writes, and the requests that establish it. Each request works on a clone.
pub(super) trait Writer: Clone + Send + Sync + 'static {
    /// An object as the API server returned it.
    type Live: Send;
    /// The declaration that an object is known to match.
    type Written: Send;

    /// Takes the newest inputs. Returns `None` while nothing may be written.
    fn advance(&mut self, inputs: &StatusInputs) -> Option<Changes>;

    fn resources(&self) -> Vec<Arc<str>>;

    fn declared(&self) -> impl Iterator<Item = &ObjectKey>;

    /// Returns how long to wait before writing an object, or `None` if it is up to date.
    fn delay(&self, key: &ObjectKey, written: Option<&Self::Written>) -> Option<Duration>;

    /// Lists a resource and compares it with the declarations. Omits the objects that are not haptic's concern.
    fn list(&self, resource: &Arc<str>) -> impl Future<Output = Result<Listing<Self>, WriteError>> + Send;

    /// Brings one object up to date, reading it first unless `live` is given. Returns `None` if it is not declared.
    fn write(
        &self,
        key: &ObjectKey,
        live: Option<Self::Live>,
    ) -> impl Future<Output = Result<Option<Self::Written>, WriteError>> + Send;

    /// Describes a write or, without a name, the list of a resource. Also returns the object that a failure is about.
    fn describe(&self, key: &ObjectKey) -> (String, Option<ObjectRef>);
}

/// The effect of new inputs on a writer.
#[derive(Default)]
pub(super) struct Changes {
    /// The objects whose declaration may have changed.
    keys: Vec<ObjectKey>,
    /// The objects that were deleted from the cluster.
    deleted: Vec<ObjectKey>,
    /// Whether every kind must be listed again.
    relist: bool,
    /// The time at which to advance again, even without new inputs.
    recheck: Option<Instant>,
}

pub(super) type Listing<W> = Vec<(ObjectKey, Listed<<W as Writer>::Live, <W as Writer>::Written>)>;

pub(super) enum Listed<Live, Written> {
    UpToDate(Written),
    Differs(Live),
}

#[derive(Debug, Error)]
pub(super) enum WriteError {
    #[error(transparent)]
    Api(#[from] ApiError),
    /// The write is not attempted, or cannot succeed in this cluster.
    #[error("{message}")]
    Impossible { message: String, hint: &'static str },
    /// The render is based on an outdated state of this object.
    #[error("the watch has not delivered the current version of {0}")]
    WatchLags(ObjectRef),
}

/// Runs one writer.
pub(super) struct Driver<W: Writer> {
    writer: W,
    settings: WriteSettings,
    queue: Queue,
    written: HashMap<ObjectKey, W::Written>,
    /// The listed state of queued objects.
    live: HashMap<ObjectKey, W::Live>,
    /// The resources that have been listed in this term. Objects of the others wait for that.
    listed: BTreeSet<Arc<str>>,
    /// For each running list, the objects that were written since it started. Their listed state is outdated.
    listing: BTreeMap<Arc<str>, BTreeSet<ObjectKey>>,
    list_pace: ListPace,
    failures: HashMap<ObjectKey, (u32, BackoffState)>,
    recreations: Recreations,
    /// The backoff and the end of the pause while the API server is unreachable or throttles.
    outage: (BackoffState, Instant),
    findings: BTreeMap<ObjectKey, Finding>,
    /// The time at which to publish changed findings.
    report_due: Option<Instant>,
}

enum Completed<W: Writer> {
    List(ObjectKey, Result<Listing<W>, WriteError>),
    Write(ObjectKey, Result<Option<W::Written>, WriteError>),
}

/// Returns the key under which the list of a resource is queued. No object has an empty name.
fn list_key(resource: &Arc<str>) -> ObjectKey {
    ObjectKey {
        resource: resource.clone(),
        namespace: "".into(),
        name: "".into(),
    }
}

// === impl Driver ===

impl<W: Writer> Driver<W> {
    pub(super) fn new(writer: W, settings: WriteSettings) -> Self {
        Self {
            writer,
            queue: Queue::default(),
            written: HashMap::new(),
            live: HashMap::new(),
            listed: BTreeSet::new(),
            listing: BTreeMap::new(),
            list_pace: ListPace::default(),
            failures: HashMap::new(),
            recreations: Recreations::new(settings.backoff),
            outage: (settings.failures(), Instant::now()),
            findings: BTreeMap::new(),
            report_due: None,
            settings,
        }
    }

    /// Runs until it is dropped. `report` receives the findings about the writes that keep failing.
    pub(super) async fn run(
        mut self,
        mut inputs: watch::Receiver<StatusInputs>,
        report: impl Fn(Arc<[Finding]>),
    ) -> Infallible {
        let mut requests = FuturesUnordered::new();
        let mut is_active = false;
        let mut recheck = None;
        let mut must_advance = true;
        loop {
            if std::mem::take(&mut must_advance) {
                let changes = self.writer.advance(&inputs.borrow_and_update());
                is_active = changes.is_some();
                recheck = changes.as_ref().and_then(|changes| changes.recheck);
                self.enqueue(changes.unwrap_or_default());
            }
            let now = Instant::now();
            while is_active && self.outage.1 <= now && requests.len() < MAX_CONCURRENT_REQUESTS {
                let Some(key) = self.next_key(now) else { break };
                requests.push(self.request(key));
            }
            let has_room = is_active && requests.len() < MAX_CONCURRENT_REQUESTS;
            let due = self
                .queue
                .next_due()
                .filter(|_| has_room)
                .map(|due| due.max(self.outage.1));
            tokio::select! {
                Ok(()) = inputs.changed() => must_advance = true,
                () = sleep_until_due(recheck) => must_advance = true,
                Some(completed) = requests.next() => self.complete(completed),
                () = sleep_until_due(due) => {}
                () = sleep_until_due(self.report_due) => {
                    self.report_due = None;
                    report(self.findings.values().cloned().collect());
                }
            }
        }
    }

    fn enqueue(&mut self, changes: Changes) {
        if changes.relist {
            for resource in self.writer.resources() {
                self.queue.add(list_key(&resource), Instant::now());
            }
        }
        for key in &changes.deleted {
            self.written.remove(key);
            self.deleted(key);
        }
        for key in changes.keys.into_iter().chain(changes.deleted) {
            self.enqueue_if_outdated(key);
        }
    }

    /// Delays the creation of an object that keeps being deleted. Each creation may allocate something, such as a load
    /// balancer.
    fn deleted(&mut self, key: &ObjectKey) {
        if self.recreations.record_deletion(key, Instant::now()) < REPORT_AFTER {
            return;
        }
        let (what, object) = self.writer.describe(key);
        let message = format!("waiting to {what} again, because another client keeps deleting it");
        let finding = Finding::warning(FindingCode::WriteFailed, message).about(object);
        self.report(
            key.clone(),
            finding.hint("find the client in the API server's audit log, and exclude the object"),
        );
    }

    fn schedule(&mut self, key: ObjectKey, due: Instant) {
        let due = self
            .recreations
            .not_before(&key)
            .map_or(due, |earliest| earliest.max(due));
        self.queue.add(key, due);
    }

    fn enqueue_if_outdated(&mut self, key: ObjectKey) {
        if !self.listed.contains(&key.resource) {
            return;
        }
        // A failed write may have reached the object, and its finding must go when the declaration does.
        let retry = || self.failures.contains_key(&key).then_some(Duration::ZERO);
        if let Some(delay) = self.writer.delay(&key, self.written.get(&key)).or_else(retry) {
            self.schedule(key, Instant::now() + delay);
        }
    }

    /// Takes the next key that is due, and postpones the lists that are in their pause.
    fn next_key(&mut self, now: Instant) -> Option<ObjectKey> {
        loop {
            let key = self.queue.start(now)?;
            match self.list_pace.paused_until(&key.resource, now) {
                Some(end) if key.name.is_empty() => {
                    self.queue.finish(&key);
                    self.queue.add(key, end);
                }
                _ => return Some(key),
            }
        }
    }

    fn request(&mut self, key: ObjectKey) -> BoxFuture<'static, Completed<W>> {
        let writer = self.writer.clone();
        if key.name.is_empty() {
            self.list_pace.record_start(&key.resource, Instant::now());
            self.listing
                .insert(key.resource.clone(), self.queue.running().cloned().collect());
            return async move {
                let listing = writer.list(&key.resource).await;
                Completed::List(key, listing)
            }
            .boxed();
        }
        if let Some(written) = self.listing.get_mut(&key.resource) {
            written.insert(key.clone());
        }
        let live = self.live.remove(&key);
        async move {
            let written = writer.write(&key, live).await;
            Completed::Write(key, written)
        }
        .boxed()
    }

    fn complete(&mut self, completed: Completed<W>) {
        match completed {
            Completed::List(key, listing) => {
                let outdated = self.listing.remove(&key.resource).unwrap_or_default();
                self.queue.finish(&key);
                match listing {
                    Ok(listing) => {
                        self.succeeded(&key);
                        self.list_pace.record_success(&key.resource, Instant::now());
                        self.apply_listing(&key.resource, listing, &outdated);
                    }
                    Err(error) => self.failed(key, &error),
                }
            }
            Completed::Write(key, written) => {
                self.queue.finish(&key);
                self.written.remove(&key);
                match written {
                    Ok(written) => {
                        self.succeeded(&key);
                        self.written.extend(written.map(|written| (key.clone(), written)));
                        self.enqueue_if_outdated(key);
                    }
                    Err(error) => self.failed(key, &error),
                }
            }
        }
    }

    fn apply_listing(&mut self, resource: &Arc<str>, listing: Listing<W>, outdated: &BTreeSet<ObjectKey>) {
        self.listed.insert(resource.clone());
        self.written
            .retain(|key, _| key.resource != *resource || outdated.contains(key));
        let mut keys: BTreeSet<_> = self
            .writer
            .declared()
            .filter(|key| key.resource == *resource)
            .cloned()
            .collect();
        for (key, listed) in listing.into_iter().filter(|(key, _)| !outdated.contains(key)) {
            match listed {
                Listed::UpToDate(written) => {
                    self.written.insert(key.clone(), written);
                    keys.insert(key);
                }
                Listed::Differs(live) => {
                    self.live.insert(key.clone(), live);
                    let delay = self.writer.delay(&key, None).unwrap_or_default();
                    self.schedule(key, Instant::now() + delay);
                }
            }
        }
        for key in keys {
            self.enqueue_if_outdated(key);
        }
    }

    fn succeeded(&mut self, key: &ObjectKey) {
        self.outage.0.reset();
        self.failures.remove(key);
        if self.findings.remove(key).is_some() {
            self.report_soon();
        }
    }

    fn failed(&mut self, key: ObjectKey, error: &WriteError) {
        let now = Instant::now();
        let (what, object) = self.writer.describe(&key);
        let (api_error, hint) = match error {
            WriteError::Api(error) if error.is_forbidden() => (
                Some(error),
                "check the namespace's quotas and policies, and apply the output of `haptic rbac`",
            ),
            WriteError::Api(error) => (Some(error), "correct the template or the object that it renders"),
            WriteError::Impossible { hint, .. } => (None, *hint),
            WriteError::WatchLags(_) => (
                None,
                "the object stays until then; check the controller's log for watch errors",
            ),
        };
        let hints = api_error.map(|error| error as &dyn RetryHints);
        let is_outage = hints.is_some_and(|hints| hints.is_unreachable() || hints.retry_after().is_some());
        if is_outage && self.outage.1 <= now {
            let backoff = self.outage.0.next_delay(hints);
            tracing::warn!(error = %ErrorChain(error), ?backoff, "failed to {what}; pausing these writes");
            self.outage.1 = now + backoff;
        }
        let is_rejected = api_error.is_some_and(|error| error.is_permanent_rejection() || error.is_too_large());
        let (count, backoff) = self.failures.entry(key.clone()).or_insert_with(|| {
            let usual = self.settings.backoff;
            let max = if is_rejected {
                usual.max * REJECTED_BACKOFF_FACTOR
            } else {
                usual.max
            };
            (
                0,
                BackoffState::new(Backoff { max, ..usual }, self.settings.jitter.clone()),
            )
        });
        *count += 1;
        let is_persistent = match error {
            WriteError::Api(_) => is_rejected || (!is_outage && *count >= REPORT_AFTER),
            WriteError::Impossible { .. } => true,
            WriteError::WatchLags(_) => *count >= REPORT_LAG_AFTER,
        };
        let due = now + backoff.next_delay(hints);
        self.schedule(key.clone(), due);
        let message = format!("failed to {what}: {}", ErrorChain(error));
        let finding = Finding::error(FindingCode::WriteFailed, message)
            .about(object)
            .hint(hint);
        if is_persistent {
            self.report(key, finding);
        }
    }

    fn report(&mut self, key: ObjectKey, finding: Finding) {
        if self.findings.get(&key) != Some(&finding) {
            tracing::warn!(target: "haptic::finding", code = %finding.code, "{finding}");
            self.findings.insert(key, finding);
            self.report_soon();
        }
    }

    fn report_soon(&mut self) {
        self.report_due
            .get_or_insert(Instant::now() + self.settings.min_interval);
    }
}
