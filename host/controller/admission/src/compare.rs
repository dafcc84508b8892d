//! Runs strict validation on the current and the proposed state and reports only the difference.

use std::{cell::RefCell, sync::Arc};

use haptic_agent_api::limits::{self, LimitError};
use haptic_model::{FileSet, Finding, FindingCode, PlanId, Rendered, Severity, traits::Enforcement};
use haptic_pipeline::{
    attribution::{
        from_haproxy, rejection, relevant_messages,
        traps::{Suspects, causes_of_failure},
        validators::ValidatedOutput,
    },
    compiled::CompiledConfig,
    config_check::{Cancellation, ConfigCheckMessage, ConfigCheckRequest, ConfigCheckResult},
    quarantine::RejectedUnit,
    routes::RouteFile,
    rules::Tolerance,
};
use haptic_render::Quarantined;
use haptic_store::{RawChange, Snapshot};

use crate::{
    Admission, Proposal,
    issues::{Issue, haproxy_issue, new_issues, validator_issues},
    scope::{self, CheckScope},
    state::{ReviewInputs, States},
    verdict::ReviewOutcome,
};

/// Maximum number of rounds that exclude the units HAProxy rejects in both states and render again.
const MAX_ROUNDS: usize = 8;
/// Maximum number of rounds that fetch missing objects from the API server. A fetched object may reference another one.
const MAX_FETCH_ROUNDS: usize = 3;

/// The outcome of a comparison that stopped early.
struct EarlyExit(Box<ReviewOutcome>);

/// The state of one call to [`Admission::review`].
pub(crate) struct ReviewContext<'a> {
    cancelled: &'a Cancellation,
    /// HAProxy's result for the current state. It is cached because splitting a batch does not change that state.
    before: RefCell<Option<(PlanId, ConfigCheckResult)>>,
}

/// The units of the current state on which a validator fails without a verdict.
struct TrappingUnits {
    units: Vec<RejectedUnit>,
    failure: Finding,
}

/// The group of validators to run.
#[derive(Clone, Copy)]
enum ValidatorPhase {
    Auxiliary,
    Output,
}

// === impl Admission ===

impl Admission {
    /// Reviews these proposals as one batch.
    pub(crate) fn attempt(&self, proposals: &[&Proposal], context: &ReviewContext<'_>) -> ReviewOutcome {
        let compiled = self.compiled.get();
        let outcome = match self.compare(&compiled, proposals, context) {
            Ok(warnings) => ReviewOutcome::Accepted { warnings },
            Err(EarlyExit(outcome)) => *outcome,
        };
        let located = |findings: Vec<Finding>| {
            let owned = findings
                .into_iter()
                .map(|finding| attribute_to_proposal(finding, proposals))
                .collect();
            compiled.sources.all_in_manifests(owned)
        };
        match outcome {
            ReviewOutcome::Accepted { warnings } => ReviewOutcome::Accepted {
                warnings: located(warnings),
            },
            ReviewOutcome::Rejected { errors } => ReviewOutcome::Rejected {
                errors: located(errors),
            },
            undetermined @ ReviewOutcome::Undetermined(_) => undetermined,
        }
    }

    fn compare(
        &self,
        compiled: &CompiledConfig,
        proposals: &[&Proposal],
        context: &ReviewContext<'_>,
    ) -> Result<Vec<Finding>, EarlyExit> {
        let known = Vec::new();
        let mut review = ReviewInputs {
            compiled,
            proposals,
            known,
            rejected: Quarantined::default(),
            haproxy: (self.haproxy)(),
        };
        let mut warnings = Vec::new();
        for round in 1..=MAX_ROUNDS {
            let Some((states, after)) = self.rendered(&mut review, context.cancelled, &mut warnings)? else {
                return Ok(warnings);
            };
            let before = states.before.as_ref().ok();
            check_limits(before, &after)?;
            let mut validate = |phase| {
                let trapping = self.run_validators(phase, &review, &states, &after, &mut warnings)?;
                match trapping {
                    Some(trapping) if round == MAX_ROUNDS => Err(EarlyExit::undetermined(trapping.failure)),
                    _ => Ok(trapping.map(|trapping| trapping.units)),
                }
            };
            if let Some(units) = validate(ValidatorPhase::Auxiliary)? {
                review.exclude(&units);
                continue;
            }
            check_cancelled(context.cancelled)?;
            match self.check(&review, before, &after, context)? {
                ConfigCheckOutcome::Passed(notices) => {
                    if let Some(units) = validate(ValidatorPhase::Output)? {
                        review.exclude(&units);
                        continue;
                    }
                    check_cancelled(context.cancelled)?;
                    warnings.extend(notices);
                    warnings.sort();
                    warnings.dedup();
                    return Ok(warnings);
                }
                ConfigCheckOutcome::AlreadyRejected(units) if units.is_empty() || round == MAX_ROUNDS => {
                    let Some(units) = validate(ValidatorPhase::Output)? else {
                        break;
                    };
                    review.exclude(&units);
                }
                ConfigCheckOutcome::AlreadyRejected(units) => review.exclude(&units),
            }
        }
        warnings.push(partial_validation_warning(
            "HAProxy rejects the configuration even without this change",
        ));
        Ok(warnings)
    }

    /// Renders both states. Returns `None` if the proposed state needs no further validation.
    fn rendered(
        &self,
        review: &mut ReviewInputs<'_>,
        cancelled: &Cancellation,
        warnings: &mut Vec<Finding>,
    ) -> Result<Option<(States, Rendered)>, EarlyExit> {
        let Some(mut states) = self.states(review) else {
            return Ok(None);
        };
        let mut fetch_error = None;
        for _ in 0..MAX_FETCH_ROUNDS {
            let known = review.known.len();
            match self.fresh.read(&states.missing) {
                Ok(found) => review.add_fetched(found),
                Err(finding) => fetch_error = Some(*finding),
            }
            check_cancelled(cancelled)?;
            if review.known.len() == known {
                break;
            }
            let Some(again) = self.states(review) else {
                return Ok(None);
            };
            states = again;
        }
        let errors = states.new_errors(review.proposals);
        let failed_read = states.failed_read().cloned();
        if !errors.is_empty() {
            // A batch is split first, so that the unaffected proposals still get a decision.
            let read_error = failed_read.or(fetch_error).filter(|_| review.proposals.len() == 1);
            return Err(read_error.map_or_else(|| EarlyExit::rejected(errors), EarlyExit::undetermined));
        }
        if let Some(failed_read) = failed_read.filter(|_| states.after.is_err() && !review.only_deletes()) {
            return Err(EarlyExit::undetermined(failed_read));
        }
        *warnings = states.warnings(review.proposals);
        let Ok(after) = states.after.clone() else {
            warnings.push(partial_validation_warning(if states.before.is_ok() {
                "the configuration reads a URL that has not been fetched yet"
            } else {
                "the configuration fails to render even without this change"
            }));
            return Ok(None);
        };
        // If the output is identical, the proposals cannot have caused any error in it.
        let same = states
            .before
            .as_ref()
            .is_ok_and(|before| before.plan.id == after.plan.id);
        // The route list also has labels.
        let [earlier, proposed] = &states.snapshots;
        let list = |rendered: &Rendered, snapshot| {
            review
                .route_list(rendered, snapshot)
                .map(|list| list.map(|routes| routes.file().digest))
        };
        let same = match states.before.as_ref().ok().filter(|_| same) {
            Some(before) => list(before, earlier)? == list(&after, proposed)?,
            None => false,
        };
        Ok((!same).then_some((states, after)))
    }

    /// Runs validators on the proposed output. The current output is validated only to determine which issues are new.
    fn run_validators(
        &self,
        phase: ValidatorPhase,
        review: &ReviewInputs<'_>,
        states: &States,
        after: &Rendered,
        warnings: &mut Vec<Finding>,
    ) -> Result<Option<TrappingUnits>, EarlyExit> {
        let renderer = &review.compiled.pipeline.renderer;
        let now = self.clock.now();
        let pipeline = &review.compiled.pipeline;
        let validators = &pipeline.validators;
        let call = |files: &FileSet| match phase {
            ValidatorPhase::Auxiliary => validators.validate_auxiliary(files, now),
            ValidatorPhase::Output => validators.validate_output(files, now),
        };
        let mut tolerance = Tolerance::new(validators.rules(), states.verdicts.clone(), now);
        let validate = |rendered: &Rendered, snapshot, tolerance: &mut Tolerance| -> Result<_, EarlyExit> {
            let routes = match phase {
                ValidatorPhase::Auxiliary => None,
                ValidatorPhase::Output => review.route_list(rendered, snapshot)?,
            };
            let output = ValidatedOutput {
                rendered,
                renderer,
                routes: routes.as_deref(),
            };
            let reports = match phase {
                ValidatorPhase::Auxiliary => pipeline.validate_auxiliary(output, &output.files(), tolerance),
                ValidatorPhase::Output => pipeline.validate_output(output, &output.files(), tolerance),
            };
            Ok((validator_issues(&reports, output), routes, reports))
        };
        let [earlier, proposed] = &states.snapshots;
        let (mut issues, proposed_routes, _) = validate(after, proposed, &mut tolerance)?;
        let is_proposed = |finding: &Finding| finding.object.as_ref().is_some_and(|object| review.is_proposed(object));
        warnings.extend(tolerance.warnings().filter(is_proposed));
        issues.retain(|(issue, finding)| {
            is_proposed(finding) || !issue.route_key().is_some_and(|key| tolerance.has_rejected(key))
        });
        if let Some(list) = proposed_routes.filter(|_| pipeline.route_enforcement() > Enforcement::Audit) {
            let errors: Vec<_> = list.oversized_findings().filter(is_proposed).collect();
            if !errors.is_empty() {
                return Err(EarlyExit::rejected(errors));
            }
        }
        if issues.is_empty() {
            return Ok(None);
        }
        let (known, routes, reports) = match &states.before {
            Ok(before) => validate(before, earlier, &mut tolerance)?,
            Err(_) => Default::default(),
        };
        // Deleting a route can uncover a neighbour's with the same match. That one is then skipped, and must not deny it.
        let has_routes = |proposal: &&Proposal| {
            routes
                .as_ref()
                .is_some_and(|list| list.has_route_from(&proposal.object))
        };
        if review.only_deletes() && review.proposals.iter().all(has_routes) {
            for (_, finding) in issues.iter_mut().filter(|(issue, _)| issue.route_key().is_some()) {
                finding.severity = Severity::Warning;
            }
        }
        let is_failure =
            |finding: &&Finding| (finding.code, finding.severity) == (FindingCode::PluginFailed, Severity::Error);
        let failure = issues.iter().map(|(_, finding)| finding).find(is_failure).cloned();
        // The reconciliations skip the objects on which a validator fails, so the review does too.
        if let (Some(failure), Ok(rendered)) = (&failure, &states.before) {
            let output = ValidatedOutput {
                rendered,
                renderer,
                routes: routes.as_deref(),
            };
            let mut suspects = Suspects::new(review.compiled.memo.lock().suspects.clone());
            let units = causes_of_failure(&reports, &output.files(), output, &mut suspects, &call);
            if !units.is_empty() {
                return Ok(Some(TrappingUnits {
                    units,
                    failure: failure.clone(),
                }));
            }
        }
        let new = new_issues(issues, known.into_iter().map(|(issue, _)| issue).collect());
        let (errors, notices): (Vec<_>, Vec<_>) =
            new.into_iter().partition(|finding| finding.severity == Severity::Error);
        if !errors.is_empty() {
            return Err(EarlyExit::rejected(errors));
        }
        // A validator that fails on both states has not validated the write.
        if let Some(failure) = failure.filter(|_| !review.only_deletes()) {
            return Err(EarlyExit::undetermined(failure));
        }
        warnings.extend(notices);
        Ok(None)
    }

    /// Runs `haproxy -c`: on the scope of the change if that is cheaper, and on everything otherwise or if the scoped
    /// check is inconclusive.
    fn check(
        &self,
        review: &ReviewInputs<'_>,
        before: Option<&Rendered>,
        after: &Rendered,
        context: &ReviewContext<'_>,
    ) -> Result<ConfigCheckOutcome, EarlyExit> {
        let cancelled = context.cancelled;
        let budget = review.compiled.pipeline.check_budget;
        let request = ConfigCheckRequest {
            haproxy: review.haproxy,
            budget,
        };
        let check = |files: &FileSet| self.checker.check(files, request, cancelled);
        if let Some(before) = before.filter(|before| scope::is_preferable(before, after, self.full_check_limit)) {
            if let Some(outcome) = check_scope(review, before, after, check, cancelled)? {
                return Ok(outcome);
            }
            tracing::debug!("the scoped admission check is inconclusive; checking the whole configuration");
        }
        let messages = match to_verdict(check(&after.files), cancelled)? {
            Ok(warnings) => return Ok(review.passed(&warnings, after)),
            Err(messages) => messages,
        };
        let known = match before {
            Some(before) => known_issues(
                context.before(before.plan.id, || check(&before.files)),
                before,
                cancelled,
            )?,
            None => Vec::new(),
        };
        let renderer = &review.compiled.pipeline.renderer;
        let new = new_messages(&messages, after, known);
        if new.is_empty() {
            return Ok(ConfigCheckOutcome::AlreadyRejected(
                rejection(&messages, after, renderer).units,
            ));
        }
        Err(EarlyExit::rejected(rejection(&new, after, renderer).findings))
    }
}

/// Checks the scope of the change. Returns `None` if a full check might not confirm a rejection.
fn check_scope(
    review: &ReviewInputs<'_>,
    before: &Rendered,
    after: &Rendered,
    check: impl Fn(&FileSet) -> ConfigCheckResult,
    cancelled: &Cancellation,
) -> Result<Option<ConfigCheckOutcome>, EarlyExit> {
    let Some(scope) = CheckScope::from_change(before, after) else {
        return Ok(None);
    };
    let messages = match to_verdict(scope.translate(check(&scope.files)), cancelled)? {
        Ok(warnings) => return Ok(Some(review.passed(&warnings, after))),
        Err(messages) => messages,
    };
    if messages.iter().any(|message| scope.may_have_caused(message)) {
        return Ok(None);
    }
    let Some(earlier) = scope.before(before) else {
        return Ok(None);
    };
    let known = known_issues(earlier.translate(check(&earlier.files)), before, cancelled)?;
    let renderer = &review.compiled.pipeline.renderer;
    let new = new_messages(&messages, after, known);
    if new.is_empty() {
        // An error in both scopes that belongs to no unit may be an effect of the reduction.
        let units = rejection(&messages, after, renderer).units;
        return Ok((!units.is_empty()).then_some(ConfigCheckOutcome::AlreadyRejected(units)));
    }
    let rejection = rejection(&new, after, renderer);
    if rejection.units.is_empty() || new.iter().any(|message| scope.is_about_context(message)) {
        return Ok(None);
    }
    Err(EarlyExit::rejected(rejection.findings))
}

/// HAProxy's warnings if it accepts a file set, or its errors.
type ConfigCheckVerdict = Result<Vec<ConfigCheckMessage>, Vec<ConfigCheckMessage>>;

/// Stops with an undetermined decision if HAProxy produced no verdict.
fn to_verdict(result: ConfigCheckResult, cancelled: &Cancellation) -> Result<ConfigCheckVerdict, EarlyExit> {
    match result {
        ConfigCheckResult::Passed { warnings, .. } => Ok(Ok(warnings)),
        ConfigCheckResult::Rejected { messages, .. } => Ok(Err(messages)),
        ConfigCheckResult::Unavailable { reason } | ConfigCheckResult::Unfinished { reason } => {
            Err(unavailable(&reason.message, cancelled))
        }
    }
}

/// Returns the errors in HAProxy's result for the current state.
fn known_issues(
    result: ConfigCheckResult,
    before: &Rendered,
    cancelled: &Cancellation,
) -> Result<Vec<Issue>, EarlyExit> {
    let messages = to_verdict(result, cancelled)?.err().unwrap_or_default();
    Ok(relevant_messages(&messages, before)
        .iter()
        .map(|message| haproxy_issue(message, before))
        .collect())
}

/// Returns HAProxy's errors about the proposed state that are not in `known`.
fn new_messages(messages: &[ConfigCheckMessage], after: &Rendered, known: Vec<Issue>) -> Vec<ConfigCheckMessage> {
    let issues = relevant_messages(messages, after)
        .into_iter()
        .map(|message| (haproxy_issue(&message, after), message));
    new_issues(issues.collect(), known)
}

/// Denies output that exceeds the agent's limits, because agents would reject it and every later change. If the output
/// is already over a limit, a write that does not grow it passes.
fn check_limits(before: Option<&Rendered>, after: &Rendered) -> Result<(), EarlyExit> {
    let Err(error) = limits::check(&after.files) else {
        return Ok(());
    };
    let bytes = |rendered: &Rendered| rendered.files.values().map(|file| file.content.len()).sum::<usize>();
    let worse = |before: &Rendered| match (limits::check(&before.files), &error) {
        (Ok(()), _) => true,
        (Err(_), LimitError::TooManyFiles { count, .. }) => *count > before.files.len(),
        (Err(_), _) => bytes(after) > bytes(before),
    };
    if !before.is_some_and(worse) {
        return Ok(());
    }
    let message = format!("the output could not be deployed: {error}");
    Err(EarlyExit::rejected(vec![
        Finding::error(FindingCode::ConfigInvalid, message).hint(error.hint()),
    ]))
}

/// Attributes a finding without an object, such as one on a line that several units share, to the proposal if it is the
/// only one.
fn attribute_to_proposal(finding: Finding, proposals: &[&Proposal]) -> Finding {
    let [proposal] = proposals else { return finding };
    if finding.object.is_some() {
        return finding;
    }
    let hint = format!("fix {}, or the template that renders it", proposal.object);
    let finding = finding.about(Some(proposal.object.clone()));
    if finding.code == FindingCode::RefusedByHAProxy {
        finding.hint(hint)
    } else {
        finding
    }
}

/// A result of `haproxy -c` that does not deny the write.
enum ConfigCheckOutcome {
    /// HAProxy accepts the output. Holds its warnings about the proposed objects.
    Passed(Vec<Finding>),
    /// HAProxy rejects both states with the same errors, which are located in these units.
    AlreadyRejected(Vec<RejectedUnit>),
}

// === impl ReviewContext ===

impl<'a> ReviewContext<'a> {
    pub(crate) fn new(cancelled: &'a Cancellation) -> Self {
        Self {
            cancelled,
            before: RefCell::default(),
        }
    }

    fn before(&self, plan: PlanId, check: impl FnOnce() -> ConfigCheckResult) -> ConfigCheckResult {
        let mut known = self.before.borrow_mut();
        match &*known {
            Some((cached_plan, result)) if *cached_plan == plan => result.clone(),
            _ => known.insert((plan, check())).1.clone(),
        }
    }
}

// === impl EarlyExit ===

impl EarlyExit {
    fn undetermined(finding: Finding) -> Self {
        Self(Box::new(ReviewOutcome::Undetermined(finding)))
    }

    fn rejected(errors: Vec<Finding>) -> Self {
        Self(Box::new(ReviewOutcome::Rejected { errors }))
    }
}

// === impl ReviewInputs ===

impl ReviewInputs<'_> {
    fn exclude(&mut self, units: &[RejectedUnit]) {
        for unit in units {
            unit.add_to(&mut self.rejected);
        }
    }

    fn route_list(&self, rendered: &Rendered, snapshot: &Arc<Snapshot>) -> Result<Option<Arc<RouteFile>>, EarlyExit> {
        let list = self.compiled.pipeline.route_list(rendered, snapshot);
        list.map_err(|mut error| EarlyExit::undetermined(error.findings.swap_remove(0)))
    }

    /// Returns the outcome of a passed check, with HAProxy's warnings about the proposed objects.
    fn passed(&self, warnings: &[ConfigCheckMessage], after: &Rendered) -> ConfigCheckOutcome {
        let notices = from_haproxy(warnings, after, &self.compiled.pipeline.renderer).into_iter();
        let own = |finding: &Finding| {
            self.proposals
                .iter()
                .any(|proposal| finding.object.as_ref() == Some(&proposal.object))
        };
        ConfigCheckOutcome::Passed(notices.filter(own).collect())
    }

    /// Records objects fetched from the API server, except those under review.
    fn add_fetched(&mut self, found: Vec<(Arc<str>, RawChange)>) {
        let proposed = |change: &RawChange| match change {
            RawChange::Upsert(object) => {
                let reference = object.reference();
                self.proposals.iter().any(|proposal| proposal.object == reference)
            }
            RawChange::Delete(_) => true,
        };
        self.known.extend(
            found
                .into_iter()
                .filter(|(_, change)| !proposed(change))
                .collect::<Vec<_>>(),
        );
    }
}

fn partial_validation_warning(cause: &str) -> Finding {
    Finding::warning(
        FindingCode::ConfigInvalid,
        format!("this change was only partially validated: {cause}"),
    )
    .hint("check the status of the HAProxyTemplateConfig, and reapply this change once the error is fixed")
}

/// Stops with an undetermined decision if the review was cancelled.
fn check_cancelled(cancelled: &Cancellation) -> Result<(), EarlyExit> {
    if cancelled.is_cancelled() {
        Err(unavailable("the admission request was cancelled", cancelled))
    } else {
        Ok(())
    }
}

fn unavailable(cause: &str, cancelled: &Cancellation) -> EarlyExit {
    let hint = if cancelled.is_cancelled() {
        "try again in a moment"
    } else {
        "check the controller log, and that the controller has an HAProxy binary of the same version as the pods"
    };
    EarlyExit::undetermined(Finding::error(FindingCode::ConfigInvalid, cause).hint(hint))
}
