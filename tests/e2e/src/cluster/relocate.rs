//! Moves the example's manifests into per-test namespaces, so that tests can run concurrently.

use serde_json::Value;

/// The names that replace the example's namespaces and cluster-scoped names in one test.
#[derive(Clone, Debug)]
pub(super) struct Relocation {
    /// The controller's namespace, `haptic` in the example.
    pub(super) system: String,
    /// The shop's namespace, `shop` in the example.
    pub(super) shop: String,
}

/// Fields that refer to a namespace or an IngressClass.
const NAME_FIELDS: [&str; 3] = ["namespace", "ingressClassName", "namespaces"];
/// Cluster-scoped kinds, whose names must differ between tests.
const CLUSTER_SCOPED: [&str; 4] = ["Namespace", "ClusterRole", "ClusterRoleBinding", "IngressClass"];

// === impl Relocation ===

impl Relocation {
    pub(super) fn apply(&self, object: &mut Value) {
        let kind = object["kind"].as_str().unwrap_or_default().to_owned();
        if CLUSTER_SCOPED.contains(&kind.as_str()) {
            self.rename(&mut object["metadata"]["name"]);
        }
        if object["roleRef"]["kind"] == "ClusterRole" {
            self.rename(&mut object["roleRef"]["name"]);
        }
        if kind == "IngressClass" {
            object["spec"]["controller"] = self.ingress_controller().into();
        }
        if kind == "HAProxyTemplateConfig" {
            object["spec"]["extraContext"]["ingress_controller"] = self.ingress_controller().into();
        }
        if kind == "HAProxyTemplateLibrary" {
            // Leave the spec alone: its validation tests use their own fixtures.
            self.walk(&mut object["metadata"]);
        } else {
            self.walk(object);
        }
        if kind == "HAProxyTemplateConfig" {
            self.restrict_watches(object);
        }
    }

    /// Returns the class name for the shop's Ingresses.
    pub(super) fn ingress_class(&self) -> &str {
        &self.system
    }

    fn ingress_controller(&self) -> String {
        format!("haptic.rs/{}", self.system)
    }

    /// Restricts the watches so that they do not see the objects of other tests.
    fn restrict_watches(&self, config: &mut Value) {
        let watched = &mut config["spec"]["watchedResources"];
        for (name, api_version, index) in [
            ("ingresses", "networking.k8s.io/v1", "metadata.name"),
            ("services", "v1", "metadata.name"),
            (
                "endpointslices",
                "discovery.k8s.io/v1",
                "metadata.labels['kubernetes.io/service-name']",
            ),
            ("secrets", "v1", "metadata.name"),
        ] {
            if watched[name].is_null() {
                watched[name] = serde_json::json!({
                    "apiVersion": api_version, "resources": name, "indexBy": ["metadata.namespace", index],
                    // The libraries' validation tests have fixtures in `shop`.
                    "namespaces": [self.shop, "shop"],
                });
            }
        }
        watched["endpointslices"]["debounceInterval"] = "0".into();
    }

    fn walk(&self, value: &mut Value) {
        match value {
            Value::Object(fields) => {
                for (name, value) in fields.iter_mut() {
                    match value {
                        Value::String(_) if NAME_FIELDS.contains(&name.as_str()) => self.rename(value),
                        Value::Array(items) if NAME_FIELDS.contains(&name.as_str()) => {
                            for item in items {
                                self.rename(item);
                            }
                        }
                        _ => self.walk(value),
                    }
                }
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.walk(item)),
            _ => {}
        }
    }

    fn rename(&self, name: &mut Value) {
        match name.as_str() {
            Some("haptic") => *name = self.system.clone().into(),
            Some("shop") => *name = self.shop.clone().into(),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn renames_namespaces_and_keeps_other_names() {
        let relocation = Relocation {
            system: "a".to_owned(),
            shop: "a-shop".to_owned(),
        };
        let moved = |mut object: Value| {
            relocation.apply(&mut object);
            object
        };
        assert_eq!(
            moved(
                json!({ "kind": "Ingress", "metadata": { "name": "shop", "namespace": "shop" },
                          "spec": { "ingressClassName": "haptic" } })
            ),
            json!({ "kind": "Ingress", "metadata": { "name": "shop", "namespace": "a-shop" },
                    "spec": { "ingressClassName": "a" } })
        );
        assert_eq!(
            moved(json!({ "kind": "ClusterRoleBinding", "metadata": { "name": "haptic" },
                          "roleRef": { "kind": "ClusterRole", "name": "haptic" },
                          "subjects": [{ "name": "haptic", "namespace": "haptic" }] })),
            json!({ "kind": "ClusterRoleBinding", "metadata": { "name": "a" },
                    "roleRef": { "kind": "ClusterRole", "name": "a" },
                    "subjects": [{ "name": "haptic", "namespace": "a" }] })
        );
        let config = moved(json!({ "kind": "HAProxyTemplateConfig", "metadata": { "name": "shop" }, "spec": {} }));
        assert_eq!(
            config["spec"]["watchedResources"]["secrets"]["namespaces"],
            json!(["a-shop", "shop"])
        );
        assert_eq!(config["spec"]["extraContext"]["ingress_controller"], "haptic.rs/a");
    }
}
