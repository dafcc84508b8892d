//! The StatusApplier for standalone mode: writes YAML files with the status that cluster mode stores on objects.
//!
//! The files are `config.yaml` (conditions and the last reconciliation), `pods.yaml` (each pod's plan and reload
//! reasons), `objects.yaml` (findings by object, with locations and hints) and `plugins.yaml` (each plugin's state and
//! cost). A file is replaced atomically, only when its content changes, and off the deployment path. The files contain
//! no secrets, because findings and reports carry none. The statuses and objects that templates declare go into
//! directories beside them.

mod declared;
mod document;
mod files;

use std::{collections::BTreeMap, convert::Infallible, path::PathBuf, sync::Arc, time::Duration};

use haptic_model::{Finding, PlanId};
use haptic_pipeline::{
    clock::{WallClock, sleep_until_due},
    compiled::ActiveConfig,
    declared::Progress,
};
use haptic_plugin_loader::PluginState;
use haptic_stages::{
    bus::{EventBus, Subscription},
    events::{Event, EventKind, GateVerdict, Render},
    pod::{PodOutcome, PodReport},
};
use haptic_status::{manifests::ManifestFindings, plugins::PluginStatuses, pod::PodStatus};
use tokio::{sync::watch, time::Instant};

use crate::standalone::status::{
    declared::DeclaredFiles,
    document::{Condition, ConfigStatus, LastReconciliation, ObjectsStatus},
    files::StatusFiles,
};

/// Changes within this window are written together.
const BATCH_WINDOW: Duration = Duration::from_millis(100);
/// The delay before a file that could not be written is tried again.
const RETRY_DELAY: Duration = Duration::from_secs(2);

pub(super) struct StatusApplier {
    events: Subscription,
    manifests: watch::Receiver<ManifestFindings>,
    plugins: watch::Receiver<Arc<Vec<PluginState>>>,
    plugin_statuses: PluginStatuses,
    compiled: ActiveConfig,
    clock: WallClock,
    files: StatusFiles,
    declared_files: DeclaredFiles,
    /// `None` until the first render.
    progress: Option<Progress>,
    /// The sequence numbers of the two renders in `progress`.
    newest_seq: u64,
    deployed_seq: u64,
    /// The changes that the newest render lacks.
    deferred: Option<String>,
    /// The plan that the pod serves, if its last report confirmed one.
    serving: Option<PlanId>,
    config: ConfigStatus,
    /// The warnings of the load gate, or `None` if it has rejected the newest configuration.
    load_warnings: Option<Arc<[Finding]>>,
    pods: BTreeMap<Arc<str>, PodStatus>,
    render_findings: Vec<Finding>,
    gate_findings: Vec<Finding>,
    /// The findings in `objects.yaml`. Thousands of unchanged ones must not slow every change.
    written_findings: Option<Vec<Finding>>,
    due: Option<Instant>,
}

// === impl StatusApplier ===

impl StatusApplier {
    pub(super) fn new(
        bus: &Arc<EventBus>,
        compiled: ActiveConfig,
        manifests: watch::Receiver<ManifestFindings>,
        plugins: watch::Receiver<Arc<Vec<PluginState>>>,
        clock: WallClock,
        directory: PathBuf,
    ) -> Self {
        let kinds = [
            EventKind::ConfigValidated,
            EventKind::ConfigInvalid,
            EventKind::TemplateRendered,
            EventKind::ReconciliationFailed,
            EventKind::ReconciliationCompleted,
            EventKind::RenderGateCompleted,
            EventKind::InstanceDeploymentFailed,
            EventKind::DeploymentCompleted,
        ];
        let config = ConfigStatus::new(compiled.get().name.clone(), clock.timestamp());
        Self {
            events: bus.subscribe("StatusApplier", &kinds),
            manifests,
            plugins,
            plugin_statuses: PluginStatuses::default(),
            compiled,
            clock,
            files: StatusFiles::new(directory.clone()),
            declared_files: DeclaredFiles::new(directory),
            progress: None,
            newest_seq: 0,
            deployed_seq: 0,
            deferred: None,
            serving: None,
            config,
            load_warnings: Some(Arc::default()),
            pods: BTreeMap::new(),
            render_findings: Vec::new(),
            written_findings: None,
            gate_findings: Vec::new(),
            due: Some(Instant::now()),
        }
    }

    /// Runs until the bus is closed, then writes the final state.
    pub(super) async fn run(mut self) {
        let mut manifests_open = true;
        let mut plugins_open = true;
        loop {
            let due = self.due;
            tokio::select! {
                event = self.events.next() => match event {
                    Some(event) => self.handle(event),
                    None => break,
                },
                changed = self.manifests.changed(), if manifests_open => manifests_open = changed.is_ok(),
                changed = self.plugins.changed(), if plugins_open => plugins_open = changed.is_ok(),
                () = sleep_until_due(due) => {
                    self.write().await;
                    continue;
                }
            }
            let batch_end = Instant::now() + BATCH_WINDOW;
            self.due = Some(self.due.map_or(batch_end, |due| due.min(batch_end)));
        }
        self.write().await;
    }

    fn handle(&mut self, event: Event) {
        let now = self.clock.timestamp();
        match event {
            Event::ConfigValidated { name, warnings, .. } => {
                self.config.config = name;
                self.config.accepted = Condition::accepted(&warnings, &self.config.accepted, now);
                self.load_warnings = Some(warnings);
            }
            Event::ConfigInvalid { findings, .. } => {
                self.config.accepted = Condition::rejected(&findings, &self.config.accepted, now);
                self.load_warnings = None;
            }
            Event::TemplateRendered { render, .. } => {
                if self
                    .config
                    .observed_plan
                    .replace(render.plan())
                    .is_some_and(|before| before != render.plan())
                {
                    self.config.validated = self.config.validated.unchecked(now);
                }
                if let Some(warnings) = &self.load_warnings {
                    let warnings = self.compiled.get().current_warnings(warnings, &render.output.rendered);
                    self.config.accepted = Condition::accepted(&warnings, &self.config.accepted, now);
                }
                self.render_findings.clone_from(&render.output.findings);
                self.config.render_error = None;
                self.progress.get_or_insert_default().newest = render.output.rendered.declarations.clone();
                self.newest_seq = render.seq;
                self.deferred = render.describe_deferred();
                self.settle(None);
            }
            Event::ReconciliationFailed {
                correlation,
                error,
                trigger,
            } => {
                self.config.render_error = Some(document::RenderError {
                    phase: error.phase,
                    since: self.config.render_error.as_ref().map_or(now, |known| known.since),
                    findings: error.findings.iter().map(ToString::to_string).collect(),
                });
                self.config.last_reconciliation =
                    Some(LastReconciliation::failed(correlation, &trigger, error.phase, now));
            }
            Event::ReconciliationCompleted {
                correlation,
                duration,
                trigger,
                reports,
                ..
            } if !trigger.is_repetition(&reports) => {
                let completed = LastReconciliation::completed(correlation, &trigger, &reports, duration, now);
                self.config.last_reconciliation = Some(completed);
            }
            Event::RenderGateCompleted { outcome, .. } => {
                self.gate_findings = match &outcome.verdict {
                    GateVerdict::Rejected { findings } => findings.clone(),
                    _ => Vec::new(),
                };
                self.config.validated =
                    Condition::from_gate_outcome(&outcome, &self.gate_findings, &self.config.validated, now);
                if self.config.observed_plan.is_some_and(|newest| newest != outcome.plan) {
                    self.config.validated = self.config.validated.unchecked(now);
                }
            }
            Event::InstanceDeploymentFailed { report, .. } => self.pod(&report),
            Event::DeploymentCompleted { render, reports, .. } => {
                reports.iter().for_each(|report| self.pod(report));
                self.settle(Some(&render));
            }
            _ => {}
        }
    }

    /// Records the declarations of the newest render whose plan the pod serves.
    fn settle(&mut self, completed: Option<&Render>) {
        let (Some(progress), Some(serving)) = (&mut self.progress, self.serving) else {
            return;
        };
        if self.config.observed_plan == Some(serving) {
            progress.deployed = Some(progress.newest.clone());
            self.deployed_seq = self.newest_seq;
        } else if let Some(render) =
            completed.filter(|render| render.plan() == serving && render.seq > self.deployed_seq)
        {
            progress.deployed = Some(render.output.rendered.declarations.clone());
            self.deployed_seq = render.seq;
        }
    }

    fn pod(&mut self, report: &PodReport) {
        let now = self.clock.timestamp();
        self.serving = (report.outcome == PodOutcome::Serving).then_some(report.plan);
        let status = self
            .pods
            .entry(report.pod.clone())
            .or_insert_with(|| PodStatus::new(now));
        match report.outcome {
            PodOutcome::Failed => status.failed(report, now),
            PodOutcome::Serving | PodOutcome::Scheduled => status.succeeded(report, now),
        }
    }

    async fn write(&mut self) {
        self.due = None;
        let manifests = self.manifests.borrow_and_update().clone();
        let findings = manifests.all().chain(&self.render_findings).chain(&self.gate_findings);
        let failed_checks = self.pods.values().flat_map(|pod| pod.failed_checks.iter());
        let findings: Vec<_> = findings.chain(failed_checks).collect();
        let is_written = self
            .written_findings
            .as_ref()
            .is_some_and(|written| written.iter().eq(findings.iter().copied()));
        let changed_findings = (!is_written).then(|| findings.into_iter().cloned().collect::<Vec<_>>());
        let compiled = self.compiled.get();
        let states = self.plugins.borrow_and_update().clone();
        let plugins = self
            .plugin_statuses
            .list(&states, Some(&compiled.plugins), self.clock.timestamp());
        let plan = self.config.observed_plan;
        let previous = &self.config.deployed;
        let now = self.clock.timestamp();
        let rollout = Condition::deployed(plan, &self.pods, previous, now);
        self.config.deployed = match &self.deferred {
            Some(message) if !rollout.is_failure() => previous.pending(message.clone(), now),
            _ => rollout,
        };
        // No plan stands for the manifests while some of their changes are deferred.
        self.config.observed_plan = plan.filter(|_| self.deferred.is_none());
        self.files.write("config.yaml", &self.config).await;
        self.config.observed_plan = plan;
        self.files.write("pods.yaml", &self.pods).await;
        if let Some(findings) = changed_findings {
            let is_written = self
                .files
                .write("objects.yaml", &ObjectsStatus::from_findings(findings.iter()))
                .await;
            self.written_findings = is_written.then_some(findings);
        }
        self.files.write("plugins.yaml", &plugins).await;
        if let Some(progress) = self.progress.clone() {
            self.declared_files.write(progress, self.clock.timestamp()).await;
        }
        if self.files.has_failures() || self.declared_files.has_failed() {
            self.due = Some(Instant::now() + RETRY_DELAY);
        }
    }
}

/// Keeps `plugins.yaml` up to date until a configuration is active, so that it shows which plugin the first load is
/// waiting for.
pub(super) async fn write_plugin_status(
    mut plugins: watch::Receiver<Arc<Vec<PluginState>>>,
    clock: WallClock,
    directory: PathBuf,
) -> Infallible {
    let mut files = StatusFiles::new(directory);
    let mut statuses = PluginStatuses::default();
    loop {
        let states = plugins.borrow_and_update().clone();
        if !states.is_empty() {
            files
                .write("plugins.yaml", &statuses.list(&states, None, clock.timestamp()))
                .await;
        }
        if plugins.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests;
