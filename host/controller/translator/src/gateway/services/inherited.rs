//! The restrictions that a Gateway's Service inherits from the Service of the Ingresses.
//!
//! Clouds replace a load balancer when such settings change. A Service therefore records what its load balancer was
//! created with, and later changes of the setting do not affect it.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::Services;

const RECORD: &str = "haptic.rs/inherited";
const LOAD_BALANCER: &str = "LoadBalancer";

/// The setting `gateway_services.inherited`. It is serialized as the record, without what the Service's spec shows.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Inherited {
    #[serde(rename = "type", skip_serializing)]
    kind: String,
    #[serde(skip_serializing)]
    load_balancer_class: String,
    source_ranges: Vec<String>,
    annotations: Map<String, Value>,
}

impl Services {
    /// Returns the type for a Gateway's Service. `existing` is the current Service, or null.
    pub(super) fn kind_for(&self, existing: &Value) -> &str {
        let is_own = self.inherited.kind.is_empty() || existing["spec"]["type"] == LOAD_BALANCER;
        if is_own { &self.kind } else { &self.inherited.kind }
    }

    /// Adds the inherited settings that the operator has not set. `existing` is the current Service, or null.
    pub(super) fn inheriting(mut self, existing: &Value) -> Self {
        self.kind = String::from(self.kind_for(existing));
        if self.kind != LOAD_BALANCER {
            return self;
        }
        let mut inherited = if existing["spec"]["type"] == LOAD_BALANCER {
            let record = existing["metadata"]["annotations"][RECORD].as_str();
            record
                .and_then(|text| serde_json::from_str(text).ok())
                .unwrap_or_default()
        } else {
            std::mem::take(&mut self.inherited)
        };
        if !inherited.annotations.is_empty() || !inherited.source_ranges.is_empty() {
            self.annotations
                .insert(RECORD.to_owned(), json!(inherited).to_string().into());
        }
        inherited.annotations.append(&mut self.annotations);
        self.annotations = inherited.annotations;
        if self.load_balancer_class.is_empty() {
            self.load_balancer_class = inherited.load_balancer_class;
        }
        if self.source_ranges.is_empty() {
            self.source_ranges = inherited.source_ranges;
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn services(inherited: &Value, existing: &Value) -> Services {
        let setting = json!({ "type": LOAD_BALANCER, "annotations": { "subnet": "own" }, "inherited": inherited });
        Services::deserialize(setting)
            .expect("a valid setting")
            .inheriting(existing)
    }

    #[test]
    fn load_balancer_keeps_what_it_was_created_with() {
        let annotations = json!({ "scheme": "internal", "subnet": "inherited" });
        let internal =
            json!({ "annotations": annotations, "source_ranges": ["10.0.0.0/8"], "load_balancer_class": "a" });
        let new = services(&internal, &json!({ "spec": { "type": "ClusterIP" } }));
        assert_eq!(
            [&new.annotations["scheme"], &new.annotations["subnet"]],
            ["internal", "own"]
        );
        assert_eq!([&new.load_balancer_class, &new.source_ranges[0]], ["a", "10.0.0.0/8"]);

        let created = json!({ "metadata": { "annotations": new.annotations }, "spec": { "type": LOAD_BALANCER } });
        let later = services(&json!({}), &created);
        assert_eq!(
            (later.annotations, later.source_ranges),
            (new.annotations, new.source_ranges)
        );

        let older = services(&internal, &json!({ "spec": { "type": LOAD_BALANCER } }));
        assert_eq!(json!(older.annotations), json!({ "subnet": "own" }));
        assert!(older.source_ranges.is_empty() && older.load_balancer_class.is_empty());
    }

    #[test]
    fn inherited_type_spares_an_existing_load_balancer() {
        let internal = json!({ "type": "ClusterIP" });
        assert_eq!(services(&internal, &Value::Null).kind, "ClusterIP");
        assert_eq!(
            services(&internal, &json!({ "spec": { "type": LOAD_BALANCER } })).kind,
            LOAD_BALANCER
        );
    }
}
