#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_haproxy::config_check::{ConfigCheckLimits, ConfigChecker};
use haptic_model::{MinorVersion, traits::Now};
use haptic_render::Memo;
use haptic_test_support::tools;

use crate::{
    config_check::{Cancellation, ConfigCheck, ConfigCheckers},
    execute::{Phase, PipelineError},
    quarantine::Exclusions,
    testing::{ScriptedChecker, compile, passed},
};

const GOOD: &str = "defaults\n  mode http\n  timeout connect 1s\n  timeout client 1s\n  timeout server 1s\n\
    frontend web\n  {{ bind('web', 18080, address='127.0.0.1') }}\n";

#[test]
#[ignore = "make test"]
fn strict_path_runs_haproxy_and_reports_template_line() {
    let (checker, version) = real_checker();
    strict(GOOD, &checker, version).unwrap();
    let error = strict(&format!("{GOOD}  bogus keyword\n"), &checker, version).unwrap_err();
    assert_eq!(error.phase, Phase::Semantic);
    let text = error.to_string();
    for expected in ["bogus", "haproxyConfig:8", "rendered as haproxy.cfg:", "next step"] {
        assert!(text.contains(expected), "{expected} is not in: {text}");
    }
}

#[test]
#[ignore = "make test"]
fn reconcile_path_does_not_run_haproxy() {
    let compiled = compile("defaults\n  bogus keyword\n");
    let snapshot = compiled.store.lock().snapshot();
    let output = compiled
        .pipeline
        .execute(
            &snapshot,
            MinorVersion::new(3, 2),
            Exclusions::default(),
            &mut Memo::default(),
            Now(0),
        )
        .unwrap();
    assert!(output.timing.semantic.is_zero());
}

#[test]
#[ignore = "make test"]
fn template_error_fails_render_phase() {
    let error = strict(
        "{{ nothing.at.all }}\n",
        &*ScriptedChecker::new([passed()]),
        MinorVersion::new(3, 2),
    )
    .unwrap_err();
    assert_eq!(error.phase, Phase::Render);
    assert!(error.findings[0].location.is_some(), "{error}");
}

#[test]
fn strict_path_fails_without_checker() {
    let error = strict(GOOD, &ConfigCheckers::default(), MinorVersion::new(3, 2)).unwrap_err();
    assert!(error.to_string().contains("NoCheckerForVersion"), "{error}");
}

fn strict(text: &str, checker: &dyn ConfigCheck, version: MinorVersion) -> Result<(), PipelineError> {
    let compiled = compile(text);
    let snapshot = compiled.store.lock().snapshot();
    compiled
        .pipeline
        .execute_strict(
            &snapshot,
            version,
            checker,
            Now(0),
            &mut Memo::default(),
            &Cancellation::new(),
        )
        .map(|_| ())
}

fn real_checker() -> (ConfigCheckers, MinorVersion) {
    let checker = ConfigChecker::new(tools::haproxy("3.2"), ConfigCheckLimits::STANDARD).unwrap();
    let version = checker.minor();
    (ConfigCheckers::new([checker]), version)
}
