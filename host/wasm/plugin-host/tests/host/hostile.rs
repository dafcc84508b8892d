//! Tests that hostile guests are stopped within their limits, reported and counted, without affecting other plugins.

use std::{sync::Arc, time::Instant};

use haptic_model::traits::{
    FilterCall, FilterError, FilterSession, OutputValidators as _, PluginFailureKind, PluginReport,
    TemplateFilters as _,
};
use haptic_plugin_host::{Limits, LoadErrorReason, LoadedPlugin, PluginSettings, thread_cpu_time};
use serde_json::json;

use crate::built::{
    LIMITS, NOW, SHORT_TIMEOUT, SLACK, check_file, files, guest, host, load_fault, plugin_set, settings, shared_host,
    short_timeout,
};

const TIMEOUT: PluginFailureKind = PluginFailureKind::Timeout { limit_ms: 500 };

fn load(fault: &str) -> Arc<LoadedPlugin> {
    load_fault(fault, &settings(json!({ "on_call": fault })))
}

fn run_fault(fault: &str) -> (PluginReport, Arc<LoadedPlugin>) {
    let plugin = load(fault);
    let started = thread_cpu_time();
    let report = check_file(&plugin_set([Arc::clone(&plugin)]), "general/a", "one\ntwo\n");
    let elapsed = thread_cpu_time().saturating_sub(started);
    assert!(elapsed < LIMITS.timeout + SLACK, "{fault} took {elapsed:?}");
    (report, plugin)
}

fn failure(fault: &str) -> (PluginFailureKind, Arc<LoadedPlugin>) {
    expect_failure(fault, run_fault(fault))
}

/// Asserts that a non-terminating fault is stopped by the timeout.
fn assert_timeout(fault: &str) {
    let plugin = load_fault(fault, &short_timeout(json!({ "on_call": fault })));
    let started = Instant::now();
    let cpu_before = thread_cpu_time();
    let report = check_file(&plugin_set([Arc::clone(&plugin)]), "general/a", "one\ntwo\n");
    let elapsed = started.elapsed();
    let cpu = thread_cpu_time().saturating_sub(cpu_before);
    assert!(
        elapsed >= SHORT_TIMEOUT.timeout && cpu < SHORT_TIMEOUT.timeout + SLACK,
        "{fault}: {elapsed:?}, {cpu:?}"
    );
    let (kind, plugin) = expect_failure(fault, (report, plugin));
    assert_eq!(kind, TIMEOUT, "{fault}");
    assert_eq!(plugin.counter().timeouts, 1);
}

fn expect_failure(
    fault: &str,
    (report, plugin): (PluginReport, Arc<LoadedPlugin>),
) -> (PluginFailureKind, Arc<LoadedPlugin>) {
    let failure = report
        .failure
        .clone()
        .unwrap_or_else(|| panic!("{fault} did not fail: {report:?}"));
    assert_eq!(&failure.plugin, plugin.name());
    assert!(report.is_blocking() && report.errors.is_empty() && report.warnings.is_empty());
    let counter = plugin.counter();
    assert_eq!((counter.calls, counter.failures), (1, 1), "{fault}");
    (failure.kind, plugin)
}

#[test]
fn a_looping_validator_is_stopped_by_its_timeout() {
    assert_timeout("loop");
}

#[test]
fn a_memory_hog_is_stopped_by_its_memory_limit() {
    let (kind, plugin) = failure("memory-hog");
    assert_eq!(kind, PluginFailureKind::MemoryLimit { limit_bytes: 16 << 20 });
    assert_eq!(plugin.counter().memory_denials, 1);
}

#[test]
fn rejects_contradictory_verdict() {
    assert_contract("contradictory-verdict", "the verdict `valid` contradicts 1 errors");
}

#[test]
fn rejects_every_verdict_that_contradicts_the_findings() {
    let none: &[[u32; 2]] = &[];
    let one: &[[u32; 2]] = &[[1, 1]];
    for (verdict, warnings, errors, expected) in [
        ("valid", one, none, "which require `warning`"),
        ("valid", none, one, "which require `error`"),
        ("valid", one, one, "which require `error`"),
        ("warning", none, none, "which require `valid`"),
        ("warning", none, one, "which require `error`"),
        ("warning", one, one, "which require `error`"),
        ("error", none, none, "which require `valid`"),
        ("error", one, none, "which require `warning`"),
    ] {
        let actual = contract_failure(json!({ "verdict": verdict, "warnings": warnings, "errors": errors }));
        assert!(actual.contains(expected), "{verdict}: {actual}");
    }
    for (verdict, warnings, errors) in [("valid", none, none), ("warning", one, none), ("error", one, one)] {
        let report = report_with(json!({ "verdict": verdict, "warnings": warnings, "errors": errors }));
        assert_eq!(report.failure, None, "{verdict}");
        assert_eq!(
            (report.warnings.len(), report.errors.len()),
            (warnings.len(), errors.len())
        );
    }
}

#[test]
fn rejects_invalid_positions_in_warnings_and_errors() {
    for position in [
        [0, 1],
        [0, u32::MAX],
        [1, 5],
        [3, 2],
        [4, 0],
        [u32::MAX, 0],
        [u32::MAX, u32::MAX],
    ] {
        let actual = contract_failure(json!({ "verdict": "error", "errors": [position] }));
        assert!(actual.contains("`general/a`"), "{position:?}: {actual}");
        let actual = contract_failure(json!({ "verdict": "warning", "warnings": [position] }));
        assert!(actual.contains("`general/a`"), "{position:?}: {actual}");
    }
    for position in [[0, 0], [1, 0], [1, 4], [3, 0], [3, 1]] {
        assert_eq!(
            report_with(json!({ "verdict": "error", "errors": [position] })).failure,
            None,
            "{position:?}"
        );
    }
}

#[test]
fn output_limit_stops_flood_of_findings() {
    let flood =
        |times: usize| report_with(json!({ "verdict": "error", "errors": [[1, 1]], "times": times, "message": "x" }));
    let report = flood(40_000);
    assert_eq!(
        report.failure.unwrap().kind,
        PluginFailureKind::OutputLimit { limit_bytes: 1 << 20 }
    );
    let report = flood(10_000);
    assert_eq!((report.failure, report.errors.len()), (None, 10_000));
}

/// Makes the guest return the given report for `one\ntwo\n`, and returns the host's result.
fn report_with(response: serde_json::Value) -> PluginReport {
    let config = json!({ "on_call": "answer", "answer": response });
    check_file(
        &plugin_set([load_fault("answer", &settings(config))]),
        "general/a",
        "one\ntwo\n",
    )
}

fn contract_failure(spec: serde_json::Value) -> String {
    match report_with(spec.clone())
        .failure
        .unwrap_or_else(|| panic!("{spec} was accepted"))
        .kind
    {
        PluginFailureKind::Contract { message } => message,
        other => panic!("{spec}: {other:?}"),
    }
}

#[test]
fn timeout_stops_stdout_and_stderr_floods() {
    assert_timeout("output-flood");
    assert_timeout("error-flood");
}

#[test]
fn plugins_that_share_a_module_share_nothing_else() {
    let load = |tag: &str| {
        load_fault(
            tag,
            &settings(json!({ "on_call": "tag", "tag": tag, "filters": [tag] })),
        )
    };
    let red = load("red");
    let blue = load("blue");
    assert_eq!(red.digest(), blue.digest());
    let set = plugin_set([Arc::clone(&red), Arc::clone(&blue)]);
    let request = files([("general/a", "one\n"), ("general/b", "two\n")]);
    for _ in 0..2 {
        let reports = set.validate_auxiliary(&request, NOW);
        let actual: Vec<_> = reports.iter().map(|report| report.errors[0].message.as_str()).collect();
        // Each call gets a fresh instance, so every count is 1.
        assert_eq!(actual, ["red 1", "red 1", "blue 1", "blue 1"]);
    }
    let mut session = set.session();
    let mut call = |filter: &str, value: &str| {
        session
            .call(FilterCall {
                filter,
                value,
                positional: &[],
                named: &[],
            })
            .unwrap()
    };
    // A filter instance lives for the whole render, but is not shared between plugins.
    assert_eq!(call("red", "\"now\""), "\"red 1\"");
    assert_eq!(call("blue", "\"now\""), "\"blue 1\"");
    assert_eq!((red.counter().calls, blue.counter().calls), (5, 5));
}

#[test]
fn rejects_position_outside_the_file() {
    assert_contract("position-outside-file", "line 4 of `general/a`");
    assert_contract("column-outside-line", "column 1000000 of `general/a` line 1");
}

#[test]
fn rejects_finding_in_a_file_outside_the_request() {
    assert_contract("unknown-path", "`/etc/passwd`, which was not in the request");
}

#[test]
fn rejects_finding_without_a_message() {
    assert_contract("empty-message", "no message");
}

#[test]
fn rejects_invalid_utf8_in_a_report() {
    assert_contract("invalid-utf8", "utf-8");
}

fn assert_contract(fault: &str, expected_text: &str) {
    match failure(fault).0 {
        PluginFailureKind::Contract { message } => assert!(message.contains(expected_text), "{fault}: {message}"),
        other => panic!("{fault}: {other:?}"),
    }
}

#[test]
fn output_limit_stops_huge_result() {
    assert_eq!(
        failure("huge-output").0,
        PluginFailureKind::OutputLimit { limit_bytes: 1 << 20 }
    );
}

#[test]
fn trap_includes_the_panic_message() {
    let (kind, plugin) = failure("panic");
    assert!(
        matches!(&kind, PluginFailureKind::Trap { message } if message.contains("I give up")),
        "{kind:?}"
    );
    assert_eq!(plugin.counter().traps, 1);
}

#[test]
fn exit_aborts_only_the_call() {
    let (kind, _) = failure("exit");
    assert!(
        matches!(&kind, PluginFailureKind::Trap { message } if message.contains("exit")),
        "{kind:?}"
    );
}

#[test]
fn endless_recursion_is_stopped() {
    let (kind, _) = failure("recursion");
    assert!(
        matches!(kind, PluginFailureKind::Trap { .. } | PluginFailureKind::StackLimit),
        "{kind:?}"
    );
}

#[test]
fn sleep_returns_immediately() {
    let (report, _) = run_fault("sleep");
    assert_eq!(report.failure, None);
    assert!(report.elapsed < LIMITS.timeout, "{:?}", report.elapsed);
}

#[test]
fn timeout_stops_waiting_for_the_frozen_clock() {
    assert_timeout("wait-for-clock");
}

#[test]
fn input_limit_stops_endless_reads() {
    let plugin = load("read-forever");
    let content = "x".repeat(1 << 20);
    let report = check_file(&plugin_set([plugin]), "general/a", &content);
    let kind = report.failure.unwrap().kind;
    // The fifth 1 MiB read exceeds the limit.
    assert_eq!(
        kind,
        PluginFailureKind::InputLimit {
            limit_bytes: 4 << 20,
            bytes: 5 << 20
        }
    );
}

#[test]
fn timeout_stops_log_flood() {
    assert_timeout("log-flood");
}

#[test]
fn excess_log_messages_do_not_fail_the_call() {
    assert_eq!(run_fault("many-notes").0.failure, None);
}

#[test]
fn a_guest_finds_no_files_environment_arguments_input_or_clock() {
    assert_eq!(run_fault("snoop").0.failure, None);
}

#[test]
fn plugin_error_is_reported_with_its_message() {
    let message = "the moon is in the wrong house".to_owned();
    assert_eq!(failure("error").0, PluginFailureKind::Reported { message });
}

#[test]
fn the_rendered_output_contract_has_the_same_limits() {
    let set = plugin_set([load_fault("loop", &short_timeout(json!({ "on_call": "loop" })))]);
    let reports = set.validate_output(&files([("haproxy.cfg", "global\n")]), NOW);
    assert_eq!(reports[0].failure.as_ref().unwrap().kind, TIMEOUT);
}

#[test]
fn hostile_guests_do_not_affect_other_plugins() {
    // Use a separate host, because the test looks up counters by fixed plugin names.
    let host = host();
    let load = |fault: &str| {
        let config = json!({ "on_call": fault, "filters": [] });
        host.load(fault, &guest("fault"), None, &short_timeout(config)).unwrap()
    };
    let honest = host
        .load("honest", &guest("fault"), None, &settings(json!({})))
        .unwrap();
    let set = plugin_set([load("loop"), load("memory-hog"), honest, load("panic")]);
    let reports = set.validate_auxiliary(&files([("general/a", "one\n")]), NOW);
    let failed: Vec<_> = reports
        .iter()
        .map(|report| (&*report.plugin, report.failure.is_some()))
        .collect();
    assert_eq!(
        failed,
        [("loop", true), ("memory-hog", true), ("honest", false), ("panic", true)]
    );
    let counters = set.counters();
    assert_eq!(counters["loop"].timeouts, 1);
    assert_eq!(counters["honest"].failures, 0);
}

#[test]
fn limits_apply_during_configure() {
    for (fault, limit) in [
        ("loop", TIMEOUT),
        ("memory-hog", PluginFailureKind::MemoryLimit { limit_bytes: 16 << 20 }),
    ] {
        let loaded = shared_host().load(
            "p",
            &guest("fault"),
            None,
            &short_timeout(json!({ "on_configure": fault })),
        );
        match loaded.unwrap_err().reason {
            LoadErrorReason::Start(kind, _) => assert_eq!(kind, limit),
            other => panic!("{fault}: {other:?}"),
        }
    }
}

#[test]
fn initial_memory_above_the_limit_is_a_memory_limit_failure() {
    let limits = Limits {
        memory_bytes: 64 << 10,
        ..LIMITS
    };
    let settings = PluginSettings {
        limits,
        ..PluginSettings::default()
    };
    match shared_host()
        .load("p", &guest("fault"), None, &settings)
        .unwrap_err()
        .reason
    {
        LoadErrorReason::Start(kind, _) => assert_eq!(kind, PluginFailureKind::MemoryLimit { limit_bytes: 64 << 10 }),
        other => panic!("{other:?}"),
    }
}

fn echo(session: &mut dyn FilterSession, value: &str) -> Result<String, FilterError> {
    session.call(FilterCall {
        filter: "echo",
        value,
        positional: &[],
        named: &[],
    })
}

fn filter_failure(fault: &str) -> PluginFailureKind {
    filter_failure_under(fault, &settings(json!({ "on_call": fault })))
}

fn filter_failure_under(fault: &str, settings: &PluginSettings) -> PluginFailureKind {
    let set = plugin_set([load_fault(fault, settings)]);
    let mut session = set.session();
    assert_eq!(echo(&mut *session, "1").unwrap(), "1");
    let started = thread_cpu_time();
    let failed = echo(&mut *session, "\"now\"").unwrap_err();
    let elapsed = thread_cpu_time().saturating_sub(started);
    assert!(elapsed < settings.limits.timeout + SLACK, "{fault} took {elapsed:?}");
    // The failed instance is replaced by a new one.
    assert_eq!(echo(&mut *session, "2").unwrap(), "2");
    match failed {
        FilterError::Failed(failure) => {
            assert!(failure.plugin.starts_with(fault), "{failure}");
            failure.kind
        }
        FilterError::Rejected { .. } => panic!("{fault}: {failed:?}"),
    }
}

#[test]
fn session_continues_after_a_hostile_filter_is_stopped() {
    assert_eq!(
        filter_failure_under("loop", &short_timeout(json!({ "on_call": "loop" }))),
        TIMEOUT
    );
    assert_eq!(
        filter_failure("memory-hog"),
        PluginFailureKind::MemoryLimit { limit_bytes: 16 << 20 }
    );
    assert_eq!(
        filter_failure("huge-output"),
        PluginFailureKind::OutputLimit { limit_bytes: 1 << 20 }
    );
    assert!(matches!(filter_failure("panic"), PluginFailureKind::Trap { .. }));
    assert!(matches!(filter_failure("not-json"), PluginFailureKind::Contract { .. }));
    assert!(matches!(
        filter_failure("invalid-utf8"),
        PluginFailureKind::Contract { .. }
    ));
    assert!(matches!(filter_failure("error"), PluginFailureKind::Reported { .. }));
}

#[test]
fn arguments_over_the_input_limit_never_reach_a_filter() {
    let set = plugin_set([load("none")]);
    let value = format!("\"{}\"", "x".repeat(5 << 20));
    match echo(&mut *set.session(), &value).unwrap_err() {
        FilterError::Failed(failure) => {
            let bytes = value.len() as u64;
            assert_eq!(
                failure.kind,
                PluginFailureKind::InputLimit {
                    limit_bytes: 4 << 20,
                    bytes
                }
            );
        }
        FilterError::Rejected { .. } => panic!("an exceeded limit must be a failure, not a rejection of the input"),
    }
}
