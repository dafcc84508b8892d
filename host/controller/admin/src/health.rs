//! Tracks the state of the iterations and derives the result of each health probe.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde::Serialize;
use tokio::time::Instant;

use crate::Stage;

/// How long a startup or reload may take, including retries, before `/healthz` fails. It exceeds the time that the load
/// gate needs for a large suite of validation tests.
pub const START_GRACE: Duration = Duration::from_mins(5);

/// The health of all iterations in this process. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Health(Arc<HealthState>);

/// The handle through which one iteration reports its health. Cheap to clone. Updates after [`Self::failed`] or
/// [`Self::retired`] are ignored.
#[derive(Clone, Debug)]
pub struct IterationHealth {
    health: Health,
    number: u64,
}

/// The response to a health probe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HealthReport {
    #[serde(skip)]
    pub ok: bool,
    /// `ok` or `unavailable`.
    pub status: &'static str,
    pub reason: String,
    /// The iteration that the result refers to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub iteration: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stage: Option<Stage>,
    /// The reason why each of its components is waiting. Components that are not waiting are omitted.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub components: BTreeMap<&'static str, String>,
    /// The state of every iteration, by number.
    pub iterations: BTreeMap<u64, String>,
}

#[derive(Debug)]
struct HealthState {
    grace: Duration,
    state: Mutex<IterationStates>,
}

#[derive(Debug)]
struct IterationStates {
    iterations: BTreeMap<u64, Iteration>,
    /// Since when no iteration has been active, or `None` if one is. Set at process start and not reset by retries.
    inactive_since: Option<Instant>,
    /// Since when a reload has been in progress alongside an active iteration. A reload that replaces it does not reset
    /// this.
    reload_since: Option<Instant>,
    /// Whether any iteration has ever been active.
    was_active: bool,
    stopping: bool,
    /// Unmet readiness requirements other than an active iteration, by component.
    unmet: BTreeMap<&'static str, String>,
}

#[derive(Debug)]
struct Iteration {
    stage: Option<Stage>,
    phase: Phase,
    components: BTreeMap<&'static str, String>,
}

#[derive(Debug)]
enum Phase {
    Starting,
    Serving,
    Failed(String),
}

// === impl Health ===

impl Health {
    /// Starts the first grace period. The default is [`START_GRACE`].
    pub fn new(grace: Duration) -> Self {
        let state = IterationStates {
            iterations: BTreeMap::new(),
            inactive_since: Some(Instant::now()),
            reload_since: None,
            was_active: false,
            stopping: false,
            unmet: BTreeMap::new(),
        };
        Self(Arc::new(HealthState {
            grace,
            state: Mutex::new(state),
        }))
    }

    /// Registers a new iteration. Numbers must increase.
    pub fn iteration(&self, number: u64) -> IterationHealth {
        let mut state = self.0.state.lock();
        state
            .iterations
            .retain(|_, known| !matches!(known.phase, Phase::Failed(_)));
        state.iterations.insert(
            number,
            Iteration {
                stage: None,
                phase: Phase::Starting,
                components: BTreeMap::new(),
            },
        );
        if state.inactive_since.is_none() {
            state.reload_since.get_or_insert_with(Instant::now);
        }
        IterationHealth {
            health: self.clone(),
            number,
        }
    }

    /// Marks the process as shutting down. It is no longer ready, even with an active iteration.
    pub fn stop(&self) {
        self.0.state.lock().stopping = true;
    }

    /// Returns whether the process is shutting down.
    pub fn is_stopping(&self) -> bool {
        self.0.state.lock().stopping
    }

    /// Sets a component's unmet requirement, which fails readiness. `None` clears it.
    pub fn require(&self, component: &'static str, unmet: Option<String>) {
        let mut state = self.0.state.lock();
        match unmet {
            Some(reason) => drop(state.unmet.insert(component, reason)),
            None => drop(state.unmet.remove(component)),
        }
    }

    /// Reports the health of the newest iteration.
    pub fn healthz(&self) -> HealthReport {
        let state = self.0.state.lock();
        let newest = state.iterations.last_key_value();
        if let Some(since) = state.inactive_since {
            return state.report(
                since.elapsed() <= self.0.grace,
                newest,
                &match newest {
                    None => "no iteration has started".to_owned(),
                    Some(_) => format!("no iteration has been active for {} s", since.elapsed().as_secs()),
                },
            );
        }
        let is_starting = matches!(
            newest,
            Some((
                _,
                Iteration {
                    phase: Phase::Starting,
                    ..
                }
            ))
        );
        match state
            .reload_since
            .filter(|since| is_starting && since.elapsed() > self.0.grace)
        {
            Some(since) => {
                let reason = format!(
                    "a reload has been in progress for {} s; the previous iteration is active",
                    since.elapsed().as_secs()
                );
                state.report(false, newest, &reason)
            }
            None => state.report(true, newest, "an iteration is active"),
        }
    }

    /// Reports ready if an iteration is active, all requirements are met and the process is not shutting down.
    pub fn readyz(&self) -> HealthReport {
        let state = self.0.state.lock();
        let serving = state.serving();
        if state.stopping {
            return state.report(false, serving, "the process is shutting down");
        }
        if let (Some(_), Some((component, reason))) = (serving, state.unmet.first_key_value()) {
            return state.report(false, serving, &format!("{component}: {reason}"));
        }
        match serving {
            Some(_) => state.report(true, serving, "an iteration is active"),
            None => state.report(false, state.iterations.last_key_value(), "no iteration is active"),
        }
    }

    /// Fails only if a restart could help: an iteration was active once, and none has been for longer than the grace
    /// period.
    pub fn livez(&self) -> HealthReport {
        let state = self.0.state.lock();
        let dead = state
            .inactive_since
            .filter(|since| state.was_active && since.elapsed() > self.0.grace);
        match dead {
            Some(since) if !state.stopping => {
                let reason = format!("no iteration has been active for {} s", since.elapsed().as_secs());
                state.report(false, state.iterations.last_key_value(), &reason)
            }
            _ => state.report(true, state.serving(), "the process is running"),
        }
    }
}

impl Default for Health {
    fn default() -> Self {
        Self::new(START_GRACE)
    }
}

// === impl IterationHealth ===

impl IterationHealth {
    /// Records and logs the start of a stage.
    pub fn stage(&self, stage: Stage) {
        stage.log(self.number);
        self.change(|iteration| iteration.stage = Some(stage));
    }

    /// Sets what a component is waiting for, or clears it with `None`. This is informational and affects no probe
    /// result.
    pub fn component(&self, component: &'static str, reason: Option<String>) {
        self.change(|iteration| match reason {
            Some(reason) => drop(iteration.components.insert(component, reason)),
            None => drop(iteration.components.remove(component)),
        });
    }

    /// Marks the iteration as active.
    pub fn serving(&self) {
        if self.change(|iteration| iteration.phase = Phase::Serving) {
            let mut state = self.health.0.state.lock();
            state.was_active = true;
            state.inactive_since = None;
            state.reload_since = None;
        }
    }

    /// Marks the iteration as failed, before or after it became active. `reason` is served without authentication, so
    /// it must contain no secrets.
    pub fn failed(&self, reason: impl Into<String>) {
        self.change(|iteration| iteration.phase = Phase::Failed(reason.into()));
        self.health.0.state.lock().iteration_stopped();
    }

    /// Removes the iteration after it was replaced or during shutdown.
    pub fn retired(&self) {
        let mut state = self.health.0.state.lock();
        // Keep a failure visible until the next iteration starts.
        if !matches!(
            state.iterations.get(&self.number),
            Some(Iteration {
                phase: Phase::Failed(_),
                ..
            })
        ) {
            state.iterations.remove(&self.number);
        }
        state.iteration_stopped();
    }

    /// Applies `change` unless the iteration has failed or was removed, and returns whether it did.
    fn change(&self, change: impl FnOnce(&mut Iteration)) -> bool {
        let mut state = self.health.0.state.lock();
        let is_running = |iteration: &&mut Iteration| !matches!(iteration.phase, Phase::Failed(_));
        state
            .iterations
            .get_mut(&self.number)
            .filter(is_running)
            .map(change)
            .is_some()
    }
}

// === impl IterationStates ===

impl IterationStates {
    fn serving(&self) -> Option<(&u64, &Iteration)> {
        self.iterations
            .iter()
            .rev()
            .find(|(_, iteration)| matches!(iteration.phase, Phase::Serving))
    }

    /// Updates the timers after an iteration has stopped.
    fn iteration_stopped(&mut self) {
        if self.serving().is_none() {
            self.inactive_since.get_or_insert_with(Instant::now);
            self.reload_since = None;
        } else if !self
            .iterations
            .values()
            .any(|iteration| matches!(iteration.phase, Phase::Starting))
        {
            self.reload_since = None;
        }
    }

    fn report(&self, ok: bool, subject: Option<(&u64, &Iteration)>, reason: &str) -> HealthReport {
        let mut reason = reason.to_owned();
        if let Some((
            _,
            Iteration {
                phase: Phase::Failed(failure),
                ..
            },
        )) = subject
        {
            reason = format!("{reason}; the newest iteration failed: {failure}");
        }
        HealthReport {
            ok,
            status: if ok { "ok" } else { "unavailable" },
            reason,
            iteration: subject.map(|(number, _)| *number),
            stage: subject.and_then(|(_, iteration)| iteration.stage),
            components: subject.map_or_default(|(_, iteration)| iteration.components.clone()),
            iterations: self
                .iterations
                .iter()
                .map(|(number, iteration)| (*number, iteration.to_string()))
                .collect(),
        }
    }
}

// === impl Iteration ===

impl std::fmt::Display for Iteration {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (&self.phase, self.stage) {
            (Phase::Starting, Some(stage)) => write!(f, "starting, {stage}"),
            (Phase::Starting, None) => f.write_str("starting"),
            (Phase::Serving, _) => f.write_str("serving"),
            (Phase::Failed(reason), Some(stage)) => write!(f, "failed in {stage}: {reason}"),
            (Phase::Failed(reason), None) => write!(f, "failed: {reason}"),
        }
    }
}
