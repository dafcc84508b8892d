//! The reinitialization loop, which replaces the active iteration when the configuration changes.
//!
//! The next iteration starts alongside the active one. It takes over the Lease without a gap in leadership, and only
//! then is the old one shut down.

mod resume;

use std::{collections::BTreeSet, convert::Infallible, sync::Arc, time::Duration};

use haptic_kubernetes::StopMode;
use haptic_model::Finding;
use haptic_pipeline::{clock::sleep_until_due, load_gate::LastGood};
use haptic_util::{Backoff, ErrorChain};
use tokio::time::{Instant, sleep};

use crate::cluster::{
    config::{
        load::{AcceptedSnapshot, ConfigLoader, LoadError},
        reload_authority::{Reload, ReloadReason},
        watch::ObservedConfig,
    },
    context::ProcessContext,
    iteration::{Attempt, Iteration, StartError},
    metrics::ReinitResult,
};

/// Backoff between attempts to build an iteration.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_mins(2));
/// Uptime after which an iteration's failure no longer counts as a crash loop.
const STABLE_UPTIME: Duration = Duration::from_mins(1);
/// Polling interval for dependencies whose arrival triggers no event here.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);

/// State of the reinitialization loop: the active iteration and its successor.
pub(super) struct Reinitialization {
    shared: Arc<ProcessContext>,
    number: u64,
    active_iteration: Option<Iteration>,
    successor: Option<Iteration>,
    /// A configuration that was accepted while the first iteration was still starting.
    next: Option<Box<AcceptedSnapshot>>,
    /// Reload reasons that no successful reload has handled yet.
    pending: BTreeSet<ReloadReason>,
    failures: u32,
    /// The configuration of the last failed attempt.
    failed: Option<Arc<ObservedConfig>>,
    /// When to retry from live state.
    retry: Option<Instant>,
    /// The last active configuration, and when it became active.
    last_active: Option<(Arc<ObservedConfig>, Instant)>,
    /// Number of consecutive iterations that stopped soon after becoming active.
    short_lived: u32,
    /// The versions to fall back on while no iteration is active.
    last_good: LastGood,
    /// Warnings about the stored state that this process could not use. The first active iteration reports them.
    losses: Vec<Finding>,
}

enum BuildOutcome {
    Ready,
    Failed(StartError),
    /// A newer configuration replaced this one, or a successor is no longer needed.
    Cancelled,
}

// === impl Reinitialization ===

impl Reinitialization {
    pub(super) fn new(shared: Arc<ProcessContext>) -> Self {
        Self {
            shared,
            number: 0,
            active_iteration: None,
            successor: None,
            next: None,
            pending: BTreeSet::new(),
            failures: 0,
            failed: None,
            retry: Some(Instant::now()),
            last_active: None,
            short_lived: 0,
            last_good: LastGood::default(),
            losses: Vec::new(),
        }
    }

    /// Runs forever. The future can be dropped at any point; [`Self::shut_down`] then cleans up the iterations.
    pub(super) async fn run(&mut self) -> Infallible {
        Box::pin(self.resume()).await;
        loop {
            let Some(attempt) = self.next_attempt().await else {
                continue;
            };
            self.attempt(attempt).await;
        }
    }

    async fn attempt(&mut self, attempt: Attempt) {
        match Box::pin(self.build(attempt)).await {
            BuildOutcome::Ready => self.hand_over().await,
            BuildOutcome::Cancelled => self.shared.cluster_metrics.reinitialized(ReinitResult::Cancelled),
            BuildOutcome::Failed(error) => {
                self.shared.cluster_metrics.reinitialized(ReinitResult::Failed);
                self.failed(&error);
                self.drop_successor().await;
            }
        }
    }

    fn has_invalid_snapshots(&self) -> bool {
        self.pending.iter().any(|reason| reason.invalidates_snapshots())
    }

    /// Waits for a reason to build an iteration. Returns `None` if the active iteration stopped or the retry is
    /// obsolete.
    async fn next_attempt(&mut self) -> Option<Attempt> {
        let retry = self.retry;
        if let Some(next) = self.next.take() {
            return Some(Attempt::Snapshot(next));
        }
        if retry.is_none() {
            // No attempt follows immediately, so tear down the cancelled successor now.
            self.drop_successor().await;
        }
        let Some(active_iteration) = &mut self.active_iteration else {
            // The error can be fixed at any time, including while the failed attempt was being validated.
            let mut config_updates = self.shared.config_updates.clone();
            let has_changed = |newest: &Option<Arc<ObservedConfig>>| {
                newest
                    .as_ref()
                    .zip(self.failed.as_ref())
                    .is_some_and(|(newest, failed)| newest.differs(failed))
            };
            tokio::select! {
                () = sleep_until_due(retry) => {}
                Ok(_) = config_updates.wait_for(has_changed) => {}
            }
            return Some(self.live());
        };
        let authority = active_iteration.authority.clone();
        tokio::select! {
            ended = active_iteration.ended_early() => {
                tracing::error!(iteration = active_iteration.number, "{}", ErrorChain(&ended));
                self.handle_active_stopped().await;
                None
            }
            Reload { reasons, snapshot } = authority.next() => {
                tracing::info!(?reasons, "starting a successor iteration");
                self.pending.extend(reasons);
                self.failures = 0;
                // A reason that no successor has applied yet also invalidates this snapshot.
                let snapshot = snapshot.filter(|_| !self.has_invalid_snapshots());
                Some(snapshot.map_or_else(|| self.live(), Attempt::Snapshot))
            }
            () = sleep_until_due(retry) => {
                self.retry = None;
                // If the failed configuration was reverted or replaced, the active iteration validates the new one.
                let failed = self.shared.config_updates.borrow().clone().zip(self.failed.as_ref());
                let unchanged = failed.is_none_or(|(now, failed)| now.is_equivalent(failed));
                if !unchanged && self.pending.iter().all(|reason| *reason == ReloadReason::Config) {
                    self.pending.clear();
                    return None;
                }
                Some(self.live())
            }
        }
    }

    /// Chooses the configuration for an attempt from live state, normally the newest.
    ///
    /// If an iteration must be built but the newest configuration is rejected or has just failed, falls back to the
    /// last active one. If that fails too, attempts alternate between the two.
    fn live(&self) -> Attempt {
        let required = self.active_iteration.is_none() || self.has_invalid_snapshots();
        let last_good = self
            .last_active
            .as_ref()
            .filter(|_| required)
            .map(|(observed, _)| observed.clone());
        let newest = self.shared.config_updates.borrow().clone();
        let failed = self.failed.as_ref().filter(|_| self.failures > 0);
        let already_failed = newest.filter(|newest| failed.is_some_and(|failed| !newest.differs(failed)));
        match (last_good, already_failed) {
            (Some(last_good), Some(newest)) if !newest.is_equivalent(&last_good) => Attempt::LastGood(last_good),
            (last_good, _) => Attempt::Live { last_good },
        }
    }

    async fn next_iteration(&mut self) -> Iteration {
        self.number += 1;
        // The first iteration exists from the start, because it reports the wait for the configuration.
        let first = self.successor.take_if(|successor| successor.number == self.number);
        let mut next = first.unwrap_or_else(|| Iteration::new(self.shared.clone(), self.number));
        next.inheritance.last_good = self.last_good.clone();
        if self.last_active.is_none() {
            next.inheritance.losses.clone_from(&self.losses);
        }
        // Drop the old successor only after the next one exists, so that health checks do not report it as stopped.
        self.drop_successor().await;
        next
    }

    async fn build(&mut self, attempt: Attempt) -> BuildOutcome {
        self.retry = None;
        let mut next = self.next_iteration().await;
        // Without an active iteration, the load gate would not notice the routes that the end of the tolerances skips.
        next.inheritance.keeps_tolerances = matches!(attempt, Attempt::LastGood(_)) || self.active_iteration.is_none();
        let validated = match &attempt {
            Attempt::Snapshot(snapshot) => Some(snapshot.observed.clone()),
            Attempt::Live { .. } | Attempt::LastGood(_) => None,
        };
        let successor = self.successor.insert(next);
        let Some(active_iteration) = &mut self.active_iteration else {
            // A configuration that is accepted in the meantime cancels the startup's waits.
            let loader = successor.loader();
            return tokio::select! {
                biased;
                result = successor.prepare(attempt, None) => result.map_or_else(BuildOutcome::Failed, |()| BuildOutcome::Ready),
                newer = next_accepted_config(&self.shared, &loader, validated) => {
                    tracing::info!("accepted a newer configuration during startup; restarting the startup");
                    self.next = Some(Box::new(newer));
                    BuildOutcome::Cancelled
                }
            };
        };
        let mut reloads = active_iteration.authority.watch();
        reloads.mark_unchanged();
        tokio::select! {
            biased;
            result = successor.prepare(attempt, active_iteration.as_predecessor()) => result.map_or_else(BuildOutcome::Failed, |()| BuildOutcome::Ready),
            ended = active_iteration.ended_early() => {
                tracing::error!(iteration = active_iteration.number, "{}", ErrorChain(&ended));
                // The successor may wait for a long time while nothing deploys. Count it as failed, and retry it once
                // the last active configuration is running again.
                self.failures = self.failures.saturating_add(1);
                self.handle_active_stopped().await;
                BuildOutcome::Cancelled
            }
            Ok(()) = reloads.changed() => {
                tracing::info!("configuration changed again; cancelling the pending iteration");
                // Only the configuration reason is obsolete; the others stay pending.
                self.pending.remove(&ReloadReason::Config);
                if !self.pending.is_empty() {
                    self.retry = Some(Instant::now());
                }
                BuildOutcome::Cancelled
            }
        }
    }

    /// Ends the predecessor's term, then runs Stage 6 of the successor under the same identity.
    async fn hand_over(&mut self) {
        let Some(successor) = &mut self.successor else { return };
        let was_leader = match &mut self.active_iteration {
            Some(predecessor) => predecessor.retire().await,
            None => false,
        };
        if let Err(error) = successor.activate(was_leader).await {
            tracing::error!(
                iteration = successor.number,
                "iteration failed after the hand-over: {}",
                ErrorChain(&error)
            );
            self.shared.cluster_metrics.reinitialized(ReinitResult::Failed);
            // Neither iteration leads now, so tear down both and start over.
            self.drop_successor().await;
            self.handle_active_stopped().await;
            return;
        }
        tracing::info!(iteration = successor.number, "the iteration is active");
        self.shared.cluster_metrics.reinitialized(ReinitResult::Served);
        self.failures = 0;
        self.failed = None;
        self.retry = None;
        self.last_active = successor.observed.clone().map(|observed| (observed, Instant::now()));
        self.last_good = LastGood::default();
        self.pending.clear();
        let predecessor = std::mem::replace(&mut self.active_iteration, self.successor.take());
        self.shared.active.send_replace(true);
        if let Some(predecessor) = predecessor {
            predecessor.tear_down(StopMode::Keep).await;
        }
    }

    fn failed(&mut self, error: &StartError) {
        let observed = self.successor.as_ref().and_then(|successor| {
            successor.report_failure(error);
            successor.observed.clone()
        });
        self.failed.clone_from(&observed);
        self.failures = self.failures.saturating_add(1);
        let backoff = BACKOFF.delay(self.failures);
        self.retry = Some(Instant::now() + backoff);
        tracing::error!(
            iteration = self.number,
            ?backoff,
            "failed to start the iteration: {}",
            ErrorChain(error)
        );
        let findings: Arc<[Finding]> = match error {
            StartError::ValidationFailed(findings)
            | StartError::NotSynced(findings)
            | StartError::NotAccepted(LoadError::Rejected { findings, .. }) => findings.as_slice().into(),
            _ => return,
        };
        let rejected = observed.unwrap_or_default().rejection(findings);
        match &self.active_iteration {
            Some(active_iteration) => active_iteration.rejected(rejected),
            None => self.shared.reject(rejected),
        }
    }

    /// Tears down the stopped active iteration and schedules a retry from live state: immediately at first, with
    /// backoff if it keeps happening.
    async fn handle_active_stopped(&mut self) {
        self.shared.active.send_replace(false);
        if let Some(active_iteration) = self.active_iteration.take() {
            if let Some(predecessor) = active_iteration.as_predecessor() {
                self.last_good = predecessor.last_good().await;
            }
            active_iteration.tear_down(StopMode::Release).await;
        }
        let was_stable = self
            .last_active
            .as_ref()
            .is_some_and(|(_, since)| since.elapsed() >= STABLE_UPTIME);
        self.short_lived = if was_stable {
            0
        } else {
            self.short_lived.saturating_add(1)
        };
        let backoff = if self.short_lived > 1 {
            BACKOFF.delay(self.short_lived - 1)
        } else {
            Duration::ZERO
        };
        self.failed.clone_from(&self.shared.config_updates.borrow());
        self.retry = Some(Instant::now() + backoff);
    }

    async fn drop_successor(&mut self) {
        if let Some(successor) = self.successor.take() {
            successor.tear_down(StopMode::Keep).await;
        }
    }

    /// Ends this replica's term, and keeps the Lease until [`Self::shut_down`].
    pub(super) async fn retire(&mut self) {
        for iteration in [&mut self.successor, &mut self.active_iteration].into_iter().flatten() {
            iteration.retire().await;
        }
    }

    pub(super) async fn shut_down(mut self) {
        // Stop the successor first, because it may already hold the Lease.
        if let Some(successor) = self.successor.take() {
            successor.tear_down(StopMode::Release).await;
        }
        if let Some(active_iteration) = self.active_iteration.take() {
            active_iteration.tear_down(StopMode::Release).await;
        }
    }
}

/// Waits for a newer configuration that passes validation while the startup waits with `older`. If `older` is `None`,
/// the startup uses the first configuration that was read.
async fn next_accepted_config(
    shared: &ProcessContext,
    loader: &ConfigLoader,
    older: Option<Arc<ObservedConfig>>,
) -> AcceptedSnapshot {
    let mut config_updates = shared.config_updates.clone();
    let mut validated = match older {
        Some(older) => older,
        None => shared.observed().await,
    };
    let mut rejected = false;
    config_updates.mark_changed();
    loop {
        let recheck = tokio::select! {
            Ok(()) = config_updates.changed() => false,
            // A missing CRD or plugin module may have appeared without triggering this watch.
            () = sleep(RECHECK_INTERVAL), if rejected => true,
            else => std::future::pending().await,
        };
        let newest = config_updates.borrow_and_update().clone();
        let needs_validation = |observed: &ObservedConfig| {
            recheck || !observed.is_equivalent(&validated) || (rejected && observed.differs(&validated))
        };
        let Some(observed) = newest.filter(|observed| needs_validation(observed)) else {
            continue;
        };
        validated = observed.clone();
        match loader.load(observed).await {
            Ok(snapshot) => return snapshot,
            Err(error) => {
                tracing::warn!(
                    "a newer configuration arrived during startup but was not accepted: {}",
                    ErrorChain(&error)
                );
                rejected = true;
                if let LoadError::Rejected { findings, .. } = error {
                    shared.reject(validated.rejection(findings.into()));
                }
            }
        }
    }
}
