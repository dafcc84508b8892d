//! Text and JUnit output of a report. JSON output uses the report's [`serde::Serialize`] implementation.

use std::fmt::Write as _;

use quick_junit::{NonSuccessKind, SerializeError, TestCase, TestCaseStatus, TestSuite};
use thiserror::Error;

use crate::{
    conformance::CONFORMANCE_CHECKS,
    report::{CaseCost, ModuleFacts, PluginTestResult, Status, TestGroup, TestReport, TestSummary},
};

/// An error serializing a report.
#[derive(Debug, Error)]
#[error("writing the report as JUnit")]
pub struct OutputError(#[from] SerializeError);

/// Formats a report for a terminal: module details, one line per case and check, costs, and the summary.
pub fn text(report: &TestReport) -> String {
    let mut text = format!("plugin {}\n", report.plugin);
    match &report.module {
        Some(module) => facts(&mut text, module),
        None => text.push_str("  the module is not a component\n"),
    }
    for (group, title) in [(TestGroup::Case, "cases"), (TestGroup::Check, "checks")] {
        let results: Vec<_> = report.results.iter().filter(|result| result.group == group).collect();
        if results.is_empty() {
            continue;
        }
        let _ = writeln!(text, "\n{title}");
        let width = results
            .iter()
            .map(|result| result.name.chars().count())
            .max()
            .unwrap_or(0);
        for PluginTestResult { name, status, says, .. } in results {
            let mut lines = says.lines();
            let _ = writeln!(
                text,
                "  {}  {name:<width$}  {}",
                mark(*status),
                lines.next().unwrap_or_default()
            );
            for line in lines {
                let _ = writeln!(text, "        {line}");
            }
            if group == TestGroup::Check
                && matches!(status, Status::Warned | Status::Failed)
                && let Some(check) = CONFORMANCE_CHECKS.iter().find(|check| check.name == *name)
            {
                let _ = writeln!(text, "        expected: {}", check.claim);
            }
        }
    }
    costs(&mut text, &report.costs);
    let TestSummary {
        passed,
        warned,
        failed,
        skipped,
    } = report.summary;
    let _ = writeln!(
        text,
        "\n{passed} passed, {warned} warned, {failed} failed, {skipped} skipped"
    );
    text
}

/// Formats a report as JUnit XML, with one suite for the cases and one for the checks.
pub fn junit(report: &TestReport) -> Result<String, OutputError> {
    let mut document = quick_junit::Report::new(format!("haptic plugin test {}", report.plugin));
    for (group, title) in [(TestGroup::Case, "cases"), (TestGroup::Check, "checks")] {
        let mut suite = TestSuite::new(format!("{} {title}", report.plugin));
        for result in report.results.iter().filter(|result| result.group == group) {
            let mut case = TestCase::new(result.name.as_str(), status(result));
            case.set_classname(format!("{}.{title}", report.plugin))
                .set_time(result.elapsed);
            if matches!(result.status, Status::Passed | Status::Warned) {
                case.set_system_out(printable(&format!("{}: {}", mark(result.status).trim(), result.says)));
            }
            suite.add_test_case(case);
        }
        document.add_test_suite(suite);
    }
    Ok(document.to_string()?)
}

fn facts(text: &mut String, module: &ModuleFacts) {
    let ModuleFacts {
        bytes,
        sha256,
        generation,
        contracts,
        pure,
    } = module;
    let contracts = if contracts.is_empty() {
        "none".to_owned()
    } else {
        contracts.join(", ")
    };
    let _ = writeln!(text, "  module      {bytes} bytes, sha256 {sha256}");
    let _ = writeln!(text, "  generation  {}", generation.as_deref().unwrap_or("none"));
    let _ = writeln!(text, "  contracts   {contracts}");
    let _ = writeln!(
        text,
        "  imports     {}",
        if *pure {
            "haptic:plugin only"
        } else {
            "haptic:plugin and WASI"
        }
    );
}

fn costs(text: &mut String, costs: &[CaseCost]) {
    if costs.is_empty() {
        return;
    }
    let width = costs
        .iter()
        .map(|cost| cost.case.chars().count())
        .max()
        .unwrap_or(0)
        .max("case".len());
    let _ = writeln!(
        text,
        "\ncost per call (fastest of several)\n  {:<width$}      time     memory       read",
        "case"
    );
    for CaseCost {
        case,
        elapsed,
        memory_bytes,
        input_bytes,
    } in costs
    {
        let millis = elapsed.as_secs_f64() * 1e3;
        let _ = writeln!(
            text,
            "  {case:<width$}  {millis:>5.2} ms  {:>5} KiB  {input_bytes:>7} B",
            memory_bytes >> 10
        );
    }
}

fn mark(status: Status) -> &'static str {
    match status {
        Status::Passed => "ok  ",
        Status::Warned => "warn",
        Status::Failed => "FAIL",
        Status::Skipped => "skip",
    }
}

fn status(result: &PluginTestResult) -> TestCaseStatus {
    let mut status = match result.status {
        Status::Passed | Status::Warned => return TestCaseStatus::success(),
        Status::Failed => TestCaseStatus::non_success(NonSuccessKind::Failure),
        Status::Skipped => TestCaseStatus::skipped(),
    };
    let says = printable(&result.says);
    status.set_message(says.lines().next().unwrap_or_default());
    if result.status == Status::Failed {
        status.set_description(says);
    }
    status
}

/// Replaces control characters in plugin output, which terminals and XML cannot represent.
fn printable(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() && c != '\n' { '\u{fffd}' } else { c })
        .collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::time::Duration;

    use super::*;

    fn report() -> TestReport {
        let result = |group, name: &str, status, says: &str| PluginTestResult {
            group,
            name: name.to_owned(),
            status,
            says: says.to_owned(),
            elapsed: Duration::from_micros(1500),
        };
        let results = vec![
            result(TestGroup::Case, "good", Status::Passed, "result as expected"),
            result(
                TestGroup::Case,
                "bad",
                Status::Failed,
                "unexpected result:\n- result <valid>\n+ result error",
            ),
            result(TestGroup::Check, "loads", Status::Passed, "auxiliary-file validator"),
            result(
                TestGroup::Check,
                "config-unknown-field",
                Status::Warned,
                "unknown field ignored",
            ),
            result(
                TestGroup::Check,
                "filter-purity",
                Status::Skipped,
                "the plugin exports no filters",
            ),
        ];
        let module = ModuleFacts {
            bytes: 1234,
            sha256: "ab".repeat(32),
            generation: Some("1.0.0".to_owned()),
            contracts: vec!["auxiliary-file validator".to_owned()],
            pure: false,
        };
        let cost = CaseCost {
            case: "good".to_owned(),
            elapsed: Duration::from_micros(250),
            memory_bytes: 1 << 20,
            input_bytes: 77,
        };
        TestReport {
            failed_input: None,
            has_file_errors: false,
            plugin: "maps".to_owned(),
            haptic: "0.1.0",
            module: Some(module),
            summary: TestSummary::from_results(&results),
            results,
            costs: vec![cost],
        }
    }

    #[test]
    fn text_lists_each_result_and_ends_with_the_summary() {
        let expected = "plugin maps
  module      1234 bytes, sha256 abababababababababababababababababababababababababababababababab
  generation  1.0.0
  contracts   auxiliary-file validator
  imports     haptic:plugin and WASI

cases
  ok    good  result as expected
  FAIL  bad   unexpected result:
        - result <valid>
        + result error

checks
  ok    loads                 auxiliary-file validator
  warn  config-unknown-field  unknown field ignored
        expected: An unknown config field is rejected.
  skip  filter-purity         the plugin exports no filters

cost per call (fastest of several)
  case      time     memory       read
  good   0.25 ms   1024 KiB       77 B

2 passed, 1 warned, 1 failed, 1 skipped
";
        assert_eq!(text(&report()), expected);
    }

    #[test]
    fn junit_has_a_suite_for_cases_and_one_for_checks() {
        let expected = r#"<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="haptic plugin test maps" tests="5" skipped="1" failures="1" errors="0">
    <testsuite name="maps cases" tests="2" skipped="0" errors="0" failures="1">
        <testcase name="good" classname="maps.cases" time="0.002">
            <system-out>ok: result as expected</system-out>
        </testcase>
        <testcase name="bad" classname="maps.cases" time="0.002">
            <failure message="unexpected result:">unexpected result:
- result &lt;valid&gt;
+ result error</failure>
        </testcase>
    </testsuite>
    <testsuite name="maps checks" tests="3" skipped="1" errors="0" failures="0">
        <testcase name="loads" classname="maps.checks" time="0.002">
            <system-out>ok: auxiliary-file validator</system-out>
        </testcase>
        <testcase name="config-unknown-field" classname="maps.checks" time="0.002">
            <system-out>warn: unknown field ignored</system-out>
        </testcase>
        <testcase name="filter-purity" classname="maps.checks" time="0.002">
            <skipped message="the plugin exports no filters"/>
        </testcase>
    </testsuite>
</testsuites>
"#;
        assert_eq!(junit(&report()).unwrap(), expected);
    }

    #[test]
    fn json_contains_summary_results_and_costs() {
        let json = serde_json::to_value(report()).unwrap();
        assert_eq!(
            json["summary"],
            serde_json::json!({ "passed": 2, "warned": 1, "failed": 1, "skipped": 1 })
        );
        let bad = serde_json::json!({
            "group": "case",
            "name": "bad",
            "status": "failed",
            "says": "unexpected result:\n- result <valid>\n+ result error",
            "millis": 1.5,
        });
        assert_eq!(json["results"][1], bad);
        let cost = serde_json::json!({ "case": "good", "micros": 250.0, "memoryBytes": 1 << 20, "inputBytes": 77 });
        assert_eq!(json["costs"][0], cost);
        assert_eq!(json["module"]["contracts"][0], "auxiliary-file validator");
    }

    #[test]
    fn junit_replaces_control_characters() {
        let mut report = report();
        report.results[1].says = "a\u{0}b\u{1b}".to_owned();
        assert!(junit(&report).unwrap().contains("a\u{fffd}b\u{fffd}"));
    }
}
