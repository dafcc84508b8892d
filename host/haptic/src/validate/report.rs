//! The result of `haptic validate` as text, JUnit and, through `serde`, JSON and YAML.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    time::Duration,
};

use haptic_model::{Finding, Severity};
use haptic_pipeline::validation_tests::{TestResult, TestResults};
use haptic_util::{counted, html_escape};
use serde::Serialize;

/// The reasons of a RoutePolicy's findings with which it does not apply to a target, or to anything.
const NOT_APPLIED: [&str; 3] = ["TargetNotFound", "TargetNotServed", "UnusedPolicy"];

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Report<'a> {
    /// Whether every test passed and no finding fails the validation.
    pub(super) valid: bool,
    #[serde(flatten)]
    results: &'a TestResults,
    errors: usize,
    warnings: usize,
    /// `None` if there is no render.
    closed_routes: Option<usize>,
    unapplied_policies: usize,
    findings: &'a [Finding],
    /// The mildest severity that fails.
    #[serde(skip)]
    limit: Severity,
}

pub(super) fn none() -> TestResults {
    TestResults {
        total_tests: 0,
        passed_tests: 0,
        failed_tests: 0,
        skipped_assertions: 0,
        duration: Duration::ZERO,
        tests: Vec::new(),
    }
}

// === impl Report ===

impl<'a> Report<'a> {
    pub(super) fn new(
        results: &'a TestResults,
        findings: &'a [Finding],
        closed_routes: Option<usize>,
        limit: Severity,
    ) -> Self {
        let errors = findings
            .iter()
            .filter(|finding| finding.severity == Severity::Error)
            .count();
        let unapplied = findings
            .iter()
            .filter(|finding| NOT_APPLIED.contains(&finding.reason()))
            .filter_map(|finding| finding.object.as_ref());
        let unapplied_policies = unapplied
            .filter(|reference| &*reference.kind == "RoutePolicy")
            .collect::<BTreeSet<_>>()
            .len();
        let warnings = findings.len() - errors;
        let report = Self {
            valid: false,
            results,
            errors,
            warnings,
            closed_routes,
            unapplied_policies,
            findings,
            limit,
        };
        Self {
            valid: results.failed_tests == 0 && !findings.iter().any(|finding| report.fails(finding)),
            ..report
        }
    }

    fn fails(&self, finding: &Finding) -> bool {
        finding.severity == Severity::Error || self.limit == Severity::Warning
    }

    /// Formats the tests and the number of findings. The findings themselves go to standard error.
    pub(super) fn text(&self) -> String {
        let results = self.results;
        let mut text = String::new();
        for test in &results.tests {
            let _ = writeln!(
                text,
                "{} {} ({} ms)",
                mark(test.passed),
                test.test_name,
                test.duration.as_millis()
            );
            if let Some(note) = skip_note(test) {
                let _ = writeln!(text, "    {note}");
            }
            if test.passed {
                continue;
            }
            for problem in problems(test) {
                let _ = writeln!(text, "    {problem}");
            }
        }
        if !self.findings.is_empty() {
            let _ = writeln!(
                text,
                "{} manifests (errors: {}, warnings: {})",
                mark(!self.findings.iter().any(|finding| self.fails(finding))),
                self.errors,
                self.warnings
            );
        }
        if let Some(closed) = self.closed_routes {
            let _ = writeln!(
                text,
                "{}, {} a target",
                counted(closed, "closed route", "closed routes"),
                counted(self.unapplied_policies, "policy that misses", "policies that miss")
            );
        }
        let _ = writeln!(
            text,
            "{} tests, {} passed, {} failed, in {} ms",
            results.total_tests,
            results.passed_tests,
            results.failed_tests,
            results.duration.as_millis()
        );
        text
    }

    /// Formats one test case for each validation test, and one for each object or file that has findings.
    pub(super) fn junit(&self) -> String {
        let results = self.results;
        let mut subjects: BTreeMap<String, Vec<&Finding>> = BTreeMap::new();
        for finding in self.findings {
            let subject = match (&finding.object, &finding.location) {
                (Some(object), _) => object.to_string(),
                (None, Some(location)) => location.file.to_string(),
                (None, None) => "configuration".to_owned(),
            };
            subjects.entry(subject).or_default().push(finding);
        }
        let failed = subjects
            .values()
            .filter(|findings| findings.iter().any(|finding| self.fails(finding)))
            .count();
        let mut xml = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
        let _ = writeln!(
            xml,
            "<testsuite name=\"haptic validate\" tests=\"{}\" failures=\"{}\" time=\"{:.3}\">",
            results.total_tests + subjects.len(),
            results.failed_tests + failed,
            results.duration.as_secs_f64()
        );
        for test in &results.tests {
            let name = escaped(&test.test_name);
            let seconds = test.duration.as_secs_f64();
            let _ = write!(xml, "  <testcase name=\"{name}\" time=\"{seconds:.3}\"");
            let _ = match (test.passed, skip_note(test)) {
                (true, None) => writeln!(xml, "/>"),
                (true, Some(note)) => writeln!(xml, "><skipped message=\"{}\"/></testcase>", escaped(&note)),
                (false, _) => writeln!(
                    xml,
                    "><failure>{}</failure></testcase>",
                    escaped(&problems(test).join("\n"))
                ),
            };
        }
        for (subject, findings) in &subjects {
            let _ = write!(
                xml,
                "  <testcase classname=\"manifests\" name=\"{}\">",
                escaped(subject)
            );
            for (fails, element) in [(true, "failure"), (false, "system-out")] {
                let lines: Vec<String> = findings
                    .iter()
                    .filter(|finding| self.fails(finding) == fails)
                    .map(ToString::to_string)
                    .collect();
                if !lines.is_empty() {
                    let _ = write!(xml, "<{element}>{}</{element}>", escaped(&lines.join("\n")));
                }
            }
            xml.push_str("</testcase>\n");
        }
        xml.push_str("</testsuite>\n");
        xml
    }
}

/// Formats the rendered files of all tests. Certificates are excluded, because they contain private keys.
pub(super) fn rendered(results: &TestResults) -> String {
    let mut text = String::new();
    for test in &results.tests {
        for (path, content) in &test.rendered {
            let _ = writeln!(text, "=== {}: {path}\n{content}", test.test_name);
        }
    }
    text
}

fn problems(test: &TestResult) -> Vec<String> {
    let mut problems: Vec<String> = test
        .render_error
        .iter()
        .map(|error| format!("render: {error}"))
        .collect();
    for assertion in test.assertions.iter().filter(|assertion| !assertion.passed) {
        let description = assertion
            .description
            .clone()
            .unwrap_or_else(|| format!("{:?}", assertion.kind));
        problems.push(format!(
            "{description}: {}",
            assertion.error.as_deref().unwrap_or("failed")
        ));
    }
    problems
}

fn skip_note(test: &TestResult) -> Option<String> {
    let reason = test.skip_reasons().next()?;
    Some(format!(
        "skipped {} request assertions: {reason}",
        test.skip_reasons().count()
    ))
}

fn mark(passed: bool) -> &'static str {
    if passed { "ok  " } else { "FAIL" }
}

fn escaped(text: &str) -> String {
    // XML 1.0 forbids other control characters, even when escaped.
    html_escape(&text.replace(|c: char| c.is_control() && !matches!(c, '\n' | '\t'), "\u{fffd}"))
}
