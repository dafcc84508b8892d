//! The calls of template functions with which a translation declares its results.

use std::collections::BTreeSet;

use haptic_model::{
    Severity,
    translation::{Action, Block},
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{Finding, Result, Translation};

/// The point at which a status applies.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Phase {
    Rendered,
    Deployed,
    Failed,
    /// Some of the unit's joined map entries are dropped.
    Partial,
}

/// How the finding of a failed part describes it.
pub(crate) struct PartLabel {
    field: String,
    at: Option<String>,
    severity: Severity,
}

impl PartLabel {
    /// Names a part by the path of its field, or by a description.
    pub(crate) fn new(field: impl Into<String>) -> Self {
        Self {
            field: field.into(),
            at: None,
            severity: Severity::Error,
        }
    }

    /// Sets the field of the part's findings that have none.
    #[must_use]
    pub(crate) fn at(self, path: String) -> Self {
        Self { at: Some(path), ..self }
    }

    #[must_use]
    pub(crate) fn optional(self) -> Self {
        Self {
            severity: Severity::Warning,
            ..self
        }
    }
}

impl Translation<'_> {
    pub(crate) fn warn(&mut self, finding: &Finding) {
        let Finding {
            message,
            reason,
            severity,
            hint,
            ..
        } = finding;
        self.findings.push(finding.clone());
        self.call(
            "warn",
            message.as_str(),
            with_subject(finding, json!({ "reason": reason, "severity": severity, "hint": hint })),
        );
    }

    /// Reports a finding at the field that sets an option. An option from another object has no field.
    pub(crate) fn warn_at_option(&mut self, option: &str, finding: Finding) {
        let field = self.option_fields.get(option).cloned();
        self.warn(&finding.at_optional(field));
    }

    /// Reports a fact to a command that selects it by `reason`. It is no finding of a step.
    pub(crate) fn note(&mut self, message: &str, reason: &str) {
        self.call("warn", message, json!({ "reason": reason }));
    }

    /// Reports a warning only while a map has an entry with one of the keys.
    pub(crate) fn warn_while_entry(&mut self, finding: &Finding, map: &str, keys: &BTreeSet<String>) {
        let Finding {
            message, reason, hint, ..
        } = finding;
        let entry = json!({ "map": map, "keys": keys });
        if !keys.is_empty() {
            self.call(
                "warn",
                message.as_str(),
                with_subject(finding, json!({ "reason": reason, "hint": hint, "while_entry": entry })),
            );
        }
    }

    /// Runs a step, and returns its result and the findings that it has reported.
    pub(crate) fn with_findings<T>(&mut self, step: impl FnOnce(&mut Self) -> T) -> (T, Vec<Finding>) {
        let first = self.findings.len();
        (step(self), self.findings[first..].to_vec())
    }

    pub(crate) fn map_entry(&mut self, map: &str, key: &str, value: &str) {
        self.call("map_entry", map, json!({ "key": key, "value": value }));
    }

    /// Declares a map entry that restricts access.
    pub(crate) fn guard_entry(&mut self, map: &str, key: &str, value: &str) {
        self.call("map_entry", map, json!({ "key": key, "value": value, "guard": true }));
    }

    /// Revokes the snippet that the template has named with `on_failure`.
    pub(crate) fn revoke_failure_snippet(&mut self) {
        self.call("on_failure", Value::Null, json!({ "render": null }));
    }

    /// Makes the map entries that `declare` adds take effect only if the unit fails.
    pub(crate) fn on_failure(&mut self, declare: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        self.block(Block::OnFailure, declare).map(drop)
    }

    /// Runs a step whose failure discards only its own declarations, and becomes a finding. The result is then `None`.
    pub(crate) fn try_part<T>(
        &mut self,
        PartLabel { field, at, severity }: PartLabel,
        step: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<Option<T>> {
        self.block(Block::Part { field, at, severity }, step)
    }

    /// Runs a step that fails alone only if HAProxy or a validator has rejected what it declares. Returns whether it is
    /// accepted.
    pub(crate) fn unless_rejected(&mut self, step: impl FnOnce(&mut Self) -> Result<()>) -> Result<bool> {
        Ok(self.block(Block::RejectablePart, step)?.is_some())
    }

    fn block<T>(&mut self, block: Block, step: impl FnOnce(&mut Self) -> Result<T>) -> Result<Option<T>> {
        self.host.open(block)?;
        let result = step(self).map_err(|stop| self.stop(stop));

        // The block may have discarded what these lookups have declared.
        self.results.clear();
        let has_succeeded = self.host.close()?;
        Ok(result.ok().filter(|_| has_succeeded))
    }

    pub(crate) fn perform(&mut self, action: Action<'_>) -> Result<()> {
        Ok(self.host.perform(action)?)
    }

    /// Prints a snippet, which sees `item` and these variables.
    pub(crate) fn include(&mut self, snippet: &str, variables: Value) -> Result<()> {
        self.perform(Action::Include { snippet, variables })
    }

    /// Declares status fields of the unit's object.
    pub(crate) fn status(&mut self, phase: Phase, fields: Value) {
        self.call("status", fields, json!({ "when": phase }));
    }

    /// Declares a Kubernetes object.
    pub(crate) fn resource(&mut self, manifest: Value) {
        self.call("resource", manifest, json!({}));
    }

    pub(crate) fn crt_list_entry(&mut self, list: &str, certificate: &str, names: &[String]) {
        self.call(
            "crt_list_entry",
            list,
            json!({ "certificate": certificate, "sni": names }),
        );
    }

    pub(crate) fn fail(&mut self, finding: &Finding) {
        self.call(
            "fail",
            finding.message.as_str(),
            with_subject(finding, json!({ "reason": finding.reason, "hint": finding.hint })),
        );
    }

    /// Calls a template function. After an error, the host has the cause and fails the unit or the part.
    pub(crate) fn call(&mut self, function: &str, argument: impl Into<Value>, keywords: Value) {
        let _ = self.host.call(function, argument.into(), keywords);
    }
}

/// Adds the field, the reference and the detail of a finding to the keyword arguments of `warn` or `fail`.
fn with_subject(finding: &Finding, mut arguments: Value) -> Value {
    if let Some(field) = &finding.field {
        arguments["field"] = json!(field);
    }
    if let Some(reference) = &finding.reference {
        arguments["reference"] = json!(reference);
    }
    if let Some(detail) = finding.detail {
        arguments["detail"] = json!(detail);
    }
    arguments
}
