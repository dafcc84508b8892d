//! The FollowerWarmer, which renders like the Coordinator but discards the output, so that a new leader's first render
//! has a warm cache. It is idle while this replica leads. Nothing waits for its renders, so it combines the changes
//! of a long burst.

use std::{sync::Arc, time::Duration};

use haptic_admin::overview::Overview;
use haptic_model::MinorVersion;
use haptic_pipeline::{
    clock::{WallClock, sleep_until_due},
    compiled::ActiveConfig,
    load_gate::{Evidence, LastServed},
    quarantine::Quarantine,
};
use haptic_stages::{
    bus::{EventBus, Subscription},
    coordinator::render_once,
    events::{Cause, Correlation, Event, EventKind, Trigger},
};
use haptic_status::fleet::{Fleet, lowest_version};
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

/// How long a hand-over waits for the successor's first render.
const WARM_UP: Duration = Duration::from_secs(30);

/// How long the first render waits for the pods' HAProxy versions.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// After this many renders in quick succession, the next ones are one [`INTERVAL`] apart.
const BURST: u32 = 10;
const INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct FollowerWarmer {
    bus: Arc<EventBus>,
    events: Subscription,
    compiled: ActiveConfig,
    quarantine: Arc<Quarantine>,
    clock: WallClock,
    fleet: Fleet,
    /// The HAProxy version that templates see until pods are discovered.
    haproxy: MinorVersion,
    is_leader: watch::Receiver<bool>,
    warm: watch::Sender<bool>,
    overview: Option<Overview>,
    last_served: LastServed,
}

/// A token bucket for renders, as the time at which it is full again.
struct RenderBudget(Instant);

/// Waits for the warmer's first render, for [`WARM_UP`] at most. After that the hand-over continues, and the first
/// render of the term may be cold.
pub(crate) async fn warm_up(mut warm: watch::Receiver<bool>) {
    if timeout(WARM_UP, warm.wait_for(|warm| *warm)).await.is_err() {
        tracing::warn!(limit = ?WARM_UP, "the first render has not finished; entering the election without it");
    }
}

// === impl FollowerWarmer ===

impl FollowerWarmer {
    /// Creates the warmer. The receiver becomes `true` when the first render has finished, even if it failed.
    pub(crate) fn new(
        bus: &Arc<EventBus>,
        compiled: ActiveConfig,
        quarantine: Arc<Quarantine>,
        clock: WallClock,
        fleet: Fleet,
        haproxy: MinorVersion,
        is_leader: watch::Receiver<bool>,
    ) -> (Self, watch::Receiver<bool>) {
        let events = bus.subscribe("FollowerWarmer", &[EventKind::ReconciliationTriggered]);
        let (warm, receiver) = watch::channel(false);
        (
            Self {
                bus: Arc::clone(bus),
                events,
                compiled,
                quarantine,
                clock,
                fleet,
                haproxy,
                is_leader,
                warm,
                overview: None,
                last_served: LastServed::default(),
            },
            receiver,
        )
    }

    /// Shares each render with the overview, so that searches on a follower use its newest render.
    pub(crate) fn with_overview(self, overview: &Overview) -> Self {
        Self {
            overview: Some(overview.clone()),
            ..self
        }
    }

    /// Records each render as served, so that the load gate of a follower protects the same routes as the leader's.
    pub(crate) fn with_last_served(self, last_served: &LastServed) -> Self {
        Self {
            last_served: last_served.clone(),
            ..self
        }
    }

    /// Runs until the bus is closed.
    pub(crate) async fn run(mut self) {
        // The pods' versions are an input of every render. Discovery times out on unresponsive pods.
        let mut synced = self.fleet.synced();
        let _ = timeout(DISCOVERY_TIMEOUT, synced.wait_for(|synced| *synced)).await;
        let mut pending = None;
        let mut next_change = None;
        let mut budget = RenderBudget(Instant::now());
        loop {
            let due = pending.is_some().then(|| budget.next_render(Instant::now()));
            tokio::select! {
                event = self.events.next() => match event {
                    Some(Event::ReconciliationTriggered { correlation, trigger }) => {
                        pending = (!*self.is_leader.borrow()).then_some((correlation, trigger));
                    }
                    Some(_) => {}
                    None => return,
                },
                // A follower must free a host when the leader does, or it would have another owner after a hand-over.
                () = sleep_until_due(next_change) => {
                    next_change = None;
                    pending = Some((self.bus.correlate(), Trigger::new(Cause::Expiry, Instant::now())));
                }
                () = sleep_until_due(due) => {
                    let is_leader = *self.is_leader.borrow();
                    if let Some((correlation, trigger)) = pending.take().filter(|_| !is_leader) {
                        budget.spend(Instant::now());
                        next_change = self.render(correlation, trigger).await;
                    }
                }
            }
        }
    }

    /// Returns when the output changes without a change of its input.
    async fn render(&self, correlation: Correlation, trigger: Trigger) -> Option<Instant> {
        let haproxy = lowest_version(&self.fleet).unwrap_or(self.haproxy);
        let render = render_once(
            self.compiled.get(),
            self.quarantine.clone(),
            self.clock.clone(),
            0,
            haproxy,
            correlation,
            trigger,
        );
        let mut next_change = None;
        // Only the cache matters here; the leader reports the outcome.
        match tokio::task::spawn_blocking(render).await {
            Ok(Ok(render)) => {
                tracing::debug!(%correlation, plan = %render.plan().0.short(), "warm");
                next_change = render.output.next_change.map(|time| self.clock.instant_of(time));
                // A successor's first render precedes its term, and says nothing about what the pods run.
                if *self.warm.borrow() {
                    self.last_served
                        .record(&render.snapshot, &render.output, Evidence::Rendered);
                }
                if let Some(overview) = &self.overview {
                    overview.record_warm_render(Arc::new(render));
                }
            }
            Ok(Err(error)) => tracing::debug!(%correlation, %error, "follower render failed"),
            Err(error) => tracing::warn!(%correlation, %error, "follower render stopped unexpectedly"),
        }
        self.warm.send_replace(true);
        next_change
    }
}

// === impl RenderBudget ===

impl RenderBudget {
    fn next_render(&self, now: Instant) -> Instant {
        now + self
            .0
            .saturating_duration_since(now)
            .saturating_sub(INTERVAL * (BURST - 1))
    }

    fn spend(&mut self, now: Instant) {
        self.0 = self.0.max(now) + INTERVAL;
    }
}

#[cfg(test)]
mod tests;
