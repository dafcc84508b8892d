//! Tests which modules load, and the errors for those that do not.

use haptic_model::{Digest, traits::Contract};
use haptic_plugin_host::{LoadErrorReason, PluginSettings, Purity, inspect};
use serde_json::json;

use crate::built::{guest, host, plugin, settings, shared_host};

fn load_error(bytes: &[u8], settings: &PluginSettings) -> LoadErrorReason {
    shared_host().load("p", bytes, None, settings).unwrap_err().reason
}

#[test]
fn detects_contracts_from_the_component_type() {
    let host = host();
    for (name, contract) in [
        ("error-file", Contract::AuxiliaryFile),
        ("policy", Contract::RenderedOutput),
        ("network", Contract::TemplateFilter),
    ] {
        let loaded = host.load(name, &plugin(name), None, &settings(json!({}))).unwrap();
        assert_eq!(loaded.contracts(), [contract], "{name}");
    }
    let all = host.load("fault", &guest("fault"), None, &settings(json!({}))).unwrap();
    assert_eq!(
        all.contracts(),
        [
            Contract::AuxiliaryFile,
            Contract::RenderedOutput,
            Contract::TemplateFilter
        ]
    );
    assert_eq!(all.filters()[0].name, "echo");
}

#[test]
fn rejects_module_that_does_not_match_the_pin() {
    let bytes = plugin("network");
    let pinned = Digest::compute(b"another module");
    let error = host()
        .load("p", &bytes, Some(pinned), &PluginSettings::default())
        .unwrap_err();
    assert!(matches!(error.reason, LoadErrorReason::Digest { expected, .. } if expected == pinned));
    assert!(
        host()
            .load("p", &bytes, Some(Digest::compute(&bytes)), &PluginSettings::default())
            .is_ok()
    );
}

#[test]
fn config_error_includes_the_plugin_message() {
    let error = load_error(&plugin("policy"), &settings(json!({ "forbiden": [] })));
    assert!(error.to_string().contains("unknown field `forbiden`"), "{error}");
    let error = load_error(&guest("fault"), &settings(json!({ "on_configure": "error" })));
    assert_eq!(
        error.to_string(),
        "the plugin rejected its config: `size` must be larger"
    );
}

#[test]
fn rejects_foreign_imports_by_name() {
    match load_error(&guest("foreign-import"), &PluginSettings::default()) {
        LoadErrorReason::ForeignImports(names) => assert_eq!(names, ["evil:plugin/backdoor@0.1.0"]),
        other => panic!("{other:?}"),
    }
}

#[test]
fn pure_setting_rejects_wasi_imports() {
    let pure = PluginSettings {
        purity: Purity::Pure,
        ..PluginSettings::default()
    };
    match load_error(&plugin("network"), &pure) {
        LoadErrorReason::NotPure(names) => assert!(names.iter().all(|name| name.starts_with("wasi:")), "{names:?}"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn rejects_non_components() {
    let settings = PluginSettings::default();
    assert!(matches!(
        load_error(b"\0asm\x01\0\0\0", &settings),
        LoadErrorReason::CoreModule
    ));
    assert!(matches!(load_error(b"", &settings), LoadErrorReason::NotAComponent(_)));
    assert!(matches!(
        load_error(b"#!/bin/sh\n", &settings),
        LoadErrorReason::NotAComponent(_)
    ));
    let whole = plugin("network");
    assert!(matches!(
        load_error(&whole[..whole.len() / 2], &settings),
        LoadErrorReason::NotAComponent(_)
    ));
    // An empty component is valid, but is not a plugin.
    assert!(
        matches!(load_error(b"\0asm\x0d\0\x01\0", &settings), LoadErrorReason::NoContract(names) if names.is_empty())
    );
}

#[test]
fn rejects_invalid_filter_names() {
    for names in [
        json!(["Echo"]),
        json!(["1st"]),
        json!([""]),
        json!(["a", "a"]),
        json!(["a-b"]),
    ] {
        let error = load_error(&guest("fault"), &settings(json!({ "filters": names })));
        assert!(matches!(error, LoadErrorReason::Declaration { .. }), "{error:?}");
    }
}

#[test]
fn rejects_too_many_filters() {
    let names: Vec<_> = (0..300).map(|number| format!("f{number}")).collect();
    match load_error(&guest("fault"), &settings(json!({ "filters": names }))) {
        LoadErrorReason::Declaration { message } => assert!(message.contains("300 filters"), "{message}"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn inspect_describes_the_module() {
    let bytes = plugin("error-file");
    let inspected = inspect(&bytes).unwrap();
    assert_eq!(inspected.size, bytes.len() as u64);
    assert_eq!(inspected.sha256, Digest::compute(&bytes));
    assert_eq!(inspected.generation.as_deref(), Some("1.2.0"));
    assert_eq!(inspected.contracts, [Contract::AuxiliaryFile]);
    assert!(!inspected.pure && inspected.refused_imports.is_empty());
    assert!(
        inspected.imports.contains(&"haptic:plugin/files@1.2.0".to_owned()),
        "{:?}",
        inspected.imports
    );
    assert!(
        inspected
            .functions
            .contains(&"haptic:plugin/auxiliary-file-validator#validate".to_owned()),
        "{:?}",
        inspected.functions
    );
    assert_eq!(
        inspect(&guest("foreign-import")).unwrap().refused_imports,
        ["evil:plugin/backdoor@0.1.0"]
    );
}
