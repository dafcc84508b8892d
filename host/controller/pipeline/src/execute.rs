//! The pipeline: one synchronous call that renders, computes the plan ID, and runs the auxiliary-file and
//! rendered-output validators.
//!
//! [`Pipeline::execute`] is the reconcile path, which leaves `haproxy -c` to the render gate.
//! [`Pipeline::execute_strict`] is the strict path, used by the load gate and `haptic validate`. It also runs `haproxy
//! -c` in a fresh jail on every call, even for identical output. Both block, so call them on a blocking thread.

use std::{fmt, sync::Arc, time::Duration};

use haptic_config::ConfigCheckBudget;
use haptic_model::{
    FileSet, Finding, FindingCode, MinorVersion, Rendered, Severity,
    traits::{Enforcement, Now, OutputValidators, PluginReport},
};
use haptic_render::{Inputs, LastGood, Memo, Quarantined, Renderer};
use haptic_store::Snapshot;
use serde::Serialize;
use thiserror::Error;
use tokio::time::Instant;

use crate::{
    attribution::{
        HAProxyRejection, from_haproxy, lint, rejection,
        traps::{Suspects, causes_of_failure},
        validators::ValidatedOutput,
    },
    config_check::{Cancellation, ConfigCheck, ConfigCheckRequest, ConfigCheckResult},
    quarantine::{Exclusions, RejectedUnit},
    routes::{self, RouteFile, RouteLine},
    rules::{RouteRounds, RouteValidation, Tolerance, Violation},
};

/// The output of the pipeline.
#[derive(Clone, Debug)]
pub struct Output {
    pub rendered: Rendered,
    /// The findings of the render and of quarantined units, and the validators' warnings. Sorted and deduplicated.
    pub findings: Vec<Finding>,
    /// The content that this run excluded because a validator or, on the strict path, HAProxy rejected it.
    pub rejected: Vec<RejectedUnit>,
    pub last_good: LastGood,
    /// When the same objects give another output, because an exception or the reservation of a host ends.
    pub next_change: Option<Now>,
    pub timing: PipelineTiming,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct PipelineTiming {
    pub render: Duration,
    pub auxiliary: Duration,
    /// The time spent in `haproxy -c`. Zero on the reconcile path.
    pub semantic: Duration,
    pub external: Duration,
    /// The number of units that the last render reused from the memo.
    #[serde(skip)]
    pub units_kept: u64,
    /// The number of units that the last render executed.
    #[serde(skip)]
    pub units_rendered: u64,
}

/// The share of a render's units that came from the memo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CacheState {
    /// No unit was reused, or there are no units.
    Cold,
    /// Some units were reused.
    Warm,
    /// All units were reused.
    Replay,
}

/// A pipeline phase failed, so its output must not be published.
#[derive(Clone, Debug, Error)]
#[error("{phase}: {}", haptic_util::join(.findings.iter(), "; "))]
pub struct PipelineError {
    pub phase: Phase,
    pub findings: Vec<Finding>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    Render,
    /// Auxiliary-file validators.
    Auxiliary,
    /// `haproxy -c`.
    Semantic,
    /// Rendered-output validators.
    External,
}

/// The failure of a phase, with the pieces of the render that it can be attributed to.
struct Rejection {
    error: PipelineError,
    units: Vec<RejectedUnit>,
    /// Those of `units` that are routes, with their lines.
    routes: Vec<(RejectedUnit, Arc<RouteLine>)>,
}

/// The templates and validators of one accepted configuration.
#[derive(Clone)]
pub struct Pipeline {
    pub renderer: Arc<Renderer>,
    pub validators: Arc<dyn OutputValidators>,
    /// The resource limits for checking its output.
    pub check_budget: ConfigCheckBudget,
    /// Set if a validator reads the route list.
    pub routes: Option<Arc<RouteValidation>>,
}

// === impl Pipeline ===

impl Pipeline {
    pub fn new(
        renderer: Arc<Renderer>,
        validators: Arc<dyn OutputValidators>,
        check_budget: ConfigCheckBudget,
    ) -> Self {
        let routes = RouteValidation::new(&*validators).map(Arc::new);
        Self {
            renderer,
            validators,
            check_budget,
            routes,
        }
    }

    pub fn execute(
        &self,
        snapshot: &Arc<Snapshot>,
        haproxy: MinorVersion,
        exclusions: Exclusions,
        memo: &mut Memo,
        now: Now,
    ) -> Result<Output, PipelineError> {
        self.run(snapshot, haproxy, exclusions, memo, now, |_| Ok(Vec::new()))
    }

    /// Runs every phase, including `haproxy -c`.
    pub fn execute_strict(
        &self,
        snapshot: &Arc<Snapshot>,
        haproxy: MinorVersion,
        checker: &dyn ConfigCheck,
        now: Now,
        memo: &mut Memo,
        cancelled: &Cancellation,
    ) -> Result<Output, PipelineError> {
        let request = ConfigCheckRequest {
            haproxy,
            budget: self.check_budget,
        };
        let mut semantic = Duration::ZERO;
        let mut output = self.run(snapshot, haproxy, Exclusions::default(), memo, now, |rendered| {
            let started = Instant::now();
            let result = checker.check(&rendered.files, request, cancelled);
            semantic += started.elapsed();
            self.semantic(unless_cancelled(result, cancelled), rendered)
        })?;
        output.timing.semantic = semantic;
        let mut warnings = lint(&output.rendered, &self.renderer);
        // Newer versions of HAProxy report some of these lines themselves.
        warnings.retain(|warning| {
            output
                .findings
                .iter()
                .all(|other| other.location != warning.location || !other.message.contains("NOOP"))
        });
        for findings in [&mut output.rendered.findings, &mut output.findings] {
            findings.extend_from_slice(&warnings);
            findings.sort();
        }
        Ok(output)
    }

    /// Renders and validates. If a phase rejects content that belongs to a unit, excludes it and starts again, so the
    /// result has passed every phase. Each round must exclude something new, which bounds the number of rounds.
    fn run(
        &self,
        snapshot: &Arc<Snapshot>,
        haproxy: MinorVersion,
        mut exclusions: Exclusions,
        memo: &mut Memo,
        now: Now,
        mut semantic: impl FnMut(&Rendered) -> Result<Vec<Finding>, Rejection>,
    ) -> Result<Output, PipelineError> {
        let mut timing = PipelineTiming::default();
        let mut rejected = Vec::new();
        let mut suspects = Suspects::new(memo.suspects.clone());
        memo.set_time(now);
        let mut tolerance = Tolerance::new(self.validators.rules(), memo.rollback_record().clone(), now);
        let validation = self.routes.as_deref();
        let mut rounds = validation.map_or_default(|validation| RouteRounds::new(validation, memo));
        loop {
            let quarantined = rounds.excluded.added_to(exclusions.quarantined.clone());
            let mut rendered = self.render(snapshot, haproxy, quarantined, memo, &mut timing)?;

            let started = Instant::now();
            let routes = self.route_list(&rendered, snapshot)?;
            let output = ValidatedOutput {
                rendered: &rendered,
                renderer: &self.renderer,
                routes: routes.as_deref(),
            };
            let review = |output: ValidatedOutput<'_>| self.validate_output(output, &output.files(), &mut tolerance);
            let needs_render =
                validation.is_some_and(|validation| rounds.update(validation, output, snapshot, memo, review));
            timing.external += started.elapsed();
            if needs_render {
                continue;
            }

            let mut validate = || -> Result<_, Rejection> {
                let mut run_validators = |phase, output, elapsed: &mut Duration| {
                    let started = Instant::now();
                    let verdict = self.validate(phase, output, &exclusions, &mut suspects, &mut tolerance);
                    *elapsed += started.elapsed();
                    verdict
                };
                let without_routes = ValidatedOutput { routes: None, ..output };
                let mut warnings = run_validators(Phase::Auxiliary, without_routes, &mut timing.auxiliary)?;
                warnings.extend(semantic(&rendered)?);
                warnings.extend(run_validators(Phase::External, output, &mut timing.external)?);
                Ok(warnings)
            };
            match validate() {
                Ok(mut findings) => {
                    // As findings of the render, they leave the status when their cause does.
                    rendered.findings.extend(tolerance.unused_exceptions());
                    rendered.findings.sort();
                    findings.extend(tolerance.warnings());
                    findings.extend(rounds.excluded.simplify(&rendered.findings));
                    findings.extend(exclusions.findings);
                    rejected.extend(rounds.excluded.rejections().cloned());
                    if let Some((validation, list)) = validation.zip(routes) {
                        findings.extend(rounds.finish(validation, &list, snapshot));
                    }

                    memo.suspects = suspects.found;
                    let next_change = tolerance.next_change().into_iter().chain(memo.next_change()).min();
                    *memo.rollback_record() = tolerance.into_record();
                    return Ok(Output {
                        rendered,
                        findings: sorted(findings),
                        rejected,
                        last_good: memo.last_good(),
                        next_change,
                        timing,
                    });
                }
                Err(Rejection {
                    error,
                    mut units,
                    routes,
                }) => {
                    let has_new_routes = rounds.reject(routes, &rendered);
                    units.retain(|unit| !rounds.excluded.contains(unit) && exclusions.add(unit));
                    if units.is_empty() && !has_new_routes {
                        return Err(error);
                    }
                    rejected.extend(units);
                }
            }
        }
    }

    /// Returns the violations that need an exception, in a render that skips nothing for a validator. `memo` has the stored
    /// state of an installation, if any.
    pub fn violations(
        &self,
        snapshot: &Arc<Snapshot>,
        haproxy: MinorVersion,
        memo: &mut Memo,
        now: Now,
    ) -> Result<Vec<Violation>, PipelineError> {
        memo.set_time(now);
        let mut timing = PipelineTiming::default();
        let rendered = self.render(snapshot, haproxy, Quarantined::default(), memo, &mut timing)?;
        let routes = self.route_list(&rendered, snapshot)?;
        let output = ValidatedOutput {
            rendered: &rendered,
            renderer: &self.renderer,
            routes: routes.as_deref(),
        };

        let without_routes = ValidatedOutput { routes: None, ..output };
        let mut reports = self.validators.validate_auxiliary(&without_routes.files(), now);
        reports.extend(self.validators.validate_output(&output.files(), now));

        // A validator that has failed has not reported its violations.
        let failed = reports.iter().filter(|report| report.failure.is_some());
        let failures: Vec<_> = failed.filter_map(|report| output.findings(report).pop()).collect();
        if failures.iter().any(|failure| failure.severity == Severity::Error) {
            return Err(PipelineError {
                phase: Phase::External,
                findings: failures,
            });
        }

        let tolerance = Tolerance::new(self.validators.rules(), memo.rollback_record().clone(), now);
        let mut violations = tolerance.violations(&reports, output);
        violations.sort();
        violations.dedup();
        Ok(violations)
    }

    /// Calls the auxiliary-file validators. The reports keep only the errors that block, and `tolerance` gets the others.
    pub fn validate_auxiliary(
        &self,
        output: ValidatedOutput<'_>,
        files: &FileSet,
        tolerance: &mut Tolerance,
    ) -> Vec<PluginReport> {
        let mut reports = self.validators.validate_auxiliary(files, tolerance.now());
        tolerance.apply_to_auxiliary(&mut reports, output);
        reports
    }

    /// Calls the rendered-output validators in the same way, and marks the routes that have changed.
    pub fn validate_output(
        &self,
        output: ValidatedOutput<'_>,
        files: &FileSet,
        tolerance: &mut Tolerance,
    ) -> Vec<PluginReport> {
        let now = tolerance.now();
        let call = |files: &FileSet| self.validators.validate_output(files, now);
        if let Some((validation, list)) = self.routes.as_ref().zip(output.routes) {
            return validation.changes.validate(list, output, files, tolerance, call);
        }

        let mut reports = call(files);
        tolerance.apply_to_output(&mut reports, output);
        reports
    }

    /// Returns the strongest mode among the validators that read the route list.
    pub fn route_enforcement(&self) -> Enforcement {
        self.routes
            .as_ref()
            .map_or(Enforcement::Audit, |validation| validation.lister.options.enforcement)
    }

    /// Returns the route list of a render, if a validator reads it.
    pub fn route_list(
        &self,
        rendered: &Rendered,
        snapshot: &Arc<Snapshot>,
    ) -> Result<Option<Arc<RouteFile>>, PipelineError> {
        let list = self
            .routes
            .as_ref()
            .map(|validation| validation.lister.list(rendered, snapshot, &self.renderer));
        list.transpose().map_err(|error| {
            let finding = Finding::error(FindingCode::PluginFailed, error.to_string());
            PipelineError {
                phase: Phase::External,
                findings: vec![finding.hint("fix that, or remove `routes` from `validators`")],
            }
        })
    }

    fn semantic(&self, result: ConfigCheckResult, rendered: &Rendered) -> Result<Vec<Finding>, Rejection> {
        let no_verdict = |message: String, hint| HAProxyRejection {
            findings: vec![Finding::error(FindingCode::ConfigInvalid, message).hint(hint)],
            units: Vec::new(),
        };
        let HAProxyRejection { findings, units } = match result {
            ConfigCheckResult::Passed { warnings, .. } => return Ok(from_haproxy(&warnings, rendered, &self.renderer)),
            ConfigCheckResult::Rejected { messages, .. } => {
                let mut rejection = rejection(&messages, rendered, &self.renderer);
                if rejection.units.is_empty() {
                    rejection.findings.extend(lint(rendered, &self.renderer));
                }
                rejection
            }
            ConfigCheckResult::Unfinished { reason } => no_verdict(
                reason.message,
                "check that renderGate.timeout and renderGate.memory are high enough for this configuration",
            ),
            ConfigCheckResult::Unavailable { reason } => no_verdict(
                reason.message,
                "install that version of HAProxy, or specify its path with --haproxy",
            ),
        };
        Err(Rejection {
            error: PipelineError {
                phase: Phase::Semantic,
                findings,
            },
            units,
            routes: Vec::new(),
        })
    }

    fn render(
        &self,
        snapshot: &Arc<Snapshot>,
        haproxy: MinorVersion,
        quarantined: Quarantined,
        memo: &mut Memo,
        timing: &mut PipelineTiming,
    ) -> Result<Rendered, PipelineError> {
        let started = Instant::now();
        let inputs = Inputs {
            snapshot: snapshot.clone(),
            quarantined,
            haproxy,
        };
        let rendered = self.renderer.render(&inputs, memo);
        timing.render += started.elapsed();
        (timing.units_kept, timing.units_rendered) = memo.hits_and_misses();
        let rendered = rendered.map_err(|error| PipelineError {
            phase: Phase::Render,
            findings: error.findings,
        });
        rendered.and_then(|rendered| check_limits(rendered, memo))
    }

    /// Runs the validators of a phase.
    fn validate(
        &self,
        phase: Phase,
        output: ValidatedOutput<'_>,
        exclusions: &Exclusions,
        suspects: &mut Suspects,
        tolerance: &mut Tolerance,
    ) -> Result<Vec<Finding>, Rejection> {
        let now = tolerance.now();
        let call = |files: &FileSet| match phase {
            Phase::Auxiliary => self.validators.validate_auxiliary(files, now),
            _ => self.validators.validate_output(files, now),
        };
        let files = output.files();
        let reports = match phase {
            Phase::Auxiliary => self.validate_auxiliary(output, &files, tolerance),
            _ => self.validate_output(output, &files, tolerance),
        };
        output.verdict(&reports).map_err(|findings| {
            let mut units = output.rejected(&reports, &exclusions.quarantined);
            if units.is_empty() {
                units = causes_of_failure(&reports, &files, output, suspects, &call);
            }
            Rejection {
                error: PipelineError { phase, findings },
                units,
                routes: output.rejected_routes(&reports),
            }
        })
    }
}

// === impl Output ===

impl Output {
    /// Returns the findings together with the reasons for all rejections, each once.
    pub fn findings_with_rejections(&self) -> Vec<Finding> {
        // The findings already have the reason for each skipped route and server.
        let is_reported = |rejected: &&RejectedUnit| {
            rejected.finding.code == FindingCode::RefusedByValidator
                && (rejected.is_server() || routes::is_skipped(&rejected.finding, &self.findings))
        };
        let reasons = self
            .rejected
            .iter()
            .filter(|rejected| !is_reported(rejected))
            .map(|rejected| &rejected.finding);
        self.findings.iter().chain(reasons).cloned().collect()
    }
}

// === impl PipelineError ===

impl PipelineError {
    /// Returns whether the failure is transient. Neither objects nor templates caused it, so a retry may succeed.
    pub fn is_transient(&self) -> bool {
        self.findings
            .iter()
            .any(|finding| finding.code == FindingCode::ReadFailed)
    }
}

// === impl PipelineTiming ===

impl PipelineTiming {
    pub fn cache_state(&self) -> CacheState {
        match (self.units_kept, self.units_rendered) {
            (0, _) => CacheState::Cold,
            (_, 0) => CacheState::Replay,
            _ => CacheState::Warm,
        }
    }
}

// === impl CacheState ===

impl CacheState {
    pub const ALL: [Self; 3] = [Self::Cold, Self::Warm, Self::Replay];

    /// Returns the metric label value.
    pub fn label(self) -> &'static str {
        match self {
            Self::Cold => "cold",
            Self::Warm => "warm",
            Self::Replay => "replay",
        }
    }
}

// === impl Phase ===

impl Phase {
    pub const ALL: [Self; 4] = [Self::Render, Self::Auxiliary, Self::Semantic, Self::External];

    /// Returns the metric label value, which is also the display form.
    pub fn label(self) -> &'static str {
        match self {
            Self::Render => "render",
            Self::Auxiliary => "auxiliary",
            Self::Semantic => "semantic",
            Self::External => "external",
        }
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.label())
    }
}

/// Discards the result of a cancelled configuration check, even if `haproxy -c` had already exited successfully.
fn unless_cancelled(result: ConfigCheckResult, cancelled: &Cancellation) -> ConfigCheckResult {
    if !cancelled.is_cancelled() {
        return result;
    }
    ConfigCheckResult::Unfinished {
        reason: haptic_model::Reason::new(haptic_model::ReasonCode::Note, "the check was cancelled"),
    }
}

fn sorted(mut findings: Vec<Finding>) -> Vec<Finding> {
    findings.sort();
    findings.dedup();
    findings
}

/// Fails a render that no agent would accept.
fn check_limits(rendered: Rendered, memo: &Memo) -> Result<Rendered, PipelineError> {
    if memo
        .file_summary(&rendered.plan)
        .is_some_and(haptic_agent_api::limits::are_met)
    {
        return Ok(rendered);
    }
    match haptic_agent_api::limits::check(&rendered.files) {
        Ok(()) => Ok(rendered),
        Err(error) => {
            let message = format!("the output cannot be deployed: {error}");
            let finding = Finding::error(FindingCode::ConfigInvalid, message).hint(error.hint());
            Err(PipelineError {
                phase: Phase::Render,
                findings: vec![finding],
            })
        }
    }
}

#[cfg(test)]
mod tests;
