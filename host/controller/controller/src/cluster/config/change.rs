//! The ConfigChangeHandler, which validates configuration changes while an iteration is active.
//!
//! It validates one candidate at a time, and a newer candidate cancels the running validation, unless edits have
//! done so for too long. An accepted snapshot goes to the ReloadAuthority. A rejected candidate is reported and changes nothing.

use std::{sync::Arc, time::Duration};

use haptic_model::Finding;
use haptic_pipeline::clock::sleep_until_due;
use haptic_stages::{bus::EventBus, events::Event};
use haptic_status::config_state::{ConfigState, RejectedGeneration};
use haptic_util::Backoff;
use tokio::{sync::watch, task::JoinHandle, time::Instant};
use tokio_util::sync::CancellationToken;

use crate::{
    cluster::config::{
        load::{AcceptedSnapshot, ConfigLoader, LoadError},
        reload_authority::ReloadAuthority,
        watch::{ConfigUpdates, ObservedConfig},
    },
    edit_backlog::EditBacklog,
};

pub(crate) struct ConfigChangeHandler {
    pub bus: Arc<EventBus>,
    pub config_updates: ConfigUpdates,
    /// The configuration that the iteration runs.
    pub active: Arc<ObservedConfig>,
    /// Whether the iteration started without plugin modules that may still arrive, or with data files that may change.
    pub active_awaits_dependencies: bool,
    pub loader: ConfigLoader,
    /// Changes whenever the API server may serve a different set of resources.
    pub definitions: watch::Receiver<u64>,
    pub authority: Arc<ReloadAuthority>,
    pub config_state: Arc<watch::Sender<Arc<ConfigState>>>,
    pub stop: CancellationToken,
}

/// A running validation of a candidate.
struct ValidationTask {
    observed: Arc<ObservedConfig>,
    result: JoinHandle<Result<AcceptedSnapshot, LoadError>>,
}

/// The most recently validated candidate.
struct LastCandidate {
    observed: Arc<ObservedConfig>,
    /// Whether it was validated without plugin modules that may still arrive.
    awaits_dependencies: bool,
    /// Set if it failed on a dependency whose arrival triggers no event, so that validation is retried.
    retry: Option<Retry>,
    rejected: bool,
}

#[derive(Clone, Copy)]
struct Retry {
    due: Instant,
    /// Doubles on each retry, because every retry runs all of the configuration's tests.
    backoff: Duration,
}

// === impl ConfigChangeHandler ===

impl ConfigChangeHandler {
    /// Runs until `stop` is cancelled.
    pub(crate) async fn run(mut self) {
        let mut modules = self.loader.gate.loader.modules().changed();
        // A module may have arrived since the iteration started.
        modules.mark_changed();
        let mut last = LastCandidate {
            observed: self.active.clone(),
            awaits_dependencies: self.active_awaits_dependencies,
            retry: None,
            rejected: false,
        };
        let mut task: Option<ValidationTask> = None;
        let mut backlog = EditBacklog::default();
        // Until then, newer configurations wait for the current candidate to become active or to be rejected.
        let mut hold: Option<Instant> = None;
        let mut rejections = self.config_state.subscribe();
        // Pick up changes made while the iteration was starting.
        self.config_updates.mark_changed();
        loop {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => break,
                () = wait_for_release(hold, &mut rejections, &last.observed), if hold.is_some() => {
                    hold = None;
                    backlog.clear();
                }
                changed = self.config_updates.changed(), if hold.is_none() => {
                    if changed.is_err() {
                        break;
                    }
                    let newest = self.config_updates.borrow_and_update().clone();
                    let Some(observed) = newest else { continue };
                    if !observed.is_equivalent(&last.observed) {
                        if last.rejected || last.observed.is_equivalent(&self.active) {
                            backlog.clear();
                        } else {
                            backlog.record_cancelled();
                        }
                        let is_held = backlog.is_overdue() && !observed.is_equivalent(&self.active);
                        hold = is_held.then(|| Instant::now() + MAX_HOLD);
                        last = LastCandidate { observed: observed.clone(), awaits_dependencies: false, retry: None, rejected: false };
                        self.handle_candidate(observed, &mut task);
                    } else if last.rejected && observed.has_other_credentials(&last.observed) {
                        // The new credentials may fix the rejection.
                        last.observed = observed.clone();
                        self.start_validation(observed, &mut task);
                    }
                }
                result = task_result(&mut task) => {
                    if let Some(task) = task.take() {
                        last = self.conclude(task.observed, result, last.retry);
                        modules.mark_changed();
                        // A missing dependency may have arrived during validation.
                        self.config_updates.mark_changed();
                    }
                }
                Ok(()) = modules.changed() => {
                    if self.loader.gate.refresh_plugin_states() && last.awaits_dependencies && task.is_none() {
                        self.start_validation(last.observed.clone(), &mut task);
                    }
                }
                Ok(()) = self.definitions.changed(), if last.retry.is_some() => {
                    // The API server serves a CRD shortly after it is created.
                    last.retry = Some(Retry { due: Instant::now() + CRD_SETTLE_DELAY, backoff: RETRY_BACKOFF.initial });
                }
                () = sleep_until_due(last.retry.map(|retry| retry.due)), if last.retry.is_some() && task.is_none() => {
                    self.start_validation(last.observed.clone(), &mut task);
                }
            }
        }
        cancel_and_join(task.take()).await;
    }

    fn handle_candidate(&self, observed: Arc<ObservedConfig>, task: &mut Option<ValidationTask>) {
        let name = observed.objects.name();
        self.bus.publish(Event::ConfigParsed {
            correlation: self.bus.correlate(),
            name: name.clone(),
        });
        if self.authority.parsed() {
            tracing::info!(target: "haptic::config", "{name} changed again; discarding the previously accepted candidate");
        }
        if observed.credentials_key() == self.active.credentials_key() {
            self.authority.credentials_restored();
        }
        // A validation replaces the set of files to fetch, so an active configuration that awaits some needs another.
        if observed.is_equivalent(&self.active) && !self.active_awaits_dependencies {
            // The change was reverted to the active configuration.
            cancel(task.take());
            self.set_rejection(None);
            return;
        }
        self.start_validation(observed, task);
    }

    fn start_validation(&self, observed: Arc<ObservedConfig>, task: &mut Option<ValidationTask>) {
        cancel(task.take());
        let loader = self.loader.clone();
        let candidate = observed.clone();
        let result = tokio::spawn(async move { loader.load(candidate).await });
        *task = Some(ValidationTask { observed, result });
    }

    /// Handles a validation result. `before` is the previous retry state, if this was a retry.
    fn conclude(
        &self,
        observed: Arc<ObservedConfig>,
        result: Result<AcceptedSnapshot, LoadError>,
        before: Option<Retry>,
    ) -> LastCandidate {
        let mut last = LastCandidate {
            observed,
            awaits_dependencies: false,
            retry: None,
            rejected: true,
        };
        let backoff = before.map_or(RETRY_BACKOFF.initial, |before| RETRY_BACKOFF.after(before.backoff));
        let retry = Some(Retry {
            due: Instant::now() + backoff,
            backoff,
        });
        match result {
            Ok(snapshot) => {
                last = LastCandidate {
                    awaits_dependencies: snapshot.config.awaits_modules,
                    rejected: false,
                    ..last
                };
                tracing::info!(target: "haptic::config", "{} is accepted", snapshot.config.candidate.name);
                if last.observed.credentials_key() != self.active.credentials_key() {
                    self.authority.credentials_changed();
                }
                self.set_rejection(None);
                self.authority.accepted(snapshot);
            }
            Err(LoadError::Rejected {
                findings,
                awaits_dependencies,
            }) => {
                self.reject(&last.observed, findings.into());
                last.awaits_dependencies = awaits_dependencies;
                last.retry = retry.filter(|_| awaits_dependencies);
            }
            Err(error @ (LoadError::Unresolved(_) | LoadError::Stopped(_))) => {
                let error: &(dyn std::error::Error + 'static) = &error;
                tracing::warn!(target: "haptic::config", error, "cannot validate the candidate configuration; retrying");
                last.retry = retry;
            }
        }
        last
    }

    fn reject(&self, observed: &ObservedConfig, findings: Arc<[Finding]>) {
        if self.set_rejection(Some(observed.rejection(findings.clone()))) {
            let correlation = self.bus.correlate();
            let name = observed.objects.name();
            self.bus.publish(Event::ConfigInvalid {
                correlation,
                name,
                findings,
            });
        }
    }

    /// Stores the rejection and returns whether it changed.
    fn set_rejection(&self, rejected: Option<RejectedGeneration>) -> bool {
        self.config_state.send_if_modified(|config_state| {
            if config_state.rejected == rejected {
                return false;
            }
            Arc::make_mut(config_state).rejected = rejected;
            true
        })
    }
}

/// Waits until the hold expires, or the candidate is rejected. An accepted one ends the iteration.
async fn wait_for_release(
    hold: Option<Instant>,
    states: &mut watch::Receiver<Arc<ConfigState>>,
    candidate: &ObservedConfig,
) {
    let is_rejected = |state: &Arc<ConfigState>| {
        let rejected = state.rejected.as_ref();
        rejected.is_some_and(|rejected| rejected.inputs == candidate.inputs())
    };
    tokio::select! {
        () = sleep_until_due(hold) => {}
        _ = states.wait_for(is_rejected) => {}
    }
}

async fn task_result(task: &mut Option<ValidationTask>) -> Result<AcceptedSnapshot, LoadError> {
    match task {
        Some(task) => (&mut task.result).await.unwrap_or_else(|error| Err(error.into())),
        None => std::future::pending().await,
    }
}

/// Aborts a validation whose result is obsolete.
fn cancel(task: Option<ValidationTask>) {
    if let Some(task) = task {
        task.result.abort();
    }
}

async fn cancel_and_join(task: Option<ValidationTask>) {
    if let Some(task) = task {
        task.result.abort();
        // Join the task, so that nothing from this iteration overlaps with the next.
        let _ = task.result.await;
    }
}

/// Initial and maximum backoff for revalidating a candidate that waits for a dependency.
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_mins(1));
/// The longest time for which a candidate delays newer ones. Its iteration may wait for something that never comes.
const MAX_HOLD: Duration = Duration::from_secs(30);
const CRD_SETTLE_DELAY: Duration = Duration::from_secs(1);
