//! Decides what each error of a rendered-output validator does, by the mode of its rule.
//!
//! A violation has a key: its rule, its object, and the host and match of its route. `DenyNew` tolerates the keys that
//! exist when a validator is added or changed, apart from those that are rejected at that time. The [`LastGood`]
//! versions retain both kinds of keys.
//!
//! [`LastGood`]: haptic_render::LastGood

use std::{collections::BTreeSet, sync::Arc};

use haptic_model::{
    Finding, Framer, Severity, ValidatorRules, detail,
    traits::{Diagnostic, Enforcement, Now, PluginReport},
};
use haptic_render::Decisions;

use crate::{
    attribution::validators::{ValidatedOutput, diagnostic_path},
    routes::RouteLine,
};

const TOLERATED: &str = "tolerated";
const REJECTED: &str = "rejected";

/// An error of a rendered-output validator.
pub(crate) struct Violation {
    pub(super) plugin: Arc<str>,
    /// `None` unless it is about a route or names a rule.
    key: Option<Arc<str>>,
    finding: Finding,
    pub(super) route: Option<Arc<RouteLine>>,
    pub(super) is_about_list: bool,
}

/// The state of the rules during one run of the pipeline or one review of the webhook.
pub struct Tolerance {
    rules: Vec<ValidatorRules>,
    /// The outcome of each key, and the version of each validator.
    recorded: Decisions,
    /// The validators that have changed since then.
    changed: BTreeSet<Arc<str>>,
    now: Now,
    is_admission: bool,
    /// The keys that this run has rejected, or that only an exception admits.
    rejected: BTreeSet<Arc<str>>,
    /// The violations that the last call of the validators had as warnings.
    pub(super) warnings: Vec<(Arc<Violation>, Outcome)>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Outcome {
    Rejected,
    Excepted,
    Tolerated,
    Audited,
}

// === impl Violation ===

impl Violation {
    pub(super) fn new(
        report: &PluginReport,
        error: &Diagnostic,
        finding: Finding,
        output: ValidatedOutput<'_>,
    ) -> Self {
        Self {
            plugin: Arc::clone(&report.plugin),
            key: violation_key(report, error, output),
            finding,
            route: output.route_at(diagnostic_path(report, error), error.line).cloned(),
            is_about_list: error.path == haptic_model::ROUTES_PATH,
        }
    }
}

/// Returns the key of a diagnostic. Keys are retained, so their fields must not change.
pub fn violation_key(report: &PluginReport, diagnostic: &Diagnostic, output: ValidatedOutput<'_>) -> Option<Arc<str>> {
    let path = diagnostic_path(report, diagnostic);
    let mut key = Framer::default();
    key.field(&*report.plugin);

    if let Some(route) = output.route_at(path, diagnostic.line) {
        key.field(diagnostic.rule().unwrap_or(&diagnostic.message));
        route.identify(&mut key);
    } else {
        // A unit's lines change with its endpoints, whereas the configuration's own change only by hand.
        let origin = output.rendered.sources.origin(path, diagnostic.line);
        key.field(diagnostic.rule()?);
        key.field(
            origin
                .and_then(|origin| origin.unit.as_deref())
                .unwrap_or(&diagnostic.message),
        );
    }
    Some(key.finish().to_string().into())
}

fn version_key(rules: &ValidatorRules) -> Arc<str> {
    format!("validator {}", rules.plugin).into()
}

// === impl Tolerance ===

impl Tolerance {
    pub(crate) fn new(rules: Vec<ValidatorRules>, recorded: Decisions, now: Now) -> Self {
        let is_known = |rules: &&ValidatorRules| {
            recorded
                .get(&version_key(rules))
                .is_some_and(|version| **version == rules.version.to_string())
        };
        let changed = rules.iter().filter(|rules| !is_known(rules));
        Self {
            changed: changed.map(|rules| Arc::clone(&rules.plugin)).collect(),
            rules,
            recorded,
            now,
            is_admission: false,
            rejected: BTreeSet::new(),
            warnings: Vec::new(),
        }
    }

    /// Creates the state for the webhook, which tolerates only what the controller has recorded.
    pub fn for_admission(rules: Vec<ValidatorRules>, recorded: Decisions, now: Now) -> Self {
        Self {
            changed: BTreeSet::new(),
            is_admission: true,
            ..Self::new(rules, recorded, now)
        }
    }

    /// Returns whether the controller already skips the route of a key.
    pub fn has_rejected(&self, key: &str) -> bool {
        self.recorded.get(key).is_some_and(|outcome| &**outcome == REJECTED)
    }

    pub(super) fn outcome(&self, violation: &Violation) -> Outcome {
        let Some(ValidatorRules { modes, .. }) = self.rules.iter().find(|rules| rules.plugin == violation.plugin)
        else {
            return Outcome::Rejected;
        };
        let rule = violation.finding.rule.as_deref();
        if let Some((rule, object)) = rule.zip(violation.finding.object.as_ref())
            && modes.has_exception(rule, object, self.now)
        {
            return Outcome::Excepted;
        }

        match modes.mode(rule) {
            Enforcement::Audit => Outcome::Audited,
            Enforcement::DenyNew if self.tolerates(violation) => Outcome::Tolerated,
            Enforcement::DenyNew | Enforcement::Enforce => Outcome::Rejected,
        }
    }

    fn tolerates(&self, violation: &Violation) -> bool {
        // Without a key, only the webhook can tell a new error from an old one.
        let Some(key) = &violation.key else {
            return !self.is_admission;
        };
        // Such an error means that the rule has not run.
        if violation.is_about_list && violation.route.is_none() {
            return false;
        }
        match self.recorded.get(key) {
            Some(outcome) => &**outcome == TOLERATED,
            None => self.changed.contains(&violation.plugin),
        }
    }

    /// Notes a violation, and returns whether it blocks the output.
    pub(super) fn add(&mut self, violation: &Arc<Violation>) -> bool {
        let outcome = self.outcome(violation);
        let is_audited = || {
            let rules = self.rules.iter().find(|rules| rules.plugin == violation.plugin);
            rules.is_some_and(|rules| rules.modes.mode(violation.finding.rule.as_deref()) == Enforcement::Audit)
        };
        if outcome == Outcome::Rejected || (outcome == Outcome::Excepted && !is_audited()) {
            self.rejected.extend(violation.key.clone());
        }
        if outcome != Outcome::Rejected {
            self.warnings.push((Arc::clone(violation), outcome));
        }
        outcome == Outcome::Rejected
    }

    /// Returns the warnings for the violations that the last call of the validators has admitted.
    pub fn warnings(&self) -> impl Iterator<Item = Finding> {
        self.warnings.iter().filter_map(|(violation, outcome)| {
            let detail = match outcome {
                Outcome::Tolerated => detail::TOLERATED,
                Outcome::Audited => detail::AUDITED,
                Outcome::Rejected | Outcome::Excepted => return None,
            };
            Some(Finding {
                severity: Severity::Warning,
                detail: Some(detail.into()),
                ..violation.finding.clone()
            })
        })
    }

    /// Returns the record for the next run, after this one has succeeded.
    pub(crate) fn into_record(self) -> Decisions {
        let mut record = self.recorded.clone();
        let is_stale =
            |(key, outcome): &(&Arc<str>, &Arc<str>)| &***outcome == REJECTED && !self.rejected.contains(*key);
        for (key, _) in self.recorded.iter().filter(is_stale) {
            record.remove(key);
        }

        if !self.changed.is_empty() || self.rules.is_empty() {
            record.clear();
            record.extend(
                self.rules
                    .iter()
                    .map(|rules| (version_key(rules), Arc::from(rules.version.to_string()))),
            );
            let tolerated = self
                .warnings
                .iter()
                .filter(|(_, outcome)| *outcome == Outcome::Tolerated);
            let keys = tolerated.filter_map(|(violation, _)| violation.key.clone());
            record.extend(keys.map(|key| (key, Arc::from(TOLERATED))));
        }

        for key in self.rejected.iter().filter(|_| !self.rules.is_empty()) {
            if record.get(key).is_none_or(|outcome| &**outcome != REJECTED) {
                record.insert(Arc::clone(key), REJECTED.into());
            }
        }
        record
    }
}
