#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeMap, sync::Arc};

use haptic_api::ValidationTest;
use haptic_config::{Candidate, ConfigObjects, GLOBAL_TEST};
use haptic_model::{MinorVersion, traits::Now};
use haptic_plugin_host::PluginSet;
use haptic_render::Renderer;
use serde_json::{Value, json};

use crate::{
    config_check::{Cancellation, ConfigCheckResult},
    testing::{ScriptedChecker, candidate, passed, raw, rejected_at},
    validation_tests::{TestResults, TestRun, TestSelection, request::Requests},
};

const TEMPLATE: &str =
    "global\n# first {{ resources.services.list() | length }}\n# second\n# {{ tier | default('none') }}\n";

#[test]
fn each_assertion_type_passes_and_fails_with_its_own_message() {
    let cases = [
        (json!({ "type": "contains", "pattern": "first \\d" }), None),
        (json!({ "type": "contains", "pattern": "third" }), Some("was not found")),
        (json!({ "type": "not_contains", "pattern": "third" }), None),
        (
            json!({ "type": "not_contains", "pattern": "second" }),
            Some("was found on line 3"),
        ),
        (
            json!({ "type": "equals", "expected": "global\n  # first 1\n  # second\n  # none\n" }),
            None,
        ),
        (
            json!({ "type": "equals", "expected": "global\n  # first 2\n" }),
            Some("line 2 is `  # first 1`"),
        ),
        (json!({ "type": "match_count", "pattern": "^ +#", "expected": 3 }), None),
        (
            json!({ "type": "match_count", "pattern": "^ +#", "expected": "3" }),
            None,
        ),
        (
            json!({ "type": "match_count", "pattern": "^ +#", "expected": 4 }),
            Some("was found 3 times, expected 4"),
        ),
        (json!({ "type": "match_order", "patterns": ["first", "second"] }), None),
        (
            json!({ "type": "match_order", "patterns": ["second", "first"] }),
            Some("appears before"),
        ),
        (
            json!({ "type": "jsonpath", "jsonpath": "{.resources.services[0].metadata.name}", "expected": "web" }),
            None,
        ),
        (
            json!({ "type": "jsonpath", "jsonpath": ".resources.services[0].metadata.name", "expected": "x" }),
            Some(", expected \"x\""),
        ),
        (
            json!({ "type": "jsonpath", "jsonpath": ".resources.absent" }),
            Some("matches nothing"),
        ),
        (json!({ "type": "deterministic" }), None),
        (json!({ "type": "haproxy_valid" }), None),
    ];
    for (assertion, expected) in cases {
        let results = run_one(test(&json!([assertion])), passed());
        let result = &results.tests[0].assertions[0];
        match expected {
            None => assert!(result.passed, "{assertion}: {:?}", result.error),
            Some(fragment) => {
                let error = result.error.as_deref().unwrap_or_default();
                assert!(!result.passed && error.contains(fragment), "{assertion}: {error}");
            }
        }
        assert_eq!(results.tests[0].passed, expected.is_none());
    }
}

#[test]
fn haproxy_valid_fails_when_haproxy_rejects_output() {
    let results = run_one(test(&json!([{ "type": "haproxy_valid" }])), rejected_at(1));
    let error = results.tests[0].assertions[0].error.as_deref().unwrap();
    assert!(error.contains("unknown keyword `bogus`"), "{error}");
}

#[test]
fn unknown_target_is_an_error() {
    for target in ["map:absent.map", "haproxy.cgf", "secret:x"] {
        let results = run_one(
            test(&json!([{ "type": "not_contains", "target": target, "pattern": "x" }])),
            passed(),
        );
        assert!(!results.tests[0].passed, "{target}");
    }
}

#[test]
fn test_can_assert_on_render_error() {
    let fixtures = json!({ "unknown": [{ "metadata": { "name": "x" } }] });
    let about = json!([{ "type": "contains", "target": "rendering_error", "pattern": "not a watched resource" }]);
    let results = run_one(with_fixtures(&fixtures, &about), passed());
    assert!(results.tests[0].passed, "{:?}", results.tests[0]);
    let results = run_one(
        with_fixtures(&fixtures, &json!([{ "type": "deterministic" }])),
        passed(),
    );
    assert!(!results.tests[0].passed);
    let none = run_one(
        test(&json!([{ "type": "contains", "target": "rendering_error", "pattern": "x" }])),
        passed(),
    );
    assert!(!none.tests[0].passed, "the render did not fail");
}

#[test]
fn global_test_is_merged_into_others_and_not_run() {
    let global = with_fixtures(
        &json!({ "services": [service("web", "global"), service("other", "global")] }),
        &json!([{ "type": "contains", "pattern": "first 2" }]),
    );
    let own = test(
        &json!([{ "type": "jsonpath", "jsonpath": ".resources.services[1].metadata.labels.from", "expected": "own" }]),
    );
    let tests = BTreeMap::from([
        (GLOBAL_TEST.to_owned(), global),
        ("b".to_owned(), own.clone()),
        ("a".to_owned(), own),
    ]);
    let results = run(tests, passed(), &TestSelection::All);
    let names: Vec<_> = results.tests.iter().map(|test| test.test_name.as_str()).collect();
    assert_eq!(names, ["a", "b"]);
    assert_eq!(results.passed_tests, 2, "{results:?}");
}

#[test]
fn current_config_is_rejected_in_a_test_and_in_the_global_test() {
    let plain = test(&json!([{ "type": "deterministic" }]));
    let unsupported = ValidationTest {
        current_config: Some("global".to_owned()),
        ..plain.clone()
    };
    assert_eq!(run_one(unsupported.clone(), passed()).failed_tests, 1);
    let tests = BTreeMap::from([(GLOBAL_TEST.to_owned(), unsupported), ("a".to_owned(), plain)]);
    assert_eq!(run(tests, passed(), &TestSelection::All).failed_tests, 1);
}

#[test]
fn test_extra_context_overrides_and_unknown_test_name_fails() {
    let mut own = test(&json!([{ "type": "contains", "pattern": "# gold" }]));
    own.extra_context.insert("tier".to_owned(), json!("gold"));
    let selection = TestSelection::Named(vec!["tier".to_owned(), "mistyped".to_owned()]);
    let results = run(BTreeMap::from([("tier".to_owned(), own)]), passed(), &selection);
    assert_eq!((results.passed_tests, results.failed_tests), (1, 1), "{results:?}");
}

#[test]
fn fixtures_ignore_watch_scopes_unless_requested() {
    let mut own = test(&json!([{ "type": "contains", "pattern": "first 1" }]));
    let mut narrow = candidate(TEMPLATE);
    narrow.watched.get_mut("services").unwrap().namespaces = vec!["elsewhere".to_owned()];
    narrow.tests = BTreeMap::from([("test".to_owned(), own.clone())]);
    let anywhere = run_all(&narrow, passed(), &TestSelection::All);
    assert_eq!(anywhere.passed_tests, 1, "{anywhere:?}");
    own.use_deployment_watch_scopes = true;
    narrow.tests = BTreeMap::from([("test".to_owned(), own)]);
    let watched = run_all(&narrow, passed(), &TestSelection::All);
    assert_eq!(watched.failed_tests, 1, "{watched:?}");
}

#[test]
fn failing_assertions_never_quote_a_private_key() {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let certificate = rcgen::CertificateParams::default().self_signed(&key).unwrap();
    let pem = json!({ "template": key.serialize_pem() + &certificate.pem() });
    let config = json!({
        "apiVersion": "haptic.rs/v1alpha1",
        "kind": "HAProxyTemplateConfig",
        "metadata": { "namespace": "default", "name": "test" },
        "spec": {
            "haproxyConfig": { "template": "global\n" },
            "sslCertificates": { "site.pem": pem },
            "files": { "site.pem": pem },
        },
    });
    let mut candidate = ConfigObjects::select([raw(&config)]).candidate().unwrap();
    let secret = key.serialize_pem().lines().nth(1).unwrap().to_owned();
    for target in ["crt-list:site.pem", "cert:site.pem", "file:site.pem"] {
        let assertion = json!({ "type": "equals", "target": target, "expected": "-----BEGIN PRIVATE KEY-----\nx\n" });
        candidate.tests = BTreeMap::from([("test".to_owned(), with_fixtures(&json!({}), &json!([assertion])))]);
        let results = format!("{:?}", run_all(&candidate, passed(), &TestSelection::All));
        assert!(
            results.contains("expected text on line 2") && !results.contains(&secret),
            "{target}: {results}"
        );
    }
}

fn service(name: &str, from: &str) -> Value {
    json!({ "metadata": { "namespace": "shop", "name": name, "labels": { "from": from } } })
}

fn test(assertions: &Value) -> ValidationTest {
    with_fixtures(&json!({ "services": [service("web", "own")] }), assertions)
}

fn with_fixtures(fixtures: &Value, assertions: &Value) -> ValidationTest {
    serde_json::from_value(json!({ "fixtures": fixtures, "assertions": assertions })).unwrap()
}

fn run_one(test: ValidationTest, check_result: ConfigCheckResult) -> TestResults {
    run(
        BTreeMap::from([("test".to_owned(), test)]),
        check_result,
        &TestSelection::All,
    )
}

fn run(
    tests: BTreeMap<String, ValidationTest>,
    check_result: ConfigCheckResult,
    selection: &TestSelection,
) -> TestResults {
    let mut candidate = candidate(TEMPLATE);
    candidate.tests = tests;
    run_all(&candidate, check_result, selection)
}

fn run_all(candidate: &Candidate, check_result: ConfigCheckResult, selection: &TestSelection) -> TestResults {
    let plugins = Arc::new(PluginSet::new(Vec::new()).unwrap());
    let run = TestRun {
        renderer: Arc::new(Renderer::compile(candidate.templates.clone(), plugins.clone()).unwrap()),
        resources: &candidate.resources().unwrap(),
        candidate,
        plugins,
        checker: &*ScriptedChecker::new([check_result]),
        requests: Requests::Skip("no HAProxy"),
        haproxy: MinorVersion::new(3, 2),
        now: Now(0),
        cancelled: &Cancellation::new(),
    };
    run.run(selection)
}
