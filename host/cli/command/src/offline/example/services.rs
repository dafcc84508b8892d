//! Creates the Services that manifests refer to but lack. Without them, routes would respond with an error or be closed.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, LazyLock},
};

use haptic_model::ObjectRef;
use haptic_store::RawObject;
use haptic_util::json::{items, text};
use regex::Regex;
use serde_json::{Value, json};

use crate::{gateway_api, route_policy};

/// A URL inside the cluster, such as that of an authentication service.
static SERVICE_URL: LazyLock<Regex> = LazyLock::new(|| {
    let host = r"(?<name>[a-z0-9-]+)\.(?<namespace>[a-z0-9-]+)\.svc(?:\.[a-z0-9.-]+)?";
    Regex::new(&format!("^(?<scheme>https?)://{host}(?::(?<port>[0-9]+))?")).expect("the pattern is valid")
});

/// The port of a reference that names none, and the first number for named ports.
const DEFAULT_PORT: u64 = 80;

/// The ports of each Service that an object refers to.
#[derive(Default)]
struct ServiceReferences(BTreeMap<ObjectRef, Ports>);

#[derive(Default)]
struct Ports {
    numbers: BTreeSet<u64>,
    names: BTreeSet<String>,
}

/// Returns the manifests of the missing Services.
pub(super) fn missing(objects: &[Arc<RawObject>]) -> Vec<Value> {
    let mut references = ServiceReferences::default();
    for object in objects {
        if matches!(object.group(), "networking.k8s.io" | gateway_api::GROUP) || *object.kind == *route_policy::KIND {
            references.collect(&object.value(), &object.namespace);
        }
    }
    for object in objects {
        references.0.remove(&object.reference());
    }
    let manifest = |(service, ports): (&ObjectRef, &Ports)| {
        let metadata = json!({ "namespace": service.namespace, "name": service.name });
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": { "ports": ports.to_spec() } })
    };
    references.0.iter().map(manifest).collect()
}

// === impl ServiceReferences ===

impl ServiceReferences {
    fn collect(&mut self, value: &Value, namespace: &str) {
        match value {
            Value::Array(list) => list.iter().for_each(|item| self.collect(item, namespace)),
            Value::Object(fields) => {
                for (key, field) in fields {
                    self.add_field(key, field, namespace);
                    self.collect(field, namespace);
                }
            }
            Value::String(url) => self.add_url(url),
            _ => {}
        }
    }

    fn add_field(&mut self, key: &str, field: &Value, namespace: &str) {
        // An annotation has a prefix.
        match key.rsplit('/').next().unwrap_or(key) {
            "service" => {
                let port = field["port"].get("number").unwrap_or(&field["port"]["name"]);
                self.add(namespace, text(&field["name"]), port);
            }
            "backendRef" => self.add_backend(field, namespace),
            "backendRefs" => items(field)
                .iter()
                .for_each(|reference| self.add_backend(reference, namespace)),
            "default-backend" | "error-service" | "fallback-service" | "fallbackService" => {
                let (service, port) = text(field).split_once(':').unwrap_or((text(field), ""));
                let (namespace, name) = service.split_once('/').unwrap_or((namespace, service));
                self.add(namespace, name, &port.into());
            }
            _ => {}
        }
    }

    fn add_backend(&mut self, reference: &Value, namespace: &str) {
        if matches!(text(&reference["kind"]), "" | "Service") {
            self.add(
                gateway_api::referenced_namespace(reference, namespace),
                text(&reference["name"]),
                &reference["port"],
            );
        }
    }

    fn add_url(&mut self, url: &str) {
        let Some(parts) = SERVICE_URL.captures(url) else { return };
        let default = if &parts["scheme"] == "https" { "443" } else { "80" };
        let port = parts.name("port").map_or(default, |port| port.as_str());
        self.add(&parts["namespace"], &parts["name"], &port.into());
    }

    /// Adds a port by its number or its name.
    fn add(&mut self, namespace: &str, name: &str, port: &Value) {
        if name.is_empty() {
            return;
        }
        let ports = self.0.entry(ObjectRef::new("Service", namespace, name)).or_default();
        match (port.as_u64().or_else(|| text(port).parse().ok()), text(port)) {
            (Some(number), _) => ports.numbers.insert(number),
            (None, "") => ports.numbers.insert(DEFAULT_PORT),
            (None, name) => ports.names.insert(name.to_owned()),
        };
    }
}

// === impl Ports ===

impl Ports {
    fn to_spec(&self) -> Value {
        let spare = (DEFAULT_PORT..=u64::from(u16::MAX)).filter(|number| !self.numbers.contains(number));
        let named = self
            .names
            .iter()
            .zip(spare)
            .map(|(name, number)| json!({ "name": name, "port": number }));
        self.numbers
            .iter()
            .map(|number| json!({ "port": number }))
            .chain(named)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::offline::example::added_object;

    #[test]
    fn creates_each_missing_service_with_the_ports_that_objects_name() {
        let object = |api_version: &str, kind: &str, annotations: Value, spec: Value| {
            let metadata = json!({ "namespace": "shop", "name": "own", "annotations": annotations });
            json!({ "apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec })
        };
        let backend = |name: &str, port: Value| json!({ "backend": { "service": { "name": name, "port": port } } });
        let paths = [
            backend("web", json!({ "number": 80 })),
            backend("web", json!({ "name": "admin" })),
            backend("own", json!({ "number": 80 })),
        ];
        let annotations = json!({
            "haptic.rs/auth-url": "https://login.auth.svc.cluster.local/check",
            "haptic.rs/fallback-service": "pages:8081",
        });
        let backends =
            json!([{ "name": "api", "namespace": "other", "port": 8080 }, { "kind": "Bucket", "name": "b" }]);
        let objects = [
            object("v1", "Service", json!({}), json!({})),
            object(
                "networking.k8s.io/v1",
                "Ingress",
                annotations,
                json!({ "rules": [{ "http": { "paths": paths } }] }),
            ),
            object(
                "gateway.networking.k8s.io/v1",
                "HTTPRoute",
                json!({}),
                json!({ "rules": [{ "backendRefs": backends }] }),
            ),
        ];
        let created = missing(&objects.iter().filter_map(added_object).collect::<Vec<_>>());
        let summary = |service: &Value| {
            json!([
                service["metadata"]["namespace"],
                service["metadata"]["name"],
                service["spec"]["ports"]
            ])
        };
        let expected = json!([
            ["auth", "login", [{ "port": 443 }]],
            ["other", "api", [{ "port": 8080 }]],
            ["shop", "pages", [{ "port": 8081 }]],
            ["shop", "web", [{ "port": 80 }, { "name": "admin", "port": 81 }]],
        ]);
        assert_eq!(created.iter().map(summary).collect::<Value>(), expected);
    }
}
