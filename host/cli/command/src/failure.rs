//! Reports why a command failed. Commands return their error instead of printing it, so that it appears once.

use std::{env, ffi::OsString, process::ExitCode};

use haptic_model::{Finding, Severity};
use serde_json::json;

use crate::{diagnostics, exit, input, logging, output};

/// A negative result that stopped the command before it had output. Every other error means that the command could not
/// run.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct NegativeResult {
    message: String,
    findings: Vec<Finding>,
}

/// The errors in the input that keep a command from running.
#[derive(Debug, thiserror::Error)]
#[error("{}", first_error(.0))]
pub struct UnusableInput(pub Vec<Finding>);

/// Prints the error and returns its exit code.
pub fn report(error: &anyhow::Error) -> ExitCode {
    let (findings, code) = match (
        error.downcast_ref::<NegativeResult>(),
        error.downcast_ref::<UnusableInput>(),
    ) {
        (Some(NegativeResult { findings, .. }), _) => (&findings[..], exit_code(findings, false)),
        (_, Some(UnusableInput(findings))) => (&findings[..], ExitCode::from(exit::FAILED)),
        _ => (&[][..], ExitCode::from(exit::FAILED)),
    };
    let message = without_repeats(&format!("{error:#}"));
    match (logging::logs_errors_as_json(), findings) {
        (true, []) => tracing::error!(target: "haptic::failure", "{message}"),
        (true, _) => findings
            .iter()
            .for_each(|finding| tracing::error!(target: "haptic::failure", code = %finding.code, "{finding}")),
        (false, []) => output::print_error(&format!("error: {message}")),
        (false, _) => diagnostics::print(findings),
    }
    // Queued access logs come first.
    logging::flush();
    print_json(&message, findings);
    code
}

/// Prints an error in the command line, or the help that it asks for, and exits.
pub fn exit_with_usage(error: &clap::Error) -> ! {
    if error.use_stderr() {
        let text = error.to_string();
        let words: Vec<_> = text
            .split("\n\n")
            .next()
            .unwrap_or_default()
            .split_whitespace()
            .collect();
        print_json(words.join(" ").trim_start_matches("error: "), &[]);
    }
    error.exit()
}

/// Returns the exit code of a command that has processed every input that it could open.
pub fn exit_code(findings: &[Finding], has_passed: bool) -> ExitCode {
    if findings.iter().any(input::is_unopened) {
        ExitCode::from(exit::FAILED)
    } else if has_passed {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(exit::NEGATIVE_RESULT)
    }
}

pub fn has_errors(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| finding.severity == Severity::Error)
}

/// Removes the repetitions from a chain of causes. Some libraries put a cause into their own message as well.
pub fn without_repeats(message: &str) -> String {
    let mut causes: Vec<&str> = Vec::new();
    for cause in message.split(": ") {
        causes.push(cause);
        let repeats = |length: &usize| {
            let (earlier, last) = causes.split_at(causes.len() - length);
            // A single word is a name or a value, as in `reading app: app: …`.
            earlier.ends_with(last) && last.iter().any(|text| text.contains(' '))
        };
        if let Some(length) = (1..=causes.len() / 2).find(repeats) {
            causes.truncate(causes.len() - length);
        }
    }
    causes.join(": ")
}

/// Writes the error to standard output, if the command line asks for JSON and there is no result yet.
fn print_json(message: &str, findings: &[Finding]) {
    if !output::has_printed() && asks_for_json(&env::args_os().skip(1).collect::<Vec<_>>()) {
        output::print(&format!("{}\n", json!({ "error": message, "findings": findings })));
    }
}

/// Reads the arguments themselves, because an invalid command line has no parsed form.
fn asks_for_json(arguments: &[OsString]) -> bool {
    let options = arguments.split(|argument| argument == "--").next().unwrap_or_default();
    options.iter().any(|option| {
        ["--output=json", "-o=json", "-ojson", "--json"]
            .iter()
            .any(|flag| option == flag)
    }) || options
        .array_windows()
        .any(|[flag, value]| (flag == "--output" || flag == "-o") && value == "json")
}

fn first_error(findings: &[Finding]) -> String {
    let first = findings
        .iter()
        .find(|finding| finding.severity == Severity::Error)
        .or(findings.first());
    first.map_or_default(ToString::to_string)
}

// === impl NegativeResult ===

impl NegativeResult {
    pub fn new(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            findings: Vec::new(),
        }
    }
}

impl From<Vec<Finding>> for NegativeResult {
    fn from(findings: Vec<Finding>) -> Self {
        Self {
            message: first_error(&findings),
            findings,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_only_repeated_causes() {
        for (message, expected) in [
            ("reading a: no such file: no such file", "reading a: no such file"),
            ("a: line 1: bad key: line 1: bad key: end", "a: line 1: bad key: end"),
            ("spec: spec: not a map", "spec: spec: not a map"),
            ("no route: proxy: no route", "no route: proxy: no route"),
        ] {
            assert_eq!(without_repeats(message), expected);
        }
    }
}
