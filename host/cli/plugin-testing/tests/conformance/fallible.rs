//! Tests that each deliberate plugin bug is detected by the corresponding check.

use std::fs;

use haptic_plugin_metadata::{Metadata, Schema};
use haptic_plugin_testing::{CONFORMANCE_CHECKS, Project, Status, TestReport, run, text};

use crate::{
    built::{TestProject, check_result, guest, only, quick},
    requests,
};

/// Checks that no guest can fail, because the host prevents the fault. The host's tests or the checks' unit tests cover
/// them.
const NOT_FAILABLE_BY_A_GUEST: [&str; 6] = ["generation", "repeat", "order", "parallel", "cancellation", "time"];

/// The bug, the check that detects it, and the expected status and message.
const BUGS: [(&str, &str, Status, &str); 24] = [
    (
        "ignore-unknown-field",
        "config-unknown-field",
        Status::Warned,
        "deny_unknown_fields",
    ),
    (
        "trap-on-config",
        "config-wrong-types",
        Status::Failed,
        "weight is no number",
    ),
    (
        "always-valid",
        "verdict",
        Status::Failed,
        "the verdict is `valid`, but 1 errors and 1 warnings require `error`",
    ),
    ("count-line-ends-twice", "positions", Status::Failed, "past the last"),
    (
        "count-line-ends-twice",
        "line-ends",
        Status::Failed,
        "violated its contract",
    ),
    ("echo-bytes", "messages", Status::Failed, "'\\r' in its message"),
    (
        "add-to-clock",
        "clock",
        Status::Failed,
        "`now` 18446744073709551615: the plugin trapped",
    ),
    (
        "loop-on-empty",
        "empty-input",
        Status::Failed,
        "with an empty file: the plugin ran longer than its limit",
    ),
    (
        "trap-on-one-byte",
        "one-byte",
        Status::Failed,
        "replaced by the single byte 0x00: the plugin trapped",
    ),
    (
        "trap-on-not-utf8",
        "not-utf8",
        Status::Failed,
        "with 0xff 0xfe at the start: the plugin trapped",
    ),
    (
        "trap-on-nul",
        "control-characters",
        Status::Failed,
        "with NUL at the start: the plugin trapped",
    ),
    (
        "recurse-by-byte",
        "long-line",
        Status::Failed,
        "replaced by a 1 MiB line",
    ),
    ("trap-on-cut", "truncated", Status::Failed, "bytes: the plugin trapped"),
    (
        "trap-on-no-number",
        "bit-flips",
        Status::Failed,
        "flipped: the plugin trapped",
    ),
    (
        "trap-on-duplicate",
        "duplicated",
        Status::Failed,
        "twice: the plugin trapped",
    ),
    (
        "need-data",
        "data-files-absent",
        Status::Failed,
        "without any of its data files: the plugin trapped",
    ),
    ("trap-on-large", "huge-input", Status::Failed, "repeated to 335"),
    (
        "trap-on-large",
        "over-input-limit",
        Status::Failed,
        "the plugin trapped",
    ),
    (
        "hoard",
        "memory",
        Status::Warned,
        "a larger file or a busier machine will hit the limit",
    ),
    (
        "no-docs",
        "filter-declarations",
        Status::Failed,
        "`join` has an empty `doc`",
    ),
    (
        "count-calls",
        "filter-purity",
        Status::Failed,
        "called twice in one instance returned a different result",
    ),
    (
        "answer-anything",
        "filter-unknown-name",
        Status::Failed,
        "`no_such_filter_in_any_plugin` returned",
    ),
    (
        "trap-on-not-json",
        "filter-not-json",
        Status::Failed,
        "a value that is not JSON: the plugin trapped",
    ),
    (
        "recurse-in-json",
        "filter-deep-json",
        Status::Failed,
        "deeply nested lists",
    ),
];

/// Bugs detected by the `filter-arguments` check.
const ARGUMENTS: [(&str, Status, &str); 4] = [
    ("trap-on-number", Status::Failed, "the plugin trapped"),
    ("trap-on-arguments", Status::Failed, "the plugin trapped"),
    ("fail-on-arguments", Status::Failed, "fails the whole render"),
    ("ignore-surplus", Status::Warned, "silently accepts"),
];

#[test]
#[ignore = "make test"]
fn correct_plugin_passes_every_check() {
    let report = TestProject::new(None).run_blessed(&quick());
    let odd: Vec<_> = report
        .results
        .iter()
        .filter(|result| result.status != Status::Passed)
        .map(|result| (result.name.as_str(), result.status))
        .collect();
    // The guest also exports the rendered-output contract, which no case covers.
    assert_eq!(odd, [("cases", Status::Warned)], "{}", text(&report));
}

#[test]
#[ignore = "make test"]
fn each_bug_is_detected_by_its_check() {
    let mut failures = Vec::new();
    let arguments = ARGUMENTS.map(|(error, status, expected)| (error, "filter-arguments", status, expected));
    for (error, check, status, expected) in BUGS.into_iter().chain(arguments) {
        let project_dir = TestProject::new(Some(error));
        let report = run(&project_dir.project(), &only(check)).unwrap();
        let (actual_status, message) = check_result(&report, check);
        if actual_status != status || !message.contains(expected) {
            failures.push(format!("`{error}`: {check} {actual_status:?}: {message}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "make test"]
fn every_check_has_a_failing_guest_or_is_exempt() {
    let shown = BUGS.iter().map(|(_, check, ..)| *check).chain([
        "filter-arguments",
        "loads",
        "imports",
        "cases",
        "description",
    ]);
    let shown = shown.chain(requests::BUGS.iter().map(|(_, check, ..)| *check));
    let mut covered: Vec<&str> = shown.chain(NOT_FAILABLE_BY_A_GUEST).collect();
    covered.sort_unstable();
    covered.dedup();
    let mut checks: Vec<&str> = CONFORMANCE_CHECKS.iter().map(|check| check.name).collect();
    checks.sort_unstable();
    assert_eq!(covered, checks);
}

#[test]
#[ignore = "make test"]
fn a_schema_that_rejects_the_config_of_a_case_fails_the_description() {
    let project_dir = TestProject::new(None);
    let metadata = Metadata {
        config_schema: Some(Schema::parse(br#"{"type": "object", "required": ["weight"]}"#).unwrap()),
        ..Metadata::default()
    };
    let module = fs::read(guest("fallible")).unwrap();
    project_dir.write("dist/fallible.wasm", metadata.embed(&module).unwrap());

    let directory = project_dir.path.path();
    let project = Project::open_with_module(directory, &directory.join("dist/fallible.wasm")).unwrap();
    let (status, message) = check_result(&run(&project, &only("description")).unwrap(), "description");
    assert!(status == Status::Failed && message.contains("weight"), "{message}");
}

#[test]
#[ignore = "make test"]
fn load_failure_is_reported_and_skips_other_checks() {
    let project_dir = TestProject::new(None);
    let core = project_dir.path.path().join("core.wasm");
    fs::write(&core, b"\0asm\x01\0\0\0").unwrap();
    let check = |module: &std::path::Path| -> TestReport {
        run(
            &Project::open_with_module(project_dir.path.path(), module).unwrap(),
            &quick(),
        )
        .unwrap()
    };
    let report = check(&core);
    let (actual_status, message) = check_result(&report, "loads");
    assert!(
        actual_status == Status::Failed && message.contains("a core module, not a component"),
        "{message}"
    );
    assert_eq!(
        check_result(&report, "empty-input"),
        (Status::Skipped, "the plugin failed to load".to_owned())
    );
    assert!(!report.passed() && report.module.is_none());

    let report = check(&guest("foreign-import"));
    let (actual_status, message) = check_result(&report, "imports");
    assert!(
        actual_status == Status::Failed && message.contains("which is not allowed"),
        "{message}"
    );
    assert_eq!(check_result(&report, "loads").0, Status::Failed);
}

/// The guest also exports the rendered-output contract, which no case covers.
#[test]
#[ignore = "make test"]
fn generic_sample_uses_an_accepted_config() {
    let project_dir = TestProject::new(None);
    project_dir.write(
        "plugin.yaml",
        "name: fallible\nlanguage: rust\nlimits: { timeout: 400ms }\nconfig: { weight: no }\n",
    );
    let report = run(&project_dir.project(), &only("repeat")).unwrap();
    assert_eq!(check_result(&report, "repeat").0, Status::Passed, "{}", text(&report));
}

#[test]
#[ignore = "make test"]
fn pure_project_fails_with_wasi_imports() {
    let project_dir = TestProject::new(None);
    project_dir.write("plugin.yaml", "name: fallible\nlanguage: rust\npure: true\n");
    let report = run(&project_dir.project(), &only("imports")).unwrap();
    let (actual_status, message) = check_result(&report, "imports");
    assert!(
        actual_status == Status::Failed && message.contains("plugin.yaml sets `pure: true`"),
        "{message}"
    );
}

#[test]
#[ignore = "make test-tools"]
fn persistent_timeout_fails_the_case() {
    let project_dir = TestProject::new(Some("loop-on-empty"));
    project_dir.write("cases/empty/files/maps/a.map", "");
    let case = r#"{"description":"empty","config":{"mistake":"loop-on-empty"},"file":"maps/a.map"}"#;
    project_dir.write("cases/empty/case.json", case);
    let report = run(&project_dir.project(), &only("empty")).unwrap();
    let (actual_status, message) = check_result(&report, "empty");
    assert!(
        actual_status == Status::Failed && message.contains("ran longer than its limit of 400 ms"),
        "{message}"
    );
}
