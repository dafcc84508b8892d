//! The fields of a route's owner that the maps lack.

use std::collections::BTreeSet;

use serde_json::Value;

/// The fields of an Ingress. An object of another kind may have any values there.
#[derive(Debug, PartialEq)]
pub struct OwnerFields {
    kind: Value,
    class_name: Value,
    class_annotation: Value,
    tls: Value,
}

/// The hosts for which an Ingress names a Secret.
#[derive(Default)]
pub(super) struct SecretHosts<'a> {
    names: BTreeSet<&'a str>,
    /// Whether an item of `spec.tls` has a Secret and no list of hosts.
    has_any_host: bool,
}

// === impl OwnerFields ===

impl OwnerFields {
    /// Reads the fields with a function that returns the object's value at a path.
    pub fn read(field: impl Fn(&[&str]) -> Value) -> Self {
        Self {
            kind: field(&["kind"]),
            class_name: field(&["spec", "ingressClassName"]),
            class_annotation: field(&["metadata", "annotations", "kubernetes.io/ingress.class"]),
            tls: field(&["spec", "tls"]),
        }
    }

    pub(super) fn is_ingress(&self) -> bool {
        self.kind == "Ingress"
    }

    pub(super) fn class(&self) -> Option<&str> {
        self.class_name.as_str().or(self.class_annotation.as_str())
    }

    pub(super) fn tls_hosts(&self) -> BTreeSet<&str> {
        let lists = self.tls_items().filter_map(|item| item["hosts"].as_array());
        lists.flatten().filter_map(Value::as_str).collect()
    }

    pub(super) fn secret_hosts(&self) -> SecretHosts<'_> {
        let mut hosts = SecretHosts::default();
        for item in self.tls_items() {
            if item["secretName"].as_str().is_none_or(str::is_empty) {
                continue;
            }
            match item["hosts"].as_array() {
                Some(names) => hosts.names.extend(names.iter().filter_map(Value::as_str)),
                None => hosts.has_any_host = true,
            }
        }
        hosts
    }

    fn tls_items(&self) -> impl Iterator<Item = &Value> {
        self.tls.as_array().into_iter().flatten()
    }
}

// === impl SecretHosts ===

impl SecretHosts<'_> {
    pub(super) fn covers(&self, host: &str) -> bool {
        if self.has_any_host || self.names.contains(host) {
            return true;
        }

        host.split_once('.')
            .is_some_and(|(_, parent)| self.names.contains(format!("*.{parent}").as_str()))
    }
}
