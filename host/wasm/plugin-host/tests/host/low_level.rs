//! Tests the hand-written guests in `tests/guests/wat`. Each has one fault that a high-level language cannot express.

use std::{sync::Arc, thread, time::Instant};

use haptic_model::{
    File, FileKind, FilePath,
    traits::{FilterCall, FilterError, OutputValidators as _, PluginFailureKind, TemplateFilters as _},
};
use haptic_plugin_host::{LoadErrorReason, LoadedPlugin, PluginSettings, thread_cpu_time};
use serde_json::Value;

use crate::{
    built::{LIMITS, NOW, SHORT_TIMEOUT, SLACK, check_file, plugin_set, settings, shared_host, short_timeout, unique},
    wat,
};

const TIMEOUT: PluginFailureKind = PluginFailureKind::Timeout { limit_ms: 500 };
const MEMORY: PluginFailureKind = PluginFailureKind::MemoryLimit { limit_bytes: 16 << 20 };
const HANDLES: PluginFailureKind = PluginFailureKind::HandleLimit { limit: 4096 };

fn load(guest: &str) -> Arc<LoadedPlugin> {
    load_under(guest, &settings(Value::Null))
}

fn load_under(guest: &str, settings: &PluginSettings) -> Arc<LoadedPlugin> {
    let loaded = shared_host().load(&unique(guest), &wat::component(guest), None, settings);
    loaded.unwrap_or_else(|error| panic!("{guest}: {error}"))
}

/// Loads a guest and returns the failure of one request.
fn failure(guest: &str) -> PluginFailureKind {
    failure_under(guest, &settings(Value::Null))
}

/// Asserts that a non-terminating guest is stopped by the timeout.
fn assert_timeout(guest: &str) {
    assert_eq!(failure_under(guest, &short_timeout(Value::Null)), TIMEOUT, "{guest}");
}

fn failure_under(guest: &str, settings: &PluginSettings) -> PluginFailureKind {
    let plugin = load_under(guest, settings);
    let started = thread_cpu_time();
    let report = check_file(&plugin_set([Arc::clone(&plugin)]), "general/a", "one\n");
    let elapsed = thread_cpu_time().saturating_sub(started);
    assert!(elapsed < settings.limits.timeout + SLACK, "{guest} took {elapsed:?}");
    let failure = report.failure.unwrap_or_else(|| panic!("{guest} did not fail"));
    assert_eq!(&failure.plugin, plugin.name());
    assert!(report.errors.is_empty() && report.warnings.is_empty());
    let counter = plugin.counter();
    assert_eq!((counter.calls, counter.failures), (1, 1), "{guest}");
    failure.kind
}

/// Returns the failure that prevents a guest from loading.
fn load_failure(guest: &str) -> PluginFailureKind {
    load_failure_under(guest, &settings(Value::Null))
}

fn load_failure_under(guest: &str, settings: &PluginSettings) -> PluginFailureKind {
    let started = thread_cpu_time();
    let error = shared_host().load(&unique(guest), &wat::component(guest), None, settings);
    let elapsed = thread_cpu_time().saturating_sub(started);
    // A plugin with two contracts gets two trial runs.
    assert!(
        elapsed < 2 * settings.limits.timeout + SLACK,
        "{guest} took {elapsed:?}"
    );
    let error = error.err().unwrap_or_else(|| panic!("{guest} was loaded"));
    assert!(error.plugin.starts_with(guest));
    match error.reason {
        LoadErrorReason::Start(kind, _) => kind,
        other => panic!("{guest}: {other:?}"),
    }
}

fn filter_failure(guest: &str, settings: &PluginSettings) -> PluginFailureKind {
    let set = plugin_set([load_under(guest, settings)]);
    let call = FilterCall {
        filter: "echo",
        value: "1",
        positional: &[],
        named: &[],
    };
    match set.session().call(call).unwrap_err() {
        FilterError::Failed(failure) => failure.kind,
        FilterError::Rejected { .. } => {
            panic!("{guest}: a plugin fault must be a failure, not a rejection of the input")
        }
    }
}

fn assert_contract(guest: &str, expected_text: &str) {
    match failure(guest) {
        PluginFailureKind::Contract { message } => assert!(message.contains(expected_text), "{guest}: {message}"),
        other => panic!("{guest}: {other:?}"),
    }
}

fn assert_trap(guest: &str, expected_text: &str) {
    match failure(guest) {
        PluginFailureKind::Trap { message } => assert!(message.contains(expected_text), "{guest}: {message}"),
        other => panic!("{guest}: {other:?}"),
    }
}

#[test]
fn honest_guest_succeeds() {
    let set = plugin_set([load("honest")]);
    let report = check_file(&set, "general/a", "one\n");
    assert!(report.failure.is_none() && !report.is_blocking(), "{report:?}");
    let call = FilterCall {
        filter: "echo",
        value: "[1]",
        positional: &[],
        named: &[],
    };
    assert_eq!(set.session().call(call).unwrap(), "[1]");
}

#[test]
fn loops_before_the_first_call_are_stopped_by_the_timeout_at_load() {
    for guest in [
        "loop-in-start",
        "loop-in-configure",
        "loop-in-declarations",
        "loop-in-realloc",
    ] {
        assert_eq!(
            load_failure_under(guest, &short_timeout(Value::Null)),
            TIMEOUT,
            "{guest}"
        );
    }
}

#[test]
fn loops_in_a_call_are_stopped_by_the_timeout() {
    assert_timeout("loop-in-validate");
    assert_eq!(filter_failure("loop-in-call", &short_timeout(Value::Null)), TIMEOUT);
}

#[test]
fn loop_in_post_return_times_out_and_discards_the_result() {
    assert_timeout("loop-in-post-return");
}

#[test]
fn trap_in_post_return_is_a_failure() {
    assert_trap("trap-after-output", "unreachable");
}

#[test]
fn rejects_initial_size_above_the_memory_limit() {
    for guest in ["memory-minimum", "memory64-minimum", "table-minimum"] {
        assert_eq!(load_failure(guest), MEMORY, "{guest}");
    }
}

#[test]
fn memory_limit_stops_endless_table_growth() {
    assert_eq!(failure("table-bomb"), MEMORY);
}

#[test]
fn guest_can_recover_from_a_denied_allocation() {
    let plugin = load("memory-bomb");
    let report = check_file(&plugin_set([Arc::clone(&plugin)]), "general/a", "one\n");
    assert_eq!(report.failure, None);
    let peak = plugin.counter().memory_peak_bytes;
    assert!((15 << 20..=LIMITS.memory_bytes).contains(&peak), "{peak}");
}

#[test]
fn rejects_too_many_instances_or_memories() {
    for (guest, part) in [("many-instances", "module instances"), ("many-memories", "memories")] {
        match load_failure(guest) {
            PluginFailureKind::PartsLimit { message } => assert!(message.contains(part), "{guest}: {message}"),
            other => panic!("{guest}: {other:?}"),
        }
    }
}

#[test]
fn recursion_is_stopped_by_the_depth_limit() {
    assert_eq!(failure("deep-recursion"), PluginFailureKind::StackLimit);
    assert_eq!(
        filter_failure("deep-recursion", &settings(Value::Null)),
        PluginFailureKind::StackLimit
    );
    assert_eq!(failure("deep-recursion-into-the-host"), PluginFailureKind::StackLimit);
}

#[test]
fn recursion_is_stopped_on_a_thread_with_less_stack_than_the_limit() {
    for guest in ["deep-recursion", "deep-recursion-into-the-host"] {
        let small = thread::Builder::new().stack_size(256 << 10);
        let failed = small.spawn(move || failure(guest)).unwrap().join().unwrap();
        assert_eq!(failed, PluginFailureKind::StackLimit, "{guest}");
    }
}

#[test]
fn rejects_invalid_pointers_and_lengths() {
    assert_contract("lying-length", "out of bounds");
    assert_contract("lying-string", "out of bounds");
    assert_contract("unaligned-list", "not aligned");
    assert_contract("answer-out-of-bounds", "out of bounds");
    assert_contract("note-out-of-bounds", "out of bounds");
    match load_failure("realloc-out-of-bounds") {
        PluginFailureKind::Contract { message } => assert!(message.contains("realloc"), "{message}"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn rejects_invalid_enum_discriminants() {
    assert_contract("no-such-verdict", "discriminant");
    assert_contract("no-such-level", "discriminant");
}

#[test]
fn rejects_dropped_forged_and_mistyped_handles() {
    assert_contract("use-after-drop", "unknown handle");
    assert_contract("double-drop", "unknown handle");
    assert_contract("forged-handle", "unknown handle");
    assert_contract("handle-of-another-type", "handle");
}

#[test]
fn floods_of_handles_are_stopped_by_the_handle_limit() {
    assert_eq!(failure("handle-flood"), HANDLES);
    assert_eq!(failure("resource-flood"), HANDLES);
    assert_eq!(failure("poll-too-many"), HANDLES);
}

#[test]
fn dropped_handles_do_not_count_against_the_limit() {
    let report = check_file(&plugin_set([load("handle-churn")]), "general/a", "one\n");
    assert_eq!(report.failure, None);
}

#[test]
fn input_files_do_not_count_against_the_handle_limit() {
    let plugin = load("honest");
    let files = (0..6000).map(|number| {
        let path = FilePath::new(&format!("general/{number}")).unwrap();
        (path.clone(), File::new(path, FileKind::General, "x\n".to_owned()))
    });
    let scope = haptic_plugin_host::ValidatorScope {
        files: vec!["general/0".to_owned()],
        data_files: vec!["general/?*[1-9]".to_owned(), "general/?*0".to_owned()],
        ..Default::default()
    };
    let used = haptic_plugin_host::PluginUse {
        plugin,
        validators: vec![scope],
    };
    let set = haptic_plugin_host::PluginSet::new(vec![used]).unwrap();
    let reports = set.validate_auxiliary(&files.collect(), NOW);
    assert_eq!(reports.iter().filter(|report| report.path == "general/0").count(), 1);
    assert!(reports.iter().all(|report| report.failure.is_none()));
}

#[test]
fn leaked_handles_are_released_after_the_call() {
    let set = plugin_set([load("keeps-its-files")]);
    let path = FilePath::new("general/a").unwrap();
    let file = File::new(path.clone(), FileKind::General, "one\n".repeat(1000));
    let files = haptic_model::FileSet::from_iter([(path.clone(), file)]);
    for _ in 0..50 {
        assert_eq!(set.validate_auxiliary(&files, NOW)[0].failure, None);
    }
    assert!(
        files[&path].content.bytes().is_unique(),
        "the host still references a file that the guest leaked"
    );
}

#[test]
fn polling_never_blocks_and_endless_polling_times_out() {
    assert_timeout("block-for-ever");
    assert_timeout("poll-many");
    assert_contract("poll-nothing", "empty list");
}

#[test]
fn rejects_oversized_random_request() {
    assert!(matches!(failure("random-flood"), PluginFailureKind::Contract { .. }));
}

#[test]
fn rejects_log_message_over_the_output_limit() {
    assert_eq!(
        failure("huge-note"),
        PluginFailureKind::OutputLimit { limit_bytes: 1 << 20 }
    );
}

#[test]
fn timeout_covers_the_start_function() {
    let started = Instant::now();
    assert_eq!(
        load_failure_under("loop-in-start", &short_timeout(Value::Null)),
        TIMEOUT
    );
    assert!(started.elapsed() >= SHORT_TIMEOUT.timeout, "{:?}", started.elapsed());
}
