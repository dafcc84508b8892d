//! Tests components with unsupported imports or generations.

use haptic_plugin_host::{LoadErrorReason, PluginSettings};

use crate::{
    built::{shared_host, unique},
    wat,
};

fn load_error(component: &str) -> LoadErrorReason {
    let loaded = shared_host().load(
        &unique("imports"),
        &wat::parse(component),
        None,
        &PluginSettings::default(),
    );
    loaded
        .err()
        .unwrap_or_else(|| panic!("the component should not load: {component}"))
        .reason
}

/// Builds a component with one import and a plugin-like export.
fn importing(name: &str, instance: &str) -> String {
    format!(
        r#"(component (import "{name}" (instance {instance})) {})"#,
        exporting("1.0.0", "(param \"config\" string)")
    )
}

/// Builds a validator whose `configure` takes `parameters`.
fn exporting(version: &str, parameters: &str) -> String {
    format!(
        r#"
        (core module $m
          (memory (export "memory") 1)
          (func (export "realloc") (param i32 i32 i32 i32) (result i32) (i32.const 64))
          (func (export "two") (param i32 i32) (result i32) (i32.const 0))
          (func (export "one") (param i32) (result i32) (i32.const 0)))
        (core instance $i (instantiate $m))
        (func $configure {parameters} (result (result (error string)))
          (canon lift (core func $i "{}") (memory (core memory $i "memory")) (realloc (core func $i "realloc"))))
        (instance $validator (export "configure" (func $configure)))
        (export "haptic:plugin/auxiliary-file-validator@{version}" (instance $validator))"#,
        if parameters.contains("string") { "two" } else { "one" }
    )
}

#[test]
fn rejects_unsupported_imports_by_name() {
    for name in [
        "evil:plugin/backdoor@0.1.0",
        "wasi:sockets/types@0.3.0",
        "wasi:keyvalue/store@0.2.0",
        "wasi:cli/environment@0.3.0",
        "haptic:plugin/secrets@1.0.0",
    ] {
        match load_error(&importing(name, "(export \"open\" (func))")) {
            LoadErrorReason::ForeignImports(names) => assert_eq!(names, [name]),
            other => panic!("{name}: {other:?}"),
        }
    }
}

#[test]
fn sanitizes_import_names_in_errors() {
    let name = |index: usize| format!("import{index}{}", "x".repeat(90_000 / 20));
    let imports: String = (0..20)
        .map(|index| format!("(import \"{}\" (func))", name(index)))
        .collect();
    let error = load_error(&format!(
        "(component {imports} {})",
        exporting("1.0.0", "(param \"config\" string)")
    ));
    assert!(
        matches!(&error, LoadErrorReason::ForeignImports(names) if names.len() == 20),
        "{error:?}"
    );
    let message = error.to_string();
    assert!(
        message.contains("`import0xx") && message.contains(" and 12 more"),
        "{message}"
    );
    assert_sanitized(&message);

    // Short enough not to be truncated.
    let import = "(import \"url=<\\1b[2J\\0alie>\" (func))";
    let message = load_error(&format!(
        "(component {import} {})",
        exporting("1.0.0", "(param \"config\" string)")
    ))
    .to_string();
    assert!(message.contains("`url=< [2J lie>`"), "{message}");
    assert_sanitized(&message);
}

#[test]
fn truncates_runtime_errors() {
    let long = "x".repeat(90_000);
    // A mistyped import of a supported interface, which the runtime quotes.
    let message = load_error(&importing(
        "haptic:plugin/logging@1.0.0",
        &format!("(export \"{long}\" (func))"),
    ))
    .to_string();
    assert!(message.contains("generation 1.2.0"), "{message}");
    assert_sanitized(&message);
    // A component that is invalid because of a name in it.
    let message = load_error(&format!("(component (import \"url=<{long}\\1b\" (func)))")).to_string();
    assert!(message.contains("not a valid component"), "{message}");
    assert_sanitized(&message);
    // A very long version.
    let component = format!(
        "(component {})",
        exporting(&format!("2.0.0-{long}"), "(param \"config\" string)")
    );
    let message = load_error(&component).to_string();
    assert!(message.contains("generation 2.0.0-xx"), "{message}");
    assert_sanitized(&message);
}

/// Asserts that the message is safe for one line of a log, status or terminal.
fn assert_sanitized(message: &str) {
    assert!(message.len() < 2000, "{} bytes: {message}", message.len());
    assert!(!message.contains(char::is_control), "{message:?}");
}

#[test]
fn rejects_bare_function_imports() {
    // Core modules built for a browser or another host import from `env`.
    let component = format!(
        "(component (import \"env\" (func)) {})",
        exporting("1.0.0", "(param \"config\" string)")
    );
    match load_error(&component) {
        LoadErrorReason::ForeignImports(names) => assert_eq!(names, ["env"]),
        other => panic!("{other:?}"),
    }
}

#[test]
fn error_names_unknown_function_of_a_supported_interface() {
    let message = load_error(&importing("haptic:plugin/logging@1.0.0", "(export \"shred\" (func))")).to_string();
    assert!(
        message.contains("haptic:plugin/logging@1.0.0") && message.contains("shred"),
        "{message}"
    );
    let message = load_error(&importing("wasi:cli/exit@0.2.6", "(export \"restart\" (func))")).to_string();
    assert!(
        message.contains("wasi:cli/exit@0.2.6") && message.contains("restart"),
        "{message}"
    );
}

#[test]
fn rejects_unsupported_generation() {
    for version in ["2.0.0", "0.9.0"] {
        let component = format!("(component {})", exporting(version, "(param \"config\" string)"));
        match load_error(&component) {
            LoadErrorReason::Generation { found, served } => assert_eq!((found.as_str(), served), (version, "1.2.0")),
            other => panic!("{version}: {other:?}"),
        }
    }
}

#[test]
fn rejects_supported_generation_with_wrong_type() {
    let component = format!("(component {})", exporting("1.0.0", "(param \"config\" u32)"));
    let error = load_error(&component);
    assert!(matches!(error, LoadErrorReason::Type(_)), "{error:?}");
    // `validate` is missing.
    let component = format!("(component {})", exporting("1.0.0", "(param \"config\" string)"));
    let message = load_error(&component).to_string();
    assert!(
        message.contains("generation 1.2.0") && message.contains("validate"),
        "{message}"
    );
}
