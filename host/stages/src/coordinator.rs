//! The Coordinator (leader-only): runs the pipeline for each trigger, one at a time, on a blocking thread. Triggers
//! that arrive during a run coalesce into one more run, which sees the latest input.

use std::{collections::VecDeque, sync::Arc};

use haptic_model::{Finding, FindingCode, MinorVersion};
use haptic_pipeline::{
    clock::WallClock,
    compiled::{ActiveConfig, CompiledConfig},
    execute::{Phase, PipelineError},
    quarantine::Quarantine,
};
use tokio::{task::JoinError, time::Instant};

use crate::{
    bus::{EventBus, Subscription},
    events::{Correlation, Event, EventKind, Render, Trigger},
    pod::Pod,
};

/// Maximum number of renders tracked until their deployment completes. Older ones have been superseded.
const MAX_IN_FLIGHT: usize = 64;

pub struct Coordinator {
    bus: Arc<EventBus>,
    events: Subscription,
    compiled: ActiveConfig,
    quarantine: Arc<Quarantine>,
    clock: WallClock,
    is_leader: bool,
    /// A trigger that arrived before this replica became leader.
    deferred: Option<(Correlation, Trigger)>,
    seq: u64,
    /// The lowest HAProxy version of the fleet.
    haproxy: MinorVersion,
    /// The sequence number and trigger time of each render whose deployment has not completed.
    in_flight: VecDeque<(u64, Instant)>,
}

// === impl Coordinator ===

impl Coordinator {
    /// Creates the Coordinator. Templates see `haproxy` as the HAProxy version until pods are discovered.
    pub fn new(
        bus: &Arc<EventBus>,
        compiled: ActiveConfig,
        quarantine: Arc<Quarantine>,
        clock: WallClock,
        haproxy: MinorVersion,
    ) -> Self {
        let events = bus.subscribe(
            "Coordinator",
            &[
                EventKind::BecameLeader,
                EventKind::HAProxyPodsDiscovered,
                EventKind::ReconciliationTriggered,
                EventKind::DeploymentCompleted,
            ],
        );
        Self {
            bus: bus.clone(),
            events,
            compiled,
            quarantine,
            clock,
            is_leader: false,
            deferred: None,
            seq: 0,
            haproxy,
            in_flight: VecDeque::new(),
        }
    }

    /// Runs until the bus is closed.
    pub async fn run(mut self) {
        while let Some(event) = self.events.next().await {
            match event {
                Event::BecameLeader { .. } => {
                    self.is_leader = true;
                    if let Some((correlation, trigger)) = self.deferred.take() {
                        self.reconcile(correlation, trigger).await;
                    }
                }
                Event::HAProxyPodsDiscovered { pods, .. } => self.update_version(&pods),
                Event::ReconciliationTriggered { correlation, trigger } if self.is_leader => {
                    self.reconcile(correlation, trigger).await;
                }
                Event::ReconciliationTriggered { correlation, trigger } => self.deferred = Some((correlation, trigger)),
                Event::DeploymentCompleted { correlation, render, .. } => self.complete(correlation, render),
                _ => {}
            }
        }
    }

    async fn reconcile(&mut self, correlation: Correlation, trigger: Trigger) {
        self.bus.publish(Event::ReconciliationStarted { correlation });
        self.seq += 1;
        let render = self.execute(correlation, trigger.clone());
        match tokio::task::spawn_blocking(render).await.unwrap_or_else(|error| Err(panicked(&error))) {
            Ok(render) => {
                if self.in_flight.len() == MAX_IN_FLIGHT {
                    self.in_flight.pop_front();
                }
                self.in_flight.push_back((render.seq, trigger.since));
                self.bus.publish(Event::TemplateRendered { correlation, render: Arc::new(render) });
            }
            Err(error) => {
                self.bus.publish(Event::ReconciliationFailed { correlation, error: Arc::new(error), trigger });
            }
        }
    }

    fn execute(
        &self,
        correlation: Correlation,
        trigger: Trigger,
    ) -> impl FnOnce() -> Result<Render, PipelineError> + Send + use<> {
        let (compiled, quarantine, clock) = (self.compiled.get(), self.quarantine.clone(), self.clock.clone());
        render_once(compiled, quarantine, clock, self.seq, self.haproxy, correlation, trigger)
    }

    fn update_version(&mut self, pods: &[Pod]) {
        if let Some(lowest) = pods.iter().filter_map(|pod| pod.haproxy).min() {
            self.haproxy = lowest;
        }
    }

    fn complete(&mut self, correlation: Correlation, render: Arc<Render>) {
        // Earlier renders were superseded, and this one includes their changes.
        let mut since = None;
        while let Some((seq, triggered_at)) = self.in_flight.front().copied()
            && seq <= render.seq
        {
            since = Some(since.map_or(triggered_at, |earlier: Instant| earlier.min(triggered_at)));
            self.in_flight.pop_front();
        }
        // `None` means a retry or a pod that joined later. That reconciliation has already completed.
        if let Some(since) = since {
            self.bus.publish(Event::ReconciliationCompleted { correlation, duration: since.elapsed(), render });
        }
    }
}

/// Returns a blocking job that runs the pipeline once, on the contents of the store at the time it runs.
pub fn render_once(
    compiled: Arc<CompiledConfig>,
    quarantine: Arc<Quarantine>,
    clock: WallClock,
    seq: u64,
    haproxy: MinorVersion,
    correlation: Correlation,
    trigger: Trigger,
) -> impl FnOnce() -> Result<Render, PipelineError> + Send + use<> {
    move || {
        // The span attaches the correlation ID to the logs of templates and plugins.
        let _span = tracing::info_span!("render", %correlation).entered();
        let started = Instant::now();
        let mut first_wait = None;
        let (snapshot, result) = loop {
            let (snapshot, store_findings) = {
                let store = compiled.store.lock();
                (store.snapshot(), store.findings())
            };
            let mut excluded = quarantine.exclusions_for(&snapshot);
            excluded.findings.extend(store_findings);
            let mut memo = compiled.memo.lock();
            let result = compiled.pipeline.execute(&snapshot, haproxy, excluded, &mut memo, clock.now());
            let new_urls = compiled.first_fetches.request(&compiled.store, &mut memo);
            // The fetcher copies the memo to validate the content.
            drop(memo);
            let mut since = || *first_wait.get_or_insert_with(std::time::Instant::now);
            if new_urls.is_empty() || !compiled.first_fetches.wait(&compiled.store, &new_urls, since()) {
                break (snapshot, result);
            }
        };
        let located = |findings| compiled.sources.all_in_manifests(findings);
        let mut output = result.map_err(|error| PipelineError { findings: located(error.findings), ..error })?;
        output.findings = compiled.store.lock().locate(located(output.findings));
        Ok(Render { seq, correlation, trigger, output, started, snapshot, pacing: compiled.settings.pacing })
    }
}

fn panicked(error: &JoinError) -> PipelineError {
    let finding = Finding::error(FindingCode::TemplateFailed, format!("the render stopped unexpectedly: {error}"))
        .hint("report this as a bug, and include the configuration that causes it");
    PipelineError { phase: Phase::Render, findings: vec![finding] }
}

#[cfg(test)]
mod tests;
