//! Compares the findings of a case's objects with those that it lists.

use serde_json::Value;

use super::case::Case;

pub(super) struct Finding {
    reasons: Vec<String>,
    pub(super) is_error: bool,
    /// The severity, reason, object, message and next step.
    pub(super) line: String,
}

// === impl Finding ===

impl Finding {
    pub(super) fn new(object: &str, finding: &Value) -> Self {
        let field = |name: &str| finding[name].as_str().unwrap_or_default();
        let reason = finding["reason"].as_str().unwrap_or(field("code")).to_owned();
        let line = format!(
            "{} {reason} on {object}: {} ({})",
            field("severity"),
            field("message"),
            field("nextStep")
        );
        // A Gateway API route reports this under the reason of a condition.
        if field("message").contains("is closed, because") && object.contains("Route ") {
            return Self {
                reasons: vec![reason, "RouteClosed".to_owned()],
                is_error: false,
                line,
            };
        }
        Self {
            reasons: vec![reason],
            is_error: field("severity") == "error",
            line,
        }
    }

    /// Matches `REASON` or `REASON TEXT`. ` ... ` separates several texts.
    fn matches(&self, pattern: &str) -> bool {
        let (reason, texts) = pattern.split_once(' ').unwrap_or((pattern, ""));
        self.reasons.iter().any(|own| own == reason) && texts.split(" ... ").all(|text| self.line.contains(text))
    }
}

pub(super) fn check_findings(case: &Case, findings: &[Finding]) -> Vec<String> {
    let missing = case
        .findings
        .iter()
        .filter(|pattern| !findings.iter().any(|finding| finding.matches(pattern)));
    let mut problems: Vec<_> = missing.map(|pattern| format!("missing finding: {pattern}")).collect();
    let is_incomplete = !problems.is_empty();
    for finding in findings {
        let is_in = |patterns: &[String]| patterns.iter().any(|pattern| finding.matches(pattern));
        // A warning is shown if it may be the missing finding in other words.
        if is_in(&case.forbidden_findings) || (!is_in(&case.findings) && (finding.is_error || is_incomplete)) {
            problems.push(format!("unexpected {}", finding.line));
        }
    }
    problems
}
