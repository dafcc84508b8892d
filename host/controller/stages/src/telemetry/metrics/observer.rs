//! Updates the metrics from the events on the bus.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use haptic_api::ConfigReason;
use haptic_model::{FilePath, FileRecord, Finding, FindingCode, Mode, ReasonCode, Severity};
use haptic_pipeline::clock::WallClock;
use imbl::{OrdMap, ordmap::DiffItem};

use crate::{
    bus::{EventBus, Subscription},
    events::{Event, EventKind, Render},
    pod::{PodOutcome, PodReport},
    telemetry::metrics::{
        Metrics,
        fleet::FleetState,
        labels::{
            ApplyLabels, CacheLabel, CodeLabel, PhaseLabel, PodLabel, ReasonLabel, RejectionLabel, ResultLabel,
            StateLabel, VerdictLabel, ViolationLabels,
        },
    },
};

/// All reasons for which a candidate can be rejected.
pub(super) const REJECTION_REASONS: [ConfigReason; 5] = [
    ConfigReason::ConfigInvalid,
    ConfigReason::TemplateInvalid,
    ConfigReason::HAProxyValidationFailed,
    ConfigReason::ValidatorRefused,
    ConfigReason::PluginFailed,
];

pub struct MetricsObserver {
    events: Subscription,
    metrics: Metrics,
    clock: WallClock,
    fleet: FleetState,
    output: OutputSize,
}

/// The total size of the newest render's files.
#[derive(Default)]
struct OutputSize {
    files: OrdMap<FilePath, Arc<FileRecord>>,
    bytes: u64,
}

// === impl MetricsObserver ===

impl MetricsObserver {
    pub fn new(bus: &Arc<EventBus>, metrics: Metrics, clock: WallClock) -> Self {
        let kinds = [
            EventKind::ReconciliationStarted,
            EventKind::TemplateRendered,
            EventKind::ReconciliationCompleted,
            EventKind::ReconciliationFailed,
            EventKind::HAProxyPodsDiscovered,
            EventKind::DeploymentCompleted,
            EventKind::RenderGateCompleted,
            EventKind::ConfigValidated,
            EventKind::ConfigInvalid,
        ];
        Self {
            events: bus.observe("Metrics", &kinds),
            metrics,
            clock,
            fleet: FleetState::default(),
            output: OutputSize::default(),
        }
    }

    /// Runs until the bus is closed.
    pub async fn run(mut self) {
        while let Some(event) = self.events.next().await {
            self.count(&event);
        }
    }

    fn count(&mut self, event: &Event) {
        let metrics = &self.metrics;
        match event {
            Event::ReconciliationStarted { .. } => {
                metrics.in_flight.set(1);
            }
            Event::TemplateRendered { render, .. } => {
                metrics.in_flight.set(0);
                metrics.count_render(render);
                metrics
                    .output_bytes
                    .set(self.output.update(&render.output.rendered.plan.files));
                self.fleet.rendered(render.plan());
                self.update_converged();
            }
            Event::ReconciliationCompleted { duration, .. } => {
                metrics.reconciliations.inc();
                metrics.reconciliation_seconds.observe(duration.as_secs_f64());
            }
            Event::ReconciliationFailed { error, .. } => {
                metrics.in_flight.set(0);
                metrics
                    .reconciliation_errors
                    .get_or_create(&PhaseLabel {
                        phase: error.phase.label(),
                    })
                    .inc();
            }
            Event::HAProxyPodsDiscovered { pods, .. } => {
                for gone in self.fleet.discovered(pods) {
                    metrics.remove_pod(&gone);
                }
                metrics.fleet_size.set(self.fleet.size() as u64);
                self.update_converged();
            }
            Event::DeploymentCompleted { reports, .. } => self.deployed(reports),
            Event::RenderGateCompleted { outcome, .. } => {
                metrics
                    .checks
                    .get_or_create(&VerdictLabel {
                        verdict: outcome.verdict.label(),
                    })
                    .inc();
                metrics.check_seconds.observe(outcome.duration.as_secs_f64());
            }
            Event::ConfigValidated { .. } => {
                metrics.configs.get_or_create(&ResultLabel { result: "accepted" }).inc();
            }
            Event::ConfigInvalid { findings, .. } => {
                metrics.configs.get_or_create(&ResultLabel { result: "rejected" }).inc();
                let reason = ConfigReason::from_rejection(findings).to_string();
                metrics.rejected_configs.get_or_create(&RejectionLabel { reason }).inc();
            }
            _ => {}
        }
    }

    fn deployed(&mut self, reports: &[PodReport]) {
        let metrics = &self.metrics;
        for report in reports {
            metrics.count_apply(report);
            self.fleet.reported(report);
        }
        let duration = reports
            .iter()
            .map(|report| report.diff + report.apply)
            .max()
            .unwrap_or(Duration::ZERO);
        metrics.deployments.inc();
        metrics.deployment_seconds.observe(duration.as_secs_f64());
        if metrics.is_leader.load(Relaxed) {
            metrics.consecutive_failures.set(self.fleet.max_failures());
        }
        self.update_converged();
        if self.fleet.size() > 0 && self.fleet.converged() == self.fleet.size() {
            metrics
                .last_full_sync
                .set(i64::try_from(self.clock.now().0).unwrap_or(i64::MAX));
        }
    }

    fn update_converged(&self) {
        if self.metrics.is_leader.load(Relaxed) {
            self.metrics.converged.set(self.fleet.converged() as u64);
        }
    }
}

// === impl OutputSize ===

impl OutputSize {
    /// Returns the total size of `files`, visiting only those that changed since the last call.
    fn update(&mut self, files: &OrdMap<FilePath, Arc<FileRecord>>) -> u64 {
        for item in self.files.diff(files) {
            match item {
                DiffItem::Add(_, file) => self.bytes += file.size,
                DiffItem::Update {
                    old: (_, old),
                    new: (_, new),
                } => self.bytes = self.bytes - old.size + new.size,
                DiffItem::Remove(_, file) => self.bytes -= file.size,
            }
        }
        self.files.clone_from(files);
        self.bytes
    }
}

// === impl Metrics ===

impl Metrics {
    fn count_render(&self, render: &Render) {
        let output = &render.output;
        let timing = &render.output.timing;
        self.queue_wait_seconds
            .observe((render.started - render.trigger.since).as_secs_f64());
        self.render_seconds.observe(timing.render.as_secs_f64());
        self.renders
            .get_or_create(&CacheLabel {
                cache_state: timing.cache_state().label(),
            })
            .inc();
        for (state, units) in [("kept", timing.units_kept), ("rendered", timing.units_rendered)] {
            self.units.get_or_create(&StateLabel { state }).inc_by(units);
        }
        let plan = &output.rendered.plan;
        self.profiles.set(plan.profiles.len() as u64);
        self.output_files.set(plan.files.len() as u64);
        self.update_findings(&output.findings);
    }

    fn update_findings(&self, findings: &[Finding]) {
        for code in FindingCode::ALL {
            let count = findings.iter().filter(|finding| finding.code == code).count();
            self.findings
                .get_or_create(&CodeLabel { code: code.label() })
                .set(count as u64);
        }
        let errors = findings.iter().filter(|finding| finding.severity == Severity::Error);
        let objects: BTreeSet<_> = errors.filter_map(|finding| finding.object.as_ref()).collect();
        self.rejected_inputs.set(objects.len() as u64);
        self.update_violations(findings);
    }

    fn update_violations(&self, findings: &[Finding]) {
        let mut counts = std::collections::BTreeMap::<_, u64>::new();
        for finding in findings {
            let Some(rule) = &finding.rule else { continue };
            let namespace = finding.object.as_ref().map_or("", |object| &object.namespace);
            let outcome = match finding.detail.as_deref() {
                Some(haptic_model::detail::TOLERATED) => "tolerated",
                _ if finding.severity == Severity::Warning => "audited",
                _ => "skipped",
            };
            *counts.entry((rule, namespace, outcome)).or_default() += 1;
        }

        self.violations.clear();
        for ((rule, namespace, outcome), count) in counts {
            let labels = ViolationLabels {
                rule: rule.to_string(),
                namespace: namespace.to_owned(),
                outcome,
            };
            self.violations.get_or_create(&labels).set(count);
        }
    }

    fn count_apply(&self, report: &PodReport) {
        let pod = report.pod.to_string();
        if report.outcome == PodOutcome::Failed {
            self.deployment_errors
                .get_or_create(&PodLabel { pod: pod.clone() })
                .inc();
        }
        let Some(mode) = report.mode else { return };
        if mode == Mode::Reload {
            let cause = report
                .reasons
                .iter()
                .map(|reason| reason.code)
                .find(|code| *code != ReasonCode::Note);
            let reason = cause.unwrap_or(ReasonCode::Note).label();
            self.reloads.get_or_create(&ReasonLabel { reason }).inc();
        }
        self.applies
            .get_or_create(&ApplyLabels {
                pod,
                mode: mode.to_string(),
            })
            .inc();
    }
}
