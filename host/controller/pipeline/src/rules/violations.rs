//! Describes the errors of validators in the terms of exceptions.

use std::{cell::OnceCell, sync::Arc};

use haptic_model::{
    CONFIG_PATH, FileSet, Finding, Framer, ObjectRef, ViolationScope,
    traits::{Diagnostic, PluginReport},
};

use crate::attribution::{
    sections::ConfigSections,
    validators::{ValidatedOutput, diagnostic_path, displayed_message},
};

/// An error of a validator that no exception covers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Violation {
    pub plugin: Arc<str>,
    /// The narrowest exception that covers it for as long as its object stays the same.
    pub scope: ViolationScope,
    /// Whether the stored state has it as skipped.
    pub is_skipped: bool,
}

/// Describes the errors in one output. It reads the output at most once, and only if there is an error.
pub(super) struct ErrorDescriber<'a> {
    pub(super) output: ValidatedOutput<'a>,
    sections: ConfigSections<'a>,
    sensitive: OnceCell<FileSet>,
}

impl<'a> ErrorDescriber<'a> {
    pub(super) fn new(output: ValidatedOutput<'a>) -> Self {
        Self {
            output,
            sections: ConfigSections::new(output.rendered),
            sensitive: OnceCell::new(),
        }
    }

    /// Returns all that an exception can name of an error.
    pub(super) fn scope(&self, report: &PluginReport, error: &Diagnostic) -> ViolationScope {
        let path = diagnostic_path(report, error);
        let mut scope = ViolationScope {
            rule: error.rule().map(str::to_owned),
            message: Some(displayed_message(report, error, self.sensitive())),
            ..ViolationScope::default()
        };

        if let Some(route) = self.output.route_at(path, error.line) {
            let host = route.host();
            scope.object = route.object().map(object_name);
            scope.host = Some(if host.is_empty() { "*" } else { host }.to_owned());
            scope.matching = Some(route.match_text());
            return scope;
        }

        scope.object = self.output.object_at(path, error).as_ref().map(object_name);
        if path == CONFIG_PATH {
            scope.section = self.sections.find(error.line).map(ToString::to_string);
        }
        scope
    }

    pub(super) fn finding(&self, report: &PluginReport, error: &Diagnostic) -> Finding {
        self.output.finding(report, error, self.sensitive())
    }

    fn sensitive(&self) -> &FileSet {
        self.sensitive.get_or_init(|| self.output.sensitive_files())
    }
}

/// Removes the fields that change while the violation stays.
pub(super) fn lasting(mut scope: ViolationScope) -> ViolationScope {
    // The name of an object's backend depends on its options.
    if scope.object.is_some() {
        scope.section = None;
    }

    // The message of a rule may name a pod.
    let message = scope.message.take();
    if scope.rule.is_none() || scope.subjects().next().is_none() {
        scope.message = message;
    }
    scope
}

/// Returns the key of a diagnostic, unless it is neither about a route nor names a rule. Release 0.6 has the same keys.
pub fn violation_key(report: &PluginReport, diagnostic: &Diagnostic, output: ValidatedOutput<'_>) -> Option<Arc<str>> {
    let path = diagnostic_path(report, diagnostic);
    let mut key = Framer::default();
    key.field(&*report.plugin);

    if let Some(route) = output.route_at(path, diagnostic.line) {
        key.field(diagnostic.rule().unwrap_or(&diagnostic.message));
        route.identify(&mut key);
    } else {
        let origin = output.rendered.sources.origin(path, diagnostic.line);
        key.field(diagnostic.rule()?);
        key.field(
            origin
                .and_then(|origin| origin.unit.as_deref())
                .unwrap_or(&diagnostic.message),
        );
    }
    Some(key.finish().to_string().into())
}

fn object_name(object: &ObjectRef) -> String {
    format!("{}/{}/{}", object.kind, object.namespace, object.name)
}
