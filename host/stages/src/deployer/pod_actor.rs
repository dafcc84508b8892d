//! The actor that deploys to one pod. It owns the pod's baseline, retries and render gate verdicts.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use haptic_agent_api::{ApplyResult, BindAddress, Conflict, ConflictReason, Timing};
use haptic_haproxy::plan::{diff, guard_changes};
use haptic_model::{BindRecord, Mode, Op, Plan, PlanId, Reason, ReasonCode, Verdict};
use haptic_pipeline::{
    clock::sleep_until_due,
    redact::{redacted_output, withheld},
};
use haptic_util::Backoff;
use tokio::{
    sync::mpsc,
    time::{Instant, timeout},
};
use tracing::Instrument as _;

use crate::{
    agent::{Agent, AgentError, ApplyResponse, StateQuery},
    deployer::{
        audit,
        baseline::{PodBaseline, UNKNOWN_VERSION, is_tracked},
        inbox::{Assignment, Inbox, PendingWork, Validated},
        patch::SharedPatches,
        plan_upload::{PlanUpload, UploadPause},
        request::{self, ApplyInputs},
    },
    events::Render,
    pod::{ApplyTiming, Pod, PodOutcome, PodReport},
};

/// Maximum number of consecutive applies for one assignment before it fails and backs off.
const MAX_ATTEMPTS: usize = 4;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(5));
/// A reload that HAProxy rejected rarely succeeds on a retry, so it backs off longer.
const REJECTION_BACKOFF: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_secs(30));
/// Poll interval for a pod with a pending reload or pending deletions.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Interval for checking that an idle pod still runs the plan it acknowledged.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of differences between worker and plan that are reported.
const MAX_REPORTED_DIFFERENCES: usize = 8;

pub(super) struct PodActor {
    pod: Pod,
    agent: Arc<dyn Agent>,
    inbox: Arc<Inbox>,
    results: mpsc::Sender<PodResult>,
    upload: PlanUpload,
    patches: SharedPatches,
    /// `None` until it has been read from the agent.
    baseline: Option<PodBaseline>,
    /// Whether the agent must verify its state before the next diff.
    needs_verification: bool,
    /// The differences between the worker and its plan. They are kept until the agent accepts a reload.
    drift: Vec<Reason>,
    /// Plan documents that need not be fetched from the agent.
    cached_plans: Vec<Arc<Plan>>,
    /// The newest plan that passed the gate.
    validated: Option<Validated>,
    /// The last promotion that the agent received.
    sent_promotion: Option<Promotion>,
    /// Renders from this sequence number on may contain what the gate rejected, so they wait for its next verdict.
    rejected_since: Option<u64>,
    /// The newest assignment that is waiting for that verdict.
    held: Option<Assignment>,
    last: Option<Assignment>,
    /// The sequence number of the last render that the pod's HAProxy loaded. Its last known good plan is at least that
    /// new.
    loaded: u64,
    retry: Option<(Instant, Assignment)>,
    failures: u32,
    poll: Option<Instant>,
    promote: Option<Instant>,
    watch: Option<Instant>,
}

/// The state that all actors share, so that they do not repeat each other's work.
#[derive(Clone, Default)]
pub(super) struct SharedWork {
    patches: SharedPatches,
    upload_pause: UploadPause,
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

/// A validated plan, and whether it was the applied plan when the agent received it. Older agents promote only the
/// applied plan, so the same plan is offered again once it is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Promotion {
    plan: PlanId,
    is_applied: bool,
}

/// The reason an assignment did not complete.
enum DeployError {
    /// The assignment is retried later. The report has the error.
    Failed {
        report: Box<PodReport>,
        rejected: bool,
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
        shared: SharedWork,
    ) -> Self {
        Self {
            pod,
            upload: PlanUpload::new(agent.clone(), shared.upload_pause),
            patches: shared.patches,
            agent,
            inbox,
            results,
            baseline: None,
            needs_verification: true,
            drift: Vec::new(),
            cached_plans: Vec::new(),
            validated: None,
            sent_promotion: None,
            rejected_since: None,
            held: None,
            last: None,
            loaded: 0,
            retry: None,
            failures: 0,
            poll: None,
            promote: None,
            watch: None,
        }
    }

    pub(super) async fn run(mut self) -> ActorExit {
        loop {
            let retry = self.retry.as_ref().map(|(due, _)| *due);
            let due = [retry, self.poll, self.promote, self.watch, self.upload.due()];
            let due = due.into_iter().flatten().min();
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
                return ActorExit::Fenced { pod: self.pod.name.clone(), message };
            }
            self.upload.start();
        }
    }

    async fn process(&mut self, inbox_work: PendingWork) -> Result<(), String> {
        self.needs_verification |= inbox_work.needs_verification;
        if let Some(validated) = inbox_work.validated {
            self.validated = Some(validated);
            self.schedule_promotion();
        }
        if let Some(plan) = inbox_work.released {
            self.release(plan);
        }
        self.rejected_since = self.rejected_since.or(inbox_work.rejected_since);
        for plan in &inbox_work.rejected {
            self.validated.take_if(|validated| validated.render.plan() == *plan);
            self.retry.take_if(|(_, assignment)| assignment.render.plan() == *plan);
        }
        if !inbox_work.rejected.is_empty() {
            let since = self.rejected_since;
            self.retry.take_if(|(_, assignment)| is_suspect(&assignment.render, since));
            self.revert(|plan| inbox_work.rejected.contains(&plan)).await;
        }
        if inbox_work.assignment_deferred {
            self.retry = None;
        }
        if let Some(assignment) = inbox_work.assignment {
            if inbox_work.rejected.contains(&assignment.render.plan()) {
                let mut report = self.new_report(&assignment.render);
                report.error = Some("haproxy -c rejected this render, so it was not deployed".to_owned());
                self.report(&assignment, report).await;
                return Ok(());
            }
            if is_suspect(&assignment.render, self.rejected_since) {
                let mut report = self.new_report(&assignment.render);
                report.error = Some(
                    "haproxy -c rejected an earlier render, so this one is held until it passes the check".to_owned(),
                );
                self.report(&assignment, report).await;
                self.held = Some(assignment);
                return Ok(());
            }
            (self.retry, self.held) = (None, None);
            return self.assignment(assignment).await;
        }
        let now = Instant::now();
        if let Some((_, assignment)) = self.retry.take_if(|(due, _)| *due <= now) {
            let Some(_permit) = assignment.limit.try_acquire() else {
                self.retry = Some((now + BACKOFF.initial, assignment));
                return Ok(());
            };
            return self.assignment(assignment).await;
        }
        if self.poll.take_if(|due| *due <= now).is_some() {
            self.poll_pending_work().await;
        }
        if self.promote.take_if(|due| *due <= now).is_some() {
            self.send_promotion().await;
        }
        if self.watch.take_if(|due| *due <= now).is_some() {
            self.check_pod().await;
        }
        Ok(())
    }

    /// Ends the hold after a rejection. The render that passed may have arrived from the scheduler before its verdict.
    fn release(&mut self, plan: PlanId) {
        self.rejected_since = None;
        if let Some(held) = self.held.take().filter(|held| held.render.plan() == plan) {
            self.retry = Some((Instant::now(), held));
        }
    }

    /// Returns the assignment that the pod should run: the last one, or after a rejection the newest that passed the gate.
    fn desired(&self) -> Option<Assignment> {
        let last = self.last.as_ref()?;
        // A render that the pod's own HAProxy has loaded is valid for that pod.
        if !is_suspect(&last.render, self.rejected_since) || last.render.seq == self.loaded {
            return Some(last.clone());
        }
        self.newest_passed()
    }

    /// Returns the newest render that passed the gate, unless the pod's own HAProxy has loaded a later one.
    fn newest_passed(&self) -> Option<Assignment> {
        let passed = self.validated.as_ref().filter(|validated| validated.render.seq >= self.loaded)?;
        Some(Assignment { render: passed.render.clone(), ..self.last.clone()? })
    }

    /// Detects a pod that no longer runs its acknowledged plan, and starts a drift check that no render has started.
    async fn check_pod(&mut self) {
        self.watch = Some(Instant::now() + WATCH_INTERVAL);
        if self.retry.is_some() {
            return;
        }
        if self.needs_verification {
            self.retry = self.desired().map(|desired| (Instant::now(), desired));
            return;
        }
        let Some(baseline) = self.baseline.as_ref().filter(|_| self.poll.is_none()) else { return };
        match self.agent.serving().await {
            Ok(now) if baseline.matches(&now) => {}
            Ok(now) => self.redeploy(now.applied_plan, now.running_plan).await,
            Err(error) => tracing::warn!(pod = %self.pod.name, %error, "failed to read the pod's active plan"),
        }
    }

    /// Reports a pod whose worker was replaced or does not respond, and deploys to it again.
    async fn redeploy(&mut self, applied_plan: Option<PlanId>, running_plan: Option<PlanId>) {
        if let Some(desired) = self.desired() {
            let correlation = desired.render.correlation;
            tracing::warn!(pod = %self.pod.name, %correlation, ?running_plan, "the pod's worker changed; deploying again");
            if running_plan != Some(desired.render.plan()) {
                let error = Some("the HAProxy worker restarted or is unresponsive; deploying again".to_owned());
                let report = PodReport { applied_plan, running_plan, error, ..self.new_report(&desired.render) };
                self.report(&desired, report).await;
            }
            self.retry = Some((Instant::now(), desired));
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
                self.failures = 0;
                report
            }
            Err(DeployError::Fenced { message }) => return Err(message),
            Err(DeployError::Failed { report, rejected }) => {
                self.invalidate_baseline();
                self.schedule_retry(&assignment, rejected);
                *report
            }
        };
        self.last = Some(assignment.clone());
        self.watch = Some(Instant::now() + WATCH_INTERVAL);
        self.report(&assignment, report).await;
        Ok(())
    }

    /// Builds the error for a timed-out deployment. The retry reads the agent's state to learn whether the apply took
    /// effect.
    fn timed_out(&self, render: &Render) -> DeployError {
        let limit = render.pacing.timeout;
        let error = Some(format!("the deployment timed out after {limit:?} (deployment.deploymentTimeout)"));
        DeployError::Failed { report: Box::new(PodReport { error, ..self.new_report(render) }), rejected: false }
    }

    /// Schedules a retry with exponential backoff.
    fn schedule_retry(&mut self, assignment: &Assignment, rejected: bool) {
        let backoff = if rejected { REJECTION_BACKOFF } else { BACKOFF };
        let wait = backoff.delay(self.failures);
        self.failures += 1;
        self.retry = Some((Instant::now() + wait, assignment.clone()));
    }

    async fn deploy(&mut self, assignment: &Assignment) -> Result<PodReport, DeployError> {
        let Assignment { render, token, .. } = assignment;
        let plan = &render.output.rendered.plan;
        let mut report = self.new_report(render);
        let (mut missing, mut refreshed) = (BTreeSet::new(), false);
        for _ in 0..MAX_ATTEMPTS {
            self.read_state().await.map_err(|error| failed(&report, &error))?;
            let baseline = self.baseline.as_mut().expect("the state was read above");
            report.haproxy.clone_from(&baseline.haproxy_version);
            let started = Instant::now();
            if !self.drift.is_empty() {
                baseline.running = None;
            }
            let mut decision = diff(plan, &render.output.rendered.files, &baseline.for_diff());
            if !self.drift.is_empty() {
                decision.reasons.clone_from(&self.drift);
            }
            report.diff = started.elapsed();
            report.timing = Some(ApplyTiming { diff_started: started, apply_started: None, agent: Timing::default() });
            report.verdict = Some(decision.verdict);
            report.reasons.clone_from(&decision.reasons);
            report.reasons.extend(decision.notes.iter().cloned());
            if decision.verdict == Verdict::Reload && baseline.has_pending_work() && !refreshed {
                // A pending reload or deletion may have finished since the last apply, which can make this reload
                // unnecessary.
                refreshed = true;
                self.invalidate_baseline();
                continue;
            }
            // A new epoch is written even if nothing else changes, to fence the previous leader.
            let is_current = baseline.applied == Some(plan.id) && baseline.epoch == token.leader_epoch;
            if decision.verdict == Verdict::Noop && is_current && missing.is_empty() {
                baseline.refresh(plan);
                return Ok(self.unchanged(report, plan));
            }
            let tracked: Vec<_> = decision.ops.iter().filter(|op| is_tracked(op)).cloned().collect();
            let validated = validated_plan(self.validated.as_ref(), baseline);
            let inputs = ApplyInputs {
                render,
                previous: self.last.as_ref().map(|last| &*last.render),
                token: *token,
                validated,
                missing: &missing,
                patches: &self.patches,
            };
            let promotion = Promotion::of(validated, baseline);
            let (manifest, parts) = request::apply(&inputs, decision, baseline);
            let started = Instant::now();
            let response = self.agent.apply(manifest, parts).await;
            report.apply = started.elapsed();
            if let Some(timing) = &mut report.timing {
                timing.apply_started = Some(started);
            }
            match response.map_err(|error| failed(&report, &error))? {
                ApplyResponse::Processed(result) => {
                    self.sent_promotion = promotion;
                    return self.handle_result(report, assignment, *result, &tracked);
                }
                ApplyResponse::Conflict(conflict) => missing = self.conflict(*conflict)?.into_iter().collect(),
            }
        }
        report.error = Some(format!("the agent's state changed {MAX_ATTEMPTS} times during this deployment"));
        Err(DeployError::Failed { report: Box::new(report), rejected: false })
    }

    fn handle_result(
        &mut self,
        mut report: PodReport,
        Assignment { render, token, .. }: &Assignment,
        result: ApplyResult,
        tracked: &[Op],
    ) -> Result<PodReport, DeployError> {
        let plan = &render.output.rendered.plan;
        report.mode = Some(result.mode);
        report.applied_plan = result.applied_plan;
        report.running_plan = result.running_plan;
        report.ops_run = result.ops_run;
        if let Some(timing) = &mut report.timing {
            timing.agent = result.timing;
        }
        for reason in &result.reasons {
            if !report.reasons.contains(reason) {
                report.reasons.push(reason.clone());
            }
        }
        if !result.ok {
            report.unbound = bind_records(plan, &result.unbound);
            report.error = Some(result.error.unwrap_or_else(|| "the agent gave no reason".to_owned()));
            return Err(DeployError::Failed { report: Box::new(report), rejected: true });
        }
        let baseline = self.baseline.as_mut().expect("an apply requires a baseline");
        baseline.acknowledge(plan, &result, tracked);
        baseline.epoch = token.leader_epoch;
        self.drift.clear();
        self.poll = baseline.has_pending_work().then(|| Instant::now() + POLL_INTERVAL);
        if baseline.haproxy == UNKNOWN_VERSION {
            // The first apply started HAProxy, so the agent can now report its version.
            self.poll = Some(Instant::now());
        }
        report.outcome = if baseline.reload_pending { PodOutcome::Scheduled } else { PodOutcome::Serving };
        self.update_plan_cache();
        self.upload.enqueue(plan);
        self.schedule_promotion();
        Ok(report)
    }

    fn unchanged(&mut self, mut report: PodReport, plan: &Arc<Plan>) -> PodReport {
        report.mode = Some(Mode::Noop);
        report.outcome = PodOutcome::Serving;
        report.applied_plan = Some(plan.id);
        report.running_plan = Some(plan.id);
        self.update_plan_cache();
        self.schedule_promotion();
        report
    }

    /// Handles a conflict. Returns the files that the agent is missing, or drops the baseline so that the next attempt
    /// diffs again.
    fn conflict(&mut self, conflict: Conflict) -> Result<Vec<haptic_model::FilePath>, DeployError> {
        tracing::debug!(pod = %self.pod.name, reason = ?conflict.reason, message = %conflict.message, "the agent reported a conflict");
        match conflict.reason {
            ConflictReason::StaleEpoch => Err(DeployError::Fenced { message: conflict.message }),
            ConflictReason::Missing => Ok(conflict.missing),
            ConflictReason::PrevMismatch | ConflictReason::UnknownBaseline | ConflictReason::WorkerMismatch => {
                self.invalidate_baseline();
                Ok(Vec::new())
            }
        }
    }

    /// Reverts a pod that runs a rejected plan, or a later one that it applied before the verdict arrived.
    async fn revert(&mut self, is_rejected: impl Fn(PlanId) -> bool) {
        let Some(last) = self.last.clone() else { return };
        let (token, correlation) = (last.token, last.render.correlation);
        let is_suspect = is_suspect(&last.render, self.rejected_since);
        if self.baseline.is_none()
            && let Err(error) = self.read_state().await
        {
            tracing::error!(pod = %self.pod.name, %correlation, %error, "cannot revert the pod: failed to read its state");
            self.retry = self.newest_passed().map(|passed| (Instant::now(), passed));
            return;
        }
        let Some(baseline) = &self.baseline else { return };
        let validated = validated_plan(self.validated.as_ref(), baseline);
        let Some(rejected) = baseline.applied.filter(|applied| is_rejected(*applied) || is_suspect) else { return };
        // Never revert a plan that the pod's own HAProxy has loaded. Its verdict overrides the gate's.
        if baseline.loaded_by_reload || [validated, baseline.last_known_good].contains(&Some(rejected)) {
            return;
        }
        let mut manifest = request::revert(rejected, baseline, token, validated);
        let cached = |id| self.cached_plans.iter().find(|plan| plan.id == id);
        if let Some(restored) = [validated, baseline.last_known_good].into_iter().flatten().find_map(cached) {
            manifest.guards = guard_changes(baseline.applied_document.as_deref(), restored);
        }
        match self.agent.apply(manifest, Vec::new()).await {
            Ok(ApplyResponse::Processed(result)) if result.ok => {
                let plan = rejected.0.short();
                tracing::warn!(pod = %self.pod.name, %correlation, %plan, "reverted a plan that HAProxy rejected");
            }
            response => {
                tracing::error!(pod = %self.pod.name, %correlation, ?response, "failed to revert a plan that HAProxy rejected");
            }
        }
        self.invalidate_baseline();
        // The pod's last known good is older if the newest plan that passed was superseded before it reached the pod.
        if let Some(passed) = self.newest_passed() {
            self.retry = Some((Instant::now(), passed));
        }
    }

    /// Polls the agent for the result of a scheduled reload and for finished deletions.
    async fn poll_pending_work(&mut self) {
        let pending = self.baseline.as_ref().is_some_and(|baseline| baseline.reload_pending);
        // The summary usually suffices for deletions, and unlike the state it does not list every file.
        if let Some(baseline) =
            self.baseline.as_mut().filter(|baseline| !pending && baseline.haproxy != UNKNOWN_VERSION)
            && self.agent.serving().await.is_ok_and(|now| baseline.update_deletions(&now))
        {
            self.poll = baseline.has_pending_work().then(|| Instant::now() + POLL_INTERVAL);
            return;
        }
        let Ok(state) = self.agent.state(StateQuery::Recorded).await else {
            self.poll = Some(Instant::now() + POLL_INTERVAL);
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
            self.poll = Some(Instant::now() + POLL_INTERVAL);
        }
        let applied = baseline.applied;
        self.baseline = Some(baseline);
        self.schedule_promotion();
        let Some(last) = self.last.clone() else { return };
        if !pending && self.retry.is_none() && (before != Some(applied) || running != applied) {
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
            report.reasons = result.reasons;
            report.error = result.error;
            report.unbound = bind_records(&last.render.output.rendered.plan, &result.unbound);
        }
        if applied == Some(last.render.plan()) && running == applied {
            report.outcome = PodOutcome::Serving;
            report.error = None;
        } else {
            // HAProxy rejected the render, or crashed and fell back to its last known good plan. Deploy it again.
            if let Some(desired) = self.desired() {
                self.schedule_retry(&desired, report.error.is_some());
            }
            report.error.get_or_insert_with(|| "the scheduled reload did not load this render".to_owned());
        }
        self.report(&last, report).await;
    }

    /// Returns the promotion that the agent has not received yet.
    fn due_promotion(&self) -> Option<Promotion> {
        let (baseline, last, validated) = (self.baseline.as_ref()?, self.last.as_ref()?, self.validated.as_ref()?);
        let promotion = Promotion::of(validated_plan(Some(validated), baseline), baseline)?;
        let was_run = promotion.is_applied || (self.loaded..last.render.seq).contains(&validated.render.seq);
        let is_new = baseline.last_known_good != Some(promotion.plan) && self.sent_promotion != Some(promotion);
        (was_run && is_new && !baseline.reload_pending).then_some(promotion)
    }

    fn schedule_promotion(&mut self) {
        self.promote = self.due_promotion().map(|_| Instant::now());
    }

    /// Sends the promotion in a no-op apply, for when no other apply is queued to carry it.
    async fn send_promotion(&mut self) {
        let Some(promotion) = self.due_promotion() else { return };
        let (Some(baseline), Some(last)) = (&mut self.baseline, &self.last) else { return };
        let Some(document) = baseline.plans().find(|document| Some(document.id) == baseline.applied) else { return };
        let manifest = request::promotion(document, baseline, last.token, promotion.plan);
        let is_delta = manifest.delta.is_some();
        self.sent_promotion = Some(promotion);
        match self.agent.apply(manifest, Vec::new()).await {
            Ok(ApplyResponse::Processed(result)) if result.ok && result.mode != Mode::Scheduled => {
                baseline.last_known_good = result.lkg_plan.or(baseline.last_known_good);
                self.update_plan_cache();
            }
            response => {
                tracing::debug!(pod = %self.pod.name, ?response, "failed to promote the plan; deploying again");
                if is_delta {
                    // A restarted agent rejects a delta, so the promotion is repeated with a complete manifest.
                    self.sent_promotion = None;
                }
                if self.retry.is_none() {
                    self.retry = self.desired().map(|desired| (Instant::now(), desired));
                }
                self.invalidate_baseline();
            }
        }
    }

    async fn read_state(&mut self) -> Result<(), AgentError> {
        // After the apply that started HAProxy, its version has not been read yet.
        let is_complete = |baseline: &PodBaseline| baseline.haproxy != UNKNOWN_VERSION || baseline.worker.is_none();
        if self.baseline.as_ref().is_some_and(is_complete) && !self.needs_verification {
            return Ok(());
        }
        let query = if self.needs_verification { StateQuery::Verified } else { StateQuery::Recorded };
        let mut state = self.agent.state(query).await?;
        self.needs_verification = false;
        let audit = state.audit.take().zip(state.applied_plan);
        let is_cached = |id: PlanId| self.cached_plans.iter().any(|plan| plan.id == id);
        if state.applied_plan.is_some_and(|applied| !is_cached(applied)) {
            state = self.agent.state(StateQuery::WithPlan).await?;
        }
        let baseline = PodBaseline::from_state(state, &self.cached_plans);
        if let (Some((audit, audited)), Some(plan)) = (audit, &baseline.running)
            && plan.id == audited
        {
            self.record_drift(&audit::differences(&audit, plan));
        }
        self.baseline = Some(baseline);
        Ok(())
    }

    fn record_drift(&mut self, differences: &[String]) {
        let reason = |difference| Reason::new(ReasonCode::NoBaseline, format!("drift in the worker: {difference}"));
        self.drift = differences.iter().take(MAX_REPORTED_DIFFERENCES).map(reason).collect();
        if let Some(first) = differences.first() {
            let count = differences.len();
            tracing::warn!(pod = %self.pod.name, count, first, "the worker differs from its plan; reloading");
        }
    }

    /// Caches the plans that the pod runs or may fall back to. With its last known good plan cached, a restarted pod
    /// catches up through runtime commands.
    fn update_plan_cache(&mut self) {
        let Some(baseline) = &self.baseline else { return };
        let validated = self.validated.as_ref().map(|validated| &validated.render.output.rendered.plan);
        let last_known_good = self.cached_plans.iter().find(|plan| Some(plan.id) == baseline.last_known_good);
        self.cached_plans = baseline.plans().chain(validated).chain(last_known_good).cloned().collect();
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
            haproxy: self.baseline.as_ref().and_then(|baseline| baseline.haproxy_version.clone()),
            reasons: Vec::new(),
            ops_run: 0,
            error: None,
            unbound: Vec::new(),
            diff: Duration::ZERO,
            apply: Duration::ZERO,
            timing: None,
        }
    }

    async fn report(&mut self, assignment: &Assignment, mut report: PodReport) {
        if (report.mode, report.outcome) == (Some(Mode::Reload), PodOutcome::Serving) {
            self.loaded = assignment.render.seq;
        }
        // HAProxy quotes the offending line, which may contain a secret, and reports are widely readable.
        let files = &assignment.render.output.rendered.files;
        report.error = report.error.map(|error| redacted_output(&error, files));
        // An older agent quotes the rejected runtime command even for a sensitive file.
        for reason in report.reasons.iter_mut().filter(|reason| reason.code == ReasonCode::RuntimeRefused) {
            if let Some(replacement) = withheld(&reason.message, files) {
                reason.message = replacement;
            }
        }
        let done = PodResult { deployment: assignment.deployment, render: assignment.render.clone(), report };
        // The receiver is dropped only when the Deployer stops.
        let _ = self.results.send(done).await;
    }
}

// === impl Promotion ===

impl Promotion {
    fn of(validated: Option<PlanId>, baseline: &PodBaseline) -> Option<Self> {
        Some(Self { plan: validated?, is_applied: baseline.applied == validated })
    }
}

fn is_suspect(render: &Render, rejected_since: Option<u64>) -> bool {
    rejected_since.is_some_and(|seq| render.seq >= seq)
}

fn bind_records(plan: &Plan, addresses: &[BindAddress]) -> Vec<BindRecord> {
    let is_listed = |bind: &&BindRecord| addresses.contains(&BindAddress { address: bind.address, port: bind.port });
    plan.binds.iter().filter(is_listed).cloned().collect()
}

/// Returns the validated plan if the pod's own HAProxy version accepted it.
fn validated_plan(validated: Option<&Validated>, baseline: &PodBaseline) -> Option<PlanId> {
    validated
        .filter(|validated| validated.versions.contains(&baseline.haproxy))
        .map(|validated| validated.render.plan())
}

fn failed(report: &PodReport, error: &AgentError) -> DeployError {
    let report = PodReport { error: Some(error.to_string()), ..report.clone() };
    DeployError::Failed { report: Box::new(report), rejected: false }
}
