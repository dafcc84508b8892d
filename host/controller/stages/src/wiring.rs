//! Starts the stages. Each subscribes to its events before its task runs, so none misses an event.

use std::sync::Arc;

use haptic_model::MinorVersion;
use haptic_pipeline::{
    clock::WallClock, compiled::ActiveConfig, config_check::ConfigCheck, load_gate::LastServed, quarantine::Quarantine,
};
use tokio_util::sync::CancellationToken;

use crate::{
    agent::Connect,
    bus::EventBus,
    checks::key_relay::KeyRelay,
    coordinator::Coordinator,
    deployer::Deployer,
    drift::DriftPreventionMonitor,
    render_gate::RenderGate,
    scheduler::DeploymentScheduler,
    served::ServedRecorder,
    supervisor::Supervisor,
    telemetry::{
        commentator::{Commentator, History},
        metrics::{Metrics, MetricsObserver},
        traces::Traces,
    },
};

/// The inputs of the stages that only the leader runs.
pub struct LeaderStages {
    pub compiled: ActiveConfig,
    pub quarantine: Arc<Quarantine>,
    pub checker: Arc<dyn ConfigCheck>,
    /// The HAProxy version to render for until the pods report theirs.
    pub haproxy: MinorVersion,
    pub connect: Connect,
    pub clock: WallClock,
    pub last_served: LastServed,
    /// Stops running configuration checks.
    pub stop: CancellationToken,
}

/// The destinations of logs, metrics and traces, which outlive an iteration.
#[derive(Clone)]
pub struct Observers {
    pub clock: WallClock,
    pub history: History,
    pub metrics: Metrics,
    pub traces: Traces,
}

/// Starts the stages from `ReconciliationTriggered` to `DeploymentCompleted`. They exit when `bus` is closed.
pub fn spawn_leader_stages(bus: &Arc<EventBus>, supervisor: &mut Supervisor, stages: LeaderStages) {
    let LeaderStages {
        compiled,
        quarantine,
        checker,
        haproxy,
        connect,
        clock,
        last_served,
        stop,
    } = stages;

    // Triggers a reconciliation when nothing has been deployed for a while.
    supervisor.spawn(
        "DriftPreventionMonitor",
        DriftPreventionMonitor::new(bus, compiled.clone()).run(),
    );
    // Renders the templates and runs the validator plugins.
    supervisor.spawn(
        "Coordinator",
        Coordinator::new(bus, compiled.clone(), quarantine.clone(), clock, haproxy).run(),
    );
    // Pairs the latest render with the discovered pods.
    supervisor.spawn("DeploymentScheduler", DeploymentScheduler::new(bus).run());
    // Runs `haproxy -c` on the latest render, in parallel with its deployment.
    supervisor.spawn(
        "RenderGate",
        RenderGate::new(bus, compiled, checker, quarantine, haproxy, stop).run(),
    );
    // Passes the keys of identity providers between the pods.
    supervisor.spawn("KeyRelay", KeyRelay::new(bus, connect.clone()).run());
    // Records which routes the load gate must protect.
    supervisor.spawn("ServedRecorder", ServedRecorder::new(bus, last_served).run());
    // Sends each pod the difference from its own baseline.
    supervisor.spawn_fallible("Deployer", Deployer::new(bus, connect).run());
}

/// Starts the observers of one iteration. They exit when `bus` is closed.
pub fn spawn_observers(bus: &Arc<EventBus>, supervisor: &mut Supervisor, observers: &Observers, iteration: u64) {
    let Observers {
        clock,
        history,
        metrics,
        traces,
    } = observers.clone();
    supervisor.spawn("Commentator", Commentator::new(bus, clock.clone(), history).run());
    supervisor.spawn("Metrics", MetricsObserver::new(bus, metrics, clock.clone()).run());
    if let Some(observer) = traces.observe(bus, iteration, clock) {
        supervisor.spawn("Traces", observer.run());
    }
}
