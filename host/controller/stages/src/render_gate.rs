//! The RenderGate (leader-only): runs `haproxy -c -dr` on the newest render, one check at a time, in parallel with the
//! deployment.
//!
//! A rejection names the object and template line. If a unit wrote the rejected line, the unit is quarantined and the
//! Reconciler triggers a render without it. Otherwise the scheduler holds later renders until one passes. Verdicts are
//! specific to a plan's content and an HAProxy minor version.
//!
//! A large output is checked in full only after a pause (`pace`). Until then, the gate checks the scope of each change.
//!
//! A reload that a pod's HAProxy rejects is a verdict too. The gate also quarantines the units whose ports a pod cannot bind (`busy_ports`).

mod busy_ports;
mod pace;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use haptic_admission::scope;
use haptic_model::{FileSet, Finding, MinorVersion, Reason, ReasonCode};
use haptic_pipeline::{
    attribution::{HAProxyRejection, rejection},
    clock::sleep_until_due,
    compiled::{ActiveConfig, CompiledConfig, fingerprint},
    config_check::{Cancellation, ConfigCheck, ConfigCheckRequest, ConfigCheckResult},
    quarantine::Quarantine,
};
use tokio::{task::JoinError, time::Instant};
use tokio_util::sync::CancellationToken;

use crate::{
    bus::{EventBus, Subscription},
    events::{Cause, Correlation, Event, EventKind, GateOutcome, GateVerdict, Render, Trigger},
    latch::Latch,
    pod::{Pod, PodReport},
    render_gate::{busy_ports::BusyPorts, pace::FullCheckPause},
};

/// Delay before retrying a check that produced no verdict.
const RETRY_DELAY: Duration = Duration::from_secs(2);

pub struct RenderGate {
    bus: Arc<EventBus>,
    events: Subscription,
    compiled: ActiveConfig,
    checker: Arc<dyn ConfigCheck>,
    quarantine: Arc<Quarantine>,
    cancelled: CancellationToken,
    /// The version to check with while no pod's version is known.
    fallback: MinorVersion,
    versions: BTreeSet<MinorVersion>,
    newest: Option<Arc<Render>>,
    /// Whether `newest` still needs a check.
    needs_check: bool,
    /// A copy of the scheduler's latch. While it holds renders, checks run back to back.
    latch: Latch,
    /// When the last check started.
    last_check: Option<Instant>,
    /// When to retry a check that did not finish.
    retry_at: Option<Instant>,
    /// `None` unless the output is large, a full check has passed, and nothing was rejected since.
    pause: Option<FullCheckPause>,
    busy_ports: BusyPorts,
}

// === impl RenderGate ===

impl RenderGate {
    pub fn new(
        bus: &Arc<EventBus>,
        compiled: ActiveConfig,
        checker: Arc<dyn ConfigCheck>,
        quarantine: Arc<Quarantine>,
        fallback: MinorVersion,
        cancelled: CancellationToken,
    ) -> Self {
        let events = bus.subscribe(
            "RenderGate",
            &[
                EventKind::BecameLeader,
                EventKind::TemplateRendered,
                EventKind::HAProxyPodsDiscovered,
                EventKind::DeploymentCompleted,
            ],
        );
        Self {
            bus: bus.clone(),
            events,
            compiled,
            checker,
            quarantine,
            cancelled,
            fallback,
            versions: BTreeSet::new(),
            newest: None,
            needs_check: false,
            latch: Latch::closed(),
            last_check: None,
            retry_at: None,
            pause: None,
            busy_ports: BusyPorts::default(),
        }
    }

    /// Runs until the bus is closed.
    pub async fn run(mut self) {
        loop {
            let due = self.due();
            tokio::select! {
                event = self.events.next() => match event {
                    Some(event) => self.handle(event),
                    None => return,
                },
                () = sleep_until_due(due) => self.check_newest().await,
                () = sleep_until_due(self.busy_ports.next_retry()) => self.retry_busy_ports(),
            }
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::BecameLeader { .. } => (self.latch, self.pause) = (Latch::closed(), None),
            Event::TemplateRendered { render, .. } => {
                self.latch.admit(render.plan());
                self.newest = Some(render);
                self.needs_check = true;
            }
            Event::HAProxyPodsDiscovered { pods, .. } => {
                let versions: BTreeSet<_> = pods.iter().filter_map(|pod: &Pod| pod.haproxy).collect();
                // A new HAProxy version in the fleet must also check the newest render, and all of it.
                if self.newest.is_some() && !versions.is_subset(&self.versions) {
                    self.needs_check = true;
                    self.pause = None;
                }
                self.versions = versions;
            }
            Event::DeploymentCompleted {
                correlation,
                render,
                reports,
            } => {
                for report in reports.iter().filter(|report| report.load_error().is_some()) {
                    self.handle_failed_load(&render, report);
                }
                // Reports may be about older renders. Only a unit that still declares the address is quarantined.
                let Some(newest) = &self.newest else { return };
                let units = self.busy_ports.quarantine(&reports, newest, &self.quarantine);
                if units > 0 {
                    self.render_again(correlation, Cause::Quarantined { units });
                }
            }
            _ => {}
        }
    }

    /// Ends the pause, and rejects `render` at once if the pod's HAProxy names a line of a unit. A full check decides all
    /// other cases.
    fn handle_failed_load(&mut self, render: &Arc<Render>, report: &PodReport) {
        if self.latch.has_rejected(report.plan) {
            return;
        }
        let build = report.haproxy.as_deref().unwrap_or_default();
        let output = report.load_error().unwrap_or_default();
        let Some(result) = ConfigCheckResult::from_failed_load(build, output, &render.output.rendered.files) else {
            return;
        };
        self.last_check = None;
        if let Some(pause) = &mut self.pause {
            pause.end = Instant::now();
        }
        let results = BTreeMap::from([(self.fallback, result)]);
        let checked = CheckedRender {
            render: render.clone(),
            results,
            duration: report.apply,
        };
        if report.plan == render.plan() && self.blames_unit(&checked) {
            // The rejection closes the latch, which only a verdict on the newest render opens.
            self.needs_check = self
                .newest
                .as_ref()
                .is_some_and(|newest| newest.plan() != render.plan());
            self.publish(checked);
        }
    }

    fn blames_unit(&self, checked: &CheckedRender) -> bool {
        let combined = CombinedVerdict::from_results(&checked.results, &checked.render, &self.compiled.get());
        combined.rejection.is_some_and(|rejection| !rejection.units.is_empty())
    }

    fn retry_busy_ports(&mut self) {
        if self.busy_ports.release_due(&self.quarantine) > 0 {
            self.render_again(self.bus.correlate(), Cause::BindRetry);
        }
    }

    /// Triggers a render directly. A busy port is not a verdict on the plan, so it neither closes the latch nor reverts
    /// a pod.
    fn render_again(&self, correlation: Correlation, cause: Cause) {
        self.bus.publish(Event::ReconciliationTriggered {
            correlation,
            trigger: Trigger::new(cause, Instant::now()),
        });
    }

    fn due(&self) -> Option<Instant> {
        if !self.needs_check {
            let unverified = self.pause.as_ref().filter(|pause| pause.unverified.is_some());
            return self.retry_at.or(unverified.map(|pause| pause.end));
        }
        let paced = self.last_check.filter(|_| !self.latch.is_closed());
        Some(paced.map_or_else(Instant::now, |started| {
            started + self.compiled.get().settings.gate_interval
        }))
    }

    async fn check_newest(&mut self) {
        let Some(render) = self.newest.clone() else { return };
        self.needs_check = false;
        self.last_check = Some(Instant::now());
        let checked = match self.check_change(&render).await {
            Some(scoped) if scoped.is_rejected() => scoped,
            Some(_) => {
                // Nothing is published, because only a full check may promote a render.
                if let Some(pause) = &mut self.pause {
                    pause.unverified = Some(render);
                }
                return;
            }
            None => self.check_all(render).await,
        };
        // Without a unit to quarantine, pods revert to the backends of the last render that passed a full check. Verify
        // the one before the error first, so that they keep those of the whole pause.
        let reverts = checked.is_rejected() && !self.blames_unit(&checked);
        let unverified = self.pause.as_ref().and_then(|pause| pause.unverified.clone());
        if let Some(earlier) = unverified.filter(|earlier| reverts && earlier.plan() != checked.render.plan()) {
            let earlier = self.check_all(earlier).await;
            if earlier.is_rejected() {
                self.needs_check = true;
                return self.publish(earlier);
            }
            self.publish(earlier);
        }
        self.publish(checked);
    }

    /// Runs a scoped check. Returns `None` if a full check is due, or if only a full check can decide.
    async fn check_change(&self, render: &Arc<Render>) -> Option<CheckedRender> {
        let compiled = self.compiled.get();
        let pause = self
            .pause
            .as_ref()
            .filter(|_| compiled.settings.gate_enabled && !self.latch.is_closed())?;
        let before = pause.baseline()?.clone();
        let after = render.clone();
        let started = Instant::now();
        let mut results = BTreeMap::new();
        if before.plan() != after.plan() {
            let renderer = compiled.pipeline.renderer.clone();
            let scoped = self.run_checks(move |check| {
                scope::check_change(&before.output.rendered, &after.output.rendered, &renderer, check)
            });
            let scoped = scoped.await.ok()?.into_iter();
            results = scoped
                .map(|(version, result)| Some((version, result?)))
                .collect::<Option<_>>()?;
        }
        let checked = CheckedRender {
            render: render.clone(),
            results,
            duration: started.elapsed(),
        };
        let correlation = render.correlation;
        let duration = checked.duration;
        let rejected = checked.is_rejected();
        if !checked.results.is_empty() {
            tracing::debug!(%correlation, ?duration, rejected, "checked the scope of a change");
        }
        Some(checked)
    }

    async fn check_all(&self, render: Arc<Render>) -> CheckedRender {
        let files = render.output.rendered.files.clone();
        let started = Instant::now();
        let mut results = BTreeMap::new();
        if self.compiled.get().settings.gate_enabled {
            results = self
                .run_checks(move |check| check(&files))
                .await
                .unwrap_or_else(|error| {
                    let reason = Reason::new(
                        ReasonCode::Note,
                        format!("the render check stopped unexpectedly: {error}"),
                    );
                    BTreeMap::from([(self.fallback, ConfigCheckResult::Unfinished { reason })])
                });
        }
        CheckedRender {
            render,
            results,
            duration: started.elapsed(),
        }
    }

    /// Calls `run` on a blocking thread with the `haproxy -c` of each version in the fleet.
    async fn run_checks<T: Send + 'static>(
        &self,
        run: impl Fn(&dyn Fn(&FileSet) -> ConfigCheckResult) -> T + Send + 'static,
    ) -> Result<BTreeMap<MinorVersion, T>, JoinError> {
        let mut versions = self.versions.clone();
        if versions.is_empty() {
            versions.insert(self.fallback);
        }
        let cancellation = Cancellation::new();
        let checker = self.checker.clone();
        let cancelled = cancellation.clone();
        let budget = self.compiled.get().settings.check_budget;
        let mut task = tokio::task::spawn_blocking(move || {
            let request = |haproxy| ConfigCheckRequest { haproxy, budget };
            let result = |version| run(&|files| checker.check(files, request(version), &cancelled));
            versions.into_iter().map(|version| (version, result(version))).collect()
        });
        tokio::select! {
            results = &mut task => results,
            () = self.cancelled.cancelled() => {
                cancellation.cancel();
                task.await
            }
        }
    }

    fn publish(&mut self, checked: CheckedRender) {
        if self.cancelled.is_cancelled() {
            return;
        }
        let CheckedRender {
            render,
            results,
            duration,
        } = checked;
        let combined = CombinedVerdict::from_results(&results, &render, &self.compiled.get());
        let is_unfinished = matches!(combined.verdict, GateVerdict::Unfinished { .. });
        self.pause = match self.pause.take() {
            _ if combined.verdict == GateVerdict::Passed => FullCheckPause::after(&render, duration),
            pause => pause.filter(|_| is_unfinished).map(|pause| pause.extended(duration)),
        };
        // An output that has outgrown the timeout still gets scoped checks.
        self.needs_check |= is_unfinished && self.pause.is_some();
        self.retry_at = (is_unfinished && self.pause.is_none()).then(|| Instant::now() + RETRY_DELAY);
        let quarantined = match &combined.rejection {
            Some(rejection) => self.quarantine.add(rejection.units.iter().cloned(), |object| {
                fingerprint(&render.snapshot, object)
            }),
            None => 0,
        };
        let outcome = Arc::new(GateOutcome {
            seq: render.seq,
            plan: render.plan(),
            verdict: combined.verdict,
            passed_by: combined.passed_by,
            checked_by: combined.checked_by,
            duration,
            quarantined,
        });
        let correlation = render.correlation;
        self.bus.publish(Event::RenderGateCompleted {
            correlation,
            outcome: outcome.clone(),
            render,
        });
        // Renders published during the check reached the scheduler before this verdict. Handle them first, so that both
        // latches see the same order.
        while let Some(event) = self.events.try_next() {
            self.handle(event);
        }
        self.latch.record_verdict(outcome.plan, &outcome.verdict);
    }
}

/// A render and the result of each HAProxy version.
struct CheckedRender {
    render: Arc<Render>,
    results: BTreeMap<MinorVersion, ConfigCheckResult>,
    duration: Duration,
}

impl CheckedRender {
    fn is_rejected(&self) -> bool {
        self.results
            .values()
            .any(|result| matches!(result, ConfigCheckResult::Rejected { .. }))
    }
}

/// The results of all HAProxy versions, combined into one verdict.
struct CombinedVerdict {
    verdict: GateVerdict,
    rejection: Option<HAProxyRejection>,
    passed_by: BTreeSet<MinorVersion>,
    checked_by: Vec<String>,
}

impl CombinedVerdict {
    /// Combines the results. Any rejection rejects the render. Otherwise, a version that produced no verdict prevents a
    /// pass.
    fn from_results(
        results: &BTreeMap<MinorVersion, ConfigCheckResult>,
        render: &Render,
        compiled: &CompiledConfig,
    ) -> Self {
        let mut combined = Self {
            verdict: GateVerdict::Passed,
            rejection: None,
            passed_by: BTreeSet::new(),
            checked_by: Vec::new(),
        };
        let mut unknown = results.is_empty().then(|| {
            Reason::new(
                ReasonCode::Note,
                "the haproxy -c check is disabled (renderGate.enabled is false)",
            )
        });
        let mut unfinished = None;
        for (version, result) in results {
            match result {
                ConfigCheckResult::Passed { build, .. } => {
                    combined.passed_by.insert(*version);
                    combined.checked_by.push(build.clone());
                }
                ConfigCheckResult::Rejected { build, messages } => {
                    combined.checked_by.push(build.clone());
                    let mut other = rejection(messages, &render.output.rendered, &compiled.pipeline.renderer);
                    other.findings = compiled.sources.all_in_manifests(other.findings);
                    for unit in &mut other.units {
                        unit.finding = compiled.sources.in_manifest(unit.finding.clone());
                    }
                    let all = combined.rejection.get_or_insert_default();
                    all.findings.extend(other.findings);
                    all.units.extend(other.units);
                }
                ConfigCheckResult::Unavailable { reason } => unknown = Some(reason.clone()),
                ConfigCheckResult::Unfinished { reason } => unfinished = Some(reason.clone()),
            }
        }
        combined.verdict = match (&combined.rejection, unfinished, unknown) {
            (Some(rejection), ..) => GateVerdict::Rejected {
                findings: distinct(&rejection.findings),
            },
            (None, Some(reason), _) => GateVerdict::Unfinished { reason },
            (None, None, Some(reason)) => GateVerdict::Unknown { reason },
            (None, None, None) => GateVerdict::Passed,
        };
        combined
    }
}

fn distinct(findings: &[Finding]) -> Vec<Finding> {
    findings.iter().cloned().collect::<BTreeSet<_>>().into_iter().collect()
}

#[cfg(test)]
mod file_tests;
#[cfg(test)]
mod pace_tests;
#[cfg(test)]
mod tests;
