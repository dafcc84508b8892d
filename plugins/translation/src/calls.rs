//! The calls of template functions that a translation requests.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::{Value, json};

use crate::{Finding, Translation};

/// A function's name, its positional argument and its keyword arguments.
#[derive(Serialize)]
pub(crate) struct Call(&'static str, Value, Value);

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
        let Finding { message, reason, severity, hint } = finding;
        self.call("warn", message, json!({ "reason": reason, "severity": severity, "hint": hint }));
    }

    /// Reports a warning only while a map has an entry with one of the keys.
    pub fn warn_while_entry(&mut self, finding: &Finding, map: &str, keys: &BTreeSet<String>) {
        let (Finding { message, reason, hint, .. }, entry) = (finding, json!({ "map": map, "keys": keys }));
        if !keys.is_empty() {
            self.call("warn", message, json!({ "reason": reason, "hint": hint, "while_entry": entry }));
        }
    }

    /// Runs a step, and returns its result and the findings that it has reported, each with its hint.
    pub fn with_findings<T>(&mut self, step: impl FnOnce(&mut Self) -> T) -> (T, Vec<String>) {
        let first = self.calls.len();
        let result = step(self);
        let describe = |Call(_, message, arguments): &Call| {
            [message, &arguments["hint"]].into_iter().filter_map(Value::as_str).collect::<Vec<_>>().join("; ")
        };
        (result, self.calls[first..].iter().filter(|call| call.0 == "warn").map(describe).collect())
    }

    /// Adds a value to a collection that later units can read.
    pub fn emit(&mut self, collection: &str, key: Value, value: Value) {
        let arguments = [("key".to_owned(), key), ("value".to_owned(), value)];
        self.call("emit", collection, arguments.into_iter().collect());
    }

    pub fn map_entry(&mut self, map: &str, key: &str, value: &str) {
        self.call("map_entry", map, json!({ "key": key, "value": value }));
    }

    /// Declares a map entry that restricts access.
    pub fn guard_entry(&mut self, map: &str, key: &str, value: &str) {
        self.call("map_entry", map, json!({ "key": key, "value": value, "guard": true }));
    }

    /// Makes the map entries that `declare` adds hold only if the unit fails.
    pub fn on_failure(&mut self, declare: impl FnOnce(&mut Self)) {
        let first = self.calls.len();
        declare(self);
        let entries = json!(self.calls.split_off(first));
        self.calls.push(Call("on_failure", entries, json!({})));
    }

    /// Declares status fields of the unit's object.
    pub fn status(&mut self, phase: Phase, fields: Value) {
        self.calls.push(Call("status", fields, json!({ "when": phase })));
    }

    /// Declares a Kubernetes object.
    pub fn resource(&mut self, manifest: Value) {
        self.calls.push(Call("resource", manifest, json!({})));
    }

    pub fn crt_list_entry(&mut self, list: &str, certificate: &str, names: &[String]) {
        self.call("crt_list_entry", list, json!({ "certificate": certificate, "sni": names }));
    }

    pub(crate) fn fail(&mut self, finding: &Finding) {
        self.call("fail", &finding.message, json!({ "reason": finding.reason, "hint": finding.hint }));
    }

    fn call(&mut self, function: &'static str, first: &str, arguments: Value) {
        self.calls.push(Call(function, first.into(), arguments));
    }
}
