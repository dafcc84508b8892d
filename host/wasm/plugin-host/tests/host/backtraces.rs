//! Tests that a failure names the plugin's functions, and keeps its input.

use haptic_plugin_host::{FailedInput, LoadErrorReason};
use serde_json::{Value, json};

use crate::{
    built::{check_file, load_fault, plugin_set, settings, shared_host, short_timeout, unique},
    wat::Counter,
};

#[test]
fn a_trap_a_timeout_and_a_stack_overflow_name_their_functions() {
    for (body, expected) in [
        ("(unreachable)", &["parse_header", "read_file"][..]),
        ("(loop $again (br $again))", &["parse_header", "read_file"]),
        ("(call $parse_header)", &["parse_header (repeatedly)"]),
    ] {
        let counter = Counter {
            fields: &format!("(func $parse_header {body}) (func $read_file (call $parse_header))"),
            configure: "(call $read_file)",
            ..Counter::default()
        };
        let loaded = shared_host().load(&unique("trap"), &counter.assemble(), None, &short_timeout(Value::Null));
        match loaded.unwrap_err().reason {
            LoadErrorReason::Start(_, backtrace) => assert_eq!(backtrace.0, expected, "{body}"),
            other => panic!("{body}: {other:?}"),
        }
    }
}

#[test]
fn the_backtrace_of_a_panic_starts_in_the_plugin() {
    let plugin = load_fault("panic", &settings(json!({ "on_call": "panic" })));
    let failure = check_file(&plugin_set([plugin]), "general/a", "a").failure.unwrap();
    assert!(failure.backtrace.0[0].contains("fault::"), "{:?}", failure.backtrace);
}

#[test]
fn a_plugin_keeps_the_input_of_its_last_failure_after_it_recovers() {
    let plugin = load_fault("last", &settings(json!({ "on_call": "panic", "when": "bad" })));
    let set = plugin_set([plugin.clone()]);
    check_file(&set, "general/a", "good");
    assert!(plugin.last_failure().get().is_none());

    for content in ["bad 1", "bad 2", "good"] {
        check_file(&set, "general/a", content);
    }
    let call = plugin.last_failure().get().unwrap();
    let FailedInput::Validator { path, files, .. } = &call.input else {
        panic!("a validator has failed");
    };
    assert_eq!(&files[path.as_str()].content[..], b"bad 2");
}
