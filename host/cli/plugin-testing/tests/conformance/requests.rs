//! The cases, checks and benchmark of a request handler.

use std::fs;

use haptic_plugin_testing::{
    BenchOptions, Project, ProjectError, Status, TestReport, TestRunOptions, bench, run, text,
};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::built::{check_result, guest, only, quick};

/// The bug, the check that detects it, and the expected status and message.
pub(crate) const BUGS: [(&str, &str, Status, &str); 13] = [
    ("clock-at-start", "request-configure", Status::Failed, "without grants"),
    (
        "ignore-unknown-field",
        "request-unknown-field",
        Status::Warned,
        "in its settings",
    ),
    (
        "trap-on-settings",
        "request-wrong-types",
        Status::Failed,
        "the weight is negative",
    ),
    (
        "trap-on-target",
        "request-targets",
        Status::Failed,
        "with the target *: the plugin trapped",
    ),
    (
        "copy-header",
        "request-headers",
        Status::Failed,
        "with control characters: the plugin violated its contract",
    ),
    (
        "fail-on-header",
        "request-headers",
        Status::Warned,
        "without `x-user`: the plugin failed: no user",
    ),
    (
        "trap-on-body",
        "request-bodies",
        Status::Failed,
        "all byte values: the plugin trapped",
    ),
    (
        "trap-on-claims",
        "request-claims",
        Status::Failed,
        "with empty claims: the plugin trapped",
    ),
    (
        "trap-on-context",
        "request-responses",
        Status::Failed,
        "an empty response 101: the plugin trapped",
    ),
    (
        "trap-on-secret",
        "request-grants",
        Status::Failed,
        "without the Secret `api/token`: the plugin trapped",
    ),
    (
        "fail-open",
        "request-grants",
        Status::Warned,
        "unreachable: a request continues",
    ),
    (
        "count-calls",
        "request-state",
        Status::Warned,
        "earlier requests change the decision on request 1",
    ),
    ("leak", "request-leak", Status::Warned, "the memory still grew"),
];

const MANIFEST: &str = "name: fallible
language: rust
limits: {timeout: 2s}
request:
  timeout: 200ms
  bodyBytes: 1024
  grants: {responses: true, secrets: [api], urls: [https://auth.example/v1/]}
";
const URL: &str = "https://auth.example/v1/check";

/// A project for the guest `fallible-request`, with the case `denied`.
struct HandlerProject(TempDir);

impl HandlerProject {
    /// Creates the project. `changes` replaces fields of the case.
    fn new(changes: Value) -> Self {
        let mut case = json!({
            "description": "the service rejects the request",
            "settings": { "weight": 1 },
            "secrets": { "api/token": "abc" },
            "http": [{ "method": "POST", "url": URL, "response": { "status": 401, "body": "unknown" } }],
            "requests": [{ "url": "https://shop.example/cart", "headers": ["X-User: ann"], "body": "{}" }],
        });
        case.as_object_mut()
            .unwrap()
            .extend(changes.as_object().unwrap().clone());
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("cases/denied")).unwrap();
        fs::write(dir.path().join("plugin.yaml"), MANIFEST).unwrap();
        fs::write(dir.path().join("cases/denied/case.json"), case.to_string()).unwrap();
        Self(dir)
    }

    fn open(&self) -> Result<Project, ProjectError> {
        Project::open_with_module(self.0.path(), &guest("fallible-request"))
    }

    fn run(&self, options: &TestRunOptions) -> TestReport {
        run(&self.open().unwrap(), options).unwrap()
    }

    /// Blesses the case, and returns it.
    fn bless(&self) -> Value {
        let report = self.run(&TestRunOptions { bless: true, ..quick() });
        assert!(report.passed(), "{}", text(&report));
        serde_json::from_slice(&fs::read(self.0.path().join("cases/denied/case.json")).unwrap()).unwrap()
    }
}

#[test]
fn correct_handler_passes_every_listed_check() {
    let project = HandlerProject::new(json!({}));
    let expected = json!({ "respond": { "status": 403, "body": "unknown" } });
    assert_eq!(project.bless()["requests"][0]["expect"], expected);
    let report = project.run(&quick());
    assert!(
        report.results.iter().all(|result| result.status == Status::Passed),
        "{}",
        text(&report)
    );
    assert!(
        check_result(&report, "time").1.contains("of 200ms"),
        "{}",
        text(&report)
    );
}

#[test]
#[ignore = "make test"]
fn each_bug_of_a_handler_is_detected_by_its_check() {
    for (mistake, check, status, expected) in BUGS {
        let grants =
            json!({ "clock": mistake == "clock-at-start", "responses": true, "secrets": ["api"], "urls": [URL] });
        let project = HandlerProject::new(json!({ "settings": { "mistake": mistake, "weight": 1 }, "grants": grants }));
        let (actual, message) = check_result(&project.run(&only(check)), check);
        assert!(
            actual == status && message.contains(expected),
            "`{mistake}`: {check} {actual:?}: {message}"
        );
    }
}

#[test]
fn a_case_sets_the_time_of_a_plugin_with_a_clock() {
    let case = |time: &str| {
        let grants = json!({ "clock": true, "responses": true, "secrets": ["api"], "urls": [URL] });
        HandlerProject::new(json!({ "settings": { "mistake": "clock-at-start" }, "grants": grants, "time": time }))
    };
    let result = |project: HandlerProject| check_result(&project.run(&only("denied")), "denied").1;
    assert!(result(case("2001-01-01T00:00:00Z")).contains("the licence is not valid yet"));
    assert!(!result(case("2030-01-01T00:00:00Z")).contains("the licence"));
}

#[test]
fn blessing_records_edits_errors_and_rejected_settings() {
    let http = |field: &str, value: Value| json!({ "http": [{ "method": "POST", "url": URL, field: value }] });
    let expect = |changes| {
        let project = HandlerProject::new(changes);
        let blessed = project.bless();
        assert_eq!(
            check_result(&project.run(&only("denied")), "denied").0,
            Status::Passed,
            "{blessed}"
        );
        blessed
            .get("expect")
            .unwrap_or(&blessed["requests"][0]["expect"])
            .clone()
    };
    let edits = json!({ "continue": { "request": [{ "set": "x-user: known" }] } });
    assert_eq!(expect(http("response", json!({ "status": 200 }))), edits);
    assert_eq!(
        expect(http("error", json!("no route"))),
        json!({ "failed": "no route" })
    );
    assert_eq!(
        expect(json!({ "settings": { "wieght": true } })),
        json!({ "config_refused": "unknown field `wieght`" })
    );
}

#[test]
fn case_fails_with_the_next_step() {
    let request = |field: &str, value: Value| json!({ "requests": [{ "url": "http://a", field: value }] });
    for (changes, expected) in [
        (
            request("expect", json!({ "continue": {} })),
            "- continue\n+ respond 403\n+ body: \"unknown\"",
        ),
        (request("body", json!("x".repeat(1025))), "raise `request.bodyBytes`"),
        (json!({ "http": [] }), "add its response to `http`"),
        (
            json!({ "secrets": { "other/token": "" } }),
            "add NAME to `grants.secrets` under `request`",
        ),
        (
            json!({ "grants": { "responses": true, "secrets": ["api"] } }),
            "to `grants.urls` of the case",
        ),
        (
            json!({ "expect": { "config_refused": "no" } }),
            "the plugin accepted its config and settings",
        ),
        (json!({ "settings": { "wieght": true } }), "unknown field `wieght`"),
        (
            json!({ "settings": { "mistake": "loop" } }),
            "ran longer than its limit of 200 ms",
        ),
    ] {
        let (status, message) = check_result(&HandlerProject::new(changes).run(&only("denied")), "denied");
        assert!(
            status == Status::Failed && message.contains(expected),
            "{expected}: {status:?}: {message}"
        );
    }
    for (changes, expected) in [
        (request("header", json!([])), "unknown field `header`"),
        (request("headers", json!(["a"])), "`a` is not a header"),
        (request("url", json!("/cart")), "request 1: `/cart` is not a URL"),
        (json!({ "http": [{ "url": URL }] }), "either `response` or `error`"),
    ] {
        let error = HandlerProject::new(changes)
            .open()
            .unwrap()
            .unreadable_cases
            .remove(0)
            .error;
        assert!(error.contains("case.json") && error.contains(expected), "{error}");
    }
}

#[test]
#[ignore = "make test"]
fn benchmark_measures_the_start_and_each_request() {
    let project = HandlerProject::new(json!({}));
    let scratch = tempfile::tempdir().unwrap();
    let options = BenchOptions {
        input: None,
        scratch: scratch.path().to_owned(),
        cache_dir: quick().cache_dir,
    };
    let costs = bench(&project.open().unwrap(), &options).unwrap();
    let rows: Vec<_> = costs.rows[2..]
        .iter()
        .map(|row| (row.what.as_str(), row.ended.as_deref()))
        .collect();
    assert_eq!(
        rows,
        [
            ("start, request handler (denied)", None),
            ("request 1 (denied)", Some("respond 403"))
        ]
    );
}
