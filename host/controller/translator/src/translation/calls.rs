//! The declarations of a translation. After an error, the host has the cause and fails the unit or the part.

use std::collections::BTreeSet;

use haptic_model::{
    Severity,
    translation::{Block, MapEntries, NativeValue, Notice},
};
use serde_json::Value;

use super::{Finding, Result, Translation};

/// The point at which a status applies.
#[derive(Clone, Copy)]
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

// === impl Phase ===

impl Phase {
    fn name(self) -> &'static str {
        match self {
            Self::Rendered => "rendered",
            Self::Deployed => "deployed",
            Self::Failed => "failed",
            Self::Partial => "partial",
        }
    }
}

// === impl PartLabel ===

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

// === impl Translation ===

impl Translation<'_> {
    pub(crate) fn warn(&mut self, finding: &Finding) {
        self.findings.push(finding.clone());
        let _ = self.host.warn(&finding.to_notice());
    }

    /// Reports a finding at the field that sets an option. An option from another object has no field.
    pub(crate) fn warn_at_option(&mut self, option: &str, finding: Finding) {
        let field = self.option_fields.get(option).cloned();
        self.warn(&finding.at_optional(field));
    }

    /// Passes a result to the command that has started the render.
    pub(crate) fn report(&mut self, value: impl NativeValue) {
        let _ = self.host.report(Box::new(value));
    }

    /// Reports a warning only while a map has an entry with one of the keys.
    pub(crate) fn warn_while_entry(&mut self, finding: &Finding, map: &str, keys: &BTreeSet<String>) {
        if keys.is_empty() {
            return;
        }

        let _ = self.host.warn(&Notice {
            severity: Severity::Warning,
            while_entry: Some((map, keys.iter().map(String::as_str).collect())),
            ..finding.to_notice()
        });
    }

    /// Runs a step, and returns its result and the findings that it has reported.
    pub(crate) fn with_findings<T>(&mut self, step: impl FnOnce(&mut Self) -> T) -> (T, Vec<Finding>) {
        let first = self.findings.len();
        (step(self), self.findings[first..].to_vec())
    }

    pub(crate) fn map_entry(&mut self, map: &str, key: &str, value: &str) {
        let entry = MapEntries {
            value: value.to_owned(),
            ..MapEntries::default()
        };
        self.declare_entry(map, key.to_owned(), &entry);
    }

    /// Declares a map entry that restricts access.
    pub(crate) fn guard_entry(&mut self, map: &str, key: &str, value: &str) {
        let entry = MapEntries {
            value: value.to_owned(),
            guard: true,
            ..MapEntries::default()
        };
        self.declare_entry(map, key.to_owned(), &entry);
    }

    pub(crate) fn declare_entry(&mut self, map: &str, key: String, entry: &MapEntries) {
        let _ = self.host.map_entries(&[(map, key)], entry);
    }

    /// Revokes the snippet that the template has named with `on_failure`.
    pub(crate) fn revoke_failure_snippet(&mut self) {
        let _ = self.host.revoke_failure_snippet();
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

        // The block may discard them.
        self.certificates.clear();
        let has_succeeded = self.host.close()?;
        Ok(result.ok().filter(|_| has_succeeded))
    }

    /// Declares status fields of the unit's object.
    pub(crate) fn status(&mut self, phase: Phase, fields: Value) {
        let _ = self.host.status(phase.name(), &fields);
    }

    /// Declares a Kubernetes object.
    pub(crate) fn resource(&mut self, manifest: Value) {
        let _ = self.host.resource(&manifest);
    }

    pub(crate) fn crt_list_entry(&mut self, list: &str, certificate: &str, names: &[String]) {
        let _ = self.host.crt_list_entry(list, certificate, names);
    }
}
