//! The exceptions in the entries of `validators`.

use std::sync::Arc;

use haptic_api::{self as api, Validator, yaml::Step};
use haptic_model::{Finding, FindingCode, RuleException, ViolationScope, traits::Now};
use haptic_store::RawObject;

use crate::{Candidate, TemplateSources};

/// An exception with its place in the configuration.
struct PlacedException<'a> {
    validator: &'a Validator,
    exception: &'a api::RuleException,
    name: Arc<str>,
    path: Vec<Step>,
}

/// Lets findings refer to each exception by its name.
pub(crate) fn add_sources(sources: &mut TemplateSources, config: &Arc<RawObject>, validators: &[Validator]) {
    let is_values_file = config
        .manifest
        .as_ref()
        .is_some_and(|manifest| manifest.spec_key != "spec");
    for mut placed in list(validators) {
        if is_values_file && placed.validator.plugin == "route-rules" {
            placed.path.splice(..3, [Step::Field("routeRules".to_owned())]);
        }
        sources.add(placed.name, config, placed.path);
    }
}

/// Returns an error for each exception that cannot take effect as it is written.
pub(crate) fn check(candidate: &Candidate) -> Vec<Finding> {
    let mut findings = Vec::new();
    for placed in list(&candidate.validators) {
        let mut report = |message: String, hint: &str| {
            let finding = Finding::error(FindingCode::ConfigInvalid, message).hint(hint);
            findings.push(finding.at(Arc::clone(&placed.name), 0, 0));
        };

        let scope = scope(placed.exception);
        if scope.subjects().next().is_none() {
            report(
                "the exception names no object, host, section or message".to_owned(),
                "add one of them, or give the rule `mode: Audit`",
            );
        }
        if let Some(until) = &placed.exception.until
            && placed.exception.end().is_none()
        {
            report(
                format!("the exception for {scope} ends on {until}, which is no date"),
                "write YEAR-MONTH-DAY",
            );
        }

        let rules = &placed.validator.rules;
        if !rules.is_empty() && scope.rule.as_ref().is_some_and(|rule| !rules.contains_key(rule)) {
            report(
                format!("the exception for {scope} names an unknown rule"),
                "correct the name",
            );
        }
    }
    findings
}

fn list(validators: &[Validator]) -> Vec<PlacedException<'_>> {
    let mut placed = Vec::new();
    for (entry, validator) in validators.iter().enumerate() {
        for (index, exception) in validator.exceptions.iter().enumerate() {
            let path = vec![
                Step::Field("spec".to_owned()),
                Step::Field("validators".to_owned()),
                Step::Item(entry),
                Step::Field("exceptions".to_owned()),
                Step::Item(index),
            ];
            placed.push(PlacedException {
                validator,
                exception,
                name: format!("validators[{entry}].exceptions[{index}]").into(),
                path,
            });
        }
    }
    placed
}

fn scope(exception: &api::RuleException) -> ViolationScope {
    ViolationScope {
        rule: exception.rule.clone(),
        object: exception.object.clone(),
        host: exception.host.clone(),
        matching: exception.matching.clone(),
        section: exception.section.clone(),
        message: exception.message.clone(),
    }
}

impl Candidate {
    /// Returns the exceptions of all entries that name a plugin.
    pub fn exceptions(&self, plugin: &str) -> Vec<RuleException> {
        let own = list(&self.validators)
            .into_iter()
            .filter(|placed| placed.validator.plugin == plugin);
        own.map(|placed| RuleException {
            name: placed.name,
            scope: scope(placed.exception),
            end: placed.exception.end().map(Now),
        })
        .collect()
    }
}
