//! Decides what each error of a validator does, by its exceptions and the mode of its rule.
//!
//! No earlier run has a part in that. Only the configuration that release 0.6 has left active keeps what its mode
//! `DenyNew` tolerated, so that the load gate can reject an upgrade that lacks those exceptions.

use std::{collections::BTreeSet, sync::Arc};

use haptic_model::{
    Finding, FindingCode, ROUTES_PATH, RuleException, Severity, ValidatorRules, ViolationScope, detail,
    traits::{Contract, Diagnostic, Enforcement, Now, PluginReport},
};
use haptic_render::RollbackRecord;

use super::{
    admitted::{AdmissionReason, AdmittedViolation, AdmittedViolations},
    violations::{self, ErrorDescriber, Violation, violation_key},
};
use crate::attribution::validators::{ValidatedOutput, diagnostic_path};

/// The number of unused exceptions that get a warning each. Every render repeats them.
const MAX_REPORTED_EXCEPTIONS: usize = 50;

/// The state of the rules during one run of the pipeline or one review of the webhook.
pub struct Tolerance {
    rules: Vec<ValidatorRules>,
    record: RollbackRecord,
    now: Now,
    /// The keys of the violations that this run has rejected.
    rejected: BTreeSet<Arc<str>>,
    /// What the last call of the auxiliary-file validators has admitted.
    in_auxiliary_files: AdmittedViolations,
    /// What the last call of the rendered-output validators has admitted in routes, and elsewhere.
    pub(super) in_routes: Arc<AdmittedViolations>,
    in_output: AdmittedViolations,
}

impl Tolerance {
    pub fn new(rules: Vec<ValidatorRules>, record: RollbackRecord, now: Now) -> Self {
        Self {
            rules,
            record,
            now,
            rejected: BTreeSet::new(),
            in_auxiliary_files: AdmittedViolations::default(),
            in_routes: Arc::default(),
            in_output: AdmittedViolations::default(),
        }
    }

    /// Returns whether the controller already skips the route of a key.
    pub fn has_rejected(&self, key: &str) -> bool {
        self.record.rejected.contains(key)
    }

    /// Returns the warnings for the violations that the last calls of the validators have admitted.
    pub fn warnings(&self) -> impl Iterator<Item = Finding> {
        let admitted = self.admitted().into_iter();
        admitted.flat_map(|admitted| admitted.warnings.iter().cloned())
    }

    /// Removes the errors that block nothing from the reports of the auxiliary-file validators.
    pub(crate) fn apply_to_auxiliary(&mut self, reports: &mut [PluginReport], output: ValidatedOutput<'_>) {
        self.in_auxiliary_files = self.remove_admitted(reports, output).into_iter().collect();
    }

    /// Removes them from the reports of the rendered-output validators.
    pub(crate) fn apply_to_output(&mut self, reports: &mut [PluginReport], output: ValidatedOutput<'_>) {
        let admitted = self.remove_admitted(reports, output).into_iter();
        let (in_routes, elsewhere): (Vec<_>, Vec<_>) = admitted.partition(|violation| violation.route.is_some());
        self.in_routes = Arc::new(in_routes.into_iter().collect());
        self.in_output = elsewhere.into_iter().collect();
    }

    /// Returns the errors that need an exception. One that has ended is not renewed.
    pub(crate) fn violations(&self, reports: &[PluginReport], output: ValidatedOutput<'_>) -> Vec<Violation> {
        let describer = ErrorDescriber::new(output);
        let mut found = Vec::new();
        for report in reports {
            let Some(rules) = self.rules_of(report) else { continue };
            for error in &report.errors {
                let scope = describer.scope(report, error);
                let is_covered = rules.exceptions.covering(&scope).next().is_some();
                if is_covered || rules.modes.mode(error.rule()) == Enforcement::Audit || has_not_run(error, output) {
                    continue;
                }

                let key = violation_key(report, error, output);
                found.push(Violation {
                    plugin: Arc::clone(&report.plugin),
                    scope: violations::lasting(scope),
                    is_skipped: key.is_some_and(|key| self.has_rejected(&key)),
                });
            }
        }
        found
    }

    /// Returns a warning for each exception that has admitted nothing.
    pub(crate) fn unused_exceptions(&self) -> Vec<Finding> {
        let admitted = self.admitted();
        let exceptions = || self.rules.iter().flat_map(|rules| rules.exceptions.all());
        let total: usize = self.rules.iter().map(|rules| rules.exceptions.all().len()).sum();
        if admitted.iter().any(|admitted| admitted.used_exceptions.len() == total) {
            return Vec::new();
        }

        let is_used = |exception: &RuleException| {
            let mut used = admitted.iter().map(|admitted| &admitted.used_exceptions);
            used.any(|names| names.contains(&exception.name))
        };
        let mut unused = exceptions().filter(|exception| !is_used(exception));
        let reported = unused.by_ref().take(MAX_REPORTED_EXCEPTIONS);
        let mut warnings: Vec<_> = reported.map(|exception| self.unused_warning(exception)).collect();

        let further = unused.count();
        if further > 0 {
            let message = format!("{further} more exceptions cover no violation");
            let hint = "remove those that are listed to see the next ones";
            warnings.push(Finding::warning(FindingCode::ConfigInvalid, message).hint(hint));
        }
        warnings
    }

    /// Returns when the first exception ends that admits a violation.
    pub(crate) fn next_change(&self) -> Option<Now> {
        self.admitted().iter().filter_map(|admitted| admitted.end).min()
    }

    /// Returns the record with the violations that this run has rejected.
    pub(crate) fn into_record(self) -> RollbackRecord {
        let mut record = self.record;
        if *record.rejected != self.rejected {
            // What was skipped once is no longer tolerated.
            for key in &self.rejected {
                record.inherited.remove(key);
            }
            record.rejected = Arc::new(self.rejected);
        }
        record
    }

    pub(crate) fn now(&self) -> Now {
        self.now
    }

    /// Returns whether the last call has admitted an error about the route list that names no route.
    pub(super) fn admits_list_error(&self) -> bool {
        self.in_output.all.iter().any(|violation| violation.is_about_list)
    }

    fn remove_admitted(
        &mut self,
        reports: &mut [PluginReport],
        output: ValidatedOutput<'_>,
    ) -> Vec<Arc<AdmittedViolation>> {
        let describer = ErrorDescriber::new(output);
        let mut admitted = Vec::new();
        for report in reports {
            for error in std::mem::take(&mut report.errors) {
                let Some(reason) = self.admission_reason(report, &error, &describer) else {
                    self.rejected.extend(violation_key(report, &error, output));
                    report.errors.push(error);
                    continue;
                };

                admitted.push(Arc::new(AdmittedViolation {
                    plugin: Arc::clone(&report.plugin),
                    route: output.route_at(diagnostic_path(report, &error), error.line).cloned(),
                    is_about_list: error.path == ROUTES_PATH,
                    reason,
                }));
            }
        }
        admitted
    }

    fn admission_reason(
        &self,
        report: &PluginReport,
        error: &Diagnostic,
        describer: &ErrorDescriber<'_>,
    ) -> Option<AdmissionReason> {
        let output = describer.output;
        let rules = self.rules_of(report)?;
        if !rules.exceptions.all().is_empty() && !has_not_run(error, output) {
            let scope = describer.scope(report, error);
            if let Some(reason) = self.exceptions_for(rules, &scope) {
                return Some(reason);
            }
        }

        let detail = if rules.modes.mode(error.rule()) == Enforcement::Audit {
            detail::AUDITED
        } else if self.was_tolerated(rules, report, error, output) {
            detail::TOLERATED
        } else {
            return None;
        };
        Some(AdmissionReason::Warning(Box::new(Finding {
            severity: Severity::Warning,
            detail: Some(detail.into()),
            ..describer.finding(report, error)
        })))
    }

    fn exceptions_for(&self, rules: &ValidatorRules, scope: &ViolationScope) -> Option<AdmissionReason> {
        let covering = rules.exceptions.covering(scope);
        let valid: Vec<_> = covering.filter(|exception| !exception.has_ended(self.now)).collect();
        if valid.is_empty() {
            return None;
        }

        Some(AdmissionReason::Exceptions {
            names: valid.iter().map(|exception| Arc::clone(&exception.name)).collect(),
            end: valid.iter().filter_map(|exception| exception.end).min(),
        })
    }

    fn was_tolerated(
        &self,
        rules: &ValidatorRules,
        report: &PluginReport,
        error: &Diagnostic,
        output: ValidatedOutput<'_>,
    ) -> bool {
        if !self.record.has_tolerances || has_not_run(error, output) {
            return false;
        }

        match violation_key(report, error, output) {
            Some(key) if report.contract == Contract::RenderedOutput => self.record.tolerates(&key),
            _ => rules.modes.is_stored_as_deny_new,
        }
    }

    fn unused_warning(&self, exception: &RuleException) -> Finding {
        let state = if exception.has_ended(self.now) {
            "has ended"
        } else {
            "covers no violation"
        };
        let message = format!("the exception for {} {state}", exception.scope);
        Finding::warning(FindingCode::ConfigInvalid, message)
            .at(Arc::clone(&exception.name), 0, 0)
            .hint("remove it, or correct it; `haptic exceptions` prints the missing ones")
    }

    fn rules_of(&self, report: &PluginReport) -> Option<&ValidatorRules> {
        self.rules.iter().find(|rules| rules.plugin == report.plugin)
    }

    fn admitted(&self) -> [&AdmittedViolations; 3] {
        [&self.in_routes, &self.in_output, &self.in_auxiliary_files]
    }
}

/// Returns whether an error is about the whole route list, which means that its rule could not read the routes.
fn has_not_run(error: &Diagnostic, output: ValidatedOutput<'_>) -> bool {
    error.path == ROUTES_PATH && output.route_at(ROUTES_PATH, error.line).is_none()
}
