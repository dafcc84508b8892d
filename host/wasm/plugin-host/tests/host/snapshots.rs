//! Tests that an instance from a snapshot equals one that has started and was configured.

use std::sync::Arc;

use haptic_model::traits::{Contract, FilterCall, FilterSession as _};
use haptic_plugin_host::LoadedPlugin;
use serde_json::{Value, json};

use crate::{
    built::{check_file, load_fault, plugin, plugin_set, settings, shared_host, unique},
    wat::Counter,
};

fn load(counter: Counter<'_>) -> Arc<LoadedPlugin> {
    let loaded = shared_host().load(&unique("counter"), &counter.assemble(), None, &settings(Value::Null));
    loaded.unwrap()
}

/// Returns the results of two calls of a new instance, and its memory.
fn use_instance(plugin: &Arc<LoadedPlugin>) -> ([String; 2], u64) {
    let call = FilterCall {
        filter: "echo",
        value: "0",
        positional: &[],
        named: &[],
    };
    let mut filters = plugin.direct_filters().unwrap();
    ([(); 2].map(|()| filters.call(call).unwrap()), filters.memory_bytes())
}

#[test]
fn each_instance_has_the_state_after_configure_and_none_of_an_earlier_call() {
    let plugin = load(Counter::default());
    assert!(plugin.has_snapshot(Contract::TemplateFilter));
    for _ in 0..2 {
        assert_eq!(use_instance(&plugin), (["7", "8"].map(String::from), 3 << 16));
    }
}

#[test]
fn a_plugin_with_other_state_starts_again_with_the_same_result() {
    let random = r#"(import "wasi:random/random@0.2.6" (instance $random (export "get-random-u64" (func (result u64)))))
        (core func $draw (canon lower (func $random "get-random-u64")))
        (core instance $host (export "draw" (func $draw)))"#;
    let clock = r#"(import "wasi:io/poll@0.2.6" (instance $poll (export "pollable" (type (sub resource)))))
        (alias export $poll "pollable" (type $pollable))
        (import "wasi:clocks/monotonic-clock@0.2.6" (instance $clock
          (alias outer 1 $pollable (type $outer))
          (export "pollable" (type $own (eq $outer)))
          (export "subscribe-duration" (func (param "when" u64) (result (own $own))))))
        (core func $subscribe (canon lower (func $clock "subscribe-duration")))
        (core instance $host (export "subscribe" (func $subscribe)))"#;
    let host = r#"(with "host" (instance $host))"#;

    for (imports, with, fields, configure) in [
        (
            "",
            "",
            "(table $table 1 funcref)",
            "(table.set $table (i32.const 0) (ref.null func))",
        ),
        ("", "", r#"(data $passive "")"#, "(data.drop $passive)"),
        ("", "", "(global (mut v128) (v128.const i64x2 0 0))", ""),
        (
            random,
            host,
            r#"(import "host" "draw" (func $draw (result i64)))"#,
            "(drop (call $draw))",
        ),
        (
            clock,
            host,
            r#"(import "host" "subscribe" (func $subscribe (param i64) (result i32)))"#,
            "(drop (call $subscribe (i64.const 0)))",
        ),
    ] {
        let plugin = load(Counter {
            imports,
            with,
            fields,
            configure,
        });
        assert!(!plugin.has_snapshot(Contract::TemplateFilter), "{fields}");
        assert_eq!(use_instance(&plugin).0, ["7", "8"], "{fields}");
    }
}

#[test]
fn a_plugin_with_floating_point_globals_has_a_snapshot() {
    let plugin = load(Counter {
        fields: "(global $a (mut f32) (f32.const 0)) (global $b (mut f64) (f64.const 0))",
        configure: "(global.set $a (f32.const -1.5)) (global.set $b (f64.const 2.5))",
        ..Counter::default()
    });
    assert!(plugin.has_snapshot(Contract::TemplateFilter));
    assert_eq!(use_instance(&plugin).0, ["7", "8"]);
}

#[test]
fn each_config_of_a_module_has_its_own_snapshot() {
    for tag in ["first", "second"] {
        let plugin = load_fault("tag", &settings(json!({ "on_call": "tag", "tag": tag })));
        assert!(plugin.has_snapshot(Contract::AuxiliaryFile));

        let set = plugin_set([plugin]);
        let reports = [(); 2].map(|()| check_file(&set, "general/a", "a").errors);
        assert!(reports[0][0].message.contains(tag), "{reports:?}");
        assert_eq!(reports[0], reports[1]);
    }
}

#[test]
fn a_built_in_validator_has_a_snapshot() {
    let loaded = shared_host().load(&unique("maps"), &plugin("error-file"), None, &settings(Value::Null));
    assert!(loaded.unwrap().has_snapshot(Contract::AuxiliaryFile));
}
