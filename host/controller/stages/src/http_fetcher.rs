//! The HTTPFetcher: fetches and refreshes the URLs that templates read, and drops those that they no longer read.
//!
//! Every replica runs it, so that followers and admission have the content. New content is validated on a copy of the
//! memo, which delays no reconciliation. The schedule is derived from the entries in the store.

use std::{
    collections::HashSet,
    ops::ControlFlow,
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_http_sources::{FetchOutcome, MAX_URLS, NewContent, Response, Update};
use haptic_model::MinorVersion;
use haptic_pipeline::{
    clock::{WallClock, sleep_until_due},
    compiled::{ActiveConfig, CompiledConfig},
    config_check::{CancelOnDrop, ConfigCheck},
    content_review::ContentReview,
};
use haptic_store::HttpEntry;
use tokio::task::{JoinError, JoinSet};

use crate::{
    bus::{EventBus, Subscription},
    events::{Event, EventKind},
    telemetry::metrics::HttpMetrics,
};

/// How often unread URLs are dropped. Finding them visits every unit.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);
/// A new leader refreshes content that is older than this, because the previous leader may have deployed newer content.
const LEADER_MAX_AGE: Duration = Duration::from_secs(5);

/// The inputs of the HTTPFetcher.
pub struct HttpFetcherInputs {
    pub compiled: ActiveConfig,
    pub checker: Arc<dyn ConfigCheck>,
    pub clock: WallClock,
    /// Returns the lowest HAProxy version in the fleet.
    pub haproxy: Box<dyn Fn() -> MinorVersion + Send + Sync>,
    pub metrics: HttpMetrics,
}

pub struct HttpFetcher {
    bus: Arc<EventBus>,
    events: Subscription,
    inputs: HttpFetcherInputs,
}

/// The running work for one configuration. Dropping it cancels that work.
#[derive(Default)]
struct Work {
    /// The keys of the entries that are being fetched or validated.
    busy: HashSet<Arc<str>>,
    fetches: JoinSet<Response>,
    /// The content that waits for the next review.
    changed: Vec<NewContent>,
    /// At most one review runs, so that each sees the content that the previous one accepted.
    review: JoinSet<Vec<Update>>,
    sweep: JoinSet<bool>,
    next_sweep: Option<Instant>,
    /// Entries whose last attempt is older than this are due.
    outdated_before: Option<Instant>,
    cancel: CancelOnDrop,
}

// === impl HttpFetcher ===

impl HttpFetcher {
    pub fn new(bus: &Arc<EventBus>, inputs: HttpFetcherInputs) -> Self {
        let events = bus.subscribe("HTTPFetcher", &[EventKind::ConfigValidated, EventKind::BecameLeader]);
        Self {
            bus: bus.clone(),
            events,
            inputs,
        }
    }

    /// Runs until the bus is closed.
    ///
    /// # Errors
    /// Fails if a fetch or a review panics.
    pub async fn run(mut self) -> Result<(), JoinError> {
        while self.run_for(self.inputs.compiled.get()).await?.is_continue() {}
        Ok(())
    }

    /// Runs until `compiled` is replaced or the bus is closed.
    async fn run_for(&mut self, compiled: Arc<CompiledConfig>) -> Result<ControlFlow<()>, JoinError> {
        let mut work = Work::default();
        loop {
            let next_fetch = self.start_fetches(&compiled, &mut work);
            self.start_review(&compiled, &mut work);
            let due = next_fetch.into_iter().chain(start_sweep(&compiled, &mut work)).min();
            tokio::select! {
                event = self.events.next() => match event {
                    None => return Ok(ControlFlow::Break(())),
                    Some(Event::BecameLeader { .. }) => work.outdated_before = Instant::now().checked_sub(LEADER_MAX_AGE),
                    Some(_) if Arc::ptr_eq(&compiled, &self.inputs.compiled.get()) => {}
                    Some(_) => return Ok(ControlFlow::Continue(())),
                },
                () = compiled.first_fetches.requested() => {}
                () = sleep_until_due(due.map(Into::into)) => {}
                Some(response) = work.fetches.join_next() => match response? {
                    Response::Settled(update) => self.apply(&compiled, &mut work, vec![update]),
                    Response::Changed(content) => work.changed.push(content),
                },
                Some(updates) = work.review.join_next() => self.apply(&compiled, &mut work, updates?),
                Some(dropped) = work.sweep.join_next() => if dropped? {
                    // A render that took its snapshot before the sweep may have begun to read a dropped URL.
                    self.bus.publish(Event::HTTPResourceUpdated { correlation: self.bus.correlate() });
                },
            }
        }
    }

    /// Starts the fetches that are due, and returns when the next one is.
    fn start_fetches(&self, compiled: &CompiledConfig, work: &mut Work) -> Option<Instant> {
        let snapshot = compiled.store.lock().snapshot();
        let contents = snapshot.http();
        self.inputs.metrics.set_urls(contents);
        let is_counted = |entry: &&HttpEntry| entry.content.is_some() || work.busy.contains(entry.request.key());
        let mut room = MAX_URLS.saturating_sub(contents.entries().filter(is_counted).count());
        let now = Instant::now();
        let mut next = None::<Instant>;
        let mut over_limit = Vec::new();
        for entry in contents.entries() {
            if work.busy.contains(entry.request.key()) {
                continue;
            }
            let is_outdated = entry.attempted < work.outdated_before;
            match if is_outdated {
                Some(now)
            } else {
                compiled.http_sources.next_attempt(entry, now)
            } {
                None => {}
                Some(due) if due > now => next = Some(next.map_or(due, |next| next.min(due))),
                Some(_) if entry.content.is_none() && room == 0 => over_limit.push(Update::over_limit(entry.clone())),
                Some(_) => {
                    room -= usize::from(entry.content.is_none());
                    work.busy.insert(entry.request.key().clone());
                    work.fetches.spawn(compiled.http_sources.clone().fetch(entry.clone()));
                }
            }
        }
        if over_limit.is_empty() {
            return next;
        }
        self.apply(compiled, work, over_limit);
        Some(now)
    }

    fn start_review(&self, compiled: &Arc<CompiledConfig>, work: &mut Work) {
        if work.changed.is_empty() || !work.review.is_empty() {
            return;
        }
        let compiled = compiled.clone();
        let changed = std::mem::take(&mut work.changed);
        let checker = self.inputs.checker.clone();
        let cancelled = work.cancel.cancellation();
        let haproxy = (self.inputs.haproxy)();
        let now = self.inputs.clock.now();
        work.review.spawn_blocking(move || {
            let memo = compiled.memo.lock().clone();
            let snapshot = compiled.store.lock().snapshot();
            let pipeline = &compiled.pipeline;
            let sources = &compiled.http_sources;
            ContentReview {
                pipeline,
                sources,
                haproxy,
                checker: Some(&*checker),
                now,
                cancelled: &cancelled,
            }
            .review(snapshot, memo, &changed)
        });
    }

    /// Stores the updates, and triggers a reconciliation if templates would see a difference.
    fn apply(&self, compiled: &CompiledConfig, work: &mut Work, updates: Vec<Update>) {
        let mut store = compiled.store.lock();
        let before = store.snapshot();
        let mut contents = before.http().clone();
        for update in updates {
            let key = update.entry.request.key();
            work.busy.remove(key);
            self.inputs.metrics.count(update.outcome);
            log(&update, contents.get(key));
            contents.insert(update.entry);
        }
        let is_changed = !contents.is_same(before.http());
        store.set_http(contents);
        drop(store);
        if is_changed {
            compiled.first_fetches.notify_updated();
            self.bus.publish(Event::HTTPResourceUpdated {
                correlation: self.bus.correlate(),
            });
        }
    }
}

/// Starts a sweep if one is due, and returns when the next one is. There is none without entries.
fn start_sweep(compiled: &Arc<CompiledConfig>, work: &mut Work) -> Option<Instant> {
    let snapshot = compiled.store.lock().snapshot();
    if !work.sweep.is_empty() || snapshot.http().entries().next().is_none() {
        return None;
    }
    let now = Instant::now();
    if work.next_sweep.take_if(|due| *due <= now).is_some() {
        let compiled = compiled.clone();
        work.sweep.spawn_blocking(move || drop_unread(&compiled));
    }
    Some(*work.next_sweep.get_or_insert(now + SWEEP_INTERVAL))
}

/// Removes the entries that the last render did not read. Returns whether there were any.
fn drop_unread(compiled: &CompiledConfig) -> bool {
    let memo = compiled.memo.lock();
    let Some((rendered, unread)) = memo.unread_http() else {
        return false;
    };
    let mut store = compiled.store.lock();
    let mut contents = store.snapshot().http().clone();
    // Content that arrived since that render may make templates read other URLs.
    if unread.is_empty() || !contents.is_same(rendered) {
        return false;
    }
    for key in &unread {
        contents.remove(key);
    }
    store.set_http(contents);
    true
}

/// Logs new content, and an error unless it repeats the previous one.
fn log(update: &Update, previous: Option<&HttpEntry>) {
    let url = update.entry.request.to_string();
    match &update.entry.error {
        None if update.outcome == FetchOutcome::Accepted => {
            let bytes = update.entry.text().map_or(0, |text| text.len());
            tracing::info!(target: "haptic::http", url, bytes, "accepted new content");
        }
        Some(error) if previous.and_then(|entry| entry.error.as_ref()) != Some(error) => {
            tracing::warn!(target: "haptic::http", url, error = &**error, "cannot update the content; retrying");
        }
        _ => {}
    }
}
