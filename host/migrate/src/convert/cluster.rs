//! The objects that both renders need besides the routes.
//!
//! Every Service gets one endpoint with an address of its own. That address identifies a backend in both renders, and
//! the result does not depend on which pods are ready.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
    sync::Arc,
};

use haptic_command::gateway_api::GROUP;
use haptic_convert::{Installation, ObjectName};
use haptic_store::RawObject;
use haptic_util::json::{items, text};
use serde_json::{Value, json};

use crate::{
    input::{MigrationInput, object},
    selection::Ingress,
};

pub(super) struct Cluster {
    objects: Vec<Arc<RawObject>>,
    /// The Service for the address of each endpoint.
    pub(super) services: BTreeMap<String, ObjectName>,
}

const GATEWAY_CONTROLLER: &str = "haptic.rs/gateway";
/// The start of the network for benchmarks, which no real endpoint has.
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 1);
/// The number that the converter writes for a named port of an unknown Service.
const GUESSED_PORT: u16 = 80;

impl Cluster {
    /// Also adds the settings that serve these objects to `context`.
    pub(super) fn new(
        input: &MigrationInput,
        ingresses: &[Ingress],
        installation: &Installation,
        context: &mut Value,
    ) -> Self {
        context["gateway_controller"] = GATEWAY_CONTROLLER.into();
        // Without Services, the Gateways for client certificates would compete for the same ports.
        context["gateway_services"] = json!({ "enabled": true, "selector": { "app": "haptic" } });
        let class = json!({
            "apiVersion": format!("{GROUP}/v1"), "kind": "GatewayClass", "metadata": { "name": installation.gateway_class },
            "spec": { "controllerName": GATEWAY_CONTROLLER },
        });
        let mut manifests = vec![class];
        let is_shared = |it: &&RawObject| &*it.kind == "Gateway" && super::name_of(it) == installation.gateway;
        for mut gateway in input.custom().filter(is_shared).map(RawObject::value) {
            gateway["spec"]["gatewayClassName"] = json!(installation.gateway_class);
            manifests.push(gateway);
        }
        for name in ingresses.iter().map(|ingress| &*ingress.object.namespace).collect::<BTreeSet<_>>() {
            let metadata = json!({ "name": name, "labels": { "kubernetes.io/metadata.name": name } });
            manifests.push(json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata }));
        }
        let (mut ports, mut services) = (installation.service_ports.clone(), BTreeMap::new());
        let unknown = if input.is_unread("Service") { assumed_ports(ingresses) } else { BTreeMap::new() };
        ports.extend(unknown.clone());
        for ((service, ports), number) in ports.into_iter().zip(FIRST_ADDRESS.to_bits()..) {
            let (ObjectName { namespace, name }, address) = (&service, Ipv4Addr::from_bits(number).to_string());
            let metadata =
                json!({ "namespace": namespace, "name": name, "labels": { "kubernetes.io/service-name": name } });
            if unknown.contains_key(&service) {
                let spec = json!({ "clusterIP": address, "clusterIPs": [address], "ports": ports });
                manifests.push(json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec }));
            }
            let ports = items(&ports).iter().map(|port| json!({ "name": text(&port["name"]), "port": port["port"] }));
            manifests.push(json!({
                "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4",
                "ports": ports.collect::<Value>(), "endpoints": [{ "addresses": [address] }],
            }));
            services.insert(address, service);
        }
        Self { objects: manifests.iter().filter_map(object).collect(), services }
    }

    pub(super) fn with(&self, routes: impl Iterator<Item = Arc<RawObject>>) -> Vec<Arc<RawObject>> {
        self.objects.iter().cloned().chain(routes).collect()
    }
}

/// Returns the ports that the Services must have if the Ingresses are right.
fn assumed_ports(ingresses: &[Ingress]) -> BTreeMap<ObjectName, Value> {
    let mut all: BTreeMap<_, Vec<Value>> = BTreeMap::new();
    for ingress in ingresses {
        let backends = ingress.routes().map(|(_, path)| &path["backend"]).chain([&ingress.spec["defaultBackend"]]);
        for service in backends.map(|backend| &backend["service"]).filter(|service| service.is_object()) {
            let port = match &service["port"]["number"] {
                Value::Null => json!({ "name": service["port"]["name"], "port": GUESSED_PORT }),
                number => json!({ "name": format!("port-{number}"), "port": number }),
            };
            let ports = all.entry(ObjectName::new(&ingress.object.namespace, text(&service["name"]))).or_default();
            ports.extend(Some(port).filter(|port| !ports.contains(port)));
        }
    }
    all.into_iter().map(|(service, ports)| (service, ports.into())).collect()
}
