//! The kinds whose statuses and objects templates may declare.

use std::sync::Arc;

use haptic_model::{Finding, FindingCode};
use haptic_store::WatchedResource;
use serde_json::Value;

/// The statuses and objects that templates may declare.
#[derive(Clone, Debug, Default)]
pub struct WriteAccess {
    pub installation: Installation,
    pub statuses: Vec<StatusKind>,
    pub owned: Vec<OwnedKind>,
}

/// The global variable `installation`. The default is the value in template tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Installation {
    /// The namespace of the configuration.
    pub namespace: Arc<str>,
    pub standalone: bool,
    /// The field `controller.ingressStatus` of the configuration, or null.
    pub ingress_status: Value,
}

/// A watched resource whose objects can have a status.
#[derive(Clone, Debug)]
pub struct StatusKind {
    pub resource: WatchedResource,
    pub shared_lists: Vec<SharedList>,
    /// The condition types that are removed when they are no longer declared.
    pub own_conditions: Vec<String>,
}

/// A list in a status that several controllers write. haptic's entries have `value` in `field`.
#[derive(Clone, Debug)]
pub struct SharedList {
    pub list: String,
    pub field: String,
    pub value: String,
    /// The key in `extraContext` from which compilation takes `value`.
    pub setting: Option<String>,
}

/// A resource whose objects templates may declare.
#[derive(Clone, Debug)]
pub struct OwnedKind {
    /// The name, version and kind. `namespaces` is the scope: the configuration's namespace, or empty for any.
    pub resource: WatchedResource,
}

// === impl WriteAccess ===

impl WriteAccess {
    /// Replaces the installation, and with it the namespace to which owned kinds are limited.
    pub fn move_to(&mut self, installation: Installation) {
        for namespace in self.owned.iter_mut().flat_map(|kind| &mut kind.resource.namespaces) {
            *namespace = installation.namespace.to_string();
        }
        self.installation = installation;
    }

    /// Takes the values of shared lists from `extraContext`, and reports those that are missing.
    pub(crate) fn resolve_settings(&mut self, extra_context: &Value, findings: &mut Vec<Finding>) {
        for kind in &mut self.statuses {
            for shared in &mut kind.shared_lists {
                let Some(setting) = &shared.setting else { continue };
                match extra_context
                    .get(setting)
                    .and_then(Value::as_str)
                    .filter(|value| !value.is_empty())
                {
                    Some(value) => value.clone_into(&mut shared.value),
                    None => {
                        let message = format!(
                            "watchedResources.{}.status.ownEntries: extraContext.{setting} is not a non-empty string",
                            kind.resource.name
                        );
                        let hint = format!("set it to the `{}` of haptic's entries", shared.field);
                        findings.push(Finding::error(FindingCode::ConfigInvalid, message).hint(hint));
                    }
                }
            }
        }
    }
}

// === impl Installation ===

impl Default for Installation {
    fn default() -> Self {
        Self {
            namespace: "default".into(),
            standalone: false,
            ingress_status: Value::Null,
        }
    }
}

// === impl SharedList ===

impl SharedList {
    /// Returns whether an entry of the list is haptic's.
    pub fn is_own(&self, entry: &Value) -> bool {
        entry.get(&self.field).and_then(Value::as_str) == Some(self.value.as_str())
    }
}

// === impl OwnedKind ===

impl OwnedKind {
    /// Returns the only namespace in which objects may be, or `None` if they may be anywhere.
    pub fn namespace(&self) -> Option<&str> {
        self.resource.namespaces.first().map(String::as_str)
    }
}
