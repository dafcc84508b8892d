//! Finds the `ExtensionRef` filters of a route that belong to another implementation.

use haptic_command::route_policy;
use haptic_model::ObjectRef;
use haptic_store::RawObject;
use haptic_util::json::{items, text};
use serde_json::Value;

/// An `ExtensionRef` filter.
pub(crate) struct ExtensionFilter {
    /// The path of the filter within its route.
    pub(crate) field: String,
    pub(crate) group: String,
    pub(crate) object: ObjectRef,
}

pub(crate) const MIDDLEWARE: &str = "Middleware";

// === impl ExtensionFilter ===

impl ExtensionFilter {
    /// Returns the filters of a route that name another kind than RoutePolicy.
    pub(crate) fn foreign(route: &RawObject) -> Vec<Self> {
        let mut found = Vec::new();
        let mut add = |path: &str, owner: &Value| {
            for (index, filter) in items(&owner["filters"]).iter().enumerate() {
                let [group, kind, name] = ["group", "kind", "name"].map(|field| text(&filter["extensionRef"][field]));
                if filter["type"] == "ExtensionRef" && (group, kind) != (haptic_api::GROUP, route_policy::KIND) {
                    let object = ObjectRef::new(kind, &route.namespace, name);
                    found.push(Self {
                        field: format!("{path}.filters[{index}]"),
                        group: group.to_owned(),
                        object,
                    });
                }
            }
        };
        for (index, rule) in items(&route.value()["spec"]["rules"]).iter().enumerate() {
            let path = format!("spec.rules[{index}]");
            add(&path, rule);
            for (index, backend) in items(&rule["backendRefs"]).iter().enumerate() {
                add(&format!("{path}.backendRefs[{index}]"), backend);
            }
        }
        found
    }
}
