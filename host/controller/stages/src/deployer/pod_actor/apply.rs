//! Deploys one assignment: reads the agent's state, diffs the plans, and resolves conflicts.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use haptic_agent_api::{ApplyResult, Conflict, ConflictReason, Timing};
use haptic_haproxy::plan::diff;
use haptic_model::{Mode, Op, Plan, PlanId, ReasonCode, Verdict};
use tokio::time::Instant;

use crate::{
    agent::{AgentError, ApplyResponse, StateQuery},
    checks,
    deployer::{
        audit::Drift,
        baseline::{PodBaseline, UNKNOWN_VERSION, is_tracked},
        inbox::Assignment,
        pod_actor::{
            DeployError, POLL_INTERVAL, PodActor, bind_records,
            promotion::validated_plan,
            state::{Failure, PodEvent},
        },
        request::{self, ApplyInputs},
    },
    pod::{ApplyTiming, PodOutcome, PodReport},
};

/// Maximum number of consecutive applies for one assignment before it fails and backs off.
const MAX_ATTEMPTS: usize = 4;

impl PodActor {
    pub(super) async fn deploy(&mut self, assignment: &Assignment) -> Result<PodReport, DeployError> {
        let Assignment { render, token, .. } = assignment;
        let has_checks = checks::has_checks(&render.output.rendered.files);
        let plan = &render.output.rendered.plan;
        let mut report = self.new_report(render);
        let mut missing = BTreeSet::new();
        let mut refreshed = false;
        for _ in 0..MAX_ATTEMPTS {
            self.read_state().await.map_err(|error| failed(&report, &error))?;
            let baseline = self.baseline.as_mut().expect("the state was read above");
            report.haproxy.clone_from(&baseline.haproxy_version);
            let started = Instant::now();
            let mut decision = diff(plan, &render.output.rendered.files, &baseline.for_diff());
            if !self.drift.add_repairs(&mut decision) {
                baseline.running = None;
                decision = diff(plan, &render.output.rendered.files, &baseline.for_diff());
                decision.reasons = self.drift.reasons(ReasonCode::NoBaseline);
            }
            report.diff = started.elapsed();
            report.timing = Some(ApplyTiming {
                diff_started: started,
                apply_started: None,
                agent: Timing::default(),
            });
            report.verdict = Some(decision.verdict);
            report.error = baseline.rejection(&render.output.rendered.files);
            if report.error.is_some() {
                return Err(DeployError::Failed {
                    report: Box::new(report),
                    failure: Failure::Transient,
                });
            }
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
            // A failed check may lack its module, which the agent requests only in an apply.
            let is_complete = missing.is_empty() && baseline.failed_checks.iter().all(|check| check.is_refusal);
            if decision.verdict == Verdict::Noop && is_current && is_complete {
                baseline.refresh(plan);
                return Ok(self.unchanged(report, plan));
            }
            let tracked: Vec<_> = decision.ops.iter().filter(|op| is_tracked(op)).cloned().collect();
            let validated = validated_plan(self.state.validated(), baseline);
            let inputs = ApplyInputs {
                render,
                previous: self.state.last().map(|last| &*last.render),
                token: *token,
                validated,
                missing: &missing,
            };
            let (manifest, parts) = request::apply(&inputs, decision, baseline);
            let started = Instant::now();
            let response = if has_checks {
                checks::apply(&*self.agent, manifest, parts, &render.output.rendered.modules).await
            } else {
                self.agent.apply(manifest, parts).await
            };
            report.apply = started.elapsed();
            if let Some(timing) = &mut report.timing {
                timing.apply_started = Some(started);
            }
            match response.map_err(|error| failed(&report, &error))? {
                ApplyResponse::Processed(result) => {
                    self.sent_promotion = validated;
                    return self.handle_result(report, assignment, *result, &tracked);
                }
                ApplyResponse::Conflict(conflict) => missing = self.conflict(*conflict)?.into_iter().collect(),
            }
        }
        report.error = Some(format!(
            "the agent's state changed {MAX_ATTEMPTS} times during this deployment"
        ));
        Err(DeployError::Failed {
            report: Box::new(report),
            failure: Failure::Transient,
        })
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
            return Err(DeployError::Failed {
                report: Box::new(report),
                failure: Failure::RejectedByHaproxy,
            });
        }
        let baseline = self.baseline.as_mut().expect("an apply requires a baseline");
        baseline.acknowledge(plan, &result, tracked);
        baseline.epoch = token.leader_epoch;
        self.drift = Drift::default();
        // If this apply started HAProxy, the agent can now report its version.
        let started = (baseline.haproxy == UNKNOWN_VERSION).then_some(Duration::ZERO);
        let poll = started.or(baseline.has_pending_work().then_some(POLL_INTERVAL));
        report.outcome = if baseline.reload_pending {
            PodOutcome::Scheduled
        } else {
            PodOutcome::Serving
        };
        self.record(PodEvent::PollAfter(poll));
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
            ConflictReason::StaleEpoch => Err(DeployError::Fenced {
                message: conflict.message,
            }),
            ConflictReason::Missing | ConflictReason::Loading => Ok(conflict.missing),
            ConflictReason::PrevMismatch | ConflictReason::UnknownBaseline | ConflictReason::WorkerMismatch => {
                self.invalidate_baseline();
                Ok(Vec::new())
            }
        }
    }

    pub(super) async fn read_state(&mut self) -> Result<(), AgentError> {
        // After the apply that started HAProxy, its version has not been read yet.
        let is_complete = |baseline: &PodBaseline| baseline.haproxy != UNKNOWN_VERSION || baseline.worker.is_none();
        if self.baseline.as_ref().is_some_and(is_complete) && !self.needs_verification {
            return Ok(());
        }
        let query = if self.needs_verification {
            StateQuery::Verified
        } else {
            StateQuery::Recorded
        };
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
            self.drift = Drift::find(&audit, plan);
            self.drift.log(&self.pod.name);
        }
        self.baseline = Some(baseline);
        Ok(())
    }
}

fn failed(report: &PodReport, error: &AgentError) -> DeployError {
    let report = PodReport {
        error: Some(error.to_string()),
        ..report.clone()
    };
    DeployError::Failed {
        report: Box::new(report),
        failure: Failure::Transient,
    }
}
