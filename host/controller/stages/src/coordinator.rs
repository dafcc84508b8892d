//! The Coordinator (leader-only): runs the pipeline for each trigger, one at a time, on a blocking thread. Triggers
//! that arrive during a run coalesce into one more run, which sees the latest input. The changes of a namespace that
//! exceeds its budget are prepared on a second thread, and trigger a run of their own.

use std::{
    collections::VecDeque,
    sync::{Arc, Weak},
    time::Duration,
};

use haptic_model::{Finding, FindingCode, MinorVersion};
use haptic_pipeline::{
    clock::{WallClock, sleep_until_due},
    compiled::{ActiveConfig, CompiledConfig},
    deferral::{Deferrals, NAMESPACE_BUDGET, Preparation},
    execute::{Phase, PipelineError},
    quarantine::Quarantine,
};
use haptic_store::Snapshot;
use parking_lot::Mutex;
use tokio::{
    task::{JoinError, JoinSet},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use crate::{
    bus::{EventBus, Subscription},
    events::{Cause, Correlation, Event, EventKind, Render, Trigger},
    pod::{Pod, PodReport},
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
    /// The sequence number and trigger of each render whose deployment has not completed.
    in_flight: VecDeque<(u64, Trigger)>,
    /// The inputs of the last run, unless it has failed.
    last_inputs: Option<RenderInputs>,
    deferrals: Arc<Mutex<Deferrals>>,
    /// The background render of a deferred namespace, and the trigger to publish when it completes.
    preparing: JoinSet<Preparation>,
    when_prepared: Option<Trigger>,
    /// When the last output becomes outdated without a change of its input.
    next_change: Option<Instant>,
}

/// What a render was made from. Only snapshots of the same configuration's store can be compared.
struct RenderInputs {
    compiled: Weak<CompiledConfig>,
    snapshot: Arc<Snapshot>,
}

/// The inputs of one run of the pipeline.
struct Run {
    compiled: Arc<CompiledConfig>,
    quarantine: Arc<Quarantine>,
    clock: WallClock,
    seq: u64,
    haproxy: MinorVersion,
    correlation: Correlation,
    trigger: Trigger,
    /// The snapshot of the previous render.
    earlier: Option<Arc<Snapshot>>,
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
            last_inputs: None,
            deferrals: Arc::new(Mutex::new(Deferrals::new(NAMESPACE_BUDGET))),
            preparing: JoinSet::new(),
            when_prepared: None,
            next_change: None,
        }
    }

    /// Replaces the CPU time that one namespace may use in a render while others wait.
    #[must_use]
    pub fn with_namespace_budget(self, budget: Duration) -> Self {
        *self.deferrals.lock() = Deferrals::new(budget);
        self
    }

    /// Runs until the bus is closed.
    pub async fn run(mut self) {
        let stopped = CancellationToken::new();
        let _stop_on_drop = stopped.clone().drop_guard();
        loop {
            let event = tokio::select! {
                event = self.events.next() => event,
                Some(prepared) = self.preparing.join_next() => {
                    self.resume(prepared);
                    continue;
                }
                () = sleep_until_due(self.next_change) => {
                    self.next_change = None;
                    self.bus.publish(Event::ReconciliationTriggered {
                        correlation: self.bus.correlate(),
                        trigger: Trigger::new(Cause::Expiry, Instant::now()),
                    });
                    continue;
                }
            };
            match event {
                None => return,
                Some(Event::BecameLeader { .. }) => {
                    self.is_leader = true;
                    if let Some((correlation, trigger)) = self.deferred.take() {
                        self.reconcile(correlation, trigger).await;
                    }
                }
                Some(Event::HAProxyPodsDiscovered { pods, .. }) => self.update_version(&pods),
                Some(Event::ReconciliationTriggered { correlation, trigger }) if self.is_leader => {
                    let since = trigger.since;
                    self.reconcile(correlation, trigger).await;
                    self.prepare(since, &stopped);
                }
                Some(Event::ReconciliationTriggered { correlation, trigger }) => {
                    self.deferred = Some((correlation, trigger));
                }
                Some(Event::DeploymentCompleted {
                    correlation,
                    render,
                    reports,
                }) => self.complete(correlation, render, reports),
                Some(_) => {}
            }
        }
    }

    /// Starts the background render of the next deferred namespace, unless one is running.
    fn prepare(&mut self, since: Instant, stopped: &CancellationToken) {
        if !self.preparing.is_empty() {
            return;
        }
        let Some(preparation) = self.deferrals.lock().next_preparation() else {
            return;
        };
        let quarantine = self.quarantine.clone();
        let haproxy = self.haproxy;
        let stopped = stopped.clone();
        let is_cancelled = move || stopped.is_cancelled();
        self.when_prepared = Some(Trigger::new(
            Cause::Prepared {
                namespace: preparation.namespace.clone(),
            },
            since,
        ));
        self.preparing
            .spawn_blocking(move || preparation.run(&quarantine, haproxy, is_cancelled));
    }

    /// Triggers the run that includes the changes of a deferred namespace.
    fn resume(&mut self, prepared: Result<Preparation, JoinError>) {
        match prepared {
            Ok(preparation) => self.deferrals.lock().complete(preparation),
            Err(error) => {
                tracing::warn!(%error, "a background render stopped unexpectedly");
                self.deferrals.lock().clear();
            }
        }
        if let Some(trigger) = self.when_prepared.take() {
            self.bus.publish(Event::ReconciliationTriggered {
                correlation: self.bus.correlate(),
                trigger,
            });
        }
    }

    async fn reconcile(&mut self, correlation: Correlation, trigger: Trigger) {
        self.bus.publish(Event::ReconciliationStarted { correlation });
        self.seq += 1;
        let run = self.next_run(correlation, trigger.clone());
        let compiled = Arc::downgrade(&run.compiled);
        let deferrals = self.deferrals.clone();
        let render = move || run.execute(&mut deferrals.lock());
        match tokio::task::spawn_blocking(render)
            .await
            .unwrap_or_else(|error| Err(panicked(&error)))
        {
            Ok(render) => {
                if self.in_flight.len() == MAX_IN_FLIGHT {
                    self.in_flight.pop_front();
                }
                self.in_flight.push_back((render.seq, render.trigger.clone()));
                self.next_change = render.output.next_change.map(|time| self.clock.instant_of(time));
                let snapshot = render.snapshot.clone();
                self.last_inputs = Some(RenderInputs { compiled, snapshot });
                self.bus.publish(Event::TemplateRendered {
                    correlation,
                    render: Arc::new(render),
                });
            }
            Err(error) => {
                self.bus.publish(Event::ReconciliationFailed {
                    correlation,
                    error: Arc::new(error),
                    trigger,
                });
            }
        }
    }

    fn next_run(&mut self, correlation: Correlation, trigger: Trigger) -> Run {
        let compiled = self.compiled.get();
        let last_inputs = self.last_inputs.take();
        let comparable = last_inputs.filter(|inputs| inputs.compiled.ptr_eq(&Arc::downgrade(&compiled)));
        Run {
            compiled,
            quarantine: self.quarantine.clone(),
            clock: self.clock.clone(),
            seq: self.seq,
            haproxy: self.haproxy,
            correlation,
            trigger,
            earlier: comparable.map(|inputs| inputs.snapshot),
        }
    }

    fn update_version(&mut self, pods: &[Pod]) {
        let Some(lowest) = pods.iter().filter_map(|pod| pod.haproxy).min() else {
            return;
        };
        let is_outdated = self.seq > 0 && lowest != self.haproxy;
        self.haproxy = lowest;

        // An older HAProxy may not load the last output, and a newer one could do more with the next.
        if is_outdated {
            self.bus.publish(Event::ReconciliationTriggered {
                correlation: self.bus.correlate(),
                trigger: Trigger::new(Cause::HaproxyVersion(lowest), Instant::now()),
            });
        }
    }

    fn complete(&mut self, correlation: Correlation, render: Arc<Render>, reports: Arc<[PodReport]>) {
        // Earlier renders were superseded, and this one includes their changes.
        let completed = self.in_flight.partition_point(|(seq, _)| *seq <= render.seq);
        let triggers = self.in_flight.drain(..completed).map(|(_, trigger)| trigger);
        let merged = triggers.reduce(|older, mut newer| {
            newer.absorb(older);
            newer
        });

        // `None` means a retry or a pod that joined later. That reconciliation has already completed.
        if let Some(trigger) = merged {
            self.bus.publish(Event::ReconciliationCompleted {
                correlation,
                duration: trigger.since.elapsed(),
                render,
                trigger,
                reports,
            });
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
    let run = Run {
        compiled,
        quarantine,
        clock,
        seq,
        haproxy,
        correlation,
        trigger,
        earlier: None,
    };
    // A first render defers nothing.
    move || run.execute(&mut Deferrals::new(Duration::MAX))
}

// === impl Run ===

impl Run {
    fn execute(self, deferrals: &mut Deferrals) -> Result<Render, PipelineError> {
        let Self {
            compiled,
            quarantine,
            clock,
            seq,
            haproxy,
            correlation,
            mut trigger,
            earlier,
        } = self;
        // The span attaches the correlation ID to the logs of templates and plugins.
        let _span = tracing::info_span!("render", %correlation).entered();
        let started = Instant::now();
        if let Some(routes) = &compiled.pipeline.routes
            && trigger
                .causes
                .iter()
                .any(|cause| matches!(cause, crate::events::Cause::Drift))
        {
            routes.mark_all_routes();
        }
        let mut first_wait = None;
        let (snapshot, result) = loop {
            let mut memo = compiled.memo.lock();
            let (snapshot, result) = deferrals.render(&compiled, &mut memo, |snapshot, memo| {
                let mut excluded = quarantine.still_excluded(snapshot);
                excluded.findings.extend(compiled.store.lock().findings());
                compiled
                    .pipeline
                    .execute(snapshot, haproxy, excluded, memo, clock.now())
            });
            let new_urls = compiled.first_fetches.request(&compiled.store, &mut memo);
            // The fetcher copies the memo to validate the content.
            drop(memo);
            let mut since = || *first_wait.get_or_insert_with(std::time::Instant::now);
            if new_urls.is_empty() || !compiled.first_fetches.wait(&compiled.store, &new_urls, since()) {
                break (snapshot, result);
            }
        };
        // An interrupted attempt must release nothing, because a deferred namespace still has its rejected objects.
        quarantine.release_changed(&snapshot);
        trigger.replace_deferred(|namespace| deferrals.contains(namespace));
        if let Some(earlier) = earlier {
            trigger.replace_objects(&earlier, &snapshot);
        }
        let located = |findings| compiled.sources.all_in_manifests(findings);
        let mut output = result.map_err(|error| PipelineError {
            findings: located(error.findings),
            ..error
        })?;
        output.findings = compiled.store.lock().locate(located(output.findings));
        let deferred = deferrals.namespaces();
        let pacing = compiled.settings.pacing;
        Ok(Render {
            seq,
            correlation,
            trigger,
            output,
            started,
            snapshot,
            deferred,
            pacing,
        })
    }
}

fn panicked(error: &JoinError) -> PipelineError {
    let finding = Finding::error(
        FindingCode::TemplateFailed,
        format!("the render stopped unexpectedly: {error}"),
    )
    .hint("report this as a bug, and include the configuration that causes it");
    PipelineError {
        phase: Phase::Render,
        findings: vec![finding],
    }
}

#[cfg(test)]
mod tests;
