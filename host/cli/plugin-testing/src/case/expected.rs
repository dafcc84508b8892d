//! The expected result of a case, and its diff against the actual result.

use std::{collections::BTreeSet, fmt};

use haptic_model::traits::{Diagnostic, FilterError, PluginFailureKind};
use haptic_plugin_host::RawReport;
use haptic_protocol_v1::{Response, ResponseVerdict};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::{
    case::{RenderedManifests, requests::Rejection},
    request::DecisionText,
};

/// A result that a case can expect.
pub(super) trait Expectation: PartialEq {
    fn lines(&self) -> Vec<String>;

    /// Returns a line diff: `-` marks missing expected lines, `+` marks unexpected ones.
    fn difference(&self, actual: &Self) -> Vec<String> {
        let expected = self.lines();
        let actual = actual.lines();
        let missing = expected
            .iter()
            .filter(|line| !actual.contains(line))
            .map(|line| format!("- {line}"));
        let surplus = actual
            .iter()
            .filter(|line| !expected.contains(line))
            .map(|line| format!("+ {line}"));
        let mut lines: Vec<String> = missing.chain(surplus).collect();
        if lines.is_empty() {
            lines.push("the lines match, but their order or number differs:".to_owned());
            lines.extend(expected.iter().map(|line| format!("- {line}")));
            lines.extend(actual.iter().map(|line| format!("+ {line}")));
        }
        lines
    }
}

/// Exactly one of: a report, a rejected config, a filter result, a rejected filter call, or a plugin error.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ExpectedResult {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    result: Option<ResponseVerdict>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    warnings: Option<Vec<ExpectedFinding>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    errors: Option<Vec<ExpectedFinding>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    config_refused: Option<String>,
    /// A filter may return `null`, which is distinct from an absent field.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    answer: Option<Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    refused: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    failed: Option<String>,
}

/// A finding with its position. In a case with manifests, it has its object instead, or else only its path, because
/// the lines of a render differ between releases.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct ExpectedFinding {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    object: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    path: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    line: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    column: Option<u32>,
    message: String,
}

/// The level of `case.json` at which an `expect` is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExpectationLevel {
    Case,
    Call,
}

// === impl ExpectedResult ===

impl ExpectedResult {
    pub(super) fn report(report: &RawReport, rendered: Option<&RenderedManifests>) -> Self {
        let result = match report.verdict {
            haptic_plugin_host::ProbeVerdict::Valid => ResponseVerdict::Valid,
            haptic_plugin_host::ProbeVerdict::Warning => ResponseVerdict::Warning,
            haptic_plugin_host::ProbeVerdict::Error => ResponseVerdict::Error,
        };
        let [warnings, errors] =
            [&report.warnings, &report.errors].map(|found| Some(ExpectedFinding::list(found, rendered)));
        Self {
            result: Some(result),
            warnings,
            errors,
            ..Self::default()
        }
    }

    pub(super) fn response(response: Response) -> Self {
        let Response {
            result,
            warnings,
            errors,
            ..
        } = response;
        let [warnings, errors] = [warnings, errors].map(|found| Some(ExpectedFinding::list(&found, None)));
        Self {
            result: Some(result),
            warnings,
            errors,
            ..Self::default()
        }
    }

    pub(super) fn config_refused(message: String) -> Self {
        Self {
            config_refused: Some(message),
            ..Self::default()
        }
    }

    pub(super) fn failed(message: String) -> Self {
        Self {
            failed: Some(message),
            ..Self::default()
        }
    }

    /// Converts a filter's result. Returns an error for failures that a case cannot expect, such as a trap.
    pub(super) fn filter(outcome: Result<String, FilterError>) -> Result<Self, String> {
        match outcome {
            Ok(text) => {
                let response = serde_json::from_str(&text)
                    .map_err(|error| format!("the filter's result is not valid JSON: {error}"))?;
                Ok(Self {
                    answer: Some(response),
                    ..Self::default()
                })
            }
            Err(FilterError::Rejected { message, .. }) => Ok(Self {
                refused: Some(message),
                ..Self::default()
            }),
            Err(FilterError::Failed(failure)) => match failure.kind {
                PluginFailureKind::Reported { message } => Ok(Self::failed(message)),
                kind => Err(format!("the plugin {kind}{}", failure.backtrace)),
            },
        }
    }

    /// Checks that exactly one complete expectation is set, and that it is allowed at `level`.
    pub(super) fn check(&self, level: ExpectationLevel) -> Result<(), String> {
        let report = [self.result.is_some(), self.warnings.is_some(), self.errors.is_some()];
        if report.contains(&true) && report.contains(&false) {
            return Err("`expect` needs `result`, `warnings` and `errors` to describe a report".to_owned());
        }
        if !self
            .warnings
            .iter()
            .chain(&self.errors)
            .flatten()
            .all(ExpectedFinding::has_one_location)
        {
            return Err(
                "a finding needs `path`, `line` and `column`, or in a case with manifests only `object` or `path`"
                    .to_owned(),
            );
        }
        let present_fields = [
            (report[0], ExpectationLevel::Case),
            (self.config_refused.is_some(), ExpectationLevel::Case),
            (self.failed.is_some(), level),
            (self.answer.is_some(), ExpectationLevel::Call),
            (self.refused.is_some(), ExpectationLevel::Call),
        ];
        let present_fields: Vec<ExpectationLevel> = present_fields
            .into_iter()
            .filter(|(present_fields, _)| *present_fields)
            .map(|(_, level)| level)
            .collect();
        match (present_fields.as_slice(), level) {
            ([only], _) if *only == level => Ok(()),
            (_, ExpectationLevel::Case) => {
                Err("`expect` must contain exactly one of: a report, `config_refused`, `failed`".to_owned())
            }
            (_, ExpectationLevel::Call) => {
                Err("`expect` of a call must contain exactly one of: `answer`, `refused`, `failed`".to_owned())
            }
        }
    }
}

impl Expectation for ExpectedResult {
    fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(result) = self.result {
            lines.push(format!("result {}", text(&result)));
        }
        for (kind, findings) in [("warning", &self.warnings), ("error", &self.errors)] {
            lines.extend(findings.iter().flatten().map(|finding| format!("{kind} {finding}")));
        }
        lines.extend(
            self.config_refused
                .iter()
                .map(|message| format!("config rejected: {message}")),
        );
        lines.extend(self.answer.iter().map(|response| format!("answer {response}")));
        lines.extend(self.refused.iter().map(|message| format!("refused: {message}")));
        lines.extend(self.failed.iter().map(|message| format!("failed: {message}")));
        lines
    }
}

// === impl ExpectedFinding ===

impl ExpectedFinding {
    fn list(diagnostics: &[Diagnostic], rendered: Option<&RenderedManifests>) -> Vec<Self> {
        let finding = |diagnostic: &Diagnostic| {
            let Diagnostic {
                path,
                line,
                column,
                message,
            } = diagnostic.clone();
            match rendered.map(|rendered| (rendered.owner)(diagnostic)) {
                Some(Some(object)) => Self {
                    object: Some(object.to_string()),
                    message,
                    ..Self::default()
                },
                Some(None) => Self {
                    path: Some(path),
                    message,
                    ..Self::default()
                },
                None => Self {
                    object: None,
                    path: Some(path),
                    line: Some(line),
                    column: Some(column),
                    message,
                },
            }
        };
        diagnostics.iter().map(finding).collect()
    }

    fn has_one_location(&self) -> bool {
        match (&self.object, &self.path) {
            (Some(_), None) => self.line.is_none() && self.column.is_none(),
            (None, Some(_)) => self.line.is_some() == self.column.is_some(),
            _ => false,
        }
    }
}

impl fmt::Display for ExpectedFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.object.as_deref().or(self.path.as_deref()).unwrap_or_default())?;
        if let (Some(line), Some(column)) = (self.line, self.column) {
            write!(f, ":{line}:{column}")?;
        }
        write!(f, ": {}", self.message)
    }
}

impl Expectation for DecisionText {
    fn lines(&self) -> Vec<String> {
        DecisionText::lines(self)
    }
}

/// The effects of a request handler's call, in any order.
#[derive(PartialEq)]
pub(super) struct EffectLines(pub(super) BTreeSet<String>);

impl Expectation for EffectLines {
    fn lines(&self) -> Vec<String> {
        self.0.iter().cloned().collect()
    }
}

impl Expectation for Rejection {
    fn lines(&self) -> Vec<String> {
        vec![format!("config rejected: {}", self.config_refused)]
    }
}

fn text(value: &impl Serialize) -> String {
    match serde_json::to_value(value) {
        Ok(Value::String(text)) => text,
        other => format!("{other:?}"),
    }
}

/// Deserializes a present field as `Some`, even if it is `null`.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn expected(json: &str) -> ExpectedResult {
        serde_json::from_str(json).unwrap()
    }

    #[test]
    fn accepts_only_one_complete_expectation() {
        assert_eq!(
            expected(r#"{"result":"valid","warnings":[],"errors":[]}"#).check(ExpectationLevel::Case),
            Ok(())
        );
        assert_eq!(expected(r#"{"answer":null}"#).check(ExpectationLevel::Call), Ok(()));
        assert_eq!(expected(r#"{"failed":"x"}"#).check(ExpectationLevel::Call), Ok(()));
        assert_eq!(expected(r#"{"failed":"x"}"#).check(ExpectationLevel::Case), Ok(()));
        for (json, level) in [
            (r#"{"result":"valid"}"#, ExpectationLevel::Case),
            (
                r#"{"result":"error","warnings":[],"errors":[{"message":"m"}]}"#,
                ExpectationLevel::Case,
            ),
            (
                r#"{"result":"error","warnings":[],"errors":[{"object":"a","line":1,"message":"m"}]}"#,
                ExpectationLevel::Case,
            ),
            (r#"{"answer":1}"#, ExpectationLevel::Case),
            (r#"{"config_refused":"x","failed":"y"}"#, ExpectationLevel::Case),
            (r#"{"answer":1,"refused":"y"}"#, ExpectationLevel::Call),
            (r#"{"config_refused":"x"}"#, ExpectationLevel::Call),
            ("{}", ExpectationLevel::Call),
        ] {
            assert!(expected(json).check(level).is_err(), "{json}");
        }
    }

    #[test]
    fn diffs_results_line_by_line() {
        let finding = r#"{"path":"a","line":1,"column":2,"message":"m"}"#;
        let expect = expected(&format!(r#"{{"result":"error","warnings":[],"errors":[{finding}]}}"#));
        let actual = expected(r#"{"result":"valid","warnings":[],"errors":[]}"#);
        assert_eq!(
            expect.difference(&actual),
            ["- result error", "- error a:1:2: m", "+ result valid"]
        );
        let twice = expected(&format!(
            r#"{{"result":"error","warnings":[],"errors":[{finding},{finding}]}}"#
        ));
        assert!(expect.difference(&twice)[0].contains("order or number"));
    }
}
