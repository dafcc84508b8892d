#![allow(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use haptic_model::{
    CONFIG_PATH,
    traits::{Contract, Diagnostic, FailurePolicy, PluginReport},
};

use super::*;
use crate::testing::{compile, rendered, rendered_with_note};

#[test]
fn rejected_line_is_located_without_leaking_password() {
    let text = "userlist people\n  user ann insecure-password \"hunter2 groups a\n";
    let output = "unmatched quote at position 31:\n  user ann insecure-password \"hunter2 groups a\n        ^";
    let message = ConfigCheckMessage {
        file: CONFIG_PATH.to_owned(),
        line: 2,
        text: output.to_owned(),
        named: Vec::new(),
    };
    let render = rendered(text);
    let compiled = compile(text);
    let rejection = rejection(&[message], &render, &compiled.pipeline.renderer);
    let reported = rejection.findings[0].to_string();
    assert!(!reported.contains("hunter2"), "{reported}");
    for expected in [
        "haproxyConfig:2",
        "position 31",
        "writes `user ann insecure-password ***`",
    ] {
        assert!(reported.contains(expected), "{expected} is not in: {reported}");
    }
}

#[test]
fn normalized_message_is_independent_of_rendered_line_number() {
    let compiled = compile("global\n  bogus\n");
    let message_for = |text: &str, line| {
        let message = ConfigCheckMessage {
            file: CONFIG_PATH.to_owned(),
            line,
            text: "unknown keyword".to_owned(),
            named: Vec::new(),
        };
        rejection(&[message], &rendered(text), &compiled.pipeline.renderer)
            .findings
            .remove(0)
            .message
    };
    let before = message_for("global\n  bogus\n", 2);
    let after = message_for("global\n  daemon\n  bogus\n", 3);
    assert_ne!(before, after);
    assert_eq!(without_line_numbers(&before), without_line_numbers(&after));
    assert_eq!(
        (without_rendered_location(&before), without_rendered_location(&after)),
        ("HAProxy: unknown keyword", "HAProxy: unknown keyword")
    );
}

#[test]
fn does_not_quote_lines_of_general_files() {
    let render = rendered_with_note("global\n", "token hunter2\n");
    let compiled = compile("global\n");
    let diagnostic = Diagnostic {
        path: "general/note".to_owned(),
        line: 1,
        column: 0,
        message: "no".to_owned(),
    };
    let report = PluginReport {
        plugin: "policy".into(),
        contract: Contract::AuxiliaryFile,
        path: "general/note".to_owned(),
        errors: vec![diagnostic],
        warnings: Vec::new(),
        failure: None,
        failure_policy: FailurePolicy::Fail,
        elapsed: Duration::ZERO,
    };
    let findings = validators::ValidatedOutput {
        rendered: &render,
        renderer: &compiled.pipeline.renderer,
        routes: None,
    }
    .findings(&report);
    let reported = findings[0].to_string();
    assert!(
        reported.contains("general/note") && !reported.contains("hunter2"),
        "{reported}"
    );
}

#[test]
fn a_suggestion_replaces_the_list_of_keywords() {
    let text = "'http-request' expects 'allow', 'set-header', but got 'set-heder'. Did you mean 'set-header' maybe ?";
    let shortened = "'http-request' has no keyword 'set-heder'. Did you mean 'set-header' maybe ?";
    assert_eq!(without_keyword_list(text), shortened);
    let without_suggestion = "'http-request' expects 'allow', 'set-header', but got 'x'";
    assert_eq!(without_keyword_list(without_suggestion), without_suggestion);
}
