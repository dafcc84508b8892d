//! Validates fetched content before it becomes active.
//!
//! The pipeline runs on one snapshot with the new content and, if that has errors, without it. Only new errors reject
//! the content, so neither unrelated bad objects nor concurrent changes can block it. Content of several URLs is
//! validated as one batch, which is split if it fails.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_http_sources::{HttpSources, MAX_URLS, NewContent, Response, Update};
use haptic_model::{Finding, MinorVersion, Severity, traits::Now};
use haptic_render::{Inputs, Memo, Quarantined};
use haptic_store::{HttpAccess, HttpContents, HttpEntry, HttpRequest, Snapshot, Store, UrlPolicy as _};

use crate::{
    config_check::{Cancellation, ConfigCheck},
    execute::{Pipeline, PipelineError},
    quarantine::Exclusions,
};

/// How long one batch may continue to fetch URLs that templates read only once they have other content.
const DEPENDENT_FETCH_TIME: Duration = Duration::from_secs(30);

/// The inputs for validating fetched content. All methods block.
pub struct ContentReview<'a> {
    pub pipeline: &'a Pipeline,
    pub sources: &'a Arc<HttpSources>,
    pub haproxy: MinorVersion,
    /// `None` skips `haproxy -c`, for commands that do not run it on their own output either.
    pub checker: Option<&'a dyn ConfigCheck>,
    pub now: Now,
    pub cancelled: &'a Cancellation,
}

/// The state of one review.
struct Progress {
    /// The snapshot with all content that has been accepted so far.
    snapshot: Arc<Snapshot>,
    /// The result for that snapshot, once it was needed.
    baseline: Option<Errors>,
    memo: Memo,
    /// The keys of the requests that are missing even without the new content.
    unrelated: BTreeSet<Arc<str>>,
    /// The last update of each request, by key.
    updates: BTreeMap<Arc<str>, Update>,
}

/// The errors of a pipeline run that produced output, or its failure.
type Errors = Result<Vec<Finding>, PipelineError>;

// === impl ContentReview ===

impl ContentReview<'_> {
    /// Fills a new store with the content that the templates read. It takes over the `inherited` content that is still
    /// allowed, and fetches and validates the rest.
    pub fn load(&self, store: &mut Store, inherited: Option<&HttpContents>, memo: &mut Memo) {
        if self.sources.is_empty() {
            return;
        }
        let mut contents = HttpContents::new(HttpAccess::Network(self.sources.clone()));
        for entry in inherited.into_iter().flat_map(HttpContents::entries) {
            if entry.content.is_some() && self.sources.check(entry.request.url()).is_ok() {
                // The source's settings may have changed, so a refresh is due.
                contents.insert(HttpEntry {
                    attempted: None,
                    ..entry.clone()
                });
            }
        }
        store.set_http(contents.clone());
        let missing = self.missing(&store.snapshot(), memo);
        let mut changed = Vec::new();
        for response in self.fetch(&contents, missing) {
            match response {
                Response::Settled(update) => contents.insert(update.entry),
                Response::Changed(content) => {
                    contents.insert(content.previous().clone());
                    changed.push(content);
                }
            }
        }
        store.set_http(contents.clone());
        if !changed.is_empty() {
            for update in self.review(store.snapshot(), memo.clone(), &changed) {
                contents.insert(update.entry);
            }
            store.set_http(contents);
        }
    }

    /// Accepts or rejects each of `changed`. The updates also cover URLs that templates read only with accepted content.
    pub fn review(&self, snapshot: Arc<Snapshot>, mut memo: Memo, changed: &[NewContent]) -> Vec<Update> {
        let unrelated = self
            .missing(&snapshot, &mut memo)
            .iter()
            .map(|request| request.key().clone())
            .collect();
        let mut progress = Progress {
            snapshot,
            baseline: None,
            memo,
            unrelated,
            updates: BTreeMap::new(),
        };
        self.review_batch(&mut progress, changed);
        progress.updates.into_values().collect()
    }

    fn review_batch(&self, progress: &mut Progress, batch: &[NewContent]) {
        if self.cancelled.is_cancelled() {
            return;
        }
        match (self.try_batch(progress, batch), batch) {
            (Ok(()), _) | (Err(_), []) => {}
            (Err(reason), [content]) => progress.record(content.rejected(&reason)),
            (Err(_), _) => {
                let (first, second) = batch.split_at(batch.len() / 2);
                self.review_batch(progress, first);
                self.review_batch(progress, second);
            }
        }
    }

    /// Accepts the whole batch, or returns the first error that it causes.
    fn try_batch(&self, progress: &mut Progress, batch: &[NewContent]) -> Result<(), String> {
        let mut updates: Vec<Update> = batch.iter().map(NewContent::accepted).collect();
        let dependent = self.fetch_dependent(progress, &mut updates);
        let Err(reason) = self.try_updates(progress, &updates) else {
            return Ok(());
        };
        if batch.len() > 1 || dependent.is_empty() {
            return Err(reason);
        }
        // The fault may lie with dependent content that the templates can do without.
        updates.extend(dependent.iter().map(|content| content.rejected(&reason)));
        self.try_updates(progress, &updates).map_err(|_| reason)?;
        self.review_batch(progress, &dependent);
        Ok(())
    }

    /// Fetches the URLs that the templates read only with `updates`, and adds their updates. Returns their content.
    fn fetch_dependent(&self, progress: &mut Progress, updates: &mut Vec<Update>) -> Vec<NewContent> {
        let started = Instant::now();
        let mut dependent = Vec::new();
        while started.elapsed() < DEPENDENT_FETCH_TIME && !self.cancelled.is_cancelled() {
            let snapshot = progress.snapshot_with(updates);
            let mut missing = self.missing(&snapshot, &mut progress.memo);
            missing.retain(|request| !progress.unrelated.contains(request.key()));
            if missing.is_empty() {
                break;
            }
            for response in self.fetch(snapshot.http(), missing) {
                match response {
                    Response::Settled(update) => updates.push(update),
                    Response::Changed(content) => {
                        updates.push(content.accepted());
                        dependent.push(content);
                    }
                }
            }
        }
        dependent
    }

    /// Accepts the updates, or returns the first error that they cause.
    fn try_updates(&self, progress: &mut Progress, updates: &[Update]) -> Result<(), String> {
        let snapshot = progress.snapshot_with(updates);
        let size = total_size(snapshot.http());
        if size > self.sources.total_limit() && size > total_size(progress.snapshot.http()) {
            return Err(self.sources.total_limit_error());
        }
        let errors = self.errors(&snapshot, &mut progress.memo);
        let errors = errors.map_err(|error| error.findings.first().map_or_else(|| error.to_string(), describe))?;
        if !errors.is_empty() {
            let Progress {
                baseline,
                snapshot,
                memo,
                ..
            } = progress;
            // Any output is better than a pipeline that fails without the new content.
            if let Ok(known) = baseline.get_or_insert_with(|| self.errors(snapshot, memo))
                && let Some(error) = first_new_error(known, &errors)
            {
                return Err(describe(error));
            }
        }
        progress.snapshot = snapshot;
        progress.baseline = Some(Ok(errors));
        for update in updates {
            progress.record(update.clone());
        }
        Ok(())
    }

    /// Renders, and returns the requests that have no entry.
    fn missing(&self, snapshot: &Arc<Snapshot>, memo: &mut Memo) -> Vec<Arc<HttpRequest>> {
        let inputs = Inputs {
            snapshot: snapshot.clone(),
            quarantined: Quarantined::default(),
            haproxy: self.haproxy,
        };
        // A missing request may fail the render. Other errors are reported by the run that follows.
        memo.set_time(self.now);
        let _ = memo.tentatively(|memo| self.pipeline.renderer.render(&inputs, memo));
        let mut missing = memo.take_missing_http();
        missing.retain(|request| snapshot.http().get(request.key()).is_none());
        missing
    }

    fn fetch(&self, contents: &HttpContents, requests: Vec<Arc<HttpRequest>>) -> Vec<Response> {
        let room = MAX_URLS.saturating_sub(contents.entries().filter(|entry| entry.content.is_some()).count());
        let mut entries: Vec<_> = requests.into_iter().map(HttpEntry::pending).collect();
        let excess = entries.split_off(room.min(entries.len()));
        let mut responses = self.sources.fetch_all(entries, self.cancelled);
        responses.extend(
            excess
                .into_iter()
                .map(|entry| Response::Settled(Update::over_limit(entry))),
        );
        responses
    }

    fn errors(&self, snapshot: &Arc<Snapshot>, memo: &mut Memo) -> Errors {
        let Self {
            pipeline,
            haproxy,
            now,
            cancelled,
            ..
        } = *self;
        let output = match self.checker {
            Some(checker) => pipeline.execute_strict(snapshot, haproxy, checker, now, memo, cancelled),
            None => pipeline.execute(snapshot, haproxy, Exclusions::default(), memo, now),
        }?;
        let mut findings = output.findings;
        findings.extend(output.rejected.into_iter().map(|rejected| rejected.finding));
        findings.retain(|finding| finding.severity == Severity::Error);
        Ok(findings)
    }
}

// === impl Progress ===

impl Progress {
    fn snapshot_with(&self, updates: &[Update]) -> Arc<Snapshot> {
        let mut contents = self.snapshot.http().clone();
        for update in updates {
            contents.insert(update.entry.clone());
        }
        Arc::new(self.snapshot.with_http(contents))
    }

    fn record(&mut self, update: Update) {
        self.updates.insert(update.entry.request.key().clone(), update);
    }
}

/// Finds an error that `known` lacks. Errors are counted by object and code, because their line numbers shift.
///
/// An object that was skipped for lack of content is exempt. It has nothing to lose, and its own errors must not keep
/// the content from other objects.
fn first_new_error<'a>(known: &[Finding], errors: &'a [Finding]) -> Option<&'a Finding> {
    let lacked_content = known.iter().filter(|error| error.code.is_fetch());
    let exempt: BTreeSet<_> = lacked_content.map(|error| &error.object).collect();
    let mut surplus = BTreeMap::new();
    for (findings, step) in [(errors, 1), (known, -1)] {
        for finding in findings {
            *surplus.entry((finding.object.clone(), finding.code)).or_insert(0_i64) += step;
        }
    }
    errors.iter().find(|error| {
        !exempt.contains(&error.object) && surplus[&(error.object.clone(), error.code)] > 0 && !known.contains(error)
    })
}

fn total_size(contents: &HttpContents) -> u64 {
    contents
        .entries()
        .filter_map(HttpEntry::text)
        .map(|text| text.len() as u64)
        .sum()
}

fn describe(error: &Finding) -> String {
    Finding {
        hint: None,
        ..error.clone()
    }
    .to_string()
}
