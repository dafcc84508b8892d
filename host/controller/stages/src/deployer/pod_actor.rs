//! The actor that deploys to one pod. It owns the pod's baseline, and does the I/O that its [`PodState`] requires.

mod apply;
mod promotion;
mod state;

use std::{sync::Arc, time::Duration};

use haptic_agent_api::{BindAddress, FailedCheck};
use haptic_model::{BindRecord, Digest, Mode, Plan, PlanId};
use haptic_pipeline::{clock::sleep_until_due, redact::redacted_output};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout},
};
use tracing::Instrument as _;

use crate::{
    agent::{Agent, StateQuery},
    checks,
    deployer::{
        audit::Drift,
        baseline::{PodBaseline, UNKNOWN_VERSION},
        inbox::{Assignment, Inbox, PendingWork},
        plan_upload::{PlanUpload, UploadPause},
        pod_actor::state::{Failure, PodAction, PodEvent, PodState},
    },
    events::Render,
    pod::{Pod, PodOutcome, PodReport},
};

/// Poll interval for a pod with a pending reload or pending deletions.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct PodActor {
    pod: Pod,
    agent: Arc<dyn Agent>,
    inbox: Arc<Inbox>,
    results: mpsc::Sender<PodResult>,
    upload: PlanUpload,
    /// `None` until it has been read from the agent.
    baseline: Option<PodBaseline>,
    /// Whether the agent must verify its state before the next diff.
    needs_verification: bool,
    /// The differences between the worker and its plan. They are kept until the agent accepts their repair.
    drift: Drift,
    /// Plan documents that need not be fetched from the agent.
    cached_plans: Vec<Arc<Plan>>,
    /// The last validated plan that the agent received.
    sent_promotion: Option<PlanId>,
    /// The digest of the failed checks in the last report.
    reported_checks: Option<Digest>,
    state: PodState,
}

/// The result of an assignment, of its retry, or of the reload that was scheduled for it.
#[derive(Debug)]
pub(super) struct PodResult {
    pub(super) deployment: u64,
    pub(super) render: Arc<Render>,
    pub(super) report: PodReport,
}

#[derive(Debug)]
pub(super) enum ActorExit {
    Retired,
    /// A newer leader has written to this pod.
    Fenced {
        pod: Arc<str>,
        message: String,
    },
}

/// The reason an assignment did not complete.
enum DeployError {
    /// The assignment is retried later. The report has the error.
    Failed {
        report: Box<PodReport>,
        failure: Failure,
    },
    Fenced {
        message: String,
    },
}

// === impl PodActor ===

impl PodActor {
    pub(super) fn new(
        pod: Pod,
        agent: Arc<dyn Agent>,
        inbox: Arc<Inbox>,
        results: mpsc::Sender<PodResult>,
        upload_pause: UploadPause,
    ) -> Self {
        Self {
            pod,
            upload: PlanUpload::new(agent.clone(), upload_pause),
            agent,
            inbox,
            results,
            baseline: None,
            needs_verification: true,
            drift: Drift::default(),
            cached_plans: Vec::new(),
            sent_promotion: None,
            reported_checks: None,
            state: PodState::default(),
        }
    }

    pub(super) async fn run(mut self) -> ActorExit {
        loop {
            let due = self.state.due().into_iter().chain(self.upload.due()).min();
            let mut permit = None;
            tokio::select! {
                biased;
                () = self.inbox.arrived() => {}
                () = self.upload.completed() => {}
                () = sleep_until_due(due) => {}
                acquired = self.inbox.permit() => permit = Some(acquired),
            }
            let permit = permit.or_else(|| self.inbox.try_permit());
            let inbox_work = self.inbox.take(permit.as_ref());
            if inbox_work.closed {
                self.upload.finish().await;
                return ActorExit::Retired;
            }
            if let Err(message) = self.process(inbox_work).await {
                return ActorExit::Fenced {
                    pod: self.pod.name.clone(),
                    message,
                };
            }
            self.upload.start();
        }
    }

    /// Handles the gate's verdict, and then the new assignment or else a timer. Fails if the pod is fenced.
    async fn process(&mut self, work: PendingWork) -> Result<(), String> {
        self.needs_verification |= work.needs_verification;
        if let Some(validated) = work.validated {
            self.record(PodEvent::Validated(validated));
            self.schedule_promotion();
        }
        if work.assignment_deferred {
            self.record(PodEvent::Superseded);
        }
        match work.assignment {
            Some(assignment) => self.handle(PodEvent::Assigned(assignment)).await,
            None => self.handle(PodEvent::Tick).await,
        }
    }

    /// Applies an event and performs the action that it requires.
    async fn handle(&mut self, event: PodEvent) -> Result<(), String> {
        match self.state.transition(event, Instant::now()) {
            None => {}
            Some(PodAction::Deploy(assignment)) => self.assignment(assignment).await?,
            Some(PodAction::Retry(assignment)) => match assignment.limit.try_acquire() {
                Some(_permit) => self.assignment(assignment).await?,
                None => self.record(PodEvent::Throttled(assignment)),
            },
            Some(PodAction::Poll) => self.poll_pending_work().await,
            Some(PodAction::Promote) => self.send_promotion().await,
            Some(PodAction::Verify) => self.verify_pod().await,
        }
        Ok(())
    }

    /// Applies an event that requires no immediate action.
    fn record(&mut self, event: PodEvent) {
        let action = self.state.transition(event, Instant::now());
        debug_assert!(action.is_none(), "{action:?} was dropped");
    }

    /// Detects a pod that no longer runs its acknowledged plan, and starts a drift comparison that no render has
    /// started.
    async fn verify_pod(&mut self) {
        if self.needs_verification {
            return self.record(PodEvent::Diverged);
        }
        let Some(baseline) = self.baseline.as_ref().filter(|_| !self.state.is_polling()) else {
            return;
        };
        match self.agent.serving().await {
            Ok(now) if baseline.matches(&now) && now.failed_checks == self.reported_checks => {}
            Ok(now) if baseline.matches(&now) => {
                self.invalidate_baseline();
                self.record(PodEvent::Diverged);
            }
            Ok(now) => self.redeploy(now.applied_plan, now.running_plan).await,
            Err(error) => tracing::warn!(pod = %self.pod.name, %error, "failed to read the pod's active plan"),
        }
    }

    /// Reports a pod whose worker was replaced or does not respond, and deploys to it again.
    async fn redeploy(&mut self, applied_plan: Option<PlanId>, running_plan: Option<PlanId>) {
        if let Some(desired) = self.state.last().cloned() {
            let correlation = desired.render.correlation;
            tracing::warn!(pod = %self.pod.name, %correlation, ?running_plan, "the pod's worker changed; deploying again");
            if running_plan != Some(desired.render.plan()) {
                let error = Some("the HAProxy worker restarted or is unresponsive; deploying again".to_owned());
                let report = PodReport {
                    applied_plan,
                    running_plan,
                    error,
                    ..self.new_report(&desired.render)
                };
                self.report(&desired, report).await;
            }
            self.record(PodEvent::Diverged);
        }
        self.invalidate_baseline();
    }

    async fn assignment(&mut self, assignment: Assignment) -> Result<(), String> {
        let correlation = assignment.render.correlation;
        let span = tracing::info_span!("deploy", pod = %self.pod.name, %correlation);
        let limit = assignment.render.pacing.timeout;
        let deployed = timeout(limit, self.deploy(&assignment).instrument(span)).await;
        let report = match deployed.unwrap_or_else(|_| Err(self.timed_out(&assignment.render))) {
            Ok(report) => {
                self.record(PodEvent::Deployed(assignment.clone()));
                report
            }
            Err(DeployError::Fenced { message }) => return Err(message),
            Err(DeployError::Failed { report, failure }) => {
                self.invalidate_baseline();
                if failure == Failure::RejectedByHaproxy {
                    self.repair_drift().await;
                }
                self.record(PodEvent::Failed(assignment.clone(), failure));
                *report
            }
        };
        self.report(&assignment, report).await;
        Ok(())
    }

    /// Builds the error for a timed-out deployment. The retry reads the agent's state to learn whether the apply took
    /// effect.
    fn timed_out(&self, render: &Render) -> DeployError {
        let limit = render.pacing.timeout;
        let error = Some(format!(
            "the deployment timed out after {limit:?} (deployment.deploymentTimeout)"
        ));
        DeployError::Failed {
            report: Box::new(PodReport {
                error,
                ..self.new_report(render)
            }),
            failure: Failure::Transient,
        }
    }

    /// Repairs drift with the acknowledged render, because HAProxy rejects the reload of a newer one.
    async fn repair_drift(&mut self) {
        let Some(acknowledged) = self.state.acknowledged().filter(|_| !self.drift.is_empty()).cloned() else {
            return;
        };
        let repaired = timeout(acknowledged.render.pacing.timeout, self.deploy(&acknowledged)).await;
        if !matches!(repaired, Ok(Ok(_))) {
            tracing::warn!(pod = %self.pod.name, "failed to repair drift with the acknowledged render");
        }
        // A poll would report this reload as one of the failed render.
        self.record(PodEvent::PollAfter(None));
        self.invalidate_baseline();
    }

    /// Polls the agent for the result of a scheduled reload and for finished deletions.
    async fn poll_pending_work(&mut self) {
        let pending = self.baseline.as_ref().is_some_and(|baseline| baseline.reload_pending);
        // The summary usually suffices for deletions, and unlike the state it does not list every file.
        if let Some(baseline) = self
            .baseline
            .as_mut()
            .filter(|baseline| !pending && baseline.haproxy != UNKNOWN_VERSION)
            && self
                .agent
                .serving()
                .await
                .is_ok_and(|now| baseline.update_deletions(&now))
        {
            let delay = baseline.has_pending_work().then_some(POLL_INTERVAL);
            return self.record(PodEvent::PollAfter(delay));
        }
        let Ok(state) = self.agent.state(StateQuery::Recorded).await else {
            self.record(PodEvent::PollAfter(Some(POLL_INTERVAL)));
            return;
        };
        let last_apply = state.last_apply.clone();
        let running = state.running_plan;
        let before = self.baseline.as_ref().map(|baseline| baseline.applied);
        let mut baseline = PodBaseline::from_state(state, &self.cached_plans);
        if let Some(earlier) = self.baseline.take() {
            baseline.inherit(earlier);
        }
        let still_pending = baseline.reload_pending;
        if baseline.has_pending_work() {
            self.record(PodEvent::PollAfter(Some(POLL_INTERVAL)));
        }
        let applied = baseline.applied;
        self.baseline = Some(baseline);
        self.schedule_promotion();
        let Some(last) = self.state.last().cloned() else { return };
        if !pending && !self.state.is_retrying() && (before != Some(applied) || running != applied) {
            return self.redeploy(applied, running).await;
        }
        if !pending || still_pending {
            return;
        }
        let mut report = self.new_report(&last.render);
        report.applied_plan = applied;
        report.running_plan = running;
        report.mode = Some(Mode::Reload);
        if let Some(result) = last_apply {
            report.mode = Some(if result.ok { Mode::Reload } else { Mode::Rejected });
            report.reasons = result.reasons;
            report.error = result.error;
            report.unbound = bind_records(&last.render.output.rendered.plan, &result.unbound);
        }
        if applied == Some(last.render.plan()) && running == applied {
            report.outcome = PodOutcome::Serving;
            report.mode = Some(Mode::Reload);
            report.error = None;
        } else {
            // HAProxy rejected the render, or the agent restored another set. Deploy it again.
            let failure = if report.error.is_some() {
                Failure::RejectedByHaproxy
            } else {
                Failure::Transient
            };
            self.record(PodEvent::ReloadFailed(failure));
            report
                .error
                .get_or_insert_with(|| "the scheduled reload did not load this render".to_owned());
        }
        self.report(&last, report).await;
    }

    /// Caches the plans that the pod runs or may fall back to. With its last known good plan cached, a restarted pod
    /// catches up through runtime commands.
    fn update_plan_cache(&mut self) {
        let Some(baseline) = &self.baseline else { return };
        let validated = self
            .state
            .validated()
            .map(|validated| &validated.render.output.rendered.plan);
        let last_known_good = self
            .cached_plans
            .iter()
            .find(|plan| Some(plan.id) == baseline.last_known_good);
        self.cached_plans = baseline
            .plans()
            .chain(validated)
            .chain(last_known_good)
            .cloned()
            .collect();
    }

    fn invalidate_baseline(&mut self) {
        self.baseline = None;
    }

    fn new_report(&self, render: &Render) -> PodReport {
        PodReport {
            pod: self.pod.name.clone(),
            plan: render.plan(),
            outcome: PodOutcome::Failed,
            verdict: None,
            mode: None,
            applied_plan: None,
            running_plan: None,
            haproxy: self
                .baseline
                .as_ref()
                .and_then(|baseline| baseline.haproxy_version.clone()),
            reasons: Vec::new(),
            ops_run: 0,
            error: None,
            unbound: Vec::new(),
            failed_checks: Vec::new(),
            diff: Duration::ZERO,
            apply: Duration::ZERO,
            timing: None,
        }
    }

    async fn report(&mut self, assignment: &Assignment, mut report: PodReport) {
        if report.outcome == PodOutcome::Serving {
            self.record(PodEvent::Acknowledged(assignment.clone()));
            if report.mode == Some(Mode::Reload) {
                self.record(PodEvent::Loaded(assignment.render.seq));
            }
        }
        // HAProxy quotes the offending line, which may contain a secret, and reports are widely readable.
        let files = &assignment.render.output.rendered.files;
        report.error = report.error.map(|error| redacted_output(&error, files));
        if let Some(baseline) = self.baseline.as_ref().filter(|_| report.outcome != PodOutcome::Failed) {
            self.reported_checks = FailedCheck::digest(&baseline.failed_checks);
            report.failed_checks = baseline.failed_checks.iter().map(checks::finding).collect();
        }
        let done = PodResult {
            deployment: assignment.deployment,
            render: assignment.render.clone(),
            report,
        };
        // The receiver is dropped only when the Deployer stops.
        let _ = self.results.send(done).await;
    }
}

fn bind_records(plan: &Plan, addresses: &[BindAddress]) -> Vec<BindRecord> {
    let is_listed = |bind: &&BindRecord| {
        addresses.contains(&BindAddress {
            address: bind.address,
            port: bind.port,
        })
    };
    plan.binds.iter().filter(is_listed).cloned().collect()
}
