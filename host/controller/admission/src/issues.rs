//! Identifies errors and warnings across renders, so that a review can find those that a write adds.

use std::{collections::BTreeMap, sync::Arc};

use haptic_model::{
    CONFIG_PATH, Digest, Finding, Framer, Rendered, Severity,
    traits::{Diagnostic, PluginReport},
};
use haptic_pipeline::{
    attribution::{
        self,
        validators::{ValidatedOutput, diagnostic_path},
        without_line_numbers,
    },
    config_check::ConfigCheckMessage,
    rules::violation_key,
};

/// The identity of an error or warning. It omits line numbers, so it matches across renders.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Issue {
    reporter: Arc<str>,
    severity: Severity,
    file: String,
    message: String,
    subject: Subject,
}

/// What an issue is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    /// A plugin failure, which does not depend on the content of the file.
    Plugin,
    /// A line, with the digest of all that its unit wrote to the file. Without a line, the digest is that of the file.
    Content {
        line: Option<String>,
        digest: Option<Digest>,
    },
    /// One unit's part of a joined map entry.
    Part { key: String, value: Arc<str> },
    /// A route, by the key of the violation.
    Route(Arc<str>),
}

/// Returns the issues that are not in `known`, counting duplicates.
pub(crate) fn new_issues<T>(issues: Vec<(Issue, T)>, known: Vec<Issue>) -> Vec<T> {
    let mut counts = BTreeMap::<Issue, usize>::new();
    for issue in known {
        *counts.entry(issue).or_default() += 1;
    }
    let mut new = Vec::new();
    for (issue, notice) in issues {
        match counts.get_mut(&issue).filter(|count| **count > 0) {
            // One route has a line for each of its policies, and their number may change.
            Some(_) if issue.route_key().is_some() => {}
            Some(count) => *count -= 1,
            None => new.push(notice),
        }
    }
    new
}

pub(crate) fn validator_issues(reports: &[PluginReport], output: ValidatedOutput<'_>) -> Vec<(Issue, Finding)> {
    let mut issues = Vec::new();
    for report in reports {
        let diagnostics = report.errors.iter().chain(&report.warnings).map(|diagnostic| {
            let path = diagnostic_path(report, diagnostic);
            let key = output
                .route_at(path, diagnostic.line)
                .and_then(|_| violation_key(report, diagnostic, output));
            match key {
                Some(key) => (path, String::new(), Subject::Route(key)),
                None => (
                    path,
                    diagnostic.message.clone(),
                    Subject::from_diagnostic(path, diagnostic, output),
                ),
            }
        });
        let failure = report
            .failure
            .as_ref()
            .map(|failure| (&*report.path, failure.to_string(), Subject::Plugin));
        for ((file, message, subject), finding) in diagnostics.chain(failure).zip(output.findings(report)) {
            issues.push((
                Issue::new(report.plugin.clone(), finding.severity, file, &message, subject),
                finding,
            ));
        }
    }
    issues
}

pub(crate) fn haproxy_issue(message: &ConfigCheckMessage, rendered: &Rendered) -> Issue {
    let subject = Subject::from_line(&message.file, message.line, rendered);
    Issue::new("haproxy".into(), Severity::Error, &message.file, &message.text, subject)
}

// === impl Issue ===

impl Issue {
    fn new(reporter: Arc<str>, severity: Severity, file: &str, message: &str, subject: Subject) -> Self {
        Self {
            reporter,
            severity,
            file: file.to_owned(),
            message: without_line_numbers(message),
            subject,
        }
    }

    /// Returns the key of the violation, if it is about a route.
    pub(crate) fn route_key(&self) -> Option<&str> {
        match &self.subject {
            Subject::Route(key) => Some(key),
            _ => None,
        }
    }
}

// === impl Subject ===

impl Subject {
    fn from_diagnostic(path: &str, diagnostic: &Diagnostic, output: ValidatedOutput<'_>) -> Self {
        match output.part_at(path, diagnostic) {
            Some((key, part)) => Self::Part {
                key: key.to_owned(),
                value: part.value,
            },
            None => Self::from_line(path, diagnostic.line, output.rendered),
        }
    }

    fn from_line(file: &str, line: u32, rendered: &Rendered) -> Self {
        let digest = if line > 0 {
            unit_digest(file, line, rendered)
        } else if file == CONFIG_PATH {
            // The main configuration file changes with every object, so its digest identifies nothing.
            None
        } else {
            rendered.files.get(file).map(|file| file.digest)
        };
        Self::Content {
            line: (line > 0)
                .then(|| attribution::read_line(file, line, rendered))
                .flatten(),
            digest,
        }
    }
}

/// Hashes everything that the unit behind `line` wrote to `file`.
fn unit_digest(file: &str, line: u32, rendered: &Rendered) -> Option<Digest> {
    let unit = rendered.sources.origin(file, line)?.unit.as_ref()?;
    let content = &rendered.files.get(file)?.content;
    let mut text = Framer::default();
    for (number, line) in (1_u32..).zip(content.split(|byte| *byte == b'\n')) {
        let origin = rendered.sources.origin(file, number);
        // Blank lines at the boundary between two units may be attributed to either one.
        if !line.trim_ascii().is_empty() && origin.is_some_and(|origin| origin.unit.as_ref() == Some(unit)) {
            text.field(line);
        }
    }
    Some(text.finish())
}
