//! Applies a file set in an order that allows recovery from a crash at any step.

use std::{
    sync::Arc,
    time::{Duration, Instant as Clock},
};

use bytes::Bytes;
use haptic_agent_api::{API_VERSION, ApplyBody, ApplyManifest, ApplyMode, ApplyResult, ConflictReason, Timing, Token};
use haptic_haproxy::runtime::RuntimeError;
use haptic_model::{Mode, Op, PlanId, Reason, ReasonCode};
use haptic_util::ErrorChain;
use tokio::time::Instant;
use tracing::{info, warn};

use crate::{
    AgentError, ApplyRejection, ApplyStep,
    engine::{AgentTask, binds::LoadFailure, fence::check_limits, identity, late_write::LateWrite, load::LoadError},
    metrics::Stage,
    record::{KnownSet, Step},
    tree::{Changes, ContentError},
};

/// A summary of an apply request, for metrics and logs.
pub(crate) struct ApplySummary {
    plan: PlanId,
    token: Token,
    correlation: Option<Arc<str>>,
}

/// Maximum length of a correlation ID in a log line.
const MAX_CORRELATION_LEN: usize = 64;

/// The reason why an apply produced no result.
#[derive(Debug)]
pub(crate) enum ApplyError {
    Rejected(ApplyRejection),
    Agent(AgentError),
}

impl From<AgentError> for ApplyError {
    fn from(error: AgentError) -> Self {
        Self::Agent(error)
    }
}

impl From<ApplyRejection> for ApplyError {
    fn from(rejection: ApplyRejection) -> Self {
        Self::Rejected(rejection)
    }
}

// === impl ApplySummary ===

impl ApplySummary {
    pub(crate) fn from_body(body: &ApplyBody) -> Self {
        let manifest = &body.manifest;
        Self {
            plan: manifest.plan_id,
            token: manifest.token,
            correlation: manifest.correlation.as_deref().map(sanitize_correlation),
        }
    }

    /// Returns the ID that identifies this change in the controller's log.
    pub(crate) fn correlation(&self) -> Option<&str> {
        self.correlation.as_deref()
    }
}

// === impl AgentTask ===

impl AgentTask {
    pub(crate) async fn apply(&mut self, body: ApplyBody) -> Result<ApplyResult, ApplyError> {
        let started = Clock::now();
        let ApplyBody { manifest, parts } = body;
        self.config
            .metrics
            .observe_request(&manifest, parts.values().map(Bytes::len).sum());
        check_limits(&manifest).map_err(ApplyRejection::Invalid)?;
        let mode = effective_mode(&manifest);
        self.fence(&manifest, mode)?;
        self.promote(manifest.validated_plan);

        self.fence_delta(&manifest)?;
        if let Some(message) = self.restarts.blocks(manifest.plan_id) {
            return Ok(self.fail(
                self.result(&manifest),
                LoadFailure {
                    message,
                    unbound: Vec::new(),
                },
            ));
        }
        if mode == ApplyMode::Auto {
            self.fence_worker(&manifest).await?;
        }
        let has_ops = mode == ApplyMode::Auto && !manifest.ops.is_empty() && !self.is_stopping();
        let mut changes = self
            .tree
            .compare(&manifest, &parts)
            .map_err(|content_error| self.content_error(content_error))?;
        self.stage_checks(&manifest, &changes).await?;
        let is_unchanged = changes.is_empty();
        let tree = match self.listing.set {
            Some(set) if is_unchanged && manifest.delta.is_some() => set.tree,
            _ => self.tree.digest_after(&changes),
        };
        let target = KnownSet {
            plan: manifest.plan_id,
            tree,
        };
        let mut result = self.result(&manifest);
        let conflict = self.resolve_name_conflicts(&manifest.ops).await;
        // A pending reload takes precedence, because this apply's operations target a worker that is about to be
        // replaced.
        let needs_load = mode == ApplyMode::Reload || self.is_state_uncertain() || conflict.is_some();
        let wants_load = needs_load && !self.is_stopping();
        result.reasons.extend(conflict);
        if wants_load && let Err(failure) = self.test_binds(&manifest.binds) {
            self.config.metrics.rejected(Stage::Bind);
            return Ok(self.fail(result, failure));
        }
        let runs_ops = !wants_load && has_ops;
        let late = if runs_ops {
            self.split_late_write(&manifest, &parts, &mut changes, target)
        } else {
            None
        };
        // If this apply fails, the sensitive paths no longer belong to the listed set, so no delta may follow.
        self.listing.set = None;
        self.tree.restrict(&self.sensitive.update(&manifest))?;
        self.tree.stage(&changes)?;
        self.queue_guards(&manifest.guards)?;
        result.timing.stage_us = micros(started);
        self.at(ApplyStep::Staged)?;

        let writing = Clock::now();
        self.record.worker_ahead |= runs_ops;
        if !wants_load {
            let all = std::iter::once(&changes).chain(late.as_ref().map(|late| &late.changes));
            self.record.undo.runtime_files = all.flat_map(|changes| self.runtime_files(changes)).collect();
            self.record.undo.is_late = late.is_some();
        }
        if let Err(error) = self.write(&manifest, &changes, late.as_ref(), target) {
            if !error.is_simulated_crash() {
                warn!(%error, "failed to write the file set; restoring the previous one");
                self.record.worker_ahead &= !runs_ops;
                self.restore_previous().map_err(ApplyError::Agent)?;
            }
            return Err(error.into());
        }
        self.listing.update(&manifest, target);
        result.timing.write_us = micros(writing);

        if wants_load {
            self.load_or_schedule(&manifest, target, result).await
        } else if runs_ops {
            self.run_ops(&manifest, target, late, result).await
        } else {
            self.update_old_workers().await;
            self.commit_runtime(target)?;
            self.promote(manifest.validated_plan);
            result.mode = if is_unchanged { Mode::Noop } else { Mode::FileOnly };
            Ok(self.finish(result, true))
        }
    }

    /// Returns whether the worker's state is uncertain until the next reload.
    pub(crate) fn is_state_uncertain(&self) -> bool {
        self.record.reload_pending || self.record.worker_ahead || self.inventory.is_none()
    }

    fn content_error(&self, content_error: ContentError) -> ApplyError {
        match content_error {
            ContentError::Digest(path) => {
                ApplyRejection::Invalid(format!("the content of `{path}` does not match its digest")).into()
            }
            ContentError::Missing(missing) => {
                let message = format!("the content of {} files is missing", missing.len());
                self.conflict_missing(ConflictReason::Missing, message, missing).into()
            }
        }
    }

    /// Writes the journal, then moves the staged files into place. The journal also covers those of `late`.
    fn write(
        &mut self,
        manifest: &ApplyManifest,
        changes: &Changes,
        late: Option<&LateWrite>,
        target: KnownSet,
    ) -> Result<(), AgentError> {
        self.record.token = self.record.token.max(manifest.token);
        if self.record.undo.is_empty() {
            self.record.undo.base = self.record.applied;
        }
        let mut undo = std::mem::take(&mut self.record.undo);
        let mut all = std::iter::once(changes).chain(late.map(|late| &late.changes));
        let backed_up = all.try_for_each(|changes| self.tree.back_up(changes, &mut undo));
        self.record.undo = undo;
        backed_up?;
        self.record.step = Step::Writing { target };
        self.record_file.write(&mut self.record)?;
        self.at(ApplyStep::Journaled)?;
        self.put(changes)?;
        if late.is_some() {
            Ok(())
        } else {
            self.at(ApplyStep::ConfigRenamed)
        }
    }

    /// Renames the staged files, with the configuration last.
    pub(super) fn put(&mut self, changes: &Changes) -> Result<(), AgentError> {
        let staged = || changes.written.iter().enumerate();
        for (number, written) in staged().filter(|(_, written)| !written.is_config()) {
            self.tree.put(number, written)?;
            self.at(ApplyStep::FileRenamed)?;
        }
        for path in &changes.removed {
            self.tree.remove(path)?;
            self.at(ApplyStep::FileRenamed)?;
        }
        for (number, written) in staged().filter(|(_, written)| written.is_config()) {
            self.tree.put(number, written)?;
        }
        self.tree.cache_patched(changes);
        Ok(())
    }

    /// Runs the operations once the whole set is verified and, except for the files of `late`, on disk.
    async fn run_ops(
        &mut self,
        manifest: &ApplyManifest,
        target: KnownSet,
        mut late: Option<LateWrite>,
        mut result: ApplyResult,
    ) -> Result<ApplyResult, ApplyError> {
        let ops = self.reuse_pending(&manifest.ops);
        self.at(ApplyStep::OpsRunning)?;
        let running = Clock::now();
        let executed = self.execute_gracefully(&ops).await;
        result.timing.ops_us = micros(running);
        self.at(ApplyStep::OpsRan)?;
        if let Some(now) = late.take_if(|_| executed.is_err())
            && let Err(error) = self.write_late(&now).await
        {
            if !error.is_simulated_crash() {
                self.roll_back().await?;
            }
            return Err(error.into());
        }
        match executed {
            Ok(executed) => {
                self.config.metrics.ran(&ops);
                self.update_old_workers().await;
                if late.is_none() {
                    self.commit_runtime(target)?;
                    self.promote(manifest.validated_plan);
                }
                self.late_write = late;
                self.defer(executed.deferred);
                self.update_inventory(&ops);
                if manifest.delta.is_none() && ops.iter().any(changes_inventory) {
                    result.inventory.clone_from(&self.inventory);
                }
                result.mode = Mode::Runtime;
                result.ops_run = executed.ops;
                let plan = Some(target.plan);
                Ok(ApplyResult {
                    applied_plan: plan,
                    running_plan: plan,
                    ..self.finish(result, true)
                })
            }
            Err(error) => {
                self.config.metrics.op_failed(&error);
                // The worker may have applied part of the change, so this reload ignores the minimum reload interval.
                let error = self.sensitive.message(ErrorChain(&error).to_string());
                let message = format!("failed to apply the change through the runtime API: {error}");
                warn!(%message, "falling back to a reload");
                result.reasons.push(Reason::new(ReasonCode::RuntimeRefused, message));
                if let Err(failure) = self.test_binds(&manifest.binds) {
                    self.config.metrics.rejected(Stage::Bind);
                    self.roll_back().await?;
                    result.rolled_back = true;
                    return Ok(self.fail(result, failure));
                }
                self.load_now(manifest, target, result).await
            }
        }
    }

    async fn load_or_schedule(
        &mut self,
        manifest: &ApplyManifest,
        target: KnownSet,
        result: ApplyResult,
    ) -> Result<ApplyResult, ApplyError> {
        let interval = manifest
            .reload_interval_ms
            .map_or(self.config.reload_interval_min, Duration::from_millis);
        // An interval that overflows the clock cannot be intentional, so it is ignored.
        let due = self.last_load.and_then(|last| last.checked_add(interval));
        match due.filter(|due| self.inventory.is_some() && !self.health.is_unresponsive() && *due > Instant::now()) {
            None => self.load_now(manifest, target, result).await,
            Some(due) => self.schedule(manifest, target, result, due).await,
        }
    }

    async fn load_now(
        &mut self,
        manifest: &ApplyManifest,
        target: KnownSet,
        mut result: ApplyResult,
    ) -> Result<ApplyResult, ApplyError> {
        let loading = Clock::now();
        let loaded = self.load().await?;
        result.timing.reload_us = micros(loading);
        match loaded {
            Ok(()) => {
                self.binds = Some(manifest.binds.iter().cloned().collect());
                self.update_old_workers().await;
                self.commit_loaded(Some(target))?;
                result.mode = Mode::Reload;
                result.inventory.clone_from(&self.inventory);
                Ok(self.finish(result, true))
            }
            Err(LoadError { output, .. }) => {
                warn!(%output, "failed to load the file set; restoring the previous one");
                self.config.metrics.rejected(Stage::Load);
                let failure = self.load_failure(output, &manifest.binds);
                self.roll_back().await?;
                result.rolled_back = true;
                result.inventory.clone_from(&self.inventory);
                Ok(self.fail(result, failure))
            }
        }
    }

    /// Schedules a reload of the files on disk for `due`, and runs the in-place operations immediately.
    async fn schedule(
        &mut self,
        manifest: &ApplyManifest,
        target: KnownSet,
        mut result: ApplyResult,
        due: Instant,
    ) -> Result<ApplyResult, ApplyError> {
        let same_worker = self.inventory.is_some()
            && manifest.expected_worker.is_some()
            && manifest.expected_worker == self.running.map(|running| identity(running.worker));
        let in_place: &[Op] = if same_worker { &manifest.in_place_ops } else { &[] };
        self.record.applied = Some(target);
        self.record.reload_pending = true;
        self.record.worker_ahead |= !in_place.is_empty();
        self.record.step = Step::Idle;
        self.save();
        self.load_at = Some(self.load_at.map_or(due, |earlier| earlier.min(due)));
        self.pending_binds = Some(manifest.binds.clone());
        if !in_place.is_empty() {
            self.at(ApplyStep::OpsRunning)?;
            let running = Clock::now();
            // Until the reload, a server keeps its current keywords, even if it was removed and added again.
            let in_place = self.reuse_pending(in_place);
            result.ops_run = self.run_in_place(&in_place).await;
            result.timing.ops_us = micros(running);
        }
        self.update_old_servers(&manifest.guards.servers).await;
        self.at(ApplyStep::Committed)?;
        result.mode = Mode::Scheduled;
        Ok(self.finish(result, true))
    }

    /// Runs the operations and returns how many the worker accepted. Failures are tolerated because the scheduled
    /// reload applies the whole set. The operations after a barrier run only if all before it have succeeded.
    async fn run_in_place(&self, ops: &[Op]) -> usize {
        let mut accepted = 0;
        for step in ops.split_inclusive(|op| *op == Op::Barrier) {
            let count = self.run_tolerantly(step).await;
            accepted += count;
            if count < step.len() {
                break;
            }
        }
        accepted
    }

    async fn run_tolerantly(&self, ops: &[Op]) -> usize {
        let metrics = &self.config.metrics;
        if let Ok(executed) = self.runtime.execute(ops, self.tree.base()).await {
            metrics.ran(ops);
            return executed.ops;
        }
        // Retry one at a time so that a rejected operation does not block the others. Repeating one is harmless.
        let mut accepted = 0;
        for op in ops.chunks(1) {
            match self.runtime.execute(op, self.tree.base()).await {
                Ok(executed) => {
                    metrics.ran(op);
                    accepted += executed.ops;
                }
                Err(error) => {
                    metrics.op_failed(&error);
                    let message = self.sensitive.message(error.to_string());
                    info!(error = %message, "an in-place operation failed; the scheduled reload will apply the change");
                    if !matches!(error, RuntimeError::Rejected { .. }) {
                        break;
                    }
                }
            }
        }
        accepted
    }

    /// Logs the outcome of an apply with the controller's correlation ID, and updates the metrics.
    pub(crate) fn report_outcome(&self, summary: &ApplySummary, outcome: &Result<ApplyResult, ApplyRejection>) {
        let ApplySummary {
            plan,
            token,
            correlation,
        } = summary;
        let files = self.listing.files();
        let file_bytes = self.listing.bytes();
        let plan = plan.0.short();
        let correlation = correlation.as_deref();
        let epoch = token.leader_epoch;
        let seq = token.render_seq;
        let metrics = &self.config.metrics;
        match outcome {
            Ok(result) if !result.ok => {
                metrics.applied(result, files, file_bytes);
                let reason = result.error.as_deref();
                info!(correlation, %plan, epoch, seq, mode = %result.mode, reason, "not applied");
            }
            Ok(result) => {
                metrics.applied(result, files, file_bytes);
                let Timing {
                    stage_us,
                    write_us,
                    ops_us,
                    reload_us,
                } = result.timing;
                info!(
                    correlation, %plan, epoch, seq, mode = %result.mode, ops = result.ops_run,
                    stage_us, write_us, ops_us, reload_us, "applied"
                );
            }
            Err(rejection) => {
                metrics.observe_rejection(rejection);
                let reason = match rejection {
                    ApplyRejection::Conflict(conflict) => &conflict.message,
                    ApplyRejection::Invalid(reason) | ApplyRejection::Unavailable(reason) => reason,
                };
                info!(correlation, %plan, epoch, seq, reason, "not applied");
            }
        }
    }

    /// Builds the initial result of an apply, which counts as rejected until the caller updates it.
    fn result(&self, manifest: &ApplyManifest) -> ApplyResult {
        ApplyResult {
            ok: false,
            mode: Mode::Rejected,
            plan_id: manifest.plan_id,
            applied_plan: self.record.applied.map(|set| set.plan),
            running_plan: self.record.running,
            lkg_plan: None,
            worker: self.running.map(|running| identity(running.worker)),
            reasons: manifest.reasons.clone(),
            ops_run: 0,
            error: None,
            unbound: Vec::new(),
            rolled_back: false,
            inventory: None,
            failed_checks: Vec::new(),
            timing: Timing::default(),
        }
    }

    fn fail(&self, result: ApplyResult, failure: LoadFailure) -> ApplyResult {
        self.finish(
            ApplyResult {
                error: Some(failure.message),
                unbound: failure.unbound,
                ..result
            },
            false,
        )
    }

    fn finish(&self, mut result: ApplyResult, ok: bool) -> ApplyResult {
        result.ok = ok;
        result.failed_checks = self.failed_checks();
        result.applied_plan = self.record.applied.map(|set| set.plan);
        result.running_plan = self.record.running;
        result.lkg_plan = self.record.lkg.map(|set| set.plan);
        result.worker = self.running.map(|running| identity(running.worker));
        result
    }
}

/// Returns the mode to apply in. A request with a different API version causes a full reload and is never rejected for
/// its version.
fn effective_mode(manifest: &ApplyManifest) -> ApplyMode {
    if manifest.api_version == API_VERSION {
        manifest.mode
    } else {
        ApplyMode::Reload
    }
}

fn changes_inventory(op: &Op) -> bool {
    matches!(op, Op::CertNew { .. } | Op::CertDel { .. })
}

/// Sanitizes and truncates a correlation ID from another process so that it is safe to log.
fn sanitize_correlation(correlation: &str) -> Arc<str> {
    correlation
        .chars()
        .filter(char::is_ascii_graphic)
        .take(MAX_CORRELATION_LEN)
        .collect::<String>()
        .into()
}

fn micros(since: Clock) -> u64 {
    u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX)
}
