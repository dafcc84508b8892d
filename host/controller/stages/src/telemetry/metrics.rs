//! Metrics for the stages. Label values come from enums and configured names. The exception is `pod`, which is bounded
//! by the fleet and whose series are removed with the pod.
//!
//! Cluster-only metrics are in `cluster/metrics.rs`, and event bus metrics in `bus/totals.rs`. All of them are
//! documented in `docs/reference/metrics.md`, which a test compares with the registry.

mod always_listed;
mod fleet;
mod http;
mod labels;
mod observer;

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed},
};

pub use always_listed::AlwaysListed;
use haptic_model::{FindingCode, Mode, ReasonCode};
use haptic_pipeline::execute::{CacheState, Phase};
pub use http::HttpMetrics;
pub use observer::MetricsObserver;
use prometheus_client::{
    metrics::{counter::Counter, family::Family, gauge::Gauge, histogram::Histogram},
    registry::Registry,
};

use crate::{
    bus::{MAILBOX_KEYS, OBSERVER_BACKLOG},
    deployer::RESULT_CAPACITY,
    telemetry::{
        commentator::HISTORY_CAPACITY,
        metrics::labels::{
            ApplyLabels, CacheLabel, CodeLabel, NameLabel, PhaseLabel, PodLabel, ReasonLabel, RejectionLabel,
            ResultLabel, StateLabel, VerdictLabel, ViolationLabels,
        },
    },
};

/// Histogram buckets in seconds, from 0.5 ms to 8 s.
pub(crate) const BUCKETS: [f64; 15] = [
    0.0005, 0.001, 0.002, 0.003, 0.005, 0.0075, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 8.0,
];

/// The capacities of the controller's queues and buffers, by their `name` label.
const LIMITS: [(&str, usize); 4] = [
    ("mailbox_events", MAILBOX_KEYS),
    ("observer_events", OBSERVER_BACKLOG),
    ("history_events", HISTORY_CAPACITY),
    ("deployment_results", RESULT_CAPACITY),
];

type IntGauge = Gauge<u64, AtomicU64>;

#[derive(Clone)]
pub struct Metrics {
    pub http: HttpMetrics,
    is_leader: Arc<AtomicBool>,
    reconciliations: Counter,
    reconciliation_seconds: Histogram,
    reconciliation_errors: Family<PhaseLabel, Counter>,
    queue_wait_seconds: Histogram,
    renders: Family<CacheLabel, Counter>,
    render_seconds: Histogram,
    units: Family<StateLabel, Counter>,
    profiles: IntGauge,
    output_files: IntGauge,
    output_bytes: IntGauge,
    in_flight: IntGauge,
    findings: Family<CodeLabel, IntGauge>,
    violations: Family<ViolationLabels, IntGauge>,
    rejected_inputs: IntGauge,
    deployments: Counter,
    deployment_seconds: Histogram,
    applies: Family<ApplyLabels, Counter>,
    deployment_errors: Family<PodLabel, Counter>,
    consecutive_failures: IntGauge,
    reloads: Family<ReasonLabel, Counter>,
    fleet_size: IntGauge,
    converged: IntGauge,
    last_full_sync: Gauge<i64, AtomicI64>,
    checks: Family<VerdictLabel, Counter>,
    check_seconds: Histogram,
    configs: Family<ResultLabel, Counter>,
    rejected_configs: Family<RejectionLabel, Counter>,
}

// === impl Metrics ===

impl Metrics {
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::new();
        metrics.register_renders(registry);
        metrics.register_deployments(registry);
        metrics.http.register(registry);
        registry.register(
            "haptic_haproxy_checks",
            "Render gate checks, by verdict",
            metrics.checks.clone(),
        );
        registry.register(
            "haptic_haproxy_check_duration_seconds",
            "Duration of a render gate check across all HAProxy versions in the fleet",
            metrics.check_seconds.clone(),
        );
        registry.register(
            "haptic_config_validation",
            "Configuration candidates validated, by result",
            metrics.configs.clone(),
        );
        registry.register(
            "haptic_config_rejected",
            "Rejected configuration candidates, by the reason of the Accepted condition",
            metrics.rejected_configs.clone(),
        );
        let limits: Family<NameLabel, IntGauge> = Family::default();
        for (name, capacity) in LIMITS {
            limits.get_or_create(&NameLabel { name }).set(capacity as u64);
        }
        registry.register(
            "haptic_limit",
            "Capacities of the controller's internal queues and buffers",
            limits,
        );
        metrics.initialize_series();
        metrics
    }

    /// Records whether this replica is the leader. Only the leader reports the state of the fleet.
    pub fn set_leader(&self, is_leader: bool) {
        self.is_leader.store(is_leader, Relaxed);
        if !is_leader {
            self.converged.set(0);
            self.consecutive_failures.set(0);
            self.in_flight.set(0);
        }
    }

    fn new() -> Self {
        let histogram = || Histogram::new(BUCKETS);
        Self {
            http: HttpMetrics::default(),
            is_leader: Arc::default(),
            reconciliations: Counter::default(),
            reconciliation_seconds: histogram(),
            reconciliation_errors: Family::default(),
            queue_wait_seconds: histogram(),
            renders: Family::default(),
            render_seconds: histogram(),
            units: Family::default(),
            profiles: Gauge::default(),
            output_files: Gauge::default(),
            output_bytes: Gauge::default(),
            in_flight: Gauge::default(),
            findings: Family::default(),
            violations: Family::default(),
            rejected_inputs: Gauge::default(),
            deployments: Counter::default(),
            deployment_seconds: histogram(),
            applies: Family::default(),
            deployment_errors: Family::default(),
            consecutive_failures: Gauge::default(),
            reloads: Family::default(),
            fleet_size: Gauge::default(),
            converged: Gauge::default(),
            last_full_sync: Gauge::default(),
            checks: Family::default(),
            check_seconds: histogram(),
            configs: Family::default(),
            rejected_configs: Family::default(),
        }
    }

    fn register_renders(&self, registry: &mut Registry) {
        registry.register(
            "haptic_reconciliation",
            "Reconciliations that reached every pod",
            self.reconciliations.clone(),
        );
        registry.register(
            "haptic_reconciliation_duration_seconds",
            "Time from a change until the pods acknowledge it",
            self.reconciliation_seconds.clone(),
        );
        registry.register(
            "haptic_reconciliation_errors",
            "Failed reconciliations, by phase",
            self.reconciliation_errors.clone(),
        );
        registry.register(
            "haptic_reconciliation_queue_wait_seconds",
            "Time from a change to the start of its render, including debouncing and waiting for the previous render",
            self.queue_wait_seconds.clone(),
        );
        registry.register("haptic_render", "Renders, by cache state", self.renders.clone());
        registry.register(
            "haptic_render_duration_seconds",
            "Duration of a render",
            self.render_seconds.clone(),
        );
        registry.register(
            "haptic_render_units",
            "Units per render that were reused from the cache or rendered again",
            self.units.clone(),
        );
        registry.register(
            "haptic_render_profiles",
            "Profiles in the latest render",
            self.profiles.clone(),
        );
        registry.register(
            "haptic_render_output_files",
            "Files in the latest render",
            self.output_files.clone(),
        );
        registry.register(
            "haptic_render_output_bytes",
            "Total size in bytes of the files in the latest render",
            self.output_bytes.clone(),
        );
        registry.register(
            "haptic_renders_in_flight",
            "Renders in progress (0 or 1)",
            self.in_flight.clone(),
        );
        registry.register(
            "haptic_findings",
            "Findings of the latest render, by code",
            self.findings.clone(),
        );
        registry.register(
            "haptic_rule_violations",
            "Violations of validators' rules in the latest render, by rule, namespace and outcome",
            AlwaysListed(self.violations.clone()),
        );
        registry.register(
            "haptic_rejected_watched_inputs",
            "Objects that are fully or partly excluded from the latest render",
            self.rejected_inputs.clone(),
        );
    }

    fn register_deployments(&self, registry: &mut Registry) {
        registry.register(
            "haptic_deployment",
            "Deployments for which every pod has reported a result",
            self.deployments.clone(),
        );
        registry.register(
            "haptic_deployment_duration_seconds",
            "Time to diff and apply on the slowest pod of a deployment",
            self.deployment_seconds.clone(),
        );
        registry.register(
            "haptic_deploy_apply",
            "Applies, by pod and mode",
            AlwaysListed(self.applies.clone()),
        );
        registry.register(
            "haptic_deployment_errors",
            "Failed applies, by pod",
            AlwaysListed(self.deployment_errors.clone()),
        );
        registry.register(
            "haptic_deployment_consecutive_failures",
            "Highest number of consecutive failed applies on any pod; 0 on followers",
            self.consecutive_failures.clone(),
        );
        registry.register(
            "haptic_haproxy_reloads",
            "Reloads caused by deployments, by first reason",
            self.reloads.clone(),
        );
        registry.register(
            "haptic_haproxy_fleet_size",
            "HAProxy pods that the controller deploys to",
            self.fleet_size.clone(),
        );
        registry.register(
            "haptic_haproxy_fleet_converged",
            "HAProxy pods that run the latest render; 0 on followers",
            self.converged.clone(),
        );
        registry.register(
            "haptic_last_full_sync_timestamp_seconds",
            "Unix time at which all pods were last seen running the latest render",
            self.last_full_sync.clone(),
        );
    }

    /// Creates all known series at zero. Otherwise `rate()` would miss their first increment.
    fn initialize_series(&self) {
        for phase in Phase::ALL {
            drop(
                self.reconciliation_errors
                    .get_or_create(&PhaseLabel { phase: phase.label() }),
            );
        }
        for cache_state in CacheState::ALL {
            drop(self.renders.get_or_create(&CacheLabel {
                cache_state: cache_state.label(),
            }));
        }
        for state in ["kept", "rendered"] {
            drop(self.units.get_or_create(&StateLabel { state }));
        }
        for code in FindingCode::ALL {
            drop(self.findings.get_or_create(&CodeLabel { code: code.label() }));
        }
        for code in ReasonCode::ALL {
            drop(self.reloads.get_or_create(&ReasonLabel { reason: code.label() }));
        }
        for verdict in ["passed", "refused", "unknown", "unfinished"] {
            drop(self.checks.get_or_create(&VerdictLabel { verdict }));
        }
        for result in ["accepted", "rejected"] {
            drop(self.configs.get_or_create(&ResultLabel { result }));
        }
        for reason in observer::REJECTION_REASONS {
            drop(self.rejected_configs.get_or_create(&RejectionLabel {
                reason: reason.to_string(),
            }));
        }
    }

    /// Removes the series of a pod that no longer exists.
    fn remove_pod(&self, pod: &str) {
        self.deployment_errors.remove(&PodLabel { pod: pod.to_owned() });
        for mode in Mode::ALL {
            self.applies.remove(&ApplyLabels {
                pod: pod.to_owned(),
                mode: mode.to_string(),
            });
        }
    }
}

#[cfg(test)]
mod tests;
