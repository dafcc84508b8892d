//! Writes the existing violations of a configuration's rules as exceptions.

use std::collections::BTreeMap;

use haptic_config::Candidate;
use haptic_model::{Finding, FindingCode};
use haptic_pipeline::rules::Violation;
use serde_json::{Value, json};

/// The plugin that the chart's value `routeRules` configures.
const ROUTE_RULES: &str = "route-rules";

/// Returns the values with the configuration's exceptions and one for each violation, or `None` without violations.
///
/// Each list is complete, because Helm replaces lists. A violation that is skipped gets no exception, which would open it.
pub fn values(candidate: &Candidate, violations: &[Violation]) -> Option<Value> {
    let mut by_plugin = BTreeMap::new();
    for violation in violations.iter().filter(|violation| !violation.is_skipped) {
        let exceptions = by_plugin
            .entry(&*violation.plugin)
            .or_insert_with(|| existing(candidate, &violation.plugin));
        exceptions.push(json!(violation.scope));
    }
    if by_plugin.is_empty() {
        return None;
    }

    let mut values = json!({});
    if let Some(exceptions) = by_plugin.remove(ROUTE_RULES) {
        values["routeRules"] = json!({ "exceptions": exceptions });
    }
    if !by_plugin.is_empty() {
        let entries = by_plugin.into_iter();
        values["validators"] = entries
            .map(|(plugin, exceptions)| json!({ "plugin": plugin, "exceptions": exceptions }))
            .collect();
    }
    Some(values)
}

/// Returns a warning for each violation that [`values()`] omits.
pub fn omissions(violations: &[Violation]) -> Vec<Finding> {
    let warning = |violation: &Violation| {
        let message = format!(
            "{} gets no exception, because the installation skips it",
            violation.scope
        );
        Finding::warning(FindingCode::RefusedByValidator, message).hint("fix it, or add that exception to serve it")
    };
    violations
        .iter()
        .filter(|violation| violation.is_skipped)
        .map(warning)
        .collect()
}

fn existing(candidate: &Candidate, plugin: &str) -> Vec<Value> {
    let entries = candidate
        .validators
        .iter()
        .filter(|validator| validator.plugin == plugin);
    let exceptions = entries.flat_map(|validator| &validator.exceptions);
    exceptions.map(|exception| json!(exception)).collect()
}
