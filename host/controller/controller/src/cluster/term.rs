//! Derives from the events of a term which plan to retain and whether the leader can render. It does no I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_admin::IterationHealth;
use haptic_config::ConfigCheckBudget;
use haptic_model::{FileSet, MinorVersion, Plan, PlanId, RequestModules};
use haptic_pipeline::load_gate::LastGood;
use haptic_stages::{
    bus::{EventBus, Subscription},
    events::{Event, EventKind, GateVerdict},
    pod::PodOutcome,
};
use tokio::sync::watch;

use crate::accepted::ConfigSource;

/// The name under which `/healthz` shows the render error.
const COMPONENT: &str = "Coordinator";

/// The settings of the active configuration that the writer needs.
#[derive(Debug, Default)]
pub(crate) struct TermSettings {
    pub config: Option<Arc<ConfigSource>>,
    pub lease: String,
    pub pod_labels: BTreeMap<String, String>,
    pub check_budget: ConfigCheckBudget,
    pub min_haproxy: Option<MinorVersion>,
}

/// The state of this replica's latest term. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct TermState {
    pub(super) settings: Arc<TermSettings>,
    pub(super) epoch: u64,
    /// The sequence number and the plan of the newest render that was sent to the pods.
    pub(super) intent: Option<(u64, PlanId)>,
    pub(super) acknowledged: Option<Acknowledged>,
    /// The versions that the newest render uses.
    pub(super) last_good: Option<LastGood>,
    pub(super) haproxy: BTreeSet<MinorVersion>,
    /// The error that keeps this term from producing its first deployable render.
    pub(super) render_error: Option<Arc<str>>,
    /// Increases when the Secrets should be read again.
    pub(super) resync_count: u64,
    /// The scheduler has a render for new pods.
    has_render: bool,
}

/// The newest render that a pod runs.
#[derive(Clone)]
pub(super) struct Acknowledged {
    seq: u64,
    pub(super) plan: Arc<Plan>,
    pub(super) files: Arc<FileSet>,
    pub(super) modules: RequestModules,
}

/// The leader-only stage that maintains the [`TermState`].
pub(crate) struct Tracker {
    events: Subscription,
    state: watch::Sender<TermState>,
    health: IterationHealth,
}

impl Tracker {
    pub(crate) fn new(
        bus: &EventBus,
        state: watch::Sender<TermState>,
        settings: Arc<TermSettings>,
        health: IterationHealth,
    ) -> Self {
        let kinds = [
            EventKind::BecameLeader,
            EventKind::HAProxyPodsDiscovered,
            EventKind::TemplateRendered,
            EventKind::ReconciliationFailed,
            EventKind::RenderGateCompleted,
            EventKind::DeploymentScheduled,
            EventKind::DeploymentCompleted,
            EventKind::DriftPreventionTriggered,
        ];
        state.send_modify(|state| {
            *state = TermState {
                settings,
                resync_count: state.resync_count + 1,
                ..TermState::default()
            }
        });
        Self {
            events: bus.subscribe("RetainedConfig", &kinds),
            state,
            health,
        }
    }

    /// Exits when the term ends. The acknowledged render stays in the state, so that the writer can finish.
    pub(crate) async fn run(mut self) {
        while let Some(event) = self.events.next().await {
            self.update(|state| state.apply_event(&event));
        }
        self.update(|state| state.render_error = None);
    }

    fn update(&self, change: impl FnOnce(&mut TermState)) {
        self.state.send_modify(change);
        let reason = self
            .state
            .borrow()
            .render_error
            .as_ref()
            .map(|error| format!("a valid render: {error}"));
        self.health.component(COMPONENT, reason);
    }
}

impl TermState {
    pub(super) fn apply_event(&mut self, event: &Event) {
        match event {
            // The scheduler discards its renders in a new epoch.
            Event::BecameLeader { epoch, .. } => (self.epoch, self.has_render) = (*epoch, false),
            Event::HAProxyPodsDiscovered { pods, .. } => {
                let versions: BTreeSet<_> = pods.iter().filter_map(|pod| pod.haproxy).collect();
                if !versions.is_empty() {
                    self.haproxy = versions;
                }
            }
            Event::TemplateRendered { render, .. } => self.last_good = Some(render.output.last_good.clone()),
            Event::ReconciliationFailed { error, .. } => self.failed(|| error.to_string()),
            Event::RenderGateCompleted { outcome, .. } => match &outcome.verdict {
                GateVerdict::Passed | GateVerdict::Unknown { .. } => {
                    self.has_render = true;
                    self.render_error = None;
                }
                GateVerdict::Rejected { .. } => {
                    // The pods revert, so the rejected plan does not supersede anything.
                    self.acknowledged.take_if(|known| known.plan.id == outcome.plan);
                    if self.intent.is_some_and(|(_, plan)| plan == outcome.plan) {
                        self.intent = self.acknowledged.as_ref().map(|known| (known.seq, known.plan.id));
                    }
                    if outcome.quarantined == 0 {
                        self.failed(|| "haproxy -c rejects the render".to_owned());
                    }
                }
                GateVerdict::Unfinished { .. } => {}
            },
            Event::DeploymentScheduled { render, pods, .. } if !pods.is_empty() => {
                self.intend(render.seq, render.plan());
            }
            Event::DeploymentCompleted { render, reports, .. } => {
                let runs = reports
                    .iter()
                    .any(|report| report.outcome == PodOutcome::Serving && report.plan == render.plan());
                if runs && self.acknowledged.as_ref().is_none_or(|known| known.seq <= render.seq) {
                    let rendered = &render.output.rendered;
                    let plan = rendered.plan.clone();
                    let files = rendered.files.clone();
                    let modules = rendered.modules.clone();
                    self.acknowledged = Some(Acknowledged {
                        seq: render.seq,
                        plan,
                        files,
                        modules,
                    });
                    self.intend(render.seq, render.plan());
                }
            }
            Event::DriftPreventionTriggered { .. } => self.resync_count += 1,
            _ => {}
        }
    }

    /// Returns the acknowledged render if no newer one is on its way to the pods.
    pub(super) fn settled(&self) -> Option<&Acknowledged> {
        self.acknowledged
            .as_ref()
            .filter(|known| self.intent.is_some_and(|(_, plan)| plan == known.plan.id))
    }

    fn intend(&mut self, seq: u64, plan: PlanId) {
        if self.intent.is_none_or(|(known, _)| known <= seq) {
            self.intent = Some((seq, plan));
        }
    }

    fn failed(&mut self, error: impl FnOnce() -> String) {
        if !self.has_render {
            self.render_error = Some(error().into());
        }
    }
}
