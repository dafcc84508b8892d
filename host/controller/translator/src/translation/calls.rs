//! The calls of template functions that a translation requests.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::{
    Value, json,
    value::{RawValue, to_raw_value},
};

use crate::{Finding, Translation};

/// A function's name, its positional argument and its keyword arguments, as JSON.
pub(crate) type Call = Box<RawValue>;

#[derive(Serialize)]
struct Entry<K, V> {
    key: K,
    value: V,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    guard: bool,
}

/// The point at which a status applies.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    Rendered,
    Deployed,
    Failed,
    /// Some of the unit's joined map entries are dropped.
    Partial,
}

impl Translation {
    pub fn warn(&mut self, finding: &Finding) {
        let Finding { message, reason, severity, hint, .. } = finding;
        self.findings.push(finding.clone());
        self.call(
            "warn",
            message,
            with_subject(finding, json!({ "reason": reason, "severity": severity, "hint": hint })),
        );
    }

    /// Reports a finding at the field that sets an option. An option from another object has no field.
    pub fn warn_at_option(&mut self, option: &str, finding: Finding) {
        let field = self.option_fields.get(option).cloned();
        self.warn(&finding.at_optional(field));
    }

    /// Reports a fact to a command that selects it by `reason`. It is no finding of a step.
    pub fn note(&mut self, message: &str, reason: &str) {
        self.call("warn", message, json!({ "reason": reason }));
    }

    /// Reports a warning only while a map has an entry with one of the keys.
    pub fn warn_while_entry(&mut self, finding: &Finding, map: &str, keys: &BTreeSet<String>) {
        let Finding { message, reason, hint, .. } = finding;
        let entry = json!({ "map": map, "keys": keys });
        if !keys.is_empty() {
            self.call(
                "warn",
                message,
                with_subject(finding, json!({ "reason": reason, "hint": hint, "while_entry": entry })),
            );
        }
    }

    /// Runs a step, and returns its result and the findings that it has reported.
    pub fn with_findings<T>(&mut self, step: impl FnOnce(&mut Self) -> T) -> (T, Vec<Finding>) {
        let first = self.findings.len();
        (step(self), self.findings[first..].to_vec())
    }

    /// Adds a value to a collection that later units can read.
    pub fn emit(&mut self, collection: &str, key: Value, value: Value) {
        self.emit_typed(collection, key, value);
    }

    pub fn emit_typed(&mut self, collection: &str, key: impl Serialize, value: impl Serialize) {
        self.call("emit", collection, Entry { key, value, guard: false });
    }

    pub fn map_entry(&mut self, map: &str, key: &str, value: &str) {
        self.call("map_entry", map, Entry { key, value, guard: false });
    }

    /// Declares a map entry that restricts access.
    pub fn guard_entry(&mut self, map: &str, key: &str, value: &str) {
        self.call("map_entry", map, Entry { key, value, guard: true });
    }

    /// Revokes the snippet that the template has named with `on_failure`.
    pub fn revoke_failure_snippet(&mut self) {
        self.call("on_failure", Value::Null, json!({ "render": null }));
    }

    /// Makes the map entries that `declare` adds take effect only if the unit fails.
    pub fn on_failure(&mut self, declare: impl FnOnce(&mut Self)) {
        let first = self.calls.len();
        declare(self);
        let entries = self.calls.split_off(first);
        self.call("on_failure", entries, json!({}));
    }

    /// Declares status fields of the unit's object.
    pub fn status(&mut self, phase: Phase, fields: Value) {
        self.call("status", fields, json!({ "when": phase }));
    }

    /// Declares a Kubernetes object.
    pub fn resource(&mut self, manifest: Value) {
        self.call("resource", manifest, json!({}));
    }

    pub fn crt_list_entry(&mut self, list: &str, certificate: &str, names: &[String]) {
        self.call("crt_list_entry", list, json!({ "certificate": certificate, "sni": names }));
    }

    pub(crate) fn fail(&mut self, finding: &Finding) {
        self.call(
            "fail",
            &finding.message,
            with_subject(finding, json!({ "reason": finding.reason, "hint": finding.hint })),
        );
    }

    fn call(&mut self, function: &str, first: impl Serialize, arguments: impl Serialize) {
        self.calls.push(to_raw_value(&(function, first, arguments)).expect("the keys of all maps are strings"));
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
