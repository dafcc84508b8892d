//! Builds the Gateways, routes and RoutePolicies of a case from their short forms.

use std::net::SocketAddr;

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{
    case::{Source, Texts, merge},
    stage::Stage,
};

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Route {
    kind: Option<String>,
    name: Option<String>,
    namespace: Option<String>,
    age: u8,
    annotations: Texts,
    listener: Option<String>,
    rules: Vec<Rule>,
    #[serde(flatten)]
    spec: Map<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Rule {
    path: Option<String>,
    service: Option<String>,
    /// The name in an ExtensionRef filter.
    policy: Option<String>,
    filters: Vec<Value>,
    #[serde(flatten)]
    fields: Map<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Policy {
    name: Option<String>,
    namespace: Option<String>,
    age: u8,
    /// Each is `KIND/NAME` or `KIND/NAME/SECTION`.
    targets: Vec<String>,
    #[serde(flatten)]
    pub(super) spec: Map<String, Value>,
}

const GROUP: &str = "gateway.networking.k8s.io";
/// The namespace of the Gateway that the cases without one of their own share.
const SHARED_NAMESPACE: &str = "shop";
/// The port of the Services that a case brings in `objects`.
const DEFAULT_PORT: u16 = 9000;

/// Returns the GatewayClass and the shared Gateway.
pub(super) fn shared(stage: &Stage) -> [Value; 2] {
    let class = json!({ "controllerName": "haptic.rs/gateway" });
    let gateway = gateway(stage, SHARED_NAMESPACE, stage.shop.http(), "default-tls", &Map::new());
    [object("GatewayClass", json!({ "name": "haptic" }), class), gateway]
}

/// Returns the Gateway `edge` with the listeners `http` and `https`, followed by those in `written`.
pub(super) fn gateway(
    stage: &Stage,
    namespace: &str,
    address: SocketAddr,
    secret: &str,
    written: &Map<String, Value>,
) -> Value {
    let tls = json!({ "certificateRefs": [{ "name": secret }] });
    let mut listeners = vec![
        json!({ "name": "http", "protocol": "HTTP", "port": stage.shop.http().port() }),
        json!({ "name": "https", "protocol": "HTTPS", "port": stage.shop.https().port(), "tls": tls }),
    ];
    listeners.extend(
        written
            .get("listeners")
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
            .cloned(),
    );
    for listener in listeners
        .iter_mut()
        .filter(|listener| listener["allowedRoutes"].is_null())
    {
        listener["allowedRoutes"] = json!({ "namespaces": { "from": "All" } });
    }
    let mut spec = json!({ "gatewayClassName": "haptic", "addresses": [{ "value": address.ip() }] });
    merge(&mut spec, written);
    spec["listeners"] = listeners.into();
    object("Gateway", json!({ "name": "edge", "namespace": namespace }), spec)
}

fn object(kind: &str, metadata: Value, spec: Value) -> Value {
    json!({ "apiVersion": format!("{GROUP}/v1"), "kind": kind, "metadata": metadata, "spec": spec })
}

/// Returns the metadata of the object at this position in its list. Earlier ones are older.
pub(super) fn metadata(name: &str, namespace: &str, age: u8, index: usize) -> Value {
    let created = format!("{}-01-01T00:{index:02}:00Z", 2026 - u16::from(age));
    json!({ "name": name, "namespace": namespace, "creationTimestamp": created })
}

// === impl Route ===

impl Route {
    pub(super) fn manifest(&self, stage: &Stage, source: &Source, index: usize) -> Value {
        let kind = self.kind.as_deref().unwrap_or("HTTPRoute");
        let name = self.name.clone().unwrap_or_else(|| format!("route-{}", index + 1));
        let mut metadata = metadata(
            &name,
            self.namespace.as_ref().unwrap_or(&source.namespace),
            self.age,
            index,
        );
        metadata["annotations"] = json!(self.annotations);
        let namespace = if source.case.gateway.is_some() {
            &source.namespace
        } else {
            SHARED_NAMESPACE
        };
        let mut spec = json!({ "parentRefs": [{ "name": "edge", "namespace": namespace }] });
        if let Some(listener) = &self.listener {
            spec["parentRefs"][0]["sectionName"] = json!(listener);
        }
        if kind != "TCPRoute" {
            spec["hostnames"] = json!([source.host()]);
        }
        let default = self.rules.is_empty().then(Rule::default);
        spec["rules"] = self
            .rules
            .iter()
            .chain(&default)
            .map(|rule| rule.manifest(stage))
            .collect();
        merge(&mut spec, &self.spec);
        object(kind, metadata, spec)
    }
}

// === impl Rule ===

impl Rule {
    fn manifest(&self, stage: &Stage) -> Value {
        let service = self.service.as_deref().unwrap_or("app");
        let port = stage
            .fixtures
            .services
            .get(service)
            .map_or(DEFAULT_PORT, |mock| mock.service_port.unwrap_or(mock.port));
        let mut rule = json!({ "backendRefs": [{ "name": service, "port": port }] });
        if let Some(path) = &self.path {
            rule["matches"] = json!([{ "path": { "type": "PathPrefix", "value": path } }]);
        }
        let reference = |name| {
            let reference = json!({ "group": "haptic.rs", "kind": "RoutePolicy", "name": name });
            json!({ "type": "ExtensionRef", "extensionRef": reference })
        };
        let filters: Vec<_> = self
            .policy
            .iter()
            .map(reference)
            .chain(self.filters.iter().cloned())
            .collect();
        if !filters.is_empty() {
            rule["filters"] = filters.into();
        }
        merge(&mut rule, &self.fields);
        rule
    }
}

// === impl Policy ===

impl Policy {
    pub(super) fn manifest(&self, source: &Source, index: usize) -> Value {
        let name = self.name.clone().unwrap_or_else(|| format!("policy-{}", index + 1));
        let metadata = metadata(
            &name,
            self.namespace.as_ref().unwrap_or(&source.namespace),
            self.age,
            index,
        );
        let reference = |target: &String| -> Value {
            let group = if target.starts_with("Ingress/") {
                "networking.k8s.io"
            } else {
                GROUP
            };
            let parts = [group].into_iter().chain(target.split('/'));
            ["group", "kind", "name", "sectionName"]
                .into_iter()
                .zip(parts)
                .collect()
        };
        let mut spec = Value::Object(self.spec.clone());
        if !self.targets.is_empty() {
            spec["targetRefs"] = self.targets.iter().map(reference).collect();
        }
        json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": metadata, "spec": spec })
    }
}
